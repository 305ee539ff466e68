//! Rules that hold, lose or repeat single messages between nodes.
//!
//! A rule matches the source and destination of a message, and applies only at the source; relays
//! forward everything. A held message is delivered even if its link is cut meanwhile, because it
//! was already in flight.
//!
//! Invariant: messages that match no rule keep their order.

use crate::world::{Event, World, number_of};
use bytes::Bytes;
use checker::shiviz::Stamp;
use proto::peer::frame::Frame;

/// A choice of messages. An empty part matches anything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct MessageFilter {
    pub(crate) kinds: Vec<String>,
    pub(crate) from: Option<usize>,
    pub(crate) to: Option<usize>,
}

impl MessageFilter {
    /// Whether a message matches.
    pub(crate) fn has(&self, kind: &str, from: usize, to: usize) -> bool {
        (self.kinds.is_empty() || self.kinds.iter().any(|known| known == kind))
            && self.from.is_none_or(|known| known == from)
            && self.to.is_none_or(|known| known == to)
    }
}

/// What a rule does to matching messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RuleAction {
    /// They wait until they are delivered or dropped.
    Held,
    /// They never arrive.
    Lost,
    /// They arrive twice.
    Doubled,
}

#[derive(Debug)]
struct HeldFrame {
    kind: &'static str,
    from: usize,
    to: usize,
    /// The next node on its way.
    hop: usize,
    frame: Bytes,
}

/// The rules of a network, and the messages that they hold.
#[derive(Debug, Default)]
pub(crate) struct MessageRules {
    rules: Vec<(MessageFilter, RuleAction)>,
    held: Vec<HeldFrame>,
}

impl MessageRules {
    /// Adds a rule. The oldest rule that matches a message applies.
    pub(crate) fn add(&mut self, filter: MessageFilter, action: RuleAction) {
        self.rules.push((filter, action));
    }

    /// Ends the rules that hold messages. New messages then overtake those that are held.
    pub(crate) fn stop_holding(&mut self) {
        self.rules.retain(|(_, action)| *action != RuleAction::Held);
    }

    /// The source, destination and kind of each held message.
    pub(crate) fn held(&self) -> impl Iterator<Item = (usize, usize, &'static str)> {
        self.held.iter().map(|held| (held.from, held.to, held.kind))
    }

    /// Drops the held messages that match, and removes the rules with the same filter. An empty
    /// filter applies to all.
    pub(crate) fn forget(&mut self, filter: &MessageFilter) {
        self.release(filter);
    }

    fn release(&mut self, filter: &MessageFilter) -> Vec<HeldFrame> {
        let all = *filter == MessageFilter::default();
        self.rules.retain(|(known, _)| !all && known != filter);
        self.held.extract_if(.., |held| filter.has(held.kind, held.from, held.to)).collect()
    }

    /// The part of a frame that goes on to the next hop.
    pub(super) fn apply(&mut self, from: usize, to: usize, bytes: Bytes) -> Option<Bytes> {
        if self.rules.is_empty() {
            return Some(bytes);
        }
        let addresses = Frame::addresses(&bytes).expect("a node encoded the frame");
        if number_of(addresses.source) != from {
            return Some(bytes);
        }
        let destination = number_of(addresses.destination);
        let mut frame = Frame::decode(&bytes).expect("a node encoded the frame");
        let before = frame.messages.len();
        let mut pass = Vec::new();
        for message in std::mem::take(&mut frame.messages) {
            let kind = crate::coverage::message_name(&message);
            let rule = self.rules.iter().find(|(filter, _)| filter.has(kind, from, destination));
            match rule.map(|(_, action)| *action) {
                None => pass.push(message),
                Some(RuleAction::Doubled) => pass.extend([message.clone(), message]),
                Some(RuleAction::Lost) => {}
                Some(RuleAction::Held) => {
                    let frame = Frame { messages: vec![message], ..frame.clone() }.encode();
                    self.held.push(HeldFrame { kind, from, to: destination, hop: to, frame });
                }
            }
        }
        frame.messages = pass;
        (before == 0 || !frame.messages.is_empty()).then(|| frame.encode())
    }
}

impl World {
    /// Like [`MessageRules::forget`], but delivers the messages.
    pub(crate) fn deliver_held(&mut self, filter: &MessageFilter) {
        for HeldFrame { from, hop, frame, .. } in self.rules.release(filter) {
            self.deliver_frame(from, hop, frame);
        }
    }

    /// Delivers a frame after the usual latency, whatever the state of its link.
    pub(crate) fn deliver_frame(&mut self, from: usize, to: usize, bytes: Bytes) {
        let arrival = Event::Arrives { to, from, bytes, stamp: Stamp::default() };
        self.schedule.after(self.params.network.latency_ns, arrival);
    }
}
