//! Checks the votes for a run of a batch, and decides whether it commits or runs again.
//!
//! A run stands if every copy and answer that it used is current, no watched key of an executed
//! request has changed, no key has expired between the batch's time and its lock, and the programs'
//! writes carry the dependencies of what they read.

use crate::batch::{Batch, Progress, Stage};
use crate::cache::CopyCache;
use crate::inputs::takes_calls;
use crate::queue::{Queue, Queued};
use crate::sub_batches::Participant;
use crate::{SequencerContext, group_of};
use bytes::Bytes;
use datatypes::aborts;
use datatypes::grows;
use instruments::Planted;
use instruments::marks::{Mark, reached};
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::log::batch::SubBatchRejection;
use proto::log::tentative::Dots;
use proto::ops::{Step, Write};
use proto::peer::sequencer::CrossShardRequest;
use proto::request::error::Failure;
use proto::values::reply::Reply;
use shard::arbitration::keys_of;
use shard::split::{Cause, counted};

/// One set of votes is checked at most this often. Two checks suffice unless a shard has lost its
/// locks, because a later sequencer has aborted the batch.
const MAX_CHECKS: u32 = 4;

impl Batch {
    /// Acts on the replies of all participants.
    pub(crate) fn check_votes(
        &mut self,
        queue: &mut Queue,
        cache: &mut CopyCache,
        ctx: &mut SequencerContext<'_>,
    ) -> Progress {
        self.checks += 1;
        let mut rejections = Vec::new();
        for (&group, participant) in &mut self.participants {
            match &mut participant.reply {
                Some(Ok(vote)) => {
                    vote.resolved_by = vote.resolved_by.max(ctx.watermarks.fold(&mut vote.dots));
                    let newest = vote.as_of.max(vote.resolved_by);
                    if !ctx.config.planted.is(Planted::TimestampOfFirstPart)
                        && !ctx.clock.merge_session(newest, ctx.now.wall_ms)
                    {
                        return Progress::Excludes(group);
                    }
                    cache.resolve(group, vote);
                    if participant.sub_batch.locks_shard {
                        self.copies.locked_since.entry(group).or_insert(vote.as_of);
                    }
                }
                Some(Err(SubBatchRejection::Outdated(newest))) => return Progress::Aborts(*newest),
                Some(Err(SubBatchRejection::Busy)) => return Progress::Yields(group),
                Some(Err(rejection)) => rejections.push((group, rejection.clone())),
                None => {}
            }
        }
        if self.checks > MAX_CHECKS {
            return Progress::Aborts(self.id);
        }
        if self.return_repeated_id(queue) {
            self.stage = Stage::Fetching;
            return Progress::Moved;
        }
        let stands = [
            self.check_inputs(cache, ctx),
            self.check_watches(),
            self.check_sources(ctx.config.planted),
            self.check_time(ctx),
            rejections.is_empty() || ctx.config.planted.is(Planted::CommittedWithoutAll),
            !self.run.needs_locks,
        ];
        let has_larger_fractions = self.enlarge_fractions();
        let lacks_room = !has_larger_fractions && self.exceeds_reply_limit();
        let is_shared = self.is_shared();
        let is_confirmed = stands.iter().all(|holds| *holds);
        if is_confirmed && lacks_room && !is_shared {
            self.abort_only_request(aborts::replies_too_large());
        }
        let stands = is_confirmed && !has_larger_fractions && !lacks_room;
        let stands = stands && !self.fail_lost_uploads(ctx);
        if stands && self.participants.values().any(Participant::needs_chunks) {
            return if self.send_chunks(ctx) { Progress::Moved } else { Progress::Aborts(self.id) };
        }
        if stands && self.check_left_out(queue, ctx.config.planted) {
            self.queue_commit(ctx);
            self.stage = Stage::Committing;
            return Progress::Moved;
        }
        reached(Mark::BatchRanAgain);
        let mut is_too_much = lacks_room;
        for (group, rejection) in rejections {
            match rejection {
                SubBatchRejection::OutOfMemory => self.fail_writers(group, &Failure::out_of_memory(), ctx),
                SubBatchRejection::DiskFull => self.fail_writers(group, &Failure::disk_full(), ctx),
                SubBatchRejection::TooMuchWork(_) if has_larger_fractions => {}
                SubBatchRejection::TooMuchWork(error) if !is_shared => self.reply_to_all(&error),
                SubBatchRejection::Aborted(error) if !is_shared => self.abort_only_request(error),
                SubBatchRejection::TooMuchWork(_)
                | SubBatchRejection::Aborted(_)
                | SubBatchRejection::TooMuchGrowth => is_too_much = true,
                SubBatchRejection::Outdated(_) | SubBatchRejection::Busy => {}
            }
        }
        if is_too_much && is_shared {
            self.separate_requests(queue);
        }
        self.stage = Stage::Fetching;
        Progress::Moved
    }

