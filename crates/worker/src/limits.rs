//! The limits that this crate enforces. The unit is bytes unless the name has another one.

use proto::limits::MAX_FRAME_BYTES;

/// The sequencer copies a value of another node up to this size, and ships its calls to larger
/// ones.
pub const MAX_SMALL_VALUE_BYTES: usize = 16 * 1024;
/// Cross-shard requests in one batch of the sequencer.
pub const MAX_BATCH_REQUESTS: usize = 1_024;

/// The weight of one reply. A read gets an error instead of a larger one.
pub const MAX_REPLY_BYTES: usize = 256 * 1024 * 1024;
/// The reply to a write that one node sends to another. A larger one is replaced by an error. Up to
/// protocol 16, this applies to reads too.
pub const MAX_FORWARDED_REPLY_BYTES: usize = MAX_FRAME_BYTES - 8 * 1024 * 1024;
/// The keys of a bundled read, and the values in the reply to one bundle. Beyond this, each part
/// has its own message.
pub const MAX_BUNDLE_BYTES: usize = 1024 * 1024;
/// The smallest send window of one worker towards one peer. Bulk data waits while more bytes than
/// the window are in flight; nothing is rejected.
pub(crate) const MIN_SEND_WINDOW_BYTES: usize = 128 * 1024;
/// The largest send window.
pub(crate) const MAX_SEND_WINDOW_BYTES: usize = 32 * 1024 * 1024;
/// Pings of one send window without a pong. Later bytes share the next ping.
pub(crate) const MAX_UNANSWERED_PINGS: usize = 1_024;
/// Writes in flight in one coordinator's write channel to one shard. Further writes are rejected
/// with TRYAGAIN.
pub const MAX_WRITE_CHANNEL_WINDOW: usize = 16_384;

/// The default minimum of each budget for catching up: the entries kept for absent members, the
/// entries kept for reachable followers, and the snapshots that a node fetches at one time.
pub const MIN_CATCH_UP_BUDGET_BYTES: u64 = 16 * 1024 * 1024;
/// By how much the data of a node may exceed its memory limit, or a sixteenth of the limit if that
/// is less.
pub(crate) const MAX_MEMORY_MARGIN_BYTES: u64 = 16 * 1024 * 1024;

/// Watermarks of one origin that a node keeps. Beyond that it drops every second one. A dot that
/// only a dropped watermark covered maps to the later time of the next one.
pub const MAX_WATERMARKS_PER_ORIGIN: usize = 64;
/// Changed keys of a shard that a replica records for nodes without a replica. If more keys change
/// between two polls, those nodes flush their clients' caches.
pub(crate) const MAX_REMEMBERED_CHANGES: usize = 16_384;
/// The newest writes of a tracking client that the node recognizes as its own. Older ones may cause
/// a redundant invalidation.
pub const MAX_TRACKED_OWN_WRITES: usize = 1_024;
/// The memory for the unresolved tentative writes and hints of a node without a memory limit, with
/// the values that they renew. Further weak writes get `OOM`. With a limit, they count as data.
pub const MAX_HELD_BYTES: u64 = 1024 * 1024 * 1024;
/// The default deadline of a request, in milliseconds.
pub const DEFAULT_DEADLINE_MS: u64 = 2_000;

/// Free bytes on the file system of the data directory below which a node rejects writes that grow
/// the data. This is room for four WAL segments.
pub const DISK_RESERVE_BYTES: u64 = 256 * 1024 * 1024;

/// Backups for which a node keeps a state at the same time. Further ones are rejected.
pub const MAX_BACKUPS: usize = 8;
/// How long a node keeps the state for a backup that does not renew it, in milliseconds.
pub const BACKUP_LEASE_MS: u64 = 60_000;

/// The history of changes in one shard, unless the setting `watch-history` changes it.
pub const DEFAULT_WATCH_HISTORY_BYTES: usize = 4 * 1024 * 1024;
/// The changes after which a leader ends its reply to a worker, even within a commit.
pub(crate) const MAX_WATCH_PAGE_BYTES: usize = 1024 * 1024;

/// The parcels that one worker keeps until their coordinators have fetched them. Only replies that
/// cannot be deferred reach this limit, and further ones are replaced by errors.
pub const MAX_PARCEL_BYTES: usize = 1024 * 1024 * 1024;
/// The number of large replies that one worker keeps for their coordinators, and also the number
/// that it waits for.
pub(crate) const MAX_PARCELS: usize = 1_024;
