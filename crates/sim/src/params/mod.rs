//! The parameters of a run, drawn from its seed before the first event. `aims` biases them towards
//! a class of bugs, and `overrides` reduces them from the command line.
//!
//! The parameters are printed at the top of every trace and failure. Their ranges make most seeds
//! hard, but nearly all still let half of the operations succeed, because a run in which nothing
//! succeeds proves nothing.
//!
//! Invariant: the parameters are drawn from one fork of the seed, and depend only on the seed and
//! the options of the run.

pub mod aims;
pub mod overrides;

use crate::disasters::DisasterParams;
use crate::faults::membership::MemberParams;
use crate::faults::regions::Layout;
use crate::faults::replica_moves::MoveParams;
use crate::faults::upgrade::Protocol;
use crate::faults::{FaultParams, Kind};
use crate::params::aims::Aim;
use crate::params::overrides::{Limits, Without};
use crate::workload::offline::OfflineParams;
use crate::workload::tentative_mix::WeakParams;
use crate::world::network::NetworkParams;
use crate::world::random::Random;
use crate::world::schedule::{MILLISECOND, SECOND};
use node::fast_paths::{FastPath, FastPaths};
use std::fmt;

/// Sizes of a history of changes. With the smallest, watchers often fall too far behind.
const WATCH_HISTORY_BYTES: [u64; 3] = [8 << 10, 64 << 10, 256 << 10];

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

/// How clients behave.
#[derive(Clone, Copy, Debug)]
pub struct WorkloadParams {
    /// Clients, each with one connection at a time.
    pub clients: usize,
    /// How many requests a pipelining client keeps in flight. Every fourth client pipelines.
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

/// A whole run's parameters.
#[derive(Clone, Debug)]
pub struct Params {
    /// The seed that drew them.
    pub seed: u64,
    /// Nodes of the cluster.
    pub nodes: usize,
    /// The maximum number of cores in a node. The actual number is drawn at each start.
    pub max_cores: u8,
    /// Shards.
    pub shards: u32,
    /// Replicas of each shard.
    pub replicas: usize,
    /// Whether the nodes bootstrap by exchanging messages. Otherwise they start with a prepared
    /// bootstrap set.
    pub bootstraps_by_messages: bool,
    /// How long faults continue, in nanoseconds.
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
    /// The fast paths that the nodes may take.
    pub fast_paths: FastPaths,
    /// The memory limit in bytes, if the run has one.
    pub memory_limit_bytes: Option<u64>,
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
    /// The clients.
    pub workload: WorkloadParams,
    /// How many administrators change users during the safety phase.
    pub administrators: usize,
    /// The size of each shard's history of changes, if the world has watchers.
    pub watch_history_bytes: Option<u64>,
    /// Whether the sequencer transfers every value in chunks, as it does large ones.
    pub chunks_all_values: bool,
    /// The size up to which the sequencer copies a value of another node.
    pub small_value_bytes: usize,
    /// Whether the run ends with the traffic checker.
    pub checks_traffic: bool,
    /// The budget for bookkeeping, divided by the number of shards, if it is not the usual one.
    pub budget_per_shard_bytes: Option<u64>,
    /// The clients that write keys with short expiries, if the world has them.
    pub offline: Option<OfflineParams>,
    /// The direction in which the world is aimed.
    pub aim: Aim,
    /// The limits that overrides set. A seed sets none.
    pub limits: Limits,
}

impl Params {
    /// The parameters of a seed.
    pub fn draw(seed: u64) -> Params {
        Params::draw_with(seed, None)
    }

    /// The parameters of a seed. `weak_percent` overrides the percentage of weak operations.
    pub fn draw_with(seed: u64, weak_percent: Option<u64>) -> Params {
        Params::draw_aimed(seed, weak_percent, None)
    }

