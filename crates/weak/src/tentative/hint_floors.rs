//! Lets the members without a replica of a shard follow its log, so that their hints lose only to
//! later writes.
//!
//! The leader tells them the time of its last entry. That is a commit timestamp, so even a deposed
//! leader claims no write that it lacks. A member promises that no hint of its own has heard less
//! than such a time, and this holds back the gc floor like the promise of a replica (`gc_floor`).
//! The promise is journaled, so it is also what the member has heard after a restart.
//!
//! A second promise lets a shard forget the request IDs that it keeps for hints.
//!
//! A node that takes a hint has no state of the shard, so it cannot know whether the hint's request
//! ID was used before. A client sends all attempts within the retention time. So a node without a
//! replica promises that time before its clock, or before its oldest hint. A replica takes no
//! hints, and promises its clock. The promise is not journaled, because a clock never goes back
//! that far.

use super::{Pending, Tentative, TentativeContext};
use maps::SmallMap;
use metadata::routing::Routing;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, NodeId};

use proto::peer::Message;
use shard::{ShardMachine, earliest_attempt};
use std::time::Duration;
use worker::disk::JournalEntry;
use worker::network::{Outbox, ResendTimer};

/// The members that a leader asks for a promise in one round. Each promise is a write to a disk,
/// so the members of a large cluster take turns.
const ASKED_PER_ROUND: usize = 4;
/// How often a leader repeats its time, for the members that have missed or lost it.
const REPEAT_INTERVAL: Duration = Duration::from_secs(5);

/// What a leader has told the members without a replica.
#[derive(Debug, Default)]
pub(super) struct Informant {
    told: Timestamp,
    pause: ResendTimer,
    repeat: ResendTimer,
}

/// The promises that this worker has journaled for its node's hints.
#[derive(Debug, Default)]
pub(super) struct HintFloors(SmallMap<GroupId, Timestamp>);

impl HintFloors {
    pub(super) fn promised(&self, id: GroupId) -> Timestamp {
        self.0.get(&id).copied().unwrap_or_default()
    }

    pub(super) fn record(&mut self, id: GroupId, promise: Timestamp) {
        self.0.insert(id, promise);
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (GroupId, Timestamp)> {
        self.0.iter().map(|(id, promise)| (*id, *promise))
    }
}

/// The members that may store hints for a shard.
fn members<'a>(machine: &'a ShardMachine, routing: &'a Routing) -> impl Iterator<Item = NodeId> + 'a {
    let may_store = |node: &NodeId| {
        !machine.arbitration().has_legacy_order() && machine.origins().iter().all(|it| it.node != *node)
    };
    routing.members().keys().copied().filter(may_store)
}

/// Those members, if the shard's state names others. Its gc floor must not rise until it has them.
pub(super) fn unrecorded_members(machine: &ShardMachine, routing: &Routing) -> Option<Vec<NodeId>> {
    let recorded = machine.filters().hint_origins().map(|(node, _)| node);
    recorded.ne(members(machine, routing)).then(|| members(machine, routing).collect())
}

/// Asks the current members with the oldest promises for new ones, and returns them.
pub(super) fn request_promises(id: GroupId, machine: &ShardMachine, outbox: &mut Outbox) -> Vec<NodeId> {
    let mut all: Vec<_> =
        machine.filters().hint_origins().filter(|(node, _)| outbox.is_current(*node)).collect();
    all.sort_by_key(|(_, promise)| *promise);
    let asked: Vec<NodeId> = all.into_iter().take(ASKED_PER_ROUND).map(|(node, _)| node).collect();
    for node in &asked {
        outbox.send(*node, last_entry(id, machine, true));
    }
    asked
}

fn last_entry(group: GroupId, machine: &ShardMachine, wants_promise: bool) -> Message {
    Message::Heard { group, at: machine.last(), clock: machine.last(), wants_promise }
}

impl Tentative {
    /// At the leader, tells the members without a replica about new writes. Called once per tick.
    pub(super) fn inform_hint_origins(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        let (Some((machine, _)), Some(shard)) = (ctx.groups.led(id), self.shards.get_mut(&id)) else {
            return;
        };
        let Informant { told, pause, repeat } = &mut shard.informant;
        let now = ctx.facts.now.mono;
        let repeats = !machine.arbitration().has_legacy_order() && repeat.poll(now, REPEAT_INTERVAL);
        if repeats || *told < machine.written_at() && pause.poll(now, ctx.facts.config.announce_interval) {
            *told = machine.last();
            for node in members(machine, &ctx.facts.routing) {
                ctx.outbox.send(node, last_entry(id, machine, repeats));
            }
        }
    }

