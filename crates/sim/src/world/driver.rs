//! The driver of a simulated node: starts its process, steps its core, and carries out the core's
//! outputs.
//!
//! Like the real driver, a step passes all pending inputs to the core and then flushes once. If a
//! machine is set to crash among its outputs, the driver carries out only a random number of them.
//! Crashes thus occur at every boundary between two outputs, and must be safe there.
//!
//! Invariant: a core sees only its own machine's clocks, and never the result of an earlier
//! process's disk job. A frame, however, may reach a later process than the one it was sent to.

use crate::coverage::{FrameOutcome, Incident};
use crate::runner::verdict::Failure;
use crate::trace::describe;
use crate::world::happenings::Happening;
use crate::world::machine::{Crash, Process, Program, lane_index};
use crate::world::random::Random;
use crate::world::schedule::{Instant, MILLISECOND};
use crate::world::wires::Piece;
use crate::world::{Event, World, bootstrap, id_of, number_of};
use bytes::Bytes;
use checker::shiviz::{Host, Stamp};
use metadata::bootstrap::{
    BootstrapMessage, BootstrapRound, BootstrapSet, Input as BootstrapInput, Output as BootstrapOutput,
};
use node::Core;
use proto::peer::sequencer::HOME;
use proto::request::conflict_record::ConflictRecord;
use proto::time::Mono;
use storage::disk::DiskJob;
use storage::identity::Identity;
use worker::event::Event as Observation;
use worker::io::{Input, Output};

/// The tick interval during bootstrap, in nanoseconds.
const BOOTSTRAP_TICK_NS: u64 = 100 * MILLISECOND;

impl World {
    /// Starts a machine's process. It runs a core if the data directory has an identity or a
    /// bootstrap set is prepared, and the bootstrap protocol otherwise.
    pub(crate) fn start(&mut self, node: usize) {
        self.machines[node].start_planned = false;
        let machine = &self.machines[node];
        if machine.process.is_some() || machine.is_lost || machine.is_outside {
            return;
        }
        let mut random = self.power_on(node);
        let machine = &mut self.machines[node];
        let ready = self.ready_set.clone();
        match bootstrap::next_start(&mut machine.disk, node, ready.as_ref()) {
            Ok(Some((identity, set))) => self.start_core(node, identity, set),
            Ok(None) => {
                let stored = bootstrap::load_stored(&mut machine.disk);
                let wanted = bootstrap::wanted(&self.params, &mut random);
                let round = BootstrapRound::new(
                    bootstrap::initial_member(node),
                    wanted,
                    bootstrap::drawn(&mut random),
                    stored,
                );
                self.begin_process(node, Program::Bootstrapping(Box::new(round)));
            }
            Err(_) if self.machines[node].disk.capacity_bytes.is_some() => self.waits_for_space(node),
            Err(why) => self.fail(Failure::safety("the identity survives", why)),
        }
    }

    /// Prepares a machine for its next process. Returns that process's random stream.
    pub(super) fn power_on(&mut self, node: usize) -> Random {
        let machine = &mut self.machines[node];
        let mut random = machine.random.fork("process", self.processes);
        machine.has_power = true;
        self.timing.start_clock(machine, self.schedule.now(), &mut random);
        random
    }

    /// Starts the cores of a node, or returns the error with which it rejects its data directory.
    pub(super) fn try_start_core(
        &mut self,
        node: usize,
        identity: Identity,
        set: BootstrapSet,
    ) -> Result<(), String> {
        let clocks_now = self.machines[node].clocks.now(self.now());
        let mut random = self.machines[node].random.fork("cores", self.processes);
        let config = self.config(node, identity, set, &mut random);
        let cores = Core::start_all(&config, &mut self.machines[node].disk, clocks_now)
            .map_err(|error| error.to_string())?;
        let cores = self.timing.schedule_cores(cores, clocks_now, random);
        self.machines[node].is_misdirected = false;
        self.checkers.started(node, &cores.node);
        self.begin_process(node, Program::Core(Box::new(cores)));
        Ok(())
    }

