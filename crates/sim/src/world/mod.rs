//! The simulated world: machines, the network, clients, and the event loop.
//!
//! Like the real driver (`worker::io`), the world batches a core's inputs, flushes once, and
//! carries out the outputs in order. This file has the shared state and the loop.
//!
//! * `schedule`, `random`: virtual time and the random generator. `timing`: drawn or exact delays.
//! * `machine`, `disk`, `clocks`, `cores`: one machine and its parts. `settings`: its `Config`.
//! * `frontend`, `host`: the Redis frontend of a worker. `slow_commands`: turns that take time.
//! * `wires`, `network`, `links`: send queues, frame delivery and link notifications. `rules`:
//!   messages that are held, lost or repeated.
//! * `driver`: steps cores and carries out their outputs. `bootstrap`: cluster bootstrap and node
//!   identities.
//! * `scripted`: a world that a test controls. `happenings`: what such a test can follow.
//! * `idle`: a quiet world for tests.
//!
//! Invariant: every random draw comes from a fork of the seed, and every event from the schedule.
//! Nodes are numbered from 0 here; a core's `NodeId` is one higher.

pub mod bootstrap;
pub mod clocks;
pub mod cores;
pub mod disk;
pub(crate) mod driver;
pub(crate) mod frontend;
pub(crate) mod happenings;
mod host;
#[cfg(test)]
mod idle;
pub(crate) mod links;
pub mod machine;
pub mod network;
pub mod random;
pub(crate) mod rules;
pub mod schedule;
mod scripted;
mod settings;
mod slow_commands;
pub(crate) mod timing;
pub mod wires;

use crate::checkers::Checkers;
use crate::clients::sockets::{SocketId, Sockets};
use crate::clients::tasks::{TaskId, Tasks};
use crate::coverage::Coverage;
use crate::disasters::Backups;
use crate::faults::membership::Operator;
use crate::faults::outages::{Outages, Stage};
use crate::faults::silent_links::SilentLinkFaults;
use crate::faults::timeline::Timeline;
use crate::faults::{Fault, Plan};
use crate::params::Params;
use crate::runner::verdict::Failure;
use crate::runner::write_gaps::Writers;
use crate::trace::{Trace, TraceParams};
use crate::workload::Workload;
use crate::workload::administrators::Administrators;
use crate::workload::atomic::AtomicWrapper;
use crate::workload::offline::OfflineClients;
use crate::workload::pinned::PinnedSessions;
use crate::workload::transacting::Transacting;
use crate::workload::watchers::Watchers;
use crate::world::clocks::Clocks;
use crate::world::frontend::Written;
use crate::world::happenings::{Happening, Happenings};
use crate::world::machine::Machine;
use crate::world::network::{Network, PartitionId};
use crate::world::random::Random;
use crate::world::rules::MessageRules;
use crate::world::schedule::{Instant, MILLISECOND, SECOND, Schedule};
use crate::world::settings::Tuning;
use crate::world::timing::Timing;
use crate::world::wires::Wires;
use bytes::Bytes;
use checker::shiviz::Stamp;
use metadata::bootstrap::{BootstrapMessage, BootstrapSet};
use proto::ids::{NodeId, RequestId};
use proto::log::tentative::Dot;
use proto::status::Status;
use std::cell::RefCell;
use std::rc::Rc;
use worker::io::{Busy, Input, Output};

/// More events than this in one virtual second indicate a message storm. A busy world has a few
/// thousand.
const MAX_EVENTS_PER_SECOND: u64 = 200_000;

