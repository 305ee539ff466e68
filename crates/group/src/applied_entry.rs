//! A record of each applied entry, for the simulator's checkers.

use bytes::Bytes;
use datatypes::keys::summary_of;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, LogIndex, Term};
use proto::log_entry::LogEntry;
use proto::outcome::Outcome;
use proto::tentative::Dot;
use proto::watch::ItemSummary;
use proto::wire::Wire;
use shard::arbitration::Verdict;
use shard::{Applied, BatchProgress, StateMachine};
use storage::state::Item;

/// An entry that a replica applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppliedEntry {
    /// The group.
    pub group: GroupId,
    /// Its index.
    pub index: LogIndex,
    /// Its position in the run at that index (`proto::entry_run`), from 0.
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
    /// Whether its shard has a reply for the request ID of its tentative write.
    pub has_reply: bool,
    /// Whether a filter of its shard can match by mistake after it.
    pub has_short_hashes: bool,
    /// Histories up to this time may have been compacted.
    pub compacted: Timestamp,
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
    /// Reads these keys from a state that has just applied the entry.
    pub(crate) fn read(
        machine: &StateMachine,
        keys: Vec<Bytes>,
        entry: Option<&LogEntry>,
        result: &Applied,
    ) -> Vec<KeyAfterEntry> {
        let Some(shard) = machine.as_shard() else { return Vec::new() };
        let applied = machine.last();
        let committed = match (result, entry) {
            (Applied::Batch(BatchProgress::Applied(_, at)), _)
            | (_, Some(LogEntry::Decided { committed: Some(at), .. })) => *at,
            _ => applied,
        };
        let read = |key: Bytes| {
            let value = shard.state().get(&key).map(|item| item.to_item());
            let item = value.as_ref().map(|item| (item.version, summary_of(item.view())));
            KeyAfterEntry { key, committed, applied, item, value }
        };
        keys.into_iter().map(read).collect()
    }
}

impl AppliedEntry {
    /// The record of an entry that is first at its index.
    pub(crate) fn of(
        (group, index, term): (GroupId, LogIndex, Term),
        data: Bytes,
        applied: &Applied,
    ) -> AppliedEntry {
        let fresh = matches!(
            applied,
            Applied::Write { fresh: true, .. }
                | Applied::Finished { outcome: Some(_), .. }
                | Applied::Batch(BatchProgress::Prepared | BatchProgress::Applied(..))
        );
        let data = Some(data);
        let decision = Decision::of(applied);
        AppliedEntry {
            group,
            index,
            offset: 0,
            term,
            data,
            fresh,
            decision,
            keys: Vec::new(),
            has_reply: false,
            has_short_hashes: false,
            compacted: Timestamp::ZERO,
        }
    }

    /// The bytes of an entry, as if it were not in a run.
    pub(crate) fn encode(entry: Option<&LogEntry>) -> Bytes {
        let mut data = Vec::new();
        entry.inspect(|entry| entry.put(&mut data));
        data.into()
    }

    /// Whether a state machine has a reply for the request ID of this entry's tentative write.
    pub(crate) fn finds_reply(machine: &StateMachine, entry: Option<&LogEntry>) -> bool {
        let (Some(shard), Some(LogEntry::Tentative { operation, .. })) = (machine.as_shard(), entry) else {
            return false;
        };
        let outcome = operation.client.as_ref().and_then(|id| shard.dedup().ids().repeated(id));
        matches!(outcome, Some(Outcome::Done { .. }))
    }

    /// The record of a snapshot that has replaced all entries up to this one.
    pub(crate) fn restored(group: GroupId, index: LogIndex, term: Term) -> AppliedEntry {
        AppliedEntry {
            group,
            index,
            offset: 0,
            term,
            data: None,
            fresh: false,
            decision: None,
            keys: Vec::new(),
            has_reply: false,
            has_short_hashes: false,
            compacted: Timestamp::ZERO,
        }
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