    /// Whether more than one request is still to be executed.
    pub(crate) fn is_shared(&self) -> bool {
        self.requests.iter().filter(|queued| queued.is_live()).count() > 1
    }

    /// Whether all copies and answers of the run are current. Drops the others, and requests small
    /// ones again.
    fn check_inputs(&mut self, cache: &mut CopyCache, ctx: &SequencerContext<'_>) -> bool {
        if ctx.config.planted.is(Planted::StaleCopyCounts) {
            return true;
        }
        let mut are_current = true;
        let mut wanted = Vec::new();
        for (&group, participant) in &self.participants {
            let Some(vote) = participant.vote() else { continue };
            for (key, &version) in participant.sub_batch.reads.iter().zip(&vote.versions) {
                // The previous batch is applied later, but its contents are older.
                let written = version.filter(|at| vote.previous.is_none_or(|(_, applied)| applied != *at));
                self.needs_later_time |= written.is_some_and(|at| at.wall_ms() > self.time.wall_ms());
                let Some(known) = self.copies.keys.get_mut(key) else {
                    let target = (group, Some(key.clone()));
                    if self.shipping.answer(&target).is_some_and(|answer| Some(answer.version) != version)
                        && !ctx.config.planted.is(Planted::ShippedVersionUnchecked)
                    {
                        self.shipping.forget(&target);
                        are_current &= self.run.shipped.binary_search(&target).is_err();
                    }
                    continue;
                };
                known.copy.resolve(vote);
                if known.copy.is_current(version, self.time, ctx.groups) {
                    continue;
                }
                let is_used = known.used_in == self.run.number;
                let is_large = known
                    .copy
                    .item
                    .as_ref()
                    .is_some_and(|it| it.heap_bytes() >= ctx.config.small_value_bytes);
                are_current &= !is_used;
                if known.copy.is_guess() && ctx.routing.replicas(group).contains(&ctx.outbox.me()) {
                    cache.guesses.record(true);
                }
                cache.remove(key);
                self.copies.keys.remove(key);
                let local = self.copies.local(group, Timestamp::ZERO, ctx.groups);
                let is_at_hand = version.is_none()
                    || local.is_some_and(|it| it.copy(key).is_current(version, self.time, ctx.groups));
                if is_used && !is_at_hand && !(is_large && takes_calls(group, ctx)) {
                    wanted.push((group, key.clone()));
                }
            }
        }
        for (group, key) in wanted {
            self.want_if_small(group, key, cache, ctx);
        }
        are_current
    }

    /// Whether no executed request has a changed watched key.
    fn check_watches(&mut self) -> bool {
        let mut are_intact = true;
        for participant in self.participants.values() {
            let changed = participant.vote().into_iter().flat_map(|vote| &vote.changed_watches);
            for &index in changed.filter_map(|watch| participant.watchers.get(*watch as usize)) {
                self.requests[index].is_watch_broken = true;
                are_intact &= !self.executed[index];
            }
        }
        are_intact
    }

    /// Whether each request that is left out has a watched key that really changes. A write such as
    /// `SETNX` may change nothing. The batch is then split, so that it does not have both requests.
    fn check_left_out(&mut self, queue: &mut Queue, planted: Planted) -> bool {
        for participant in self.participants.values() {
            let unwritten = participant.vote().into_iter().flat_map(|vote| &vote.unwritten_watches);
            for watch in unwritten.filter_map(|watch| participant.sub_batch.watches.get(*watch as usize)) {
                self.run.watched.note_unchanged(&watch.key);
            }
        }
        let has_no_reason = |(queued, is_executed): (&Queued, &bool)| {
            queued.is_live()
                && !is_executed
                && !queued.is_watch_broken
                && !self.run.watched.are_written(queued.request.watches(), planted)
        };
        let Some(index) = self.requests.iter().zip(&self.executed).position(has_no_reason) else {
            return true;
        };
        let is_first = !self.requests[..index].iter().any(Queued::is_live);
        self.truncate(index + usize::from(is_first), queue);
        false
    }

    /// The tentative writes on which the programs may depend.
    pub(crate) fn dots_read(&self) -> Dots {
        let mut dots = Dots::NONE;
        let were_read = self
            .participants
            .values()
            .filter(|known| self.needs_all_shards || !known.sub_batch.reads.is_empty());
        for vote in were_read.filter_map(|known| known.vote()) {
            dots.join(&vote.dots);
        }
        dots
    }

    /// Whether the programs' writes carry all these dependencies. Adds the missing ones.
    fn check_sources(&mut self, planted: Planted) -> bool {
        let dots = self.dots_read();
        let are_carried = dots.iter().all(|dot| dot.number <= self.sources.of(dot.origin));
        if are_carried || planted.is(Planted::DotsStayInTheirShard) {
            return true;
        }
        self.sources.join(&dots);
        self.participants.values().all(|known| known.sub_batch.effects.is_empty())
    }