    fn start_core(&mut self, node: usize, identity: Identity, set: BootstrapSet) {
        let incarnation = identity.incarnation;
        match self.try_start_core(node, identity, set) {
            Ok(()) => {}
            Err(_) if self.machines[node].disk.capacity_bytes.is_some() => self.waits_for_space(node),
            // The error message asks for `quartet rebuild`, and the operator runs it.
            Err(_) if self.machines[node].is_damaged => self.rebuild(node),
            Err(error) => self.fail(Failure::safety(
                "a node starts again after crashes",
                format!("node {}, start {incarnation}: {error}", id_of(node)),
            )),
        }
    }

    /// A node cannot start on a disk without space. It is started again and again until it can.
    fn waits_for_space(&mut self, node: usize) {
        self.coverage.incident(Incident::NoSpaceToStart);
        self.start_after(node, 200 * MILLISECOND);
    }

    fn begin_process(&mut self, node: usize, program: Program) {
        self.processes += 1;
        let kind = if matches!(program, Program::Core(_)) { "starts" } else { "founds" };
        let process = Process::new(self.processes, program, self.nodes());
        self.machines[node].process = Some(process);
        self.note(node, kind, String::new);
        self.trace.happened(Host::Node(node), || kind.to_owned());
        self.wake(node);
        self.update_links();
    }

    /// Hands an input to a process, and plans a step for it.
    pub(crate) fn enqueue(&mut self, node: usize, input: Input) {
        let Some(process) = &mut self.machines[node].process else { return };
        process.inbox.push(input);
        self.wake(node);
    }

    /// Plans a step of a process, at the end of its batching time.
    pub(crate) fn wake(&mut self, node: usize) {
        let delay = self.timing.jitter_ns(self.params.batch_ns, &mut self.random);
        let at = self.now().after(delay);
        self.step_at(node, at);
    }

    fn step_at(&mut self, node: usize, at: Instant) {
        let machine = &mut self.machines[node];
        let at = at.max(machine.paused_until);
        let Some(process) = &mut machine.process else { return };
        if process.step_at.is_none_or(|due| at < due) {
            process.step_at = Some(at);
            let process = process.number;
            self.schedule.at(at, Event::Steps { node, process });
        }
    }

    pub(crate) fn process_steps(&mut self, node: usize, number: u64) {
        let now = self.now();
        let paused_until = self.machines[node].paused_until;
        let Some(process) =
            self.machines[node].process(number).filter(|process| process.step_at == Some(now))
        else {
            return;
        };
        process.step_at = None;
        if paused_until > now {
            self.step_at(node, paused_until);
            return;
        }
        match &process.program {
            Program::Core(_) => self.core_steps(node, number),
            Program::Bootstrapping(_) => self.bootstrap_steps(node, BootstrapInput::Tick),
        }
    }

