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
use metadata::state::DirectoryState;
use proto::ids::{GroupId, LogIndex, NodeId};
use proto::key_events::{self, KeyEvents};
use proto::peer::Message;
use proto::versions::Versions;
use storage::directory_copy;

impl Core {
    /// Whether the replica here keeps the copy up to date.
    pub(in crate::core) fn follows_directory(&self) -> bool {
        let replica = self.groups.get(&GroupId::DIRECTORY).map(|group| group.replica_ref());
        replica.is_some_and(|replica| replica.view().leader.0 != 0 && replica.is_named())
    }

    /// Whether this node hears a majority, and every node that it hears has the directory as it is
    /// here.
    pub fn is_directory_everywhere(&self) -> bool {
        let members = &self.directory.members;
        let heard = members.keys().filter_map(|node| self.peers.get(*node, self.now.mono));
        let mut heard = heard.filter(|(_, is_silent, _)| !is_silent);
        let mut count = usize::from(members.contains_key(&self.me));
        heard.all(|(_, _, announce)| {
            count += 1;
            announce.directory >= self.directory_index
        }) && count > self.directory.active_members() / 2
    }

    /// Copies the state of the replica here.
    pub(in crate::core) fn refresh_directory(&mut self) {
        let Some(group) = self.groups.get(&GroupId::DIRECTORY) else { return };
        let applied = group.view().applied;
        if let Some(machine) = group.machine.as_directory()
            && applied > self.directory_index
        {
            let state = machine.state.clone();
            self.adopt_directory(applied, state);
        }
    }

    /// Replaces the copy by a newer one.
    pub(in crate::core) fn adopt_directory(&mut self, index: LogIndex, state: DirectoryState) {
        self.directory_index = index;
        let (used, spoken) = (state.protocol(), self.config.speaks);
        if used > spoken {
            self.fatal = true;
            let message = outdated(used, spoken);
            return self.out.push(Output::Fatal { message });
        }
        self.outbox.set_version(used.min(Versions::OURS.newest));
        if self.layout.is_first() {
            self.outbox.post_to_all(|| Letter::Directory(index, Box::new(state.clone())));
        }
        if state != self.directory {
            self.routing.update(&state);
            self.coordinator.leader_changed();
            self.told = key_events(&state);
            self.directory = state;
            if self.layout.is_first() {
                self.housekeeping(directory_copy::store_ops(index, &self.directory.encode()));
                self.out.push(Output::MembersChanged);
            }
        }
    }

    /// A node wants to change the directory. The leader proposes that.
    pub(in crate::core) fn propose_directory(&mut self, change: Bytes) {
        let group = self.groups.get_mut(&GroupId::DIRECTORY).filter(|group| group.view().serves);
        if let Some(group) = group {
            group.leader_state.propose_directory(change);
            self.dirty.insert(GroupId::DIRECTORY);
        }
    }

    /// A node asks for a newer copy of the directory.
    pub(in crate::core) fn directory_wanted(&mut self, from: NodeId, have: LogIndex) {
        if have < self.directory_index {
            let (index, state) = (self.directory_index, self.directory.encode());
            self.outbox.send(from, Message::DirectoryCopy { index, state });
        }
    }

    /// A node has sent its copy.
    pub(in crate::core) fn directory_copied(&mut self, from: NodeId, index: LogIndex, state: &[u8]) {
        if self.follows_directory() || index <= self.directory_index {
            return;
        }
        match DirectoryState::decode(state) {
            Ok(state) => {
                reached(Mark::CopyOfDirectoryTaken);
                self.adopt_directory(index, state);
            }
            Err(why) => self.refuse(from, format!("a copy of the directory that makes no sense: {why}")),
        }
    }
}

/// Which events about keys the cluster tells its clients.
pub(in crate::core) fn key_events(directory: &DirectoryState) -> KeyEvents {
    let letters = directory.settings.get(key_events::SETTING);
    letters.and_then(|letters| KeyEvents::parse(letters.as_bytes())).unwrap_or_default()
}

/// Why a node of an earlier version takes no part any more.
pub(in crate::core) fn outdated(used: u8, spoken: u8) -> String {
    format!(
        "the cluster uses version {used} of the protocol between nodes, and this build speaks no later one than {spoken}: start the newer version of Quartet on this folder"
    )
}
