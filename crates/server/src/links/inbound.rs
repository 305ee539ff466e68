//! Accepts, authenticates, reads and closes incoming peer connections.
//!
//! Connections are served in turn, and their frames go to `events`. Fault requests are applied
//! here, so that a cut takes effect before the next byte is read.

use super::accepted::{Accepted, Closing, Incoming};
use super::admission::{Admission, wrong_node};
use super::handshake::{HandshakeError, Hello, Purpose};
use super::proof::Role;
use super::{ACCEPTS_PER_TURN, LinkEvent, Links, MAX_ACCEPTED, MAX_UNAUTHENTICATED, is_loopback, tune};
use crate::faults::{FaultMessage, Faults};
use mio::{Interest, Registry, Token};
use proto::ids::NodeId;
use proto::time::Mono;
use std::io::ErrorKind;
use std::time::Duration;

/// How long to wait after an accept error whose end no event signals.
const ACCEPT_RETRY_INTERVAL: Duration = Duration::from_secs(1);

impl Links {
    pub(super) fn accept(&mut self, registry: &Registry, now: Mono) {
        self.may_accept |= self.accept_again.take_if(|then| now >= *then).is_some();
        for _ in 0..ACCEPTS_PER_TURN {
            if !self.may_accept {
                return;
            }
            let (mut stream, remote) = match self.listener.accept() {
                Ok(accepted) => accepted,
                // This peer disconnected while in the backlog. Others may be behind it.
                Err(error)
                    if matches!(error.kind(), ErrorKind::Interrupted | ErrorKind::ConnectionAborted) =>
                {
                    continue;
                }
                Err(error) => {
                    self.may_accept = false;
                    if error.kind() != ErrorKind::WouldBlock {
                        // Out of descriptors: no event announces when there are some again.
                        self.accept_again = Some(now + ACCEPT_RETRY_INTERVAL);
                        self.warn_throttled(now, format_args!("cannot accept a peer's connection: {error}"));
                    }
                    return;
                }
            };
            let unauthenticated = || {
                self.accepted
                    .iter()
                    .enumerate()
                    .filter(|(_, slot)| slot.as_ref().is_some_and(|a| a.peer.is_none()))
            };
            if unauthenticated().count() >= MAX_UNAUTHENTICATED {
                let oldest = unauthenticated().map(|(at, _)| at).min_by_key(|&at| self.accepted_at(at));
                if let Some(oldest) = oldest {
                    self.accepted[oldest] = None;
                }
            }
            let at = match self.accepted.iter().position(Option::is_none) {
                Some(at) => at,
                None if self.accepted.len() < MAX_ACCEPTED => {
                    self.accepted.push(None);
                    self.accepted.len() - 1
                }
                None => {
                    self.warn_throttled(
                        now,
                        format_args!("too many peer connections; closed one from {remote}"),
                    );
                    continue;
                }
            };
            let token = Token(self.first_token + Self::FIRST_ACCEPTED + at);
            if registry.register(&mut stream, token, Interest::READABLE).is_err() {
                continue;
            }
            tune(&stream);
            let hello = self.hello(Purpose::Frames, NodeId(0));
            let opening = self.security.open(Role::Accepter, hello, is_loopback(&remote));
            self.accepted[at] = Some(Accepted::new(stream, remote, opening, now));
        }
    }

    fn accepted_at(&self, at: usize) -> Mono {
        self.accepted[at].as_ref().map_or(Mono(u64::MAX), |accepted| accepted.since)
    }