    fn core_steps(&mut self, node: usize, process: u64) {
        let now = self.now();
        let machine = &mut self.machines[node];
        let drained_at = machine.clocks.now(now);
        let clocks_now = machine.clock_before_pause.take().unwrap_or(drained_at);
        let Some(Process { program: Program::Core(core), inbox, .. }) = &mut machine.process else { return };
        let inputs = std::mem::take(inbox);
        core.stalls = self.params.stalls_workers && now.0 < self.params.safety_ns;
        if machine.reports_space {
            core.step(clocks_now, Input::DiskSpace { free_bytes: machine.disk.free_bytes() });
        }
        if core.next_deadline() <= clocks_now.mono {
            core.step(clocks_now, Input::Tick);
        }
        for input in inputs {
            core.step(clocks_now, input);
        }
        let mut outputs = core.flush(clocks_now, drained_at);
        let has_written = core.has_written();
        let is_busy = core.take_busy_notice();
        let deadline = core.next_deadline();
        let reads_by_lease = core.needs_lease_recheck();
        let dies = if outputs.is_empty() { None } else { machine.dies_among_outputs };
        if dies.is_some() {
            outputs.truncate(machine.random.index(outputs.len() + 1));
        }
        // The checkers also run before a crash, because some of what the core has applied may
        // already be in flight to other nodes.
        self.check_node(node);
        self.offline_clients_see_step(node, [clocks_now.wall_ms, drained_at.wall_ms]);
        self.pinned_session_sees_step(node);
        if let Some(power_lost) = dies {
            self.carry_out(node, process, outputs);
            self.crash(node, power_lost);
            return;
        }
        match self.machines[node].pauses_before_reply_ns.take_if(|_| reads_by_lease || has_written) {
            None => self.carry_out(node, process, outputs),
            Some(span_ns) => {
                self.machines[node].paused_until = now.after(span_ns);
                self.schedule.after(span_ns, Event::Resumes { node, process, outputs });
            }
        }
        if reads_by_lease {
            self.schedule_lease_recheck(node);
        } else {
            self.wake_at_mono(node, deadline);
        }
        if is_busy {
            self.send_busy_notices(node);
        }
        self.poll_user_commands(node);
    }

    /// The watchdog tells the peers that a worker runs a slow command.
    fn send_busy_notices(&mut self, from: usize) {
        for to in 0..self.nodes() {
            if self.machines[from].connection(to).is_some() && !self.network.is_cut(from, to) {
                self.schedule.after(self.network.latency_ns(from, to), Event::BusyNoticeArrives { to, from });
            }
        }
    }

    /// The core must read the clock again before it replies to lease reads. The process may be
    /// descheduled before that, briefly or for a long time.
    fn schedule_lease_recheck(&mut self, node: usize) {
        let now = self.now();
        let machine = &mut self.machines[node];
        if let Some(span_ns) = machine.pauses_before_recheck_ns.take() {
            machine.paused_until = machine.paused_until.max(now.after(span_ns));
        }
        let delay = self.timing.jitter_ns(50_000, &mut machine.random);
        self.step_at(node, now.after(delay.max(1_000)));
    }

    fn wake_at_mono(&mut self, node: usize, deadline: Mono) {
        let at = self.machines[node].clocks.instant_of(deadline).max(self.now().after(1_000));
        self.step_at(node, at);
    }

    pub(super) fn carry_out(&mut self, node: usize, process: u64, outputs: Vec<Output>) {
        if let Some(Process { program: Program::Core(cores), .. }) = self.machines[node].process(process) {
            let written = cores.take_written();
            self.write_to_clients(node, written);
        }
        for output in outputs {
            if self.machines[node].process(process).is_none() {
                // The process crashed during a pause, or after sending a vote (`voter_dies`).
                return;
            }
            match output {
                Output::Answer { .. } => unreachable!("the frontends take all replies"),
                Output::Send { to, frame } => self.send_frame(node, number_of(to), frame, false),
                Output::Relay { to, frame } => self.send_frame(node, number_of(to), frame, true),
                Output::Disk(job) => self.begin_job(node, job),
                Output::Conflicts { records } => {
                    for record in &records {
                        self.note_conflict(node, record);
                    }
                }
                Output::Event(observation) => self.observe(node, observation),
                Output::MembersChanged
                | Output::Admin { .. }
                | Output::WorkerBatch { .. }
                | Output::Push { .. }
                | Output::Changed { .. } => {}
                Output::Stopped => {
                    self.note(node, "stopped", String::new);
                    self.happenings.record(|| Happening::Stopped { node });
                    self.end_process(node, false);
                    return;
                }
                // The disk is full or an fsync failed, so the node must exit.
                Output::Fatal { message } if self.machines[node].must_exit => {
                    self.coverage.incident(Incident::ExitedOnDiskError);
                    return self.exit(node, message);
                }
                // The node restarts for the forced recovery of a group.
                Output::StartAgain { message } if self.machines.iter().any(|machine| machine.is_lost) => {
                    return self.exit(node, message);
                }
                // The controlling test may have removed its node or recovered a group.
                Output::Forgotten { message } | Output::StartAgain { message }
                    if !self.machines[node].is_supervised =>
                {
                    return self.exit(node, message);
                }
                Output::Fatal { message }
                | Output::Forgotten { message }
                | Output::StartAgain { message } => {
                    self.fail(Failure::crash(format!("node {} exited: {message}", id_of(node))));
                    return;
                }
            }
        }
    }

