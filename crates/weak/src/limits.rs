//! The limits that this crate enforces. The unit is bytes unless the name has another one.

/// The encoded copy of an expired value that a tentative write can bring into the log. A larger
/// value is not restored, and its origin records it as a conflict.
pub(crate) const MAX_COPY_BYTES: usize = 32 * 1024 * 1024;
/// The value that an origin sends unasked, as a spare copy. A larger one is restored only if a
/// custodian replies to the leader.
pub const MAX_SPARE_COPY_BYTES: usize = 16 * 1024;
/// What the encoding of a spare copy may add to its key and value: the header, and the framing of a
/// string's chunks.
pub(crate) const SPARE_COPY_FRAMING_BYTES: usize = 256;
/// Writes whose copies a leader requests at once.
pub(crate) const MAX_COPIES_WANTED: usize = 1_024;
/// An origin without a replica asks for about this much of keys and their summaries at once.
pub const MAX_SUMMARY_QUERY_BYTES: usize = 32 * 1024;
/// Shards that a pending watermark can list. An origin with unresolved writes in more shards sends
/// none, because the list would be longer than the writes.
pub(crate) const MAX_UNRESOLVED_SHARDS: usize = 64;
/// Causal and eventual reads and writes that wait at one replica of a shard for their session's
/// dependencies.
pub(crate) const MAX_WAITING_TENTATIVE: usize = 16_384;
/// Replies to forwarded causal writes that one worker delays. Further ones are sent at once.
pub const MAX_DELAYED_REPLIES: usize = 16_384;
/// Unresolved writes of each origin that a replica examines for missing dependencies, to hide them
/// from a causal request. Later ones can still make the request wait.
pub(crate) const MAX_EXAMINED_WRITES: usize = 16_384;

/// The earlier versions of keys that a node keeps for stable reads, and at most a tenth of its
/// memory limit. Its workers share that. If one exceeds its part, stable reads start again.
pub(crate) const MAX_EARLIER_VERSION_BYTES: u64 = 256 * 1024 * 1024;
