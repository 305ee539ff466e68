//! The limits that this crate enforces. The unit is bytes unless the name has another one.

use proto::limits::{MAX_COMMAND_BYTES, MAX_FAN_OUTS, MAX_KEY_BYTES, MAX_NODES, MAX_RELAYED_COMMANDS};

/// Channels and patterns to which one client has subscribed.
pub const MAX_SUBSCRIPTIONS: usize = 65_536;
/// Unsent bytes for one Pub/Sub subscriber. Beyond that the node closes the connection.
pub const MAX_SUBSCRIBER_UNREAD_BYTES: usize = 32 * 1024 * 1024;

/// Bytes of an EVAL script that a node sends to the caches of the others.
pub const MAX_SHARED_SCRIPT_BYTES: usize = 256 * 1024;
/// Libraries in one FUNCTION RESTORE. The node runs the top-level code of each.
pub const MAX_RESTORED_LIBRARIES: usize = 256;

/// The highest `--max-clients`.
pub const MAX_CONNECTIONS: usize = 1_000_000;
/// Requests to `/redis` in progress at one node. Further ones get 503.
pub const MAX_HTTP_EXCHANGES: usize = 16_384;
/// The keys that `HOTKEYS GET` returns for each metric.
pub const MAX_HOT_KEYS: usize = 64;
/// The candidates for `HOTKEYS` that a worker keeps for each metric. Beyond this, it drops the
/// lighter half.
pub const MAX_HOT_KEY_BYTES: usize = 256 * 1024;
/// Commands in flight on one node, beyond one per connection. Further commands are queued, and
/// rejected after half of their deadline.
pub const MAX_COMMANDS_IN_FLIGHT: usize = 16_384;
/// Commands of one connection in flight at once. Further ones wait in its socket.
pub const MAX_PIPELINE_DEPTH: usize = 1_024;
/// Bytes of parsed requests in flight on one connection. Further requests stay in its socket.
pub const MAX_CONNECTION_REQUEST_BYTES: usize = MAX_COMMAND_BYTES;
/// The input that may be pipelined behind a blocking command while the budget for requests is full.
pub const MIN_BLOCKED_INPUT_BYTES: usize = 64 * 1024;
/// Request bytes of one connection that the node reads before it can execute them. A single read
/// can exceed the limit.
pub const MAX_CONNECTION_READ_AHEAD_BYTES: usize = 256 * 1024;
/// The read-ahead limit for all connections of a node, beyond one command each. The connections
/// share it evenly.
pub const MAX_READ_AHEAD_BYTES: usize = MIN_REQUEST_BUDGET_BYTES;
/// Reply bytes that the node expects for the commands of one connection in flight at once. Further
/// commands wait.
pub const MAX_CONNECTION_EXPECTED_BYTES: usize = 1024 * 1024;
/// Reply bytes of one connection that are held back for the rest of their pipeline. At this size
/// they are sent immediately.
pub const MAX_CORKED_BYTES: usize = 16 * 1024;
pub use worker::limits::MAX_REPLY_BYTES;
/// The replies to one HTTP request after which its further commands do not run. While the budget
/// for replies has less room, that is the limit, down to `MIN_EXCHANGE_REPLY_BYTES`.
pub const MAX_EXCHANGE_REPLY_BYTES: usize = 64 * 1024 * 1024;
/// The lowest such limit.
pub const MIN_EXCHANGE_REPLY_BYTES: usize = 1024 * 1024;
/// How long a client may read none of its replies, in milliseconds.
pub const MAX_UNREAD_MS: u64 = 120_000;

/// The smallest budget of a node for the requests that it reads and runs, over RESP and HTTP.
pub const MIN_REQUEST_BUDGET_BYTES: usize = 32 * 1024 * 1024;
/// The largest such budget.
pub const MAX_REQUEST_BUDGET_BYTES: usize = 256 * 1024 * 1024;
/// The smallest budget of a node for unread replies. Many clients send a whole pipeline before they
/// read, and one of them can use half of this.
pub const MIN_REPLY_BUDGET_BYTES: usize = 128 * 1024 * 1024;
/// The largest such budget.
pub const MAX_REPLY_BUDGET_BYTES: usize = 1024 * 1024 * 1024;
/// While a request waits for a budget, the clients that hold it must together send or read so many
/// bytes a second. Otherwise the slow ones are evicted.
pub const MIN_CLIENT_RATE_BYTES: usize = 8 * 1024 * 1024;
/// While a request waits for a budget, a client that holds a part of it is evicted after so many
/// seconds without progress, whatever the others do.
pub const MAX_STALLED_SWEEPS: u32 = 5;

