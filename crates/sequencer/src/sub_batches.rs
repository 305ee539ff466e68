//! Splits a run of a batch into one sub-batch for each shard, and sends the sub-batches.
//!
//! A shard gets a new sub-batch only if it differs from the one that the shard has. So a batch that
//! runs again on corrected copies, with the same writes, needs no further round.

use crate::batch::Batch;
use crate::queue::Queued;
use crate::{SequencerContext, group_of};
use bytes::{Bytes, BytesMut};
use instruments::Planted;
use instruments::marks::{Mark, reached};
use maps::SmallMap;
use metadata::routing::Routing;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, NodeId, Term};
use proto::log::batch::{Effect, LimitFraction, StagedChunk, StagedValue, SubBatch, SubBatchRejection, Vote};
use proto::ops::{KeyWrite, Step, Write, keys_of_step};
use proto::peer::sequencer::{BatchMessage, CrossShardRequest};
use proto::time::Mono;
use proto::values::database::Database;
use shard::arbitration::keys_of;
use shard::split::Cause;
use std::time::Duration;
use storage::state::{Item, encode_chunk, for_log};
use worker::network::{MIN_REQUEST_TIMEOUT, ResendTimer};

/// From this round on, a batch locks whole shards, so that no key it may still need can change.
const WHOLE_SHARDS_FROM_ROUND: u32 = 3;
/// From this size on, the transfer of a sub-batch may take much longer than a round trip.
const LARGE_SUB_BATCH_BYTES: usize = 20_000;
/// The rate that is allowed for such a sub-batch: five copies of it, to the leader and from there
/// to four followers, on one link of 20 Mbit/s.
const LARGE_SUB_BATCH_BYTES_PER_MS: usize = 500;
const MAX_TRANSFER_TIME: Duration = Duration::from_secs(10);

/// A shard that takes part in a batch.
#[derive(Debug, Default)]
pub(crate) struct Participant {
    /// The newest sub-batch that it was sent.
    pub(crate) sub_batch: SubBatch,
    /// The index of the request of each watch.
    pub(crate) watchers: Vec<usize>,
    /// The large values of that sub-batch.
    upload: Upload,
    /// Its reply to that sub-batch.
    pub(crate) reply: Option<Result<Box<Vote>, SubBatchRejection>>,
    /// A fraction that it gets because an equal one was too small.
    pub(crate) granted_fraction: Option<LimitFraction>,
    /// The leader that got the sub-batch last.
    sent_to: Option<(Term, NodeId)>,
    /// When a large sub-batch was sent. Another copy waits until that one has left the link.
    large_sent_at: Option<Mono>,
    /// The time that is allowed for the transfer of the last sub-batch; zero unless it is large.
    transfer_time: Duration,
    timer: ResendTimer,
}

impl Participant {
    pub(crate) fn has_replied(&self) -> bool {
        self.reply.is_some()
    }

    /// Its vote, if it has logged the sub-batch.
    pub(crate) fn vote(&self) -> Option<&Vote> {
        self.reply.as_ref()?.as_deref().ok()
    }

    /// The version in its vote for a key that programs have read, which stays locked.
    pub(crate) fn voted_version(&self, key: &Bytes) -> Option<Option<Timestamp>> {
        self.vote()?.versions.get(self.sub_batch.reads.binary_search(key).ok()?).copied()
    }

    /// Whether it needs no new attempt for this sub-batch. Values that it has staged may differ.
    fn has(&self, sub_batch: &SubBatch) -> bool {
        let gets_more_room = self.is_truncated() && sub_batch.fraction.exceeds(self.sub_batch.fraction);
        self.vote().is_some()
            && !gets_more_room
            && !self.upload.has_begun()
            && suffices(&self.sub_batch, sub_batch)
    }

    pub(crate) fn needs_chunks(&self) -> bool {
        self.vote().is_some_and(|vote| vote.needs_chunks)
    }

    /// Whether it waits for a value that is not among those that the sequencer still has to send.
    pub(crate) fn lacks_upload(&self) -> bool {
        self.needs_chunks() && self.upload.is_finished()
    }

    /// Keeps the sub-batch from being sent again for now, because its vote is on its way.
    pub(crate) fn expect_vote(&mut self, now: Mono) {
        self.timer.start(now, MIN_REQUEST_TIMEOUT);
    }

    /// Records a reply. Returns whether it was missing.
    pub(crate) fn voted(&mut self, attempt: u32, reply: Result<Box<Vote>, SubBatchRejection>) -> bool {
        let fits = |vote: &Vote| {
            (vote.versions.len(), vote.replies.len())
                == (self.sub_batch.reads.len(), self.sub_batch.steps.len())
        };
        let is_news =
            attempt == self.sub_batch.attempt && !self.has_replied() && reply.as_deref().map_or(true, fits);
        if is_news {
            self.reply = Some(reply);
        }
        is_news
    }

