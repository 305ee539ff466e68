//! Enforces injected link faults, and sends fault requests to peers.
//!
//! `crate::faults` explains what a cut drops, and why.
//!
//! * While a link to a member is *cut*, nothing is queued for it, its heartbeats are ignored,
//!   connection attempts fail, and its own timeout closes it.
//! * While a link to a member is *slow*, `delay_queue` holds the frames that this node sends on it.
//! * A connection for fault requests is opened on demand, closed after a few idle seconds, and
//!   never cut.

use super::dialled::State;
use super::{LinkEvent, Links, Outgoing, Target};
use crate::faults::{FaultMessage, FaultReply, FaultRequest, Faults};
use crate::limits::MAX_FAULT_COMMANDS;
use bytes::Bytes;
use metadata::Address;
use proto::ids::NodeId;
use proto::time::Mono;
use std::time::Duration;

impl Links {
    /// This node's faults. Local clients change them through [`Links::send_fault`].
    pub(crate) fn faults(&mut self) -> &mut Faults {
        &mut self.faults
    }

    /// Sends a fault request to a node. The local node applies it immediately and returns its
    /// reply. A peer's reply arrives as an event.
    pub(crate) fn send_fault(
        &mut self,
        to: NodeId,
        number: u64,
        request: &FaultRequest,
        now: Mono,
    ) -> Option<FaultReply> {
        if to == self.me.node {
            let answer = self.faults.apply(request, to);
            self.faults_changed(now);
            return Some(answer);
        }
        self.send_across_cuts(to, &FaultMessage::Request { number, request: request.clone() }, now);
        None
    }

    /// Sends a message on the connection for fault requests. Returns `None` if there can be none.
    pub(crate) fn send_across_cuts(&mut self, to: NodeId, message: &FaultMessage, now: Mono) -> Option<()> {
        let address = self.members.get(to)?.peer.clone();
        let target = Target::Faults(to);
        let at = self.outgoing.iter().position(|slot| slot.as_ref().is_some_and(|out| out.target == target));
        let at = at.or_else(|| self.open(target, address, now))?;
        let out = self.outgoing[at].as_mut().expect("it was found or made");
        out.last_used = now;
        let bytes = message.encode();
        if out.link.is_up() {
            out.link.send(bytes);
        } else if out.waiting.len() < MAX_FAULT_COMMANDS {
            out.waiting.push(bytes);
        }
        Some(())
    }

    /// Drops the unsent fault requests for this node.
    pub(crate) fn drop_fault_requests(&mut self, to: NodeId) {
        for out in self.outgoing.iter_mut().flatten().filter(|out| out.target == Target::Faults(to)) {
            out.waiting.clear();
        }
    }

    /// Whether a cut drops everything that this node sends there.
    pub(super) fn is_cut(&self, target: &Target) -> bool {
        match target {
            Target::Member(node) => self.faults.is_cut(self.me.node, *node),
            Target::Transient(address) => self.is_address_cut(address),
            Target::Faults(_) => false,
        }
    }

    /// How long frames to this target are held.
    pub(super) fn delay(&self, target: &Target) -> Option<Duration> {
        match target {
            Target::Member(node) => self.faults.delay(self.me.node, *node),
            Target::Transient(_) | Target::Faults(_) => None,
        }
    }

    /// Whether a cut separates this node from a member's peer address.
    pub(super) fn is_address_cut(&self, address: &Address) -> bool {
        let mut members = self.members.iter();
        members.any(|(node, seen)| seen.peer == *address && self.faults.is_cut(self.me.node, node))
    }

    /// Applies changed faults to the links. A link that was healed is tried at once.
    pub(super) fn faults_changed(&mut self, now: Mono) {
        for at in 0..self.outgoing.len() {
            let Some(out) = &self.outgoing[at] else { continue };
            let is_cut = self.is_cut(&out.target);
            let delay = self.delay(&out.target);
            let Some(Outgoing { link, .. }) = &mut self.outgoing[at] else { continue };
            if link.is_cut
                && !is_cut
                && let State::Waiting { until } = &mut link.state
            {
                *until = now;
            }
            if is_cut {
                link.held.clear(); // frames on their way are lost with the link
            }
            link.is_cut = is_cut;
            link.set_delay(delay);
        }
        let faults = &self.faults;
        let me = self.me.node;
        for slot in &mut self.accepted {
            // The peer sees this attempt fail, and makes another.
            if slot
                .as_ref()
                .is_some_and(|accepted| accepted.swallowed.is_some_and(|from| !faults.is_cut(from, me)))
            {
                *slot = None;
            }
        }
    }

    /// Reads the replies on a connection for fault requests.
    pub(super) fn take_fault_replies(&mut self, at: usize) -> Result<(), &'static str> {
        let Some(Outgoing { target: Target::Faults(from), link, .. }) = &mut self.outgoing[at] else {
            return Ok(());
        };
        while let Some(message) = FaultMessage::take(&mut link.answers)? {
            match message {
                FaultMessage::Reply { number, answer } => {
                    self.events.push(LinkEvent::FaultReplied { from: *from, number, answer });
                }
                FaultMessage::Request { .. } | FaultMessage::Playground(_) => {
                    return Err("expected a fault reply, got a request");
                }
            }
        }
        Ok(())
    }

    /// Sends the messages that were queued until a transient connection was up.
    pub(super) fn send_waiting(out: &mut Outgoing) {
        let waiting: Vec<Bytes> = std::mem::take(&mut out.waiting);
        for message in waiting {
            out.link.send(message);
        }
    }
}
