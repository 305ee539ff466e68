//! The worker threads of a node (`docs/internals/workers.md`, *What workers share*).
//!
//! Each thread owns a `Worker`: one core and its Redis clients. The first thread runs the `driver`.
//! The others run the short loop in this file, which has no links and no disk. Threads exchange
//! messages (`mailbox`) and share no state except statistics.
//!
//! A few rare commands, such as CLIENT KILL, change the whole node. For these the first thread
//! *borrows* all workers between two turns. Only that thread borrows, so threads cannot deadlock.
//! It does not wait for a slow command, because it has the links and the WAL. That worker lends
//! itself when it is done, so a series of slow commands cannot starve the borrower.
//!
//! Between turns, a worker keeps the memory of the process near that of its data (`compactor`,
//! `backup_files`).

mod backup_files;
pub(crate) mod compactor;
mod mailbox;
mod worker;

pub(crate) use worker::Worker;

use crate::driver::runtime::{EVENTS_PER_POLL, RESP, Runtime, SCRATCH_BYTES, WAKER};
use crate::frontends::redis::{ClientSockets, Listener};
use crate::os::poller::Poller;
use mailbox::{Mailbox, ThreadMessage};
use mio::{Events, Poll, Token, Waker};
use node::Core;
use observe::metrics::Metrics;
use proto::ids::CoreId;
use resp::{Port, RespFrontend};
use std::collections::BTreeMap;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

/// The exit code of a Rust program whose main thread panics.
const PANICKED: i32 = 101;
/// How long a thread sleeps between turns while any mailbox is full.
const PAUSE_WHILE_FULL: Duration = Duration::from_millis(1);
/// How often a borrower checks whether the worker that it waits for has turned out to be slow.
const SLOW_POLL_INTERVAL: Duration = Duration::from_millis(5);
/// As much as a main thread usually has, so that every core can run the same scripts.
const STACK_BYTES: usize = 8 * 1024 * 1024;

/// One end of the channels over which a worker is lent and returned.
struct Loan {
    give: SyncSender<Worker>,
    take: Receiver<Worker>,
}

/// All workers of a node, once their threads have started.
pub(crate) struct StartedWorkers {
    /// The worker that the driver runs.
    pub(crate) first: Worker,
    pub(crate) others: WorkerThreads,
}

/// All worker threads except the first.
pub(crate) struct WorkerThreads {
    loans: Vec<Loan>,
    /// The workers that were asked to lend themselves, and those of them that have arrived.
    asked: BTreeMap<CoreId, Option<Worker>>,
    metrics: Arc<Metrics>,
}

impl WorkerThreads {
    /// Starts the threads and returns the first worker, which takes over the ports.
    pub(crate) fn start(
        cores: Vec<(Core, RespFrontend)>,
        runtime: &mut Runtime,
    ) -> io::Result<StartedWorkers> {
        let listener = runtime.resp_listener.take().expect("the workers are started once");
        let mut listeners = vec![Listener { listener, port: Port::default() }];
        listeners.append(&mut runtime.more_listeners);
        let mut ports = (listeners, std::mem::take(&mut runtime.negotiator));
        let polls = cores[1..].iter().map(|_| Poll::new()).collect::<io::Result<Vec<Poll>>>()?;
        let mut wakers = vec![runtime.waker.clone()];
        for poll in &polls {
            wakers.push(Arc::new(Waker::new(poll.registry(), Token(WAKER))?));
        }
        let mut parts = cores.into_iter().zip(Mailbox::all(wakers));
        let mut worker = |poll: &Poll| -> io::Result<Worker> {
            let ((core, resp), mailbox) = parts.next().expect("there is a core for each poll");
            let (listeners, negotiator) = std::mem::take(&mut ports);
            let sockets = ClientSockets::new(listeners, negotiator, poll.registry().try_clone()?)?;
            Ok(Worker::new(core, resp, mailbox, sockets, runtime))
        };
        let first = worker(&runtime.poll)?;
        let mut loans = Vec::new();
        for poll in polls {
            let worker = worker(&poll)?;
            let (lend, lent) = sync_channel(1);
            let (give_back, given_back) = sync_channel(1);
            loans.push(Loan { give: give_back, take: lent });
            let loan = Loan { give: lend, take: given_back };
            let metrics = runtime.metrics.clone();
            std::thread::Builder::new()
                .name(format!("quartet-core-{}", loans.len()))
                .stack_size(STACK_BYTES)
                .spawn(move || {
                    // The other workers depend on this one's messages, so the whole process exits.
                    if catch_unwind(AssertUnwindSafe(|| serve(worker, poll, &loan, &metrics))).is_err() {
                        std::process::exit(PANICKED);
                    }
                })?;
        }
        let others = WorkerThreads { loans, asked: BTreeMap::new(), metrics: runtime.metrics.clone() };
        Ok(StartedWorkers { first, others })
    }

