//! The event loop of the first worker. Each turn reads all ready sockets, steps the core with the
//! input, flushes the core once, submits its disk jobs, and writes all sockets.
//!
//! The loop never waits for the disk: it processes the next batch while an fsync is in flight. The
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

pub(crate) mod discovery;
pub(crate) mod not_ready;
pub(crate) mod runtime;
pub(crate) mod watchdog;

use crate::admin::Admin;
use runtime::{Body, LINKS, RESP, SIGNALS};
use crate::workers::{OtherCores, Seat};
use crate::disk::threads::DiskThreads;
use crate::faults::{Asker, FaultCommand, PendingFaults};
use crate::frontends::resp::{FaultRequest, is_foreign};
use discovery::Greeter;
use crate::links::LinkEvent;
use crate::error::Refusal;
use not_ready::Unready;
use metadata::bootstrap::{Founding, Input as FoundingInput, Output as FoundingOutput, Stage};
use mio::Token;
use node::core::Core;
use node::core::inspect::whole_node::WholeNode;
use node::io::{Busy, Input, Output};
use proto::ids::NodeId;
use proto::time::{Mono, Now};
use std::time::Duration;

/// How long the core may take to transfer its leaderships and fsync.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// How long connections may take to receive their last replies.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
const FOUNDING_TICK: Duration = Duration::from_millis(500);
const LONGEST_SLEEP: Duration = Duration::from_secs(1);
/// How long the disk threads may take to finish. All limits together are shorter than the time that
/// `packaging/quartet.service` gives a stop.
const DISK_TIMEOUT: Duration = Duration::from_secs(30);
/// After this long, the driver logs which disk writes are unfinished.
const DISK_PATIENCE: Duration = Duration::from_secs(1);
/// How long a node that has just started may hold back clients while the cluster upgrades to the
/// newest protocol version that all members support. A new cluster upgrades almost immediately, and
/// would reject transactions until then.
const LONGEST_SETTLING: Duration = Duration::from_secs(2);
/// How often a stopping node checks whether the disk threads have finished.
const DISK_GLANCE: Duration = Duration::from_millis(2);
/// How often a stopping node checks whether its clients have their last replies.
const DRAIN_GLANCE: Duration = Duration::from_millis(20);
/// How often a paused node checks for a stop signal.
const PAUSE_GLANCE: Duration = Duration::from_millis(20);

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
    body: Body,
    seat: Seat,
    others: OtherCores,
    /// The bootstrap state machine, if this node is an initial member.
    founding: Option<Box<Founding>>,
    greeter: Greeter,
    me: NodeId,
    lanes: DiskThreads,
    phase: Phase,
    stop_delay: Duration,
    /// Whether a peer has accepted this process as a member.
    was_member: bool,
    next_founding_tick: Mono,
    link_events: Vec<LinkEvent>,
    /// Fault commands in flight.
    desk: PendingFaults,
    /// New fault commands from clients of other workers.
    asked_elsewhere: Vec<FaultRequest>,
    /// Relayed commands and health checks in flight.
    admin: Admin,
    unready: Unready,
    /// Clients may be held back until this time; `None` once the node has been ready.
    settles_until: Option<Mono>,
}

impl Driver {
    /// Creates the driver and starts connecting to all members.
    pub(crate) fn new(
        mut body: Body,
        (seat, others): (Seat, OtherCores),
        founding: Option<Box<Founding>>,
        greeter: Greeter,
        lanes: DiskThreads,
        me: NodeId,
        stop_delay: Duration,
    ) -> Driver {
        let now = body.clock.mono();
        body.links.follow(seat.core.metadata(), now);
        Driver {
            body,
            seat,
            others,
            founding,
            greeter,
            me,
            lanes,
            phase: Phase::Serving,
            stop_delay,
            was_member: false,
            next_founding_tick: now,
            link_events: Vec::new(),
            desk: PendingFaults::new(me),
            asked_elsewhere: Vec::new(),
            admin: Admin::new(crate::os::random::number()),
            unready: Unready::new(now),
            settles_until: Some(now + LONGEST_SETTLING),
        }
    }

