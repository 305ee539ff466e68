//! One function for each aim, which turns the usual world (`Params::usual`) into one of its kind.
//! `aims` describes them.
//!
//! Invariant: no world depends on the bug that is planted.

use crate::disasters::{Disaster, DisasterParams};
use crate::drills::Drill;
use crate::faults::membership::MemberParams;
use crate::faults::regions::Layout;
use crate::faults::replica_moves::MoveParams;
use crate::faults::upgrade::Protocol;
use crate::faults::{FaultParams, Kind, draw_of_disks};
use crate::params::{BUDGET_PER_SHARD_BYTES, ClientStyle, Params};
use crate::workload::offline::OfflineParams;
use crate::workload::operations::KeyFamily;
use crate::workload::tentative_mix::WeakParams;
use crate::world::random::Random;
use crate::world::schedule::{MILLISECOND, SECOND};
use worker::limits::DEFAULT_DEADLINE_MS;

/// One of the functions of this module.
pub(super) type Shaping = fn(&mut Params, &mut Random);

/// Sizes of a history of changes. With the smallest, watchers often fall too far behind.
const WATCH_HISTORY_BYTES: [u64; 3] = [8 << 10, 64 << 10, 256 << 10];

pub(super) fn strong(params: &mut Params, random: &mut Random) {
    any_replication(params, random);
    if random.fork("runs", 0).chance(1, 4) {
        sequential_runs(params);
    }
}

/// A burst of reads waits for lagging replicas only if all nodes are near, and the connection has
/// the default deadline.
fn sequential_runs(params: &mut Params) {
    params.shards = params.shards.max(3);
    params.network.latency_ns = params.network.latency_ns.min(MILLISECOND / 4);
    let work = &mut params.workload;
    work.clients = 3;
    work.style = ClientStyle::Runs;
    work.pipeline = 8;
    work.hot_keys = 4;
    work.deadline_ms = DEFAULT_DEADLINE_MS;
}

fn any_replication(params: &mut Params, random: &mut Random) {
    if random.chance(1, 4) {
        (params.nodes, params.replicas) = *random.pick(&[(1, 1), (2, 1), (2, 2), (3, 1), (3, 2), (4, 3)]);
    }
}

pub(super) fn pipelines(params: &mut Params, random: &mut Random) {
    params.network.latency_ns = 5 * MILLISECOND;
    params.network.reordering_ppm = 200_000;
    params.inject_faults_for(SECOND);
    params.max_cores = *random.pick(&[1, 2]);
    let work = &mut params.workload;
    work.clients = 3;
    work.style = ClientStyle::Pipelining;
    work.pipeline = random.between(3, 6) as usize;
    work.focus = Some(KeyFamily::Counters);
    work.hot_keys = 1;
    work.think_ns = 5 * MILLISECOND;
    work.reads_percent = 80;
    work.sequential_percent = 0;
    work.moves_one_in = 100;
}

pub(super) fn bursts(params: &mut Params, random: &mut Random) {
    params.batch_ns = 20 * MILLISECOND;
    params.network.reordering_ppm = 100_000;
    params.faults.kinds[0] = Kind::LossStorm;
    params.inject_faults_for(SECOND);
    let work = &mut params.workload;
    work.clients = 16;
    work.think_ns = MILLISECOND;
    work.reads_percent = 10;
    work.deadline_ms = 2_000;
    work.focus = Some(KeyFamily::Cold);
    work.cold_value_bytes = *random.pick(&[16, 4_096]);
}

pub(super) fn lagging(params: &mut Params, random: &mut Random) {
    params.faults.kinds = vec![Kind::SlowDisk, *random.pick(&[Kind::LateReplica, Kind::Clog])];
    params.shards = 1;
    params.disk.sync_ns = 2 * MILLISECOND;
    let work = &mut params.workload;
    work.style = ClientStyle::Roaming;
    work.moves_one_in = 2;
    work.deadline_ms = 200;
    work.focus = Some(KeyFamily::Counters);
    work.hot_keys = 1;
    work.reads_percent = 70;
    work.sequential_percent = 50;
}

