//! Replicas compare digests of their whole state, and one that differs from a majority is
//! quarantined.
//!
//! Equal logs produce equal states, unless memory is corrupted or a machine computes something
//! differently. Raft cannot detect that, because it agrees on entries and not on their effects. So
//! each replica hashes its state at every `EVERY_ENTRIES`th entry and whenever the log is idle,
//! and sends the digests to the others.
//!
//! Each difference is reported as an event. A replica that differs from an agreeing majority drops
//! its state and is rebuilt, like one that has lost its disk (`rebuild`,
//! `docs/internals/failures.md`, *Diverged replicas*). Without such a majority the correct state is
//! unknown, and nothing else happens.
//!
//! Invariants: a replica quarantines only itself. Only digests at the same index are compared. At
//! most `MAX_DIGESTS` digests are kept for each replica of a group.
//!
//! This does not detect corruption of values that no write touches. A slot's digest is updated
//! incrementally, and never recomputed from its values.

use crate::Group;
use maps::{GroupMap, SmallMap};
use metadata::routing::Routing;
use proto::ids::{GroupId, LogIndex, NodeId};
use proto::peer::{Message, StateDigest};
use proto::time::Mono;
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;
use worker::event::Event;
use worker::network::Outbox;

/// Every replica of a group hashes its state at each multiple of this many entries.
pub(crate) const EVERY_ENTRIES: u64 = 1_024;
/// The number of newest hashes that are kept of each replica.
const MAX_DIGESTS: usize = 4;
/// How often a node sends its digests, and hashes idle groups.
const INTERVAL: Duration = Duration::from_secs(1);
/// The newest hash is sent again once in this many rounds, because messages get lost.
const RESEND_EVERY_ROUNDS: u64 = 8;

/// An entry, and the hash of the state after it.
type Point = (LogIndex, u128);

/// The hashes of one group's replicas.
#[derive(Debug, Default)]
struct GroupDigests {
    own: VecDeque<Point>,
    others: SmallMap<NodeId, VecDeque<Point>>,
    sent: LogIndex,
    /// The last applied entry in the last round.
    previous_applied: LogIndex,
    /// Differences that were already reported.
    reported: BTreeSet<(NodeId, LogIndex)>,
}

/// The result of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Finding {
    /// Another node's state differs from this node's.
    Differs { index: LogIndex, node: NodeId },
    /// A majority of the voters agrees on a state that differs from this node's.
    Minority { index: LogIndex },
}

/// The parts of the node that the comparison may use during one call.
pub struct DigestContext<'a> {
    /// The monotonic clock.
    pub now: Mono,
    /// Which nodes replicate a group.
    pub routing: &'a Routing,
    /// The groups of this node, read-only.
    pub groups: &'a GroupMap<Group>,
    /// Messages to send.
    pub outbox: &'a mut Outbox,
    /// Events to report.
    pub events: &'a mut Vec<Event>,
}

/// The hashes of all groups.
#[derive(Debug, Default)]
pub struct Digests {
    groups: SmallMap<GroupId, GroupDigests>,
    next: Mono,
    rounds: u64,
    /// Local replicas to quarantine as soon as no operation in flight needs them.
    diverged: SmallMap<GroupId, LogIndex>,
}

fn keep(points: &mut VecDeque<Point>, point: Point) {
    points.retain(|(index, _)| *index != point.0);
    points.push_back(point);
    if points.len() > MAX_DIGESTS {
        points.pop_front();
    }
}

fn at(points: &VecDeque<Point>, index: LogIndex) -> Option<u128> {
    points.iter().find(|(known, _)| *known == index).map(|(_, digest)| *digest)
}

