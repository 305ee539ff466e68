//! The parameters of a run, drawn from its seed before the first event. This file draws the usual
//! small world. `aims` lists the kinds of world, `worlds` derives each from the usual one, and
//! `overrides` reduces a world from the command line.
//!
//! The parameters are printed at the top of every trace and failure. Their ranges make most seeds
//! hard, but nearly all still let half of the operations succeed, because a run in which nothing
//! succeeds proves nothing.
//!
//! Invariant: the parameters are drawn from one fork of the seed, and depend only on the seed and
//! the options of the run.

mod actor_worlds;
pub mod aims;
mod holder_worlds;
mod large_value_worlds;
mod offline_worlds;
pub mod overrides;
pub(crate) mod scripted;
mod uneven_worlds;
mod worlds;

use crate::actors::ActorParams;
use crate::disasters::DisasterParams;
use crate::drills::Drill;
use crate::endurance::Endurance;
use crate::faults::membership::MemberParams;
use crate::faults::replica_moves::MoveParams;
use crate::faults::upgrade::Protocol;
use crate::faults::{FaultParams, Kind};
use crate::params::aims::Aim;
use crate::params::overrides::{Limits, Without};
use crate::workload::offline::OfflineParams;
use crate::workload::operations::KeyFamily;
use crate::workload::tentative_mix::WeakParams;
use crate::world::network::NetworkParams;
use crate::world::random::Random;
use crate::world::schedule::{MILLISECOND, SECOND};
use instruments::fast_paths::{FastPath, FastPaths};
use proto::log::upload::Chunking;
use std::fmt;

/// Small budgets for each shard. With the largest, a few histories and replies fit. With the
/// smallest, none does, and hashes are shortened to a few bits.
const BUDGET_PER_SHARD_BYTES: [u64; 4] = [16 << 10, 16 << 10, 4 << 10, 512];

/// How a disk behaves.
#[derive(Clone, Copy, Debug)]
pub struct DiskParams {
    /// A usual time for one sync, in nanoseconds.
    pub sync_ns: u64,
    /// A usual time for any other operation, in nanoseconds.
    pub operation_ns: u64,
}

/// How the clients of the main workload use their connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientStyle {
    /// Of every four clients, one roams and one pipelines.
    Mixed,
    /// They carry their sessions from node to node.
    Roaming,
    /// They keep several requests in flight.
    Pipelining,
    /// They also pipeline runs of sequential reads, and set no deadline.
    Runs,
}

/// How the clients of the main workload behave.
#[derive(Clone, Copy, Debug)]
pub struct WorkloadParams {
    /// Clients, each with one connection at a time. With 0, the world has no main workload.
    pub clients: usize,
    /// How they use their connections.
    pub style: ClientStyle,
    /// The family of keys that gets most operations.
    pub focus: Option<KeyFamily>,
    /// How many requests a pipelining client keeps in flight.
    pub pipeline: usize,
    /// A usual time between a reply and the next request, in nanoseconds.
    pub think_ns: u64,
    /// Reads among a hundred operations.
    pub reads_percent: u64,
    /// Checked keys of each kind.
    pub hot_keys: u64,
    /// Keys that are written now and then to give the state some size.
    pub cold_keys: u64,
    /// The longest cold value, in bytes.
    pub cold_value_bytes: u64,
    /// The percentage of writes to cold keys that are deletions.
    pub cold_deletes_percent: u64,
    /// The deadline of a request, in milliseconds.
    pub deadline_ms: u64,
    /// After one in this many replies, a client that carries no session goes to another node.
    pub moves_one_in: u64,
    /// The percentage of reads that may be served at `sequential`. Half that percentage of writes
    /// uses that level.
    pub sequential_percent: u64,
    /// How clients use the weak levels.
    pub weak: WeakParams,
    /// Whether key expiry is checked. At most one clock at a time may then be wrong.
    pub checks_expiry: bool,
    /// Whether these clients start after a disaster, with a new history. They then use different
    /// keys.
    pub starts_after_disaster: bool,
}

