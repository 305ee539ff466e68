//! The limits of commands and messages, and those that several crates share. A limit that one
//! crate enforces is in that crate's `limits.rs`.
//!
//! Reaching a limit has a defined result: the sender gets a clear error, never a crash or silence.
//! The unit is bytes unless the name has another one.

/// Hash slots of a cluster. Fixed by the Redis cluster protocol.
pub const SLOT_COUNT: u16 = 16_384;

/// The longest key.
pub const MAX_KEY_BYTES: usize = 64 * 1024;
/// The longest argument, element, member or field, and the longest value of a weak write. A longer
/// string or value of a field is a *large value* (`upload`).
pub const MAX_VALUE_BYTES: usize = 8 * 1024 * 1024;
/// The longest string that one command writes or reads, and the longest value of a hash field.
pub const MAX_LARGE_VALUE_BYTES: usize = 64 * 1024 * 1024;
/// The longest string that edits can build, as in Redis. The number is part of the semantics of
/// entries and cannot be changed.
pub const MAX_STRING_BYTES: usize = 512 * 1024 * 1024;
/// The longest single argument that a frontend accepts, unless it is a large value.
pub const MAX_ARGUMENT_BYTES: usize = MAX_VALUE_BYTES;
/// The longest inline command line.
pub const MAX_INLINE_BYTES: usize = 64 * 1024;
/// Arguments of one command.
pub const MAX_ARGUMENTS: usize = 1024 * 1024;
/// All bytes of one command or transaction, without its large values.
pub const MAX_COMMAND_BYTES: usize = 32 * 1024 * 1024;
/// All bytes of one command or transaction, with its large values. This also limits a reply from a
/// hash, and the value of DUMP.
pub const MAX_LARGE_COMMAND_BYTES: usize = MAX_COMMAND_BYTES + MAX_LARGE_VALUE_BYTES;
/// The largest oversized command, by announced length, that a node still reads and discards. The
/// client gets an error and can continue. A larger command closes the connection.
pub const MAX_DISCARDED_COMMAND_BYTES: usize = 512 * 1024 * 1024;
/// Keys of one multi-key command.
pub const MAX_KEYS_PER_COMMAND: usize = 65_536;
/// Keys that one SCAN call examines, regardless of COUNT.
pub const MAX_SCAN_COUNT: u32 = 16_384;
/// The longest glob pattern of KEYS and SCAN.
pub const MAX_PATTERN_BYTES: usize = 1024;
/// The names in one `COMMAND INFO` or `COMMAND DOCS`. There are fewer, even with their suffixes.
pub const MAX_DESCRIBED_COMMANDS: usize = 4_096;
/// How deep arrays may nest in a reply.
pub const MAX_NESTING: usize = 256;
/// Elements of one reply, all levels together.
pub const MAX_REPLY_ELEMENTS: usize = 16 * 1024 * 1024;

/// A request up to this size never waits for memory. A value of this size is shared between
/// replies.
pub const MAX_SMALL_BYTES: usize = 16 * 1024;
/// A reply up to this size never waits for memory. A worker may have thousands of them in flight.
pub const MAX_SMALL_REPLY_BYTES: usize = 5 * 1024;
/// Each budget for requests and replies is the node's memory limit divided by this, within bounds
/// of its own.
pub const TRAFFIC_BUDGET_DIVISOR: u64 = 32;

/// Bytes of one reply from a collection. Clients read larger collections in parts, with a range, a
/// scan or a count.
pub const MAX_COLLECTION_REPLY_BYTES: usize = 64 * 1024 * 1024;
/// Bytes of a string that one read returns in a shard without large values, and of the text of a
/// JSON reply.
pub const MAX_STRING_REPLY_BYTES: usize = MAX_COMMAND_BYTES;
/// Bytes that one command pops from a collection. Replies to writes are replicated state. The
/// largest element fits.
pub const MAX_POPPED_BYTES: usize = MAX_VALUE_BYTES + 1024 * 1024;
/// The estimated work of one command or transaction in one shard, in nanoseconds of CPU time. It is
/// well below `MAX_BUSY_MS`.
pub const MAX_COMMAND_WORK: u64 = 8_000_000_000;

/// The latest expiry of a hash field, in milliseconds since the Unix epoch, as in Redis.
pub const MAX_FIELD_EXPIRY_MS: u64 = (1 << 46) - 1;
/// The most fields of a hash that keeps their insertion order, as in Redis. The number is part of
/// the semantics of entries and cannot be changed.
pub const MAX_ORDERED_FIELDS: usize = 512;
/// Expired fields that one log entry removes. Later entries remove the rest. The number is part of
/// the semantics of entries and cannot be changed.
pub const MAX_FIELDS_EXPIRED_AT_ONCE: usize = 1_024;

