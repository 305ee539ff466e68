//! The parts of the node that the tentative write path can access.
//!
//! The core lends them for one call (`node/core/contexts.rs`). [`TentativeContext`] is the complete
//! list, like `GroupContext` for a group. Through [`Groups`], this code can read the groups' states
//! and pass proposals to a leader, but cannot reach the Raft library.
//!
//! The coordinator is not included. The core passes new watermarks to it after the call.

use crate::stable::StableReads;
use consensus::View;
use group::leader::LeaderState;
use group::rebuild::RebuildingReplicas;
use group::reload::ReloadingReplicas;
use group::snapshots::Snapshots;
use group::{Group, Replicas};
use maps::{GroupMap, GroupSet};
use proto::hlc::Timestamp;
use proto::ids::{GroupId, NodeId};
use proto::log::tentative::Watermark;
use proto::request::conflict_record::ConflictRecord;
use shard::{Followed, ShardMachine};
use worker::disk::SharedLog;
use worker::event::Event;
use worker::facts::Facts;
use worker::levels::{HeardTimes, WeakAction};
use worker::memory::Memory;
use worker::network::Outbox;
use worker::outcomes::GrowthRejection;
use worker::time::Clock;

/// The parts of the node that one call can access.
pub struct TentativeContext<'a> {
    /// What the worker knows.
    pub facts: &'a Facts,
    /// The durable snapshots of this node. The journal may drop what they contain.
    pub snapshots: &'a Snapshots,

    /// The groups of this node.
    pub groups: Groups<'a>,
    /// Groups that the core processes in the next round of its flush.
    pub dirty: &'a mut GroupSet,
    /// The hybrid logical clock.
    pub clock: &'a mut Clock,
    /// The log that all groups of this node share. The tentative journal is part of it.
    pub log: &'a mut SharedLog,
    /// The node's memory, in which unresolved writes count as data.
    pub memory: &'a mut Memory,
    /// The node's cut.
    pub stable: &'a mut StableReads,
    /// The commits of which this node has heard.
    pub heard: &'a mut HeardTimes,

    /// Messages to send, also to this node itself.
    pub outbox: &'a mut Outbox,
    /// Events to report.
    pub events: &'a mut Vec<Event>,
    /// Records for the conflict file.
    pub conflict_records: &'a mut Vec<ConflictRecord>,
    /// New watermarks, for the coordinator.
    pub learnt: Vec<Watermark>,
}

impl TentativeContext<'_> {
    /// Why a client's write must be rejected for lack of space, if it must.
    pub(super) fn rejection_of(&self, id: GroupId, action: &WeakAction) -> Option<GrowthRejection> {
        let growth_bytes = action.growth_bytes();
        if action.writes().next().is_none() {
            None
        } else if self.memory.rejects_weak_write(growth_bytes)
            || growth_bytes.is_some_and(|bytes| self.memory.is_shard_full(id, bytes))
        {
            Some(GrowthRejection::ForMemory)
        } else {
            (!self.facts.takes_entries() || self.facts.disk_health.is_low() && growth_bytes.is_some())
                .then_some(GrowthRejection::ForDisk)
        }
    }

    /// Reports an invalid message of a peer.
    pub(super) fn reject(&mut self, node: NodeId, why: impl Into<String>) {
        self.events.push(Event::PeerRejected { node, why: why.into() });
    }

    /// This node's clock in milliseconds, no earlier than the last entry of this state.
    pub(super) fn now_ms(&self, machine: &ShardMachine) -> u64 {
        self.clock.peek(self.facts.now.wall_ms).max(machine.last()).wall_ms()
    }

    /// Makes the next write newer than the commits of which this node has heard. It could
    /// otherwise lose to a weak write among them.
    pub(super) fn merge_heard(&mut self, id: GroupId) {
        self.clock.merge_reported(self.heard.of(id), self.facts.now.wall_ms);
    }

    /// Logs how far a shard is applied, so that a restart does not go back before what this origin
    /// has seen or promised.
    pub(super) fn log_applied(&mut self, id: GroupId) {
        if let Some(group) = self.groups.running.get_mut(&id) {
            group.log_applied(self.log);
        }
    }

    /// Requests that the safe time of a shard that this node leads advance to `at`, for local
    /// readers.
    pub(super) fn want_time(&mut self, id: GroupId, at: Timestamp) {
        if !self.facts.knows_time() {
            return;
        }
        let Some(group) = self.groups.running.get_mut(&id) else { return };
        if group.want_time(at, self.facts.now.wall_ms, self.clock) {
            self.dirty.insert(id);
        }
    }
}

/// A restricted view of this node's groups.
pub struct Groups<'a> {
    running: &'a mut GroupMap<Group>,
    rebuilding: &'a RebuildingReplicas,
    reloading: &'a ReloadingReplicas,
}

impl<'a> Groups<'a> {
    /// Divides `replicas` into this view and the dirty groups, to which a caller adds while it
    /// holds a group.
    #[inline]
    pub fn split(replicas: &'a mut Replicas) -> (Groups<'a>, &'a mut GroupSet) {
        let Replicas { groups, rebuilding, reloading, dirty } = replicas;
        (Groups { running: groups, rebuilding, reloading }, dirty)
    }

    /// See [`Replicas::awaits_state`].
    pub(super) fn awaits_state(&self, id: GroupId) -> bool {
        self.rebuilding.contains(id) || self.reloading.contains(id)
    }

    /// See [`Replicas::all_have_state`].
    pub(super) fn all_have_state(&self) -> bool {
        self.rebuilding.is_empty() && self.reloading.is_empty()
    }

    /// The state of a shard that this node replicates.
    pub(super) fn shard(&self, id: GroupId) -> Option<&ShardMachine> {
        self.running.get(&id)?.shard()
    }

    /// Takes what a shard has recorded for the custodian of its unresolved writes.
    pub(super) fn take_followed(&mut self, id: GroupId) -> Followed {
        self.running.get_mut(&id).map(|group| group.machine_mut().take_followed()).unwrap_or_default()
    }

    /// The states of all shards that this node replicates.
    pub(super) fn shards(&self) -> impl Iterator<Item = &ShardMachine> {
        self.running.values().filter_map(|group| group.shard())
    }

    /// The Raft status of the group's local replica.
    pub(super) fn view(&self, id: GroupId) -> Option<View> {
        self.running.get(&id).map(Group::view)
    }

    /// Whether this node leads the group, and has sent its whole log to the follower on `node`.
    pub(super) fn was_sent_all_entries(&self, id: GroupId, node: NodeId) -> bool {
        self.running.get(&id).is_some_and(|group| group.replica_ref().was_sent_all_entries(node))
    }

    /// Whether this node leads the group, and the follower on `node` catches up by a snapshot.
    pub(super) fn needs_snapshot(&self, id: GroupId, node: NodeId) -> bool {
        self.running.get(&id).is_some_and(|group| group.replica_ref().needs_snapshot(node))
    }

    /// Whether linearizable or sequential reads wait at the group for the writes that their
    /// sessions' dots cover.
    pub(super) fn has_reads_with_dots(&self, id: GroupId) -> bool {
        self.running.get(&id).is_some_and(Group::has_reads_with_dots)
    }

    /// The state of a shard that this node leads and serves, with the leader's volatile state, for
    /// proposals.
    pub(super) fn led(&mut self, id: GroupId) -> Option<(&ShardMachine, &mut LeaderState)> {
        self.running.get_mut(&id)?.led_shard()
    }
}
