//! Injects the planned faults and schedules their end.
//!
//! Invariant: the end of every fault is fixed when it begins: a crashed process restarts, a
//! partition heals, a pause ends. The exception is a wall clock jump, which lasts until the
//! liveness phase.

use crate::faults::{Fault, Kind, Victim};
use crate::world::machine::Program;
use crate::world::network::{PartitionId, Shape};
use crate::world::schedule::{MILLISECOND, SECOND};
use crate::world::{Ending, Event, World};
use worker::io::Input;

/// The minimum downtime of an origin that crashes after replying, in nanoseconds.
const BACK_AT_ONCE_NS: u64 = 20 * MILLISECOND;
/// How far behind its wall clock may then be, in milliseconds. This is within the offset that peers
/// accept.
const MAX_BEHIND_MS: i64 = 480;

/// A paused leader is isolated within this time, in nanoseconds: about one election timeout.
const EARLY_NS: u64 = 300 * MILLISECOND;
/// How long a candidate's frames are dropped after its voter crashes, in nanoseconds: several
/// elections.
const MUTED_NS: u64 = 1_500 * MILLISECOND;

/// The shapes that cut only some of the links.
const PARTIAL: [Shape; 5] =
    [Shape::QuorumLoss, Shape::ConstrainedElection, Shape::Chained, Shape::OneWay, Shape::Random];

impl World {
    /// Draws the plan's next fault and puts it into the schedule.
    pub(crate) fn plan_next_fault(&mut self) {
        if self.params.faults.kinds.is_empty() {
            return;
        }
        let Some(plan) = &mut self.plan else { return };
        let left = &self.params.limits;
        loop {
            let (calm_ns, fault) = plan.draw();
            match (left.calm_ns, &left.only_faults) {
                (Some(_), Some(only)) if only.last().is_none_or(|last| *last < fault.number) => return,
                (Some(_), Some(only)) if !only.contains(&fault.number) => continue,
                _ => {}
            }
            // The warm-up is calm already.
            let calm_ns = left.calm_ns.unwrap_or(if fault.number == 1 { calm_ns / 4 } else { calm_ns });
            let calm_ns = calm_ns + self.params.warm_up_ns.saturating_sub(self.schedule.now().0);
            return self.schedule.after(calm_ns, Event::FaultBegins(Box::new(fault)));
        }
    }

