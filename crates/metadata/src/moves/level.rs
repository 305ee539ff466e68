//! Chooses the moves that even out the loads of nodes (`loads`).
//!
//! A replica moves in three cases:
//!
//! 1. The target stays a tenth below the source's former load. So small changes move nothing.
//! 2. The source has at least two replicas more, and the move is *efficient*: the target stays
//!    below the source's former load by half of what the source gives up. So equal shards end with
//!    counts that differ by at most one. The shard must not be small for either node, or the
//!    changes of a large neighbour would move it in circles.
//! 3. Both are full caches, whose loads are equal whatever their shards.
//!
//! Cases 1 and 2 lower the greater of two loads, so balancing ends while sizes are constant. In a
//! cache they are not: the remaining shards grow into the memory that a move frees. So a cache
//! gives up a replica only if it has more of them for its limit than the target, which ends
//! whatever the sizes. `tests/convergence.rs` tests both.

use super::balance::Exchange;
use super::loads::Host;
use super::{Planner, name};
use crate::limits::MAX_MOVES;
use proto::ids::{GroupId, NodeId};
use std::cmp::Reverse;

/// In case 1, the target's new load is at most this share of the source's former one.
const TARGET_PERCENT: u128 = 90;
/// Moves with this share of the best gain count as equally good.
const SIMILAR_PERCENT: u128 = 80;

impl Planner<'_> {
    /// Moves one replica to a node with a lower load.
    pub(super) fn level(&self) -> Option<Exchange> {
        // An inefficient move copies a large shard for a small gain. It comes last, because smaller
        // shards, which may be moving now, often achieve the same.
        self.level_by(true).or_else(|| (self.room == MAX_MOVES).then(|| self.level_by(false))?)
    }

    /// Zones or capacity may rule out the lightest node, so every pair is tried.
    fn level_by(&self, must_be_efficient: bool) -> Option<Exchange> {
        let mut light: Vec<(NodeId, &Host)> =
            self.loads.hosts().filter(|(_, host)| host.is_measured).collect();
        let mut heavy = light.clone();
        light.retain(|(node, _)| self.is_reachable(*node) && self.budget.knows(*node));
        light.sort_by_key(|(_, host)| host.load());
        heavy.sort_by_key(|(_, host)| Reverse(host.load()));
        let pairs = light.iter().flat_map(|to| heavy.iter().map(move |from| (*from, *to)));
        pairs
            .filter(|(from, to)| is_uneven(from.1, to.1) && self.pools.of(from.0) == self.pools.of(to.0))
            .find_map(|((from, source), (to, target))| {
                self.best_move(from, source, to, target, must_be_efficient)
            })
    }

    /// Among the shards with about the highest gain, the one that best spreads the shards of both
    /// nodes over their workers.
    fn best_move(
        &self,
        from: NodeId,
        source: &Host,
        to: NodeId,
        target: &Host,
        must_be_efficient: bool,
    ) -> Option<Exchange> {
        let gain_of = |group: &GroupId| {
            let gain = gain(source, target, self.loads.size(*group), must_be_efficient)?;
            self.can_level(*group, from, to).then_some((*group, gain))
        };
        let gains: Vec<(GroupId, u128)> =
            source.shards().difference(target.shards()).filter_map(gain_of).collect();
        let best = gains.iter().map(|(_, gain)| *gain).max()?;
        let similar = gains.into_iter().filter(|(_, gain)| gain * 100 >= best * SIMILAR_PERCENT);
        let (group, _) = similar.max_by_key(|(group, _)| {
            self.loads.spacing(target, *group) - self.loads.spacing(source, *group)
        })?;
        let why = if has_more_replicas(source, target) {
            format!(
                "{} moves from node {from}, which has {} replicas, to node {to}, which has {}.",
                name(group),
                source.shards().len(),
                target.shards().len()
            )
        } else {
            format!("{} moves from node {from} to node {to}, which has more room.", name(group))
        };
        Some(Exchange { group, from, to, why })
    }

    fn can_level(&self, group: GroupId, from: NodeId, to: NodeId) -> bool {
        let now = &self.state.membership.groups[&group].now;
        let is_learner = now.learners.iter().any(|learner| learner.node() == from);
        !self.changing.contains(&group)
            // Within one pool, a group with a learner is waiting to grow.
            && (now.learners.is_empty() || self.pools.are_several())
            && (is_learner || self.crowding(now, from, to).is_le())
            && self.can_move(group, now, from, to)
    }
}

/// Whether a shard of some size could move between these nodes.
fn is_uneven(source: &Host, target: &Host) -> bool {
    if source.is_cache() {
        source.outnumbers(target)
    } else {
        is_far_below(target.load(), source.load()) || has_more_replicas(source, target)
    }
}

/// How much the move of a shard lowers the greater of the two loads. `None` if it must not move.
fn gain(source: &Host, target: &Host, bytes: u128, must_be_efficient: bool) -> Option<u128> {
    let before = source.load();
    let left = source.load_without(bytes);
    let received = target.load_with(bytes);
    if source.is_full_cache() && target.is_full_cache() {
        // The target must evict as much as it receives, so small shards are better.
        return Some(left);
    }
    let evens_counts =
        || has_more_replicas(source, target) && source.is_typical(bytes) && target.is_typical(bytes);
    let is_allowed = if 2 * received <= before + left {
        is_far_below(received, before) || evens_counts()
    } else {
        is_far_below(received, before) && !must_be_efficient
    };
    (is_allowed && received < before).then(|| before - left.max(received))
}

fn is_far_below(load: u128, other: u128) -> bool {
    load * 100 <= other * TARGET_PERCENT
}

fn has_more_replicas(source: &Host, target: &Host) -> bool {
    source.shards().len() >= target.shards().len() + 2
}
