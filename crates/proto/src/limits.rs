//! All limits on external input and on internal queues.
//!
//! Reaching a limit has a defined result: the sender gets a clear error, never a crash or silence.
//! The unit is bytes unless the name has another one.

/// Hash slots of a cluster. Fixed by the Redis cluster protocol.
pub const SLOT_COUNT: u16 = 16_384;

/// The longest key.
pub const MAX_KEY_BYTES: usize = 64 * 1024;
/// The longest string that one command writes, and the longest element, member, field, or value of
/// a field in a collection.
pub const MAX_VALUE_BYTES: usize = 8 * 1024 * 1024;
/// The longest string that edits can build, as in Redis. The number is part of the semantics of
/// entries and cannot be changed.
pub const MAX_STRING_BYTES: usize = 512 * 1024 * 1024;
/// The longest single argument that a frontend accepts: as long as the longest value.
pub const MAX_ARGUMENT_BYTES: usize = MAX_VALUE_BYTES;
/// The longest inline command line.
pub const MAX_INLINE_BYTES: usize = 64 * 1024;
/// Arguments of one command.
pub const MAX_ARGUMENTS: usize = 1024 * 1024;
/// All bytes of one command.
pub const MAX_COMMAND_BYTES: usize = 32 * 1024 * 1024;
/// The largest oversized command, by announced length, that a node still reads and discards. The
/// client gets an error and can continue. A larger command closes the connection.
pub const MAX_DISCARDED_COMMAND_BYTES: usize = 512 * 1024 * 1024;
/// Keys of one multi-key command.
pub const MAX_KEYS_PER_COMMAND: usize = 65_536;
/// Keys that one SCAN call examines, regardless of COUNT.
pub const MAX_SCAN_COUNT: u32 = 16_384;
/// Shards that one SCAN call examines, however few keys they have.
pub const MAX_SCAN_SHARDS: usize = 64;
/// Bytes of names and values that one call of SCAN, SSCAN, HSCAN or ZSCAN examines, regardless of
/// COUNT. A single larger element is still examined. A long pattern lowers the limit.
pub const MAX_SCAN_BYTES: usize = 4 * 1024 * 1024;
/// The longest glob pattern of KEYS and SCAN.
pub const MAX_PATTERN_BYTES: usize = 1024;
/// Cells of the table that LCS fills: about the product of the two lengths. A cell takes four bytes
/// and some nanoseconds.
pub const MAX_LCS_CELLS: usize = 16 * 1024 * 1024;
/// How deep arrays may nest in a reply.
pub const MAX_NESTING: usize = 256;
/// Elements of one reply, all levels together.
pub const MAX_REPLY_ELEMENTS: usize = 16 * 1024 * 1024;

/// Bytes of one reply from a collection. Clients read larger collections in parts, with a range, a
/// scan or a count.
pub const MAX_COLLECTION_REPLY_BYTES: usize = 64 * 1024 * 1024;
/// Bytes of a string that one read returns. Clients read longer strings in ranges.
pub const MAX_STRING_REPLY_BYTES: usize = MAX_COMMAND_BYTES;
/// Bytes that one command pops from a collection, or of a string that a write returns. Replies to
/// writes are replicated state. The largest element fits.
pub const MAX_POPPED_BYTES: usize = MAX_VALUE_BYTES + 1024 * 1024;
/// Elements that one command examines to combine collections (SUNIONSTORE, ZINTER …). Every replica
/// does this work when it applies the entry, and can do nothing else meanwhile.
pub const MAX_COMBINED_ELEMENTS: usize = 1_000_000;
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

