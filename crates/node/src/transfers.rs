//! Sends and receives snapshots, and decides which offered ones the node fetches, and when.
//!
//! The worker of a group checks each offer, and keeps it as a claim (`snapshot_transfer::claims`).
//! The first worker gives the claims of all workers their turns (`snapshot_transfer::turns`).
//!
//! Invariant: a claim ends at the latest one tick after its transfer, and then releases its turn.

use crate::disk::jobs::Purpose;
use crate::disk::recovery::empty_machine;
use crate::limits::DATA_PER_CATCH_UP_BUDGET;
use crate::members::planner::Planner;
use crate::outputs::Outputs;
use bytes::Bytes;
use group::Replicas;
use group::snapshot_transfer::{
    Claims, CompleteSnapshot, Offer, Piece, SnapshotTransfers, Stage, Stored, TablesPiece, Turns,
    WantedSnapshot,
};
use group::snapshots::Snapshots;
use instruments::impossible;
use instruments::marks::{Mark, reached};
use proto::ids::{CoreId, GroupId, LogIndex, NodeId, ReplicaId};
use proto::peer::{Message, SnapshotStep};
use shard::StateMachine;
use std::collections::BTreeMap;
use storage::disk::{DiskOp, Lane};
use storage::snapshot::AssembleError;
use storage::state::LazyFree;
use worker::event::Event;
use worker::facts::Facts;
use worker::health::Standing;
use worker::memory::Memory;
use worker::network::Outbox;
use worker::siblings::{Priority, TurnMessage, WorkerMessage};

/// The parts of the node that the transfers may use while they handle offers and turns.
pub(crate) struct TransferContext<'a> {
    pub(crate) facts: &'a Facts,
    pub(crate) memory: &'a Memory,
    /// For the sizes of shards.
    pub(crate) planner: &'a Planner,
    pub(crate) replicas: &'a mut Replicas,
    pub(crate) outputs: &'a mut Outputs,
}

/// One worker's snapshot transfers.
pub(crate) struct Transfers {
    streams: SnapshotTransfers,
    claims: Claims,
    /// Only the first worker uses it.
    turns: Turns,
    received_bytes: u64,
}

impl Transfers {
    pub(crate) fn new(streams: SnapshotTransfers) -> Transfers {
        Transfers { streams, claims: Claims::default(), turns: Turns::default(), received_bytes: 0 }
    }

    /// The transfers in progress.
    pub(crate) fn streams(&self) -> &SnapshotTransfers {
        &self.streams
    }

    /// Handles a peer's message about a snapshot transfer.
    pub(crate) fn step(
        &mut self,
        ctx: &mut TransferContext<'_>,
        from: NodeId,
        id: GroupId,
        step: SnapshotStep,
    ) {
        let now = ctx.facts.now.mono;
        if let SnapshotStep::Piece { data, .. } | SnapshotStep::Fragment { data, .. } = &step {
            self.received_bytes += data.len() as u64;
        }
        match step {
            SnapshotStep::Offer { transfer, term, point, slots, tables_bytes, rebuilds } => {
                let offer = Offer { from, transfer, term, point, slots, tables_bytes, rebuilds };
                self.snapshot_offered(ctx, id, offer);
            }
            // This side has given the transfer up. The leader would otherwise wait for its timeout.
            SnapshotStep::Tables { transfer, .. }
            | SnapshotStep::Piece { transfer, .. }
            | SnapshotStep::Fragment { transfer, .. }
                if !self.streams.receives(id) =>
            {
                send_finished(&mut ctx.outputs.outbox, from, id, transfer, false);
            }
            SnapshotStep::Tables { transfer, offset, data } => {
                let piece = TablesPiece { from, transfer, offset, data };
                let tables = self.streams.tables(id, piece, now, &mut ctx.outputs.outbox);
                // Once the WAL records the snapshot, the replica has no other state to return to.
                let empty = || empty_machine(id, &ctx.facts.metadata, ctx.facts.config.planted);
                if tables.is_some_and(|tables| !empty().restore(BTreeMap::new(), &tables)) {
                    self.streams.abandon_incoming(id);
                    reject_snapshot(ctx.outputs, from, id, transfer, "invalid tables");
                }
            }
            SnapshotStep::Piece { transfer, slot, number, last, data } => {
                self.piece_arrived(ctx, id, Piece { from, transfer, slot, number, last, data }, None);
            }
            SnapshotStep::Fragment { transfer, slot, number, last, offset, rest_bytes, data } => {
                let piece = Piece { from, transfer, slot, number, last, data };
                self.piece_arrived(ctx, id, piece, Some((offset, rest_bytes)));
            }
            SnapshotStep::Finished { transfer, installed } => {
                if let Some(replica) = self.streams.follower_finished(id, from, transfer) {
                    report_transfer(ctx.replicas, id, replica, installed);
                }
            }
            step @ (SnapshotStep::Want { .. }
            | SnapshotStep::Received { .. }
            | SnapshotStep::Declined { .. }) => {
                self.streams.follower_progress(id, from, &step, now, ctx.outputs.outbox.excused());
            }
        }
    }

