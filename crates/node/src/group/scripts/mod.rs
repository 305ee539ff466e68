//! Runs each script once, at the leader, on the state that its entry will be applied to.
//!
//! A script starts only when all earlier entries are applied and none is in flight. Queued scripts
//! run in order, each seeing the writes of those before it, and enter the log as one batch. The log
//! contains their writes and replies, so no replica runs a script.
//!
//! A script that accesses a key of another shard has no effect here. The sequencer then runs it in
//! a sandbox of its own, on copies of the keys.
//!
//! The scripts of one program share one budget, whose limits keep the entry within a peer frame. A
//! program that exceeds a limit has no effect.
//!
//! See `proto::script::Interpreter` for the language, and `script_costs` for the cost of commands.

mod calls;

use super::script_costs;
use crate::state_machine::batch::locks::{keys_of_step, keys_of_write};
use crate::state_machine::split::{Cause, apply_split};
use crate::state_machine::types::keys::too_large;
use crate::state_machine::types::{sort, work};
use crate::state_machine::{apply, arbitration, query};
use crate::subscriber_counts::SubscriberCounts;
use bytes::Bytes;
use calls::ScriptData;
use proto::database::Database;
use proto::hlc::Timestamp;
use proto::ids::Slot;
use proto::limits::{
    MAX_COPIED_BYTES, MAX_SCRIPT_EFFECT_BYTES, MAX_SCRIPT_GROWTH_AT_LIMIT_BYTES, MAX_SCRIPT_GROWTH_BYTES,
    MAX_SCRIPT_KEY_BYTES, MAX_SCRIPT_MEMORY_BYTES, MAX_SCRIPT_REPLY_BYTES, MAX_SPLIT_WRITE_BYTES,
    MAX_TRANSFERRED_BYTES, SLOT_COUNT,
};
use proto::log_entry::EntryAction;
use proto::ops::{
    KeyRead, KeyWrite, NewId, Read, ScriptResult, SelectionRead, Step, StreamWrite, Transaction, Write,
};
use proto::reply::Reply;
use proto::script::{Budget, Exceeded, Interpreter, Part, Program};
use proto::stream_id::StreamId;
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use storage::state::{Item, ShardState, Value};

/// The reply of a program that accessed a key of another shard. Clients see it only for idempotent
/// writes. Under protocol 13, coordinators compare the whole text, so it must not change.
pub(crate) const ELSEWHERE: &str = "ERR this script uses a key of another shard, and a numbered write must stay within one; nothing was applied: give the keys one {hash tag}, or use a numbered database (SELECT 1)";
/// The error for a command that does not name its keys, in a sandbox that lacks some shards.
const KEY_SPACE: &str = "this command reads all shards and cannot run in a script; send it outside the script, or use a numbered database (SELECT 1)";

/// The reply to a script that triggered a panic.
const PANICKED: &str = "ERR internal error while running the script; nothing was applied: please report this, with the log of the shard's leader";

/// A batch takes no further program once its programs have used this many work units, or made
/// entries of this many bytes. The size of a request shows neither.
const BATCH_UNITS: u64 = 10_000_000;
const BATCH_BYTES: usize = 4 * 1024 * 1024;

/// Supplies the keys of a sandbox that spans shards.
pub(crate) trait Originals {
    /// Called when a program first uses a key. Returns the item to put into the sandbox, if any.
    fn load(&mut self, key: &Bytes) -> Option<Item>;

    /// Whether one shard has all these keys, and so can apply a write of them itself.
    fn share_a_shard(&self, keys: &[&Bytes]) -> bool;

    /// The size of the chunks in which large values are sent to their shards, if they can be.
    fn chunk_bytes(&self) -> Option<usize>;
}

/// The result of a program.
#[derive(Debug)]
pub(crate) struct Ran {
    /// Its writes, messages and reply.
    pub(crate) transaction: Transaction,
    /// For the steps that store the result of a cross-shard command: the index, and that command.
    causes: Vec<(usize, Cause)>,
    /// Whether a command has accessed keys that it does not name, or has tried to.
    pub(crate) uses_unnamed_keys: bool,
    /// Whether those are all keys of a numbered database.
    pub(crate) uses_numbered_database: bool,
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
}

impl Sandbox {
    /// A sandbox on the applied state, with no entries in flight. `at` is the time of the next
    /// entry.
    pub(super) fn new(state: &ShardState, at: Timestamp, protocol: u8) -> Sandbox {
        Sandbox {
            protocol,
            state: state.overlay_at(at),
            at: at.max(state.last().next()),
            entries: 0,
            units: 0,
            bytes: 0,
        }
    }

    /// An empty sandbox for keys of any shard.
    pub(crate) fn empty(at: Timestamp, protocol: u8) -> Sandbox {
        Sandbox::on(ShardState::sparse(at), protocol)
    }

