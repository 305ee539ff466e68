//! Handles completed disk jobs.
//!
//! When a received snapshot's file is complete, the core offers it to the Raft library. Once the
//! library has restored the group at that point and that is durable, the state machine is replaced.
//! If the snapshot is not in memory yet, the replica is reloaded first (`group::reload`).

use crate::core::Core;
use crate::disk::jobs::Purpose;
use crate::disk::sealing::{Completion, batch_durable};
use crate::disk::snapshot_files::own_piece_written;
use crate::transfers::send_finished;
use bytes::Bytes;
use group::rebuild::RebuiltReplica;
use group::reload::Reloaded;
use instruments::impossible;
use instruments::marks::{Mark, reached};
use proto::ids::{GroupId, NodeId};
use proto::peer::{ConsensusKind, ConsensusMessage};
use storage::disk::{JobId, JobResult, Lane};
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
        if let Err(error) = &result {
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
                .abort(&mut self.env.outputs.out, Output::Fatal { message: fatal_disk_message(error) });
            return;
        }
        let read = result.unwrap_or_default();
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
            Purpose::ReceivedSnapshot(group) => self.store_received(group, &read),
            Purpose::Reload(group) => self.reload(group, &read),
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
            Purpose::SetAside | Purpose::Housekeeping | Purpose::Reload(_) | Purpose::Batch(_) => Vec::new(),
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
            if self.env.replicas.groups.get(&id).is_some_and(|group| group.needs_reload(work)) {
                self.begin_reload(id, work);
            } else {
                self.work_durable(id, work);
            }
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

    /// Reports that a group's work up to this number is durable.
    fn work_durable(&mut self, id: GroupId, work: u64) {
        self.with_group(id, |group, ctx| group.persisted(work, ctx));
        if self.env.replicas.groups.get(&id).is_some_and(|group| group.can_install_snapshot()) {
            self.with_tentative(|tentative, ctx| tentative.keep_values(ctx, id));
            self.install_restored(id);
        }
        self.env.replicas.dirty.insert(id);
    }

    /// Begins to write the snapshots and pieces that have arrived.
    pub(super) fn begin_received_snapshots(&mut self) {
        if !self.transfers.streams().has_received() || self.env.facts.disk_health.is_out() {
            return;
        }
        for group in self.transfers.begin_writing(&mut self.env.outputs, &self.snapshots) {
            self.replica_changes.set_aside_damaged(&mut self.env.outputs, group);
            self.store_received(group, &[]);
        }
    }

    /// Continues with a received snapshot, given what its last job has read. Once the file is
    /// complete, offers the snapshot to the Raft library.
    fn store_received(&mut self, id: GroupId, read: &[Bytes]) {
        let Some(complete) = self.transfers.store(&mut self.env.outputs, &self.snapshots, id, read) else {
            return;
        };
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
            Some(unused) => {
                reached(Mark::ReceivedNotNeeded);
                self.transfers.discard(&mut env.outputs, &self.snapshots, id, unused, committed);
            }
            None => self.snapshots.supersede(id, index),
        }
    }

    /// Takes a replica out of service to load its snapshot, which `work` has made durable.
    fn begin_reload(&mut self, id: GroupId, work: u64) {
        reached(Mark::ReplicaReloaded);
        self.env.outputs.events.push(Event::ReloadBegun { group: id });
        self.with_tentative(|tentative, ctx| {
            tentative.keep_values(ctx, id);
            tentative.journal_values_for_snapshot(ctx, id);
        });
        let Some(group) = self.env.replicas.groups.remove(&id) else { return impossible() };
        self.env.replicas.reloading.begin(group, work);
        self.agenda.forget(id);
        self.coordinator.leader_changed();
        // This flush returns the waiting weak requests to their coordinators.
        self.env.replicas.dirty.insert(id);
        self.reload(id, &[]);
    }

    /// Continues a reload, given what its last job has read.
    fn reload(&mut self, id: GroupId, read: &[Bytes]) {
        let env = &mut self.env;
        match env.replicas.reloading.step(id, read) {
            None => impossible(),
            Some(Reloaded::Job(ops)) => env.outputs.job(Lane::Bulk, ops, Purpose::Reload(id)),
            Some(Reloaded::Done(group, work)) => {
                env.replicas.groups.insert(id, *group);
                self.with_group(id, |group, ctx| group.persisted(work, ctx));
                self.install_restored(id);
                self.env.replicas.dirty.insert(id);
                self.with_tentative(|tentative, ctx| tentative.request_missed(ctx, id));
                self.coordinator.leader_changed();
            }
            Some(Reloaded::Lost(replica, error, mut remains)) => {
                env.remains.absorb(&mut remains);
                env.outputs.events.push(Event::SnapshotDamaged { group: id, why: error.to_string() });
                self.replica_changes.begin_rebuild(
                    &env.facts,
                    &mut env.replicas,
                    &mut self.coordinator,
                    id,
                    replica,
                );
                self.replica_changes.note_damaged(id, self.snapshots.durable(id));
            }
        }
    }

    /// Installs a received snapshot in the state machine, once it is durable and the Raft library
    /// has restored it.
    fn install_restored(&mut self, id: GroupId) {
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
