//! One simulated machine: its disk, its clocks, and the process that may run on it.
//!
//! A machine outlives its processes. A crash destroys the [`Process`], may damage the disk, and
//! does not affect the clocks. A machine is passive: `driver` passes inputs to its core and carries
//! out the outputs.
//!
//! Invariant: the disk jobs of one lane run in sequence, each at the virtual time of its
//! completion. A crash interrupts at most one job per lane; the later ones have not begun.

use crate::world::clocks::Clocks;
use crate::world::cores::{Cores, Node};
use crate::world::disk::SimDisk;
use crate::world::random::Random;
use crate::world::schedule::Instant;
use crate::world::wires::Connection;
use metadata::bootstrap::BootstrapRound;
use proto::time::Now;
use std::collections::VecDeque;
use storage::disk::{DiskJob, DiskOp, Lane};
use worker::io::Input;

/// What a process runs: the bootstrap protocol or a core.
pub enum Program {
    /// It is bootstrapping with the other initial members.
    Bootstrapping(Box<BootstrapRound>),
    /// It serves.
    Core(Box<Cores>),
}

/// One process of a node, from its start to its end.
pub struct Process {
    /// Its number, counted over the whole world. By this the world drops events for an earlier
    /// process.
    pub number: u64,
    /// The program that runs.
    pub program: Program,
    /// Inputs that wait for the next step.
    pub inbox: Vec<Input>,
    /// When the next step is due.
    pub step_at: Option<Instant>,
    /// Disk jobs by lane; the first of each is in flight.
    pub lanes: [VecDeque<DiskJob>; 2],
    /// For each peer, the number of the process to which there is a link, as far as this process
    /// has noticed.
    pub links: Vec<Option<u64>>,
    /// It is shutting down gracefully.
    pub stopping: bool,
}

/// A crash with a fixed effect on the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crash {
    /// The process is killed. The jobs in flight complete, and the page cache keeps all writes.
    Kill,
    /// The power fails, and everything that was not fsynced is lost.
    Power,
    /// The power fails, and every second unsynced piece (name, file length, sector) survives.
    Torn,
}

/// What distinguishes the processes of one machine from the others, from its next start on.
#[derive(Clone, Debug, Default)]
pub struct StartOptions {
    /// The node whose addresses it uses, if not its own.
    pub address_of: Option<usize>,
    /// Its memory limit, in place of the world's.
    pub memory_limit_bytes: Option<u64>,
    /// Its region, in place of the world's layout.
    pub region: Option<String>,
    /// The drift of its monotonic clock under exact timing, in parts per million.
    pub drift_ppm: i64,
}

/// A machine and what runs on it.
pub struct Machine {
    /// Its disk.
    pub disk: SimDisk,
    /// Its clocks.
    pub clocks: Clocks,
    /// The process, if one runs.
    pub process: Option<Process>,
    /// How its next process starts.
    pub options: StartOptions,
    /// A process that exits is started again.
    pub is_supervised: bool,
    /// False from a power loss until the next start.
    pub has_power: bool,
    /// After the next flush with a reply or a lease read, it pauses for this long, in nanoseconds,
    /// before the outputs are carried out.
    pub pauses_before_reply_ns: Option<u64>,
    /// It takes no step before this.
    pub paused_until: Instant,
    /// It pauses for this long, in nanoseconds, between a lease read and the second clock reading.
    pub pauses_before_recheck_ns: Option<u64>,
    /// It paused right after reading the clock, and uses this stale reading for the inputs that
    /// arrive meanwhile.
    pub clock_before_pause: Option<Now>,
    /// Its disk takes this many times as long; 1 usually.
    pub disk_slowness: u64,
    /// No disk job is complete before this.
    pub stalled_until: Instant,
    /// Its disk had hardly any space once, so the driver reports the free space.
    pub reports_space: bool,
    /// It crashes while its driver carries out the outputs of the next flush. With `true` it also
    /// loses power.
    pub dies_among_outputs: Option<bool>,
    /// It loses power right after it has granted a vote.
    pub dies_of_votes: bool,
    /// It loses power, for this many nanoseconds, right after a client has the reply to a tentative
    /// write.
    pub dies_after_reply_ns: Option<u64>,
    /// How long it stays down after a graceful stop, in nanoseconds.
    pub restart_after_stop_ns: u64,
    /// Its disk was corrupted or erased. Until all its replicas are rebuilt, it counts towards the
    /// limit on damaged machines.
    pub is_damaged: bool,
    /// Its node has not joined the cluster yet.
    pub is_outside: bool,
    /// It is permanently lost.
    pub is_lost: bool,
    /// A WAL batch was written to the wrong offset, and the process has not noticed.
    pub is_misdirected: bool,
    /// The running process hit a failed fsync or a full disk, and will exit.
    pub must_exit: bool,
    /// It is down, and an event that starts it is in the schedule.
    pub start_planned: bool,
    /// The stream for its disk jobs and its losses.
    pub random: Random,
}

