//! The Raft entries that a worker's replicas have applied, and that an archiver has yet to read.
//!
//! Applied entries are final and whole, so an archive needs no knowledge of terms or of the WAL.
//! The buffer exists only while an archiver holds a lease, and drops what all archivers have
//! received.
//!
//! Invariants:
//! * A shard's entries are consecutive.
//! * It does not count toward the memory limit. At its own limit it drops its oldest entries, but
//!   never the newest. So a slow archiver loses entries, and never delays or rejects a write.

use crate::limits::{ARCHIVE_LEASE, MAX_ARCHIVE_BUFFER_BYTES, MAX_ARCHIVERS};
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::ids::{LogIndex, ShardId};
use proto::status::archive::{ArchiveLease, LogPage, LogPosition};
use proto::time::Mono;
use shard::StateMachine;
use std::collections::{BTreeMap, VecDeque};

/// The memory of an entry beyond its data.
const ENTRY_BYTES: u64 = 96;

#[derive(Debug)]
struct Entry {
    data: Bytes,
    last: Timestamp,
    safe_time: Timestamp,
    /// The time of its first flush.
    flush: Option<Timestamp>,
}

/// The newest entries of one shard.
#[derive(Debug)]
struct Tail {
    start: LogPosition,
    entries: VecDeque<Entry>,
}

impl Tail {
    /// The position after this many entries.
    fn position(&self, count: usize) -> Option<LogPosition> {
        let last =
            count.checked_sub(1).map_or(Some(self.start.last), |at| Some(self.entries.get(at)?.last))?;
        Some(LogPosition { index: LogIndex(self.start.index.0 + count as u64), last })
    }

    /// Drops the entries up to this index, and returns their memory.
    fn drop_up_to(&mut self, index: LogIndex) -> u64 {
        let mut bytes = 0;
        while let Some(entry) = self.entries.pop_front_if(|_| self.start.index < index) {
            self.start = LogPosition { index: LogIndex(self.start.index.0 + 1), last: entry.last };
            bytes += ENTRY_BYTES + entry.data.len() as u64;
        }
        bytes
    }
}

/// The applied entries that archivers have yet to read, and the leases of those archivers.
#[derive(Debug, Default)]
pub struct ArchiveBuffer {
    /// By archiver: the end of its lease, and what it has received.
    leases: BTreeMap<u64, (Mono, BTreeMap<ShardId, LogIndex>)>,
    tails: BTreeMap<ShardId, Tail>,
    /// The entries in the order of their arrival, and some that were dropped since.
    arrivals: VecDeque<(ShardId, LogIndex)>,
    bytes: u64,
    /// The first flush in the Raft entry that is being applied.
    flush: Option<Timestamp>,
}

impl ArchiveBuffer {
    /// Whether an archiver holds a lease.
    #[inline]
    pub fn is_on(&self) -> bool {
        !self.leases.is_empty()
    }

    /// Its memory.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Starts or renews a lease. Beyond `MAX_ARCHIVERS`, it replaces the one that would end first.
    pub fn renew(&mut self, lease: ArchiveLease, now: Mono) {
        self.leases.insert(lease.archiver, (now + ARCHIVE_LEASE, lease.received));
        if self.leases.len() > MAX_ARCHIVERS
            && let Some((&stalest, _)) = self.leases.iter().min_by_key(|(_, (until, _))| *until)
        {
            self.leases.remove(&stalest);
        }
        self.drop_received();
    }

    /// Ends a lease.
    pub fn release(&mut self, archiver: u64) {
        self.leases.remove(&archiver);
        self.drop_received();
    }

    /// Ends the leases that were not renewed.
    pub fn expire(&mut self, now: Mono) {
        if self.leases.extract_if(.., |_, (until, _)| *until <= now).count() > 0 {
            self.drop_received();
        }
    }

    fn drop_received(&mut self) {
        if !self.is_on() {
            *self = ArchiveBuffer::default();
        }
        for (shard, tail) in &mut self.tails {
            let received = self.leases.values().map(|(_, received)| received.get(shard).copied()).min();
            self.bytes -= received.flatten().map_or(0, |index| tail.drop_up_to(index));
        }
        self.arrivals.retain(|(shard, index)| self.tails[shard].start.index < *index);
    }

    /// The Raft entry that is being applied has flushed a database at this time.
    pub(crate) fn note_flush(&mut self, at: Timestamp) {
        self.flush.get_or_insert(at);
    }

    /// Adds a Raft entry, which the machine has applied at the position `before`.
    pub(crate) fn push(&mut self, shard: ShardId, before: LogPosition, data: &[u8], machine: &StateMachine) {
        let tail =
            self.tails.entry(shard).or_insert_with(|| Tail { start: before, entries: VecDeque::new() });
        // A snapshot has replaced the state.
        if tail.position(tail.entries.len()) != Some(before) {
            self.bytes -= tail.drop_up_to(LogIndex(u64::MAX));
            tail.start = before;
        }
        // The entry may share the memory of a much larger frame.
        let data = Bytes::copy_from_slice(data);
        self.bytes += ENTRY_BYTES + data.len() as u64;
        tail.entries.push_back(Entry {
            data,
            last: machine.last(),
            safe_time: machine.safe_time(),
            flush: self.flush.take(),
        });
        self.arrivals.push_back((shard, LogIndex(before.index.0 + 1)));
    }

