//! CLUSTER: the slot map as Redis's cluster clients read it.
//!
//! Cluster clients send `SCAN` and the like to every primary, and each node replies for all keys.
//! So a new cluster shows one primary for all slots: the leader of the home shard. Other clusters,
//! `cluster-node-scope` and Quartet's own clients get the real map.
//!
//! A node that leads slots is listed only as their primary, because clients that find one address
//! in two roles silently skip data. All slots are covered at all times. While a shard elects, its
//! last leader stays listed (`metadata::routing`), and any node forwards anyway.
//!
//! Many clients forget every address that `CLUSTER SLOTS` omits, so they could not find the
//! successor of a node that led all shards. That reply therefore lists the other voters as
//! replicas. A node without the majority lists those that it cannot reach too, or its clients would
//! know no other node.

use super::node_scope;
use crate::connection::Connection;
use crate::state::context::{Context, Shared};
use bytes::Bytes;
use metadata::Member;
use metadata::routing::SlotRange;
use node::{Core, InfoStats};
use proto::commands::{ClusterCommand, help};
use proto::ids::{ClusterId, GroupId, NodeId, Slot};
use proto::limits::SLOT_COUNT;
use proto::peer::versions::OWN_CLIENT_NAME;
use proto::values::reply::Reply;
use proto::values::slots::slot_of;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

/// The primaries that one connection sees.
struct ShownMap {
    ranges: Vec<SlotRange>,
    /// The primary of all slots, if every other node is shown as its replica.
    sole_primary: Option<NodeId>,
}

impl ShownMap {
    fn new(connection: &Connection, core: &Core) -> ShownMap {
        let mut ranges = core.routing().cluster_slots();
        let is_real = !core.routing().shows_one_primary()
            || node_scope::is_on(core)
            || connection.session().name == OWN_CLIENT_NAME;
        let mut sole_primary = None;
        if !is_real && let Some(home) = ranges.first_mut() {
            home.last_slot = Slot(SLOT_COUNT - 1);
            sole_primary = Some(home.leader.node);
            ranges.truncate(1);
        }
        ShownMap { ranges, sole_primary }
    }

    /// The slot ranges of each primary.
    fn by_primary(&self) -> BTreeMap<NodeId, Vec<(u16, u16)>> {
        let mut runs: BTreeMap<NodeId, Vec<(u16, u16)>> = BTreeMap::new();
        for range in &self.ranges {
            runs.entry(range.leader.node).or_default().push((range.first_slot.0, range.last_slot.0));
        }
        runs
    }
}

/// Runs a command of [`proto::commands::Family::Cluster`].
pub(crate) fn run(
    connection: &Connection,
    command: ClusterCommand,
    argv: &[Bytes],
    context: &Context<'_>,
    shared: &Shared,
    me: NodeId,
) -> Reply {
    let core = context.core;
    let map = || ShownMap::new(connection, core);
    match command {
        ClusterCommand::Slots => slots(core, &map().ranges),
        ClusterCommand::Shards => shards(core, &map()),
        ClusterCommand::Nodes => Reply::Verbatim("txt", nodes(core, &map(), me)),
        ClusterCommand::Info => Reply::Verbatim("txt", info(core, &map(), &context.figures(shared).stats)),
        ClusterCommand::MyId => Reply::bulk(id_of(core.metadata().cluster, me)),
        ClusterCommand::KeySlot => Reply::Int(i64::from(slot_of(&argv[2]).0)),
        ClusterCommand::Help => help("cluster"),
    }
}

/// 40 hexadecimal digits, as in Redis: 32 for the cluster, 8 for the node.
pub(super) fn id_of(cluster: ClusterId, node: NodeId) -> String {
    format!("{cluster}{:08x}", node.0)
}

fn int(number: impl Into<i64>) -> Reply {
    Reply::Int(number.into())
}

fn slots(core: &Core, ranges: &[SlotRange]) -> Reply {
    let cluster = core.metadata().cluster;
    let describe = |member: &Member| {
        Reply::Array(vec![
            Reply::bulk(member.resp.host.clone()),
            int(member.resp.port),
            Reply::bulk(id_of(cluster, member.node)),
            Reply::Map(Vec::new()),
        ])
    };
    let standbys = standbys(core, ranges);
    let entry = |range: &SlotRange| {
        let slots = range.first_slot..=range.last_slot;
        let replicas = standbys.iter().filter(|(slot, _)| slots.contains(slot));
        let head = [int(range.first_slot.0), int(range.last_slot.0), describe(&range.leader)];
        Reply::Array(head.into_iter().chain(replicas.map(|(_, member)| describe(member))).collect())
    };
    Reply::Array(ranges.iter().map(entry).collect())
}