/// An event in the schedule.
pub(crate) enum Event {
    /// A frame reaches a machine.
    Arrives { to: usize, from: usize, bytes: Bytes, stamp: Stamp },
    /// A piece of a frame has left the queue of a link with a rate.
    PieceLeaves { from: usize, to: usize },
    /// A piece of a frame that is still incomplete reaches a machine.
    PieceArrives { to: usize, from: usize },
    /// A bootstrap message reaches a machine.
    BootstrapArrives { to: usize, message: Box<BootstrapMessage> },
    /// A process steps its core with the inputs that have come. Only valid while the step is still
    /// due at this instant.
    Steps { node: usize, process: u64 },
    /// A process resumes after it was paused between a flush and its outputs.
    Resumes { node: usize, process: u64, outputs: Vec<Output> },
    /// An alarm of the test that follows the happenings is due.
    Alarm { number: u64 },
    /// The first disk job of a lane is complete.
    DiskDone { node: usize, process: u64, lane: usize },
    /// One end of a link notices that the link is up or down.
    LinkNotice { at: usize, peer: usize },
    /// A machine starts its process.
    Starts { node: usize },
    /// The watchdog of a busy process reaches a peer.
    BusyNoticeArrives { to: usize, from: usize },
    /// Bytes reach clients.
    ClientsReceive { written: Vec<Written>, stamp: Stamp },
    /// A task begins, has slept long enough, or has its turn.
    TaskWakes { task: TaskId },
    /// A task may have waited too long for a reply.
    TaskTimesOut { task: TaskId },
    /// The timeline and the checker of availability note which nodes are absent.
    PresencePolled,
    /// A client may send a request.
    Asks { client: usize },
    /// A client tries to connect.
    Connects { client: usize, node: usize },
    /// A client gives up, if the request is still without a reply long after its deadline.
    GivesUp { client: usize, connection: SocketId, request: RequestId },
    /// The writers of `write_gaps` may send.
    WritersAsk,
    /// A watcher sends its next command.
    WatcherSends { client: usize },
    /// The session of `pinned` at this node may send.
    PinnedActs { node: usize },
    /// An administrator may change the users.
    AdministratorActs { number: usize },
    /// A node is restarted with the newest protocol.
    Upgrades { node: usize },
    /// The operator polls the cluster for membership changes.
    OperatorPolls,
    /// The operator checks the voter regions.
    RegionsPolled,
    /// A backup is started or polled.
    BacksUp,
    /// The lasting fault begins, or has its next burst.
    SicknessStrikes,
    /// The next fault of the plan begins.
    FaultBegins(Box<Fault>),
    /// A fault that lasted is over.
    FaultEnds(Ending),
}

/// The end of a fault that lasts.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Ending {
    /// This partition heals.
    Heals(PartitionId),
    /// An outage reaches its next stage.
    Outage(Stage),
    /// Loss is as usual again.
    LossEnds,
    /// Latency is as usual again.
    SlownessEnds,
    /// This paused machine is isolated for this long, in nanoseconds.
    CutOff { node: usize, length_ns: u64 },
    /// The operator sets this machine's wall clock right.
    ClockCorrected(usize),
    /// This machine's disk is as fast as usual.
    DiskRecovers(usize),
    /// This machine loses power, so that a misplaced batch of its log shows.
    PowerFails(usize),
    /// This machine loses power and is back at once, but gets its next entries late.
    PowerFlickers(usize),
    /// This machine's disk has space again.
    SpaceReturns(usize),
}

/// The whole world of a run.
pub struct World {
    pub(crate) params: Params,
    pub(crate) schedule: Schedule<Event>,
    pub(crate) machines: Vec<Machine>,
    pub(crate) wires: Wires,
    pub(crate) network: Network,
    pub(crate) rules: MessageRules,
    pub(crate) timing: Timing,
    tuning: Tuning,
    pub(crate) happenings: Happenings,
    pub(crate) link_faults: SilentLinkFaults,
    pub(crate) outages: Outages,
    pub(crate) timeline: Rc<RefCell<Timeline>>,
    pub(crate) sockets: Sockets,
    pub(crate) tasks: Tasks,
    pub(crate) workload: Workload,
    /// Requests that are sent as transactions.
    pub(crate) atomic: AtomicWrapper,
    pub(crate) transacting: Option<Rc<Transacting>>,
    pub(crate) watchers: Option<Watchers>,
    pub(crate) offline: Option<Rc<OfflineClients>>,
    pub(crate) pinned: Option<PinnedSessions>,
    pub(crate) administrators: Administrators,
    pub(crate) plan: Option<Plan>,
    /// The writers of `write_gaps`, beside the workload.
    pub(crate) writers: Option<Writers>,
    /// When the sequencer last began to transfer its leadership.
    pub(crate) sequencer_handover_at: Option<Instant>,
    pub(crate) backups: Backups,
    pub(crate) operator: Operator,
    /// How many of the plan's faults were due.
    pub(crate) faults_due: u64,
    pub(crate) checkers: Checkers,
    pub(crate) coverage: Coverage,
    pub(crate) trace: Trace,
    pub(crate) random: Random,
    pub(crate) ready_set: Option<BootstrapSet>,
    /// Whether a client's next move is in the schedule.
    pub(crate) client_plans: Vec<bool>,
    pub(crate) processes: u64,
    /// The present virtual second, and how many events it has had.
    pace: (u64, u64),
    /// The tentative writes that had been acknowledged before healing.
    pub(crate) owed: Vec<Dot>,
    pub(crate) failure: Option<Failure>,
    #[cfg(feature = "planted")]
    pub(crate) planted: instruments::Planted,
}

