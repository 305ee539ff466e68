//! Explains why replicas are not where they should be, although no move is planned for them.

use super::{Planner, Situation, voter_nodes};
use crate::state::MetadataState;
use proto::ids::{GroupId, NodeId};

/// The problems that the plan cannot repair now, each with instructions for the operator.
pub fn obstacles(state: &MetadataState, situation: &Situation) -> Vec<String> {
    let planner = Planner::new(state, situation);
    let [mut no_quorum, mut no_room, mut waiting, mut reduced] = [const { Vec::new() }; 4];
    for (group, placement) in &state.membership.groups {
        let now = &placement.now;
        let target = planner.target(*group, now);
        let next = placement.next.as_ref().map_or_else(|| target.voter_nodes(), voter_nodes);
        let has_shortage = target.shortage.is_some() && placement.next.is_none();
        if !planner.has_quorum(&voter_nodes(now)) {
            no_quorum.push(*group);
        } else if target.lacks_room() && placement.next.is_none() {
            no_room.push(*group);
        } else if has_shortage || next.iter().any(|node| !planner.is_reachable(*node)) {
            waiting.push(*group);
        } else if group.shard().is_some() && next.len() < state.map.replication_factor as usize {
            reduced.push(*group);
        }
    }
    let mut sentences = Vec::new();
    if !no_quorum.is_empty() {
        sentences.push(format!(
            "No quorum for {}. Start the missing nodes, or see `quartet recover`.",
            groups(&no_quorum)
        ));
    }
    if !no_room.is_empty() {
        sentences.push(format!("No node has room for a replica of {}. {MAKE_ROOM}.", groups(&no_room)));
    }
    if let Some(silent) = planner.silent_hosts()
        && !waiting.is_empty()
    {
        sentences.push(format!(
            "No reply from {silent}, which affects {}. Start it, replace it, or remove it with `quartet remove NODE --force`.",
            groups(&waiting)
        ));
    }
    let drained: Vec<NodeId> = state.membership.draining.iter().copied().collect();
    if !reduced.is_empty() && !drained.is_empty() {
        sentences.push(format!(
            "Fewer than {} voters for {} because of the drain of {}. Add a node, or run `quartet drain NODE --undo`.",
            state.map.replication_factor,
            groups(&reduced),
            nodes(&drained)
        ));
    }
    sentences
}

pub(super) const MAKE_ROOM: &str = "Add a node, raise --memory-limit, or free disk space";

impl Planner<'_> {
    /// Describes the silent members that have or should get replicas.
    pub(super) fn silent_hosts(&self) -> Option<String> {
        let matters = |node: &NodeId| self.hosts.contains(node) || self.state.membership.has_replicas(*node);
        let silent: Vec<NodeId> = self.situation.silent.iter().copied().filter(matters).collect();
        (!silent.is_empty()).then(|| nodes(&silent))
    }
}

/// `shard 3`, or `8 shards and the metadata group`.
pub(super) fn groups(all: &[GroupId]) -> String {
    let shards: Vec<_> = all.iter().filter_map(|group| group.shard()).collect();
    let mut parts = match shards[..] {
        [] => Vec::new(),
        [shard] => vec![format!("shard {shard}")],
        _ => vec![format!("{} shards", shards.len())],
    };
    parts.extend(all.contains(&GroupId::METADATA).then(|| "the metadata group".to_owned()));
    parts.join(" and ")
}

/// `node 3`, or `nodes 3, 4`.
fn nodes(all: &[NodeId]) -> String {
    let ids: Vec<String> = all.iter().map(NodeId::to_string).collect();
    format!("{} {}", if ids.len() == 1 { "node" } else { "nodes" }, ids.join(", "))
}
