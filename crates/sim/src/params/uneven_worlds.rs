//! The second standard shape: five nodes with unequal memory limits, four workers, and nine tenths
//! of the data in one database. `aims` describes the kinds of world that have it.

use crate::actors::Actor;
use crate::actors::archive::{FILE_BYTES, FILES};
use crate::faults::Kind;
use crate::params::{Params, actor_worlds, worlds};
use crate::world::random::Random;
use crate::world::schedule::{MILLISECOND, SECOND};

/// The memory limit of each node, as a multiple of the lowest.
const LIMIT_FACTORS: [u64; 5] = [1, 4, 2, 4, 3];
/// A limit that no client reaches.
const AMPLE_BYTES: u64 = 32 << 20;

pub(super) fn uneven(params: &mut Params, random: &mut Random) {
    use actor_worlds::{applications, healthy, rivals, shops, slow_commands};
    use worlds::{Shaping, backups, crashes, disks, snapshots, transactions, upgrade, weak};
    match random.below(8) {
        0 => random.pick::<Shaping>(&[rivals, shops, slow_commands])(params, random),
        1 | 2 => random.pick::<Shaping>(&[applications, applications, healthy])(params, random),
        3 | 4 => snapshots(params, random),
        _ => random.pick::<Shaping>(&[backups, crashes, disks, transactions, upgrade, weak, weak])(
            params, random,
        ),
    }
    reshape(params, AMPLE_BYTES);
    if !params.actors.requires_availability && random.chance(1, 3) {
        params.moves.is_on = true;
        params.faults.kinds.push(Kind::ReplicaMoves);
    }
}

pub(super) fn filling(params: &mut Params, random: &mut Random) {
    reshape(params, (FILES * FILE_BYTES) as u64 / random.between(2, 5));
    params.workload.clients = 0;
    params.budget_per_shard_bytes = None;
    params.moves.is_on = random.chance(1, 2);
    if random.chance(1, 2) {
        params.faults.kinds.clear();
        params.network.loss_ppm = 0;
    }
    params.faults.calm_ns = 2 * SECOND;
    params.inject_faults_for(10 * SECOND);
}

fn reshape(params: &mut Params, lowest_limit_bytes: u64) {
    params.nodes = LIMIT_FACTORS.len();
    params.replicas = 3;
    params.max_cores = 4;
    params.shards = 4;
    params.memory_limit_bytes = Some(lowest_limit_bytes);
    params.has_unequal_limits = true;
    params.actors.actors.push(Actor::Archive);
    params.actors.is_uneven = true;
    // A cross-shard request takes four round trips if its node, the sequencer and the leaders all
    // differ, and it first waits for the batch in progress. A shorter deadline could never be met.
    let round_trip_ms = 3 * params.network.latency_ns / MILLISECOND;
    params.workload.deadline_ms = params.workload.deadline_ms.max(8 * round_trip_ms);
}

impl Params {
    /// The memory limit of a node in bytes, if it has one.
    pub(crate) fn memory_limit_of(&self, node: usize) -> Option<u64> {
        let nth = (self.seed.wrapping_add(node as u64) % LIMIT_FACTORS.len() as u64) as usize;
        let factor = if self.has_unequal_limits { LIMIT_FACTORS[nth] } else { 1 };
        self.memory_limit_bytes.map(|lowest| lowest * factor)
    }
}
