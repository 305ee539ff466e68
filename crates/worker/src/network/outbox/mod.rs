//! The outbox collects the messages of one flush and builds one frame for each worker of each peer.
//! A message for a peer is encoded when it is queued.
//!
//! A message to this node is never framed. It goes to the loopback queue, which the core handles in
//! the same flush, or to a sibling as a worker message. So the code is the same for a local and a
//! remote leader. Messages for a peer that is unreachable, directly or through relays (`mesh`), are
//! dropped. A sender that needs a reply retries.
//!
//! A sender of bulk data first asks for room in the peer's window (`send_window`).

mod reach;
mod recipients;
mod replies;
mod weights;

use super::full_nodes::FullNodes;
pub(crate) use weights::weight_bytes;

use super::absences::Absences;
use super::parcels::Offered;
use super::reply_room::ReplyRoom;
use super::round_trips::RoundTrips;
use super::send_window::SendWindow;
use crate::health::Standings;
use crate::io::Output;
use crate::siblings::Layout;
use crate::siblings::messages::WorkerMessage;
use crate::time::deadline::Excused;
use maps::SmallMap;
use proto::ids::{CoordinatorId, CoreId, GroupId, NodeId, ReplicaId};
use proto::peer::frame::{Frame, FrameBuilder, FrameCores};
use proto::peer::versions::Versions;
use proto::peer::{ConsensusEntry, ConsensusMessage, Message};
use proto::time::{Mono, Now};
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

/// A frame has messages of at most this size, or a single one.
const FRAME_TARGET_BYTES: usize = 4 * 1024 * 1024;
/// The queue capacity per sibling that is retained between flushes.
const KEPT_MESSAGES: usize = 1_024;

/// The routes to other nodes.
#[derive(Clone, Debug, Default)]
pub struct Routes {
    /// The first hop to each node that can be reached.
    hops: SmallMap<NodeId, NodeId>,
    silent: BTreeSet<NodeId>,
    /// The peers that will soon count as silent, unless a frame arrives.
    overdue: BTreeSet<NodeId>,
    /// The peers whose last announcement said that they are stopping.
    stopping: BTreeSet<NodeId>,
    /// The last worker of each node that has several. If this is stale, that node forwards the
    /// messages internally.
    last_cores: SmallMap<NodeId, CoreId>,
    round_trips: RoundTrips,
    standings: Standings,
}

/// The messages of one flush.
#[derive(Debug, Default)]
pub struct Outbox {
    me: NodeId,
    layout: Layout,
    /// The open frame of each reachable worker that has had one, in the order of their IDs.
    frames: Vec<((NodeId, CoreId), FrameBuilder)>,
    /// Full frames. They precede the open ones.
    full: Vec<((NodeId, CoreId), FrameBuilder)>,
    /// For each worker of this node.
    worker_messages: Vec<Vec<WorkerMessage>>,
    /// For direct peers, and only over their own link.
    direct: SmallMap<NodeId, Vec<Message>>,
    loopback: VecDeque<Message>,
    routes: Routes,
    absences: Absences,
    offered: Offered,
    room: ReplyRoom,
    full_nodes: FullNodes,
    excused: Excused,
    /// When a slow command or a large frame was last known to hold up each node's replies.
    held_up: SmallMap<NodeId, Mono>,
    /// For each peer that was sent a frame.
    windows: SmallMap<NodeId, SendWindow>,
    /// Bytes of bulk data that were sent since the node started.
    bulk_bytes: u64,
    /// The version in which frames are written. Every member reads it.
    version: u8,
    /// The revision of the users that all pending writes of this worker are subject to.
    users_revision: u32,
    /// Messages that were sent to other nodes since the node started.
    sent: u64,
}

impl Outbox {
    /// The outbox of this node, which reaches no other node yet.
    pub fn new(me: NodeId) -> Outbox {
        Outbox { me, version: Versions::OURS.oldest, ..Outbox::default() }
    }

    /// The outbox of one of several workers.
    pub fn of_core(me: NodeId, layout: Layout) -> Outbox {
        Outbox {
            layout,
            worker_messages: (0..layout.count()).map(|_| Vec::new()).collect(),
            ..Outbox::new(me)
        }
    }

    /// The coordinator of this worker.
    pub fn coordinator(&self) -> CoordinatorId {
        CoordinatorId::of(self.me, self.layout.me)
    }

