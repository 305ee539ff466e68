//! Lets the members without a replica of a shard follow its log, so that their hints lose only to
//! later writes.
//!
//! The leader tells them the time of its last entry. That is a commit timestamp, so even a deposed
//! leader claims no write that it lacks. A member promises that no hint of its own has heard less
//! than such a time, and this holds back the gc floor like the promise of a replica (`gc_floor`).
//! The promise is journaled, so it is also what the member has heard after a restart.

use super::{Pending, Tentative, TentativeContext};
use maps::SmallMap;
use metadata::routing::Routing;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, NodeId};
use proto::peer::Message;
use proto::tentative::Operation;
use shard::ShardMachine;
use std::time::Duration;
use worker::outbox::Outbox;
use worker::resend_timer::ResendTimer;
use worker::shared_log::journal_entry::JournalEntry;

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
        machine.arbitration.mixes_levels() && machine.origins.iter().all(|it| it.node != *node)
    };
    routing.members().keys().copied().filter(may_store)
}

/// Those members, if the shard's state names others. Its gc floor must not rise until it has them.
pub(super) fn unrecorded_members(machine: &ShardMachine, routing: &Routing) -> Option<Vec<NodeId>> {
    let recorded = machine.filters.hint_origins().map(|(node, _)| node);
    recorded.ne(members(machine, routing)).then(|| members(machine, routing).collect())
}

/// Asks the reachable members with the oldest promises for new ones, and returns them.
pub(super) fn request_promises(id: GroupId, machine: &ShardMachine, outbox: &mut Outbox) -> Vec<NodeId> {
    let mut all: Vec<_> =
        machine.filters.hint_origins().filter(|(node, _)| outbox.may_hand_to(*node)).collect();
    all.sort_by_key(|(_, promise)| *promise);
    let asked: Vec<NodeId> = all.into_iter().take(ASKED_PER_ROUND).map(|(node, _)| node).collect();
    asked.iter().for_each(|node| outbox.send(*node, last_entry(id, machine, true)));
    asked
}

fn last_entry(group: GroupId, machine: &ShardMachine, wants_promise: bool) -> Message {
    Message::Heard { group, at: machine.state.last(), clock: machine.state.last(), wants_promise }
}

impl Tentative {
    /// At the leader, tells the members without a replica about new writes. Called once per tick.
    pub(super) fn inform_hint_origins(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        let (Some((machine, _)), Some(shard)) = (ctx.groups.led(id), self.shards.get_mut(&id)) else {
            return;
        };
        let (Informant { told, pause, repeat }, now) = (&mut shard.informant, ctx.now.mono);
        let repeats = machine.arbitration.mixes_levels() && repeat.poll(now, REPEAT_INTERVAL);
        if repeats || *told < machine.written_at && pause.poll(now, ctx.config.announce_interval) {
            *told = machine.state.last();
            for node in members(machine, ctx.routing) {
                ctx.outbox.send(node, last_entry(id, machine, repeats));
            }
        }
    }

    /// Handles `Message::Heard`.
    pub fn hear(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        from: NodeId,
        id: GroupId,
        (at, clock): (Timestamp, Timestamp),
        wants_promise: bool,
    ) {
        let (wall_ms, replicas) = (ctx.now.wall_ms, ctx.routing.replicas(id));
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
        if promise > self.hint_floors.promised(id) && ctx.takes_entries {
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
        let heard = |hint: &Operation| hint.heard().unwrap_or_default().time;
        self.hints.oldest(id).map_or(promise, |hint| heard(hint).min(promise))
    }
}
