//! Runs the programs of a batch: its scripts, and its commands that pass data between shards.
//!
//! They run one after the other in one sandbox, before the batch's other requests. A script need
//! not declare its keys. If it lacks a key or a reply (`loader`), the run is void. It continues to
//! reveal what else is missing, and is then repeated.
//!
//! A run that does much work on unconfirmed inputs is stopped. The batch then locks them, and runs
//! again. So does a batch whose shipped key changes between two answers.
//!
//! A program that reads the whole key space gets a batch of its own, which first locks all shards.
//! So does one that shows versions, without those locks.
//!
//! Invariant: no result is used, not even a script's error, before the votes have confirmed the
//! copies and answers that led to it.

use crate::SequencerContext;
use crate::availability::Availability;
use crate::batch::Batch;
use crate::cache::CopyCache;
use crate::copies::CopySource;
use crate::limits::{MAX_BATCH_BYTES, MAX_BATCH_SCRIPT_UNITS};
use crate::loader::{Loader, Obstacle, Remote, Supplies};
use crate::queue::{Queue, Queued};
use crate::shipping::Target;
use crate::watches::WatchedKeys;
use bytes::Bytes;
use datatypes::keys::too_large;
use group::scripts::{Ran, Sandbox, Source};
use instruments::marks::{Mark, reached};
use proto::ops::keys_of_step;
use proto::peer::sequencer::CrossShardRequest;
use proto::request::returned::ReturnReason;
use proto::request::script::{Part, Program};
use proto::scaling::Limit;
use shard::limits::MAX_TRANSFERRED_BYTES;
use std::collections::BTreeMap;

/// The result of running a batch's programs once.
#[derive(Debug, Default)]
pub(crate) struct Run {
    /// Counts the runs of the batch, from 1.
    pub(crate) number: u32,
    /// By the index of the request. A live program without a result has a changed watched key.
    pub(crate) results: BTreeMap<usize, Ran>,
    /// The keys as the programs have left them, unless they are not worth keeping.
    pub(crate) sandbox: Option<Sandbox>,
    /// The remote keys on whose values it depends, in ascending order.
    pub(crate) shipped: Vec<Target>,
    /// The remote keys that it has overwritten. The sandbox has their values.
    pub(crate) overwritten: Vec<Target>,
    pub(crate) watched: WatchedKeys,
    /// Whether the last program has left values in the sandbox that the keys will not have.
    is_spoilt: bool,
    /// Whether the run was cut short, and its sub-batches only take locks.
    pub(crate) needs_locks: bool,
}

/// Why a run has ended before the last program.
enum Interruption {
    /// The batch ends with this request.
    EndsAfter(usize),
    /// This request needs the whole key space.
    NeedsAllShards(usize),
    /// This request shows the versions of keys.
    NeedsStoredVersions(usize),
    /// It has used up its allowance for unconfirmed inputs.
    NeedsLocks,
}

impl Batch {
    /// Runs the programs once. Returns `false` if the run must be repeated with further inputs.
    pub(crate) fn run_programs(
        &mut self,
        queue: &mut Queue,
        cache: &mut CopyCache,
        availability: &Availability,
        ctx: &mut SequencerContext<'_>,
    ) -> bool {
        let watched = WatchedKeys::of(self.requests.iter().flat_map(|queued| queued.request.watches()));
        self.run = Run { number: self.run.number + 1, watched, ..Run::default() };
        let is_program =
            |queued: &Queued| queued.is_live() && matches!(queued.request, CrossShardRequest::Program(_));
        if !self.requests.iter().any(is_program) {
            return true;
        }
        ctx.stats.runs += 1;
        // The copies that it has waited for may be later than the batch's time.
        if ctx.now.mono > self.started && self.participants.is_empty() && !self.shipping.has_results() {
            self.time = ctx.clock.next(ctx.now.wall_ms);
        }
        let mut sandbox = Sandbox::empty(self.time, ctx.routing.protocol())
            .holding_expiry(super::copies::holds_expiry(ctx.groups));
        if self.run.number > 1 {
            sandbox.keep_replies();
        }
        let (remote, interruption) = self.run_in(&mut sandbox, cache, availability, ctx);
        let read_keys = remote.iter().filter(|((_, key), it)| key.is_some() && it.is_read());
        self.run.shipped = read_keys.map(|(target, _)| target.clone()).collect();
        let overwritten = remote.iter().filter(|(_, it)| it.is_overwritten);
        self.run.overwritten = overwritten.map(|(target, _)| target.clone()).collect();
        let has_changed = self.shipping.take_change() && !self.needs_all_shards;
        if remote.values().any(|it| it.is_lacking) {
            if has_changed {
                return self.lock_reads();
            }
            self.want_lacking(remote, sandbox.used().0, cache, ctx);
            return false;
        }
        match interruption {
            Some(Interruption::NeedsAllShards(index)) => {
                return self.lock_all_shards(index, queue, availability);
            }
            Some(Interruption::NeedsStoredVersions(index)) => {
                if self.isolate(index, queue) {
                    self.has_stored_versions = true;
                    self.copies.keys.retain(|_, known| matches!(known.copy.source, CopySource::Replica(_)));
                }
                return false;
            }
            Some(Interruption::NeedsLocks) => return self.lock_reads(),
            Some(Interruption::EndsAfter(index)) => self.truncate(index + 1, queue),
            None => {}
        }
        let is_clean = !self.run.is_spoilt && !self.needs_all_shards;
        self.run.sandbox = (is_clean && !self.run.results.is_empty()).then_some(sandbox);
        true
    }

