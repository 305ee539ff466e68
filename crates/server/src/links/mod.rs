//! Peer links: one connection in each direction for each pair of members, and transient connections
//! for bootstrap and fault injection.
//!
//! Each node connects to every other member and sends its frames on that connection; it receives
//! frames on the connections that it accepted. So each link has one owner that repairs it, and a
//! one-way partition is visible as such. Both sides prove that they have the cluster secret
//! (`handshake`, `proof`), and then the link is encrypted (`opening`).
//!
//! * `accepted`, `dialled`: a single connection. `inbound`, `outbound`: all connections of one
//!   direction.
//! * `admission`: which peers may link. `members`: each member's address. `resolver`: host names.
//!   `probe`: identifies the node at an address.
//! * `reminders`: limits log lines. `busy`: the watchdog's notices.
//! * `faults`, `delay_queue`: injected cuts and delays.
//!
//! Invariants:
//!
//! * No call blocks.
//! * Unauthenticated connections are limited in number ([`MAX_UNAUTHENTICATED`]), to a few
//!   kilobytes, and to three seconds.
//! * A peer's queue is bounded by `MAX_LINK_QUEUE_BYTES`.
//! * Frames are passed on only from authenticated connections, under the authenticated node id.
//!
//! The core decodes the frames and rejects corrupt ones.

mod accepted;
mod admission;
mod busy;
mod delay_queue;
mod dialled;
mod faults;
pub(crate) mod handshake;
mod inbound;
mod members;
mod opening;
mod outbound;
mod probe;
mod proof;
mod reminders;
mod resolver;

pub(crate) use busy::BusyNotices;
pub(crate) use opening::LinkSecurity;

use crate::faults::{FaultReply, Faults};
use accepted::Accepted;
use admission::Admission;
use bytes::Bytes;
use dialled::{Dialled, LinkError, State, Step};
use handshake::{HandshakeError, Hello, Purpose, RejectionKind};
use members::MemberTable;
use metadata::bootstrap::BootstrapMessage;
use metadata::{Address, Member, MetadataState};
use mio::net::{TcpListener, TcpStream};
use mio::{Interest, Registry, Token, Waker};
use observe::metrics::Metrics;
use proof::Role;
use proto::ids::{ClusterId, Incarnation, NodeId};
use proto::limits::{MAX_NODES, MAX_RELAY_QUEUE_BYTES};
use proto::peer::versions::{Versions, unfinished_upgrade};
use proto::time::Mono;
use resolver::Resolver;
use resp::support::Throttle;
use resp::{ClientPorts, Readiness};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// The limit on unauthenticated connections. A new one beyond it replaces the oldest.
pub(crate) const MAX_UNAUTHENTICATED: usize = 64;
const MAX_ACCEPTED: usize = MAX_UNAUTHENTICATED + 4 * MAX_NODES;
/// The limit on transient connections, which carry bootstrap messages or fault requests.
const MAX_TRANSIENT: usize = 128;
const TRANSIENT_IDLE_TIMEOUT: Duration = Duration::from_secs(10);
const ACCEPTS_PER_TURN: usize = 64;
/// Unauthenticated connections that are read in one turn. Each may cost a TLS signature.
const HANDSHAKES_PER_TURN: usize = 4;
/// The operating system closes a connection after this long without an acknowledgement.
#[cfg(target_os = "linux")]
const USER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a node keeps running while peers reject it as a duplicate. After a power failure, peers
/// consider the old process alive until its connection times out.
const DUPLICATE_TIMEOUT: Duration = Duration::from_secs(8);

