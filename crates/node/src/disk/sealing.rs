//! Seals WAL batches and handles their completion.
//!
//! The groups and tentative journals of all workers share one batch. `batching` decides when it may
//! be sealed.
//!
//! Invariant: at most one batch is in flight, which the log enforces. Records queued meanwhile go
//! into the next one.

use crate::disk::batching::Batching;
use crate::disk::jobs::Purpose;
use crate::outputs::Outputs;
use group::snapshots::Snapshots;
use group::{Group, Logged, Replicas};
use instruments::Planted;
use maps::{GroupSet, SmallMap};
use proto::ids::{CoreId, GroupId, LogIndex};
use proto::time::Mono;
use std::collections::VecDeque;
use std::time::Duration;
use storage::disk::{DiskOp, Lane};
use storage::log::{BatchNumber, Log, Record};
use weak::Tentative;
use worker::disk::SharedLog;
use worker::event::Event;
use worker::facts::Facts;
use worker::network::Outbox;
use worker::siblings::WorkerMessage;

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
pub(crate) struct Completion {
    /// The newest work of each group.
    pub(crate) works: Vec<(GroupId, u64)>,
    /// The newest entry of the tentative journal.
    pub(crate) journal: LogIndex,
    /// Replicas whose rebuild is durable.
    pub(crate) finish_rebuild: Vec<GroupId>,
    /// Operations that remove the files that are then obsolete.
    pub(crate) retire: Vec<DiskOp>,
}

/// Records that other workers send to the first.
#[derive(Debug, Default)]
struct Handovers {
    /// On other workers: one entry for each record message that is not yet durable.
    parts: VecDeque<Completion>,
    /// On the first worker: the number of queued record messages from each sibling.
    messages: SmallMap<CoreId, usize>,
}

/// Who waits for which WAL batch.
pub(crate) struct WalBatches {
    batching: Batching,
    handovers: Handovers,
    /// The groups with records that are in no batch yet.
    unsealed: GroupSet,
    /// The waiters of those records, and of the siblings' queued records.
    awaited: usize,
}

impl WalBatches {
    pub(crate) fn new(now: Mono) -> WalBatches {
        let (handovers, unsealed, awaited) = Default::default();
        WalBatches { batching: Batching::new(now), handovers, unsealed, awaited }
    }

    /// Notes what a group has added to the next batch.
    #[inline]
    pub(crate) fn note_logged(&mut self, id: GroupId, logged: Logged) {
        if logged.has_records {
            self.unsealed.insert(id);
        }
        if logged.is_urgent {
            self.batching.hurry();
        }
        self.awaited += logged.waiters;
    }

    /// Lets the queued records be sealed without delay.
    pub(crate) fn hurry(&mut self) {
        self.batching.hurry();
    }

    /// Forgets a group whose replica was removed.
    pub(crate) fn forget(&mut self, id: GroupId) {
        self.unsealed.remove(&id);
    }

    /// When the queued records must be sealed, if they wait only for more writes.
    #[inline]
    pub(crate) fn next_deadline(
        &self,
        facts: &Facts,
        log: &SharedLog,
        tentative: &Tentative,
    ) -> Option<Mono> {
        let waits = log.has_queued() && !self.is_syncing(log) && !awaits_segment(facts, log);
        waits.then(|| self.batching.deadline(self.waiters(tentative)))
    }

    /// The waiters of the next batch: records for which a client or a peer waits, and tentative
    /// writes that this node has accepted.
    fn waiters(&self, tentative: &Tentative) -> usize {
        self.awaited + tentative.unsealed_replies()
    }

    /// Whether records are being written.
    pub(crate) fn is_syncing(&self, log: &SharedLog) -> bool {
        log.as_owned().is_some_and(Log::in_flight) || !self.handovers.parts.is_empty()
    }

    /// Seals all queued records as one batch, unless one is in flight or this one waits for more
    /// writes. Returns whether it has, or has sent them to the first worker.
    pub(crate) fn seal(
        &mut self,
        facts: &Facts,
        replicas: &mut Replicas,
        log: &mut SharedLog,
        outputs: &mut Outputs,
        tentative: &mut Tentative,
        snapshots: &mut Snapshots,
    ) -> bool {
        if !log.has_queued() || awaits_segment(facts, log) {
            return false;
        }
        if !facts.layout.is_first() {
            self.send_records(replicas, log, &mut outputs.outbox, tentative, snapshots);
            return true;
        }
        self.batching.queued(facts.now.mono);
        let waiters = self.waiters(tentative);
        if !self.batching.may_seal(facts.now.mono, waiters) {
            return false;
        }
        let log = log.owned_mut();
        let before = log.statistics().bytes;
        let Some((number, ops)) = log.seal() else { return false };
        let bytes = log.statistics().bytes - before;
        self.awaited = 0;
        self.batching.sealed(facts.now.mono, waiters);
        let own = self.close_part(replicas, tentative, snapshots);
        let messages = std::mem::take(&mut self.handovers).messages;
        outputs.job(Lane::Log, ops, Purpose::Batch(Batch { number, bytes, own, messages }));
        true
    }

