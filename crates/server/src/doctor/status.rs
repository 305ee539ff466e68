//! The fields of `QUARTET STATUS` that the checks read.
//!
//! Statuses come from nodes of several versions. Unknown fields are skipped, and fields that older
//! nodes do not send are optional.

use serde::Deserialize;

/// The cluster as one node sees it. See `worker::status` for the fields.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct Status {
    pub cluster: String,
    pub node: u64,
    pub version: String,
    #[serde(default)]
    pub protocol: u8,
    pub supported_protocol: Option<u8>,
    #[serde(default)]
    pub holds_upgrade: bool,
    #[serde(default)]
    pub cores: u8,
    pub ready: bool,
    pub nodes: Vec<Member>,
    pub shards: Vec<Shard>,
    #[serde(rename = "directory")]
    pub metadata: Option<Replica>,
    #[serde(rename = "directory_placement")]
    pub metadata_placement: Placement,
    pub replication_factor: usize,
    pub has_password: bool,
    #[serde(default)]
    pub exposed: bool,
    #[serde(default)]
    pub protected_peers: Vec<u64>,
    #[serde(default)]
    pub certificates: Vec<Certificate>,
    #[serde(default)]
    pub certificate_errors: Vec<String>,
    #[serde(default)]
    pub certificate_warnings: Vec<String>,
    #[serde(default)]
    pub has_client_ca: bool,
    #[serde(default)]
    pub ignores_password_file: bool,
    #[serde(default)]
    pub outdated_users_on: Vec<u64>,
    #[serde(default)]
    pub blocked_users: Vec<String>,
    #[serde(default)]
    pub audit_log_failing: bool,
    #[serde(default)]
    pub rebuilding: usize,
    #[serde(default)]
    pub transfers: Vec<Transfer>,
    pub data_bytes: u64,
    #[serde(default)]
    pub memory: proto::memory_parts::MemoryParts,
    #[serde(default)]
    pub unresolved_bytes: u64,
    #[serde(default)]
    pub hints: u64,
    #[serde(default)]
    pub bookkeeping: Bookkeeping,
    #[serde(default)]
    pub conflict_file: ConflictFile,
    #[serde(default)]
    pub stable_reads: StableReads,
    #[serde(default)]
    pub process: Process,
    #[serde(default)]
    pub delays: Delays,
    pub memory_limit_bytes: Option<u64>,
    #[serde(default)]
    pub can_evict: bool,
    #[serde(default)]
    pub needed_bytes: u64,
    #[serde(default)]
    pub paused_learners: u64,
    #[serde(default)]
    pub disk: String,
    pub disk_free_bytes: Option<u64>,
    #[serde(default)]
    pub clock: String,
    #[serde(default)]
    pub moves_paused: bool,
    #[serde(default)]
    pub leader_regions: Vec<String>,
}

#[derive(Clone, Debug, Default, Deserialize)]
pub(super) struct Bookkeeping {
    pub false_match_rates: FalseMatchRates,
}

#[derive(Clone, Debug, Default, Deserialize)]
pub(super) struct FalseMatchRates {
    pub origins: f64,
    pub hints: f64,
    pub clients: f64,
}

#[derive(Clone, Debug, Default, Deserialize)]
pub(super) struct StableReads {
    pub status: String,
    pub is_used: bool,
    pub restart_cause: Option<String>,
}

#[derive(Clone, Debug, Default, Deserialize)]
pub(super) struct ConflictFile {
    pub is_failing: bool,
    pub dropped_s_ago: Option<u64>,
    #[serde(default)]
    pub recent_losses: u64,
}

#[derive(Clone, Debug, Deserialize)]
pub(super) struct Certificate {
    pub option: String,
    pub expires_in_s: i64,
    pub lifetime_s: i64,
}

#[derive(Clone, Debug, Deserialize)]
pub(super) struct Member {
    pub id: u64,
    pub peer: String,
    pub state: String,
    pub newest_protocol: Option<u8>,
    /// The member that has taken its place at its address.
    pub replaced_by: Option<u64>,
    pub via: Option<u64>,
    #[serde(default)]
    pub slow: bool,
    /// Groups with a replica on it, now or after their move. The metadata group counts too.
    #[serde(default)]
    pub replicas: usize,
    #[serde(default)]
    pub leaving: String,
    pub zone: Option<String>,
    pub region: Option<String>,
    /// Earlier releases have no regions, so all their nodes may.
    pub may_vote: Option<bool>,
    pub round_trip: Option<RoundTrip>,
    pub clock_ahead_ms: Option<i64>,
}

#[derive(Clone, Copy, Debug, Deserialize)]
pub(super) struct RoundTrip {
    pub min_us: u64,
}