    /// Ends a process that exits for a legitimate reason.
    fn exit(&mut self, node: usize, message: String) {
        self.happenings.record(|| Happening::Exited { node, message });
        if self.machines[node].is_supervised {
            self.crash(node, false);
        } else {
            self.crash_node(node, Crash::Kill);
        }
    }

    fn note_conflict(&mut self, node: usize, record: &ConflictRecord) {
        self.note(node, "records", || format!("{record:?}"));
        self.checkers.records.appended(node, record);
    }

    fn send_frame(&mut self, from: usize, to: usize, frame: Bytes, is_relayed: bool) {
        if let Some(leader) = self.link_faults.take_paused_leader(&frame, self.now()) {
            self.hide_candidate(from, leader);
        }
        // No rule may hold a message that a cut drops.
        let passed =
            if self.network.is_cut(from, to) { Some(frame) } else { self.rules.apply(from, to, frame) };
        let Some(frame) = passed else { return };
        let leaves = match self.machines[from].connection(to) {
            Some(connection) => self.wires.get(from, to).offer(connection, frame, is_relayed),
            None => Some(frame),
        };
        match leaves {
            Some(frame) => self.frame_leaves(from, to, frame),
            None => self.begin_piece(from, to),
        }
    }

    fn begin_piece(&mut self, from: usize, to: usize) {
        if let Some(span_ns) = self.wires.get(from, to).begin_piece() {
            self.schedule.after(span_ns, Event::PieceLeaves { from, to });
        }
    }

    pub(crate) fn piece_leaves(&mut self, from: usize, to: usize) {
        match self.wires.get(from, to).end_piece(self.machines[from].connection(to)) {
            Piece::Last(frame) => self.frame_leaves(from, to, frame),
            Piece::Partial if !self.network.is_cut(from, to) => {
                self.schedule.after(self.network.latency_ns(from, to), Event::PieceArrives { to, from });
            }
            Piece::Partial | Piece::Dropped => {}
        }
        self.begin_piece(from, to);
    }

    fn frame_leaves(&mut self, node: usize, to: usize, frame: Bytes) {
        let linked = self.machines[node].connection(to).is_some();
        let is_cut = self.network.is_cut(node, to);
        let mut deliveries = if linked { self.network.send(node, to, frame.len()) } else { Vec::new() };
        self.network.keep_order(node, to, self.schedule.now(), &mut deliveries);
        let meddled = self.link_faults.apply(node, to, self.schedule.now(), &frame, &mut deliveries);
        self.coverage.frame(meddled.unwrap_or(match deliveries.len() {
            0 if is_cut => FrameOutcome::Cut,
            0 => FrameOutcome::Lost,
            1 => FrameOutcome::Delivered,
            _ => FrameOutcome::Doubled,
        }));
        let fate = [deliveries.len() as u8];
        self.trace.add(self.schedule.now(), Some(node), "sends", &fate, || {
            let fate = match deliveries.len() {
                0 => " LOST",
                1 => "",
                _ => " TWICE",
            };
            format!("to {}{fate}: {}", to + 1, describe::frame(&frame))
        });
        let stamp = self.trace.sent(Host::Node(node), || {
            (!describe::is_keepalive(&frame)).then(|| format!("to {}: {}", to + 1, describe::frame(&frame)))
        });
        let is_voter_to_die = self.machines[node].dies_of_votes && describe::gives_a_vote(&frame);
        for delay in deliveries {
            let bytes = frame.clone();
            self.schedule.after(delay, Event::Arrives { to, from: node, bytes, stamp });
        }
        if is_voter_to_die {
            self.voter_dies(node, to);
        }
    }