/// Scripts for which a node records whether they stay in the shard of their declared keys. Beyond
/// that it clears all records.
pub const MAX_OBSERVED_SCRIPTS: usize = 16_384;
/// Keys of recent cross-shard scripts that a worker remembers. A new key replaces an older one.
pub const MAX_HOT_SCRIPT_KEYS: usize = 1_024;
/// Bytes of memory of a value that is encoded whole, as for DUMP.
pub const MAX_COPIED_BYTES: usize = 32 * 1024 * 1024;
/// Bytes of the writes that store the results of one request's cross-shard commands, without the
/// values that are sent in chunks.
pub const MAX_SPLIT_WRITE_BYTES: usize = 2 * MAX_COPIED_BYTES;
/// Bytes of memory of the large values that one batch fetches from other nodes, of the whole shards
/// that it fetches, and of the values that one request moves to other shards. All cross-shard
/// requests wait during a transfer.
pub const MAX_TRANSFERRED_BYTES: usize = 1024 * 1024 * 1024;
/// The sequencer sends and fetches larger values in chunks of about this size.
pub const VALUE_CHUNK_BYTES: usize = 1024 * 1024;
/// Values that a shard's leader keeps for the sequencer to fetch in chunks. A new one replaces the
/// oldest, whose transfer then starts again.
pub const MAX_PINNED_VALUES: usize = 32;
/// Bytes of the values that the sequencer keeps for later batches. One larger value may stay until
/// another replaces it.
pub const MAX_CACHED_COPY_BYTES: u64 = 64 * 1024 * 1024;
/// The sequencer copies a value of another node up to this size, and ships its calls to larger
/// ones.
pub const MAX_SMALL_VALUE_BYTES: usize = 16 * 1024;
/// The new results for one key in an answer to shipped calls, apart from the first.
pub const MAX_ANSWER_BYTES: usize = 256 * 1024;
/// The large keys for which the sequencer counts the cost of shipping. Beyond that it starts over.
pub const MAX_CHARGED_KEYS: usize = 1_024;
/// The work units that a batch's programs may use on inputs that no vote has confirmed, in addition
/// to eight times those that they used before.
pub const MAX_UNCONFIRMED_UNITS: u64 = 2_000_000;
/// The unknown replies past which a script continues, in addition to one for each known reply.
pub const MAX_PLACEHOLDERS: u64 = 16;
/// The watched keys whose last write the sequencer remembers. An `EXEC` on another key that has
/// changed costs its batch a further round.
pub const MAX_CONTENDED_KEYS: usize = 1_024;
/// Bytes of the replies in one shard's vote. The rest of a frame is for small replies and versions.
pub const MAX_VOTE_REPLY_BYTES: usize = 96 * 1024 * 1024;
/// Requests of one batch.
pub const MAX_BATCH_REQUESTS: usize = 1_024;
/// Bytes of requests, or of the writes of scripts, after which a batch takes no further request.
pub const MAX_BATCH_BYTES: usize = 4 * 1024 * 1024;
/// Work units of scripts after which a batch takes no further request: a few milliseconds.
pub const MAX_BATCH_SCRIPT_UNITS: u64 = 1_000_000;
/// Requests that wait at the sequencer. Coordinators keep further ones and send them again.
pub const MAX_SEQUENCER_QUEUE: usize = 65_536;
/// Bytes of these requests.
pub const MAX_SEQUENCER_QUEUE_BYTES: usize = 128 * 1024 * 1024;

/// Channels and patterns to which one client has subscribed.
pub const MAX_SUBSCRIPTIONS: usize = 65_536;
/// Unsent bytes for one Pub/Sub subscriber. Beyond that the node closes the connection.
pub const MAX_SUBSCRIBER_UNREAD_BYTES: usize = 32 * 1024 * 1024;
/// Commands between MULTI and EXEC. All their bytes together may be those of one command.
pub const MAX_TRANSACTION_COMMANDS: usize = 65_536;
/// Cross-shard transactions that one shard has committed or aborted and whose participants do not
/// all have the outcome yet.
pub const MAX_UNFINISHED_TRANSACTIONS: usize = 16_384;
/// Bytes of the write commands and published messages of a script, or of all scripts of one MULTI.
pub const MAX_SCRIPT_EFFECT_BYTES: usize = 24 * 1024 * 1024;
/// Bytes of the reply of a script, or of a MULTI that contains one (`Reply::weight_bytes`).
pub const MAX_SCRIPT_REPLY_BYTES: usize = 32 * 1024 * 1024;
/// Bytes of the names of the keys that a script uses, with 16 more for each key.
pub const MAX_SCRIPT_KEY_BYTES: usize = 32 * 1024 * 1024;
/// Bytes by which a script grows the data. Short commands such as COPY and SETRANGE can add much.
pub const MAX_SCRIPT_GROWTH_BYTES: u64 = 128 * 1024 * 1024;
/// The same at the memory limit, for scripts that have `allow-oom` or whose first write adds
/// nothing.
pub const MAX_SCRIPT_GROWTH_AT_LIMIT_BYTES: u64 = 64 * 1024;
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
/// Work units of a library during FUNCTION LOAD.
pub const LIBRARY_LOAD_BUDGET: u64 = 50_000_000;
/// CPU time of a script in milliseconds, for the work that cannot be counted in units. A budget
/// above the default raises it in proportion.
pub const MAX_SCRIPT_CPU_MS: u64 = 4_800;
/// Items of one Lua pattern: characters, classes and parentheses.
pub const MAX_SCRIPT_PATTERN_ITEMS: usize = 500_000;
/// How deep the values that `cjson` and `cmsgpack` read may nest, and those that `cjson` writes.
pub const MAX_SCRIPT_VALUE_NESTING: usize = 1_000;
/// The longest status, error or big number that a script returns. Longer ones are truncated.
pub const MAX_SCRIPT_LINE_BYTES: usize = 16 * 1024;
/// The longest message of `redis.log`. Longer ones are truncated.
pub const MAX_SCRIPT_LOG_BYTES: usize = 1024;
/// Messages that one script logs. Further ones are dropped.
pub const MAX_SCRIPT_LOG_LINES: u32 = 1_000;

