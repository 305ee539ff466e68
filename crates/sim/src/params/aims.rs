//! Aims bias a world towards one class of bugs. Some bugs need several rare conditions at once,
//! which independent draws almost never produce.
//!
//! Most seeds have an aim. It changes a few parameters and leaves the rest random, and does
//! not target a specific bug. The planted bugs (`docs/internals/simulator.md`) show why aims are
//! needed:
//!
//! * A vote that is counted twice is harmless unless two candidates campaign in the same term.
//! * A deposed leader is harmless unless a client sends it a request.
//! * A slow clock is harmless unless a session arrives from a node whose clock is ahead.
//!
//! Invariant: the aim is drawn from a separate random stream.

use crate::disasters::{Disaster, DisasterParams};
use crate::faults::Kind;
use crate::faults::regions::Layout;
use crate::faults::replica_moves::MoveParams;
use crate::params::Params;
use crate::world::random::Random;
use crate::world::schedule::MILLISECOND;
use std::fmt;

/// The direction in which a world is aimed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Aim {
    /// No aim: everything is left to chance.
    #[default]
    Nowhere,
    /// Elections with several candidates: three to seven replicas start together, votes come late,
    /// and voters die right after they have voted.
    Elections,
    /// Leaders that are deposed and have not noticed it, and clients that ask them.
    StaleLeaders,
    /// Many replicas, and links that are broken in part for long.
    PartialCuts,
    /// Leases of leaders that pause, are deposed, transfer leadership and restart. Clocks drift,
    /// and frames are relayed around broken links.
    Leases,
    /// Sessions that go from a node whose clock is ahead to one whose clock is behind.
    SkewedSessions,
    /// One wall clock at a time that is hours or years off, mostly a leader's, and keys that have a
    /// time to live.
    WrongClocks,
    /// Clusters that permanently lose a majority or all of their nodes at the end, with many
    /// tentative writes in flight.
    Disasters,
    /// Frequent replica moves and membership changes, while other nodes crash.
    Members,
    /// A low memory limit, and evictable keys.
    Cache,
    /// Watchers.
    Watches,
    /// Links with a rate, and round trips of up to 600 ms.
    Wan,
    /// Weak writes of keys with short expiries, partitions that outlast them, and small budgets.
    Offline,
    /// Regions that vote and sites that do not, on such links, and cuts around them.
    Regions,
}

impl Aim {
    /// All aims.
    pub const ALL: [Aim; 14] = [
        Aim::Nowhere,
        Aim::Elections,
        Aim::StaleLeaders,
        Aim::PartialCuts,
        Aim::Leases,
        Aim::SkewedSessions,
        Aim::WrongClocks,
        Aim::Disasters,
        Aim::Members,
        Aim::Cache,
        Aim::Watches,
        Aim::Wan,
        Aim::Offline,
        Aim::Regions,
    ];

