//! The shards of a converged cluster, as a drill needs them.

use crate::world::{World, number_of};
use metadata::map::ShardMap;
use proto::peer::sequencer::HOME;
use proto::peer::versions::Versions;
use proto::values::slots::slot_of;
use storage::state::Cursor;

const KEY_PREFIX: &str = "{drill";

/// Whether a drill has made this key.
pub(crate) fn is_drill_key(key: &[u8]) -> bool {
    key.starts_with(KEY_PREFIX.as_bytes())
}

/// Shards and nodes are numbered from 0. Shard 0 is the home shard.
pub(super) struct Layout {
    map: ShardMap,
    serving: Vec<usize>,
    sequencer: usize,
}

impl Layout {
    /// `None` unless all nodes use the newest protocol, for which the drills' bounds hold.
    pub(super) fn of(world: &World) -> Option<Layout> {
        let serving: Vec<usize> =
            (0..world.nodes()).filter(|node| world.serving_process(*node).is_some()).collect();
        let mut cores = serving.iter().filter_map(|node| world.machines[*node].core());
        let routing = cores.clone().next()?.first().routing();
        let sequencer = number_of(routing.group_leader(HOME)?.1);
        let is_upgraded = cores.all(|core| core.first().routing().protocol() == Versions::OURS.newest);
        is_upgraded.then(|| Layout { map: routing.voting_map().clone(), serving, sequencer })
    }

    pub(super) fn shards(&self) -> std::ops::Range<usize> {
        0..self.map.shards.len()
    }

    /// The nodes that serve clients.
    pub(super) fn serving(&self) -> &[usize] {
        &self.serving
    }

    /// Whether the sequencer's node has no replica of a shard.
    pub(super) fn is_remote(&self, shard: usize) -> bool {
        self.voters(shard).all(|node| node != self.sequencer)
    }

    /// Whether a shard has a quorum without these nodes.
    pub(super) fn survives(&self, shard: usize, victims: &[usize]) -> bool {
        2 * self.voters(shard).filter(|node| !victims.contains(node)).count() > self.voters(shard).count()
    }

    /// A key of a shard that ends with this name.
    pub(super) fn key(&self, shard: usize, name: &str) -> String {
        let mut keys = (0_u32..).map(|tag| format!("{KEY_PREFIX}{tag}}}{name}"));
        keys.find(|key| self.map.shards[shard].holds(slot_of(key.as_bytes()))).expect("a shard has slots")
    }

    /// The cursor at which a scan reaches a shard.
    pub(super) fn first_cursor(&self, shard: usize) -> u64 {
        let start = Cursor::from_number(0).expect("every scan begins with 0");
        start.skip_to(self.map.shards[shard].first_slot).number()
    }

    fn voters(&self, shard: usize) -> impl Iterator<Item = usize> {
        self.map.shards[shard].replicas.iter().map(|node| number_of(*node))
    }
}