    pub(crate) fn fault_begins(&mut self, fault: Fault) {
        if self.plan.is_none() {
            return;
        }
        self.plan_next_fault();
        self.faults_due = fault.number;
        if self.params.limits.only_faults.as_ref().is_some_and(|only| !only.contains(&fault.number)) {
            return;
        }
        if self.outages.has(fault.kind) {
            return;
        }
        let victim = self.victim(fault.victim);
        self.coverage.fault(fault.kind);
        let now = self.now();
        self.timeline.borrow_mut().interrupt(now);
        self.trace.add(now, None, fault.kind.name(), &[], || {
            format!("fault {}: node {}, {} ms", fault.number, victim + 1, fault.length_ns / MILLISECOND)
        });
        match fault.kind {
            Kind::PowerLoss => self.crash_for(victim, true, fault.length_ns),
            Kind::Kill => self.crash_for(victim, false, fault.length_ns),
            Kind::PowerLossAmongOutputs | Kind::KillAmongOutputs => {
                let machine = &mut self.machines[victim];
                let serves = machine.process.as_ref().is_some_and(|process| process.core().is_some());
                machine.dies_among_outputs = serves.then_some(fault.kind == Kind::PowerLossAmongOutputs);
            }
            Kind::PowerLossOfAll => {
                for node in 0..self.nodes() {
                    let length_ns = self.random.span(fault.length_ns);
                    self.crash_for(node, true, length_ns);
                }
            }
            Kind::Partition => {
                self.coverage.shape(fault.shape);
                let partition = self.network.partition(fault.shape, victim);
                self.heal_after(partition, fault.length_ns);
            }
            Kind::PartialPartition => {
                let shape = PARTIAL[fault.detail as usize % PARTIAL.len()];
                self.coverage.shape(shape);
                let partition = self.network.partition(shape, victim);
                let length_ns = (3 * fault.length_ns).min(10 * SECOND);
                self.heal_after(partition, length_ns);
            }
            Kind::Outage => self.begin_outage(victim, self.outage_length_ns(fault)),
            Kind::SecondFault => self.plan_second_fault(victim, fault),
            Kind::SlowLink => self.plan_slow_link(victim, fault),
            Kind::Clog => self.link_faults.clog(victim, now.after(fault.length_ns)),
            Kind::HalfDead => self.link_faults.swallow(victim, now.after(2 * fault.length_ns)),
            Kind::LateVotes => {
                self.link_faults.delay_votes(now.after((4 * fault.length_ns).min(10 * SECOND)))
            }
            Kind::ReplicaMoves => crate::faults::replica_moves::move_replica(self, fault.detail),
            Kind::VoterDies => {
                // The leader restarts soon. It may then campaign in the same term as another
                // candidate, and ask the same voters.
                let leader = self.victim(Victim::Leader);
                for node in (0..self.nodes()).filter(|node| *node != leader) {
                    self.machines[node].dies_of_votes = true;
                }
                self.crash_for(leader, false, fault.length_ns.min(SECOND / 2));
            }
            Kind::LinkFlap => self.flap_links(victim),
            Kind::LossStorm => {
                self.network.storm_loss_ppm = 50_000 + (fault.detail % 400_000) as u32;
                self.schedule.after(fault.length_ns, Event::FaultEnds(Ending::LossEnds));
            }
            Kind::SlowNetwork => {
                self.network.storm_slowness = 2 + fault.detail % 30;
                self.schedule.after(fault.length_ns, Event::FaultEnds(Ending::SlownessEnds));
            }
            Kind::Pause => self.pause(victim, fault.length_ns, fault.detail),
            Kind::LongPause => self.pause(victim, 2 * SECOND + 3 * fault.length_ns, fault.detail),
            Kind::WakesCutOff => {
                let node = self.victim(Victim::Leader);
                let pause_ns = SECOND + fault.length_ns / 2;
                self.pause(node, pause_ns, fault.detail);
                // Mostly this is before another leader is elected. So this one has not noticed that
                // it is deposed when it wakes.
                let ending = Ending::CutOff { node, length_ns: pause_ns + fault.length_ns };
                self.schedule.after(fault.detail % EARLY_NS, Event::FaultEnds(ending));
            }
            Kind::GracefulStop => self.stop_gracefully(victim, fault.length_ns),
            Kind::SlowDisk => {
                self.machines[victim].disk_slowness = 5 + fault.detail % 100;
                self.schedule.after(fault.length_ns, Event::FaultEnds(Ending::DiskRecovers(victim)));
            }
            Kind::LostDisk | Kind::FlippedBits => self.damage_disk(victim, fault.kind, fault.length_ns),
            Kind::MisdirectedWrite => self.misdirect(victim, fault.length_ns),
            Kind::FailedSync => {
                let machine = &mut self.machines[victim];
                machine.disk.fails_next_sync =
                    machine.process.as_ref().is_some_and(|process| process.core().is_some());
            }
            Kind::FullDisk => {
                let machine = &mut self.machines[victim];
                let left = fault.detail % (2 * 4 * self.params.segment_bytes);
                machine.disk.capacity_bytes = Some(machine.disk.bytes() + left);
                machine.reports_space = true;
                let length_ns = (2 * fault.length_ns).min(10 * SECOND);
                self.schedule.after(length_ns, Event::FaultEnds(Ending::SpaceReturns(victim)));
            }
            Kind::Stall => {
                let length_ns = SECOND + fault.length_ns;
                self.machines[victim].stalled_until = now.after(length_ns);
            }
            Kind::LateAppends => self.link_faults.delay_appends(victim, now.after(2 * fault.length_ns), 0),
            Kind::LateGrants => {
                self.link_faults.delay_grants(now.after(fault.length_ns));
                if fault.detail.is_multiple_of(2) {
                    self.schedule.after(fault.length_ns, Event::FaultEnds(Ending::PowerFlickers(victim)));
                }
            }
            Kind::ClockLeap => {
                let clocks = &mut self.machines[victim].clocks;
                clocks.jump_wall((fault.detail % 400) as i64 - 200 - clocks.wall_offset_ms());
            }
            Kind::MutedLeader => {
                let leader = self.victim(Victim::Leader);
                let until = now.after(EARLY_NS + 100 * MILLISECOND + fault.detail % (200 * MILLISECOND));
                // With five replicas, one follower can get the entries without committing them.
                for to in (0..self.nodes()).filter(|to| *to != victim || self.params.replicas < 5) {
                    self.link_faults.swallow_direction(leader, to, until);
                }
                self.link_faults.delay_appends(leader, until.after(EARLY_NS), EARLY_NS);
            }
            Kind::UnheardCandidate => {
                let leader = self.victim(Victim::Leader);
                self.machines[leader].paused_until = now.after(2 * EARLY_NS);
                self.link_faults.await_candidate(leader, now.after(2 * EARLY_NS));
            }
            Kind::NapsCutOff => {
                let pause_ns = 300 * MILLISECOND + fault.length_ns;
                self.pause(victim, pause_ns, fault.detail);
                let partition = self.network.partition(Shape::Isolate, victim);
                self.heal_after(partition, pause_ns + 20 * MILLISECOND);
            }
            Kind::LeaderNaps => {
                let leader = self.victim(Victim::Leader);
                let follower = if victim == leader { (leader + 1) % self.nodes() } else { victim };
                let pause_ns = 100 * MILLISECOND + fault.detail % (50 * MILLISECOND);
                self.pause_now(leader, pause_ns, true);
                self.link_faults.delay_appends(follower, now.after(pause_ns + 100 * MILLISECOND), 0);
            }
            Kind::ReceiptsLost => {
                let delay_ns = 10 * MILLISECOND + fault.detail % (50 * MILLISECOND);
                for node in 0..self.nodes() {
                    let length_ns = if node == victim {
                        delay_ns
                    } else {
                        delay_ns + self.random.span(150 * MILLISECOND)
                    };
                    self.machines[node].stalled_until = now.after(length_ns + 1);
                }
                self.schedule.after(delay_ns, Event::FaultEnds(Ending::PowerFlickers(victim)));
            }
            Kind::CutOff => {
                self.coverage.shape(Shape::Isolate);
                let partition = self.network.partition(Shape::Isolate, victim);
                let length_ns = (4 * fault.length_ns).min(10 * SECOND);
                self.heal_after(partition, length_ns);
            }
            Kind::OriginDies => {
                // Half of the time the node restarts at once, so its next writes closely follow its
                // unreplicated ones.
                let at_once = (fault.detail / 2).is_multiple_of(2);
                let length_ns = if at_once { BACK_AT_ONCE_NS } else { fault.length_ns };
                self.machines[victim].dies_after_reply_ns = Some(length_ns);
                if fault.detail.is_multiple_of(2) {
                    // Isolation ensures that no other node has the writes that it acknowledged.
                    let partition = self.network.partition(Shape::Isolate, victim);
                    self.heal_after(partition, fault.length_ns);
                }
            }
            Kind::LateReplica => {
                self.machines[victim].disk_slowness = 100 + fault.detail % 400;
                let length_ns = (2 * fault.length_ns).min(10 * SECOND);
                self.schedule.after(length_ns, Event::FaultEnds(Ending::DiskRecovers(victim)));
            }
            Kind::WallFarAhead => {
                let by_ms = 500 + (fault.detail % 30_000) as i64;
                let clocks = &mut self.machines[victim].clocks;
                clocks.jump_wall(by_ms - clocks.wall_offset_ms());
                self.schedule.after(2 * fault.length_ns, Event::FaultEnds(Ending::ClockCorrected(victim)));
            }
            // Detecting a wrong clock takes a majority of correct ones.
            Kind::WallHoursOff if self.machines.iter().filter(|machine| !machine.is_outside).count() < 3 => {}
            Kind::WallHoursOff => {
                // One clock at a time: if one is off already, that one jumps again.
                let is_off = |node: &usize| self.machines[*node].clocks.wall_offset_ms().abs() > 1_000;
                let victim = (0..self.nodes()).find(is_off).unwrap_or(victim);
                let hours = [1, 1, 12, 24 * 365 * 20][fault.detail as usize % 4];
                let by_ms = if (fault.detail >> 8).is_multiple_of(2) { hours } else { -hours } * 3_600_000;
                let clocks = &mut self.machines[victim].clocks;
                clocks.jump_wall(by_ms - clocks.wall_offset_ms());
                // Some are brief. Others last longer than the nodes would take to follow a majority
                // of wrong clocks.
                let length_ns = fault.length_ns * (1 + (fault.detail >> 16) % 6);
                self.schedule.after(length_ns, Event::FaultEnds(Ending::ClockCorrected(victim)));
            }
            Kind::ClockJump => {
                // Up to five seconds back, or up to 400 ms ahead, which peers accept.
                let by_ms = (fault.detail % 5_400) as i64 - 5_000;
                let clocks = &mut self.machines[victim].clocks;
                clocks.jump_wall(by_ms - clocks.wall_offset_ms());
            }
        }
    }

