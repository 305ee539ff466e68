//! The links of a story, and the rules for messages in flight.
//!
//! A frame takes a millisecond, unless `link` sets a round trip or a rate (`world::wires`). A
//! direction that is cut drops everything, and both ends notice after half a second, like a real
//! driver's timeout. They notice a killed process at once, and a power loss as slowly as a cut.
//!
//! Rules apply to single messages, not frames: `hold` keeps matching messages for later, `lose`
//! drops them, and `repeat` delivers them twice. A held message is delivered even if its link is
//! cut meanwhile, because it was already in flight.
//!
//! Invariant: messages that match no rule keep their order.

use super::cluster::{Cluster, Event};
use super::syntax::{self, MessageFilter};
use crate::world::machine::Program;
use crate::world::schedule::{Instant, MILLISECOND};
use crate::world::wires::{Piece, Wires};
use crate::world::{id_of, number_of};
use bytes::Bytes;
use node::io::Input;
use proto::frame::Frame;
use std::collections::BTreeSet;

/// How long a frame is on its way by default, in nanoseconds.
pub(super) const LATENCY_NS: u64 = MILLISECOND;
/// How long both ends need to notice that a direction is cut, or that a machine is without power,
/// in nanoseconds.
const NOTICE_NS: u64 = 500 * MILLISECOND;
/// How long two ends that reach each other again need for a link, in nanoseconds.
const RECONNECT_NS: u64 = 20 * MILLISECOND;

/// What a rule does to matching messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RuleAction {
    /// They wait until the story delivers them.
    Held,
    /// They never arrive.
    Lost,
    /// They arrive twice.
    Doubled,
}

#[derive(Debug)]
struct HeldFrame {
    kind: String,
    from: usize,
    to: usize,
    /// The next node on its way.
    hop: usize,
    frame: Bytes,
}

/// The links of a story.
#[derive(Debug, Default)]
pub(super) struct Links {
    nodes: usize,
    pub(super) wires: Wires,
    latency_ns: Vec<u64>,
    /// When the newest frame of each direction arrives.
    last_arrival: Vec<Instant>,
    cut: Vec<bool>,
    rules: Vec<(MessageFilter, RuleAction)>,
    held: Vec<HeldFrame>,
}

impl Links {
    /// Working links between this many nodes.
    pub(super) fn new(nodes: usize) -> Links {
        Links {
            nodes,
            wires: Wires::new(nodes, None),
            latency_ns: vec![LATENCY_NS; nodes * nodes],
            last_arrival: vec![Instant(0); nodes * nodes],
            cut: vec![false; nodes * nodes],
            ..Links::default()
        }
    }

    /// `link 3 rtt=230ms rate=20Mbit` sets both directions of a node's links, `link 1 2 …` those of
    /// one link, and `link all …` those of every link.
    pub(super) fn configure(&mut self, words: &[String]) -> Result<(), String> {
        let (ends, settings) = words.split_at(words.iter().take_while(|word| !word.contains('=')).count());
        if !(1..=2).contains(&ends.len()) || settings.is_empty() {
            return Err("usage: link A [B] rtt=SPAN rate=RATE".to_owned());
        }
        let nodes = self.nodes;
        let ends = ends.iter().filter(|end| *end != "all").map(|end| syntax::node(end, nodes));
        let ends: Vec<usize> = ends.collect::<Result<_, _>>()?;
        let directions = (0..nodes).flat_map(|from| (0..nodes).map(move |to| (from, to)));
        for (from, to) in directions.filter(|(from, to)| ends.iter().all(|end| end == from || end == to)) {
            for word in settings {
                match syntax::setting(word) {
                    ("rtt", span) => self.latency_ns[from * nodes + to] = syntax::span_ns(span)? / 2,
                    ("rate", rate) => self.wires.get(from, to).set_rate(syntax::rate(rate)?),
                    (other, _) => return Err(format!("unknown setting '{other}'; use rtt or rate")),
                }
            }
        }
        Ok(())
    }

    /// When something that leaves now arrives. `None` if the direction is cut.
    fn arrival(&mut self, from: usize, to: usize, now: Instant) -> Option<Instant> {
        let at = from * self.nodes + to;
        self.last_arrival[at] = self.last_arrival[at].max(now.after(self.latency_ns[at]));
        (!self.cut[at]).then_some(self.last_arrival[at])
    }

    /// Lets nothing pass in this direction any more.
    pub(super) fn cut(&mut self, from: usize, to: usize) {
        self.cut[from * self.nodes + to] = from != to;
    }

    /// Heals every direction.
    pub(super) fn heal(&mut self) {
        self.cut.fill(false);
    }

    fn is_whole(&self, a: usize, b: usize) -> bool {
        !self.cut[a * self.nodes + b] && !self.cut[b * self.nodes + a]
    }

    /// Adds a rule for matching messages.
    pub(super) fn rule(&mut self, filter: MessageFilter, fate: RuleAction) {
        self.rules.push((filter, fate));
    }

    /// Ends the rules that hold messages. New messages then overtake those that are held.
    pub(super) fn overtake(&mut self) {
        self.rules.retain(|(_, fate)| *fate != RuleAction::Held);
    }

    /// The held messages, by kind and direction. Their number would change with every timer.
    pub(super) fn holds(&self) -> String {
        let kinds: BTreeSet<(usize, usize, &str)> =
            self.held.iter().map(|held| (held.from, held.to, &*held.kind)).collect();
        let line = |(from, to, kind): (usize, usize, &str)| format!("{} to {}: {kind}\n", from + 1, to + 1);
        if kinds.is_empty() { "nothing is held\n".to_owned() } else { kinds.into_iter().map(line).collect() }
    }

