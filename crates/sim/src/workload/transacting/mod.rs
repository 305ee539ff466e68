//! Clients that send cross-shard requests beside the main workload.
//!
//! Each *scenario* has its own keys, and an invariant that its requests keep if they are atomic and
//! take effect once. Every reply is checked against it, and so are backups and the final state.
//! From time to time all clients send requests of one scenario, so that they contend.
//!
//! * `counters`, `mirrors`, `moves`, `expiry`, `tally`, `pipelines`, `stamps`, `cache`: the
//!   scenarios.
//! * `requests`: builds requests with their checks.
//! * `contention`: a final phase without faults, which checks waiting times.
//!
//! Not here: plain commands wrapped in transactions (`atomic`).

mod cache;
mod contention;
mod counters;
mod expiry;
mod mirrors;
mod moves;
mod pipelines;
mod requests;
mod stamps;
mod tally;

use crate::clients::call::Call;
use crate::clients::sockets::{Owner, SocketId, standalone_port};
use crate::runner::verdict::Failure;
use crate::world::random::Random;
use crate::world::schedule::{Instant, MILLISECOND};
use crate::world::{Event, World};
use contention::Contention;
use proto::ops::Read;
use proto::request::command::Command;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use requests::{Checked, Draw};
use resp::Port;
use std::collections::VecDeque;
use worker::io::Input;

pub(crate) use requests::number;

/// The clients that take part in the scenarios.
const ACTIVE: usize = 4;
/// The clients that block on the queues of `counters`.
const WORKERS: usize = 2;
/// The clients that only take part in `contention`.
const SPARE: usize = 2;
const CLIENTS: usize = ACTIVE + SPARE + WORKERS;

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
    socket: SocketId,
    is_standalone: bool,
    pending: VecDeque<Pending>,
    session: counters::Session,
}

/// All these clients.
pub(crate) struct Transacting {
    random: Random,
    clients: [Option<Client>; CLIENTS],
    /// Numbers values.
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

    /// The requests in flight, except for those that block.
    fn pending(&self) -> impl Iterator<Item = &Pending> {
        self.clients[..CLIENTS - WORKERS].iter().flatten().flat_map(|client| &client.pending)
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
        let network = self.params.network;
        let disk = self.params.disk;
        2 * network.latency_ns + disk.sync_ns + 2 * disk.operation_ns + self.params.batch_ns
    }

    /// Lets a client send its next requests, if it is idle.
    pub(crate) fn transactor_sends(&mut self, at: usize) {
        let Some(mut all) = self.transacting.take() else { return };
        // The first client sends the pipelines, whose order depends on its port.
        let changes_port = at == 0 && self.plan.is_some() && all.random.chance(1, 16);
        let leaves = |client: &mut Client| {
            self.serving_process(client.node).is_none() || changes_port && client.pending.is_empty()
        };
        if let Some(client) = all.clients[at].take_if(leaves) {
            self.close(client.socket);
        }
        if all.clients[at].is_none() {
            all.clients[at] = self.connect_transactor(at, &mut all.random);
        }
        self.send_requests(&mut all, at);
        self.transacting = Some(all);
    }

    fn connect_transactor(&mut self, at: usize, random: &mut Random) -> Option<Client> {
        let first = random.index(self.nodes());
        let nodes = self.nodes();
        let is_standalone = random.chance(1, 2);
        let port = if is_standalone { standalone_port() } else { Port::default() };
        let mut nodes = (0..nodes).map(|offset| (first + offset) % nodes);
        let (node, socket) =
            nodes.find_map(|node| Some((node, self.connect_to(node, port, Owner::Transactor(at))?)))?;
        Some(Client { node, socket, is_standalone, pending: VecDeque::new(), session: Default::default() })
    }

    /// Ends a client's connection. The outcomes of its requests in flight stay unknown.
    pub(crate) fn disconnect_transactor(&mut self, at: usize) {
        if let Some(client) = self.transacting.as_mut().and_then(|all| all.clients[at].take()) {
            self.close(client.socket);
        }
    }

    fn send_requests(&mut self, all: &mut Transacting, at: usize) {
        let Some(client) = all.clients[at].as_mut().filter(|client| client.pending.is_empty()) else {
            return;
        };
        let node = client.node;
        let now = self.now();
        let has_cache = self.params.has_cache && self.params.memory_limit_bytes.is_some();
        let scenario: Scenario = match &all.contention {
            _ if at >= CLIENTS - WORKERS => counters::block,
            Some(contention) => contention.scenario(),
            _ if self.plan.is_none() => return,
            _ if client.session.has_sent_watch => counters::draw,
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
            is_standalone: client.is_standalone,
        });
        for checked in requests {
            self.send_call(client.socket, &checked.call);
            client.pending.push_back(Pending {
                request: checked,
                sent: now,
                batches: self.checkers.batches(),
            });
        }
    }

    /// Checks the reply to a client's oldest request. The client may then send again.
    pub(crate) fn transactor_receives(&mut self, at: usize, outcome: &Outcome) -> Result<(), Failure> {
        let now = self.now();
        let round_ns = self.round_ns();
        let batches = self.checkers.batches();
        let Some(all) = &mut self.transacting else { return Ok(()) };
        let client = all.clients[at].as_mut().expect("its connection is open");
        let pending = client.pending.pop_front().expect("each call has one response");
        pending.request.check(&mut all.ledger, &mut client.session, outcome)?;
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
        let Command::Read { read, .. } = Call::new(line).parsed() else { panic!("{line} is not a read") };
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