impl GroupDigests {
    /// Compares the hashes at one entry. Only voters can outvote a replica, and never a single one.
    fn compare(&mut self, index: LogIndex, voters: &[NodeId]) -> Vec<Finding> {
        let Some(own) = at(&self.own, index) else { return Vec::new() };
        let peers: Vec<(NodeId, u128)> = self
            .others
            .iter()
            .filter_map(|(node, points)| at(points, index).map(|digest| (*node, digest)))
            .collect();
        let mut findings = Vec::new();
        for (node, _) in peers.iter().filter(|(_, digest)| *digest != own) {
            if self.reported.insert((*node, index)) {
                findings.push(Finding::Differs { index, node: *node });
            }
        }
        while self.reported.len() > 4 * MAX_DIGESTS * (1 + self.others.len()) {
            self.reported.pop_first();
        }
        let agree = |digest: u128| {
            peers.iter().filter(|(node, other)| *other == digest && voters.contains(node)).count()
        };
        if peers.iter().any(|(_, digest)| *digest != own && agree(*digest) > (voters.len() / 2).max(1)) {
            findings.push(Finding::Minority { index });
        }
        findings
    }
}

impl Digests {
    /// Records the digest of the local state at an entry.
    pub(crate) fn own(
        &mut self,
        group: GroupId,
        index: LogIndex,
        digest: u128,
        voters: &[NodeId],
    ) -> Vec<Finding> {
        let known = self.groups.entry(group).or_default();
        keep(&mut known.own, (index, digest));
        known.compare(index, voters)
    }

    /// Records a digest from another replica.
    pub(crate) fn record_peer(
        &mut self,
        group: GroupId,
        node: NodeId,
        index: LogIndex,
        digest: u128,
        voters: &[NodeId],
    ) -> Vec<Finding> {
        let known = self.groups.entry(group).or_default();
        keep(known.others.entry(node).or_default(), (index, digest));
        known.compare(index, voters)
    }

    /// Drops all digests of a group whose local replica is removed or rebuilt.
    pub fn forget(&mut self, group: GroupId) {
        self.groups.remove(&group);
        self.diverged.remove(&group);
    }
}

impl Digests {
    /// Hashes idle groups and sends the digests to the other replicas. Called once per tick, and
    /// runs once per `INTERVAL`.
    pub fn compare(&mut self, ctx: &mut DigestContext<'_>) {
        if ctx.now < self.next {
            return;
        }
        self.next = ctx.now + INTERVAL;
        self.rounds += 1;
        let mut idle = Vec::new();
        for (id, group) in ctx.groups.iter() {
            let known = self.groups.entry(*id).or_default();
            let applied = group.applied();
            if std::mem::replace(&mut known.previous_applied, applied) == applied
                && applied.0 > 0
                && at(&known.own, applied).is_none()
                && !group.replica_ref().frozen()
            {
                idle.push((*id, applied, group.machine.digest()));
            }
        }
        for (id, index, digest) in idle {
            self.hashed(ctx, id, index, digest);
        }
        self.send_digests(ctx);
    }

    /// Sends new digests to the other replicas, and periodically resends the newest.
    fn send_digests(&mut self, ctx: &mut DigestContext<'_>) {
        let again = self.rounds.is_multiple_of(RESEND_EVERY_ROUNDS);
        let me = ctx.outbox.me();
        let mut outgoing: SmallMap<NodeId, Vec<StateDigest>> = SmallMap::new();
        for (id, known) in &mut self.groups {
            let Some((newest, _)) = known.own.back().copied() else { continue };
            for &(index, digest) in &known.own {
                if index > known.sent || (again && index == newest) {
                    for &peer in ctx.routing.replicas(*id).iter().filter(|peer| **peer != me) {
                        outgoing.entry(peer).or_default().push(StateDigest { group: *id, index, digest });
                    }
                }
            }
            known.sent = newest;
        }
        for (peer, digests) in outgoing {
            ctx.outbox.send(peer, Message::StateDigests { digests });
        }
    }

    /// A replica of this node has hashed its state.
    pub fn hashed(&mut self, ctx: &mut DigestContext<'_>, id: GroupId, index: LogIndex, digest: u128) {
        let findings = self.own(id, index, digest, ctx.routing.voters(id));
        self.found(ctx, id, findings);
    }

    /// Another node has sent its hashes.
    pub fn receive(&mut self, ctx: &mut DigestContext<'_>, from: NodeId, digests: Vec<StateDigest>) {
        for StateDigest { group, index, digest } in digests {
            if ctx.routing.replicas(group).contains(&from) && ctx.groups.contains_key(&group) {
                let findings = self.record_peer(group, from, index, digest, ctx.routing.voters(group));
                self.found(ctx, group, findings);
            }
        }
    }