    /// Lets the nodes notice a new partition, and schedules its end.
    pub(crate) fn heal_after(&mut self, partition: PartitionId, length_ns: u64) {
        self.update_links();
        self.schedule.after(length_ns, Event::FaultEnds(Ending::Heals(partition)));
    }

    pub(crate) fn fault_ends(&mut self, ending: Ending) {
        match ending {
            Ending::Outage(stage) => return self.advance_outage(stage),
            Ending::Heals(partition) => {
                self.network.end_partition(partition);
                self.update_links();
            }
            Ending::CutOff { node, length_ns } => {
                let partition = self.network.partition(Shape::Isolate, node);
                self.heal_after(partition, length_ns);
            }
            Ending::LossEnds => self.network.storm_loss_ppm = 0,
            Ending::SlownessEnds => self.network.storm_slowness = 1,
            Ending::PowerFails(node) => self.crash_for(node, true, SECOND / 4),
            Ending::PowerFlickers(node) => {
                self.crash_for(node, true, MILLISECOND);
                self.link_faults.delay_appends(node, self.now().after(200 * MILLISECOND), 0);
            }
            Ending::SpaceReturns(node) => self.machines[node].disk.capacity_bytes = None,
            Ending::ClockCorrected(node) => self.machines[node].clocks.correct_wall(50),
            Ending::DiskRecovers(node) => self.machines[node].disk_slowness = 1,
        }
        self.trace.add(self.schedule.now(), None, "over", &[], || format!("{ending:?}"));
    }

