//! Reads of the local replica that ignore leadership and sessions, so that an operator can compare
//! replicas.

use crate::core::Core;
use crate::core::inspect::whole_node::WholeNode;
use crate::state_machine::ShardMachine;
use crate::state_machine::arbitration::{format_write, overlay};
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::ids::LogIndex;
use proto::ops::Read;
use proto::reply::Reply;
use proto::slots::slot_of;
use proto::tentative::{Dot, Operation};
use std::borrow::Borrow;

/// One key in this node's replica.
pub struct ReplicaKey<'a> {
    /// The last applied entry.
    pub applied: LogIndex,
    /// Its commit timestamp.
    pub applied_at: Timestamp,
    /// The version of the committed value.
    pub version: Timestamp,
    machine: &'a ShardMachine,
    unresolved: Vec<&'a Operation>,
}

impl ReplicaKey<'_> {
    /// Reads the committed value.
    pub fn committed(&self, read: &Read) -> Reply {
        overlay::read(self.machine, &[], self.applied_at.wall_ms(), read).reply
    }

    /// Reads the value with the unresolved writes applied.
    pub fn visible(&self, read: &Read) -> Reply {
        overlay::read(self.machine, &self.unresolved, self.applied_at.wall_ms(), read).reply
    }

    /// The key's unresolved writes, the oldest first: the ID, the time, and the command.
    pub fn unresolved(&self) -> impl ExactSizeIterator<Item = (Dot, Timestamp, String)> {
        self.unresolved
            .iter()
            .map(|operation| (operation.dot, operation.time, format_write(&operation.write)))
    }
}

impl<C: Borrow<Core>> WholeNode<C> {
    /// A key, by its stored name. `None` if this node has no replica of its shard.
    pub fn replica_key<'a>(&'a self, key: &'a Bytes) -> Option<ReplicaKey<'a>> {
        let id = self.first().routing.shard_of(slot_of(key)).group();
        let core = self.of(id);
        let group = core.groups.get(&id)?;
        let machine = group.machine.as_shard()?;
        let held = core
            .tentative
            .shard(id)
            .map(|shard| shard.holdings.of_keys([key], machine.arbitration.marks(), None));
        let mut unresolved = held.unwrap_or_default();
        unresolved.sort_by_key(|operation| (operation.time, operation.dot));
        let (applied_at, version) = (machine.state.last(), machine.state.version_of(key));
        Some(ReplicaKey { applied: group.view().applied, applied_at, version, machine, unresolved })
    }
}
