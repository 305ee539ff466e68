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

use super::{script_costs, script_replies, script_server_commands};
use crate::restore::{self, Restore};
use crate::state_machine::batch::locks::{keys_of_step, keys_of_write};
use crate::state_machine::split::apply_split;
use crate::state_machine::types::keys::too_large;
use crate::state_machine::types::{sort, work};
use crate::state_machine::{apply, arbitration, dump, query};
use crate::subscriber_counts::SubscriberCounts;
use bytes::Bytes;
use proto::batch::Effect;
use proto::command::Command;
use proto::commands::number::parse_i64;
use proto::commands::{Family, lookup, parse_in, resolve};
use proto::database::Database;
use proto::hlc::Timestamp;
use proto::ids::Slot;
use proto::limits::{
    MAX_COPIED_BYTES, MAX_SCRIPT_EFFECT_BYTES, MAX_SCRIPT_GROWTH_BYTES, MAX_SCRIPT_KEY_BYTES,
    MAX_SCRIPT_MEMORY_BYTES, MAX_SCRIPT_REPLY_BYTES, SLOT_COUNT,
};
use proto::log_entry::EntryAction;
use proto::ops::{
    KeyRead, KeyWrite, NewId, Read, ScriptResult, SelectionRead, Step, StreamWrite, Transaction, Write,
};
use proto::reply::Reply;
use proto::script::{Budget, Data, Exceeded, Interpreter, Part, Program, Script};
use proto::stream_id::StreamId;
use proto::subscribers::ToSubscribers;
use proto::versions::{UPGRADE_INCOMPLETE, Versions};
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use storage::state::{Item, ShardState, Value};

/// The reply of a program that accessed a key of another shard. Clients see it only for idempotent
/// writes. Coordinators of all releases compare the whole text, so it must not change.
pub(crate) const ELSEWHERE: &str = "ERR this script uses a key of another shard, and a numbered write must stay within one; nothing was applied: give the keys one {hash tag}, or use a numbered database (SELECT 1)";
/// The error for a command that does not name its keys, in a sandbox that lacks some shards.
const KEY_SPACE: &str = "this command reads all shards and cannot run in a script; send it outside the script, or use a numbered database (SELECT 1)";
/// The error for a command on all keys of a numbered database, in a program that spans shards.
const OTHER_KEY_SPACE: &str = "ERR a command on all keys of a numbered database cannot run in a script or transaction that also uses another database; send it separately";
/// The error for a script of a numbered database that leaves its shard.
const OTHER_DATABASE: &str = "ERR a script that starts in databases 1 to 15 cannot use another database through a computed command name, or during an upgrade; write 'SELECT', 'MOVE', 'COPY' or 'FLUSHALL' as a quoted string";

/// The reply to a script that triggered a panic.
const PANICKED: &str = "ERR internal error while running the script; nothing was applied: please report this, with the log of the shard's leader";

/// A batch takes no further program once its programs have used this many work units, or made
/// entries of this many bytes. The size of a request shows neither.
const BATCH_UNITS: u64 = 10_000_000;
const BATCH_BYTES: usize = 4 * 1024 * 1024;

/// Whether a script of a numbered database may need other shards: a quoted string or an argument
/// names a command that can leave the database. All others can be pipelined without a risk of
/// having to restart at the sequencer.
pub(crate) fn may_leave_its_database(script: &Script) -> bool {
    const COMMANDS: [&[u8]; 4] = [b"select", b"move", b"copy", b"flushall"];
    let is_command = |word: &[u8]| COMMANDS.iter().any(|name| word.eq_ignore_ascii_case(name));
    let mut start = 0;
    let ends_command =
        |quote: usize| is_command(&script.source[std::mem::replace(&mut start, quote + 1)..quote]);
    !matches!(script.database, Database::MAIN | Database::SCRIPTS)
        && (memchr::memchr2_iter(b'"', b'\'', &script.source).any(ends_command)
            || script.arguments.iter().any(|word| is_command(word)))
}

/// Supplies the keys of a sandbox that spans shards.
pub(crate) trait Originals {
    /// Called when a program first uses a key. Returns the item to put into the sandbox, if any.
    fn load(&mut self, key: &Bytes) -> Option<Item>;