    /// The part of a frame that is delivered to the next hop. Rules match the source and
    /// destination of a message and apply only at the source; relays forward everything.
    fn pass(&mut self, from: usize, to: usize, bytes: &Bytes) -> Option<Bytes> {
        if self.cut[from * self.nodes + to] {
            return None;
        }
        let addresses = Frame::addresses(bytes).expect("a node encoded the frame");
        let (maker, destination) = (number_of(addresses.source), number_of(addresses.destination));
        if self.rules.is_empty() || maker != from {
            return Some(bytes.clone());
        }
        let mut frame = Frame::decode(bytes).expect("a node encoded the frame");
        let before = frame.messages.len();
        let mut pass = Vec::new();
        for message in std::mem::take(&mut frame.messages) {
            let kind = crate::coverage::message_name(&message);
            let rule = self.rules.iter().find(|(filter, _)| filter.has(kind, from, destination));
            match rule.map(|(_, fate)| *fate) {
                None => pass.push(message),
                Some(RuleAction::Doubled) => pass.extend([message.clone(), message]),
                Some(RuleAction::Lost) => {}
                Some(RuleAction::Held) => {
                    let frame = Frame { messages: vec![message], ..frame.clone() }.encode();
                    self.held.push(HeldFrame {
                        kind: kind.to_owned(),
                        from,
                        to: destination,
                        hop: to,
                        frame,
                    });
                }
            }
        }
        frame.messages = pass;
        (before == 0 || !frame.messages.is_empty()).then(|| frame.encode())
    }
}

impl Cluster {
    /// Sends a frame from a node.
    pub(super) fn send(&mut self, from: usize, to: usize, bytes: &Bytes, is_relayed: bool) {
        let Some(bytes) = self.links.pass(from, to, bytes) else { return };
        let Some(connection) = self.machines[from].connection(to) else { return };
        match self.links.wires.get(from, to).offer(connection, bytes, is_relayed) {
            Some(bytes) => self.frame_leaves(from, to, bytes),
            None => self.begin_piece(from, to),
        }
    }

    fn begin_piece(&mut self, from: usize, to: usize) {
        if let Some(span_ns) = self.links.wires.get(from, to).begin_piece() {
            self.schedule.after(span_ns, Event::PieceLeaves { from, to });
        }
    }

    /// A piece of a frame has left the queue of its link.
    pub(super) fn piece_leaves(&mut self, from: usize, to: usize) {
        match self.links.wires.get(from, to).end_piece(self.machines[from].connection(to)) {
            Piece::Last(bytes) => self.frame_leaves(from, to, bytes),
            Piece::Partial => {
                if let Some(at) = self.links.arrival(from, to, self.schedule.now()) {
                    self.schedule.at(at, Event::PieceArrives { to, from });
                }
            }
            Piece::Dropped => {}
        }
        self.begin_piece(from, to);
    }

    fn frame_leaves(&mut self, from: usize, to: usize, bytes: Bytes) {
        if let Some(at) = self.links.arrival(from, to, self.schedule.now()) {
            self.schedule.at(at, Event::Arrives { to, from, bytes });
        }
    }

    /// Delivers the held messages that match, and removes the rules with the same filter. An empty
    /// filter applies to all.
    pub(super) fn deliver(&mut self, filter: &MessageFilter) {
        let all = *filter == MessageFilter::default();
        self.links.rules.retain(|(known, _)| !all && known != filter);
        for held in self.links.held.extract_if(.., |held| filter.has(&held.kind, held.from, held.to)) {
            let HeldFrame { from, hop, frame, .. } = held;
            self.schedule.after(LATENCY_NS, Event::Arrives { to: hop, from, bytes: frame });
        }
    }

    /// Drops the held messages that match, and removes the rules with the same filter.
    pub(super) fn forget(&mut self, filter: &MessageFilter) {
        let all = *filter == MessageFilter::default();
        self.links.rules.retain(|(known, _)| !all && known != filter);
        self.links.held.retain(|held| !filter.has(&held.kind, held.from, held.to));
    }

    /// The number of the peer's process to which `at` should have a link.
    fn wanted_link(&self, at: usize, peer: usize) -> Option<u64> {
        let life = |node: usize| self.machines[node].process.as_ref().map(|process| process.number);
        life(at)?;
        life(peer).filter(|_| at != peer && self.links.is_whole(at, peer))
    }

    /// Something changed that links depend on. `slowly`: neither end can notice at once.
    pub(super) fn update_links(&mut self, slowly: bool) {
        for at in 0..self.machines.len() {
            for peer in 0..self.machines.len() {
                let Some(process) = &self.machines[at].process else { continue };
                let (noticed, wanted) = (process.links[peer], self.wanted_link(at, peer));
                if noticed == wanted {
                    continue;
                }
                let delay = match noticed {
                    None => RECONNECT_NS,
                    Some(_) if slowly => NOTICE_NS,
                    Some(_) => LATENCY_NS,
                };
                self.schedule.after(delay, Event::LinkNotice { at, peer });
            }
        }
    }

    /// One end of a link notices that the link is up or down.
    pub(super) fn link_notice(&mut self, at: usize, peer: usize) {
        let wanted = self.wanted_link(at, peer);
        let Some(process) = &mut self.machines[at].process else { return };
        if !matches!(process.program, Program::Core(_)) || process.links[peer] == wanted {
            return;
        }
        if std::mem::replace(&mut process.links[peer], wanted).is_some() {
            self.enqueue(at, Input::LinkDown { node: id_of(peer) });
        }
        if wanted.is_some() {
            self.enqueue(at, Input::LinkUp { node: id_of(peer) });
        }
    }
}