// The log entry of a script fits a peer frame. An encoded reply is at most twice its weight.
const _: () =
    assert!(MAX_SCRIPT_EFFECT_BYTES + 2 * MAX_SCRIPT_REPLY_BYTES + MAX_SCRIPT_KEY_BYTES < MAX_FRAME_BYTES);
const _: () = assert!(3 * MAX_SCRIPT_LINE_BYTES < MAX_INLINE_BYTES);

/// Bytes of scripts that a node caches by SHA-1.
pub const MAX_KNOWN_SCRIPT_BYTES: usize = 16 * 1024 * 1024;
/// Bytes of an EVAL script that a node sends to the caches of the others.
pub const MAX_SHARED_SCRIPT_BYTES: usize = 256 * 1024;
/// Libraries in one FUNCTION RESTORE. The node runs the top-level code of each.
pub const MAX_RESTORED_LIBRARIES: usize = 256;

/// Client connections of one node, unless `--max-clients` is given. HTTP gets an additional tenth,
/// so that it stays available when Redis clients have used up the rest.
pub const DEFAULT_MAX_CLIENTS: usize = 10_000;
/// The highest `--max-clients`.
pub const MAX_CONNECTIONS: usize = 1_000_000;
/// Requests to `/redis` in progress at one node. Further ones get 503.
pub const MAX_HTTP_EXCHANGES: usize = 4_096;
/// Their unwritten responses. Beyond this, a large one is replaced by an error.
pub const MAX_HTTP_RESPONSE_BYTES: usize = 256 * 1024 * 1024;
/// A response up to this size is always sent.
pub const MAX_UNCOUNTED_RESPONSE_BYTES: usize = 64 * 1024;
/// The arguments of a command that `MONITOR` shows.
pub const MAX_MONITORED_ARGUMENTS: usize = 128;
/// The bytes that it shows of each.
pub const MAX_MONITORED_ARGUMENT_BYTES: usize = 1_024;
/// The arguments that it shows of the calls of one request's scripts. Further calls are counted.
pub const MAX_MONITORED_SCRIPT_BYTES: usize = 64 * 1024;
/// The keys that `HOTKEYS GET` returns for each metric.
pub const MAX_HOT_KEYS: usize = 64;
/// The candidates that a worker keeps for each metric. Beyond this, it drops the lighter half.
pub const MAX_HOT_KEY_BYTES: usize = 256 * 1024;
/// Commands that a node runs on all other nodes at one time. Further ones wait.
pub const MAX_FAN_OUTS: usize = 16;
/// HTTP connections beyond that tenth. Each gets one request, which must be a probe or a scrape.
pub const MAX_OVERFLOW_CONNECTIONS: usize = 64;
/// How long a starting node waits for a group to elect a leader. It then becomes ready without
/// catching up in that group.
pub const MAX_LEADER_WAIT_MS: u64 = 20_000;
/// Listening ports of one node that have their own default level.
pub const MAX_LEVEL_PORTS: usize = 16;
/// Commands in flight on one node, beyond one per connection. Further commands are queued, and
/// rejected after half of their deadline.
pub const MAX_COMMANDS_IN_FLIGHT: usize = 16_384;
/// Commands of one connection in flight at once. Further ones wait in its socket.
pub const MAX_PIPELINE_DEPTH: usize = 1_024;
/// Bytes of parsed requests in flight on one connection. Further requests stay in its socket.
pub const MAX_CONNECTION_REQUEST_BYTES: usize = MAX_COMMAND_BYTES;
/// Request bytes of one connection that the node reads before it can execute them. A single read
/// can exceed the limit.
pub const MAX_CONNECTION_READ_AHEAD_BYTES: usize = 256 * 1024;
/// The read-ahead limit for all connections of a node, beyond one command each. The connections
/// share it evenly.
pub const MAX_READ_AHEAD_BYTES: usize = MAX_NODE_REQUEST_BYTES / 2;
/// Bytes of requests in flight on all connections of a node. Beyond that the node reads large
/// requests from one connection at a time.
pub const MAX_NODE_REQUEST_BYTES: usize = 256 * 1024 * 1024;
/// Reply bytes that the node expects for the commands of one connection in flight at once. Further
/// commands wait.
pub const MAX_CONNECTION_EXPECTED_BYTES: usize = 1024 * 1024;
/// Reply bytes of one connection that are held back for the rest of their pipeline. At this size
/// they are sent immediately.
pub const MAX_CORKED_BYTES: usize = 16 * 1024;
/// Reply bytes that one connection can leave unread before the node stops reading its requests. The
/// node closes it if it keeps sending without reading. Many clients send everything before they
/// read.
pub const MAX_CONNECTION_UNREAD_BYTES: usize = 64 * 1024 * 1024;
/// The limit on unread replies per connection while the node's total exceeds half of
/// `MAX_NODE_REPLY_BYTES`.
pub const MAX_CROWDED_CONNECTION_UNREAD_BYTES: usize = 1024 * 1024;
/// Reply bytes that wait in the buffers of all connections of a node. Beyond that the node closes
/// the connection with the most of them.
pub const MAX_NODE_REPLY_BYTES: usize = 256 * 1024 * 1024;

