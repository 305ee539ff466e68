//! Keeps this node's copy of the cluster metadata (`worker::facts::LocalMetadata`) up to date.
//! `core::members` stores the copy in a file.
//!
//! A node with a replica of the metadata group copies that replica's state. Any other node fetches
//! it from a peer that announces a newer copy. So does a node whose replica has no leader, because
//! the replica may have been removed without its knowledge, and one whose replica is late, so that
//! a change of users never waits for a disk. Only the group's leader proposes changes.

use bytes::Bytes;
use group::Replicas;
use proto::ids::{GroupId, LogIndex, NodeId};
use proto::log::migration::Stage;
use proto::peer::{Announce, Message};
use worker::facts::Facts;
use worker::network::Outbox;

/// Whether the metadata is known to be the newest: its replica here serves as leader, or a majority
/// is reachable and no node has a newer one.
pub(crate) fn is_metadata_current(facts: &Facts, replicas: &Replicas) -> bool {
    let heard = facts.metadata.members.keys().filter_map(|node| facts.announcement_of(*node));
    let newest = heard.map(|announce| announce.metadata).max();
    replicas.leads_metadata()
        || facts.reaches_majority()
            && newest.is_some_and(|newest| (LogIndex(1)..=facts.metadata.index()).contains(&newest))
}

fn lagging_members(facts: &Facts) -> impl Iterator<Item = NodeId> + '_ {
    let members = facts.metadata.members.keys().copied();
    members.filter(|node| *node != facts.me && facts.peers.metadata_of(*node) < facts.metadata.index())
}

/// The members that may lack this node's metadata, unless they have been silent for a while.
pub(crate) fn outdated_members(facts: &Facts, outbox: &Outbox) -> Vec<NodeId> {
    lagging_members(facts).filter(|node| facts.answers(*node) || !outbox.is_absent(*node)).collect()
}

/// Whether every member has this node's metadata, or is silent for all nodes that have it. One that
/// is silent only here may still be in touch with a majority, and so would not know that it lags.
pub(crate) fn is_everywhere(facts: &Facts) -> bool {
    !lagging_members(facts).any(|node| facts.answers(node) || facts.peers.is_outdated_elsewhere(node))
}

/// Whether to fetch the copy that a peer has just announced. A replica that follows its leader has
/// until the peer's next announcement.
pub(crate) fn needs_copy(facts: &Facts, replicas: &Replicas, from: NodeId, announce: &Announce) -> bool {
    let is_newer = |announce: &Announce| announce.metadata > facts.metadata.index();
    is_newer(announce) && (!replicas.follows_metadata() || facts.announcement_of(from).is_some_and(is_newer))
}

/// Proposes a metadata change, if this node leads the metadata group.
pub(crate) fn propose_metadata(replicas: &mut Replicas, change: Bytes) {
    let group = replicas.groups.get_mut(&GroupId::METADATA).filter(|group| group.view().serves);
    if let Some(group) = group {
        group.leader().propose_metadata(change);
        replicas.dirty.insert(GroupId::METADATA);
    }
}

/// Sends the metadata to a node that has an older copy.
pub(crate) fn metadata_wanted(facts: &Facts, outbox: &mut Outbox, from: NodeId, have: LogIndex) {
    if have < facts.metadata.index() {
        let index = facts.metadata.index();
        let state = facts.metadata.encode();
        outbox.send(from, Message::MetadataCopy { index, state });
    }
}

/// Brings the shards that this worker leads to the cluster's stage of migration, which holds or
/// releases their expiry.
pub(crate) fn propose_migration(facts: &Facts, replicas: &mut Replicas) {
    if facts.metadata.stage() == Stage::default() {
        return;
    }
    for (id, group) in replicas.groups.iter_mut() {
        if group.shard().is_some_and(|shard| shard.migration() < facts.metadata.stage())
            && group.view().serves
        {
            group.leader().propose_migration(facts.metadata.stage());
            replicas.dirty.insert(*id);
        }
    }
}

/// The error for a build that is too old for the cluster.
pub(crate) fn outdated(used: u8, spoken: u8) -> String {
    format!(
        "the cluster uses peer protocol version {used}, but this build supports at most version {spoken}; start a newer version of Quartet on this data directory"
    )
}
