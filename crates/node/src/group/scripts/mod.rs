//! Runs each script once, at the leader, on the state that its entry will be applied to.
//!
//! A script starts only when all earlier entries are applied and none is in flight. Queued scripts
//! run in order, each seeing the writes of those before it, and enter the log as one batch. The log
//! contains their writes and replies, so no replica runs a script.
//!
//! A script that accesses a key of another shard has no effect here. The sequencer then runs it in
//! a sandbox of its own, on copies of the keys (`originals`). Its commands on large values of other
//! nodes are `remote`, and run there (`shipped`).
//!
//! The scripts of one program share one budget, whose limits keep the entry within a peer frame. A
//! program that exceeds a limit has no effect.
//!
//! See `proto::script::Interpreter` for the language, and `datatypes::script_cost` for the cost of
//! commands.

mod by_keys;
mod calls;
mod originals;
mod remote;
mod shipped;
mod unnamed_keys;

pub(crate) use originals::Originals;

use crate::small_map::SmallMap;
use crate::state_machine::batch::locks::{keys_of_step, keys_of_write};
use crate::state_machine::split::{Cause, apply_split};
use crate::state_machine::{arbitration, query};
use crate::subscriber_counts::SubscriberCounts;
use bytes::Bytes;
use calls::ScriptData;
use datatypes::keys::too_large;
use datatypes::script_cost;
use datatypes::work;
use proto::hlc::Timestamp;
use proto::ids::Slot;
use proto::limits::{
    MAX_PLACEHOLDERS, MAX_SCRIPT_EFFECT_BYTES, MAX_SCRIPT_GROWTH_AT_LIMIT_BYTES, MAX_SCRIPT_GROWTH_BYTES,
    MAX_SCRIPT_KEY_BYTES, MAX_SCRIPT_MEMORY_BYTES, MAX_SCRIPT_REPLY_BYTES, MAX_SPLIT_WRITE_BYTES,
    MAX_TRANSFERRED_BYTES, MAX_UNCONFIRMED_UNITS, SLOT_COUNT,
};
use proto::log_entry::EntryAction;
use proto::ops::{KeyWrite, NewId, Read, ScriptResult, SelectionRead, Step, StreamWrite, Transaction, Write};
use proto::reply::Reply;
use proto::script::{Budget, Exceeded, Interpreter, Part, Program};
use proto::stream_id::StreamId;
use proto::versions::Versions;
use proto::watch::ItemSummary;
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use storage::state::{Item, ShardState, Value};
use unnamed_keys::Flush;

/// The reply of a program that accessed a key of another shard. Clients see it only for idempotent
/// writes. Under protocol 13, coordinators compare the whole text, so it must not change.
pub(crate) const ELSEWHERE: &str = "ERR this script uses a key of another shard, and a numbered write must stay within one; nothing was applied: give the keys one {hash tag}, or use a numbered database (SELECT 1)";

/// The reply to a script that triggered a panic.
const PANICKED: &str = "ERR internal error while running the script; nothing was applied: please report this, with the log of the shard's leader";

/// A batch takes no further program once its programs have used this many work units, or made
/// entries of this many bytes. The size of a request shows neither.
const BATCH_UNITS: u64 = 10_000_000;
const BATCH_BYTES: usize = 4 * 1024 * 1024;

/// The result of a program.
#[derive(Debug)]
pub(crate) struct Ran {
    /// Its writes, messages and reply.
    pub(crate) transaction: Transaction,
    /// For the steps that store the result of a cross-shard command: the index, and that command.
    causes: Vec<(usize, Cause)>,
    /// Whether a command has accessed keys that it does not name, or has tried to.
    pub(crate) uses_unnamed_keys: bool,
    /// Whether a command has tried to show versions, which the sandbox's keys may not have.
    pub(crate) needs_stored_versions: bool,
    /// Whether it was `Exceeded::Stopped`.
    pub(crate) is_stopped: bool,
    /// The work units that it has used.
    pub(crate) units: u64,
    /// By how much it has grown the data of all shards together.
    growth_bytes: i64,
    /// Whether its first write is of a kind that cannot grow the data.
    begins_by_freeing: bool,
    /// Whether it has accessed a key of another shard.
    pub(crate) is_elsewhere: bool,
    /// Whether it has no effect although the sandbox may contain its writes.
    pub(crate) is_rejected: bool,
    /// The keys that it accessed before its rejection. Its entry does not name them.
    pub(crate) rejected_after: Vec<Bytes>,
}

