//! Faults. This file draws the plan of a run: the kind, time, length and victim of each fault.
//! Faults are drawn in sequence, each after a calm interval, and may overlap.
//!
//! * `inject`: carries out the plan. `affected`: the nodes that a fault affects at present.
//! * `timeline`: when the faults occurred.
//! * `outages`: long outages, and second faults and slow links during a return.
//! * `sickness`: one node that half works for the whole run.
//! * `disk`: lost, corrupt and misdirected data.
//! * `silent_links`: link faults that neither end is notified of.
//! * `membership`: nodes that join, leave or are lost. `replica_moves`: replicas that move between
//!   nodes.
//! * `upgrade`: nodes of an earlier protocol version, and their rolling upgrade.
//!
//! Invariant: every fault is drawn with its length, so every fault ends.

mod affected;
pub(crate) mod disk;
pub(crate) mod inject;
pub mod membership;
pub(crate) mod outages;
pub mod regions;
pub(crate) mod replica_moves;
pub mod sickness;
pub mod silent_links;
pub(crate) mod timeline;
pub mod upgrade;

use crate::world::network::Shape;
use crate::world::random::Random;
use crate::world::schedule::{MILLISECOND, SECOND};

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// The machine loses power. Unsynced writes are kept or lost, and it starts again later.
    PowerLoss,
    /// The process is killed. The machine and its page cache survive.
    Kill,
    /// The machine loses power while its driver carries out the outputs of a flush.
    PowerLossAmongOutputs,
    /// All machines lose power at once.
    PowerLossOfAll,
    /// A partition of some shape.
    Partition,
    /// Links break and reconnect, although the network is healthy.
    LinkFlap,
    /// Many frames are lost.
    LossStorm,
    /// All latencies are many times as long.
    SlowNetwork,
    /// A node pauses for a while, then processes all pending inputs at once.
    Pause,
    /// A node is stopped gracefully and restarted.
    GracefulStop,
    /// A node's disk is many times as slow.
    SlowDisk,
    /// A node's wall clock is set forward or back.
    ClockJump,
    /// A node is isolated for a long time while its clients keep sending requests.
    CutOff,
    /// A node loses power right after acknowledging a write that may not be replicated yet.
    OriginDies,
    /// A node's disk is so slow that its replicas apply far behind the others.
    LateReplica,
    /// A machine restarts with all data lost except the node's identity files.
    LostDisk,
    /// Bits on a disk flip while its machine is down.
    FlippedBits,
    /// A sync fails, and only a part of its data is durable.
    FailedSync,
    /// A disk writes a batch of the log to a wrong place and reports success.
    MisdirectedWrite,
    /// A disk has hardly any space left for a while.
    FullDisk,
    /// A disk takes seconds for every job.
    Stall,
    /// Frames from one node to some others, or from them to it, are delayed and come in a burst.
    Clog,
    /// Frames from one node to some others, or from them to it, are dropped though the links are
    /// up.
    HalfDead,
    /// A partition that cuts only some of the links, for long.
    PartialPartition,
    /// A node takes no step for far longer than an election takes.
    LongPause,
    /// A node's wall clock is set further ahead than its peers accept, until the operator corrects
    /// it.
    WallFarAhead,
    /// One node's wall clock is temporarily hours or years ahead or behind. Only the aim
    /// `wrong-clocks` has this fault.
    WallHoursOff,
    /// The process is killed while its driver carries out the outputs of a flush.
    KillAmongOutputs,
    /// A leader pauses for longer than an election takes, and is isolated when it resumes.
    WakesCutOff,
    /// Nodes lose power right after they have granted a vote, and are back at once. The candidate's
    /// frames are dropped for a while.
    VoterDies,
    /// Vote requests are delayed.
    LateVotes,
    /// The metadata group is asked to move a replica to another node, regardless of the planner.
    ReplicaMoves,
    /// A node or its region is cut off for a quarter to two thirds of the safety phase.
    Outage,
    /// A node is cut off again, killed or frozen, just after it has returned from an outage.
    SecondFault,
    /// A node's links have a low rate, also while it returns from an outage.
    SlowLink,
    /// All disks stall briefly. Meanwhile a node loses power, with the entries for which it has
    /// sent receipts, and is back at once.
    ReceiptsLost,
    /// The appends to one node are delayed, and other frames pass them.
    LateAppends,
    /// Grants of read leases are delayed, also across a restart of their holder.
    LateGrants,
    /// A node is paused for a few read leases, and is isolated when it resumes.
    NapsCutOff,
    /// A leader reads its clock, and is paused for a little more than a read lease. Its next
    /// appends reach a follower late.
    LeaderNaps,
    /// A leader's frames are dropped for about an election, while it still receives writes. Its
    /// successor's entries reach it late.
    MutedLeader,
    /// A leader is paused until a follower has begun an election, of which it hears only later.
    UnheardCandidate,
    /// A node's wall clock is set to another value within 200 ms of the true time.
    ClockLeap,
}