/// Events that the links hand to the loop.
#[derive(Debug)]
pub(crate) enum LinkEvent {
    /// Frames for this peer will be sent from now on.
    Up(NodeId),
    /// Frames for this peer are dropped from now on.
    Down(NodeId),
    /// A worker of this peer is busy.
    Busy(NodeId),
    /// Bytes of a frame of this peer keep arriving, but it is not complete.
    Receiving(NodeId),
    /// A frame of a peer.
    Frame {
        /// The node that proved itself on that connection.
        from: NodeId,
        /// Header and payload, not decoded.
        bytes: Bytes,
    },
    /// A bootstrap message, from any node that has the secret.
    Bootstrap {
        message: Box<BootstrapMessage>,
        /// The newest peer protocol version that its sender offers.
        speaks: u8,
    },
    /// A node replied to a fault request.
    FaultReplied {
        /// The node.
        from: NodeId,
        /// The request's number.
        number: u64,
        /// Its reply.
        answer: FaultReply,
    },
    /// A message of the playground has arrived.
    Playground {
        /// Its sender.
        from: NodeId,
        /// A command or its reply.
        message: proto::peer::admin::AdminMessage,
    },
    /// A fault request cannot reach this node, because its address refuses connections.
    ConnectionRefused(NodeId),
    /// A cluster's member expects a peer at this address, but this node is not in a cluster yet.
    Expected {
        /// That cluster.
        cluster: ClusterId,
        /// The member that should be here.
        node: NodeId,
    },
    /// The node must stop: an authenticated peer reported that it runs on a copy of its data
    /// directory, or it has met the previous release after `expect_full_stop`.
    Outdated(String),
    /// An authenticated peer reported that this node is no longer a member.
    Removed(String),
}

/// This node's identity on its links.
#[derive(Clone, Debug, Default)]
pub(crate) struct LocalIdentity {
    /// `None` before the node has bootstrapped or joined a cluster.
    pub cluster: Option<ClusterId>,
    /// 0 before the node has an id.
    pub node: NodeId,
    /// 0 before the first start.
    pub incarnation: Incarnation,
    /// Random for each process.
    pub start: u64,
    /// Where peers reach this node.
    pub peer: Option<Address>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Target {
    Member(NodeId),
    Transient(Address),
    Faults(NodeId),
}

#[derive(Debug)]
struct Outgoing {
    target: Target,
    link: Dialled,
    /// The peer's hello from the last successful handshake.
    peer: Option<Hello>,
    /// For a transient connection that is not up yet: the latest bootstrap message, or all fault
    /// requests.
    waiting: Vec<Bytes>,
    /// Whether the last attempt reached the peer and failed in the handshake.
    is_rejected: bool,
    last_used: Mono,
}

/// All links of a node.
#[derive(Debug)]
pub(crate) struct Links {
    listener: TcpListener,
    first_token: usize,
    me: LocalIdentity,
    members: MemberTable,
    /// Since when peers have been rejecting this node as a duplicate.
    duplicate_since: Option<Mono>,
    /// Whether a member of the previous release stops this node.
    expects_full_stop: bool,
    faults: Faults,
    security: LinkSecurity,
    outgoing: Vec<Option<Outgoing>>,
    accepted: Vec<Option<Accepted>>,
    busy_notices: BusyNotices,
    may_accept: bool,
    /// When to retry after an accept error whose end no event signals.
    accept_again: Option<Mono>,
    resolver: Resolver,
    metrics: Arc<Metrics>,
    throttle: Throttle,
    /// The members that peers still dial at this node's address.
    former_members: reminders::Reminders,
    events: Vec<LinkEvent>,
    random: u64,
}

impl Links {
    /// Takes over a listening socket. It owns [`Links::TOKENS`] tokens from `first_token` on.
    pub(crate) fn new(
        mut listener: TcpListener,
        security: LinkSecurity,
        registry: &Registry,
        first_token: usize,
        waker: &Arc<Waker>,
        metrics: &Arc<Metrics>,
        faults: Faults,
    ) -> io::Result<Links> {
        registry.register(&mut listener, Token(first_token), Interest::READABLE)?;
        Ok(Links {
            listener,
            first_token,
            me: LocalIdentity::default(),
            members: MemberTable::default(),
            duplicate_since: None,
            expects_full_stop: false,
            faults,
            security,
            outgoing: Vec::new(),
            accepted: Vec::new(),
            busy_notices: BusyNotices::default(),
            may_accept: true,
            accept_again: None,
            resolver: Resolver::start(waker.clone())?,
            metrics: metrics.clone(),
            throttle: Throttle::default(),
            former_members: reminders::Reminders::default(),
            events: Vec::new(),
            random: crate::os::random::number(),
        })
    }

    /// How many tokens it uses.
    pub(crate) const TOKENS: usize = 1 + MAX_NODES + MAX_TRANSIENT + MAX_ACCEPTED;
    const FIRST_ACCEPTED: usize = 1 + MAX_NODES + MAX_TRANSIENT;

