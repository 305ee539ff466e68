//! Seals WAL batches and handles their completion.
//!
//! The groups and tentative journals of all workers share one batch. `batching` decides when it may
//! be sealed.
//!
//! Invariant: at most one batch is in flight, which the log enforces. Records queued meanwhile go
//! into the next one.

use crate::{Core, Purpose};
use group::Group;
use instruments::Planted;
use maps::{GroupSet, SmallMap};
use proto::ids::{CoreId, GroupId, LogIndex};
use std::collections::VecDeque;
use storage::disk::{DiskOp, Lane};
use storage::log::{BatchNumber, Log, Record};
use worker::event::Event;
use worker::siblings::messages::WorkerMessage;

/// A batch that is being written.
#[derive(Debug)]
pub(crate) struct Batch {
    number: BatchNumber,
    bytes: u64,
    own: Completion,
    /// How many record messages from each sibling it contains.
    messages: SmallMap<CoreId, usize>,
}

/// The work that one worker does when its records are durable.
#[derive(Debug)]
struct Completion {
    /// The newest work of each group.
    works: Vec<(GroupId, u64)>,
    /// The newest entry of the tentative journal.
    journal: LogIndex,
    /// Replicas whose rebuild is durable.
    finish_rebuild: Vec<GroupId>,
    /// Operations that remove the files that are then obsolete.
    retire: Vec<DiskOp>,
}

/// Records that other workers send to the first.
#[derive(Debug, Default)]
pub(crate) struct Handovers {
    /// On other workers: one entry for each record message that is not yet durable.
    parts: VecDeque<Completion>,
    /// On the first worker: the number of queued record messages from each sibling.
    messages: SmallMap<CoreId, usize>,
    /// The replies to tentative writes that wait for those records.
    answers: usize,
}

impl Core {
    /// The waiters of the next batch: groups with entries for which a client or a peer waits, and
    /// tentative writes that this node has accepted.
    pub(crate) fn waiters(&self) -> usize {
        self.awaited.len() + self.tentative.unsealed_replies() + self.handovers.answers
    }

    /// Whether records are being written.
    pub(crate) fn is_syncing(&self) -> bool {
        self.log.as_owned().is_some_and(Log::in_flight) || !self.handovers.parts.is_empty()
    }

    /// Whether the queued records wait until there is space for the next segment. Writing them now
    /// would fail and stop the node, which can still serve reads.
    pub(crate) fn awaits_segment(&self) -> bool {
        self.disk_health.is_out() && self.log.as_owned().is_some_and(Log::needs_segment)
    }

    /// Seals all queued records as one batch, unless one is in flight or this one waits for more
    /// writes.
    pub(crate) fn seal(&mut self) {
        if !self.log.has_queued() || self.awaits_segment() {
            return;
        }
        if !self.layout.is_first() {
            return self.send_records();
        }
        self.batching.queued(self.now.mono);
        let waiters = self.waiters();
        if !self.batching.may_seal(self.now.mono, waiters) {
            return;
        }
        let log = self.log.owned_mut();
        let before = log.statistics().bytes;
        let Some((number, ops)) = log.seal() else { return };
        let bytes = log.statistics().bytes - before;
        self.awaited = GroupSet::default();
        self.disk_health.sync_begins(self.now.mono);
        self.batching.sealed(self.now.mono, waiters);
        let (own, messages) = (self.close_part(), std::mem::take(&mut self.handovers).messages);
        self.job(Lane::Log, ops, Purpose::Batch(Batch { number, bytes, own, messages }));
    }

    fn send_records(&mut self) {
        let (awaited, answers) = (std::mem::take(&mut self.awaited), self.tentative.unsealed_replies());
        let (records, is_urgent) = (self.log.take_records(), self.batching.take_urgency());
        self.outbox.post(CoreId::FIRST, WorkerMessage::Records { records, awaited, answers, is_urgent });
        let part = self.close_part();
        self.handovers.parts.push_back(part);
    }

    /// The first worker queues the records of a sibling.
    pub(crate) fn take_records(
        &mut self,
        from: CoreId,
        records: Vec<Record>,
        awaited: GroupSet,
        answers: usize,
    ) {
        records.into_iter().for_each(|record| self.log.push_for(from, record));
        if self.config.planted.is(Planted::DurableWhenHandedOver) {
            return self.outbox.post(from, WorkerMessage::Durable(1));
        }
        *self.handovers.messages.entry(from).or_default() += 1;
        self.handovers.answers += answers;
        self.awaited.extend(awaited);
    }

    fn close_part(&mut self) -> Completion {
        self.sleep.rouse();
        let newest = |id| self.groups.get(&id).and_then(Group::newest_in_log).map(|work| (id, work));
        Completion {
            works: std::mem::take(&mut self.unsealed).filter_map(newest).collect(),
            journal: self.tentative.seal(),
            finish_rebuild: self.rebuilding.take_persisted(),
            retire: self.snapshots.take_retiring(),
        }
    }

    pub(crate) fn batch_durable(&mut self, Batch { number, bytes, own, messages }: Batch) {
        self.log.owned_mut().completed(number);
        let took = self.disk_health.sync_ends(self.now.mono);
        self.outbox.round_trips_mut().record_fsync(took);
        self.events.push(Event::LogSynced { bytes });
        messages.into_iter().for_each(|(core, count)| self.outbox.post(core, WorkerMessage::Durable(count)));
        self.part_durable(own);
    }

    /// Handles the notice that this many more of this worker's record messages are durable.
    pub(crate) fn records_durable(&mut self, messages: usize) {
        for _ in 0..messages {
            let part = self.handovers.parts.pop_front().expect("each record message has a pending part");
            self.part_durable(part);
        }
    }

    fn part_durable(&mut self, Completion { works, journal, finish_rebuild, retire }: Completion) {
        for (id, work) in works {
            self.with_group(id, |group, ctx| group.persisted(work, ctx));
            self.install_restored(id);
            self.dirty.insert(id);
        }
        finish_rebuild.into_iter().for_each(|id| self.finish_rebuild(id));
        self.with_tentative(|tentative, ctx| tentative.journal_synced(ctx, journal));
        if self.stable.is_on() {
            self.with_stable(|stable, ctx| stable.journal_synced(ctx, journal));
        }
        self.housekeeping(retire);
    }
}

#[cfg(debug_assertions)]
impl Core {
    /// Every record is queued or in the one batch in flight, and its group learns when it is
    /// durable.
    pub(crate) fn check_wal_batches(&self) {
        let mut batches = 0;
        let mut works: Vec<(GroupId, u64)> = Vec::new();
        for (job, purpose) in &self.jobs {
            assert!(self.layout.core_of_number(job.0) == self.layout.me, "a job has another worker's ID");
            if let Purpose::Batch(batch) = purpose {
                batches += 1;
                works.extend(&batch.own.works);
            }
        }
        for part in &self.handovers.parts {
            works.extend(&part.works);
        }
        let in_flight = usize::from(self.log.as_owned().is_some_and(Log::in_flight));
        assert_eq!(batches, in_flight, "the WAL and the jobs disagree about the batch in flight");
        assert!(
            self.log.has_queued() || self.unsealed.is_empty() && self.handovers.messages.is_empty(),
            "a group or a sibling waits for a batch without records"
        );
        for (id, group) in self.groups.iter() {
            let Some(work) = group.newest_in_log() else { continue };
            assert!(
                works.contains(&(*id, work)) || self.unsealed.clone().any(|of| of == *id),
                "no batch will report the work of group {id} as durable"
            );
        }
    }
}
