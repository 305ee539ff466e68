//! Clients that send cross-shard requests beside the main workload.
//!
//! Each *scenario* has its own keys, and an invariant that its requests keep if they are atomic and
//! take effect once. Every reply is checked against it, and so are backups and the final state.
//! From time to time all clients send requests of one scenario, so that they contend.
//!
//! * `counters`, `mirrors`, `moves`, `expiry`, `tally`, `pipelines`, `stamps`, `cache`: the
//!   scenarios.
//! * `requests`: builds requests with their checks. `scripts`: the interpreter.
//! * `contention`: a final phase without faults, which checks waiting times.
//!
//! Not here: plain commands wrapped in transactions (`together`).

mod cache;
mod contention;
mod counters;
mod expiry;
mod mirrors;
mod moves;
mod pipelines;
mod requests;
mod scripts;
mod stamps;
mod tally;

use crate::runner::verdict::Failure;
use crate::world::random::Random;
use crate::world::schedule::{Instant, MILLISECOND};
use crate::world::{Answer, Event, World};
use contention::Contention;
use node::io::Input;
use proto::command::Command;
use proto::ids::{ConnectionId, RequestId};
use proto::ops::Read;
use proto::outcome::Outcome;
use proto::reply::Reply;
use requests::{Checked, Draw};
use std::collections::BTreeMap;

pub(crate) use requests::{number, request, script, transaction};
pub(crate) use scripts::Scripts;

/// The clients that take part in the scenarios.
const ACTIVE: usize = 4;
/// The clients that block on the queues of `counters`.
const WORKERS: usize = 2;
/// The clients that only take part in `contention`.
const SPARE: usize = 2;
const CLIENTS: usize = ACTIVE + SPARE + WORKERS;
/// Their connections have numbers from here on.
const FIRST_CONNECTION: u64 = 1 << 40;

