//! Clients that keep writing keys with short expiries at the weak levels, one at each node, whether
//! or not that node is cut off. Partitions often outlast these expiries.
//!
//! * A *private* key has one origin, and must behave as on one server (`checkers::single_origin`).
//! * Several origins extend and renew a *cart*.
//! * A *limiter* gets INCR and then PEXPIRE, or both in a transaction. None may stay permanent.
//! * A *session* gets any command at any level. Half of them have request IDs, and are sent again
//!   to any node, also after the ID has left its client's window.
//!
//! `commands` draws the requests, and `elements` names what they add. Only the client of a private
//! key waits for its reply. The clients begin once every shard has a quota, because the rules
//! before it promise less. Not here: the checks of the log (`checkers::lifetimes`).

mod commands;
pub(crate) mod elements;

use super::transacting::{request, transaction};
use crate::checkers::excuses::Excuse;
use crate::checkers::renewals::Renewal;
use crate::checkers::single_origin::{Exchange, PrivateKey};
use crate::runner::verdict::Failure;
use crate::world::random::Random;
use crate::world::schedule::{MILLISECOND, SECOND};
use crate::world::{Answer, Event, World, id_of, number_of};
use bytes::Bytes;
use commands::{Commands, ValueType};
use elements::{Element, KEY_PREFIX, elements_in};
use node::io::Input;
use proto::command::{Command, InSession, Request};
use proto::error::ErrorKind;
use proto::ids::{ConnectionId, GroupId, RequestId};
use proto::level::{Ladder, Level};
use proto::limits::MAX_REPLIES_PER_CLIENT;
use proto::log_entry::ClientRequestId;
use proto::outcome::Outcome;
use proto::reply::Reply;
use proto::slots::slot_of;
use proto::tentative::{Dot, Origin};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Their connections have numbers from here on.
const FIRST_CONNECTION: u64 = 1 << 42;
const DEADLINE_MS: u64 = 500;
/// The shared keys get new names this often, in nanoseconds, so that values stay small.
const GENERATION_NS: u64 = 8 * SECOND;
/// How often a limiter's PEXPIRE is tried.
const EXPIRY_TRIES: u32 = 100;

/// A kind of key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum KeyKind {
    Private,
    Cart,
    Limiter,
    Session,
}

const KEY_KINDS: [KeyKind; 4] = [KeyKind::Private, KeyKind::Cart, KeyKind::Limiter, KeyKind::Session];

/// How these clients behave.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OfflineParams {
    /// The usual time to live, as a number of one client's requests.
    ttl_requests: u64,
    /// How many neighbouring nodes usually share a key.
    sharers: usize,
    /// The kind of key that gets most requests.
    focus: KeyKind,
}

impl OfflineParams {
    /// Draws them.
    pub fn draw(random: &mut Random) -> OfflineParams {
        OfflineParams {
            ttl_requests: *random.pick(&[5, 12, 12, 30]),
            sharers: *random.pick(&[1, 2, 2, 3]),
            focus: *random.pick(&KEY_KINDS),
        }
    }
}

impl fmt::Display for OfflineParams {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let OfflineParams { ttl_requests, sharers, focus } = self;
        write!(f, "mostly {focus:?}, shared by {sharers} nodes, expiring after {ttl_requests} requests")
    }
}

/// A limiter's PEXPIRE that was not acknowledged yet.
struct OwedExpiry {
    key: String,
    /// The origin of the INCR.
    origin: Origin,
    tries: u32,
}

/// What a request's outcome is needed for.
enum Purpose {
    /// It has this index among the private keys.
    Private(usize, Command),
    Renewal(String),
    Hit(String),
    Expiry(OwedExpiry),
    Nothing,
}

/// A node whose time is this far behind its wall clock has taken that clock for wrong.
const IGNORED_LEAD_MS: u64 = 100;

struct Pending {
    node: usize,
    process: u64,
    purpose: Purpose,
    /// The lowest reading of its node's wall clock since it was sent.
    earliest_ms: u64,
}

/// The client at one node.
#[derive(Default)]
struct Client {
    /// The index of its present private key.
    private_key: Option<usize>,
    /// The session of its causal requests for that key. A cut may hide their writes from others.
    token: Option<Bytes>,
    owed: Vec<OwedExpiry>,
    /// This origin's renewals that its replica has not resolved.
    renewals: Vec<(GroupId, Renewal)>,
}

