//! Stored scripts: EVALSHA and SCRIPT, and the part of FCALL that is the same as EVALSHA.
//!
//! A node caches the scripts that its clients send. SCRIPT LOAD also stores a script as a string in
//! a database that clients cannot select, so it is available on every node and survives restarts.
//!
//! The script of an EVAL is sent to the caches of the other nodes once, without acknowledgement.
//! Storing it would let generated scripts grow the data without bound.
//!
//! A stored script is always read at the linearizable level, whatever the level of its call: a
//! script that was just loaded through another node must be found.

use super::functions;
use super::transactions::{Queued, QueuedLine};
use crate::connection::dispatch::Planned;
use crate::connection::pipeline::ReplyTransform;
use crate::connection::{Awaited, Connection, ParsedCommand, Progress, replies};
use crate::limits::MAX_SHARED_SCRIPT_BYTES;
use crate::siblings::{Outbox, SiblingMessage};
use bytes::Bytes;
use node::Core;
use proto::commands::{ParsedRequest, ScriptCommand, StoredCall, help, lookup, parse_request, resolve};
use proto::limits::MAX_KNOWN_SCRIPT_BYTES;
use proto::ops::{Condition, KeyWrite, Read, SetExpiry, StringRead, StringWrite, Write};
use proto::peer::admin::AdminMessage;
use proto::request::command::Command;
use proto::request::outcome::Outcome;
use proto::time::Now;
use proto::values::database::Database;
use proto::values::reply::Reply;
use scripts::CpuClock;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use worker::io::Input;

/// Deletes the stored scripts and keeps the function libraries.
const FORGET: &str = r"
for _, name in ipairs(redis.call('keys', '*')) do
  if #name == 40 then
    redis.call('del', name)
  end
end
return redis.status_reply('OK')
";
/// Returns the names of the stored scripts as one string.
const NAMES: &str = "return table.concat(redis.call('keys', string.rep('?', 40)))";
const UNKNOWN: &str = "NOSCRIPT No matching script. Please use EVAL.";
/// The length of a script's name.
const SHA1_DIGITS: usize = 40;

/// The node's script cache. When it is full, the oldest scripts are evicted.
#[derive(Debug)]
pub(crate) struct ScriptCache {
    /// Checks the syntax for SCRIPT LOAD.
    compiler: scripts::LuaScripts,
    clock: CpuClock,
    by_name: BTreeMap<Bytes, Bytes>,
    sources: BTreeSet<Bytes>,
    order: VecDeque<Bytes>,
    bytes: usize,
}

impl ScriptCache {
    pub(crate) fn new(clock: CpuClock) -> ScriptCache {
        let compiler = scripts::LuaScripts::new(Default::default(), clock);
        let (by_name, sources, order) = Default::default();
        ScriptCache { compiler, clock, by_name, sources, order, bytes: 0 }
    }

    /// Caches a script under its SHA-1.
    pub(crate) fn keep_as(&mut self, name: Bytes, source: Bytes) {
        // Two clients may have read the same stored script.
        if self.by_name.contains_key(&name) {
            return;
        }
        self.bytes += source.len();
        self.sources.insert(source.clone());
        self.order.push_back(name.clone());
        self.by_name.insert(name, source);
        while self.bytes > MAX_KNOWN_SCRIPT_BYTES
            && let Some(oldest) = self.order.pop_front()
        {
            if let Some(source) = self.by_name.remove(&oldest) {
                self.bytes -= source.len();
                self.sources.remove(&source);
            }
        }
    }

    /// Caches a script for the clients of all workers. Returns whether it is new.
    pub(crate) fn keep(&mut self, source: &Bytes, outbox: &mut Outbox) -> bool {
        let is_new = !self.sources.contains(source);
        if is_new {
            // Copied, because the source is a slice of the connection's read buffer.
            let name = Bytes::from(scripts::sha1_hex(source));
            let source = Bytes::copy_from_slice(source);
            outbox.send_to_all(|_| SiblingMessage::Script(name.clone(), source.clone()));
            self.keep_as(name, source);
        }
        is_new
    }

    /// Caches a script, and sends it to the other nodes if it is new.
    pub(crate) fn keep_everywhere(&mut self, source: &Bytes, outbox: &mut Outbox, core: &mut Core, now: Now) {
        if self.keep(source, outbox) {
            share(source, core, now);
        }
    }

    pub(crate) fn clear(&mut self) {
        *self = ScriptCache::new(self.clock);
    }

    /// Empties the script caches of all workers.
    pub(crate) fn forget(&mut self, outbox: &mut Outbox) {
        self.clear();
        outbox.send_to_all(|_| SiblingMessage::ForgetScripts);
    }

    /// Empties the script caches of all nodes.
    pub(crate) fn forget_everywhere(&mut self, outbox: &mut Outbox, core: &mut Core, now: Now) {
        self.forget(outbox);
        send_to_nodes(&AdminMessage::ForgetScripts, core, now);
    }

    /// The number of cached scripts.
    pub(crate) fn count(&self) -> usize {
        self.by_name.len()
    }

