//! Executes the commands of a running program: brings their keys into the sandbox, applies them
//! there, and records their writes for the entry.

use super::{Access, Originals, Run, Source};
use crate::limits::MAX_PLACEHOLDERS;
use bytes::Bytes;
use datatypes::{aborts, work};
use proto::ids::Slot;
use proto::limits::{MAX_SCRIPT_GROWTH_BYTES, SLOT_COUNT};
use proto::ops::{NewId, Step, StreamWrite, Write, keys_of_read, keys_of_step, keys_of_write};
use proto::request::script::Exceeded;
use proto::scaling::Limit;
use proto::values::reply::Reply;
use proto::values::stream_id::StreamId;
use proto::watch::ItemSummary;
use shard::split::apply_split;
use shard::{arbitration, query};
use std::collections::BTreeSet;
use storage::state::Item;

impl Run<'_> {
    /// Whether the sandbox can have the keys of these slots. `None` stands for all slots.
    pub(super) fn has(&self, slots: Option<Vec<Slot>>) -> bool {
        let Source::Shard(shard) = self.source else { return true };
        if let Some(only) = self.sandbox.slot {
            return slots.is_some_and(|slots| slots.iter().all(|slot| *slot == only));
        }
        match slots {
            Some(slots) => slots.iter().all(|slot| shard.covers(*slot)),
            None => shard.slot_count() == SLOT_COUNT,
        }
    }

    pub(super) fn look_at<'k>(&mut self, keys: impl IntoIterator<Item = &'k Bytes>) {
        for key in keys {
            if !self.looked_at.insert(key.clone()) {
                continue;
            }
            self.key_bytes += key.len() + 16;
            if self.flushes.iter().any(|flush| flush.deletes(key)) {
                continue;
            }
            if let Some(item) = self.source.originals_mut().and_then(|originals| originals.load(key)) {
                self.sandbox.state.load(key, item);
            }
        }
    }

    /// Executes a command outside of scripts. One that refers to uploads runs without their values,
    /// on which nothing in the program depends (`Program::uploadable_writes`).
    pub(super) fn run_step(&mut self, step: Step) -> Reply {
        if let Some(uploaded) = step.as_write().and_then(Write::as_uploaded) {
            let before = self.steps.len();
            let reply = self.run_step(Step::Write(uploaded.write.clone()));
            uploaded.pass_on(self.steps[before..].iter_mut().filter_map(Step::as_write_mut));
            return reply;
        }
        self.prepare(&step).map_or_else(|rejection| rejection, |()| self.execute(step))
    }

    /// Brings the keys of a step into the sandbox.
    pub(super) fn prepare(&mut self, step: &Step) -> Result<(), Reply> {
        let keys = keys_of_step(step);
        if let Source::Shard(shard) = self.source {
            self.sandbox.load(shard, keys.as_deref(), Access::of(step));
        }
        if let Some(keys) = keys {
            self.look_at(keys);
            self.needs_stored_versions |= step.described_keys().is_some() && !self.has_stored_versions();
            return if self.needs_stored_versions { Err(self.stop()) } else { Ok(()) };
        }
        if let Step::Write(write) = step {
            self.look_at_values(arbitration::keys_of(write));
        }
        match (step.sort_with_lookups(), self.source.originals()) {
            (Some((key, query)), Some(_)) => return self.prepare_sort(key, query),
            (None, Some(originals)) if !originals.has_all_locks() => {
                self.uses_unnamed_keys = true;
                return Err(self.stop());
            }
            _ => self.uses_unnamed_keys = true,
        }
        Ok(())
    }

    /// Whether the keys that the program has not written have their stored versions. The writes of
    /// earlier entries in a sandbox get theirs only when they are applied.
    fn has_stored_versions(&self) -> bool {
        self.source.originals().map_or(self.sandbox.entries == 1, |it| it.has_stored_versions())
    }

    /// Executes a command that `prepare` has accepted.
    pub(super) fn execute(&mut self, step: Step) -> Reply {
        match (&step, &mut self.read_keys) {
            (Step::Read(read), Some(keys)) => keys.extend(keys_of_read(read).into_iter().flatten().cloned()),
            (Step::Write(write), _) if self.first_write_grows.is_none() => {
                self.first_write_grows = Some(datatypes::grows(write))
            }
            _ => {}
        }
        let described = step.described_keys().map(<[Bytes]>::to_vec);
        let mut reply = if self.source.originals().is_some() {
            self.execute_on_copies(step)
        } else {
            self.execute_here(step)
        };
        if let Some(keys) = described {
            let written = self.steps.iter().filter_map(Step::as_write).flat_map(arbitration::keys_of);
            let written: BTreeSet<&Bytes> = written.collect();
            ItemSummary::hide_versions(&mut reply, &keys, |key| written.contains(key));
        }
        reply
    }

    /// Executes a command at the sequencer.
    fn execute_on_copies(&mut self, step: Step) -> Reply {
        let is_on_all_keys =
            self.uses_unnamed_keys && keys_of_step(&step).is_none() && step.sort_with_lookups().is_none();
        let reply = if is_on_all_keys { self.execute_on_all_keys(step) } else { self.dispatch(step) };
        if std::mem::take(&mut self.lacks_reply) {
            self.placeholders += 1;
        } else {
            self.known_replies += 1;
        }
        if self.placeholders > MAX_PLACEHOLDERS + self.known_replies {
            self.stop();
        }
        self.limit_unconfirmed_work();
        reply
    }

    /// Executes a step wherever its keys are.
    pub(super) fn dispatch(&mut self, step: Step) -> Reply {
        let has_remote_keys = self.source.originals().is_some_and(|originals| originals.has_remote_keys());
        let keys = has_remote_keys.then(|| keys_of_step(&step)).flatten();
        match keys.filter(|keys| keys.iter().any(|key| self.is_remote(key))) {
            Some(keys) => {
                let keys = keys.into_iter().cloned().collect();
                self.execute_remote(step, keys)
            }
            None => self.execute_here(step),
        }
    }

    /// Executes a step whose keys are all in the sandbox.
    pub(super) fn execute_here(&mut self, step: Step) -> Reply {
        // The budget is checked between commands, so each command needs a limit of its own.
        let work = work::of_step(&self.sandbox.state, &step);
        self.work = self.work.saturating_add(work);
        if let Some(error) = work::rejection(work).or_else(|| aborts::foresee(&self.sandbox.state, &step)) {
            return error;
        }
        let write = match step {
            Step::Publish(_) | Step::RequestId(_) => {
                self.steps.push(step);
                return Reply::Int(0);
            }
            Step::Read(read) => {
                return query::read(&self.sandbox.state, self.sandbox.at.wall_ms(), &read).reply;
            }
            Step::Write(write) => write,
        };
        let before = self.sandbox.state.bytes();
        // The limits are otherwise checked afterwards, when the memory has been allocated.
        let fills_too_much =
            datatypes::growth::filled_bytes(&self.sandbox.state, &write) > MAX_SCRIPT_GROWTH_BYTES;
        let reply = match self.source.originals().filter(|originals| spans_shards(&write, *originals)) {
            Some(_) if fills_too_much => self.exceed(Limit::ScriptGrowth, MAX_SCRIPT_GROWTH_BYTES as usize),
            Some(originals) => self.execute_split(&write, originals.chunk_bytes()),
            None if fills_too_much => {
                self.budget.exceed(Exceeded::Growth);
                self.budget.error().unwrap_or(Reply::Nil)
            }
            None => {
                let reply = self.sandbox.write(&write);
                if !reply.is_error() {
                    self.steps.push(Step::Write(with_assigned_id(write, &reply)));
                }
                reply
            }
        };
        self.grown_bytes += self.sandbox.state.bytes() as i64 - before as i64;
        reply
    }

    /// Executes a write whose keys are in several shards.
    fn execute_split(&mut self, write: &Write, chunk_bytes: usize) -> Reply {
        let large_bytes = chunk_bytes.saturating_sub(self.split_bytes);
        let (reply, writes) = apply_split(&mut self.sandbox.state, self.sandbox.at, write, large_bytes);
        for split in writes {
            self.split_bytes += split.write.weight_bytes();
            self.staged_bytes += split.large_item().map_or(0, Item::heap_bytes);
            self.causes.extend(split.cause.map(|cause| (self.steps.len(), cause)));
            self.steps.push(Step::Write(split.write));
        }
        self.check_split_bytes().unwrap_or(reply)
    }
}

/// Whether no single shard can apply a write by itself.
fn spans_shards(write: &Write, originals: &dyn Originals) -> bool {
    match keys_of_write(write) {
        Some(keys) => keys.len() > 1 && !originals.share_a_shard(&keys),
        None => matches!(write, Write::Selection(_)),
    }
}

/// Fixes the ID of a stream entry to the one that the script has already seen.
pub(super) fn with_assigned_id(mut write: Write, reply: &Reply) -> Write {
    if let (Write::Stream(StreamWrite::Add { id, .. }), Reply::Bulk(text)) = (&mut write, reply)
        && let Some(answered) = StreamId::parse(text, 0)
    {
        *id = NewId::Given(answered);
    }
    write
}
