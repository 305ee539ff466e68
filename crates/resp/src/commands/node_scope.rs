//! `cluster-node-scope`: on the main port, a node answers for its own part, as in Redis Cluster.
//! Cluster clients send some commands to every primary, and would otherwise see everything once for
//! each node.
//!
//! The nodes divide the shards into equal ranges, and a primary takes over those of neighbours that
//! lead nothing. So neither an election nor a failure takes keys from a primary during an
//! iteration. Any node can read any shard.

use crate::Mode;
use crate::connection::Connection;
use crate::connection::pipeline::ReplyTransform;
use crate::failover::Usage;
use node::Core;
use proto::commands::number::parse_u64;
use proto::ids::{NodeId, Slot};
use proto::peer::versions::OWN_CLIENT_NAME;
use proto::request::command::{Command, Request};
use proto::values::reply::Reply;
use std::collections::BTreeSet;
use std::ops::Range;
use storage::state::Cursor;

pub(crate) const SETTING: &str = "cluster-node-scope";

/// Whether the setting is on and concerns this connection.
pub(crate) fn applies(connection: &Connection, core: &Core) -> bool {
    concerns(connection) && is_on(core)
}

pub(crate) fn is_on(core: &Core) -> bool {
    core.metadata().settings.get(SETTING).is_some_and(|value| value == "yes")
}

/// Whether a connection may be that of a cluster client. Quartet's own clients ask only one node.
/// They have a name, or have sent `SESSION RESUME`.
pub(crate) fn concerns(connection: &Connection) -> bool {
    let port = connection.peer().port;
    port.mode == Mode::Cluster
        && port.consistency.ladder.is_none()
        && connection.usage() != Usage::Session
        && connection.session().name != OWN_CLIENT_NAME
}

/// The numbers of this node's shards; none if it is not a primary in `CLUSTER SLOTS`.
fn share(core: &Core) -> Range<u16> {
    let primaries: BTreeSet<NodeId> =
        core.routing().cluster_slots().iter().map(|range| range.leader.node).collect();
    let map = core.routing().map();
    let with_replicas = map.shards.iter().flat_map(|shard| shard.replicas.iter().copied());
    share_among(
        core.node(),
        &with_replicas.chain(primaries.iter().copied()).collect(),
        &primaries,
        map.shards.len(),
    )
}

fn share_among(
    me: NodeId,
    all: &BTreeSet<NodeId>,
    primaries: &BTreeSet<NodeId>,
    shards: usize,
) -> Range<u16> {
    if !primaries.contains(&me) {
        return 0..0;
    }
    let boundary = |node: &NodeId| (all.range(..node).count() * shards / all.len()) as u16;
    let start = if primaries.first() == Some(&me) { 0 } else { boundary(&me) };
    start..primaries.range(me..).nth(1).map_or(shards as u16, boundary)
}

/// Limits a read of the key space to the node's share. Returns the conversion of its reply.
#[inline]
pub(crate) fn limit(request: &mut Request, connection: &Connection, core: &Core) -> ReplyTransform {
    let reads_key_space = matches!(
        request.command,
        Command::DbSize | Command::Keys { .. } | Command::Scan { .. } | Command::RandomKey
    );
    if !reads_key_space || !applies(connection, core) {
        return ReplyTransform::Unchanged;
    }
    let share = request.shards.insert(share(core));
    let all = &core.routing().map().shards;
    let Command::Scan { cursor, .. } = &mut request.command else { return ReplyTransform::Unchanged };
    let first_slot = all[usize::from(share.start)].first_slot;
    if let Some(early) = Cursor::from_number(*cursor).filter(|cursor| cursor.slot() < first_slot) {
        *cursor = early.skip_to(first_slot).number();
    }
    ReplyTransform::ScanUntil(all[usize::from(share.end.saturating_sub(1))].last_slot)
}

/// Ends a scan that has passed this slot, or that had no shard to read.
pub(crate) fn end_scan(mut page: Vec<Reply>, last: Slot) -> Reply {
    page.resize(2, Reply::Array(Vec::new()));
    let cursor =
        if let Reply::Bulk(text) = &page[0] { parse_u64(text).and_then(Cursor::from_number) } else { None };
    if cursor.is_none_or(|cursor| cursor.slot() > last) {
        page[0] = Reply::bulk("0");
    }
    Reply::Array(page)
}

/// Whether a published message is a keyspace notification.
pub(crate) fn is_notification(message: &Reply) -> bool {
    let Reply::Push(words) = message else { return false };
    matches!(&words[..], [.., Reply::Bulk(channel), _] if channel.starts_with(b"__keyspace@") || channel.starts_with(b"__keyevent@"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shares_cover_each_shard_once_and_only_grow_when_nodes_fail() {
        let all: BTreeSet<NodeId> = (1..=5).map(NodeId).collect();
        for mask in 1..32 {
            let up: BTreeSet<NodeId> =
                all.iter().copied().filter(|node| mask >> (node.0 - 1) & 1 == 1).collect();
            assert!(all.iter().flat_map(|node| share_among(*node, &all, &up, 32)).eq(0..32), "{up:?}");
            for node in &up {
                let share = share_among(*node, &all, &up, 32);
                assert!(share_among(*node, &all, &all, 32).all(|shard| share.contains(&shard)), "{up:?}");
            }
        }
    }
}
