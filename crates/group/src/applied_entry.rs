//! A record of each applied entry, for the simulator's checkers.

use bytes::Bytes;
use datatypes::keys::summary_of;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, LogIndex, Term};
use proto::log::entry::{EntryAction, LogEntry};
use proto::log::tentative::Dot;
use proto::request::conflict_record::Loss;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use proto::watch::ItemSummary;
use proto::wire::Wire;
use shard::arbitration::Verdict;
use shard::{Applied, BatchProgress, ShardMachine, StateMachine};
use storage::state::Item;

/// Identifies a Raft entry among those of all groups.
#[derive(Clone, Copy, Debug)]
pub struct EntryId {
    /// The group.
    pub group: GroupId,
    /// Its index.
    pub index: LogIndex,
    /// The term of the leader that proposed it.
    pub term: Term,
}

/// An entry that a replica applied.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AppliedEntry {
    /// The group.
    pub group: GroupId,
    /// Its index.
    pub index: LogIndex,
    /// Its position in the compound entry at that index (`proto::log::compound_entry`), from 0.
    pub offset: u32,
    /// The term of the leader that proposed it.
    pub term: Term,
    /// Its bytes. `None` if a snapshot replaced all entries up to this one.
    pub data: Option<Bytes>,
    /// Whether a write took effect here. A duplicate does not.
    pub fresh: bool,
    /// The outcome of the tentative write that it carried.
    pub decision: Option<Decision>,
    /// The keys that it may have written or evicted.
    pub keys: Vec<KeyAfterEntry>,
    /// Whether its shard has the reply for the request ID of its tentative write, or its time.
    pub has_reply: bool,
    /// Whether a filter can match the request ID of its tentative write by mistake.
    pub has_short_ids: bool,
    /// Histories up to this time may have been compacted.
    pub compacted: Timestamp,
    /// Compacted writes up to this time may have lost their exact times.
    pub undated: Timestamp,
    /// Histories up to this time may have been compacted or dropped.
    pub horizon: Timestamp,
    /// Its time, and the commit time of its writes, which is earlier for a cross-shard request.
    pub at: Timestamp,
    /// See `at`.
    pub committed: Timestamp,
    /// Whether its transaction did not run, because a watched key had changed.
    pub is_aborted: bool,
    /// What its tentative write has lost.
    pub losses: Vec<Loss>,
}

/// A key as an entry has left it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyAfterEntry {
    /// The key.
    pub key: Bytes,
    /// The commit time of the write, which is earlier than the entry for a cross-shard request.
    pub committed: Timestamp,
    /// The time of the entry.
    pub applied: Timestamp,
    /// Its version and its item, if it exists.
    pub item: Option<(Timestamp, ItemSummary)>,
    /// The whole item. It shares its memory with the state.
    pub value: Option<Item>,
}

impl KeyAfterEntry {
    fn read(shard: &ShardMachine, key: Bytes, committed: Timestamp) -> KeyAfterEntry {
        let value = shard.state().get(&key).map(|item| item.to_item());
        let item = value.as_ref().map(|item| (item.version, summary_of(item.view())));
        KeyAfterEntry { key, committed, applied: shard.last(), item, value }
    }
}

impl AppliedEntry {
    /// The record of an entry that is first at its index, and that a state has just applied. It may
    /// have changed these `keys`.
    pub fn of(
        id: EntryId,
        data: Bytes,
        entry: Option<&LogEntry>,
        machine: &StateMachine,
        keys: Vec<Bytes>,
        applied: &Applied,
    ) -> AppliedEntry {
        let fresh = matches!(
            applied,
            Applied::Write { fresh: true, .. }
                | Applied::LegacyOutcome { outcome: Some(_), .. }
                | Applied::Batch(BatchProgress::Prepared | BatchProgress::Applied(..))
        );
        let at = machine.last();
        let committed = match (applied, entry) {
            (Applied::Batch(BatchProgress::Applied(_, at)), _)
            | (_, Some(LogEntry::LegacyDecided { committed: Some(at), .. })) => *at,
            _ => at,
        };
        let record = AppliedEntry {
            data: Some(data),
            fresh,
            decision: Decision::of(applied),
            at,
            committed,
            ..AppliedEntry::restored(id.group, id.index, id.term)
        };
        let Some(shard) = machine.as_shard() else { return record };
        let has_watches = matches!(entry, Some(LogEntry::Write { action: EntryAction::Atomic(it), .. }) if !it.watches.is_empty());
        AppliedEntry {
            keys: keys.into_iter().map(|key| KeyAfterEntry::read(shard, key, committed)).collect(),
            has_reply: AppliedEntry::finds_reply(shard, entry),
            has_short_ids: record.decision.is_some_and(|it| shard.has_short_ids(it.dot.origin)),
            compacted: shard.arbitration().compacted(),
            undated: shard.filters().undated().min(shard.arbitration().compacted()),
            horizon: shard.arbitration().horizon(),
            is_aborted: has_watches
                && matches!(
                    applied,
                    Applied::Write { outcome: Outcome::Done { reply: Reply::NilArray, .. }, .. }
                ),
            losses: shard
                .conflict_records()
                .iter()
                .filter(|it| it.at == at)
                .map(|it| it.loss.clone())
                .collect(),
            ..record
        }
    }

    /// The bytes of the next entry of a machine, as if it were not in a compound entry and had its
    /// large values.
    pub(crate) fn encode(machine: &StateMachine, entry: Option<&LogEntry>) -> Bytes {
        let mut data = Vec::new();
        match (entry, machine.as_shard().filter(|shard| !shard.uploads().is_empty())) {
            (Some(entry), Some(shard)) => {
                let mut whole = entry.clone();
                shard.uploads().complete(machine.time_of(Some(entry)), &mut whole);
                whole.put(&mut data);
            }
            (Some(entry), None) => entry.put(&mut data),
            (None, _) => {}
        }
        data.into()
    }

    /// Whether a state machine has a reply for the request ID of this entry's tentative write.
    fn finds_reply(shard: &ShardMachine, entry: Option<&LogEntry>) -> bool {
        let Some(LogEntry::Tentative { operation, .. }) = entry else { return false };
        operation.client.as_ref().is_some_and(|id| shard::arbitration::attempt_time(shard, id).is_some())
    }

    /// The record of a snapshot that has replaced all entries up to this one.
    pub(crate) fn restored(group: GroupId, index: LogIndex, term: Term) -> AppliedEntry {
        AppliedEntry { group, index, term, ..AppliedEntry::default() }
    }

    /// Its index and offset, which order the entries of a group.
    pub fn place(&self) -> (LogIndex, u32) {
        (self.index, self.offset)
    }
}

/// How an entry resolved the tentative write that it carried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decision {
    /// The dot of the write.
    pub dot: Dot,
    /// The commit timestamp of the entry.
    pub at: Timestamp,
    /// The verdict of the state machine.
    pub verdict: Verdict,
}

impl Decision {
    /// The decision in an applied entry. `None` if the entry carried no tentative write.
    pub(crate) fn of(applied: &Applied) -> Option<Decision> {
        match applied {
            Applied::Tentative { dot, at, verdict, .. } => {
                Some(Decision { dot: *dot, at: *at, verdict: *verdict })
            }
            _ => None,
        }
    }
}
