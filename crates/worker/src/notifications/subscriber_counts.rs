//! The number of subscribers of each channel and pattern on all nodes.
//!
//! A script or transaction cannot wait for a broadcast, so its PUBLISH and PUBSUB use these counts.
//! Any PUBLISH uses them for other regions. They never decide where a message goes.
//!
//! The table is a persistent map. The first worker changes it, and its siblings share its versions
//! (`siblings::shared_counts`). So a change copies one path of the tree, however many workers run.
//!
//! A node reports changed counts at once, in numbered messages, and sends empty reports as
//! heartbeats while it has subscribers. A receiver that finds a gap asks for all counts again, and
//! drops those of a node that stops reporting. A cluster without subscribers sends nothing.

use crate::notifications::subscriptions::{counts_reply, matches, of_channel};
use bytes::Bytes;
use imbl::OrdMap;
use maps::SmallMap;
use proto::ids::{Incarnation, NodeId};
use proto::peer::subscribers::{CountReport, Publication, Subscription, ToSubscribers};
use proto::time::Mono;
use proto::values::reply::Reply;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);
/// A node's counts are dropped after this long without a report. It is also the least time between
/// two requests for all of them.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);
/// A report takes no further count once it has this size.
const REPORT_BYTES: usize = 64 * 1024;

type Counts = OrdMap<Subscription, u32>;

/// One version of the counts. A clone shares its memory.
#[derive(Clone, Debug, Default)]
pub struct SubscriberCounts {
    nodes: SmallMap<NodeId, Counts>,
    changes: u64,
}

impl SubscriberCounts {
    /// Stores a node's report.
    pub fn update(&mut self, node: NodeId, report: CountReport) {
        let known = self.nodes.entry(node).or_default();
        self.changes += report.counts.len() as u64;
        if report.replaces_all {
            self.changes += known.len() as u64;
            known.clear();
        }
        for (subscription, count) in report.counts {
            match count {
                0 => known.remove(&subscription),
                _ => known.insert(subscription, count),
            };
        }
    }

    /// How many counts were set or removed up to this version.
    pub fn changes(&self) -> u64 {
        self.changes
    }

    /// The reply that a broadcast of this request would get.
    pub fn reply(&self, request: &ToSubscribers) -> Reply {
        match request {
            ToSubscribers::Publish(message) => {
                Reply::Int(self.nodes.keys().map(|node| self.receivers_at(*node, message)).sum())
            }
            ToSubscribers::Count { channels, is_sharded } => {
                counts_reply(channels, channels.iter().map(|name| Reply::Int(self.count(name, *is_sharded))))
            }
            ToSubscribers::Channels { pattern, is_sharded } => {
                let names: BTreeSet<&Bytes> = (self.nodes.values().flat_map(Counts::keys))
                    .filter(|subscription| **subscription == of_channel(subscription.name(), *is_sharded))
                    .map(Subscription::name)
                    .filter(|name| pattern.as_ref().is_none_or(|pattern| matches(pattern, name)))
                    .collect();
                Reply::Array(names.into_iter().cloned().map(Reply::Bulk).collect())
            }
            ToSubscribers::Patterns => Reply::Int(self.patterns().collect::<BTreeMap<_, _>>().len() as i64),
        }
    }

    /// How many clients of a node would receive a message.
    pub fn receivers_at(&self, node: NodeId, message: &Publication) -> i64 {
        let Some(counts) = self.nodes.get(&node) else { return 0 };
        let of_name =
            counts.get(&of_channel(&message.channel, message.is_sharded)).copied().map_or(0, i64::from);
        let matching =
            patterns_in(counts).filter(|(it, _)| !message.is_sharded && matches(it, &message.channel));
        of_name + matching.map(|(_, count)| count).sum::<i64>()
    }

