//! Startup: opens the WAL, reads each group's snapshot, and starts the replicas from their durable
//! state.
//!
//! Recovery reads the disk synchronously and in order (`RecoveredCore`). `core::startup` then
//! assembles the core, and applies the older part of a long WAL. The node serves nothing meanwhile.
//! If the WAL is corrupt, startup fails with the reason: a node that has lost acknowledged state
//! must not vote. A replica with a damaged snapshot (`damage`), and those of an emptied data
//! directory, must be rebuilt first (`group::rebuild`).
//!
//! The node's own WAL determines which replicas it has. The bootstrap set is used only at the first
//! start, and for data directories of earlier versions, whose WAL has no replica records.

use crate::disk::damage::{DamagedSnapshots, unreplicated_groups};
use crate::disk::start_error::StartError;
use crate::members::forced_recovery::{self, MetadataCopy, force_recover};
use crate::members::local_metadata::outdated;
use consensus::{InitialState, Replica, bootstrap_point};
use group::Group;
use group::rebuild::RebuildingReplicas;
use instruments::Planted;
use instruments::marks::{Mark, reached};
use maps::{GroupMap, SmallMap};
use metadata::state::MetadataState;
use proto::hlc::Timestamp;
use proto::ids::{CoreId, GroupId, LogIndex, NodeId, ReplicaId, ReplicaNumber, Term};
use proto::peer::{ConsensusEntry, SnapshotPoint};
use proto::time::Now;
use shard::StateMachine;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use storage::data_dir::{self, DataDirState, Phase};
use storage::disk::{Disk, DiskError};
use storage::identity::Identity;
use storage::log::{
    DeferredEntries, EntryBudget, Log, LogError, LogOwner, Record, Recovered, RecoveredGroup,
};
use storage::snapshot::{self, Partial, SnapshotError};
use weak::{Tentative, skip_released_numbers};
use worker::config::Config;
use worker::disk::{JOURNAL, Journals, SharedLog};
use worker::event::Event;
use worker::levels::Cut;
use worker::siblings::Layout;
use worker::time::Clock;

/// Everything that startup reads from the data directory for one worker.
pub(crate) struct RecoveredCore {
    pub(crate) data_dir: DataDirState,
    pub(crate) layout: Layout,
    pub(crate) log: SharedLog,
    /// The newest copy of the cluster metadata, or the bootstrap state.
    pub(crate) metadata: (LogIndex, MetadataState),
    /// For each group, the index of the snapshot recorded in the WAL.
    pub(crate) marks: BTreeMap<GroupId, LogIndex>,
    /// The bases of those that are deltas.
    pub(crate) bases: BTreeMap<GroupId, LogIndex>,
    pub(crate) replicas: RecoveredReplicas,
    pub(crate) tentative: Tentative,
    /// The cut from which the node last served causal requests.
    pub(crate) cut: Option<Cut>,
    pub(crate) clock: Clock,
}

/// The replicas of one worker.
#[derive(Default)]
pub(crate) struct RecoveredReplicas {
    pub(crate) groups: GroupMap<Group>,
    pub(crate) rebuilding: RebuildingReplicas,
    pub(crate) damaged: DamagedSnapshots,
    /// Events for the groups that were force-recovered or are damaged.
    pub(crate) events: Vec<Event>,
    /// The slots that interrupted transfers have left behind.
    pub(crate) partials: SmallMap<GroupId, Partial>,
}

