//! The memory limits of all nodes, which leaders enforce for their followers
//! (`docs/internals/memory.md`, *The limits of followers*).
//!
//! A node's *need* is the total size of its shards at their leaders, so it includes the entries
//! that the node has yet to apply. A shard does not grow while the need of a reachable voter is at
//! its `ceiling`. A learner stops no write: it *pauses* while its need exceeds its limit.
//!
//! Leaders do not see each other's latest writes. So each node has at most a *window* of growth in
//! flight, and reports its sizes after half a window. Near a ceiling, both together are less than
//! the margin of that limit, however fast clients write.
//!
//! If all nodes have the same limit and all shards, each leader's own limit stands for the others,
//! and no sizes are reported.
//!
//! Invariant: each need is the sum of the sizes of that node's shards.

use super::worker_usage::Workers;
use crate::memory::margin;
use maps::{GroupMap, GroupSet, SmallMap};
use metadata::placement::Placement;
use proto::ids::{GroupId, LogIndex, NodeId, ReplicaId};
use proto::peer::{MemoryReport, NodeLimit};

/// A reported size is cut to this, so that no sum overflows.
const MAX_SHARD_BYTES: u64 = 1 << 48;

/// Whether the voters of a shard have room for a write. The least of their answers counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum VoterRoom {
    Exhausted,
    AfterEviction,
    /// It depends on the writes in flight.
    Unknown,
    Available,
}

#[derive(Debug, Default)]
struct Node {
    has_reported: bool,
    limit: Option<NodeLimit>,
    is_reachable: bool,
    shards: usize,
    needed_bytes: u64,
}

#[derive(Debug, Default)]
struct Shard {
    /// Voters come first.
    nodes: Vec<NodeId>,
    voters: usize,
    reported_bytes: u64,
    was_reported: bool,
    /// While this worker leads the shard: its size, and the size that it has last reported.
    led: Option<(u64, u64)>,
}

impl Shard {
    fn bytes(&self) -> u64 {
        self.led.map_or(self.reported_bytes, |(bytes, _)| bytes)
    }

    fn unreported_bytes(&self) -> u64 {
        self.led.map_or(0, |(bytes, sent)| bytes.abs_diff(sent))
    }
}

/// One worker's view of the limits and needs.
#[derive(Debug, Default)]
pub struct NodeLimits {
    me: NodeId,
    nodes: SmallMap<NodeId, Node>,
    shards: GroupMap<Shard>,
    is_active: bool,
    /// Limits from earlier copies of the metadata have outdated settings.
    settings_index: LogIndex,
    unreported_bytes: u64,
    is_report_due: bool,
    /// How much this node's shards have shrunk since `take_freed_bytes`.
    freed_bytes: u64,
    /// This node's learners, except those that are about to vote.
    learners: GroupSet,
    is_paused: bool,
    /// Whether a peer has become reachable so recently that its reports may still be missing.
    expects_reports: bool,
    /// Groups with a write that waits for the eviction of a voter.
    waiting: GroupSet,
}

