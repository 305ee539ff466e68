//! Sends each batch of a backlog with the pending watermark of the writes sent so far.
//!
//! The pending watermark of a new write spans the whole backlog. If the link broke again, or was
//! merely slow, the readers of the part that has arrived would wait for the rest.
//!
//! Each worker sends its own backlog at its own pace, but a watermark spans all of them. So the
//! pending watermark passes through every worker, and the last one sends it to the peer.
//!
//! Invariant: a pending watermark lists every shard with an unresolved write up to its number,
//! whether or not the peer has that shard.

use super::streams::StreamId;
use super::{Tentative, TentativeContext};
use crate::limits::MAX_UNRESOLVED_SHARDS;
use group::UnresolvedWrites;
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::ids::{CoreId, NodeId};
use proto::peer::Message;
use proto::tentative::{Dot, PendingWatermark, Watermark};
use worker::siblings::messages::WorkerMessage;
use worker::siblings::origin::Prefix;

impl Tentative {
    /// Whether this write is sent so late that the peer may lack its own pending watermark.
    pub(super) fn is_backlog(&self, ctx: &TentativeContext<'_>, stream: StreamId, write: Dot) -> bool {
        write.origin == self.origin
            && !ctx.config.planted.is(Planted::WatermarkOfWholeBacklog)
            && self.shards[&stream.group].holdings.get(write).is_some_and(|held| {
                held.since <= self.relinked_at
                    || ctx.now.mono - held.since > ctx.outbox.round_trips().request_timeout(stream.peer)
            })
    }

    /// Sends a peer the pending watermark of all writes before the first that still waits for it.
    pub(super) fn send_prefix(&self, ctx: &mut TentativeContext<'_>, peer: NodeId) {
        let unsent = self.shards.keys().filter_map(|id| self.first_unsent(peer, *id));
        let number = unsent.map(|dot| dot.number - 1).fold(self.durable, u64::min);
        let watermark = Watermark { origin: self.origin, number, at: Timestamp::ZERO };
        let pending = PendingWatermark { watermark, unresolved: Vec::new() };
        self.extend_prefix(ctx, Prefix { peer, sender: self.layout.me, pending });
    }

    /// Adds this worker's writes, and passes the result on.
    pub fn extend_prefix(&self, ctx: &mut TentativeContext<'_>, mut prefix: Prefix) {
        let PendingWatermark { watermark, unresolved } = &mut prefix.pending;
        // The release of that number may not have waited for this worker (`shared_origin`).
        watermark.number = watermark.number.min(self.newest);
        watermark.at = watermark.at.max(self.own.latest());
        for (id, shard) in self.shards.iter() {
            let newest = shard.holdings.numbered(self.origin, ..=watermark.number).next_back();
            unresolved.extend(newest.map(|write| (*id, write.dot.number)));
        }
        if !self.own.awaited().is_empty() || unresolved.len() > MAX_UNRESOLVED_SHARDS {
            return;
        }
        let me = self.layout.me;
        let next = if me == self.layout.last { CoreId::FIRST } else { CoreId(me.0 + 1) };
        if next == prefix.sender {
            ctx.outbox.send(prefix.peer, Message::PendingWatermark(prefix.pending));
        } else {
            ctx.outbox.post(next, WorkerMessage::Prefix(prefix));
        }
    }
}