/// Keys that a core tracks for client-side caches (`CLIENT TRACKING`). Beyond that it invalidates
/// some.
pub const MAX_TRACKED_KEYS: usize = 1_000_000;
/// Invalidations that wait for the reply to a tracking client's write. With more, the client's
/// whole cache is invalidated.
pub const MAX_KEPT_INVALIDATIONS: usize = 65_536;
/// The longest CLIENT PAUSE, in milliseconds.
pub const MAX_CLIENT_PAUSE_MS: u64 = 24 * 60 * 60 * 1_000;

/// The longest name of a cluster.
pub const MAX_CLUSTER_NAME_BYTES: usize = 64;

/// A command that a node relays to another (`QUARTET RELAY`), with one byte for each space.
pub const MAX_RELAYED_COMMAND_BYTES: usize = MAX_KEY_BYTES + 4 * 1024;
/// Messages about relayed commands that a node takes from its peers in one turn of its loop. It
/// drops further ones, and their senders report a timeout.
pub const MAX_ADMIN_MESSAGES: usize = 2 * MAX_NODES * (MAX_RELAYED_COMMANDS + MAX_FAN_OUTS + 1);

/// Commands that change users and wait on one worker. Further ones get TRYAGAIN.
pub const MAX_PENDING_USER_CHANGES: usize = 64;
/// Entries of a node's `ACL LOG`, whatever `acllog-max-len` says.
pub const MAX_ACL_LOG_ENTRIES: usize = 1_024;
/// Failed logins of one user from one address that are not delayed.
pub const MAX_UNDELAYED_LOGIN_FAILURES: u32 = 5;
/// The longest interval between two login attempts of one user from one address after repeated
/// failures, in milliseconds.
pub const MAX_LOGIN_DELAY_MS: u64 = 1_000;
/// The longest time that a login waits for its turn after failures from the same address.
pub const MAX_LOGIN_WAIT_MS: u64 = 5_000;
/// Pairs of a user and an address whose failed logins a node counts. Beyond that it forgets those
/// with the fewest.
pub const MAX_LOGIN_SOURCES: usize = 4_096;
/// Arguments of a command in the audit log.
pub const MAX_AUDIT_ARGUMENTS: usize = 32;
/// The longest argument of a command in the audit log. Longer ones are truncated.
pub const MAX_AUDIT_ARGUMENT_BYTES: usize = 256;
/// Different error codes in `INFO errorstats`. Further ones count as `ERR`.
pub const MAX_ERROR_CODES: usize = 128;
/// The bytes of a string that a listing or `QUARTET REPLICA` shows.
pub const MAX_SHOWN_VALUE_BYTES: usize = 4 * 1024;
/// The elements of a collection that `QUARTET REPLICA` shows.
pub const MAX_SHOWN_ITEMS: usize = 100;

/// Events that a node keeps for `quartet trace`. It counts further ones.
pub const MAX_TRACE_RECORDS: usize = 50_000;
/// The longest text of an event of `quartet trace`. Longer ones are truncated.
pub const MAX_TRACE_TEXT_BYTES: usize = 300;

/// Commands that the slow log of a node keeps, whatever `slowlog-max-len` says.
pub const MAX_SLOW_COMMANDS: usize = 1_024;

/// The longest `DEBUG SLEEP`, in milliseconds. It is below `MAX_BUSY_MS`.
pub const MAX_DEBUG_SLEEP_MS: u64 = 10_000;

/// Bursts of sequential reads that wait for replicas in one worker's frontend. The reads of further
/// ones wait in the core.
pub const MAX_LAGGING_BURSTS: usize = 1_024;
