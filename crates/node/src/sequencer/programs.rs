//! Runs the programs of a batch: its scripts, and its commands that pass data between shards.
//!
//! They run one after the other in one sandbox, before the batch's other requests. A script need
//! not declare its keys. If a key is not available, the run continues without it to reveal what
//! else is missing, and is then repeated.
//!
//! A program that reads the whole key space gets a batch of its own. That batch first locks all
//! shards, and then runs the program on their images.
//!
//! Invariant: no result is used, not even a script's error, before the votes have confirmed the
//! copies that led to it.

use super::availability::Availability;
use super::batch::Batch;
use super::cache::CopyCache;
use super::copies::{Copies, KeyCopy, Source};
use super::queue::{Queue, Queued};
use super::watches::WatchedKeys;
use super::{SequencerContext, group_of};
use crate::by_group::GroupMap;
use crate::group::Group;
use crate::group::scripts::{Originals, Ran, Sandbox};
use crate::state_machine::batch::locks::keys_of_step;
use crate::state_machine::types::keys::too_large;
use bytes::Bytes;
use metadata::routing::Routing;
use proto::database::Database;
use proto::hlc::Timestamp;
use proto::ids::{NodeId, Slot};
use proto::limits::{MAX_BATCH_BYTES, MAX_BATCH_SCRIPT_UNITS, MAX_TRANSFERRED_BYTES, SLOT_COUNT};
use proto::ops::{ListWrite, SetWrite, Step, StringWrite, Write};
use proto::reply::Reply;
use proto::returned::ReturnReason;
use proto::script::{Part, Program};
use proto::sequencer::CrossShardRequest;
use std::collections::BTreeMap;
use storage::state::{Item, ShardState};

/// After this many runs with missing keys, the sequencer fetches whole shards. The script probably
/// finds each key's name in the value of the one before.
const MAX_RUNS_BY_KEY: u32 = 4;

/// The result of running a batch's programs once.
#[derive(Debug, Default)]
pub(super) struct Run {
    /// Counts the runs of the batch, from 1.
    pub(super) number: u32,
    /// How many of them have missed keys.
    incomplete: u32,
    /// By the index of the request. A live program without a result has a changed watched key.
    pub(super) results: BTreeMap<usize, Ran>,
    /// The keys as the programs have left them, unless they are not worth keeping.
    pub(super) sandbox: Option<Sandbox>,
    pub(super) watched: WatchedKeys,
    /// Whether the last program has left writes in the sandbox that will not take effect.
    is_spoilt: bool,
    /// Whether the run was cut short, because its program needs all shards to be locked first.
    pub(super) needs_locks: bool,
}

/// Gives a sandbox the batch's copies, and records what is missing.
struct Loader<'a> {
    copies: &'a mut Copies,
    cache: &'a CopyCache,
    availability: &'a Availability,
    groups: &'a GroupMap<Group>,
    routing: &'a Routing,
    me: NodeId,
    chunk_bytes: usize,
    run: u32,
    /// Whether the sandbox already has all keys of the databases that images have.
    has_all_keys: bool,
    /// Whether to assume that an unknown key on another node is absent. A key that a script names
    /// at run time is often new, and the vote corrects a wrong guess.
    may_guess: bool,
    /// Whether an excerpt suffices for the current program.
    accepts_excerpts: bool,
    missing: Vec<Bytes>,
    /// Why the current program cannot run at all.
    obstacle: Option<Obstacle>,
}

#[derive(Clone, Copy)]
enum Obstacle {
    ShardUnavailable,
    ValueTooLarge,
}

impl Originals for Loader<'_> {
    fn load(&mut self, key: &Bytes) -> Option<Item> {
        if self.has_all_keys && (self.copies.needs_all_databases || Database::of(key) == Database::MAIN) {
            return None;
        }
        if !self.copies.keys.contains_key(key) {
            let group = group_of(self.routing, key);
            let is_unavailable = self.availability.lacks(group);
            if is_unavailable || self.copies.too_large.contains(key) {
                self.obstacle =
                    Some(if is_unavailable { Obstacle::ShardUnavailable } else { Obstacle::ValueTooLarge });
                return None;
            }
            let may_guess = || self.may_guess && !self.routing.replicas(group).contains(&self.me);
            let guess = || may_guess().then(|| KeyCopy::new(None, Source::Replica(Timestamp::ZERO)));
            let Some(copy) = self.copies.find(key, group, self.cache, self.groups).or_else(guess) else {
                self.missing.push(key.clone());
                return None;
            };
            self.copies.put(key.clone(), group, copy);
        }
        let known = self.copies.keys.get_mut(key)?;
        if known.copy.is_excerpt && !self.accepts_excerpts {
            self.copies.excerpts.remove(key);
            self.missing.push(key.clone());
            return None;
        }
        let is_first_use = std::mem::replace(&mut known.used_in, self.run) != self.run;
        known.copy.item.as_ref().filter(|_| is_first_use).cloned()
    }

    fn share_a_shard(&self, keys: &[&Bytes]) -> bool {
        let first = group_of(self.routing, keys[0]);
        keys[1..].iter().all(|key| group_of(self.routing, key) == first)
    }

    fn chunk_bytes(&self) -> Option<usize> {
        Some(self.chunk_bytes)
    }
}

