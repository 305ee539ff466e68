//! The parameters of a scripted world (`world::scripted`). None of them is drawn.

use super::aims::Aim;
use super::overrides::Limits;
use super::{ClientStyle, DiskParams, Params, WorkloadParams};
use crate::disasters::DisasterParams;
use crate::faults::FaultParams;
use crate::faults::membership::MemberParams;
use crate::faults::replica_moves::MoveParams;
use crate::faults::upgrade::Protocol;
use crate::workload::tentative_mix::WeakParams;
use crate::world::network::NetworkParams;
use crate::world::schedule::{MILLISECOND, SECOND};
use crate::world::timing::{EXACT_JOB_NS, EXACT_NOTICE_NS};
use instruments::fast_paths::FastPaths;
use storage::log::SegmentSizes;
use worker::limits::{DEFAULT_DEADLINE_MS, MAX_SMALL_VALUE_BYTES};

/// How long a frame is on its way by default, in nanoseconds.
pub(crate) const LATENCY_NS: u64 = MILLISECOND;

impl Params {
    /// A cluster with the defaults of production, one worker on each node, and no clients.
    pub fn scripted(nodes: usize, shards: u32) -> Params {
        Params {
            // The nodes derive their election timeouts from it, so stories record its winners.
            seed: 11,
            nodes,
            max_cores: 1,
            stalls_workers: false,
            shards,
            replicas: nodes.min(3),
            bootstraps_by_messages: false,
            safety_ns: 0,
            warm_up_ns: 0,
            scenario_ns: 0,
            protocol: Protocol::Newest,
            network: NetworkParams {
                latency_ns: LATENCY_NS,
                loss_ppm: 0,
                duplication_ppm: 0,
                reordering_ppm: 0,
                notice_ns: EXACT_NOTICE_NS,
                bits_per_second: None,
                regions: None,
            },
            disk: DiskParams { sync_ns: EXACT_JOB_NS, operation_ns: 0 },
            batch_ns: 0,
            drift_ppm: 0,
            wall_drift_ppm: 0,
            wall_offset_ms: 0,
            segment_bytes: SegmentSizes::default().first_bytes,
            snapshot_log_bytes: 1024 * 1024,
            lease: true,
            forces_read_leases: false,
            fast_paths: FastPaths::default(),
            memory_limit_bytes: None,
            has_unequal_limits: false,
            has_cache: false,
            moves: MoveParams { is_on: true, replace_after_ns: 300 * SECOND },
            members: MemberParams::default(),
            faults: FaultParams { kinds: Vec::new(), calm_ns: 0, length_ns: 0 },
            disasters: DisasterParams::NONE,
            workload: WorkloadParams {
                clients: 0,
                style: ClientStyle::Mixed,
                focus: None,
                pipeline: 1,
                think_ns: 0,
                reads_percent: 0,
                hot_keys: 1,
                cold_keys: 1,
                cold_value_bytes: 1,
                cold_deletes_percent: 0,
                deadline_ms: DEFAULT_DEADLINE_MS,
                moves_one_in: 1,
                sequential_percent: 0,
                weak: WeakParams::default(),
                checks_expiry: false,
                starts_after_disaster: false,
            },
            has_transactors: false,
            prefers_counters: false,
            prefers_chains: false,
            pins_sessions: false,
            has_contention: false,
            drills: Vec::new(),
            administrators: 0,
            watch_history_bytes: None,
            chunks_all_values: false,
            chunking: Default::default(),
            small_value_bytes: MAX_SMALL_VALUE_BYTES,
            checks_traffic: false,
            budget_per_shard_bytes: None,
            offline: None,
            endurance: None,
            actors: Default::default(),
            aim: Aim::Strong,
            limits: Limits::default(),
        }
    }
}
