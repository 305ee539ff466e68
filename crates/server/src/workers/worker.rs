//! A worker: one core with its Redis clients, and the steps that all threads' turns share.

use super::backup_files::BackupFiles;
use super::compactor::Compactor;
use super::mailbox::{Mailbox, ThreadMessage};
use crate::driver::runtime::Runtime;
use crate::driver::watchdog::Watched;
use crate::frontends::redis::ClientSockets;
use crate::os::clock::Clock;
use node::Core;
use proto::time::{Mono, Now};
use resp::{RespFrontend, Sibling};
use std::mem::ManuallyDrop;
use worker::io::{Busy, Input, Output};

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
    pub sockets: ClientSockets,
    compactor: Compactor,
    backup_files: BackupFiles,
}

impl Worker {
    pub(super) fn new(
        core: Core,
        resp: RespFrontend,
        mailbox: Mailbox,
        sockets: ClientSockets,
        runtime: &Runtime,
    ) -> Worker {
        let watched = Watched::new(runtime.watchdog.clone(), core.layout().me);
        let clock = runtime.clock;
        let compactor = Compactor::default();
        let backup_files = BackupFiles::new(runtime.data_dir.clone());
        Worker {
            core: ManuallyDrop::new(core),
            resp,
            is_wanted: false,
            mailbox,
            watched,
            clock,
            sockets,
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

    /// Whether there is work that no event will trigger.
    pub(crate) fn has_pending_work(&self) -> bool {
        self.resp.has_pending_work() || self.sockets.has_pending_work()
    }

    /// Handles client disconnects, and then messages from other threads.
    pub(crate) fn receive_messages(&mut self, now: Now) {
        self.resp.begin_turn(&mut self.core, now);
        self.report_busy_cores(now);
        for thread_message in self.mailbox.take() {
            match thread_message {
                ThreadMessage::Mail(mail) => self.core.step(now, Input::WorkerBatch(mail)),
                ThreadMessage::Note(note) => self.resp.receive_message(note, &mut self.core, now),
                ThreadMessage::Client(client) => self.sockets.open(*client, &mut self.resp, now.mono),
                ThreadMessage::Lend => self.is_wanted = true,
                ThreadMessage::Wake => {}
            }
        }
    }

    /// Reports to the core which workers the watchdog has found busy. This must precede each flush
    /// of the core, whose timeouts would otherwise count its own long turn.
    fn report_busy_cores(&mut self, now: Now) {
        for core in self.watched.take_busy_cores() {
            self.core.step(now, Input::Busy(Busy::Core(core)));
        }
    }

    /// Accepts clients, reads their requests and steps the core with them.
    pub(crate) fn read_clients(&mut self, now: Now, scratch: &mut [u8]) {
        self.sockets.accept(&mut self.resp, now.mono);
        self.resp.turn(&mut self.core, now, scratch);
    }

    /// Runs the commands that have the figures of the other workers, or asks for those.
    pub(crate) fn serve_statistics(&mut self, now: Now) {
        self.resp.serve_statistics(&mut self.core, now, |worker| self.watched.is_slow(worker));
    }

    /// Runs the commands that need all workers. This is the first, and has borrowed the `others`.
    pub(crate) fn run_parked(&mut self, others: &mut [Worker]) {
        let now = self.clock.now();
        let workers = [self].into_iter().chain(&mut *others);
        let mut all: Vec<_> =
            workers.map(|Worker { core, resp, .. }| Sibling { core, frontend: resp }).collect();
        resp::run_parked(&mut all, now);
        // The effects are in every mailbox before a client continues. The workers take no new
        // messages here, because one of those could be a slow command.
        for worker in others {
            worker.drain();
        }
    }

    /// Flushes the core of a worker other than the first, and delivers its outputs.
    pub(crate) fn drain(&mut self) {
        loop {
            let outputs = self.flush_core(self.clock.now());
            let now = self.clock.mono();
            for output in outputs {
                if let Some(other) = self.deliver(output, now) {
                    unreachable!("{other:?} is for the driver");
                }
            }
            if !self.finish_delivery() {
                return;
            }
        }
    }

    pub(crate) fn flush_core(&mut self, now: Now) -> Vec<Output> {
        self.report_busy_cores(now);
        let outputs = self.resp.flush_core(&mut self.core, now);
        self.watched.flushed();
        outputs
    }

    /// Delivers an output to a client or a sibling, or returns it if it is for the driver.
    #[inline]
    pub(crate) fn deliver(&mut self, output: Output, now: Mono) -> Option<Output> {
        if let Output::WorkerBatch { to, batch } = output {
            self.mailbox.send(to, ThreadMessage::Mail(batch));
            return None;
        }
        self.resp.deliver(output, &mut self.core, now, || self.clock.now())
    }

    /// Returns whether the core needs another flush.
    pub(crate) fn finish_delivery(&mut self) -> bool {
        self.resp.finish_delivery(&mut self.core, || self.clock.now())
    }

    /// Writes the replies. Messages to other frontends are sent first, so they arrive before the
    /// client's next command.
    pub(crate) fn flush(&mut self) {
        for (to, note) in self.resp.outbox().take_messages() {
            self.mailbox.send(to, ThreadMessage::Note(note));
        }
        for (to, client) in self.sockets.take_outgoing() {
            self.mailbox.send(to, ThreadMessage::Client(Box::new(client)));
        }
        let now = self.clock.now();
        self.resp.flush(&mut self.core, now);
        self.compactor.poll(&mut self.core, now.mono);
        self.backup_files.poll(&mut self.core, now.mono);
    }
}