impl Kind {
    /// Disk faults other than slowness. Some lose durable state (`forgets`).
    pub const DISK: [Kind; 6] = [
        Kind::LostDisk,
        Kind::FlippedBits,
        Kind::FailedSync,
        Kind::MisdirectedWrite,
        Kind::FullDisk,
        Kind::Stall,
    ];

    /// Whether the fault loses durable state. Groups then need at least three replicas.
    pub fn forgets(self) -> bool {
        matches!(self, Kind::LostDisk | Kind::FlippedBits | Kind::MisdirectedWrite)
    }

    /// The kinds that only runs with weak levels have.
    pub const WEAK: [Kind; 3] = [Kind::CutOff, Kind::OriginDies, Kind::LateReplica];

    /// The kinds of which a large world draws three to nine.
    pub const ALL: [Kind; 12] = [
        Kind::PowerLoss,
        Kind::Kill,
        Kind::PowerLossAmongOutputs,
        Kind::PowerLossOfAll,
        Kind::Partition,
        Kind::LinkFlap,
        Kind::LossStorm,
        Kind::SlowNetwork,
        Kind::Pause,
        Kind::GracefulStop,
        Kind::SlowDisk,
        Kind::ClockJump,
    ];

    /// Further kinds, drawn from a separate random stream so that they do not affect the draws from
    /// `ALL`.
    pub const LATER: [Kind; 12] = [
        Kind::Clog,
        Kind::HalfDead,
        Kind::PartialPartition,
        Kind::LongPause,
        Kind::WallFarAhead,
        Kind::KillAmongOutputs,
        Kind::WakesCutOff,
        Kind::VoterDies,
        Kind::LateVotes,
        Kind::Outage,
        Kind::SecondFault,
        Kind::SlowLink,
    ];

    /// Its name in traces and coverage.
    pub fn name(self) -> &'static str {
        crate::coverage::fault_name(self)
    }
}

/// How a run's faults are drawn.
#[derive(Clone, Debug)]
pub struct FaultParams {
    /// The kinds that this run has, if any.
    pub kinds: Vec<Kind>,
    /// A usual calm span between the beginnings of two faults, in nanoseconds.
    pub calm_ns: u64,
    /// A usual length of a fault, in nanoseconds.
    pub length_ns: u64,
}

impl FaultParams {
    /// Draws the kinds and the pace.
    pub fn draw(random: &mut Random) -> FaultParams {
        let mut kinds = Kind::ALL.to_vec();
        random.shuffle(&mut kinds);
        kinds.truncate(random.between(3, 9) as usize);
        kinds.sort_unstable();
        kinds.extend(FaultParams::draw_later(&mut random.fork("later", 0)));
        FaultParams {
            kinds,
            calm_ns: random.between(2_000, 5_000) * MILLISECOND,
            length_ns: random.between(300, 3_000) * MILLISECOND,
        }
    }
}

