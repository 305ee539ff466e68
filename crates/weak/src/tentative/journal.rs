//! The tentative journal: the part of the node's write-ahead log that holds unresolved tentative
//! writes and gc floor promises.
//!
//! The log treats it as one more group, whose entries are written once and never replicated. A
//! tentative write therefore needs no file or fsync of its own, and the log releases segments as
//! for any group: through a mark below the oldest *live* entry.
//!
//! An entry is live as long as the node could need it after a crash:
//! * a tentative write, until a durable snapshot of its shard contains its resolution. Before that,
//!   a crash can roll the shard back to a state in which the write is unresolved;
//! * a promise, until the next one for its shard;
//! * a value that this origin has renewed, until no unresolved write needs it;
//! * a hint, until an entry records that it is resolved, since this node has no state of its shard;
//! * such an entry, until the next one for its shard;
//! * the newest number of this origin, until the next such entry, since the replicas whose states
//!   contained it are gone;
//! * the node's cut, until the next one.
//!
//! If a live entry pins the log's oldest segment for long, the node appends it again. If it is a
//! resolved write, the shard takes a snapshot instead.
//!
//! Invariant: after any crash, the node recovers every entry that was durable and live.

use super::Tentative;
use bytes::Bytes;
use instruments::marks::{Mark, reached};
use maps::IdMap;
use proto::ids::{GroupId, LogIndex, Term};
use proto::log::tentative::{Dot, Operation};
use proto::peer::{ConsensusEntry, EntryKind};
use proto::wire::SharedOperation;
use std::collections::BTreeMap;
use storage::log::{Record, RecoveredGroup};
use worker::disk::{JOURNAL, JournalEntry, SharedLog};
use worker::levels::Cut;
use worker::memory::Workers;

/// The mark is written once it releases this many entries.
const MARK_STEP: u64 = 4_096;
/// The maximum bytes of old entries that are rewritten per tick. At least one entry is rewritten.
const MAX_REWRITE_BYTES: usize = 4 * 1024 * 1024;
/// The variant number of `JournalEntry::Operation`.
const OPERATION: u8 = 0;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Live {
    Unresolved(GroupId, Dot),
    /// Resolved, at the latest by the entry with this index.
    Resolved(GroupId, LogIndex),
    Promise(GroupId),
    Handed(GroupId),
    Numbers,
    Cut,
    Value(Box<(GroupId, Bytes)>),
}

/// The bookkeeping of the journal.
#[derive(Debug, Default)]
pub(super) struct Journal {
    newest: LogIndex,
    durable: LogIndex,
    mark: LogIndex,
    live: BTreeMap<LogIndex, Live>,
    places: IdMap<(GroupId, Dot), LogIndex>,
    /// The index of each other entry that a later one of its kind replaces.
    replaceable: BTreeMap<Live, LogIndex>,
    /// The content of the last `JournalEntry::Cut`.
    cut: Option<Cut>,
}

impl Journal {
    /// Decodes the entries found at startup. An undecodable entry is an error, because skipping it
    /// could lose a write.
    pub(super) fn recover(found: RecoveredGroup) -> Result<(Journal, Vec<(LogIndex, JournalEntry)>), String> {
        let mark = found.mark.map_or(LogIndex(0), |(index, _)| index);
        let mut journal = Journal { newest: mark, durable: mark, mark, ..Journal::default() };
        let mut all = Vec::with_capacity(found.entries.len());
        for entry in found.entries {
            let decoded = postcard::from_bytes(&entry.data)
                .or_else(|error| JournalEntry::with_shortened_reply(&entry.data).ok_or(error));
            let kept: JournalEntry = decoded.map_err(|error| {
                format!("cannot decode entry {} of the tentative journal: {error}", entry.index)
            })?;
            if !kept.is_in_range() {
                return Err(format!(
                    "entry {} of the tentative journal has an invalid shard or number",
                    entry.index
                ));
            }
            journal.newest = entry.index;
            journal.book(&kept);
            all.push((entry.index, kept));
        }
        journal.durable = journal.newest;
        Ok((journal, all))
    }

