//! Handles completed disk jobs.
//!
//! When a received snapshot's file is complete, the core offers it to the Raft library. Once the
//! library has restored the group at that point and that is durable, the state machine is replaced.

use crate::core::Core;
use crate::disk::jobs::Purpose;
use crate::disk::sealing::{Completion, batch_durable};
use crate::disk::snapshot_files::own_piece_written;
use crate::transfers::send_finished;
use group::rebuild::RebuiltReplica;
use proto::ids::{GroupId, NodeId};
use proto::peer::{ConsensusKind, ConsensusMessage};
use storage::disk::{JobId, JobResult};
use worker::disk::fatal_disk_message;
use worker::event::Event;
use worker::facts::Facts;
use worker::io::{Input, Output};

impl Core {
    pub(super) fn disk_done(&mut self, job: JobId, result: JobResult) {
        self.siblings.outdate_view();
        let env = &mut self.env;
        let is_batch = matches!(env.outputs.jobs.in_flight().get(&job), Some(Purpose::Batch(_)));
        if let Err(error) = &result
            && error.full
            && !is_batch
            && env.facts.layout.is_first()
        {
            env.with_disk_health(|disk_health, ctx| disk_health.ran_out(ctx, error));
            self.siblings.broadcast_view(&env.facts, &env.log, &mut env.outputs.outbox);
        }
        let owner = env.facts.layout.core_of_number(job.0);
        if owner != env.facts.layout.me {
            return env.outputs.outbox.pass_on(owner, Input::DiskDone { job, result });
        }
        let Some(purpose) = env.outputs.jobs.end(job) else { return };
        if let Err(error) = result {
            // Other files can be rewritten. Only a failed WAL batch leaves durability in doubt.
            if error.full && !is_batch {
                return self.space_ran_out(&purpose);
            }
            // An operator may have moved the damaged file away already.
            if matches!(purpose, Purpose::SetAside) && !error.sync {
                return;
            }
            // Rule 6 of the contract (`io`): the state on disk after a failed write or fsync is
            // unknown, so the process must stop.
            self.shutdown
                .abort(&mut self.env.outputs.out, Output::Fatal { message: fatal_disk_message(&error) });
            return;
        }
        match purpose {
            Purpose::Batch(batch) => {
                let Facts { now, config, disk_health, .. } = &mut self.env.facts;
                disk_health.note_delay(now.mono - self.timers.next_deadline(), config.tick);
                let took = disk_health.sync_ends(batch.bytes(), now.mono);
                let part = batch_durable(&mut self.env.log, &mut self.env.outputs, batch, took);
                self.part_durable(part);
            }
            Purpose::LogMaintenance => {
                self.env.log.owned_mut().maintenance_done(true);
            }
            Purpose::OwnSnapshot => self.with_snapshots(own_piece_written),
            Purpose::ReceivedSnapshot(group) => self.received_snapshot_piece(group),
            Purpose::PartialSnapshot => self.transfers.partial_written(),
            Purpose::SetAside | Purpose::Housekeeping => {}
        }
    }

    /// Abandons a job other than a WAL batch that ran out of space. The work is retried when space
    /// is available.
    fn space_ran_out(&mut self, purpose: &Purpose) {
        let ops = match purpose {
            Purpose::LogMaintenance => {
                self.env.log.owned_mut().maintenance_done(false);
                self.env.log.owned_mut().remove_unprepared()
            }
            Purpose::OwnSnapshot => self.snapshots.abandon(),
            Purpose::ReceivedSnapshot(group) => self.transfers.abandon_writing(*group),
            Purpose::PartialSnapshot => self.transfers.abandon_partial(),
            Purpose::SetAside | Purpose::Housekeeping | Purpose::Batch(_) => Vec::new(),
        };
        self.env.outputs.housekeeping(ops);
    }

    /// Handles the notice that this many more of this worker's record messages are durable.
    pub(super) fn records_durable(&mut self, messages: usize) {
        for _ in 0..messages {
            let part = self.wal.take_oldest_part();
            self.part_durable(part);
        }
    }

    fn part_durable(&mut self, Completion { works, journal, finish_rebuild, retire }: Completion) {
        for (id, work) in works {
            self.with_group(id, |group, ctx| group.persisted(work, ctx));
            self.install_restored(id);
            self.env.replicas.dirty.insert(id);
        }
        for id in finish_rebuild {
            self.finish_rebuild(id);
        }
        self.with_tentative(|tentative, ctx| tentative.journal_synced(ctx, journal));
        if self.stable.is_on() {
            self.with_stable(|stable, ctx| stable.journal_synced(ctx, journal));
        }
        self.env.outputs.housekeeping(retire);
    }

