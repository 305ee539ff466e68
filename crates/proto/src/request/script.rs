//! Client scripts, their budget, and the interface to the interpreter.
//!
//! The leader of one shard runs a script once. The log records the script's writes and its reply
//! (`ops::Transaction`), so replicas never run it. This crate is independent of the language: the
//! driver passes the core an [`Interpreter`], whose result depends only on its arguments. The one
//! exception is [`Exceeded::CpuTime`].

use crate::acl::Rights;
use crate::ids::{GroupId, Slot};
use crate::limits::{
    DEFAULT_SCRIPT_BUDGET, MAX_SCRIPT_CPU_MS, MAX_SCRIPT_EFFECT_BYTES, MAX_SCRIPT_GROWTH_BYTES,
    MAX_SCRIPT_KEY_BYTES, MAX_SCRIPT_MEMORY_BYTES, MAX_SCRIPT_REPLY_BYTES,
};
use crate::ops::{Step, Watch, keys_of_step};
use crate::peer::sequencer::HOME;
use crate::peer::versions::Versions;
use crate::request::script_calls::Detail;
use crate::request::script_header::{ALLOW_OOM, Header};
use crate::resp::Version;
use crate::scaling::Limit;
use crate::values::database::Database;
use crate::values::reply::Reply;
use crate::values::slots::slot_of;
use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::sync::Arc;

/// A script with its arguments.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Script {
    /// The source code.
    pub source: Bytes,
    /// The declared keys, without their database tag.
    pub keys: Vec<Bytes>,
    /// Its other arguments.
    pub arguments: Vec<Bytes>,
    /// The database of its client.
    pub database: Database,
    /// Whether it may write.
    pub may_write: bool,
    /// The seed for random choices.
    pub seed: u64,
    /// The permissions of its user. `None` allows everything. [`Part`] encodes them.
    #[serde(skip)]
    pub rights: Option<Arc<Rights>>,
}

impl Script {
    /// The approximate size in bytes.
    pub fn weight_bytes(&self) -> usize {
        let all = |words: &[Bytes]| words.iter().map(|word| word.len() + 16).sum::<usize>();
        let rights = self.rights.as_ref().map_or(0, |rights| rights.weight_bytes());
        64 + self.source.len() + all(&self.keys) + all(&self.arguments) + rights
    }
}

/// A script, or a transaction that contains scripts. The shard leader runs it before it builds the
/// log entry.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Program {
    /// If one of these keys has changed, nothing runs.
    pub watches: Vec<Watch>,
    /// In order.
    pub parts: Vec<Part>,
    /// Whether the reply is an array of all parts' replies. Otherwise it is the reply of the only
    /// part.
    pub is_transaction: bool,
}

/// A part of a program.
#[derive(Clone, Debug, PartialEq)]
pub enum Part {
    /// One operation.
    Step(Step),
    /// A script.
    Script(Script),
    /// Returns the stored names of the keys that the earlier parts have read. It is the last part,
    /// and makes the reply an array.
    ListReads,
    /// Has no reply of its own, but attaches `ScriptCalls` to that of the program.
    ListCalls(Detail),
}

/// The encoding of a [`Part`]. A script without rights keeps the form that earlier releases stored.
#[derive(Serialize, Deserialize)]
enum EncodedPart<Step, Script, Rights> {
    Step(Step),
    Script(Script),
    ScriptWithRights(Script, Rights),
    ListReads,
    ListCalls(Detail),
}

impl Serialize for Part {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let encoded = match self {
            Part::Step(step) => EncodedPart::Step(step),
            Part::ListReads => EncodedPart::ListReads,
            Part::ListCalls(detail) => EncodedPart::ListCalls(*detail),
            Part::Script(script) => match script.rights.as_deref() {
                Some(rights) => EncodedPart::ScriptWithRights(script, rights),
                None => EncodedPart::Script(script),
            },
        };
        encoded.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Part {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Part, D::Error> {
        Ok(match EncodedPart::<Step, Script, Rights>::deserialize(deserializer)? {
            EncodedPart::Step(step) => Part::Step(step),
            EncodedPart::ListReads => Part::ListReads,
            EncodedPart::ListCalls(detail) => Part::ListCalls(detail),
            EncodedPart::Script(script) => Part::Script(script),
            EncodedPart::ScriptWithRights(script, rights) => {
                Part::Script(Script { rights: Some(Arc::new(rights)), ..script })
            }
        })
    }
}

impl Program {
    /// The first bytes of its first script, for the log.
    pub fn beginning_of_script(&self) -> Option<Bytes> {
        const SHOWN_BYTES: usize = 80;
        self.parts.iter().find_map(|part| match part {
            Part::Script(script) => {
                Some(Bytes::copy_from_slice(&script.source[..script.source.len().min(SHOWN_BYTES)]))
            }
            Part::Step(_) | Part::ListReads | Part::ListCalls(_) => None,
        })
    }