    /// Appends an entry, and returns its index.
    pub(super) fn push(&mut self, log: &mut SharedLog, kept: &JournalEntry) -> LogIndex {
        self.append(log, postcard::to_vec(kept).expect("encoding to memory cannot fail").into());
        self.book(kept);
        self.newest
    }

    /// Like `push` of a `JournalEntry::Operation`. The write keeps the entry's bytes as its
    /// encoding.
    pub(super) fn push_operation(
        &mut self,
        log: &mut SharedLog,
        group: GroupId,
        operation: &mut SharedOperation,
    ) -> LogIndex {
        let mut prefix = [0; 6];
        let prefix = postcard::to_slice(&(OPERATION, group), &mut prefix).expect("six bytes suffice");
        self.append(log, operation.make_record(prefix));
        self.book_write(group, operation.dot);
        self.newest
    }

    fn append(&mut self, log: &mut SharedLog, data: Bytes) {
        self.newest = LogIndex(self.newest.0 + 1);
        let index = self.newest;
        let term = Term(0);
        let context = Bytes::new();
        log.push_journal(ConsensusEntry { index, term, kind: EntryKind::Normal, data, context });
    }

    fn book_write(&mut self, group: GroupId, dot: Dot) {
        if let Some(old) = self.places.insert((group, dot), self.newest) {
            self.live.remove(&old);
        }
        self.live.insert(self.newest, Live::Unresolved(group, dot));
    }

    fn book(&mut self, kept: &JournalEntry) {
        let live = match kept {
            JournalEntry::Operation(group, operation) | JournalEntry::Hint(group, operation) => {
                return self.book_write(*group, operation.dot);
            }
            JournalEntry::Promise(group, _) => Live::Promise(*group),
            JournalEntry::Handed(group, _) => Live::Handed(*group),
            JournalEntry::Numbers { .. } => Live::Numbers,
            JournalEntry::Cut(cut) => {
                self.cut.clone_from(cut);
                Live::Cut
            }
            JournalEntry::Value(group, key, _) => {
                Live::Value(Box::new((*group, Bytes::copy_from_slice(key))))
            }
        };
        if let Some(old) = self.replaceable.insert(live.clone(), self.newest) {
            self.live.remove(&old);
        }
        self.live.insert(self.newest, live);
    }

    /// The index of the newest entry.
    pub(super) fn newest(&self) -> LogIndex {
        self.newest
    }

    /// Everything up to this index is durable.
    pub(super) fn durable(&self) -> LogIndex {
        self.durable
    }

    /// Records that everything up to `index` is durable.
    pub(super) fn completed(&mut self, index: LogIndex) {
        self.durable = self.durable.max(index);
    }

    /// Records that a tentative write was resolved, at the latest by entry `by` of its shard.
    pub(super) fn mark_resolved(&mut self, group: GroupId, dot: Dot, by: LogIndex) {
        if let Some(index) = self.places.swap_remove(&(group, dot)) {
            self.live.insert(index, Live::Resolved(group, by));
        }
    }

    /// Releases a resolved hint. A later entry records the resolution, so no snapshot is needed.
    pub(super) fn handed(&mut self, group: GroupId, dot: Dot) {
        if let Some(index) = self.places.swap_remove(&(group, dot)) {
            self.live.remove(&index);
        }
    }

    /// Releases a key's value, if the journal has one.
    pub(super) fn release_value(&mut self, group: GroupId, key: &Bytes) {
        if let Some(index) = self.replaceable.remove(&Live::Value(Box::new((group, key.clone())))) {
            self.live.remove(&index);
        }
    }

    /// Releases the entries of a shard whose local replica is gone, so that no crash can roll it
    /// back. Entries that waited for its snapshot are no longer needed. Neither is its promise,
    /// because a later replica starts from a newer state.
    pub(super) fn release(&mut self, group: GroupId) {
        self.replaceable.remove(&Live::Promise(group));
        self.live.retain(|_, live| match live {
            Live::Resolved(of, _) | Live::Promise(of) => *of != group,
            Live::Unresolved(..) | Live::Handed(_) | Live::Numbers | Live::Cut | Live::Value(_) => true,
        });
    }

