//! Adds and removes local replicas to match the cluster metadata.
//!
//! Ten times a second the core compares the metadata with its replicas:
//!
//! * If this node is assigned a replica that it does not have, the core creates an empty one. It is
//!   rebuilt from a snapshot like one that has lost its disk (`group::rebuild`).
//! * If a local replica is no longer assigned, the core asks the group's leader for permission and
//!   then deletes it. Its unresolved tentative writes are kept (`tentative::left_behind`).
//! * A local leader takes the next step of a membership change (`group::membership`).
//! * If a group is assigned to a single new replica here after permanent quorum loss, the node
//!   restarts and creates that replica during startup (`forced_recovery`).
//!
//! A replica whose state differs from a majority's is quarantined, and rebuilt too
//! (`group::state_digests`).
//!
//! Invariant: this node's WAL determines which replicas it has (`recovery`). Stale metadata alone
//! never deletes a replica, and never recreates a deleted one.

use crate::disk::damage::DamagedSnapshots;
use crate::disk::jobs::Purpose;
use crate::disk::recovery::empty_machine;
use crate::members::forced_recovery;
use crate::outputs::Outputs;
use crate::shutdown::Shutdown;
use coordinator::Coordinator;
use group::state_digests::{DigestContext, Digests};
use group::{Replicas, Report};
use instruments::Planted;
use maps::SmallMap;
use metadata::state::{Change, MetadataState};
use proto::ids::{GroupId, LogIndex, NodeId, ReplicaId};
use proto::peer::Message;
use proto::time::Mono;
use shard::StateMachine;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use storage::data_dir::DataDirState;
use storage::disk::Lane;
use storage::snapshot;
use storage::state::LazyFree;
use worker::disk::SharedLog;
use worker::event::Event;
use worker::facts::Facts;
use worker::io::Output;
use worker::network::{Outbox, ResendTimer};

/// How long a request shows that its replica is waiting.
const REQUEST_LIFETIME: Duration = Duration::from_secs(5);
/// How long a node waits before it restarts for a forced recovery.
const FORCED_RECOVERY_DELAY: Duration = Duration::from_secs(1);
/// After this many leader messages that prove lost state, the node empties its data directory.
const PROOFS_OF_LOSS: u32 = 3;

/// The replica changes in progress, and the evidence that a replica needs one.
pub(crate) struct ReplicaChanges {
    /// When each local replica asks again for permission to be deleted.
    asked: SmallMap<GroupId, ResendTimer>,
    /// When a leader here reports its configuration again.
    reported: SmallMap<GroupId, ResendTimer>,
    /// Since when a forced recovery has been pending on this node.
    forced_recovery_since: Option<Mono>,
    /// The number and setup phase of this node's data directory.
    data_dir: DataDirState,
    damaged: DamagedSnapshots,
    digests: Digests,
    /// How often a leader has referred to entries that a local replica acknowledged but does not
    /// have.
    proofs_of_loss: u32,
    /// When each remote voter last asked to be rebuilt. It is reachable but cannot vote, so a
    /// forced recovery does not count it toward a quorum. Only the replicas of its group know about
    /// it.
    rebuild_requests: BTreeMap<GroupId, BTreeMap<ReplicaId, Mono>>,
}

impl ReplicaChanges {
    pub(crate) fn new(data_dir: DataDirState, damaged: DamagedSnapshots) -> ReplicaChanges {
        ReplicaChanges {
            asked: SmallMap::default(),
            reported: SmallMap::default(),
            forced_recovery_since: None,
            data_dir,
            damaged,
            digests: Digests::default(),
            proofs_of_loss: 0,
            rebuild_requests: BTreeMap::new(),
        }
    }

    /// Creates the replicas assigned to this node.
    pub(crate) fn begin_new_replicas(
        &self,
        facts: &Facts,
        replicas: &mut Replicas,
        log: &SharedLog,
        events: &mut Vec<Event>,
        coordinator: &mut Coordinator,
    ) {
        let placements = &facts.metadata.membership.groups;
        let mut new = Vec::new();
        for (id, placement) in placements.iter().filter(|(id, _)| facts.layout.has(**id)) {
            let Some(replica) = placement.on(facts.me) else { continue };
            let is_gone = log.gone(*id).is_some_and(|gone| replica <= gone)
                && !facts.config.planted.is(Planted::LateCopyMakesReplica);
            if !is_gone && !replicas.groups.contains_key(id) && !replicas.awaits_state(*id) {
                new.push((*id, replica));
            }
        }
        for (id, replica) in new {
            self.begin_rebuild(facts, replicas, coordinator, id, replica);
            events.push(Event::ReplicaWanted { group: id });
        }
    }

