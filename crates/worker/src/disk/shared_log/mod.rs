//! The node's single write-ahead log, as each worker sees it.
//!
//! The first worker owns the WAL. The others send it their records once per flush, and are notified
//! when those are durable. So one fsync serves all workers, a crash truncates the records of all at
//! the same batch, and a data directory does not depend on the number of workers.
//!
//! `node/disk/sealing.rs` seals batches, and `storage::log` defines the format.

pub(crate) mod journal_entry;
mod journals;
mod legacy;

pub use journals::Journals;

use crate::disk::shared_log::journal_entry::JOURNAL;
use crate::siblings::Layout;
use maps::SmallMap;
use proto::ids::{CoreId, GroupId, LogIndex, ReplicaId, ShardId};
use proto::peer::ConsensusEntry;
use storage::log::{Log, Record};

/// One worker's handle on the WAL.
pub struct SharedLog(Role);

enum Role {
    /// With one worker, its journal is that of the log.
    Owner(Box<Log>, Option<Journals>),
    Remote {
        records: Vec<Record>,
        groups: SmallMap<GroupId, GroupState>,
        stats: LogStats,
    },
}

/// The state of a group that a worker tracks without access to the WAL.
#[derive(Clone, Copy, Default)]
struct GroupState {
    replica: Option<ReplicaId>,
    gone: Option<ReplicaId>,
    mark: LogIndex,
}

/// The WAL statistics that a worker needs to schedule snapshots. They may be one tick old.
#[derive(Debug, Default)]
pub struct LogStats {
    disk_bytes: u64,
    pin: Option<(GroupId, LogIndex)>,
    /// For each group its mark, and the bytes since.
    grown: SmallMap<GroupId, (LogIndex, u64)>,
}

fn shards_of(layout: Layout) -> impl Iterator<Item = GroupId> {
    (0..layout.shards).map(|shard| ShardId(shard).group()).filter(move |id| layout.has(*id))
}

impl SharedLog {
    /// For the first worker.
    pub fn owned(log: Log, journals: Option<Journals>) -> SharedLog {
        SharedLog(Role::Owner(Box::new(log), journals))
    }

    /// For another worker.
    pub fn remote(log: &Log, layout: Layout) -> SharedLog {
        let pushed =
            |id| (id, GroupState { replica: log.replica(id), gone: log.gone(id), mark: log.mark(id) });
        let groups = shards_of(layout).map(pushed).chain([(JOURNAL, GroupState::default())]).collect();
        SharedLog(Role::Remote { records: Vec::new(), groups, stats: LogStats::default() })
    }

    /// The log itself, at the first worker.
    pub fn as_owned(&self) -> Option<&Log> {
        if let Role::Owner(log, _) = &self.0 { Some(log) } else { None }
    }

    /// The WAL itself, for sealing and maintenance. Panics on other workers.
    pub fn owned_mut(&mut self) -> &mut Log {
        let Role::Owner(log, _) = &mut self.0 else { panic!("only the first worker owns the WAL") };
        log
    }

    /// Queues a record of this worker.
    pub fn push(&mut self, record: Record) {
        let Role::Remote { records, groups, .. } = &mut self.0 else {
            return self.push_for(CoreId::FIRST, record);
        };
        match record {
            Record::ReplicaCreated { group, replica } => {
                groups.entry(group).or_default().replica = Some(replica)
            }
            Record::ReplicaRemoved { group, replica } => {
                groups.insert(group, GroupState { gone: Some(replica), ..GroupState::default() });
            }
            Record::SnapshotMark { group, index, .. } => groups.entry(group).or_default().mark = index,
            Record::Entries { .. } | Record::HardState { .. } => {}
        }
        records.push(record);
    }