/// The arrays and objects within each other in a JSON document, as in Redis. The number is part of
/// the semantics of entries and cannot be changed.
pub const MAX_JSON_DEPTH: usize = 127;
/// A path into a JSON document.
pub const MAX_JSON_PATH_BYTES: usize = 4 * 1024;
/// The memory of the parsed paths of one command or transaction.
pub const MAX_PARSED_PATH_BYTES: usize = MAX_COMMAND_BYTES;

/// Bytes of memory of a value that is encoded whole, as for DUMP.
pub const MAX_COPIED_BYTES: usize = 32 * 1024 * 1024;
/// The sequencer sends and fetches larger values in chunks of about this size.
pub const VALUE_CHUNK_BYTES: usize = 1024 * 1024;

/// Commands between MULTI and EXEC. All their bytes together may be those of one command.
pub const MAX_TRANSACTION_COMMANDS: usize = 65_536;
/// The weight of the replies of one transaction. A node forwards no larger reply.
pub const MAX_TRANSACTION_REPLY_BYTES: usize = 120 * 1024 * 1024;
/// Bytes of the write commands and published messages of a script, or of all scripts of one MULTI.
pub const MAX_SCRIPT_EFFECT_BYTES: usize = 24 * 1024 * 1024;
/// Bytes of the reply of a script, or of a MULTI that contains one (`Reply::weight_bytes`).
pub const MAX_SCRIPT_REPLY_BYTES: usize = 32 * 1024 * 1024;
/// Bytes of the names of the keys that a script uses, with 16 more for each key.
pub const MAX_SCRIPT_KEY_BYTES: usize = 32 * 1024 * 1024;
/// Bytes by which a script grows the data. Short commands such as COPY and SETRANGE can add much.
pub const MAX_SCRIPT_GROWTH_BYTES: u64 = 128 * 1024 * 1024;
/// Live Lua values of one interpreter, compiled scripts included. Garbage may take as much again,
/// and so may the buffers of library functions.
pub const MAX_SCRIPT_MEMORY_BYTES: usize = 64 * 1024 * 1024;
/// Work units of a script, or of all scripts of one MULTI, unless the node is configured otherwise.
/// One unit is one Lua instruction.
pub const DEFAULT_SCRIPT_BUDGET: u64 = 800_000_000;
/// The smallest script budget that can be configured.
pub const MIN_SCRIPT_BUDGET: u64 = 100_000;
/// The largest script budget that can be configured.
pub const MAX_SCRIPT_BUDGET: u64 = 50 * DEFAULT_SCRIPT_BUDGET;
/// CPU time of a script in milliseconds, for the work that cannot be counted in units. A budget
/// above the default raises it in proportion.
pub const MAX_SCRIPT_CPU_MS: u64 = 4_800;
/// The longest status or big number that a script returns. A longer error is truncated.
pub const MAX_SCRIPT_LINE_BYTES: usize = 16 * 1024;

// The log entry of a script fits a peer frame. An encoded reply is at most twice its weight.
const _: () =
    assert!(MAX_SCRIPT_EFFECT_BYTES + 2 * MAX_SCRIPT_REPLY_BYTES + MAX_SCRIPT_KEY_BYTES < MAX_FRAME_BYTES);
const _: () = assert!(3 * MAX_SCRIPT_LINE_BYTES < MAX_INLINE_BYTES);

/// Bytes of scripts that a node caches by SHA-1.
pub const MAX_KNOWN_SCRIPT_BYTES: usize = 16 * 1024 * 1024;

/// Client connections of one node, unless `--max-clients` is given. HTTP gets an additional tenth,
/// so that it stays available when Redis clients have used up the rest.
pub const DEFAULT_MAX_CLIENTS: usize = 10_000;
/// The arguments of a command that `MONITOR` shows.
pub const MAX_MONITORED_ARGUMENTS: usize = 128;
/// The bytes that `MONITOR` shows of each argument.
pub const MAX_MONITORED_ARGUMENT_BYTES: usize = 1_024;
/// Bytes of arguments that `MONITOR` shows for all calls of one request's scripts. Further calls
/// are only counted.
pub const MAX_MONITORED_SCRIPT_BYTES: usize = 64 * 1024;
/// Commands that a node runs on all other nodes at one time. Further ones wait.
pub const MAX_FAN_OUTS: usize = 16;

/// The payload of one peer frame.
pub const MAX_FRAME_BYTES: usize = 128 * 1024 * 1024;
/// Bytes queued for one peer link. Beyond that the node drops frames. Nodes resend the messages
/// that need a reply.
pub const MAX_LINK_QUEUE_BYTES: usize = 128 * 1024 * 1024;
/// Bytes that may wait for one peer link before the node drops frames of other nodes that it should
/// relay there. So relaying never crowds out a node's own traffic.
pub const MAX_RELAY_QUEUE_BYTES: usize = 16 * 1024 * 1024;

/// The longest client name in a request ID.
pub const MAX_CLIENT_NAME_BYTES: usize = 64;

