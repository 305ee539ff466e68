//! Closing an origin whose data folder is gone, so that no session waits for its lost writes.
//!
//! The log records that a replica was rebuilt (`crate::group::rebuild`). From then on its earlier
//! folders take no writes as origins. The same holds for every folder of a node that was removed
//! from the cluster by force. Other holders still propose what they have of them. The leader asks
//! all other replicas whether any unresolved write of the origin is left. Once each of them has
//! none, an entry closes the origin in this shard. Its number goes to the end, so a write that
//! comes later counts as a repetition. Writes that only the lost disk had never come.
//!
//! When all its shards have closed an earlier folder, the node itself sends a watermark for all
//! numbers of that origin.
//!
//! The leader asks only after the log has recorded the loss. So each response is later than every
//! acknowledgement that the lost folder can have counted. No write is closed out whose client was
//! answered that several nodes have it.

use super::replicate::LAST_NUMBER;
use super::{Tentative, TentativeContext};
use crate::planted::Planted;
use proto::ids::{GroupId, NodeId};
use proto::peer::Message;
use proto::tentative::{Origin, Watermark};
use proto::time::Mono;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The time between two rounds of questions.
const ASK_AGAIN: Duration = Duration::from_millis(500);

/// The responses that a leader has about origins that are gone.
#[derive(Debug, Default)]
pub(super) struct Leftovers {
    asked: Option<Mono>,
    /// For each origin the nodes that hold no unresolved write of it.
    clear: BTreeMap<Origin, BTreeSet<NodeId>>,
}

impl Tentative {
    /// The leader of a shard closes origins that are gone, or asks about them. Called once a tick.
    pub(super) fn close_what_is_gone(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        let Some((machine, leader_state)) = ctx.groups.led(id) else { return };
        let marks = machine.arbitration.marks();
        let earlier = machine.rebuilds.iter().flat_map(|(replica, rebuild)| {
            (1..rebuild.folder).map(move |folder| Origin::of_folder(replica.node(), folder))
        });
        let removed = machine.origins.iter().filter(|origin| ctx.routing.is_former(origin.node));
        let gone: BTreeSet<Origin> =
            earlier.chain(removed).filter(|origin| marks.of(*origin) < LAST_NUMBER).collect();
        let (now, me) = (ctx.now.mono, ctx.outbox.me());
        let shard = self.shards.get_mut(&id).expect("the caller has seen it");
        if gone.is_empty() {
            shard.leftovers.clear.clear();
            return;
        }
        let is_due = shard.leftovers.asked.is_none_or(|asked| now - asked >= ASK_AGAIN);
        if is_due {
            shard.leftovers.asked = Some(now);
        }
        for origin in gone {
            let clear = shard.leftovers.clear.entry(origin).or_default();
            let others = ctx.routing.replicas(id).iter().filter(|node| **node != me && **node != origin.node);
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

    /// A leader asks whether this node holds an unresolved write of an origin that is gone. Only a
    /// node that holds none responds.
    pub(crate) fn leftovers_wanted(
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

    /// Another replica holds no unresolved write of the origin.
    pub(crate) fn no_leftovers(&mut self, from: NodeId, id: GroupId, origin: Origin) {
        if let Some(shard) = self.shards.get_mut(&id)
            && let Some(clear) = shard.leftovers.clear.get_mut(&origin)
        {
            clear.insert(from);
        }
    }

    /// Watermarks for earlier folders of this node that all its shards have closed. No session need
    /// wait for anything of them.
    pub(crate) fn folds_of_closed(&self, ctx: &TentativeContext<'_>) -> Vec<Watermark> {
        let folder = self.origin.incarnation;
        if folder == 1 || !ctx.rebuilding.is_empty() {
            return Vec::new();
        }
        let at = ctx.groups.shards().map(|shard| shard.state.last()).max().unwrap_or_default();
        let is_closed =
            |origin: &Origin| ctx.groups.shards().all(|shard| shard.arbitration.mark(*origin) >= LAST_NUMBER);
        (1..folder)
            .map(|folder| Origin::of_folder(self.origin.node, folder))
            .filter(is_closed)
            .map(|origin| Watermark { origin, number: LAST_NUMBER, at })
            .collect()
    }

    /// A replica was rebuilt. Its state has the writes that are resolved, and it asks the others
    /// for those that they hold.
    pub(crate) fn replica_born(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        let Some(machine) = ctx.groups.shard(id) else { return };
        let (marks, last) = (machine.arbitration.marks(), machine.state.last());
        let own = marks.of(self.origin);
        self.newest = self.newest.max(own);
        self.durable = self.durable.max(own);
        self.own.saw(last);
        let shard = self.shards.get_or_insert_with(id, Default::default);
        marks.iter().for_each(|mark| shard.holdings.recover_mark(mark));
        if ctx.config.planted.is(Planted::CoverageInSnapshot) {
            let known = machine.origins.iter().filter(|origin| *origin != self.origin);
            known.for_each(|origin| shard.holdings.cover(origin, self.watermarks.newest_of(origin) + 64));
        }
        let peers: Vec<NodeId> = ctx.outbox.reachable().collect();
        for peer in peers.into_iter().filter(|peer| ctx.routing.replicas(id).contains(peer)) {
            shard.sent.insert(peer, 0);
            let covered = shard.holdings.all_covered();
            ctx.outbox.send(peer, Message::TentativeWanted { group: id, covered });
        }
    }
}
