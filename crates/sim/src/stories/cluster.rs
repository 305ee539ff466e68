//! The world of a story: virtual time, machines, and a driver for their cores.
//!
//! It is the simulator's world without randomness. By default a frame takes a millisecond, and so
//! does a disk job. A core is stepped as soon as an input arrives, and its outputs are carried out
//! at once. All clocks are correct until the story changes them. Machines, disks, clocks and the
//! schedule come from `world`.
//!
//! If a node has several cores, all clients connect to the first, and messages between cores take
//! no time.
//!
//! Invariant: events at the same instant run in the order in which they were scheduled.

use super::bounds::Mark;
use super::clients::Clients;
use super::links::Links;
use super::syntax;
use super::writers::Writers;
use crate::workload::transacting::Scripts;
use crate::world::bootstrap;
use crate::world::clocks::Clocks;
use crate::world::cores::{Cores, Node};
use crate::world::machine::{Machine, Process, Program, lane_index};
use crate::world::random::Random;
use crate::world::schedule::{Instant, MILLISECOND, SECOND, Schedule};
use crate::world::{id_of, number_of};
use bytes::Bytes;
use metadata::bootstrap::BootstrapSet;
use node::config::Config;
use node::core::Core;
use node::event::Event as Observation;
use node::io::Busy;
use node::io::{Input, Output};
use proto::ids::{ClusterId, GroupId, Term};
use proto::limits::MAX_CORES;
use proto::time::{Mono, Now};
use proto::versions::Versions;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use storage::disk::{DiskError, DiskJob, DiskOp};

/// How long a disk job takes, in nanoseconds, unless the story changes it.
pub(super) const DISK_JOB_NS: u64 = MILLISECOND;
/// How long a cluster may take to come up, in nanoseconds.
const STARTUP_TIMEOUT_NS: u64 = 20 * SECOND;
/// The size of log segments. It is small, so that a story can fill them.
pub(super) const SEGMENT_BYTES: u64 = 64 * 1024;
/// More events than this indicate a message storm.
const MAX_EVENTS: u64 = 5_000_000;

/// An event in the schedule.
pub(super) enum Event {
    /// A frame reaches a machine.
    Arrives { to: usize, from: usize, bytes: Bytes },
    /// A piece of a frame has left the queue of a link with a rate.
    PieceLeaves { from: usize, to: usize },
    /// A piece of a frame that is still incomplete reaches a machine.
    PieceArrives { to: usize, from: usize },
    /// A `load` may send its next write.
    LoadWrites { number: u64 },
    /// A process steps its core with the inputs that have come.
    Steps { node: usize, life: u64 },
    /// A process resumes after it was paused between a flush and its outputs.
    CarriesOut { node: usize, life: u64, outputs: Vec<Output> },
    /// The first disk job of a lane is complete.
    DiskDone { node: usize, life: u64, lane: usize },
    /// One end of a link notices that the link is up or down.
    LinkNotice { at: usize, peer: usize },
}

/// The settings that a story has changed on one machine.
#[derive(Clone, Copy, Debug)]
pub(super) struct MachineControls {
    /// How long a disk job takes, in nanoseconds.
    pub(super) disk_job_ns: u64,
    /// Syncs fail.
    pub(super) sync_fails: bool,
    /// After the next flush with a reply or a lease read, the process pauses for this long, in
    /// nanoseconds, before it carries out the outputs.
    pub(super) stops_before_reply_ns: Option<u64>,
    /// The process stopped right after it had read the clock. Its next step uses that reading.
    pub(super) clock_before_pause: Option<Now>,
    /// Monotonic drift of the next process, in parts per million.
    pub(super) drift_ppm: i64,
    /// The node whose addresses it uses, if not its own.
    pub(super) address_of: Option<usize>,
    pub(super) memory_limit_bytes: Option<u64>,
}

/// The settings that the command `nodes` takes.
#[derive(Clone, Debug)]
pub(super) struct Settings {
    lease: bool,
    settle: Duration,
    memory_limit_bytes: Option<u64>,
    snapshot_log_bytes: u64,
    /// Whether the cluster plans changes of replicas by itself.
    moves: bool,
    /// How many cores each node runs.
    cores: u8,
    /// The newest peer protocol version that the nodes support.
    protocol: u8,
    pub(super) shards: u32,
}

