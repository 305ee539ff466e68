//! The contract between the core and its driver.
//!
//! 1. Inputs reach the core only through `Core::step(now, input)`. A step runs to completion and
//!    never blocks.
//! 2. After a batch of inputs the driver calls `Core::flush(now)` and executes the outputs in
//!    order. During the flush the core proposes, seals **one** WAL batch for all groups, and builds
//!    one frame for each peer.
//! 3. The core withholds everything that depends on durability until `DiskDone` arrives. So the
//!    driver may send every output as soon as `flush` returns it.
//! 4. A reply to a command comes only from an applied entry, a proven read, replica state that is
//!    as new as the session requires, or a durable tentative write. Leases, and the voters'
//!    promises on which they depend, use the `now` of a flush. The driver reads the clock for it
//!    after stepping the batch, and after the previous flush has ended. The reason is that a
//!    process may be paused at any moment, and its sockets may then hold messages that are newer
//!    than an earlier clock reading. The core holds replies that were read under a lease until the
//!    next flush, unless it has applied nothing since that reading (`node/direct_reads/`). While
//!    `Core::needs_lease_recheck()` is true, the driver flushes again immediately.
//! 5. `Core::next_deadline()` is the next moment at which the core needs an `Input::Tick`,
//!    regardless of other inputs.
//! 6. A failed fsync is not recoverable: the core emits `Output::Fatal`, and the driver stops the
//!    process.
//! 7. A node may have several workers, each with its own core (`siblings`). All inputs for one
//!    connection go to the same worker. Only the first worker handles links, disks and
//!    `Input::Stop`: the others emit only worker messages and outputs for their clients.
//! 8. An `Output::Conflicts` precedes every disk job that could remove the source of its records.
//!    The driver makes them durable before it starts a later job of `Lane::Bulk`, which writes
//!    snapshots and removes log segments. Until then, replay after a crash produces them again. A
//!    `Loss::NotRestored` must also precede later jobs of `Lane::Log`, in which the tentative
//!    journal releases the value.

use bytes::Bytes;
use metadata::state;
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, CoreId, GroupId, NodeId, RequestId};
use proto::ops::Write;
use proto::peer::admin::AdminMessage;
use proto::peer::changed_keys::Change;
use proto::peer::subscribers::Subscription;
use proto::request::command::Request;
use proto::request::conflict_record::{ConflictRecord, Loss};
use proto::request::outcome::{Achieved, Outcome};
use proto::values::reply::Reply;
use storage::disk::{DiskJob, JobId, JobResult};

use crate::event::Event;
use crate::siblings::messages::WorkerBatch;

