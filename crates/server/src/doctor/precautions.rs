//! Notes on the precautions that a production cluster lacks, as far as its nodes can know
//! (`docs/operations/production-checklist.md`).
//!
//! They describe a choice of the operator, and not an event. So they change no exit code, and have
//! no metric on which an alert could fire.

use super::finding::{Finding, Kind, node_list};
use super::survey::Survey;
use proto::status::{SetupStatus, Status, Storage};

/// Prometheus has had the time to find a node that has run for this long.
const SCRAPE_GRACE_S: u64 = 10 * 60;
/// A process needs a quarter more than its memory limit, and this (`docs/operations/sizing.md`).
const FIXED_MEMORY_BYTES: u64 = 512 << 20;

/// One precaution.
pub(super) struct Precaution {
    pub kind: Kind,
    /// Whether a node lacks it.
    is_missing: fn(&Survey, &Status, &SetupStatus) -> bool,
    /// `{nodes}` stands for the nodes that lack it.
    message: &'static str,
    action: &'static str,
}

pub(super) const ALL: &[Precaution] = &[
    Precaution {
        kind: Kind::FaultsAllowed,
        is_missing: |_, status, _| status.faults.allowed,
        message: "clients can cut the links of {nodes} and inject other faults, which is meant for tests",
        action: "in production, use `quartet start` without --allow-faults",
    },
    Precaution {
        kind: Kind::MachineShared,
        is_missing: |_, status, _| shares_its_host(status),
        message: "one machine runs several members, so its failure stops all of them: {nodes}",
        action: "give each node its own machine",
    },
    Precaution {
        kind: Kind::ZoneMissing,
        is_missing: |_, status, _| {
            let is_placed =
                |node| status.member(node).is_some_and(|it| it.zone.is_some() || it.region.is_some());
            status.nodes.len() > 1 && !is_placed(status.node)
        },
        message: "the zone of {nodes} is unknown, so the replicas of a shard may fail together",
        action: "name each node's rack or availability zone with --zone",
    },
    Precaution {
        kind: Kind::JoinIncomplete,
        is_missing: |_, status, setup| status.nodes.len() > 1 && setup.is_join_incomplete,
        message: "after the loss of data directories, the options of {nodes} could bootstrap a second cluster",
        action: "list exactly the initial members in --join, or use --join without --bootstrap-expect",
    },
    Precaution {
        kind: Kind::ShardsTooFew,
        is_missing: |_, status, _| status.hosts().count() > status.shards.len() * status.replication_factor,
        message: "the cluster has more nodes than replicas of shards, so some nodes hold no data",
        action: "restore a backup with more --shards, or remove nodes",
    },
    Precaution {
        kind: Kind::HeadroomLow,
        is_missing: |_, status, setup| {
            let Some(limit) = status.memory_limit_bytes else { return false };
            let needed = limit.saturating_add(limit / 4).saturating_add(FIXED_MEMORY_BYTES);
            setup.available_memory_bytes.is_some_and(|available| available < needed)
        },
        message: "the memory of {nodes} is less than 1.25 times the memory limit plus 512 MiB, so the kernel may kill a full node",
        action: "lower --memory-limit or maxmemory, or add memory",
    },
    Precaution {
        kind: Kind::FileLimitLow,
        is_missing: |_, status, _| {
            status.process.connections.as_ref().is_some_and(|it| it.file_limit.is_some())
        },
        message: "the limit of open files on {nodes} allows fewer clients than --max-clients",
        action: "raise it (`ulimit -Hn`, LimitNOFILE=), or lower --max-clients",
    },
    Precaution {
        kind: Kind::StorageVolatile,
        is_missing: |_, _, setup| setup.storage == Storage::Volatile,
        message: "the data directory of {nodes} is in memory or in a container's own files, and disappears with it",
        action: "put it on a persistent volume",
    },
    Precaution {
        kind: Kind::StorageRemote,
        is_missing: |_, _, setup| setup.storage == Storage::Remote,
        message: "the data directory of {nodes} is on a network or user-space file system",
        action: "check that it honours fdatasync and flock, or use a block device",
    },
    Precaution {
        kind: Kind::StorageShared,
        is_missing: |_, _, setup| setup.storage == Storage::Root,
        message: "the data directory of {nodes} is on the root file system, which other programs can fill",
        action: "give it a volume of its own",
    },
    Precaution {
        kind: Kind::TlsMissing,
        is_missing: |_, status, _| status.security.exposed && status.security.tls != "required",
        message: "other machines can send passwords and data to {nodes} without encryption",
        action: "set --tls-cert and --tls-key, without --tls optional",
    },
    Precaution {
        kind: Kind::UserWithoutPassword,
        // `open_to_network` reports an open `default`.
        is_missing: |_, status, setup| setup.open_users > 0 && !is_open(status),
        message: "an enabled user has `nopass`, so its name is enough to log in",
        action: "find it with ACL LIST, and give it a password or disable it",
    },
    Precaution {
        kind: Kind::OnlyAdministrators,
        is_missing: |_, status, setup| status.security.exposed && setup.has_only_administrators,
        message: "every user is an administrator, so an application can change the cluster and its users",
        action: "give each application a user with -@admin",
    },
    Precaution {
        kind: Kind::AdminPasswordMissing,
        is_missing: |_, status, setup| !is_open(status) && !setup.has_admin_password,
        message: "a mistake in the users could lock you out of {nodes}",
        action: "set --admin-password-file",
    },
    Precaution {
        kind: Kind::WaitIfLeftMissing,
        is_missing: |_, _, setup| setup.lacks_wait_if_left,
        message: "Kubernetes would restart {nodes} in a loop after a removal from the cluster",
        action: "set --wait-if-left",
    },
    Precaution {
        kind: Kind::MetricsUnread,
        is_missing: |_, status, setup| !setup.was_scraped && status.process.uptime_s >= SCRAPE_GRACE_S,
        message: "nothing has read the metrics of {nodes} since the last start",
        action: "let Prometheus scrape /metrics on every node",
    },
    Precaution {
        kind: Kind::BackupMissing,
        is_missing: |survey, _, _| {
            let has_copy = |it: &Status| it.process.backup_age_s.or(it.process.restorable_age_s).is_some();
            !survey.statuses.values().any(has_copy)
        },
        message: "no node has seen a backup or an archiver since its last start",
        action: "schedule `quartet backup --keep N`",
    },
];

