//! Messages between the workers of a node. They are never serialized, and are opaque to drivers.

use crate::disk::disk_health::DiskHealth;
use crate::disk::shared_log::LogStats;
use crate::io::{Input, Output, record_weight_bytes};
use crate::levels::stable_cut::StableMessage;
use crate::memory::worker_usage::WorkerUsage;
use crate::memory::{EvictionState, WorkerMemory};
use crate::network::outbox::{Routes, weight_bytes};
use crate::network::peers::Peers;
use crate::notifications::subscriber_counts::SubscriberCounts;
use crate::notifications::subscriptions::Requester;
use crate::siblings::direct_read::{DirectRead, DirectReadResult};
use crate::siblings::origin::{OriginMessage, Prefix};
use crate::siblings::ranks::Ranks;
use crate::time::clock::Clock;
use crate::time::cluster_time::ClusterTime;
use bytes::Bytes;
use maps::SmallMap;
use metadata::state::MetadataState;
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, CoordinatorId, CoreId, GroupId, LogIndex, NodeId, Term};
use proto::log::batch::BatchId;
use proto::log::tentative::{Dot, Watermark};
use proto::ops::Read;
use proto::peer::changed_keys::Change;
use proto::peer::frame::{Frame, FrameCores, HEADER_BYTES};
use proto::peer::subscribers::{Publication, Subscription, ToSubscribers};
use proto::peer::{GroupBits, Message};
use proto::values::reply::Reply;
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};
use storage::log::Record;
use storage::state::{Item, ShardState};

/// All messages from one flush of a worker to one sibling.
#[derive(Debug)]
pub struct WorkerBatch {
    /// The sender.
    pub from: CoreId,
    /// The sender's clock, which the receiver merges.
    pub clock: Clock,
    /// What the sender's clients have learnt since its last batch.
    pub precedents: Option<Arc<Precedents>>,
    /// The messages, in order.
    pub worker_messages: Vec<WorkerMessage>,
}

/// What the next request of any of this node's clients follows.
#[derive(Debug, Default)]
pub struct Precedents {
    /// Commit timestamps of these shards.
    pub heard: Vec<(GroupId, Timestamp)>,
    /// Weak writes that the node has acknowledged.
    pub writes: Vec<OwnWrite>,
}

impl WorkerBatch {
    /// Whether the receiver must be woken. Otherwise the batch can wait for its next turn.
    pub fn is_urgent(&self) -> bool {
        self.worker_messages.iter().any(|worker_message| match worker_message {
            WorkerMessage::View(view) => view.is_urgent,
            WorkerMessage::Report(report) => !report.is_routine,
            WorkerMessage::Output(Output::Send { frame, .. }) => !has_only_offers(frame),
            WorkerMessage::Input(input) if let Input::Frame { bytes, .. } = &**input => {
                !has_only_offers(bytes)
            }
            _ => true,
        })
    }

    /// About how much memory it holds that no other limit covers, for `MAX_CORE_QUEUE_BYTES`.
    pub fn weight_bytes(&self) -> usize {
        let content = |worker_message: &WorkerMessage| match worker_message {
            WorkerMessage::Message(_, message) => weight_bytes(message),
            WorkerMessage::Input(input) => {
                if let Input::Frame { bytes, .. } = &**input {
                    bytes.len()
                } else {
                    0
                }
            }
            WorkerMessage::Publish { publication, .. }
            | WorkerMessage::Broadcast(ToSubscribers::Publish(publication), _) => publication.message.len(),
            WorkerMessage::Changed(changes) => changes
                .iter()
                .map(|(_, change)| size_of::<Change>() + change.key.as_ref().map_or(0, |key| key.len()))
                .sum(),
            WorkerMessage::Output(Output::Conflicts { records }) => {
                records.iter().map(record_weight_bytes).sum()
            }
            _ => 0,
        };
        self.worker_messages
            .iter()
            .map(|worker_message| size_of::<WorkerMessage>() + content(worker_message))
            .chain(
                self.precedents
                    .as_ref()
                    .map(|it| size_of::<Self>() + size_of_val(&it.heard[..]) + size_of_val(&it.writes[..])),
            )
            .sum()
    }
}

