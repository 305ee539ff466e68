//! The event loop of the first worker. Each turn reads all ready sockets, steps the core with the
//! input, flushes the core once, submits its disk jobs, and writes all sockets.
//!
//! The loop never waits for an fsync: it processes the next batch while one is in flight. The
//! core makes all decisions; the driver only moves bytes and reads the clock. The other workers
//! have their own threads (`workers`).
//!
//! After a stop signal the node reports that it is not ready, and keeps serving for `--stop-delay`.
//! Then it shuts down in steps:
//!
//! 1. The driver stops accepting connections.
//! 2. The core transfers its leaderships while it still serves requests.
//! 3. Requests in flight complete, and their replies are written.
//! 4. The disk threads finish.
//!
//! Steps 2 to 4 each have a timeout, and a second signal exits immediately. Every acknowledged
//! write is already durable, so an unfinished disk job loses none.

mod cpu_waits;
pub(crate) mod discovery;
mod faults;
mod node_wide;
pub(crate) mod not_ready;
pub(crate) mod runtime;
mod settings_log;
pub(crate) mod watchdog;

use crate::admin::Admin;
use crate::disk::threads::DiskThreads;
use crate::error::ServerError;
use crate::faults::{FaultClient, HeldFaults, PendingFaults, Playground};
use crate::links::LinkEvent;
use crate::workers::{StartedWorkers, Worker, WorkerThreads};
use discovery::Discovery;
use metadata::bootstrap::{BootstrapRound, Input as BootstrapInput, Output as BootstrapOutput, Stage};
use mio::Token;
use not_ready::Unready;
use proto::ids::NodeId;
use proto::time::{Mono, Now};
use resp::FirstWorker;
use runtime::{LINKS, RESP, Runtime, SIGNALS};
use std::time::Duration;
use worker::io::{Busy, Input, Output};

/// How long the core may take to transfer its leaderships and fsync.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// How long connections may take to receive their last replies.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
const BOOTSTRAP_TICK: Duration = Duration::from_millis(500);
const MAX_SLEEP: Duration = Duration::from_secs(1);
/// How long the disk threads may take to finish. All limits together are shorter than the time that
/// `packaging/quartet.service` gives a stop.
const DISK_TIMEOUT: Duration = Duration::from_secs(30);
/// After this long, the driver logs which disk writes are unfinished.
const DISK_WARNING_DELAY: Duration = Duration::from_secs(1);
/// How often a stopping node checks whether the disk threads have finished.
const DISK_POLL_INTERVAL: Duration = Duration::from_millis(2);
/// How often a stopping node checks whether its clients have their last replies.
const DRAIN_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How often a paused node checks for a stop signal.
const PAUSE_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The progress of a shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Serving,
    /// The node still serves, while load balancers notice that it is not ready.
    Delaying {
        until: Mono,
    },
    /// The core transfers its leaderships.
    Stopping {
        until: Mono,
    },
    /// The connections receive their last replies.
    Draining {
        until: Mono,
    },
}

/// A node that serves.
pub(crate) struct Driver {
    runtime: Runtime,
    worker: Worker,
    others: WorkerThreads,
    /// The bootstrap state machine, if this node is an initial member.
    bootstrap: Option<Box<BootstrapRound>>,
    discovery: Discovery,
    me: NodeId,
    lanes: DiskThreads,
    phase: Phase,
    stop_delay: Duration,
    /// Whether a peer has accepted this process as a member.
    was_member: bool,
    next_bootstrap_tick: Mono,
    link_events: Vec<LinkEvent>,
    /// Fault commands in flight.
    held_faults: HeldFaults<FaultClient>,
    pending_faults: PendingFaults,
    playground: Playground,
    first: FirstWorker,
    /// Relayed commands and health checks in flight.
    admin: Admin,
    unready: Unready,
    next_incident_sample: Mono,
    settings_log: settings_log::SettingsLog,
}

