//! The state that the liveness phase must reach: every node serves, every group has one leader, all
//! replicas have the same applied index, no tentative write is unresolved, all cores have the
//! newest users, and leaders are balanced. The states are compared once, when the wait is over.
//!
//! *Balanced* means that no leader's node leads two shards more than the node of another replica of
//! that shard, so no leadership transfer would improve the balance. If leaders prefer some regions,
//! each is in the first, and only the nodes there are compared.

use crate::faults::regions::check_placement;
use crate::runner::verdict::Failure;
use crate::world::cores::Node;
use crate::world::schedule::MILLISECOND;
use crate::world::wires::PIECE_NS;
use crate::world::{World, id_of, number_of};
use consensus::View;
use proto::ids::{GroupId, LogIndex};
use proto::log::upload::UploadId;
use std::collections::BTreeMap;

/// Where a replica is in its log.
#[derive(Debug)]
struct Position {
    view: View,
    applied: LogIndex,
}

pub(super) fn check(world: &World) -> Result<(), Failure> {
    if world.now() < world.link_faults.unclogged_at {
        return Err(Failure::liveness("delayed frames arrive", "a write may be among them"));
    }
    if world.wires.backlog_ns() > PIECE_NS {
        let explanation = format!("one needs {} ms more", world.wires.backlog_ns() / MILLISECOND);
        return Err(Failure::liveness("the queues of the links drain", explanation));
    }
    if !world.workload.is_done() {
        return Err(Failure::liveness("clients receive their replies", world.workload.missing()));
    }
    if let Some(dot) = world.workload.acknowledged().find(|dot| !world.checkers.knows(*dot)) {
        return Err(Failure::liveness("acknowledged tentative writes are resolved", dot.to_string()));
    }
    if !world.administrators.are_idle() {
        return Err(Failure::liveness("user commands end", "an administrator is still waiting"));
    }
    let mut groups: BTreeMap<GroupId, Vec<(usize, Position)>> = BTreeMap::new();
    if let Some(node) = world.operator.is_busy_with() {
        let metadata =
            world.machines.iter().find_map(|machine| machine.core()).map(|core| core.first().metadata());
        let groups = metadata.into_iter().flat_map(|metadata| &metadata.membership.groups);
        let left: Vec<_> = groups.filter(|(_, placement)| placement.on(id_of(node)).is_some()).collect();
        let explanation = format!("node {} is in {left:?}", id_of(node));
        return Err(Failure::liveness("a planned node removal completes", explanation));
    }
    let left = world.machines.iter().enumerate().filter(|(_, machine)| !machine.is_lost);
    for (node, machine) in left {
        let Some(core) = machine.core() else {
            return Err(Failure::liveness("every node serves again", format!("node {}", id_of(node))));
        };
        if !core.is_ready() {
            return Err(Failure::liveness("every node is ready", format!("node {}", id_of(node))));
        }
        if core.unresolved_writes() > 0 {
            let explanation =
                format!("node {} holds {} unresolved writes", id_of(node), core.unresolved_writes());
            return Err(Failure::liveness("tentative writes are resolved", explanation));
        }
        settled(node, core)?;
        has_no_uploads(world, node, core)?;
        check_placement(&world.params, core.first().metadata())?;
        world.checkers.users.converged(node, core)?;
        for (group, view, applied) in core.views() {
            groups.entry(group).or_default().push((node, Position { view, applied }));
        }
    }
    let mut leads = vec![0_i64; world.nodes()];
    let mut leaders = BTreeMap::new();
    for (group, replicas) in &groups {
        let newest = replicas.iter().map(|(_, replica)| replica.view.term).max().unwrap_or_default();
        let leader = replicas.iter().find(|(_, replica)| replica.view.leads && replica.view.term == newest);
        let Some((leader, of_leader)) = leader else {
            return Err(Failure::liveness(
                "every group has a leader",
                format!("group {group}: {replicas:?}"),
            ));
        };
        for (node, replica) in replicas {
            if replica.applied != of_leader.applied {
                let explanation = format!(
                    "group {group}: leader node {} applied {}, node {} applied {}",
                    id_of(*leader),
                    of_leader.applied,
                    id_of(*node),
                    replica.applied
                );
                return Err(Failure::liveness("replicas converge", explanation));
            }
        }
        if group.shard().is_some() {
            leads[*leader] += 1;
            leaders.insert(*group, *leader);
        }
    }
    spread(world, &leads, &leaders)
}

/// Checks that the coordinators have discarded their uploads. Only those of a node that has stopped
/// meanwhile wait for their time to end.
fn has_no_uploads(world: &World, node: usize, core: &Node) -> Result<(), Failure> {
    let has_coordinator = |id: &UploadId| {
        let mut coordinators = world.machines.iter().filter_map(|machine| machine.core()).map(Node::first);
        coordinators.any(|it| (it.node(), it.incarnation()) == (id.coordinator.node(), id.incarnation))
    };
    let shards = core.views().filter_map(|(group, ..)| core.of(group).shard_machine(group));
    match shards.flat_map(|shard| shard.uploads().ids()).find(has_coordinator) {
        Some(id) => Err(Failure::liveness("uploads end", format!("node {} has {id:?}", id_of(node)))),
        None => Ok(()),
    }
}

/// Checks that a node has exactly the replicas that the cluster metadata assigns to it, and that no
/// change is pending.
fn settled(node: usize, core: &Node) -> Result<(), Failure> {
    let wrong = |what: String| Err(Failure::liveness("replica changes complete", what));
    for (group, placement) in &core.first().metadata().membership.groups {
        if let Some(next) = &placement.next {
            return wrong(format!(
                "group {group} is still changing to {next:?} according to node {}",
                id_of(node)
            ));
        }
        let is_here = core.views().any(|(id, _, _)| id == *group);
        if is_here != placement.now.on(id_of(node)).is_some() {
            return wrong(format!(
                "group {group} has {:?}, but the presence of a replica on node {} is {is_here}",
                placement.now,
                id_of(node)
            ));
        }
    }
    Ok(())
}

fn spread(world: &World, leads: &[i64], leaders: &BTreeMap<GroupId, usize>) -> Result<(), Failure> {
    let Some(core) = world.machines.iter().find_map(|machine| machine.core()) else { return Ok(()) };
    for placement in &core.first().routing().voting_map().shards {
        let Some(&leader) = leaders.get(&placement.shard.group()) else {
            return Err(Failure::liveness("every shard has replicas", format!("shard {}", placement.shard)));
        };
        let geography = core.first().routing().geography();
        let is_preferred =
            |node| geography.leader_regions().first().is_none_or(|it| it == geography.region_of(node));
        if !is_preferred(id_of(leader)) {
            let explanation = format!("node {} leads shard {}", id_of(leader), placement.shard);
            return Err(Failure::liveness("leaders are in the preferred region", explanation));
        }
        for replica in placement.replicas.iter().filter(|replica| is_preferred(**replica)) {
            if leads[leader] - leads[number_of(*replica)] > 1 {
                return Err(Failure::liveness(
                    "leaders are balanced",
                    format!("shards led by each node: {leads:?}"),
                ));
            }
        }
    }
    Ok(())
}