/// Why a run has ended before the last program.
enum Interruption {
    /// The batch ends with this request.
    EndsAfter(usize),
    /// This request needs the whole key space.
    NeedsAllShards(usize),
    /// The request that has locked all shards also needs all keys of a numbered database.
    NeedsAllDatabases,
}

impl Batch {
    /// Requests the declared keys that are not available, so that one run usually suffices.
    pub(super) fn prefetch(&mut self, cache: &CopyCache, ctx: &SequencerContext<'_>) {
        let mut needs_whole_values = Vec::new();
        for queued in self.requests.iter().filter(|queued| queued.is_live()) {
            let CrossShardRequest::Program(program) = &queued.request else { continue };
            for key in declared_keys(program) {
                let group = group_of(ctx.routing, &key);
                if ctx.replica(group).is_some() {
                    continue;
                }
                if cache.get(&key).is_none() {
                    self.fetcher.want_key(group, key.clone(), Timestamp::ZERO);
                }
                let Some(write) = needs_only_excerpts(program) else {
                    needs_whole_values.push(key);
                    continue;
                };
                let excerpt = self.copies.excerpts.entry(key).or_default();
                excerpt.ends += 1;
                if let Write::Set(SetWrite::Move { member, .. }) = write {
                    excerpt.members.push(member.clone());
                }
            }
        }
        needs_whole_values.iter().for_each(|key| drop(self.copies.excerpts.remove(key)));
    }

    /// Runs the programs once. Returns `false` if the run must be repeated with further copies.
    pub(super) fn run_programs(
        &mut self,
        queue: &mut Queue,
        cache: &CopyCache,
        availability: &Availability,
        ctx: &mut SequencerContext<'_>,
    ) -> bool {
        let watched = WatchedKeys::of(self.requests.iter().flat_map(|queued| queued.request.watches()));
        self.run =
            Run { number: self.run.number + 1, incomplete: self.run.incomplete, watched, ..Run::default() };
        let is_program =
            |queued: &Queued| queued.is_live() && matches!(queued.request, CrossShardRequest::Program(_));
        ctx.stats.runs += u64::from(self.requests.iter().any(is_program));
        let mut sandbox = match self.needs_all_shards && self.requests.iter().any(|queued| queued.is_live()) {
            false => Sandbox::empty(self.time, ctx.routing.protocol()),
            true => match self.whole_key_space(ctx) {
                Some(state) => Sandbox::on(state, ctx.routing.protocol()),
                None => return false,
            },
        };
        let (missing, interruption) = self.run_in(&mut sandbox, cache, availability, ctx);
        match interruption {
            Some(Interruption::NeedsAllShards(index)) => {
                return self.lock_all_shards(index, queue, availability);
            }
            Some(Interruption::NeedsAllDatabases) => {
                self.fetcher.want_all_databases(&mut self.copies);
                return false;
            }
            Some(Interruption::EndsAfter(index)) => self.truncate(index + 1, queue),
            None => {}
        }
        if !missing.is_empty() {
            self.fetch_missing(missing, ctx);
            return false;
        }
        let is_clean = !self.run.is_spoilt && !self.needs_all_shards;
        self.run.sandbox = Some(sandbox).filter(|_| is_clean && !self.run.results.is_empty());
        true
    }

    /// Returns the missing keys, and why the run has ended early.
    fn run_in(
        &mut self,
        sandbox: &mut Sandbox,
        cache: &CopyCache,
        availability: &Availability,
        ctx: &mut SequencerContext<'_>,
    ) -> (Vec<Bytes>, Option<Interruption>) {
        let mut loader = Loader {
            copies: &mut self.copies,
            cache,
            availability,
            groups: ctx.groups,
            routing: ctx.routing,
            me: ctx.outbox.me(),
            chunk_bytes: ctx.chunk_bytes,
            run: self.run.number,
            has_all_keys: self.needs_all_shards,
            may_guess: self.rounds == 0,
            accepts_excerpts: false,
            missing: Vec::new(),
            obstacle: None,
        };
        for (index, queued) in self.requests.iter_mut().enumerate().filter(|(_, queued)| queued.is_live()) {
            let CrossShardRequest::Program(program) = &queued.request else { continue };
            if queued.is_watch_broken || self.run.watched.are_written(&program.watches, ctx.planted) {
                continue;
            }
            loader.accepts_excerpts = needs_only_excerpts(program).is_some();
            let ran = sandbox.run(program, ctx.scripts, ctx.subscribers, Some(&mut loader));
            if ran.uses_unnamed_keys && !self.needs_all_shards {
                return (Vec::new(), Some(Interruption::NeedsAllShards(index)));
            }
            if ran.uses_numbered_database && !loader.copies.needs_all_databases {
                return (Vec::new(), Some(Interruption::NeedsAllDatabases));
            }
            // The sandbox may contain the writes of a program without effect, so none can follow.
            self.run.is_spoilt = ran.is_rejected || loader.obstacle.is_some();
            match loader.obstacle {
                Some(Obstacle::ShardUnavailable) => queued.give_back(ReturnReason::Unavailable),
                Some(Obstacle::ValueTooLarge) => queued.reply(too_large(MAX_TRANSFERRED_BYTES)),
                None => {
                    ran.transaction.writes().for_each(|write| self.run.watched.note(write));
                    self.run.results.insert(index, ran);
                }
            }
            let (units, bytes) = sandbox.used();
            let is_full = bytes >= MAX_BATCH_BYTES || self.rounds == 0 && units >= MAX_BATCH_SCRIPT_UNITS;
            if self.run.is_spoilt || is_full {
                return (loader.missing, Some(Interruption::EndsAfter(index)));
            }
        }
        (loader.missing, None)
    }