impl Driver {
    /// Creates the driver and starts connecting to all members.
    pub(crate) fn new(
        mut runtime: Runtime,
        workers: StartedWorkers,
        bootstrap: Option<Box<BootstrapRound>>,
        discovery: Discovery,
        lanes: DiskThreads,
        me: NodeId,
        stop_delay: Duration,
    ) -> Driver {
        let StartedWorkers { first: worker, others } = workers;
        let now = runtime.clock.mono();
        runtime.links.follow(worker.core.metadata(), now);
        Driver {
            first: FirstWorker::new(&worker.resp, now),
            settings_log: settings_log::SettingsLog::new(&worker.core.metadata().settings),
            runtime,
            worker,
            others,
            bootstrap,
            discovery,
            me,
            lanes,
            phase: Phase::Serving,
            stop_delay,
            was_member: false,
            next_bootstrap_tick: now,
            link_events: Vec::new(),
            held_faults: HeldFaults::new(),
            pending_faults: PendingFaults::new(me),
            playground: Playground::new(crate::os::random::number()),
            admin: Admin::new(crate::os::random::number()),
            unready: Unready::new(now),
            next_incident_sample: now,
        }
    }

    /// Serves until the node is stopped. Calls `ready` once, when the node serves for the first
    /// time.
    pub(crate) fn run(mut self, ready: impl FnOnce()) -> Result<(), ServerError> {
        let mut ready = Some(ready);
        self.runtime.signals.end_at_once(false);
        self.worker.watched.attach();
        if self.runtime.clock_trust.doubt().is_some() {
            self.follow_clock_trust(self.runtime.clock.now());
        }
        self.drain()?;
        self.first.await_users(&self.worker.core, self.runtime.clock.mono());
        crate::startup::open_node::check_loaded(&self.runtime.security)?;
        loop {
            self.runtime.wait(self.poll_timeout())?;
            self.worker.watched.begin_turn();
            self.runtime.metrics.worker_turns.inc();
            let now = self.runtime.clock.now();
            let signals = self.take_events();
            if signals > 0 && !self.begin_stop(now, signals) {
                return Ok(());
            }
            if matches!(self.phase, Phase::Delaying { until } if now.mono >= until) {
                self.hand_over(now);
            }
            if self.runtime.clock_trust.update(now.mono) {
                self.follow_clock_trust(now);
            }
            self.read(now)?;
            self.drain()?;
            self.first.settle_users(&self.worker.core, now.mono);
            self.run_node_commands(now)?;
            if self.worker.mailbox.is_any_full() {
                // A thread lends its worker only after emptying its queue, so this waits for that.
                self.with_all(|_, _| ());
            }
            self.poll_bootstrap(now.mono)?;
            self.faults(now.mono);
            self.playground()?;
            self.runtime.links.flush(now.mono);
            self.worker.flush();
            let now = self.runtime.clock.now();
            if let Some(ready) = ready.take_if(|_| self.first.poll_ready(&self.worker.core, now.mono)) {
                ready();
            }
            if now.mono >= self.next_incident_sample {
                self.next_incident_sample = now.mono + crate::incidents::SAMPLE_INTERVAL;
                self.runtime.host.sample_incidents(&self.worker.core);
            }
            if self.phase == Phase::Serving && self.unready.poll(&self.worker.core, now) {
                self.runtime.calls.log_unready();
            }
            self.worker.watched.end_turn();
            if self.is_over(now) {
                break;
            }
            // Pause only after writing the replies, so that the requesting client gets its own.
            if let Some(span) = self.runtime.links.faults().take_pause()
                && !self.pause(span)
            {
                return Ok(());
            }
        }
        let Driver { mut runtime, lanes, worker, mut others, .. } = self;
        drop(others.borrow(&worker));
        drop(worker); // this frees descriptors, and a disk thread may wait for one
        if finish(lanes, &mut runtime) {
            runtime.signals.end_at_once(true);
            drop(runtime.calls);
            runtime.http.join();
        }
        Ok(())
    }

    /// Passes the verdict on the clock to the cores, and logs it.
    fn follow_clock_trust(&mut self, now: Now) {
        let doubt = self.runtime.clock_trust.doubt();
        match doubt {
            Some(why) => tracing::info!(
                "linearizable reads of replicated shards use no leases, because {why}; see --trust-clock"
            ),
            None => tracing::info!("linearizable reads use leases again"),
        }
        self.worker.core.step(now, Input::ClockMayStop { may_stop: doubt.is_some() });
    }