#[derive(Clone, Debug, Deserialize)]
pub(super) struct Shard {
    pub replicas: Vec<u64>,
    #[serde(default, rename = "followers")]
    pub learners: Vec<u64>,
    pub next: Option<Vec<u64>>,
    pub leader: Option<u64>,
    #[serde(default)]
    pub rebuilding: bool,
    pub local: Option<Replica>,
}

#[derive(Clone, Debug, Deserialize)]
pub(super) struct Placement {
    pub replicas: Vec<u64>,
    #[serde(rename = "followers")]
    pub learners: Vec<u64>,
    pub leader: Option<u64>,
}

#[derive(Clone, Debug, Deserialize)]
pub(super) struct Replica {
    #[serde(rename = "decided")]
    pub committed: u64,
    pub applied: u64,
    #[serde(default)]
    pub data_bytes: u64,
    /// Earlier releases have only `data_bytes`, which is the weight there.
    #[serde(default)]
    pub weight_bytes: u64,
    pub large_slot: Option<LargeSlot>,
    pub request_ids: Option<RequestIds>,
}

#[derive(Clone, Copy, Debug, Deserialize)]
pub(super) struct LargeSlot {
    pub slot: u16,
    pub database: Option<u8>,
}

#[derive(Clone, Debug, Deserialize)]
pub(super) struct RequestIds {
    pub is_full: bool,
    pub early_drop_age_ms: Option<u64>,
    #[serde(default)]
    pub has_missed_retry: bool,
}

/// A Raft group. A shard's number is its position in the status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum GroupId {
    Shard(usize),
    Metadata,
}

/// A transfer of a snapshot.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct Transfer {
    group: usize,
    pub peer: u64,
    pub attempt: Option<u32>,
}

impl Transfer {
    pub(super) fn group(&self) -> GroupId {
        self.group.checked_sub(1).map_or(GroupId::Metadata, GroupId::Shard)
    }
}

impl Status {
    pub(super) fn member(&self, id: u64) -> Option<&Member> {
        self.nodes.iter().find(|member| member.id == id)
    }

    pub(super) fn is_up(&self, id: u64) -> bool {
        self.member(id).is_some_and(Member::is_up)
    }

    pub(super) fn groups(&self) -> impl Iterator<Item = GroupId> + use<> {
        (0..self.shards.len()).map(GroupId::Shard).chain([GroupId::Metadata])
    }

    /// This node's replica of a group.
    pub(super) fn replica(&self, group: GroupId) -> Option<&Replica> {
        match group {
            GroupId::Shard(shard) => self.shards.get(shard)?.local.as_ref(),
            GroupId::Metadata => self.metadata.as_ref(),
        }
    }

    /// Whether this node is rebuilding its replica of a group.
    pub(super) fn rebuilds(&self, group: GroupId) -> bool {
        match group {
            GroupId::Shard(shard) => self.shards.get(shard).is_some_and(|shard| shard.rebuilding),
            GroupId::Metadata => {
                self.rebuilding > self.shards.iter().filter(|shard| shard.rebuilding).count()
            }
        }
    }

    /// The members that may get replicas.
    pub(super) fn hosts(&self) -> impl Iterator<Item = &Member> {
        self.active().filter(|member| !matches!(member.leaving.as_str(), "drains" | "removed"))
    }

    /// The members that no other has replaced.
    pub(super) fn active(&self) -> impl Iterator<Item = &Member> {
        self.nodes.iter().filter(|member| member.replaced_by.is_none())
    }
}

impl Member {
    pub(super) fn may_vote(&self) -> bool {
        self.may_vote != Some(false)
    }

    pub(super) fn is_up(&self) -> bool {
        self.state == "up"
    }
}

impl Shard {
    /// Whether a node has a replica, or gets one by the move in progress.
    pub(super) fn is_placed_on(&self, node: u64) -> bool {
        self.replicas.contains(&node) || self.next.as_ref().is_some_and(|next| next.contains(&node))
    }
}

/// The node's process.
#[derive(Clone, Debug, Default, Deserialize)]
pub(super) struct Process {
    pub migration_lag_ms: Option<u64>,
    pub restorable_age_s: Option<u64>,
    pub container_memory_bytes: Option<u64>,
    pub disk_reserve_bytes: Option<u64>,
}

/// See `resp::WorstDelays`.
#[derive(Clone, Debug, Default, Deserialize)]
pub(super) struct Delays {
    pub slowest_command: Option<Delay>,
    pub longest_wait: Option<Delay>,
}

#[derive(Clone, Debug, Deserialize)]
pub(super) struct Delay {
    pub command: String,
    pub duration_us: u64,
    pub age_s: u64,
    pub cause: Option<String>,
}