    fn send(&mut self, group: GroupId, ctx: &mut SequencerContext<'_>) {
        let sub_batch = match self.upload.chunk.clone() {
            None => self.sub_batch.clone(),
            chunk => SubBatch {
                id: self.sub_batch.id,
                attempt: self.sub_batch.attempt,
                chunk,
                fraction: self.sub_batch.fraction,
                ..SubBatch::default()
            },
        };
        let leader = ctx.routing.group_leader(group);
        let now = ctx.now.mono;
        let bytes = sub_batch.weight_bytes();
        self.large_sent_at = (bytes >= LARGE_SUB_BATCH_BYTES).then_some(now);
        self.transfer_time = self.large_sent_at.map_or(Duration::ZERO, |_| {
            Duration::from_millis((bytes / LARGE_SUB_BATCH_BYTES_PER_MS) as u64).min(MAX_TRANSFER_TIME)
        });
        let timeout =
            ctx.outbox.round_trips().commit_timeout(leader.unwrap_or_default().1) + self.transfer_time;
        match std::mem::replace(&mut self.sent_to, leader) {
            before if before == leader && before.is_some() => self.timer.back_off(now, timeout),
            _ => self.timer.start(now, timeout),
        }
        ctx.send_to_leader(group, BatchMessage::prepare(Box::new(sub_batch)));
    }
}

/// A sub-batch before it is compared with the one that its shard has.
#[derive(Default)]
struct Draft {
    sub_batch: SubBatch,
    watchers: Vec<usize>,
    upload: Upload,
}

impl Batch {
    /// Sends the sub-batches of the last run to the shards that do not have them.
    pub(crate) fn send_sub_batches(&mut self, ctx: &mut SequencerContext<'_>) {
        let mut drafts = self.draft_sub_batches(ctx);
        let is_known = |group: &GroupId, draft: &Draft| {
            self.participants.get(group).is_some_and(|known| known.has(&draft.sub_batch))
        };
        if drafts.iter().all(|(group, draft)| is_known(group, draft)) {
            return self.keep_sub_batches(drafts);
        }
        self.rounds += u32::from(!self.run.needs_locks);
        self.checks = 0;
        if self.rounds >= WHOLE_SHARDS_FROM_ROUND {
            for draft in drafts.values_mut() {
                draft.sub_batch.locks_shard = true;
            }
        }
        let most_growth_bytes = if self.is_shared() { ctx.most_growth_bytes() } else { None };
        for (group, Draft { mut sub_batch, watchers, upload }) in drafts {
            sub_batch.may_pass_memory_limit =
                self.full_shards.contains(&group) && self.growers(group, false, ctx).is_empty();
            sub_batch.most_growth_bytes =
                if sub_batch.may_pass_memory_limit { None } else { most_growth_bytes };
            let known = self.participants.entry(group).or_default();
            let has_it = known.has(&sub_batch);
            known.watchers = watchers;
            known.upload = upload;
            if has_it {
                continue;
            }
            if known.sub_batch.attempt > 0 {
                reached(Mark::BatchPreparedAgain);
            }
            if sub_batch.locks_shard {
                reached(Mark::BatchLocksShards);
            }
            sub_batch.id = self.id;
            sub_batch.attempt = known.sub_batch.attempt + 1;
            sub_batch.locks_shard |= known.sub_batch.locks_shard;
            let old = std::mem::replace(&mut known.sub_batch, sub_batch);
            // An old vote that asks for another attempt would otherwise do so without end.
            let may_count = ctx.config.planted.is(Planted::OldVoteCounts)
                && old.attempt <= 8
                && (old.reads.len(), old.steps.len())
                    == (known.sub_batch.reads.len(), known.sub_batch.steps.len());
            known.reply.take_if(|_| !may_count);
            known.sent_to = None;
            known.send(group, ctx);
        }
    }

    /// Keeps the participants' sub-batches, but takes their watchers and uploads from the drafts.
    /// The same watches may now belong to requests at other indexes, and the same placeholders may
    /// stand for other values.
    fn keep_sub_batches(&mut self, drafts: SmallMap<GroupId, Draft>) {
        for (participant, draft) in self.participants.values_mut().zip(drafts.into_values()) {
            participant.watchers = draft.watchers;
            participant.upload = draft.upload;
        }
    }

