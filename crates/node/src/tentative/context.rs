//! The parts of the node that tentative writes may touch.
//!
//! The core lends them for one call (`core/contexts.rs`). The fields of [`TentativeContext`] are
//! the whole list, as those of `GroupContext` are for a group. Of the groups, tentative writes see
//! the states, and they pass proposals to a leader ([`Groups`]). They cannot reach a replica's Raft
//! library.
//!
//! The coordinator is not in the list. The core passes new watermarks to it when the call is over.

use crate::by_group::{GroupMap, GroupSet};
use crate::clock::Clock;
use crate::cluster_time::ClusterTime;
use crate::config::Config;
use crate::consensus::View;
use crate::event::Event;
use crate::group::Group;
use crate::group::leader_state::{LeaderState, Refusal};
use crate::group::rebuild::RebuildingReplicas;
use crate::group::snapshots::Snapshots;
use crate::resources::outbox::Outbox;
use crate::shared_log::SharedLog;
use crate::state_machine::ShardMachine;
use crate::state_machine::apply::grows;
use directory::routing::Routing;
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::ops::Write;
use proto::tentative::Watermark;
use proto::time::Now;

/// The parts of the node that one call may touch.
pub(crate) struct TentativeContext<'a> {
    /// Both clocks.
    pub(crate) now: Now,
    /// The node's settings.
    pub(crate) config: &'a Config,
    /// The time on which a majority agrees, and whether this node has it.
    pub(crate) time: &'a ClusterTime,
    /// The hybrid logical clock.
    pub(crate) clock: &'a mut Clock,
    /// Whether the log has room for more than votes.
    pub(crate) takes_entries: bool,
    /// Why nothing may grow the data, if that is so.
    pub(crate) refusal: Option<Refusal>,
    /// The log that all groups of this node share. The tentative journal is part of it.
    pub(crate) log: &'a mut SharedLog,
    /// Messages to send, also to this node itself.
    pub(crate) outbox: &'a mut Outbox,
    /// Events to report.
    pub(crate) events: &'a mut Vec<Event>,
    /// Which nodes replicate a shard, and who leads it.
    pub(crate) routing: &'a Routing,
    /// The groups of this node.
    pub(crate) groups: Groups<'a>,
    /// The replicas of this node that are being rebuilt.
    pub(crate) rebuilding: &'a RebuildingReplicas,
    /// Groups that the core pumps in the next round of its drain.
    pub(crate) dirty: &'a mut GroupSet,
    /// The durable snapshots of this node. The journal may drop what they contain.
    pub(crate) snapshots: &'a Snapshots,
    /// New watermarks, for the coordinator.
    pub(crate) learnt: Vec<Watermark>,
}

impl TentativeContext<'_> {
    /// Why there is no room for this write, if that is so.
    pub(super) fn refusal_of(&self, write: &Write) -> Option<Refusal> {
        self.refusal.filter(|_| !self.takes_entries || grows(write))
    }

    /// Readers on this node need the safe time of a shard that it leads to reach `at`.
    pub(super) fn want_time(&mut self, id: GroupId, at: Timestamp) {
        let Some(group) = self.groups.0.get_mut(&id).filter(|_| self.time.is_known_for_logs()) else {
            return;
        };
        if group.want_time(at, self.now.wall_ms, self.clock) {
            self.dirty.insert(id);
        }
    }
}

/// The groups of this node, as far as tentative writes may touch them.
pub(crate) struct Groups<'a>(pub(crate) &'a mut GroupMap<Group>);

impl Groups<'_> {
    /// The state of a shard that this node replicates.
    pub(super) fn shard(&self, id: GroupId) -> Option<&ShardMachine> {
        self.0.get(&id)?.machine.as_shard()
    }

    /// The states of all shards that this node replicates.
    pub(super) fn shards(&self) -> impl Iterator<Item = &ShardMachine> {
        self.0.values().filter_map(|group| group.machine.as_shard())
    }

    /// The state of the group's replica here, as the library reports it.
    pub(super) fn view(&self, id: GroupId) -> Option<View> {
        self.0.get(&id).map(Group::view)
    }

    /// Whether linearizable or sequential reads wait at the group for the writes that their
    /// sessions' dots cover.
    pub(super) fn has_reads_with_dots(&self, id: GroupId) -> bool {
        self.0
            .get(&id)
            .is_some_and(|group| group.safe_reads.has_dots() || group.leader_state.reads.has_dots())
    }

    /// The state of a shard that this node leads and serves, with the leader's volatile state, for
    /// proposals.
    pub(super) fn led(&mut self, id: GroupId) -> Option<(&ShardMachine, &mut LeaderState)> {
        let group = self.0.get_mut(&id).filter(|group| group.view().serves)?;
        Some((group.machine.as_shard()?, &mut group.leader_state))
    }
}