    /// Sets this node's identity. Closes the links that were opened under the previous one.
    pub(crate) fn set_identity(&mut self, me: LocalIdentity) {
        self.me = me;
        self.outgoing.clear();
        self.accepted.clear();
        self.may_accept = true;
    }

    /// Stops this node if it meets a member of the previous release, until its metadata has the
    /// oldest protocol version of this build (`docs/internals/membership.md`, *Versions*).
    pub(crate) fn expect_full_stop(&mut self) {
        self.expects_full_stop = true;
    }

    /// Keeps a link to each member in the metadata, and to no other node.
    pub(crate) fn follow(&mut self, metadata: &MetadataState, now: Mono) {
        self.expects_full_stop &= metadata.protocol() < Versions::OURS.oldest;
        self.members.set_newest(NodeId(metadata.next_node_id.0.saturating_sub(1)));
        self.set_members(metadata.members.values(), now);
    }

    fn linked_members(&self) -> impl Iterator<Item = &Hello> {
        let dialled = self.outgoing.iter().flatten().filter(|out| out.link.is_up());
        dialled.filter_map(|out| out.peer.as_ref()).filter(|peer| peer.purpose == Purpose::Frames)
    }

    /// Whether this node has no link, and a running member does not accept it, as with a wrong
    /// cluster secret.
    pub(crate) fn is_shut_out(&self) -> bool {
        let mut members =
            self.outgoing.iter().flatten().filter(|out| matches!(out.target, Target::Member(_)));
        members.any(|out| out.is_rejected) && self.linked_members().next().is_none()
    }

    /// The linked members that were started with a client password.
    pub(crate) fn protected_peers(&self) -> Vec<NodeId> {
        self.linked_members().filter(|peer| peer.has_password).map(|peer| peer.node).collect()
    }

    /// The linked members, each with the addresses of its optional ports.
    pub(crate) fn client_ports(&self) -> impl Iterator<Item = (NodeId, ClientPorts)> {
        self.linked_members().map(|peer| (peer.node, peer.ports.clone()))
    }

    /// Keeps a link to each of these, and to no other.
    pub(crate) fn set_members<'a>(&mut self, members: impl Iterator<Item = &'a Member>, now: Mono) {
        self.members.set_members(members);
        let others = self.members.iter().filter(|(node, _)| *node != self.me.node);
        let mut wanted: BTreeMap<NodeId, Address> =
            others.map(|(node, seen)| (node, seen.peer.clone())).collect();
        // A removed node reconnects, and learns of its removal in the handshake.
        for slot in &mut self.accepted {
            let peer = slot.as_ref().and_then(|accepted| accepted.peer.as_ref());
            if peer.is_some_and(|peer| {
                peer.purpose != Purpose::Bootstrap && self.members.get(peer.node).is_none()
            }) {
                *slot = None;
            }
        }
        for slot in &mut self.outgoing {
            let Some(Outgoing { target: Target::Member(node), link, .. }) = slot else { continue };
            if wanted.get(node) == Some(&link.address) {
                wanted.remove(node);
            } else {
                if link.is_up() {
                    self.events.push(LinkEvent::Down(*node));
                }
                *slot = None;
            }
        }
        for (node, address) in wanted {
            self.open(Target::Member(node), address, now);
        }
    }

    /// Queues a frame for a member; drops it if there is no link or no room. A slow link holds it
    /// from `now` on.
    pub(crate) fn send(&mut self, to: NodeId, frame: Bytes, now: Mono) {
        let link = self.outgoing.iter_mut().flatten().find(|out| out.target == Target::Member(to));
        if let Some(outgoing) = link.filter(|outgoing| !outgoing.link.is_cut) {
            outgoing.link.send_frame(frame, now);
        }
    }

    /// Queues a relayed frame, unless the link's queue is above `MAX_RELAY_QUEUE_BYTES`.
    pub(crate) fn relay(&mut self, to: NodeId, frame: Bytes, now: Mono) {
        let link = self.outgoing.iter_mut().flatten().find(|out| out.target == Target::Member(to));
        if let Some(outgoing) =
            link.filter(|out| !out.link.is_cut && out.link.waiting_bytes() <= MAX_RELAY_QUEUE_BYTES)
        {
            outgoing.link.send_frame(frame, now);
        }
    }