    fn found(&mut self, ctx: &mut DigestContext<'_>, group: GroupId, findings: Vec<Finding>) {
        for finding in findings {
            match finding {
                Finding::Differs { index, node } => {
                    ctx.events.push(Event::StateDiffers { group, index, node });
                }
                Finding::Minority { index } => drop(self.diverged.insert(group, index)),
            }
        }
    }

    /// The local replicas that differ from a majority, with the index at which they did. The core
    /// quarantines them as soon as no operation in flight needs them.
    pub fn diverged(&self) -> Vec<(GroupId, LogIndex)> {
        self.diverged.iter().map(|(id, index)| (*id, *index)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GROUP: GroupId = GroupId(3);

    fn voters(count: u64) -> Vec<NodeId> {
        (1..=count).map(NodeId).collect()
    }

    fn differs(index: u64, node: u64) -> Finding {
        Finding::Differs { index: LogIndex(index), node: NodeId(node) }
    }

    #[test]
    fn diverged_replica_detects_itself_and_is_reported_by_others() {
        let mut odd = Digests::default();
        assert_eq!(odd.own(GROUP, LogIndex(8), 1, &voters(3)), []);
        assert_eq!(odd.record_peer(GROUP, NodeId(2), LogIndex(8), 7, &voters(3)), [differs(8, 2)]);
        let found = odd.record_peer(GROUP, NodeId(3), LogIndex(8), 7, &voters(3));
        assert_eq!(found, [differs(8, 3), Finding::Minority { index: LogIndex(8) }]);

        let mut even = Digests::default();
        assert_eq!(even.record_peer(GROUP, NodeId(1), LogIndex(8), 1, &voters(3)), []);
        assert_eq!(even.record_peer(GROUP, NodeId(3), LogIndex(8), 7, &voters(3)), []);
        assert_eq!(even.own(GROUP, LogIndex(8), 7, &voters(3)), [differs(8, 1)]);
        assert_eq!(even.own(GROUP, LogIndex(8), 7, &voters(3)), [], "a difference is reported once");
    }

    #[test]
    fn difference_without_a_majority_is_only_reported() {
        let mut of_two = Digests::default();
        of_two.own(GROUP, LogIndex(8), 1, &voters(2));
        assert_eq!(of_two.record_peer(GROUP, NodeId(2), LogIndex(8), 7, &voters(2)), [differs(8, 2)]);
        let mut of_five = Digests::default();
        of_five.own(GROUP, LogIndex(8), 1, &voters(5));
        of_five.record_peer(GROUP, NodeId(2), LogIndex(8), 7, &voters(5));
        assert_eq!(of_five.record_peer(GROUP, NodeId(3), LogIndex(8), 7, &voters(5)), [differs(8, 3)]);
    }

    #[test]
    fn learners_outvote_no_replica() {
        let mut digests = Digests::default();
        digests.own(GROUP, LogIndex(8), 1, &voters(3));
        for node in 3..9 {
            assert_eq!(
                digests.record_peer(GROUP, NodeId(node), LogIndex(8), 7, &voters(3)),
                [differs(8, node)]
            );
        }
    }

    #[test]
    fn digests_at_different_indexes_are_not_compared() {
        let mut digests = Digests::default();
        digests.own(GROUP, LogIndex(8), 1, &voters(3));
        assert_eq!(digests.record_peer(GROUP, NodeId(2), LogIndex(9), 7, &voters(3)), []);
        assert_eq!(digests.record_peer(GROUP, NodeId(3), LogIndex(9), 7, &voters(3)), []);
        assert_eq!(digests.own(GROUP, LogIndex(9), 7, &voters(3)), []);
        for index in 10..30 {
            digests.record_peer(GROUP, NodeId(2), LogIndex(index), 7, &voters(3));
        }
        assert_eq!(digests.groups[&GROUP].others[&NodeId(2)].len(), MAX_DIGESTS);
    }
}