    /// Serves until the node is stopped. Calls `ready` once, when the node serves for the first
    /// time.
    pub(crate) fn run(mut self, ready: impl FnOnce()) -> Result<(), Refusal> {
        let mut ready = Some(ready);
        self.body.signals.end_at_once(false);
        self.seat.watched.attach();
        loop {
            self.body.wait(self.rest())?;
            self.seat.watched.begin_turn();
            let now = self.body.clock.now();
            let signals = self.take_events();
            if signals > 0 && !self.begin_stop(now, signals) {
                return Ok(());
            }
            if matches!(self.phase, Phase::Delaying { until } if now.mono >= until) {
                self.hand_over(now);
            }
            self.read(now)?;
            self.drain()?;
            self.speak_for_all_cores()?;
            if self.seat.mailbox.is_any_full() {
                // A thread lends its worker only after emptying its queue, so this waits for that.
                self.with_all(|_, _| ());
            }
            self.founding(now.mono)?;
            self.faults(now.mono);
            self.body.links.flush(now.mono);
            self.seat.flush();
            let now = self.body.clock.now();
            if let Some(ready) = ready.take_if(|_| self.seat.core.is_ready() && !self.is_settling(now.mono)) {
                self.settles_until = None;
                ready();
            }
            if self.phase == Phase::Serving && self.unready.look(&self.seat.core, now) {
                self.with_all(|seats, now| not_ready::tell(&whole(seats).status(now)));
            }
            self.seat.watched.end_turn();
            if self.is_over(now) {
                break;
            }
            // Pause only after writing the replies, so that the requesting client gets its own.
            if let Some(span) = self.body.links.faults().take_pause()
                && !self.stand_still(span)
            {
                return Ok(());
            }
        }
        let Driver { mut body, lanes, seat, others, .. } = self;
        drop(others.borrow(&seat));
        drop(seat); // this frees descriptors, and a disk thread may wait for one
        if finish(lanes, &mut body) {
            body.signals.end_at_once(true);
            drop(body.calls);
            body.http.join();
        }
        Ok(())
    }

    /// How long the loop may sleep.
    fn rest(&self) -> Duration {
        let now = self.body.clock.mono();
        let has_clients = self.seat.resp.has_pending_work() && !self.is_settling(now);
        if has_clients || self.body.links.wants_a_turn() {
            return Duration::ZERO;
        }
        let stop = match self.phase {
            Phase::Serving => now + LONGEST_SLEEP,
            Phase::Delaying { until } | Phase::Stopping { until } => until,
            Phase::Draining { .. } => now + DRAIN_GLANCE,
        };
        let desk = self.desk.deadline().unwrap_or(stop);
        let first =
            [self.seat.next_deadline(), self.body.links.deadline(now), self.next_founding_tick, stop, desk];
        first.into_iter().fold(now + LONGEST_SLEEP, Mono::min) - now
    }

    /// Whether clients are held back until the cluster has upgraded its protocol version.
    fn is_settling(&self, now: Mono) -> bool {
        self.settles_until.is_some_and(|until| now < until) && self.seat.core.may_go_on()
    }

    /// Dispatches the poll events. Returns the number of stop signals received.
    fn take_events(&mut self) -> usize {
        let mut signals = 0;
        for event in &self.body.events {
            let Token(token) = event.token();
            if token >= RESP {
                self.seat.resp.ready(token, event.into());
            } else if token >= LINKS {
                self.body.links.ready(token, event.into());
            } else if token == SIGNALS {
                signals += self.body.signals.take();
            }
        }
        signals
    }

