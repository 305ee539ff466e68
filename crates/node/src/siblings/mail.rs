//! What the cores of a node send each other. It is never encoded, and drivers do not look into it.

use crate::by_group::GroupSet;
use crate::clock::Clock;
use crate::cluster_time::ClusterTime;
use crate::coordinator::transactions::optimistic::ProgramLetter;
use crate::io::{Input, Output};
use crate::resources::disk_health::DiskHealth;
use crate::resources::outbox::{Routes, weight_bytes};
use crate::resources::peers::Peers;
use crate::shared_log::LogFigures;
use crate::siblings::direct_read::{DirectRead, Found};
use crate::subscriptions::Asker;
use crate::tentative::OriginShare;
use metadata::state::MetadataState;
use proto::changed_keys::Change;
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, CoordinatorId, CoreId, GroupId, LogIndex, NodeId, Term};
use proto::ops::Read;
use proto::peer::Message;
use proto::reply::Reply;
use proto::subscribers::{Publication, Subscription, ToSubscribers};
use proto::tentative::Watermark;
use std::collections::BTreeMap;
use storage::log::Record;

/// All that one drain of a core has for one sibling.
#[derive(Debug)]
pub struct Mail {
    pub(crate) from: CoreId,
    /// The sender's clock. The receiver's does not stay behind it.
    pub(crate) clock: Clock,
    pub(crate) letters: Vec<Letter>,
}

impl Mail {
    /// About how much memory it holds that no other limit covers, for `MAX_CORE_QUEUE_BYTES`.
    pub fn weight_bytes(&self) -> usize {
        let content = |letter: &Letter| match letter {
            Letter::Message(_, message) => weight_bytes(message),
            Letter::Input(input) => {
                if let Input::Frame { bytes, .. } = &**input {
                    bytes.len()
                } else {
                    0
                }
            }
            Letter::Publish(publication) | Letter::Order(ToSubscribers::Publish(publication), _) => {
                publication.message.len()
            }
            Letter::Changed(changes) => changes
                .iter()
                .map(|(_, change)| size_of::<Change>() + change.key.as_ref().map_or(0, |key| key.len()))
                .sum(),
            _ => 0,
        };
        self.letters.iter().map(|letter| size_of::<Letter>() + content(letter)).sum()
    }
}

/// One thing that a core tells another.
#[derive(Debug)]
#[allow(clippy::large_enum_variant)] // nearly all are of the large kind
pub(crate) enum Letter {
    /// A message of the sender, or of a peer that has sent it to the wrong core.
    Message(CoordinatorId, Message),
    /// Reads that the receiver may be able to answer at once.
    Reads(Vec<(DirectRead, Read)>),
    /// For each of them the answer, if it could.
    Found(Vec<Option<Found>>),
    /// About a script over several shards.
    Program(ProgramLetter),
    /// An input that is the receiver's.
    Input(Box<Input>),
    /// This node leads this group in this term.
    Leader(GroupId, Term, NodeId),
    /// The sender's shards have so many bytes of data.
    Memory(u64),
    /// A backup wants this cut.
    Cut(Timestamp),
    /// It does not need the cut any more.
    EndCut(Timestamp),
    /// Whether clients of the sender want to know which keys change.
    Follows(bool),
    /// The sender will tell all changes of these shards after these times.
    FollowedSince(Vec<(GroupId, Timestamp)>),
    /// These keys have changed.
    Changed(Vec<(GroupId, Change)>),
    /// The sender has reported all changes of these shards up to these times.
    ChangedUpTo(BTreeMap<GroupId, Timestamp>),

    /// To the first core: an output for its driver.
    Output(Output),
    /// To the first core: records for the next log batch, and their waiters (`core/disk/batching.rs`).
    Records { records: Vec<Record>, awaited: GroupSet, answers: usize },
    /// To the first core: the sender's part of an announcement.
    Report(Report),
    /// To the first core: how far the sender's own tentative writes are.
    Share(OriginShare),
    /// To the first core: a client of the sender subscribes, or does not any more.
    Subscribe(ConnectionId, Subscription, bool),
    /// To the first core: an order for the clients of all nodes.
    Order(ToSubscribers, Option<Asker>),

    /// From the first core: the records of so many more letters are durable.
    Durable(usize),
    /// From the first core: a tentative write with this number is synced at some core.
    Numbered(u64),
    /// From the first core: all up to this number are.
    Release(u64),
    /// From the first core: a new watermark of any origin.
    Watermark(Watermark),
    /// From the first core: what it knows of the node and its peers.
    View(Box<NodeView>),
    /// From the first core: a newer copy of the directory.
    Metadata(LogIndex, Box<MetadataState>),
    /// From the first core: the way to a node has changed.
    Way(NodeId, WayChange),
    /// From the first core: a message for subscribers of the receiver.
    Publish(Publication),
    /// From the first core: the answer to an order.
    Told(Asker, Reply),
}

/// What has become of the way to a node.
#[derive(Clone, Copy, Debug)]
pub(crate) enum WayChange {
    /// There is one now.
    Gained,
    /// Its link broke, with the frames on it. There may be another way.
    Broken,
    /// There is none any more.
    Lost,
}

/// Copies of what only the first core keeps up to date.
#[derive(Debug)]
pub(crate) struct NodeView {
    pub(crate) time: ClusterTime,
    pub(crate) peers: Peers,
    pub(crate) routes: Routes,
    pub(crate) disk_health: DiskHealth,
    pub(crate) log: LogFigures,
}

/// What the first core needs of each core to speak for the node.
#[derive(Debug, Default)]
pub(crate) struct Report {
    /// The copy of the directory that the core has acted on.
    pub(crate) metadata: LogIndex,
    /// The groups that it leads.
    pub(crate) leads: Vec<(GroupId, Term)>,
    /// The sizes of the shards among them.
    pub(crate) shard_bytes: Vec<(GroupId, u64)>,
    /// How many of its groups wait for the node's vote (`core/members/takeover.rs`).
    pub(crate) taking_over: usize,
    /// Whether its replicas are whole and have leaders.
    pub(crate) is_ready: bool,
    /// Whether it has neither a replica nor a tentative write.
    pub(crate) is_empty: bool,
    /// The last watermarks of earlier folders, as far as its shards go.
    pub(crate) closed: Vec<Watermark>,
}