/// One message from a worker to another.
#[derive(Debug)]
#[allow(clippy::large_enum_variant)] // nearly all are of the large kind
#[allow(missing_docs, reason = "the comment of a variant explains its fields")]
pub enum WorkerMessage {
    /// A protocol message from the sender, or from a peer that sent it to the wrong worker.
    Message(CoordinatorId, Message),
    /// Reads that the receiver may be able to serve immediately.
    Reads(Vec<(DirectRead, Read)>),
    /// The result of each such read, or `None` if it was declined.
    ReadResults(Vec<Option<DirectReadResult>>),
    /// The sender's clients have made this many linearizable reads of these shards, which this node
    /// follows.
    ReadDemand(Vec<(GroupId, u32)>),
    /// The shards for which the sender holds read leases.
    Leases(GroupBits),
    /// The sender's lease does not cover the bundle's legs with these IDs.
    LegsDeclined(Vec<u64>),
    /// Between the sequencer and a worker whose replica it needs.
    KeySource(KeySourceMessage),
    /// An input for the receiver.
    Input(Box<Input>),
    /// This node leads this group in this term.
    Leader(GroupId, Term, NodeId),
    /// The sender's shards have this many bytes of data.
    Memory(WorkerMemory),
    /// What the sender uses of the node's other budgets.
    Usage(WorkerUsage),
    /// The sender has sampled its keys for eviction.
    Ranks(Arc<Ranks>),
    /// The sender's part in eviction has changed.
    Eviction(EvictionState),
    /// A write of this shard has stepped down its ladder.
    SteppedDown(GroupId, Dot),
    /// This node's hints for this shard are resolved up to this one.
    HintsResolved(GroupId, Dot),
    /// About the numbers of the node's tentative writes.
    Origin(OriginMessage),
    /// About the node's cut.
    Stable(StableMessage),
    /// About the order in which the node fetches snapshots.
    SnapshotTurn(TurnMessage),
    /// A backup needs a point-in-time snapshot at this time.
    KeepPointInTime(Timestamp),
    /// The backup no longer needs the snapshot.
    ReleasePointInTime(Timestamp),
    /// What an archiver needs.
    Archive(Box<proto::status::archive::ArchiveOrder>),
    /// Whether any client of the sender tracks changed keys.
    Follows(bool),
    /// The sender will report all changes of these shards after these times.
    FollowedSince(Vec<(GroupId, Timestamp)>),
    /// These keys have changed.
    Changed(Vec<(GroupId, Change)>),
    /// The sender has reported all changes of these shards up to these times.
    ChangedUpTo(SmallMap<GroupId, Timestamp>),

    /// To the first worker: an output for its driver.
    Output(Output),
    /// To the first worker: records for the next WAL batch, and their waiters
    /// (`node/disk/batching.rs`).
    Records { records: Vec<Record>, waiters: usize, is_urgent: bool },
    /// To the first worker: the sender's part of an announcement.
    Report(Report),
    /// To the next worker: a pending watermark that lacks its writes.
    Prefix(Prefix),
    /// To the first worker: a client of the sender subscribes or unsubscribes.
    Subscribe(ConnectionId, Subscription, bool),
    /// To the first worker: the sender has this version of the numbers of subscribers.
    CountsReceived(u64),
    /// To the first worker: a Pub/Sub request for all nodes.
    Broadcast(ToSubscribers, Option<Requester>),

    /// From the first worker: a newer version of the numbers of subscribers.
    SubscriberCounts(SubscriberCounts),
    /// From the first worker: this many more `Records` messages are durable.
    Durable(usize),
    /// From the first worker: a new watermark of any origin.
    Watermark(Watermark),
    /// From the first worker: its view of the node and its peers.
    View(Box<NodeView>),
    /// From the first worker: a newer copy of the cluster metadata, and whether it arrived while
    /// the node was out of touch.
    Metadata(LogIndex, Box<MetadataState>, bool),
    /// From the first worker: the route to a node has changed.
    Route(NodeId, RouteChange),
    /// From the first worker: a message for subscribers of the receiver.
    Publish { publication: Publication, is_local: bool },
    /// From the first worker: the reply to a `Broadcast`.
    BroadcastReply(Requester, Reply),
}

/// How the route to a node has changed.
#[derive(Clone, Copy, Debug)]
pub enum RouteChange {
    /// A route now exists.
    Gained,
    /// The link broke, and the frames on it are lost. Another route may exist.
    Broken,
    /// No route exists any more.
    Lost,
}

/// Copies of the state that only the first worker maintains.
#[derive(Debug)]
pub struct NodeView {
    /// Whether the receiver must act on it now.
    pub is_urgent: bool,
    /// The time on which a majority agrees.
    pub time: ClusterTime,
    /// Which peers respond.
    pub peers: Peers,
    /// The next hop to each peer.
    pub routes: Routes,
    /// Whether the disk has space and keeps up.
    pub disk_health: DiskHealth,
    /// The size and progress of the WAL.
    pub log: LogStats,
}

