//! Adds and removes local replicas to match the cluster metadata.
//!
//! Ten times a second the core compares the metadata with its replicas:
//!
//! * If this node is assigned a replica that it does not have, the core creates an empty one. It is
//!   rebuilt from a snapshot like one that has lost its disk (`group::rebuild`).
//! * If a local replica is no longer assigned, the core asks the group's leader for permission and
//!   then deletes it. Its unresolved tentative writes are kept (`tentative::left_behind`).
//! * A local leader takes the next step of a membership change (`group::membership`).
//! * The leader of the metadata group plans further moves.
//! * If a group is assigned to a single new replica here after permanent quorum loss, the node
//!   restarts and creates that replica during startup (`forced_recovery`).
//!
//! Invariant: this node's WAL determines which replicas it has (`recovery`). Stale metadata alone
//! never deletes a replica, and never recreates a deleted one.

use crate::disk::recovery::empty_machine;
use crate::members::catch_up::CatchUp;
use crate::members::forced_recovery;
use crate::members::protocol_version::VersionProposer;
use crate::members::revocations::Revocations;
use crate::members::takeover::Takeover;
use crate::{Core, Purpose};
use group::membership::Report;
use instruments::marks::{Mark, reached};
use instruments::{Planted, impossible};
use maps::SmallMap;
use metadata::capacity::Capacities;
use metadata::moves::{Planned, Situation, plan};
use metadata::state::{Change, MetadataState};
use proto::ids::{GroupId, LogIndex, NodeId, ReplicaId};
use proto::peer::Message;
use proto::time::Mono;
use shard::StateMachine;
use std::collections::BTreeSet;
use std::time::Duration;
use storage::log::Record;
use worker::event::Event;
use worker::io::Output;
use worker::outbox::Outbox;
use worker::resend_timer::ResendTimer;

/// How often the metadata leader plans moves.
const PLAN_INTERVAL: Duration = Duration::from_millis(500);
/// How long a node waits before it restarts for a forced recovery.
const FORCED_RECOVERY_DELAY: Duration = Duration::from_secs(1);

/// The state of replica changes in progress.
#[derive(Debug, Default)]
pub(crate) struct ReplicaChanges {
    /// When each local replica asks again for permission to be deleted.
    asked: SmallMap<GroupId, ResendTimer>,
    /// When a leader here reports its configuration again.
    reported: SmallMap<GroupId, ResendTimer>,
    planned: Mono,
    /// Whether this node was asked to leave the cluster (`self_removal`).
    pub(crate) is_to_leave: bool,
    pub(crate) version_proposer: VersionProposer,
    /// Since when each silent node has been silent.
    silent_since: SmallMap<NodeId, Mono>,
    /// Since when a forced recovery has been pending on this node.
    forced_recovery_since: Option<Mono>,
    pub(crate) takeover: Takeover,
    pub(crate) catch_up: CatchUp,
    pub(crate) revocations: Revocations,
    /// The last reports of the nodes (`usage`).
    pub(crate) capacities: Capacities,
}

/// Whether a message about a group is due again. If so, records it as sent now.
fn is_due(timers: &mut SmallMap<GroupId, ResendTimer>, id: GroupId, now: Mono, outbox: &Outbox) -> bool {
    timers.entry(id).or_default().poll(now, outbox.round_trips().request_timeout(outbox.me()))
}

impl Core {
    /// Advances the addition and removal of this worker's replicas.
    pub(crate) fn reconcile_replicas(&mut self) {
        self.cancel_rebuilds();
        self.begin_new_replicas();
        self.request_removals();
        self.change_members();
        self.count_missing_votes();
        self.check_catch_up();
    }

    /// Runs the node-wide and cluster-wide membership tasks, on the first worker.
    pub(crate) fn reconcile_cluster(&mut self) {
        self.restart_for_forced_recovery();
        self.leave_if_empty();
        self.raise_version();
        self.plan_members();
    }

    /// Restarts the node if a forced recovery is pending. It waits until the metadata is on disk,
    /// and a little longer, so that one restart covers several lost groups.
    fn restart_for_forced_recovery(&mut self) {
        let (now, log) = (self.now.mono, &self.log);
        let is_wanted = |id: &GroupId| {
            forced_recovery::wanted(*id, self.me, &self.metadata, (log.replica(*id), log.gone(*id))).is_some()
        };
        if !self.metadata.membership.groups.keys().any(is_wanted) {
            return;
        }
        let since = *self.replica_changes.forced_recovery_since.get_or_insert(now);
        let is_stored =
            !self.jobs.values().any(|purpose| matches!(purpose, Purpose::Housekeeping | Purpose::SetAside));
        if is_stored && now - since >= FORCED_RECOVERY_DELAY && !self.fatal {
            self.fatal = true;
            let message = "restarting to force recovery of groups that have lost their quorum".to_owned();
            self.out.push(Output::StartAgain { message });
        }
    }