impl RecoveredCore {
    /// Reads the data directory in order: the log, then the snapshot of each group.
    pub(crate) fn read(
        config: &Config,
        disk: &mut dyn Disk,
        now: Now,
    ) -> Result<(Vec<RecoveredCore>, PendingEntries), StartError> {
        let me = config.identity.node;
        let data_dir = load_data_dir(disk)?;
        let (mut log, mut recovered, deferred) = open_log(config, disk, data_dir)?;
        let genesis = MetadataState::genesis(&config.bootstrap_set);
        let copy = newest_copy(disk)?;
        let used = copy.as_ref().map_or(0, |(_, copy)| copy.protocol());
        if used > config.speaks {
            return Err(StartError::Outdated(outdated(used, config.speaks)));
        }
        let mut pending = PendingEntries { deferred, newest: BTreeMap::new() };
        let needs_whole_log = |id| {
            let here = log.replica(id);
            let gone = log.gone(id);
            config.planted.is(Planted::AppliedAtRecovery)
                || copy
                    .as_ref()
                    .is_some_and(|(_, copy)| forced_recovery::wanted(id, me, copy, here, gone).is_some())
        };
        load_deferred(pending.deferred.split_off(needs_whole_log), disk, &mut recovered)?;
        let mut journal = recovered.groups.remove(&JOURNAL).unwrap_or_default();
        let mark = |(id, group): (&GroupId, &RecoveredGroup)| group.mark.map(|(index, _)| (*id, index));
        let mut marks: BTreeMap<GroupId, LogIndex> = recovered.groups.iter().filter_map(mark).collect();
        let layout =
            Layout { me: CoreId::FIRST, last: CoreId(config.cores - 1), shards: config.bootstrap_set.shards };
        let mut cores: Vec<RecoveredReplicas> =
            (0..config.cores).map(|_| RecoveredReplicas::default()).collect();
        let mut clock = Clock::default();
        clock.set_wall_guessed(true);
        for id in all_groups(&genesis) {
            let RecoveredReplicas { groups, rebuilding, damaged, events, partials } =
                &mut cores[layout.core_of(id).index()];
            let mut found = recovered.groups.remove(&id).unwrap_or_default();
            let initial_members = initial_members(id, &genesis);
            // The cluster metadata may have moved a replica away from an emptied data directory.
            // Replicas that it has newly assigned to this node start later (`replica_changes`).
            let wanted = match &copy {
                Some((_, copy)) => copy.membership.groups.get(&id).and_then(|placement| placement.on(me)),
                None => initial_members.contains(&me).then_some(bootstrap_replica(me)),
            };
            let recovers = copy
                .as_ref()
                .and_then(|(_, copy)| forced_recovery::wanted(id, me, copy, found.replica, found.gone));
            // A new replica has no record in the WAL until its snapshot has arrived.
            if let Some(partial) = Partial::recover(disk, id)? {
                reached(Mark::PartialFoundAtStart);
                partials.insert(id, partial);
            }
            let replica = match recovers.or(found.replica) {
                Some(replica) => replica,
                None if found.gone.is_none() && wanted == Some(bootstrap_replica(me)) => {
                    bootstrap_replica(me)
                }
                None if config.planted.is(Planted::GroupsFromBootstrapSet)
                    && initial_members.contains(&me) =>
                {
                    bootstrap_replica(me)
                }
                None => continue,
            };
            let mut machine = empty_machine(id, &genesis, config.planted);
            if found.replica.is_none() && recovers.is_none() {
                // In an emptied data directory, a replica exists only once it has been rebuilt.
                // Earlier versions recorded that only with the mark of its snapshot.
                let needs_rebuild = data_dir.nonce != 0 && found.mark.is_none();
                if needs_rebuild && !config.planted.is(Planted::RebuiltVotesAtOnce) {
                    rebuilding.add(id, replica, machine, data_dir.nonce);
                    continue;
                }
                log.push(Record::ReplicaCreated { group: id, replica });
            }
            let point = match newest_point(disk, id, initial_members, &mut machine, found.mark) {
                Err(StartError::Snapshot(
                    error @ (SnapshotError::Damage { .. } | SnapshotError::Missing { .. }),
                )) if !unreplicated_groups(config, disk)?.contains(&id) => {
                    damaged.add(id, disk)?;
                    marks.remove(&id);
                    drop(pending.deferred.split_off(|group| group == id));
                    rebuilding.restart(id, replica, machine, config, &data_dir);
                    events.push(Event::SnapshotDamaged { group: id, why: error.to_string() });
                    continue;
                }
                point => point?,
            };
            if let (Some(_), Some((index, copy))) = (recovers, &copy) {
                if config.planted.is(Planted::RecoveredWithoutLog) && id != GroupId::METADATA {
                    found.entries.clear();
                }
                let copy = MetadataCopy { index: *index, state: copy };
                events.push(force_recover(&mut log, id, replica, &mut found, &point, data_dir, copy));
                // One batch for each group: together their logs may be large.
                sync_new_replicas(&mut log, disk)?;
            }
            let indexes = stored_indexes(pending.deferred.indexes(id), &found);
            if pending.deferred.indexes(id).is_some() {
                pending.newest.insert(id, std::mem::take(&mut found.entries));
            }
            let group = recover_group(config, id, replica, point, machine, found, indexes)?;
            clock.merge_committed(group.machine().last());
            groups.insert(id, group);
        }
        let damaged: Vec<GroupId> = cores.iter().flat_map(|core| core.damaged.groups()).collect();
        let bases = snapshot::remove_stale(disk, &marks, &damaged)?;
        for _ in bases.values() {
            reached(Mark::DeltaReadAtStart);
        }
        if damaged.iter().any(|id| id.shard().is_some()) {
            skip_released_numbers(&mut log, &mut journal);
        }
        sync_new_replicas(&mut log, disk)?;
        let (journals, per_core) = Journals::split(journal, layout);
        let mut tentatives = Vec::new();
        for (journal, core) in per_core.into_iter().zip(&cores) {
            let (tentative, newest) = recover_tentative(me, data_dir, journal, core)?;
            if !config.planted.is(Planted::ClockBackOnRestart) {
                clock.merge_operation(newest, now.wall_ms);
            }
            tentatives.push(tentative);
        }
        Tentative::join(&mut tentatives, layout);
        // A forced recovery can lose entries that the cut has passed.
        let is_forced = |event: &Event| matches!(event, Event::GroupForceRecovered { .. });
        let is_intact = !cores.iter().any(|core| core.events.iter().any(is_forced));
        let cut = if is_intact { tentatives[0].recorded_cut().cloned() } else { None };
        let others = layout.siblings().map(|me| Layout { me, ..layout });
        let mut logs: Vec<_> = others.map(|layout| (layout, SharedLog::remote(&log, layout))).collect();
        logs.insert(0, (layout, SharedLog::owned(log, journals)));
        let metadata = copy.unwrap_or((LogIndex(0), genesis));
        let found =
            logs.into_iter().zip(cores).zip(tentatives).map(|(((layout, log), replicas), tentative)| {
                let metadata = metadata.clone();
                let marks = marks.clone();
                let bases = bases.clone();
                let cut = cut.clone();
                RecoveredCore {
                    data_dir,
                    layout,
                    log,
                    metadata,
                    marks,
                    bases,
                    replicas,
                    tentative,
                    cut,
                    clock,
                }
            });
        Ok((found.collect(), pending))
    }
}