    /// Like [`Params::draw_with`]. `aim` overrides the seed's aim.
    pub fn draw_aimed(seed: u64, weak_percent: Option<u64>, aim: Option<Aim>) -> Params {
        let random = Random::new(seed).fork("params", 0);
        let mut draw = random.clone();
        let nodes = *draw.pick(&[1, 2, 3, 3, 3, 3, 3, 3, 4, 5, 5, 5, 7]);
        let replicas = if nodes >= 3 && draw.chance(7, 8) {
            *draw.pick(&[3, 3, 3, nodes - (nodes + 1) % 2])
        } else {
            draw.between(1, nodes as u64) as usize
        };
        let mut faults = FaultParams::draw(&mut random.fork("faults", 0));
        let mut draw_weak = random.fork("weak", 0);
        let mut weak = WeakParams::draw(&mut draw_weak);
        if aim == Some(Aim::Offline) {
            weak.percent = weak.percent.max(20);
        }
        weak.percent = weak_percent.unwrap_or(weak.percent);
        if replicas < 2 {
            weak.acks_percent = 0;
        }
        if weak.is_on() {
            faults.kinds.extend(WeakParams::draw_faults(&mut draw_weak));
        } else {
            weak = WeakParams::default();
        }
        faults.kinds.extend(crate::faults::draw_of_disks(&mut random.fork("disk faults", 0), replicas));
        let moves = MoveParams::draw(&mut random.fork("moves", 0));
        if moves.is_on {
            faults.kinds.push(Kind::ReplicaMoves);
        }
        let mut params = Params {
            seed,
            nodes,
            max_cores: *random.fork("cores", 0).pick(&[1, 1, 1, 1, 2, 4]),
            shards: draw.between(1, 8) as u32,
            replicas,
            bootstraps_by_messages: draw.chance(1, 4),
            safety_ns: draw.between(60, 75) * SECOND,
            warm_up_ns: 0,
            scenario_ns: 800 * MILLISECOND,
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
            wall_drift_ppm: *random.fork("wall drift", 0).pick(&[0, 0, 50, 500, 2_000]),
            wall_offset_ms: *draw.pick(&[0, 5, 50, 200]),
            segment_bytes: *draw.pick(&[64, 128, 256, 1_024]) * 1_024,
            snapshot_log_bytes: *draw.pick(&[16, 64, 256]) * 1_024,
            // A separate random stream, so that this draw does not affect the others.
            lease: random.fork("lease", 0).chance(1, 3),
            fast_paths: draw_fast_paths(&mut random.fork("fast paths", 0)),
            memory_limit_bytes: draw.chance(1, 8).then(|| draw.between(100, 600) * 256),
            has_cache: random.fork("cache", 0).chance(1, 2),
            moves,
            members: MemberParams::default(),
            faults,
            disasters: DisasterParams::draw(&mut random.fork("disasters", 0), nodes),
            workload: WorkloadParams {
                clients: draw.between(6, 14) as usize,
                pipeline: draw.between(1, 6) as usize,
                think_ns: *draw.pick(&[40, 80, 120, 160]) * MILLISECOND,
                reads_percent: draw.between(20, 60),
                hot_keys: draw.between(2, 5),
                cold_keys: draw.between(20, 400),
                cold_value_bytes: *draw.pick(&[64, 512, 4_096]),
                cold_deletes_percent: 0,
                deadline_ms: *draw.pick(&[500, 1_000, 2_000, 4_000]),
                moves_one_in: 100,
                // A separate random stream, so that this draw does not affect the others.
                sequential_percent: *random.fork("levels", 0).pick(&[0, 20, 50, 80]),
                weak,
                checks_expiry: false,
                starts_after_disaster: false,
            },
            administrators: *random.fork("administrators", 0).pick(&[0, 0, 0, 0, 2, 3]),
            chunks_all_values: seed % 15 == 6,
            small_value_bytes: [0, 0, 40, proto::limits::MAX_SMALL_VALUE_BYTES][(seed / 3 % 4) as usize],
            budget_per_shard_bytes: (seed % 7 == 3)
                .then(|| *random.fork("budget", 0).pick(&BUDGET_PER_SHARD_BYTES)),
            offline: None,
            watch_history_bytes: random
                .fork("watchers", 0)
                .chance(1, 5)
                .then(|| *random.fork("history", 0).pick(&WATCH_HISTORY_BYTES)),
            checks_traffic: false,
            aim: Aim::Nowhere,
            limits: Limits::default(),
        };
        if params.memory_limit_bytes.is_some() {
            // Small values would never fill the memory, and without deletions it would never be
            // free again.
            (params.workload.cold_value_bytes, params.workload.cold_deletes_percent) = (8_192, 30);
        }
        let mut draw_aim = random.fork("aim", 0);
        let mut draw_offline = random.fork("offline", 0);
        let has_offline_clients = draw_offline.chance(1, 4) && weak.is_on();
        let drawn = match Aim::draw(&mut draw_aim) {
            Aim::Nowhere if has_offline_clients => Aim::Offline,
            drawn => drawn,
        };
        params.aim = aim.unwrap_or(drawn);
        // Their checks allow for clocks that are seconds off, but not hours.
        if params.aim == Aim::Offline && weak.is_on() || has_offline_clients && params.aim != Aim::WrongClocks
        {
            params.offline = Some(OfflineParams::draw(&mut draw_offline));
        }
        params.aim.bend(&mut params, &mut draw_aim);
        params.members = MemberParams::draw(&mut random.fork("members", 0), &params);
        params.protocol = Protocol::draw(&mut random.fork("protocol", 0), &params);
        if params.members.newcomers > 0 {
            // At first there may be no second node to acknowledge a write.
            params.workload.weak.acks_percent = 0;
        }
        if weak.is_on() {
            // At the end a separate client reads from each node.
            params.workload.clients =
                params.workload.clients.max(params.network.regions.map_or(nodes, Layout::nodes));
        }
        if weak.is_focused {
            params.workload.hot_keys = 1;
        }
        params
    }