    /// Steps the core with everything that has arrived.
    fn read(&mut self, now: Now) -> Result<(), Refusal> {
        let is_settling = self.is_settling(now.mono);
        let Body { links, poll, scratch, calls, .. } = &mut self.body;
        links.turn(poll.registry(), now.mono, scratch, &mut self.link_events);
        // After the sockets, so that a sibling's earlier actions are handled before these bytes.
        self.seat.take_posts(now);
        for event in self.link_events.drain(..) {
            match event {
                LinkEvent::Up(node) => {
                    self.was_member = true;
                    self.seat.core.step(now, Input::LinkUp { node });
                }
                LinkEvent::Down(node) => self.seat.core.step(now, Input::LinkDown { node }),
                LinkEvent::Busy(node) => self.seat.core.step(now, Input::Busy(Busy::Peer(node))),
                LinkEvent::Frame { from, bytes } => {
                    self.seat.resp.trace().received(&bytes);
                    self.seat.core.step(now, Input::Frame { from, bytes });
                }
                LinkEvent::Founding(message) => match (&message.stage, &mut self.founding) {
                    (Stage::Joining, _) => {
                        self.greeter.greet(&message.founder, &mut self.seat.core, links, now);
                    }
                    (stage, _) if stage.is_about_joining() => {}
                    (_, Some(founding)) if self.seat.core.founding().member(message.founder.id).is_some() => {
                        founding.step(now.mono, FoundingInput::Message(*message));
                    }
                    (stage, _) if stage.is_bootstrapping() => {
                        self.greeter.announce_cluster(
                            &message.founder.peer,
                            &self.seat.core,
                            links,
                            now.mono,
                        );
                    }
                    _ => {}
                },
                LinkEvent::Outdated(sentence) => return Err(Refusal::new(sentence)),
                LinkEvent::Removed(sentence) => return Err(Refusal::removed(sentence, self.was_member)),
                LinkEvent::Expected { .. } => {} // only before bootstrap
                LinkEvent::FaultAnswer { from, number, answer } => {
                    self.desk.answered(from, number, answer, now.mono)
                }
                LinkEvent::NobodyThere(node) => self.desk.is_down(node, now.mono),
            }
        }
        while let Some((job, result)) = self.lanes.finished() {
            self.seat.core.step(now, Input::DiskDone { job, result });
        }
        if let Some(free_bytes) = self.lanes.free_bytes() {
            self.seat.core.step(now, Input::DiskSpace { free_bytes });
        }
        if !is_settling {
            self.seat.read_clients(now, scratch);
        }
        calls.turn(&mut self.seat.core, now);
        self.seat.take_posts(now);
        if now.mono >= self.seat.core.next_deadline() {
            self.seat.core.step(now, Input::Tick);
        }
        Ok(())
    }

    /// Flushes the core and handles its outputs. Repeats while replies under a lease need another
    /// clock reading.
    fn drain(&mut self) -> Result<(), Refusal> {
        self.carry_out()?;
        while self.seat.core.needs_lease_recheck() {
            self.carry_out()?;
        }
        Ok(())
    }

    /// One flush. It reads the clock after all input of this turn, because the process may have
    /// slept since the turn began.
    fn carry_out(&mut self) -> Result<(), Refusal> {
        let clock = self.body.clock;
        let now = clock.now();
        self.seat.report_busy_cores(now);
        let outputs = self.seat.core.drain(now);
        // Not earlier than anything that was read in this turn: a slow link holds its frames from
        // this moment on.
        let sent = clock.mono();
        for output in outputs {
            match output {
                Output::Answer { connection, outcome, achieved, .. } if is_foreign(connection) => {
                    self.body.calls.complete(
                        &mut self.seat.core,
                        connection,
                        (outcome, achieved),
                        clock.now(),
                    );
                }
                Output::Answer { .. }
                | Output::Changed { .. }
                | Output::Push { .. }
                | Output::Mail { .. } => self.seat.deliver(output, sent),
                Output::Send { to, frame } => {
                    self.seat.resp.trace().sent(&frame);
                    self.body.links.send(to, frame, sent);
                }
                Output::Relay { to, frame } => self.body.links.relay(to, frame, sent),
                Output::Disk(job) => self.lanes.submit(job),
                Output::Admin { from, message } => self.admin.receive(from, message),
                Output::Event(event) => {
                    self.seat.resp.trace().noticed(&event);
                    self.body.metrics.observe(&event);
                    observe::event_text::log(&event);
                }
                Output::MembersChanged => {
                    self.body.links.follow(self.seat.core.metadata(), now.mono);
                }
                Output::Stopped => self.begin_drain(clock.now()),
                Output::Fatal { message } => return Err(Refusal::new(message)),
                Output::Forgotten { message } => return Err(Refusal::until_emptied(message)),
                Output::StartAgain { message } => return Err(Refusal::until_next_start(message)),
            }
        }
        Ok(())
    }

