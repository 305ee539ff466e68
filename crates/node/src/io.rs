//! The contract between the core and its driver.
//!
//! 1. Inputs reach the core through `Core::step(now, input)` alone. A step runs to completion and
//!    never blocks.
//! 2. After a batch of inputs the driver calls `Core::drain(now)` and carries out the outputs in
//!    order. In the drain the core closes the batch: it proposes, makes **one** log batch for all
//!    groups, and makes one frame for each peer.
//! 3. The core holds back everything that must be durable first until `DiskDone` arrives. So every
//!    output may leave as soon as the driver has drained it.
//! 4. An answer to a command comes only from an applied entry, a proven read, a replica's state
//!    that is as new as the session asks, or a durable tentative write. Leases, and the promises of
//!    voters on which they rest, go by `now` of a drain. The driver reads the clock for it after it
//!    has stepped the batch, and after the drain before has ended. The reason is that a process may
//!    sleep at any moment, and its sockets may then hold messages that are younger than an earlier
//!    look at the clock. The core keeps answers that it has read under a lease until the next
//!    drain, unless it has applied nothing since that look (`core/direct_reads.rs`). While
//!    `Core::needs_lease_recheck()` is true, the driver drains again at once.
//! 5. `Core::next_deadline()` is the next moment at which the core needs an `Input::Tick`, whatever
//!    else happens.
//! 6. A failed sync is not an error value: the core puts out `Output::Fatal`, and the driver stops
//!    the process.
//! 7. A node may have several cores (`siblings`). All inputs about one connection go to the same
//!    core. That is the first, unless `Core::may_spread_clients()`. Links, disks and `Input::Stop`
//!    are the first core's alone: the others put out nothing but mail and what is for their
//!    clients.

use bytes::Bytes;
use metadata::state;
use proto::admin::AdminMessage;
use proto::changed_keys::Change;
use proto::command::Request;
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, CoreId, GroupId, NodeId, RequestId};
use proto::outcome::{Achieved, Outcome};
use proto::reply::Reply;
use proto::subscribers::Subscription;
use storage::disk::{DiskJob, JobId, JobResult};

use crate::event::Event;
use crate::siblings::mail::Mail;