    /// Begins to write the snapshots and pieces that have arrived.
    pub(super) fn begin_received_snapshots(&mut self) {
        if !self.transfers.streams().has_received() || self.env.facts.disk_health.is_out() {
            return;
        }
        for group in self.transfers.begin_writing(&mut self.env.outputs, &self.snapshots) {
            self.replica_changes.set_aside_damaged(&mut self.env.outputs, group);
            self.received_snapshot_piece(group);
        }
    }

    /// Writes the next piece of a received snapshot. Once the file is complete, offers the snapshot
    /// to the Raft library.
    fn received_snapshot_piece(&mut self, id: GroupId) {
        let Some(complete) = self.transfers.write_piece(&mut self.env.outputs, id) else { return };
        if self.env.replicas.rebuilding.contains(id) {
            return self.with_rebuilding(|rebuilding, ctx| rebuilding.persist(ctx, id, complete));
        }
        let Some(group) = self.env.replicas.groups.get_mut(&id) else { return };
        let index = complete.point.index;
        group.offer_snapshot(complete);
        self.pump(id);
        let env = &mut self.env;
        let group = env.replicas.groups.get_mut(&id).expect("just pumped");
        let committed = group.view().committed;
        match group.take_unused_snapshot() {
            Some(unused) => self.transfers.discard(
                &mut env.remains,
                &mut env.outputs,
                &self.snapshots,
                id,
                unused,
                committed,
            ),
            None => self.snapshots.supersede(id, index),
        }
    }

    /// Installs a received snapshot in the state machine, once it is durable and the Raft library
    /// has restored it.
    fn install_restored(&mut self, id: GroupId) {
        if self.env.replicas.groups.get(&id).is_some_and(|group| group.can_install_snapshot()) {
            self.with_tentative(|tentative, ctx| tentative.keep_values(ctx, id));
        }
        let Some(group) = self.env.replicas.groups.get_mut(&id) else { return };
        let Some(complete) = group.install_snapshot() else { return };
        self.env.clock.merge_committed(group.machine().last());
        self.tracking.state_replaced(&self.env.replicas, id);
        self.with_tentative(|tentative, ctx| tentative.journal_values_for_snapshot(ctx, id));
        self.env.outputs.events.push(Event::SnapshotInstalled {
            group: id,
            index: complete.point.index,
            fetched_slots: complete.fetched,
            kept_slots: complete.reused,
        });
        self.snapshot_installed(complete.from, id, complete.transfer);
    }

    /// Reinstates a local replica whose rebuild is durable.
    fn finish_rebuild(&mut self, id: GroupId) {
        let Some(rebuilt) = self.env.replicas.rebuilding.finish(id, &self.env.facts.config) else { return };
        let RebuiltReplica { group, from, transfer, fetched_slots, kept_slots } = rebuilt;
        let index = group.applied();
        // As after any snapshot, the leader must learn where the log continues. It would otherwise
        // look for the entries after the replica's lost log, and send another snapshot.
        let response = ConsensusMessage::new(ConsensusKind::AppendResponse, group.view().term, index, index);
        self.env.outputs.outbox.send_consensus(id, group.replica_ref().id(), from, &response, [].iter());
        self.env.clock.merge_committed(group.machine().last());
        self.env.replicas.groups.insert(id, group);
        self.env.replicas.dirty.insert(id);
        self.with_tentative(|tentative, ctx| tentative.replica_rebuilt(ctx, id));
        self.env.outputs.events.push(Event::ReplicaRebuilt { group: id, index, fetched_slots, kept_slots });
        self.snapshot_installed(from.node(), id, transfer);
    }

    /// Reports an installed snapshot to the leader that sent it, and removes the partial files of
    /// earlier transfers.
    fn snapshot_installed(&mut self, from: NodeId, id: GroupId, transfer: u64) {
        if let Some(group) = self.env.replicas.groups.get(&id) {
            self.snapshots.installed(group);
        }
        send_finished(&mut self.env.outputs.outbox, from, id, transfer, true);
        self.with_transfers(|transfers, ctx| transfers.installed(ctx, id));
    }
}
