//! The settings of a core. They do not change while it runs.

use crate::limits::{DISK_RESERVE_BYTES, MIN_CATCH_UP_BUDGET_BYTES};
use crate::memory::DefaultLimit;
use consensus::RaftTimeouts;
use instruments::Planted;
use instruments::fast_paths::FastPaths;
use metadata::bootstrap::BootstrapSet;
use metadata::state::Member;
use proto::ids::NodeId;
use proto::limit_scale::LimitScale;
use proto::limits::VALUE_CHUNK_BYTES;
use proto::log::upload::Chunking;
use proto::peer::versions::Versions;
use proto::request::timing::ExecutionClock;
use std::collections::BTreeMap;
use std::time::Duration;
use storage::identity::Identity;
use storage::log::SegmentSizes;

/// The settings that all workers of a node share.
#[derive(Clone, Debug)]
pub struct Config {
    /// The cluster ID and node ID from the data directory, and the incarnation number.
    pub identity: Identity,
    /// The bootstrap set of the cluster.
    pub bootstrap_set: BootstrapSet,
    /// This node, with its current addresses.
    pub member: Member,
    /// The region that this node records in the cluster metadata. An empty name removes it, and
    /// `None` keeps the recorded one.
    pub region: Option<String>,
    /// The number of workers, from 1 to `MAX_CORES`.
    pub cores: u8,
    /// The seed for election timeouts and other random choices.
    pub seed: u64,
    /// Above this data size, the node evicts keys or rejects writes that grow the data.
    pub memory_limit_bytes: Option<u64>,
    /// What applies if neither that limit nor the cluster's is set.
    pub default_memory_limit: Option<DefaultLimit>,
    /// With less free space than this, this node rejects writes that grow the data.
    pub disk_reserve_bytes: u64,
    /// The disk counts as stalled if a WAL batch is in flight for longer than this.
    pub stall: Duration,
    /// The time between two ticks of every group.
    pub tick: Duration,
    /// Election and heartbeat timeouts, in ticks.
    pub pace: RaftTimeouts,
    /// For how many ticks a group must have been idle before it sleeps.
    pub idle_ticks: u64,
    /// The time between two announcements to each peer.
    pub announce_interval: Duration,
    /// A peer from which nothing arrives for this long counts as silent.
    pub silence: Duration,
    /// How long the set of live nodes must be stable before leaders are rebalanced.
    pub settle: Duration,
    /// How long a node that has returned must stay before it takes leaders from another region.
    pub region_settle: Duration,
    /// Whether linearizable reads may use a lease (`docs/internals/consensus.md`, rule 8). The
    /// simulator and the stories turn it off to exercise quorum rounds.
    pub lease: bool,
    /// Whether every voter asks for read leases and gets them, whatever they cost. For tests.
    pub forces_read_leases: bool,
    /// A read round without a response is restarted after this long, and a late response is
    /// ignored. So this must exceed any round trip with which a leader can be elected.
    pub read_round_timeout: Duration,
    /// A leader appends an empty entry once it has seen a time newer than its shard's last entry
    /// for this long. It requests gc floor promises at most this often.
    pub safe_time_interval: Duration,
    /// Whether causal requests are expected from the start, for example because a port has that
    /// level as its default. Stable reads then do not wait for the first.
    pub expects_causal: bool,
    /// Whether this node plans replica moves when it leads the metadata group.
    pub moves_replicas: bool,
    /// Whether this node reports its limits and shard sizes, and plans moves by such reports. The
    /// simulator's random worlds turn it off: their nodes leave even when memory is full.
    pub reports_usage: bool,
    /// The replicas of a node that has been silent for this long are replaced, unless a cluster
    /// setting overrides this.
    pub replace_after: Duration,
    /// How much two monotonic clocks may drift apart, in parts per thousand.
    pub drift_per_mille: u32,
    /// The sizes of WAL segments.
    pub segment_sizes: SegmentSizes,
    /// The minimum log growth for which a group takes a snapshot.
    pub snapshot_min_log_bytes: u64,
    /// The memory for replicas that catch up, on a node with little data.
    pub catch_up: CatchUpBudgets,
    /// How long a snapshot offer waits for its turn before it is declined.
    pub decline_snapshot_after: Duration,
    /// Bytes of the newest entries, of all shards together, that startup keeps in memory. It reads
    /// older ones a second time, applies them and drops them.
    pub startup_entry_bytes: usize,
    /// If more keys than this expire together in a shard, each entry removes only some of them.
    pub expired_at_once: u32,
    /// The memory for the bookkeeping of all shards, in place of a share of the memory limit. For
    /// tests.
    pub bookkeeping_bytes: Option<u64>,
    /// The sequencer transfers values of this size or more in chunks of about this size.
    pub value_chunk_bytes: usize,
    /// Which values and replies travel in chunks between a coordinator and a shard.
    pub chunking: Chunking,
    /// The sequencer copies a value of another node up to this size. With 0, it ships all calls
    /// that it can, whatever they cost.
    pub small_value_bytes: usize,
    /// The size of each shard's history of changes, unless it is set or the memory limit is low.
    pub watch_history_bytes: u64,
    /// The dropped changes that the worker keeps for a while, unless the memory limit is low.
    pub watch_backlog_bytes: u64,
    /// The largest reply to a pull.
    pub watch_page_bytes: usize,
    /// Whether the core records applied entries and reads in bursts, for the simulator's checkers
    /// (`Core::take_applied`, `Core::take_reads_in_bursts`).
    pub record_applied: bool,
    /// The newest peer protocol version that this node supports.
    pub speaks: u8,
    /// Whether this node keeps the cluster from switching to a version that the previous release
    /// does not support.
    pub holds_upgrade: bool,
    /// The versions that other initial members have offered during bootstrap.
    pub initial_versions: BTreeMap<NodeId, u8>,
    /// Times the execution of commands, for the slow log and the statistics.
    pub execution_clock: ExecutionClock,
    /// The fast paths that this node may take. Only tests turn one off.
    pub fast_paths: FastPaths,
    /// A bug that is planted to test a checker.
    pub planted: Planted,
}