/// One note for each missing precaution. If all nodes allow faults, the cluster is for tests, and
/// gets only that note.
pub(super) fn notes(survey: &Survey) -> Vec<Finding> {
    let is_for_tests = survey.statuses.values().all(|status| status.faults.allowed);
    let mut notes = Vec::new();
    for Precaution { kind, is_missing, message, action } in ALL {
        if is_for_tests && *kind != Kind::FaultsAllowed {
            continue;
        }
        let mut nodes = Vec::new();
        for status in survey.statuses.values() {
            if status.process.setup.as_ref().is_some_and(|setup| is_missing(survey, status, setup)) {
                nodes.push(status.node);
            }
        }
        if !nodes.is_empty() {
            let message = message.replace("{nodes}", &node_list(&nodes));
            notes.push(kind.finding(nodes, message, *action));
        }
    }
    notes
}

fn is_open(status: &Status) -> bool {
    status.security.has_password == Some(false)
}

fn shares_its_host(status: &Status) -> bool {
    fn host(peer: &str) -> &str {
        peer.rsplit_once(':').map_or(peer, |(host, _port)| host)
    }
    let Some(me) = status.member(status.node) else { return false };
    status.nodes.iter().any(|other| other.id != me.id && other.is_up() && host(&other.peer) == host(&me.peer))
}
