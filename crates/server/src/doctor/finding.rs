//! The results of the health checks.
//!
//! Programs match on the names of kinds and severities, so these never change. Messages may.

use serde::{Deserialize, Serialize};
use std::fmt;
use utoipa::ToSchema;

/// The result of all checks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = DoctorReport)]
pub struct Report {
    /// The node whose view of the cluster was checked.
    pub node: u64,
    /// The problems, the most severe first. Empty if the cluster is healthy.
    pub findings: Vec<Finding>,
    /// Limits of a cluster that may be healthy. They do not change the exit code of `quartet
    /// doctor`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<Finding>,
}

/// One problem.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Finding {
    /// A stable name such as `node_down`. Later versions may add names.
    pub kind: String,
    /// How urgent it is.
    pub severity: Severity,
    /// The nodes that it is about. May be empty.
    pub nodes: Vec<u64>,
    /// What is wrong.
    pub message: String,
    /// What to do.
    pub action: String,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let severity = match self.severity {
            Severity::Critical => "critical",
            Severity::Warning => "warning",
            Severity::Info => "info",
        };
        write!(f, "{severity}: {}; {} [{}]", self.message, self.action, self.kind)
    }
}

/// How urgent a finding is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Requests fail now, or data is exposed.
    Critical,
    /// Fault tolerance is reduced or unknown, or a resource is running out.
    Warning,
    /// Expected during maintenance, or a consequence of the configuration.
    Info,
}

macro_rules! kinds {
    ($($kind:ident $name:literal $severity:ident,)*) => {
        /// The kinds of findings. `docs/reference/doctor.md` describes them.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(super) enum Kind {
            $($kind,)*
        }

        impl Kind {
            pub(super) const ALL: &[Kind] = &[$(Kind::$kind,)*];

            pub(super) fn name(self) -> &'static str {
                match self {
                    $(Kind::$kind => $name,)*
                }
            }

            pub(super) fn severity(self) -> Severity {
                match self {
                    $(Kind::$kind => Severity::$severity,)*
                }
            }
        }
    };
}