/// Draws the requests that a client sends together.
type Scenario = fn(&mut Draw<'_>) -> Vec<Checked>;

const SCENARIOS: [Scenario; 11] = [
    counters::draw,
    counters::draw,
    moves::draw_moves,
    tally::draw,
    mirrors::draw_values,
    mirrors::draw_links,
    moves::draw_pops,
    expiry::draw,
    expiry::draw,
    pipelines::draw,
    stamps::draw,
];

/// What the clients have sent and received, as far as the checks need it.
#[derive(Default)]
struct Ledger {
    counters: counters::Counters,
    pool: moves::Pool,
    tally: tally::Tally,
    pipelines: pipelines::Pipelines,
    stamps: stamps::Stamps,
}

/// A request in flight.
struct Pending {
    request: Checked,
    sent: Instant,
    /// How many batches were committed by then.
    batches: u64,
}

struct Client {
    node: usize,
    process: u64,
    connection: ConnectionId,
    pending: BTreeMap<RequestId, Pending>,
    session: counters::Session,
}

/// All these clients.
pub(crate) struct Transacting {
    random: Random,
    clients: [Option<Client>; CLIENTS],
    /// Numbers connections, requests and values.
    count: u64,
    /// The index of the present scenario, among all.
    scenario: usize,
    ledger: Ledger,
    contention: Option<Contention>,
    /// From when on every node knows the current leaders.
    leaders_known_at: Instant,
}

impl Transacting {
    fn new(random: Random) -> Transacting {
        let (clients, ledger) = Default::default();
        Transacting {
            random,
            clients,
            count: 0,
            scenario: 0,
            ledger,
            contention: None,
            leaders_known_at: Instant(0),
        }
    }

    /// Checks a reply. Returns its client and its request, unless no client waits for it. A reply
    /// is seen twice if its node is paused while it leaves.
    fn check(
        &mut self,
        connection: ConnectionId,
        request: RequestId,
        outcome: &Outcome,
    ) -> Result<Option<(usize, Pending)>, Failure> {
        let mut clients = self.clients.iter_mut().enumerate();
        let found = clients.find_map(|(at, client)| {
            let client = client.as_mut().filter(|client| client.connection == connection)?;
            Some((at, client.pending.remove(&request)?, client))
        });
        let Some((at, pending, client)) = found else { return Ok(None) };
        pending.request.check(&mut self.ledger, &mut client.session, outcome)?;
        Ok(Some((at, pending)))
    }

    /// The requests in flight, except for those that block.
    fn pending(&self) -> impl Iterator<Item = &Pending> {
        self.clients[..CLIENTS - WORKERS].iter().flatten().flat_map(|client| client.pending.values())
    }
}

impl World {
    /// From now on there are such clients.
    pub(crate) fn begin_transacting(&mut self) {
        self.transacting = Some(Transacting::new(self.random.fork("transacting", 0)));
        self.transacting_ask();
    }

    /// Picks the next scenario, and lets the idle clients send. After healing only workers do.
    pub(crate) fn transacting_ask(&mut self) {
        let Some(mut all) = self.transacting.take() else { return };
        all.scenario = all.random.index(SCENARIOS.len());
        for at in 0..CLIENTS {
            all.clients[at].take_if(|client| self.serving_process(client.node) != Some(client.process));
            if at >= CLIENTS - WORKERS || at < ACTIVE && self.plan.is_some() {
                // Some send at the same moment, so that their requests share a batch.
                let delay = if all.random.chance(1, 2) { 0 } else { all.random.below(4 * self.round_ns()) };
                self.schedule.after(delay, Event::TransactorSends { client: at });
            }
        }
        let pause_ns = all.random.between(10 * MILLISECOND, self.params.scenario_ns);
        self.schedule.after(pause_ns, Event::TransactingAsk);
        self.transacting = Some(all);
    }

    /// The usual time of one consensus round, in nanoseconds.
    pub(crate) fn round_ns(&self) -> u64 {
        let (network, disk) = (self.params.network, self.params.disk);
        2 * network.latency_ns + disk.sync_ns + 2 * disk.operation_ns + self.params.batch_ns
    }

    pub(crate) fn serving_process(&self, node: usize) -> Option<u64> {
        let process = self.machines[node].process.as_ref().filter(|_| !self.machines[node].is_lost)?;
        (process.core().is_some() && !process.stopping).then_some(process.number)
    }

    /// Lets a client send its next requests, if it is idle.
    pub(crate) fn transactor_sends(&mut self, at: usize) {
        let Some(mut all) = self.transacting.take() else { return };
        let connected =
            all.clients[at].take().filter(|client| self.serving_process(client.node) == Some(client.process));
        all.clients[at] = connected.or_else(|| self.connect_transactor(&mut all));
        self.send_requests(&mut all, at);
        self.transacting = Some(all);
    }

    fn connect_transactor(&self, all: &mut Transacting) -> Option<Client> {
        let (first, nodes) = (all.random.index(self.nodes()), self.nodes());
        let mut nodes = (0..nodes).map(|offset| (first + offset) % nodes);
        let (node, process) = nodes.find_map(|node| Some((node, self.serving_process(node)?)))?;
        all.count += 1;
        let connection = ConnectionId(FIRST_CONNECTION + all.count);
        Some(Client { node, process, connection, pending: BTreeMap::new(), session: Default::default() })
    }

    fn send_requests(&mut self, all: &mut Transacting, at: usize) {
        let Some(client) = all.clients[at].as_mut().filter(|client| client.pending.is_empty()) else {
            return;
        };
        let (node, connection, now) = (client.node, client.connection, self.now());
        let has_cache = self.params.has_cache && self.params.memory_limit_bytes.is_some();
        let scenario: Scenario = match &all.contention {
            _ if at >= CLIENTS - WORKERS => counters::block,
            Some(contention) => contention.scenario(),
            _ if self.plan.is_none() => return,
            _ if has_cache && all.random.chance(1, 2) => {
                if all.random.chance(1, 8) {
                    self.enqueue(node, Input::Change { change: cache::settings(&mut all.random) });
                }
                cache::draw
            }
            None if self.params.prefers_counters && all.random.chance(7, 8) => counters::draw,
            None => SCENARIOS[all.scenario],
        };
        all.count += 1;
        let requests = scenario(&mut Draw {
            random: &mut all.random,
            ledger: &mut all.ledger,
            session: &mut client.session,
            client: at,
            unique: all.count,
            wall_ms: self.machines[node].clocks.now(now).wall_ms,
            round_ms: self.round_ns() / MILLISECOND,
            has_weak_writes: self.params.workload.weak.is_on(),
        });
        for checked in requests {
            all.count += 1;
            let (request, body) = (RequestId(all.count), checked.body.clone());
            self.note(node, "asked", || format!("connection {}, request {request}: {checked}", connection.0));
            self.enqueue(node, Input::Request { connection, request, body });
            let batches = self.checkers.batches();
            client.pending.insert(request, Pending { request: checked, sent: now, batches });
        }
    }

    /// Checks a reply, if it is for one of these clients. The client may then send again.
    pub(crate) fn transactor_receives(&mut self, node: usize, answer: &Answer) -> Result<(), Failure> {
        let Answer { connection, request, outcome, .. } = answer;
        if connection.0 < FIRST_CONNECTION {
            return Ok(());
        }
        self.note(node, "answers", || format!("connection {}, request {request}: {outcome:?}", connection.0));
        let (now, round_ns, batches) = (self.now(), self.round_ns(), self.checkers.batches());
        let Some(all) = &mut self.transacting else { return Ok(()) };
        let Some((at, pending)) = all.check(*connection, *request, outcome)? else { return Ok(()) };
        let pause_ns = match &all.contention {
            _ if at >= CLIENTS - WORKERS => None,
            Some(contention) => {
                contention.check(&pending, Some(outcome), now, batches, all.leaders_known_at)?;
                contention.pause_ns(at, batches, &mut all.random)
            }
            None => all.random.chance(3, 5).then(|| all.random.below(round_ns)),
        };
        if let Some(pause_ns) = pause_ns {
            self.schedule.after(pause_ns, Event::TransactorSends { client: at });
        }
        Ok(())
    }

    /// Whether all requests have their replies, and the shards hold what the replies implied.
    pub(crate) fn is_transacted(&self) -> Result<(), Failure> {
        let Some(all) = &self.transacting else { return Ok(()) };
        if let Some(pending) = all.pending().next() {
            return Err(Failure::liveness("clients receive their replies", pending.request.to_string()));
        }
        let cores =
            || self.machines.iter().filter(|machine| !machine.is_lost).filter_map(|machine| machine.core());
        let read = |read: &Read| cores().find_map(|core| core.look(read));
        let state = State(&read);
        let Ledger { counters, pool, tally, .. } = &all.ledger;
        state
            .check_invariants()
            .and_then(|()| counters.check_end(&state))
            .and_then(|()| pool.check_end(&state))
            .and_then(|()| tally.check_end(&state))
            .map_err(|why| Failure::liveness("the shards hold what the replies implied", why))
    }
}

/// A state of all shards, which serves reads of one key.
pub(crate) struct State<'a>(pub(crate) &'a dyn Fn(&Read) -> Option<Reply>);

