//! The limits that this crate enforces. The unit is bytes unless the name has another one.

use proto::limits::{MAX_LARGE_VALUE_BYTES, MAX_VALUE_BYTES};

/// Bytes of the writes that store the results of one request's cross-shard commands, without the
/// values that are sent in chunks. The largest value fits.
pub const MAX_SPLIT_WRITE_BYTES: usize = MAX_LARGE_VALUE_BYTES + MAX_VALUE_BYTES;
/// The work units that a batch's programs may use on inputs that no vote has confirmed, in addition
/// to eight times those that they used before.
pub const MAX_UNCONFIRMED_UNITS: u64 = 2_000_000;
/// The unknown replies past which a script continues, in addition to one for each known reply.
pub(crate) const MAX_PLACEHOLDERS: u64 = 16;
/// The keys that a leader's sandbox copies one by one. For more, a view of the shard is cheaper.
pub const MAX_LOADED_KEYS: usize = 256;

/// Bytes by which a script may grow the data at the memory limit, if it has `allow-oom` or its
/// first write adds nothing.
pub(crate) const MAX_SCRIPT_GROWTH_AT_LIMIT_BYTES: u64 = 64 * 1024;

/// Sequential reads that wait at one replica of a shard. The replica rejects further reads, and
/// their coordinator retries there or at another replica.
pub(crate) const MAX_WAITING_READS: usize = 16_384;

/// The bytes of a snapshot that may be on their way to a follower, or wait for its disk. The leader
/// sends no more until the follower has written some.
pub(crate) const MAX_UNWRITTEN_SNAPSHOT_BYTES: u64 = 32 * 1024 * 1024;

/// The memory for the histories, request IDs and filters of all shards, if no node has a memory
/// limit. Beyond a shard's quota its oldest records become hashes, and those are shortened.
pub const MAX_BOOKKEEPING_BYTES: u64 = 128 * 1024 * 1024;
/// If nodes have memory limits, the histories, request IDs and filters of all shards get the
/// smallest limit divided by this.
pub const BOOKKEEPING_SHARE: u64 = 8;

/// Keys that a worker chooses for eviction at a time.
pub(crate) const MAX_VICTIMS: usize = 1_024;
/// The names of the keys that a worker chooses for eviction at a time. Beyond this size it chooses
/// no further key.
pub(crate) const MAX_VICTIM_NAME_BYTES: usize = 1024 * 1024;
/// Evictions in a leader's queue. It drops further ones, which are then sent again.
pub(crate) const MAX_QUEUED_EVICTIONS: usize = 16;
/// Key accesses that a worker reports to other replicas in one tick. It drops further ones.
pub(crate) const MAX_REPORTED_ACCESSES: usize = 32_768;

/// The pulls that the leader of one shard holds. It ignores further ones, whose watches get
/// `BEHIND`.
pub(crate) const MAX_HELD_PULLS: usize = 65_536;

/// The memory of a node for the entries that an archiver has yet to read, beside its memory limit.
pub const MAX_ARCHIVE_BUFFER_BYTES: u64 = 64 * 1024 * 1024;
/// How long a node keeps entries after an archiver's last call.
pub const ARCHIVE_LEASE: std::time::Duration = std::time::Duration::from_secs(600);
/// The archivers for which a node keeps entries.
pub const MAX_ARCHIVERS: usize = 8;

/// The cells of a holder's table of the keys that its unapplied entries name. A read of a key that
/// shares a cell with such a key goes to the leader.
pub(crate) const NAMED_KEY_CELLS: usize = 1_024;

/// The log beyond a shard's size up to which its snapshot waits for uploads to end.
pub(crate) const MAX_LOG_BYTES_FOR_UPLOADS: u64 = 256 * 1024 * 1024;

/// A piece of a snapshot that a follower joins from fragments. It has room for the longest string.
pub(crate) const MAX_JOINED_PIECE_BYTES: usize = 2 * proto::limits::MAX_STRING_BYTES;
