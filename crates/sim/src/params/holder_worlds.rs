//! The worlds in which followers hold read leases, whatever they cost. `aims` describes them.

use crate::faults::Kind;
use crate::params::worlds::Shaping;
use crate::params::{Params, actor_worlds, worlds};
use crate::workload::operations::KeyFamily;
use crate::world::random::Random;
use crate::world::schedule::{MILLISECOND, SECOND};
use instruments::fast_paths::FastPaths;

pub(super) fn holders(params: &mut Params, random: &mut Random) {
    one_leased_shard(params, random);
    if params.faults.kinds.contains(&Kind::Pause) && !params.faults.kinds.contains(&Kind::NapsCutOff) {
        // A write during the nap would share its frame with the next grant, so writes must be rare.
        params.faults.kinds.push(Kind::LeaderNaps);
        params.workload.reads_percent = 97;
    }
}

fn one_leased_shard(params: &mut Params, random: &mut Random) {
    force_leases(params, random);
    (params.nodes, params.replicas) = *random.pick(&[(3, 3), (3, 3), (3, 3), (5, 5)]);
    params.shards = 1;
    params.fast_paths = FastPaths::default();
    params.network.latency_ns = *random.pick(&[100, 100, 2_000, 10_000]) * 1_000;
    params.network.loss_ppm = params.network.loss_ppm.min(10_000);
    let usual = [Kind::Pause, Kind::Partition, Kind::Kill, Kind::Clog, Kind::HalfDead, Kind::LinkFlap];
    let aimed = [Kind::ReceiptsLost, Kind::LateAppends, Kind::LateGrants, Kind::NapsCutOff, Kind::ClockLeap];
    params.faults.kinds =
        vec![*random.pick(&aimed), *random.pick(&[&usual[..], &[Kind::LateReplica]].concat())];
    params.faults.calm_ns = 300 * MILLISECOND;
    params.faults.length_ns = 150 * MILLISECOND;
    let work = &mut params.workload;
    work.clients = 8;
    work.think_ns = 20 * MILLISECOND;
    work.moves_one_in = *random.pick(&[2, 10]);
    work.focus = Some(*random.pick(&[KeyFamily::Counters, KeyFamily::Counters, KeyFamily::Expiring]));
    work.hot_keys = random.between(1, 2);
    work.reads_percent = 75;
    work.sequential_percent = 0;
    work.deadline_ms = 1_000;
    if params.faults.kinds[0] == Kind::NapsCutOff {
        // Some clients must still be free to reach the paused node after a write.
        work.clients = 24;
        work.think_ns = 120 * MILLISECOND;
        work.moves_one_in = 2;
        work.focus = Some(KeyFamily::Counters);
        work.hot_keys = 1;
        params.faults.calm_ns = 700 * MILLISECOND;
    }
}

pub(super) fn successions(params: &mut Params, random: &mut Random) {
    one_leased_shard(params, random);
    (params.nodes, params.replicas) = *random.pick(&[(3, 3), (5, 5)]);
    let cuts = [Kind::PartialPartition, Kind::HalfDead, Kind::Clog, Kind::LateAppends];
    params.faults.kinds = vec![*random.pick(&[Kind::GracefulStop, Kind::Partition]), *random.pick(&cuts)];
    params.faults.calm_ns = 500 * MILLISECOND;
    params.faults.length_ns = 500 * MILLISECOND;
    params.workload.think_ns = 60 * MILLISECOND;
    params.inject_faults_for(4 * SECOND);
    let work = &mut params.workload;
    match random.below(4) {
        0 => {
            // The deposed leader has more uncommitted entries than its successor writes at once.
            params.faults.kinds = vec![Kind::MutedLeader];
            params.faults.calm_ns = SECOND;
            work.clients = 16;
            work.think_ns = 120 * MILLISECOND;
            work.moves_one_in = 2;
            work.reads_percent = 60;
        }
        1 => {
            // A candidate can win only if no entry was written since it began.
            params.faults.kinds = vec![Kind::UnheardCandidate];
            params.faults.calm_ns = SECOND;
            params.nodes = 3;
            params.replicas = 3;
            work.reads_percent = 100;
            work.focus = Some(KeyFamily::Counters);
            work.pipeline = 1;
            work.think_ns = SECOND;
            params.wall_offset_ms = 0;
            params.inject_faults_for(10 * SECOND);
        }
        _ => {}
    }
}

pub(super) fn leased(params: &mut Params, random: &mut Random) {
    let kinds: &[Shaping] = &[
        actor_worlds::applications,
        actor_worlds::mixing,
        actor_worlds::slow_commands,
        worlds::cache,
        worlds::cores,
        worlds::crashes,
        worlds::disks,
        worlds::lagging,
        worlds::members,
        worlds::partial_cuts,
        worlds::pipelines,
        worlds::sequencers,
        worlds::snapshots,
        worlds::transactions,
        worlds::upgrade,
        worlds::weak,
        worlds::wrong_clocks,
    ];
    random.pick(kinds)(params, random);
    force_leases(params, random);
}

fn force_leases(params: &mut Params, random: &mut Random) {
    params.lease = true;
    params.forces_read_leases = true;
    params.drift_ppm = *random.pick(&[200, 5_000, 20_000, 20_000]);
    if random.chance(1, 4) {
        params.max_cores = params.max_cores.max(2);
    }
}