    fn piece_arrived(
        &mut self,
        ctx: &mut TransferContext<'_>,
        id: GroupId,
        piece: Piece,
        fragment: Option<(u32, u32)>,
    ) {
        let Piece { from, transfer, slot, .. } = piece;
        match self.streams.piece(id, piece, fragment, ctx.facts.now.mono, &mut ctx.outputs.outbox) {
            // A link has lost a piece, which is not the sender's fault.
            Ok(()) | Err(AssembleError::OutOfOrder) => {}
            Err(error) => {
                reject_snapshot(ctx.outputs, from, id, transfer, &format!("{error} in slot {slot}"))
            }
        }
    }

    /// Offers a snapshot of a group to a follower.
    pub(crate) fn offer_snapshot(
        &mut self,
        facts: &Facts,
        replicas: &mut Replicas,
        outputs: &mut Outputs,
        id: GroupId,
        wanted: WantedSnapshot,
    ) {
        let to = wanted.to.node();
        let index = wanted.point.index;
        // The offer would be lost, and a node that returns soon would wait for its timeout. A stuck
        // node could not store the snapshot.
        if !outputs.outbox.reaches(to) || outputs.outbox.standings().of(to) == Standing::Stuck {
            return report_transfer(replicas, id, wanted.to, false);
        }
        outputs.events.push(Event::SnapshotOffered { group: id, to, index });
        self.streams.offer(id, wanted, facts.now.mono, &mut outputs.outbox);
    }

    /// Offers a snapshot to a replica that is being rebuilt, unless one is being sent.
    pub(crate) fn offer_rebuild_snapshot(
        &mut self,
        facts: &Facts,
        replicas: &mut Replicas,
        outputs: &mut Outputs,
        to: ReplicaId,
        id: GroupId,
    ) {
        let Some(group) = replicas.groups.get(&id) else { return impossible() };
        if group.replica_ref().frozen() || self.streams.follower(id, to).is_some() {
            return;
        }
        let term = group.view().term;
        let point = group.point();
        let content = group.machine().freeze();
        self.offer_snapshot(facts, replicas, outputs, id, WantedSnapshot { to, term, point, content });
    }

    /// Handles a leader's snapshot offer.
    fn snapshot_offered(&mut self, ctx: &mut TransferContext<'_>, id: GroupId, offer: Offer) {
        let placement = id.shard().and_then(|shard| ctx.facts.routing.placement(shard));
        let slots = placement.map_or(0..0, |shard| shard.first_slot.0..shard.last_slot.0 + 1);
        if !offer.slots.iter().map(|(slot, _)| slot.0).eq(slots) {
            return reject_snapshot(ctx.outputs, offer.from, id, offer.transfer, "the wrong slots");
        }
        let has_replica = ctx.replicas.groups.contains_key(&id) || ctx.replicas.rebuilding.contains(id);
        if !has_replica || self.claims.knows(id, &offer) {
            return;
        }
        if state_to_replace(ctx.replicas, id, &offer).is_none() {
            return refuse_offer(ctx.replicas, &mut ctx.outputs.outbox, id, &offer);
        }
        // A snapshot that has arrived is installed first. The log may then be enough.
        if self.claims.stage(id) == Some(Stage::Running) && !self.is_installing(ctx.replicas, id) {
            self.streams.abandon_incoming(id);
            self.end_claim(ctx, id);
        }
        if self.claims.hold(id, offer, ctx.facts.now.mono) == Stage::Invited {
            self.begin_fetching(ctx, id);
        }
        self.request_turn(ctx, id);
    }

