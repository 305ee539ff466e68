//! Orders a connection's direct scripts with its requests to other shards.
//!
//! A script may turn out to need keys that it has not declared. It then goes to the sequencer, and
//! would run after the requests that have started in other shards meanwhile.

use crate::life_cycle::RecordId;
use crate::plan::Operation;
use proto::ids::GroupId;

/// How a request whose scripts may turn out to need other shards is ordered with later ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ScriptOrder {
    /// Requests to other shards may start beside it.
    #[default]
    Concurrent,
    /// They wait until it has completed.
    HoldsOtherShards,
}

/// The groups at which a connection's scripts have started since its writes there were last
/// complete. There is at most one entry for each.
#[derive(Debug, Default)]
pub(crate) struct ScriptsInFlight(Vec<AtGroup>);

#[derive(Debug)]
struct AtGroup {
    group: GroupId,
    holds_other_shards: bool,
    /// The newest request that has started at another group.
    overtaken_by: RecordId,
}

impl ScriptsInFlight {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Records that a script has started at this group.
    pub(crate) fn begin(&mut self, group: GroupId, order: ScriptOrder) {
        let holds_other_shards = order == ScriptOrder::HoldsOtherShards;
        match self.0.iter_mut().find(|known| known.group == group) {
            Some(known) => known.holds_other_shards |= holds_other_shards,
            None => self.0.push(AtGroup { group, holds_other_shards, overtaken_by: RecordId::default() }),
        }
    }

    /// Records that the connection's writes at this group are complete.
    #[inline]
    pub(super) fn end(&mut self, group: GroupId) {
        if !self.is_empty() {
            self.0.retain(|known| known.group != group);
        }
    }

    /// Records that the request with this ID has started at a group.
    pub(crate) fn overtake(&mut self, group: GroupId, id: RecordId) {
        for other in &mut self.0 {
            if other.group != group {
                other.overtaken_by = id;
            }
        }
    }

    /// Whether a request to another shard has started after the script with this ID.
    pub(crate) fn is_overtaken(&self, group: GroupId, id: RecordId) -> bool {
        self.0.iter().any(|known| known.group == group && known.overtaken_by > id)
    }

    /// Whether these operations must wait for a script in another shard.
    pub(crate) fn hold_back(&self, operations: &[(GroupId, Operation)]) -> bool {
        let mut holding = self.0.iter().filter(|known| known.holds_other_shards);
        holding.any(|known| operations.iter().any(|(group, _)| *group != known.group))
    }

    #[cfg(debug_assertions)]
    pub(super) fn groups(&self) -> impl Iterator<Item = GroupId> {
        self.0.iter().map(|known| known.group)
    }
}