    /// Starts rebuilding the local replica of a group from an empty state machine.
    pub(crate) fn begin_rebuild(
        &self,
        facts: &Facts,
        replicas: &mut Replicas,
        coordinator: &mut Coordinator,
        id: GroupId,
        replica: ReplicaId,
    ) {
        let genesis = MetadataState::genesis(&facts.config.bootstrap_set);
        let machine = empty_machine(id, &genesis, facts.config.planted);
        replicas.rebuilding.restart(id, replica, machine, &facts.config, &self.data_dir);
        coordinator.leader_changed();
    }

    /// Asks a group's voters for permission to delete the local replica, if that is due.
    pub(crate) fn ask_to_leave(
        &mut self,
        facts: &Facts,
        outbox: &mut Outbox,
        id: GroupId,
        replica: ReplicaId,
    ) {
        if !is_due(&mut self.asked, id, facts.now.mono, outbox) {
            return;
        }
        let placement = &facts.metadata.membership.groups[&id];
        let peers: BTreeSet<NodeId> = placement.now.voters.iter().map(|voter| voter.node()).collect();
        for peer in peers {
            outbox.send(peer, Message::MayGo { group: id, replica });
        }
    }

    /// Stops the local replica of a group, and frees its data. Returns its ID.
    pub(crate) fn remove(
        &mut self,
        replicas: &mut Replicas,
        remains: &mut LazyFree,
        id: GroupId,
    ) -> Option<ReplicaId> {
        self.digests.forget(id);
        let group = replicas.groups.remove(&id)?;
        let replica = group.replica_ref().id();
        if let StateMachine::Shard(shard) = group.into_machine() {
            remains.absorb(&mut shard.into_lazy_free());
        }
        Some(replica)
    }

    /// Reports a leader's new configuration to the metadata group, if that is due.
    pub(crate) fn report_configuration(
        &mut self,
        facts: &Facts,
        outbox: &mut Outbox,
        id: GroupId,
        report: Report,
    ) {
        let Report { at, replica_set } = report;
        if is_due(&mut self.reported, id, facts.now.mono, outbox) {
            outbox.propose_to_metadata(
                &facts.routing,
                &Change::Configured { group: id, at, replicas: replica_set },
            );
        }
    }

    /// Records a remote replica's request to be rebuilt.
    pub(crate) fn note_rebuilding_peer(&mut self, facts: &Facts, id: GroupId, replica: ReplicaId) {
        let Some(placement) = facts.placement(id) else { return };
        let requests = self.rebuild_requests.entry(id).or_default();
        requests.insert(replica, facts.now.mono);
        requests.retain(|replica, _| placement.now.voters.contains(replica));
    }

    /// See `Core::rebuilding_voters`.
    pub(crate) fn rebuilding_voters(&self, facts: &Facts, replicas: &Replicas, id: GroupId) -> Vec<NodeId> {
        let Some(placement) = facts.placement(id) else { return Vec::new() };
        let is_led = match replicas.groups.get(&id) {
            Some(group) => group.view().leader.0 != 0,
            None => facts.announced_leader(id).is_some(),
        };
        if is_led || placement.force_recovered().is_some() {
            return Vec::new();
        }
        let is_waiting = |voter: &&ReplicaId| {
            let asked = self.rebuild_requests.get(&id).and_then(|requests| requests.get(voter));
            asked.is_some_and(|asked| facts.now.mono - *asked < REQUEST_LIFETIME)
                || replicas.rebuilding.awaiting_snapshot().any(|local| local == (id, **voter))
        };
        placement.now.voters.iter().filter(is_waiting).map(|voter| voter.node()).collect()
    }