    /// Whether a whole snapshot of this group has arrived, and waits only for the disk.
    fn is_installing(&self, replicas: &Replicas, id: GroupId) -> bool {
        self.streams.has_arrived(id)
            || replicas.rebuilding.has_received(id)
            || replicas.reloading.contains(id)
            || replicas.groups.get(&id).is_some_and(|group| group.has_offered_snapshot())
    }

    /// Accepts the offer of a claim that has its turn, or asks for a new one.
    fn begin_fetching(&mut self, ctx: &mut TransferContext<'_>, id: GroupId) {
        let now = ctx.facts.now.mono;
        let Some(offer) = self.claims.begin(id, now, &mut ctx.outputs.outbox) else {
            return ctx.replicas.rebuilding.ask_soon(id);
        };
        let Some(machine) = state_to_replace(ctx.replicas, id, &offer) else {
            refuse_offer(ctx.replicas, &mut ctx.outputs.outbox, id, &offer);
            return self.end_claim(ctx, id);
        };
        let own = machine.as_shard().map(|shard| shard.state().freeze()).unwrap_or_default();
        let spare_bytes = catch_up_budget(ctx.facts, ctx.replicas.node_data_bytes(ctx.memory));
        self.streams.accept(id, offer, own, spare_bytes, now, &mut ctx.outputs.outbox);
        ctx.replicas.dirty.insert(id);
    }

    /// Tells the first worker about a claim that is new, or whose priority has changed.
    fn request_turn(&mut self, ctx: &mut TransferContext<'_>, id: GroupId) {
        // A full learner declines offers until its shards fit again.
        if ctx.memory.nodes().declines_data(id) {
            return;
        }
        let priority = self.snapshot_priority(ctx.facts, &ctx.outputs.outbox, id);
        if let Some(ticket) = self.claims.set_priority(id, priority) {
            let bytes = ctx.replicas.groups.get(&id).map_or(0, |group| group.machine().allocated_bytes());
            self.send_turn_message(ctx, TurnMessage::Request { group: id, ticket, bytes, priority });
        }
    }

    fn snapshot_priority(&self, facts: &Facts, outbox: &Outbox, id: GroupId) -> Priority {
        let voters = facts.routing.voters(id);
        let others = voters.iter().filter(|node| **node != facts.me && outbox.may_hand_to(**node));
        if id == GroupId::METADATA {
            Priority::Metadata
        } else if voters.contains(&facts.me) && 2 * others.count() <= voters.len() {
            Priority::Quorum
        } else if self.streams.can_resume(id) {
            Priority::Resumed
        } else {
            Priority::Usual
        }
    }

    /// Ends the claim of a group, if it has one.
    fn end_claim(&mut self, ctx: &mut TransferContext<'_>, id: GroupId) {
        if self.claims.end(id, &mut ctx.outputs.outbox) {
            self.send_turn_message(ctx, TurnMessage::Release { group: id });
        }
    }

    fn send_turn_message(&mut self, ctx: &mut TransferContext<'_>, message: TurnMessage) {
        let to = match message {
            TurnMessage::Grant { group, .. } => ctx.facts.layout.core_of(group),
            TurnMessage::Request { .. } | TurnMessage::Release { .. } => CoreId::FIRST,
        };
        if to == ctx.facts.layout.me {
            self.turn_message(ctx, message);
        } else {
            ctx.outputs.outbox.post(to, WorkerMessage::SnapshotTurn(message));
        }
    }

    /// Handles a message of this worker or a sibling.
    pub(crate) fn turn_message(&mut self, ctx: &mut TransferContext<'_>, message: TurnMessage) {
        match message {
            TurnMessage::Request { group, ticket, bytes, priority } => {
                self.turns.request(group, ticket, bytes, priority);
                self.grant_turns(ctx);
            }
            TurnMessage::Release { group } => {
                self.turns.release(group);
                self.grant_turns(ctx);
            }
            TurnMessage::Grant { group, ticket } if self.claims.has_ticket(group, ticket) => {
                self.begin_fetching(ctx, group);
            }
            TurnMessage::Grant { .. } => {}
        }
    }