    /// Sends the next chunk to each shard that needs one. Returns `false` if no client waits for
    /// the values any more, a chunk cannot be logged, or a shard has had all its chunks and so
    /// could not decode one.
    pub(crate) fn send_chunks(&mut self, ctx: &mut SequencerContext<'_>) -> bool {
        if self
            .run
            .results
            .keys()
            .all(|index| self.requests[*index].is_overdue(ctx.now.mono, ctx.outbox.excused()))
        {
            return false;
        }
        for (&group, known) in self.participants.iter_mut().filter(|(_, known)| known.needs_chunks()) {
            if known.upload.is_finished() {
                return false;
            }
            let Some(bytes) = known.upload.advance(ctx.config.value_chunk_bytes) else { return false };
            self.transferred_bytes += bytes;
            known.sub_batch.attempt += 1;
            known.reply = None;
            known.sent_to = None;
            known.send(group, ctx);
        }
        self.checks = 0;
        true
    }

    /// The time that is allowed for the transfer of the sub-batches that have no vote yet.
    pub(crate) fn transfer_time(&self) -> Duration {
        let waiting = self.participants.values().filter(|known| !known.has_replied());
        waiting.map(|known| known.transfer_time).sum::<Duration>().min(MAX_TRANSFER_TIME)
    }

    /// Sends the sub-batches again whose vote is overdue, or whose shard has a new leader.
    pub(crate) fn resend_sub_batches(&mut self, ctx: &mut SequencerContext<'_>) {
        for (&group, participant) in self.participants.iter_mut().filter(|(_, known)| !known.has_replied()) {
            let on_link = participant.sent_to.zip(participant.large_sent_at);
            let has_left = on_link.is_none_or(|((_, leader), at)| ctx.outbox.has_delivered(leader, at));
            if participant.timer.is_due(ctx.now.mono) && has_left
                || participant.sent_to != ctx.routing.group_leader(group)
            {
                participant.send(group, ctx);
            }
        }
    }

    /// One sub-batch for each shard that the last run needs or that has an earlier sub-batch. Also
    /// determines which requests are executed.
    fn draft_sub_batches(&mut self, ctx: &SequencerContext<'_>) -> SmallMap<GroupId, Draft> {
        let mut drafts: SmallMap<GroupId, Draft> =
            self.participants.keys().map(|group| (*group, Draft::default())).collect();
        if self.needs_all_shards {
            for group in shards(ctx.routing) {
                drafts.entry(group).or_default().sub_batch.locks_shard = true;
            }
        } else {
            self.draft_reads(&mut drafts);
        }
        self.executed = vec![false; self.requests.len()];
        for (&index, ran) in &self.run.results {
            self.executed[index] = true;
            for (write, cause) in ran.effects() {
                add_effect(&mut drafts, write, cause, ctx.routing);
            }
        }
        let takes_part = |(_, queued): &(usize, &Queued)| queued.is_live() && !self.run.needs_locks;
        for (index, queued) in self.requests.iter().enumerate().filter(takes_part) {
            for watch in queued.request.watches() {
                let draft = drafts.entry(group_of(ctx.routing, &watch.key)).or_default();
                draft.sub_batch.watches.push(watch.clone());
                draft.watchers.push(index);
            }
            let CrossShardRequest::Steps { watches, steps } = &queued.request else { continue };
            if queued.is_watch_broken || self.run.watched.are_written(watches, ctx.config.planted) {
                continue;
            }
            self.executed[index] = true;
            for (group, step) in steps.iter().filter(|(_, step)| !matches!(step, Step::Publish(_))) {
                let sub_batch = &mut drafts.entry(*group).or_default().sub_batch;
                sub_batch.locks_shard |= keys_of_step(step).is_none();
                sub_batch.steps.push(step.clone());
                if let Step::Write(write) = step {
                    self.run.watched.note(write);
                }
            }
        }
        for Draft { sub_batch, .. } in drafts.values_mut() {
            let is_empty = sub_batch.reads.is_empty()
                && sub_batch.watches.is_empty()
                && sub_batch.effects.is_empty()
                && sub_batch.steps.is_empty();
            sub_batch.time = if is_empty { Timestamp::ZERO } else { self.time };
            if !sub_batch.effects.is_empty() {
                sub_batch.sources = self.sources.clone();
            }
        }
        self.draft_fractions(&mut drafts);
        drafts
    }

    /// Divides the limits among the sub-batches that have steps.
    fn draft_fractions(&self, drafts: &mut SmallMap<GroupId, Draft>) {
        let sub_batches = drafts.values().filter(|draft| !draft.sub_batch.steps.is_empty()).count();
        for (group, draft) in drafts.iter_mut().filter(|(_, draft)| !draft.sub_batch.steps.is_empty()) {
            let known = self.participants.get(group);
            draft.sub_batch.fraction =
                known.map_or(LimitFraction::one_of(sub_batches), |known| known.fraction_among(sub_batches));
        }
    }

