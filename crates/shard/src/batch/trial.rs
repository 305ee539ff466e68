//! The trial run of a sub-batch: it runs on copies of the locked keys, at the batch's time.
//!
//! The leader takes the replies for its vote from it. Locked keys do not change, so a later run
//! gives the same result, on any replica (`trial`).
//!
//! When the batch commits, the clients already have the replies of that run. The writes are applied
//! like any strong write, for arbitration and keyspace notifications. If the time that has passed
//! could make a difference, the trial run is repeated, and its result replaces the keys.

use super::PreparedSubBatch;
use crate::client_writes::done;
use crate::limits::{MAX_BATCH_REPLY_BYTES, MAX_VOTE_REPLY_BYTES};
use crate::{ShardMachine, arbitration, query};
use bytes::Bytes;
use datatypes::Report;
use datatypes::aborts;
use datatypes::footprint::footprint;
use instruments::Planted;
use instruments::marks::{Mark, reached};
use proto::hlc::Timestamp;
use proto::log::batch::{Effect, LimitFraction, SubBatchRejection, Vote};
use proto::log::tentative::Dots;
use proto::ops::{
    HashRead, KeyRead, KeyWrite, Read, Step, StringWrite, Watch, Write, keys_of_read, keys_of_write,
    single_key,
};
use proto::request::timing::ExecutionClock;
use proto::scaling::Limit;
use proto::values::database::Database;
use proto::values::reply::Reply;
use proto::watch::ItemSummary;
use std::collections::{BTreeMap, BTreeSet};
use storage::state::{Item, ItemRef, ShardState};

/// A trial run in progress.
pub(crate) struct Trial<'a> {
    shard: &'a ShardMachine,
    prepared: &'a PreparedSubBatch,
    /// The locked keys, as the writes so far have left them.
    pub(crate) scratch: ShardState,
    /// The whole shard, once a read has listed or counted keys.
    whole: Option<ShardState>,
    /// The writes that `whole` lacks.
    pending: Vec<&'a Write>,
}

impl<'a> Trial<'a> {
    /// Copies the locked keys.
    pub(crate) fn new(shard: &'a ShardMachine, prepared: &'a PreparedSubBatch) -> Trial<'a> {
        let is_own_time = shard.arbitration.planted.is(Planted::TimePerShard);
        let mut scratch =
            ShardState::sparse(if is_own_time { prepared.locked_at } else { prepared.sub_batch.time });
        scratch.hold_expiry(shard.state.holds_expiry());
        scratch.set_rules(shard.rules());
        for key in prepared.locks.named() {
            if let Some(item) = prepared.original(&shard.state, key) {
                scratch.load(key, item.to_item());
            }
        }
        Trial { shard, prepared, scratch, whole: None, pending: Vec::new() }
    }

    /// Applies an effect to the copies.
    pub(crate) fn effect(&mut self, effect: &'a Effect) {
        self.effect_reporting(effect, &mut Report::new(false));
    }

    /// Applies an effect to the copies, and adds its changes to a report.
    pub(crate) fn effect_reporting(&mut self, effect: &'a Effect, report: &mut Report) {
        self.write_reporting(&effect.write, report);
        self.prepared.staged.replace_placeholder(&mut self.scratch, effect);
    }

    /// Applies a write to the copies.
    pub(crate) fn write(&mut self, write: &'a Write) -> Reply {
        self.write_reporting(write, &mut Report::new(false))
    }

    /// Applies a write to the copies, and adds its changes to a report.
    pub(crate) fn write_reporting(&mut self, write: &'a Write, report: &mut Report) -> Reply {
        let at = self.scratch.last();
        self.pending.push(write);
        if !write.is_flush() {
            return datatypes::apply_reporting(&mut self.scratch, at, write, report).reply;
        }
        for key in self.prepared.locks.named().iter().filter(|key| is_flushed(write, key)) {
            self.scratch.remove(key, at);
        }
        Reply::OK
    }

    fn read(&mut self, read: &Read) -> Reply {
        let now_ms = self.scratch.last().wall_ms();
        if keys_of_read(read).is_some() {
            return query::read(&self.scratch, now_ms, read).reply;
        }
        query::read(self.whole_shard(), now_ms, read).reply
    }

    /// The shard with the writes so far, for a read that lists or counts keys.
    fn whole_shard(&mut self) -> &ShardState {
        let at = self.shard.state.last();
        let mut keys = Vec::new();
        let state = self.whole.get_or_insert_with(|| {
            keys.extend(self.prepared.locks.named());
            self.shard.state.overlay()
        });
        for write in self.pending.drain(..) {
            if write.is_flush() {
                datatypes::flush_copy(state, at, write);
            } else {
                keys.extend(arbitration::keys_of(write));
            }
        }
        for key in keys {
            match self.scratch.get(key) {
                Some(item) => state.put(key, Item::new(item.value.to_value(), at, None)),
                None => drop(state.remove(key, at)),
            }
        }
        state
    }
}

