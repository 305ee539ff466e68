//! Commits a batch: builds its replies and its commit entry, and distributes the results once the
//! home shard has applied that entry.
//!
//! Clients get their replies before the other shards have the outcome. A later request for the same
//! keys waits for their locks, so it cannot miss the batch.

use crate::batch::Batch;
use crate::cache::CopyCache;
use crate::copies::{CopySource, KeyCopy};
use crate::home_ids::{HomeRequestId, combined_reply};
use crate::limits::MAX_BATCH_BYTES;
use crate::{SequencerContext, group_of};
use bytes::Bytes;
use group::scripts::Sandbox;
use instruments::Planted;
use maps::SmallMap;
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, GroupId, Incarnation};
use proto::log::batch::BatchCommit;
use proto::log::tentative::Dots;
use proto::ops::Step;
use proto::peer::Message;
use proto::peer::sequencer::{BatchMessage, CrossShardRequest, HOME, SequencerReply};
use proto::peer::subscribers::Publication;
use proto::request::error::Failure;
use proto::request::outcome::{Outcome, WrittenKey};
use proto::request::timing::Execution;
use proto::values::reply::Reply;
use shard::arbitration::keys_of;
use shard::limits::{MAX_BATCH_REPLY_BYTES, MAX_DEDUP_REPLY_BYTES};
use std::collections::{BTreeMap, BTreeSet};
use worker::limits::{MAX_FORWARDED_REPLY_BYTES, MAX_TRACKED_OWN_WRITES};
use worker::outcomes::plain;

const _: () = assert!(MAX_BATCH_REPLY_BYTES == MAX_FORWARDED_REPLY_BYTES);

/// The results of one shard's steps that no request has taken yet, and the dots of its keys.
struct ShardResults {
    replies: std::vec::IntoIter<Reply>,
    executions: std::vec::IntoIter<Execution>,
    dots: Dots,
}

impl Batch {
    /// Builds the replies, and queues the commit entry at the home shard.
    pub(crate) fn queue_commit(&mut self, ctx: &mut SequencerContext<'_>) {
        // A used ID would abort the commit, and no later batch screens a request with a verdict.
        if let Some(home) = ctx.replica(HOME) {
            for queued in self.requests.iter_mut().filter(|it| !it.is_live() && !it.is_returned()) {
                queued.look_up_id(home);
            }
        }
        let dots_read = self.dots_read();
        let mut shards = SmallMap::new();
        for (&group, participant) in &mut self.participants {
            if let Some(Ok(vote)) = &mut participant.reply {
                let replies = std::mem::take(&mut vote.replies).into_iter();
                let executions = std::mem::take(&mut vote.executions).into_iter();
                shards.insert(group, ShardResults { replies, executions, dots: vote.dots.clone() });
            }
        }
        let participants = self.participants.keys().copied().collect();
        let mut commit = BatchCommit { id: self.id, participants, ..BatchCommit::default() };
        // Other requests must not displace the replies that retries need.
        let mut bytes_with_id = 0;
        let mut bytes_without_id = 0;
        for index in 0..self.requests.len() {
            let (mut reply, in_shards) =
                self.reply_of(index, &mut shards, &dots_read, &mut commit.messages, ctx);
            self.requests[index].execution += in_shards;
            reply.written.sort_unstable();
            reply.written.dedup();
            // Only a failover needs the logged reply. Without it, the outcome is unknown then.
            let bytes = reply.outcome.weight_bytes();
            let queued = &self.requests[index];
            let logged_bytes =
                if queued.unused_id().is_some() { &mut bytes_with_id } else { &mut bytes_without_id };
            let is_logged = bytes <= 256 || *logged_bytes + bytes <= MAX_DEDUP_REPLY_BYTES;
            *logged_bytes += if is_logged { bytes } else { 0 };
            let logged = if is_logged { reply.outcome.clone() } else { Outcome::Failed(Failure::unknown()) };
            if let Some(id) = queued.unused_id()
                && (queued.is_live() || matches!(reply.outcome, Outcome::Done { .. }))
            {
                commit.request_ids.push((index as u32, id.clone()));
            }
            commit.outcomes.push((queued.position, logged));
            self.replies.push(reply);
        }
        if self.requests.iter().any(|queued| queued.lists_keys) {
            self.list_written_keys();
        }
        // The commit time is just before the entry's, and must still be later than all votes.
        ctx.clock.next(ctx.now.wall_ms);
        if let Some(home) = ctx.groups.get_mut(&HOME) {
            home.commit_batch(commit);
            ctx.dirty.insert(HOME);
        }
    }

