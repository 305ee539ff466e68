//! Reads the shards in the data directories of stopped nodes, for `quartet restore`.
//!
//! Each shard comes from the directory with its longest log, and is replayed twice. The first
//! replay finds the latest time that can be restored: it is before any entry that cannot be
//! applied, and before any cross-shard transaction of which some shard lacks its part. The second
//! replay stops there.
//!
//! Entries beyond the commit index are applied too, as in a forced recovery: a node records that
//! index lazily, so they are nearly always acknowledged writes.
//!
//! Only the newest entries of each WAL stay in memory. The others are read again for each shard, so
//! a machine whose node could not load all its shards can still restore them one by one.
//!
//! Invariant: nothing is written to the directories.

use crate::disk::recovery::{empty_machine, newest_copy, newest_point};
use bytes::Bytes;
use instruments::Planted;
use metadata::bootstrap::StoredBootstrap;
use metadata::state::MetadataState;
use proto::hlc::Timestamp;
use proto::ids::{ClusterId, GroupId, Incarnation, LogIndex, NodeId, ReplicaNumber, ShardId, Term};
use proto::log::batch::BatchId;
use proto::log::compound_entry;
use proto::log::tentative::Dots;
use proto::peer::versions::Versions;
use proto::peer::{ConsensusEntry, EntryKind};
use shard::StateMachine;
use shard::replay::{BadEntry, CommittedBatch, Replay};
use std::collections::BTreeMap;
use std::fmt;
use storage::disk::{Disk, DiskError};
use storage::log::{DeferredEntries, EntryBudget, Log, LogOwner, RecoveredGroup, SegmentSizes};
use storage::{data_dir, identity};
use weak::Tentative;
use worker::disk::JOURNAL;

const END_OF_TIME: Timestamp = Timestamp(u64::MAX);

/// The first clause of an error. The rest advises to rebuild the node, which would empty its
/// directory.
fn without_advice(error: impl ToString) -> String {
    let text = error.to_string();
    text.split("; ").flat_map(|clause| clause.split(". ")).next().unwrap_or_default().to_owned()
}

/// Drops every change. Opening a log repairs its tail, which must not reach the directory.
struct Unchanged<'a>(&'a mut dyn Disk);

impl Disk for Unchanged<'_> {
    fn list(&mut self) -> Result<Vec<String>, DiskError> {
        self.0.list()
    }

    fn len_bytes(&mut self, file: &str) -> Result<Option<u64>, DiskError> {
        self.0.len_bytes(file)
    }

    fn read(&mut self, file: &str, offset: u64, len_bytes: u64) -> Result<Bytes, DiskError> {
        self.0.read(file, offset, len_bytes)
    }

    fn create(&mut self, _: &str, _: u64) -> Result<(), DiskError> {
        Ok(())
    }

    fn write(&mut self, _: &str, _: u64, _: &[u8]) -> Result<(), DiskError> {
        Ok(())
    }

    fn sync(&mut self, _: &str) -> Result<(), DiskError> {
        Ok(())
    }

    fn rename(&mut self, _: &str, _: &str) -> Result<(), DiskError> {
        Ok(())
    }

    fn remove(&mut self, _: &str) -> Result<(), DiskError> {
        Ok(())
    }

    fn sync_dir(&mut self) -> Result<(), DiskError> {
        Ok(())
    }
}

/// What a WAL has of one group, in memory or on disk.
struct LogSummary {
    first: LogIndex,
    last: (LogIndex, Term),
    /// The time of the first entry that has one.
    begun: Option<Timestamp>,
}

/// Adds the next entries of a group to the summaries.
fn summarize(logs: &mut BTreeMap<GroupId, LogSummary>, id: GroupId, entries: &[ConsensusEntry]) {
    let (Some(first), Some(last)) = (entries.first(), entries.last()) else { return };
    let last = (last.index, last.term);
    let log = logs.entry(id).or_insert(LogSummary { first: first.index, last, begun: None });
    log.last = last;
    if log.begun.is_none() {
        let decoded = entries.iter().flat_map(|entry| compound_entry::entries(&entry.data)).flatten();
        log.begun = decoded.map(|entry| entry.proposed()).find(|at| at.wall_ms() > 0);
    }
}

/// The data directory of a stopped node.
pub struct StoppedNode<'a> {
    disk: Unchanged<'a>,
    cluster: ClusterId,
    node: NodeId,
    genesis: MetadataState,
    metadata: (LogIndex, MetadataState),
    groups: BTreeMap<GroupId, RecoveredGroup>,
    /// The entries before those in `groups`.
    deferred: DeferredEntries,
    /// The groups that have entries, without the journal.
    logs: BTreeMap<GroupId, LogSummary>,
}