pub(super) fn snapshots(params: &mut Params, random: &mut Random) {
    any_clients(params, random);
    params.faults.kinds[0] = *random.pick(&[Kind::Kill, Kind::PowerLoss, Kind::GracefulStop]);
    params.faults.calm_ns = SECOND;
    params.faults.length_ns = SECOND;
    params.snapshot_log_bytes = 1_024;
    params.segment_bytes = 64 << 10;
    params.workload.cold_value_bytes = 4_096;
    if random.chance(1, 3) {
        // Transfers take long enough to be interrupted, and the run outlasts their timeout.
        params.faults.kinds[1] = Kind::HalfDead;
        params.network.latency_ns = 20 * MILLISECOND;
        params.workload.think_ns = 200 * MILLISECOND;
        params.faults.length_ns = 2 * SECOND;
        params.inject_faults_for(12 * SECOND);
    }
}

pub(super) fn crashes(params: &mut Params, random: &mut Random) {
    let other = [Kind::Kill, Kind::PowerLoss, Kind::KillAmongOutputs, Kind::PowerLossAmongOutputs];
    params.faults.kinds = vec![Kind::PowerLossOfAll, *random.pick(&other)];
    params.faults.calm_ns = 700 * MILLISECOND;
    params.faults.length_ns = 150 * MILLISECOND;
    params.disk.sync_ns = *random.pick(&[2, 8, 20]) * MILLISECOND;
    params.snapshot_log_bytes = *random.pick(&[2, 4, 64]) * 1_024;
}

pub(super) fn disks(params: &mut Params, random: &mut Random) {
    params.faults.kinds[0] = *random.pick(&Kind::DISK);
    params.faults.kinds.push(*random.pick(&[Kind::LostDisk, Kind::FlippedBits]));
    params.faults.length_ns = 200 * MILLISECOND;
    if random.chance(1, 3) {
        params.use_weak_levels(random);
    }
}

pub(super) fn elections(params: &mut Params, random: &mut Random) {
    params.nodes = *random.pick(&[3, 5, 5]);
    params.replicas = params.nodes;
    params.shards = 6;
    params.network.latency_ns = *random.pick(&[5, 20]) * MILLISECOND;
    params.faults.kinds = vec![Kind::PowerLossOfAll, Kind::VoterDies, Kind::LateVotes];
    params.faults.calm_ns = 700 * MILLISECOND;
    params.workload.clients = 2;
    params.inject_faults_for(4 * SECOND);
}

pub(super) fn stale_leaders(params: &mut Params, random: &mut Random) {
    params.shards = 1;
    // The other two nodes need time to elect a leader and to acknowledge writes.
    params.faults.kinds[0] = Kind::WakesCutOff;
    params.faults.kinds.truncate(*random.pick(&[1, 1, 2]));
    params.faults.calm_ns = 2 * SECOND;
    params.faults.length_ns = 600 * MILLISECOND;
    params.network.notice_ns = 4 * SECOND;
    params.inject_faults_for(4 * SECOND);
    let work = &mut params.workload;
    // Clients switch nodes often. Some requests then reach a paused leader after its successor has
    // acknowledged a write.
    work.clients = 16;
    work.think_ns = 160 * MILLISECOND;
    work.moves_one_in = *random.pick(&[2, 3]);
    work.focus = Some(KeyFamily::Counters);
    work.hot_keys = 1;
    work.reads_percent = 75;
    work.sequential_percent = 0;
    params.lease = false;
}

pub(super) fn leases(params: &mut Params, random: &mut Random) {
    stale_leaders(params, random);
    params.lease = true;
    // Two clocks may then be 40 parts per thousand apart. The lease allows for 50.
    params.drift_ppm = *random.pick(&[200, 5_000, 20_000]);
    params.workload.deadline_ms = 4_000;
}