    /// How long the loop may sleep.
    fn poll_timeout(&self) -> Duration {
        let now = self.runtime.clock.mono();
        let has_clients = self.worker.has_pending_work() && !self.first.is_settling(&self.worker.core, now);
        if has_clients || self.runtime.links.wants_a_turn() {
            return Duration::ZERO;
        }
        let stop = match self.phase {
            Phase::Serving => now + MAX_SLEEP,
            Phase::Delaying { until } | Phase::Stopping { until } => until,
            Phase::Draining { .. } => now + DRAIN_POLL_INTERVAL,
        };
        let pending_faults = self
            .pending_faults
            .deadline()
            .into_iter()
            .chain(self.held_faults.deadline())
            .min()
            .unwrap_or(stop);
        let first = [
            self.worker.next_deadline(),
            self.runtime.links.deadline(now),
            self.next_bootstrap_tick,
            stop,
            pending_faults,
        ];
        first.into_iter().fold(now + MAX_SLEEP, Mono::min) - now
    }

    /// Dispatches the poll events. Returns the number of stop signals received.
    fn take_events(&mut self) -> usize {
        let mut signals = 0;
        for event in &self.runtime.events {
            let Token(token) = event.token();
            if token >= RESP {
                self.worker.sockets.ready(event, &mut self.worker.resp);
            } else if token >= LINKS {
                self.runtime.links.ready(token, crate::os::readiness::of(event));
            } else if token == SIGNALS {
                signals += self.runtime.signals.take();
            }
        }
        signals
    }

    /// Steps the core with everything that has arrived.
    fn read(&mut self, now: Now) -> Result<(), ServerError> {
        let is_settling = self.first.is_settling(&self.worker.core, now.mono);
        let Runtime { links, poll, scratch, calls, security, sentinel, .. } = &mut self.runtime;
        links.turn(poll.registry(), now.mono, scratch, &mut self.link_events);
        // After the sockets, so that a sibling's earlier actions are handled before these bytes.
        self.worker.receive_messages(now);
        for event in self.link_events.drain(..) {
            if matches!(event, LinkEvent::Up(_) | LinkEvent::Down(_)) {
                security.set_protected_peers(links.protected_peers());
                sentinel.learn(links.client_ports());
            }
            match event {
                LinkEvent::Up(node) => {
                    self.was_member = true;
                    self.worker.core.step(now, Input::LinkUp { node });
                }
                LinkEvent::Down(node) => self.worker.core.step(now, Input::LinkDown { node }),
                LinkEvent::Busy(node) => self.worker.core.step(now, Input::Busy(Busy::Peer(node))),
                LinkEvent::Receiving(node) => self.worker.core.step(now, Input::Busy(Busy::Receiving(node))),
                LinkEvent::Frame { from, bytes } => {
                    self.worker.resp.trace_received(&bytes);
                    self.worker.core.step(now, Input::Frame { from, bytes });
                }
                LinkEvent::Bootstrap { message, .. } => match (&message.stage, &mut self.bootstrap) {
                    (Stage::Joining, _) => {
                        self.discovery.handle_join(&message.sender, &mut self.worker.core, links, now);
                    }
                    (stage, _) if stage.is_about_joining() => {}
                    (_, Some(bootstrap))
                        if self.worker.core.bootstrap_set().member(message.sender.id).is_some() =>
                    {
                        bootstrap.step(now.mono, BootstrapInput::Message(*message));
                    }
                    (stage, _) if stage.is_bootstrapping() => {
                        self.discovery.announce_cluster(
                            &message.sender.peer,
                            &self.worker.core,
                            links,
                            now.mono,
                        );
                    }
                    _ => {}
                },
                LinkEvent::Outdated(message) => return Err(ServerError::new(message)),
                LinkEvent::Removed(message) => return Err(ServerError::removed(message, self.was_member)),
                LinkEvent::Expected { .. } => {} // only before bootstrap
                LinkEvent::FaultReplied { from, number, answer } => {
                    self.pending_faults.on_reply(from, number, answer, now.mono)
                }
                LinkEvent::Playground { from, message } => self.playground.receive(from, message),
                LinkEvent::ConnectionRefused(node) => {
                    self.pending_faults.is_down(node, now.mono);
                    if self.playground.is_down(node) {
                        links.drop_fault_requests(node);
                    }
                }
            }
        }
        while let Some((job, result)) = self.lanes.finished() {
            self.worker.core.step(now, Input::DiskDone { job, result });
        }
        if let Some(free_bytes) = self.lanes.free_bytes() {
            self.worker.core.step(now, Input::DiskSpace { free_bytes });
        }
        if let Some(span) = self.worker.watched.take_cpu_wait() {
            self.worker.core.step(now, Input::CpuWait { span });
        }
        self.first.follow_users(&self.worker.core);
        calls.update_readiness(|| self.worker.core.has_caught_up() && !links.is_shut_out());
        calls.turn(&mut self.worker.core, &mut self.worker.resp, now);
        if !is_settling {
            self.worker.read_clients(now, scratch);
        }
        self.worker.receive_messages(now);
        if now.mono >= self.worker.core.next_deadline() {
            self.worker.core.step(now, Input::Tick);
            self.first.announce_master(&mut self.worker.core, now);
        }
        self.worker.serve_statistics(now);
        Ok(())
    }

