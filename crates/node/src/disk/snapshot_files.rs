//! Writes and installs snapshot files, coordinating the groups, the WAL and the disk.
//!
//! `group::snapshots` decides when a group needs a snapshot, and `group::snapshot_transfer`
//! transfers them between nodes. Both produce files in pieces, which the core writes one job at a
//! time. Peer messages about transfers are also handled here.
//!
//! When a received file is complete, the core offers the snapshot to the Raft library. Once the
//! library has restored the group at that point and that is durable, the state machine is replaced.

use crate::disk::recovery::empty_machine;
use crate::{Core, Purpose};
use group::snapshot_pace::{LogPressure, is_bloated, reused_log_bytes, spare_bytes};
use group::snapshot_transfer::{Offer, Piece, WantedSnapshot};
use group::snapshots::UrgentSnapshots;
use instruments::Planted;
use instruments::marks::{Mark, reached};
use proto::ids::{GroupId, NodeId, ReplicaId};
use proto::peer::{Message, SnapshotStep};
use proto::time::Mono;
use std::collections::BTreeMap;
use storage::disk::Lane;
use storage::snapshot::AssembleError;
use worker::event::Event;
use worker::shared_log::journal_entry::JOURNAL;

/// When disk space is short, how many seconds each worker has it exclusively.
const TURN_S: u64 = 2;

impl Core {
    /// Continues the snapshot in progress, or starts one that is due. Called once per tick.
    pub(crate) fn drive_snapshots(&mut self) {
        let may_spend_space = self.may_spend_space();
        if self.layout.is_first() {
            let limit_bytes = if may_spend_space { reused_log_bytes(self.node_data_bytes()) } else { 0 };
            self.log.owned_mut().set_reuse_limit(limit_bytes);
        }
        if self.snapshots.resume() {
            return self.own_snapshot_piece();
        }
        let (min_log_bytes, transfers) = (self.config.snapshot_min_log_bytes, &self.transfers);
        let (disk_health, groups) = (&self.disk_health, &self.groups);
        // If there is no space for one snapshot per worker, the workers take turns.
        let is_turn =
            self.layout.core_of_number((self.now.mono - Mono(0)).as_secs() / TURN_S) == self.layout.me;
        let beside = if is_turn { 0 } else { self.memory.workers.elsewhere(|usage| usage.largest_bytes) };
        let has_room = |id: &GroupId| {
            groups
                .get(id)
                .is_some_and(|group| disk_health.has_room_for(beside + group.machine.bytes(), &self.config))
        };
        // The tentative journal is kept as short as a shard's log, so that a start never reads more
        // of it than the size of the data.
        let has_outgrown = self.log.bytes_since_snapshot(JOURNAL) > min_log_bytes.max(self.data_bytes());
        let pinning = match self.log.pinned_by() {
            Some(JOURNAL) => self.tentative.pinning_shard(),
            pinning => pinning,
        };
        let (log_bytes, data_bytes) = (self.log.disk_bytes(), self.node_data_bytes());
        self.snapshots.plan_reclaiming(&self.groups, is_bloated(log_bytes, data_bytes), self.now.mono);
        let for_others = UrgentSnapshots {
            outbox: self.tentative.pinning_shard().filter(|_| has_outgrown),
            oldest_segment: pinning.filter(|_| self.log_pressure() > LogPressure::None),
        };
        if self.snapshots.begin_if_due(
            &self.groups,
            &self.log,
            min_log_bytes,
            for_others,
            may_spend_space,
            |group| transfers.writes(group) || !has_room(&group),
        ) {
            if let Some(id) = self.snapshots.group_being_written() {
                self.with_tentative(|tentative, ctx| tentative.journal_values_for_snapshot(ctx, id));
            }
            self.own_snapshot_piece();
        }
    }

    /// Whether deltas and reserved WAL segments would leave room for any full snapshot.
    fn may_spend_space(&self) -> bool {
        let largest_bytes = self.groups.values().map(|group| group.machine.bytes()).max().unwrap_or(0);
        !self.awaits_protocol()
            && self
                .disk_health
                .has_room_for(spare_bytes(self.node_data_bytes()) + largest_bytes, &self.config)
    }

    /// The weight of the replicas of all workers.
    pub(crate) fn node_data_bytes(&self) -> u64 {
        self.data_bytes() + self.memory.workers.elsewhere(|usage| usage.data_bytes)
    }

