//! Clients that send cross-shard requests beside the main workload.
//!
//! Each *scenario* has its own keys, and an invariant that its requests keep if they are atomic and
//! take effect once. Every reply is checked against it, and so are backups and the final state.
//! A *conductor* lets all clients send requests of one scenario at a time, so that they contend.
//!
//! * `counters`, `mirrors`, `moves`, `expiry`, `tally`, `pipelines`, `chains`, `stamps`, `cache`:
//!   the scenarios.
//! * `client`: turns, connections and requests. `checks`: what the scenarios' checks share.
//! * `contention`: a final phase without faults, which checks waiting times.
//!
//! Not here: plain commands wrapped in transactions (`atomic`).

mod cache;
mod chains;
mod checks;
mod client;
mod contention;
mod counters;
mod expiry;
mod mirrors;
mod moves;
mod pipelines;
mod stamps;
mod tally;

use crate::clients::call::Call;
use crate::clients::raw::RawClient;
use crate::clients::tasks::TaskId;
use crate::faults::upgrade::Protocol;
use crate::runner::verdict::Failure;
use crate::world::World;
use crate::world::random::Random;
use crate::world::schedule::{Instant, MILLISECOND};
use checks::Stop;
use client::Transactor;
use contention::Contention;
use proto::ops::Read;
use proto::request::command::Command;
use proto::values::reply::Reply;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

pub(crate) use checks::number;

/// The clients that take part in the scenarios.
const ACTIVE: usize = 4;
/// The clients that block on the queues of `counters`.
const WORKERS: usize = 2;
/// The clients that only take part in `contention`.
const SPARE: usize = 2;
const CLIENTS: usize = ACTIVE + SPARE + WORKERS;

#[derive(Clone, Copy)]
enum Scenario {
    Counters,
    Moves,
    Tally,
    Mirrors,
    Links,
    Pops,
    Expiry,
    Pipelines,
    Chains,
    Stamps,
}

/// The conductor picks one of these.
const SCENARIOS: [Scenario; 14] = [
    Scenario::Counters,
    Scenario::Counters,
    Scenario::Moves,
    Scenario::Tally,
    Scenario::Mirrors,
    Scenario::Links,
    Scenario::Pops,
    Scenario::Expiry,
    Scenario::Expiry,
    Scenario::Pipelines,
    Scenario::Pipelines,
    Scenario::Pipelines,
    Scenario::Chains,
    Scenario::Stamps,
];

/// What the clients have sent and received, as far as the checks need it.
#[derive(Default)]
struct Ledger {
    counters: counters::Counters,
    pool: moves::Pool,
    tally: tally::Tally,
    pipelines: pipelines::Pipelines,
    chains: chains::Chains,
    stamps: stamps::Stamps,
}

/// A request in flight.
struct Pending {
    call: Call,
    /// What its reply is checked for.
    invariant: &'static str,
    sent: Instant,
    /// How many batches were committed by then.
    batches: u64,
}

/// What all these clients share.
pub(crate) struct Transacting {
    nodes: usize,
    /// The usual time of a consensus round.
    round_ns: u64,
    has_weak_writes: bool,
    /// Whether a write across shards may have a request ID from the start.
    has_home_request_ids: bool,
    has_cache: bool,
    prefers_counters: bool,
    prefers_chains: bool,
    random: RefCell<Random>,
    /// How many turns the clients have taken.
    turns: Cell<u64>,
    scenario: Cell<Scenario>,
    ledger: RefCell<Ledger>,
    /// The requests of each client, oldest first.
    pending: RefCell<[VecDeque<Pending>; CLIENTS]>,
    contention: Cell<Option<Contention>>,
    /// From when on every node knows the current leaders.
    leaders_known_at: Cell<Instant>,
}

impl Transacting {
    fn next_unique(&self) -> u64 {
        self.turns.update(|turns| turns + 1);
        self.turns.get()
    }

    /// Checks the requests in flight, except for those that block.
    fn check_pending(&self, check: impl FnMut(&Pending) -> Result<(), Failure>) -> Result<(), Failure> {
        self.pending.borrow()[..CLIENTS - WORKERS].iter().flatten().try_for_each(check)
    }

    /// Whether all requests have their replies, except for those that block.
    fn are_answered(&self) -> Result<(), Failure> {
        self.check_pending(|it| Err(Failure::liveness("clients receive their replies", it.call.to_string())))
    }
}

