//! The environment of a worker's components: what all of them may use. Anything else that a
//! function touches is its own component, or one of its parameters.
//!
//! State that only one or two components need does not belong here.

use crate::disk::jobs::{DiskJobs, Purpose};
use crate::inspect::info_stats::WorkCounts;
use crate::members::local_metadata::LocalMetadata;
use group::rebuild::RebuildingReplicas;
use group::{Group, Removals};
use maps::{GroupMap, GroupSet};
use metadata::placement::Placement;
use metadata::routing::Routing;
use metadata::state::Change;
use proto::ids::{CoreId, GroupId, LogIndex, NodeId};
use proto::peer::{Announce, Message};
use proto::time::{Mono, Now};
use shard::ShardMachine;
use std::time::Duration;
use storage::disk::{DiskJob, DiskOp, Lane};
use storage::state::LazyFree;
use worker::config::Config;
use worker::disk::{DiskContext, DiskHealth, SharedLog};
use worker::event::Event;
use worker::io::{Input, Output};
use worker::memory::Memory;
use worker::network::{Outbox, Peers};
use worker::siblings::{Layout, WorkerMessage};
use worker::status::BatchStats;
use worker::time::{Clock, ClusterTime};

/// See the module documentation.
pub(crate) struct Env {
    // What the worker knows. Components only read it.
    pub(crate) config: Config,
    pub(crate) me: NodeId,
    pub(crate) layout: Layout,
    /// The monotonic clock and cluster time (`cluster_time`), which may differ from the local wall
    /// clock.
    pub(crate) now: Now,
    /// The monotonic clock at the last input. Only a planted bug uses it.
    pub(crate) stepped_at: Mono,
    pub(crate) time: ClusterTime,
    pub(crate) metadata: LocalMetadata,
    pub(crate) routing: Routing,
    pub(crate) peers: Peers,

    // The local replicas, and the resources that they share.
    pub(crate) groups: GroupMap<Group>,
    /// The replicas that have lost their state. Their groups are not among `groups`.
    pub(crate) rebuilding: RebuildingReplicas,
    /// The groups that have work, and that this flush will pump.
    pub(crate) dirty: GroupSet,
    pub(crate) clock: Clock,
    pub(crate) log: SharedLog,
    pub(crate) memory: Memory,
    pub(crate) removals: Removals,
    pub(crate) archive: group::archive_buffer::ArchiveBuffer,
    pub(crate) disk_health: DiskHealth,
    /// Deleted data of groups, snapshots and transfers that is not freed yet.
    pub(crate) remains: LazyFree,

    // What leaves the worker.
    pub(crate) jobs: DiskJobs,
    pub(crate) outbox: Outbox,
    pub(crate) batch_stats: BatchStats,
    pub(crate) work: WorkCounts,
    pub(crate) events: Vec<Event>,
    pub(crate) out: Vec<Output>,
}

impl Env {
    /// A frame of this peer has arrived, so it is neither silent nor overdue.
    #[inline]
    pub(crate) fn peer_responds(&mut self, node: NodeId) {
        if self.peers.frame_received(node, self.now.mono, &mut self.events) || self.outbox.has_overdue() {
            self.outbox.set_silent(node, false);
        }
    }

    /// The last announcement of a peer, unless it is silent.
    pub(crate) fn announcement_of(&self, node: NodeId) -> Option<&Announce> {
        self.peers.get(node, self.now.mono).filter(|(_, is_silent, _)| !is_silent).map(|(.., it)| it)
    }

    /// Whether `node` is this node or a peer that is not silent.
    pub(crate) fn answers(&self, node: NodeId) -> bool {
        node == self.me || self.announcement_of(node).is_some()
    }

    /// Whether a majority of the members in voter regions is reachable, including this node.
    pub(crate) fn reaches_majority(&self) -> bool {
        self.routing.geography().is_majority(|node| self.answers(node))
    }

    /// The reachable peer that leads a group, with the announcement in which it reports that.
    pub(crate) fn announced_leader(&self, group: GroupId) -> Option<(NodeId, &Announce)> {
        let (_, leader) = self.routing.group_leader(group)?;
        let announce = self.announcement_of(leader)?;
        announce.leads.iter().any(|(led, _)| *led == group).then_some((leader, announce))
    }

    /// Whether this node should lead: its disk is healthy and its wall clock is correct.
    pub(crate) fn may_lead(&self) -> bool {
        self.disk_health.may_lead() && !self.time.is_own_wrong()
    }

    /// Whether the local replica of the metadata group serves as its leader.
    pub(crate) fn leads_metadata(&self) -> bool {
        self.groups.get(&GroupId::METADATA).is_some_and(|group| group.view().serves)
    }

