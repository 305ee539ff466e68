//! Runs scripts at the leader: once each, on the state as it will be when its entry is applied.
//!
//! A script begins only when everything before it is applied and nothing is under way. Scripts that
//! wait run one after the other, each on what those before it have written, and enter the log as
//! one batch. The log gets the writes and the answer, so no replica runs a script.
//!
//! A script that meets a key of another shard has no effect here. The client's node then runs it in
//! a sandbox of its own, on copies of the keys (`coordinator::across`).
//!
//! Not here: the language (`proto::script::Interpreter`), and the entry
//! (`state_machine::together`).

use crate::coordinator::plan::TOO_EARLY;
use crate::state_machine::split::apply_split;
use crate::state_machine::{apply, arbitration, query};
use bytes::Bytes;
use proto::commands::{Family, lookup, parse_in};
use proto::hlc::Timestamp;
use proto::ids::Slot;
use proto::limits::{MAX_SCRIPT_EFFECT_BYTES, SLOT_COUNT};
use proto::log_entry::Deed;
use proto::ops::{KeyWrite, NewId, ScriptResult, SelectionWrite, Step, StreamWrite, Transaction, Write};
use proto::reply::Reply;
use proto::script::{Data, Interpreter, Part, Program, Script};
use proto::stream_id::StreamId;
use proto::subscribers::Publication;
use proto::versions::Versions;
use std::collections::BTreeSet;
use storage::state::{Item, ShardState};

/// The answer of a program that has met a key of another shard. Only a client that numbers its
/// writes gets to see it.
pub(crate) const ELSEWHERE: &str = "ERR this script uses a key of another shard, and a numbered write must stay within one; nothing was applied: give the keys one {hash tag}, or use a numbered database (SELECT 1)";
/// The refusal of a command that does not name its keys, where a sandbox lacks some.
const KEY_SPACE: &str = "this command looks at all shards, which a script cannot; send it on its own, or use a numbered database (SELECT 1)";

/// Gives a sandbox the value of a key when a program first uses it.
pub(crate) type Originals<'a> = &'a mut dyn FnMut(&Bytes) -> Option<Item>;

/// A copy of the shard, on which the scripts of one batch run.
#[derive(Debug)]
pub(crate) struct Sandbox {
    /// The version of the protocol that the cluster uses.
    protocol: u8,
    state: ShardState,
    at: Timestamp,
    /// How many entries of the batch it contains.
    entries: usize,
}

impl Sandbox {
    /// The state as it is, with nothing under way. `at`: the time of the next entry.
    pub(super) fn new(state: &ShardState, at: Timestamp, protocol: u8) -> Sandbox {
        Sandbox { protocol, state: state.overlay_at(at), at: at.max(state.last().next()), entries: 0 }
    }

    /// One for keys of any shard, which has none yet.
    pub(crate) fn empty(at: Timestamp, protocol: u8) -> Sandbox {
        let mut state = ShardState::new(Slot(0), SLOT_COUNT);
        state.advance(at);
        Sandbox { protocol, state, at, entries: 0 }
    }

    /// The keys, as programs have left them.
    pub(crate) fn state(&self) -> &ShardState {
        &self.state
    }

    /// Whether it is the state after so many entries of the batch.
    pub(super) fn is_after(&self, entries: usize) -> bool {
        self.entries == entries
    }

    /// An entry without a script stands between those with one.
    pub(super) fn follow(&mut self, deed: &Deed) {
        self.entries += 1;
        match deed {
            Deed::Apply(write) => drop(self.write(write)),
            Deed::Together(transaction) => transaction.writes().for_each(|write| drop(self.write(write))),
            _ => {}
        }
    }

    fn write(&mut self, write: &Write) -> Reply {
        if let Write::Key(KeyWrite::FlushDatabase { database }) = write {
            let keys = self.state.iter_database(*database).map(|(key, _)| key.to_vec());
            for key in keys.collect::<Vec<_>>() {
                self.state.remove(&key, self.at);
            }
            return Reply::OK;
        }
        apply::apply(&mut self.state, self.at, write).reply
    }

