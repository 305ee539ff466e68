//! The workers of a simulated process, each with its core and its Redis frontend, and the messages
//! between them. A turn has the steps that the header of the crate `resp` lists.
//!
//! In production each worker has its own thread. To model that, each runs at a random time after
//! its first input or message: usually soon, and occasionally much later. Messages between workers
//! are never lost or reordered. A turn takes no time, unless it has a slow command
//! (`slow_commands`).
//!
//! Invariant: with one worker, or with exact timing, there are no random draws and no delays.

use super::frontend::{Frontend, Written};
use super::host::SimHost;
use super::random::Random;
use super::slow_commands::{LongTurn, Timed, time_for};
use crate::clients::sockets::SocketId;
use bytes::BytesMut;
use group::AppliedEntry;
use node::{Core, WholeNode};
use proto::ids::CoreId;
use proto::time::{Mono, Now};
use proto::values::reply::Reply;
use resp::{AdminRequest, FirstWorker, FrontendMessage, NodeSetup, Port, Sibling};
use std::collections::BTreeSet;
use std::mem::take;
use std::sync::Arc;
use std::time::Duration;
use worker::io::{Busy, Input, Output};

/// All cores of a node, as the checkers see them.
pub type Node = WholeNode<Core>;

/// The longest time for which a core with pending work does not run.
pub const MAX_DELAY_US: u64 = 60_000;

/// The workers of one process, with their simulated scheduling.
pub struct Cores {
    /// The cores themselves.
    pub node: Node,
    threads: Vec<Thread>,
    first: FirstWorker,
    host: Arc<SimHost>,
    random: Random,
    /// Whether no core runs much later than its input arrives.
    pub is_prompt: bool,
    /// Whether random turns of the other workers than the first are slow.
    pub(super) stalls: bool,
    /// Whether the first core gets all inputs, and every flush runs all cores in their order.
    is_exact: bool,
    /// Whether the watchdog has a notice for the peers.
    has_busy_notice: bool,
}

/// What waits for a worker's next turn.
enum Mail {
    ForCore(Box<Input>),
    ForFrontend(Box<FrontendMessage>),
}

struct Thread {
    frontend: Frontend,
    mail: Vec<Mail>,
    /// When it runs next, if it has pending work.
    due: Option<Mono>,
    long_turn: Option<LongTurn>,
    /// The workers that the watchdog has reported since its last turn.
    busy_cores: BTreeSet<CoreId>,
    /// The entries that the checkers have not seen.
    applied: Vec<AppliedEntry>,
    flushes: u64,
}

impl Cores {
    /// The workers for cores that have just started.
    pub fn new(mut cores: Vec<Core>, now: Now, random: Random) -> Cores {
        let host = Arc::new(SimHost::new(now, random.fork("host", 0)));
        let setup = NodeSetup::new(host.clone(), ([127, 0, 0, 1], 7_001).into());
        let frontends = setup.start_with(&mut cores, now.mono, |lua| Box::new(Timed(lua, host.clone())));
        let first = FirstWorker::new(&frontends[0], now.mono);
        let thread = |resp| {
            let (mail, due, long_turn, busy_cores, applied, flushes) = Default::default();
            Thread { frontend: Frontend::new(resp), mail, due, long_turn, busy_cores, applied, flushes }
        };
        Cores {
            node: WholeNode(cores),
            threads: frontends.into_iter().map(thread).collect(),
            first,
            host,
            random,
            is_prompt: false,
            stalls: false,
            is_exact: false,
            has_busy_notice: false,
        }
    }

    /// Gives the workers exact timing.
    pub(crate) fn without_draws(self) -> Cores {
        Cores { is_prompt: true, is_exact: true, ..self }
    }

    /// [`Core::step`] of the core that the input is for.
    pub fn step(&mut self, now: Now, input: Input) {
        let core = match &input {
            _ if self.threads.len() == 1 || self.is_exact => 0,
            Input::Tick => return,
            Input::Change { .. } | Input::RecoverMetadata { .. } => self.random.index(self.threads.len()),
            _ => 0,
        };
        if self.threads[core].long_turn.is_some() {
            return self.post(core, Mail::ForCore(Box::new(input)), now.mono);
        }
        self.begin_turn(core, now);
        self.node.0[core].step(now, input);
        self.wake(core, now.mono);
    }

    /// Assigns a new connection to a worker.
    pub(crate) fn open(&mut self, socket: SocketId, port: Port, now: Mono) {
        let core =
            if self.threads.len() == 1 || self.is_exact { 0 } else { self.random.index(self.threads.len()) };
        self.threads[core].frontend.open(socket, port);
        self.wake(0, now);
    }

    /// Takes a client's bytes, or the end of them.
    pub(crate) fn receive(&mut self, socket: SocketId, bytes: Option<BytesMut>, now: Mono) {
        if let Some(core) = self.threads.iter().position(|thread| thread.frontend.has(socket)) {
            self.threads[core].frontend.receive(socket, bytes);
            self.wake(core, now);
        }
    }