/// The payload of one peer frame.
pub const MAX_FRAME_BYTES: usize = 128 * 1024 * 1024;
/// A reply that one node sends to another. A larger one is replaced by an error.
pub const MAX_FORWARDED_REPLY_BYTES: usize = MAX_FRAME_BYTES - 8 * 1024 * 1024;
/// Bytes queued for one peer link. Beyond that the node drops frames. Nodes resend the messages
/// that need a reply.
pub const MAX_LINK_QUEUE_BYTES: usize = 128 * 1024 * 1024;
/// Bytes that may wait for one peer link before the node drops frames of other nodes that it should
/// relay there. So relaying never crowds out a node's own traffic.
pub const MAX_RELAY_QUEUE_BYTES: usize = 16 * 1024 * 1024;
/// Spans of time in which a replica knows that its shard's replies had no dots. An older reply that
/// is repeated carries all dots of the shard.
pub const MAX_INDEPENDENT_REPLY_SPANS: usize = 1_024;
/// The smallest send window of one worker towards one peer. Bulk data waits while more bytes than
/// the window are in flight; nothing is rejected.
pub const MIN_SEND_WINDOW_BYTES: usize = 128 * 1024;
/// The largest send window.
pub const MAX_SEND_WINDOW_BYTES: usize = 32 * 1024 * 1024;
/// Pings of one send window without a pong. Later bytes share the next ping.
pub const MAX_UNANSWERED_PINGS: usize = 1_024;
/// Writes in flight in one coordinator's write channel to one shard. Further writes are rejected
/// with TRYAGAIN.
pub const MAX_WRITE_CHANNEL_WINDOW: usize = 16_384;
/// Bytes of these writes.
pub const MAX_WRITE_CHANNEL_BYTES: usize = 128 * 1024 * 1024;
/// SETs that a write channel sends as one write. Further ones begin another.
pub const MAX_MERGED_SETS: usize = 32;
/// The key and value of such a SET. A larger one is sent by itself.
pub const MAX_MERGED_SET_BYTES: usize = 512;
/// Sequential reads that wait at one replica of a shard. The replica rejects further reads, and
/// their coordinator retries there or at another replica.
pub const MAX_WAITING_READS: usize = 16_384;
/// Reply bytes that a shard's dedup table keeps for one coordinator. Beyond that it drops the
/// oldest replies; a write that is sent again then ends as UNKNOWN.
pub const MAX_DEDUP_REPLY_BYTES: usize = 4 * 1024 * 1024;

/// Clients with idempotent writes that one shard's dedup table tracks, until its log has a quota.
pub const MAX_IDEMPOTENT_CLIENTS: usize = 65_536;
/// Request IDs and replies retained for one such client.
pub const MAX_REPLIES_PER_CLIENT: usize = 64;
/// Bytes of replies retained for one such client.
pub const MAX_REPLY_BYTES_PER_CLIENT: usize = 1024 * 1024;
/// Bytes of replies retained for all such clients of one shard, until its log has a quota. Further
/// idempotent writes are rejected.
pub const MAX_IDEMPOTENT_REPLY_BYTES: usize = 16 * 1024 * 1024;
/// How long the replies to idempotent writes are retained, in milliseconds of commit time.
pub const IDEMPOTENT_REPLY_RETENTION_MS: u64 = 10 * 60 * 1000;
/// The longest client name in a request ID.
pub const MAX_CLIENT_NAME_BYTES: usize = 64;

/// A node may use this part of the size of its data for the entries that absent members lack, and
/// as much for the snapshots that it fetches at one time.
pub const DATA_PER_CATCH_UP_BUDGET: u64 = 8;
/// The minimum of each of those budgets.
pub const MIN_CATCH_UP_BUDGET_BYTES: u64 = 16 * 1024 * 1024;
/// By how much the data of a node may exceed its memory limit, or a sixteenth of the limit if that
/// is less.
pub const MAX_MEMORY_MARGIN_BYTES: u64 = 16 * 1024 * 1024;
/// Bytes of one group's proposals that are not yet committed.
pub const MAX_UNCOMMITTED_BYTES_PER_GROUP: usize = 64 * 1024 * 1024;
/// The writes in one Raft entry. Further ones begin another entry.
pub const MAX_RUN_ENTRIES: usize = 1_024;
/// Their size, unless there is only one.
pub const MAX_RUN_BYTES: usize = 256 * 1024;
/// A leader does not send a value of this size back to the follower that has forwarded it.
pub const MIN_OMITTED_VALUE_BYTES: usize = 1024;
/// Bytes of one snapshot chunk that is sent to another node or written to disk.
pub const SNAPSHOT_CHUNK_BYTES: usize = 256 * 1024;
/// Received pieces of snapshots that one worker queues for its disk. Further slots are kept only in
/// memory until their snapshot is complete, and so are larger slots.
pub const MAX_PARTIAL_SNAPSHOT_BACKLOG_BYTES: usize = 8 * 1024 * 1024;

