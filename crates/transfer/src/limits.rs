//! The limits that this crate enforces. The unit is bytes unless the name has another one.

/// Bytes that `quartet import` has read and not yet written. At this limit it pauses reading. A
/// single part of a key can exceed it.
pub(crate) const MAX_IMPORT_WAITING_BYTES: usize = 64 * 1024 * 1024;
/// The keys and parts that wait for one thread of `quartet import`.
pub(crate) const MAX_IMPORT_LANE_JOBS: usize = 1_024;
/// A batch of `quartet import` ends with the key that gives it this many commands.
pub(crate) const MAX_IMPORT_BATCH_COMMANDS: usize = 256;
/// A batch of `quartet import` ends with the key that gives it this many bytes.
pub(crate) const MAX_IMPORT_BATCH_BYTES: usize = 64 * 1024;
/// The largest collection that `quartet import` writes with one request. A larger one is built
/// under a temporary name.
pub(crate) const MAX_IMPORT_WHOLE_KEY_BYTES: usize = 4 * 1024 * 1024;
/// The time after its last write at which such a temporary key expires.
pub(crate) const MAX_IMPORT_PAUSE_MS: u64 = 600_000;
/// The keys that an export without a snapshot reads with one pipeline.
pub(crate) const MAX_EXPORT_PAGE_KEYS: usize = 256;
/// The memory of the values that it dumps with one pipeline. A larger value is read in parts, and
/// its lines beyond this size wait in a temporary file.
pub(crate) const MAX_EXPORT_PAGE_BYTES: u64 = 1024 * 1024;
/// How often it reads a changing key in parts before it gives up.
pub(crate) const MAX_EXPORT_PASSES: usize = 4;
/// How often it dumps that key after each of these passes.
pub(crate) const MAX_EXPORT_DUMPS: usize = 10;
/// Skipped items that `quartet import` lists at the end. It only counts the rest.
pub(crate) const MAX_IMPORT_REMARKS: usize = 1_000;
/// Entries of one stream that `quartet import` holds in memory until it has read the stream's
/// consumer groups. Further entries go to a temporary file.
pub(crate) const MAX_IMPORT_HELD_BYTES: usize = 64 * 1024 * 1024;
/// The commands in one transaction of a migration, unless one of the source's has more.
pub(crate) const MAX_MIGRATION_BATCH_COMMANDS: usize = 2_000;
/// Bytes of the commands in one transaction of a migration, unless one of the source's has more.
pub(crate) const MAX_MIGRATION_BATCH_BYTES: usize = 2 * 1024 * 1024;
/// The keys that `migrate verify` leaves to `finish`. With more, it fails.
pub(crate) const MAX_MIGRATION_UNCHECKED_KEYS: usize = 100_000;
/// The differing keys after which a migration stops comparing the source with the target, and the
/// problems of keys that `migrate check` lists.
pub(crate) const MAX_MIGRATION_DIFFERENCES: usize = 100;
/// Full copies in a row that may be lost before the follower has caught up.
pub(crate) const MAX_MIGRATION_COPIES: u32 = 3;
/// Databases that `quartet import` tries with SELECT on a running server, or replays from an AOF.
pub(crate) const MAX_IMPORT_DATABASES: u64 = 4_096;
/// The keys of one feed that wait to be read again. With more, the migration stops.
pub(crate) const MAX_MIGRATION_MARKED_KEYS: usize = 10_000;
/// The memory for the values of the keys that a migration reads again, and that for one command of
/// the source.
pub(crate) const MAX_MIGRATION_HELD_BYTES: u64 = 1024 * 1024 * 1024;
/// The keys that `migrate finish` compares while the source rejects writes. It names the others.
pub(crate) const MAX_MIGRATION_SWITCH_KEYS: usize = 1_000;
/// The source's memory for the keys that `migrate finish` compares while the source rejects writes.
pub(crate) const MAX_MIGRATION_SWITCH_BYTES: i64 = 512 * 1024;
/// The pairs of a type and an encoding of which `migrate check` decodes a sample.
pub(crate) const MAX_MIGRATION_SAMPLED_ENCODINGS: usize = 64;
/// The keys that `migrate check` decodes for each pair of a type and an encoding.
pub(crate) const MAX_MIGRATION_SAMPLES_PER_ENCODING: usize = 16;
/// The source's memory for the keys that `migrate check` decodes for one type and encoding.
pub(crate) const MAX_MIGRATION_SAMPLE_BYTES: u64 = 8 * 1024 * 1024;