impl State<'_> {
    fn read(&self, line: &str) -> Reply {
        let Command::Read { read, .. } = request(line).command else { panic!("{line} is not a read") };
        (self.0)(&read).unwrap_or_else(|| Reply::error("no replica"))
    }

    fn read_all(&self, lines: &[String]) -> Vec<Reply> {
        lines.iter().map(|line| self.read(line)).collect()
    }

    /// Checks the invariants that hold at every point in time.
    pub(crate) fn check_invariants(&self) -> Result<(), String> {
        counters::check_state(self)?;
        mirrors::check_state(self)?;
        moves::check_state(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::outcome::Certificate;

    /// The checker sees a reply twice if its node is paused while the reply leaves. By the second
    /// time, the client has sent its next request.
    #[test]
    fn a_repeated_reply_is_not_matched_to_the_next_request() {
        let connection = ConnectionId(FIRST_CONNECTION);
        let mut all = Transacting::new(Random::new(0));
        let mut pending = BTreeMap::new();
        for number in [1, 2] {
            let request = counters::raise(&mut all.ledger, request("GET k"), None);
            pending.insert(RequestId(number), Pending { request, sent: Instant(0), batches: 0 });
        }
        all.clients[0] =
            Some(Client { node: 0, process: 1, connection, pending, session: Default::default() });
        let reply = Reply::Array(vec![Reply::Int(1); 3]);
        let outcome = Outcome::Done { reply, certificate: Certificate::default() };
        let mut accepts = |request| all.check(connection, RequestId(request), &outcome).is_ok();
        assert!(accepts(1));
        assert!(accepts(1), "the repeated reply is ignored");
        assert!(!accepts(2), "the reply to the second request is still checked");
    }
}