    /// Runs `action` on all workers while their threads wait.
    fn with_all<R>(&mut self, action: impl FnOnce(&mut [&mut Seat], Now) -> R) -> R {
        let mut lent = self.others.borrow(&self.seat);
        let mut seats: Vec<&mut Seat> = [&mut self.seat].into_iter().chain(&mut lent).collect();
        let result = action(&mut seats, self.body.clock.now());
        self.others.give_back(lent);
        result
    }

    /// Runs the commands and HTTP calls that need the whole node.
    fn speak_for_all_cores(&mut self) -> Result<(), Refusal> {
        let is_wanted = self.seat.is_wanted || self.admin.wants_a_turn(self.body.clock.mono());
        if !(is_wanted || self.seat.resp.needs_all_workers() || self.body.calls.needs_all_workers()) {
            return Ok(());
        }
        let mut lent = self.others.borrow(&self.seat);
        self.exchange_mail(&mut lent)?;
        let mut seats: Vec<&mut Seat> = [&mut self.seat].into_iter().chain(&mut lent).collect();
        let now = self.body.clock.now();
        Seat::run_parked(&mut seats, now);
        self.admin.turn(&mut seats, self.body.calls.admin_requests(), now);
        seats.iter_mut().for_each(|seat| seat.resp.add_to_metrics());
        self.body.calls.report(&whole(&seats), now);
        // A command's effects reach every worker before its client continues.
        self.exchange_mail(&mut lent)?;
        self.exchange_mail(&mut lent)?;
        self.asked_elsewhere.extend(lent.iter_mut().flat_map(|seat| seat.resp.fault_commands()));
        self.seat.is_wanted = false;
        self.others.give_back(lent);
        Ok(())
    }

    /// Lets each worker receive and send messages, the first worker last.
    fn exchange_mail(&mut self, lent: &mut [Seat]) -> Result<(), Refusal> {
        for seat in lent {
            seat.take_posts(self.body.clock.now());
            seat.drain();
        }
        self.seat.take_posts(self.body.clock.now());
        self.drain()
    }

    /// Keeps replying to initial members that have not completed bootstrap.
    fn founding(&mut self, now: Mono) -> Result<(), Refusal> {
        if now < self.next_founding_tick {
            return self.answer_founders(now);
        }
        self.next_founding_tick = now + FOUNDING_TICK;
        self.greeter.tell_zone(self.me, &mut self.seat.core, self.body.clock.now());
        self.greeter.knock(&self.seat.core, &mut self.body.links, now);
        if let Some(founding) = &mut self.founding {
            founding.step(now, FoundingInput::Tick);
        }
        self.answer_founders(now)
    }

    fn answer_founders(&mut self, now: Mono) -> Result<(), Refusal> {
        let Some(founding) = &mut self.founding else { return Ok(()) };
        while let Some(output) = founding.drain() {
            match output {
                FoundingOutput::Send { to, message } => self.body.links.send_founding(&to, &message, now),
                FoundingOutput::Refused(sentence) => return Err(Refusal::new(sentence)),
                // The bootstrap file and the identity file already contain this.
                FoundingOutput::Store(_) => founding.step(now, FoundingInput::Stored),
                FoundingOutput::Founded(_) | FoundingOutput::Join(_) | FoundingOutput::Waiting(_) => {}
            }
        }
        Ok(())
    }