/// Whether a trial run has changed a stream, and only in ways that `WATCH` ignores.
pub(super) fn is_changed_only_quietly(scratch: &ShardState, key: &[u8]) -> bool {
    scratch.get(key).is_some_and(|item| item.past.is_quiet() && item.modified_at() != scratch.last())
}

fn is_flushed(flush: &Write, key: &[u8]) -> bool {
    flush.flushed_database().is_none_or(|database| database == Database::of(key))
}

impl ShardMachine {
    /// The vote for the sub-batch that waits, or the limit that one of its steps exceeds.
    pub fn vote(
        &self,
        fraction: LimitFraction,
        clock: ExecutionClock,
    ) -> Option<Result<Vote, SubBatchRejection>> {
        let prepared = self.batches.prepared()?;
        let sub_batch = &prepared.sub_batch;
        let is_live = |item: &ItemRef<'_>| {
            item.expires_at_ms().is_none_or(|ms| ms > self.state.expired_by_ms(sub_batch.time))
        };
        let version = |key: &Bytes| Some(prepared.original(&self.state, key).filter(is_live)?.version);
        let changed = (0..).zip(&sub_batch.watches).filter(|(_, watch)| self.has_changed(prepared, watch));
        let mut vote = Vote {
            as_of: self.state.last(),
            versions: sub_batch.reads.iter().map(version).collect(),
            changed_watches: changed.map(|(index, _)| index).collect(),
            is_late: sub_batch.time != Timestamp::ZERO
                && sub_batch.time.wall_ms() < self.earliest_ms(prepared),
            previous: self.batches.previous,
            needs_chunks: prepared.staged.are_missing(sub_batch),
            ..Vote::default()
        };
        for key in prepared.locks.named() {
            self.arbitration.join_dependencies(key, &mut vote.dots, &mut vote.resolved_by);
        }
        if prepared.locks.is_whole_shard() {
            vote.dots.join(&self.arbitration.all_dots());
        }
        if vote.needs_chunks || sub_batch.watches.is_empty() && sub_batch.steps.iter().all(always_returns_ok)
        {
            vote.replies = vec![Reply::OK; sub_batch.steps.len()];
        } else if (!sub_batch.steps.is_empty() || !sub_batch.effects.is_empty())
            && let Err(error) = self.run_steps(prepared, fraction, &mut vote, clock)
        {
            return Some(Err(SubBatchRejection::Aborted(error)));
        }
        Some(Ok(vote))
    }

    /// The earliest time at which the sub-batch may run. A key's remaining time to live must not be
    /// counted from before the key was written.
    fn earliest_ms(&self, prepared: &PreparedSubBatch) -> u64 {
        let written_ms = |step: &Step| match step {
            Step::Read(Read::Key(KeyRead::Ttl { key, .. }) | Read::Hash(HashRead::Ttl { key, .. })) => {
                let item = prepared.original(&self.state, key)?;
                // The expiries of the previous batch count from its own time, which is earlier.
                let is_of_batch = self.batches.previous.is_some_and(|(_, at)| item.version == at);
                if is_of_batch { None } else { item.changes_at_ms().map(|_| item.version.wall_ms()) }
            }
            _ => None,
        };
        prepared.sub_batch.steps.iter().filter_map(written_ms).fold(prepared.earliest_ms, u64::max)
    }

    fn run_steps(
        &self,
        prepared: &PreparedSubBatch,
        fraction: LimitFraction,
        vote: &mut Vote,
        clock: ExecutionClock,
    ) -> Result<(), Reply> {
        let batch_bytes = Limit::TransactionReply.of(MAX_BATCH_REPLY_BYTES);
        let most_bytes = MAX_VOTE_REPLY_BYTES.min(batch_bytes / fraction.sub_batches());
        let is_exact = !self.state.rules().has_legacy_aborts();
        let mut trial = Trial::new(self, prepared);
        let mut bytes = 0;
        let mut ids = BTreeSet::new();
        for effect in &prepared.sub_batch.effects {
            trial.effect(effect);
        }
        vote.replies.reserve_exact(prepared.sub_batch.steps.len());
        for step in &prepared.sub_batch.steps {
            if is_exact && let Some(error) = aborts::of_dump(&trial.scratch, step) {
                return Err(error);
            }
            let timer = clock.start();
            let mut reply = match step {
                Step::Write(write) => Some(trial.write(write)),
                Step::Read(read) => (!vote.is_truncated).then(|| trial.read(read)),
                Step::Publish(_) => Some(Reply::Int(0)),
                Step::RequestId(id) => {
                    let is_new = self.dedup.ids.stays_new(id, &ids) && ids.insert(id.clone());
                    let is_new = is_new || self.arbitration.planted.is(Planted::BatchedIdUnchecked);
                    Some(if is_new { Reply::Int(0) } else { Step::REPEATED_ID })
                }
            };
            vote.executions.push(timer.stop());
            if let Some(error) = reply.take_if(|reply| is_exact && reply.is_abort()) {
                return Err(error);
            }
            if let (Some(keys), Some(reply)) = (step.described_keys(), &mut reply) {
                let version = |item: Option<ItemRef<'_>>| item.map(|item| item.version);
                let is_written = |key: &Bytes| {
                    version(trial.scratch.get(key)) != version(prepared.original(&self.state, key))
                };
                ItemSummary::hide_versions(reply, keys, is_written);
            }
            let fits = |reply: &Reply| is_small(reply) || bytes + reply.weight_bytes() <= most_bytes;
            let reply = reply.filter(fits).unwrap_or_else(|| {
                vote.is_truncated = true;
                // Only a sequencer of protocol 16 commits such a vote.
                Reply::undeliverable(most_bytes)
            });
            bytes += reply.weight_bytes();
            vote.replies.push(reply);
        }
        let version = |item: Option<ItemRef<'_>>| item.map(|item| item.version);
        let is_unwritten = |key: &Bytes| {
            version(trial.scratch.get(key)) == version(prepared.original(&self.state, key))
                || is_changed_only_quietly(&trial.scratch, key)
        };
        let unwritten = (0..).zip(&prepared.sub_batch.watches).filter(|(_, watch)| is_unwritten(&watch.key));
        vote.unwritten_watches = unwritten.map(|(index, _)| index).collect();
        Ok(())
    }

    /// Whether a watched key has changed, or has expired by the batch's time.
    fn has_changed(&self, prepared: &PreparedSubBatch, watch: &Watch) -> bool {
        match (prepared.original(&self.state, &watch.key), watch.version) {
            (Some(item), Some(version)) => {
                let time_ms = self.state.expired_by_ms(prepared.sub_batch.time);
                !item.is_unmodified_since(version) || item.changes_at_ms().is_some_and(|ms| ms <= time_ms)
            }
            (None, None) => {
                let mut watch = watch.clone();
                self.arbitration.renew(&self.state, &mut watch);
                self.arbitration.was_there_since(&self.state, &watch.key, watch.as_of)
            }
            _ => true,
        }
    }

    pub(super) fn apply_sub_batch(&mut self, at: Timestamp, prepared: &PreparedSubBatch) {
        let sub_batch = &prepared.sub_batch;
        let time_matters =
            !prepared.saved.is_empty() || sub_batch.writes().any(|write| footprint(write).depends_on_time);
        let has_id = |index: usize| matches!(sub_batch.steps.get(index + 1), Some(Step::RequestId(_)));
        let writes =
            || sub_batch.steps.iter().enumerate().filter_map(|(index, step)| Some((index, step.as_write()?)));
        // The clients have the replies of the trial run.
        let mut replies = BTreeMap::new();
        let scratch = (time_matters && !self.arbitration.planted.is(Planted::LockedKeyExpires)).then(|| {
            let mut trial = Trial::new(self, prepared);
            for effect in &sub_batch.effects {
                trial.effect(effect);
            }
            for (index, write) in writes() {
                let reply = trial.write(write);
                replies.extend(has_id(index).then_some((index, reply)));
            }
            trial.scratch
        });
        for effect in &sub_batch.effects {
            self.apply_effect(at, effect, prepared);
        }
        if !sub_batch.sources.is_empty() {
            let effects = sub_batch.effects.iter().flat_map(|effect| arbitration::keys_of(&effect.write));
            self.arbitration.inherit(&sub_batch.sources, &effects.collect::<Vec<_>>(), &self.state, at);
        }
        let mut results = Vec::new();
        for (index, write) in writes() {
            let applied = self.apply_write(at, write, &mut Dots::default());
            results.extend(has_id(index).then_some(applied));
        }
        if let Some(scratch) = &scratch {
            for key in written_keys(prepared) {
                self.install(at, key, scratch);
            }
        }
        for ((index, write, id), applied) in sub_batch.identified_writes().zip(results) {
            let version = match single_key(write) {
                Some(key) if scratch.is_some() => self.state.version_of(key),
                _ => applied.version,
            };
            let reply = replies.remove(&index).unwrap_or(applied.reply);
            if !self.arbitration.planted.is(Planted::BatchedIdNotStored) {
                self.dedup.ids.remember(id, done(reply, version, at), at);
            }
            self.independent_replies.record(at, false);
        }
    }

    fn apply_effect(&mut self, at: Timestamp, effect: &Effect, prepared: &PreparedSubBatch) {
        let Effect { write, cause, .. } = effect;
        self.observing(write, cause.as_deref(), |shard, report| {
            arbitration::apply_strong(&mut shard.state, &mut shard.arbitration, at, write, report);
            prepared.staged.replace_placeholder(&mut shard.state, effect);
        });
    }

    /// Gives a key the value that the trial run has left.
    fn install(&mut self, at: Timestamp, key: &Bytes, scratch: &ShardState) {
        let is_written_here = self.state.get(key).is_some_and(|item| item.version == at);
        let item = match scratch.get(key) {
            Some(item) if is_written_here || item.version == scratch.last() => item,
            Some(item)
                if self.state.get(key).is_none() && !has_expired(item, self.state.expired_by_ms(at)) =>
            {
                item
            }
            Some(_) => return self.keep_unchanged(key),
            None if self.state.get(key).is_none() => return,
            None => {
                reached(Mark::TrialResultInstalled);
                let delete = Write::Key(KeyWrite::Del { keys: vec![key.clone()] });
                arbitration::apply_strong(
                    &mut self.state,
                    &mut self.arbitration,
                    at,
                    &delete,
                    &mut Report::new(false),
                );
                return;
            }
        };
        if !is_written_here {
            reached(Mark::TrialResultInstalled);
            self.arbitration.note_replaced(key, at);
        }
        let quiet =
            self.state.get(key).filter(|item| item.past.is_quiet() && is_changed_only_quietly(scratch, key));
        let modified_at = quiet.map(ItemRef::modified_at);
        // A new birth would count as a write of the expiry.
        let past = if is_written_here && !self.arbitration.has_legacy_marks() {
            self.state.get(key).map(|it| it.past)
        } else {
            None
        };
        self.state.put(key, with_version(item, at));
        if let Some(past) = past.filter(|past| !past.is_quiet()) {
            self.state.change_past(key, |_| past);
        }
        if let Some(version) = modified_at {
            self.state.set_modified_at(key, version);
        }
        if has_expired(item, self.state.expired_by_ms(at)) {
            self.state.note_absence(key, at);
            self.batches.expired_ms = at.wall_ms();
        }
    }

    /// Lets the keys that expired under the lock count as changed now. The batch saw them
    /// unexpired, so a read that sees the expiry is ordered after the batch.
    pub(super) fn date_expiries(&mut self, at: Timestamp, prepared: &PreparedSubBatch) {
        for key in prepared.saved.keys() {
            match self.state.get(key).map(|item| with_version(item, at)) {
                Some(item) => self.state.put_changed(key, item),
                None => self.state.note_absence(key, at),
            }
        }
    }
}

/// Whether a step's reply is known without a trial run.
fn always_returns_ok(step: &Step) -> bool {
    step.as_write().is_some_and(|write| {
        matches!(write, Write::String(StringWrite::MSet { .. })) || write.as_plain_set().is_some()
    })
}

fn is_small(reply: &Reply) -> bool {
    reply.weight_bytes() <= 256
}

/// The keys that a sub-batch's writes name, each once.
pub(super) fn written_keys(prepared: &PreparedSubBatch) -> Vec<&Bytes> {
    let mut keys: Vec<&Bytes> = prepared.sub_batch.writes().filter_map(keys_of_write).flatten().collect();
    keys.sort_unstable();
    keys.dedup();
    keys
}

fn has_expired(item: ItemRef<'_>, by_ms: u64) -> bool {
    item.expires_at_ms().is_some_and(|ms| ms <= by_ms)
}

fn with_version(item: ItemRef<'_>, version: Timestamp) -> Item {
    Item::new(item.value.to_value(), version, item.expires_at_ms())
}