/// A cluster in a story.
pub(super) struct Cluster {
    pub(super) settings: Settings,
    /// The bug that is planted in every node.
    #[cfg(feature = "planted")]
    pub(super) planted: node::planted::Planted,
    pub(super) schedule: Schedule<Event>,
    pub(super) set: BootstrapSet,
    pub(super) machines: Vec<Machine>,
    pub(super) controls: Vec<MachineControls>,
    /// The region with which each machine starts, if it is given one.
    pub(super) regions: Vec<Option<String>>,
    pub(super) links: Links,
    pub(super) clients: Clients,
    pub(super) writers: Writers,
    /// The counts at the last `mark`.
    pub(super) mark: Option<Mark>,
    /// For each group, the term that the story prints as the first.
    pub(super) first_terms: BTreeMap<GroupId, Term>,
    /// Everything that happened since the last output, as text.
    happened: String,
    lives: u64,
    events: u64,
}

impl Cluster {
    /// Creates the cluster that the arguments of `nodes` describe, with no node running.
    pub(super) fn new(arguments: &[String]) -> Result<Cluster, String> {
        let (first, settings) = arguments.split_first().ok_or("missing number of nodes")?;
        let nodes: usize = first.parse().map_err(|_| format!("invalid number of nodes '{first}'"))?;
        let mut parsed = Settings {
            lease: false,
            // Leadership moves by plan only if the story asks for it.
            settle: Duration::from_secs(3_600),
            memory_limit_bytes: None,
            snapshot_log_bytes: 1024 * 1024,
            moves: false,
            cores: 1,
            protocol: Versions::OURS.newest,
            shards: 1,
        };
        let (mut replicas, mut machines) = (nodes.min(3) as u32, nodes);
        for word in settings {
            let (key, value) = syntax::setting(word);
            let number = || value.parse::<u64>().map_err(|_| format!("invalid number '{value}'"));
            match key {
                "shards" => parsed.shards = number()? as u32,
                "replicas" => replicas = number()? as u32,
                "spare" => machines += number()? as usize,
                "cores" => {
                    let cores = value.parse().ok().filter(|cores| (1..=MAX_CORES).contains(cores));
                    parsed.cores = cores.ok_or_else(|| format!("cores must be from 1 to {MAX_CORES}"))?;
                }
                "protocol" => {
                    parsed.protocol = value.parse().map_err(|_| format!("invalid version '{value}'"))?
                }
                "lease" => parsed.lease = value == "on",
                "moves" => parsed.moves = value == "on",
                "settle" => parsed.settle = Duration::from_nanos(syntax::span_ns(value)?),
                "memory" => parsed.memory_limit_bytes = Some(number()?),
                "snapshot" => parsed.snapshot_log_bytes = number()?,
                _ => return Err(format!("unknown cluster setting '{key}'")),
            }
        }
        let set = BootstrapSet {
            cluster: ClusterId([5; 16]),
            token_key: [7; 32],
            members: (0..nodes).map(bootstrap::initial_member).collect(),
            replicas,
            shards: parsed.shards,
        };
        let clocks = || Clocks::draw(&mut Random::new(0), 0, 0);
        let controls = MachineControls {
            disk_job_ns: DISK_JOB_NS,
            sync_fails: false,
            stops_before_reply_ns: None,
            clock_before_pause: None,
            drift_ppm: 0,
            address_of: None,
            memory_limit_bytes: parsed.memory_limit_bytes,
        };
        Ok(Cluster {
            settings: parsed,
            #[cfg(feature = "planted")]
            planted: node::planted::Planted::default(),
            schedule: Schedule::default(),
            set,
            machines: (0..machines).map(|_| Machine::new(clocks(), Random::new(0))).collect(),
            controls: vec![controls; machines],
            regions: vec![None; machines],
            links: Links::new(machines),
            clients: Clients::default(),
            writers: Writers::default(),
            mark: None,
            first_terms: BTreeMap::new(),
            happened: String::new(),
            lives: 0,
            events: 0,
        })
    }