    fn grant_turns(&mut self, ctx: &mut TransferContext<'_>) {
        // Weights can be several times the memory, which is what a second copy costs.
        let reported = ctx.planner.shard_bytes();
        let local =
            reported.iter().filter(|(id, _)| ctx.facts.routing.replicas(**id).contains(&ctx.facts.me));
        let data_bytes = local.fold(0, |sum: u64, (_, bytes)| sum.saturating_add(*bytes));
        let budget_bytes = catch_up_budget(ctx.facts, data_bytes);
        for (group, ticket) in self.turns.grant(budget_bytes, |id| reported.get(&id).copied()) {
            self.send_turn_message(ctx, TurnMessage::Grant { group, ticket });
        }
    }

    /// Ends the transfers and claims that make no progress, and keeps the others alive. Called once
    /// per tick.
    pub(crate) fn tick(&mut self, ctx: &mut TransferContext<'_>) {
        let now = ctx.facts.now.mono;
        for (group, to) in self.streams.expire_outgoing(now, ctx.outputs.outbox.excused()) {
            report_transfer(ctx.replicas, group, to, false);
        }
        let mut ops =
            self.streams.expire_incoming(now, ctx.facts.disk_health.is_out(), &mut ctx.outputs.outbox);
        ops.extend(self.streams.expire_attempts(now, &self.claims));
        ctx.outputs.housekeeping(ops);
        let decline_after = ctx.facts.config.decline_snapshot_after;
        for id in self.claims.groups() {
            if ctx.memory.nodes().is_paused(id)
                && self.streams.receives(id)
                && !self.is_installing(ctx.replicas, id)
            {
                self.streams.abandon_incoming(id);
            }
            if self.is_claim_needed(ctx.replicas, &ctx.outputs.outbox, id)
                && self.claims.tick(id, now, decline_after, &mut ctx.outputs.outbox)
            {
                self.request_turn(ctx, id);
            } else {
                self.end_claim(ctx, id);
            }
        }
    }

    fn is_claim_needed(&self, replicas: &Replicas, outbox: &Outbox, id: GroupId) -> bool {
        if self.claims.stage(id) == Some(Stage::Running) {
            return self.streams.receives(id) || self.is_installing(replicas, id);
        }
        // After an election, the claim keeps its place for the new leader's offer.
        self.claims.offer(id).is_some_and(|offer| {
            let lacks_it = replicas.groups.get(&id).is_some_and(|group| group.applied() < offer.point.index);
            (lacks_it || replicas.rebuilding.contains(id)) && outbox.may_hand_to(offer.from)
        })
    }

    /// Ends the transfers to a node whose frames may be lost.
    pub(crate) fn link_broke(&mut self, replicas: &mut Replicas, node: NodeId) {
        for (group, to) in self.streams.link_broke(node) {
            report_transfer(replicas, group, to, false);
        }
    }

    /// Writes the pieces that have arrived. Returns the groups whose snapshot is whole, and may be
    /// written.
    pub(crate) fn begin_writing(&mut self, outputs: &mut Outputs, snapshots: &Snapshots) -> Vec<GroupId> {
        if let Some(ops) = self.streams.next_partial_job(&mut outputs.outbox) {
            outputs.job(Lane::Bulk, ops, Purpose::PartialSnapshot);
        }
        self.streams.begin_writing(snapshots.group_being_written())
    }

    /// Continues with a received snapshot, given what its last job has read. Returns the snapshot
    /// once the Raft library may have it.
    pub(crate) fn store(
        &mut self,
        outputs: &mut Outputs,
        snapshots: &Snapshots,
        id: GroupId,
        read: &[Bytes],
    ) -> Option<CompleteSnapshot> {
        match self.streams.store(id, read)? {
            Stored::Job(ops) => outputs.job(Lane::Bulk, ops, Purpose::ReceivedSnapshot(id)),
            Stored::Complete(complete) => return Some(*complete),
            Stored::Damaged(damaged) => self.discard(outputs, snapshots, id, *damaged, LogIndex(0)),
            Stored::Abandoned(ops) => outputs.housekeeping(ops),
        }
        None
    }

