//! The keys that several nodes write.
//!
//! * Several origins extend and renew a *cart* (`checkers::renewals`).
//! * A *limiter* gets INCR and then PEXPIRE, or both in a transaction. None may stay permanent.
//! * A *session* gets any command at any level. Half of them have request IDs, and are sent again
//!   to any node, also after the ID has left its client's window. A careless client gives one ID
//!   to several of them.

use super::commands::{Source, ValueType};
use super::elements::{KEY_PREFIX, elements_in};
use super::transport::{Ended, Served};
use crate::checkers::excuses::Excuse;
use crate::checkers::renewals::Renewal;
use crate::clients::call::Call;
use crate::world::cores::Node;
use crate::world::{World, number_of};
use proto::ids::GroupId;
use proto::log::entry::ClientRequestId;
use proto::log::tentative::{Dot, Origin};
use proto::request::level::Level;
use proto::values::reply::Reply;
use shard::limits::MAX_REPLIES_PER_CLIENT;
use std::collections::BTreeSet;

/// The keys get new names after this many turns of a client, so that values stay small.
const GENERATION_TURNS: u64 = 250;
/// How often a limiter's PEXPIRE is tried.
const EXPIRY_TRIES: u32 = 100;
/// The name of the client that reuses request IDs, and how many numbers it takes for one.
const CARELESS: &str = "careless";
const NUMBERS_PER_REUSED_ID: u64 = 16;

/// A kind of shared key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SharedKind {
    Cart,
    Limiter,
    Session,
}

impl SharedKind {
    pub(super) const ALL: [SharedKind; 3] = [SharedKind::Cart, SharedKind::Limiter, SharedKind::Session];
}

/// A limiter's PEXPIRE that was not acknowledged yet.
pub(super) struct OwedExpiry {
    key: String,
    /// The node of its client.
    node: usize,
    /// The origin of the INCR.
    origin: Origin,
    tries: u32,
}

/// What the outcome of a request is needed for.
pub(super) enum SharedRequest {
    Renewal(String),
    Hit(String),
    Expiry(OwedExpiry),
    /// Another write may have its request ID.
    Careless,
    Other,
}

/// What the clients know of these keys.
#[derive(Default)]
pub(super) struct SharedKeys {
    /// The writes with request IDs, with their keys.
    retries: Vec<(String, Call)>,
    owed: Vec<OwedExpiry>,
    /// The limiters, and those whose INCR had no PEXPIRE at the same origin.
    limiters: BTreeSet<String>,
    excused_limiters: BTreeSet<String>,
    /// The renewals whose origins have not learned their verdicts, and the others.
    open_renewals: Vec<(GroupId, Renewal)>,
    resolved_renewals: Vec<Renewal>,
}

impl SharedKeys {
    /// Draws requests for a key that this node shares with its neighbours, or rarely with all.
    pub(super) fn draw(
        &mut self,
        source: &mut Source,
        world: &World,
        node: usize,
    ) -> Vec<(Call, SharedRequest)> {
        let params = source.params;
        let random = &mut source.random;
        let nodes = world.nodes();
        let Some(focus) = params.focus else { return Vec::new() };
        let sharers = if random.chance(1, 16) { nodes } else { params.sharers };
        let generation = world.now().0 / (GENERATION_TURNS * params.turn_ns);
        let number = (node + random.index(sharers)) % nodes;
        let named = |name: &str| format!("{KEY_PREFIX}{name}-{generation}-{number}}}");
        match if random.chance(1, 2) { focus } else { *random.pick(&SharedKind::ALL) } {
            SharedKind::Cart => {
                let key = named("cart");
                let lines = source.commands(&key, None).of_cart();
                let purpose =
                    if lines.len() > 1 { SharedRequest::Renewal(key) } else { SharedRequest::Other };
                vec![(Call::of_lines(&lines).at(source.weak_level()), purpose)]
            }
            SharedKind::Limiter => {
                let is_transaction = random.chance(1, 3);
                let key = named(if is_transaction { "quota" } else { "limit" });
                self.limiters.insert(key.clone());
                let mut lines = vec![format!("INCR {key}")];
                lines.extend(is_transaction.then(|| format!("PEXPIRE {key} {} NX", params.ttl_ms())));
                let purpose = if is_transaction { SharedRequest::Other } else { SharedRequest::Hit(key) };
                vec![(Call::of_lines(&lines).at(source.weak_level()), purpose)]
            }
            SharedKind::Session => {
                let calls = self.draw_session(source, named("session"));
                let with_purpose = |call: Call| {
                    let is_careless = call.id.as_ref().is_some_and(|id| *id.client == *CARELESS.as_bytes());
                    (call, if is_careless { SharedRequest::Careless } else { SharedRequest::Other })
                };
                calls.into_iter().map(with_purpose).collect()
            }
        }
    }