impl World {
    /// The world of a seed, with all machines about to start.
    pub fn new(params: Params, trace: TraceParams) -> World {
        World::begin(params, trace, Instant(0))
    }

    /// The parts of a world, with an empty schedule.
    fn assemble(params: Params, trace: TraceParams, now: Instant) -> World {
        let plan = Random::new(params.seed).fork("faults", 1);
        let seed = match params.limits.variant {
            0 => Random::new(params.seed),
            variant => Random::new(params.seed).fork("variant", variant),
        };
        let nodes = params.nodes;
        let machines = (0..nodes)
            .map(|node| {
                let mut random = seed.fork("clocks", node as u64);
                let mut clocks = Clocks::draw(&mut random, params.drift_ppm, params.wall_offset_ms);
                clocks.drift_wall(&mut random, params.wall_drift_ppm);
                Machine::new(clocks, seed.fork("machine", node as u64))
            })
            .collect();
        let ready_set = (!params.bootstraps_by_messages).then(|| bootstrap::ready_set(&params));
        let mut world = World {
            schedule: Schedule::beginning(now),
            machines,
            wires: Wires::new(nodes, params.network.bits_per_second),
            network: Network::new(nodes, params.network, seed.fork("network", 0)),
            rules: MessageRules::default(),
            timing: Timing::Drawn,
            tuning: Tuning::Stress,
            happenings: Happenings::default(),
            link_faults: SilentLinkFaults::new(nodes, seed.fork("trouble", 0)),
            workload: Workload::new(params.workload, nodes, seed.fork("workload", 0)),
            atomic: AtomicWrapper::default(),
            plan: Some(Plan::new(params.faults.clone(), nodes, plan)),
            backups: Backups::new(seed.fork("backups", 0)),
            operator: Operator::new(seed.fork("operator", 0), &params, now),
            faults_due: 0,
            outages: Outages::default(),
            timeline: Rc::default(),
            writers: None,
            sequencer_handover_at: None,
            transacting: None,
            watchers: None,
            offline: None,
            pinned: None,
            administrators: Administrators::new(params.administrators, seed.fork("administrators", 0)),
            checkers: Checkers::new(),
            coverage: Coverage::default(),
            trace: Trace::new(nodes, trace),
            random: seed.fork("world", 0),
            ready_set,
            client_plans: vec![true; params.workload.clients],
            processes: 0,
            pace: (0, 0),
            owed: Vec::new(),
            failure: None,
            sockets: Sockets::default(),
            tasks: Tasks::default(),
            params,
            #[cfg(feature = "planted")]
            planted: instruments::Planted::default(),
        };
        if world.params.workload.checks_expiry || world.params.max_cores > 1 {
            world.checkers.expect_times_by_shard();
        }
        world.link_faults.keeps_latency = world.params.network.is_wide();
        world.workload.limit(world.params.limits.max_operations);
        world
    }

    /// The world of a seed, from this moment on.
    pub(crate) fn begin(params: Params, trace: TraceParams, now: Instant) -> World {
        let nodes = params.nodes;
        let mut world = World::assemble(params, trace, now);
        for node in 0..nodes {
            world.machines[node].start_planned = true;
            let delay = world.random.below(200 * MILLISECOND);
            world.schedule.after(delay, Event::Starts { node });
        }
        for client in 0..world.workload.clients() {
            let delay = world.random.below(500 * MILLISECOND);
            if world.params.limits.only_clients.as_ref().is_none_or(|only| only.contains(&client)) {
                world.schedule.after(delay, Event::Asks { client });
            } else {
                world.client_plans[client] = false;
            }
        }
        world.begin_members();
        world.plan_upgrade();
        if world.params.disasters.has_backups {
            let delay = world.random.fork("first backup", 0).below(SECOND + world.params.safety_ns / 8);
            world.schedule.after(delay, Event::BacksUp);
        }
        if let Some(sickness) = world.params.actors.sickness {
            world.schedule.at(sickness.since, Event::SicknessStrikes);
        }
        world.plan_next_fault();
        world
    }