    /// Drops a received snapshot that will not be installed. The replica has its entries up to
    /// `committed`.
    pub(crate) fn discard(
        &mut self,
        outputs: &mut Outputs,
        snapshots: &Snapshots,
        id: GroupId,
        unused: CompleteSnapshot,
        committed: LogIndex,
    ) {
        let transfer = unused.transfer;
        let installed = committed >= unused.point.index;
        send_finished(&mut outputs.outbox, unused.from, id, transfer, installed);
        if !snapshots.needs_file(id, unused.point.index) {
            let ops = storage::snapshot::remove_ops(id, unused.point.index);
            outputs.job(Lane::Bulk, ops, Purpose::Housekeeping);
        }
        if let Some(loader) = unused.loader {
            self.streams.lazy_free().absorb(&mut loader.into_lazy_free());
        }
    }

    pub(crate) fn partial_written(&mut self) {
        self.streams.partial_written();
    }

    pub(crate) fn abandon_partial(&mut self) -> Vec<DiskOp> {
        self.streams.abandon_partial()
    }

    /// How many replicas of the node wait for their turn.
    pub(crate) fn waiting(&self) -> usize {
        self.turns.waiting()
    }

    pub(crate) fn abandon_writing(&mut self, id: GroupId) -> Vec<DiskOp> {
        self.streams.abandon_writing(id)
    }

    pub(crate) fn leadership_lost(&mut self, id: GroupId) {
        self.streams.leadership_lost(id);
    }

    pub(crate) fn lazy_free(&mut self) -> &mut LazyFree {
        self.streams.lazy_free()
    }

    pub(crate) fn send(&mut self, outbox: &mut Outbox) {
        self.streams.send(outbox);
    }

    /// Removes the partial files and the claim of a group that has installed a snapshot.
    pub(crate) fn installed(&mut self, ctx: &mut TransferContext<'_>, id: GroupId) {
        let ops = self.streams.forget_partial(id);
        ctx.outputs.housekeeping(ops);
        self.end_claim(ctx, id);
    }

    #[cfg(debug_assertions)]
    pub(crate) fn check_invariants(&self) {
        self.streams.check_invariants(&self.claims);
        self.turns.check_invariants();
    }

    /// The bytes of all snapshot pieces that have arrived.
    pub(crate) fn received_bytes(&self) -> u64 {
        self.received_bytes
    }
}

/// How much of this much data a node may hold twice.
fn catch_up_budget(facts: &Facts, data_bytes: u64) -> u64 {
    (data_bytes / DATA_PER_CATCH_UP_BUDGET).max(facts.config.catch_up.snapshot_bytes)
}

/// The state of the local replica, if it needs this snapshot.
fn state_to_replace<'a>(replicas: &'a Replicas, id: GroupId, offer: &Offer) -> Option<&'a StateMachine> {
    let Some(group) = replicas.groups.get(&id) else { return replicas.rebuilding.accepting(id, offer) };
    (offer.term >= group.view().term && offer.point.index > group.view().applied).then_some(group.machine())
}

fn refuse_offer(replicas: &Replicas, outbox: &mut Outbox, id: GroupId, offer: &Offer) {
    let group = replicas.groups.get(&id).inspect(|_| reached(Mark::OfferOutdated));
    offer.finish(id, group.is_some_and(|group| offer.point.index <= group.applied()), outbox);
}

/// Ends the transfer of an invalid snapshot. The leader then offers another.
fn reject_snapshot(outputs: &mut Outputs, from: NodeId, id: GroupId, transfer: u64, defect: &str) {
    send_finished(&mut outputs.outbox, from, id, transfer, false);
    outputs.reject(from, format!("a snapshot of group {id} with {defect}"));
}

/// Reports to the Raft library how a transfer to a follower ended.
fn report_transfer(replicas: &mut Replicas, id: GroupId, to: ReplicaId, installed: bool) {
    if let Some(group) = replicas.groups.get_mut(&id) {
        group.replica().report_snapshot(to, installed);
        replicas.dirty.insert(id);
    }
}

/// Tells a leader how its transfer has ended.
pub(crate) fn send_finished(outbox: &mut Outbox, to: NodeId, group: GroupId, transfer: u64, installed: bool) {
    outbox.send(to, Message::Snapshot { group, step: SnapshotStep::Finished { transfer, installed } });
}
