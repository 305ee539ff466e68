//! A worker: one core with its Redis clients, and the steps that all threads' turns share.

use super::backup_files::BackupFiles;
use super::compactor::Compactor;
use super::mailbox::{Mailbox, ThreadMessage};
use crate::driver::runtime::Runtime;
use crate::driver::watchdog::Watched;
use crate::frontends::resp::{RespFrontend, Sibling};
use crate::os::clock::Clock;
use bytes::Bytes;
use mio::Registry;
use node::core::Core;
use node::io::{Busy, Input, Output};
use proto::commands::Row;
use proto::reply::Reply;
use proto::time::{Mono, Now};
use std::mem::ManuallyDrop;

/// The state that one worker thread owns.
pub(crate) struct Worker {
    /// Never dropped: it lives until the process exits, and freeing a large state takes seconds.
    pub core: ManuallyDrop<Core>,
    pub resp: RespFrontend,
    /// Whether a `ThreadMessage::Lend` has arrived.
    pub is_wanted: bool,
    pub mailbox: Mailbox,
    pub watched: Watched,
    pub(super) clock: Clock,
    registry: Registry,
    compactor: Compactor,
    backup_files: BackupFiles,
}

impl Worker {
    pub(super) fn new(
        core: Core,
        resp: RespFrontend,
        mailbox: Mailbox,
        registry: Registry,
        runtime: &Runtime,
    ) -> Worker {
        let (watched, clock) = (Watched::new(runtime.watchdog.clone(), core.layout().me), runtime.clock);
        let (compactor, backup_files) = (Compactor::default(), BackupFiles::new(runtime.data_dir.clone()));
        Worker {
            core: ManuallyDrop::new(core),
            resp,
            is_wanted: false,
            mailbox,
            watched,
            clock,
            registry,
            compactor,
            backup_files,
        }
    }

    /// The latest moment at which it needs a turn.
    pub(crate) fn next_deadline(&self) -> Mono {
        let all = [
            self.resp.next_deadline(),
            self.backup_files.next_deadline(),
            Some(self.compactor.next_deadline()),
        ];
        all.into_iter().flatten().fold(self.core.next_deadline(), Mono::min)
    }

    /// Handles messages from other threads. Client disconnects come first, so that no message
    /// starts a pop for a client that is known to be gone.
    pub(crate) fn receive_messages(&mut self, now: Now) {
        self.resp.trace().set_now(now);
        self.step_orders(now);
        self.report_busy_cores(now);
        for thread_message in self.mailbox.take() {
            match thread_message {
                ThreadMessage::Mail(mail) => self.core.step(now, Input::WorkerBatch(mail)),
                ThreadMessage::Note(note) => {
                    self.resp.receive_message(note, &self.registry, &mut self.core, now)
                }
                ThreadMessage::Lend => self.is_wanted = true,
            }
        }
    }

    /// Reports to the core which workers the watchdog has found busy. This must precede each flush
    /// of the core, whose timeouts would otherwise count its own long turn.
    pub(crate) fn report_busy_cores(&mut self, now: Now) {
        for core in self.watched.take_busy_cores() {
            self.core.step(now, Input::Busy(Busy::Core(core)));
        }
    }

    /// Reads client requests and steps the core with them.
    pub(crate) fn read_clients(&mut self, now: Now, scratch: &mut [u8]) {
        self.resp.turn(&self.registry, &mut self.core, now, scratch);
        self.step_orders(now);
    }

    fn step_orders(&mut self, now: Now) {
        self.resp.take_core_inputs().into_iter().for_each(|order| self.core.step(now, order));
    }

    /// Runs these workers' parked commands, which need the whole node.
    pub(crate) fn run_parked(workers: &mut [&mut Worker], now: Now) {
        for at in 0..workers.len() {
            let (before, [worker, after @ ..]) = workers.split_at_mut(at) else { return };
            let others = before.iter_mut().chain(after);
            let mut others: Vec<_> =
                others.map(|Worker { core, resp, .. }| Sibling { core, frontend: resp }).collect();
            worker.resp.run_parked(&mut worker.core, &mut others, now);
            worker.step_orders(now);
        }
    }

    /// Runs a command that another node has relayed, on the first of these workers.
    pub(crate) fn run_relayed(workers: &mut [&mut Worker], row: &Row, argv: &[Bytes], now: Now) -> Reply {
        let (worker, others) = workers.split_first_mut().expect("a node has a core");
        let mut others: Vec<_> =
            others.iter_mut().map(|Worker { core, resp, .. }| Sibling { core, frontend: resp }).collect();
        let reply = worker.resp.run_relayed(row, argv, &mut worker.core, &mut others, now);
        worker.step_orders(now);
        reply
    }

    /// Flushes the core of a worker other than the first.
    pub(crate) fn drain(&mut self) {
        loop {
            let now = self.clock.now();
            self.report_busy_cores(now);
            self.resp.follow_users(&mut self.core, now);
            let outputs = self.core.flush(now);
            let now = self.clock.mono();
            outputs.into_iter().for_each(|output| self.deliver(output, now));
            // The first worker must get restored subscriptions before the client gets its reply.
            if self.resp.has_rollbacks() {
                self.resp.finish_rollbacks(&mut self.core, self.clock.now());
            } else if !self.core.needs_lease_recheck() {
                return;
            }
        }
    }

    /// Delivers an output to a client or a sibling.
    pub(crate) fn deliver(&mut self, output: Output, now: Mono) {
        match output {
            Output::Answer { connection, request, outcome, achieved } => {
                self.resp.complete(connection, request, outcome, achieved, now);
            }
            Output::Changed { changes } => self.resp.changed(&changes),
            Output::Push { to, message, is_local } => {
                let now = self.clock.now();
                self.resp.follow_users(&mut self.core, now);
                self.resp.push_to_subscribers(to, &message, is_local, &mut self.core, now);
            }
            Output::WorkerBatch { to, batch: mail } => self.mailbox.send(to, ThreadMessage::Mail(mail)),
            other => unreachable!("{other:?} is for the driver"),
        }
    }

    /// Writes the replies. Messages to other frontends are sent first, so they arrive before the
    /// client's next command.
    pub(crate) fn flush(&mut self) {
        for (to, note) in self.resp.take_messages() {
            self.mailbox.send(to, ThreadMessage::Note(note));
        }
        let now = self.clock.now();
        self.resp.flush(&mut self.core, now);
        self.compactor.poll(&mut self.core, now.mono);
        self.backup_files.poll(&mut self.core, now.mono);
    }
}