    /// Carries a program out. The entry has what it returns. With `originals`, each write in that
    /// is of one key.
    pub(crate) fn run<'a>(
        &'a mut self,
        program: &Program,
        interpreter: &mut Option<Box<dyn Interpreter>>,
        originals: Option<Originals<'a>>,
    ) -> Transaction {
        self.entries += 1;
        let mut run = Run {
            sandbox: self,
            originals,
            is_elsewhere: false,
            steps: Vec::new(),
            bytes: 0,
            looked_at: BTreeSet::new(),
        };
        let replies: Result<Vec<Reply>, Reply> = program
            .parts
            .iter()
            .map(|part| match (part, &mut *interpreter) {
                (Part::Step(step), _) => Ok(run.carry_out(step.clone())),
                (Part::Script(script), Some(interpreter)) => {
                    interpreter.run(script, &mut OfScript { run: &mut run, script, calls: 0 })
                }
                (Part::Script(_), None) => Err(Reply::error("ERR this node runs no scripts")),
            })
            .collect();
        // A script may go on after the refusal of a write, but not keep a part.
        let replies = if run.bytes > MAX_SCRIPT_EFFECT_BYTES { Err(too_much()) } else { replies };
        let replies = if run.is_elsewhere { Err(Reply::error(ELSEWHERE)) } else { replies };
        let (steps, looked_at) = (run.steps, run.looked_at.into_iter().collect());
        let (steps, script) = match replies {
            Ok(mut replies) => {
                let only = if program.is_transaction { None } else { replies.pop() };
                let reply = only.unwrap_or(Reply::Array(replies));
                (steps, ScriptResult { reply, looked_at })
            }
            Err(refusal) => {
                // The copy has what is not to take effect. The next program needs another one.
                run.sandbox.entries = usize::MAX;
                (Vec::new(), ScriptResult { reply: refusal, looked_at: Vec::new() })
            }
        };
        Transaction { watches: program.watches.clone(), steps, script: Some(script) }
    }
}

fn too_much() -> Reply {
    Reply::error(format!(
        "ERR a script writes at most {MAX_SCRIPT_EFFECT_BYTES} bytes; nothing of it was applied: do less at once"
    ))
}

/// One program at work.
struct Run<'a> {
    sandbox: &'a mut Sandbox,
    originals: Option<Originals<'a>>,
    /// Whether it has met a key of another shard.
    is_elsewhere: bool,
    steps: Vec<Step>,
    bytes: usize,
    looked_at: BTreeSet<Bytes>,
}

impl Run<'_> {
    fn has(&self, slots: Option<Vec<Slot>>) -> bool {
        let state = &self.sandbox.state;
        let (first, count) = (state.first_slot().0, state.slot_count());
        match slots {
            Some(slots) => slots.iter().all(|slot| slot.0.wrapping_sub(first) < count),
            None => count == SLOT_COUNT && self.originals.is_none(),
        }
    }

    fn look_at(&mut self, keys: Vec<&Bytes>) {
        for key in keys {
            if self.looked_at.insert(key.clone())
                && let Some(item) = self.originals.as_mut().and_then(|original| original(key))
            {
                self.sandbox.state.put(key, item);
            }
        }
    }

    fn carry_out(&mut self, step: Step) -> Reply {
        match step {
            _ if self.originals.is_some() && !names_its_keys(&step) => {
                Reply::error(format!("ERR {KEY_SPACE}"))
            }
            publish @ Step::Publish(_) => {
                self.steps.push(publish);
                Reply::Int(0)
            }
            Step::Read(read) => {
                self.look_at(query::keys_of(&read).unwrap_or_default());
                query::read(&self.sandbox.state, self.sandbox.at.wall_ms(), &read).reply
            }
            Step::Write(write) => {
                self.look_at(arbitration::keys_of(&write));
                if self.originals.is_some() {
                    let (reply, writes) = apply_split(&mut self.sandbox.state, self.sandbox.at, &write);
                    self.steps
                        .extend(writes.into_iter().map(|write| Step::Write(as_answered(write, &reply))));
                    return reply;
                }
                let reply = self.sandbox.write(&write);
                if !reply.is_error() {
                    self.steps.push(Step::Write(as_answered(write, &reply)));
                }
                reply
            }
        }
    }
}

fn names_its_keys(step: &Step) -> bool {
    match step {
        Step::Read(read) => query::keys_of(read).is_some(),
        Step::Write(Write::Selection(SelectionWrite::Sorted { query, .. })) => !query.looks_elsewhere(),
        Step::Write(write) => !arbitration::keys_of(write).is_empty(),
        Step::Publish(_) => true,
    }
}

