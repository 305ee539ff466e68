//! What the node's cut needs to know about each shard's tentative writes (`crate::stable`).

use super::Tentative;
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::tentative::{Dot, Dots};
use shard::ShardMachine;

impl Tentative {
    /// The dots of other origins of which a shard lacks no write. An origin's messages cover only
    /// the shards in which it writes; its watermarks cover the rest.
    pub(crate) fn coverage(&self, id: GroupId, machine: &ShardMachine) -> Dots {
        let marks = machine.arbitration.marks();
        let mut covered =
            self.shards.get(&id).map(|shard| shard.holdings.complete(marks)).unwrap_or_default();
        covered.join(marks);
        for watermark in self.watermarks.newest_by(machine.state.last()) {
            covered.add(Dot { origin: watermark.origin, number: watermark.number });
        }
        covered.retain(|dot| dot.origin != self.origin && !dot.origin.is_hints());
        covered
    }

    /// This origin's gc floor promise for a shard.
    pub fn promised(&self, id: GroupId) -> Timestamp {
        self.shards.get(&id).map_or(Timestamp::ZERO, |shard| shard.holdings.promised)
    }

    /// The shards at which requests wait.
    pub(crate) fn shards_with_waiting_requests(&self) -> impl Iterator<Item = GroupId> {
        self.shards.iter().filter(|(_, shard)| !shard.waiting.is_empty()).map(|(id, _)| *id)
    }
}