/// The entries that the replicas have not got yet.
pub(crate) struct PendingEntries {
    pub(crate) deferred: DeferredEntries,
    /// For each replica with deferred entries, those that follow them.
    pub(crate) newest: BTreeMap<GroupId, Vec<ConsensusEntry>>,
}

/// The data directory's number and phase, if a node may start on it.
fn load_data_dir(disk: &mut dyn Disk) -> Result<DataDirState, StartError> {
    let data_dir = data_dir::load(disk)?.unwrap_or(DataDirState::FIRST);
    // A snapshot proves that there was a log, even if the file with the phase is missing too.
    let had_log =
        data_dir.phase == Phase::Begun || disk.list()?.iter().any(|file| snapshot::group_of(file).is_some());
    match data_dir.phase {
        Phase::Clearing => Err(StartError::RebuildInterrupted),
        _ if had_log && !storage::log::exists(disk, 0)? => Err(StartError::LogMissing),
        Phase::Empty | Phase::Begun => Ok(data_dir),
    }
}

/// Opens the log. From then on the data directory records that it has one.
fn open_log(
    config: &Config,
    disk: &mut dyn Disk,
    data_dir: DataDirState,
) -> Result<(Log, Recovered, DeferredEntries), StartError> {
    let Identity { cluster, node, incarnation, .. } = config.identity;
    let owner = LogOwner { cluster, node, incarnation, core: 0 };
    let budget = EntryBudget { bytes: config.startup_entry_bytes, exempt: &[JOURNAL, GroupId::METADATA] };
    let opened = Log::open_within(disk, &owner, config.segment_sizes, budget)?;
    if data_dir.phase != Phase::Begun {
        // The node has acknowledged nothing before this point.
        data_dir::store(disk, &DataDirState { phase: Phase::Begun, ..data_dir })?;
    }
    Ok(opened)
}