    /// Called when a client receives this node's reply to a tentative write. If the plan
    /// selected this machine, it loses power now.
    pub(crate) fn origin_dies(&mut self, node: usize) {
        let machine = &mut self.machines[node];
        if machine.process.is_none() {
            return;
        }
        if let Some(length_ns) = machine.dies_after_reply_ns.take() {
            if length_ns == BACK_AT_ONCE_NS && machine.clocks.wall_offset_ms() > -MAX_BEHIND_MS / 2 {
                // A machine's clock loses a little while the power is off.
                machine.clocks.jump_wall(-MAX_BEHIND_MS / 2);
            }
            self.note(node, "dies", || "after replying".to_owned());
            self.crash_for(node, true, length_ns);
        }
    }

    /// A voter that the plan has chosen has granted its vote, and loses power now.
    pub(crate) fn voter_dies(&mut self, node: usize, candidate: usize) {
        self.note(node, "dies", || "having voted".to_owned());
        // The candidate's frames are dropped for a while, so that other nodes campaign too.
        self.link_faults.mute(candidate, self.schedule.now().after(MUTED_NS));
        let length_ns = self.random.between(1, 50) * MILLISECOND;
        self.crash_for(node, true, length_ns);
    }

    /// A candidate is about to ask for votes while the plan has paused its leader. The leader
    /// resumes now, and hears from the candidate only after it has granted leases again.
    pub(crate) fn hide_candidate(&mut self, candidate: usize, leader: usize) {
        let now = self.now();
        self.machines[leader].paused_until = now;
        self.wake(leader);
        for other in (0..self.nodes()).filter(|other| *other != leader) {
            self.link_faults.swallow_direction(candidate, other, now.after(EARLY_NS));
        }
        self.link_faults.delay_votes(now.after(MILLISECOND));
        self.link_faults.clog_direction(candidate, leader, now.after(120 * MILLISECOND));
    }