    /// How many machines there are.
    pub fn nodes(&self) -> usize {
        self.machines.len()
    }

    /// The present moment.
    pub fn now(&self) -> Instant {
        self.schedule.now()
    }

    /// The time of the next event. There always is one, because nodes tick.
    pub(crate) fn next_event_at(&self) -> Instant {
        self.schedule.next_at().unwrap_or(self.schedule.now())
    }

    /// Lets events happen until this instant, or until something fails.
    pub fn run_until(&mut self, until: Instant) {
        while self.run_next_event(until) {}
    }

    /// Lets one event happen. Returns `false` if none is due by `until`, or the run has failed.
    pub fn run_next_event(&mut self, until: Instant) -> bool {
        if self.failure.is_some() || self.schedule.next_at().is_none_or(|at| at > until) {
            return false;
        }
        let event = self.schedule.take_next().expect("an event is due");
        self.keep_pace();
        self.happen(event);
        true
    }

    /// Fails a run with too many events in one second. Nodes that reply to each message with two
    /// would otherwise keep the world in that second forever.
    fn keep_pace(&mut self) {
        let second = self.now().0 / SECOND;
        self.pace = if self.pace.0 == second { (second, self.pace.1 + 1) } else { (second, 1) };
        if self.pace.1 > MAX_EVENTS_PER_SECOND {
            let explanation = format!("{} events within second {second}", self.pace.1);
            self.fail(Failure::safety("there is no message storm", explanation));
        }
    }

    /// Records that the run has failed. The first failure counts.
    pub(crate) fn fail(&mut self, failure: Failure) {
        let line = failure.to_string();
        self.trace.add(self.schedule.now(), None, "FAILS", &[], || line);
        self.failure.get_or_insert(failure);
    }

    /// The status at a node's first worker, if the node is running.
    pub(crate) fn status_of(&self, node: usize) -> Option<Status> {
        let machine = &self.machines[node];
        Some(machine.core()?.first().status(machine.clocks.now(self.now())))
    }

    fn happen(&mut self, event: Event) {
        match event {
            Event::Arrives { to, from, bytes, stamp } => self.frame_arrives(to, from, bytes, stamp),
            Event::PieceLeaves { from, to } => self.piece_leaves(from, to),
            Event::PieceArrives { to, from } => self.enqueue(to, Input::Busy(Busy::Receiving(id_of(from)))),
            Event::BootstrapArrives { to, message } => self.bootstrap_arrives(to, *message),
            Event::Steps { node, process } => self.process_steps(node, process),
            Event::Resumes { node, process, outputs } => self.carry_out(node, process, outputs),
            Event::Alarm { number } => self.happenings.record(|| Happening::Alarm { number }),
            Event::DiskDone { node, process, lane } => self.disk_done(node, process, lane),
            Event::LinkNotice { at, peer } => self.link_notice(at, peer),
            Event::Starts { node } => self.start(node),
            Event::BusyNoticeArrives { to, from } => self.enqueue(to, Input::Busy(Busy::Peer(id_of(from)))),
            Event::ClientsReceive { written, stamp } => self.clients_receive(written, stamp),
            Event::TaskWakes { task } => self.task_wakes(task),
            Event::TaskTimesOut { task } => self.check_task_timeout(task),
            Event::PresencePolled => self.poll_presence(),
            Event::Asks { client } => self.client_asks(client),
            Event::Connects { client, node } => self.client_connects(client, node),
            Event::GivesUp { client, connection, request } => {
                self.client_gives_up(client, connection, request)
            }
            Event::WritersAsk => self.writers_ask(),
            Event::WatcherSends { client } => self.watcher_sends(client),
            Event::PinnedActs { node } => self.pinned_session_acts(node),
            Event::AdministratorActs { number } => self.administrator_acts(number),
            Event::Upgrades { node } => self.upgrade(node),
            Event::BacksUp => self.backs_up(),
            Event::OperatorPolls => self.operator_polls(),
            Event::RegionsPolled => self.poll_regions(),
            Event::SicknessStrikes => crate::faults::sickness::strike(self),
            Event::FaultBegins(fault) => self.fault_begins(*fault),
            Event::FaultEnds(ending) => self.fault_ends(ending),
        }
    }