/// Reads these entries into memory.
fn load_deferred(
    deferred: DeferredEntries,
    disk: &mut dyn Disk,
    recovered: &mut Recovered,
) -> Result<(), LogError> {
    let mut older: BTreeMap<GroupId, Vec<_>> = BTreeMap::new();
    deferred.read(disk, |id, entries| older.entry(id).or_default().extend(entries))?;
    for (id, entries) in older {
        recovered.groups.entry(id).or_default().entries.splice(..0, entries);
    }
    Ok(())
}

/// The indexes of all entries of a group in the WAL, if it has any.
fn stored_indexes(
    deferred: Option<RangeInclusive<LogIndex>>,
    found: &RecoveredGroup,
) -> Option<RangeInclusive<LogIndex>> {
    let first =
        deferred.as_ref().map(|indexes| *indexes.start()).or(found.entries.first().map(|entry| entry.index));
    let last = found.entries.last().map(|entry| entry.index).or(deferred.map(|indexes| *indexes.end()));
    Some(first?..=last?)
}

/// The cluster metadata stored in the data directory, if any.
pub(crate) fn newest_copy(disk: &mut dyn Disk) -> Result<Option<(LogIndex, MetadataState)>, DiskError> {
    let copy = storage::metadata_copy::load(disk)?;
    Ok(copy.and_then(|(index, state)| Some((index, MetadataState::decode(&state).ok()?))))
}

/// Persists the records of the replicas created by this start, before the node sends any message.
fn sync_new_replicas(log: &mut Log, disk: &mut dyn Disk) -> Result<(), LogError> {
    if let Some((batch, ops)) = log.seal() {
        storage::disk::run(disk, &ops)?;
        log.completed(batch);
    }
    Ok(())
}

/// The metadata group and the groups of all shards.
fn all_groups(metadata: &MetadataState) -> impl Iterator<Item = GroupId> {
    let shards = metadata.map.shards.iter().map(|placement| placement.shard.group());
    std::iter::once(GroupId::METADATA).chain(shards)
}

/// The nodes that got a replica of this group at bootstrap.
fn initial_members(id: GroupId, genesis: &MetadataState) -> Vec<NodeId> {
    match id.shard().and_then(|shard| genesis.map.placement(shard)) {
        Some(placement) => placement.replicas.clone(),
        None => genesis.metadata_replicas(),
    }
}

/// The ID of the replica that a node got at bootstrap.
fn bootstrap_replica(node: NodeId) -> ReplicaId {
    ReplicaId::of(ReplicaNumber::INITIAL, node)
}

/// The state machine of a group before its first entry.
pub(crate) fn empty_machine(id: GroupId, genesis: &MetadataState, planted: Planted) -> StateMachine {
    match id.shard().and_then(|shard| genesis.map.placement(shard)) {
        Some(placement) => {
            let count = placement.last_slot.0 - placement.first_slot.0 + 1;
            let machine = StateMachine::before_log(placement.first_slot, count);
            machine.with_initial_members(placement.replicas.clone()).with_planted(planted)
        }
        None => StateMachine::metadata(genesis.clone()),
    }
}

