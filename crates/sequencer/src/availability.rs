//! The shards that a batch must not wait for.
//!
//! A shard is unavailable if this node cannot reach its leader or a majority of its voters. After
//! it has lost that majority or let a batch time out, it stays unavailable until its log has
//! advanced: nodes that return still need an election.

use crate::SequencerContext;
use instruments::Planted;
use maps::SmallMap;
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::peer::Message;
use proto::peer::sequencer::BatchMessage;
use std::time::Duration;

/// A batch is aborted if a shard has not responded for this long, and for the time that slow links
/// and disks add to two commits and to the transfer of large sub-batches. That outlasts an
/// election.
pub(crate) const SHARD_TIMEOUT: Duration = Duration::from_secs(1);
/// A shard's timeout doubles each time that it exceeds it in a row, this many times at most. So
/// batches still commit on a very slow network.
const MAX_TIMEOUT_DOUBLINGS: u32 = 3;

/// What the sequencer knows about the shards. Each table has at most one entry for each shard.
#[derive(Debug, Default)]
pub(crate) struct Availability {
    /// In ascending order.
    unreachable: Vec<GroupId>,
    /// Whether that was determined since the last tick.
    is_fresh: bool,
    /// The shards that did not respond, each with the time that its log must reach.
    excluded: SmallMap<GroupId, Timestamp>,
    doublings: SmallMap<GroupId, u32>,
}

impl Availability {
    /// Whether all shards are available.
    pub(crate) fn is_complete(&self) -> bool {
        self.unreachable.is_empty() && self.excluded.is_empty()
    }

    pub(crate) fn lacks(&self, group: GroupId) -> bool {
        self.unreachable.binary_search(&group).is_ok() || self.excluded.contains_key(&group)
    }

    /// The number of unavailable shards.
    pub(crate) fn count(&self) -> usize {
        let is_reachable = |group: &&GroupId| self.unreachable.binary_search(group).is_err();
        self.unreachable.len() + self.excluded.keys().filter(is_reachable).count()
    }

    /// Finds the unreachable shards, unless all were reachable during this tick.
    pub(crate) fn refresh(&mut self, ctx: &mut SequencerContext<'_>) {
        if ctx.config.planted.is(Planted::LostShardAwaited) {
            return;
        }
        if !std::mem::replace(&mut self.is_fresh, true) || !self.unreachable.is_empty() {
            let shards = ctx.routing.map().shards.iter().map(|placement| placement.shard.group());
            self.unreachable = shards.filter(|group| !ctx.outbox.is_available(*group, ctx.routing)).collect();
            for &group in &self.unreachable {
                if !ctx.outbox.reaches_quorum(group, ctx.routing) {
                    self.excluded.insert(group, ctx.clock.next(ctx.now.wall_ms));
                }
            }
        }
    }

    /// Leaves a shard out until its log has passed the present.
    pub(crate) fn exclude(&mut self, group: GroupId, ctx: &mut SequencerContext<'_>) {
        self.excluded.insert(group, ctx.clock.next(ctx.now.wall_ms));
    }

    /// Excludes a shard for which a batch has `waited` too long. Returns whether it did.
    pub(crate) fn time_out(
        &mut self,
        group: GroupId,
        waited: Duration,
        ctx: &mut SequencerContext<'_>,
    ) -> bool {
        let doublings = self.doublings.get(&group).copied().unwrap_or(0);
        let is_overdue = waited > SHARD_TIMEOUT * (1 << doublings);
        if is_overdue {
            self.doublings.insert(group, MAX_TIMEOUT_DOUBLINGS.min(doublings + 1));
            self.exclude(group, ctx);
        }
        is_overdue
    }

    /// A batch with these shards has committed quickly.
    pub(crate) fn responded(&mut self, took_part: impl Fn(&GroupId) -> bool) {
        self.doublings.retain(|group, _| !took_part(group));
    }

    /// A shard has sent a state of this time.
    pub(crate) fn has_reached(&mut self, shard: GroupId, as_of: Timestamp) {
        self.excluded.retain(|group, until| *group != shard || as_of < *until);
    }

    /// Probes the excluded shards that are reachable. Called once per tick.
    pub(crate) fn tick(&mut self, ctx: &mut SequencerContext<'_>) {
        self.is_fresh = false;
        if !self.unreachable.is_empty() {
            self.refresh(ctx);
        }
        for (&group, &since) in &self.excluded {
            if self.unreachable.binary_search(&group).is_err()
                && let Some((_, leader)) = ctx.routing.group_leader(group)
            {
                ctx.outbox.send(leader, Message::TimeWanted { group, at: since });
                ctx.send_to_leader(group, BatchMessage::ItemsWanted { since, keys: Vec::new() });
            }
        }
    }
}