/// One worker's contribution to the node's announcement.
#[derive(Debug, Default)]
pub struct Report {
    /// Whether it is the periodic one of a resting worker, which wakes no thread.
    pub is_routine: bool,
    /// The copy of the cluster metadata that the core has acted on.
    pub metadata: LogIndex,
    /// The groups that it leads.
    pub leads: Vec<(GroupId, Term)>,
    /// The memory of the shards among them.
    pub shard_bytes: Vec<(GroupId, u64)>,
    /// Their weights, in the same order.
    pub shard_weights: Vec<(GroupId, u64)>,
    /// How many of its groups wait for the node's vote (`node/members/readiness.rs`).
    pub taking_over: usize,
    /// In how many of its groups it has yet to catch up (`node/members/readiness.rs`).
    pub catching_up: usize,
    /// Whether it has caught up since the node started.
    pub has_caught_up: bool,
    /// Whether none of its replicas is being rebuilt and all have leaders.
    pub is_ready: bool,
    /// Whether it has neither a replica nor a tentative write.
    pub is_empty: bool,
    /// The final watermarks of earlier data directories, for its shards.
    pub closed: Vec<Watermark>,
}

/// One key of an acknowledged weak write.
#[derive(Clone, Copy, Debug)]
pub struct OwnWrite {
    /// The key's shard.
    pub group: GroupId,
    /// The write.
    pub dot: Dot,
    /// The key's hash.
    pub hash: u64,
}

/// A message between the worker of a group and the first worker.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs, reason = "the comment of a variant explains its fields")]
pub enum TurnMessage {
    /// Asks for a turn, or changes its priority. `bytes` is the size of the local replica.
    Request { group: GroupId, ticket: u64, bytes: u64, priority: Priority },
    /// The request with this ticket has its turn. It may have been released meanwhile.
    Grant { group: GroupId, ticket: u64 },
    /// Ends a turn, or the wait for it.
    Release { group: GroupId },
}

/// How urgent a snapshot is, from the most urgent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Priority {
    /// The cluster metadata is small, and never waits.
    Metadata,
    /// The shard cannot commit without this replica. It waits only for others of its kind.
    Quorum,
    /// The slots of an interrupted transfer already take memory.
    Resumed,
    /// Any other.
    Usual,
}

/// A message between the sequencer and another worker of its node.
#[derive(Debug)]
#[allow(missing_docs, reason = "the comment of a variant explains its fields")]
pub enum KeySourceMessage {
    /// The sequencer needs a state of this shard that is at least this new.
    Wanted { group: GroupId, since: Timestamp },
    /// The reply; `None` if the worker has no replica.
    Shared { group: GroupId, copy: Option<Box<ShardCopy>> },
}

/// All keys of a shard, from a sibling's replica or from another node.
#[derive(Debug)]
pub struct ShardCopy {
    /// Its keys.
    pub state: ShardState,
    /// The items that have expired under a lock.
    pub saved: BTreeMap<Bytes, Item>,
    /// No key is older than the state of this time.
    pub as_of: Timestamp,
    /// The last batch that the replica had applied.
    pub last_applied: BatchId,
}

/// Whether a frame has nothing but offers, by its number of messages and the tag of the first.
fn has_only_offers(frame: &[u8]) -> bool {
    static SAMPLE: LazyLock<Bytes> = LazyLock::new(|| frame_of(vec![no_offers()]));
    frame.get(HEADER_BYTES..HEADER_BYTES + 2) == SAMPLE.get(HEADER_BYTES..HEADER_BYTES + 2)
}

fn no_offers() -> Message {
    Message::Idle { leads: Default::default(), follows: Default::default() }
}

fn frame_of(messages: Vec<Message>) -> Bytes {
    let source = NodeId(0);
    let destination = NodeId(0);
    let cores = FrameCores::default();
    Frame { version: 0, source, destination, cores, hops_left: 0, first_sent_ms: 0, messages }.encode()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_with_any_other_message_is_urgent() {
        let some: maps::GroupSet = [GroupId(900)].into_iter().collect();
        let offers = Message::Idle { leads: some.to_bits(), follows: some.to_bits() };
        let ping = Message::Ping { sent_ns: 0 };
        let frames = [vec![offers.clone()], vec![offers, ping.clone()], vec![ping], vec![]].map(frame_of);
        assert!(frames[0][HEADER_BYTES + 1] < 0x80, "the tag has one byte");
        assert_eq!(frames.map(|frame| has_only_offers(&frame)), [true, false, false, false]);
    }
}