/// The tentative writes of this node's shards, and the newest of their times.
fn recover_tentative(
    me: NodeId,
    data_dir: DataDirState,
    journal: RecoveredGroup,
    RecoveredReplicas { groups, damaged, .. }: &RecoveredReplicas,
) -> Result<(Tentative, Timestamp), StartError> {
    let intact = groups.keys().copied().filter(|id| *id != GroupId::METADATA);
    let shards: Vec<GroupId> = intact.chain(damaged.shards()).collect();
    let committed = |id| {
        let machine = groups.get(&id).and_then(|group| group.shard())?;
        Some((machine.resolved().clone(), machine.last()))
    };
    Tentative::recover(me, data_dir.number, journal, &shards, committed).map_err(StartError::Inconsistent)
}

/// Restores the group's durable snapshot. Returns its position in the log, or the initial position
/// if there is none.
pub(super) fn newest_point(
    disk: &mut dyn Disk,
    id: GroupId,
    initial_members: Vec<NodeId>,
    machine: &mut StateMachine,
    mark: Option<(LogIndex, Term)>,
) -> Result<SnapshotPoint, StartError> {
    let mut voters: Vec<ReplicaId> = initial_members.into_iter().map(bootstrap_replica).collect();
    voters.sort_unstable();
    let Some((index, term)) = mark else { return Ok(bootstrap_point(voters)) };
    let snapshot = snapshot::read(disk, id, index)?;
    if snapshot.point.index != index || snapshot.point.term != term {
        return Err(StartError::Inconsistent(format!(
            "the log of group {id} records a snapshot at index {index}, but the file has index {}",
            snapshot.point.index
        )));
    }
    reached(Mark::SnapshotReadAtStart);
    restore(machine, id, snapshot)
}

/// Creates a group whose WAL has entries with these `indexes`. `found` has all of them, or none if
/// `replay` follows.
fn recover_group(
    config: &Config,
    id: GroupId,
    replica: ReplicaId,
    point: SnapshotPoint,
    mut machine: StateMachine,
    found: RecoveredGroup,
    indexes: Option<RangeInclusive<LogIndex>>,
) -> Result<Group, StartError> {
    // A replica created after bootstrap starts from a snapshot, or from the whole log of a
    // force-recovered group.
    if found.mark.is_none() && indexes.is_none() && replica.number() != ReplicaNumber::INITIAL {
        return Err(StartError::Inconsistent(format!("replica {replica} of group {id} has no snapshot")));
    }
    let last = indexes.as_ref().map_or(point.index, |indexes| *indexes.end());
    if let Some(first) = indexes.map(|indexes| *indexes.start())
        && first.0 != point.index.0 + 1
    {
        return Err(StartError::Inconsistent(format!(
            "the log of group {id} starts at index {first}, but its snapshot ends at index {}",
            point.index
        )));
    }
    if config.planted.is(Planted::AppliedAtRecovery) {
        for mut entry in
            found.entries.iter().flat_map(|entry| proto::log::compound_entry::entries(&entry.data))
        {
            machine.apply_decoded(entry.as_mut());
        }
    }
    let hard_state = found.hard_state.unwrap_or_default();
    let applied = (point.index, point.term);
    let initial = InitialState {
        group: id,
        replica,
        seed: config.seed,
        point,
        hard_state,
        entries: found.entries,
        pace: config.pace,
        fast_paths: config.fast_paths,
    };
    let mut group = Group::new(id, Replica::new(initial), machine, hard_state, last, applied);
    group.record_applied(config);
    Ok(group)
}

fn restore(
    machine: &mut StateMachine,
    id: GroupId,
    snapshot: snapshot::Snapshot,
) -> Result<SnapshotPoint, StartError> {
    let slots = snapshot.slots.into_iter().map(|(slot, state)| (slot, Arc::new(state))).collect();
    if !machine.restore(slots, &snapshot.tables) {
        return Err(StartError::Inconsistent(format!(
            "the snapshot of group {id} has invalid tables or slots"
        )));
    }
    Ok(snapshot.point)
}