    /// How many subscriptions [`SubscriberCounts::reply`] examines.
    pub fn examined(&self, request: &ToSubscribers) -> usize {
        match request {
            ToSubscribers::Publish(_) | ToSubscribers::Patterns => self.patterns().count(),
            ToSubscribers::Count { channels, .. } => channels.len(),
            ToSubscribers::Channels { .. } => self.nodes.values().map(Counts::len).sum(),
        }
    }

    fn count(&self, channel: &Bytes, is_sharded: bool) -> i64 {
        let subscription = of_channel(channel, is_sharded);
        self.nodes.values().filter_map(|counts| counts.get(&subscription)).copied().map(i64::from).sum()
    }

    fn patterns(&self) -> impl Iterator<Item = (&Bytes, i64)> {
        self.nodes.values().flat_map(patterns_in)
    }
}

fn patterns_in(counts: &Counts) -> impl Iterator<Item = (&Bytes, i64)> {
    let patterns =
        counts.range(Subscription::Pattern(Bytes::new())..Subscription::ShardChannel(Bytes::new()));
    patterns.map(|(pattern, count)| (pattern.name(), i64::from(*count)))
}

/// The reports for one other node.
#[derive(Debug, Default)]
struct Sent {
    number: u64,
    /// Whether it was sent all counts, so that changes suffice.
    has_all: bool,
}

/// The reports of one other node.
#[derive(Debug, Default)]
struct Received {
    newest: (Incarnation, u64),
    is_complete: bool,
    expires: Option<Mono>,
    next_request: Mono,
}

/// The first worker's exchange of counts with other nodes.
#[derive(Debug, Default)]
pub struct CountExchange {
    unsent: Counts,
    next_heartbeat: Mono,
    sent: SmallMap<NodeId, Sent>,
    received: SmallMap<NodeId, Received>,
}

impl CountExchange {
    /// Records a new count of this node.
    pub fn changed(&mut self, subscription: Subscription, count: u32) {
        self.unsent.insert(subscription, count);
    }

    /// Makes the next reports for this node contain all counts.
    pub fn resend_to(&mut self, node: NodeId) {
        self.sent.entry(node).or_default().has_all = false;
        self.next_heartbeat = Mono::default();
    }

    /// Whether there may be reports to send.
    pub fn is_due(&self, now: Mono) -> bool {
        !self.unsent.is_empty() || now >= self.next_heartbeat
    }

    /// The reports for these nodes, with their numbers.
    pub fn reports(
        &mut self,
        me: NodeId,
        counts: &SubscriberCounts,
        nodes: impl Iterator<Item = NodeId>,
        now: Mono,
    ) -> Vec<(NodeId, u64, CountReport)> {
        self.next_heartbeat = now + HEARTBEAT_INTERVAL;
        let changed = std::mem::take(&mut self.unsent);
        let mut reports = Vec::new();
        let Some(all) = counts.nodes.get(&me).filter(|all| !all.is_empty() || !changed.is_empty()) else {
            return reports;
        };
        for node in nodes {
            let sent = self.sent.entry(node).or_default();
            let replaces_all = !std::mem::replace(&mut sent.has_all, true);
            for report in split(if replaces_all { all } else { &changed }, replaces_all) {
                sent.number += 1;
                reports.push((node, sent.number, report));
            }
        }
        reports
    }

    /// Returns a report in the form to store, unless a later one has arrived first.
    pub fn accept(
        &mut self,
        from: NodeId,
        incarnation: Incarnation,
        number: u64,
        mut report: CountReport,
        now: Mono,
    ) -> Option<CountReport> {
        let received = self.received.entry(from).or_default();
        if (incarnation, number) <= received.newest {
            return None;
        }
        let is_next = received.newest == (incarnation, number.wrapping_sub(1));
        received.is_complete = report.replaces_all || received.is_complete && is_next;
        report.replaces_all |= incarnation != received.newest.0;
        received.newest = (incarnation, number);
        received.expires = Some(now + REPORT_TIMEOUT);
        Some(report)
    }