impl fmt::Debug for StoppedNode<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoppedNode").field("node", &self.node).finish_non_exhaustive()
    }
}

impl<'a> StoppedNode<'a> {
    /// Reads its identity, its cluster metadata and its WAL, of which it keeps the journal and
    /// `entry_bytes` of other entries in memory.
    ///
    /// # Errors
    /// Why one of them cannot be read.
    pub fn open(disk: &'a mut dyn Disk, entry_bytes: usize) -> Result<StoppedNode<'a>, String> {
        let mut disk = Unchanged(disk);
        let identity =
            identity::load(&mut disk).map_err(|error| error.to_string())?.ok_or("it has no identity")?;
        let stored =
            StoredBootstrap::decode(&identity.bootstrap_record).map_err(|error| error.to_string())?;
        let genesis = MetadataState::genesis(&stored.set);
        let copy = newest_copy(&mut disk).map_err(|error| error.to_string())?;
        let metadata = copy.unwrap_or_else(|| (LogIndex(0), genesis.clone()));
        if metadata.1.protocol() > Versions::OURS.newest {
            return Err("a newer version has written it; upgrade Quartet".to_owned());
        } else if !storage::log::exists(&mut disk, 0).map_err(|error| error.to_string())? {
            return Err("it has no log".to_owned());
        }
        let cluster = identity.cluster;
        let node = identity.node;
        let owner = LogOwner { cluster, node, incarnation: Incarnation(identity.incarnation.0 + 1), core: 0 };
        let budget = EntryBudget { bytes: entry_bytes, exempt: &[JOURNAL] };
        let (_, recovered, deferred) =
            Log::open_within(&mut disk, &owner, SegmentSizes::default(), budget).map_err(without_advice)?;
        let groups = recovered.groups;
        let mut logs = BTreeMap::new();
        let older = deferred.clone();
        older.read(&mut disk, |id, entries| summarize(&mut logs, id, &entries)).map_err(without_advice)?;
        for (id, found) in groups.iter().filter(|(id, _)| **id != JOURNAL) {
            summarize(&mut logs, *id, &found.entries);
        }
        Ok(StoppedNode { disk, cluster, node, genesis, metadata, groups, deferred, logs })
    }

    /// The term and index of its last entry of a shard. `None` if it has no replica with data.
    fn end_of(&self, shard: ShardId) -> Option<(Term, LogIndex)> {
        let found = self.groups.get(&shard.group())?;
        let last = self.logs.get(&shard.group()).map(|log| log.last).or(found.mark);
        let is_initial = found.replica.is_some_and(|replica| replica.number() == ReplicaNumber::INITIAL);
        last.map(|(index, term)| (term, index)).or(is_initial.then_some((Term(0), LogIndex(0))))
    }

    /// The time of the cluster's first entry, if it still has a shard's whole log.
    fn bootstrapped(&self) -> Option<Timestamp> {
        let whole_logs = self.logs.iter().filter(|(id, _)| self.groups[id].mark.is_none());
        whole_logs.filter_map(|(_, log)| log.begun).min()
    }

    /// The state of a shard in its snapshot.
    fn load(&mut self, shard: ShardId, planted: Planted) -> Result<StateMachine, String> {
        let id = shard.group();
        let found = &self.groups[&shard.group()];
        let mut machine = empty_machine(id, &self.genesis, planted);
        let point = newest_point(&mut self.disk, id, vec![self.node], &mut machine, found.mark);
        let point = point.map_err(without_advice)?;
        match self.logs.get(&id) {
            Some(log) if log.first.0 != point.index.0 + 1 => {
                Err("its log does not follow its snapshot".to_owned())
            }
            _ => Ok(machine),
        }
    }

    /// Applies the entries of a shard. The outer error: the WAL cannot be read again.
    fn replay(
        &mut self,
        shard: ShardId,
        replay: &mut Replay,
        on_batch: &mut dyn FnMut(CommittedBatch),
    ) -> Result<Result<(), BadEntry>, String> {
        let id = shard.group();
        let mut replayed = Ok(());
        let mut apply = |entries: &[ConsensusEntry]| {
            for entry in entries {
                let data = if entry.kind == EntryKind::Normal { entry.data.clone() } else { Bytes::new() };
                replayed = replayed.and_then(|()| replay.apply(&data, on_batch));
            }
        };
        let older = self.deferred.clone().split_off(|group| group == id);
        older.read(&mut self.disk, |_, entries| apply(&entries)).map_err(without_advice)?;
        apply(&self.groups[&id].entries);
        Ok(replayed)
    }

    /// The number of tentative writes in its journal that these states have not resolved.
    fn unresolved(&mut self, ends: &BTreeMap<ShardId, ShardEnd>) -> Option<u64> {
        let number =
            data_dir::load(&mut self.disk).ok()?.map_or(data_dir::DataDirState::FIRST.number, |it| it.number);
        let own = ends.keys().filter(|shard| self.end_of(**shard).is_some());
        let shards: Vec<GroupId> = own.map(|shard| shard.group()).collect();
        let committed = |id: GroupId| ends.get(&id.shard()?).map(|end| (end.resolved.clone(), end.last));
        let journal = self.groups.remove(&JOURNAL).unwrap_or_default();
        Some(Tentative::recover(self.node, number, journal, &shards, committed).ok()?.0.held() as u64)
    }
}

/// What the first replay has found at the end of a shard's log.
struct ShardEnd {
    /// The directory that has the log.
    source: usize,
    /// The time of its snapshot.
    first: Timestamp,
    last: Timestamp,
    safe_time: Timestamp,
    resolved: Dots,
    /// The last batch whose part it has applied, and the one whose part waits.
    batches: [Option<BatchId>; 2],
}

impl ShardEnd {
    /// Whether it has its part of a batch, if it is a participant. A shard has one part at a time.
    fn has(&self, batch: &CommittedBatch) -> bool {
        let [applied, waiting] = self.batches;
        self.safe_time >= batch.committed || applied >= Some(batch.id) || waiting == Some(batch.id)
    }
}

/// What can be restored, and what may be missing from that.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// The time of the state.
    pub at: Timestamp,
    /// The shards that start empty, each with the reason.
    pub missing_shards: Vec<(ShardId, String)>,
    /// The earliest entry that cannot be applied.
    pub bad_entry: Option<(ShardId, BadEntry)>,
    /// Whether the state ends before a transaction of which some shard lacks its part.
    pub ends_before_transaction: bool,
    /// Other nodes may have commits after this time. `None` if none can be missing.
    pub certain_until: Option<Timestamp>,
    /// The number of tentative writes that these nodes had not resolved; `None` if it is unknown.
    pub unresolved: Option<u64>,
}

