//! Relates the versions that batches have written to their commit times.
//!
//! A shard applies its sub-batch after the commit, and the keys get that later time as their
//! version. They are locked in between, so in the cluster's total order the write is at the commit
//! time, which is what its client gets. The history checkers order writes by version, so `adjust`
//! replaces such versions by the commit time.

use bytes::Bytes;
use checker::{History, OpName};
use group::AppliedEntry;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, LogIndex};
use proto::log::entry::LogEntry;
use proto::ops::{KeyWrite, StringWrite, Write};
use std::collections::BTreeMap;

/// One shard, up to the newest entry that any replica has applied.
#[derive(Default)]
struct Shard {
    applied: (LogIndex, u32),
    last: Timestamp,
    /// The time of the sub-batch that waits for its outcome, and the strings that it writes.
    prepared: (Timestamp, Vec<Bytes>),
}

/// The times of a batch's write.
#[derive(Clone, Copy)]
struct Times {
    prepared: u64,
    committed: u64,
}

/// The writes of batches to strings.
#[derive(Default)]
pub(super) struct CommitTimes {
    shards: BTreeMap<GroupId, Shard>,
    /// By key and version.
    writes: BTreeMap<Bytes, BTreeMap<u64, Times>>,
    /// The number of committed batches.
    pub(super) batches: u64,
}

fn string_key(write: &Write) -> Option<Bytes> {
    match write {
        Write::String(
            StringWrite::Set { key, .. } | StringWrite::IncrBy { key, .. } | StringWrite::Append { key, .. },
        ) => Some(key.clone()),
        Write::Key(KeyWrite::Del { keys }) if let [key] = &keys[..] => Some(key.clone()),
        _ => None,
    }
}

impl CommitTimes {
    /// Records an entry that a replica has applied.
    pub(super) fn applied(&mut self, entry: &AppliedEntry) {
        let Some(data) = &entry.data else { return };
        if entry.group.shard().is_none() {
            return;
        }
        let shard = self.shards.entry(entry.group).or_default();
        if entry.place() <= shard.applied {
            return;
        }
        let decoded = if data.is_empty() { None } else { postcard::from_bytes::<LogEntry>(data).ok() };
        shard.applied = entry.place();
        shard.last = decoded.as_ref().map_or(Timestamp::ZERO, LogEntry::proposed).max(shard.last.next());
        let committed = match decoded {
            Some(LogEntry::BatchPrepare { sub_batch, .. }) if entry.fresh && sub_batch.chunk.is_none() => {
                let since = if sub_batch.attempt == 1 { shard.last } else { shard.prepared.0 };
                shard.prepared = (since, sub_batch.writes().filter_map(string_key).collect());
                return;
            }
            Some(LogEntry::BatchCommit { .. }) => {
                self.batches += 1;
                shard.last.0 - 1
            }
            Some(LogEntry::BatchOutcome { committed: Some(committed), .. }) => committed.0,
            _ => return,
        };
        if entry.fresh {
            let times = Times { prepared: shard.prepared.0.0, committed };
            for key in std::mem::take(&mut shard.prepared.1) {
                self.writes.entry(key).or_default().insert(shard.last.0, times);
            }
        }
    }

    /// The commit time of the batch that gave a key this version, or else the version. A backup
    /// gives a write that was still waiting for its outcome an earlier version.
    fn position(&self, key: &str, version: u64, may_be_earlier: bool) -> u64 {
        match self.writes.get(key.as_bytes()).and_then(|writes| writes.range(version..).next()) {
            Some((&applied, times)) if applied == version || may_be_earlier && times.prepared <= version => {
                times.committed
            }
            _ => version,
        }
    }

    /// Replaces the versions that batches have written by their commit times.
    pub(super) fn adjust(&self, history: &mut History) {
        let mut keys = BTreeMap::new();
        for (_, record) in &mut history.records {
            let is_read = record.op == OpName::Get;
            let is_in_backup = is_read && record.value.is_some() && record.client.starts_with("backup");
            record.version = record.version.map(|version| self.position(&record.key, version, is_in_backup));
            if !is_read {
                keys.extend(record.dots.iter().map(|dot| (dot.clone(), record.key.clone())));
            }
        }
        for (_, fate) in &mut history.fates {
            let (Some(key), Some(applied)) = (keys.get(&fate.dot), fate.by) else { continue };
            let committed = self.position(key, applied, false);
            fate.by = Some(committed);
            // Without the commit time, it lost to the outcome's entry. Its origin's log may
            // have passed the commit time while the key was still locked.
            fate.seen = fate.seen.map(|seen| if seen < applied { seen.min(committed - 1) } else { seen });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::contents::Contents;
    use super::*;
    use proto::ids::{ShardId, Term};
    use proto::log::batch::{BatchId, StagedChunk, SubBatch};
    use proto::ops::{End, ListWrite, Step};

    const COMMITTED: Timestamp = Timestamp(25);
    const APPLIED: Timestamp = Timestamp(30);

    /// The entries of a sub-batch with this write, of a chunk of its large values, and of its
    /// outcome.
    fn sub_batch_with_chunk(write: Write) -> Vec<AppliedEntry> {
        let sub_batch = SubBatch { attempt: 1, steps: vec![Step::Write(write)], ..SubBatch::default() };
        let chunk = Some(StagedChunk { records: Bytes::new(), is_last: true });
        let chunk = SubBatch { attempt: 2, chunk, ..SubBatch::default() };
        let entries = [
            LogEntry::BatchPrepare { proposed: Timestamp(10), sub_batch: Box::new(sub_batch) },
            LogEntry::BatchPrepare { proposed: Timestamp(20), sub_batch: Box::new(chunk) },
            LogEntry::BatchOutcome {
                is_awaited: false,
                proposed: APPLIED,
                id: BatchId::default(),
                committed: Some(COMMITTED),
            },
        ];
        let applied = |(entry, index): (&LogEntry, u64)| AppliedEntry {
            group: ShardId(1).group(),
            index: LogIndex(index),
            offset: 0,
            term: Term(1),
            data: Some(postcard::to_vec(entry).unwrap().into()),
            fresh: true,
            decision: None,
            ..AppliedEntry::default()
        };
        entries.iter().zip(1..).map(applied).collect()
    }

    #[test]
    fn a_write_in_a_sub_batch_with_chunks_is_ordered_at_its_commit_time() {
        let mut times = CommitTimes::default();
        let write = Write::String(StringWrite::IncrBy { key: "k".into(), delta: 1 });
        for entry in &sub_batch_with_chunk(write) {
            times.applied(entry);
        }
        assert_eq!(times.position("k", APPLIED.0, false), COMMITTED.0);
    }

    #[test]
    fn a_push_in_a_sub_batch_with_chunks_counts_for_the_contents() {
        let mut contents = Contents::default();
        let key = Bytes::from("list");
        let value = Bytes::from("element");
        let values = vec![value.clone()];
        let push = ListWrite::Push { key: key.clone(), values, end: End::Left, only_if_present: false };
        for entry in &sub_batch_with_chunk(Write::List(push)) {
            contents.applied(entry);
        }
        contents.acknowledged(&[(key, value)]).unwrap();
    }
}
