//! Applies the records of valid frames, and checks that they are consistent with each other.
//!
//! `recover` reads the frames. Only the newest entries stay in memory; `deferred` reads the others
//! again.

use super::deferred::{Branch, DeferredGroup};
use super::frame::BLOCK_BYTES;
use super::ledger::{Effect, GroupState, Ledger, SegmentState};
use super::record::{GroupCheckpoint, Item};
use super::{EntryBudget, LogError, Record, RecoveredGroup, damage, segments};
use proto::ids::{GroupId, LogIndex, ReplicaId, Term};
use proto::peer::ConsensusEntry;
use std::collections::{BTreeMap, VecDeque};

/// The memory that an entry takes beside its payload.
const ENTRY_OVERHEAD_BYTES: usize = 128;

/// The state of the log after the records that were read so far.
pub(super) struct Replay<'a> {
    ledger: Ledger,
    held: BTreeMap<GroupId, ReplayedGroup>,
    budget: EntryBudget<'a>,
    /// The records that count toward the budget, oldest first. They include all entries in memory,
    /// except those of exempt groups.
    newest: VecDeque<HeldRecord>,
    newest_bytes: usize,
    /// The number of records with entries.
    records: u64,
}

struct HeldRecord {
    group: GroupId,
    last: LogIndex,
    bytes: usize,
}

/// The result of a replay.
pub(super) struct Replayed {
    pub(super) ledger: Ledger,
    pub(super) groups: BTreeMap<GroupId, RecoveredGroup>,
    pub(super) deferred: BTreeMap<GroupId, DeferredGroup>,
}

/// The entries of one group so far.
#[derive(Default)]
struct ReplayedGroup {
    /// Those that are in memory: contiguous, and up to the last one.
    entries: VecDeque<ConsensusEntry>,
    /// Where the entries are in the log.
    branches: Vec<Branch>,
    /// Entries up to this index were in released segments. A mark that covers them must follow.
    missing_through: LogIndex,
}

impl ReplayedGroup {
    fn drop_through(&mut self, index: LogIndex) {
        while self.entries.pop_front_if(|entry| entry.index <= index).is_some() {}
        // Otherwise each group in turn could keep the capacity for the whole budget.
        if self.entries.len() < self.entries.capacity() / 4 {
            self.entries.shrink_to(2 * self.entries.len());
        }
    }
}