    /// Force-recovers the cluster metadata from this node's copy, after the loss of these nodes has
    /// cost the metadata group its quorum.
    pub(crate) fn recover_metadata(&mut self, lost: &[NodeId]) {
        let mut state = self.metadata.clone();
        state.recover_metadata(self.me, lost);
        let known = self.peers.newest_metadata().max(self.metadata_index);
        self.adopt_metadata(LogIndex(known.0 + 1), state);
    }

    /// Whether `node` is this node or a peer that is not silent.
    pub fn answers(&self, node: NodeId) -> bool {
        let heard = self.peers.get(node, self.now.mono);
        node == self.me || heard.is_some_and(|(_, is_silent, _)| !is_silent)
    }

    /// Why a group cannot be force-recovered. `None` if it can: it has no leader, and most of its
    /// voters are on unreachable nodes.
    pub fn why_not_recover(&self, id: GroupId) -> Option<String> {
        let name =
            id.shard().map_or_else(|| "the metadata group".to_owned(), |shard| format!("shard {shard}"));
        let Some(placement) = self.metadata.membership.groups.get(&id) else {
            return Some(format!("{name} does not exist"));
        };
        let voters = &placement.now.voters;
        let answering = voters.iter().filter(|voter| self.answers(voter.node())).count();
        (2 * answering > voters.len()).then(|| {
            format!("{name} is not lost: {answering} of its {} replicas are on reachable nodes", voters.len())
        })
    }

    /// Cancels the rebuilds of replicas that are no longer assigned.
    fn cancel_rebuilds(&mut self) {
        let placements = &self.metadata.membership.groups;
        let unwanted = self.rebuilding.awaiting_snapshot().filter(|(id, replica)| {
            placements.get(id).is_some_and(|placement| placement.on(self.me) != Some(*replica))
                && !self.transfers.receives(*id)
        });
        for (id, replica) in unwanted.collect::<Vec<_>>() {
            if self.log.replica(id) != Some(replica) {
                self.rebuilding.remove(id);
            } else if self.is_unassigned(id, replica) {
                // A damaged or diverged replica cannot vote, so it needs no permission to leave.
                self.rebuilding.remove(id);
                self.set_aside_damaged(id);
                self.record_removal(id, replica);
            }
        }
    }

    /// Whether the metadata shows that a replica was removed. Metadata that predates the replica's
    /// number cannot.
    fn is_unassigned(&self, id: GroupId, replica: ReplicaId) -> bool {
        let membership = &self.metadata.membership;
        replica.number() < membership.next_replica
            && membership.groups.get(&id).is_some_and(|placement| !placement.has(replica))
    }

    /// Creates the replicas assigned to this node.
    fn begin_new_replicas(&mut self) {
        let placements = &self.metadata.membership.groups;
        let mut new = Vec::new();
        for (id, placement) in placements.iter().filter(|(id, _)| self.layout.has(**id)) {
            let Some(replica) = placement.on(self.me) else { continue };
            let is_gone = self.log.gone(*id).is_some_and(|gone| replica <= gone)
                && !self.config.planted.is(Planted::LateCopyMakesReplica);
            if !is_gone && !self.groups.contains_key(id) && !self.rebuilding.contains(*id) {
                new.push((*id, replica));
            }
        }
        for (id, replica) in new {
            self.begin_rebuild(id, replica);
            self.events.push(Event::ReplicaWanted { group: id });
        }
    }

    /// Requests permission to delete the local replicas that are no longer assigned.
    fn request_removals(&mut self) {
        let unwanted: Vec<(GroupId, ReplicaId)> = self
            .groups
            .iter()
            .map(|(id, group)| (*id, group.replica_ref().id()))
            .filter(|(id, replica)| self.is_unassigned(*id, *replica))
            .collect();
        for (id, replica) in unwanted {
            if self.config.planted.is(Planted::DestroyedAtOnce) {
                self.drop_replica(id, replica);
                continue;
            }
            if !is_due(&mut self.replica_changes.asked, id, self.now.mono, &self.outbox) {
                continue;
            }
            let placement = &self.metadata.membership.groups[&id];
            let peers: BTreeSet<NodeId> = placement.now.voters.iter().map(|voter| voter.node()).collect();
            for peer in peers {
                self.outbox.send(peer, Message::MayGo { group: id, replica });
            }
        }
    }

    /// Handles a remote replica's request for permission to be deleted.
    pub(crate) fn removal_requested(&mut self, from: NodeId, id: GroupId, replica: ReplicaId) {
        let Some(group) = self.groups.get_mut(&id) else { return };
        match group.permit_removal(replica) {
            Some(at) => self.outbox.send(from, Message::Go { group: id, replica, at }),
            None => self.dirty.insert(id),
        }
    }

    /// Handles the leader's permission to delete the local replica.
    pub(crate) fn removal_permitted(&mut self, id: GroupId, replica: ReplicaId, at: LogIndex) {
        let Some(group) = self.groups.get(&id) else { return };
        let in_force = group.replica_ref().configuration();
        let is_named_later = group.applied() > at && in_force.has(replica);
        if group.replica_ref().id() == replica && !is_named_later {
            self.drop_replica(id, replica);
        }
    }