    fn fetch_missing(&mut self, missing: Vec<Bytes>, ctx: &SequencerContext<'_>) {
        self.run.incomplete += 1;
        let takes_shards = self.run.incomplete > MAX_RUNS_BY_KEY && !self.fetcher.is_exhausted;
        for key in missing {
            let group = group_of(ctx.routing, &key);
            if takes_shards {
                self.fetcher.want_shard(group, self.copies.floor(group));
            }
            self.fetcher.want_key(group, key, self.copies.floor(group));
        }
    }

    /// Gives the request at this index a batch of its own: this one, if no other precedes it.
    /// Returns whether parts are to be sent.
    fn lock_all_shards(&mut self, index: usize, queue: &mut Queue, availability: &Availability) -> bool {
        self.requests[index].batch_limit = 1;
        if self.requests[..index].iter().any(|queued| queued.is_live()) {
            self.truncate(index, queue);
            return false;
        }
        self.truncate(index + 1, queue);
        if !availability.is_complete() {
            self.requests[index].give_back(ReturnReason::Unavailable);
            return false;
        }
        self.needs_all_shards = true;
        self.copies.keys.clear();
        self.run.needs_locks = true;
        true
    }

    /// All shards as one state at the batch's time, which first moves past them. `None` if the
    /// batch must wait for some, or its request has failed.
    fn whole_key_space(&mut self, ctx: &mut SequencerContext<'_>) -> Option<ShardState> {
        let shards = || ctx.routing.map().shards.iter().map(|placement| placement.shard.group());
        let locals: Vec<_> = shards()
            .filter_map(|group| self.copies.local(group, self.copies.floor(group), ctx.groups))
            .collect();
        if locals.len() < shards().len() {
            if self.fetcher.is_exhausted {
                self.requests.iter_mut().for_each(|queued| queued.reply(too_much_data()));
            } else {
                shards().for_each(|group| self.fetcher.want_shard(group, self.copies.floor(group)));
            }
            return None;
        }
        let (mut state, mut newest) = (ShardState::new(Slot(0), SLOT_COUNT), self.copies.newest_page);
        for local in locals {
            newest = newest.max(local.state().last());
            local.state().freeze().into_iter().for_each(|(slot, content)| state.replace_slot(slot, content));
        }
        if newest > self.time {
            ctx.clock.merge_committed(newest);
            self.time = ctx.clock.next(ctx.now.wall_ms);
        }
        state.advance(self.time);
        state.sweep_fields(usize::MAX);
        Some(state)
    }
}

/// The keys that a program is known to use before it runs.
pub(super) fn declared_keys(program: &Program) -> Vec<Bytes> {
    let mut keys = Vec::new();
    for part in &program.parts {
        match part {
            Part::Script(script) => keys.extend(script.keys.iter().map(|key| script.database.stored(key))),
            Part::Step(step) => keys.extend(keys_of_step(step).into_iter().flatten().cloned()),
            Part::ListReads => {}
        }
    }
    keys
}

/// The program's only command, if it needs no more than an `Excerpt` of its values.
fn needs_only_excerpts(program: &Program) -> Option<&Write> {
    let [Part::Step(Step::Write(write))] = &program.parts[..] else { return None };
    let is_small = matches!(
        write,
        Write::List(ListWrite::Move { .. })
            | Write::Set(SetWrite::Move { .. })
            | Write::String(StringWrite::MSetNx { .. } | StringWrite::MSetEx { .. })
    );
    is_small.then_some(write)
}

fn too_much_data() -> Reply {
    Reply::error(format!(
        "ERR this script reads all keys, and the shards on other nodes are too large to copy (at most {MAX_TRANSFERRED_BYTES} bytes); nothing was applied: run SCAN outside the script"
    ))
}