    /// The slot of its declared keys and numbered databases, if they have exactly one.
    pub fn only_slot(&self) -> Option<Slot> {
        let mut slots: Vec<Slot> = self.watches.iter().map(|watch| slot_of(&watch.key)).collect();
        for part in &self.parts {
            match part {
                Part::Script(script) => {
                    slots.extend(script.database.slot());
                    slots.extend(script.keys.iter().map(|key| slot_of(&script.database.stored(key))));
                }
                Part::Step(step) => slots.extend(keys_of_step(step)?.into_iter().map(|key| slot_of(key))),
                Part::ListReads | Part::ListCalls(_) => {}
            }
        }
        slots.dedup();
        if let [only] = slots[..] { Some(only) } else { None }
    }

    /// Whether it may go on at the sequencer although it has a request ID and began in this group.
    /// Both paths must use the same dedup table.
    pub fn can_take_id_to_sequencer(&self, group: GroupId, protocol: u8) -> bool {
        group == HOME && protocol >= Versions::HOME_REQUEST_IDS && self.only_slot().is_none()
    }

    /// Whether it contains a script.
    pub fn has_script(&self) -> bool {
        self.parts.iter().any(|part| matches!(part, Part::Script(_)))
    }

    /// Whether its last part is [`Part::ListReads`].
    pub fn lists_reads(&self) -> bool {
        matches!(self.parts.last(), Some(Part::ListReads))
    }

    /// What its reply tells about the calls of its scripts.
    pub fn lists_calls(&self) -> Option<Detail> {
        self.parts
            .iter()
            .rev()
            .find_map(|part| if let Part::ListCalls(detail) = part { Some(*detail) } else { None })
    }

    /// Whether it has scripts, and all have the flag `allow-oom`.
    pub fn allows_oom(&self) -> bool {
        let allows = |part: &Part| match part {
            Part::Script(script) => {
                Header::of(&script.source).is_some_and(|header| header.has_flag(ALLOW_OOM))
            }
            Part::Step(_) | Part::ListReads | Part::ListCalls(_) => true,
        };
        self.has_script() && self.parts.iter().all(allows)
    }

    /// Whether it may write.
    pub fn may_write(&self) -> bool {
        self.parts.iter().any(|part| match part {
            Part::Step(step) => matches!(step, Step::Write(_)),
            Part::Script(script) => script.may_write,
            Part::ListReads | Part::ListCalls(_) => false,
        })
    }

    /// The approximate size in bytes.
    pub fn weight_bytes(&self) -> usize {
        let part = |part: &Part| match part {
            Part::Step(step) => step.weight_bytes(),
            Part::Script(script) => script.weight_bytes(),
            Part::ListReads | Part::ListCalls(_) => 0,
        };
        64 + self.watches.iter().map(Watch::weight_bytes).sum::<usize>()
            + self.parts.iter().map(part).sum::<usize>()
    }
}

/// The limit that ended a script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exceeded {
    /// The budget of work units.
    Work,
    /// `MAX_SCRIPT_CPU_MS`.
    CpuTime,
    /// `MAX_SCRIPT_MEMORY_BYTES`.
    Memory,
    /// `MAX_SCRIPT_REPLY_BYTES`.
    Reply,
    /// `MAX_SCRIPT_EFFECT_BYTES`.
    Effects,
    /// `MAX_SCRIPT_GROWTH_BYTES`.
    Growth,
    /// `MAX_SCRIPT_KEY_BYTES`.
    Keys,
    /// The result would be discarded: the program lacks a key, or its inputs must be confirmed
    /// first.
    Stopped,
    /// A command or a library function has met a limit. The interpreter has its error.
    Other,
}

/// The work that the scripts of one program may do together. The interpreter charges for Lua, and
/// the shard for commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    /// Work units in total.
    pub limit: u64,
    /// Work units charged so far.
    pub used: u64,
    /// Beyond this many work units, the program is [`Exceeded::Stopped`].
    pub allowance: u64,
    /// The CPU clock when the interpreter first read it for this program. The core never reads it.
    pub cpu_start_ns: Option<u64>,
    /// The first limit that was exceeded. From then on nothing runs, and the program has no effect.
    pub exceeded: Option<Exceeded>,
}

