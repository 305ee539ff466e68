//! The keys that only one node writes, and that `checkers::single_origin` compares with one server.
//!
//! Each node uses several in turn, for up to a few dozen requests. A key gets any commands, or is a
//! *sliding* one that every request renews. Most are renewed for a day in the end, so their values
//! must outlast any outage. Requests come in pipelines, and acknowledged writes are sent again with
//! their request IDs, as by a client that has missed the reply.
//!
//! Invariant: a key has at most one pipeline in flight.

use super::Purpose;
use super::commands::Source;
use super::elements::KEY_PREFIX;
use super::transport::Ended;
use crate::checkers::excuses::Excuse;
use crate::checkers::single_origin::{Exchange, PrivateKey};
use crate::clients::call::Call;
use crate::world::{World, id_of};
use proto::ids::GroupId;
use proto::request::level::Level;
use std::collections::VecDeque;
use weak::limits::MAX_SPARE_COPY_BYTES;

/// Large values begin with these sizes. The second one grows past the limit of a spare copy.
const LARGE_BYTES: [usize; 3] =
    [MAX_SPARE_COPY_BYTES - 2_000, MAX_SPARE_COPY_BYTES - 150, MAX_SPARE_COPY_BYTES + 300];
const LAST_TTL_MS: u64 = 24 * 3_600_000;
/// One of this many newest writes is retried.
const RETRIED_WRITES: usize = 3;

/// A request for the key with this index.
pub(super) struct PrivateRequest {
    index: usize,
    call: Call,
    is_retry: bool,
}

struct Key {
    name: String,
    node: usize,
    group: GroupId,
    history: PrivateKey,
    is_sliding: bool,
    has_ids: bool,
    /// The size of its first element, until that is sent.
    large_bytes: Option<usize>,
    turns_left: u64,
    in_flight: usize,
    /// Whether its node's replica or clock has changed so that further replies cannot be checked.
    is_abandoned: bool,
    /// The session of its causal requests. A cut may hide their writes from other sessions.
    token: Option<String>,
    /// Its acknowledged writes that have used their request IDs. One that logs nothing does not.
    retriable: Vec<Call>,
}

impl Key {
    fn draw(source: &mut Source, world: &World, node: usize) -> Option<Key> {
        let core = world.machines[node].core()?;
        let number = source.next_number();
        let mut names = (0..8).map(|nth| format!("{KEY_PREFIX}private-{number}-{nth}}}"));
        let name = names.find(|name| core.replica_key(&bytes::Bytes::from(name.clone())).is_some())?;
        let random = &mut source.random;
        let is_large = world.params.memory_limit_bytes.is_none() && random.chance(1, 12);
        Some(Key {
            node,
            group: world.group_of(&name),
            history: PrivateKey::new(name.clone().into()),
            name,
            is_sliding: is_large || random.chance(1, 2),
            has_ids: random.chance(1, 2),
            large_bytes: is_large.then(|| *random.pick(&LARGE_BYTES)),
            turns_left: random.between(3, source.params.key_turns),
            in_flight: 0,
            is_abandoned: false,
            token: None,
            retriable: Vec::new(),
        })
    }

    /// The requests of one turn, each with whether it is a retry.
    fn draw_calls(&mut self, source: &mut Source, wall_ms: u64) -> Vec<(Call, bool)> {
        self.turns_left -= 1;
        let count = if source.random.chance(1, 6) { source.random.between(2, 4) } else { 1 };
        let mut calls = Vec::new();
        for left in (0..count).rev() {
            let is_last = self.turns_left + left == 0 && source.random.chance(7, 8);
            let mut commands = source.commands(&self.name, Some(wall_ms));
            let lines = match self.large_bytes.take() {
                Some(bytes) => commands.of_large_value(bytes),
                None if is_last => vec![commands.expire(LAST_TTL_MS)],
                None if self.is_sliding => commands.of_sliding(),
                None => commands.any(),
            };
            let mut call = Call::of_lines(&lines).at(Level::Eventual);
            call.id = (self.has_ids && !call.is_read()).then(|| source.new_id(&self.name));
            calls.push((call, false));
        }
        if source.random.chance(1, 3) {
            let retry = self.retriable.iter().rev().nth(source.random.index(RETRIED_WRITES));
            let at = source.random.index(calls.len() + 1);
            calls.splice(at..at, retry.map(|call| (call.clone(), true)));
        }
        // Requests that carry the same token would be concurrent.
        if let [(call, _)] = &mut calls[..]
            && source.weak_level() == Level::Causal
        {
            *call = call.clone().at(Level::Causal).after(self.token.clone());
        }
        calls
    }
}