    /// Whether the batch's time is late enough. Moves it past all votes otherwise.
    fn check_time(&mut self, ctx: &mut SequencerContext<'_>) -> bool {
        let is_late = self.participants.values().any(|known| known.vote().is_some_and(|vote| vote.is_late));
        let is_late = std::mem::take(&mut self.needs_later_time) || is_late;
        if is_late {
            reached(Mark::BatchTimeMoved);
            self.time = ctx.clock.next(ctx.now.wall_ms);
        }
        !is_late
    }

    /// The executed requests that a shard's memory limit rejects, or its full disk.
    pub(crate) fn growers(&self, group: GroupId, is_disk: bool, ctx: &SequencerContext<'_>) -> Vec<usize> {
        let is_there =
            |write: &Write| keys_of(write).first().is_some_and(|key| group_of(ctx.routing, key) == group);
        let needs_room = |(write, cause): (&Write, Option<&Cause>)| {
            let is_staged = cause.is_some_and(|cause| cause.large_item.is_some());
            (grows(counted(write, cause.map(|cause| &*cause.command))) || is_staged && is_disk)
                && is_there(write)
        };
        let has_exceptions = !is_disk && self.full_shards.contains(&group);
        let is_grower = |index: &usize| match &self.requests[*index].request {
            CrossShardRequest::Steps { steps, .. } => steps
                .iter()
                .any(|(_, step)| matches!(step, Step::Write(write) if grows(write) && is_there(write))),
            CrossShardRequest::Program(program) => self.run.results.get(index).is_some_and(|ran| {
                ran.effects().any(needs_room) && !(has_exceptions && ran.may_pass_memory_limit(program))
            }),
        };
        (0..self.requests.len()).filter(|index| self.executed[*index]).filter(is_grower).collect()
    }

    /// Fails the requests for which a shard has no room.
    fn fail_writers(&mut self, group: GroupId, failure: &Failure, ctx: &SequencerContext<'_>) {
        let is_disk = *failure == Failure::disk_full();
        let is_news = !is_disk && !self.full_shards.contains(&group);
        self.full_shards.extend(is_news.then_some(group));
        let growers = self.growers(group, is_disk, ctx);
        // The next attempt must differ from the rejected one.
        if growers.is_empty() && !is_news {
            for queued in &mut self.requests {
                queued.fail(failure.clone());
            }
        }
        for index in growers {
            self.requests[index].fail(failure.clone());
        }
    }

    /// Fails the requests with an upload in a shard that lacks one. Returns whether there were any.
    fn fail_lost_uploads(&mut self, ctx: &SequencerContext<'_>) -> bool {
        if !self.participants.values().any(Participant::lacks_upload) {
            return false;
        }
        let lacks_upload = |key: &&Bytes| {
            self.participants.get(&group_of(ctx.routing, key)).is_some_and(Participant::lacks_upload)
        };
        let is_lost =
            |write: &Write| write.as_uploaded().is_some() && keys_of(write).iter().any(lacks_upload);
        let mut is_any = false;
        for (index, queued) in self.requests.iter_mut().enumerate().filter(|(_, queued)| queued.is_live()) {
            let has_lost_one = match &queued.request {
                CrossShardRequest::Steps { steps, .. } => {
                    steps.iter().filter_map(|(_, step)| step.as_write()).any(is_lost)
                }
                CrossShardRequest::Program(_) => {
                    self.run.results.get(&index).is_some_and(|ran| ran.transaction.writes().any(is_lost))
                }
            };
            if has_lost_one {
                queued.fail(shard::uploads::lost());
                is_any = true;
            }
        }
        is_any
    }

    /// Ends the only live request with the error of a limit, unless a watched key has changed.
    fn abort_only_request(&mut self, error: Reply) {
        // A message turns an abort into an ordinary error.
        let error = if let Reply::Error(text) = error { Reply::Abort(text) } else { error };
        let error = error.discarding("request");
        for queued in self.requests.iter_mut().filter(|queued| !queued.is_watch_broken) {
            queued.reply(error.clone());
        }
    }

    fn reply_to_all(&mut self, error: &Reply) {
        for queued in &mut self.requests {
            queued.reply(error.clone());
        }
    }

    /// The requests exceed a limit together. They continue in batches of half the size, so that
    /// only one that exceeds the limit by itself fails.
    fn separate_requests(&mut self, queue: &mut Queue) {
        let live: Vec<usize> =
            (0..self.requests.len()).filter(|index| self.requests[*index].is_live()).collect();
        let half = live.len().div_ceil(2);
        for queued in &mut self.requests {
            queued.batch_limit = queued.batch_limit.min(half.max(1));
        }
        self.truncate(live.get(half).copied().unwrap_or(usize::MAX), queue);
    }
}
