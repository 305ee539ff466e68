//! Closes an origin whose data directory is gone, so that no session waits for its lost writes.
//!
//! The log records that a replica was rebuilt (`group::rebuild`). From then on, the origins
//! of its earlier data directories accept no writes. The same applies to all origins of a node that
//! was forcibly removed, and to the earlier origins of a node whose replica moved away before it
//! was rebuilt. Other custodians still propose the writes that they have. The leader asks all other
//! replicas whether they hold an unresolved write of the origin. Once none does, a log entry closes
//! the origin in this shard by setting its mark to the maximum, so a later write counts as a
//! duplicate. Writes that were only on the lost disk never arrive.
//!
//! When all its shards have closed an earlier origin, the node itself sends a watermark for all
//! numbers of that origin.
//!
//! The leader asks only after it has learned of the loss, so each response is later than every
//! acknowledgement that the lost origin can have counted. Closing therefore never drops a write
//! that was acknowledged as stored on several nodes.

use super::{Tentative, TentativeContext};
use instruments::Planted;
use maps::SmallMap;
use proto::ids::{GroupId, NodeId};
use proto::log::tentative::{LAST_NUMBER, Origin, Watermark};
use proto::peer::Message;
use std::collections::BTreeSet;
use worker::network::ResendTimer;

/// The responses that a leader has about origins that are gone.
#[derive(Debug, Default)]
pub(super) struct Leftovers {
    query: ResendTimer,
    /// For each origin the nodes that hold no unresolved write of it.
    clear: SmallMap<Origin, BTreeSet<NodeId>>,
    /// The current data directory of each node that has written to this leader without a replica.
    data_dirs: SmallMap<NodeId, u32>,
}

impl Leftovers {
    /// Records that a node uses this origin, and therefore none of its earlier ones.
    pub(super) fn heard_from(&mut self, origin: Origin) {
        let known = self.data_dirs.entry(origin.node).or_default();
        *known = origin.incarnation.max(*known);
    }

    fn is_replaced(&self, origin: Origin) -> bool {
        self.data_dirs.get(&origin.node).is_some_and(|current| origin.incarnation < *current)
    }
}

impl Tentative {
    /// At the shard's leader, closes lost origins or queries the replicas about them. Called once
    /// per tick.
    pub(super) fn close_lost_origins(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        let Some((machine, leader_state)) = ctx.groups.led(id) else { return };
        let resolved = machine.resolved();
        let earlier = machine.rebuilds().iter().flat_map(|(replica, rebuild)| {
            (1..rebuild.data_dir)
                .map(move |data_dir_number| Origin::of_data_dir(replica.node(), data_dir_number))
        });
        let shard = self.shards.get_mut(&id).expect("the caller checked that the shard exists");
        let is_removed = |origin: &Origin| {
            ctx.facts.routing.is_former(origin.node) || shard.leftovers.is_replaced(*origin)
        };
        let removed = machine.origins().iter().filter(is_removed);
        let gone: BTreeSet<Origin> =
            earlier.chain(removed).filter(|origin| resolved.of(*origin) < LAST_NUMBER).collect();
        let now = ctx.facts.now.mono;
        let me = ctx.outbox.me();
        if gone.is_empty() {
            shard.leftovers.clear.clear();
            return;
        }
        let is_due = shard.leftovers.query.poll(now, ctx.outbox.round_trips().request_timeout(me));
        for origin in gone {
            let clear = shard.leftovers.clear.entry(origin).or_default();
            let others =
                ctx.facts.routing.replicas(id).iter().filter(|node| **node != me && **node != origin.node);
            let open: Vec<NodeId> = others.filter(|node| !clear.contains(node)).copied().collect();
            if open.is_empty() && !shard.holdings.holds(origin) {
                leader_state.propose_closed(origin);
                ctx.dirty.insert(id);
            } else if is_due {
                for node in open {
                    ctx.outbox.send(node, Message::LeftoversWanted { group: id, origin });
                }
            }
        }
    }

    /// Handles a leader's query for unresolved writes of a lost origin. Responds only if this node
    /// holds none.
    pub(super) fn handle_leftovers_query(
        &self,
        ctx: &mut TentativeContext<'_>,
        from: NodeId,
        id: GroupId,
        origin: Origin,
    ) {
        let is_clear = self.shards.get(&id).is_some_and(|shard| !shard.holdings.holds(origin));
        if is_clear {
            ctx.outbox.send(from, Message::NoLeftovers { group: id, origin });
        }
    }

    /// Records that another replica holds no unresolved write of the origin.
    pub(super) fn no_leftovers(&mut self, from: NodeId, id: GroupId, origin: Origin) {
        if let Some(shard) = self.shards.get_mut(&id)
            && let Some(clear) = shard.leftovers.clear.get_mut(&origin)
        {
            clear.insert(from);
        }
    }

    /// Watermarks for this node's earlier origins that all its shards have closed. Sessions no
    /// longer need to wait for them.
    pub fn closed_origin_watermarks(&self, ctx: &TentativeContext<'_>) -> Vec<Watermark> {
        let data_dir_number = self.origin.incarnation;
        if data_dir_number == 1 || !ctx.groups.all_have_state() {
            return Vec::new();
        }
        let at = ctx.groups.shards().map(|shard| shard.last()).max().unwrap_or_default();
        let is_closed =
            |origin: &Origin| ctx.groups.shards().all(|shard| shard.resolved().of(*origin) >= LAST_NUMBER);
        (1..data_dir_number)
            .map(|data_dir_number| Origin::of_data_dir(self.origin.node, data_dir_number))
            .filter(is_closed)
            .map(|origin| Watermark { origin, number: LAST_NUMBER, at })
            .collect()
    }

    /// Initializes a rebuilt replica. Its state contains the resolved writes; it requests the
    /// unresolved ones from the other replicas.
    pub fn replica_rebuilt(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        let Some(machine) = ctx.groups.shard(id) else { return };
        let resolved = machine.resolved();
        let last = machine.last();
        let own = resolved.of(self.origin);
        self.newest = self.newest.max(own);
        self.durable = self.durable.max(own);
        self.own.saw(last);
        self.own.restore_time(id, last);
        let shard = self.shards.get_or_insert_with(id, Default::default);
        for mark in resolved.iter() {
            shard.holdings.recover_resolved(mark);
        }
        if ctx.facts.planted().is(Planted::CoverageInSnapshot) {
            let known = machine.origins().iter().filter(|origin| *origin != self.origin);
            for origin in known {
                shard.holdings.cover(origin, self.watermarks.newest_of(origin) + 64);
            }
        }
        self.request_missed(ctx, id);
    }

    /// Asks the other replicas for the writes that arrived while the local one had no state.
    pub fn request_missed(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        let peers: Vec<NodeId> = ctx.outbox.reachable().collect();
        for peer in peers.into_iter().filter(|peer| ctx.facts.routing.replicas(id).contains(peer)) {
            self.report_missing(ctx, peer, id);
        }
    }
}