/// An input, from the driver to the core.
#[derive(Debug)]
#[allow(clippy::large_enum_variant)] // nearly all are of the large kind
pub enum Input {
    /// Only time has passed.
    Tick,
    /// A client has sent a data command. The request ids of one connection rise. The core may
    /// answer in any order; the front restores the order.
    Request {
        /// The client's connection.
        connection: ConnectionId,
        /// The core returns it with the answer.
        request: RequestId,
        /// The command, with its level, session and deadline.
        body: Request,
    },
    /// The client has closed its connection. The core drops its answers, but its writes may still
    /// take effect.
    ConnectionClosed {
        /// The connection.
        connection: ConnectionId,
    },
    /// The client need not wait for an element any longer.
    Unblock {
        /// Its connection.
        connection: ConnectionId,
        /// Whether it gets an error, and not the answer of a command that found nothing.
        with_error: bool,
    },
    /// The client's blocking commands and `WAIT`s must not wait, usually because it has
    /// disconnected. This covers the requests that the core has so far. All are still answered.
    StopWaiting {
        /// The client's connection.
        connection: ConnectionId,
    },
    /// A whole frame has arrived from an authenticated peer link (`proto::frame`). That peer made
    /// it or relayed it.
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
    /// A core is in a long step or drain, usually because of a slow command. The driver repeats
    /// this at least every 100 ms while it lasts. That core itself gets it before its next drain.
    Busy(Busy),
    /// Another core of this node has put out this mail.
    Mail(Mail),
    /// A disk job ended.
    DiskDone {
        /// The job.
        job: JobId,
        /// The bytes that it read, or why it failed.
        result: JobResult,
    },
    /// The free space on the file system of the data folder, in bytes. The driver reports it now
    /// and then.
    DiskSpace {
        /// The part that this process may still use.
        free_bytes: u64,
    },
    /// Change the directory: an operator's order, or a newcomer that asks to join. The core sends
    /// it to the node that leads the directory's group, once. Whoever wants the change looks at
    /// `Core::directory()` and repeats it until it shows there.
    Change {
        /// The change.
        change: state::Change,
    },
    /// A majority of the directory's replicas is lost for good, with these nodes. The directory
    /// begins anew with this node's copy.
    RecoverMetadata {
        /// The nodes.
        lost: Vec<NodeId>,
    },
    /// Keep the state of all shards here as of this time, for a backup. The state is released
    /// unless this input is repeated within `BACKUP_LEASE_MS`.
    Cut {
        /// The time.
        at: Timestamp,
    },
    /// The backup as of this time has ended.
    EndCut {
        /// The time.
        at: Timestamp,
    },
    /// Clients keep copies of what they read, and want to know which keys change; or none does any
    /// more.
    FollowChanges {
        /// Whether there are any.
        is_on: bool,
    },
    /// A reply waits for the changes of a shard (`Core::knows_changes`). Without a replica, the
    /// node asks for them at once.
    AwaitChanges {
        /// The shard.
        group: GroupId,
        /// The commit timestamp up to which they are needed.
        up_to: Timestamp,
    },
    /// A client subscribes to messages, or does not any more.
    Subscribe {
        /// The client's connection.
        connection: ConnectionId,
        /// To what.
        subscription: Subscription,
        /// Whether it subscribes.
        is_on: bool,
    },
    /// Send an administrative message to a member. The first core gets this. It drops the message
    /// if it has no route there, and a request if the cluster's protocol version is too old for it.
    Admin {
        /// The member.
        to: NodeId,
        /// The message.
        message: AdminMessage,
    },
    /// Stop in good order: the core hands its leaderships over, finishes the requests that are
    /// under way, and then puts out `Output::Stopped`.
    Stop,
}

/// Where a core is busy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Busy {
    /// At this peer. Only the first core gets this from the driver.
    Peer(NodeId),
    /// At this node. Every core gets this.
    Core(CoreId),
}

/// An output, from the core to the driver.
#[derive(Debug)]
pub enum Output {
    /// Answer a client.
    Answer {
        /// The client's connection.
        connection: ConnectionId,
        /// The request.
        request: RequestId,
        /// How it ended.
        outcome: Outcome,
        /// The level that was met, the state, the session token and the like.
        achieved: Achieved,
    },
    /// Hand a message to these clients, which have subscribed to it.
    Push {
        /// Their connections.
        to: Vec<ConnectionId>,
        /// The message.
        message: Reply,
    },
    /// These keys have changed (`Input::FollowChanges`).
    Changed {
        /// In the order of each shard.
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
        /// The next node on its way.
        to: NodeId,
        /// Header and payload.
        frame: Bytes,
    },
    /// Hand mail to another core of this node, behind all earlier mail.
    Mail {
        /// The core.
        to: CoreId,
        /// For `Input::Mail`.
        mail: Mail,
    },
    /// Run a job and hand its result back as `Input::DiskDone`.
    Disk(DiskJob),
    /// A member has sent an administrative message. The driver handles it.
    Admin {
        /// The member.
        from: NodeId,
        /// The message.
        message: AdminMessage,
    },
    /// An observation for logs and metrics.
    Event(Event),
    /// The members or their addresses have changed. `Core::directory()` has the new ones; keep a
    /// link to each.
    MembersChanged,
    /// After `Input::Stop`: the core leads nothing any more and its log is synced. The process may
    /// end.
    Stopped,
    /// The node cannot go on without risking a broken promise. Print the message and end the
    /// process.
    Fatal {
        /// The failure, and what to do.
        message: String,
    },
    /// End the process and start it again at once, on the same data folder.
    StartAgain {
        /// The reason.
        message: String,
    },
    /// The data folder has forgotten what the node had promised with it. It must be emptied, and
    /// the node must start again: then its peers fill it.
    Forgotten {
        /// What has happened.
        message: String,
    },
}