/// All these clients.
pub(crate) struct OfflineClients {
    params: OfflineParams,
    random: Random,
    think_ns: u64,
    clients: Vec<Client>,
    pending: BTreeMap<ConnectionId, Pending>,
    /// Numbers connections, private keys and request IDs.
    count: u64,
    last_element: Element,
    sent: BTreeMap<String, Vec<Element>>,
    /// The writes with request IDs, with their keys.
    retries: Vec<(String, Request)>,
    /// The highest reading of any wall clock so far.
    latest_ms: u64,
    private_keys: Vec<PrivateKey>,
    /// The limiters, and those whose INCR had no PEXPIRE at the same origin.
    limiters: BTreeSet<String>,
    excused_limiters: BTreeSet<String>,
    resolved_renewals: Vec<Renewal>,
    acknowledged: Vec<Dot>,
}

fn request_of(lines: &[String], level: Level) -> Request {
    let body = if let [line] = lines { request(line) } else { transaction(lines) };
    Request { ladder: Ladder::of(level), deadline_ms: Some(DEADLINE_MS), ..body }
}

impl OfflineClients {
    fn ttl_ms(&self) -> u64 {
        self.params.ttl_requests * self.think_ns / MILLISECOND
    }

    fn weak_level(&mut self) -> Level {
        if self.random.chance(1, 5) { Level::Causal } else { Level::Eventual }
    }

    fn any_level(&mut self) -> Level {
        if self.random.chance(1, 8) { Level::Linearizable } else { self.weak_level() }
    }

    fn commands<'a>(&'a mut self, key: &'a str, wall_ms: Option<u64>) -> Commands<'a> {
        Commands {
            ttl_ms: self.ttl_ms(),
            value_type: ValueType::ALL[usize::from(slot_of(key.as_bytes()).0) % ValueType::ALL.len()],
            random: &mut self.random,
            key,
            last_element: &mut self.last_element,
            sent: self.sent.entry(key.to_owned()).or_default(),
            wall_ms,
        }
    }

    /// Draws a key that this node shares with its neighbours, and rarely with all nodes.
    fn shared_key(&mut self, name: &str, node: usize, generation: u64) -> String {
        let nodes = self.clients.len();
        let sharers = if self.random.chance(1, 16) { nodes } else { self.params.sharers };
        format!("{KEY_PREFIX}{name}-{generation}-{}}}", (node + self.random.index(sharers)) % nodes)
    }

    fn draw_cart(&mut self, key: String) -> (Request, Purpose) {
        let lines = self.commands(&key, None).of_cart();
        let purpose = if lines.len() > 1 { Purpose::Renewal(key) } else { Purpose::Nothing };
        (request_of(&lines, self.weak_level()), purpose)
    }

    fn draw_limiter(&mut self, key: String, is_transaction: bool) -> (Request, Purpose) {
        self.limiters.insert(key.clone());
        let lines = [format!("INCR {key}"), format!("PEXPIRE {key} {} NX", self.ttl_ms())];
        match is_transaction {
            true => (request_of(&lines, self.weak_level()), Purpose::Nothing),
            false => (request_of(&lines[..1], self.weak_level()), Purpose::Hit(key)),
        }
    }

    fn draw_session(&mut self, key: String) -> Vec<Request> {
        if !self.retries.is_empty() && self.random.chance(1, 4) {
            return self.draw_retry();
        }
        let mut commands = self.commands(&key, None);
        if commands.value_type == ValueType::String && commands.random.chance(1, 32) {
            return vec![request_of(&[format!("GETDEL {key}")], Level::Linearizable)];
        }
        let lines = commands.any();
        let mut body = request_of(&lines, self.any_level());
        if !matches!(body.command, Command::Read { .. }) && self.random.chance(1, 2) {
            // Some clients take a new name for each request.
            let name = if self.random.chance(1, 4) { format!("{key}{}", self.count) } else { key.clone() };
            body.client = Some(self.new_id(name));
            self.retries.push((key, body.clone()));
        }
        vec![body]
    }

    fn new_id(&mut self, name: String) -> ClientRequestId {
        self.count += 1;
        ClientRequestId { client: name.into(), number: self.count }
    }

    /// Repeats a write, or sends so many with later IDs that it leaves its client's window.
    fn draw_retry(&mut self) -> Vec<Request> {
        let recent = if self.random.chance(2, 3) { self.retries.len().min(4) } else { self.retries.len() };
        let (key, body) = self.retries[self.retries.len() - 1 - self.random.index(recent)].clone();
        if !self.random.chance(1, 32) {
            return vec![Request { ladder: Ladder::of(self.any_level()), ..body }];
        }
        let later = request_of(&[format!("INCR later{key}")], Level::Linearizable);
        let with_id = |_| Request { client: Some(self.new_id(key.clone())), ..later.clone() };
        (0..=MAX_REPLIES_PER_CLIENT).map(with_id).collect()
    }