/// The minimums of the budgets for catching up. Each grows with the data.
#[derive(Clone, Copy, Debug)]
pub struct CatchUpBudgets {
    /// The entries that a node keeps for absent members.
    pub log_bytes: u64,
    /// The entries that a worker keeps for reachable followers.
    pub lag_bytes: u64,
    /// The snapshots that a node fetches at one time.
    pub snapshot_bytes: u64,
}

impl Default for CatchUpBudgets {
    fn default() -> CatchUpBudgets {
        let bytes = MIN_CATCH_UP_BUDGET_BYTES;
        CatchUpBudgets { log_bytes: bytes, lag_bytes: bytes, snapshot_bytes: bytes }
    }
}

impl CatchUpBudgets {
    /// Budgets for tests, in which an absent member may miss about `bytes` in each shard. Entries
    /// are not scaled down, so a reachable follower may lag by more.
    pub fn scaled(bytes: u64, shards: u32) -> CatchUpBudgets {
        let log_bytes = bytes * u64::from(shards);
        CatchUpBudgets { log_bytes, lag_bytes: 8 * log_bytes, snapshot_bytes: bytes }
    }
}

impl Config {
    /// The default settings.
    pub fn new(identity: Identity, bootstrap_set: BootstrapSet, member: Member, seed: u64) -> Config {
        let scale = LimitScale::of_shards(bootstrap_set.shards as usize);
        Config {
            identity,
            bootstrap_set,
            member,
            region: None,
            cores: 1,
            seed,
            memory_limit_bytes: None,
            default_memory_limit: None,
            disk_reserve_bytes: DISK_RESERVE_BYTES,
            stall: Duration::from_secs(1),
            tick: Duration::from_millis(25),
            pace: RaftTimeouts { election_timeout_ticks: 12, heartbeat_ticks: 2 },
            idle_ticks: 80,
            announce_interval: Duration::from_millis(100),
            silence: Duration::from_millis(1_000),
            settle: Duration::from_secs(3),
            region_settle: Duration::from_secs(30),
            lease: true,
            forces_read_leases: false,
            read_round_timeout: Duration::from_millis(600),
            safe_time_interval: Duration::from_millis(100),
            expects_causal: false,
            moves_replicas: true,
            reports_usage: true,
            replace_after: Duration::from_secs(300),
            drift_per_mille: 50,
            segment_sizes: SegmentSizes::default(),
            snapshot_min_log_bytes: 1024 * 1024,
            catch_up: CatchUpBudgets::default(),
            decline_snapshot_after: Duration::from_millis(50),
            startup_entry_bytes: SegmentSizes::default().largest_bytes as usize / 2,
            expired_at_once: 64,
            bookkeeping_bytes: None,
            value_chunk_bytes: VALUE_CHUNK_BYTES,
            chunking: Chunking::default(),
            small_value_bytes: crate::limits::MAX_SMALL_VALUE_BYTES,
            watch_history_bytes: scale.times(crate::limits::DEFAULT_WATCH_HISTORY_BYTES) as u64,
            watch_backlog_bytes: proto::limits::MAX_WATCH_BACKLOG_BYTES,
            watch_page_bytes: crate::limits::MAX_WATCH_PAGE_BYTES,
            record_applied: false,
            speaks: Versions::OURS.newest,
            holds_upgrade: false,
            initial_versions: BTreeMap::new(),
            fast_paths: FastPaths::default(),
            execution_clock: ExecutionClock::default(),
            planted: Planted::Nothing,
        }
    }
}
