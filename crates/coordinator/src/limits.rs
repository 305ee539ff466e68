//! The limits that this crate enforces. The unit is bytes unless the name has another one.

/// Shards that one SCAN call examines, however few keys they have.
pub(crate) const MAX_SCAN_SHARDS: usize = 64;

/// Scripts for which a node records whether they stay in the shard of their declared keys. Beyond
/// that it clears all records.
pub(crate) const MAX_OBSERVED_SCRIPTS: usize = 16_384;
/// Keys of recent cross-shard scripts that a worker remembers. A new key replaces an older one.
pub(crate) const MAX_HOT_SCRIPT_KEYS: usize = 1_024;

/// Bytes of the writes in flight in one coordinator's write channel to one shard. A write that
/// would exceed this is rejected with `TRYAGAIN`.
pub(crate) const MAX_WRITE_CHANNEL_BYTES: usize = 128 * 1024 * 1024;
/// SETs that a write channel sends as one write. Further ones begin another.
pub const MAX_MERGED_SETS: usize = 32;
/// The key and value of a SET that a write channel may merge with others. A larger SET is sent by
/// itself.
pub const MAX_MERGED_SET_BYTES: usize = 512;

/// Shards for which a coordinator keeps what one connection wrote there, for `WAIT`. Beyond that
/// `WAIT` counts no more nodes than the majority that committed the writes.
pub(crate) const MAX_WRITTEN_SHARDS: usize = 64;
/// Keys of its node's unresolved weak writes that one worker records, so that strong requests can
/// follow those writes. A further write counts for every key of its shard.
pub(crate) const MAX_ORDERED_KEYS: usize = 32_768;
/// Leaders that may die while they hold one script. After that it is not sent to another one.
pub(crate) const MAX_LEADERS_LOST_PER_SCRIPT: usize = 2;

/// The changes of one stream after which XREAD replies, at the end of a commit time.
pub(crate) const MAX_WATCH_READ_BYTES: usize = 256 * 1024;
/// The pairs of a watched key or prefix and a shard that one worker follows. Further watches get
/// `TRYAGAIN`.
pub(crate) const MAX_WATCH_PULLS: usize = 1_048_576;
/// The pairs of a watched prefix and a shard that one worker starts to follow at once, for prefixes
/// in several shards. Further watches wait.
pub(crate) const MAX_STARTING_WATCH_PULLS: usize = 4_096;
/// A watch that has waited this long for its start gets `TRYAGAIN`, in milliseconds.
pub(crate) const MAX_WATCH_START_MS: u64 = 30_000;
/// The changes that one worker buffers for its watchers. Beyond that it drops the buffers that no
/// request is reading, and new watches get `TRYAGAIN`.
pub(crate) const MAX_WATCH_BUFFER_BYTES: usize = 128 * 1024 * 1024;

/// The chunks of one request's large values that are in flight. Further ones wait.
pub(crate) const MAX_UPLOAD_WINDOW_CHUNKS: usize = 128;

/// The large replies that one worker holds for their turn behind reads of other shards. A read
/// whose reply would exceed this is repeated.
pub const MAX_HELD_REPLY_BYTES: usize = 4 * 1024 * 1024;