    /// Runs `body` on the state digests with their context.
    pub(crate) fn with_digests<R>(
        &mut self,
        facts: &Facts,
        replicas: &Replicas,
        outputs: &mut Outputs,
        body: impl FnOnce(&mut Digests, &mut DigestContext<'_>) -> R,
    ) -> R {
        let mut ctx = DigestContext {
            now: facts.now.mono,
            routing: &facts.routing,
            groups: &replicas.groups,
            outbox: &mut outputs.outbox,
            events: &mut outputs.events,
        };
        body(&mut self.digests, &mut ctx)
    }

    /// Records that the snapshot at `index` of a replica that is being rebuilt is damaged.
    pub(crate) fn note_damaged(&mut self, id: GroupId, index: LogIndex) {
        self.damaged.add_file(id, index);
    }

    /// Renames the files of a group's damaged snapshot, if it has one.
    pub(crate) fn set_aside_damaged(&mut self, outputs: &mut Outputs, id: GroupId) {
        for file in self.damaged.take(id) {
            outputs.job(Lane::Bulk, vec![snapshot::set_aside_op(file)], Purpose::SetAside);
        }
    }

    /// Restarts the node if a forced recovery is pending. It waits until the metadata is on disk,
    /// and a little longer, so that one restart covers several lost groups.
    pub(crate) fn restart_for_forced_recovery(
        &mut self,
        facts: &Facts,
        log: &SharedLog,
        outputs: &mut Outputs,
        shutdown: &mut Shutdown,
    ) {
        let now = facts.now.mono;
        let is_wanted = |id: &GroupId| {
            forced_recovery::wanted(*id, facts.me, &facts.metadata, log.replica(*id), log.gone(*id)).is_some()
        };
        if !facts.metadata.membership.groups.keys().any(is_wanted) {
            return;
        }
        let since = *self.forced_recovery_since.get_or_insert(now);
        let mut jobs = outputs.jobs.in_flight().values();
        let is_stored = !jobs.any(|purpose| matches!(purpose, Purpose::Housekeeping | Purpose::SetAside));
        if is_stored && now - since >= FORCED_RECOVERY_DELAY && !shutdown.is_aborted() {
            let message = "restarting to force recovery of groups that have lost their quorum".to_owned();
            shutdown.abort(&mut outputs.out, Output::StartAgain { message });
        }
    }

    /// Handles proof that the data directory was rolled back: the machine was restored from a
    /// snapshot, or the disk lost fsynced writes. The node cannot tell what it has acknowledged
    /// since.
    pub(crate) fn has_forgotten(&mut self, out: &mut Vec<Output>, shutdown: &mut Shutdown, id: GroupId) {
        self.proofs_of_loss += 1;
        if self.proofs_of_loss == PROOFS_OF_LOSS {
            shutdown.abort(out, Output::Forgotten {
                message: format!(
                    "the data directory lacks entries that this node has acknowledged in group {id}: it was restored from a snapshot, or its disk has lost writes"
                ),
            });
        }
    }

    pub(crate) fn data_dir_number(&self) -> u32 {
        self.data_dir.number
    }

    /// The replicas that differ from a majority, and at which entry.
    pub(crate) fn diverged(&self) -> Vec<(GroupId, LogIndex)> {
        self.digests.diverged()
    }

    #[cfg(debug_assertions)]
    pub(crate) fn check_invariants(&self, replicas: &Replicas) {
        for id in self.damaged.groups() {
            assert!(replicas.rebuilding.contains(id), "the damaged files of group {id} were not set aside");
        }
    }
}

/// Whether the metadata shows that a replica was removed. Metadata that predates the replica's
/// number cannot.
pub(crate) fn is_unassigned(facts: &Facts, id: GroupId, replica: ReplicaId) -> bool {
    let membership = &facts.metadata.membership;
    replica.number() < membership.next_replica
        && membership.groups.get(&id).is_some_and(|placement| !placement.has(replica))
}

/// Handles a remote replica's request for permission to be deleted.
pub(crate) fn removal_requested(
    replicas: &mut Replicas,
    outbox: &mut Outbox,
    from: NodeId,
    id: GroupId,
    replica: ReplicaId,
) {
    let Some(group) = replicas.groups.get_mut(&id) else { return };
    match group.permit_removal(replica) {
        Some(at) => outbox.send(from, Message::Go { group: id, replica, at }),
        None => replicas.dirty.insert(id),
    }
}

/// Whether a message about a group is due again. If so, records it as sent now.
fn is_due(timers: &mut SmallMap<GroupId, ResendTimer>, id: GroupId, now: Mono, outbox: &Outbox) -> bool {
    timers.entry(id).or_default().poll(now, outbox.round_trips().request_timeout(outbox.me()))
}