    pub(crate) fn crash_for(&mut self, node: usize, power_lost: bool, length_ns: u64) {
        if self.machines[node].process.is_none() {
            return;
        }
        self.end_process(node, power_lost);
        self.start_after(node, length_ns);
    }

    /// Ends a process now, and starts it again within a second or so.
    pub(crate) fn crash(&mut self, node: usize, power_lost: bool) {
        self.note(node, "dies", String::new);
        let length_ns = self.random.span(SECOND / 4);
        self.crash_for(node, power_lost, length_ns);
    }

    pub(crate) fn start_after(&mut self, node: usize, length_ns: u64) {
        if !std::mem::replace(&mut self.machines[node].start_planned, true) {
            self.schedule.after(length_ns, Event::Starts { node });
        }
    }

    /// Pauses the process, either at once or between its next lease read and the reply. It may have
    /// read the clock just before the pause.
    fn pause(&mut self, node: usize, length_ns: u64, detail: u64) {
        if self.params.lease && (detail >> 32).is_multiple_of(4) {
            self.machines[node].pauses_before_recheck_ns = Some(length_ns);
        } else {
            self.pause_now(node, length_ns, (detail >> 34).is_multiple_of(2));
        }
    }

    fn pause_now(&mut self, node: usize, length_ns: u64, has_read_clock: bool) {
        let now = self.now();
        let machine = &mut self.machines[node];
        let serves = machine.process.as_ref().is_some_and(|process| process.core().is_some());
        if serves && machine.paused_until <= now && has_read_clock {
            machine.clock_before_pause = Some(machine.clocks.now(now));
        }
        machine.paused_until = machine.paused_until.max(now.after(length_ns));
    }

    pub(crate) fn stop_gracefully(&mut self, node: usize, length_ns: u64) {
        let Some(process) = &mut self.machines[node].process else { return };
        if matches!(process.program, Program::Core(_)) && !process.stopping {
            process.stopping = true;
            self.enqueue(node, Input::Stop);
            // The time counts from the end of the process (`end_process`).
            self.machines[node].start_planned = false;
            self.machines[node].restart_after_stop_ns = length_ns;
        }
    }

    /// Ends the process on a machine. Its peers and clients will notice.
    pub(crate) fn end_process(&mut self, node: usize, power_lost: bool) {
        let stopping = self.machines[node].process.as_ref().is_some_and(|process| process.stopping);
        self.machines[node].end_process(power_lost);
        self.checkers.ended(node);
        if stopping {
            let length_ns = self.machines[node].restart_after_stop_ns;
            self.start_after(node, length_ns);
        }
        self.update_links();
        self.reset_connections(node);
    }
}