    pub(super) fn turn_accepted(&mut self, at: usize, now: Mono, scratch: &mut [u8]) {
        // In most turns, a link has no input and stays open.
        let needs_turn = |link: &mut Accepted| link.is_readable || link.tick(now).is_err();
        let Some(mut link) = self.accepted[at].take_if(needs_turn) else { return };
        let mut joined = None;
        let mut from = link.peer.as_ref().map(|hello| hello.node);
        let mut speaks = link.peer.as_ref().map(|hello| hello.initial_version());
        let linked = if link.peer.is_some() { Vec::new() } else { self.linked() };
        let me = self.me.node;
        let admission = Admission { me: &self.me, members: &self.members, linked };
        let faults = &mut self.faults;
        let events = &mut self.events;
        let mut answers = Vec::new();
        // Fault requests are never cut: see `crate::faults`.
        let is_cut = |faults: &Faults, hello: &Hello| {
            hello.purpose != Purpose::Faults && faults.is_cut(hello.node, me)
        };
        let result = link
            .read(
                now,
                scratch,
                faults,
                is_cut,
                |hello| admission.rejects(Role::Accepter, None, hello),
                |faults, incoming| match incoming {
                    Incoming::Authenticated(hello) => {
                        from = Some(hello.node);
                        speaks = Some(hello.initial_version());
                        joined = Some(hello);
                    }
                    Incoming::Frame(bytes) => {
                        events.push(LinkEvent::Frame {
                            from: from.expect("frames follow the handshake"),
                            bytes,
                        });
                    }
                    Incoming::PartOfFrame => {
                        events.push(LinkEvent::Receiving(from.expect("frames follow the handshake")));
                    }
                    Incoming::Bootstrap(message) => {
                        events.push(LinkEvent::Bootstrap {
                            message,
                            speaks: speaks.expect("it follows the handshake"),
                        });
                    }
                    Incoming::Playground(message) => {
                        events.push(LinkEvent::Playground {
                            from: from.expect("it follows the handshake"),
                            message,
                        });
                    }
                    Incoming::Fault { number, request } => {
                        let requester = from.expect("fault requests follow the handshake");
                        let answer = faults.apply(&request, requester);
                        answers.push(FaultMessage::Reply { number, answer }.encode());
                    }
                },
            )
            .and_then(|n| {
                self.metrics.peer_bytes_in.inc_by(n as u64);
                link.tick(now)
            });
        for answer in &answers {
            link.send_now(answer);
        }
        if !answers.is_empty() {
            self.faults_changed(now);
        }
        if let Some(hello) = joined.as_ref().filter(|hello| hello.purpose != Purpose::Frames) {
            self.on_transient_peer(Role::Accepter, hello, now);
        }
        if let Some(hello) = joined.filter(|hello| hello.purpose == Purpose::Frames) {
            self.record_member(&hello, now);
            self.retry_members(now);
            self.busy_notices.add(&link.stream);
            // The peer has connected again, so bytes on its older connection are of no use.
            for older in &mut self.accepted {
                if older
                    .as_ref()
                    .and_then(|older| older.peer.as_ref())
                    .is_some_and(|peer| peer.purpose == Purpose::Frames && peer.node == hello.node)
                {
                    *older = None;
                }
            }
        }
        match result {
            Ok(()) => self.accepted[at] = Some(link),
            Err(closing) => self.closed(&link, &closing, now),
        }
    }

    fn closed(&mut self, link: &Accepted, closing: &Closing, now: Mono) {
        let remote = link.remote;
        let wanted = link.claims().map_or(self.me.node, |hello| hello.wanted);
        match (closing, &link.peer) {
            (Closing::Rejected(error), _) if error.is_early() => {
                // Only an authenticated peer gets this rejection.
                if let (None, Some(Hello { cluster: Some(cluster), wanted, .. })) =
                    (self.me.cluster, link.claims())
                    && wanted.0 != 0
                {
                    self.events.push(LinkEvent::Expected { cluster: *cluster, node: *wanted });
                }
                tracing::debug!("closed a peer connection from {remote}: {error}");
            }
            // The dialler usually notices first that it has reached another node.
            (
                Closing::Rejected(
                    HandshakeError::Rejected(rejection)
                    | HandshakeError::RejectedByPeer { rejection, proven: true },
                ),
                _,
            ) if *rejection == wrong_node(self.me.node, wanted) => {
                if self.former_members.is_due(wanted, now) {
                    tracing::warn!(
                        "peers are still connecting to node {wanted} at this address, which now belongs to node {}; this is expected after a replacement, until you run `quartet remove {wanted} --force`. If node {wanted} has only moved, start it at its new address",
                        self.me.node
                    );
                }
            }
            (Closing::Rejected(error), _) => {
                self.on_rejected(error, now);
                self.warn_throttled(now, format_args!("closed a peer connection from {remote}: {error}"));
            }
            (Closing::Malformed(why), _) => {
                self.warn_throttled(now, format_args!("closed the peer connection from {remote}: {why}"));
            }
            (Closing::Ended(why), Some(peer)) => {
                tracing::debug!("the connection from node {} ({remote}) ended: {why}", peer.node);
            }
            (Closing::Ended(why), None) => {
                tracing::debug!("a connection from {remote} to the peer port ended: {why}")
            }
        }
    }
}