    /// Flushes the core and handles its outputs. Repeats while replies under a lease need another
    /// clock reading.
    fn drain(&mut self) -> Result<(), ServerError> {
        self.flush_core()?;
        while self.worker.finish_delivery() {
            self.flush_core()?;
        }
        Ok(())
    }

    /// One flush. It reads the clock after all input of this turn, because the process may have
    /// slept since the turn began.
    fn flush_core(&mut self) -> Result<(), ServerError> {
        let clock = self.runtime.clock;
        let now = clock.now();
        let outputs = self.worker.flush_core(now);
        // Not earlier than anything that was read in this turn: a slow link holds its frames from
        // this moment on.
        let sent = clock.mono();
        for output in outputs {
            let Some(output) = self.worker.deliver(output, sent) else { continue };
            match output {
                Output::Answer { connection, outcome, achieved, .. } => {
                    self.runtime.calls.complete(
                        &mut self.worker.core,
                        &mut self.worker.resp,
                        connection,
                        (outcome, achieved),
                        clock.now(),
                    );
                }
                Output::Changed { .. } | Output::Push { .. } | Output::WorkerBatch { .. } => {
                    unreachable!("the worker has delivered it")
                }
                Output::Send { to, frame } => self.runtime.links.send(to, frame, sent),
                Output::Relay { to, frame } => self.runtime.links.relay(to, frame, sent),
                Output::Disk(job) => self.lanes.submit(job),
                Output::Conflicts { records } => self.runtime.conflicts.push(records),
                Output::Admin { from, message } => self.admin.receive(from, message),
                Output::Event(event) => {
                    self.runtime.metrics.observe(&event);
                    observe::event_text::log(&event);
                }
                Output::MembersChanged => {
                    self.runtime.links.follow(self.worker.core.metadata(), now.mono);
                    self.settings_log.follow(&self.worker.core.metadata().settings);
                }
                Output::Stopped => self.begin_drain(clock.now()),
                Output::Fatal { message } => return Err(ServerError::new(message)),
                Output::Forgotten { message } => return Err(ServerError::until_emptied(message)),
                Output::StartAgain { message } => return Err(ServerError::until_next_start(message)),
            }
        }
        Ok(())
    }

    /// Keeps replying to initial members that have not completed bootstrap.
    fn poll_bootstrap(&mut self, now: Mono) -> Result<(), ServerError> {
        if now < self.next_bootstrap_tick {
            return self.drain_bootstrap(now);
        }
        self.next_bootstrap_tick = now + BOOTSTRAP_TICK;
        self.discovery.propose_zone(self.me, &mut self.worker.core, self.runtime.clock.now());
        self.discovery.search_peers(&self.worker.core, &mut self.runtime.links, now);
        if let Some(bootstrap) = &mut self.bootstrap {
            bootstrap.step(now, BootstrapInput::Tick);
        }
        self.drain_bootstrap(now)
    }

    fn drain_bootstrap(&mut self, now: Mono) -> Result<(), ServerError> {
        let Some(bootstrap) = &mut self.bootstrap else { return Ok(()) };
        while let Some(output) = bootstrap.drain() {
            match output {
                BootstrapOutput::Send { to, message } => {
                    self.runtime.links.send_bootstrap(&to, &message, now)
                }
                BootstrapOutput::Failed(message) => return Err(ServerError::new(message)),
                // The bootstrap file and the identity file already contain this.
                BootstrapOutput::Store(_) => bootstrap.step(now, BootstrapInput::Stored),
                BootstrapOutput::Bootstrapped(_) | BootstrapOutput::Join(_) | BootstrapOutput::Waiting(_) => {
                }
            }
        }
        Ok(())
    }

