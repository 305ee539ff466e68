//! Raises the peer protocol version that the cluster uses (`docs/internals/membership.md`,
//! *Versions*).
//!
//! A new or restored cluster, and the data of an earlier release, start below the oldest version
//! that this build supports. Every peer that passes the handshake supports that version, so a
//! quorum is enough to enable it. The coordinator holds its clients' requests until then. A newer
//! version needs an offer from every member, so one member can hold an upgrade by making none.
//!
//! The metadata group's leader proposes the version. It need not consider a cluster that the
//! previous release keeps below the oldest version, because the driver stops a node that meets one.

use metadata::state::{Change, INITIAL_PROTOCOL_SETTING, PROTOCOL_SETTING};
use proto::ids::NodeId;
use proto::peer::versions::Versions;
use proto::time::Mono;
use std::time::Duration;
use worker::facts::Facts;
use worker::network::Outbox;

/// How often a node repeats its proposal.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Decides when this node proposes a version.
#[derive(Debug, Default)]
pub(crate) struct VersionProposer {
    proposed_at: Option<Mono>,
}

impl VersionProposer {
    /// The version that the metadata group's leader proposes now, if any. The cluster uses `used`,
    /// and all its members support `common`.
    pub(crate) fn poll(&mut self, used: u8, common: Option<u8>, now: Mono) -> Option<u8> {
        let version = common.unwrap_or_default().max(Versions::OURS.oldest);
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

/// See `Core::may_raise_version`.
pub(crate) fn may_raise_version(facts: &Facts) -> bool {
    let next = facts.metadata.protocol() + 1;
    member_versions(facts).all(|newest| newest.is_none_or(|newest| newest >= next))
}

/// Proposes a version. For a new cluster it is also the initial one, unless the previous release
/// must be able to share the cluster.
pub(crate) fn propose_version(facts: &Facts, outbox: &mut Outbox, version: u8) {
    let is_new = facts.routing.awaits_protocol() && !facts.config.initial_versions.is_empty();
    let value = version.to_string();
    let change = if is_new && version > Versions::PARTS {
        let names = [INITIAL_PROTOCOL_SETTING, PROTOCOL_SETTING];
        Change::Settings(names.map(|name| (name.to_owned(), value.clone())).into())
    } else {
        Change::Setting { name: PROTOCOL_SETTING.to_owned(), value }
    };
    outbox.propose_to_metadata(&facts.routing, &change);
}

/// The newest version that all members offer, if this node knows it.
pub(crate) fn common_version(facts: &Facts) -> Option<u8> {
    // `None` is less than every version, so one unknown version leaves the result unknown.
    member_versions(facts).min().flatten()
}

/// The version that a node proposes ahead of a change, if the cluster seems to have none. It may
/// not lead, and only an initial member can then be sure that it knows all members.
pub(crate) fn first_version(facts: &Facts) -> u8 {
    let common = if facts.config.initial_versions.is_empty() { None } else { common_version(facts) };
    common.unwrap_or_default().max(Versions::OURS.oldest)
}

/// The newest version that each member offers, if this node knows it. A silent member does
/// not count if it was replaced, or was removed and has no replicas: it will not return.
fn member_versions(facts: &Facts) -> impl Iterator<Item = Option<u8>> {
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
        if facts.routing.awaits_protocol() {
            return facts.peers.speaks(node).or_else(|| facts.config.initial_versions.get(&node).copied());
        }
        if facts.answers(node) { facts.peers.speaks(node) } else { None }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLDEST: u8 = Versions::OURS.oldest;

    fn at(ms: u64) -> Mono {
        Mono(0) + Duration::from_millis(ms)
    }

    #[test]
    fn a_leader_needs_every_member_only_for_a_version_after_the_oldest() {
        let poll = |used, common| VersionProposer::default().poll(used, common, at(0));
        assert_eq!(poll(Versions::FIRST, None), Some(OLDEST));
        assert_eq!(poll(OLDEST, None), None);
        assert_eq!(poll(OLDEST, Some(OLDEST)), None);
        assert_eq!(poll(Versions::FIRST, Some(OLDEST + 1)), Some(OLDEST + 1));
    }

    #[test]
    fn a_proposal_is_repeated_at_intervals() {
        let mut proposer = VersionProposer::default();
        let proposals = [0, 50, 100].map(|ms| proposer.poll(Versions::FIRST, None, at(ms)));
        assert_eq!(proposals, [Some(OLDEST), None, Some(OLDEST)]);
    }
}
