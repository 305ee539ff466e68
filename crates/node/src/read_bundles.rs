//! Serves the bundles of MGET and EXISTS (`docs/internals/transactions.md`, *Bundles*).
//!
//! Each leg is a direct read, under the rules of `direct_reads`. A leg that must wait joins its
//! group's reads as if it had come alone, so a bundle never costs a further round trip. A
//! coordinator sends a leg to its own node if that has a read lease. If the holder declines it,
//! the coordinator sends it to the leader at once.
//!
//! Invariant: a bundle is served at the start of a flush, whose clock reading is later than the
//! start of its request.

use crate::direct_reads::{ReadContext, forwarded_read, read_reply};
use crate::prefetch::prefetch_bundles;
use group::read_leases::Uncovered;
use group::reads::PendingRead;
use instruments::fast_paths::FastPath;
use instruments::marks::{Mark, reached};
use proto::ids::CoordinatorId;
use proto::limits::MAX_DEADLINE_MS;
use proto::log::tentative::Dots;
use proto::peer::{BundleLeg, BundleReply, LegResult, Message, ReadBundle, ReadRequirement};
use proto::values::reply::Reply;
use std::time::Duration;
use worker::limits::MAX_BUNDLE_BYTES;
use worker::siblings::{DirectReadResult, WorkerMessage};

/// The bundles that have arrived since the last flush, with their senders.
#[derive(Default)]
pub(crate) struct ReadBundles(Vec<(CoordinatorId, ReadBundle)>);

impl ReadBundles {
    pub(crate) fn queue(&mut self, from: CoordinatorId, bundle: ReadBundle) {
        self.0.push((from, bundle));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Sends the coordinator's new bundles, and serves all that are for this worker.
    #[inline]
    pub(crate) fn exchange(&mut self, ctx: &mut ReadContext<'_>) {
        if !self.is_empty() || ctx.coordinator.has_bundles() {
            self.send_and_serve(ctx);
        }
    }

    #[inline(never)]
    fn send_and_serve(&mut self, ctx: &mut ReadContext<'_>) {
        let bundles =
            ctx.coordinator.take_bundles(&ctx.facts.routing, ctx.leases.leased(), &ctx.outputs.outbox);
        for (to, bundle) in bundles {
            if to.node() != ctx.facts.me {
                for leg in &bundle.legs {
                    ctx.leases.note_declined(ctx.facts, leg.group, Uncovered::NoLease);
                }
            }
            if to == ctx.outputs.outbox.coordinator() {
                self.queue(to, bundle);
            } else {
                ctx.outputs.outbox.send(to.node(), Message::ReadBundle(bundle));
            }
        }
        prefetch_bundles(ctx.groups, &self.0);
        for (from, bundle) in self.0.drain(..) {
            serve(ctx, from, bundle);
        }
    }
}

fn serve(ctx: &mut ReadContext<'_>, from: CoordinatorId, bundle: ReadBundle) {
    let ReadBundle { incarnation, kind, at, deadline_ms, legs } = bundle;
    let now = ctx.facts.now;
    let min_expiry_time_ms = at.wall_ms();
    // A direct read evaluates expiry by the clock, which rejects a time that is too far ahead.
    let may_be_direct =
        ctx.clock.merge_session(at, now.wall_ms) && ctx.facts.config.fast_paths.has(FastPath::DirectReads);
    let mut reply =
        BundleReply { incarnation, kind, legs: Vec::with_capacity(legs.len()), values: Vec::new() };
    // Without room, each leg is a reply of its own, and is deferred if it is large.
    let has_room = ctx.outputs.outbox.has_room_for_reply(from.node());
    let mut room_bytes =
        if has_room { MAX_BUNDLE_BYTES.min(ctx.facts.config.chunking.whole_bytes) } else { 0 };
    let mut declined = Vec::new();
    for BundleLeg { id, group, keys } in legs {
        let read = kind.read(keys);
        let is_for_holder =
            from.node() == ctx.facts.me && ctx.groups.get(&group).is_some_and(|it| !it.view().leads);
        if may_be_direct && let Some(found) = ctx.read_linearizably(group, &read, is_for_holder) {
            if let Some(found) = add(&mut reply, &mut room_bytes, id, found) {
                ctx.outputs.outbox.answer(from, read_reply(incarnation, id, found));
            }
        } else if is_for_holder {
            reached(Mark::HolderDeclinesLeg);
            declined.push(id);
        } else if ctx.facts.layout.has(group) {
            reached(Mark::BundleLegWaits);
            let deadline = now.mono + Duration::from_millis(deadline_ms.min(MAX_DEADLINE_MS));
            let read = PendingRead::new(from, incarnation, id, deadline, read);
            forwarded_read(
                ctx.groups,
                ctx.dirty,
                &mut ctx.outputs.outbox,
                group,
                PendingRead { min_expiry_time_ms, ..read },
            );
        } else {
            // The sender did not know how many workers this node has.
            let demand = ReadRequirement::EverythingAt { after_write: 0, dots: Dots::NONE, at };
            let message = Message::ForwardRead { group, id, incarnation, demand, deadline_ms, read };
            ctx.outputs.outbox.post(ctx.facts.layout.core_of(group), WorkerMessage::Message(from, message));
        }
    }
    if !reply.legs.is_empty() {
        ctx.outputs.outbox.answer(from, Message::BundleReply(reply));
    }
    if from.core() == ctx.facts.layout.me {
        ctx.coordinator.send_legs_to_leaders(&declined);
    } else if !declined.is_empty() {
        ctx.outputs.outbox.post(from.core(), WorkerMessage::LegsDeclined(declined));
    }
}

/// Adds the result of a leg. Returns it instead if it is an error or does not fit.
fn add(
    to: &mut BundleReply,
    room_bytes: &mut usize,
    id: u64,
    found: DirectReadResult,
) -> Option<DirectReadResult> {
    let take_room = |room: usize, value: &Reply| match value {
        Reply::Bulk(bytes) => room.checked_sub(bytes.len()),
        Reply::Nil => Some(room),
        _ => None,
    };
    let fits = match &found.reply {
        Reply::Int(count) => u32::try_from(*count).ok().zip(Some(*room_bytes)),
        Reply::Array(values) => {
            u32::try_from(values.len()).ok().zip(values.iter().try_fold(*room_bytes, take_room))
        }
        _ => None,
    };
    let Some((count, left_bytes)) = fits else { return Some(found) };
    *room_bytes = left_bytes;
    let DirectReadResult { reply, certificate, session: seen, lookups, .. } = found;
    to.legs.push(LegResult {
        id,
        count,
        seen,
        as_of: certificate.as_of,
        lookups,
        execution: certificate.execution,
    });
    if let Reply::Array(values) = reply {
        to.values.extend(
            values.into_iter().map(|it| if let Reply::Bulk(bytes) = it { Some(bytes) } else { None }),
        );
    }
    None
}
