//! This node's copy of the directory: members, shard map, settings. It is kept in a file too.
//!
//! A node with a replica of the directory copies the state of that group. Any other node asks a
//! peer that announces a newer copy, and so does one whose replica has no leader: it may have been
//! removed and not know it. Only the leader of the group proposes changes.

use crate::core::Core;
use crate::io::Output;
use crate::marks::{Mark, reached};
use crate::siblings::mail::Letter;
use bytes::Bytes;
use metadata::state::MetadataState;
use proto::ids::{GroupId, LogIndex, NodeId};
use proto::key_events::{self, KeyEvents};
use proto::peer::Message;
use proto::versions::Versions;
use storage::metadata_copy;

impl Core {
    /// Whether the replica here keeps the copy up to date.
    pub(in crate::core) fn follows_metadata(&self) -> bool {
        let replica = self.groups.get(&GroupId::METADATA).map(|group| group.replica_ref());
        replica.is_some_and(|replica| replica.view().leader.0 != 0 && replica.is_named())
    }

    /// Whether this node hears a majority, and every node that it hears has the directory as it is
    /// here.
    pub fn is_metadata_everywhere(&self) -> bool {
        let members = &self.metadata.members;
        let heard = members.keys().filter_map(|node| self.peers.get(*node, self.now.mono));
        let mut heard = heard.filter(|(_, is_silent, _)| !is_silent);
        let mut count = usize::from(members.contains_key(&self.me));
        heard.all(|(_, _, announce)| {
            count += 1;
            announce.metadata >= self.metadata_index
        }) && count > self.metadata.active_members() / 2
    }

    /// Copies the state of the replica here.
    pub(in crate::core) fn refresh_metadata(&mut self) {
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
    pub(in crate::core) fn adopt_metadata(&mut self, index: LogIndex, state: MetadataState) {
        self.metadata_index = index;
        let (used, spoken) = (state.protocol(), self.config.speaks);
        if used > spoken {
            self.fatal = true;
            let message = outdated(used, spoken);
            return self.out.push(Output::Fatal { message });
        }
        self.outbox.set_version(used.min(Versions::OURS.newest));
        if self.layout.is_first() {
            self.outbox.post_to_all(|| Letter::Metadata(index, Box::new(state.clone())));
        }
        if state != self.metadata {
            self.routing.update(&state);
            self.coordinator.leader_changed();
            self.told = key_events(&state);
            self.metadata = state;
            if self.layout.is_first() {
                self.housekeeping(metadata_copy::store_ops(index, &self.metadata.encode()));
                self.out.push(Output::MembersChanged);
            }
        }
    }

    /// A node wants to change the directory. The leader proposes that.
    pub(in crate::core) fn propose_metadata(&mut self, change: Bytes) {
        let group = self.groups.get_mut(&GroupId::METADATA).filter(|group| group.view().serves);
        if let Some(group) = group {
            group.leader_state.propose_metadata(change);
            self.dirty.insert(GroupId::METADATA);
        }
    }

    /// A node asks for a newer copy of the directory.
    pub(in crate::core) fn metadata_wanted(&mut self, from: NodeId, have: LogIndex) {
        if have < self.metadata_index {
            let (index, state) = (self.metadata_index, self.metadata.encode());
            self.outbox.send(from, Message::MetadataCopy { index, state });
        }
    }

    /// A node has sent its copy.
    pub(in crate::core) fn metadata_copied(&mut self, from: NodeId, index: LogIndex, state: &[u8]) {
        if self.follows_metadata() || index <= self.metadata_index {
            return;
        }
        match MetadataState::decode(state) {
            Ok(state) => {
                reached(Mark::CopyOfMetadataTaken);
                self.adopt_metadata(index, state);
            }
            Err(why) => self.refuse(from, format!("a copy of the directory that makes no sense: {why}")),
        }
    }
}

/// Which events about keys the cluster tells its clients.
pub(in crate::core) fn key_events(metadata: &MetadataState) -> KeyEvents {
    let letters = metadata.settings.get(key_events::SETTING);
    letters.and_then(|letters| KeyEvents::parse(letters.as_bytes())).unwrap_or_default()
}

/// Why a node of an earlier version takes no part any more.
pub(in crate::core) fn outdated(used: u8, spoken: u8) -> String {
    format!(
        "the cluster uses version {used} of the protocol between nodes, and this build speaks no later one than {spoken}: start the newer version of Quartet on this folder"
    )
}