    fn log_pressure(&self) -> LogPressure {
        LogPressure::of(self.log.disk_bytes(), self.node_data_bytes(), |bytes| {
            self.disk_health.has_room_for(bytes, &self.config)
        })
    }

    /// Handles a completed write of a piece of a local snapshot.
    pub(crate) fn own_piece_written(&mut self) {
        if self.is_snapshot_urgent() || !self.snapshots.pause() {
            self.own_snapshot_piece();
        }
    }

    /// Whether the snapshot in progress may not pause. One that arrives for the same group waits
    /// for it.
    fn is_snapshot_urgent(&self) -> bool {
        self.snapshots.group_being_written().is_some_and(|id| self.transfers.receives(id))
            || self.log_pressure() == LogPressure::High
    }

    /// Writes the next piece of the snapshot.
    fn own_snapshot_piece(&mut self) {
        if let Some(ops) = self.snapshots.next_piece(&self.groups) {
            self.job(Lane::Bulk, ops, Purpose::OwnSnapshot);
        } else if let Some(cut) =
            self.stable.cut().filter(|_| !self.config.planted.is(Planted::SnapshotBeforeCut))
            && !self.is_snapshot_urgent()
            && self.snapshots.await_cut(cut.time)
        {
            reached(Mark::SnapshotAwaitsCut);
        } else if let Some((group, index)) = self.snapshots.finished(&mut self.log) {
            self.events.push(Event::SnapshotWritten { group, index });
        }
    }

    /// Offers a snapshot of a group to a follower.
    pub(crate) fn offer_snapshot(&mut self, id: GroupId, wanted: WantedSnapshot) {
        let (to, index) = (wanted.to.node(), wanted.point.index);
        // The offer would be lost, and a node that returns soon would wait for its timeout.
        if !self.outbox.reaches(to) {
            return self.report_transfer(id, wanted.to, false);
        }
        self.events.push(Event::SnapshotOffered { group: id, to, index });
        self.transfers.offer(id, wanted, self.now.mono, &mut self.outbox);
    }

    /// Handles a peer's message about a snapshot transfer.
    pub(crate) fn snapshot_step(&mut self, from: NodeId, id: GroupId, step: SnapshotStep) {
        let now = self.now.mono;
        if let SnapshotStep::Piece { data, .. } = &step {
            self.transfers.received_bytes += data.len() as u64;
        }
        match step {
            SnapshotStep::Offer { transfer, term, point, slots, tables_bytes, rebuilds } => {
                let offer = Offer { from, transfer, term, point, slots, tables_bytes, rebuilds };
                self.snapshot_offered(id, offer);
            }
            // This side has given the transfer up. The leader would otherwise wait for its timeout.
            SnapshotStep::Tables { transfer, .. } | SnapshotStep::Piece { transfer, .. }
                if !self.transfers.receives(id) =>
            {
                let step = SnapshotStep::Finished { transfer, installed: false };
                self.outbox.send(from, Message::Snapshot { group: id, step });
            }
            SnapshotStep::Tables { transfer, offset, data } => {
                let tables =
                    self.transfers.tables(id, from, (transfer, offset), &data, now, &mut self.outbox);
                // Once the WAL records the snapshot, the replica has no other state to return to.
                let empty = || empty_machine(id, &self.metadata, self.config.planted);
                if tables.is_some_and(|tables| !empty().restore(BTreeMap::new(), &tables)) {
                    self.transfers.abandon_incoming(id);
                    self.reject_snapshot(from, id, transfer, "invalid tables");
                }
            }
            SnapshotStep::Piece { transfer, slot, number, last, data } => {
                let piece = Piece { from, transfer, slot, number, last, data };
                match self.transfers.piece(id, piece, now, &mut self.outbox) {
                    // A link has lost a piece, which is not the sender's fault.
                    Ok(()) | Err(AssembleError::OutOfOrder) => {}
                    Err(error) => {
                        self.reject_snapshot(from, id, transfer, &format!("{error} in slot {slot}"))
                    }
                }
            }
            SnapshotStep::Finished { transfer, installed } => {
                if let Some(replica) = self.transfers.follower_finished(id, from, transfer) {
                    self.report_transfer(id, replica, installed);
                }
            }
            step @ (SnapshotStep::Want { .. }
            | SnapshotStep::Received { .. }
            | SnapshotStep::Declined { .. }) => {
                self.transfers.follower_progress(id, from, &step, now, self.outbox.excused());
            }
        }
    }