/// Nodes of one cluster.
pub const MAX_NODES: usize = 64;
/// Cores of one node. A frame has five bits for each core that it names.
pub const MAX_CORES: u8 = 32;
/// Bytes of worker messages queued for one core. Above this, the node's other threads stop reading
/// their sockets until that core catches up.
pub const MAX_CORE_QUEUE_BYTES: usize = 8 * 1024 * 1024;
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
/// Shards for which a coordinator keeps what one connection wrote there, for `WAIT`. Beyond that
/// `WAIT` counts no more nodes than the majority that committed the writes.
pub const MAX_WRITTEN_SHARDS: usize = 64;
/// The memory for the histories, request IDs and filters of all shards, if no node has a memory
/// limit. Beyond a shard's quota its oldest records become hashes, and those are shortened.
pub const MAX_BOOKKEEPING_BYTES: u64 = 128 * 1024 * 1024;
/// With a memory limit, they get the smallest limit divided by this.
pub const BOOKKEEPING_SHARE: u64 = 8;
/// The encoded copy of an expired value that a tentative write can bring into the log. A larger
/// value is not restored, and its origin records it as a conflict.
pub const MAX_COPY_BYTES: usize = 32 * 1024 * 1024;
/// The encoded copy that an origin sends unasked. A larger value is restored only if a holder
/// replies to the leader.
pub const MAX_SPARE_COPY_BYTES: usize = 16 * 1024;
/// Writes whose copies a leader requests at once.
pub const MAX_COPIES_WANTED: usize = 1_024;
/// An origin without a replica asks for about this much of keys and their summaries at once.
pub const MAX_SUMMARY_QUERY_BYTES: usize = 32 * 1024;
/// Watermarks of one origin that a node keeps. Beyond that it drops every second one. A dot that
/// only a dropped watermark covered maps to the later time of the next one.
pub const MAX_WATERMARKS_PER_ORIGIN: usize = 64;
/// Shards that a pending watermark can list. An origin with unresolved writes in more shards sends
/// none, because the list would be longer than the writes.
pub const MAX_UNRESOLVED_SHARDS: usize = 64;
/// Changed keys of a shard that a replica records for nodes without a replica. If more keys change
/// between two polls, those nodes flush their clients' caches.
pub const MAX_REMEMBERED_CHANGES: usize = 16_384;
/// Changed keys that a core records for each shard of its siblings. A client that has read an older
/// state gets an invalidation.
pub const MAX_CHANGES_OF_SIBLING: usize = 128;
/// Keys that a core tracks for client-side caches (`CLIENT TRACKING`). Beyond that it invalidates
/// some.
pub const MAX_TRACKED_KEYS: usize = 1_000_000;
/// Invalidations that wait for the reply to a tracking client's write. With more, the client's
/// whole cache is invalidated.
pub const MAX_KEPT_INVALIDATIONS: usize = 65_536;
/// The newest writes of a tracking client that the node recognizes as its own. Older ones may cause
/// a redundant invalidation.
pub const MAX_TRACKED_OWN_WRITES: usize = 1_024;
/// The memory for the unresolved tentative writes and hints of a node without a memory limit, with
/// the values that they renew. Further weak writes get `OOM`. With a limit, they count as data.
pub const MAX_HELD_BYTES: u64 = 1024 * 1024 * 1024;
/// Causal and eventual reads and writes that wait at one replica of a shard for their session's
/// dependencies.
pub const MAX_WAITING_TENTATIVE: usize = 16_384;
/// Replies to forwarded causal writes that one worker delays. Further ones are sent at once.
pub const MAX_DELAYED_REPLIES: usize = 16_384;
/// Keys of its node's unresolved weak writes that one worker records, so that strong requests can
/// follow those writes. A further write counts for every key of its shard.
pub const MAX_ORDERED_KEYS: usize = 32_768;
/// A weak write of a connected node follows all earlier commits if the log resolves it within this
/// time. Stored log entries depend on this value.
pub const PROMPT_WRITE_MS: u64 = 1_000;
/// Unresolved writes of each origin that a replica examines for missing dependencies, to hide them
/// from a causal request. Later ones can still make the request wait.
pub const MAX_EXAMINED_WRITES: usize = 16_384;
/// Keys and fields whose history a shard keeps until its log has a quota. Beyond that
/// the shard drops the oldest, and an assignment that had not seen them is superseded.
pub const MAX_MARKS: usize = 262_144;
/// Bytes of the absent keys that a shard's leader tracks for `WATCH`. Beyond that it drops the
/// older half, and deletions of other keys in their slots can abort their transactions.
pub const MAX_WATCHED_ABSENT_BYTES: usize = 8 * 1024 * 1024;
/// Below that limit, such a key is tracked for at least this long.
pub const WATCHED_ABSENT_RETENTION_MS: u64 = 5 * 60 * 1_000;
/// Superseded writes in the conflict log of one shard. Beyond that it drops the oldest.
pub const MAX_CONFLICTS: usize = 1_024;
/// Bytes of these superseded writes.
pub const MAX_CONFLICT_BYTES: usize = 1024 * 1024;
/// The conflict file of one node. Beyond that it drops its oldest records, first those of expired
/// writes and duplicates.
pub const MAX_CONFLICT_FILE_BYTES: u64 = 1024 * 1024 * 1024;
/// Records that wait to be written to it. Further ones are dropped and counted, first those of
/// expired writes and duplicates.
pub const MAX_QUEUED_CONFLICT_BYTES: usize = 64 * 1024 * 1024;
/// One page of a listing of that file. A larger record is a page of its own.
pub const MAX_CONFLICT_PAGE_BYTES: usize = 1024 * 1024;
/// The default deadline of a request, in milliseconds.
pub const DEFAULT_DEADLINE_MS: u64 = 2_000;
/// The longest deadline that a request may name, in milliseconds.
pub const MAX_DEADLINE_MS: u64 = 600_000;
/// The longest CLIENT PAUSE, in milliseconds.
pub const MAX_CLIENT_PAUSE_MS: u64 = 24 * 60 * 60 * 1_000;
/// How long a worker thread may stay in one turn of its loop, in milliseconds. Until then its node
/// keeps its leaderships, and default deadlines are extended. Afterwards the worker counts as
/// stuck.
pub const MAX_BUSY_MS: u64 = 20_000;
/// Leaders that may die while they hold one script. After that it is not sent to another one.
pub const MAX_LEADERS_LOST_PER_SCRIPT: usize = 2;
/// How far ahead of the node's own time a timestamp from one node or one session may be, in
/// milliseconds.
pub const MAX_CLOCK_OFFSET_MS: u64 = 500;

