//! The limits that this crate enforces. The unit is bytes unless the name has another one.

use proto::limits::MAX_NODES;

/// HTTP connections beyond the limit of clients. Each gets one request, which must be a probe or a
/// scrape.
pub const MAX_OVERFLOW_CONNECTIONS: usize = 64;
/// Listening ports of one node that have their own default level.
pub const MAX_LEVEL_PORTS: usize = 16;

/// Bytes of worker messages queued for one core. Above this, the node's other threads stop reading
/// their sockets until that core catches up.
pub const MAX_CORE_QUEUE_BYTES: usize = 8 * 1024 * 1024;

/// The conflict file of one node. Beyond that it drops its oldest records, first those of expired
/// writes and duplicates.
pub const MAX_CONFLICT_FILE_BYTES: u64 = 1024 * 1024 * 1024;
/// Records that wait to be written to the conflict file. Further ones are dropped and counted,
/// first those of expired writes and duplicates.
pub const MAX_QUEUED_CONFLICT_BYTES: usize = 64 * 1024 * 1024;
/// One page of a listing of the conflict file. A larger record is a page of its own.
pub const MAX_CONFLICT_PAGE_BYTES: usize = 1024 * 1024;

/// How long a node waits for the reply to a relayed command, in milliseconds.
pub const MAX_RELAY_WAIT_MS: u64 = 10_000;
/// Clients that wait for the next health check of a node (`QUARTET DOCTOR`). Further ones get
/// TRYAGAIN.
pub const MAX_DOCTOR_REQUESTS: usize = 64;

/// Records that wait for the audit log. Further ones are dropped and counted. Logins and denials
/// may take half of it.
pub const MAX_AUDIT_QUEUE: usize = 8_192;
/// The logins, and the denials, of one user that get lines of their own in ten seconds. Further
/// ones are counted.
pub const MAX_AUDIT_LINES_PER_USER: u32 = 1_000;
/// The size at which the audit log is rotated, unless `--audit-log-size` changes it.
pub const DEFAULT_AUDIT_LOG_BYTES: u64 = 64 * 1024 * 1024;
/// Different records whose repetitions the audit log counts at one time. Further ones are written
/// each time.
pub const MAX_AUDIT_REPEATED: usize = 1_024;
/// The names of `--allowed-host`.
pub const MAX_ALLOWED_HOSTS: usize = 256;
/// The master names of `--sentinel-name`.
pub const MAX_SENTINEL_NAMES: usize = 16;
/// The `limit` of one page of keys over HTTP.
pub const MAX_LISTED_KEYS: usize = 1_000;
/// How long a client may take for its TLS handshake, in milliseconds.
pub const MAX_TLS_HANDSHAKE_MS: u64 = 10_000;

/// One-way links that fault injection can partition: every pair, in both directions.
pub const MAX_FAULT_CUTS: usize = MAX_NODES * (MAX_NODES - 1);
/// Links between nodes that can be delayed for testing: every pair.
pub const MAX_FAULT_DELAYS: usize = MAX_FAULT_CUTS / 2;
/// The longest time for which a link that is delayed for testing holds a frame, in milliseconds.
pub const MAX_FAULT_DELAY_MS: u64 = 1_000;
/// One fault injection message between nodes. The largest possible tables fit.
pub const MAX_FAULT_MESSAGE_BYTES: usize = 128 * 1024;
/// Fault injection commands in progress on one node. Further commands are rejected.
pub const MAX_FAULT_COMMANDS: usize = 64;
/// The default duration of an injected pause, in milliseconds.
pub const DEFAULT_FAULT_PAUSE_MS: u64 = 10_000;
/// The longest injected pause, in milliseconds.
pub const MAX_FAULT_PAUSE_MS: u64 = 60_000;

/// The RDB files that a node writes or sends at one time. A further `SYNC` gets `TRYAGAIN`.
pub const MAX_RDB_TRANSFERS: usize = 2;