    pub(crate) fn frame_arrives(&mut self, to: usize, from: usize, bytes: Bytes, stamp: Stamp) {
        let checksum = bytes.get(36..40).unwrap_or_default();
        self.trace.add(self.schedule.now(), Some(to), "hears", checksum, || {
            format!("{}: {}", from + 1, describe::frame(&bytes))
        });
        self.trace
            .received(Host::Node(to), stamp, || format!("from {}: {}", from + 1, describe::frame(&bytes)));
        self.enqueue(to, Input::Frame { from: id_of(from), bytes });
    }

    fn begin_job(&mut self, node: usize, job: DiskJob) {
        let lane = lane_index(job.lane);
        let Some(process) = &mut self.machines[node].process else { return };
        process.lanes[lane].push_back(job);
        if process.lanes[lane].len() == 1 {
            self.begin_first_job(node, lane);
        }
    }

    fn begin_first_job(&mut self, node: usize, lane: usize) {
        let disk = self.params.disk;
        let machine = &mut self.machines[node];
        let Some(process) = &machine.process else { return };
        let Some(job) = process.lanes[lane].front() else { return };
        let delay = self.timing.disk_job_ns(job, disk, machine.disk_slowness, &mut machine.random);
        self.schedule.after(delay, Event::DiskDone { node, process: process.number, lane });
    }

    pub(crate) fn disk_done(&mut self, node: usize, number: u64, lane: usize) {
        let now = self.now();
        let machine = &mut self.machines[node];
        let Some(process) = machine.process.as_mut().filter(|process| process.number == number) else {
            return;
        };
        if machine.stalled_until > now {
            let at = machine.stalled_until;
            return self.schedule.at(at, Event::DiskDone { node, process: number, lane });
        }
        let Some(job) = process.lanes[lane].pop_front() else { return };
        let result = storage::disk::run(&mut machine.disk, &job.ops);
        machine.must_exit |= result.as_ref().is_err_and(|error| error.sync || error.full);
        self.trace.add(self.schedule.now(), Some(node), "disk", &job.id.0.to_le_bytes(), || {
            format!("job {} of {} operations", job.id.0, job.ops.len())
        });
        self.enqueue(node, Input::DiskDone { job: job.id, result });
        self.begin_first_job(node, lane);
    }

    fn observe(&mut self, node: usize, observation: Observation) {
        self.coverage.observation(&observation);
        if let Observation::LogSynced { .. } = observation {
            return;
        }
        self.happenings.record(|| Happening::Observed { node, observation: Box::new(observation.clone()) });
        self.note(node, "event", || format!("{observation:?}"));
        self.trace.happened(Host::Node(node), || format!("{observation:?}"));
        match observation {
            Observation::GroupPoisoned { group, why } => {
                self.fail(Failure::crash(format!("node {}, group {group}: {why}", id_of(node))));
            }
            Observation::ReplicaWanted { group } => {
                self.checkers.replica_wanted(node, group);
                self.offline_clients_see_new_replica(node, group);
            }
            Observation::ReplicaGone { group, .. } => {
                self.offline_clients_see_new_replica(node, group);
            }
            Observation::Rerouted { .. } => self.observe_new_route(),
            Observation::TransferBegun { group: HOME, .. } => {
                self.sequencer_handover_at = Some(self.now());
                self.leader_changes();
            }
            Observation::TransferBegun { .. } | Observation::LeaderElected { .. } => self.leader_changes(),
            _ => {}
        }
    }

    // Bootstrap

