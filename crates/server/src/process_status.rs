//! The state of the node's process, as `QUARTET STATUS` shows it. The metrics have the figures
//! that change.

use crate::disk::volume::Volume;
use crate::os::{cgroup, clock, memory};
use observe::metrics::Metrics;
use proto::migration::Stage;
use proto::status::ProcessStatus;
use std::path::Path;

/// What the process found of its surroundings when it started.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Surroundings {
    /// The memory limit of its control group, if it has one.
    container_memory_bytes: Option<u64>,
    /// The free space that it keeps on the volume of its data directory.
    disk_reserve_bytes: u64,
}

impl Surroundings {
    pub(crate) fn of(data: &Path) -> Surroundings {
        let disk_reserve_bytes = Volume::of(data).reserve_bytes();
        Surroundings { container_memory_bytes: cgroup::memory_bytes(), disk_reserve_bytes }
    }
}

pub(crate) fn process_status(
    metrics: &Metrics,
    migration: Stage,
    surroundings: Surroundings,
) -> ProcessStatus {
    let age_s = |at_s: u64| (clock::wall_us() / 1_000_000).saturating_sub(at_s);
    ProcessStatus {
        uptime_s: age_s(metrics.node.started_at_s()),
        resident_bytes: Some(memory::resident().now_bytes).filter(|bytes| *bytes > 0),
        clients: metrics.connected_clients.get().try_into().unwrap_or(0),
        backup_age_s: metrics.node.backed_up_at_s().map(age_s),
        restorable_age_s: metrics.node.restorable_at_s().map(age_s),
        migration_lag_ms: metrics.node.update_migration_lag(migration, clock::wall_us() / 1_000),
        container_memory_bytes: surroundings.container_memory_bytes,
        disk_reserve_bytes: Some(surroundings.disk_reserve_bytes),
    }
}