    fn post(&mut self, core: usize, mail: Mail, now: Mono) {
        self.threads[core].mail.push(mail);
        self.wake(core, now);
    }

    fn wake(&mut self, core: usize, now: Mono) {
        let is_prompt = self.is_prompt || self.threads.len() == 1;
        self.threads[core].due.get_or_insert_with(|| {
            let longest_us = match (!is_prompt).then(|| self.random.below(1_000)) {
                Some(0) => MAX_DELAY_US,
                Some(1..=20) => 3_000,
                Some(21..=200) => 100,
                _ => return now,
            };
            now + Duration::from_micros(self.random.below(longest_us))
        });
    }

    fn deadline(&self, core: usize) -> Mono {
        let Thread { long_turn, due, frontend, .. } = &self.threads[core];
        long_turn.as_ref().map(LongTurn::next_deadline).or(*due).unwrap_or_else(|| {
            frontend.resp.next_deadline().into_iter().fold(self.node.0[core].next_deadline(), Mono::min)
        })
    }

    /// Gives a turn to all workers that are due, and to those that their messages wake at once.
    /// `read_at` is the clock reading with which the inputs were stepped.
    pub fn flush(&mut self, mut read_at: Now, now: Now) -> Vec<Output> {
        self.host.set_clocks(now);
        let mut outputs = Vec::new();
        for core in 0..self.threads.len() {
            if self.threads[core].long_turn.is_some() {
                read_at = now;
                self.continue_long_turn(core, now, &mut outputs);
            } else if self.is_exact || self.threads.len() == 1 || self.deadline(core) <= now.mono {
                self.threads[core].due = Some(now.mono);
            }
        }
        let is_due =
            |thread: &Thread| thread.long_turn.is_none() && thread.due.is_some_and(|due| due <= now.mono);
        loop {
            let mut threads = self.threads.iter();
            let next = if self.is_exact { threads.position(is_due) } else { threads.rposition(is_due) };
            let Some(core) = next else { break };
            self.turn(core, std::mem::replace(&mut read_at, now), now, &mut outputs);
        }
        self.run_parked(now);
        outputs
    }

    fn begin_turn(&mut self, core: usize, now: Now) {
        let thread = &mut self.threads[core];
        let core = &mut self.node.0[core];
        thread.frontend.resp.begin_turn(core, now);
        while let Some(busy) = thread.busy_cores.pop_first() {
            core.step(now, Input::Busy(Busy::Core(busy)));
        }
    }

    fn turn(&mut self, at: usize, read_at: Now, now: Now, outputs: &mut Vec<Output>) {
        self.begin_turn(at, read_at);
        for mail in take(&mut self.threads[at].mail) {
            match mail {
                Mail::ForCore(input) => self.node.0[at].step(read_at, *input),
                Mail::ForFrontend(it) => {
                    self.threads[at].frontend.resp.receive_message(*it, &mut self.node.0[at], read_at)
                }
            }
        }
        if at == 0 && self.threads[0].flushes > 0 {
            self.admit_clients(read_at);
        }
        let is_slow = |thread: &Thread| thread.long_turn.as_ref().is_some_and(LongTurn::is_noticed);
        let slow: Vec<usize> = (0..self.threads.len()).filter(|at| is_slow(&self.threads[*at])).collect();
        let thread = &mut self.threads[at];
        let core = &mut self.node.0[at];
        thread.due = None;
        thread.frontend.read_clients(core, read_at);
        thread.frontend.resp.serve_statistics(core, read_at, |worker| slow.contains(&worker.index()));
        let held = (self.stalls && at > 0).then(|| core.held_operations());
        let flushed = thread.frontend.flush_core(core, now);
        thread.flushes += 1;
        core.sample_invariants(thread.flushes);
        if at == 0 && thread.flushes == 1 {
            self.first.await_users(core, now.mono);
        }
        let applied = core.take_applied();
        let mut span =
            self.host.take_spent() + time_for(applied.iter().flat_map(|entry| &entry.keys).map(|it| &it.key));
        thread.applied.extend(applied);
        // Most stalls keep a weak write that has just got its number from reaching the WAL.
        if held.is_some_and(|held| self.random.chance(1, if core.held_operations() > held { 6 } else { 400 }))
        {
            span += Duration::from_millis(self.random.between(100, 400));
        }
        if span.is_zero() {
            self.end_turn(at, flushed, now, outputs);
        } else {
            thread.long_turn = Some(LongTurn::new(flushed, now.mono, span));
        }
    }

    /// The steps that the first worker takes for all.
    fn admit_clients(&mut self, now: Now) {
        let core = &self.node.0[0];
        self.first.follow_users(core);
        self.first.settle_users(core, now.mono);
        self.first.poll_ready(core, now.mono);
        if !self.first.is_settling(core, now.mono) {
            for core in 0..self.threads.len() {
                if self.threads[core].frontend.accept(now.mono) {
                    self.wake(core, now.mono);
                }
            }
        }
    }