    /// Sends fault commands to the nodes, and their results to the clients.
    fn faults(&mut self, now: Mono) {
        let mut asked = self.seat.resp.fault_commands();
        asked.append(&mut self.asked_elsewhere);
        let asked = asked
            .into_iter()
            .map(|(connection, request, command)| (Asker::Resp(connection, request), command));
        let asked: Vec<(Asker, FaultCommand)> = asked.chain(self.body.calls.fault_commands()).collect();
        let links = &mut self.body.links;
        for (asker, command) in asked {
            let members = self.seat.core.metadata().members.keys().copied().collect();
            let is_allowed = links.faults().is_allowed();
            self.desk.begin(asker, command, &members, is_allowed, now);
        }
        self.desk.tick(now);
        while let Some((node, number, order)) = self.desk.next_order() {
            // Only the local node replies immediately.
            if let Some(answer) = links.order(node, number, &order, now) {
                self.desk.answered(node, number, answer, now);
            }
        }
        if let Some(view) = links.faults().take_news().map(std::sync::Arc::new) {
            self.with_all(|seats, _| seats.iter_mut().for_each(|seat| seat.resp.show_faults(view.clone())));
            self.body.calls.show_faults(view);
        }
        for ended in self.desk.ended() {
            ended.silent.iter().for_each(|node| self.body.links.forget_orders(*node));
            match ended.asker {
                Asker::Resp(connection, request) => {
                    let core = self.seat.resp.core_of(connection).index();
                    self.with_all(|seats, _| {
                        seats[core].resp.complete_fault(connection, request, ended.result, now);
                        seats[core].flush();
                    });
                }
                // If the receiver is gone, the client has hung up.
                Asker::Http(answer) => drop(answer.send(ended.result)),
            }
        }
    }

    /// Pauses the node for `span`, like SIGSTOP. The operating system keeps accepting connections
    /// and bytes, time passes, and the disk threads finish their jobs. A signal ends the pause.
    /// Returns false if the process must exit immediately.
    fn stand_still(&mut self, span: Duration) -> bool {
        tracing::warn!("fault: pausing this node for {} ms", span.as_millis());
        let begun = self.body.clock.mono();
        let seats = self.others.borrow(&self.seat);
        let _still = self.body.http.pause();
        let mut signals = 0;
        while signals == 0 && self.body.clock.mono() - begun < span {
            std::thread::sleep(PAUSE_GLANCE.min(span));
            signals = self.body.signals.take();
        }
        self.others.give_back(seats);
        tracing::warn!("fault: this node has resumed");
        signals == 0 || self.begin_stop(self.body.clock.now(), signals)
    }

    /// Handles a stop signal. Returns false if the process must exit immediately.
    fn begin_stop(&mut self, now: Now, signals: usize) -> bool {
        if self.phase != Phase::Serving || signals > 1 {
            tracing::warn!("stopping immediately; requests in flight have an unknown outcome");
            return false;
        }
        self.body.calls.report_stopping();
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
        self.seat.resp.stop_accepting(self.body.poll.registry());
        self.body.http.stop_accepting();
        self.seat.core.step(now, Input::Stop);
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
                let is_empty = self.with_all(|seats, now| {
                    seats.iter_mut().for_each(|seat| seat.resp.drain(&mut seat.core, now));
                    seats.iter().all(|seat| seat.resp.is_empty())
                });
                (is_empty && self.body.calls.is_empty()) || now.mono >= until
            }
        }
    }
}

fn whole<'a>(seats: &'a [&mut Seat]) -> WholeNode<&'a Core> {
    WholeNode(seats.iter().map(|seat| &*seat.core).collect())
}

/// Waits for the disk threads to finish their jobs. Returns false after a signal or a timeout, in
/// which case the process must exit immediately.
fn finish(mut lanes: DiskThreads, body: &mut Body) -> bool {
    lanes.close();
    let begun = body.clock.mono();
    let mut has_told = false;
    while let Some(writes) = lanes.unfinished() {
        let waited = body.clock.mono() - begun;
        if body.signals.take() > 0 || waited >= DISK_TIMEOUT {
            tracing::warn!(
                "stopping immediately: the disk has not finished writing {writes}; no acknowledged write is lost"
            );
            return false;
        }
        if waited >= DISK_PATIENCE && !has_told {
            has_told = true;
            tracing::warn!(
                "stopping: waiting for the disk to finish writing {writes}; send another signal to exit immediately, which loses no acknowledged write"
            );
        }
        std::thread::sleep(DISK_GLANCE);
    }
    true
}