    pub(crate) fn bootstrap_arrives(&mut self, to: usize, message: BootstrapMessage) {
        let Some(process) = &self.machines[to].process else { return };
        if let Program::Bootstrapping(_) = process.program {
            self.bootstrap_steps(to, BootstrapInput::Message(message));
        } else if let Some(mut answering) = self.stored_bootstrap_round(to) {
            // A bootstrapped node still replies to initial members that start late.
            let mono = self.machines[to].clocks.now(self.now()).mono;
            answering.step(mono, BootstrapInput::Message(message));
            while let Some(output) = answering.drain() {
                if let BootstrapOutput::Send { to: address, message } = output {
                    self.send_bootstrap(to, &address, message);
                }
            }
        }
    }

    /// The bootstrap state of a node that already serves, loaded from its disk.
    fn stored_bootstrap_round(&mut self, node: usize) -> Option<BootstrapRound> {
        let machine = &mut self.machines[node];
        let stored = bootstrap::load_stored(&mut machine.disk)?;
        let mut random = machine.random.fork("latecomers", 0);
        let wanted = bootstrap::wanted(&self.params, &mut random);
        Some(BootstrapRound::new(
            bootstrap::initial_member(node),
            wanted,
            bootstrap::drawn(&mut random),
            Some(stored),
        ))
    }

    fn bootstrap_steps(&mut self, node: usize, input: BootstrapInput) {
        let now = self.now();
        let machine = &mut self.machines[node];
        let mono = machine.clocks.now(now).mono;
        let Some(Process { program: Program::Bootstrapping(round), .. }) = &mut machine.process else {
            return;
        };
        round.step(mono, input);
        let mut outputs = Vec::new();
        while let Some(output) = round.drain() {
            if let BootstrapOutput::Store(stored) = &output {
                if let Err(error) = bootstrap::store(&mut machine.disk, stored) {
                    outputs.push(BootstrapOutput::Failed(error.to_string()));
                    break;
                }
                round.step(mono, BootstrapInput::Stored);
            } else {
                outputs.push(output);
            }
        }
        for output in outputs {
            match output {
                BootstrapOutput::Send { to, message } => self.send_bootstrap(node, &to, message),
                BootstrapOutput::Bootstrapped(set) => self.bootstrapped(node, set),
                BootstrapOutput::Failed(why) => {
                    self.fail(Failure::safety(
                        "initial members with equal settings bootstrap a cluster",
                        why,
                    ));
                }
                BootstrapOutput::Join(_) => {
                    let why = format!("node {} was left out", id_of(node));
                    self.fail(Failure::safety(
                        "initial members with equal settings bootstrap a cluster",
                        why,
                    ));
                }
                BootstrapOutput::Waiting(_) | BootstrapOutput::Store(_) => {}
            }
        }
        self.step_at(node, now.after(BOOTSTRAP_TICK_NS));
    }

    fn send_bootstrap(&mut self, node: usize, to: &metadata::Address, message: BootstrapMessage) {
        let Some(to) = bootstrap::node_at(to) else { return };
        for delay in self.network.send(node, to, 200) {
            let message = Box::new(message.clone());
            self.schedule.after(delay, Event::BootstrapArrives { to, message });
        }
    }

    fn bootstrapped(&mut self, node: usize, set: BootstrapSet) {
        self.note(node, "founded", || set.cluster.to_string());
        if let Err(failure) = self.checkers.bootstrapped(&set) {
            self.fail(failure);
            return;
        }
        match bootstrap::next_start(&mut self.machines[node].disk, node, Some(&set)) {
            Ok(Some((identity, set))) => {
                // The process continues with the same clocks. It gets a new number, because it now
                // runs a core and opens links.
                self.machines[node].process = None;
                self.start_core(node, identity, set);
            }
            Ok(None) => {}
            Err(why) => self.fail(Failure::safety("the identity survives", why)),
        }
    }
}
