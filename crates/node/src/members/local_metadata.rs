//! This node's copy of the cluster metadata: members, shard map, settings and users. It is also
//! stored in a file.
//!
//! A node with a replica of the metadata group copies that replica's state. Any other node fetches
//! it from a peer that announces a newer copy. So does a node whose replica has no leader, because
//! the replica may have been removed without its knowledge. Only the group's leader proposes
//! changes.

use crate::Core;
use bytes::Bytes;
use instruments::marks::{Mark, reached};
use metadata::state::MetadataState;
use proto::eviction::EvictionSettings;
use proto::ids::{GroupId, LogIndex, NodeId};
use proto::key_events::{self, KeyEvents};
use proto::peer::Message;
use storage::metadata_copy;
use worker::io::Output;
use worker::siblings::messages::WorkerMessage;

impl Core {
    /// Whether the replica here keeps the copy up to date.
    pub(crate) fn follows_metadata(&self) -> bool {
        let replica = self.groups.get(&GroupId::METADATA).map(|group| group.replica_ref());
        replica.is_some_and(|replica| replica.view().leader.0 != 0 && replica.is_named())
    }

    /// Whether enough nodes are reachable to change the metadata: a quorum of the group's voters,
    /// and half of the voting members. Every majority that [`Core::is_metadata_current`] counts
    /// then includes one of them.
    pub fn can_change_metadata(&self) -> bool {
        let geography = self.routing.geography();
        let members = geography.voting_members().filter(|node| self.answers(*node)).count();
        let has_quorum = self.metadata.membership.groups.get(&GroupId::METADATA).is_some_and(|group| {
            group.now.voters.iter().filter(|voter| self.answers(voter.node())).count() >= group.now.quorum()
        });
        has_quorum && 2 * members >= geography.active_voting_members()
    }

    /// Whether the metadata can be changed, and every reachable node has a copy at least as new as
    /// this node's.
    pub fn is_metadata_everywhere(&self) -> bool {
        let members = &self.metadata.members;
        let heard = members.keys().filter_map(|node| self.peers.get(*node, self.now.mono));
        let mut heard = heard.filter(|(_, is_silent, _)| !is_silent);
        heard.all(|(_, _, announce)| announce.metadata >= self.metadata_index) && self.can_change_metadata()
    }

    /// Whether the copy is known to be the newest: the replica here serves as the leader, or a
    /// majority is reachable and no node has a newer one.
    pub fn is_metadata_current(&self) -> bool {
        let heard = self.metadata.members.keys().filter_map(|node| self.peers.get(*node, self.now.mono));
        let newest =
            heard.filter(|(_, is_silent, _)| !is_silent).map(|(_, _, announce)| announce.metadata).max();
        self.groups.get(&GroupId::METADATA).is_some_and(|group| group.view().serves)
            || self.reaches_majority()
                && newest.is_some_and(|newest| (LogIndex(1)..=self.metadata_index).contains(&newest))
    }

    /// Copies the state of the replica here.
    pub(crate) fn refresh_metadata(&mut self) {
        let Some(group) = self.groups.get(&GroupId::METADATA) else { return };
        let applied = group.view().applied;
        if let Some(machine) = group.machine.as_metadata()
            && applied > self.metadata_index
        {
            let state = machine.state.clone();
            self.adopt_metadata(applied, state);
        }
    }

    /// Replaces the copy by a newer one.
    pub(crate) fn adopt_metadata(&mut self, index: LogIndex, state: MetadataState) {
        let is_late = self.check_contact();
        self.install_metadata(index, state, is_late);
    }

    /// The part of that which every worker does. `is_late`: see `revocations`.
    pub(crate) fn install_metadata(&mut self, index: LogIndex, state: MetadataState, is_late: bool) {
        self.metadata_index = index;
        let (used, spoken) = (state.protocol(), self.config.speaks);
        if used > spoken {
            self.fatal = true;
            let message = outdated(used, spoken);
            return self.out.push(Output::Fatal { message });
        }
        self.outbox.set_version(used);
        self.coordinator.follow_protocol(used);
        if self.layout.is_first() {
            self.outbox.post_to_all(|| WorkerMessage::Metadata(index, Box::new(state.clone()), is_late));
        }
        if state != self.metadata {
            // A change of users completes only when all nodes have announced that they have it.
            self.announce_soon |= state.users != self.metadata.users;
            self.users_arrived(&state.users, is_late);
            self.routing.update(&state);
            self.coordinator.leader_changed();
            self.key_events = key_events(&state);
            (self.migration, self.metadata) = (state.migration(), state);
            self.propose_migration();
            self.configure_memory();
            self.stable.configure(&self.metadata, self.config.expects_causal);
            self.coordinator.await_protocol(self.awaits_protocol(), self.now.mono, &self.routing);
            if self.layout.is_first() {
                self.housekeeping(metadata_copy::store_ops(index, &self.metadata.encode()));
                self.out.push(Output::MembersChanged);
            }
        }
    }

    /// Applies the metadata's memory limit, eviction policy and placement.
    pub(crate) fn configure_memory(&mut self) {
        let (mut settings, own_limit) =
            (EvictionSettings::of(&self.metadata.settings), self.config.memory_limit_bytes);
        // The source of a migration decides which keys exist.
        settings.policy.take_if(|_| self.migration.is_migrating());
        let old_limit = self.memory.limit_bytes();
        if self.with_eviction(|eviction, ctx| eviction.configure(settings, own_limit, ctx)) {
            self.memory.nodes.settings_changed(self.metadata_index);
        }
        let (members, groups) = (self.metadata.members.keys(), self.metadata.membership.groups.iter());
        self.memory.nodes.place(self.me, members.copied(), groups);
        if self.memory.limit_bytes() != old_limit && self.has_oversized_history() {
            self.resize_histories();
            self.eviction.postpone(self.now.mono);
        }
    }

    /// Proposes a metadata change, if this node leads the metadata group.
    pub(crate) fn propose_metadata(&mut self, change: Bytes) {
        let group = self.groups.get_mut(&GroupId::METADATA).filter(|group| group.view().serves);
        if let Some(group) = group {
            group.leader_state.propose_metadata(change);
            self.dirty.insert(GroupId::METADATA);
        }
    }

    /// Sends the metadata to a node that has an older copy.
    pub(crate) fn metadata_wanted(&mut self, from: NodeId, have: LogIndex) {
        if have < self.metadata_index {
            let (index, state) = (self.metadata_index, self.metadata.encode());
            self.outbox.send(from, Message::MetadataCopy { index, state });
        }
    }

    /// Handles a copy of the metadata from a peer.
    pub(crate) fn metadata_copied(&mut self, from: NodeId, index: LogIndex, state: &[u8]) {
        if self.follows_metadata() || index <= self.metadata_index {
            return;
        }
        match MetadataState::decode(state) {
            Ok(state) => {
                reached(Mark::CopyOfMetadataTaken);
                self.adopt_metadata(index, state);
            }
            Err(why) => self.reject(from, format!("invalid cluster metadata: {why}")),
        }
    }
}

/// The cluster's keyspace notification setting.
pub(crate) fn key_events(metadata: &MetadataState) -> KeyEvents {
    let letters = metadata.settings.get(key_events::SETTING);
    letters.and_then(|letters| KeyEvents::parse(letters.as_bytes())).unwrap_or_default()
}

/// The error for a build that is too old for the cluster.
pub(crate) fn outdated(used: u8, spoken: u8) -> String {
    format!(
        "the cluster uses peer protocol version {used}, but this build supports at most version {spoken}; start a newer version of Quartet on this data directory"
    )
}