    /// The value for `--aim`.
    pub fn word(self) -> &'static str {
        match self {
            Aim::Nowhere => "nowhere",
            Aim::Elections => "elections",
            Aim::StaleLeaders => "stale-leaders",
            Aim::PartialCuts => "partial-cuts",
            Aim::Leases => "leases",
            Aim::SkewedSessions => "skewed-sessions",
            Aim::WrongClocks => "wrong-clocks",
            Aim::Disasters => "disasters",
            Aim::Members => "members",
            Aim::Cache => "cache",
            Aim::Watches => "watches",
            Aim::Wan => "wan",
            Aim::Offline => "offline",
            Aim::Regions => "regions",
        }
    }

    /// Draws an aim. Half of the draws give none.
    pub fn draw(random: &mut Random) -> Aim {
        match random.below(10) {
            0 => Aim::Elections,
            1 => Aim::StaleLeaders,
            2 => Aim::PartialCuts,
            3 => Aim::SkewedSessions,
            4 => Aim::WrongClocks,
            _ => Aim::Nowhere,
        }
    }

    /// Changes a world's parameters towards this aim.
    pub fn bend(self, params: &mut Params, random: &mut Random) {
        let kinds: &[Kind] = match self {
            Aim::Nowhere => return,
            Aim::Watches => {
                params.watch_history_bytes = Some(*random.pick(&super::WATCH_HISTORY_BYTES));
                return;
            }
            Aim::Wan => return widen(params, random),
            Aim::Regions => return divide(params, random),
            Aim::Cache => {
                (params.memory_limit_bytes, params.has_cache) = (Some(random.between(30, 80) * 1_024), true);
                (params.workload.cold_keys, params.workload.cold_value_bytes) = (20, 64);
                return;
            }
            Aim::Offline => {
                // Nodes without a replica store hints, and a short log makes others need snapshots.
                params.nodes = *random.pick(&[3, 3, 4, 5]);
                params.replicas = if random.chance(1, 4) { params.nodes } else { 3 };
                params.shards = random.between(1, 3) as u32;
                params.snapshot_log_bytes = *random.pick(&[4, 16, 256]) * 1_024;
                params.safety_ns = params.safety_ns.min(24_000 * MILLISECOND);
                params.faults.calm_ns = 1_500 * MILLISECOND;
                params.faults.length_ns = random.between(500, 2_000) * MILLISECOND;
                params.workload.clients = 4;
                params.budget_per_shard_bytes =
                    random.chance(1, 2).then(|| *random.pick(&super::BUDGET_PER_SHARD_BYTES));
                &[Kind::CutOff, Kind::Partition, Kind::PartialPartition, Kind::OriginDies, Kind::Kill]
            }
            Aim::Elections => {
                params.nodes = *random.pick(&[3, 5, 5, 7]);
                params.replicas = params.nodes;
                params.shards = 8;
                params.network.latency_ns = *random.pick(&[5, 20]) * MILLISECOND;
                params.faults.length_ns = random.between(300, 1_500) * MILLISECOND;
                &[Kind::PowerLossOfAll, Kind::VoterDies, Kind::LateVotes]
            }
            Aim::StaleLeaders => {
                params.nodes = *random.pick(&[3, 3, 5]);
                params.replicas = params.nodes;
                params.shards = random.between(1, 3) as u32;
                params.workload.think_ns = 40 * MILLISECOND;
                params.workload.hot_keys = random.between(1, 2);
                params.workload.reads_percent = 50;
                params.workload.sequential_percent = 0;
                &[Kind::WakesCutOff, Kind::PartialPartition]
            }
            Aim::PartialCuts => {
                params.nodes = *random.pick(&[3, 5, 5, 7]);
                params.replicas = if random.chance(1, 2) { params.nodes } else { 3 };
                params.faults.length_ns = random.between(1_000, 4_000) * MILLISECOND;
                &[Kind::PartialPartition, Kind::HalfDead, Kind::Clog]
            }
            Aim::Leases => {
                params.lease = true;
                params.nodes = *random.pick(&[3, 3, 5]);
                params.replicas = params.nodes;
                params.shards = random.between(1, 4) as u32;
                // Two clocks may then be 40 parts per thousand apart. The lease allows for 50.
                params.drift_ppm = *random.pick(&[200, 5_000, 20_000]);
                // Clients switch nodes often and have long deadlines. Some requests then reach a
                // paused leader, queue behind other writes, and are still pending when it resumes.
                params.workload.moves_one_in = *random.pick(&[2, 3, 10]);
                params.workload.deadline_ms = *random.pick(&[1_000, 2_000, 4_000]);
                params.workload.think_ns = 40 * MILLISECOND;
                params.workload.hot_keys = random.between(1, 2);
                params.workload.reads_percent = 60;
                params.workload.sequential_percent = 0;
                &[
                    Kind::WakesCutOff,
                    Kind::Pause,
                    Kind::GracefulStop,
                    Kind::Kill,
                    Kind::PartialPartition,
                    Kind::Clog,
                    Kind::VoterDies,
                ]
            }
            Aim::SkewedSessions => {
                params.nodes = *random.pick(&[4, 5, 7]);
                params.replicas = 3;
                params.shards = 8;
                params.wall_offset_ms = 240;
                params.network.latency_ns = *random.pick(&[50, 500]) * 1_000;
                params.workload.sequential_percent = *random.pick(&[50, 80]);
                &[Kind::PartialPartition, Kind::Partition]
            }
            Aim::WrongClocks => {
                params.nodes = *random.pick(&[3, 3, 5]);
                params.replicas = if random.chance(1, 2) { params.nodes } else { 3 };
                params.wall_offset_ms = params.wall_offset_ms.min(50);
                params.wall_drift_ppm = 0;
                params.workload.checks_expiry = true;
                params.faults.kinds.retain(|kind| !matches!(kind, Kind::ClockJump | Kind::WallFarAhead));
                &[Kind::WallHoursOff, Kind::GracefulStop, Kind::Kill, Kind::Partition]
            }
            Aim::Disasters => {
                params.nodes = *random.pick(&[3, 4, 5, 5]);
                params.replicas = 3;
                params.safety_ns = params.safety_ns.min(20_000 * MILLISECOND);
                let at_end =
                    *random.pick(&[Disaster::MajorityLost, Disaster::MajorityLost, Disaster::AllLost]);
                params.disasters = DisasterParams { has_backups: true, at_end };
                &[Kind::OriginDies, Kind::Kill, Kind::Partition]
            }
            Aim::Members => {
                params.nodes = *random.pick(&[4, 4, 4, 5, 6]);
                params.replicas = 3;
                params.shards = random.between(1, 2) as u32;
                params.moves = MoveParams { is_on: true, replace_after_ns: 4_000 * MILLISECOND };
                params.disasters = DisasterParams::NONE;
                params.safety_ns = random.between(6_000, 12_000) * MILLISECOND;
                params.faults.calm_ns = 400 * MILLISECOND;
                params.faults.length_ns = random.between(200, 1_200) * MILLISECOND;
                params.workload.clients = 6;
                &[Kind::Kill, Kind::PartialPartition, Kind::Clog]
            }
        };
        // At most two other kinds stay, so that each kind comes often.
        params.faults.kinds.retain(|kind| *kind != Kind::ReplicaMoves);
        random.shuffle(&mut params.faults.kinds);
        params.faults.kinds.truncate(2);
        for kind in kinds {
            if !params.faults.kinds.contains(kind) {
                params.faults.kinds.push(*kind);
            }
        }
        if params.moves.is_on {
            params.faults.kinds.push(Kind::ReplicaMoves);
        }
        if self == Aim::Members {
            // Makes about every second fault a replica move.
            params.faults.kinds.extend([Kind::ReplicaMoves; 4]);
        }
        params.faults.kinds.sort_unstable();
    }
}