    /// The index of the oldest live entry, or of the next entry if none is live. Before that, drops
    /// what the durable snapshots of the shards contain.
    fn first_live(&mut self, snapshot: &impl Fn(GroupId) -> LogIndex) -> LogIndex {
        while let Some(first) = self.live.first_entry() {
            match first.get() {
                Live::Resolved(group, by) if *by <= snapshot(*group) => drop(first.remove()),
                _ => break,
            }
        }
        self.live.keys().next().copied().unwrap_or(LogIndex(self.newest.0 + 1))
    }

    /// Writes a new mark just below the oldest live entry, if that releases many entries, or the
    /// journal has `outgrown` its bound or pins the log's oldest segment.
    pub(super) fn tidy(
        &mut self,
        log: &mut SharedLog,
        outgrown: bool,
        snapshot: &impl Fn(GroupId) -> LogIndex,
    ) {
        let first = self.first_live(snapshot);
        let mark = LogIndex((first.0 - 1).min(self.durable.0));
        let step = if outgrown || log.pinned_by() == Some(JOURNAL) { 1 } else { MARK_STEP };
        if mark.0 >= self.mark.0 + step {
            self.mark = mark;
            log.push(Record::SnapshotMark { group: JOURNAL, index: mark, term: Term(0), reset: false });
        }
    }

    /// The oldest live entry, which pins the journal's oldest segment.
    fn oldest(&self) -> Option<Live> {
        self.live.values().next().cloned()
    }
}

impl Tentative {
    /// Rewrites the entries that pin the log's oldest segment, if the log `takes_entries`, and
    /// releases entries that are no longer needed. Called once per tick.
    pub(super) fn tidy(
        &mut self,
        log: &mut SharedLog,
        workers: &Workers,
        takes_entries: bool,
        outgrown: bool,
        snapshot: impl Fn(GroupId) -> LogIndex,
    ) {
        if takes_entries {
            self.rewrite_pinned(log, workers, &snapshot);
        }
        self.journal.tidy(log, outgrown, &snapshot);
    }

    /// Appends the live entries of the log's oldest segment again, oldest first. The next tick
    /// finds them at the end of the log even if they are not durable yet, so none is rewritten
    /// twice.
    ///
    /// If unresolved writes make up half of the log or more, they are not moved. That would release
    /// little, and they would soon pin the oldest segment again.
    fn rewrite_pinned(
        &mut self,
        log: &mut SharedLog,
        workers: &Workers,
        snapshot: &impl Fn(GroupId) -> LogIndex,
    ) {
        let Some((JOURNAL, last)) = log.pin() else { return };
        if self.held_bytes() + workers.elsewhere(|usage| usage.journal_bytes) >= log.disk_bytes() / 2 {
            return;
        }
        let mut bytes = 0;
        while self.journal.first_live(snapshot) <= last {
            let Some(kept) = self.oldest_entry() else { return };
            let weight_bytes = kept.weight_bytes();
            if bytes > 0 && bytes + weight_bytes > MAX_REWRITE_BYTES {
                return;
            }
            bytes += weight_bytes;
            reached(Mark::JournalWrittenAgain);
            let at = self.journal.push(log, &kept);
            if let JournalEntry::Operation(group, Operation { dot, .. }) = kept
                && let Some(shard) = self.shards.get_mut(&group)
            {
                shard.holdings.moved(dot, at);
            }
        }
    }

    /// About how many bytes the unresolved writes take, hints included.
    pub fn held_bytes(&self) -> u64 {
        let of_shards = self.shards.values().map(|shard| shard.holdings.bytes() + shard.kept.bytes());
        of_shards.sum::<usize>() as u64 + self.hints.bytes() as u64
    }