pub(super) fn partial_cuts(params: &mut Params, random: &mut Random) {
    (params.nodes, params.replicas) = *random.pick(&[(3, 3), (5, 3), (5, 5)]);
    params.faults.kinds = vec![Kind::PartialPartition, *random.pick(&[Kind::HalfDead, Kind::Clog])];
    any_clients(params, random);
}

pub(super) fn skewed_sessions(params: &mut Params, random: &mut Random) {
    // Replication passes a leader's time on, so clocks stay furthest apart without it.
    params.nodes = 3;
    params.replicas = 1;
    params.shards = 3;
    params.wall_offset_ms = 240;
    // A request often overtakes the messages that would have advanced its leader's clock.
    params.network.latency_ns = 3 * MILLISECOND;
    params.network.reordering_ppm = 400_000;
    params.disk.sync_ns = MILLISECOND / 10;
    params.faults.kinds = vec![Kind::Clog, Kind::HalfDead];
    params.use_weak_levels(random);
    let work = &mut params.workload;
    work.clients = 3;
    work.style = ClientStyle::Roaming;
    work.think_ns = 3 * MILLISECOND;
    work.focus = Some(KeyFamily::Counters);
    work.hot_keys = 6;
    work.deadline_ms = 200;
    work.reads_percent = 20;
    work.sequential_percent = *random.pick(&[50, 80]);
    work.weak =
        WeakParams { percent: 50, eventual_percent: 0, ladder_percent: 0, hops_one_in: 10, ..work.weak };
}

pub(super) fn wrong_clocks(params: &mut Params, random: &mut Random) {
    params.wall_offset_ms = params.wall_offset_ms.min(50);
    params.wall_drift_ppm = 0;
    params.workload.checks_expiry = true;
    params.workload.think_ns = 120 * MILLISECOND;
    let other = *random.pick(&[Kind::GracefulStop, Kind::Kill, Kind::Partition]);
    params.faults =
        FaultParams { kinds: vec![Kind::WallHoursOff, other], calm_ns: SECOND, length_ns: SECOND };
    params.inject_faults_for(random.between(4, 10) * SECOND);
    if random.chance(1, 2) {
        params.use_weak_levels(random);
    }
}

pub(super) fn clock_steps(params: &mut Params, random: &mut Random) {
    (params.nodes, params.replicas) = *random.pick(&[(1, 1), (3, 3)]);
    params.faults.kinds[0] = Kind::WallFarAhead;
    params.faults.kinds.truncate(random.between(1, 2) as usize);
    params.faults.calm_ns = 2 * SECOND;
    params.faults.length_ns = 4 * SECOND;
    params.inject_faults_for(10 * SECOND);
    params.use_weak_levels(random);
    params.workload.focus = Some(KeyFamily::Expiring);
    params.workload.think_ns = 200 * MILLISECOND;
}

pub(super) fn weak(params: &mut Params, random: &mut Random) {
    any_replication(params, random);
    params.use_weak_levels(random);
    params.faults.kinds[0] = *random.pick(&Kind::WEAK);
    params.pins_sessions = random.chance(1, 2);
}

pub(super) fn conflicts(params: &mut Params, random: &mut Random) {
    params.use_weak_levels(random);
    params.shards = 1;
    params.faults.kinds[0] = *random.pick(&[Kind::CutOff, Kind::Clog]);
    params.network.latency_ns = *random.pick(&[5, 20]) * MILLISECOND;
    let work = &mut params.workload;
    let families = [KeyFamily::Registers, KeyFamily::Numbers];
    work.focus = Some(*random.pick(&families));
    work.hot_keys = 1;
    work.reads_percent = 25;
    work.weak.percent = 80;
    work.weak.eventual_percent = 90;
    work.deadline_ms = 200;
}

pub(super) fn collections(params: &mut Params, random: &mut Random) {
    conflicts(params, random);
    params.workload.focus = Some(KeyFamily::Collections);
    params.workload.reads_percent = 10;
}

