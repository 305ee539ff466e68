//! One batch, and the order of its stages.
//!
//! A batch alternates between running and voting until the votes confirm a run. Locked keys do not
//! change, and from the third round on whole shards are locked, so this ends.

use crate::availability::Availability;
use crate::cache::CopyCache;
use crate::copies::Copies;
use crate::fetch::Fetcher;
use crate::programs::Run;
use crate::queue::{Queue, Queued};
use crate::shipping::Shipping;
use crate::sub_batches::Participant;
use crate::watches::ContendedKeys;
use crate::{SequencerContext, group_of};
use bytes::Bytes;
use maps::SmallMap;
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::log::batch::BatchId;
use proto::log::tentative::Dots;
use proto::ops::Watch;
use proto::peer::sequencer::{BatchMessage, CrossShardRequest, SequencerReply};
use proto::request::returned::ReturnReason;
use proto::time::Mono;
use proto::values::reply::Reply;
use std::time::Duration;
use worker::outcomes::no_quorum;

/// What a batch waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// For the copies that its next run needs.
    Fetching,
    /// For the votes.
    Voting,
    /// For its commit entry to be applied.
    Committing,
}

/// The result of `Batch::advance`.
pub(crate) enum Progress {
    Waits,
    Moved,
    /// The batch cannot commit. The next one needs an ID above this one.
    Aborts(BatchId),
    /// The batch must release its locks for a transaction without a sequencer in this shard.
    Yields(GroupId),
    /// The batch cannot commit with this shard, whose time is too far ahead.
    Excludes(GroupId),
}

/// A batch in progress.
#[derive(Debug)]
pub(crate) struct Batch {
    pub(crate) id: BatchId,
    /// The time at which its requests run.
    pub(crate) time: Timestamp,
    /// Whether a program may read a key that was written after that time.
    pub(crate) needs_later_time: bool,
    pub(crate) stage: Stage,
    pub(crate) started: Mono,
    /// How long it has waited since a shard last responded.
    pub(crate) waited: Duration,
    /// The bytes of chunks and pages since `announces_until` was last set.
    pub(crate) transferred_bytes: usize,
    /// Until this time, it tells all nodes that a transfer is making progress.
    pub(crate) announces_until: Mono,
    /// In the order of the queue.
    pub(crate) requests: Vec<Queued>,
    pub(crate) copies: Copies,
    pub(crate) fetcher: Fetcher,
    /// The keys of this node that its last run has lacked.
    pub(crate) borrowed: Vec<Bytes>,
    pub(crate) shipping: Shipping,
    /// The result of the last run of its programs.
    pub(crate) run: Run,
    /// For each request, whether the sub-batches contain it. A live request that they do not
    /// contain has a changed watched key.
    pub(crate) executed: Vec<bool>,
    pub(crate) participants: SmallMap<GroupId, Participant>,
    /// The shards that have rejected a sub-batch at the memory limit, and accept the scripts that
    /// may pass it.
    pub(crate) full_shards: Vec<GroupId>,
    /// How often sub-batches were sent, apart from those that only take locks.
    pub(crate) rounds: u32,
    /// How often the present votes were checked.
    pub(crate) checks: u32,
    /// Whether its only request reads the whole key space.
    pub(crate) needs_all_shards: bool,
    /// Whether its only request shows versions, so that it uses no copy that a batch has left.
    pub(crate) has_stored_versions: bool,
    /// The tentative writes on which the keys that its programs have read depend.
    pub(crate) sources: Dots,
    /// The reply to each request, once the commit is queued.
    pub(crate) replies: Vec<SequencerReply>,
}

impl Batch {
    pub(crate) fn new(
        id: BatchId,
        time: Timestamp,
        requests: Vec<Queued>,
        cache: &CopyCache,
        ctx: &mut SequencerContext<'_>,
    ) -> Batch {
        let mut batch = Batch {
            id,
            time,
            needs_later_time: false,
            stage: Stage::Fetching,
            started: ctx.now.mono,
            waited: Duration::ZERO,
            transferred_bytes: 0,
            announces_until: Mono::default(),
            requests,
            copies: Copies::default(),
            fetcher: Fetcher::default(),
            borrowed: Vec::new(),
            shipping: Shipping::default(),
            run: Run::default(),
            executed: Vec::new(),
            participants: SmallMap::new(),
            full_shards: Vec::new(),
            rounds: 0,
            checks: 0,
            needs_all_shards: false,
            has_stored_versions: false,
            sources: Dots::NONE,
            replies: Vec::new(),
        };
        batch.prefetch(cache, ctx);
        batch
    }