    fn draw_session(&mut self, source: &mut Source, key: String) -> Vec<Call> {
        if !self.retries.is_empty() && source.random.chance(1, 4) {
            return self.draw_retry(source);
        }
        let mut commands = source.commands(&key, None);
        if commands.value_type == ValueType::String && commands.random.chance(1, 32) {
            return vec![Call::new(format!("GETDEL {key}"))];
        }
        let mut call = Call::of_lines(&commands.any()).at(source.any_level());
        if !call.is_read() && source.random.chance(1, 2) {
            // Some clients take a new name for each request.
            let name = if source.random.chance(1, 4) {
                format!("{key}{}", source.next_number())
            } else {
                key.clone()
            };
            call.id = Some(if source.random.chance(1, 4) {
                ClientRequestId::new(CARELESS, 1 + source.next_number() / NUMBERS_PER_REUSED_ID)
            } else {
                source.new_id(&name)
            });
            self.retries.push((key, call.clone()));
        }
        vec![call]
    }

    /// Repeats a write, or sends so many with later IDs that it leaves its client's window.
    fn draw_retry(&self, source: &mut Source) -> Vec<Call> {
        let recent = if source.random.chance(2, 3) { self.retries.len().min(4) } else { self.retries.len() };
        let (key, call) = self.retries[self.retries.len() - 1 - source.random.index(recent)].clone();
        if !source.random.chance(1, 32) {
            return vec![call.at(source.any_level())];
        }
        let later = Call::new(format!("INCR later{key}"));
        (0..=MAX_REPLIES_PER_CLIENT).map(|_| later.clone().with_id(source.new_id(&key))).collect()
    }

    /// Counts a try of each expiry that a node's client owes. Returns them if the node serves.
    pub(super) fn try_expiries(
        &mut self,
        node: usize,
        serves: bool,
        ttl_ms: u64,
    ) -> Vec<(Call, SharedRequest)> {
        let mut calls = Vec::new();
        for mut owed in self.owed.extract_if(.., |owed| owed.node == node).collect::<Vec<_>>() {
            owed.tries += 1;
            if Excuse::UnknownOutcome.applies(owed.tries > EXPIRY_TRIES) {
                self.excused_limiters.insert(owed.key);
            } else if serves {
                let call = Call::new(format!("PEXPIRE {} {ttl_ms}", owed.key)).at(Level::Eventual);
                calls.push((call, SharedRequest::Expiry(owed)));
            } else {
                self.owed.push(owed);
            }
        }
        calls
    }

    pub(super) fn owes_expiry(&self, node: usize) -> bool {
        self.owed.iter().any(|owed| owed.node == node)
    }

    /// Handles the end of a request of this node's client.
    pub(super) fn ended(&mut self, request: SharedRequest, ended: Ended, world: &World, node: usize) {
        match (request, ended) {
            (SharedRequest::Renewal(key), Ended::Served(Served { reply, dot: Some(dot), .. }))
                if !dot.origin.is_hints() =>
            {
                let group = world.group_of(&key);
                let found = elements_in(format!("{reply:?}").as_bytes());
                let renewal =
                    Renewal { key: key.into(), dot, found, resolved_by_ms: u64::MAX, lost_replica: false };
                self.open_renewals.push((group, renewal));
            }
            (
                SharedRequest::Hit(key),
                Ended::Served(Served { reply: Reply::Int(1), dot: Some(Dot { origin, .. }), .. }),
            ) => {
                self.owed.push(OwedExpiry { key, node, origin, tries: 0 });
            }
            (SharedRequest::Hit(key), ended)
                if Excuse::UnknownOutcome.applies(matches!(ended, Ended::Unknown)) =>
            {
                self.excused_limiters.insert(key);
            }
            (SharedRequest::Expiry(owed), Ended::Rejected | Ended::Unknown) => self.owed.push(owed),
            (SharedRequest::Expiry(owed), Ended::Served(Served { dot, .. }))
                if Excuse::SecondOrigin.applies(dot.map(|dot| dot.origin) != Some(owed.origin)) =>
            {
                self.excused_limiters.insert(owed.key);
            }
            _ => {}
        }
    }

    /// Notes the renewals whose verdicts a node has learned, when no clock is past `latest_ms`.
    pub(super) fn see_step(&mut self, node: usize, core: &Node, latest_ms: u64) {
        let is_resolved = |(group, Renewal { dot, lost_replica, .. }): &mut (GroupId, Renewal)| {
            number_of(dot.origin.node) == node
                && match core.of(*group).shard_machine(*group) {
                    Some(shard) => shard.resolved().of(dot.origin) >= dot.number,
                    None => *lost_replica && core.unresolved_writes() == 0,
                }
        };
        let resolved = self.open_renewals.extract_if(.., is_resolved);
        self.resolved_renewals.extend(resolved.map(|(_, it)| Renewal { resolved_by_ms: latest_ms, ..it }));
    }

    /// Records that a node's replica of a group begins or ends.
    pub(super) fn replica_changes(&mut self, node: usize, group: GroupId) {
        for (of, renewal) in &mut self.open_renewals {
            renewal.lost_replica |= (number_of(renewal.dot.origin.node), *of) == (node, group);
        }
    }

    pub(super) fn renewals(&self) -> impl Iterator<Item = &Renewal> {
        self.resolved_renewals.iter().chain(self.open_renewals.iter().map(|(_, renewal)| renewal))
    }

    /// The limiters that must not be permanent.
    pub(super) fn limiters(&self) -> impl Iterator<Item = &String> {
        self.limiters.difference(&self.excused_limiters)
    }
}