impl WorkloadParams {
    /// A few busy clients with few keys, at the strong levels.
    fn draw(random: &mut Random) -> WorkloadParams {
        WorkloadParams {
            clients: random.between(4, 6) as usize,
            style: ClientStyle::Mixed,
            focus: None,
            pipeline: random.between(1, 6) as usize,
            think_ns: *random.pick(&[15, 25, 40]) * MILLISECOND,
            reads_percent: random.between(30, 60),
            hot_keys: random.between(1, 3),
            cold_keys: random.between(5, 30),
            cold_value_bytes: *random.pick(&[64, 512, 4_096]),
            cold_deletes_percent: 0,
            deadline_ms: *random.pick(&[200, 500, 1_000, 2_000]),
            moves_one_in: *random.pick(&[10, 100]),
            sequential_percent: *random.pick(&[0, 20, 50, 80]),
            weak: WeakParams::default(),
            checks_expiry: false,
            starts_after_disaster: false,
        }
    }
}

/// A whole run's parameters.
#[derive(Clone, Debug)]
pub struct Params {
    /// The seed that drew them.
    pub seed: u64,
    /// Nodes of the cluster.
    pub nodes: usize,
    /// The maximum number of cores in a node. The actual number is drawn at each start.
    pub max_cores: u8,
    /// Whether any turn of a worker other than the first can be slow during the safety phase.
    pub stalls_workers: bool,
    /// Shards.
    pub shards: u32,
    /// Replicas of each shard.
    pub replicas: usize,
    /// Whether the nodes bootstrap by exchanging messages. Otherwise they start with a prepared
    /// bootstrap set.
    pub bootstraps_by_messages: bool,
    /// When the faults end, in nanoseconds.
    pub safety_ns: u64,
    /// No fault begins before this time, in nanoseconds.
    pub warm_up_ns: u64,
    /// The longest time for which the clients of `workload::transacting` stay with one scenario.
    pub scenario_ns: u64,
    /// The peer protocol of the nodes.
    pub protocol: Protocol,
    /// The network.
    pub network: NetworkParams,
    /// The disks.
    pub disk: DiskParams,
    /// The maximum time for which the driver batches inputs before a step, in nanoseconds.
    pub batch_ns: u64,
    /// The monotonic clocks are off by up to this, in parts per million.
    pub drift_ppm: u64,
    /// The wall clocks run too fast or too slow by up to this, in parts per million.
    pub wall_drift_ppm: u64,
    /// The wall clocks are off by up to this, in milliseconds.
    pub wall_offset_ms: u64,
    /// A log segment's size in bytes: small ones make truncation and snapshots happen within a
    /// minute.
    pub segment_bytes: u64,
    /// Log bytes of a group after which it is snapshotted.
    pub snapshot_log_bytes: u64,
    /// Whether linearizable reads may use a leader's lease.
    pub lease: bool,
    /// Whether one read then gets a follower a read lease, however distant or slow it is.
    pub forces_read_leases: bool,
    /// The fast paths that the nodes may take.
    pub fast_paths: FastPaths,
    /// The memory limit in bytes, if the run has one.
    pub memory_limit_bytes: Option<u64>,
    /// Whether that is only the lowest of the nodes' limits.
    pub has_unequal_limits: bool,
    /// Whether clients enable eviction for some keys, if there is a memory limit.
    pub has_cache: bool,
    /// Replica moves.
    pub moves: MoveParams,
    /// Membership changes.
    pub members: MemberParams,
    /// The faults.
    pub faults: FaultParams,
    /// Backups and disasters.
    pub disasters: DisasterParams,
    /// The main workload.
    pub workload: WorkloadParams,
    /// Whether the world has the clients of `workload::transacting`.
    pub has_transactors: bool,
    /// Whether they mostly use their counters, on which any lost or repeated request shows.
    pub prefers_counters: bool,
    /// Whether they only write and read chains of causal writes.
    pub prefers_chains: bool,
    /// Whether it has those of `workload::pinned`, if its levels and replicas allow that.
    pub pins_sessions: bool,
    /// Whether the transactors contend for two keys after healing.
    pub has_contention: bool,
    /// The drills that follow the checks.
    pub drills: Vec<Drill>,
    /// How many administrators change users during the safety phase.
    pub administrators: usize,
    /// The size of each shard's history of changes, if the world has watchers.
    pub watch_history_bytes: Option<u64>,
    /// Whether the sequencer transfers every value in chunks, as it does large ones.
    pub chunks_all_values: bool,
    /// Which values and replies count as large.
    pub chunking: Chunking,
    /// The size up to which the sequencer copies a value of another node.
    pub small_value_bytes: usize,
    /// Whether the run ends with the traffic checker.
    pub checks_traffic: bool,
    /// The budget for bookkeeping, divided by the number of shards, if it is not the usual one.
    pub budget_per_shard_bytes: Option<u64>,
    /// The clients that write keys with short expiries, if the world has them.
    pub offline: Option<OfflineParams>,
    /// The applications that check their own replies.
    pub actors: ActorParams,
    /// The kind of world.
    pub aim: Aim,
    /// The endurance case that takes the place of the aim, the clients and the faults.
    pub endurance: Option<Endurance>,
    /// The limits that overrides set. A seed sets none.
    pub limits: Limits,
}