pub(super) fn hints(params: &mut Params, random: &mut Random) {
    conflicts(params, random);
    (params.nodes, params.replicas) = *random.pick(&[(3, 1), (3, 1), (5, 3)]);
    params.faults.kinds[0] = Kind::CutOff;
    params.faults.calm_ns = 2 * SECOND;
    params.faults.length_ns = 800 * MILLISECOND;
    params.network.notice_ns = 200 * MILLISECOND;
    params.inject_faults_for(5 * SECOND);
    // Keys stay unwritten for long enough to lose their histories.
    params.workload.hot_keys = 20;
    params.workload.think_ns = 100 * MILLISECOND;
}

pub(super) fn sessions(params: &mut Params, random: &mut Random) {
    params.use_weak_levels(random);
    params.shards = 2;
    params.faults.kinds = vec![Kind::LossStorm, *random.pick(&[Kind::Clog, Kind::HalfDead, Kind::CutOff])];
    params.network.latency_ns = *random.pick(&[5, 20]) * MILLISECOND;
    let work = &mut params.workload;
    work.focus = Some(KeyFamily::Registers);
    work.deadline_ms = 200;
    work.style = *random.pick(&[ClientStyle::Mixed, ClientStyle::Roaming]);
    work.clients = 6;
    work.hot_keys = 2;
    work.reads_percent = 60;
    work.weak =
        WeakParams { percent: 90, eventual_percent: 0, ladder_percent: 0, hops_one_in: 2, ..work.weak };
}

pub(super) fn causal(params: &mut Params, random: &mut Random) {
    sessions(params, random);
    params.shards = 1;
    params.network.latency_ns = MILLISECOND;
    params.faults.kinds = vec![Kind::CutOff, Kind::HalfDead];
    params.faults.calm_ns = SECOND;
    params.workload.focus = Some(KeyFamily::Counters);
    params.workload.weak.percent = 100;
    params.workload.style = ClientStyle::Roaming;
}

pub(super) fn origins(params: &mut Params, random: &mut Random) {
    params.use_weak_levels(random);
    params.faults.kinds = vec![Kind::OriginDies, *random.pick(&[Kind::CutOff, Kind::PowerLoss])];
    params.disk.sync_ns = *random.pick(&[2, 8]) * MILLISECOND;
    let work = &mut params.workload;
    work.focus = Some(KeyFamily::Numbers);
    work.reads_percent = 20;
    work.deadline_ms = 200;
    work.weak = WeakParams { percent: 95, eventual_percent: 90, ladder_percent: 0, ..work.weak };
}

pub(super) fn cores(params: &mut Params, random: &mut Random) {
    random.pick::<Shaping>(&[origins, origins, sessions, weak])(params, random);
    params.max_cores = *random.pick(&[2, 4]);
    params.shards = 3;
}

pub(super) fn busy_workers(params: &mut Params, random: &mut Random) {
    cores(params, random);
    params.stalls_workers = true;
}

pub(super) fn offline(params: &mut Params, random: &mut Random) {
    params.use_weak_levels(random);
    params.offline = Some(OfflineParams::draw(random));
    params.workload.clients = 0;
    // Nodes without a replica store hints.
    params.nodes = *random.pick(&[3, 3, 4]);
    params.budget_per_shard_bytes = random.chance(1, 2).then(|| *random.pick(&BUDGET_PER_SHARD_BYTES));
    let other = [Kind::Partition, Kind::PartialPartition, Kind::OriginDies, Kind::Kill];
    params.faults.kinds = vec![Kind::CutOff, *random.pick(&other)];
    params.inject_faults_for(4 * SECOND);
}

