//! The cores of a simulated process, and the messages between them. The rest of the world treats
//! them as one core.
//!
//! In production each core has its own worker thread. To model that, each runs at a random time
//! after its first input or message: usually soon, and occasionally much later. Messages between
//! cores are never lost or reordered.
//!
//! Invariant: with one core there are no random draws and no delays.

use crate::world::random::Random;
use node::core::Core;
use node::core::inspect::whole_node::WholeNode;
use node::io::{Input, Output};
use node::siblings::messages::WorkerBatch;
use proto::ids::ConnectionId;
use proto::time::{Mono, Now};
use std::collections::BTreeMap;
use std::time::Duration;

/// All cores of a node, as the checkers see them.
pub type Node = WholeNode<Core>;

/// The longest time for which a core with pending work does not run.
pub const MAX_DELAY_US: u64 = 60_000;

/// The cores of one process, with their simulated scheduling.
pub struct Cores {
    /// The cores themselves.
    pub node: Node,
    threads: Vec<Thread>,
    /// The core of each client.
    homes: BTreeMap<ConnectionId, usize>,
    random: Random,
    /// Whether no core runs much later than its input arrives.
    pub is_prompt: bool,
    /// Whether the first core gets all inputs, and every flush runs all cores in their order.
    is_exact: bool,
}

#[derive(Default)]
struct Thread {
    mail: Vec<WorkerBatch>,
    /// When it runs next, if it has pending work.
    due: Option<Mono>,
    flushes: u64,
}

impl Cores {
    /// Cores that have just started.
    pub fn new(cores: Vec<Core>, random: Random) -> Cores {
        let threads = cores.iter().map(|_| Thread::default()).collect();
        Cores {
            node: WholeNode(cores),
            threads,
            homes: BTreeMap::new(),
            random,
            is_prompt: false,
            is_exact: false,
        }
    }

    /// The same cores without random choices: each runs at once, and clients connect to the first.
    pub fn without_draws(self) -> Cores {
        Cores { is_prompt: true, is_exact: true, ..self }
    }

    /// [`Core::step`] of the core that the input is for.
    pub fn step(&mut self, now: Now, input: Input) {
        let core = match &input {
            _ if self.threads.len() == 1 => return self.node.0[0].step(now, input),
            Input::Tick => return,
            _ if self.is_exact => 0,
            Input::Request { connection, .. }
            | Input::Unblock { connection, .. }
            | Input::StopWaiting { connection }
            | Input::Subscribe { connection, .. } => self.home(*connection),
            Input::ConnectionClosed { connection } => self.homes.remove(connection).unwrap_or(0),
            Input::Change { .. } | Input::RecoverMetadata { .. } => self.random.index(self.threads.len()),
            _ => 0,
        };
        self.node.0[core].step(now, input);
        self.wake(core, now.mono);
    }

    fn home(&mut self, connection: ConnectionId) -> usize {
        *self.homes.entry(connection).or_insert_with(|| self.random.index(self.threads.len()))
    }

    fn wake(&mut self, core: usize, now: Mono) {
        self.threads[core].due.get_or_insert_with(|| {
            let longest_us = match self.random.below(1_000) {
                _ if self.is_prompt => return now,
                0 => MAX_DELAY_US,
                1..=20 => 3_000,
                21..=200 => 100,
                _ => return now,
            };
            now + Duration::from_micros(self.random.below(longest_us))
        });
    }

    fn deadline(&self, core: usize) -> Mono {
        self.threads[core].due.unwrap_or_else(|| self.node.0[core].next_deadline())
    }

    /// [`Core::flush`] of all cores that are due, and of those that their messages wake at once.
    pub fn flush(&mut self, now: Now) -> Vec<Output> {
        if self.threads.len() == 1 {
            return self.flush_core(0, now);
        }
        for core in 0..self.threads.len() {
            self.threads[core].due = self.threads[core]
                .due
                .or((self.is_exact || self.deadline(core) <= now.mono).then_some(now.mono));
        }
        let mut outputs = Vec::new();
        let is_due = |thread: &Thread| thread.due.is_some_and(|due| due <= now.mono);
        while let Some(core) = match self.is_exact {
            true => self.threads.iter().position(is_due),
            false => self.threads.iter().rposition(is_due),
        } {
            self.threads[core].due = None;
            self.threads[core]
                .mail
                .drain(..)
                .for_each(|mail| self.node.0[core].step(now, Input::WorkerBatch(mail)));
            for output in self.flush_core(core, now) {
                match output {
                    Output::WorkerBatch { to, batch: mail } => {
                        self.threads[to.index()].mail.push(mail);
                        self.wake(to.index(), now.mono);
                    }
                    output => outputs.push(output),
                }
            }
        }
        outputs
    }

    /// [`Core::flush`] of one core. At intervals, this also checks its invariants.
    pub fn flush_core(&mut self, core: usize, now: Now) -> Vec<Output> {
        let outputs = self.node.0[core].flush(now);
        self.threads[core].flushes += 1;
        self.node.0[core].sample_invariants(self.threads[core].flushes);
        outputs
    }

    /// When the next core has its turn.
    pub fn next_deadline(&self) -> Mono {
        (0..self.threads.len()).map(|core| self.deadline(core)).min().expect("a node has a core")
    }

    /// [`Core::needs_lease_recheck`] of any core that is not late.
    pub fn needs_lease_recheck(&self) -> bool {
        self.node
            .cores()
            .zip(&self.threads)
            .any(|(core, thread)| thread.due.is_none() && core.needs_lease_recheck())
    }
}