    /// The reply to a request, and the execution of its steps in the shards.
    fn reply_of(
        &self,
        index: usize,
        shards: &mut SmallMap<GroupId, ShardResults>,
        dots_read: &Dots,
        messages: &mut Vec<Publication>,
        ctx: &SequencerContext<'_>,
    ) -> (SequencerReply, Execution) {
        let queued = &self.requests[index];
        let mut execution = Execution::default();
        let number = queued.position.number;
        let mut dots = Dots::NONE;
        let mut written = Vec::new();
        if let Some(outcome) = queued.verdict.clone() {
            // The table does not name the shards of the first attempt, so it may be any of them.
            if let Some(HomeRequestId::Repeated(stored)) = &queued.request_id {
                dots.join(stored);
                written.extend(ctx.routing.map().shards.iter().map(|placement| placement.shard.group()));
            }
            return (SequencerReply { number, outcome, dots, written, keys: Vec::new() }, execution);
        }
        for watch in queued.request.watches() {
            if let Some(shard) = shards.get(&group_of(ctx.routing, &watch.key)) {
                dots.join(&shard.dots);
            }
        }
        let reply = match (&queued.request, self.run.results.get(&index)) {
            (CrossShardRequest::Steps { steps, .. }, _) if self.executed[index] => {
                let reply_to = |(group, step): &(GroupId, Step)| {
                    if let Step::Publish(message) = step {
                        messages.push(message.clone());
                        return Reply::Int(0);
                    }
                    written.extend(matches!(step, Step::Write(_)).then_some(*group));
                    let Some(shard) = shards.get_mut(group) else { return Reply::Nil };
                    dots.join(&shard.dots);
                    execution += shard.executions.next().unwrap_or_default();
                    shard.replies.next().unwrap_or(Reply::Nil)
                };
                let replies = steps.iter().map(reply_to).collect();
                if queued.request_id.is_some() { combined_reply(replies) } else { Reply::Array(replies) }
            }
            (CrossShardRequest::Program(_), Some(ran)) => {
                dots.join(dots_read);
                messages.extend(ran.transaction.publications().cloned());
                for write in ran.transaction.writes() {
                    match keys_of(write).first() {
                        Some(key) => written.push(group_of(ctx.routing, key)),
                        None => written.extend(self.participants.keys()),
                    }
                }
                ran.transaction.script.as_ref().map_or(Reply::Nil, |script| script.reply.clone())
            }
            _ => Reply::NilArray,
        };
        let outcome = if reply.weight_bytes() <= MAX_FORWARDED_REPLY_BYTES {
            plain(reply)
        } else {
            Outcome::Failed(Failure::undeliverable(MAX_FORWARDED_REPLY_BYTES))
        };
        (SequencerReply { number, outcome, dots, written, keys: Vec::new() }, execution)
    }

    /// Adds the written keys to the replies that need them. With their numbers of writers, a
    /// coordinator can tell whether all changes of a key are those of one client.
    fn list_written_keys(&mut self) {
        let mut writers = BTreeMap::<&Bytes, u32>::new();
        let mut written = Vec::new();
        for (index, queued) in self.requests.iter().enumerate() {
            let keys: BTreeSet<&Bytes> = match (&queued.request, self.run.results.get(&index)) {
                _ if !queued.is_live() || !self.executed[index] => BTreeSet::new(),
                (CrossShardRequest::Steps { steps, .. }, _) => {
                    steps.iter().filter_map(|(_, step)| step.as_write()).flat_map(keys_of).collect()
                }
                (CrossShardRequest::Program(_), ran) => {
                    ran.into_iter().flat_map(|ran| ran.transaction.writes()).flat_map(keys_of).collect()
                }
            };
            for key in &keys {
                *writers.entry(key).or_default() += 1;
            }
            written.push(if queued.lists_keys { keys } else { BTreeSet::new() });
        }
        for (reply, keys) in self.replies.iter_mut().zip(written) {
            let listed = |key: &Bytes| WrittenKey { key: key.clone(), writers: writers[key] };
            reply.keys = keys.into_iter().take(MAX_TRACKED_OWN_WRITES).map(listed).collect();
        }
    }