    /// Returns what the run has done with remote keys, and why it has ended early.
    fn run_in(
        &mut self,
        sandbox: &mut Sandbox,
        cache: &CopyCache,
        availability: &Availability,
        ctx: &mut SequencerContext<'_>,
    ) -> (BTreeMap<Target, Remote>, Option<Interruption>) {
        let mut loader = Loader::new(Supplies {
            copies: &mut self.copies,
            cache,
            shipping: &self.shipping,
            participants: &self.participants,
            availability,
            groups: ctx.groups,
            routing: ctx.routing,
            me: ctx.outbox.me(),
            chunk_bytes: ctx.config.value_chunk_bytes,
            planted: ctx.config.planted,
            run: self.run.number,
            time: self.time,
            has_all_locks: self.needs_all_shards,
            has_stored_versions: self.has_stored_versions,
        });
        for (index, queued) in self.requests.iter_mut().enumerate().filter(|(_, queued)| queued.is_live()) {
            let CrossShardRequest::Program(program) = &queued.request else { continue };
            if queued.is_watch_broken || self.run.watched.are_written(&program.watches, ctx.config.planted) {
                continue;
            }
            let timer = ctx.config.execution_clock.start();
            sandbox.set_lead(ctx.lead);
            let ran = sandbox.run(program, ctx.scripts, ctx.subscribers, Source::Sequencer(&mut loader));
            queued.execution += timer.stop();
            if ran.uses_unnamed_keys && !self.needs_all_shards {
                return (loader.remote, Some(Interruption::NeedsAllShards(index)));
            }
            if ran.needs_stored_versions {
                return (loader.remote, Some(Interruption::NeedsStoredVersions(index)));
            }
            if ran.is_stopped && loader.obstacle.is_none() {
                return (loader.remote, Some(Interruption::NeedsLocks));
            }
            // The sandbox may contain the writes of a program without effect, or lack uploaded
            // values. No other program can follow then.
            self.run.is_spoilt = ran.is_rejected || loader.obstacle.is_some() || program.refers_to_upload();
            match loader.obstacle {
                // A placeholder may have led there.
                Some(_) if loader.is_void => {}
                Some(Obstacle::ShardUnavailable) => queued.give_back(ReturnReason::Unavailable),
                Some(Obstacle::ValueTooLarge) => {
                    queued.reply(too_large(Limit::MovedValues, MAX_TRANSFERRED_BYTES))
                }
                None => {
                    for write in ran.transaction.writes() {
                        self.run.watched.note(write);
                    }
                    self.run.results.insert(index, ran);
                }
            }
            let (units, bytes) = sandbox.used();
            let is_full = bytes >= MAX_BATCH_BYTES || self.rounds == 0 && units >= MAX_BATCH_SCRIPT_UNITS;
            if self.run.is_spoilt || is_full {
                return (loader.remote, Some(Interruption::EndsAfter(index)));
            }
        }
        (loader.remote, None)
    }

    /// Discards the results of the run, so that its sub-batches only lock what it has read. Returns
    /// that they are to be sent.
    fn lock_reads(&mut self) -> bool {
        reached(Mark::BatchLocksReads);
        self.run.results.clear();
        self.run.needs_locks = true;
        true
    }

    /// Gives the request at this index a batch of its own. Returns whether it is this one, because
    /// no other request precedes it.
    fn isolate(&mut self, index: usize, queue: &mut Queue) -> bool {
        self.requests[index].batch_limit = 1;
        let is_first = !self.requests[..index].iter().any(Queued::is_live);
        self.truncate(index + usize::from(is_first), queue);
        is_first
    }

    /// Returns whether sub-batches are to be sent.
    fn lock_all_shards(&mut self, index: usize, queue: &mut Queue, availability: &Availability) -> bool {
        if !self.isolate(index, queue) {
            return false;
        }
        if !availability.is_complete() {
            self.requests[index].give_back(ReturnReason::Unavailable);
            return false;
        }
        // No vote checks them from now on.
        self.copies.keys.clear();
        self.shipping.forget_all();
        self.needs_all_shards = true;
        self.needs_later_time = true;
        self.run.needs_locks = true;
        self.run.results.clear();
        true
    }
}

/// The keys that a program is known to use before it runs.
pub(crate) fn declared_keys(program: &Program) -> Vec<Bytes> {
    let mut keys = Vec::new();
    for part in &program.parts {
        match part {
            Part::Script(script) => keys.extend(script.keys.iter().map(|key| script.database.stored(key))),
            Part::Step(step) => keys.extend(keys_of_step(step).into_iter().flatten().cloned()),
            Part::ListReads | Part::ListCalls(_) => {}
        }
    }
    keys
}