    /// Handles the end of a request. `answer` is `None` if its process has ended.
    fn ended(&mut self, pending: Pending, answer: Option<&Answer>, group_of: impl Fn(&str) -> GroupId) {
        let Pending { node, purpose, earliest_ms, .. } = pending;
        let dot = answer.and_then(|answer| answer.achieved.dot);
        let (done, had_no_effect) = match answer.map(|answer| &answer.outcome) {
            Some(Outcome::Done { reply, certificate }) => (Some((reply, certificate)), false),
            Some(Outcome::Failed(it)) => (None, !matches!(it.kind, ErrorKind::Unknown | ErrorKind::Closed)),
            None => (None, false),
        };
        self.acknowledged.extend(dot.filter(|_| done.is_some()));
        if matches!(purpose, Purpose::Private(..) | Purpose::Hit(_)) {
            Excuse::UnknownOutcome.applies(done.is_none() && !had_no_effect);
        }
        match (purpose, done, dot) {
            (Purpose::Private(index, command), Some((reply, certificate)), _)
                if certificate.served_by == id_of(node) && self.clients[node].private_key == Some(index) =>
            {
                let latest_ms = self.latest_ms.max(certificate.as_of.wall_ms());
                if let Some(token) = answer.and_then(|answer| answer.achieved.token.clone()) {
                    self.clients[node].token = Some(token.into());
                }
                let exchange = Exchange { command, reply: reply.clone(), dot, earliest_ms, latest_ms };
                if !self.private_keys[index].record(exchange) {
                    self.clients[node].private_key = None;
                }
            }
            (Purpose::Private(index, command), ..)
                if !had_no_effect && !matches!(command, Command::Read { .. }) =>
            {
                self.private_keys[index].lose_track();
                self.clients[node].private_key.take_if(|present| *present == index);
            }
            (Purpose::Renewal(key), Some((reply, _)), Some(dot)) if !dot.origin.is_hints() => {
                let (group, found) = (group_of(&key), elements_in(format!("{reply:?}").as_bytes()));
                let renewal = Renewal { key: key.into(), dot, found, resolved_by_ms: u64::MAX };
                self.clients[number_of(dot.origin.node)].renewals.push((group, renewal));
            }
            (Purpose::Hit(key), Some((Reply::Int(1), _)), Some(Dot { origin, .. })) => {
                self.clients[node].owed.push(OwedExpiry { key, origin, tries: 0 });
            }
            (Purpose::Hit(key), None, _) if !had_no_effect => drop(self.excused_limiters.insert(key)),
            (Purpose::Expiry(owed), None, _) => self.clients[node].owed.push(owed),
            (Purpose::Expiry(owed), Some(_), _)
                if Excuse::SecondOrigin.applies(dot.map(|dot| dot.origin) != Some(owed.origin)) =>
            {
                self.excused_limiters.insert(owed.key);
            }
            _ => {}
        }
    }
}

impl World {
    /// Starts these clients, if the world has them.
    pub(crate) fn begin_offline_clients(&mut self) {
        let Some(params) = self.params.offline else { return };
        (0..self.nodes()).for_each(|node| self.schedule.after(MILLISECOND, Event::OfflineActs { node }));
        self.offline = Some(OfflineClients {
            params,
            random: self.random.fork("offline", 0),
            think_ns: (self.params.safety_ns / 200).clamp(30 * MILLISECOND, 100 * MILLISECOND),
            clients: (0..self.nodes()).map(|_| Client::default()).collect(),
            pending: BTreeMap::new(),
            count: 0,
            last_element: 0,
            sent: BTreeMap::new(),
            retries: Vec::new(),
            latest_ms: 0,
            private_keys: Vec::new(),
            limiters: BTreeSet::new(),
            excused_limiters: BTreeSet::new(),
            resolved_renewals: Vec::new(),
            acknowledged: Vec::new(),
        });
    }

    /// The group of a key. The slots of a shard never change.
    fn group_of(&self, key: &str) -> GroupId {
        let core = self.machines.iter().find_map(|machine| machine.core());
        core.map_or(GroupId::METADATA, |core| {
            core.first().routing().shard_of(slot_of(key.as_bytes())).group()
        })
    }