    /// The oldest live entry, as the node would write it now. `None` if the entry waits for a
    /// snapshot of its shard.
    fn oldest_entry(&self) -> Option<JournalEntry> {
        Some(match self.journal.oldest()? {
            Live::Unresolved(group, dot) if dot.origin.is_hints() => {
                JournalEntry::Hint(group, self.hints.get(group, dot)?)
            }
            Live::Unresolved(group, dot) => {
                let held = self.shards.get(&group)?.holdings.get(dot).filter(|held| held.is_durable)?;
                JournalEntry::Operation(group, Operation::clone(&held.operation))
            }
            Live::Promise(group) => {
                JournalEntry::Promise(group, self.promised(group).max(self.hint_floors.promised(group)))
            }
            Live::Handed(group) => JournalEntry::Handed(group, self.hints.resolved_up_to(group)),
            Live::Numbers => JournalEntry::Numbers { newest: self.newest, resolved_by: self.own.latest() },
            Live::Cut => JournalEntry::Cut(self.recorded_cut().cloned()),
            Live::Value(place) => {
                let (group, key) = *place;
                let shard = self.shards.get(&group)?;
                shard.kept.journal_entry(group, self.origin, &shard.holdings, &key)?
            }
            Live::Resolved(..) => return None,
        })
    }

    /// The newest cut in the journal.
    pub fn recorded_cut(&self) -> Option<&Cut> {
        self.journal.cut.as_ref()
    }

    /// Appends the node's cut, and returns its index.
    pub(crate) fn record_cut(&mut self, log: &mut SharedLog, cut: Option<Cut>) -> LogIndex {
        self.journal.push(log, &JournalEntry::Cut(cut))
    }

    /// The shard whose snapshot would release the journal's oldest entry, if there is one.
    pub fn pinning_shard(&self) -> Option<GroupId> {
        match self.journal.oldest()? {
            Live::Resolved(group, _) => Some(group),
            _ => None,
        }
    }
}

#[cfg(debug_assertions)]
impl Journal {
    /// Whether this write is live as an unresolved one.
    pub(super) fn keeps(&self, group: GroupId, dot: Dot) -> bool {
        self.places.contains_key(&(group, dot))
    }