kinds! {
    ShardQuorumLost "shard_quorum_lost" Critical,
    MetadataQuorumLost "metadata_quorum_lost" Critical,
    NoLeader "no_leader" Critical,
    MemoryFull "memory_full" Critical,
    DiskFull "disk_full" Critical,
    ConnectionsFull "connections_full" Critical,
    DescriptorsExhausted "descriptors_exhausted" Critical,
    RequestIdsFull "request_ids_full" Critical,
    PasswordMissing "password_missing" Critical,
    OpenToNetwork "open_to_network" Critical,
    ClientsDenied "clients_denied" Critical,
    CertificateExpired "certificate_expired" Critical,
    NodeDown "node_down" Warning,
    NodeReplaced "node_replaced" Warning,
    NodeNotInspected "node_not_inspected" Warning,
    NodeNotReady "node_not_ready" Warning,
    NodeRebuilding "node_rebuilding" Warning,
    ReplicaLagging "replica_lagging" Warning,
    SnapshotRepeated "snapshot_repeated" Warning,
    LinkDown "link_down" Warning,
    NodeSlow "node_slow" Warning,
    QuorumAtRisk "quorum_at_risk" Warning,
    TooFewNodes "too_few_nodes" Warning,
    SingleVoter "single_voter" Warning,
    TwoVoters "two_voters" Warning,
    EvenVoters "even_voters" Warning,
    UnderReplicated "under_replicated" Warning,
    ShardZoneRisk "shard_zone_risk" Warning,
    MetadataZoneRisk "metadata_zone_risk" Warning,
    RegionMissing "region_missing" Warning,
    LearnerFull "learner_full" Warning,
    MemoryLow "memory_low" Warning,
    MemoryExempt "memory_exempt" Warning,
    MemoryTooSmall "memory_too_small" Warning,
    DiskLow "disk_low" Warning,
    DiskTooSmall "disk_too_small" Warning,
    DiskStalled "disk_stalled" Warning,
    DiskSlow "disk_slow" Warning,
    CpuStarved "cpu_starved" Warning,
    RepliesDropped "replies_dropped" Warning,
    FalseMatches "false_matches" Warning,
    ConflictRecordsDropped "conflict_records_dropped" Warning,
    ConflictFileFailing "conflict_file_failing" Warning,
    ClockWrong "clock_wrong" Warning,
    CertificateExpiring "certificate_expiring" Warning,
    CertificateRejected "certificate_rejected" Warning,
    CertificateUnusable "certificate_unusable" Warning,
    CertificateNotRequired "certificate_not_required" Warning,
    PasswordFileIgnored "password_file_ignored" Warning,
    UsersOutdated "users_outdated" Warning,
    UserBlocked "user_blocked" Warning,
    AuditLogFailing "audit_log_failing" Warning,
    MovesPaused "moves_paused" Warning,
    ArchiveBehind "archive_behind" Warning,
    TimeAhead "time_ahead" Warning,
    ArchiverAwaited "archiver_awaited" Info,
    MixedVersions "mixed_versions" Info,
    UpgradeHeld "upgrade_held" Info,
    UpgradeNotHeld "upgrade_not_held" Info,
    CausalUnprotected "causal_unprotected" Info,
    LeasesRefused "leases_refused" Info,
    ClockMayStop "clock_may_stop" Info,
    OrderCostly "order_costly" Info,
    Migrating "migrating" Info,
    LeadersSpread "leaders_spread" Info,
    WorkersUnused "workers_unused" Info,
    WritesLost "writes_lost" Info,
    MemoryUnlimited "memory_unlimited" Info,
    SlowCommand "slow_command" Info,
    LongWait "long_wait" Info,
    NodeAvoided "node_avoided" Info,
    DiskSlower "disk_slower" Info,
    ConnectionsHigh "connections_high" Info,
    SlowReader "slow_reader" Info,
    RequestsFailing "requests_failing" Info,
    HandshakesFailing "handshakes_failing" Info,
    WritesUnresolved "writes_unresolved" Info,
    ReplicasDiverged "replicas_diverged" Info,
    NodeRestarting "node_restarting" Info,
    BackupOverdue "backup_overdue" Info,
    FaultsAllowed "faults_allowed" Info,
    MachineShared "machine_shared" Info,
    ZoneMissing "zone_missing" Info,
    JoinIncomplete "join_incomplete" Info,
    ShardsTooFew "shards_too_few" Info,
    HeadroomLow "headroom_low" Info,
    FileLimitLow "file_limit_low" Info,
    StorageVolatile "storage_volatile" Info,
    StorageRemote "storage_remote" Info,
    StorageShared "storage_shared" Info,
    TlsMissing "tls_missing" Info,
    UserWithoutPassword "user_without_password" Info,
    OnlyAdministrators "only_administrators" Info,
    AdminPasswordMissing "admin_password_missing" Info,
    WaitIfLeftMissing "wait_if_left_missing" Info,
    MetricsUnread "metrics_unread" Info,
    BackupMissing "backup_missing" Info,
}

impl Kind {
    /// Whether `quartet_finding` has a series for it.
    pub(super) fn has_metric(self) -> bool {
        !self.compares_nodes() && super::precautions::ALL.iter().all(|precaution| precaution.kind != self)
    }

    /// Whether one node's status is not enough to find it.
    fn compares_nodes(self) -> bool {
        matches!(
            self,
            Kind::NodeNotInspected
                | Kind::BackupOverdue
                | Kind::ReplicaLagging
                | Kind::MemoryTooSmall
                | Kind::DiskTooSmall
        )
    }

    /// A finding of this kind.
    pub(super) fn finding(
        self,
        nodes: impl IntoIterator<Item = u64>,
        message: impl Into<String>,
        action: impl Into<String>,
    ) -> Finding {
        Finding {
            kind: self.name().to_owned(),
            severity: self.severity(),
            nodes: nodes.into_iter().collect(),
            message: message.into(),
            action: action.into(),
        }
    }
}

/// `node 1` or `nodes 1, 2`.
pub(super) fn node_list<'a>(nodes: impl IntoIterator<Item = &'a u64>) -> String {
    let ids: Vec<String> = nodes.into_iter().map(u64::to_string).collect();
    format!("{} {}", if ids.len() == 1 { "node" } else { "nodes" }, ids.join(", "))
}