    /// Adds the keys that the last run has read, and those of earlier sub-batches, in ascending
    /// order.
    fn draft_reads(&self, drafts: &mut SmallMap<GroupId, Draft>) {
        for (key, known) in self.copies.keys.iter().filter(|(_, known)| known.used_in == self.run.number) {
            drafts.entry(known.group).or_default().sub_batch.reads.push(key.clone());
        }
        for (group, key) in &self.run.shipped {
            drafts.entry(*group).or_default().sub_batch.reads.extend(key.clone());
        }
        for (group, Draft { sub_batch, .. }) in drafts {
            sub_batch
                .reads
                .extend(self.participants.get(group).into_iter().flat_map(|it| &it.sub_batch.reads).cloned());
            sub_batch.reads.sort_unstable();
            sub_batch.reads.dedup();
        }
    }
}

/// Whether a shard that has logged `known` needs no new sub-batch for `needed`.
fn suffices(known: &SubBatch, needed: &SubBatch) -> bool {
    (known.locks_shard || !needed.locks_shard)
        && (known.time, &known.sources) == (needed.time, &needed.sources)
        && (&known.reads, &known.watches) == (&needed.reads, &needed.watches)
        && (&known.effects, &known.steps) == (&needed.effects, &needed.steps)
}

fn shards(routing: &Routing) -> impl Iterator<Item = GroupId> {
    routing.map().shards.iter().map(|placement| placement.shard.group())
}

/// Adds an effect to the sub-batch of its shard. A flush goes to the shards of its databases, and
/// spares stored scripts.
fn add_effect(
    drafts: &mut SmallMap<GroupId, Draft>,
    write: &Write,
    cause: Option<&Cause>,
    routing: &Routing,
) {
    if let Some(key) = keys_of(write).first() {
        let draft = drafts.entry(group_of(routing, key)).or_default();
        let staged = cause.and_then(|cause| cause.large_item.as_ref()).map(|item| draft.upload.add(item));
        let cause = cause.map(|cause| cause.command.clone());
        return draft.sub_batch.effects.push(Effect { write: write.clone(), cause, staged });
    }
    let mut flush = |group: GroupId, database: Database| {
        let write = Write::Key(KeyWrite::FlushDatabase { database });
        drafts.entry(group).or_default().sub_batch.effects.push(Effect { write, cause: None, staged: None });
    };
    if let Some(database) = write.flushed_database()
        && let Some(slot) = database.slot()
    {
        return flush(routing.shard_of(slot).group(), database);
    }
    for group in shards(routing) {
        flush(group, Database::MAIN);
    }
    if *write == Write::Key(KeyWrite::Flush) {
        for database in Database::numbered().filter(|database| *database != Database::SCRIPTS) {
            if let Some(slot) = database.slot() {
                flush(routing.shard_of(slot).group(), database);
            }
        }
    }
}

/// Splits the large values of a sub-batch into chunks. `shard::batch::staged` is the other side.
///
/// The upload begins once the votes have confirmed the run, so a stale copy is never sent. Each
/// chunk is a further attempt of the sub-batch, and follows the vote for the one before.
#[derive(Debug, Default)]
pub(crate) struct Upload {
    items: Vec<Item>,
    /// The item with which the next chunk begins, and the offset in it.
    index: usize,
    offset: usize,
    /// The newest chunk, for retransmissions; `None` before the first.
    pub(crate) chunk: Option<StagedChunk>,
}

impl Upload {
    /// Adds a value, and returns the reference for its effect.
    pub(crate) fn add(&mut self, item: &Item) -> StagedValue {
        self.items.push(item.clone());
        StagedValue { index: self.items.len() as u32 - 1, bytes: item.heap_bytes() as u64 }
    }

    pub(crate) fn has_begun(&self) -> bool {
        self.chunk.is_some()
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.index == self.items.len()
    }

    /// Encodes the next chunk, and returns its size. `None` if it cannot be logged.
    pub(crate) fn advance(&mut self, chunk_bytes: usize) -> Option<usize> {
        let mut records = BytesMut::new();
        while !self.is_finished() && records.len() < chunk_bytes.max(1) {
            (self.index, self.offset) =
                match encode_chunk(&mut records, &self.items[self.index], self.offset, chunk_bytes) {
                    Some(offset) => (self.index, offset),
                    None => (self.index + 1, 0),
                };
        }
        let records = for_log(records.freeze())?;
        Some(self.chunk.insert(StagedChunk { records, is_last: self.is_finished() }).records.len())
    }
}
