//! The limits that this crate enforces. The unit is bytes unless the name has another one.

/// Values that a shard's leader keeps for the sequencer to fetch in chunks. A new one replaces the
/// oldest, whose transfer then starts again.
pub(crate) const MAX_PINNED_VALUES: usize = 32;
/// Bytes of the values that the sequencer keeps for later batches. One larger value may stay until
/// another replaces it.
pub(crate) const MAX_CACHED_COPY_BYTES: u64 = 64 * 1024 * 1024;
/// The new results for one key in an answer to shipped calls, apart from the first.
pub(crate) const MAX_ANSWER_BYTES: usize = 256 * 1024;
/// The large keys for which the sequencer counts the cost of shipping. Beyond that it starts over.
pub(crate) const MAX_CHARGED_KEYS: usize = 1_024;
/// The watched keys whose last write the sequencer remembers. An `EXEC` on another key that has
/// changed costs its batch a further round.
pub(crate) const MAX_CONTENDED_KEYS: usize = 1_024;
/// Bytes of requests, or of the writes of scripts, after which a batch takes no further request.
pub(crate) const MAX_BATCH_BYTES: usize = 4 * 1024 * 1024;
/// A batch takes no further request beyond this fraction of the smallest memory limit either. That
/// is half of the margin by which a node may exceed its limit.
pub(crate) const BATCHES_PER_LIMIT: u64 = 32;
/// Work units of scripts after which a batch takes no further request: a few milliseconds.
pub const MAX_BATCH_SCRIPT_UNITS: u64 = 1_000_000;
/// Requests that wait at the sequencer. Coordinators keep further ones and send them again.
pub(crate) const MAX_SEQUENCER_QUEUE: usize = 65_536;
/// Bytes of the requests that wait at the sequencer. Coordinators keep further requests and send
/// them again.
pub(crate) const MAX_SEQUENCER_QUEUE_BYTES: usize = 128 * 1024 * 1024;