/// Gives a world a wide-area network, and scales its clients and faults to the round trips.
fn widen(params: &mut Params, random: &mut Random) {
    params.nodes = *random.pick(&[3, 3, 5]);
    params.replicas = if random.chance(1, 2) { params.nodes } else { 3 };
    let round_trip_ms = *random.pick(&[30, 70, 150, 230, 400, 600]);
    params.network.latency_ns = round_trip_ms * MILLISECOND / 3;
    params.network.bits_per_second = Some(*random.pick(&[10, 20, 20, 100]) * 1_000_000);
    params.network.loss_ppm = params.network.loss_ppm.min(1_000);
    params.network.duplication_ppm = 0;
    params.network.reordering_ppm = 0;
    params.workload.deadline_ms += 8 * round_trip_ms;
    params.scenario_ns += 8 * round_trip_ms * MILLISECOND;
    params.faults.calm_ns += 8 * round_trip_ms * MILLISECOND;
    params.faults.length_ns += 4 * round_trip_ms * MILLISECOND;
    // Frames that take 31 times as long would arrive after the cluster has converged.
    params.faults.kinds.retain(|kind| *kind != Kind::SlowNetwork);
    params.disasters = DisasterParams::NONE;
    params.checks_traffic = random.chance(2, 3);
    if params.checks_traffic {
        // With a short log, one large write would force a snapshot on the farthest follower.
        params.snapshot_log_bytes = 8 << 20;
        params.memory_limit_bytes = None;
    }
}

/// Divides a wide-area world into regions.
fn divide(params: &mut Params, random: &mut Random) {
    widen(params, random);
    let layout = Layout::draw(random);
    (params.nodes, params.replicas, params.network.regions) = (layout.nodes(), 3, Some(layout));
    params.shards = params.shards.min(4);
    params.moves.is_on = true;
    params.checks_traffic = false;
    params.faults.kinds.push(Kind::Partition);
    params.faults.kinds.sort_unstable();
}

impl fmt::Display for Aim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.word())
    }
}
