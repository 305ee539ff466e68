//! Permanent quorum loss: a majority of the nodes is lost, and the survivors are recovered as with
//! `quartet recover --force`.
//!
//! The cluster was quiescent beforehand, so no data may be missing, except in shards without a
//! surviving replica.

use super::{until, work};
use crate::coverage::Incident;
use crate::runner::verdict::Failure;
use crate::world::cores::Node;
use crate::world::random::Random;
use crate::world::schedule::{Instant, SECOND};
use crate::world::{World, id_of};
use metadata::state::Change;
use proto::ids::{GroupId, NodeId, ShardId};
use std::collections::{BTreeMap, BTreeSet};
use worker::io::Input;

/// After this long every leader has noticed that its followers are gone, in nanoseconds.
const NOTICED_AFTER_NS: u64 = 3 * SECOND;
/// A recovery request without visible effect is repeated after this long, in nanoseconds.
const RETRY_INTERVAL_NS: u64 = 10 * SECOND;

pub(super) fn run(world: &mut World, random: &mut Random) {
    let mut left: Vec<usize> = (0..world.nodes()).collect();
    random.shuffle(&mut left);
    let lost = left.split_off(random.between(1, (world.nodes() as u64 - 1) / 2) as usize);
    let known = versions(world, &left);
    for node in &left {
        world.note(*node, "is left", String::new);
    }
    for node in &lost {
        world.machines[*node].is_lost = true;
        world.end_process(*node, true);
    }
    world.backups.has_lost_shard =
        (0..world.params.shards).any(|shard| longest(world, ShardId(shard).group()).is_none());
    world.coverage.incident(Incident::MajorityLost);
    // A surviving leader does not notice the quorum loss at once.
    world.run_until(world.now().after(NOTICED_AFTER_NS));
    // The logs may now get different entries at indexes that the lost nodes had used.
    let later = world.checkers.for_later_clients();
    let before = std::mem::replace(&mut world.checkers, later);
    let mut orders = RecoveryRequests { lost: lost.into_iter().map(id_of).collect(), given: BTreeMap::new() };
    until(world, "forced recovery restores service", |world| orders.give(world));
    check(world, &known);
    if world.failure.is_none() {
        world.backups.forget();
        work(world, random);
        check(world, &known);
    }
    world.checkers = before;
}

/// Whether one of the nodes leads a group.
fn is_led(world: &World, group: GroupId) -> bool {
    let mut views = world.machines.iter().filter_map(|machine| machine.core()).flat_map(Node::views);
    views.any(|(id, view, _)| id == group && view.serves)
}

/// The operator's recovery requests.
struct RecoveryRequests {
    lost: Vec<NodeId>,
    /// When each was last sent.
    given: BTreeMap<GroupId, Instant>,
}

impl RecoveryRequests {
    /// Sends the requests that are possible now. Returns whether every group has a leader again.
    fn give(&mut self, world: &mut World) -> bool {
        // A node that is only restarting is not lost, and may have the missing data.
        if world.machines.iter().any(|machine| !machine.is_lost && machine.core().is_none()) {
            return false;
        }
        let Some(asked) = world.machines.iter().position(|machine| machine.core().is_some()) else {
            return false;
        };
        let groups =
            world.machines[asked].core().expect("it serves").first().metadata().membership.groups.clone();
        if !is_led(world, GroupId::METADATA) {
            let order = Input::RecoverMetadata { lost: self.lost.clone() };
            self.order(world, asked, GroupId::METADATA, order);
            return false;
        }
        if !self.remove_lost(world, asked) {
            return false;
        }
        let open: Vec<GroupId> = groups.keys().copied().filter(|group| !is_led(world, *group)).collect();
        for group in &open {
            let node = longest(world, *group).unwrap_or(asked);
            let from = groups[group].now.clone();
            let change = Change::Recover { group: *group, from, node: id_of(node) };
            self.order(world, asked, *group, Input::Change { change });
        }
        open.is_empty()
    }

    /// Removes the lost nodes, which are still members if the metadata group has kept its quorum.
    /// Returns whether all are removed.
    fn remove_lost(&self, world: &mut World, asked: usize) -> bool {
        let metadata = world.machines[asked].core().expect("it serves").first().metadata();
        let is_member = |node: &NodeId| {
            metadata.members.contains_key(node) && !metadata.membership.removed.contains(node)
        };
        let members: Vec<NodeId> = self.lost.iter().copied().filter(is_member).collect();
        for &node in &members {
            world.enqueue(asked, Input::Change { change: Change::Remove { node, force: true } });
        }
        members.is_empty()
    }

    fn order(&mut self, world: &mut World, asked: usize, group: GroupId, order: Input) {
        let is_new = self.given.get(&group).is_none_or(|given| world.now() >= given.after(RETRY_INTERVAL_NS));
        let core = world.machines[asked].core().expect("it serves");
        if is_new && core.first().why_not_recover(group).is_none() {
            self.given.insert(group, world.now());
            world.note(asked, "recovers", || format!("group {group}"));
            world.enqueue(asked, order);
        }
    }
}

/// The node with the longest log of a group.
fn longest(world: &World, group: GroupId) -> Option<usize> {
    let last = |node: usize| {
        let core = world.machines[node].core()?;
        let (_, view, _) = core.views().find(|(id, ..)| *id == group)?;
        Some((view.last, node))
    };
    (0..world.nodes()).filter_map(last).max().map(|(_, node)| node)
}

/// The versions of all keys that clients have used and that one of these nodes has.
fn versions(world: &World, nodes: &[usize]) -> BTreeMap<String, u64> {
    let names: BTreeSet<&String> = world.workload.history().iter().map(|record| &record.key).collect();
    let version = |name: &String| {
        let mut cores = nodes.iter().filter_map(|node| world.machines[*node].core());
        cores.find_map(|core| core.locate_key(name.as_bytes()).local).map(|local| local.version)
    };
    names.into_iter().filter_map(|name| Some((name.clone(), version(name)?))).collect()
}

/// Checks that the survivors still have the versions that they had before.
fn check(world: &mut World, known: &BTreeMap<String, u64>) {
    let mut missing = None;
    for core in world.machines.iter().filter_map(|machine| machine.core()) {
        for (name, version) in known {
            let Some(local) = core.locate_key(name.as_bytes()).local else { continue };
            if local.version < *version {
                missing = Some(format!("{name}: version {version} before, {} now", local.version));
            }
        }
    }
    if let Some(why) = missing {
        world.fail(Failure::safety("forced recovery keeps the survivors' data", why));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Recovered shards would otherwise wait for the tentative writes of those members.
    #[test]
    fn forced_recovery_removes_lost_nodes_while_the_metadata_group_has_its_quorum() {
        let mut world = World::idle(3, 1);
        world.machines[2].is_lost = true;
        world.end_process(2, true);
        world.run_until(world.now().after(NOTICED_AFTER_NS));
        assert!(is_led(&world, GroupId::METADATA));

        let mut requests = RecoveryRequests { lost: vec![id_of(2)], given: BTreeMap::new() };
        until(&mut world, "forced recovery restores service", |world| requests.give(world));
        assert!(world.failure.is_none(), "{:?}", world.failure);
        let metadata = world.machines[0].core().expect("it serves").first().metadata();
        assert!(metadata.membership.removed.contains(&id_of(2)));
    }
}