    /// Records what happens to a node.
    pub(crate) fn note(&mut self, node: usize, what: &'static str, line: impl FnOnce() -> String) {
        self.trace.add(self.schedule.now(), Some(node), what, &[], line);
    }

    /// Ends the safety phase: heals everything, starts all nodes, and lets clients finish.
    pub fn heal(&mut self) {
        self.plan = None;
        self.tasks.stop();
        self.network.calm();
        self.link_faults.calm();
        self.end_outages();
        let now = self.now();
        self.trace.add(now, None, "heal", &[], String::new);
        for node in 0..self.nodes() {
            let machine = &mut self.machines[node];
            machine.paused_until = now;
            machine.pauses_before_recheck_ns = None;
            machine.pauses_before_reply_ns = None;
            machine.disk_slowness = 1;
            machine.stalled_until = now;
            machine.disk.capacity_bytes = None;
            machine.disk.fails_next_sync = false;
            machine.disk.misdirects_next = false;
            machine.dies_among_outputs = None;
            machine.dies_of_votes = false;
            machine.dies_after_reply_ns = None;
            machine.clocks.correct_wall(50);
            // This includes a machine whose restart is already scheduled, because the outage may
            // outlast the run.
            if machine.process.is_none() {
                machine.start_planned = true;
                self.schedule.after(100 * MILLISECOND, Event::Starts { node });
            }
            self.wake(node);
        }
        self.update_links();
        self.owed = self.workload.acknowledged().collect();
        self.workload.close();
        for client in 0..self.workload.clients() {
            self.schedule_client(client);
        }
    }

    /// After quiescence, reads once more from every node at every level.
    pub fn settle(&mut self) {
        let nodes: Vec<usize> = (0..self.nodes()).filter(|node| !self.machines[*node].is_lost).collect();
        self.workload.settle(&nodes);
        for client in 0..self.workload.clients() {
            let connection = self.workload.connection(client);
            if let (Some(connection), Some(home)) = (connection, self.workload.home(client))
                && connection.node != home
            {
                self.hang_up(client);
            }
            self.schedule_client(client);
        }
    }

    /// Whether the tentative writes that were acknowledged before healing are resolved by now. An
    /// error names those that are not.
    pub fn is_resolved(&self) -> Result<(), Failure> {
        let open: Vec<String> =
            self.owed.iter().filter(|dot| !self.checkers.knows(**dot)).map(Dot::to_string).collect();
        if open.is_empty() {
            return Ok(());
        }
        let explanation = format!("{} are unresolved, including {}", open.len(), open[0]);
        Err(Failure::liveness("acknowledged tentative writes are resolved in time", explanation))
    }
}

/// The number of the node that has this id.
pub(crate) fn number_of(id: NodeId) -> usize {
    (id.0 - 1) as usize
}

/// The id of the node that has this number.
pub(crate) fn id_of(node: usize) -> NodeId {
    NodeId(node as u64 + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn healing_starts_a_node_whose_restart_is_scheduled_for_later() {
        let mut world = World::idle(3, 1);
        world.crash_for(0, false, 3_600 * SECOND);
        assert!(world.machines[0].process.is_none());
        world.heal();
        world.run_until(world.now().after(SECOND));
        assert!(world.machines[0].process.is_some(), "the node is still down");
    }

    #[test]
    fn a_world_does_not_converge_before_delayed_frames_arrive() {
        let mut world = World::idle(3, 1);
        let arrival = world.now().after(2 * SECOND);
        world.link_faults.clog(0, arrival);
        // Healing ends the clog, but frames that it has delayed keep their arrival time.
        world.heal();
        world.converge();
        assert!(world.now() >= arrival, "a delayed frame may still carry a write");
    }
}