    /// Whether a local replica keeps the cluster metadata up to date.
    pub(crate) fn follows_metadata(&self) -> bool {
        let replica = self.groups.get(&GroupId::METADATA).map(|group| group.replica_ref());
        replica.is_some_and(|replica| replica.view().leader.0 != 0 && replica.is_named())
    }

    /// Whether the metadata is known to be the newest: its replica here serves as leader, or a
    /// majority is reachable and no node has a newer one.
    pub(crate) fn is_metadata_current(&self) -> bool {
        let heard = self.metadata.members.keys().filter_map(|node| self.announcement_of(*node));
        let newest = heard.map(|announce| announce.metadata).max();
        self.leads_metadata()
            || self.reaches_majority()
                && newest.is_some_and(|newest| (LogIndex(1)..=self.metadata.index()).contains(&newest))
    }

    /// Where the cluster metadata places the replicas of a group.
    pub(crate) fn placement(&self, id: GroupId) -> Option<&Placement> {
        self.metadata.membership.groups.get(&id)
    }

    /// The time after which a silent node counts as lost.
    pub(crate) fn replace_after(&self) -> Duration {
        self.metadata.replace_after().unwrap_or(self.config.replace_after)
    }

    /// This node's region, if the cluster metadata has another.
    pub(crate) fn unrecorded_region(&self) -> Option<&String> {
        self.config.region.as_ref().filter(|region| *region != self.metadata.regions.of(self.me))
    }

    /// The state of this worker's replica of a shard.
    pub(crate) fn shard_machine(&self, group: GroupId) -> Option<&ShardMachine> {
        self.groups.get(&group)?.shard()
    }

    /// The weight of the data of all local replicas, which stands in for the size of their
    /// snapshots.
    pub(crate) fn data_bytes(&self) -> u64 {
        self.groups.values().map(|group| group.machine().bytes()).sum()
    }

    /// The weight of the replicas of all workers.
    pub(crate) fn node_data_bytes(&self) -> u64 {
        self.data_bytes() + self.memory.workers().elsewhere(|usage| usage.data_bytes)
    }

    /// Bytes of the log entries that the local replicas keep in memory.
    pub(crate) fn tail_bytes(&self) -> usize {
        self.groups.values().map(|group| group.replica_ref().tail_bytes()).sum()
    }

    /// Sends a message to the leader of a group, if one is known.
    pub(crate) fn send_to_leader(&mut self, group: GroupId, message: Message) {
        if let Some((_, leader)) = self.routing.group_leader(group) {
            self.outbox.send(leader, message);
        }
    }

    /// Sends a message to every reachable peer.
    pub(crate) fn send_to_peers(&mut self, message: &Message) {
        for node in self.outbox.reachable().collect::<Vec<_>>() {
            self.outbox.send(node, message.clone());
        }
    }

    /// Sends a change to the node that leads the metadata group.
    pub(crate) fn propose_to_metadata(&mut self, change: &Change) {
        self.send_to_leader(GroupId::METADATA, Message::ProposeMetadata { change: change.encode() });
    }

    /// At the first worker, repeats an input to the others.
    pub(crate) fn pass_to_siblings(&mut self, input: impl Fn() -> Input) {
        if self.layout.is_first() {
            self.outbox.post_to_all(|| WorkerMessage::Input(Box::new(input())));
        }
    }

    /// Forwards an input to the worker that it is for.
    pub(crate) fn pass_on(&mut self, to: CoreId, input: Input) {
        self.outbox.post(to, WorkerMessage::Input(Box::new(input)));
    }

    pub(crate) fn reject(&mut self, node: NodeId, why: String) {
        self.events.push(Event::PeerRejected { node, why });
    }

    /// Runs `body` on the disk health with its context.
    pub(crate) fn with_disk_health<R>(
        &mut self,
        body: impl FnOnce(&mut DiskHealth, &mut DiskContext<'_>) -> R,
    ) -> R {
        let Env { now, config, log, events, disk_health, .. } = self;
        body(disk_health, &mut DiskContext { now: now.mono, config, log: log.owned_mut(), events })
    }

    /// Begins a disk job.
    pub(crate) fn job(&mut self, lane: Lane, ops: Vec<DiskOp>, purpose: Purpose) {
        let id = self.jobs.begin(purpose, self.layout, &mut self.out);
        self.out.push(Output::Disk(DiskJob { id, lane, ops }));
    }

    /// Begins a job that nothing waits for, if there are operations.
    pub(crate) fn housekeeping(&mut self, ops: Vec<DiskOp>) {
        if !ops.is_empty() {
            self.job(Lane::Bulk, ops, Purpose::Housekeeping);
        }
    }
}