impl Ran {
    /// Whether it may take effect at the memory limit. Otherwise a worker could not drain a full
    /// store: it records a little for each job that it removes.
    pub(crate) fn may_pass_memory_limit(&self, program: &Program) -> bool {
        let is_small = self.growth_bytes <= MAX_SCRIPT_GROWTH_AT_LIMIT_BYTES as i64;
        program.has_script()
            && (self.growth_bytes <= 0 || is_small && (self.begins_by_freeing || program.allows_oom()))
    }

    /// Its writes, each with the cross-shard command whose result it stores.
    pub(crate) fn effects(&self) -> impl Iterator<Item = (&Write, Option<&Cause>)> {
        let mut causes = self.causes.iter().peekable();
        self.transaction.steps.iter().enumerate().filter_map(move |(at, step)| {
            Some((step.as_write()?, causes.next_if(|(of, _)| *of == at).map(|(_, cause)| cause)))
        })
    }
}

/// A copy of the shard, on which the scripts of one batch run.
#[derive(Debug)]
pub(crate) struct Sandbox {
    /// The protocol version that the cluster uses.
    protocol: u8,
    state: ShardState,
    at: Timestamp,
    /// How many entries of the batch it contains.
    entries: usize,
    /// The work units that its programs have used.
    units: u64,
    /// The bytes of the entries that they have made.
    bytes: usize,
    /// The work units at which they are stopped, once they have used an unconfirmed input.
    allowance: Option<u64>,
    /// The last known reply to each command, if those are kept as placeholders.
    last_replies: Option<SmallMap<Vec<u8>, Reply>>,
}

impl Sandbox {
    /// A sandbox on the applied state, with no entries in flight. `at` is the time of the next
    /// entry.
    pub(crate) fn new(state: &ShardState, at: Timestamp, protocol: u8) -> Sandbox {
        Sandbox { at: at.max(state.last().next()), ..Sandbox::on(state.overlay_at(at), protocol) }
    }

    /// An empty sandbox for keys of any shard.
    pub(crate) fn empty(at: Timestamp, protocol: u8) -> Sandbox {
        let mut state = ShardState::sparse(at);
        if protocol >= Versions::LATER_KINDS {
            state.use_later_kinds();
        }
        Sandbox::on(state, protocol)
    }

    /// A sandbox on this state, at its time.
    pub(crate) fn on(state: ShardState, protocol: u8) -> Sandbox {
        Sandbox {
            protocol,
            at: state.last(),
            state,
            entries: 0,
            units: 0,
            bytes: 0,
            allowance: None,
            last_replies: None,
        }
    }

    /// From now on, the placeholder for a script's command is the last known reply to it. That is
    /// far more likely to let the script go on than the reply for an absent key.
    pub(crate) fn keep_replies(&mut self) {
        self.last_replies = Some(SmallMap::new());
    }

    fn improve_placeholder(&mut self, command: &[u8], reply: Reply, is_placeholder: bool) -> Reply {
        let Some(last_replies) = &mut self.last_replies else { return reply };
        let command = command.to_ascii_lowercase();
        if is_placeholder {
            return last_replies.get(&command).cloned().unwrap_or(reply);
        }
        last_replies.insert(command, reply.clone());
        reply
    }

    /// The work units that its programs have used, and the bytes of their writes and replies.
    pub(crate) fn used(&self) -> (u64, usize) {
        (self.units, self.bytes)
    }

    /// The keys, as programs have left them.
    pub(crate) fn state(&self) -> &ShardState {
        &self.state
    }

    /// Whether it is the state after this many entries of the batch, and can take another program.
    pub(super) fn is_after(&self, entries: usize) -> bool {
        self.entries == entries && self.units < BATCH_UNITS && self.bytes < BATCH_BYTES
    }