    /// Takes the next step, if what it waits for has arrived.
    pub(crate) fn advance(
        &mut self,
        queue: &mut Queue,
        cache: &mut CopyCache,
        availability: &Availability,
        ctx: &mut SequencerContext<'_>,
    ) -> Progress {
        match self.stage {
            Stage::Fetching => {
                // Their coordinators have already replied to the clients.
                let overdue = self
                    .requests
                    .iter_mut()
                    .filter(|queued| queued.is_overdue(ctx.now.mono, ctx.outbox.excused()));
                for queued in overdue {
                    queued.fail(no_quorum());
                }
                if !self.requests.iter().any(Queued::is_live) {
                    self.fetcher = Fetcher::default();
                    self.shipping.cancel();
                }
                let had_sent = self.fetcher.sent();
                let (has_answers, has_shipped) = self.shipping.poll(ctx);
                if !(self.fetcher.poll(&mut self.copies, ctx) && has_answers) {
                    return if has_shipped || self.fetcher.sent() != had_sent {
                        Progress::Moved
                    } else {
                        Progress::Waits
                    };
                }
                self.waited = Duration::ZERO;
                for key in self.borrowed.drain(..) {
                    cache.guesses.record(self.copies.keys.get(&key).is_none_or(|it| it.copy.item.is_some()));
                }
                if self.run_programs(queue, cache, availability, ctx) {
                    self.send_sub_batches(ctx);
                    self.stage = Stage::Voting;
                }
                Progress::Moved
            }
            Stage::Voting if self.participants.values().all(Participant::has_replied) => {
                self.check_votes(queue, cache, ctx)
            }
            Stage::Voting | Stage::Committing => Progress::Waits,
        }
    }

    /// Handles a shard's reply.
    pub(crate) fn receive(&mut self, message: BatchMessage, cache: &mut CopyCache) {
        let is_news = match message {
            BatchMessage::Vote { shard, id, attempt, vote } if id == self.id => {
                self.participants.get_mut(&shard).is_some_and(|participant| participant.voted(attempt, vote))
            }
            BatchMessage::Items { shard, .. } => self.fetcher.receive(shard, message, &mut self.copies),
            BatchMessage::Page { shard, .. } | BatchMessage::Chunk { shard, .. } => {
                self.transferred_bytes += message.weight_bytes();
                self.fetcher.receive(shard, message, &mut self.copies)
            }
            BatchMessage::Answers(reply) => {
                self.shipping.receive(*reply, &mut self.copies, &mut cache.charges)
            }
            _ => false,
        };
        if is_news {
            self.waited = Duration::ZERO;
        }
    }

    /// The shards whose reply is missing.
    pub(crate) fn awaited_shards(&self) -> impl Iterator<Item = GroupId> {
        let silent = self.participants.iter().filter(|(_, participant)| !participant.has_replied());
        silent
            .map(|(group, _)| *group)
            .chain(self.fetcher.awaited_shards())
            .chain(self.shipping.awaited_shards())
    }

    /// Leaves the requests from this index on to later batches.
    pub(crate) fn truncate(&mut self, len: usize, queue: &mut Queue) {
        if len < self.requests.len() {
            queue.put_back(self.requests.split_off(len), true);
        }
    }
}

/// Ends a request whose outcome is clear without any shard's vote.
pub(crate) fn screen(
    queued: &mut Queued,
    contended: &ContendedKeys,
    availability: &Availability,
    ctx: &SequencerContext<'_>,
) {
    let watches = queued.request.watches();
    // Versions only grow, so even a lagging replica can prove a change.
    let has_changed = |watch: &Watch| {
        let item =
            ctx.replica(group_of(ctx.routing, &watch.key)).and_then(|shard| shard.state().get(&watch.key));
        item.is_some_and(|item| item.modified_at() > watch.version.unwrap_or(watch.as_of))
    };
    if watches.iter().any(|watch| contended.has_changed(watch) || has_changed(watch)) {
        return queued.reply(Reply::NilArray);
    }
    if availability.is_complete() {
        return;
    }
    let is_unavailable = |key: &[u8]| availability.lacks(group_of(ctx.routing, key));
    let needs_one = watches.iter().any(|watch| is_unavailable(&watch.key))
        || match &queued.request {
            CrossShardRequest::Steps { steps, .. } => {
                steps.iter().any(|(group, _)| availability.lacks(*group))
            }
            CrossShardRequest::Program(program) => {
                super::programs::declared_keys(program).iter().any(|key| is_unavailable(key))
            }
        };
    if needs_one {
        queued.give_back(ReturnReason::Unavailable);
    }
}

#[cfg(debug_assertions)]
impl Batch {
    pub(crate) fn check_invariants(&self) {
        let requests = self.requests.len();
        let replies = if self.stage == Stage::Committing { requests } else { 0 };
        assert_eq!(self.replies.len(), replies, "a batch's replies are not those of its commit");
        if self.stage == Stage::Fetching {
            return;
        }
        assert_eq!(self.executed.len(), requests, "a batch's sub-batches are those of other requests");
        for index in self.run.results.keys() {
            assert!(self.executed.get(*index) == Some(&true), "a program's writes are in no sub-batch");
        }
        for participant in self.participants.values() {
            let Participant { sub_batch, watchers, .. } = participant;
            assert!(sub_batch.id == self.id && sub_batch.attempt > 0, "a participant was sent no sub-batch");
            assert_eq!(watchers.len(), sub_batch.watches.len(), "a watch has no request");
            assert!(watchers.iter().all(|index| *index < requests), "a watch's request has left the batch");
            let has_voted = participant.vote().is_some_and(|vote| !vote.needs_chunks);
            assert!(self.stage != Stage::Committing || has_voted, "a batch commits without a shard's vote");
        }
    }
}