    /// Deletes a local replica, unless a disk operation in flight needs it. In that case the
    /// request is repeated later.
    fn drop_replica(&mut self, id: GroupId, replica: ReplicaId) {
        if self.is_busy_with(id) {
            return;
        }
        self.with_tentative(|tentative, ctx| tentative.keep_values(ctx, id));
        let Some(group) = self.groups.remove(&id) else { return impossible() };
        self.earlier_expired_keys += group.expired_keys;
        self.earlier_superseded_writes += group.superseded_writes;
        reached(Mark::ReplicaGone);
        self.digests.forget(id);
        if let StateMachine::Shard(shard) = group.machine {
            self.remains.absorb(&mut shard.state.into_lazy_free());
        }
        self.forget_group(id);
        self.record_removal(id, replica);
    }

    /// Releases the WAL records, snapshot and journal entries of a replica that has stopped.
    fn record_removal(&mut self, id: GroupId, replica: ReplicaId) {
        self.log.push(Record::ReplicaRemoved { group: id, replica });
        self.snapshots.forget(id);
        self.with_tentative(|tentative, ctx| tentative.replica_gone(ctx, id));
        self.events.push(Event::ReplicaGone { group: id });
        self.coordinator.leader_changed();
        // This flush returns the waiting weak requests to their coordinators.
        self.dirty.insert(id);
    }

    /// Advances membership changes on local leaders, and reports completed ones.
    fn change_members(&mut self) {
        let changing = |(id, group): (&GroupId, &group::Group)| {
            let placement = self.metadata.membership.groups.get(id)?;
            let is_settled = placement.next.is_none()
                && placement.force_recovered().is_none()
                && group.replica_ref().has(&placement.now);
            (group.view().leads && !is_settled).then_some(*id)
        };
        let changing: Vec<GroupId> = self.groups.iter().filter_map(changing).collect();
        for id in changing {
            let wanted = self.metadata.membership.groups[&id].clone();
            let report = self.with_group(id, |group, ctx| group.change_members(&wanted, ctx));
            self.dirty.insert(id);
            if let Some(Report { at, replica_set }) = report.flatten()
                && is_due(&mut self.replica_changes.reported, id, self.now.mono, &self.outbox)
            {
                self.propose_to_metadata(&Change::Configured { group: id, at, replicas: replica_set });
            }
        }
    }

    /// Sends a change to the node that leads the metadata group.
    pub(crate) fn propose_to_metadata(&mut self, change: &Change) {
        if let Some((_, leader)) = self.routing.group_leader(GroupId::METADATA) {
            self.outbox.send(leader, Message::ProposeMetadata { change: change.encode() });
        }
    }

    /// Plans further changes, if this node leads the metadata group.
    fn plan_members(&mut self) {
        let now = self.now.mono;
        let leads = self.groups.get(&GroupId::METADATA).is_some_and(|group| group.view().serves);
        self.note_silence();
        if !leads || now - self.replica_changes.planned < PLAN_INTERVAL || !self.config.moves_replicas {
            return;
        }
        self.replica_changes.planned = now;
        for planned in self.plan() {
            self.events.push(Event::MovePlanned { why: planned.why });
            self.propose_to_metadata(&planned.change);
        }
    }

    /// Records which nodes are silent, and since when. The time does not run while a node's whole
    /// region is silent. Otherwise the first of them to return would get the replicas of the
    /// others.
    fn note_silence(&mut self) {
        let now = self.now.mono;
        for nodes in self.routing.geography().by_region().values() {
            let is_region_silent = !nodes.iter().any(|node| self.answers(*node));
            for node in nodes {
                if self.answers(*node) {
                    self.replica_changes.silent_since.remove(node);
                } else if is_region_silent || !self.replica_changes.silent_since.contains_key(node) {
                    self.replica_changes.silent_since.insert(*node, now);
                }
            }
        }
        self.replica_changes.silent_since.retain(|node, _| self.metadata.members.contains_key(node));
    }

    /// The next replica moves, based on this node's view of the cluster.
    pub fn plan(&self) -> Vec<Planned> {
        plan(&self.metadata, &self.situation())
    }

    /// The time after which a silent node counts as lost.
    pub fn replace_after(&self) -> Duration {
        self.metadata.replace_after().unwrap_or(self.config.replace_after)
    }

    /// The state of the nodes, as the first worker sees it.
    pub fn situation(&self) -> Situation {
        let (silent, replace_after) = (&self.replica_changes.silent_since, self.replace_after());
        let is_lost = |since: &Mono| self.now.mono - *since >= replace_after;
        Situation {
            silent: silent.keys().copied().collect(),
            lost: silent.iter().filter(|(_, since)| is_lost(since)).map(|(node, _)| *node).collect(),
            capacities: self.capacities(),
        }
    }

    /// Starts rebuilding the local replica of a group from an empty state machine.
    pub(crate) fn begin_rebuild(&mut self, id: GroupId, replica: ReplicaId) {
        let genesis = MetadataState::genesis(&self.config.bootstrap_set);
        let machine = empty_machine(id, &genesis, self.config.planted);
        self.rebuilding.restart((id, replica), machine, &self.config, &self.data_dir);
        self.coordinator.leader_changed();
    }
}