/// Whether clients should keep a node's address.
fn may_be_up(core: &Core, node: NodeId) -> bool {
    // This must hold as soon as the others stop answering, before they count as absent.
    let voters = core.routing().voters(GroupId::METADATA);
    let answering = voters.iter().filter(|voter| **voter == core.node() || core.answers(**voter));
    core.answers(node) || 2 * answering.count() <= voters.len()
}

/// The voters that may be up and lead none of the `ranges`, each with one slot that it replicates.
fn standbys<'a>(core: &'a Core, ranges: &[SlotRange]) -> Vec<(Slot, &'a Member)> {
    let routing = core.routing();
    let mut seen: BTreeSet<NodeId> = ranges.iter().map(|range| range.leader.node).collect();
    let shards = routing.voting_map().shards.iter();
    shards
        .flat_map(|shard| shard.replicas.iter().map(|node| (shard.first_slot, *node)))
        .filter(|(_, node)| seen.insert(*node) && may_be_up(core, *node))
        .filter_map(|(slot, node)| Some((slot, routing.members().get(&node)?)))
        .collect()
}

fn shards(core: &Core, map: &ShownMap) -> Reply {
    let metadata = core.metadata();
    let pair = |name: &'static str, value| (Reply::bulk(name), value);
    let describe = |member: &Member, role: &'static str| {
        Reply::Map(vec![
            pair("id", Reply::bulk(id_of(metadata.cluster, member.node))),
            pair("port", int(member.resp.port)),
            pair("ip", Reply::bulk(member.resp.host.clone())),
            pair("endpoint", Reply::bulk(member.resp.host.clone())),
            pair("role", Reply::bulk(role)),
            pair("replication-offset", int(0)),
            pair("health", Reply::bulk("online")),
        ])
    };
    let replicas = if map.sole_primary.is_some() { standbys(core, &map.ranges) } else { Vec::new() };
    let entry = |(node, runs): (NodeId, Vec<(u16, u16)>)| {
        let mut nodes = vec![describe(metadata.members.get(&node)?, "master")];
        nodes.extend(replicas.iter().map(|(_, member)| describe(member, "replica")));
        let slots = runs.into_iter().flat_map(|(first, last)| [int(first), int(last)]).collect();
        Some(Reply::Map(vec![pair("slots", Reply::Array(slots)), pair("nodes", Reply::Array(nodes))]))
    };
    Reply::Array(map.by_primary().into_iter().filter_map(entry).collect())
}

fn nodes(core: &Core, map: &ShownMap, me: NodeId) -> String {
    let metadata = core.metadata();
    let mut runs = map.by_primary();
    let mut out = String::new();
    for (node, member) in
        metadata.members.iter().filter(|(node, _)| **node == me || !metadata.is_replaced(**node))
    {
        let (role, primary) = match map.sole_primary.filter(|primary| primary != node) {
            Some(primary) => ("slave", id_of(metadata.cluster, primary)),
            None => ("master", "-".to_owned()),
        };
        let (flags, link) = match *node {
            node if node == me => (format!("myself,{role}"), "connected"),
            node if core.answers(node) => (role.to_owned(), "connected"),
            // Clients drop a failed node, and reject a map with uncovered slots.
            node if runs.contains_key(&node) || may_be_up(core, node) => (role.to_owned(), "disconnected"),
            _ => (format!("{role},fail"), "disconnected"),
        };
        let _ = write!(
            out,
            "{} {}:{}@{} {flags} {primary} 0 0 {} {link}",
            id_of(metadata.cluster, *node),
            member.resp.host,
            member.resp.port,
            member.peer.port,
            metadata.map.epoch,
        );
        for (first, last) in runs.remove(node).unwrap_or_default() {
            let _ = if first == last { write!(out, " {first}") } else { write!(out, " {first}-{last}") };
        }
        out.push('\n');
    }
    out
}

fn info(core: &Core, map: &ShownMap, figures: &InfoStats) -> String {
    let metadata = core.metadata();
    let is_led = |shard: &metadata::ShardPlacement| core.routing().leader_hint(shard.shard).is_some();
    let state = if metadata.map.shards.iter().all(is_led) { "ok" } else { "fail" };
    let epoch = metadata.map.epoch;
    let leading = map.by_primary().len();
    [
        format!("cluster_state:{state}"),
        format!("cluster_slots_assigned:{SLOT_COUNT}"),
        format!("cluster_slots_ok:{SLOT_COUNT}"),
        "cluster_slots_pfail:0".to_owned(),
        "cluster_slots_fail:0".to_owned(),
        format!("cluster_known_nodes:{}", metadata.active_members()),
        format!("cluster_size:{leading}"),
        format!("cluster_current_epoch:{epoch}"),
        format!("cluster_my_epoch:{epoch}"),
        format!("cluster_stats_messages_sent:{}", figures.messages_sent),
        format!("cluster_stats_messages_received:{}", figures.messages_received),
    ]
    .map(|line| line + "\r\n")
    .concat()
}