    /// Handles `Message::Heard`.
    pub(super) fn hear(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        from: NodeId,
        id: GroupId,
        at: Timestamp,
        clock: Timestamp,
        wants_promise: bool,
    ) {
        let wall_ms = ctx.facts.now.wall_ms;
        let replicas = ctx.facts.routing.replicas(id);
        // Only a replica can vouch for a log that is far ahead of the clocks.
        let is_credible = replicas.contains(&from) || ctx.clock.accepts(at, wall_ms);
        if id.shard().is_none() || replicas.is_empty() || !is_credible {
            return;
        }
        ctx.heard.share(id, at);
        if ctx.clock.accepts(clock, wall_ms) {
            ctx.clock.merge_operation(clock, wall_ms);
        }
        if !wants_promise || ctx.groups.shard(id).is_some() {
            return;
        }
        let promise = self.limit_by_hints(id, at);
        if promise > self.hint_floors.promised(id) && ctx.facts.takes_entries() {
            self.hint_floors.record(id, promise);
            self.journal.push(ctx.log, &JournalEntry::Promise(id, promise));
        }
        let index = self.journal.newest();
        self.pending.push_back((index, Pending::HintFloor(id, from, self.hint_floors.promised(id))));
        if index <= self.journal.durable() {
            self.journal_durable(ctx, index);
        }
    }

    /// Lowers a promise to what this node's hints for the shard have heard.
    pub(super) fn limit_by_hints(&self, id: GroupId, promise: Timestamp) -> Timestamp {
        self.hints.oldest(id).map_or(promise, |hint| hint.heard.time.min(promise))
    }

    /// At the leader, periodically requests promises while the shard keeps request IDs for hints.
    pub(super) fn collect_hint_promises(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        let (Some((machine, _)), Some(shard)) = (ctx.groups.led(id), self.shards.get_mut(&id)) else {
            return;
        };
        let collected = &mut shard.hint_promises;
        if machine.filters().waits_for_hints()
            && collected.query.poll(ctx.facts.now.mono, ID_PROMISE_INTERVAL)
        {
            collected.promises.retain(|node, _| ctx.facts.routing.members().contains_key(node));
            for node in ctx.facts.routing.members().keys() {
                ctx.outbox.send(*node, Message::HintPromiseWanted { group: id });
            }
        }
    }

    /// Handles a leader's request.
    pub(super) fn hint_promise_wanted(&self, ctx: &mut TentativeContext<'_>, from: NodeId, id: GroupId) {
        let now = ctx.clock.peek(ctx.facts.now.wall_ms);
        let future = if ctx.facts.routing.replicas(id).contains(&ctx.outbox.me()) {
            now
        } else {
            earliest_attempt(now)
        };
        let promise = self.hints.oldest(id).map_or(future, |hint| earliest_attempt(hint.time).min(future));
        if ctx.facts.time.is_known() {
            ctx.outbox.send(from, Message::HintPromise { group: id, promise });
        }
    }

    /// Handles a member's promise.
    pub(super) fn hint_promised(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        from: NodeId,
        id: GroupId,
        promise: Timestamp,
    ) {
        let (Some((machine, leader_state)), Some(shard)) = (ctx.groups.led(id), self.shards.get_mut(&id))
        else {
            return;
        };
        let before = shard.hint_promises.lowest(&ctx.facts.routing);
        shard.hint_promises.promises.insert(from, promise);
        let lowest = shard.hint_promises.lowest(&ctx.facts.routing);
        if lowest > before && machine.filters().would_release_for_hints(lowest) {
            leader_state.propose_promises(Vec::new(), lowest, Vec::new());
            ctx.dirty.insert(id);
        }
    }
}

/// The time between two requests to all members.
const ID_PROMISE_INTERVAL: Duration = Duration::from_secs(5);

/// The members' promises for one shard, at its leader.
#[derive(Debug, Default)]
pub(super) struct HintPromises {
    promises: SmallMap<NodeId, Timestamp>,
    query: ResendTimer,
}

impl HintPromises {
    /// The promise of all members.
    pub(super) fn lowest(&self, routing: &Routing) -> Timestamp {
        let of = |node| self.promises.get(node).copied().unwrap_or_default();
        routing.members().keys().map(of).min().unwrap_or_default()
    }
}