    /// Lets a node's client send a request. After healing it only sends the expiries that it owes.
    pub(crate) fn offline_client_acts(&mut self, node: usize) {
        let Some(mut all) = self.offline.take() else { return };
        let running = self.machines[node].process.as_ref().map(|process| process.number);
        let is_lost = |_: &ConnectionId, it: &mut Pending| it.node == node && Some(it.process) != running;
        for (_, pending) in all.pending.extract_if(.., is_lost).collect::<Vec<_>>() {
            all.ended(pending, None, |key| self.group_of(key));
        }
        let serves = self.serving_process(node).is_some();
        for mut owed in std::mem::take(&mut all.clients[node].owed) {
            owed.tries += 1;
            if owed.tries > EXPIRY_TRIES {
                all.excused_limiters.insert(owed.key);
            } else if serves {
                let body = request_of(&[format!("PEXPIRE {} {}", owed.key, all.ttl_ms())], Level::Eventual);
                self.send_offline(&mut all, node, (body, Purpose::Expiry(owed)));
            } else {
                all.clients[node].owed.push(owed);
            }
        }
        if serves && self.plan.is_some() && self.has_all_quotas() {
            for request in self.draw_offline(&mut all, node) {
                self.send_offline(&mut all, node, request);
            }
        }
        let is_busy = !all.clients[node].owed.is_empty() || all.pending.values().any(|it| it.node == node);
        if self.plan.is_some() || is_busy {
            self.schedule.after(all.random.span(all.think_ns), Event::OfflineActs { node });
        }
        self.offline = Some(all);
    }

    fn draw_offline(&self, all: &mut OfflineClients, node: usize) -> Vec<(Request, Purpose)> {
        let generation = self.now().0 / GENERATION_NS;
        match if all.random.chance(1, 2) { all.params.focus } else { *all.random.pick(&KEY_KINDS) } {
            KeyKind::Private => self.draw_private(all, node).into_iter().collect(),
            KeyKind::Cart => {
                let key = all.shared_key("cart", node, generation);
                vec![all.draw_cart(key)]
            }
            KeyKind::Limiter => {
                let is_transaction = all.random.chance(1, 3);
                let key = all.shared_key(if is_transaction { "quota" } else { "limit" }, node, generation);
                vec![all.draw_limiter(key, is_transaction)]
            }
            KeyKind::Session => {
                let key = all.shared_key("session", node, generation);
                all.draw_session(key).into_iter().map(|body| (body, Purpose::Nothing)).collect()
            }
        }
    }

    fn draw_private(&self, all: &mut OfflineClients, node: usize) -> Option<(Request, Purpose)> {
        let is_waiting = |it: &Pending| it.node == node && matches!(it.purpose, Purpose::Private(..));
        if all.pending.values().any(is_waiting) {
            return None;
        }
        let core = self.machines[node].core().filter(|core| core.rebuilding().next().is_none())?;
        if all.clients[node].private_key.is_none() || all.random.chance(1, 100) {
            let mut names =
                (0..8).map(|nth| Bytes::from(format!("{KEY_PREFIX}private-{}-{nth}}}", all.count)));
            let key = names.find(|key| core.replica_key(key).is_some())?;
            all.clients[node].private_key = Some(all.private_keys.len());
            all.clients[node].token = None;
            all.private_keys.push(PrivateKey::new(key));
        }
        let index = all.clients[node].private_key?;
        let key = String::from_utf8_lossy(all.private_keys[index].key()).into_owned();
        let lines = all.commands(&key, Some(self.machines[node].clocks.now(self.now()).wall_ms)).any();
        let mut body = request_of(&lines, all.weak_level());
        if body.ladder.has(Level::Causal) {
            body.session = all.clients[node].token.clone().map_or(InSession::Connection, InSession::Token);
            body.wants_token = true;
        }
        let purpose = Purpose::Private(index, body.command.clone());
        Some((body, purpose))
    }

    fn send_offline(&mut self, all: &mut OfflineClients, node: usize, (body, purpose): (Request, Purpose)) {
        all.count += 1;
        let connection = ConnectionId(FIRST_CONNECTION + all.count);
        let process = self.serving_process(node).expect("the caller has checked");
        all.pending.insert(connection, Pending { node, process, purpose, earliest_ms: u64::MAX });
        self.note(node, "asked", || {
            format!("connection {}, {}, {:?}: {:?}", connection.0, body.ladder, body.client, body.command)
        });
        self.enqueue(node, Input::Request { connection, request: RequestId(1), body });
    }