    /// Applies a batch entry without a script, so that later scripts see its writes.
    pub(super) fn follow(&mut self, action: &EntryAction) {
        self.entries += 1;
        match action {
            EntryAction::Apply(write) => drop(self.write(write)),
            EntryAction::Together(transaction) => {
                transaction.writes().for_each(|write| drop(self.write(write)))
            }
            _ => {}
        }
    }

    /// Applies a write to the copy.
    pub(super) fn write(&mut self, write: &Write) -> Reply {
        if let Write::Key(KeyWrite::FlushDatabase { .. }) = write {
            datatypes::flush_copy(&mut self.state, self.at, write);
            return Reply::OK;
        }
        datatypes::apply(&mut self.state, self.at, write).reply
    }

    /// Runs a program. With `originals`, each write of the result stays within one shard.
    pub(crate) fn run<'a>(
        &'a mut self,
        program: &Program,
        interpreter: &mut Option<Box<dyn Interpreter>>,
        subscribers: &SubscriberCounts,
        originals: Option<&'a mut dyn Originals>,
    ) -> Ran {
        self.entries += 1;
        let mut run = Run {
            sandbox: self,
            originals,
            is_elsewhere: false,
            flushes: Vec::new(),
            uses_unnamed_keys: false,
            needs_stored_versions: false,
            lacks_reply: false,
            placeholders: 0,
            known_replies: 0,
            shipped_units: 0,
            exceeded_bytes: None,
            staged_bytes: 0,
            split_bytes: 0,
            causes: Vec::new(),
            steps: Vec::new(),
            budget: Budget::new(interpreter.as_ref().map_or(0, |interpreter| interpreter.budget_units())),
            work: 0,
            effect_bytes: 0,
            reply_bytes: 0,
            key_bytes: 0,
            grown_bytes: 0,
            first_write_grows: None,
            looked_at: BTreeSet::new(),
            read_keys: program.lists_reads().then(BTreeSet::new),
        };
        run.limit_unconfirmed_work();
        let has_script = program.has_script();
        let replies: Result<Vec<Reply>, Reply> = program
            .parts
            .iter()
            .map(|part| {
                let reply = match (part, &mut *interpreter) {
                    (Part::Step(step), _) => {
                        let reply = run.run_step(step.clone());
                        work::rejection(run.work).map_or(Ok(reply), Err)?
                    }
                    (Part::Script(script), Some(interpreter)) => {
                        let (work, mut data) = (run.work, ScriptData::new(&mut run, script, subscribers));
                        // The script runs on a copy of the state, so a panic leaves nothing behind.
                        let reply = catch_unwind(AssertUnwindSafe(|| interpreter.run(script, &mut data)))
                            .unwrap_or_else(|_| Err(Reply::error(PANICKED)))?;
                        run.work = work;
                        reply
                    }
                    (Part::ListReads, _) => {
                        Reply::Array(run.read_keys.take().into_iter().flatten().map(Reply::Bulk).collect())
                    }
                    (Part::Script(_), None) => {
                        return Err(Reply::error("ERR scripting is not enabled on this node"));
                    }
                };
                if let Some(limit) = run.exceeded_bytes {
                    return Err(too_large(limit));
                }
                if has_script { run.admit(reply) } else { Ok(reply) }
            })
            .collect();
        run.sandbox.units = run.sandbox.units.saturating_add(run.budget.used);
        run.sandbox.bytes +=
            run.effect_bytes + run.split_bytes + run.staged_bytes + run.reply_bytes + run.key_bytes;
        let replies = if run.is_elsewhere { Err(Reply::error(ELSEWHERE)) } else { replies };
        let (is_rejected, uses_unnamed_keys) = (replies.is_err(), run.uses_unnamed_keys && !run.is_elsewhere);
        let (steps, looked_at) = (run.steps, run.looked_at.into_iter().collect());
        let mut rejected_after = Vec::new();
        let (steps, script) = match replies {
            Ok(mut replies) => {
                let only = if program.is_transaction || program.lists_reads() { None } else { replies.pop() };
                let reply = only.unwrap_or(Reply::Array(replies));
                (steps, ScriptResult { reply, looked_at })
            }
            Err(rejection) => {
                // The copy contains writes that will not take effect, so the next program needs a
                // new one.
                run.sandbox.entries = usize::MAX;
                rejected_after = looked_at;
                (Vec::new(), ScriptResult { reply: rejection, looked_at: Vec::new() })
            }
        };
        let transaction = Transaction { watches: program.watches.clone(), steps, script: Some(script) };
        Ran {
            transaction,
            causes: run.causes,
            uses_unnamed_keys,
            needs_stored_versions: run.needs_stored_versions,
            is_stopped: has_script && run.budget.exceeded == Some(Exceeded::Stopped),
            units: run.budget.used,
            growth_bytes: run.grown_bytes,
            begins_by_freeing: run.first_write_grows == Some(false),
            is_elsewhere: run.is_elsewhere,
            is_rejected,
            rejected_after,
        }
    }
}