    fn find(&self, name: &[u8]) -> Option<&Bytes> {
        self.by_name.get(name)
    }
}

fn stored(name: &[u8]) -> Bytes {
    Database::SCRIPTS.stored(&Bytes::from(name.to_ascii_lowercase()))
}

/// A read from the database of stored scripts and libraries.
pub(super) fn from_scripts(read: Read) -> Command {
    Command::Read { slot: Database::SCRIPTS.slot().expect("the script database has one slot"), read }
}

fn on_scripts(write: Write) -> Command {
    Command::Write { slot: Database::SCRIPTS.slot().expect("the script database has one slot"), write }
}

/// The read of the script or function that a call names.
fn read_of(call: StoredCall, name: &Bytes) -> (Command, Awaited) {
    if call.is_function {
        return (functions::read(name), Awaited::Function { is_exact: true });
    }
    let read = Read::String(StringRead::Get { key: stored(name) });
    (from_scripts(read), Awaited::Script { name: name.to_ascii_lowercase().into() })
}

/// Sends a script to the caches of the other nodes.
pub(crate) fn share(source: &Bytes, core: &mut Core, now: Now) {
    if source.len() <= MAX_SHARED_SCRIPT_BYTES {
        send_to_nodes(&AdminMessage::Script(source.clone()), core, now);
    }
}

fn send_to_nodes(message: &AdminMessage, core: &mut Core, now: Now) {
    let others: Vec<_> =
        core.metadata().members.keys().copied().filter(|node| *node != core.node()).collect();
    for to in others {
        core.step(now, Input::Admin { to, message: message.clone() });
    }
}

/// How a command that may need a stored script continues.
pub(crate) enum ScriptStep {
    /// It is executed again after this read from the stored scripts.
    Read((Command, Awaited)),
    /// It runs as this EVAL.
    Eval(Vec<Bytes>),
    Submit(Planned),
    Reply(Reply),
}

/// The source of a script that is cached, or that the connection's open transaction has sent.
fn known_source(connection: &mut Connection, cache: &ScriptCache, name: &[u8]) -> Option<Bytes> {
    let name = name.to_ascii_lowercase();
    cache.find(&name).cloned().or_else(|| connection.session_mut().transaction.queued_script(&name))
}

/// EVALSHA and FCALL: runs the script as EVAL does, after reading it if it is not cached.
pub(crate) fn call(
    connection: &mut Connection,
    head: &mut ParsedCommand,
    call: StoredCall,
    cache: &ScriptCache,
) -> ScriptStep {
    let read = head.take_script();
    let name = call.name(&head.argv);
    let found = if call.is_function {
        // A function is read when its call is queued, which is before a queued change applies.
        let changes = connection.session().transaction.library_changes();
        if read.as_ref().map_or(!changes.is_empty(), |read| read.as_ref().is_ok_and(Bytes::is_empty)) {
            let search = (functions::search(name, changes), Awaited::Function { is_exact: false });
            return ScriptStep::Read(search);
        }
        read.map(|function| functions::as_eval(call, &head.argv, &function?))
    } else if name.len() == SHA1_DIGITS {
        let source = read.or_else(|| known_source(connection, cache, name).map(Ok));
        source.map(|source| match source? {
            source if connection.session().transaction.flushes_script(&source) => Err(Reply::error(UNKNOWN)),
            source => Ok(call.as_eval(&head.argv, source)),
        })
    } else {
        Some(Err(Reply::error(UNKNOWN)))
    };
    let is_in_multi = connection.session().transaction.is_open();
    match found {
        None => ScriptStep::Read(read_of(call, name)),
        Some(Err(rejection)) if is_in_multi => ScriptStep::Reply(connection.queue_known(rejection)),
        Some(Err(rejection)) => ScriptStep::Reply(rejection),
        Some(Ok(eval)) if is_in_multi => {
            ScriptStep::Reply(connection.queue(lookup(&eval[0]).expect("it is in the table"), &eval))
        }
        Some(Ok(eval)) => ScriptStep::Eval(eval),
    }
}

/// SCRIPT FLUSH. A cross-shard transaction cannot list the stored scripts, so inside MULTI
/// their names are read when the command is queued. A further one in the same transaction deletes
/// only the scripts that the transaction has loaded since.
pub(crate) fn flush(
    connection: &mut Connection,
    head: &mut ParsedCommand,
    cache: &mut ScriptCache,
    outbox: &mut Outbox,
    core: &mut Core,
    now: Now,
) -> ScriptStep {
    let names = head.take_script();
    let argv = &head.argv;
    let transaction = &mut connection.session_mut().transaction;
    let is_mode = |word: &Bytes| word.eq_ignore_ascii_case(b"sync") || word.eq_ignore_ascii_case(b"async");
    let planned = match names {
        _ if argv.len() > 3 || !argv[2..].iter().all(is_mode) => {
            Err(Reply::error("ERR SCRIPT FLUSH only support SYNC|ASYNC option"))
        }
        _ if !transaction.is_open() => {
            cache.forget_everywhere(outbox, core, now);
            Ok((functions::on_scripts(FORGET, Vec::new()), ReplyTransform::Unchanged))
        }
        _ if let Some(lines) = transaction.lines_after_script_flush() => {
            let delete = deletion(&[], loaded_in(lines));
            return ScriptStep::Reply(transaction.queue(Queued::ScriptFlush(delete), argv));
        }
        None => {
            return ScriptStep::Read((functions::on_scripts(NAMES, Vec::new()), Awaited::ScriptNames));
        }
        Some(Err(error)) => Err(error),
        Some(Ok(names)) => {
            // With the empty script there is always a deletion, so the transaction has a commit.
            let delete = deletion(&names, loaded_in(transaction.lines()).chain([&b""[..]]));
            return ScriptStep::Reply(transaction.queue(Queued::ScriptFlush(delete), argv));
        }
    };
    ScriptStep::Submit(planned)
}