    /// Sends a bootstrap message to an address, opening a connection if needed. Until that is up,
    /// only the newest message is kept.
    pub(crate) fn send_bootstrap(&mut self, to: &Address, message: &BootstrapMessage, now: Mono) {
        if self.is_address_cut(to) {
            return;
        }
        let Some(outgoing) = self.transient(to, now) else { return };
        let bytes = message.encode();
        if outgoing.link.is_up() {
            outgoing.link.send(bytes);
        } else {
            outgoing.waiting = vec![bytes];
        }
    }

    /// Takes note of a readiness event whose token belongs to these links.
    pub(crate) fn ready(&mut self, token: usize, readiness: Readiness) {
        let place = token - self.first_token;
        if place == 0 {
            self.may_accept = true;
        } else if place < Self::FIRST_ACCEPTED {
            if let Some(Some(outgoing)) = self.outgoing.get_mut(place - 1) {
                outgoing.link.is_readable |= readiness.is_readable
                    || (readiness.is_writable && matches!(outgoing.link.state, State::Connecting { .. }));
            }
        } else if let Some(Some(accepted)) = self.accepted.get_mut(place - Self::FIRST_ACCEPTED) {
            accepted.is_readable |= readiness.is_readable;
            accepted.is_hung_up |= readiness.is_hung_up;
        }
    }

    /// Whether there is more to read without waiting.
    pub(crate) fn wants_a_turn(&self) -> bool {
        self.accepted.iter().flatten().any(|accepted| accepted.is_readable)
    }

    /// When it needs its next turn, even if no event comes.
    pub(crate) fn deadline(&self, now: Mono) -> Mono {
        let outgoing = self.outgoing.iter().flatten().flat_map(|out| {
            // Held frames have times of their own. The link's own deadline is the moment at which
            // it is closed.
            [Some(out.link.deadline()), out.link.held.deadline()].into_iter().flatten()
        });
        let heartbeat = if self.accepted.iter().any(Option::is_some) {
            accepted::HEARTBEAT_INTERVAL / 2
        } else {
            Duration::from_secs(60)
        };
        outgoing.min().unwrap_or(now + heartbeat).min(now + heartbeat)
    }

    /// One turn: accepts, connects, reads, and checks the deadlines. Events for the loop go to
    /// `events`.
    pub(crate) fn turn(
        &mut self,
        registry: &Registry,
        now: Mono,
        scratch: &mut [u8],
        events: &mut Vec<LinkEvent>,
    ) {
        self.accept(registry, now);
        let mut handshakes = 0;
        for at in 0..self.accepted.len() {
            if self.accepted[at].as_ref().is_some_and(|link| link.peer.is_none() && link.is_readable) {
                handshakes += 1;
                if handshakes > HANDSHAKES_PER_TURN {
                    continue;
                }
            }
            self.turn_accepted(at, now, scratch);
        }
        while let Some((address, found)) = self.resolver.answer() {
            for at in 0..self.outgoing.len() {
                let Some(out) = &mut self.outgoing[at] else { continue };
                if out.link.address == address && matches!(out.link.state, State::Resolving { .. }) {
                    let token = Token(self.first_token + 1 + at);
                    let result = out.link.connect(found.clone(), registry, token, now);
                    self.settle(at, result.map(|()| Step::Nothing), now);
                }
            }
        }
        for at in 0..self.outgoing.len() {
            self.turn_outgoing(at, registry, now, scratch);
        }
        events.append(&mut self.events);
    }

    /// Writes the queued bytes of every link, and the frames of slow links whose delay is over.
    pub(crate) fn flush(&mut self, now: Mono) {
        for at in 0..self.outgoing.len() {
            let Some(out) = &mut self.outgoing[at] else { continue };
            match out.link.write(now) {
                Ok(n) => drop(self.metrics.peer_bytes_out.inc_by(n as u64)),
                Err(error) => self.settle(at, Err(LinkError::Broken(error.to_string())), now),
            }
        }
    }