    /// Whether to ask this node for all its counts now.
    pub fn take_request(&mut self, node: NodeId, now: Mono) -> bool {
        let due = self.received.get_mut(&node).filter(|from| !from.is_complete && now >= from.next_request);
        due.map(|from| from.next_request = now + REPORT_TIMEOUT).is_some()
    }

    /// The next node that has stopped reporting.
    pub fn take_expired(&mut self, now: Mono) -> Option<NodeId> {
        let (node, from) =
            self.received.iter_mut().find(|(_, from)| from.expires.is_some_and(|at| now >= at))?;
        from.expires = None;
        from.is_complete = false;
        Some(*node)
    }
}

/// The counts in one or more reports.
fn split(counts: &Counts, replaces_all: bool) -> Vec<CountReport> {
    let mut full = Vec::new();
    let mut last = CountReport { replaces_all, counts: Vec::new() };
    let mut bytes = 0;
    for (subscription, count) in counts {
        if bytes >= REPORT_BYTES {
            full.push(std::mem::take(&mut last));
            bytes = 0;
        }
        bytes += subscription.weight_bytes();
        last.counts.push((subscription.clone(), *count));
    }
    full.push(last);
    full
}

#[cfg(test)]
mod tests {
    use super::*;

    const SENDER: NodeId = NodeId(1);
    const RECEIVER: NodeId = NodeId(2);

    #[derive(Default)]
    struct Pair {
        sender: (CountExchange, SubscriberCounts),
        receiver: (CountExchange, SubscriberCounts),
        incarnation: Incarnation,
        now: Mono,
    }

    impl Pair {
        fn set(&mut self, pattern: &str, count: u32) {
            let pattern = Subscription::Pattern(pattern.to_owned().into());
            self.sender.0.changed(pattern.clone(), count);
            self.sender.1.update(SENDER, CountReport { replaces_all: false, counts: vec![(pattern, count)] });
        }

        fn send(&mut self) -> Vec<(NodeId, u64, CountReport)> {
            self.sender.0.reports(SENDER, &self.sender.1, [RECEIVER].into_iter(), self.now)
        }

        /// Returns the number of patterns at the receiver.
        fn deliver(&mut self) -> usize {
            for (_, number, report) in self.send() {
                let mut accept =
                    || self.receiver.0.accept(SENDER, self.incarnation, number, report.clone(), self.now);
                self.receiver.1.update(SENDER, accept().expect("it is new"));
                assert_eq!(accept(), None, "a duplicate");
            }
            if self.receiver.0.take_request(SENDER, self.now) {
                self.sender.0.resend_to(RECEIVER);
            }
            self.receiver.1.patterns().count()
        }
    }

    #[test]
    fn a_heartbeat_reveals_a_lost_report() {
        let mut pair = Pair::default();
        assert!(pair.send().is_empty());
        for n in 0..3 {
            pair.set(&n.to_string().repeat(REPORT_BYTES), 1);
        }
        assert_eq!(pair.deliver(), 3);
        pair.set(&"0".repeat(REPORT_BYTES), 0);
        pair.send();
        assert_eq!([pair.deliver(), pair.deliver()], [3, 2]);
    }

    #[test]
    fn counts_end_with_a_restart_or_a_timeout() {
        let mut pair = Pair::default();
        pair.set("old", 1);
        assert_eq!(pair.deliver(), 1);
        pair.sender = Default::default();
        pair.incarnation = Incarnation(2);
        pair.set("new", 1);
        pair.send();
        assert_eq!([pair.deliver(), pair.deliver()], [0, 1]);
        let exchange = &mut pair.receiver.0;
        let later = pair.now + REPORT_TIMEOUT;
        assert_eq!(
            [pair.now, later, later].map(|now| exchange.take_expired(now)),
            [None, Some(SENDER), None]
        );
        assert!(exchange.take_request(SENDER, later) && !exchange.take_request(SENDER, later));
    }
}