/// Free bytes on the file system of the data directory below which a node rejects writes that grow
/// the data. This is room for four WAL segments.
pub const DISK_RESERVE_BYTES: u64 = 256 * 1024 * 1024;

/// One bootstrap or join message. A joining node receives the whole cluster metadata.
pub const MAX_BOOTSTRAP_MESSAGE_BYTES: usize = 256 * 1024 + MAX_METADATA_BYTES;
/// Addresses that a node keeps during bootstrap: its own list and those learned from peers.
pub const MAX_BOOTSTRAP_ADDRESSES: usize = 128;
/// The encoded cluster metadata.
pub const MAX_METADATA_BYTES: usize = 4 * 1024 * 1024;
/// Settings in the cluster metadata.
pub const MAX_SETTINGS: usize = 256;
/// The longest name of a setting.
pub const MAX_SETTING_NAME_BYTES: usize = 64;
/// The longest value of a setting.
pub const MAX_SETTING_VALUE_BYTES: usize = 4 * 1024;
/// Prefixes in `maxmemory-prefixes`.
pub const MAX_EVICTION_PREFIXES: usize = 64;
/// Keys that a worker chooses for eviction at a time.
pub const MAX_VICTIMS: usize = 1_024;
/// The size of their names, beyond which it chooses no further one.
pub const MAX_VICTIM_NAME_BYTES: usize = 1024 * 1024;
/// Evictions in a leader's queue. It drops further ones, which are then sent again.
pub const MAX_QUEUED_EVICTIONS: usize = 16;
/// Key accesses that a worker reports to other replicas in one tick. It drops further ones.
pub const MAX_REPORTED_ACCESSES: usize = 32_768;
/// Groups whose replicas change at the same time. Further ones wait.
pub const MAX_MOVES: usize = 4;
/// The shortest time after which an unreachable node can be considered lost.
pub const MIN_REPLACE_AFTER_MS: u64 = 1_000;
/// The longest such time: 365 days.
pub const MAX_REPLACE_AFTER_MS: u64 = 365 * 24 * 60 * 60 * 1_000;
/// The longest name of a cluster.
pub const MAX_CLUSTER_NAME_BYTES: usize = 64;
/// The longest name of a zone.
pub const MAX_ZONE_BYTES: usize = 64;
/// The longest name of a region.
pub const MAX_REGION_BYTES: usize = 63;

