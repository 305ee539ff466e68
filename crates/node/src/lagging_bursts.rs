//! Brings the replicas that a burst of sequential reads needs up to its session's time.
//!
//! A write moves its session past all other shards. Each later read would then wait at its replica
//! with a full record. Instead the frontend leaves the whole burst in its input buffer, until the
//! entries that it has asked for here are applied.
//!
//! This affects only speed: each read of the burst still checks its replica's safe time.

use crate::direct_reads::ReadContext;
use group::Group;
use maps::{GroupMap, GroupSet};
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, GroupId};
use proto::request::level::Level;
use std::time::Duration;
use storage::state::KeyPlace;

/// The writes behind a burst wait with it, so it does not wait for nodes that are farther away.
const MAX_ROUND_TRIP: Duration = Duration::from_millis(2);

/// The replicas of this worker that have not reached a session's time.
#[derive(Debug)]
pub struct Lag {
    time: Timestamp,
    groups: GroupSet,
}

impl Lag {
    /// Asks the leaders for the entries that these reads lack. Returns `None` if there are none, or
    /// if they are not expected soon.
    pub(crate) fn ask(
        ctx: &mut ReadContext<'_>,
        connection: ConnectionId,
        places: &[KeyPlace],
    ) -> Option<Lag> {
        let time = ctx.coordinator.session_time(connection);
        let is_behind = |id: &_| is_behind(ctx.groups, *id, time);
        let mut groups = GroupSet::default();
        groups.extend(
            places.iter().map(|place| ctx.facts.routing.shard_of(place.slot).group()).filter(is_behind),
        );
        let outbox = &ctx.outputs.outbox;
        let is_prompt = |node| {
            outbox.standings().of(node).is_current() && outbox.round_trips().minimum(node) <= MAX_ROUND_TRIP
        };
        let is_expected_soon = |id| {
            let leader = ctx.groups.get(&id).map(|group| group.view().leader);
            let mut replicas = ctx.facts.routing.replicas(id).iter();
            leader.is_some_and(|leader| leader.0 != 0 && is_prompt(leader.node()))
                && replicas.all(|node| outbox.round_trips().minimum(*node) <= MAX_ROUND_TRIP)
                && ctx.coordinator.direct_start(connection, id, Level::Sequential, true, false).is_some()
        };
        if groups.is_empty()
            || ctx.coordinator.uses_cut(connection, Level::Sequential)
            || !ctx.facts.knows_time()
            || !is_prompt(ctx.facts.me)
            || !groups.clone().all(is_expected_soon)
        {
            return None;
        }
        for id in groups.clone() {
            let group = ctx.groups.get_mut(&id).expect("it is behind");
            if group.ask_for_time_of_burst(time, ctx.facts.now, ctx.clock, &mut ctx.outputs.outbox) {
                ctx.dirty.insert(id);
            }
        }
        Some(Lag { time, groups })
    }

    /// Whether all those replicas have caught up, or are gone.
    pub(crate) fn has_ended(&mut self, groups: &GroupMap<Group>) -> bool {
        while let Some(id) = self.groups.clone().next() {
            if is_behind(groups, id, self.time) {
                return false;
            }
            self.groups.next();
        }
        true
    }
}

fn is_behind(groups: &GroupMap<Group>, id: GroupId, time: Timestamp) -> bool {
    groups.get(&id).and_then(Group::shard).is_some_and(|shard| shard.last() < time)
}