/// Picks one scenario after another, and gives the clients a turn in each. After healing only
/// workers get one.
async fn conduct(raw: RawClient, all: Rc<Transacting>, scenario_ns: u64) {
    loop {
        all.scenario.set(*all.random.borrow_mut().pick(&SCENARIOS));
        let active = if raw.has_faults().await { ACTIVE } else { 0 };
        for number in (0..active).chain(CLIENTS - WORKERS..CLIENTS) {
            // Some send at the same moment, so that their requests share a batch.
            let is_prompt = all.random.borrow_mut().chance(1, 2);
            let delay_ns = if is_prompt { 0 } else { all.random.borrow_mut().below(4 * all.round_ns) };
            raw.wake_after(delay_ns, TaskId::Transactor(number)).await;
        }
        let pause_ns = all.random.borrow_mut().between(10 * MILLISECOND, scenario_ns);
        raw.sleep(pause_ns).await;
    }
}

/// The program of a client.
async fn transact(mut client: Transactor) {
    loop {
        client.take_turn().await;
        if let Err(Stop::Violated(why)) = act(&mut client).await {
            return client.report(&why).await;
        }
    }
}

/// Sends the requests of one turn, and checks their replies.
async fn act(client: &mut Transactor) -> Result<(), Stop> {
    if client.is_worker() {
        return counters::take_job(client).await;
    }
    if let Some(contention) = client.all.contention.get() {
        return contention.act(client).await;
    }
    if !client.raw.has_faults().await {
        return Ok(());
    }
    if client.all.has_cache && client.random().chance(1, 2) {
        return cache::act(client).await;
    }
    if client.all.prefers_chains {
        return chains::act(client).await;
    }
    if client.all.prefers_counters && client.random().chance(7, 8) {
        return counters::act(client).await;
    }
    match client.all.scenario.get() {
        Scenario::Counters => counters::act(client).await,
        Scenario::Moves => moves::move_data(client).await,
        Scenario::Tally => tally::act(client).await,
        Scenario::Mirrors => mirrors::use_mirrors(client).await,
        Scenario::Links => mirrors::use_links(client).await,
        Scenario::Pops => moves::use_pool(client).await,
        Scenario::Expiry => expiry::act(client).await,
        Scenario::Chains if client.all.has_weak_writes => chains::act(client).await,
        Scenario::Pipelines | Scenario::Chains => pipelines::act(client).await,
        Scenario::Stamps => stamps::act(client).await,
    }
}

/// One line with this command for each key.
fn for_each(name: &str, keys: &[&str]) -> Vec<String> {
    keys.iter().map(|key| format!("{name} {key}")).collect()
}

impl World {
    /// From now on there are such clients.
    pub(crate) fn begin_transacting(&mut self) {
        let all = Rc::new(Transacting {
            nodes: self.nodes(),
            round_ns: self.round_ns(),
            has_weak_writes: self.params.workload.weak.is_on(),
            has_home_request_ids: self.params.protocol == Protocol::Newest,
            has_cache: self.params.has_cache && self.params.memory_limit_bytes.is_some(),
            prefers_counters: self.params.prefers_counters,
            prefers_chains: self.params.prefers_chains,
            random: RefCell::new(self.random.fork("transacting", 0)),
            turns: Cell::new(0),
            scenario: Cell::new(SCENARIOS[0]),
            ledger: RefCell::default(),
            pending: RefCell::default(),
            contention: Cell::new(None),
            leaders_known_at: Cell::new(Instant(0)),
        });
        for number in 0..CLIENTS {
            self.spawn_raw(TaskId::Transactor(number), |raw| {
                transact(Transactor::new(raw, all.clone(), number))
            });
        }
        let scenario_ns = self.params.scenario_ns;
        self.spawn_raw(TaskId::Conductor, |raw| conduct(raw, all.clone(), scenario_ns));
        self.transacting = Some(all);
    }

    /// The usual time of one consensus round, in nanoseconds.
    pub(crate) fn round_ns(&self) -> u64 {
        let network = self.params.network;
        let disk = self.params.disk;
        2 * network.latency_ns + disk.sync_ns + 2 * disk.operation_ns + self.params.batch_ns
    }

    /// Whether all requests have their replies, and the shards hold what the replies implied.
    pub(crate) fn is_transacted(&self) -> Result<(), Failure> {
        let Some(all) = &self.transacting else { return Ok(()) };
        all.are_answered()?;
        let cores =
            || self.machines.iter().filter(|machine| !machine.is_lost).filter_map(|machine| machine.core());
        let read = |read: &Read| cores().find_map(|core| core.look(read));
        let state = State(&read);
        let Ledger { counters, pool, tally, chains, .. } = &*all.ledger.borrow();
        state
            .check_invariants()
            .and_then(|()| counters.check_end(&state))
            .and_then(|()| pool.check_end(&state))
            .and_then(|()| tally.check_end(&state))
            .and_then(|()| chains.check_end(&state))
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
