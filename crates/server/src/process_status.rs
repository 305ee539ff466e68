//! The state of the node's process, as `QUARTET STATUS` shows it. The metrics have the figures
//! that change.

use crate::config::Config;
use crate::disk::volume::Volume;
use crate::os::clock_trust::ClockTrust;
use crate::os::descriptors;
use crate::os::{cgroup, clock, memory};
use observe::metrics::Metrics;
use proto::status::{ConnectionsStatus, IncidentsStatus, ProcessStatus, SetupStatus, Status};

/// What the process found of its surroundings when it started.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Surroundings {
    /// The memory limit of its control group, if it has one.
    container_memory_bytes: Option<u64>,
    /// The free space that it keeps on the volume of its data directory.
    disk_reserve_bytes: u64,
    max_clients: usize,
    /// Its limit of open files, if that has lowered `max_clients`.
    file_limit: Option<u64>,
    trusts_clock: bool,
}

impl Surroundings {
    pub(crate) fn of(config: &Config, max_clients: usize) -> Surroundings {
        let disk_reserve_bytes = Volume::of(&config.data).reserve_bytes();
        Surroundings {
            container_memory_bytes: cgroup::memory_bytes(),
            disk_reserve_bytes,
            max_clients,
            file_limit: (max_clients < config.max_clients).then(descriptors::limit),
            trusts_clock: config.trusts_clock,
        }
    }
}

pub(crate) fn process_status(
    metrics: &Metrics,
    status: &Status,
    surroundings: Surroundings,
    incidents: IncidentsStatus,
    setup: SetupStatus,
) -> ProcessStatus {
    let age_s = |at_s: u64| (clock::wall_us() / 1_000_000).saturating_sub(at_s);
    // Backups and archives have cluster time.
    let cluster_ms = (clock::wall_us() / 1_000).saturating_add_signed(status.time_ahead_ms.unwrap_or(0));
    let cluster_age_s = |at_s: u64| (cluster_ms / 1_000).saturating_sub(at_s);
    let reports = status.archive.map(|_| metrics.node.archive_reports()).unwrap_or_default();
    let clients = metrics.connected_clients.get().try_into().unwrap_or(0);
    let limit = surroundings.max_clients as u64;
    let busiest = (2 * clients >= limit).then(|| metrics.client_addresses.busiest()).flatten();
    let busiest_address = busiest.map(|(address, count)| (address.to_string(), count));
    ProcessStatus {
        uptime_s: age_s(metrics.node.started_at_s()),
        resident_bytes: Some(memory::resident().now_bytes).filter(|bytes| *bytes > 0),
        clients,
        connections: Some(ConnectionsStatus { limit, file_limit: surroundings.file_limit, busiest_address }),
        incidents,
        backup_age_s: metrics.node.backed_up_at_s().map(cluster_age_s),
        restorable_age_s: reports.restorable_s().map(cluster_age_s),
        archiver_age_s: reports.first_call_s().map(cluster_age_s),
        migration_lag_ms: metrics.node.update_migration_lag(status.migration, clock::wall_us() / 1_000),
        container_memory_bytes: surroundings.container_memory_bytes,
        setup: Some(setup),
        disk_reserve_bytes: Some(surroundings.disk_reserve_bytes),
        clock_may_stop: ClockTrust::new(surroundings.trusts_clock).doubt().map(ToString::to_string),
    }
}