/// Draws the disk faults of a run from a separate random stream. Half of the runs have none.
pub fn draw_of_disks(random: &mut Random, replicas: usize) -> Vec<Kind> {
    let mut kinds: Vec<Kind> = Kind::DISK.to_vec();
    kinds.retain(|kind| replicas >= 3 || !kind.forgets());
    random.shuffle(&mut kinds);
    kinds.truncate(if random.chance(1, 2) { random.between(1, kinds.len() as u64) as usize } else { 0 });
    kinds.sort_unstable();
    kinds
}

impl FaultParams {
    fn draw_later(random: &mut Random) -> Vec<Kind> {
        let mut kinds = Kind::LATER.to_vec();
        random.shuffle(&mut kinds);
        kinds.truncate(*random.pick(&[0, 1, 2, 2, 3, 4]));
        kinds.sort_unstable();
        kinds
    }
}

/// The node that a fault is to hit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Victim {
    /// The node of this number, from 0.
    Node(usize),
    /// The leader of some group.
    Leader,
}

/// One fault that is drawn and has not begun.
#[derive(Clone, Copy, Debug)]
pub struct Fault {
    /// Its place in the plan, from 1.
    pub number: u64,
    /// Its kind.
    pub kind: Kind,
    /// Its victim.
    pub victim: Victim,
    /// The shape, if it is a partition.
    pub shape: Shape,
    /// How long it lasts, in nanoseconds.
    pub length_ns: u64,
    /// A random number for any other parameter that the kind needs.
    pub detail: u64,
}

/// Draws the faults of a run, one by one.
pub struct Plan {
    params: FaultParams,
    nodes: usize,
    random: Random,
    first: Vec<Kind>,
    drawn: u64,
}

impl Plan {
    /// Creates the plan of a run. It starts with one fault of each of the run's kinds, so that
    /// every listed kind occurs.
    pub fn new(params: FaultParams, nodes: usize, mut random: Random) -> Plan {
        let mut first = params.kinds.clone();
        random.shuffle(&mut first);
        Plan { params, nodes, random, first, drawn: 0 }
    }

    /// The next calm span in nanoseconds, and the fault that ends it.
    pub fn draw(&mut self) -> (u64, Fault) {
        let random = &mut self.random;
        let kind = self.first.pop().unwrap_or_else(|| *random.pick(&self.params.kinds));
        let victim =
            if random.chance(1, 2) { Victim::Leader } else { Victim::Node(random.index(self.nodes)) };
        // The process restarts before another leader is elected, which exposes a lost vote or
        // acknowledgement at once.
        let is_back_at_once =
            matches!(kind, Kind::PowerLoss | Kind::Kill | Kind::PowerLossOfAll) && random.chance(1, 3);
        let length_ns = if is_back_at_once {
            random.between(1, 100) * MILLISECOND
        } else {
            random.span(self.params.length_ns).clamp(50 * MILLISECOND, 8 * SECOND)
        };
        self.drawn += 1;
        let number = self.drawn;
        let shape = *random.pick(&Shape::ALL);
        let detail = random.bits();
        let fault = Fault { number, kind, victim, shape, length_ns, detail };
        (random.span(self.params.calm_ns), fault)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_begins_with_every_kind_of_its_run() {
        for seed in 0..50 {
            let mut random = Random::new(seed);
            let params = FaultParams::draw(&mut random);
            let kinds = params.kinds.clone();
            let mut plan = Plan::new(params, 3, random.fork("plan", 0));
            let mut seen: Vec<Kind> = (0..kinds.len()).map(|_| plan.draw().1.kind).collect();
            seen.sort_unstable();
            let mut kinds = kinds;
            kinds.sort_unstable();
            assert!(kinds.len() >= 3);
            assert_eq!(seen, kinds);
        }
    }
}