    /// Takes a reply, if one of these clients waits for it.
    pub(crate) fn offline_client_receives(&mut self, node: usize, answer: &Answer) -> Result<(), Failure> {
        let connection = answer.connection;
        let Some(pending) = self.offline.as_mut().and_then(|all| all.pending.remove(&connection)) else {
            return Ok(());
        };
        let is_invalid = match &answer.outcome {
            Outcome::Done { reply, .. } => reply.is_error(),
            Outcome::Failed(failure) => matches!(failure.kind, ErrorKind::Invalid | ErrorKind::Level),
        };
        if is_invalid {
            let explanation = format!("connection {} got {:?}", connection.0, answer.outcome);
            return Err(Failure::safety("replies are valid", explanation));
        }
        let mut all = self.offline.take().expect("it had the request");
        self.note(node, "achieved", || format!("connection {}: {:?}", connection.0, answer.achieved));
        all.ended(pending, Some(answer), |key| self.group_of(key));
        self.offline = Some(all);
        self.enqueue(node, Input::ConnectionClosed { connection });
        Ok(())
    }

    /// Records a time to which the nodes' clocks may advance ahead of all wall clocks.
    pub(crate) fn offline_clients_see_time(&mut self, ms: u64) {
        self.offline.iter_mut().for_each(|all| all.latest_ms = all.latest_ms.max(ms));
    }

    /// Records a step of a node, which has read these times from its wall clock.
    pub(crate) fn offline_clients_see_step(&mut self, node: usize, readings_ms: [u64; 2]) {
        let (Some(all), Some(core)) = (&mut self.offline, self.machines[node].core()) else { return };
        all.latest_ms = readings_ms.into_iter().fold(all.latest_ms, u64::max);
        for pending in all.pending.values_mut().filter(|pending| pending.node == node) {
            pending.earliest_ms = readings_ms.into_iter().fold(pending.earliest_ms, u64::min);
        }
        // The log then does not show the time at which a write ran, or the wall clock that of a
        // read.
        let ignores_clock =
            core.cores().all(|core| core.latest_time().wall_ms + IGNORED_LEAD_MS < readings_ms[0]);
        if ignores_clock || core.cores().any(|core| core.operation_lead_ms() > 0) {
            all.clients[node].private_key = None;
        }
        let is_resolved = |(group, Renewal { dot, .. }): &mut (GroupId, Renewal)| {
            let shard = core.of(*group).shard_machine(*group);
            shard.is_some_and(|shard| shard.arbitration.mark(dot.origin) >= dot.number)
        };
        let resolved = all.clients[node].renewals.extract_if(.., is_resolved);
        all.resolved_renewals.extend(resolved.map(|(_, it)| Renewal { resolved_by_ms: all.latest_ms, ..it }));
    }

    /// Records that a node's replica of a group begins or ends. Another origin may then get the
    /// writes of a private key.
    pub(crate) fn offline_clients_see_new_replica(&mut self, node: usize, group: GroupId) {
        let Some(mut all) = self.offline.take() else { return };
        let key_of = |index: usize| String::from_utf8_lossy(all.private_keys[index].key()).into_owned();
        all.clients[node].private_key.take_if(|index| self.group_of(&key_of(*index)) == group);
        self.offline = Some(all);
    }

    /// Whether all requests have ended, and all acknowledged writes are resolved.
    pub(crate) fn are_offline_clients_done(&self) -> Result<(), Failure> {
        let Some(all) = &self.offline else { return Ok(()) };
        if !all.pending.is_empty() || all.clients.iter().any(|client| !client.owed.is_empty()) {
            let explanation = format!("connections {:?} are waiting", all.pending.keys());
            return Err(Failure::liveness("clients receive their replies", explanation));
        }
        match all.acknowledged.iter().find(|dot| !self.checkers.knows(**dot)) {
            Some(dot) => {
                Err(Failure::liveness("acknowledged tentative writes are resolved", dot.to_string()))
            }
            None => Ok(()),
        }
    }

    /// After quiescence, compares what these clients were told with the log.
    pub(crate) fn check_offline_clients(&self) -> Result<(), Failure> {
        let (Some(all), lifetimes) = (&self.offline, &self.checkers.lifetimes) else { return Ok(()) };
        let records = &self.checkers.records;
        lifetimes.check_losses(records)?;
        all.private_keys.iter().try_for_each(|key| key.check(lifetimes, records))?;
        all.resolved_renewals.iter().try_for_each(|renewal| renewal.check(lifetimes, records))?;
        all.limiters.difference(&all.excused_limiters).try_for_each(|key| lifetimes.check_limiter(key))
    }
}