    /// Records a node's last worker, from one of its frames.
    pub fn set_last_core(&mut self, node: NodeId, last: CoreId) {
        match last {
            CoreId::FIRST => self.routes.last_cores.remove(&node),
            _ => self.routes.last_cores.insert(node, last),
        };
    }

    /// The node whose outbox this is.
    pub fn me(&self) -> NodeId {
        self.me
    }

    /// Sets the nodes that can be reached from now on, each with its first hop.
    pub fn set_hops(&mut self, hops: &SmallMap<NodeId, NodeId>) {
        self.routes.hops.clone_from(hops);
        self.drop_unroutable_frames();
    }

    /// The routes, which the first worker passes to the others.
    pub fn routes(&self) -> &Routes {
        &self.routes
    }

    /// Adopts the first worker's routes.
    pub fn set_routes(&mut self, routes: Routes) {
        self.routes = routes;
        self.drop_unroutable_frames();
    }

    /// `encode` takes an open frame as proof of a route.
    fn drop_unroutable_frames(&mut self) {
        let hops = &self.routes.hops;
        self.frames.retain(|((node, _), _)| hops.contains_key(node));
        self.full.retain(|((node, _), _)| hops.contains_key(node));
    }

    /// Follows the cluster's version, within the versions of this build.
    pub fn set_version(&mut self, version: u8) {
        self.version = version.clamp(Versions::OURS.oldest, Versions::OURS.newest);
    }

    /// Sets the revision that forwarded writes carry from now on.
    pub fn set_users_revision(&mut self, revision: u32) {
        self.users_revision = revision;
    }

    /// That revision.
    pub fn users_revision(&self) -> u32 {
        self.users_revision
    }

    /// This worker's count of excused time.
    #[inline]
    pub fn excused(&self) -> Excused {
        self.excused
    }

    /// Counts a span in which some worker of the cluster was busy.
    pub fn add_excused(&mut self, span: Duration) {
        self.excused += span;
    }

    /// Records that a node's replies wait behind a slow command or a large frame.
    pub fn note_held_up(&mut self, node: NodeId, now: Mono) {
        self.held_up.insert(node, now);
    }

    /// Whether that was so within `timeout`. A repeated request would only be executed twice.
    pub fn is_held_up(&self, node: NodeId, timeout: Duration, now: Mono) -> bool {
        self.held_up.get(&node).is_some_and(|at| now - *at < timeout)
    }

    /// The measured round trips.
    pub fn round_trips(&self) -> &RoundTrips {
        &self.routes.round_trips
    }

    /// The measured round trips, for the first worker to record its measurements.
    pub fn round_trips_mut(&mut self) -> &mut RoundTrips {
        &mut self.routes.round_trips
    }

    /// Releases the bytes that were sent before the announcements that peers have echoed. Called
    /// once per tick.
    pub fn follow_echoes(&mut self) {
        let Routes { hops, round_trips, .. } = &self.routes;
        self.windows.retain(|node, _| hops.contains_key(node) || round_trips.of(*node).is_some());
        for node in hops.keys() {
            if let Some(round_trip) = round_trips.of(*node) {
                self.windows.entry(*node).or_default().echoed(round_trip.echoed, round_trip.latest);
            }
        }
    }

    /// Handles a peer's pong.
    pub fn ponged(&mut self, node: NodeId, sent_at: Mono, now: Mono) {
        if let Some(window) = self.windows.get_mut(&node) {
            window.ponged(sent_at, now);
        }
    }

    /// Handles the loss of the frames that were in flight to a node.
    pub fn link_broke(&mut self, node: NodeId, now: Mono) {
        self.windows.entry(node).or_default().reset(now);
    }

    /// Whether everything queued for a node up to this moment has arrived or is lost. Until then,
    /// another copy would only wait behind the first.
    pub fn has_delivered(&self, node: NodeId, sent_at: Mono) -> bool {
        node == self.me || self.windows.get(&node).is_some_and(|window| window.has_delivered(sent_at))
    }

    /// Whether the link to a node has a long queue.
    pub fn is_congested(&self, node: NodeId) -> bool {
        self.windows.get(&node).is_some_and(SendWindow::is_congested)
    }

    /// The size of a peer's send window, and the bytes in flight to it.
    pub fn window_usage(&self, node: NodeId) -> (usize, usize) {
        self.windows.get(&node).map(SendWindow::usage).unwrap_or_default()
    }

    /// How many bytes of bulk data may be queued for a node now. One message may exceed it.
    pub fn bulk_room(&mut self, node: NodeId) -> usize {
        if self.routes.hops.contains_key(&node) {
            self.windows.entry(node).or_default().room()
        } else if node == self.me {
            FRAME_TARGET_BYTES
        } else {
            0
        }
    }