    /// Starts every node but the spare ones, and waits until all serve.
    pub(super) fn start_all(&mut self) -> Result<(), String> {
        let initial_members = self.set.members.len();
        for node in 0..initial_members {
            self.start(node)?;
        }
        let until = self.schedule.now().after(STARTUP_TIMEOUT_NS);
        while !self.machines[..initial_members]
            .iter()
            .all(|machine| machine.core().is_some_and(Node::serves_every_shard))
        {
            if self.schedule.now() > until {
                return Err("the cluster did not become ready in time".to_owned());
            }
            self.next_event()?;
        }
        self.run(300 * MILLISECOND)?;
        let views = self.machines.iter().filter_map(Machine::core).flat_map(Node::views);
        for (group, view, _) in views {
            let term = self.first_terms.entry(group).or_default();
            *term = (*term).max(view.term);
        }
        self.happened.clear();
        Ok(())
    }

    /// Starts a node from the data on its disk.
    pub(super) fn start(&mut self, node: usize) -> Result<(), String> {
        let now = self.schedule.now();
        let (machine, controls) = (&mut self.machines[node], self.controls[node]);
        if machine.process.is_some() {
            return Err(format!("node {} is already running", node + 1));
        }
        machine.clocks.begin_process_with_drift(now, controls.drift_ppm);
        let (identity, set) = bootstrap::next_start(&mut machine.disk, node, Some(&self.set))?
            .ok_or("an initial member is missing from its bootstrap set")?;
        let member =
            bootstrap::member(controls.address_of.unwrap_or(node), identity.node, identity.incarnation);
        let mut config = Config::new(identity, set, member, 11 ^ (node as u64) << 32);
        config.cores = self.settings.cores;
        config.region.clone_from(&self.regions[node]);
        config.lease = self.settings.lease;
        config.settle = self.settings.settle;
        config.speaks = self.settings.protocol;
        config.moves_replicas = self.settings.moves;
        config.memory_limit_bytes = controls.memory_limit_bytes;
        config.segment_sizes.first_bytes = SEGMENT_BYTES;
        config.segment_sizes.largest_bytes = SEGMENT_BYTES;
        config.snapshot_min_log_bytes = self.settings.snapshot_log_bytes;
        config.tail_bytes = self.settings.snapshot_log_bytes as usize;
        #[cfg(feature = "planted")]
        {
            config.planted = self.planted;
        }
        let mut cores = Core::start_all(&config, &mut machine.disk, machine.clocks.now(now))
            .map_err(|error| error.to_string())?;
        cores.iter_mut().for_each(|core| core.run_scripts_with(Box::new(Scripts)));
        self.lives += 1;
        let process = Process::new(
            self.lives,
            Program::Core(Box::new(Cores::new(cores, Random::new(0)))),
            self.machines.len(),
        );
        self.machines[node].process = Some(process);
        self.step_at(node, now);
        self.update_links(false);
        Ok(())
    }

    /// Notes something that the reader of the story should see.
    pub(super) fn happened(&mut self, what: &str) {
        self.happened.push_str(what);
        self.happened.push('\n');
    }

    /// The notes since the last call.
    pub(super) fn take_output(&mut self) -> String {
        std::mem::take(&mut self.happened)
    }

    /// Lets a span of time pass, in nanoseconds.
    pub(super) fn run(&mut self, span_ns: u64) -> Result<(), String> {
        let until = self.schedule.now().after(span_ns);
        // Time moves only with events, so one without effect marks the end.
        self.schedule.at(until, Event::LinkNotice { at: 0, peer: 0 });
        while self.schedule.next_at().is_some_and(|at| at <= until) {
            self.next_event()?;
        }
        Ok(())
    }

    /// Lets the next event happen.
    pub(super) fn next_event(&mut self) -> Result<(), String> {
        self.events += 1;
        if self.events > MAX_EVENTS {
            return Err("too many events; the nodes may be in a message storm".to_owned());
        }
        match self.schedule.take_next().ok_or("no event is scheduled")? {
            Event::Arrives { to, from, bytes } => {
                self.enqueue(to, Input::Frame { from: id_of(from), bytes });
            }
            Event::PieceLeaves { from, to } => self.piece_leaves(from, to),
            Event::PieceArrives { to, from } => self.enqueue(to, Input::Busy(Busy::Receiving(id_of(from)))),
            Event::LoadWrites { number } => self.load_writes(number),
            Event::Steps { node, life } => self.steps(node, life),
            Event::CarriesOut { node, life, outputs } => {
                if self.machines[node].process(life).is_some() {
                    self.carry_out(node, outputs);
                }
            }
            Event::DiskDone { node, life, lane } => self.disk_done(node, life, lane),
            Event::LinkNotice { at, peer } => self.link_notice(at, peer),
        }
        Ok(())
    }

