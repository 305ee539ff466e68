//! Reads of the local replica that ignore leadership and sessions, so that an operator can compare
//! replicas.

use bytes::Bytes;
use group::Replicas;
use proto::hlc::Timestamp;
use proto::ids::LogIndex;
use proto::log::tentative::Dot;
use proto::ops::Read;
use proto::values::reply::Reply;
use proto::values::slots::slot_of;
use shard::ShardMachine;
use shard::arbitration::overlay::{self, OverlayWrite};
use shard::arbitration::{KeyView, Supply, format_writes};
use weak::{Shard, Tentative};
use worker::facts::Facts;
use worker::time::Clock;

/// One key in this node's replica.
pub struct ReplicaKey<'a> {
    /// The last applied entry.
    pub applied: LogIndex,
    /// Its commit timestamp.
    pub applied_at: Timestamp,
    /// The version of the committed value.
    pub version: Timestamp,
    machine: &'a ShardMachine,
    key: &'a Bytes,
    unresolved: Vec<OverlayWrite<'a>>,
    now_ms: u64,
    shard: Option<&'a Shard>,
}

impl ReplicaKey<'_> {
    /// Reads the committed value.
    pub fn committed(&self, read: &Read) -> Reply {
        overlay::read(self.machine, &[], self.applied_at.wall_ms(), read).reply
    }

    /// Reads the value with the unresolved writes applied.
    pub fn visible(&self, read: &Read) -> Reply {
        let view = KeyView::new(self.machine.into(), self.key, self.now_ms, &self.unresolved, &|operation| {
            self.shard.map_or(Supply::Nothing, |shard| shard.own_copy(self.machine, operation))
        });
        overlay::read_views(self.machine.into(), &[(self.key, &view)], self.now_ms, read).reply
    }

    /// The key's unresolved writes, the oldest first: the ID, the time, and the command.
    pub fn unresolved(&self) -> impl ExactSizeIterator<Item = (Dot, Timestamp, String)> {
        self.unresolved.iter().map(|OverlayWrite { operation, .. }| {
            (operation.dot, operation.time, format_writes(operation.writes()))
        })
    }
}

/// See `Core::replica_key`.
pub(crate) fn replica_key<'a>(
    facts: &Facts,
    replicas: &'a Replicas,
    clock: &Clock,
    tentative: &'a Tentative,
    key: &'a Bytes,
) -> Option<ReplicaKey<'a>> {
    let id = facts.routing.shard_of(slot_of(key)).group();
    let group = replicas.groups.get(&id)?;
    let machine = group.shard()?;
    let shard = tentative.shard(id);
    let held = shard.map(|shard| shard.writes_of(machine, key));
    let unresolved = held.unwrap_or_default();
    let now_ms = clock.peek(facts.now.wall_ms).max(machine.last()).wall_ms();
    let applied_at = machine.last();
    let version = machine.state().version_of(key);
    Some(ReplicaKey {
        applied: group.view().applied,
        applied_at,
        version,
        machine,
        key,
        unresolved,
        now_ms,
        shard,
    })
}
