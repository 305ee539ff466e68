//! This node's copy of the cluster metadata: members, shard map, settings and users. It is also
//! stored in a file.
//!
//! A node with a replica of the metadata group copies that replica's state. Any other node fetches
//! it from a peer that announces a newer copy. So does a node whose replica has no leader, because
//! the replica may have been removed without its knowledge. Only the group's leader proposes
//! changes.

use crate::env::Env;
use bytes::Bytes;
use metadata::state::MetadataState;
use proto::ids::{GroupId, LogIndex, NodeId};
use proto::key_events::{self, KeyEvents};
use proto::migration::Stage;
use proto::peer::Message;

/// The copy, with the settings that every request needs in parsed form.
pub(crate) struct LocalMetadata {
    state: MetadataState,
    index: LogIndex,
    key_events: KeyEvents,
    migration: Stage,
}

impl LocalMetadata {
    pub(crate) fn new(index: LogIndex, state: MetadataState) -> LocalMetadata {
        let letters = state.settings.get(key_events::SETTING);
        let key_events = letters.and_then(|letters| KeyEvents::parse(letters.as_bytes())).unwrap_or_default();
        LocalMetadata { index, key_events, migration: state.migration(), state }
    }

    /// The position in the metadata group's log to which the copy corresponds.
    pub(crate) fn index(&self) -> LogIndex {
        self.index
    }

    pub(crate) fn advance_to(&mut self, index: LogIndex) {
        self.index = index;
    }

    /// The cluster's keyspace notification setting.
    pub(crate) fn key_events(&self) -> KeyEvents {
        self.key_events
    }

    /// The cluster's stage of migration.
    #[inline]
    pub(crate) fn stage(&self) -> Stage {
        self.migration
    }
}

impl std::ops::Deref for LocalMetadata {
    type Target = MetadataState;

    fn deref(&self) -> &MetadataState {
        &self.state
    }
}

/// Proposes a metadata change, if this node leads the metadata group.
pub(crate) fn propose_metadata(env: &mut Env, change: Bytes) {
    let group = env.groups.get_mut(&GroupId::METADATA).filter(|group| group.view().serves);
    if let Some(group) = group {
        group.leader().propose_metadata(change);
        env.dirty.insert(GroupId::METADATA);
    }
}

/// Sends the metadata to a node that has an older copy.
pub(crate) fn metadata_wanted(env: &mut Env, from: NodeId, have: LogIndex) {
    if have < env.metadata.index() {
        let index = env.metadata.index();
        let state = env.metadata.encode();
        env.outbox.send(from, Message::MetadataCopy { index, state });
    }
}

/// Brings the shards that this worker leads to the cluster's stage of migration, which holds or
/// releases their expiry.
pub(crate) fn propose_migration(env: &mut Env) {
    if env.metadata.stage() == Stage::default() {
        return;
    }
    for (id, group) in env.groups.iter_mut() {
        if group.shard().is_some_and(|shard| shard.migration() < env.metadata.stage()) && group.view().serves
        {
            group.leader().propose_migration(env.metadata.stage());
            env.dirty.insert(*id);
        }
    }
}

/// The error for a build that is too old for the cluster.
pub(crate) fn outdated(used: u8, spoken: u8) -> String {
    format!(
        "the cluster uses peer protocol version {used}, but this build supports at most version {spoken}; start a newer version of Quartet on this data directory"
    )
}