    /// Hands an input to a process and plans its step for now.
    pub(super) fn enqueue(&mut self, node: usize, input: Input) {
        let Some(process) = &mut self.machines[node].process else { return };
        process.inbox.push(input);
        self.step_at(node, self.schedule.now());
    }

    fn step_at(&mut self, node: usize, at: Instant) {
        let machine = &mut self.machines[node];
        let at = at.max(machine.paused_until);
        let Some(process) = &mut machine.process else { return };
        if process.step_at.is_none_or(|due| at < due) {
            process.step_at = Some(at);
            let life = process.number;
            self.schedule.at(at, Event::Steps { node, life });
        }
    }

    fn steps(&mut self, node: usize, life: u64) {
        let now = self.schedule.now();
        let machine = &mut self.machines[node];
        let paused_until = machine.paused_until;
        let drained_at = machine.clocks.now(now);
        let Some(process) = machine.process(life).filter(|process| process.step_at == Some(now)) else {
            return;
        };
        process.step_at = None;
        if paused_until > now {
            return self.step_at(node, paused_until);
        }
        let clocks_now = self.controls[node].clock_before_pause.take().unwrap_or(drained_at);
        let inputs = std::mem::take(&mut process.inbox);
        let Program::Core(core) = &mut process.program else { return };
        let cores = &mut core.node.0;
        for core in cores.iter_mut().filter(|core| core.next_deadline() <= clocks_now.mono) {
            core.step(clocks_now, Input::Tick);
        }
        for input in inputs {
            cores[0].step(clocks_now, input);
        }
        let outputs = drain_all(core, drained_at);
        let deadline = core.next_deadline();
        let answers = core.needs_lease_recheck()
            || outputs.iter().any(|output| matches!(output, Output::Answer { .. }));
        match self.controls[node].stops_before_reply_ns.take_if(|_| answers) {
            None => self.carry_out(node, outputs),
            Some(span_ns) => {
                self.machines[node].paused_until = now.after(span_ns);
                self.schedule.after(span_ns, Event::CarriesOut { node, life, outputs });
            }
        }
        self.wake_at(node, deadline);
    }

    fn wake_at(&mut self, node: usize, deadline: Mono) {
        let at = self.machines[node].clocks.instant_of(deadline).max(self.schedule.now().after(1_000));
        self.step_at(node, at);
    }

    fn carry_out(&mut self, node: usize, outputs: Vec<Output>) {
        for output in outputs {
            match output {
                Output::Answer { connection, request, outcome, achieved } => {
                    self.reply_arrives(connection, request, (outcome, achieved));
                }
                Output::Send { to, frame } => self.send(node, number_of(to), &frame, false),
                Output::Relay { to, frame } => self.send(node, number_of(to), &frame, true),
                Output::Disk(job) => self.begin_job(node, job),
                Output::Event(observation) => self.observe(node, &observation),
                Output::MembersChanged
                | Output::Admin { .. }
                | Output::WorkerBatch { .. }
                | Output::Conflicts { .. }
                | Output::Push { .. }
                | Output::Changed { .. } => {}
                Output::Stopped => {
                    self.happened(&format!("{} has stopped", node + 1));
                    self.end_process(node, false);
                    return;
                }
                Output::Fatal { message }
                | Output::Forgotten { message }
                | Output::StartAgain { message } => {
                    let reason = message.split([':', '.', ';']).next().unwrap_or_default();
                    self.happened(&format!("{} exits: {reason}", node + 1));
                    self.end_process(node, false);
                    return;
                }
            }
        }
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
        let Some(process) = &self.machines[node].process else { return };
        if !process.lanes[lane].is_empty() {
            let event = Event::DiskDone { node, life: process.number, lane };
            self.schedule.after(self.controls[node].disk_job_ns, event);
        }
    }