    /// Makes replicas move often, and gives them a node to move to.
    pub(crate) fn move_replicas(&mut self) {
        self.moves.is_on = true;
        self.faults.kinds.extend(vec![Kind::ReplicaMoves; 1 + self.faults.kinds.len() / 4]);
        self.faults.kinds.sort_unstable();
        if self.nodes == self.replicas && self.network.regions.is_none() {
            self.replicas = self.replicas.min(3);
            self.nodes = self.nodes.max(self.replicas + 1);
            self.workload.clients = self.workload.clients.max(self.nodes);
        }
    }

    /// Makes the world short, and its faults and cross-shard requests dense.
    pub(crate) fn shorten(&mut self) {
        // A new cluster needs a moment with all its nodes to reach the newest protocol.
        self.warm_up_ns = if self.seed.is_multiple_of(8) { 0 } else { 1_500 * MILLISECOND };
        self.safety_ns = self.safety_ns.min(self.warm_up_ns + 5 * SECOND);
        self.scenario_ns = 250 * MILLISECOND;
        self.shards = self.shards.max(2);
        // The end of any partition heals all others, so frequent ones would not outlast expiries.
        self.faults.calm_ns = if self.aim == Aim::Offline { 500 } else { 300 } * MILLISECOND;
        self.faults.length_ns = self.faults.length_ns.min(800 * MILLISECOND);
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
        self.workload.weak.is_on() && may_have_all && self.limits.only_clients.is_none()
    }

    /// The number of initial members.
    pub fn initial_members(&self) -> usize {
        self.nodes - self.members.newcomers
    }
}

/// Turns each fast path off in one world in eight.
fn draw_fast_paths(random: &mut Random) -> FastPaths {
    FastPath::ALL.into_iter().filter(|_| random.chance(1, 8)).fold(FastPaths::default(), FastPaths::without)
}

impl fmt::Display for Params {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "seed {}: {} nodes, {} shards, {} replicas each, bootstrap {}, {} s of faults, aim {}",
            self.seed,
            self.nodes,
            self.shards,
            self.replicas,
            if self.bootstraps_by_messages { "by messages" } else { "ready" },
            self.safety_ns / SECOND,
            self.aim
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
        if let Some(bytes) = self.watch_history_bytes {
            write!(f, ", watchers with {} KiB of history", bytes / 1_024)?;
        }
        if self.administrators > 0 {
            write!(f, ", {} administrators", self.administrators)?;
        }
        write!(f, "{}{}{}{}", self.protocol, self.moves, self.members, self.disasters)?;
        writeln!(f, "{}", if self.lease { ", leases" } else { "" })?;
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
            "  clients: {}, pipelines of {}, think {} ms, {} % reads, {} % sequential, {} hot and {} cold keys, values up to {} B, deadline {} ms, moves 1 in {}",
            work.clients,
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
        if let Some(offline) = self.offline {
            write!(f, "\n  offline clients: {offline}")?;
        }
        write!(f, "\n  levels: {}", work.weak)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::Kind;

    #[test]
    fn seeds_cover_the_shapes_of_clusters_and_never_ask_for_too_many_replicas() {
        let drawn: Vec<Params> = (0..500).map(Params::draw).collect();
        assert!(drawn.iter().all(|params| (1..=params.nodes).contains(&params.replicas)));
        for nodes in [1, 2, 3, 4, 5, 7] {
            assert!(drawn.iter().any(|params| params.nodes == nodes));
        }
        assert!((1..=8).all(|shards| drawn.iter().any(|params| params.shards == shards)));
        for path in FastPath::ALL {
            let without: Vec<_> = drawn.iter().filter(|params| !params.fast_paths.has(path)).collect();
            assert!((30..100).contains(&without.len()), "{path:?} is off in {} worlds", without.len());
            assert!(without[0].to_string().contains(Without::FastPath(path).word()));
        }
        assert_eq!(drawn[7].to_string(), Params::draw(7).to_string());
    }

    #[test]
    fn weak_operations_do_not_affect_the_other_parameters() {
        for seed in 0..100 {
            let drawn = |weak| Params::draw_aimed(seed, Some(weak), Some(Aim::Nowhere));
            let (with, without) = (drawn(50), drawn(0));
            assert!(with.workload.weak.is_on() && with.workload.clients >= with.nodes);
            assert!(!without.workload.weak.is_on());
            assert!(with.faults.kinds.len() > without.faults.kinds.len());
            assert_eq!((with.nodes, with.safety_ns), (without.nodes, without.safety_ns));
            assert!(without.faults.kinds.iter().all(|kind| !Kind::WEAK.contains(kind)));
        }
    }
}