/// A command that a node relays to another (`QUARTET RELAY`), with one byte for each space.
pub const MAX_RELAYED_COMMAND_BYTES: usize = MAX_KEY_BYTES + 4 * 1024;
/// Commands in flight that a node has relayed to one member. Further commands get TRYAGAIN.
pub const MAX_RELAYED_COMMANDS: usize = 8;
/// How long a node waits for the reply to a relayed command, in milliseconds.
pub const MAX_RELAY_WAIT_MS: u64 = 10_000;
/// Messages about relayed commands that a node takes from its peers in one turn of its loop. It
/// drops further ones, and their senders report a timeout.
pub const MAX_ADMIN_MESSAGES: usize = 2 * MAX_NODES * (MAX_RELAYED_COMMANDS + MAX_FAN_OUTS + 1);
/// Clients that wait for the next health check of a node (`QUARTET DOCTOR`). Further ones get
/// TRYAGAIN.
pub const MAX_DOCTOR_REQUESTS: usize = 64;
/// Backups for which a node keeps a state at the same time. Further ones are rejected.
pub const MAX_BACKUPS: usize = 8;
/// How long a node keeps the state for a backup that does not renew it, in milliseconds.
pub const BACKUP_LEASE_MS: u64 = 60_000;

/// Users of one cluster.
pub const MAX_USERS: usize = 1_024;
/// The longest user name.
pub const MAX_USER_NAME_BYTES: usize = 64;
/// The rules of one user, as `ACL LIST` shows them.
pub const MAX_USER_BYTES: usize = 16 * 1024;
/// The names and rules of all users.
pub const MAX_USERS_BYTES: usize = 1024 * 1024;
/// An ACL file.
pub const MAX_ACL_FILE_BYTES: usize = 4 * 1024 * 1024;
/// Changes of users whose outcome the cluster remembers. A command whose node misses more of them
/// ends as UNKNOWN.
pub const MAX_RECENT_USER_CHANGES: usize = 256;
/// Commands that change users and wait on one worker. Further ones get TRYAGAIN.
pub const MAX_PENDING_USER_CHANGES: usize = 64;
/// Entries of a node's `ACL LOG`, whatever `acllog-max-len` says.
pub const MAX_ACL_LOG_ENTRIES: usize = 1_024;
/// Failed logins of one user from one address that are not delayed.
pub const MAX_UNDELAYED_LOGIN_FAILURES: u32 = 5;
/// The longest interval between two login attempts after more failures, in milliseconds.
pub const MAX_LOGIN_DELAY_MS: u64 = 1_000;
/// The longest time that a login waits for its turn after failures from the same address.
pub const MAX_LOGIN_WAIT_MS: u64 = 5_000;
/// Pairs of a user and an address whose failed logins a node counts. Beyond that it forgets those
/// with the fewest.
pub const MAX_LOGIN_SOURCES: usize = 4_096;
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
/// Arguments of a command in the audit log.
pub const MAX_AUDIT_ARGUMENTS: usize = 32;
/// The longest such argument. Longer ones are truncated.
pub const MAX_AUDIT_ARGUMENT_BYTES: usize = 256;
/// The master names of `--sentinel-name`.
pub const MAX_SENTINEL_NAMES: usize = 16;
/// Different error codes in `INFO errorstats`. Further ones count as `ERR`.
pub const MAX_ERROR_CODES: usize = 128;
/// The length of one such code.
pub const MAX_ERROR_CODE_BYTES: usize = 32;
/// The `limit` of one page of keys over HTTP.
pub const MAX_LISTED_KEYS: usize = 1_000;
/// The bytes of a string that a listing or `QUARTET REPLICA` shows.
pub const MAX_SHOWN_VALUE_BYTES: usize = 4 * 1024;
/// The elements of a collection that `QUARTET REPLICA` shows.
pub const MAX_SHOWN_ITEMS: usize = 100;
/// How long a client may take for its TLS handshake, in milliseconds.
pub const MAX_TLS_HANDSHAKE_MS: u64 = 10_000;

/// The key or prefix of a watch.
pub const MAX_WATCH_PREFIX_BYTES: usize = 1_024;
/// The change streams of one XREAD.
pub const MAX_WATCH_STREAMS: usize = 64;
/// The longest string whose value a change includes. This is part of the log's semantics.
pub const MAX_WATCH_VALUE_BYTES: usize = 64 * 1024;
/// The watched keys and prefixes that a shard always records separately. It records more while they
/// fit into half of its history, and for further ones their whole database. This is part of the
/// log's semantics.
pub const MIN_WATCH_SCOPES: usize = 256;
/// The history of changes in one shard, unless the setting `watch-history` changes it.
pub const DEFAULT_WATCH_HISTORY_BYTES: u64 = 4 * 1024 * 1024;
/// The smallest value of that setting.
pub const MIN_WATCH_HISTORY_BYTES: u64 = 64 * 1024;
/// Its largest value.
pub const MAX_WATCH_HISTORY_BYTES: u64 = 256 * 1024 * 1024;
/// The dropped changes that one worker keeps for watchers that are about to read them, besides the
/// largest commit of each shard. Watchers that need older ones get `TOOOLD`.
pub const MAX_WATCH_BACKLOG_BYTES: u64 = 32 * 1024 * 1024;
/// It keeps them for at least this long, in milliseconds.
pub const WATCH_BACKLOG_MS: u64 = 10_000;
/// The changes after which a leader ends its reply to a worker, even within a commit.
pub const MAX_WATCH_PAGE_BYTES: usize = 1024 * 1024;
/// The changes of one stream after which XREAD replies, at the end of a commit time.
pub const MAX_WATCH_READ_BYTES: usize = 256 * 1024;
/// The pairs of a watched key or prefix and a shard that one worker follows. Further watches get
/// `TRYAGAIN`.
pub const MAX_WATCH_PULLS: usize = 1_048_576;
/// The pairs that one worker starts at once, for prefixes in several shards. Further watches wait.
pub const MAX_STARTING_WATCH_PULLS: usize = 4_096;
/// A watch that has waited this long for its start gets `TRYAGAIN`, in milliseconds.
pub const MAX_WATCH_START_MS: u64 = 30_000;
/// The changes that one worker buffers for its watchers. Beyond that it drops the buffers that no
/// request is reading, and new watches get `TRYAGAIN`.
pub const MAX_WATCH_BUFFER_BYTES: usize = 128 * 1024 * 1024;
/// The pulls that the leader of one shard holds. It ignores further ones, whose watches get
/// `BEHIND`.
pub const MAX_HELD_PULLS: usize = 65_536;
/// How long a watch waits for a shard's leader before it fails with `BEHIND`, in milliseconds.
pub const MAX_WATCH_SILENCE_MS: u64 = 3_000;