    /// Ends the transfer of an invalid snapshot. The leader then offers another.
    pub(crate) fn reject_snapshot(&mut self, from: NodeId, id: GroupId, transfer: u64, defect: &str) {
        let step = SnapshotStep::Finished { transfer, installed: false };
        self.outbox.send(from, Message::Snapshot { group: id, step });
        self.reject(from, format!("a snapshot of group {id} with {defect}"));
    }

    /// Reports to the Raft library how a transfer to a follower ended.
    pub(crate) fn report_transfer(&mut self, id: GroupId, to: ReplicaId, installed: bool) {
        if let Some(group) = self.groups.get_mut(&id) {
            group.replica().report_snapshot(to, installed);
            self.dirty.insert(id);
        }
    }

    /// Begins to write the snapshots and pieces that have arrived.
    pub(crate) fn begin_received_snapshots(&mut self) {
        if !self.transfers.has_received() || self.disk_health.is_out() {
            return;
        }
        if let Some(ops) = self.transfers.partials().next_job() {
            self.job(Lane::Bulk, ops, Purpose::PartialSnapshot);
        }
        for group in self.transfers.begin_writing(self.snapshots.group_being_written()) {
            self.set_aside_damaged(group);
            self.received_snapshot_piece(group);
        }
    }

    /// Writes the next piece of a received snapshot. Once the file is complete, offers the snapshot
    /// to the Raft library.
    pub(crate) fn received_snapshot_piece(&mut self, id: GroupId) {
        if let Some(ops) = self.transfers.next_piece(id) {
            self.job(Lane::Bulk, ops, Purpose::ReceivedSnapshot(id));
            return;
        }
        let Some(complete) = self.transfers.complete(id) else { return };
        if self.rebuilding.contains(id) {
            return self.with_rebuilding(|rebuilding, ctx| rebuilding.persist(ctx, id, complete));
        }
        let (from, term, point) = (complete.leader(), complete.term, complete.point.clone());
        let Some(group) = self.groups.get_mut(&id) else { return };
        group.replica().offer_snapshot(from, term, &point);
        group.received = Some(complete);
        // Either the library accepts the snapshot, and its next work restores it, or it no longer
        // needs one.
        self.pump(id);
        let group = self.groups.get_mut(&id).expect("just pumped");
        if !group.replica_ref().frozen() {
            let committed = group.view().committed;
            if let Some(unused) = group.received.take() {
                reached(Mark::ReceivedNotNeeded);
                let (transfer, installed) = (unused.transfer, committed >= unused.point.index);
                let step = SnapshotStep::Finished { transfer, installed };
                self.outbox.send(unused.from, Message::Snapshot { group: id, step });
                if !self.snapshots.needs_file(id, unused.point.index) {
                    let ops = storage::snapshot::remove_ops(id, unused.point.index);
                    self.job(Lane::Bulk, ops, Purpose::Housekeeping);
                }
                if let Some(state) = unused.state {
                    if !installed {
                        self.transfers.keep(id, state.freeze().into_iter().collect());
                    }
                    self.remains.absorb(&mut state.into_lazy_free());
                }
            }
        } else {
            self.snapshots.supersede(id, point.index);
        }
    }

    /// Installs a received snapshot in the state machine, once it is durable and the Raft library
    /// has restored it.
    pub(crate) fn install_restored(&mut self, id: GroupId) {
        if self.groups.get(&id).is_some_and(|group| group.restored.is_some()) {
            self.with_tentative(|tentative, ctx| tentative.keep_values(ctx, id));
        }
        let Some(group) = self.groups.get_mut(&id) else { return };
        let Some(point) = group.restored.take() else { return };
        let complete = group.received.take().expect("a restoration follows a received snapshot");
        assert_eq!(
            complete.point.index, point.index,
            "the Raft library restored a different snapshot than the received one"
        );
        let restored = group.machine.restore_loaded(complete.state.map(|state| *state), &complete.tables);
        assert!(restored, "the tables of an offered snapshot are invalid");
        group.miss_point_in_time();
        self.clock.merge_committed(group.machine.last());
        self.state_replaced(id);
        self.with_tentative(|tentative, ctx| tentative.journal_values_for_snapshot(ctx, id));
        self.events.push(Event::SnapshotInstalled {
            group: id,
            index: point.index,
            fetched_slots: complete.fetched,
            kept_slots: complete.reused,
        });
        self.snapshot_installed(complete.from, id, complete.transfer);
    }
}