    /// Waits until each thread has finished its turn, and takes its worker. A thread whose worker
    /// is not returned exits when `self` is dropped.
    pub(crate) fn borrow(&mut self, first: &Worker) -> Vec<Worker> {
        self.borrow_unless(first, |_| false).expect("it waits for every worker")
    }

    /// Takes the workers as `borrow` does, unless one is running a slow command. The caller must
    /// then try again in each turn.
    pub(crate) fn try_borrow(&mut self, first: &Worker) -> Option<Vec<Worker>> {
        self.borrow_unless(first, |core| first.watched.is_slow(core))
    }

    fn borrow_unless(&mut self, first: &Worker, is_slow: impl Fn(CoreId) -> bool) -> Option<Vec<Worker>> {
        let all = || first.core.layout().siblings();
        let is_any_slow = all().any(&is_slow);
        let mut new: Vec<CoreId> = all().filter(|core| !is_any_slow || is_slow(*core)).collect();
        new.retain(|core| !self.asked.contains_key(core));
        for core in &new {
            self.asked.insert(*core, None);
            first.mailbox.send(*core, ThreadMessage::Lend);
        }
        if is_any_slow {
            return None;
        }
        for (core, lent) in &mut self.asked {
            while lent.is_none() && !is_slow(*core) {
                *lent = self.loans[core.index() - 1].take.recv_timeout(SLOW_POLL_INTERVAL).ok();
            }
        }
        if self.asked.values().all(Option::is_some) {
            self.metrics.worker_pauses.inc();
            return std::mem::take(&mut self.asked).into_values().collect();
        }
        // Workers that were slow before stay paused. Otherwise two could take turns forever.
        let prompt = self.asked.extract_if(.., |core, lent| lent.is_some() && new.contains(core));
        let prompt = prompt.filter_map(|(_, worker)| worker).collect();
        self.give_back(prompt);
        None
    }

    /// Returns the workers, which resumes their threads.
    pub(crate) fn give_back(&self, workers: Vec<Worker>) {
        for worker in workers {
            let loan = &self.loans[worker.core.layout().me.index() - 1];
            loan.give.send(worker).expect("the threads end together");
        }
    }
}

fn serve(mut worker: Worker, mut poll: Poll, loan: &Loan, metrics: &Metrics) -> Option<()> {
    let mut events = Events::with_capacity(EVENTS_PER_POLL);
    let mut poller = Poller::default();
    let mut scratch = vec![0; SCRATCH_BYTES];
    worker.watched.attach();
    loop {
        let rest = if worker.has_pending_work() {
            Duration::ZERO
        } else {
            worker.next_deadline() - worker.clock.mono()
        };
        poller.wait(&mut poll, &mut events, rest).expect("cannot poll for network events");
        worker.watched.begin_turn();
        metrics.worker_turns.inc();
        for event in events.iter().filter(|event| event.token().0 >= RESP) {
            worker.sockets.ready(event, &mut worker.resp);
        }
        let now = worker.clock.now();
        worker.receive_messages(now);
        if worker.mailbox.is_any_full() {
            std::thread::sleep(PAUSE_WHILE_FULL);
        } else {
            worker.read_clients(now, &mut scratch);
        }
        worker.receive_messages(now);
        worker.serve_statistics(now);
        worker.drain();
        worker.flush();
        worker.watched.end_turn();
        if std::mem::take(&mut worker.is_wanted) {
            worker.mailbox.send(CoreId::FIRST, ThreadMessage::Wake);
            loan.give.send(worker).ok()?;
            worker = loan.take.recv().ok()?;
        }
        if worker.resp.needs_all_workers() {
            worker.mailbox.send(CoreId::FIRST, ThreadMessage::Lend);
        }
    }
}
