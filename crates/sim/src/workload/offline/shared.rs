//! The keys that several nodes write.
//!
//! * Several origins extend and renew a *cart* (`checkers::renewals`).
//! * A *limiter* gets INCR and then PEXPIRE, or both in a transaction. None may stay permanent.
//! * A *session* gets any command at any level. Half of them have request IDs, and are sent again
//!   to any node, also after the ID has left its client's window. A careless client gives one ID
//!   to several of them.

use super::client::{Ended, OfflineClient, Served};
use super::commands::{Source, ValueType};
use super::elements::{KEY_PREFIX, elements_in};
use crate::checkers::excuses::Excuse;
use crate::checkers::renewals::Renewal;
use crate::clients::call::Call;
use crate::world::cores::Node;
use crate::world::number_of;
use proto::ids::GroupId;
use proto::log::tentative::Origin;
use proto::request::level::Level;
use proto::values::reply::Reply;
use std::cell::RefMut;
use std::collections::BTreeSet;

/// The keys get new names after this many turns of a client, so that values stay small.
const GENERATION_TURNS: u64 = 250;
/// How often a limiter's PEXPIRE is tried.
const EXPIRY_TRIES: u32 = 100;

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

/// Uses a key that the client's node shares with its neighbours, or rarely with all.
pub(super) async fn use_key(client: OfflineClient) {
    let params = client.all.params;
    let Some(focus) = params.focus else { return };
    let nodes = client.raw.with_world(|world| world.nodes()).await;
    let sharers = if client.source().random.chance(1, 16) { nodes } else { params.sharers };
    let generation = client.raw.now().0 / (GENERATION_TURNS * params.turn_ns);
    let number = (client.node + client.source().random.index(sharers)) % nodes;
    let named = |name: &str| format!("{KEY_PREFIX}{name}-{generation}-{number}}}");
    let is_focused = client.source().random.chance(1, 2);
    let kind = if is_focused { focus } else { *client.source().random.pick(&SharedKind::ALL) };
    match kind {
        SharedKind::Cart => use_cart(&client, named("cart")).await,
        SharedKind::Limiter if client.source().random.chance(1, 3) => {
            use_quota(&client, named("quota")).await
        }
        SharedKind::Limiter => use_limiter(&client, named("limit")).await,
        SharedKind::Session => use_session(&client, named("session")).await,
    }
}

fn keys(client: &OfflineClient) -> RefMut<'_, SharedKeys> {
    client.all.shared.borrow_mut()
}

/// Sends these lines at a weak level, at the end of the present turn.
async fn write(client: &OfflineClient, lines: &[String]) -> Ended {
    let level = client.source().weak_level();
    client.await_turn().await;
    client.call(Call::of_lines(lines).at(level)).await
}

async fn use_cart(client: &OfflineClient, key: String) {
    let lines = client.source().commands(&key, None).of_cart();
    let Ended::Served(Served { reply, dot: Some(dot), .. }) = write(client, &lines).await else { return };
    let is_renewal = lines.len() > 1;
    if is_renewal && !dot.origin.is_hints() {
        let name = key.clone();
        let group = client.raw.with_world(move |world| world.group_of(&name)).await;
        let found = elements_in(format!("{reply:?}").as_bytes());
        let renewal = Renewal { key: key.into(), dot, found, resolved_by_ms: u64::MAX, lost_replica: false };
        keys(client).open_renewals.push((group, renewal));
    }
}

/// Uses a limiter that gets its expiry in the same transaction.
async fn use_quota(client: &OfflineClient, key: String) {
    keys(client).limiters.insert(key.clone());
    let ttl_ms = client.all.params.ttl_ms();
    write(client, &[format!("INCR {key}"), format!("PEXPIRE {key} {ttl_ms} NX")]).await;
}

/// Uses a limiter that gets its expiry from the client whose INCR has created it.
async fn use_limiter(client: &OfflineClient, key: String) {
    keys(client).limiters.insert(key.clone());
    let is_excused = match write(client, &[format!("INCR {key}")]).await {
        Ended::Served(Served { reply: Reply::Int(1), dot: Some(dot), .. }) => {
            !expire(client, &key, dot.origin).await
        }
        ended => Excuse::UnknownOutcome.applies(matches!(ended, Ended::Unknown)),
    };
    if is_excused {
        keys(client).excused_limiters.insert(key);
    }
}

/// Tries a limiter's PEXPIRE once in each turn. Returns whether this origin has acknowledged it.
async fn expire(client: &OfflineClient, key: &str, origin: Origin) -> bool {
    let call = Call::new(format!("PEXPIRE {key} {}", client.all.params.ttl_ms())).at(Level::Eventual);
    let mut tries = 0;
    loop {
        client.await_turn().await;
        tries += 1;
        if Excuse::UnknownOutcome.applies(tries > EXPIRY_TRIES) {
            return false;
        }
        if let Ended::Served(Served { dot, .. }) = client.call(call.clone()).await {
            return !Excuse::SecondOrigin.applies(dot.map(|dot| dot.origin) != Some(origin));
        }
    }
}

/// Sends a session's calls concurrently. The checkers of the log verify their effects.
async fn use_session(client: &OfflineClient, key: String) {
    let calls = keys(client).draw_session(&mut client.source(), key);
    for call in calls {
        let send = async move |client: OfflineClient| {
            client.await_turn().await;
            client.call(call).await;
        };
        client.spawn(send).await;
    }
}

/// What the clients know of these keys.
#[derive(Default)]
pub(super) struct SharedKeys {
    /// The writes with request IDs, with their keys.
    retries: Vec<(String, Call)>,
    /// The limiters, and those whose INCR had no PEXPIRE at the same origin.
    limiters: BTreeSet<String>,
    excused_limiters: BTreeSet<String>,
    /// The renewals whose origins have not learned their verdicts, and the others.
    open_renewals: Vec<(GroupId, Renewal)>,
    resolved_renewals: Vec<Renewal>,
}

impl SharedKeys {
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
            call.id =
                Some(if source.random.chance(1, 4) { source.careless_id() } else { source.new_id(&name) });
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
        (0..=source.window()).map(|_| later.clone().with_id(source.new_id(&key))).collect()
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