    /// Distributes the results of a batch that was committed at this time.
    pub(crate) fn finish(
        mut self,
        committed: Timestamp,
        cache: &mut CopyCache,
        ctx: &mut SequencerContext<'_>,
    ) {
        self.send_outcome(Some(committed), ctx);
        self.send_replies(committed, ctx);
        self.update_cache(cache, ctx);
    }

    /// Sends the outcome to the participants. A shard that does not receive it asks for it.
    pub(crate) fn send_outcome(&self, committed: Option<Timestamp>, ctx: &mut SequencerContext<'_>) {
        let has_it = |group: GroupId| group == HOME && committed.is_some();
        for group in self.participants.keys().copied().filter(|group| !has_it(*group)) {
            ctx.send_to_leader(group, BatchMessage::Outcome { id: self.id, committed });
        }
    }

    fn send_replies(&mut self, committed: Timestamp, ctx: &mut SequencerContext<'_>) {
        let mut unsent: BTreeMap<(CoordinatorId, Incarnation), (Vec<SequencerReply>, usize)> =
            BTreeMap::new();
        let served_by = ctx.outbox.me();
        let mut send = |(coordinator, incarnation), replies| {
            ctx.outbox.answer(coordinator, Message::SequencerReplies { incarnation, replies });
        };
        for (queued, mut reply) in self.requests.iter().zip(std::mem::take(&mut self.replies)) {
            if let Outcome::Done { certificate, .. } = &mut reply.outcome {
                certificate.as_of = committed;
                certificate.served_by = served_by;
                certificate.execution = queued.execution;
            }
            let to = (queued.position.coordinator, queued.position.incarnation);
            let (replies, bytes) = unsent.entry(to).or_default();
            let more = reply.outcome.weight_bytes() + reply.keys.iter().map(|of| of.key.len()).sum::<usize>();
            if *bytes > 0 && *bytes + more > MAX_BATCH_BYTES {
                send(to, std::mem::take(replies));
                *bytes = 0;
            }
            replies.push(reply);
            *bytes += more;
        }
        for (to, (replies, _)) in unsent {
            send(to, replies);
        }
    }

    /// Keeps the copies that later batches could not get from this worker's replicas.
    fn update_cache(&mut self, cache: &mut CopyCache, ctx: &SequencerContext<'_>) {
        if cache.is_empty() && self.copies.keys.is_empty() && self.run.overwritten.is_empty() {
            return;
        }
        cache.age(ctx.now.mono);
        let mut written: Vec<_> =
            self.run.results.values().flat_map(|ran| ran.transaction.writes()).flat_map(keys_of).collect();
        written.sort_unstable();
        written.dedup();
        for key in written.iter().filter(|key| !self.copies.keys.contains_key(**key)) {
            cache.remove(key);
            cache.charges.note_written(key, group_of(ctx.routing, key), self.id);
        }
        let left = |sandbox: &Sandbox, key: &[u8]| {
            KeyCopy::new(sandbox.state().get(key).map(|item| item.to_item()), CopySource::LeftBy(self.id))
        };
        for (group, key) in &self.run.overwritten {
            if let (Some(sandbox), Some(key)) = (&self.run.sandbox, key) {
                cache.charges.remove(key);
                cache.put(key, *group, left(sandbox, key));
            }
        }
        for (key, known) in std::mem::take(&mut self.copies.keys) {
            let is_written = written.binary_search(&&key).is_ok();
            match &self.run.sandbox {
                Some(sandbox) if is_written => cache.put(&key, known.group, left(sandbox, &key)),
                _ if is_written => cache.remove(&key),
                _ if ctx.replica(known.group).is_none() => cache.put(&key, known.group, known.copy),
                _ => {}
            }
        }
        let mut is_flushed = self.needs_all_shards;
        if !ctx.config.planted.is(Planted::OverwrittenCopyKept) {
            let sub_batches = self.participants.values();
            let later =
                sub_batches.flat_map(|known| &known.sub_batch.steps).filter_map(Step::as_write).map(keys_of);
            for keys in later {
                is_flushed |= keys.is_empty();
                for key in keys {
                    cache.remove(key);
                }
            }
        }
        if is_flushed {
            *cache = CopyCache::default();
        }
    }
}