    fn disk_done(&mut self, node: usize, life: u64, lane: usize) {
        let sync_fails = self.controls[node].sync_fails;
        let machine = &mut self.machines[node];
        let Some(process) = machine.process.as_mut().filter(|process| process.number == life) else { return };
        let Some(job) = process.lanes[lane].pop_front() else { return };
        let first_sync = job.ops.iter().position(|op| matches!(op, DiskOp::Sync { .. }));
        let result = match first_sync.filter(|_| sync_fails) {
            Some(at) => {
                let _ = storage::disk::run(&mut machine.disk, &job.ops[..at]);
                let place = "log".to_owned();
                Err(DiskError { place, message: "the sync failed".to_owned(), full: false, sync: true })
            }
            None => storage::disk::run(&mut machine.disk, &job.ops),
        };
        self.enqueue(node, Input::DiskDone { job: job.id, result });
        self.begin_first_job(node, lane);
    }

    fn observe(&mut self, node: usize, observation: &Observation) {
        let node = node + 1;
        let what = match observation {
            Observation::LeaderElected { group, term } if *group != GroupId::METADATA => {
                format!("{node} leads{} in term {}", self.of_shard(*group), self.term(*group, *term))
            }
            Observation::LeaderLost { group, term } if *group != GroupId::METADATA => {
                format!("{node} stops leading{} in term {}", self.of_shard(*group), self.term(*group, *term))
            }
            Observation::SnapshotInstalled { group, .. } if *group != GroupId::METADATA => {
                format!("{node} has installed a snapshot{}", self.of_shard(*group))
            }
            Observation::ReplicaRebuilt { group, .. } if *group != GroupId::METADATA => {
                format!("{node} has rebuilt its replica{}", self.of_shard(*group))
            }
            Observation::SnapshotDamaged { group: GroupId::METADATA, .. } => {
                format!("{node} has a damaged replica of the metadata")
            }
            Observation::SnapshotDamaged { group, .. } => {
                format!("{node} has a damaged replica{}", self.of_shard(*group))
            }
            Observation::ReplicaWanted { group } if *group != GroupId::METADATA => {
                format!("{node} is assigned a replica{}", self.of_shard(*group))
            }
            Observation::ReplicaGone { group } if *group != GroupId::METADATA => {
                format!("{node} has no replica{} any more", self.of_shard(*group))
            }
            Observation::GroupForceRecovered { group, .. } if *group != GroupId::METADATA => {
                format!("{node} has force-recovered its replica{}", self.of_shard(*group))
            }
            Observation::ClockChecked { node: peer, is_wrong: true, .. } => {
                format!("{node} finds the clock of {peer} wrong")
            }
            Observation::ClockChecked { node: peer, is_wrong: false, .. } => {
                format!("{node} finds the clock of {peer} right again")
            }
            Observation::TimeStepped { by_ms } => format!("time at {node} steps by {} s", by_ms / 1_000),
            Observation::GroupPoisoned { group, why } => format!("{node} lost group {group}: {why}"),
            Observation::PeerRejected { node: peer, why } => {
                format!("{node} rejects a message from {peer}: {why}")
            }
            Observation::MemoryLimit { reached: true } => format!("the memory of {node} is full"),
            Observation::MemoryLimit { reached: false } => format!("the memory of {node} has room again"),
            _ => return,
        };
        self.happened(&what);
    }

    /// The shard suffix for output lines. Empty if there is only one shard.
    pub(super) fn of_shard(&self, group: GroupId) -> String {
        match group.shard() {
            Some(shard) if self.settings.shards > 1 => format!(" shard {shard}"),
            _ => String::new(),
        }
    }

    /// A term, counted from the first of the story.
    pub(super) fn term(&self, group: GroupId, term: Term) -> u64 {
        let first = self.first_terms.get(&group).map_or(0, |first| first.0);
        (term.0 + 1).saturating_sub(first)
    }
}

/// Flushes a node's cores in order, and again each core that received a message, until no message
/// is left. Unlike `Cores::flush`, this never delays a core at random.
fn drain_all(cores: &mut Cores, now: Now) -> Vec<Output> {
    let mut outputs = Vec::new();
    let mut due: BTreeSet<usize> = (0..cores.node.0.len()).collect();
    while let Some(core) = due.pop_first() {
        for output in cores.flush_core(core, now) {
            match output {
                Output::WorkerBatch { to, batch: mail } => {
                    cores.node.0[to.index()].step(now, Input::WorkerBatch(mail));
                    due.insert(to.index());
                }
                output => outputs.push(output),
            }
        }
    }
    outputs
}