/// A running program.
struct Run<'a> {
    sandbox: &'a mut Sandbox,
    originals: Option<&'a mut dyn Originals>,
    /// Whether it has accessed a key of another shard.
    is_elsewhere: bool,
    flushes: Vec<Flush>,
    uses_unnamed_keys: bool,
    needs_stored_versions: bool,
    /// Whether the current command has used a placeholder.
    lacks_reply: bool,
    /// The commands that have, and the others.
    placeholders: u64,
    known_replies: u64,
    /// The work units of shipped calls that the budget has not been charged.
    shipped_units: u64,
    /// The limit on data that passes between shards, if a command has exceeded one.
    exceeded_bytes: Option<usize>,
    /// The writes that store the results of cross-shard commands.
    split_bytes: usize,
    /// The values for which these writes have placeholders.
    staged_bytes: usize,
    causes: Vec<(usize, Cause)>,
    steps: Vec<Step>,
    budget: Budget,
    /// The estimated work of its commands outside of scripts (`datatypes::work`).
    work: u64,
    /// The writes and messages of its scripts.
    effect_bytes: usize,
    reply_bytes: usize,
    /// The names in `looked_at`.
    key_bytes: usize,
    /// By how much it has grown the data.
    grown_bytes: i64,
    first_write_grows: Option<bool>,
    looked_at: BTreeSet<Bytes>,
    /// The keys of its reads, if it lists them.
    read_keys: Option<BTreeSet<Bytes>>,
}