/// An input, from the driver to the core.
#[derive(Debug)]
#[allow(clippy::large_enum_variant)] // nearly all are of the large kind
pub enum Input {
    /// Only time has passed.
    Tick,
    /// A client has sent a data command. Request IDs increase within a connection. The core may
    /// reply in any order; the frontend restores the order.
    Request {
        /// The client's connection.
        connection: ConnectionId,
        /// The core returns it with the reply.
        request: RequestId,
        /// The command, with its level, session and deadline.
        body: Request,
    },
    /// The client has closed its connection. The core drops its replies, but its writes may still
    /// take effect.
    ConnectionClosed {
        /// The connection.
        connection: ConnectionId,
    },
    /// Unblocks a client that waits in a blocking command.
    Unblock {
        /// Its connection.
        connection: ConnectionId,
        /// Whether the client gets an error instead of the command's empty reply.
        with_error: bool,
    },
    /// The client's blocking commands and `WAIT`s must not block, usually because it has
    /// disconnected. This covers the requests received so far. Each still gets a reply.
    StopWaiting {
        /// The client's connection.
        connection: ConnectionId,
    },
    /// A complete frame has arrived on an authenticated peer link (`proto::peer::frame`). That peer
    /// created or relayed it.
    Frame {
        /// The peer at the other end of the link.
        from: NodeId,
        /// Header and payload.
        bytes: Bytes,
    },
    /// The link to this peer is up. From now on the driver sends frames to it.
    LinkUp {
        /// The peer.
        node: NodeId,
    },
    /// The link to this peer broke. From now on the driver drops frames for it.
    LinkDown {
        /// The peer.
        node: NodeId,
    },
    /// A worker is in a long step or flush, usually because of a slow command. The driver repeats
    /// this at least every 100 ms while it lasts. The busy worker itself receives it before its
    /// next flush. The driver also reports a frame that takes long to arrive.
    Busy(Busy),
    /// Messages from another worker of this node.
    WorkerBatch(WorkerBatch),
    /// A disk job ended.
    DiskDone {
        /// The job.
        job: JobId,
        /// The bytes that it read, or why it failed.
        result: JobResult,
    },
    /// The free space on the file system of the data directory, in bytes. The driver reports it
    /// periodically.
    DiskSpace {
        /// The part that this process may still use.
        free_bytes: u64,
    },
    /// The process has just been kept from running, for example by a CPU quota. The driver reports
    /// only pauses that a client could notice.
    CpuWait {
        /// The length of the pause.
        span: std::time::Duration,
    },
    /// Whether the monotonic clock may stand still while other nodes' clocks run, as in a paused
    /// virtual machine. Leases are unsafe then. The driver reports this before the first flush, and
    /// whenever it changes.
    ClockMayStop {
        /// Whether it may.
        may_stop: bool,
    },
    /// How many more bytes of large replies the worker's clients may be given. The core counts its
    /// replies against this, so the driver reports it only while it has taken all outputs. Until
    /// the first report there is no limit.
    ReplyRoom {
        /// The room. One reply may exceed it, unless it is 0.
        bytes: usize,
    },
    /// Changes the cluster metadata, for an operator or a joining node. The core sends the change
    /// once to the leader of the metadata group. The caller must repeat it until it appears in the
    /// local metadata.
    Change {
        /// The change.
        change: state::Change,
    },
    /// The metadata group has permanently lost its quorum with these nodes. Force-recovers it from
    /// this node's copy.
    RecoverMetadata {
        /// The nodes.
        lost: Vec<NodeId>,
    },
    /// Keeps a point-in-time snapshot of all local shards, for a backup. It is released unless this
    /// input is repeated within `BACKUP_LEASE_MS`.
    KeepPointInTime {
        /// The time.
        at: Timestamp,
    },
    /// Keeps or releases what an archiver needs.
    Archive(Box<proto::status::archive::ArchiveOrder>),
    /// The backup as of this time has ended.
    ReleasePointInTime {
        /// The time.
        at: Timestamp,
    },
    /// Starts or stops reporting changed keys, for client-side caching.
    FollowChanges {
        /// Whether any client tracks keys.
        is_on: bool,
    },
    /// A reply waits for the changes of a shard (`Core::knows_changes`). A node without a replica
    /// requests them immediately.
    AwaitChanges {
        /// The shard.
        group: GroupId,
        /// The commit timestamp up to which they are needed.
        up_to: Timestamp,
    },
    /// Delivers a message to the subscribers of this node only. Only the first worker receives
    /// this.
    PublishHere(proto::peer::subscribers::Publication),
    /// A client subscribes or unsubscribes.
    Subscribe {
        /// The client's connection.
        connection: ConnectionId,
        /// The channel or pattern.
        subscription: Subscription,
        /// Whether it subscribes.
        is_on: bool,
    },
    /// Sends an administrative message to a member. Only the first worker receives this. It drops
    /// the message if there is no route.
    Admin {
        /// The member.
        to: NodeId,
        /// The message.
        message: AdminMessage,
    },
    /// Graceful shutdown: the core transfers its leaderships, finishes the requests in flight, and
    /// then emits `Output::Stopped`.
    Stop,
}

