//! The limits that this crate enforces. The unit is bytes unless the name has another one.

/// Bytes of memory of the large values that one batch fetches from other nodes, of the whole shards
/// that it fetches, and of the values that one request moves to other shards. All cross-shard
/// requests wait during a transfer.
pub const MAX_TRANSFERRED_BYTES: usize = 1024 * 1024 * 1024;
/// Bytes of the replies in one shard's vote. The rest of a frame is for small replies and versions.
pub(crate) const MAX_VOTE_REPLY_BYTES: usize = 96 * 1024 * 1024;
/// Bytes of the replies that the sub-batches of a batch divide. A node forwards no larger reply.
pub const MAX_BATCH_REPLY_BYTES: usize = proto::limits::MAX_TRANSACTION_REPLY_BYTES;

/// Cross-shard transactions that one shard has committed or aborted and whose participants do not
/// all have the outcome yet.
pub(crate) const MAX_UNFINISHED_TRANSACTIONS: usize = 16_384;

/// Spans of time in which a replica knows that its shard's replies had no dots. An older reply that
/// is repeated carries all dots of the shard.
pub(crate) const MAX_INDEPENDENT_REPLY_SPANS: usize = 1_024;
/// Reply bytes that a shard's dedup table keeps for one coordinator. Beyond that it drops the
/// oldest replies; a write that is sent again then ends as UNKNOWN.
pub const MAX_DEDUP_REPLY_BYTES: usize = 4 * 1024 * 1024;

/// Clients with idempotent writes that one shard's dedup table tracks, until its log has a quota.
pub(crate) const MAX_IDEMPOTENT_CLIENTS: usize = 65_536;
/// Request IDs and replies that a shard retains for one client with idempotent writes.
pub const MAX_REPLIES_PER_CLIENT: usize = 64;
/// Bytes of replies that a shard retains for one client with idempotent writes.
pub(crate) const MAX_REPLY_BYTES_PER_CLIENT: usize = 1024 * 1024;
/// Bytes of replies that a shard retains for all clients with idempotent writes, until its log has
/// a quota. Further idempotent writes are rejected.
pub(crate) const MAX_IDEMPOTENT_REPLY_BYTES: usize = 16 * 1024 * 1024;
/// How long the replies to idempotent writes are retained, in milliseconds of commit time.
pub(crate) const IDEMPOTENT_REPLY_RETENTION_MS: u64 = 10 * 60 * 1000;

/// Keys and fields whose history a shard keeps until its log has a quota. Beyond that
/// the shard drops the oldest, and an assignment that had not seen them is superseded.
pub(crate) const MAX_KEY_HISTORIES: usize = 262_144;
/// Bytes of the absent keys that a shard's leader tracks for `WATCH`. Beyond that it drops the
/// older half, and deletions of other keys in their slots can abort their transactions.
pub(crate) const MAX_WATCHED_ABSENT_BYTES: usize = 8 * 1024 * 1024;
/// A shard's leader tracks an absent key for `WATCH` for at least this long, unless it reaches
/// [`MAX_WATCHED_ABSENT_BYTES`].
pub(crate) const WATCHED_ABSENT_RETENTION_MS: u64 = 5 * 60 * 1_000;
/// A strong pop or range removal of more members than this counts as a write of all members. This
/// is part of the log's semantics.
pub const MAX_MARKED_MEMBERS: usize = 4_096;
/// A weak deletion or range removal that has concurrent writes is superseded if it would have to
/// compare more elements than this with them. This is part of the log's semantics.
pub(crate) const MAX_COMPARED_ELEMENTS: usize = 262_144;
/// When the filters are full, a summary keeps the exact times of at most this many milliseconds of
/// writes after an origin's promise, and of as many of the newest. This is part of the log's
/// semantics.
pub(crate) const DATED_SPAN_MS: u64 = 30_000;
/// An origin may still have heard of a commit this long after it has missed a round of promises. A
/// promise that lags by more counts as that of an absent origin. This is part of the log's
/// semantics.
pub(crate) const SILENCE_MARGIN_MS: u64 = 10_000;
/// An expired value that a shard holds for an origin that may have renewed it. No larger value can
/// be restored. This is part of the log's semantics.
pub(crate) const MAX_HELD_VALUE_BYTES: usize = 32 * 1024 * 1024;
/// Superseded writes in the conflict log of one shard. Beyond that it drops the oldest.
pub const MAX_CONFLICTS: usize = 1_024;
/// Bytes of the superseded writes in the conflict log of one shard. Beyond that it drops the
/// oldest.
pub(crate) const MAX_CONFLICT_BYTES: usize = 1024 * 1024;

/// The watched keys and prefixes that a shard always records separately. It records more while they
/// fit into half of its history, and for further ones their whole database. This is part of the
/// log's semantics.
pub(crate) const MIN_WATCH_SCOPES: usize = 256;
/// How long a replica keeps the changes that its history has dropped, for watchers that have yet to
/// read them, in milliseconds. This is a minimum, which holds while the changes fit into
/// `MAX_WATCH_BACKLOG_BYTES`.
pub const WATCH_BACKLOG_MS: u64 = 10_000;

/// A stream that RESTORE has unpacked from its payload. It is one log entry, so it fits a frame.
pub(crate) const MAX_RESTORED_STREAM_BYTES: usize = 96 * 1024 * 1024;

/// The large values that one shard receives at a time. Further ones get `TRYAGAIN`. This is part of
/// the log's semantics.
pub(crate) const MAX_UPLOADS: usize = 1_024;
/// How long a shard keeps an upload after its last chunk, in milliseconds of commit time. This is
/// part of the log's semantics.
pub const UPLOAD_RETENTION_MS: u64 = 30_000;

/// The bookkeeping of a shard that no log gives a quota, such as an empty one for a trial.
pub(crate) const STANDALONE_BUDGET_BYTES: u64 = 4 * 1024 * 1024;
