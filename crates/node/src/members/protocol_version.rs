//! Raises the peer protocol version that the cluster uses (`docs/internals/protocol.md`,
//! *Versions*).
//!
//! A new or restored cluster, and the data of an earlier release, start below the oldest version
//! that this build supports. Every peer that passes the handshake supports that version, so a
//! quorum is enough to enable it. The coordinator holds its clients' requests until then. A newer
//! version needs an offer from every member, so one member can hold an upgrade by making none.
//!
//! The metadata group's leader proposes the version. A leader of the previous release waits for
//! every member in any case, so another node proposes the oldest version in its place. Until a
//! node of that release learns of the new version, it sends the messages of the one before, which
//! are a part of the oldest one's.
//!
//! A running node of the previous release may hold the cluster below the oldest version. This node
//! then proposes nothing, and stops.

use metadata::state::{Change, PROTOCOL_SETTING};
use proto::ids::NodeId;
use proto::time::Mono;
use proto::versions::Versions;
use std::time::Duration;
use worker::facts::Facts;
use worker::network::Outbox;

/// How often a node repeats its proposal.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// How long a follower leaves an unchanged version to the leader, which may know of a newer one.
const LEADER_TIMEOUT: Duration = Duration::from_secs(1);

/// Decides when this node proposes a version.
#[derive(Debug, Default)]
pub(crate) struct VersionProposer {
    proposed_at: Option<Mono>,
    /// The metadata group's leader and the cluster's version, and since when both are unchanged.
    unchanged: Option<((NodeId, u8), Mono)>,
}

impl VersionProposer {
    /// The version that `me` proposes now, if any. The cluster uses `used`, and all its members
    /// support `common`.
    pub(crate) fn poll(
        &mut self,
        me: NodeId,
        leader: NodeId,
        used: u8,
        common: Option<u8>,
        now: Mono,
    ) -> Option<u8> {
        self.unchanged.take_if(|(seen, _)| *seen != (leader, used));
        let (_, since) = *self.unchanged.get_or_insert(((leader, used), now));
        let oldest = Versions::OURS.oldest;
        let version = match common {
            Some(common) if leader == me => common.max(oldest),
            _ if leader == me || now - since >= LEADER_TIMEOUT => oldest,
            _ => return None,
        };
        if version <= used || self.proposed_at.is_some_and(|at| now - at < RETRY_INTERVAL) {
            return None;
        }
        self.proposed_at = Some(now);
        Some(version)
    }
}

/// The newest version to which this node lets the cluster switch.
pub(crate) fn offered_version(facts: &Facts) -> u8 {
    if facts.config.holds_upgrade {
        facts.metadata.protocol().max(Versions::OURS.oldest)
    } else {
        facts.config.speaks
    }
}

/// Whether a peer that offers this version holds the cluster below the oldest one of this build.
pub(crate) fn is_held_too_early(facts: &Facts, offer: u8) -> bool {
    facts.routing.awaits_protocol() && offer < Versions::OURS.oldest
}

/// Whether a running member does that, or has yet to announce its offer, which then counts as 0.
pub(crate) fn may_be_held_too_early(facts: &Facts) -> bool {
    let mut announced = facts.metadata.members.keys().filter_map(|node| facts.announcement_of(*node));
    announced.any(|announce| is_held_too_early(facts, announce.newest_protocol))
}

/// See `Core::may_raise_version`.
pub(crate) fn may_raise_version(facts: &Facts) -> bool {
    let next = facts.metadata.protocol() + 1;
    member_versions(facts).all(|newest| newest.is_none_or(|newest| newest >= next))
}

pub(crate) fn propose_version(facts: &Facts, outbox: &mut Outbox, version: u8) {
    let name = PROTOCOL_SETTING.to_owned();
    let value = version.to_string();
    outbox.propose_to_metadata(&facts.routing, &Change::Setting { name, value });
}

/// The newest version that each member offers, if this node knows it. A silent member does
/// not count if it was replaced, or was removed and has no replicas: it will not return.
pub(crate) fn member_versions(facts: &Facts) -> impl Iterator<Item = Option<u8>> {
    let membership = &facts.metadata.membership;
    let is_gone = |node: NodeId| {
        facts.metadata.is_replaced(node)
            || membership.removed.contains(&node) && !membership.has_replicas(node)
    };
    let members = facts.metadata.members.keys().copied();
    members.filter(move |node| facts.answers(*node) || !is_gone(*node)).map(|node| {
        if node == facts.me {
            return Some(offered_version(facts));
        }
        // A silent member may return with the previous release, or hold the upgrade. Only a
        // cluster that does not serve yet relies on its last offer.
        let offer = facts.peers.speaks(node).or_else(|| facts.config.initial_versions.get(&node).copied());
        offer.filter(|_| facts.answers(node) || facts.routing.awaits_protocol())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: NodeId = NodeId(1);
    const OLDEST: u8 = Versions::OURS.oldest;

    fn at(ms: u64) -> Mono {
        Mono(0) + Duration::from_millis(ms)
    }

    #[test]
    fn a_leader_needs_every_member_only_for_a_version_after_the_oldest() {
        let poll = |used, common| VersionProposer::default().poll(ME, ME, used, common, at(0));
        assert_eq!(poll(Versions::FIRST, None), Some(OLDEST));
        assert_eq!(poll(OLDEST, None), None);
        assert_eq!(poll(OLDEST, Some(OLDEST)), None);
        assert_eq!(poll(Versions::FIRST, Some(OLDEST + 1)), Some(OLDEST + 1));
    }

    #[test]
    fn a_follower_proposes_the_oldest_version_once_the_leader_has_stopped_raising_it() {
        let mut proposer = VersionProposer::default();
        let mut poll = |leader, used, ms| proposer.poll(ME, NodeId(leader), used, Some(OLDEST + 1), at(ms));
        assert_eq!(poll(2, 6, 0), None);
        assert_eq!(poll(2, 7, 1_000), None, "the leader is raising it");
        assert_eq!(poll(3, 7, 2_000), None, "the leader is new");
        assert_eq!(poll(3, 7, 3_000), Some(OLDEST));
        assert_eq!(poll(3, 7, 3_050), None);
        assert_eq!(poll(3, 7, 3_100), Some(OLDEST));
        assert_eq!([poll(3, OLDEST, 4_000), poll(3, OLDEST, 9_000)], [None, None]);
    }
}