/// Which worker or peer is busy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Busy {
    /// A peer. Only the first worker receives this from the driver.
    Peer(NodeId),
    /// The link from a peer: bytes of an incomplete frame keep arriving, and its heartbeats wait
    /// behind them. Only the first worker receives this from the driver, at least every 50 ms.
    Receiving(NodeId),
    /// This node's frames seem to be queued on the link to that node.
    Sending(NodeId),
    /// A worker of this node. Every worker receives this.
    Core(CoreId),
    /// The sequencer, which is transferring a large value. One worker forwards this to the others.
    Sequencer,
}

/// An output, from the core to the driver.
#[derive(Debug)]
pub enum Output {
    /// Reply to a client.
    Answer {
        /// The client's connection.
        connection: ConnectionId,
        /// The request.
        request: RequestId,
        /// The result.
        outcome: Outcome,
        /// The level that was met, the state, the session token and the like.
        achieved: Achieved,
    },
    /// Deliver a Pub/Sub message to these subscribers.
    Push {
        /// Their connections.
        to: Vec<ConnectionId>,
        /// The message.
        message: Reply,
        /// Whether it was published at this node, by a client or by a shard that the node leads.
        is_local: bool,
    },
    /// These keys have changed (`Input::FollowChanges`).
    Changed {
        /// The changes, in log order within each shard.
        changes: Vec<Change>,
    },
    /// Send a frame to a peer. Drop it if there is no link.
    Send {
        /// The peer.
        to: NodeId,
        /// Header and payload.
        frame: Bytes,
    },
    /// Relay another node's frame. Drop it if there is no link, or if this node's own frames
    /// already keep the link busy.
    Relay {
        /// The next hop.
        to: NodeId,
        /// Header and payload.
        frame: Bytes,
    },
    /// Deliver messages to another worker of this node, after all earlier ones.
    WorkerBatch {
        /// The core.
        to: CoreId,
        /// For `Input::WorkerBatch`.
        batch: WorkerBatch,
    },
    /// Run a job and return its result as `Input::DiskDone`.
    Disk(DiskJob),
    /// Append records to the node's conflict file (rule 8 of the contract). Replay after a restart
    /// repeats records.
    Conflicts {
        /// The records, in log order within each shard.
        records: Vec<ConflictRecord>,
    },
    /// A member has sent an administrative message. The driver handles it.
    Admin {
        /// The member.
        from: NodeId,
        /// The message.
        message: AdminMessage,
    },
    /// An event for logs and metrics.
    Event(Event),
    /// The members or their addresses in the cluster metadata have changed. Keep a link to each.
    MembersChanged,
    /// After `Input::Stop`: the core leads no group and its WAL is durable. The process may exit.
    Stopped,
    /// The node cannot continue without risking its guarantees. Print the message and exit.
    Fatal {
        /// The failure, and what to do.
        message: String,
    },
    /// Restart the process immediately, on the same data directory.
    StartAgain {
        /// The reason.
        message: String,
    },
    /// The data directory has lost state that the node had acknowledged. It must be emptied and the
    /// node restarted, which then rebuilds it from its peers.
    Forgotten {
        /// What happened.
        message: String,
    },
}

/// About how much memory a record of `Output::Conflicts` holds.
pub fn record_weight_bytes(record: &ConflictRecord) -> usize {
    let content_bytes = match &record.loss {
        Loss::Superseded(writes, _) | Loss::Expired(writes) | Loss::Duplicate(writes) => {
            writes.iter().map(Write::weight_bytes).sum()
        }
        Loss::LateExpiry(item) | Loss::NotRestored(item) | Loss::ExpiredValue { item, .. } => item.len(),
    };
    size_of::<ConflictRecord>() + record.key.len() + content_bytes
}

// Every request moves these several times. Box a new variant that would make one of them larger.
const _: () = {
    assert!(size_of::<Input>() <= 408);
    assert!(size_of::<Output>() <= 224);
    assert!(size_of::<proto::peer::Message>() <= 256);
    assert!(size_of::<proto::log::entry::LogEntry>() <= 304);
};