impl Params {
    /// The parameters of a seed.
    pub fn draw(seed: u64) -> Params {
        Params::aimed(seed, Aim::of(seed))
    }

    /// The parameters of a seed in a world of this kind.
    pub fn aimed(seed: u64, aim: Aim) -> Params {
        let mut params = Params { aim, ..Params::usual(seed) };
        aim.shape(&mut params, &mut Random::new(seed).fork(aim.word(), 0));
        let work = &mut params.workload;
        if params.replicas < 2 || params.members.newcomers > 0 {
            // There may be no second node to acknowledge a write.
            work.weak.acks_percent = 0;
        }
        if work.weak.is_on() && work.clients > 0 {
            // At the end a separate client reads from each node.
            work.clients = work.clients.max(params.nodes);
        }
        params
    }

    /// The world from which all kinds are derived. It has three nodes, one or two shards, the main
    /// workload at the strong levels, two kinds of fault for two seconds, and no optional phase.
    pub fn usual(seed: u64) -> Params {
        let mut draw = Random::new(seed).fork("params", 0);
        let mut kinds = [&Kind::ALL[..], &Kind::LATER[..]].concat();
        draw.shuffle(&mut kinds);
        kinds.truncate(2);
        // A new cluster needs a moment with all its nodes to reach the newest protocol.
        let warm_up_ns = if draw.chance(1, 12) { 0 } else { SECOND };
        Params {
            seed,
            nodes: 3,
            stalls_workers: false,
            max_cores: *draw.pick(&[1, 1, 1, 1, 1, 1, 2, 3]),
            shards: draw.between(1, 2) as u32,
            replicas: 3,
            bootstraps_by_messages: draw.chance(1, if warm_up_ns == 0 { 2 } else { 12 }),
            safety_ns: 3 * SECOND,
            warm_up_ns,
            scenario_ns: 150 * MILLISECOND,
            protocol: Protocol::Newest,
            network: NetworkParams {
                latency_ns: *draw.pick(&[50, 100, 500, 1_000, 5_000, 20_000]) * 1_000,
                loss_ppm: *draw.pick(&[0, 0, 100, 1_000, 10_000, 50_000]),
                duplication_ppm: *draw.pick(&[0, 100, 1_000, 20_000]),
                reordering_ppm: *draw.pick(&[0, 1_000, 10_000, 100_000]),
                notice_ns: draw.between(200, 4_000) * MILLISECOND,
                bits_per_second: None,
                regions: None,
            },
            disk: DiskParams {
                sync_ns: *draw.pick(&[20, 100, 500, 2_000, 8_000]) * 1_000,
                operation_ns: draw.between(1, 50) * 1_000,
            },
            batch_ns: *draw.pick(&[0, 10, 50, 200, 1_000]) * 1_000,
            drift_ppm: *draw.pick(&[0, 50, 200, 5_000]),
            wall_drift_ppm: *draw.pick(&[0, 0, 50, 500, 2_000]),
            wall_offset_ms: *draw.pick(&[0, 5, 50, 200]),
            segment_bytes: *draw.pick(&[64, 128, 256, 1_024]) * 1_024,
            snapshot_log_bytes: *draw.pick(&[4, 16, 64, 256]) * 1_024,
            lease: draw.chance(1, 3),
            forces_read_leases: false,
            fast_paths: draw_fast_paths(&mut draw),
            memory_limit_bytes: None,
            has_unequal_limits: false,
            has_cache: false,
            moves: MoveParams { is_on: false, replace_after_ns: 300 * SECOND },
            members: MemberParams::default(),
            faults: FaultParams {
                kinds,
                calm_ns: 400 * MILLISECOND,
                length_ns: draw.between(200, 800) * MILLISECOND,
            },
            disasters: DisasterParams::NONE,
            workload: WorkloadParams::draw(&mut draw),
            has_transactors: false,
            prefers_counters: false,
            prefers_chains: false,
            pins_sessions: false,
            has_contention: false,
            drills: Vec::new(),
            administrators: 0,
            chunks_all_values: draw.chance(1, 8),
            small_value_bytes: *draw.pick(&[0, 0, 40, worker::limits::MAX_SMALL_VALUE_BYTES]),
            budget_per_shard_bytes: draw.chance(1, 7).then(|| *draw.pick(&BUDGET_PER_SHARD_BYTES)),
            chunking: Chunking::default(),
            offline: None,
            endurance: None,
            actors: ActorParams::default(),
            watch_history_bytes: None,
            checks_traffic: false,
            aim: Aim::Strong,
            limits: Limits::default(),
        }
    }

