//! Decides which followers get a leader's new entries at once, and sends the others theirs as bulk
//! data (`node::core::bulk`).

use super::{Group, GroupContext};
use crate::leader::leader_state::LeaderState;
use instruments::marks::{Mark, reached};
use proto::ids::{GroupId, NodeId};

/// Whether the follower on `node` may get new entries without room in its send window. A quorum
/// that commits without it does not need it, so a long queue on its link should not grow. Every
/// commit needs the holder of a read lease.
pub(super) fn may_stream(
    id: GroupId,
    leader_state: &LeaderState,
    node: NodeId,
    is_in_quorum: bool,
    ctx: &GroupContext<'_>,
) -> bool {
    let is_needed = is_in_quorum || leader_state.grants.has(node);
    (is_needed || !ctx.outbox.is_congested(node)) && !would_overtake(id, leader_state, node, ctx)
}

/// Whether the log has a tentative write of this origin that was not sent to `node` yet. An append
/// would bring it there before this origin's earlier writes in other shards.
fn would_overtake(id: GroupId, leader_state: &LeaderState, node: NodeId, ctx: &GroupContext<'_>) -> bool {
    ctx.tentative.first_unsent(node, id).is_some_and(|dot| leader_state.has_accepted(dot))
}

impl Group {
    /// Sends the follower on `node` entries that it lacks, as far as its window allows. Returns
    /// whether more are left.
    pub fn catch_up(&mut self, node: NodeId, ctx: &mut GroupContext<'_>) -> bool {
        let view = self.view();
        // A quorum was sent the earlier writes of a committed entry.
        let up_to =
            if would_overtake(self.id, &self.leader_state, node, ctx) { view.committed } else { view.last };
        let replica = &mut self.replica;
        if let Some((append, bytes)) = replica.catch_up(node, up_to, ctx.outbox.bulk_room(node)) {
            reached(Mark::FollowerCatchesUp);
            ctx.outbox.count_bulk(node, bytes);
            let entries = replica.entries(append.entries.clone());
            ctx.outbox.send_consensus(self.id, replica.id(), append.to, &append.message(), entries);
        }
        replica.is_lagging(node)
    }
}