    /// A sandbox on this state, at its time.
    pub(crate) fn on(state: ShardState, protocol: u8) -> Sandbox {
        Sandbox { protocol, at: state.last(), state, entries: 0, units: 0, bytes: 0 }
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
            apply::flush_copy(&mut self.state, self.at, write);
            return Reply::OK;
        }
        apply::apply(&mut self.state, self.at, write).reply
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
            has_flushed_all: false,
            uses_unnamed_keys: false,
            uses_numbered_database: false,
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
        let uses_numbered_database = uses_unnamed_keys && run.uses_numbered_database;
        Ran {
            transaction,
            causes: run.causes,
            uses_unnamed_keys,
            uses_numbered_database,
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
    /// Whether it has run FLUSHALL, which also deletes the keys that are not loaded yet.
    has_flushed_all: bool,
    uses_unnamed_keys: bool,
    uses_numbered_database: bool,
    /// The limit on data that passes between shards, if a command has exceeded one.
    exceeded_bytes: Option<usize>,
    /// The writes that store the results of cross-shard commands.
    split_bytes: usize,
    /// The values for which these writes have placeholders.
    staged_bytes: usize,
    causes: Vec<(usize, Cause)>,
    steps: Vec<Step>,
    budget: Budget,
    /// The estimated work of its commands outside of scripts (`state_machine::types::work`).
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
            && self.sandbox.state.get(key).is_some_and(|item| matches!(item.value, Value::Set(_)))
        {
            (query.by, query.as_text) = (None, true);
        }
        if !matches!(step, Step::Read(_)) {
            self.effect_bytes += step.weight_bytes();
        }
        let cost = script_costs::estimate(&self.sandbox.state, &step);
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
        let reply = self.execute(step);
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
            if self.has_flushed_all && Database::of(key) != Database::SCRIPTS {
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
            return Ok(());
        }
        if let Step::Write(write) = step {
            self.look_at(arbitration::keys_of(write));
        }
        match step.sort_with_lookups() {
            _ if self.originals.is_none() => self.uses_unnamed_keys = true,
            Some((key, query)) => {
                self.look_at([key]);
                let mut left = MAX_SCRIPT_KEY_BYTES;
                let counted = |name: Bytes| {
                    left = left.checked_sub(name.len() + 16)?;
                    Some(name)
                };
                let names: Option<Vec<Bytes>> =
                    sort::named_keys(&self.sandbox.state, key, query).map(counted).collect();
                let names = names.ok_or_else(|| self.exceed(MAX_SCRIPT_KEY_BYTES))?;
                self.look_at(&names);
            }
            None => {
                self.uses_numbered_database |= is_on_numbered_database(step);
                self.uses_unnamed_keys = true;
                if self.sandbox.state.slot_count() < SLOT_COUNT {
                    return Err(Reply::error(format!("ERR {KEY_SPACE}")));
                }
            }
        }
        Ok(())
    }

    fn execute(&mut self, step: Step) -> Reply {
        match (&step, &mut self.read_keys) {
            (Step::Read(read), Some(keys)) => {
                keys.extend(query::keys_of(read).into_iter().flatten().cloned())
            }
            (Step::Write(write), _) => {
                self.first_write_grows = self.first_write_grows.or_else(|| Some(apply::grows(write)))
            }
            _ => {}
        }
        let before = self.sandbox.state.bytes();
        let reply = self.execute_here(step);
        self.grown_bytes += self.sandbox.state.bytes() as i64 - before as i64;
        reply
    }

    /// Executes a step whose keys are all in the sandbox.
    fn execute_here(&mut self, step: Step) -> Reply {
        // The budget is checked between commands, so each command needs a limit of its own.
        let work = work::of_step(&self.sandbox.state, &step);
        self.work = self.work.saturating_add(work);
        if let Some(error) = work::rejection(work) {
            return error;
        }
        match step {
            publish @ Step::Publish(_) => {
                self.steps.push(publish);
                Reply::Int(0)
            }
            Step::Read(read) => query::read(&self.sandbox.state, self.sandbox.at.wall_ms(), &read).reply,
            Step::Write(write) => {
                if self.originals.as_ref().is_some_and(|originals| spans_shards(&write, *originals)) {
                    return self.execute_split(&write);
                }
                self.has_flushed_all |= matches!(write, Write::Key(KeyWrite::Flush));
                let reply = self.sandbox.write(&write);
                if !reply.is_error() {
                    self.steps.push(Step::Write(with_assigned_id(write, &reply)));
                }
                reply
            }
        }
    }

    /// Executes a write whose keys are in several shards.
    fn execute_split(&mut self, write: &Write) -> Reply {
        let chunk_bytes = self.originals.as_ref().and_then(|originals| originals.chunk_bytes());
        let large_bytes =
            chunk_bytes.map_or(MAX_COPIED_BYTES, |bytes| bytes.saturating_sub(self.split_bytes));
        let (reply, writes) = apply_split(&mut self.sandbox.state, self.sandbox.at, write, large_bytes);
        for split in writes {
            self.split_bytes += split.write.weight_bytes();
            self.staged_bytes += split.large_item().map_or(0, Item::heap_bytes);
            self.causes.extend(split.cause.map(|cause| (self.steps.len(), cause)));
            self.steps.push(Step::Write(split.write));
        }
        if self.staged_bytes > 0 && chunk_bytes.is_none() {
            self.exceed(MAX_COPIED_BYTES)
        } else if self.staged_bytes > MAX_TRANSFERRED_BYTES {
            self.exceed(MAX_TRANSFERRED_BYTES)
        } else if self.split_bytes > MAX_SPLIT_WRITE_BYTES {
            self.exceed(MAX_SPLIT_WRITE_BYTES)
        } else {
            reply
        }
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

/// Whether an operation lists, counts or deletes the keys of a database other than 0.
fn is_on_numbered_database(step: &Step) -> bool {
    match step {
        Step::Read(Read::Key(KeyRead::Database { database, .. }))
        | Step::Write(Write::Key(KeyWrite::FlushDatabase { database })) => *database != Database::MAIN,
        _ => false,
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
        let mut sandbox = Sandbox::empty(Timestamp::from_wall_ms(1), proto::versions::Versions::OURS.newest);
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