pub(super) fn transactions(params: &mut Params, random: &mut Random) {
    params.has_transactors = true;
    params.workload.clients = 0;
    // With fewer replicas than nodes, the sequencer lacks some shards.
    (params.nodes, params.replicas) = *random.pick(&[(3, 3), (3, 3), (3, 1), (4, 3)]);
    params.shards = random.between(2, 3) as u32;
    // A batch takes several rounds, so a slow or lossy network would leave time for very few.
    params.network.latency_ns = params.network.latency_ns.min(5 * MILLISECOND);
    params.network.loss_ppm = params.network.loss_ppm.min(10_000);
    if random.chance(1, 3) {
        params.use_weak_levels(random);
    }
}

pub(super) fn chains(params: &mut Params, random: &mut Random) {
    transactions(params, random);
    params.use_weak_levels(random);
    params.prefers_chains = true;
    // A write must be late in one shard, or at one node, while later ones are not.
    (params.nodes, params.replicas) = *random.pick(&[(3, 3), (4, 3), (5, 3)]);
    params.shards = 3;
    params.network.latency_ns = *random.pick(&[1, 3]) * MILLISECOND;
    params.faults.kinds = vec![Kind::Clog, Kind::HalfDead];
    params.faults.calm_ns = 150 * MILLISECOND;
    params.faults.length_ns = 300 * MILLISECOND;
    params.inject_faults_for(2 * SECOND);
}

pub(super) fn sequencers(params: &mut Params, random: &mut Random) {
    params.has_transactors = true;
    params.prefers_counters = true;
    params.workload.clients = 0;
    params.shards = 2;
    params.scenario_ns = 40 * MILLISECOND;
    params.network.latency_ns = *random.pick(&[2, 5]) * MILLISECOND;
    params.faults.kinds = vec![Kind::Kill, *random.pick(&[Kind::GracefulStop, Kind::HalfDead, Kind::Pause])];
    params.faults.calm_ns = 700 * MILLISECOND;
    params.faults.length_ns = 300 * MILLISECOND;
    params.inject_faults_for(3 * SECOND);
}

pub(super) fn contention(params: &mut Params, random: &mut Random) {
    transactions(params, random);
    params.inject_faults_for(0);
    params.has_contention = true;
}

pub(super) fn lost_shards(params: &mut Params, random: &mut Random) {
    (params.nodes, params.replicas) = *random.pick(&[(3, 1), (3, 1), (3, 1), (5, 3)]);
    params.shards = 6;
    params.workload.clients = 0;
    params.drills = vec![Drill::Outage];
    params.inject_faults_for(0);
}

pub(super) fn drills(params: &mut Params, random: &mut Random) {
    lost_shards(params, random);
    params.drills = vec![*random.pick(&[Drill::LargeValues, Drill::Migration, Drill::FullMemory])];
    if params.drills == [Drill::FullMemory] {
        limit_memory(params, random);
    }
}

pub(super) fn cache(params: &mut Params, random: &mut Random) {
    if random.chance(1, 3) {
        weak(params, random);
        limit_memory(params, random);
        params.workload.focus = Some(KeyFamily::Cold);
    } else {
        transactions(params, random);
        params.memory_limit_bytes = Some(random.between(20, 40) * 1_024);
        params.has_cache = true;
    }
}

pub(super) fn watches(params: &mut Params, random: &mut Random) {
    random.pick::<Shaping>(&[transactions, transactions, weak])(params, random);
    params.watch_history_bytes = Some(*random.pick(&WATCH_HISTORY_BYTES));
}

pub(super) fn users(params: &mut Params, random: &mut Random) {
    params.administrators = random.between(2, 3) as usize;
    params.workload.clients = 0;
    params.shards = 1;
    params.nodes = *random.pick(&[3, 3, 4]);
}