impl Run<'_> {
    /// Takes the reply of one part, or returns the error of the limit that was exceeded.
    fn admit(&mut self, reply: Reply) -> Result<Reply, Reply> {
        self.reply_bytes += reply.weight_bytes();
        if self.reply_bytes > MAX_SCRIPT_REPLY_BYTES {
            self.budget.exceed(Exceeded::Reply);
        }
        if self.key_bytes > MAX_SCRIPT_KEY_BYTES {
            self.budget.exceed(Exceeded::Keys);
        }
        self.budget.error().map_or(Ok(reply), Err)
    }

    /// Executes a command of a script, and charges it to the budget.
    fn run_charged(&mut self, mut step: Step) -> Reply {
        if let Err(rejection) = self.prepare(&step) {
            return rejection;
        }
        // As in Redis, a script gets a set in lexical order even from a SORT that keeps the order.
        if let Step::Read(Read::Selection(SelectionRead::Sorted { key, query })) = &mut step
            && query.by.as_ref().is_some_and(|pattern| !pattern.contains(&b'*'))
            && self.sandbox.state.get(key).is_some_and(|item| matches!(*item.value.open(), Value::Set(_)))
        {
            (query.by, query.as_text) = (None, true);
        }
        if !matches!(step, Step::Read(_)) {
            self.effect_bytes += step.weight_bytes();
        }
        let cost = script_cost::estimate(&self.sandbox.state, &step);
        self.budget.spend(cost.units);
        for (is_exceeded, limit) in [
            (self.effect_bytes > MAX_SCRIPT_EFFECT_BYTES, Exceeded::Effects),
            (self.key_bytes > MAX_SCRIPT_KEY_BYTES, Exceeded::Keys),
            (cost.reply_bytes > MAX_SCRIPT_MEMORY_BYTES as u64, Exceeded::Memory),
        ] {
            if is_exceeded {
                self.budget.exceed(limit);
            }
        }
        if let Some(error) = self.budget.error() {
            return error;
        }
        let before = self.grown_bytes;
        self.shipped_units = 0;
        let reply = self.execute(step);
        self.budget.spend(self.shipped_units);
        self.budget.spend(cost.afterwards(&reply, self.grown_bytes.abs_diff(before)));
        if self.grown_bytes > MAX_SCRIPT_GROWTH_BYTES as i64 {
            self.budget.exceed(Exceeded::Growth);
        }
        reply
    }

    /// Whether the sandbox can have the keys of these slots. `None` stands for all slots.
    fn has(&self, slots: Option<Vec<Slot>>) -> bool {
        let state = &self.sandbox.state;
        match slots {
            Some(slots) => slots.iter().all(|slot| state.covers(*slot)),
            None => state.slot_count() == SLOT_COUNT || self.originals.is_some(),
        }
    }

    fn look_at<'k>(&mut self, keys: impl IntoIterator<Item = &'k Bytes>) {
        for key in keys {
            if !self.looked_at.insert(key.clone()) {
                continue;
            }
            self.key_bytes += key.len() + 16;
            if self.flushes.iter().any(|flush| flush.deletes(key)) {
                continue;
            }
            if let Some(item) = self.originals.as_mut().and_then(|originals| originals.load(key)) {
                self.sandbox.state.load(key, item);
            }
        }
    }

    fn run_step(&mut self, step: Step) -> Reply {
        self.prepare(&step).map_or_else(|rejection| rejection, |()| self.execute(step))
    }

    /// Brings the keys of a step into the sandbox.
    fn prepare(&mut self, step: &Step) -> Result<(), Reply> {
        if let Some(keys) = keys_of_step(step) {
            self.look_at(keys);
            let originals = self.originals.as_ref().filter(|_| step.described_keys().is_some());
            self.needs_stored_versions |= originals.is_some_and(|it| !it.has_stored_versions());
            return if self.needs_stored_versions { Err(self.stop()) } else { Ok(()) };
        }
        if let Step::Write(write) = step {
            self.look_at_values(arbitration::keys_of(write));
        }
        match (step.sort_with_lookups(), &self.originals) {
            (Some((key, query)), Some(_)) => return self.prepare_sort(key, query),
            (None, Some(originals)) if !originals.has_all_locks() => {
                self.uses_unnamed_keys = true;
                return Err(self.stop());
            }
            _ => self.uses_unnamed_keys = true,
        }
        Ok(())
    }

    /// Ends a program whose result would be discarded. Returns the error.
    fn stop(&mut self) -> Reply {
        self.budget.exceed(Exceeded::Stopped);
        self.budget.error().unwrap_or(Reply::Nil)
    }

    /// Inputs that were never true together can make a script loop. So from the first unconfirmed
    /// one on, the programs get only a part of their budgets.
    fn limit_unconfirmed_work(&mut self) {
        if self.originals.as_ref().is_some_and(|originals| originals.is_unconfirmed()) {
            let used = self.sandbox.units.saturating_add(self.budget.used);
            let allowance = *self
                .sandbox
                .allowance
                .get_or_insert(used.saturating_mul(8).saturating_add(MAX_UNCONFIRMED_UNITS));
            self.budget.allowance = allowance.saturating_sub(self.sandbox.units);
        }
    }

    /// Executes a command that `prepare` has accepted.
    fn execute(&mut self, step: Step) -> Reply {
        match (&step, &mut self.read_keys) {
            (Step::Read(read), Some(keys)) => {
                keys.extend(query::keys_of(read).into_iter().flatten().cloned())
            }
            (Step::Write(write), _) if self.first_write_grows.is_none() => {
                self.first_write_grows = Some(datatypes::grows(write))
            }
            _ => {}
        }
        if self.originals.is_none() {
            return self.execute_here(step);
        }
        let described = step.described_keys().map(<[Bytes]>::to_vec);
        let is_on_all_keys =
            self.uses_unnamed_keys && keys_of_step(&step).is_none() && step.sort_with_lookups().is_none();
        let mut reply = if is_on_all_keys { self.execute_on_all_keys(step) } else { self.dispatch(step) };
        if let Some(keys) = described {
            let written = self.steps.iter().filter_map(Step::as_write).flat_map(arbitration::keys_of);
            let written: BTreeSet<&Bytes> = written.collect();
            ItemSummary::hide_versions(&mut reply, &keys, |key| written.contains(key));
        }
        match std::mem::take(&mut self.lacks_reply) {
            true => self.placeholders += 1,
            false => self.known_replies += 1,
        }
        if self.placeholders > MAX_PLACEHOLDERS + self.known_replies {
            self.stop();
        }
        self.limit_unconfirmed_work();
        reply
    }

    /// Executes a step wherever its keys are.
    fn dispatch(&mut self, step: Step) -> Reply {
        let has_remote_keys = self.originals.as_ref().is_some_and(|originals| originals.has_remote_keys());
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
    fn execute_here(&mut self, step: Step) -> Reply {
        // The budget is checked between commands, so each command needs a limit of its own.
        let work = work::of_step(&self.sandbox.state, &step);
        self.work = self.work.saturating_add(work);
        if let Some(error) = work::rejection(work) {
            return error;
        }
        let write = match step {
            Step::Publish(_) => {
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
        let reply = match self.originals.as_ref().filter(|originals| spans_shards(&write, &***originals)) {
            Some(_) if fills_too_much => self.exceed(MAX_SCRIPT_GROWTH_BYTES as usize),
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

    /// The error if the program has passed too much between shards.
    fn check_split_bytes(&mut self) -> Option<Reply> {
        let limits = [(self.staged_bytes, MAX_TRANSFERRED_BYTES), (self.split_bytes, MAX_SPLIT_WRITE_BYTES)];
        limits.into_iter().find(|(bytes, limit)| bytes > limit).map(|(_, limit)| self.exceed(limit))
    }

    /// Rejects the program, because it passes more than this between shards. Returns the error.
    fn exceed(&mut self, limit_bytes: usize) -> Reply {
        too_large(*self.exceeded_bytes.get_or_insert(limit_bytes))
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
fn with_assigned_id(mut write: Write, reply: &Reply) -> Write {
    if let (Write::Stream(StreamWrite::Add { id, .. }), Reply::Bulk(text)) = (&mut write, reply)
        && let Some(answered) = StreamId::parse(text, 0)
    {
        *id = NewId::Given(answered);
    }
    write
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::database::Database;
    use proto::script::{Data, Script};

    /// Uses this many work units, and returns this many bytes.
    struct Costly(u64, usize);

    impl Interpreter for Costly {
        fn run(&mut self, _: &Script, data: &mut dyn Data) -> Result<Reply, Reply> {
            data.budget().spend(self.0);
            Ok(Reply::bulk(vec![0; self.1]))
        }
    }

    fn takes_another_after(interpreter: Costly) -> bool {
        let (source, keys, arguments) = Default::default();
        let script = Script {
            source,
            keys,
            arguments,
            database: Database::MAIN,
            may_write: true,
            seed: 0,
            rights: None,
        };
        let program =
            Program { watches: Vec::new(), parts: vec![Part::Script(script)], is_transaction: false };
        let mut sandbox = Sandbox::empty(Timestamp::from_wall_ms(1), Versions::OURS.newest);
        sandbox.run(&program, &mut Some(Box::new(interpreter)), &SubscriberCounts::default(), None);
        sandbox.is_after(1)
    }

    #[test]
    fn a_long_script_or_a_large_entry_ends_its_batch() {
        assert!(takes_another_after(Costly(1_000, 1_000)));
        assert!(!takes_another_after(Costly(BATCH_UNITS, 0)));
        assert!(!takes_another_after(Costly(0, BATCH_BYTES)));
    }
}