/// Events that a node keeps for `quartet trace`. It counts further ones.
pub const MAX_TRACE_RECORDS: usize = 50_000;
/// The longest text of such an event.
pub const MAX_TRACE_TEXT_BYTES: usize = 300;

/// Commands that the slow log of a node keeps, whatever `slowlog-max-len` says.
pub const MAX_SLOW_COMMANDS: usize = 1_024;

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
/// The longest such pause, in milliseconds.
pub const MAX_FAULT_PAUSE_MS: u64 = 60_000;
/// The earlier versions of keys that a node keeps for stable reads, and at most a tenth of its
/// memory limit. Beyond that, it serves causal requests from its newest state for a minute.
pub const MAX_IMAGE_BYTES: u64 = 256 * 1024 * 1024;
/// The longest `DEBUG SLEEP`, in milliseconds. It is below `MAX_BUSY_MS`.
pub const MAX_DEBUG_SLEEP_MS: u64 = 10_000;

/// One line of a file that `quartet import` reads. The longest that `quartet export` writes fits: a
/// field and a value of control characters, each of which is six bytes of JSON. A file in UTF-16 is
/// read at once, and this is its limit too.
pub const MAX_IMPORT_LINE_BYTES: usize = 512 * 1024 * 1024;
// `export` writes one reply as one line, and JSON needs six bytes for a control character.
const _: () = assert!(6 * (MAX_COLLECTION_REPLY_BYTES + MAX_KEY_BYTES) < MAX_IMPORT_LINE_BYTES);
/// One piece of a collection that Redis wrote as a single string (listpack, ziplist, intset), when
/// it is unpacked. Redis with its default settings writes 64 KiB at most.
pub const MAX_IMPORT_PACKED_BYTES: usize = 64 * 1024 * 1024;
/// Bytes that `quartet import` has read and not yet written. At this limit it pauses reading. A
/// single part of a key can exceed it.
pub const MAX_IMPORT_WAITING_BYTES: usize = 64 * 1024 * 1024;
/// Skipped items that `quartet import` lists at the end. It only counts the rest.
pub const MAX_IMPORT_REMARKS: usize = 1_000;
/// Entries of one stream that `quartet import` holds in memory until it has read the stream's
/// consumer groups. Further entries go to a temporary file.
pub const MAX_IMPORT_HELD_BYTES: usize = 64 * 1024 * 1024;
/// The commands in one transaction of a migration, unless one of the source's has more.
pub const MAX_MIGRATION_BATCH_COMMANDS: usize = 2_000;
/// Their bytes.
pub const MAX_MIGRATION_BATCH_BYTES: usize = 2 * 1024 * 1024;
/// The keys that `migrate verify` leaves to `finish`. With more, it fails.
pub const MAX_MIGRATION_UNCHECKED_KEYS: usize = 100_000;
/// The differing keys after which it stops.
pub const MAX_MIGRATION_DIFFERENCES: usize = 100;
/// Full copies in a row that may be lost before the follower has caught up.
pub const MAX_MIGRATION_COPIES: u32 = 3;
/// The RDB files that a node writes or sends at one time. A further `SYNC` gets `TRYAGAIN`.
pub const MAX_RDB_TRANSFERS: usize = 2;
/// Databases that `quartet import` tries with SELECT on a running server, or replays from an AOF.
pub const MAX_IMPORT_DATABASES: u64 = 4_096;
/// A stream that RESTORE has unpacked from its payload. It is one log entry, so it fits a frame.
pub const MAX_RESTORED_STREAM_BYTES: usize = 96 * 1024 * 1024;