pub(super) fn members(params: &mut Params, random: &mut Random) {
    random.pick::<Shaping>(&[strong, weak, sessions, sessions])(params, random);
    params.nodes = *random.pick(&[4, 4, 4, 5]);
    params.replicas = 3;
    params.moves = MoveParams { is_on: true, replace_after_ns: 4 * SECOND };
    params.faults.kinds[0] = *random.pick(&[Kind::Kill, Kind::PartialPartition, Kind::Clog]);
    params.faults.kinds.extend([Kind::ReplicaMoves; 2]);
    params.workload.think_ns *= 2;
    params.members = MemberParams::draw(random, params);
    params.inject_faults_for(if params.members.leavers > 0 { 8 } else { 4 } * SECOND);
}

pub(super) fn upgrade(params: &mut Params, random: &mut Random) {
    random.pick::<Shaping>(&[strong, weak, transactions, watches])(params, random);
    params.protocol = Protocol::Upgraded { at_percent: random.between(30, 60) };
    params.faults.calm_ns *= 2;
    params.inject_faults_for(3 * SECOND);
}

pub(super) fn backups(params: &mut Params, random: &mut Random) {
    any_clients(params, random);
    params.disasters.has_backups = true;
    params.workload.reads_percent = 20;
    params.faults.calm_ns *= 2;
}

pub(super) fn archives(params: &mut Params, random: &mut Random) {
    let others: [Shaping; 6] = [crashes, disks, snapshots, members, cores, collections];
    let shapes: &[Shaping] = if random.chance(1, 2) { &[transactions, sequencers] } else { &others };
    random.pick(shapes)(params, random);
    params.chunks_all_values = true;
    params.disasters = DisasterParams { has_backups: true, has_archive: true, at_end: Disaster::None };
}

pub(super) fn disasters(params: &mut Params, random: &mut Random) {
    params.nodes = *random.pick(&[3, 3, 4, 5]);
    params.use_weak_levels(random);
    params.workload.think_ns = 120 * MILLISECOND;
    let at_end = *random.pick(&[Disaster::MajorityLost, Disaster::MajorityLost, Disaster::AllLost]);
    params.disasters =
        DisasterParams { has_backups: at_end == Disaster::AllLost, has_archive: false, at_end };
}

pub(super) fn wan(params: &mut Params, random: &mut Random) {
    (params.nodes, params.replicas) = *random.pick(&[(3, 3), (3, 3), (5, 3), (5, 5)]);
    widen(params, random);
    params.checks_traffic = random.chance(1, 2);
    if params.checks_traffic {
        // With a short log, one large write would force a snapshot on the farthest follower.
        params.snapshot_log_bytes = 8 << 20;
    }
}

pub(super) fn regions(params: &mut Params, random: &mut Random) {
    widen(params, random);
    let layout = Layout::draw(random);
    params.nodes = layout.nodes();
    params.network.regions = Some(layout);
    params.moves.is_on = true;
    params.pins_sessions = true;
    // The nodes of a region share a cut only while there are causal requests.
    params.use_weak_levels(random);
    params.faults.kinds[0] = Kind::Partition;
    params.members = MemberParams::draw(random, params);
}

pub(super) fn large(params: &mut Params, random: &mut Random) {
    long(params, random);
    params.inject_faults_for(4 * SECOND);
    params.shards = params.shards.max(2);
    params.scenario_ns = 250 * MILLISECOND;
    params.faults.calm_ns = 300 * MILLISECOND;
    params.faults.length_ns = params.faults.length_ns.min(800 * MILLISECOND);
    params.drills = params.drills.get(random.index(3)).copied().into_iter().collect();
}