    /// Lets the clients use the weak levels.
    pub(crate) fn use_weak_levels(&mut self, random: &mut Random) {
        self.workload.weak = WeakParams::draw(random);
        if self.workload.weak.is_focused {
            self.workload.hot_keys = 1;
        }
    }

    /// Sets how long the safety phase continues after the warm-up.
    pub(crate) fn inject_faults_for(&mut self, span_ns: u64) {
        self.safety_ns = self.warm_up_ns + span_ns;
    }

    /// Draws the number of cores for one start of a node: usually several, if the world allows
    /// that.
    pub(crate) fn draw_cores(&self, random: &mut Random) -> u8 {
        if self.max_cores == 1 || random.chance(1, 8) {
            1
        } else {
            random.between(2, self.max_cores.into()) as u8
        }
    }

    /// The budget for the bookkeeping of all shards, if it is not the usual one.
    pub(crate) fn budget_bytes(&self) -> Option<u64> {
        self.budget_per_shard_bytes.map(|bytes| bytes * u64::from(self.shards))
    }

    /// Whether each node has a causal session that stays there. Only a node with all shards
    /// promises it anything.
    pub(crate) fn has_pinned_sessions(&self) -> bool {
        let may_have_all = self.replicas >= self.nodes || self.network.regions.is_some();
        self.pins_sessions && self.workload.weak.is_on() && may_have_all && self.limits.only_clients.is_none()
    }

    /// How many clients `--only-clients` can select: those of the workload, and then the actors.
    pub fn clients(&self) -> usize {
        self.workload.clients + self.actors.actors.len()
    }

    /// The number of initial members.
    pub fn initial_members(&self) -> usize {
        self.nodes - self.members.newcomers
    }
}

/// Turns each fast path off in one world in eight.
fn draw_fast_paths(random: &mut Random) -> FastPaths {
    let mut paths = FastPaths::default();
    for path in FastPath::ALL {
        if random.chance(1, 8) {
            paths = paths.without(path);
        }
    }
    paths
}