    /// Pauses the node for `span`, like SIGSTOP. The operating system keeps accepting connections
    /// and bytes, time passes, and the disk threads finish their jobs. A signal ends the pause.
    /// Returns false if the process must exit immediately.
    fn pause(&mut self, span: Duration) -> bool {
        tracing::warn!("fault: pausing this node for {} ms", span.as_millis());
        let begun = self.runtime.clock.mono();
        let workers = self.others.borrow(&self.worker);
        let _still = self.runtime.http.pause();
        let mut signals = 0;
        while signals == 0 && self.runtime.clock.mono() - begun < span {
            std::thread::sleep(PAUSE_POLL_INTERVAL.min(span));
            signals = self.runtime.signals.take();
        }
        self.others.give_back(workers);
        tracing::warn!("fault: this node has resumed");
        signals == 0 || self.begin_stop(self.runtime.clock.now(), signals)
    }

    /// Handles a stop signal. Returns false if the process must exit immediately.
    fn begin_stop(&mut self, now: Now, signals: usize) -> bool {
        if self.phase != Phase::Serving || signals > 1 {
            tracing::warn!("stopping immediately; requests in flight have an unknown outcome");
            return false;
        }
        self.runtime.calls.report_stopping();
        if self.stop_delay.is_zero() {
            self.hand_over(now);
        } else {
            let delay_ms = self.stop_delay.as_millis();
            tracing::info!("stopping in {delay_ms} ms (--stop-delay): still serving, but no longer ready");
            self.phase = Phase::Delaying { until: now.mono + self.stop_delay };
        }
        true
    }

    fn hand_over(&mut self, now: Now) {
        tracing::info!("stopping: transferring leadership and finishing requests in flight");
        self.phase = Phase::Stopping { until: now.mono + STOP_TIMEOUT };
        self.worker.sockets.stop_accepting();
        self.runtime.http.stop_accepting();
        self.worker.core.step(now, Input::Stop);
    }

    fn begin_drain(&mut self, now: Now) {
        if !matches!(self.phase, Phase::Draining { .. }) {
            self.phase = Phase::Draining { until: now.mono + DRAIN_TIMEOUT };
        }
    }

    /// Whether the shutdown is complete.
    fn is_over(&mut self, now: Now) -> bool {
        match self.phase {
            Phase::Serving | Phase::Delaying { .. } => false,
            Phase::Stopping { until } => {
                if now.mono >= until {
                    tracing::warn!("leadership transfer timed out; stopping anyway");
                    self.begin_drain(now);
                }
                false
            }
            Phase::Draining { until } => {
                let is_empty = self.with_all(|workers, now| {
                    for worker in &mut *workers {
                        worker.resp.drain(&mut worker.core, now);
                    }
                    workers.iter().all(|worker| worker.resp.is_empty())
                });
                (is_empty && self.runtime.calls.is_empty()) || now.mono >= until
            }
        }
    }
}

/// Waits for the disk threads to finish their jobs. Returns false after a signal or a timeout, in
/// which case the process must exit immediately.
fn finish(mut lanes: DiskThreads, runtime: &mut Runtime) -> bool {
    lanes.close();
    let begun = runtime.clock.mono();
    let mut has_logged = false;
    while let Some(writes) = lanes.unfinished() {
        let waited = runtime.clock.mono() - begun;
        if runtime.signals.take() > 0 || waited >= DISK_TIMEOUT {
            tracing::warn!(
                "stopping immediately: the disk has not finished writing {writes}; no acknowledged write is lost"
            );
            return false;
        }
        if waited >= DISK_WARNING_DELAY && !has_logged {
            has_logged = true;
            tracing::warn!(
                "stopping: waiting for the disk to finish writing {writes}; send another signal to exit immediately, which loses no acknowledged write"
            );
        }
        std::thread::sleep(DISK_POLL_INTERVAL);
    }
    true
}