/// The place of a lane in [`Process::lanes`].
pub fn lane_index(lane: Lane) -> usize {
    match lane {
        Lane::Log => 0,
        Lane::Bulk => 1,
    }
}

impl Process {
    /// A process that has just begun.
    pub fn new(number: u64, program: Program, nodes: usize) -> Process {
        Process {
            number,
            program,
            inbox: Vec::new(),
            step_at: None,
            lanes: [VecDeque::new(), VecDeque::new()],
            links: vec![None; nodes],
            stopping: false,
        }
    }

    /// Its cores, if it serves.
    pub fn core(&self) -> Option<&Node> {
        match &self.program {
            Program::Core(cores) => Some(&cores.node),
            Program::Bootstrapping(_) => None,
        }
    }
}

impl Machine {
    /// From now on, the cores of the running process run without delay.
    pub fn schedule_cores_promptly(&mut self) {
        if let Some(Process { program: Program::Core(cores), .. }) = &mut self.process {
            cores.is_prompt = true;
        }
    }

    /// A machine with an empty disk, and nothing running.
    pub fn new(clocks: Clocks, random: Random) -> Machine {
        Machine {
            disk: SimDisk::default(),
            clocks,
            process: None,
            options: StartOptions::default(),
            is_supervised: true,
            has_power: true,
            pauses_before_reply_ns: None,
            paused_until: Instant(0),
            pauses_before_recheck_ns: None,
            clock_before_pause: None,
            disk_slowness: 1,
            stalled_until: Instant(0),
            reports_space: false,
            dies_among_outputs: None,
            dies_of_votes: false,
            dies_after_reply_ns: None,
            restart_after_stop_ns: 0,
            is_damaged: false,
            is_outside: false,
            is_lost: false,
            is_misdirected: false,
            must_exit: false,
            start_planned: false,
            random,
        }
    }

    /// The running process, if it has this number.
    pub(crate) fn process(&mut self, number: u64) -> Option<&mut Process> {
        self.process.as_mut().filter(|process| process.number == number)
    }

    /// The connection that the running process has to a peer, as far as it has noticed.
    pub(crate) fn connection(&self, peer: usize) -> Option<Connection> {
        let process = self.process.as_ref()?;
        Some((process.number, process.links[peer]?))
    }

    /// The workers that serve here.
    pub(crate) fn cores(&mut self) -> Option<&mut Cores> {
        match &mut self.process.as_mut()?.program {
            Program::Core(cores) => Some(cores),
            Program::Bootstrapping(_) => None,
        }
    }

    /// The cores that serve here.
    pub fn core(&self) -> Option<&Node> {
        self.process.as_ref()?.core()
    }

    /// Checks all invariants of the cores that serve here.
    ///
    /// # Panics
    /// If one is violated.
    pub fn check_invariants(&self) {
        if let Some(node) = self.core() {
            for core in node.cores() {
                core.check_invariants();
            }
        }
    }

    /// Ends the disk jobs as this crash does, so that [`Machine::end_process`] leaves nothing to
    /// chance.
    pub(crate) fn interrupt_disk(&mut self, crash: Crash) {
        let lanes = self.process.iter_mut().flat_map(|process| std::mem::take(&mut process.lanes));
        for mut job in lanes.filter_map(|mut lane| lane.pop_front()) {
            // A power loss leaves the writes of a job in flight, but no fsync.
            job.ops.retain(|op| {
                crash == Crash::Kill || matches!(op, DiskOp::Write { .. } | DiskOp::Create { .. })
            });
            let _ = storage::disk::run(&mut self.disk, &job.ops);
        }
        let mut is_odd = false;
        if crash != Crash::Kill {
            self.disk.crash_with(&mut || {
                is_odd = !is_odd;
                is_odd && crash == Crash::Torn
            });
        }
    }

    /// Ends the process. If the power is gone, unsynced data is kept or lost; otherwise the
    /// machine's page cache saves it.
    pub fn end_process(&mut self, power_lost: bool) {
        self.check_invariants();
        let Some(process) = self.process.take() else { return };
        for lane in &process.lanes {
            if let Some(job) = lane.front() {
                self.disk.run_torn(&job.ops, &mut self.random);
            }
        }
        self.must_exit = false;
        self.has_power = !power_lost;
        self.pauses_before_reply_ns = None;
        self.pauses_before_recheck_ns = None;
        self.clock_before_pause = None;
        self.disk.fails_next_sync = false;
        // With nothing durable after it, a misdirected batch would look like a torn one, so it is
        // moved to its correct offset.
        if self.disk.undo_misdirection() {
            self.is_misdirected = false;
        }
        if power_lost {
            self.disk.crash(&mut self.random);
        }
        self.dies_among_outputs = None;
        self.dies_of_votes = false;
    }
}