    /// Drops the oldest entries, down to this worker's share of the limit.
    pub(crate) fn fit(&mut self, workers: u64) {
        let max_bytes = MAX_ARCHIVE_BUFFER_BYTES / workers;
        while self.bytes > max_bytes
            && self.arrivals.len() > 1
            && let Some((shard, index)) = self.arrivals.pop_front()
        {
            self.bytes -= self.tails.get_mut(&shard).map_or(0, |tail| tail.drop_up_to(index));
        }
    }

    /// The entries after a position, for a replica whose machine is at `applied`. They end once
    /// they have `max_bytes`. `None` if the replica has not reached the position, or lacks what
    /// follows.
    pub fn read(
        &self,
        shard: ShardId,
        machine: &StateMachine,
        applied: LogPosition,
        after: LogPosition,
        max_bytes: usize,
    ) -> Option<LogPage> {
        let mut page =
            LogPage { entries: Vec::new(), end: after, safe_time: Timestamp::ZERO, flushes: Vec::new() };
        if after == applied {
            return Some(LogPage { safe_time: machine.safe_time(), ..page });
        }
        let tail = self.tails.get(&shard)?;
        let skipped = usize::try_from(after.index.0.checked_sub(tail.start.index.0)?).ok()?;
        if skipped >= tail.entries.len() || tail.position(skipped) != Some(after) {
            return None;
        }
        let mut bytes = 0;
        for entry in tail.entries.range(skipped..) {
            if bytes >= max_bytes {
                break;
            }
            bytes += ENTRY_BYTES as usize + entry.data.len();
            page.entries.push(entry.data.clone());
            page.flushes.extend(entry.flush);
            page.end = LogPosition { index: LogIndex(page.end.index.0 + 1), last: entry.last };
            page.safe_time = entry.safe_time;
        }
        Some(page)
    }

    /// The shards' entries add up to its memory, and each can be dropped.
    #[cfg(debug_assertions)]
    pub fn check_invariants(&self) {
        let entries = || self.tails.values().flat_map(|tail| &tail.entries);
        assert_eq!(self.bytes, entries().map(|entry| ENTRY_BYTES + entry.data.len() as u64).sum::<u64>());
        assert!(entries().count() <= self.arrivals.len(), "an archived entry could never be dropped");
        assert!(self.is_on() || self.tails.is_empty(), "entries are kept for no archiver");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::ids::Slot;

    const SHARD: ShardId = ShardId(0);

    /// Applies an entry of 1 MiB at a worker whose share is 4 MiB, and returns the position before
    /// it.
    fn push(buffer: &mut ArchiveBuffer, machine: &mut StateMachine, index: u64) -> LogPosition {
        let before = LogPosition { index: LogIndex(index), last: machine.last() };
        machine.apply(&[]);
        buffer.push(SHARD, before, &vec![0; 1 << 20], machine);
        buffer.fit(MAX_ARCHIVE_BUFFER_BYTES >> 22);
        before
    }

    #[test]
    fn entries_stay_until_all_archivers_have_them_or_memory_is_short() {
        let mut buffer = ArchiveBuffer::default();
        let mut machine = StateMachine::before_log(Slot(0), 1);
        let lease = |archiver, index| ArchiveLease {
            archiver,
            received: [(SHARD, LogIndex(index))].into(),
            wants_time: false,
        };
        for archiver in [1, 2] {
            buffer.renew(lease(archiver, 0), Mono::default());
        }
        let positions: Vec<_> = (0..5).map(|index| push(&mut buffer, &mut machine, index)).collect();
        let applied = LogPosition { index: LogIndex(5), last: machine.last() };
        let counts = |buffer: &ArchiveBuffer| -> Vec<_> {
            let count = |after| Some(buffer.read(SHARD, &machine, applied, after, usize::MAX)?.entries.len());
            positions.iter().copied().chain([applied]).map(count).collect()
        };
        assert_eq!(counts(&buffer), [None, None, Some(3), Some(2), Some(1), Some(0)]);
        buffer.renew(lease(1, 5), Mono::default());
        buffer.renew(lease(2, 4), Mono::default());
        assert_eq!(counts(&buffer), [None, None, None, None, Some(1), Some(0)]);
        let of_another_log = LogPosition { last: Timestamp(99), ..positions[4] };
        assert_eq!(buffer.read(SHARD, &machine, applied, of_another_log, 1), None);
        buffer.expire(Mono::default() + ARCHIVE_LEASE);
        assert_eq!((buffer.is_on(), buffer.bytes()), (false, 0));
    }
}