    /// The node holds this many unresolved writes and hints.
    pub(super) fn check_invariants(&self, held: usize) {
        assert!(
            self.mark <= self.durable && self.durable <= self.newest,
            "the journal's indexes are out of order"
        );
        let mut indexed = 0;
        for (index, live) in &self.live {
            assert!(self.mark < *index && *index <= self.newest, "a crash would lose a live entry");
            let place = match live {
                Live::Unresolved(group, dot) => self.places.get(&(*group, *dot)),
                Live::Resolved(..) => continue,
                other => self.replaceable.get(other),
            };
            assert!(place == Some(index), "an entry of the journal would never be released");
            indexed += 1;
        }
        let others = self.replaceable.len();
        assert_eq!(self.places.len() + others, indexed, "the journal has released an entry that it needs");
        assert_eq!(self.places.len(), held, "the journal keeps a write that the node does not hold");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::hlc::Timestamp;
    use proto::ids::{ClusterId, Incarnation, NodeId};
    use proto::log::tentative::{Dots, Origin};
    use proto::ops::{StringWrite, Write};
    use proto::time::Mono;
    use storage::disk::{Disk, DiskError};
    use storage::log::{LogOwner, SegmentSizes};

    const SHARD: GroupId = GroupId(1);
    /// A batch of this size leaves no room for another one in its segment.
    const FILLER_BYTES: usize = 40_000;

    fn operation(number: u64) -> JournalEntry {
        let dot = Dot { origin: Origin::first_of(NodeId(1)), number };
        let write = Write::String(StringWrite::IncrBy { key: Bytes::from_static(b"k"), delta: 1 });
        let time = Timestamp(9);
        let seen = Timestamp(1);
        let dep_hlc = Timestamp(2);

        let predecessor = number - 1;
        JournalEntry::Operation(
            SHARD,
            Operation { seen, dep_hlc, ..Operation::new(dot, predecessor, time, write) }
                .into_legacy(proto::peer::versions::Rules::Original),
        )
    }

    fn found(kept: &[JournalEntry]) -> RecoveredGroup {
        let entry = |(at, kept): (usize, &JournalEntry)| ConsensusEntry {
            index: LogIndex(at as u64 + 1),
            term: Term(0),
            kind: EntryKind::Normal,
            data: Bytes::from(postcard::to_vec(kept).expect("encoding to memory cannot fail")),
            context: Bytes::new(),
        };
        RecoveredGroup { entries: kept.iter().enumerate().map(entry).collect(), ..RecoveredGroup::default() }
    }

    #[test]
    fn recovery_returns_all_entries_and_the_oldest_live_one() {
        let written = [operation(1), JournalEntry::Promise(SHARD, Timestamp(5)), operation(2)];
        let (mut journal, kept) = Journal::recover(found(&written)).expect("it was written here");
        assert_eq!(kept.into_iter().map(|(_, kept)| kept).collect::<Vec<_>>(), written);
        let dot = |number| Dot { origin: Origin::first_of(NodeId(1)), number };
        assert_eq!(journal.oldest(), Some(Live::Unresolved(SHARD, dot(1))));
        journal.mark_resolved(SHARD, dot(1), LogIndex(40));
        assert_eq!(
            journal.oldest(),
            Some(Live::Resolved(SHARD, LogIndex(40))),
            "a crash can roll the shard back"
        );
    }

    #[test]
    fn a_renewed_value_keeps_its_encoding() {
        let entry = JournalEntry::Value(GroupId(3), "k".into(), "value".into());
        assert_eq!(postcard::to_vec(&entry).unwrap(), b"\x05\x03\x01k\x05value");
    }

    #[test]
    fn a_cut_keeps_its_encoding() {
        let dots = [Dot { origin: Origin::first_of(NodeId(2)), number: 7 }].into_iter().collect();
        let cut = JournalEntry::Cut(Some(Cut {
            time: Timestamp(300),
            dots,
            horizon: Timestamp(301),
            shards: [SHARD].into_iter().collect(),
            covered: Dots::NONE,
        }));
        let encoded = [cut, JournalEntry::Cut(None)].map(|entry| postcard::to_vec(&entry).unwrap());
        assert_eq!(encoded, [&[6, 1, 172, 2, 1, 2, 0, 1, 7, 173, 2, 1, 2, 0][..], &[6, 0]]);
    }

    #[test]
    fn a_rewritten_entry_counts_at_its_last_index() {
        let written = [operation(1), JournalEntry::Promise(SHARD, Timestamp(5)), operation(1)];
        let (journal, _) = Journal::recover(found(&written)).expect("it was written here");
        assert_eq!(journal.oldest(), Some(Live::Promise(SHARD)));
    }

    #[test]
    fn the_encoding_of_version_1_is_unchanged() {
        let (JournalEntry::Operation(group, mut hint), at) = (operation(300), Timestamp(1 << 40)) else {
            panic!()
        };
        hint.dot.origin = Origin::hints_of(NodeId(1));
        let numbers = JournalEntry::Numbers { newest: 300, resolved_by: at };
        let all = [
            operation(1),
            JournalEntry::Promise(SHARD, at),
            JournalEntry::Hint(group, hint),
            JournalEntry::Handed(SHARD, 1 << 20),
            numbers,
        ];
        let hex = |kept: &JournalEntry| -> String {
            let bytes = postcard::to_vec(kept).expect("encoding to memory cannot fail");
            bytes.iter().map(|byte| format!("{byte:02x}")).collect()
        };
        let written: String = all.iter().map(|kept| hex(kept) + "\n").collect();
        let recorded = include_str!("../../tests/fixtures/outbox-entries-1.txt");
        assert!(written == recorded, "the journal encoding differs from version 1:\n{written}");
        assert!(all.iter().all(|kept| {
            postcard::from_bytes::<JournalEntry>(&postcard::to_vec(kept).expect("as above")).as_ref()
                == Ok(kept)
        }));
    }

    #[test]
    fn an_undecodable_entry_fails_recovery() {
        let mut broken = found(&[operation(1)]);
        broken.entries[0].data = Bytes::from_static(b"\xff\xff");
        assert!(Journal::recover(broken).unwrap_err().contains("cannot decode entry"));
    }

    /// A disk that discards all writes. These tests never read the log.
    struct NullDisk;

    impl Disk for NullDisk {
        fn list(&mut self) -> Result<Vec<String>, DiskError> {
            Ok(Vec::new())
        }
        fn len_bytes(&mut self, _file: &str) -> Result<Option<u64>, DiskError> {
            Ok(None)
        }
        fn read(&mut self, _file: &str, _offset: u64, _len_bytes: u64) -> Result<Bytes, DiskError> {
            Ok(Bytes::new())
        }
        fn create(&mut self, _file: &str, _len_bytes: u64) -> Result<(), DiskError> {
            Ok(())
        }
        fn write(&mut self, _file: &str, _offset: u64, _data: &[u8]) -> Result<(), DiskError> {
            Ok(())
        }
        fn sync(&mut self, _file: &str) -> Result<(), DiskError> {
            Ok(())
        }
        fn rename(&mut self, _from: &str, _to: &str) -> Result<(), DiskError> {
            Ok(())
        }
        fn remove(&mut self, _file: &str) -> Result<(), DiskError> {
            Ok(())
        }
        fn sync_dir(&mut self) -> Result<(), DiskError> {
            Ok(())
        }
    }

    /// The tentative writes of a node with one shard, and its log.
    struct Node {
        tentative: Tentative,
        log: SharedLog,
        /// The last entry of another group, which needs none of its entries.
        filled: LogIndex,
        /// Whether the disk has room.
        takes_entries: bool,
    }

    impl Node {
        fn new() -> Node {
            let cluster = ClusterId([1; 16]);
            let node = NodeId(1);
            let incarnation = Incarnation(1);
            let owner = LogOwner { cluster, node, incarnation, core: 0 };
            let sizes = SegmentSizes { first_bytes: 64 << 10, largest_bytes: 64 << 10 };
            let (log, _) =
                storage::log::Log::open_sized(&mut NullDisk, &owner, sizes).expect("this disk never fails");
            let log = SharedLog::owned(log, None);
            let resolved = |_| Some((Dots::NONE, Timestamp::ZERO));
            let found = RecoveredGroup::default();
            let (tentative, _) = Tentative::recover(node, 1, found, &[SHARD], resolved).expect("it is empty");
            Node { tentative, log, filled: LogIndex(0), takes_entries: true }
        }

        /// Accepts durable, unresolved writes with values of these sizes.
        fn take(&mut self, values_bytes: &[usize]) {
            for &len_bytes in values_bytes {
                let JournalEntry::Operation(_, mut taken) = operation(self.tentative.newest + 1) else {
                    panic!()
                };
                let key = Bytes::from_static(b"k");
                let value = Bytes::from(vec![0; len_bytes]);
                taken.write = Write::String(StringWrite::Append { key, value });
                self.tentative.newest += 1;
                let at = self
                    .tentative
                    .journal
                    .push(&mut self.log, &JournalEntry::Operation(SHARD, taken.clone()));
                let shard = self.tentative.shards.get_mut(&SHARD).expect("it is here");
                shard.holdings.insert(taken.into(), at, Mono(0), true);
            }
            self.sync();
        }

        /// Makes the log's batch durable and completes the resulting maintenance.
        fn sync(&mut self) {
            let newest = self.tentative.journal.newest();
            if let Some((batch, _)) = self.log.owned_mut().seal() {
                self.log.owned_mut().completed(batch);
            }
            self.tentative.journal.completed(newest);
            while self.log.owned_mut().maintenance().is_some() {
                self.log.owned_mut().maintenance_done(true);
            }
        }

        /// The other group writes six batches of this size. The log begins a segment for each, but
        /// perhaps not for the first.
        fn fill(&mut self, len_bytes: usize) {
            for _ in 0..6 {
                let group = GroupId(7);
                let index = LogIndex(self.filled.0 + 1);
                let term = Term(0);
                let data = Bytes::from(vec![0; len_bytes]);
                let context = Bytes::new();
                let entry = ConsensusEntry { index, term, kind: EntryKind::Normal, data, context };
                self.log.push(Record::Entries { group, entries: vec![entry] });
                self.log.push(Record::SnapshotMark { group, index, term, reset: false });
                self.filled = index;
                self.sync();
            }
        }

        /// One tick, with snapshots up to this entry. Returns how many entries were written again.
        fn tick(&mut self, snapshot: u64) -> u64 {
            let before = self.tentative.journal.newest();
            self.tentative
                .tidy(&mut self.log, &Workers::default(), self.takes_entries, false, |_| LogIndex(snapshot));
            self.tentative.journal.newest().0 - before.0
        }
    }

    #[test]
    fn only_entries_that_pin_the_oldest_segment_are_rewritten_and_only_once() {
        let mut node = Node::new();
        node.take(&[100, 100, 100]);
        assert_eq!(node.tick(0), 0, "a single segment is not worth releasing");
        node.fill(FILLER_BYTES);
        node.take(&[100]);
        assert_eq!(node.log.pin(), Some((JOURNAL, LogIndex(3))));
        assert_eq!(node.tick(0), 3, "the fourth is in a later segment");
        assert_eq!(node.log.pin(), None, "the new mark is being written");
        assert_eq!(node.tick(0), 0, "they are being written to disk");
        node.sync();
        assert_eq!(node.log.pin(), None);
        assert!(node.log.owned_mut().statistics().segments <= 2, "all others are released");
        assert_eq!(node.tick(0), 0);
    }

    #[test]
    fn a_large_entry_is_written_again_in_a_tick_of_its_own() {
        let mut node = Node::new();
        node.take(&[100, MAX_REWRITE_BYTES, 100, 100]);
        node.fill(MAX_REWRITE_BYTES);
        assert_eq!([node.tick(0), node.tick(0), node.tick(0), node.tick(0)], [1, 1, 2, 0]);
    }

    #[test]
    fn writes_that_are_most_of_the_log_are_not_written_again() {
        let mut node = Node::new();
        node.take(&[1_000_000]);
        node.fill(FILLER_BYTES);
        assert_eq!(node.log.pin(), Some((JOURNAL, LogIndex(1))));
        assert_eq!(node.tick(0), 0);
        node.fill(5 * FILLER_BYTES);
        assert_eq!(node.tick(0), 1);
    }

    #[test]
    fn on_a_full_disk_nothing_is_written_again_until_there_is_space() {
        let mut node = Node::new();
        node.take(&[100, 100]);
        node.fill(FILLER_BYTES);
        node.takes_entries = false;
        assert_eq!(node.tick(0), 0);
        node.takes_entries = true;
        assert_eq!(node.tick(0), 2);
    }

    #[test]
    fn entries_covered_by_snapshots_are_skipped_when_rewriting() {
        let mut node = Node::new();
        node.take(&[100, 100, 100]);
        node.fill(FILLER_BYTES);
        let dot = Dot { origin: Origin::first_of(NodeId(1)), number: 2 };
        node.tentative.journal.mark_resolved(SHARD, dot, LogIndex(40));
        assert_eq!(node.tick(40), 2);
    }

    #[test]
    fn an_entry_with_an_impossible_group_or_number_is_an_error() {
        let JournalEntry::Operation(_, write) = operation(1) else { panic!("it is a write") };
        for invalid in [
            JournalEntry::Operation(GroupId(u32::MAX), write),
            operation(u64::MAX),
            JournalEntry::Handed(SHARD, u64::MAX),
            JournalEntry::Numbers { newest: u64::MAX, resolved_by: Timestamp::ZERO },
        ] {
            let error = Journal::recover(found(&[invalid])).expect_err("it is invalid");
            assert_eq!(error, "entry 1 of the tentative journal has an invalid shard or number");
        }
    }
}