pub(super) fn long(params: &mut Params, random: &mut Random) {
    let nodes = *random.pick(&[1, 2, 3, 3, 3, 3, 3, 3, 4, 5, 5, 5, 7]);
    params.replicas = if nodes >= 3 && random.chance(7, 8) {
        *random.pick(&[3, 3, 3, nodes - (nodes + 1) % 2])
    } else {
        random.between(1, nodes as u64) as usize
    };
    params.nodes = nodes;
    params.shards = random.between(1, 8) as u32;
    params.max_cores = *random.pick(&[1, 1, 1, 2, 4]);
    params.snapshot_log_bytes = *random.pick(&[16, 64, 256]) * 1_024;
    params.inject_faults_for(random.between(60, 75) * SECOND);
    params.faults = FaultParams::draw(random);
    params.faults.kinds.extend(draw_of_disks(random, params.replicas));
    params.moves = MoveParams::draw(random);
    if params.moves.is_on {
        params.faults.kinds.push(Kind::ReplicaMoves);
    }
    params.disasters = DisasterParams::draw(random, nodes);
    params.members = MemberParams::draw(random, params);
    params.protocol = Protocol::draw(random, params);
    all_clients(params, random);
    params.has_contention = true;
    params.drills = vec![Drill::LargeValues, Drill::Outage, Drill::Migration];
    if random.chance(1, 8) {
        limit_memory(params, random);
        params.has_cache = random.chance(1, 2);
        params.drills = vec![Drill::FullMemory];
    }
    if params.disasters.at_end != Disaster::None {
        params.drills.clear();
    }
}

/// Gives a world many clients of many kinds, which pause for longer.
fn all_clients(params: &mut Params, random: &mut Random) {
    let work = &mut params.workload;
    work.clients = random.between(6, 14) as usize;
    work.think_ns = random.between(40, 160) * MILLISECOND;
    work.hot_keys = random.between(2, 5);
    work.cold_keys = random.between(20, 400);
    work.focus = None;
    work.deadline_ms = *random.pick(&[500, 1_000, 2_000, 4_000]);
    params.has_transactors = true;
    params.scenario_ns = 800 * MILLISECOND;
    params.administrators = *random.pick(&[0, 0, 0, 0, 2, 3]);
    params.watch_history_bytes = random.chance(1, 5).then(|| *random.pick(&WATCH_HISTORY_BYTES));
    if random.chance(4, 5) {
        params.use_weak_levels(random);
        params.faults.kinds.extend(WeakParams::draw_faults(random));
        params.offline = random
            .chance(1, 4)
            .then(|| OfflineParams { turn_ns: 100 * MILLISECOND, ..OfflineParams::draw(random) });
        params.pins_sessions = true;
    }
}

/// Gives a world strong clients, weak ones, or those that send cross-shard requests.
fn any_clients(params: &mut Params, random: &mut Random) {
    match random.below(4) {
        0 => {}
        1 => {
            params.has_transactors = true;
            params.workload.clients = 0;
            params.shards = 2;
        }
        _ => params.use_weak_levels(random),
    }
}

fn limit_memory(params: &mut Params, random: &mut Random) {
    params.memory_limit_bytes = Some(random.between(100, 600) * 256);
    // Small values would never fill the memory, and without deletions it would never be free again.
    params.workload.cold_value_bytes = 8_192;
    params.workload.cold_deletes_percent = 30;
}

/// Gives a world a wide-area network, and scales its clients and faults to the round trips.
fn widen(params: &mut Params, random: &mut Random) {
    any_clients(params, random);
    params.has_contention = params.has_transactors;
    let round_trip_ns = *random.pick(&[30, 70, 150, 230, 400, 600]) * MILLISECOND;
    let network = &mut params.network;
    network.latency_ns = round_trip_ns / 3;
    network.bits_per_second = Some(*random.pick(&[10, 20, 20, 100]) * 1_000_000);
    network.loss_ppm = network.loss_ppm.min(1_000);
    network.duplication_ppm = 0;
    network.reordering_ppm = 0;
    params.workload.deadline_ms += 8 * round_trip_ns / MILLISECOND;
    params.workload.think_ns += round_trip_ns / 4;
    params.scenario_ns += 8 * round_trip_ns;
    params.faults.calm_ns += 8 * round_trip_ns;
    params.faults.length_ns += 4 * round_trip_ns;
    params.safety_ns += 24 * round_trip_ns;
    // Frames that take 31 times as long would arrive after the cluster has converged.
    params.faults.kinds.retain(|kind| *kind != Kind::SlowNetwork);
}
