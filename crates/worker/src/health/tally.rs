//! Counts the members' reports of slow peers, and marks the nodes that a majority of their
//! region reports, or of all voters for another cause than the round trip.
//!
//! The marks depend only on the members and their current reports. So all nodes that receive those
//! mark the same nodes and plan the same leaders. One slow link marks no node, because only its two
//! ends report each other.
//!
//! A member repeats its report with each announcement, and withdraws it by no longer sending it.
//!
//! Invariant: at most a minority of the members is marked. Reports that were made at different
//! times can name more, and those with the lowest IDs that have not recovered are then marked
//! first.

use super::minority;
use crate::event::Event;
use maps::SmallMap;
use proto::ids::NodeId;
use proto::limits::MAX_NODES;
use proto::peer::{SlowCause, SlowPeer};
use proto::time::Mono;
use std::collections::BTreeSet;
use std::time::Duration;

/// A report counts for this long. That covers a pause of its sender, or a quick restart and the
/// time until the sender has checked its peers again.
const REPORT_TTL: Duration = Duration::from_secs(10);

#[derive(Clone, Debug)]
struct Report {
    slow: Vec<SlowPeer>,
    received: Mono,
}

/// The reports and the marks. Only the first worker has them.
#[derive(Clone, Debug, Default)]
pub struct Tally {
    reports: SmallMap<NodeId, Report>,
    marked: SmallMap<NodeId, SlowPeer>,
    /// The number of members at the last count.
    members: usize,
}

impl Tally {
    /// Replaces a node's report. One that is longer than any cluster is ignored.
    pub fn record(&mut self, from: NodeId, slow: Vec<SlowPeer>, now: Mono) {
        if slow.len() <= MAX_NODES {
            self.reports.insert(from, Report { slow, received: now });
        }
    }

    /// Updates the marks, and adds an event for each change. Each region has its members in
    /// ascending order, and so has `voters`.
    pub fn count(
        &mut self,
        me: NodeId,
        regions: &[Vec<NodeId>],
        voters: &[NodeId],
        now: Mono,
        events: &mut Vec<Event>,
    ) {
        self.members = regions.iter().map(Vec::len).sum();
        let is_member = |node: &NodeId| regions.iter().any(|members| members.contains(node));
        self.reports.retain(|from, report| is_member(from) && now - report.received < REPORT_TTL);
        let mut marked = SmallMap::new();
        for members in regions {
            let slow = self.verdicts(members, |_| true).into_iter();
            marked.extend(slow.take(minority(members.len())).map(|peer| (peer.node, peer)));
        }
        for peer in self.verdicts(voters, |it| it != SlowCause::RoundTrip) {
            if marked.len() < minority(voters.len()) {
                marked.insert(peer.node, peer);
            }
        }
        let nodes: BTreeSet<NodeId> = marked.keys().chain(self.marked.keys()).copied().collect();
        let cause_in = |marks: &SmallMap<NodeId, SlowPeer>, node| marks.get(&node).map(|peer| peer.cause);
        for node in
            nodes.into_iter().filter(|node| marked.contains_key(node) != self.marked.contains_key(node))
        {
            events.push(Event::SlowNode { node, is_own: node == me, cause: cause_in(&marked, node) });
        }
        self.marked = marked;
    }

    /// The verdicts of these members on each other, with the recovered nodes last.
    fn verdicts(&self, members: &[NodeId], counts: fn(SlowCause) -> bool) -> Vec<SlowPeer> {
        let mut slow: Vec<_> =
            members.iter().filter_map(|node| self.verdict(*node, members, counts)).collect();
        slow.sort_by_key(|peer| peer.has_recovered);
        slow
    }

    /// What these members report about a node, if a majority of them reports a cause that counts.
    fn verdict(&self, node: NodeId, members: &[NodeId], counts: fn(SlowCause) -> bool) -> Option<SlowPeer> {
        let report_of =
            |from| self.reports.get(from)?.slow.iter().find(|it| it.node == node && counts(it.cause));
        let reports = || members.iter().filter_map(report_of);
        let worst = reports().min_by_key(|report| (report.has_recovered, report.cause))?;
        (reports().count() > members.len() / 2).then_some(*worst)
    }

    /// Why a node counts as slow, if it does.
    pub fn mark(&self, node: NodeId) -> Option<SlowPeer> {
        self.marked.get(&node).copied()
    }