impl fmt::Display for Params {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "seed {}: {} nodes, {} shards, {} replicas each, bootstrap {}, {} s of faults, {}",
            self.seed,
            self.nodes,
            self.shards,
            self.replicas,
            if self.bootstraps_by_messages { "by messages" } else { "ready" },
            self.safety_ns / SECOND,
            self.endurance.map_or(format!("aim {}", self.aim), |it| format!("case {}", it.case.name))
        )?;
        let network = &self.network;
        writeln!(
            f,
            "  network: {} µs, loss {} ppm, duplication {} ppm, reordering {} ppm, a dead link noticed after {} ms",
            network.latency_ns / 1_000,
            network.loss_ppm,
            network.duplication_ppm,
            network.reordering_ppm,
            network.notice_ns / MILLISECOND
        )?;
        if let Some(rate) = network.bits_per_second {
            writeln!(
                f,
                "  links: {} Mbit/s, round trips of up to {} ms{}",
                rate / 1_000_000,
                network.wide_round_trip_ns().div_ceil(MILLISECOND),
                if self.checks_traffic { ", traffic checked" } else { "" }
            )?;
        }
        if let Some(layout) = network.regions {
            writeln!(f, "  {layout}")?;
        }
        write!(
            f,
            "  nodes: sync {} µs, batch {} µs, drift {} ppm, wall clocks ±{} ms and {} ppm, segments {} KiB, snapshot after {} KiB of log",
            self.disk.sync_ns / 1_000,
            self.batch_ns / 1_000,
            self.drift_ppm,
            self.wall_offset_ms,
            self.wall_drift_ppm,
            self.segment_bytes / 1_024,
            self.snapshot_log_bytes / 1_024
        )?;
        if let Some(limit) = self.memory_limit_bytes {
            write!(f, ", memory limit {} KiB", limit / 1_024)?;
            if self.has_unequal_limits {
                write!(f, " or more")?;
            }
            if self.has_cache {
                write!(f, " with eviction")?;
            }
        }
        if self.max_cores > 1 {
            write!(f, ", up to {} cores", self.max_cores)?;
        }
        for path in FastPath::ALL.into_iter().filter(|path| !self.fast_paths.has(*path)) {
            write!(f, ", no {}", Without::FastPath(path).word())?;
        }
        if let Some(bytes) = self.budget_bytes() {
            write!(f, ", {bytes} B for bookkeeping")?;
        }
        if self.chunks_all_values {
            write!(f, ", values in chunks")?;
        }
        if self.chunking != Chunking::default() {
            write!(f, ", large values from {} B", self.chunking.whole_bytes)?;
        }
        if let Some(bytes) = self.watch_history_bytes {
            write!(f, ", watchers with {} KiB of history", bytes / 1_024)?;
        }
        for (is_present, what) in [
            (self.has_transactors, "transactors"),
            (self.has_pinned_sessions(), "pinned sessions"),
            (self.has_contention, "contention"),
        ] {
            if is_present {
                write!(f, ", {what}")?;
            }
        }
        if !self.drills.is_empty() {
            write!(f, ", drills {:?}", self.drills)?;
        }
        if self.administrators > 0 {
            write!(f, ", {} administrators", self.administrators)?;
        }
        write!(f, "{}{}{}{}", self.protocol, self.moves, self.members, self.disasters)?;
        write!(f, "{}", if self.lease { ", leases" } else { "" })?;
        writeln!(f, "{}", if self.forces_read_leases { ", read leases forced" } else { "" })?;
        let kinds: Vec<&str> = self.faults.kinds.iter().map(|kind| kind.name()).collect();
        writeln!(
            f,
            "  faults: about {} ms each, about every {} ms: {}",
            self.faults.length_ns / MILLISECOND,
            self.faults.calm_ns / MILLISECOND,
            kinds.join(", ")
        )?;
        let work = &self.workload;
        write!(
            f,
            "  clients: {} ({:?}), pipelines of {}, think {} ms, {} % reads, {} % sequential, {} hot and {} cold keys, values up to {} B, deadline {} ms, moves 1 in {}",
            work.clients,
            work.style,
            work.pipeline,
            work.think_ns / MILLISECOND,
            work.reads_percent,
            work.sequential_percent,
            work.hot_keys,
            work.cold_keys,
            work.cold_value_bytes,
            work.deadline_ms,
            work.moves_one_in
        )?;
        if let Some(family) = work.focus {
            write!(f, ", mostly {family:?}")?;
        }
        if !self.actors.actors.is_empty() {
            write!(f, "\n  actors: {}", self.actors)?;
        }
        if let Some(offline) = self.offline {
            write!(f, "\n  offline clients: {offline}")?;
        }
        if work.clients > 0 {
            write!(f, "\n  levels: {}", work.weak)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_cover_the_shapes_of_clusters_and_never_ask_for_too_many_replicas() {
        let drawn: Vec<Params> = (0..5_000).map(Params::draw).collect();
        assert!(drawn.iter().all(|params| (1..=params.nodes).contains(&params.replicas)));
        for nodes in [1, 2, 3, 4, 5, 7] {
            assert!(drawn.iter().any(|params| params.nodes == nodes));
        }
        assert!((1..=8).all(|shards| drawn.iter().any(|params| params.shards == shards)));
        for path in FastPath::ALL {
            let without: Vec<_> = drawn.iter().filter(|params| !params.fast_paths.has(path)).collect();
            assert!((500..750).contains(&without.len()), "{path:?} is off in {} worlds", without.len());
            assert!(without[0].to_string().contains(Without::FastPath(path).word()));
        }
        assert_eq!(drawn[7].to_string(), Params::draw(7).to_string());
    }

    #[test]
    fn aims_are_drawn_by_weight() {
        let total: u64 = Aim::ALL.iter().map(|aim| aim.weight()).sum();
        let drawn: Vec<Aim> = (0..100 * total).map(Aim::of).collect();
        for aim in Aim::ALL {
            let count = drawn.iter().filter(|drawn| *drawn == aim).count() as u64;
            assert!((60 * aim.weight()..=140 * aim.weight()).contains(&count), "{aim}: {count}");
        }
    }
}