    /// Queues a group's entries. The first worker copies them straight into the next batch.
    pub fn push_entries<'a>(
        &mut self,
        group: GroupId,
        entries: impl ExactSizeIterator<Item = &'a ConsensusEntry> + Clone,
    ) {
        match &mut self.0 {
            Role::Owner(log, _) => log.push_entries(group, entries),
            Role::Remote { records, .. } => {
                records.push(Record::Entries { group, entries: entries.cloned().collect() })
            }
        }
    }

    /// Queues an entry of this worker's tentative journal.
    pub fn push_journal(&mut self, entry: ConsensusEntry) {
        match &mut self.0 {
            Role::Owner(log, None) => log.push_entries(JOURNAL, [&entry].into_iter()),
            _ => self.push(Record::Entries { group: JOURNAL, entries: vec![entry] }),
        }
    }

    /// The first worker queues a record of any worker.
    pub fn push_for(&mut self, core: CoreId, record: Record) {
        let record = match &mut self.0 {
            Role::Owner(_, Some(journals)) => journals.merge(core, record),
            _ => record,
        };
        self.owned_mut().push(record);
    }

    /// Takes the records to send to the first worker.
    pub fn take_records(&mut self) -> Vec<Record> {
        match &mut self.0 {
            Role::Owner(..) => Vec::new(),
            Role::Remote { records, .. } => std::mem::take(records),
        }
    }

    /// See [`Log::has_queued`].
    pub fn has_queued(&self) -> bool {
        match &self.0 {
            Role::Owner(log, _) => log.has_queued(),
            Role::Remote { records, .. } => !records.is_empty(),
        }
    }

    /// See [`Log::replica`].
    pub fn replica(&self, id: GroupId) -> Option<ReplicaId> {
        match &self.0 {
            Role::Owner(log, _) => log.replica(id),
            Role::Remote { groups, .. } => groups.get(&id)?.replica,
        }
    }

    /// See [`Log::gone`].
    pub fn gone(&self, id: GroupId) -> Option<ReplicaId> {
        match &self.0 {
            Role::Owner(log, _) => log.gone(id),
            Role::Remote { groups, .. } => groups.get(&id)?.gone,
        }
    }

    /// See [`Log::disk_bytes`].
    pub fn disk_bytes(&self) -> u64 {
        match &self.0 {
            Role::Owner(log, _) => log.disk_bytes(),
            Role::Remote { stats, .. } => stats.disk_bytes,
        }
    }

    /// See [`Log::bytes_since_snapshot`]. Of the journal only this worker's entries count.
    pub fn bytes_since_snapshot(&self, id: GroupId) -> u64 {
        match &self.0 {
            Role::Owner(_, Some(journals)) if id == JOURNAL => journals.grown(CoreId::FIRST).1,
            Role::Owner(log, _) => log.bytes_since_snapshot(id),
            Role::Remote { groups, stats, .. } => match (stats.grown.get(&id), groups.get(&id)) {
                (Some((mark, bytes)), Some(pushed)) if *mark == pushed.mark => *bytes,
                _ => 0,
            },
        }
    }

    /// See [`Log::pin`].
    pub fn pin(&self) -> Option<(GroupId, LogIndex)> {
        match &self.0 {
            Role::Owner(log, None) => log.pin(),
            Role::Owner(log, Some(journals)) => {
                let (id, last) = log.pin()?;
                journals.pin(CoreId::FIRST, id, last)
            }
            Role::Remote { groups, stats, .. } => {
                stats.pin.filter(|(id, last)| groups.get(id).is_some_and(|pushed| pushed.mark < *last))
            }
        }
    }

    /// See [`Log::pinned_by`].
    pub fn pinned_by(&self) -> Option<GroupId> {
        self.pin().map(|(id, _)| id)
    }

    /// The statistics for a sibling, computed on the first worker.
    pub fn stats_for(&self, sibling: Layout) -> LogStats {
        let Role::Owner(log, Some(journals)) = &self.0 else { return LogStats::default() };
        let shards = shards_of(sibling).map(|id| (id, (log.mark(id), log.bytes_since_snapshot(id))));
        LogStats {
            disk_bytes: log.disk_bytes(),
            pin: log.pin().and_then(|(id, last)| journals.pin(sibling.me, id, last)),
            grown: shards.chain([(JOURNAL, journals.grown(sibling.me))]).collect(),
        }
    }

    /// Stores the statistics received from the first worker.
    pub fn set_stats(&mut self, new: LogStats) {
        if let Role::Remote { stats, .. } = &mut self.0 {
            *stats = new;
        }
    }
}

#[cfg(debug_assertions)]
impl SharedLog {
    /// Panics if an invariant of this type is violated.
    pub fn check_invariants(&self) {
        if let Role::Owner(log, Some(journals)) = &self.0 {
            journals.check_invariants(log.mark(JOURNAL));
        }
    }
}
