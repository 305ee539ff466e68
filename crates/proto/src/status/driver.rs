//! The parts of a status that the driver adds to those of the core.

use serde::{Deserialize, Serialize};

/// The injected faults that a node has on record.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct FaultsStatus {
    /// Whether the node was started with `--allow-faults`.
    pub allowed: bool,
    /// Cut directions.
    pub cuts: Vec<CutDirection>,
    /// Slow links.
    pub delays: Vec<LinkDelay>,
}

/// One direction of a link, in which every frame is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CutDirection {
    /// The node that sends.
    pub from: u64,
    /// The node that receives nothing.
    pub to: u64,
}

/// A link that delays each frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkDelay {
    /// Both ends of the link.
    pub nodes: [u64; 2],
    /// The delay in each direction, in milliseconds.
    pub ms: u64,
}

/// The worst entries of a node's two slow logs.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct WorstDelays {
    /// The longest execution.
    pub slowest_command: Option<Delay>,
    /// The longest wait.
    pub longest_wait: Option<Delay>,
}

/// An entry of a slow log. It has no arguments, because users who may not read the slow log may
/// read the status.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delay {
    /// The name of the command.
    pub command: String,
    /// For how long it ran or waited.
    pub duration_us: u64,
    /// How long ago that was.
    pub age_s: u64,
    /// For a wait, the name of its [`crate::request::timing::WaitCause`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
}

/// The conflict file. The counters start at zero when the process starts.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct ConflictFileStatus {
    /// Its size.
    pub bytes: i64,
    /// The records that wait to be written.
    pub queued_bytes: i64,
    /// Whether records wait because the file cannot be written.
    pub is_failing: bool,
    /// The records that were written.
    pub written: RecordCounts,
    /// The records that were dropped.
    pub dropped: RecordCounts,
    /// How long ago a record that is not routine was last dropped.
    pub dropped_s_ago: Option<u64>,
    /// The writes that were lost in the last hour.
    pub recent_losses: i64,
}

/// Records of the conflict file, by series.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordCounts {
    /// Those of lost writes.
    pub lost: u64,
    /// The routine ones.
    pub routine: u64,
}

/// A node's process. Times are ages, so that a reader needs no synchronized clock.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ProcessStatus {
    /// The time since its start.
    pub uptime_s: u64,
    /// Its resident memory. Unknown on other systems than Linux.
    pub resident_bytes: Option<u64>,
    /// Open Redis and HTTP connections.
    pub clients: u64,
    /// How close those are to their limit.
    pub connections: Option<ConnectionsStatus>,
    /// What has recently gone wrong.
    pub incidents: IncidentsStatus,
    /// The age of the latest backup that completed while this process ran.
    pub backup_age_s: Option<u64>,
    /// The age of the latest time that an archiver has reported as restorable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restorable_age_s: Option<u64>,
    /// The time since an archiver first called this process.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archiver_age_s: Option<u64>,
    /// During a migration, how far the cluster is at most behind its source.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub migration_lag_ms: Option<u64>,
    /// The memory limit of its control group, if it has one.
    pub container_memory_bytes: Option<u64>,
    /// Its precautions, if it reports them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub setup: Option<SetupStatus>,
    /// The free space that it keeps on the volume of its data directory, if it reports it.
    pub disk_reserve_bytes: Option<u64>,
    /// Why its monotonic clock may stop, if it uses no leases for that reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clock_may_stop: Option<String>,
}

/// What a node knows about the precautions that a production cluster needs.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SetupStatus {
    /// Whether `--join` is missing, or is not a list of exactly the initial members.
    pub is_join_incomplete: bool,
    /// What holds its data directory.
    pub storage: Storage,
    /// The memory of its container or machine.
    pub available_memory_bytes: Option<u64>,
    /// Whether it runs on Kubernetes without `--wait-if-left`.
    pub lacks_wait_if_left: bool,
    /// Whether its metrics have been read since its start.
    pub was_scraped: bool,
    /// Whether it has `--admin-password-file`.
    pub has_admin_password: bool,
    /// The number of enabled users with `nopass`.
    pub open_users: usize,
    /// Whether every enabled user may change the users.
    pub has_only_administrators: bool,
}

/// A kind of file system.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Storage {
    /// Memory, or the writable layer of a container.
    Volatile,
    /// A network or user-space file system.
    Remote,
    /// The machine's root file system.
    Root,
    /// Any other.
    #[default]
    #[serde(other)]
    Volume,
}

/// The limit on a node's client connections.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ConnectionsStatus {
    /// The most clients that can connect.
    pub limit: u64,
    /// The process's limit of open files, if that has lowered the limit of clients.
    pub file_limit: Option<u64>,
    /// The IP address with the most connections, and their number, if the limit is near.
    pub busiest_address: Option<(String, u64)>,
}

/// What has recently gone wrong in a node's process.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct IncidentsStatus {
    /// The requests that have ended in the last two minutes.
    pub requests: u64,
    /// Those of them that failed, without a mistake of the client.
    pub failed_requests: u64,
    /// The TLS handshakes of clients that have failed in that time.
    pub failed_handshakes: u64,
    /// How many seconds ago a client was last rejected at the limit of connections.
    pub rejection_age_s: Option<u64>,
    /// How many seconds ago a client was last rejected for a lack of file descriptors.
    pub descriptor_shortage_age_s: Option<u64>,
    /// How many seconds ago a client was last disconnected because it did not read its replies or
    /// messages.
    pub slow_reader_age_s: Option<u64>,
    /// How many seconds ago a replica's state was last found to differ from another's.
    pub divergence_age_s: Option<u64>,
    /// The other members that have started more than three times in the last 20 minutes.
    pub restarting_nodes: Vec<u64>,
    /// For how many seconds its oldest unresolved write has waited.
    pub oldest_unresolved_write_s: u64,
}

/// How well a node is protected. In JSON these are fields of the status itself.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SecurityStatus {
    /// Whether clients must log in.
    pub has_password: Option<bool>,
    /// Whether the client ports accept connections from other machines.
    pub exposed: bool,
    /// Whether those connections cannot be a user that has no password.
    #[serde(default)]
    pub refuses_open_logins: bool,
    /// If clients need not log in here: the members that have a password.
    pub protected_peers: Vec<u64>,
    /// Whether clients can present certificates.
    pub has_client_ca: bool,
    /// Whether the stored user `default` lacks the password of `--requirepass-file`.
    pub ignores_password_file: bool,
    /// The users of `QUARTET BLOCK`.
    pub blocked_users: Vec<String>,
    /// `off`, `optional` or `required`.
    pub tls: String,
    /// The files in use.
    pub certificates: Vec<CertificateStatus>,
    /// Why the files on disk differ from those in use.
    pub certificate_errors: Vec<String>,
    /// Why some clients reject the files in use.
    pub certificate_warnings: Vec<String>,
    /// Whether the latest write to the audit log failed.
    pub audit_log_failing: bool,
}

/// A TLS file in use.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CertificateStatus {
    /// The option that names it.
    pub option: String,
    /// When it expires, in seconds since the Unix epoch.
    pub expires_at: i64,
    /// The seconds until then; negative afterwards.
    pub expires_in_s: i64,
    /// The seconds for which it is valid in total.
    pub lifetime_s: i64,
}