/// Bytes of one group's proposals that are not yet committed.
pub const MAX_UNCOMMITTED_BYTES_PER_GROUP: usize = 64 * 1024 * 1024;
/// The writes in one Raft entry. Further ones begin another entry.
pub const MAX_COMPOUND_ENTRIES: usize = 1_024;
/// The size of the writes in one Raft entry. A single write may be larger.
pub const MAX_COMPOUND_BYTES: usize = 256 * 1024;
/// A leader does not send a value of this size back to the follower that has forwarded it.
pub const MIN_OMITTED_VALUE_BYTES: usize = 1024;
/// Bytes of one snapshot chunk that is sent to another node or written to disk.
pub const SNAPSHOT_CHUNK_BYTES: usize = 256 * 1024;

/// Nodes of one cluster.
pub const MAX_NODES: usize = 64;
/// Cores of one node. A frame has five bits for each core that it names.
pub const MAX_CORES: u8 = 32;
/// Shards of one cluster.
pub const MAX_SHARDS: u32 = 1_024;
/// Replicas of one shard.
pub const MAX_REPLICAS: usize = 7;
/// The longest host name of an address.
pub const MAX_HOST_BYTES: usize = 255;

/// The longest text of a session token.
pub const MAX_TOKEN_BYTES: usize = 256;
/// Tokens that one request may name together, with `.` between them.
pub const MAX_JOINED_TOKENS: usize = 256;
/// Origins on whose unresolved writes a session can depend. A reply that would add a thirteenth
/// waits until some are resolved.
pub const MAX_SESSION_DOTS: usize = 12;
/// A weak write of a connected node follows all earlier commits if the log resolves it within this
/// time. Stored log entries depend on this value.
pub const PROMPT_WRITE_MS: u64 = 1_000;
/// The longest deadline that a request may name, in milliseconds.
pub const MAX_DEADLINE_MS: u64 = 600_000;
/// How long a worker thread may stay in one turn of its loop, in milliseconds. Until then its node
/// keeps its leaderships, and default deadlines are extended. Afterwards the worker counts as
/// stuck.
pub const MAX_BUSY_MS: u64 = 20_000;
/// How far ahead of the node's own time a timestamp from one node or one session may be, in
/// milliseconds.
pub const MAX_CLOCK_OFFSET_MS: u64 = 500;

/// Addresses that a node keeps during bootstrap: its own list and those learned from peers.
pub const MAX_BOOTSTRAP_ADDRESSES: usize = 128;
/// The encoded cluster metadata.
pub const MAX_METADATA_BYTES: usize = 4 * 1024 * 1024;
/// The longest value of a setting.
pub const MAX_SETTING_VALUE_BYTES: usize = 4 * 1024;
/// Prefixes in `maxmemory-prefixes`.
pub const MAX_EVICTION_PREFIXES: usize = 64;
/// The longest name of a zone.
pub const MAX_ZONE_BYTES: usize = 64;

/// Commands in flight that a node has relayed to one member. Further commands get TRYAGAIN.
pub const MAX_RELAYED_COMMANDS: usize = 8;

/// Users of one cluster.
pub const MAX_USERS: usize = 1_024;
/// The longest user name.
pub const MAX_USER_NAME_BYTES: usize = 64;
/// The rules of one user, as `ACL LIST` shows them.
pub const MAX_USER_BYTES: usize = 16 * 1024;
/// An ACL file.
pub const MAX_ACL_FILE_BYTES: usize = 4 * 1024 * 1024;
/// The longest error code that `INFO errorstats` counts by name. The code is the first word of an
/// error, and an error with a longer one counts as `ERR`.
pub const MAX_ERROR_CODE_BYTES: usize = 32;

/// The key or prefix of a watch.
pub const MAX_WATCH_PREFIX_BYTES: usize = 1_024;
/// The change streams of one XREAD.
pub const MAX_WATCH_STREAMS: usize = 64;
/// The dropped changes that one worker keeps for watchers that are about to read them, besides the
/// largest commit of each shard. Watchers that need older ones get `TOOOLD`.
pub const MAX_WATCH_BACKLOG_BYTES: u64 = 32 * 1024 * 1024;
/// How long a watch waits for a shard's leader before it fails with `BEHIND`, in milliseconds.
pub const MAX_WATCH_SILENCE_MS: u64 = 3_000;

/// One line of a file that `quartet import` reads. The longest that `quartet export` writes fits: a
/// field and a value of control characters, each of which is six bytes of JSON. A file in UTF-16 is
/// read at once, and this is its limit too.
pub const MAX_IMPORT_LINE_BYTES: usize = 512 * 1024 * 1024;
// `export` writes one reply as one line, and JSON needs six bytes for a control character.
const _: () = assert!(6 * (MAX_COLLECTION_REPLY_BYTES + MAX_KEY_BYTES) < MAX_IMPORT_LINE_BYTES);
/// One piece of a collection that Redis wrote as a single string (listpack, ziplist, intset), when
/// it is unpacked. Redis with its default settings writes 64 KiB at most.
pub const MAX_IMPORT_PACKED_BYTES: usize = 64 * 1024 * 1024;