    fn send_records(
        &mut self,
        replicas: &mut Replicas,
        log: &mut SharedLog,
        outbox: &mut Outbox,
        tentative: &mut Tentative,
        snapshots: &mut Snapshots,
    ) {
        let waiters = std::mem::take(&mut self.awaited) + tentative.unsealed_replies();
        let records = log.take_records();
        let is_urgent = self.batching.take_urgency();
        outbox.post(CoreId::FIRST, WorkerMessage::Records { records, waiters, is_urgent });
        let part = self.close_part(replicas, tentative, snapshots);
        self.handovers.parts.push_back(part);
    }

    /// The first worker queues the records of a sibling.
    pub(crate) fn take_records(
        &mut self,
        facts: &Facts,
        log: &mut SharedLog,
        outbox: &mut Outbox,
        from: CoreId,
        records: Vec<Record>,
        waiters: usize,
    ) {
        for record in records {
            log.push_for(from, record);
        }
        if facts.config.planted.is(Planted::DurableWhenHandedOver) {
            return outbox.post(from, WorkerMessage::Durable(1));
        }
        *self.handovers.messages.entry(from).or_default() += 1;
        self.awaited += waiters;
    }

    fn close_part(
        &mut self,
        replicas: &mut Replicas,
        tentative: &mut Tentative,
        snapshots: &mut Snapshots,
    ) -> Completion {
        let newest = |id| replicas.groups.get(&id).and_then(Group::newest_in_log).map(|work| (id, work));
        Completion {
            works: std::mem::take(&mut self.unsealed).filter_map(newest).collect(),
            journal: tentative.seal(),
            finish_rebuild: replicas.rebuilding.take_persisted(),
            retire: snapshots.take_retiring(),
        }
    }

    /// On other workers than the first: the part of the oldest record message, which is now
    /// durable.
    pub(crate) fn take_oldest_part(&mut self) -> Completion {
        self.handovers.parts.pop_front().expect("each record message has a pending part")
    }

    /// Every record is queued or in the one batch in flight, and its group learns when it is
    /// durable.
    #[cfg(debug_assertions)]
    pub(crate) fn check_invariants(
        &self,
        facts: &Facts,
        replicas: &Replicas,
        log: &SharedLog,
        jobs: &crate::disk::jobs::DiskJobs,
    ) {
        let mut batches = 0;
        let mut works: Vec<(GroupId, u64)> = Vec::new();
        for (job, purpose) in jobs.in_flight() {
            assert!(facts.layout.core_of_number(job.0) == facts.layout.me, "a job has another worker's ID");
            if let Purpose::Batch(batch) = purpose {
                batches += 1;
                works.extend(&batch.own.works);
            }
        }
        for part in &self.handovers.parts {
            works.extend(&part.works);
        }
        let in_flight = usize::from(log.as_owned().is_some_and(Log::in_flight));
        assert_eq!(batches, in_flight, "the WAL and the jobs disagree about the batch in flight");
        assert!(
            log.has_queued() || self.unsealed.is_empty() && self.handovers.messages.is_empty(),
            "a group or a sibling waits for a batch without records"
        );
        for (id, group) in replicas.groups.iter() {
            let Some(work) = group.newest_in_log() else { continue };
            assert!(
                works.contains(&(*id, work)) || self.unsealed.contains(*id),
                "no batch will report the work of group {id} as durable"
            );
        }
    }
}

/// Whether the queued records wait until there is space for the next segment. Writing them now
/// would fail and stop the node, which can still serve reads.
fn awaits_segment(facts: &Facts, log: &SharedLog) -> bool {
    facts.disk_health.is_out() && log.as_owned().is_some_and(Log::needs_segment)
}

impl Batch {
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }
}

/// Tells the siblings that a batch is durable, and returns this worker's part.
pub(crate) fn batch_durable(
    log: &mut SharedLog,
    outputs: &mut Outputs,
    batch: Batch,
    took: Duration,
) -> Completion {
    let Batch { number, bytes, own, messages } = batch;
    log.owned_mut().completed(number);
    outputs.outbox.round_trips_mut().record_fsync(took);
    outputs.events.push(Event::LogSynced { bytes });
    for (core, count) in messages {
        outputs.outbox.post(core, WorkerMessage::Durable(count));
    }
    own
}