    /// Handles a peer's rejection of this node, which may be fatal.
    fn on_rejected(&mut self, error: &HandshakeError, now: Mono) {
        let HandshakeError::RejectedByPeer { rejection, proven: true } = error else { return };
        let must_stop = match rejection.kind {
            RejectionKind::Removed => return self.events.push(LinkEvent::Removed(rejection.message.clone())),
            RejectionKind::OldIncarnation => true,
            RejectionKind::Duplicate => now - *self.duplicate_since.get_or_insert(now) >= DUPLICATE_TIMEOUT,
            RejectionKind::Retry | RejectionKind::Early => false,
        };
        if must_stop {
            self.events.push(LinkEvent::Outdated(rejection.message.clone()));
        }
    }

    fn warn_throttled(&mut self, now: Mono, message: std::fmt::Arguments<'_>) {
        match self.throttle.admit(now) {
            Some(0) => tracing::warn!("{message}"),
            Some(more) => tracing::warn!("{message} ({more} similar messages suppressed)"),
            None => {}
        }
    }

    /// Records an authenticated member. If it has a new address, this node connects there.
    fn record_member(&mut self, hello: &Hello, now: Mono) {
        if self.expects_full_stop && hello.is_of_previous_release() {
            self.events.push(LinkEvent::Outdated(unfinished_upgrade(format_args!("node {}", hello.node))));
        }
        let Some(address) = self.members.heard(hello) else { return };
        if hello.node == self.me.node {
            return;
        }
        tracing::info!("node {} has moved to {address}", hello.node);
        let target = Target::Member(hello.node);
        let old = self.outgoing.iter_mut().find(|slot| slot.as_ref().is_some_and(|out| out.target == target));
        if let Some(slot) = old
            && !slot.as_ref().is_some_and(|out| out.link.is_up())
        {
            *slot = None;
            self.open(target, address, now);
        }
    }

    /// The hellos of all peers with which this node has a link.
    fn linked(&self) -> Vec<Hello> {
        let dialled = self.outgoing.iter().flatten().filter(|out| out.link.is_up());
        let accepted = self.accepted.iter().flatten().filter_map(|accepted| accepted.peer.as_ref());
        let all = dialled.filter_map(|out| out.peer.as_ref()).chain(accepted);
        all.filter(|hello| hello.purpose == Purpose::Frames).cloned().collect()
    }

    fn hello(&self, purpose: Purpose, wanted: NodeId) -> Hello {
        Hello {
            nonce: crate::os::random::bytes(),
            purpose,
            cluster: self.me.cluster,
            node: self.me.node,
            incarnation: self.me.incarnation,
            start: self.me.start,
            peer: self.me.peer.clone(),
            wanted,
            has_secret: self.security.secret.is_some(),
            speaks: Versions::OURS,
            has_password: self.security.has_password,
            holds_upgrade: self.security.holds_upgrade,
            ports: self.security.ports.clone(),
        }
    }

    /// Handles the handshake of a transient connection. If the peer is a member, records its
    /// address.
    fn on_transient_peer(&mut self, role: Role, hello: &Hello, now: Mono) {
        let admission = Admission { me: &self.me, members: &self.members, linked: self.linked() };
        if admission.rejects_member(role, None, hello).is_none() {
            self.record_member(hello, now);
        }
    }
}

/// Whether a connection stays on this machine.
pub(crate) fn is_loopback(address: &SocketAddr) -> bool {
    address.ip().to_canonical().is_loopback()
}

/// Small frames must leave at once, and this node must notice a dead peer. A system that lacks an
/// option goes without it.
fn tune(stream: &TcpStream) {
    let _ = stream.set_nodelay(true);
    let socket = socket2::SockRef::from(stream);
    let keepalive =
        socket2::TcpKeepalive::new().with_time(Duration::from_secs(2)).with_interval(Duration::from_secs(1));
    let _ = socket.set_tcp_keepalive(&keepalive);
    limit_unacknowledged_time(stream, true);
}

/// Sets whether the operating system closes the connection after `USER_TIMEOUT`. That also counts
/// the time in which the peer reads nothing.
fn limit_unacknowledged_time(stream: &TcpStream, is_on: bool) {
    #[cfg(target_os = "linux")]
    let _ = socket2::SockRef::from(stream).set_tcp_user_timeout(is_on.then_some(USER_TIMEOUT));
    #[cfg(not(target_os = "linux"))]
    let _ = (stream, is_on);
}

#[cfg(test)]
mod tests;