impl Budget {
    /// An unused budget of `limit` work units.
    pub fn new(limit: u64) -> Budget {
        Budget { limit, used: 0, allowance: u64::MAX, cpu_start_ns: None, exceeded: None }
    }

    /// Charges work units.
    pub fn spend(&mut self, units: u64) {
        self.used = self.used.saturating_add(units);
        if self.used > self.limit {
            self.exceed(Exceeded::Work);
        } else if self.used > self.allowance {
            self.exceed(Exceeded::Stopped);
        }
    }

    /// Ends the program, unless another limit already has.
    pub fn exceed(&mut self, limit: Exceeded) {
        self.exceeded.get_or_insert(limit);
    }

    /// The CPU time that goes with this budget.
    pub fn cpu_limit_ms(&self) -> u64 {
        MAX_SCRIPT_CPU_MS.max(self.limit.saturating_mul(MAX_SCRIPT_CPU_MS) / DEFAULT_SCRIPT_BUDGET)
    }

    /// The error for the client, if a limit was exceeded.
    pub fn error(&self) -> Option<Reply> {
        const RAISE: &str = "do less in one script, or raise script-budget";
        const SPLIT: &str = "do less in one script";
        let exceeded = self.exceeded?;
        let (what, advice) = match exceeded {
            Exceeded::Work => (format!("script exceeded its budget of {} work units", self.limit), RAISE),
            Exceeded::CpuTime => {
                (format!("script exceeded its budget of {} ms of CPU time", self.cpu_limit_ms()), RAISE)
            }
            Exceeded::Memory => {
                (format!("script needed more than {MAX_SCRIPT_MEMORY_BYTES} bytes of memory"), SPLIT)
            }
            Exceeded::Reply => {
                (format!("a script returns at most {MAX_SCRIPT_REPLY_BYTES} bytes"), "return less at once")
            }
            Exceeded::Effects => {
                (format!("a script writes at most {MAX_SCRIPT_EFFECT_BYTES} bytes, messages included"), SPLIT)
            }
            Exceeded::Growth => {
                (format!("a script grows the data by at most {MAX_SCRIPT_GROWTH_BYTES} bytes"), SPLIT)
            }
            Exceeded::Other => ("script exceeded a limit".to_owned(), SPLIT),
            Exceeded::Stopped => ("script was stopped".to_owned(), "retry it"),
            Exceeded::Keys => {
                (format!("a script uses at most {MAX_SCRIPT_KEY_BYTES} bytes of key names"), SPLIT)
            }
        };
        let text = format!("ERR {what}; nothing was applied: {advice}");
        Some(Reply::Error(match exceeded {
            Exceeded::Work => Limit::ScriptBudget.marked(text),
            Exceeded::Memory => Limit::ScriptMemory.marked(text),
            Exceeded::Reply => Limit::ScriptReply.marked(text),
            Exceeded::Effects => Limit::ScriptEffects.marked(text),
            Exceeded::Growth => Limit::ScriptGrowth.marked(text),
            Exceeded::Keys => Limit::ScriptKeys.marked(text),
            Exceeded::CpuTime | Exceeded::Stopped | Exceeded::Other => text,
        }))
    }
}

/// The data of one shard, as a script sees it.
pub trait Data {
    /// Executes a command, with its name as the first word. `version` is the protocol in whose form
    /// the script wants the reply.
    fn call(&mut self, argv: &[Bytes], version: Version) -> Reply;

    /// The time in milliseconds since the Unix epoch. It is frozen while a script runs.
    fn time_ms(&self) -> u64;

    /// The budget of the program that the script is part of. `call` charges it too.
    fn budget(&mut self) -> &mut Budget;
}

/// The end of the error for a script's command that the core cannot serve.
pub const NODE_COMMAND: &str =
    "it applies to one node or connection, and a script runs on its shard's leader; send it directly";

/// Runs scripts.
pub trait Interpreter: Send {
    /// Returns the script's reply, or `Err` if it exceeded a limit, in which case it has no effect.
    fn run(&mut self, script: &Script, data: &mut dyn Data) -> Result<Reply, Reply>;

    /// The work units that the next program gets.
    fn budget_units(&self) -> u64 {
        DEFAULT_SCRIPT_BUDGET
    }
}