/// The private keys of all nodes.
pub(super) struct PrivateKeys {
    keys: Vec<Key>,
    /// For each node, the indexes of the keys that it uses, in the order of their turns.
    turns: Vec<VecDeque<usize>>,
    keys_per_node: usize,
}

impl PrivateKeys {
    pub(super) fn new(nodes: usize, keys_per_node: usize) -> PrivateKeys {
        PrivateKeys { keys: Vec::new(), turns: vec![VecDeque::new(); nodes], keys_per_node }
    }

    /// Draws a pipeline for the node's next key, unless that is still waiting for replies.
    pub(super) fn draw(
        &mut self,
        source: &mut Source,
        world: &World,
        node: usize,
    ) -> Option<Vec<(Call, Purpose)>> {
        world.machines[node].core().filter(|core| core.rebuilding().next().is_none())?;
        let keys = &mut self.keys;
        let turns = &mut self.turns[node];
        turns.retain(|index| {
            !keys[*index].is_abandoned && keys[*index].turns_left + keys[*index].in_flight as u64 > 0
        });
        if turns.len() < self.keys_per_node
            && let Some(key) = Key::draw(source, world, node)
        {
            turns.push_back(keys.len());
            keys.push(key);
        }
        let index = turns.pop_front()?;
        turns.push_back(index);
        let key = Some(&mut keys[index]).filter(|key| key.in_flight == 0)?;
        let calls = key.draw_calls(source, world.machines[node].clocks.now(world.now()).wall_ms);
        key.in_flight = calls.len();
        let with_purpose = |(call, is_retry): (Call, bool)| {
            (call.clone(), Purpose::Private(Box::new(PrivateRequest { index, call, is_retry })))
        };
        Some(calls.into_iter().map(with_purpose).collect())
    }

    /// Handles the end of a request, which ran between these readings of wall clocks.
    pub(super) fn ended(
        &mut self,
        request: PrivateRequest,
        ended: Ended,
        [earliest_ms, latest_ms]: [u64; 2],
    ) {
        let PrivateRequest { index, call, is_retry } = request;
        let key = &mut self.keys[index];
        key.in_flight -= 1;
        Excuse::UnknownOutcome.applies(matches!(ended, Ended::Unknown));
        match ended {
            Ended::Rejected => {}
            // A stored reply names the node that had applied the first attempt.
            Ended::Served(served) if is_retry && served.dot.is_none() => {}
            Ended::Served(served)
                if !Excuse::SecondOrigin.applies(served.by != id_of(key.node)) && !key.is_abandoned =>
            {
                let reply = served.reply;
                let dot = served.dot;
                let latest_ms = latest_ms.max(served.as_of_ms);
                let exchange =
                    Exchange { command: call.parsed(), reply, dot, is_retry, earliest_ms, latest_ms };
                key.is_abandoned = !key.history.record(exchange);
                if call.weakest() == Level::Causal && served.token.is_some() {
                    key.token = served.token;
                }
                if call.id.is_some() && dot.is_some() && !is_retry {
                    key.retriable.push(call.at(Level::Eventual).after(None));
                }
            }
            _ if call.is_read() => {}
            _ => {
                key.history.lose_track();
                key.is_abandoned = true;
            }
        }
    }

    /// Ends the keys of a node whose time differs from its wall clock. The log then does not show
    /// the time at which a write ran, or the wall clock that of a read.
    pub(super) fn clock_is_off(&mut self, node: usize) {
        for index in self.turns[node].drain(..) {
            self.keys[index].is_abandoned = Excuse::UnknownTime.applies(true);
        }
    }

    /// Ends the keys of a replica that begins or ends, because another origin may get their writes.
    pub(super) fn replica_changes(&mut self, node: usize, group: GroupId) {
        for key in self.keys.iter_mut().filter(|key| (key.node, key.group) == (node, group)) {
            key.is_abandoned = true;
            key.history.lose_replica();
        }
    }

    pub(super) fn histories(&self) -> impl Iterator<Item = &PrivateKey> {
        self.keys.iter().map(|key| &key.history)
    }
}