    /// The links that one of their ends reports for their loss of packets, in both directions.
    pub fn lossy_links(&self) -> BTreeSet<(NodeId, NodeId)> {
        let all =
            self.reports.iter().flat_map(|(from, report)| report.slow.iter().map(move |it| (*from, it)));
        let lossy = all.filter(|(_, peer)| peer.cause == SlowCause::PacketLoss);
        lossy.flat_map(|(from, peer)| [(from, peer.node), (peer.node, from)]).collect()
    }
}

#[cfg(debug_assertions)]
impl Tally {
    /// Panics if an invariant of this type is violated.
    pub fn check_invariants(&self) {
        assert!(self.marked.len() <= minority(self.members), "more than a minority is marked as slow");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIVE: [NodeId; 5] = [NodeId(1), NodeId(2), NodeId(3), NodeId(4), NodeId(5)];

    fn with_reports(reports: &[(u64, &[u64])]) -> Tally {
        with_reports_of(SlowCause::RoundTrip, reports)
    }

    fn with_reports_of(cause: SlowCause, reports: &[(u64, &[u64])]) -> Tally {
        let peer = |node: &u64| SlowPeer { node: NodeId(*node), cause, has_recovered: false };
        let mut tally = Tally::default();
        for (from, slow) in reports {
            tally.record(NodeId(*from), slow.iter().map(peer).collect(), Mono(0));
        }
        tally
    }

    fn marked(reports: &[(u64, &[u64])]) -> Vec<u64> {
        let mut tally = with_reports(reports);
        tally.count(NodeId(1), &[FIVE.into()], &FIVE, Mono(0), &mut Vec::new());
        tally.marked.keys().map(|node| node.0).collect()
    }

    #[test]
    fn a_mark_needs_valid_reports_from_a_majority_of_the_members() {
        assert_eq!(marked(&[(1, &[5]), (2, &[4, 5]), (3, &[4, 5])]), [5]);
        assert!(marked(&[(1, &[5]), (2, &[5, 5]), (2, &[5, 5])]).is_empty(), "a member counts once");
        assert!(marked(&[(1, &[5]), (2, &[5]), (9, &[5])]).is_empty(), "node 9 is not a member");
        assert!(marked(&[(1, &[9]), (2, &[9]), (3, &[9])]).is_empty());
        assert!(marked(&[(1, &[5]), (2, &[5]), (3, &[5; MAX_NODES + 1])]).is_empty());
    }

    #[test]
    fn only_the_reports_of_its_own_region_mark_a_node_for_its_round_trip() {
        let mut tally = with_reports(&[(1, &[3, 5]), (2, &[3, 5]), (3, &[5]), (4, &[5])]);
        tally.count(NodeId(1), &[FIVE[..3].into(), FIVE[3..].into()], &FIVE, Mono(0), &mut Vec::new());
        assert!(tally.marked.keys().eq(&[NodeId(3)]));
    }

    #[test]
    fn the_voters_of_all_regions_mark_a_node_for_its_disk() {
        let mut tally = with_reports_of(SlowCause::Disk, &[(1, &[3]), (2, &[3])]);
        let regions = [1, 2, 3].map(|node| vec![NodeId(node)]);
        tally.count(NodeId(1), &regions, &FIVE[..3], Mono(0), &mut Vec::new());
        assert!(tally.marked.keys().eq(&[NodeId(3)]));
    }

    #[test]
    fn a_majority_is_never_marked() {
        let reports: [(u64, &[u64]); 5] = [(1, &[3, 4]), (2, &[3, 5]), (3, &[4, 5]), (4, &[3, 5]), (5, &[4])];
        assert_eq!(marked(&reports), [3, 4]);
    }

    #[test]
    fn a_mark_ends_when_its_reports_expire_and_each_change_is_one_event() {
        let mut tally = with_reports(&[(2, &[1]), (3, &[1]), (4, &[1])]);
        let mut count = |seconds| {
            let mut events = Vec::new();
            tally.count(
                NodeId(1),
                &[FIVE.into()],
                &FIVE,
                Mono(0) + Duration::from_secs(seconds),
                &mut events,
            );
            events
        };
        let event = |cause| vec![Event::SlowNode { node: NodeId(1), is_own: true, cause }];
        assert_eq!(
            [0, 9, 10, 11].map(&mut count),
            [event(Some(SlowCause::RoundTrip)), vec![], event(None), vec![]]
        );
    }
}