    /// Whether one shard has all these keys, and so can apply a write of them itself.
    fn share_a_shard(&self, keys: &[&Bytes]) -> bool;
}

/// The result of a program.
#[derive(Debug)]
pub(crate) struct Ran {
    /// Its writes, messages and reply.
    pub(crate) transaction: Transaction,
    /// For the steps that store the result of a cross-shard command: the index, and that command.
    causes: Vec<(usize, Box<Write>)>,
    /// Whether a command has accessed keys that it does not name, or has tried to.
    pub(crate) uses_unnamed_keys: bool,
    /// Whether it has no effect although the sandbox may contain its writes.
    pub(crate) is_rejected: bool,
    /// The keys that it accessed before its rejection. Its entry does not name them.
    pub(crate) rejected_after: Vec<Bytes>,
}

impl Ran {
    /// Its writes, each with the cross-shard command whose result it stores.
    pub(crate) fn effects(&self) -> impl Iterator<Item = (&Write, Option<&Write>)> {
        let mut causes = self.causes.iter().peekable();
        self.transaction.steps.iter().enumerate().filter_map(move |(at, step)| {
            Some((step.as_write()?, causes.next_if(|(of, _)| *of == at).map(|(_, cause)| &**cause)))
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
            is_too_large: false,
            split_bytes: 0,
            causes: Vec::new(),
            steps: Vec::new(),
            budget: Budget::new(interpreter.as_ref().map_or(0, |interpreter| interpreter.budget_units())),
            work: 0,
            effect_bytes: 0,
            reply_bytes: 0,
            key_bytes: 0,
            grown_bytes: 0,
            looked_at: BTreeSet::new(),
        };
        let has_script = program.parts.iter().any(|part| matches!(part, Part::Script(_)));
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
                        let (work, mut data) = (
                            run.work,
                            ScriptData {
                                run: &mut run,
                                script,
                                subscribers,
                                calls: 0,
                                database: script.database,
                            },
                        );
                        // The script runs on a copy of the state, so a panic leaves nothing behind.
                        let reply = catch_unwind(AssertUnwindSafe(|| interpreter.run(script, &mut data)))
                            .unwrap_or_else(|_| Err(Reply::error(PANICKED)))?;
                        run.work = work;
                        script_replies::for_protocol(reply, run.sandbox.protocol)
                    }
                    (Part::Script(_), None) => {
                        return Err(Reply::error("ERR scripting is not enabled on this node"));
                    }
                };
                if run.is_too_large {
                    return Err(too_large());
                }
                if has_script { run.admit(reply) } else { Ok(reply) }
            })
            .collect();
        run.sandbox.units = run.sandbox.units.saturating_add(run.budget.used);
        run.sandbox.bytes += run.effect_bytes + run.split_bytes + run.reply_bytes + run.key_bytes;
        let replies = if run.is_elsewhere { Err(Reply::error(ELSEWHERE)) } else { replies };
        let (is_rejected, uses_unnamed_keys) = (replies.is_err(), run.uses_unnamed_keys && !run.is_elsewhere);
        let (steps, looked_at) = (run.steps, run.looked_at.into_iter().collect());
        let mut rejected_after = Vec::new();
        let (steps, script) = match replies {
            Ok(mut replies) => {
                let only = if program.is_transaction { None } else { replies.pop() };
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
        Ran { transaction, causes: run.causes, uses_unnamed_keys, is_rejected, rejected_after }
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
    /// Whether a command would pass more data between shards than is allowed.
    is_too_large: bool,
    /// The writes that store the results of cross-shard commands.
    split_bytes: usize,
    causes: Vec<(usize, Box<Write>)>,
    steps: Vec<Step>,
    budget: Budget,
    /// The estimated work of its commands outside of scripts (`state_machine::types::work`).
    work: u64,
    /// The writes and messages of its scripts.
    effect_bytes: usize,
    reply_bytes: usize,
    /// The names in `looked_at`.
    key_bytes: usize,
    /// By how much its scripts have grown the data.
    grown_bytes: i64,
    looked_at: BTreeSet<Bytes>,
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
        let before = self.sandbox.state.bytes();
        let reply = self.execute(step);
        let grown = self.sandbox.state.bytes() as i64 - before as i64;
        self.budget.spend(cost.afterwards(&reply, grown.unsigned_abs()));
        self.grown_bytes += grown;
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
                self.is_too_large |= names.is_none();
                self.look_at(&names.ok_or_else(too_large)?);
            }
            None if is_on_numbered_database(step) => return Err(Reply::error(OTHER_KEY_SPACE)),
            None => {
                self.uses_unnamed_keys = true;
                if self.sandbox.state.slot_count() < SLOT_COUNT {
                    return Err(Reply::error(format!("ERR {KEY_SPACE}")));
                }
            }
        }
        Ok(())
    }

    fn execute(&mut self, step: Step) -> Reply {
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
        let Some((reply, effects)) = apply_split(&mut self.sandbox.state, self.sandbox.at, write) else {
            self.is_too_large = true;
            return too_large();
        };
        for Effect { write, cause } in effects {
            self.split_bytes += write.weight_bytes();
            self.causes.extend(cause.map(|cause| (self.steps.len(), cause)));
            self.steps.push(Step::Write(write));
        }
        // A value of the largest size still fits, with its encoding.
        self.is_too_large |= self.split_bytes > 2 * MAX_COPIED_BYTES;
        if self.is_too_large { too_large() } else { reply }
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

/// The data as one script of a program sees it.
struct ScriptData<'a, 'b> {
    run: &'a mut Run<'b>,
    script: &'a Script,
    subscribers: &'a SubscriberCounts,
    /// The database that it has selected.
    database: Database,
    calls: u64,
}

/// DUMP and RESTORE convert a value several times.
const DUMPED_BYTE_UNITS: u64 = 4;
/// Examining one subscription.
const SUBSCRIPTION_UNITS: u64 = 10;
/// Describing one command, or searching the table, for COMMAND.
const DESCRIPTION_UNITS: u64 = 5_000;
const READ_ONLY: &str = "ERR Write commands are not allowed from read-only scripts.";
const NOT_ALLOWED: &str = "ERR This Redis command is not allowed from script";

impl ScriptData<'_, '_> {
    /// Executes a command that the script's user may run.
    fn execute(&mut self, argv: &[Bytes]) -> Reply {
        if let Some(reply) = self.own(argv) {
            return reply;
        }
        match parse_in(self.database, argv) {
            // It cannot wait, and no copy of the script's writes exists yet.
            Ok(Command::Wait { .. }) if argv.len() == 3 => Reply::Int(0),
            Ok(Command::Wait { .. }) => Reply::Array(vec![Reply::Int(0); 2]),
            Ok(Command::ToSubscribers(request)) => self.pubsub(request),
            Ok(command) => self.run_command(command),
            Err(rejection) => to_script_error(rejection),
        }
    }

    fn run_command(&mut self, mut command: Command) -> Reply {
        if command.protocol() > self.run.sandbox.protocol.max(Versions::TOGETHER) {
            return Reply::error(format!("TRYAGAIN {UPGRADE_INCOMPLETE}"));
        }
        if !self.run.has(command.slots()) {
            // The coordinator must be prepared to send the script on to the sequencer.
            let has_sequencer = self.run.sandbox.protocol >= Versions::BATCHES;
            if command.slots().is_none() && !has_sequencer {
                return Reply::error(format!("ERR {KEY_SPACE}"));
            }
            if self.script.database != Database::MAIN
                && !(has_sequencer && may_leave_its_database(self.script))
            {
                return Reply::error(OTHER_DATABASE);
            }
            self.run.is_elsewhere = true;
            return Reply::error(ELSEWHERE);
        }
        command.revise(self.run.sandbox.protocol);
        let Some(step) = command.into_step() else {
            return Reply::error(NOT_ALLOWED);
        };
        if matches!(step, Step::Write(_)) && !self.script.may_write {
            return Reply::error(READ_ONLY);
        }
        self.calls += 1;
        self.run.run_charged(step.seeded(self.script.seed.wrapping_add(self.calls)))
    }

    fn dump(&mut self, key: &Bytes) -> Reply {
        let item = dump::read(self.database, key).map_or_else(|error| error, |read| self.run_command(read));
        self.run.budget.spend(DUMPED_BYTE_UNITS * item.weight_bytes() as u64);
        self.run.budget.error().unwrap_or_else(|| dump::dumped(item))
    }

    fn restore(&mut self, argv: &[Bytes]) -> Result<Reply, Reply> {
        if !self.script.may_write {
            return Err(Reply::error(READ_ONLY));
        }
        self.charge(DUMPED_BYTE_UNITS * argv[3].len() as u64)?;
        let Restore { absent, commands } = restore::parse(self.database, argv)?;
        match absent.map(|key| self.run_command(Command::Exists { keys: vec![key] })) {
            None | Some(Reply::Int(0)) => {}
            Some(Reply::Int(_)) => return Err(Reply::error(restore::BUSY)),
            Some(error) => return Err(error),
        }
        Ok(commands?
            .into_iter()
            .map(|command| self.run_command(command))
            .find(Reply::is_error)
            .unwrap_or(Reply::OK))
    }

    /// PUBLISH and PUBSUB. A message is sent after the commit.
    fn pubsub(&mut self, request: ToSubscribers) -> Reply {
        self.run.budget.spend(SUBSCRIPTION_UNITS * self.subscribers.examined(&request) as u64);
        if let ToSubscribers::Publish(message) = &request {
            self.run.run_charged(Step::Publish(message.clone()));
        }
        self.run.budget.error().unwrap_or_else(|| self.subscribers.reply(&request))
    }

    fn charge(&mut self, units: u64) -> Result<(), Reply> {
        self.run.budget.spend(units);
        self.run.budget.error().map_or(Ok(()), Err)
    }

    /// Executes a command that has no parser. Returns `None` for a data command.
    fn own(&mut self, argv: &[Bytes]) -> Option<Reply> {
        let row = match resolve(argv) {
            Ok(row) => row,
            Err(_) if lookup(&argv[0]).is_none() => {
                return Some(Reply::error("ERR Unknown Redis command called from script"));
            }
            Err(rejection) => return Some(to_script_error(rejection)),
        };
        match (row.name, argv) {
            ("select", [_, number]) => Some(match parse_i64(number).map(Database::selected) {
                Some(Some(database)) => {
                    self.database = database;
                    Reply::OK
                }
                Some(None) => Reply::error("ERR DB index is out of range"),
                None => Reply::error("ERR value is not an integer or out of range"),
            }),
            ("dump", [_, key]) => Some(self.dump(key)),
            ("restore", _) => Some(self.restore(argv).unwrap_or_else(|error| error)),
            _ if row.flags.contains(&"noscript") => Some(Reply::error(NOT_ALLOWED)),
            _ if matches!(row.family, Family::Data(_)) => None,
            _ if row.container() == Some("command")
                && let Err(error) = self.charge(DESCRIPTION_UNITS * argv.len() as u64) =>
            {
                Some(error)
            }
            _ => Some(script_server_commands::reply(row, argv, self.time_ms())),
        }
    }
}

/// Converts errors to the texts that Redis returns to scripts, because scripts compare them.
fn to_script_error(rejection: Reply) -> Reply {
    match &rejection {
        Reply::Error(text) if text.starts_with("ERR wrong number of arguments") => {
            Reply::error("ERR Wrong number of args calling Redis command from script")
        }
        Reply::Error(text) if text.starts_with("ERR not supported yet") => Reply::error(NOT_ALLOWED),
        _ => rejection,
    }
}

impl Data for ScriptData<'_, '_> {
    fn call(&mut self, argv: &[Bytes]) -> Reply {
        let Some(rights) = &self.script.rights else { return self.execute(argv) };
        // `execute` rejects a command that does not resolve.
        let Ok(row) = resolve(argv) else { return self.execute(argv) };
        if let Err(denial) = rights.check(row, argv, self.database) {
            return denial.script_reply(rights.user());
        }
        let mut reply = self.execute(argv);
        if row.lists_keys() {
            rights.hide_keys(row, self.database, &mut reply);
        }
        reply
    }

    fn time_ms(&self) -> u64 {
        self.run.sandbox.at.wall_ms()
    }

    fn budget(&mut self) -> &mut Budget {
        &mut self.run.budget
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
