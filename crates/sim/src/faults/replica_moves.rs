//! Replica moves in a simulated world.
//!
//! In half of the worlds the cluster plans moves by itself, and is also asked at random times to
//! move a replica to another node, possibly one that had it before. Not here: how the cores carry
//! out a move (`group::membership`).

use crate::world::World;
use crate::world::random::Random;
use crate::world::schedule::SECOND;
use metadata::placement::{Placement, PlannedReplica};
use metadata::state::Change;
use proto::ids::{GroupId, NodeId, ReplicaId};
use std::fmt;
use worker::io::Input;

/// The replica move parameters of a world.
#[derive(Clone, Copy, Debug)]
pub struct MoveParams {
    /// Whether replicas move at all.
    pub is_on: bool,
    /// After this long the replicas of a silent node are replaced, in nanoseconds.
    pub replace_after_ns: u64,
}

impl MoveParams {
    /// Draws them.
    pub fn draw(random: &mut Random) -> MoveParams {
        MoveParams { is_on: random.chance(1, 2), replace_after_ns: *random.pick(&[4, 10, 300]) * SECOND }
    }
}

impl fmt::Display for MoveParams {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_on {
            write!(f, ", replicas move and are replaced after {} s", self.replace_after_ns / SECOND)
        } else {
            Ok(())
        }
    }
}

/// The change that moves a group's replica between two nodes. `None` if the source has no replica,
/// the target already has one, or a change is in progress.
pub(crate) fn exchange(group: GroupId, placement: &Placement, from: NodeId, to: NodeId) -> Option<Change> {
    let leaving = placement.now.on(from)?;
    if placement.next.is_some() || placement.now.on(to).is_some() {
        return None;
    }
    let replica_ref = |replica: &ReplicaId| {
        if *replica == leaving { PlannedReplica::New(to) } else { PlannedReplica::Kept(*replica) }
    };
    Some(Change::Move {
        group,
        from: placement.now.clone(),
        voters: placement.now.voters.iter().map(replica_ref).collect(),
        learners: placement.now.learners.iter().map(replica_ref).collect(),
    })
}

/// Asks a node to move a replica. `detail` selects which.
pub(crate) fn move_replica(world: &mut World, detail: u64) {
    let pick = |count: usize, bits: u32| (detail.rotate_right(bits) % count.max(1) as u64) as usize;
    let serving: Vec<usize> =
        (0..world.nodes()).filter(|node| world.machines[*node].core().is_some()).collect();
    let Some(node) = serving.get(pick(serving.len(), 0)).copied() else { return };
    let Some(core) = world.machines[node].core() else { return };
    let metadata = core.first().metadata().clone();
    let groups = &metadata.membership.groups;
    let Some((group, placement)) = groups.iter().nth(pick(groups.len(), 11)) else { return };
    let free: Vec<NodeId> =
        metadata.members.keys().copied().filter(|node| placement.now.on(*node).is_none()).collect();
    let placed: Vec<ReplicaId> = placement.now.iter().collect();
    let Some(to) = free.get(pick(free.len(), 23)) else { return };
    let from = placed[pick(placed.len(), 37)].node();
    if let Some(change) = exchange(*group, placement, from, *to) {
        world.note(node, "moves", || format!("group {group} from node {from} to {to}"));
        world.enqueue(node, Input::Change { change });
    }
}