/// The sources that these queued commands load.
fn loaded_in(lines: &[QueuedLine]) -> impl Iterator<Item = &[u8]> {
    lines.iter().filter(|line| line.row.name == "script|load").map(|line| &line.argv[2][..])
}

/// Deletes the stored scripts with these concatenated names or these sources, if there are any.
fn deletion<'a>(names: &[u8], sources: impl Iterator<Item = &'a [u8]>) -> Option<Command> {
    let of_sources = sources.map(|source| stored(scripts::sha1_hex(source).as_bytes()));
    let keys: Vec<Bytes> = names.chunks(SHA1_DIGITS).map(stored).chain(of_sources).collect();
    (!keys.is_empty()).then(|| on_scripts(Write::Key(KeyWrite::Del { keys })))
}

/// SCRIPT and FUNCTION.
pub(crate) fn plan(
    connection: &mut Connection,
    command: ScriptCommand,
    argv: &[Bytes],
    cache: &mut ScriptCache,
    outbox: &mut Outbox,
    core: &Core,
) -> Planned {
    match command {
        ScriptCommand::Load if let Err(error) = cache.compiler.check(&argv[2]) => Err(error),
        ScriptCommand::Load => {
            let name = scripts::sha1_hex(&argv[2]);
            cache.keep(&argv[2], outbox);
            let set = StringWrite::Set {
                key: stored(name.as_bytes()),
                value: argv[2].clone(),
                expiry: SetExpiry::Never,
                condition: Condition::Always,
                get: false,
                integer_reply: false,
            };
            Ok((on_scripts(Write::String(set)), ReplyTransform::Replace(Reply::bulk(name))))
        }
        ScriptCommand::Exists => {
            let names = &argv[2..];
            let is_known = |name: &Bytes| {
                let source = known_source(connection, cache, name);
                source.is_some_and(|source| !connection.session().transaction.flushes_script(&source))
            };
            let known: Vec<bool> = names.iter().map(is_known).collect();
            let keys = names.iter().map(|name| stored(name)).collect();
            let read = Read::String(StringRead::MGet { keys });
            Ok((from_scripts(read), ReplyTransform::ScriptExists(known)))
        }
        ScriptCommand::Kill => Err(Reply::error("NOTBUSY No scripts in execution right now.")),
        ScriptCommand::Function(command) => functions::plan(connection, command, argv, cache.clock, core),
        // `call` and `flush` handle the last two.
        ScriptCommand::Help | ScriptCommand::Flush | ScriptCommand::Call => Err(help("script")),
    }
}

impl Connection {
    /// The deadline of a call of a stored script, and whether the client chose a level for it.
    pub(crate) fn deadline_and_choice(&self, argv: &[Bytes]) -> (Option<u64>, bool) {
        let call = resolve(argv).ok().and_then(|row| StoredCall::of(row, argv));
        let consistency = &self.session().consistency;
        match call.and_then(|call| parse_request(&call.as_eval(argv, Bytes::new())).ok()) {
            Some(ParsedRequest { mut request, .. }) => {
                consistency.fill(&mut request);
                (request.deadline_ms, request.level_chosen)
            }
            // The client gets the error about its arguments once the script is found.
            None => (consistency.deadline_ms, consistency.ladder.is_some()),
        }
    }

    /// Handles the result of reading the script for the next command, an EVALSHA.
    pub(crate) fn found_script(&self, name: Bytes, outcome: &Outcome, scripts: &mut ScriptCache) -> Progress {
        let found = self.found_stored(outcome, UNKNOWN);
        if let Progress::Script(Ok(source)) = &found {
            scripts.keep_as(name, Bytes::copy_from_slice(source));
        }
        found
    }

    /// The script that was read for the next command, or the error for that command. A read that
    /// failed does not show that the script is missing, so the client gets that failure.
    pub(crate) fn found_stored(&self, outcome: &Outcome, missing: &'static str) -> Progress {
        match outcome {
            Outcome::Done { reply: Reply::Bulk(script), .. } => Progress::Script(Ok(script.clone())),
            Outcome::Done { .. } => Progress::Script(Err(Reply::error(missing))),
            Outcome::Failed(failure) => {
                let level_chosen = self.head().is_some_and(|head| self.deadline_and_choice(&head.argv).1);
                Progress::Rejected(replies::error_reply(failure, level_chosen))
            }
        }
    }
}
