//! Worlds with scaled-down large values: they are uploaded, and replies and pieces of snapshots
//! with them travel in chunks.

use crate::params::{Params, actor_worlds, worlds};
use crate::world::random::Random;
use crate::world::schedule::MILLISECOND;
use proto::log::upload::Chunking;

pub(super) fn large_values(params: &mut Params, random: &mut Random) {
    let kinds: &[worlds::Shaping] = &[
        actor_worlds::applications,
        actor_worlds::mixing,
        worlds::archives,
        worlds::backups,
        worlds::cache,
        worlds::cores,
        worlds::crashes,
        worlds::crashes,
        worlds::elections,
        worlds::members,
        worlds::pipelines,
        worlds::sequencers,
        worlds::snapshots,
        worlds::stale_leaders,
        worlds::transactions,
        worlds::upgrade,
        worlds::watches,
        worlds::weak,
    ];
    random.pick(kinds)(params, random);
    params.workload.cold_value_bytes = params.workload.cold_value_bytes.max(4_096);
    let (whole_bytes, chunk_bytes) = *random.pick(&[(200, 1_500), (400, 400), (900, 1_000), (900, 8_000)]);
    params.chunking = Chunking { whole_bytes, chunk_bytes };
    // The clients' deadlines are explicit, and the chunks of a value take many round trips.
    let round_trip_ms = 3 * params.network.latency_ns / MILLISECOND;
    params.workload.deadline_ms = params.workload.deadline_ms.max(32 * round_trip_ms);
}