impl<'a> Replay<'a> {
    pub(super) fn new(budget: EntryBudget<'a>) -> Replay<'a> {
        let ledger = Ledger::default();
        let held = BTreeMap::new();
        let newest = VecDeque::new();
        Replay { ledger, held, budget, newest, newest_bytes: 0, records: 0 }
    }

    pub(super) fn begin_segment(&mut self, number: u64, len_bytes: u64) {
        self.ledger.segments.push_back(SegmentState::new(number, len_bytes));
    }

    /// Replay starts from the checkpoint of the oldest segment. Every later checkpoint must match
    /// what was replayed.
    pub(super) fn checkpoint(&mut self, file: &str, items: Vec<Item>, oldest: bool) -> Result<(), LogError> {
        let mut groups: Vec<GroupCheckpoint> = Vec::with_capacity(items.len());
        for item in items {
            match (item, groups.last_mut()) {
                (Item::Group(group), _) => groups.push(group),
                (Item::Record(Record::ReplicaRemoved { group, replica }), Some(last))
                    if last.group == group =>
                {
                    last.gone = Some(replica);
                }
                (Item::Record(Record::ReplicaCreated { group, replica }), Some(last))
                    if last.group == group =>
                {
                    last.replica = Some(replica);
                }
                _ => {
                    return Err(damage(
                        file,
                        BLOCK_BYTES,
                        "the checkpoint contains an unexpected record".to_owned(),
                    ));
                }
            }
        }
        if !oldest {
            return if self.ledger.checkpoints().eq(groups) {
                Ok(())
            } else {
                Err(damage(
                    file,
                    BLOCK_BYTES,
                    "the checkpoint does not match the preceding segments".to_owned(),
                ))
            };
        }
        for group in groups {
            self.ledger.begin_with(&group);
            self.held.entry(group.group).or_default().missing_through = group.last;
        }
        Ok(())
    }

    pub(super) fn item(&mut self, file: &str, offset: u64, item: Item) -> Result<(), LogError> {
        let wrong = |why: String| Err(damage(file, offset, why));
        match item {
            Item::Group(_) => return wrong("a batch contains a checkpoint record".to_owned()),
            Item::Record(Record::HardState { group, state }) => {
                self.ledger.apply(Effect::HardState { group, state });
                self.held.entry(group).or_default();
            }
            Item::Record(Record::Entries { group, entries }) => {
                let (mark, last_before) = self.bounds(group);
                let first = entries[0].index;
                let last = entries[entries.len() - 1].index;
                // A group's log starts at the index that bootstrap sets, with no entry before it.
                let begins = mark.0 == 0 && last_before.0 == 0;
                if first <= mark || (first.0 > last_before.0 + 1 && !begins) {
                    return wrong(format!(
                        "entries {first} to {last} of group {group} do not follow {last_before}"
                    ));
                }
                let held = self.held.entry(group).or_default();
                while held.entries.back().is_some_and(|entry| entry.index >= first) {
                    held.entries.pop_back();
                }
                if first <= last_before || held.branches.is_empty() {
                    held.branches.truncate(held.branches.partition_point(|branch| branch.first < first));
                    held.branches.push(Branch { record: self.records, first });
                }
                self.records += 1;
                held.missing_through = held.missing_through.min(LogIndex(first.0 - 1));
                let bytes: usize = entries.iter().map(|entry| entry.data.len() + entry.context.len()).sum();
                let record = HeldRecord { group, last, bytes: bytes + entries.len() * ENTRY_OVERHEAD_BYTES };
                held.entries.extend(entries);
                self.ledger.apply(Effect::Entries { group, first, last, bytes: bytes as u64 });
                self.charge(record);
            }
            Item::Record(Record::SnapshotMark { group, index, term, reset }) => {
                let (mark, last) = self.bounds(group);
                if index < mark || (!reset && index > last) {
                    return wrong(format!(
                        "the snapshot mark at {index} of group {group} is inconsistent with its entries up to {last}"
                    ));
                }
                let held = self.held.entry(group).or_default();
                if reset {
                    *held = ReplayedGroup::default();
                }
                held.drop_through(index);
                self.ledger.apply(Effect::Mark { group, index, term, reset });
            }
            Item::Record(Record::ReplicaCreated { group, replica }) => {
                let (here, gone) = self.replicas(group);
                if here.is_some() || gone.is_some_and(|gone| gone.number() >= replica.number()) {
                    return wrong(format!(
                        "replica {replica} of group {group} conflicts with an earlier replica"
                    ));
                }
                self.ledger.apply(Effect::ReplicaCreated { group, replica });
                self.held.entry(group).or_default();
            }
            Item::Record(Record::ReplicaRemoved { group, replica }) => {
                if self.replicas(group).0 != Some(replica) {
                    return wrong(format!(
                        "replica {replica} of group {group} is removed but does not exist"
                    ));
                }
                self.ledger.apply(Effect::ReplicaRemoved { group, replica });
                self.held.insert(group, ReplayedGroup::default());
            }
        }
        Ok(())
    }

    /// Counts a record toward the budget, and defers the oldest entries that no longer fit.
    fn charge(&mut self, record: HeldRecord) {
        if self.budget.exempt.contains(&record.group) {
            return;
        }
        self.newest_bytes += record.bytes;
        self.newest.push_back(record);
        while let Some(oldest) = self.newest.pop_front_if(|_| self.newest_bytes > self.budget.bytes) {
            self.newest_bytes -= oldest.bytes;
            // If the record was replaced, this defers the entries that took its place.
            self.held.entry(oldest.group).or_default().drop_through(oldest.last);
        }
    }

    /// The current and the most recently removed replica of a group.
    fn replicas(&self, group: GroupId) -> (Option<ReplicaId>, Option<ReplicaId>) {
        self.ledger.groups.get(&group).map_or((None, None), |state| (state.replica, state.gone))
    }

    /// The mark and the last index of a group.
    fn bounds(&self, group: GroupId) -> (LogIndex, LogIndex) {
        self.ledger
            .groups
            .get(&group)
            .map_or((LogIndex(0), LogIndex(0)), |state| (state.mark_index(), state.last))
    }

    /// The ledger and the groups, once all segments are read.
    pub(super) fn finish(self, core: u16) -> Result<Replayed, LogError> {
        let mut groups = BTreeMap::new();
        let mut deferred = BTreeMap::new();
        for (group, held) in self.held {
            let state = &self.ledger.groups[&group];
            let mark: Option<(LogIndex, Term)> = state.mark;
            if held.missing_through > state.mark_index() {
                let oldest = segments::segment_name(core, self.ledger.segments[0].number);
                let why = format!(
                    "entries {} to {} of group {group} are in no segment, and no snapshot covers them",
                    state.mark_index().0 + 1,
                    held.missing_through
                );
                return Err(damage(&oldest, 0, why));
            }
            let last_deferred = held.entries.front().map_or(state.last, |entry| LogIndex(entry.index.0 - 1));
            let on_disk = DeferredGroup::new(held.branches, state.mark_index(), last_deferred);
            deferred.extend(on_disk.map(|on_disk| (group, on_disk)));
            let entries = held.entries.into();
            let GroupState { hard_state, replica, gone, .. } = *state;
            groups.insert(group, RecoveredGroup { replica, gone, hard_state, mark, entries });
        }
        Ok(Replayed { ledger: self.ledger, groups, deferred })
    }
}