impl Findings {
    /// Whether the state is certain to have every acknowledged write, or all up to a requested
    /// time.
    pub fn is_complete(&self) -> bool {
        self.missing_shards.is_empty()
            && self.bad_entry.is_none()
            && !self.ends_before_transaction
            && self.certain_until.is_none()
            && self.unresolved == Some(0)
    }
}

/// Why nothing can be restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SalvageError {
    /// The directories belong to different clusters.
    SeveralClusters,
    /// The snapshots are newer than the state would be. This is the earliest time that they allow.
    TooEarly(Timestamp),
}

/// The data directories of stopped nodes, and what can be restored from them.
pub struct Salvage<'a> {
    nodes: Vec<StoppedNode<'a>>,
    ends: BTreeMap<ShardId, ShardEnd>,
    batches: BTreeMap<BatchId, CommittedBatch>,
    findings: Findings,
    planted: Planted,
}

impl fmt::Debug for Salvage<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.findings.fmt(f)
    }
}

impl<'a> Salvage<'a> {
    /// Replays every shard once, up to a time or to its end. `each` is called before each shard.
    ///
    /// # Errors
    /// [`SalvageError`].
    ///
    /// # Panics
    /// If there is no directory.
    pub fn inspect(
        nodes: Vec<StoppedNode<'a>>,
        until: Option<Timestamp>,
        planted: Planted,
        each: &mut dyn FnMut(ShardId),
    ) -> Result<Salvage<'a>, SalvageError> {
        if nodes.iter().any(|node| node.cluster != nodes[0].cluster) {
            return Err(SalvageError::SeveralClusters);
        }
        let findings = Findings { at: until.unwrap_or(END_OF_TIME), ..Findings::default() };
        let mut salvage =
            Salvage { nodes, ends: BTreeMap::new(), batches: BTreeMap::new(), findings, planted };
        for shard in (0..salvage.metadata().map.shards.len() as u32).map(ShardId) {
            each(shard);
            if let Err(why) = salvage.inspect_shard(shard) {
                salvage.findings.missing_shards.push((shard, why));
            }
        }
        salvage.conclude(until)?;
        Ok(salvage)
    }

    /// The cluster's ID.
    pub fn cluster(&self) -> ClusterId {
        self.nodes[0].cluster
    }

    /// The newest cluster metadata in the directories.
    pub fn metadata(&self) -> &MetadataState {
        let all = self.nodes.iter().map(|node| &node.metadata);
        &all.max_by_key(|(index, _)| *index).expect("there is a directory").1
    }

    /// What can be restored.
    pub fn findings(&self) -> &Findings {
        &self.findings
    }

    fn inspect_shard(&mut self, shard: ShardId) -> Result<(), String> {
        let mut sources: Vec<_> =
            self.nodes.iter().zip(0..).filter_map(|(node, at)| Some((node.end_of(shard)?, at))).collect();
        sources.sort_unstable();
        let mut why = "no directory has a replica".to_owned();
        let (source, machine) = loop {
            let (_, source) = sources.pop().ok_or_else(|| why.clone())?;
            match self.nodes[source].load(shard, self.planted) {
                Ok(machine) => break (source, machine),
                Err(error) => why = error,
            }
        };
        let first = machine.last();
        let mut applied = None;
        let mut replay = Replay::new(machine, END_OF_TIME).expect("no state is later");
        let replayed = self.nodes[source].replay(shard, &mut replay, &mut |batch| {
            applied = Some(batch.id);
            // The sequencer's shard comes first.
            self.batches.entry(batch.id).or_insert(batch);
        })?;
        if let Err(bad) = replayed
            && bad.before < self.findings.at
        {
            self.findings.at = bad.before;
            self.findings.bad_entry = Some((shard, bad));
        }
        let machine = replay.machine();
        let safe_time = replayed.map_or_else(|bad| bad.before, |()| machine.safe_time());
        let resolved = machine.as_shard().map(|shard| shard.resolved().clone()).unwrap_or_default();
        let batches = [applied, replay.waiting_batch()];
        self.ends
            .insert(shard, ShardEnd { source, first, last: machine.last(), safe_time, resolved, batches });
        Ok(())
    }

    /// Chooses the time of the state.
    fn conclude(&mut self, until: Option<Timestamp>) -> Result<(), SalvageError> {
        let is_whole = |batch: &&CommittedBatch| {
            let takes_part =
                |shard: &ShardId| batch.participants.as_ref().is_none_or(|all| all.contains(&shard.group()));
            self.ends.iter().all(|(shard, end)| !takes_part(shard) || end.has(batch))
        };
        let torn = self.batches.values().filter(|batch| !is_whole(batch)).map(|batch| batch.committed).min();
        if let Some(committed) = torn.filter(|committed| *committed <= self.findings.at) {
            self.findings.at = Timestamp(committed.0 - 1);
            self.findings.ends_before_transaction = true;
        }
        let times = |time: fn(&ShardEnd) -> Timestamp| self.ends.values().map(time);
        let earliest = times(|end| end.first).max();
        let safe_time = times(|end| end.safe_time).min();
        // Without snapshots, any earlier time would give an empty state.
        let bootstrapped = self.nodes.iter().filter_map(StoppedNode::bootstrapped).min();
        let earliest =
            if earliest == Some(Timestamp::ZERO) && until.is_some() { bootstrapped } else { earliest };
        if let Some(earliest) = earliest.filter(|earliest| *earliest > self.findings.at) {
            return Err(SalvageError::TooEarly(earliest));
        }
        self.findings.at = self.findings.at.min(times(|end| end.last).max().unwrap_or_default());
        if until.is_some_and(|until| Some(until) <= safe_time) {
            // A tentative write counts from its resolution.
            self.findings.unresolved = Some(0);
            return Ok(());
        }
        let has_all =
            self.metadata().members.keys().all(|member| self.nodes.iter().any(|it| it.node == *member));
        let has_longest_logs = self.ends.iter().all(|(shard, end)| {
            self.nodes.iter().all(|node| node.end_of(*shard) <= self.nodes[end.source].end_of(*shard))
        });
        self.findings.certain_until = if has_all && has_longest_logs { None } else { safe_time };
        self.findings.unresolved =
            self.nodes.iter_mut().try_fold(0, |most, node| Some(node.unresolved(&self.ends)?.max(most)));
        Ok(())
    }

    /// The state of a shard as of the chosen time. That of a missing shard is empty.
    ///
    /// # Errors
    /// Its directory has changed, or cannot be read any more.
    pub fn state_of(&mut self, shard: ShardId) -> Result<StateMachine, String> {
        let Some(node) = self.ends.get(&shard).map(|end| &mut self.nodes[end.source]) else {
            return Ok(empty_machine(shard.group(), &self.nodes[0].genesis, self.planted));
        };
        let changed = || format!("shard {shard} has changed while it was read");
        let mut replay =
            Replay::new(node.load(shard, self.planted)?, self.findings.at).ok_or_else(changed)?;
        node.replay(shard, &mut replay, &mut drop)?.map_err(|_| changed())?;
        if let Some(batch) = replay.waiting_batch().and_then(|id| self.batches.get(&id)) {
            replay.commit(batch).map_err(|_| changed())?;
        }
        Ok(replay.finish())
    }
}