/// The script knows the id of an entry by now, so the entry must get that one.
fn as_answered(mut write: Write, reply: &Reply) -> Write {
    if let (Write::Stream(StreamWrite::Add { id, .. }), Reply::Bulk(text)) = (&mut write, reply)
        && let Some(answered) = StreamId::parse(text, 0)
    {
        *id = NewId::Given(answered);
    }
    write
}

/// The data as one script of a program sees it.
struct OfScript<'a, 'b> {
    run: &'a mut Run<'b>,
    script: &'a Script,
    calls: u64,
}

const NOT_ALLOWED: &str = "ERR This Redis command is not allowed from script";

impl OfScript<'_, '_> {
    /// The answer to a command that is not about keys; `None` if it is.
    fn own(&mut self, argv: &[Bytes]) -> Option<Reply> {
        let Some(row) = lookup(&argv[0]) else {
            return Some(Reply::error("ERR Unknown Redis command called from script"));
        };
        match (row.name, argv) {
            ("time", [_]) => {
                let ms = self.time_ms();
                let part = |number: u64| Reply::bulk(number.to_string());
                Some(Reply::Array(vec![part(ms / 1_000), part(ms % 1_000 * 1_000)]))
            }
            ("ping", [_]) => Some(Reply::Simple("PONG")),
            ("echo" | "ping", [_, message]) => Some(Reply::Bulk(message.clone())),
            ("publish" | "spublish", [_, channel, message]) => {
                let (channel, message, is_sharded) =
                    (channel.clone(), message.clone(), row.name == "spublish");
                Some(self.run.carry_out(Step::Publish(Publication { channel, message, is_sharded })))
            }
            ("select", [_, number]) if **number == *self.script.database.number().to_string().as_bytes() => {
                Some(Reply::OK)
            }
            ("xread" | "xreadgroup", [_, words @ ..]) if blocks(words) => Some(Reply::error(format!(
                "ERR {} command is not allowed with BLOCK option from scripts",
                row.name
            ))),
            _ if row.flags.contains(&"noscript") => Some(Reply::error(NOT_ALLOWED)),
            _ if matches!(row.family, Family::Data(_)) || !row.subcommands().is_empty() => None,
            _ => Some(Reply::error(NOT_ALLOWED)),
        }
    }
}

fn blocks(words: &[Bytes]) -> bool {
    let options = words.iter().take_while(|word| !word.eq_ignore_ascii_case(b"streams"));
    options.into_iter().any(|word| word.eq_ignore_ascii_case(b"block"))
}

/// Scripts compare the texts of some refusals.
fn as_scripts_know_it(refusal: Reply) -> Reply {
    match &refusal {
        Reply::Error(text) if text.starts_with("ERR wrong number of arguments") => {
            Reply::error("ERR Wrong number of args calling Redis command from script")
        }
        Reply::Error(text) if text.starts_with("ERR not supported yet") => Reply::error(NOT_ALLOWED),
        _ => refusal,
    }
}

impl Data for OfScript<'_, '_> {
    fn call(&mut self, argv: &[Bytes]) -> Reply {
        if let Some(reply) = self.own(argv) {
            return reply;
        }
        let command = match parse_in(self.script.database, argv) {
            Ok(command) => command,
            Err(refusal) => return as_scripts_know_it(refusal),
        };
        if command.protocol() > self.run.sandbox.protocol.max(Versions::TOGETHER) {
            return Reply::error(format!("TRYAGAIN {TOO_EARLY}"));
        }
        if !self.run.has(command.slots()) {
            if command.slots().is_none() {
                return Reply::error(format!("ERR {KEY_SPACE}"));
            }
            self.run.is_elsewhere = true;
            return Reply::error(ELSEWHERE);
        }
        let Some(step) = command.into_step() else {
            return Reply::error(NOT_ALLOWED);
        };
        if let Step::Write(write) = &step {
            if !self.script.may_write {
                return Reply::error("ERR Write commands are not allowed from read-only scripts.");
            }
            self.run.bytes += write.weight_bytes();
            if self.run.bytes > MAX_SCRIPT_EFFECT_BYTES {
                return too_much();
            }
        }
        self.calls += 1;
        self.run.carry_out(step.seeded(self.script.seed.wrapping_add(self.calls)))
    }

    fn time_ms(&self) -> u64 {
        self.run.sandbox.at.wall_ms()
    }
}