    fn continue_long_turn(&mut self, core: usize, now: Now, outputs: &mut Vec<Output>) {
        if self.threads[core].long_turn.as_mut().is_some_and(|turn| turn.poll_notice(now.mono)) {
            self.has_busy_notice = true;
            for thread in &mut self.threads {
                thread.busy_cores.insert(CoreId(core as u8));
            }
        }
        if let Some(turn) = self.threads[core].long_turn.take_if(|turn| turn.has_ended(now.mono)) {
            self.end_turn(core, turn.into_outputs(), now, outputs);
            self.threads[core].due = Some(now.mono);
        }
    }

    /// Delivers the outputs of a flush, and writes the replies.
    fn end_turn(&mut self, at: usize, flushed: Vec<Output>, now: Now, outputs: &mut Vec<Output>) {
        for output in flushed {
            match self.threads[at].frontend.deliver(output, &mut self.node.0[at], now) {
                Some(Output::WorkerBatch { to, batch }) if !batch.is_urgent() => {
                    self.threads[to.index()].mail.push(Mail::ForCore(Box::new(Input::WorkerBatch(batch))));
                }
                Some(Output::WorkerBatch { to, batch }) => {
                    self.post(to.index(), Mail::ForCore(Box::new(Input::WorkerBatch(batch))), now.mono);
                }
                output => outputs.extend(output),
            }
        }
        let resp = &mut self.threads[at].frontend.resp;
        let core = &mut self.node.0[at];
        // The driver schedules the second clock reading for a lease, because a pause can precede
        // it.
        let flushes_again = resp.finish_delivery(core, || now) && !core.needs_lease_recheck();
        for (connection, request, asked) in resp.outbox().admin_requests() {
            let reply = match asked {
                // It covers only this node, as if the others were out of reach.
                AdminRequest::Everywhere { gathered, .. } => gathered.merge(),
                _ => Reply::error("ERR a simulated node does not relay administrative commands"),
            };
            resp.complete_admin(connection, request, reply, now.mono);
        }
        let messages = resp.outbox().take_messages();
        if !flushes_again {
            resp.flush(core, now);
        }
        if flushes_again || resp.has_pending_work() {
            self.wake(at, now.mono + Duration::from_micros(1));
        }
        for (to, it) in messages {
            self.post(to.index(), Mail::ForFrontend(Box::new(it)), now.mono);
        }
    }

    /// Runs the commands that need all workers, once none is busy.
    fn run_parked(&mut self, now: Now) {
        let is_needed = self.threads.iter().any(|thread| thread.frontend.resp.needs_all_workers());
        if !is_needed || self.is_busy() {
            return;
        }
        let frontends = self.threads.iter_mut().map(|thread| &mut thread.frontend.resp);
        let mut workers: Vec<_> = self
            .node
            .0
            .iter_mut()
            .zip(frontends)
            .map(|(core, frontend)| Sibling { core, frontend })
            .collect();
        resp::run_parked(&mut workers, now);
        for thread in &mut self.threads {
            thread.due = Some(now.mono);
        }
    }

    /// The frontend and the core of the first worker.
    pub(super) fn first_worker(&mut self) -> Sibling<'_> {
        Sibling { core: &mut self.node.0[0], frontend: &mut self.threads[0].frontend.resp }
    }

    /// Whether a worker runs a slow command.
    pub(crate) fn is_busy(&self) -> bool {
        self.threads.iter().any(|thread| thread.long_turn.is_some())
    }

    /// Whether the peers must get a busy notice now.
    pub(crate) fn take_busy_notice(&mut self) -> bool {
        take(&mut self.has_busy_notice)
    }

    /// Whether any frontend has bytes for its clients.
    pub(crate) fn has_written(&self) -> bool {
        self.threads.iter().any(|thread| thread.frontend.has_written())
    }

    /// Takes those bytes.
    pub(crate) fn take_written(&mut self) -> Vec<Written> {
        self.threads.iter_mut().flat_map(|thread| thread.frontend.take_written()).collect()
    }

    /// Each core, with the entries that it has applied since the last call.
    pub(crate) fn take_applied(&mut self) -> impl Iterator<Item = (&mut Core, Vec<AppliedEntry>)> {
        self.node.0.iter_mut().zip(&mut self.threads).map(|(core, thread)| {
            thread.applied.extend(core.take_applied());
            (core, take(&mut thread.applied))
        })
    }

    /// When the next core has its turn.
    pub fn next_deadline(&self) -> Mono {
        (0..self.threads.len()).map(|core| self.deadline(core)).min().expect("a node has a core")
    }

    /// [`Core::needs_lease_recheck`] of any core that is not late.
    pub fn needs_lease_recheck(&self) -> bool {
        let is_waiting = |thread: &Thread| thread.due.is_none() && thread.long_turn.is_none();
        self.node
            .cores()
            .zip(&self.threads)
            .any(|(core, thread)| is_waiting(thread) && core.needs_lease_recheck())
    }
}