    /// Counts queued messages for a node as bulk data.
    pub fn count_bulk(&mut self, node: NodeId, bytes: usize) {
        if let Some(window) = self.windows.get_mut(&node) {
            window.count_bulk(bytes);
            self.bulk_bytes += bytes as u64;
        }
    }

    /// The bytes of bulk data that were sent since the node started.
    pub fn bulk_bytes(&self) -> u64 {
        self.bulk_bytes
    }

    /// Queues a message of bulk data, for which there was room.
    pub fn send_bulk(&mut self, to: NodeId, message: Message) {
        self.count_bulk(to, weight_bytes(&message));
        self.send(to, message);
    }

    /// Queues a message that is not a reply to a coordinator.
    #[inline]
    pub fn send(&mut self, to: NodeId, message: Message) {
        debug_assert!(self.layout.recipient(&message).is_some(), "{message:?} is for a coordinator");
        let last = if to == self.me { Some(&self.layout.last) } else { self.routes.last_cores.get(&to) };
        let core = last.and_then(|last| Layout { last: *last, ..self.layout }.recipient(&message));
        self.queue(to, core.unwrap_or_default(), message);
    }

    /// Queues a Raft message for another node, with these entries in place of its own.
    pub fn send_consensus<'a>(
        &mut self,
        group: GroupId,
        from: ReplicaId,
        to: ReplicaId,
        message: &ConsensusMessage,
        entries: impl ExactSizeIterator<Item = &'a ConsensusEntry> + Clone,
    ) {
        self.encode((to.node(), self.worker_at(to.node(), group).core()), |frame| {
            frame.push_consensus(group, (from, to), message, entries.clone())
        });
    }

    /// The worker of a peer that has its replica of a group.
    #[inline]
    pub fn worker_at(&self, node: NodeId, group: GroupId) -> CoordinatorId {
        let core = self
            .routes
            .last_cores
            .get(&node)
            .map(|last| Layout { last: *last, ..self.layout }.core_of(group));
        CoordinatorId::of(node, core.unwrap_or_default())
    }

    /// The worker that has a node's replica of a group. The node may be this one.
    #[inline]
    pub fn any_worker_at(&self, node: NodeId, group: GroupId) -> CoordinatorId {
        if node == self.me {
            CoordinatorId::of(node, self.layout.core_of(group))
        } else {
            self.worker_at(node, group)
        }
    }

    #[inline]
    fn queue(&mut self, to: NodeId, core: CoreId, message: Message) {
        if to != self.me {
            self.encode((to, core), |frame| frame.push(&message));
        } else if core == self.layout.me {
            self.loopback.push_back(message);
        } else if core <= self.layout.last {
            // An earlier incarnation may have had more workers. Replies to those are dropped.
            self.post(core, WorkerMessage::Message(self.coordinator(), message));
        }
    }

    /// Adds one message to the frame of a peer's worker, if the peer is reachable.
    #[inline]
    fn encode(&mut self, to: (NodeId, CoreId), push: impl Fn(&mut FrameBuilder)) {
        let at = match self.frames.binary_search_by_key(&to, |(to, _)| *to) {
            Ok(at) => at,
            Err(_) if !self.routes.hops.contains_key(&to.0) => return,
            Err(at) => {
                self.frames.insert(at, (to, FrameBuilder::default()));
                at
            }
        };
        let frame = &mut self.frames[at].1;
        loop {
            let before = frame.len_bytes();
            push(frame);
            if frame.len_bytes() <= FRAME_TARGET_BYTES || before == 0 {
                return;
            }
            self.full.push((to, frame.take_all_but_last(before)));
        }
    }

    /// Queues a worker message for a sibling.
    pub fn post(&mut self, to: CoreId, worker_message: WorkerMessage) {
        self.worker_messages[to.index()].push(worker_message);
    }

    /// Queues a worker message for each sibling.
    pub fn post_to_all(&mut self, worker_message: impl Fn() -> WorkerMessage) {
        for to in self.layout.siblings() {
            self.post(to, worker_message());
        }
    }

    /// Takes the worker messages for a sibling, if there are any.
    pub fn take_worker_messages(&mut self, to: CoreId) -> Option<Vec<WorkerMessage>> {
        let worker_messages = Some(&mut self.worker_messages[to.index()])
            .filter(|worker_messages| !worker_messages.is_empty())?;
        Some(std::mem::replace(worker_messages, Vec::with_capacity(worker_messages.len().min(KEPT_MESSAGES))))
    }

    /// Queues a message for a direct peer, which no other node may relay. The driver drops it if
    /// there is no link.
    pub fn send_direct(&mut self, to: NodeId, message: Message) {
        self.direct.entry(to).or_default().push(message);
    }

    /// Whether a message of this node to itself is queued.
    pub fn has_loopback(&self) -> bool {
        !self.loopback.is_empty()
    }

    /// The next message of this node to itself.
    pub fn next_loopback(&mut self) -> Option<Message> {
        self.loopback.pop_front()
    }

    /// Makes frames of all queued messages.
    pub fn flush(&mut self, now: Now, out: &mut Vec<Output>) {
        for (to, messages) in std::mem::take(&mut self.direct) {
            let first = (to, CoreId::FIRST);
            if self.routes.hops.get(&to) == Some(&to) {
                // They join this flush's frame for the same link.
                for message in &messages {
                    self.encode(first, |frame| frame.push(message));
                }
            } else {
                self.sent += messages.len() as u64;
                out.push(Output::Send {
                    to,
                    frame: Frame { messages, ..self.header(now, to, CoreId::FIRST, to) }.encode(),
                });
            }
        }
        self.add_pings(now.mono);
        let mut full = std::mem::take(&mut self.full);
        let mut frames = std::mem::take(&mut self.frames);
        for (to, frame) in full.iter_mut().chain(&mut frames).filter(|(_, frame)| frame.messages() > 0) {
            let (node, core) = *to;
            let hop = self.routes.hops.get(&node).copied().unwrap_or(node);
            self.sent += frame.messages() as u64;
            out.push(Output::Send { to: hop, frame: frame.finish(&self.header(now, node, core, hop)) });
        }
        self.frames = frames;
    }

    /// Counts the frames of this flush in their windows, and adds the pings that are due.
    fn add_pings(&mut self, now: Mono) {
        let mut pings = Vec::new();
        for (node, window) in &mut self.windows {
            let mut last = CoreId::FIRST;
            for ((to, core), frame) in self.full.iter().chain(&self.frames) {
                if to == node && frame.messages() > 0 {
                    window.count_frame(frame.len_bytes());
                    last = *core;
                }
            }
            if window.end_flush(now) {
                pings.push((*node, last));
            }
        }
        for to in pings {
            self.encode(to, |frame| frame.push(&Message::Ping { sent_ns: now.0 }));
        }
    }

    /// A frame without messages, whose first hop is `hop`.
    fn header(&self, now: Now, to: NodeId, core: CoreId, hop: NodeId) -> Frame {
        // A path through n nodes has at most n - 2 relays.
        let relays = if hop == to { 0 } else { self.routes.hops.len().saturating_sub(1) };
        Frame {
            version: self.version,
            source: self.me,
            destination: to,
            cores: FrameCores { source: self.layout.me, destination: core, last: self.layout.last },
            hops_left: u8::try_from(relays).unwrap_or(u8::MAX),
            first_sent_ms: now.mono.0 / 1_000_000,
            messages: Vec::new(),
        }
    }

    /// The number of messages that were sent to other nodes.
    pub fn sent(&self) -> u64 {
        self.sent
    }
}

#[cfg(debug_assertions)]
impl Outbox {
    /// Panics if an invariant of this type is violated.
    pub fn check_invariants(&self) {
        assert!(self.frames.is_sorted_by(|one, next| one.0 < next.0), "a worker could get two open frames");
        for ((node, _), _) in self.frames.iter().chain(&self.full) {
            assert!(*node != self.me && self.reaches(*node), "a frame has no route");
        }
        for window in self.windows.values() {
            window.check_invariants();
        }
        self.room.check_invariants();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_worker_sends_nothing_to_a_peer_whose_route_is_gone() {
        let mut outbox = Outbox::new(NodeId(1));
        let peer = NodeId(2);
        let frames = |outbox: &mut Outbox| {
            let mut out = Vec::new();
            outbox.send(peer, Message::GcFloorWanted { group: GroupId(1) });
            outbox.flush(Now { mono: Mono(0), wall_ms: 0 }, &mut out);
            out.len()
        };
        outbox.set_hops(&[(peer, peer)].into());
        assert_eq!(frames(&mut outbox), 1);
        outbox.set_routes(Routes::default());
        assert_eq!(frames(&mut outbox), 0);
    }
}