impl NodeLimits {
    /// Adopts the members and their replicas.
    pub fn place<'a>(
        &mut self,
        me: NodeId,
        members: impl Iterator<Item = NodeId>,
        groups: impl Iterator<Item = (&'a GroupId, &'a Placement)>,
    ) {
        let mut old = std::mem::take(&mut self.nodes);
        let emptied = |id| (id, Node { shards: 0, needed_bytes: 0, ..old.remove(&id).unwrap_or_default() });
        self.me = me;
        self.nodes = members.map(emptied).collect();
        self.learners = GroupSet::default();
        for (&id, Placement { now, next, .. }) in groups.filter(|(id, _)| id.shard().is_some()) {
            let shard = self.shards.get_or_insert_with(id, Shard::default);
            shard.nodes = now.iter().map(ReplicaId::node).collect();
            shard.voters = now.voters.len();
            for node in &shard.nodes {
                let node = self.nodes.entry(*node).or_default();
                node.shards += 1;
                node.needed_bytes += shard.bytes();
            }
            let is_here = |replicas: &[ReplicaId]| replicas.iter().any(|replica| replica.node() == me);
            if is_here(&now.learners) && !next.as_ref().is_some_and(|next| is_here(&next.voters)) {
                self.learners.insert(id);
            }
        }
        self.review();
    }

    /// `maxmemory` or the eviction settings have changed in this copy of the metadata.
    pub fn settings_changed(&mut self, index: LogIndex) {
        self.settings_index = index;
    }

    /// Notes which nodes are reachable. Returns whether one has become so.
    pub fn follow_reach(&mut self, reaches: impl Fn(NodeId) -> bool) -> bool {
        let mut has_gained = false;
        for (id, node) in &mut self.nodes {
            has_gained |= !std::mem::replace(&mut node.is_reachable, reaches(*id)) && node.is_reachable;
        }
        if has_gained {
            self.review();
        }
        has_gained
    }

    /// Records a report. Returns whether it has changed anything.
    pub fn record(&mut self, from: NodeId, report: &MemoryReport) -> bool {
        let Some(node) = self.nodes.get_mut(&from) else { return false };
        let mut is_new = false;
        match report {
            MemoryReport::Limit(limit) => {
                is_new = !node.has_reported || node.limit != *limit;
                node.has_reported = true;
                node.limit = *limit;
            }
            MemoryReport::Sizes(sizes) => {
                for &(id, bytes) in sizes {
                    self.change(id, |shard| {
                        is_new |= !std::mem::replace(&mut shard.was_reported, true)
                            || shard.reported_bytes != bytes;
                        shard.reported_bytes = bytes.min(MAX_SHARD_BYTES);
                    });
                }
            }
        }
        if is_new {
            self.review();
        }
        is_new
    }

    /// Changes a shard, and the sums that include it. Returns its size before and after.
    fn change(&mut self, id: GroupId, change: impl FnOnce(&mut Shard)) -> Option<(u64, u64)> {
        let shard = self.shards.get_mut(&id)?;
        let before = shard.bytes();
        let unreported = shard.unreported_bytes();
        change(shard);
        self.unreported_bytes = self.unreported_bytes + shard.unreported_bytes() - unreported;
        for node in &shard.nodes {
            let needed = &mut self.nodes.entry(*node).or_default().needed_bytes;
            *needed = *needed + shard.bytes() - before;
            if *node == self.me {
                self.freed_bytes = self.freed_bytes.saturating_add(before.saturating_sub(shard.bytes()));
            }
        }
        Some((before, shard.bytes()))
    }

    fn review(&mut self) {
        let hosts = || self.nodes.values().filter(|node| node.has_reported && node.shards > 0);
        let limit_of = |node: &Node| node.limit.map(|limit| limit.limit_bytes);
        let shards = self.shards.ids().len();
        self.is_active = hosts()
            .find_map(limit_of)
            .is_some_and(|limit| hosts().any(|node| limit_of(node) != Some(limit) || node.shards < shards));
        self.is_paused = self.is_active && !self.learners.is_empty() && self.is_outgrown();
    }

    /// Whether this node's shards do not fit. Full voters pass their limit a little, and a learner
    /// of the same size must still follow them.
    fn is_outgrown(&self) -> bool {
        let own = self.nodes.get(&self.me).and_then(|node| node.limit).filter(|limit| !limit.evicts);
        let (Some(NodeLimit { limit_bytes, .. }), needed) = (own, self.needed_bytes()) else { return false };
        let tolerated = if self.is_paused { 0 } else { margin(limit_bytes) / 2 };
        let is_as_full = |(node, limit): (&Node, NodeLimit)| {
            limit.limit_bytes <= limit_bytes && node.needed_bytes >= needed
        };
        needed >= limit_bytes.saturating_add(tolerated)
            && !self.learners.clone().all(|id| self.enforced(self.voters(id)).any(is_as_full))
    }

    /// Whether leaders have to look beyond their own limit.
    #[inline]
    pub fn is_active(&self) -> bool {
        self.is_active
    }

    pub fn expect_reports(&mut self, expects: bool) {
        self.expects_reports = expects && !self.learners.is_empty();
    }

    /// Whether this node's replica of a group accepts no entries or snapshots: it has paused, or
    /// does not know yet whether it has to.
    #[inline]
    pub fn declines_data(&self, id: GroupId) -> bool {
        self.is_paused(id) || self.expects_reports && self.learners.contains(id) && self.lacks_size(id)
    }

    #[cold]
    fn lacks_size(&self, id: GroupId) -> bool {
        let is_unknown = |node: &Node| node.is_reachable && !node.has_reported;
        self.nodes.get(&self.me).and_then(|node| node.limit).is_some_and(|limit| !limit.evicts)
            && self.shards.get(&id).is_some_and(|shard| !shard.was_reported)
            && (self.is_active || self.nodes.values().any(is_unknown))
    }

    /// Whether this node's replica of a group is a learner that has paused.
    #[inline]
    pub fn is_paused(&self, id: GroupId) -> bool {
        self.is_paused && self.learners.contains(id)
    }

    pub fn has_reported(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|node| node.has_reported)
    }

    pub fn limit_of(&self, node: NodeId) -> Option<NodeLimit> {
        self.nodes.get(&node)?.limit
    }

    pub fn paused_count(&self) -> usize {
        if self.is_paused { self.learners.len() } else { 0 }
    }

    /// This node's need.
    pub fn needed_bytes(&self) -> u64 {
        if self.is_active { self.nodes.get(&self.me).map_or(0, |node| node.needed_bytes) } else { 0 }
    }

    pub fn take_freed_bytes(&mut self) -> u64 {
        std::mem::take(&mut self.freed_bytes)
    }

    fn voters(&self, id: GroupId) -> &[NodeId] {
        self.shards.get(&id).map_or(&[], |shard| &shard.nodes[..shard.voters])
    }

    /// Those of these nodes whose limit counts now.
    fn enforced<'a>(&'a self, ids: &'a [NodeId]) -> impl Iterator<Item = (&'a Node, NodeLimit)> {
        let reachable = ids.iter().filter_map(|id| self.nodes.get(id)).filter(|node| node.is_reachable);
        reachable.filter_map(|node| Some((node, node.limit.filter(|it| it.metadata >= self.settings_index)?)))
    }

    fn window_bytes(&self, node: &Node, limit: NodeLimit) -> u64 {
        // Far above the ceiling, exact sizes matter as little as far below.
        let distance_bytes = limit.ceiling_bytes.abs_diff(node.needed_bytes);
        margin(limit.limit_bytes).max(distance_bytes / self.nodes.len() as u64) / 2
    }

    /// Whether a shard may grow while `pending_bytes` of earlier writes are not applied. With
    /// `workers`, those must also fit within this worker's share of the window.
    pub(crate) fn room(
        &self,
        id: GroupId,
        growth_bytes: u64,
        pending_bytes: u64,
        workers: Option<&Workers>,
    ) -> VoterRoom {
        let room_at = |(node, limit): (&Node, NodeLimit)| {
            let most_bytes = limit.ceiling_bytes.saturating_add(margin(limit.limit_bytes));
            let fits_after =
                |bytes: u64| bytes < limit.ceiling_bytes && bytes.saturating_add(growth_bytes) <= most_bytes;
            let is_in_window = |workers: &Workers| {
                pending_bytes.saturating_add(growth_bytes) <= workers.share_of(self.window_bytes(node, limit))
            };
            if !fits_after(node.needed_bytes) && (!limit.evicts || growth_bytes > limit.limit_bytes / 2) {
                VoterRoom::Exhausted
            } else if node.needed_bytes >= limit.ceiling_bytes {
                VoterRoom::AfterEviction
            } else if pending_bytes == 0
                || fits_after(node.needed_bytes.saturating_add(pending_bytes))
                    && workers.is_none_or(is_in_window)
            {
                VoterRoom::Available
            } else {
                VoterRoom::Unknown
            }
        };
        self.enforced(self.voters(id)).map(room_at).min().unwrap_or(VoterRoom::Available)
    }

    /// Whether the growth of a shard waits for the eviction of a voter.
    #[inline]
    pub fn awaits_eviction(&self, id: GroupId) -> bool {
        self.is_active && self.room(id, 0, 0, None) == VoterRoom::AfterEviction
    }

    pub(crate) fn wait(&mut self, id: GroupId) {
        self.waiting.insert(id);
    }

    /// The groups that should retry after a report.
    pub fn take_waiting(&mut self) -> GroupSet {
        std::mem::take(&mut self.waiting)
    }

    /// Records the size of a shard that this worker leads.
    pub(crate) fn count(&mut self, id: GroupId, bytes: u64, workers: &Workers) {
        let set = |shard: &mut Shard| {
            shard.led = Some((bytes, shard.led.map_or(shard.reported_bytes, |(_, sent)| sent)))
        };
        let Some((before, after)) = self.change(id, set) else { return };
        let is_due = self.enforced(&self.shards[&id].nodes).any(|(node, limit)| {
            // Other leaders may be waiting for room, or have yet to stop.
            let larger_need = node.needed_bytes + before.saturating_sub(after);
            let is_tight = larger_need.abs_diff(limit.ceiling_bytes) <= margin(limit.limit_bytes) / 2;
            is_tight && (after < before || after > before && larger_need >= limit.ceiling_bytes)
                || self.unreported_bytes > workers.share_of(self.window_bytes(node, limit)) / 2
        });
        self.is_report_due |= is_due;
    }

    /// Returns to the reported sizes of the shards that this worker no longer leads.
    pub fn retain_led(&mut self, leads: impl Fn(GroupId) -> bool) {
        let lost =
            self.shards.iter().filter(|(id, shard)| shard.led.is_some() && !(self.is_active && leads(**id)));
        for id in lost.map(|(id, _)| *id).collect::<GroupSet>() {
            self.change(id, |shard| shard.led = None);
        }
    }

    #[inline]
    pub fn is_report_due(&self) -> bool {
        self.is_report_due
    }

    /// The sizes of the shards that this worker leads: all, or those that have changed.
    pub fn take_report(&mut self, is_complete: bool) -> Option<MemoryReport> {
        self.unreported_bytes = 0;
        self.is_report_due = false;
        let unsent = self.shards.iter_mut().filter_map(|(id, shard)| {
            let (bytes, sent) = shard.led.as_mut()?;
            (std::mem::replace(sent, *bytes) != *bytes || is_complete).then_some((*id, *bytes))
        });
        Some(unsent.collect::<Vec<_>>()).filter(|sizes| !sizes.is_empty()).map(MemoryReport::Sizes)
    }

    /// A report that erases all sizes, for when leaders no longer update them.
    pub fn erasure(&self) -> MemoryReport {
        let known = self.shards.iter().filter(|(_, shard)| shard.reported_bytes > 0);
        MemoryReport::Sizes(known.map(|(id, _)| (*id, 0)).collect())
    }

    /// The nodes that can be the cause of an `OOM` here. The leader may have newer sizes, so nearly
    /// full ones are included.
    pub fn full_nodes(&self) -> impl Iterator<Item = NodeId> {
        self.nodes.keys().copied().filter(|id| {
            let is_full = |(node, limit): (&Node, NodeLimit)| {
                !limit.evicts && node.needed_bytes + 2 * margin(limit.limit_bytes) >= limit.ceiling_bytes
            };
            self.enforced(std::slice::from_ref(id)).any(is_full)
                && (*id == self.me || self.shards.keys().any(|shard| self.voters(*shard).contains(id)))
        })
    }

    #[cfg(debug_assertions)]
    pub(crate) fn check_invariants(&self) {
        for (id, node) in &self.nodes {
            let shards = self
                .shards
                .values()
                .flat_map(|it| it.nodes.iter().filter(|node| *node == id).map(|_| it.bytes()));
            assert_eq!(node.needed_bytes, shards.sum::<u64>(), "the need of node {id} is miscounted");
        }
        let unreported: u64 = self.shards.values().map(Shard::unreported_bytes).sum();
        assert_eq!(self.unreported_bytes, unreported, "the unreported growth is miscounted");
    }
}
