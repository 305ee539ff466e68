//! A client's data command, parsed and checked against the limits, before it is routed.
//!
//! The frontends build these (the Redis frontend with `commands::parse`, the HTTP frontend
//! directly) and pass them to the core. There `coordinator` splits them by shard, sends the
//! parts and gathers the replies.
//!
//! The frontends execute connection and server commands (PING, CLIENT, INFO, CLUSTER SLOTS…)
//! themselves.

use crate::ids::Slot;
use crate::limits::MAX_VALUE_BYTES;
use crate::log::entry::ClientRequestId;
use crate::ops::{
    ItemPart, KeyRead, KeySpaceRead, KeyWrite, Read, ReadScope, Step, StreamWrite, StringRead, StringWrite,
    TypeFilter, Watch, Write, scope_of, single_key,
};
use crate::peer::blocking::Blocking;
use crate::peer::subscribers::ToSubscribers;
use crate::request::level::{Ladder, Level};
use crate::request::script::Script;
use crate::request::script_calls::Detail;
use crate::values::database::Database;
use crate::values::slots::slot_of;
use crate::watch::WatchRequest;
use bytes::Bytes;

/// A data command, as the coordinator receives it.
#[derive(Clone, Debug, PartialEq)]
pub enum Command {
    /// A read whose keys all live in `slot`.
    Read {
        /// The slot of its keys.
        slot: Slot,
        /// The operation.
        read: Read,
    },
    /// A write whose keys all live in `slot`.
    Write {
        /// The slot of its keys.
        slot: Slot,
        /// The operation.
        write: Write,
    },
    /// MGET over any shards.
    MGet {
        /// In the order of the reply.
        keys: Vec<Bytes>,
    },
    /// MSET over any shards. At the weak levels, each key is a write of its own.
    MSet {
        /// Keys and values. If a key is repeated, its last value wins.
        pairs: Vec<(Bytes, Bytes)>,
    },
    /// DEL and UNLINK over any shards. At the weak levels, each key is a write of its own.
    Del {
        /// The keys.
        keys: Vec<Bytes>,
    },
    /// EXISTS and TOUCH over any shards.
    Exists {
        /// The keys. Repeated ones count each time.
        keys: Vec<Bytes>,
    },
    /// DBSIZE of database 0: the sum over all shards. In other databases, DBSIZE, KEYS, SCAN and
    /// RANDOMKEY are reads of one slot.
    DbSize,
    /// KEYS.
    Keys {
        /// A glob pattern.
        pattern: Bytes,
    },
    /// SCAN: it begins at the shard of the cursor's slot.
    Scan {
        /// 0 to start.
        cursor: u64,
        /// About how many keys to examine.
        count: u32,
        /// A glob pattern.
        pattern: Option<Bytes>,
        /// Only keys of this type.
        type_filter: Option<TypeFilter>,
    },
    /// RANDOMKEY.
    RandomKey,
    /// FLUSHALL.
    FlushAll,
    /// FLUSHDB of database 0.
    FlushMain,
    /// EXEC: all of them take effect, or none.
    Transaction {
        /// If one of these keys has changed, nothing happens.
        watches: Vec<Watch>,
        /// In order.
        commands: Vec<Command>,
    },
    /// WATCH: the versions of these keys, over any shards.
    Watch {
        /// The keys.
        keys: Vec<Bytes>,
    },
    /// The versions of these keys and a part of their values, over any shards: DESCRIBE.
    Items {
        /// The keys.
        keys: Vec<Bytes>,
        /// The part.
        part: ItemPart,
    },
    /// EVAL.
    Script(Box<Script>),
    /// A blocking command. It starts after all earlier commands have completed.
    Blocking(Box<Blocking>),
    /// A read of change streams. It starts after all earlier commands have completed.
    Changes(Box<WatchRequest>),
    /// PUBLISH and PUBSUB. They start after all earlier commands have completed.
    ToSubscribers(ToSubscribers),
    /// A command that needs all its keys at once, although they are in several slots. If they are
    /// also in several shards, the sequencer runs it on copies of the keys. Some reads are split
    /// instead ([`Across::is_divisible`]).
    Across(Box<Across>),
    /// SESSION TOKEN: the connection's session as a token, after all earlier commands have
    /// completed.
    SessionToken,
    /// SESSION RESUME: the connection's session joins the session of this token.
    SessionResume {
        /// As the client sent it.
        token: Bytes,
    },
    /// WAIT: the number of nodes that hold the connection's writes, after all earlier commands have
    /// completed.
    Wait {
        /// Reply as soon as the writes are on this many nodes, not counting the node that accepted
        /// each write.
        nodes: usize,
        /// Otherwise reply after this many milliseconds.
        timeout_ms: u64,
    },
}

/// A command on keys of several slots.
#[derive(Clone, Debug, PartialEq)]
pub struct Across {
    /// The keys that it names.
    pub keys: Vec<Bytes>,
    /// The operation, to run on a state that has all the keys.
    pub step: Step,
}

impl Across {
    /// Whether it is a SORT whose patterns may name keys of any shard.
    pub fn reads_any_key(&self) -> bool {
        self.step.sort_with_lookups().is_some()
    }

    /// Whether each key is independent of the others, so that the coordinator sends every shard its
    /// part and copies no values.
    pub fn is_divisible(&self) -> bool {
        self.reads_streams() || self.step.as_json_mget().is_some()
    }

    /// Whether it reads streams, with or without a group.
    pub fn reads_streams(&self) -> bool {
        matches!(
            self.step,
            Step::Read(Read::Stream(_)) | Step::Write(Write::Stream(StreamWrite::ReadGroup { .. }))
        )
    }
}

/// Whether these commands of a transaction support the weak levels, and all have the same key.
fn are_weak_steps(commands: &[Command]) -> bool {
    let key = commands.first().and_then(Command::weak_key);
    key.is_some() && commands.iter().all(|command| command.weak_key() == key)
}

impl Command {
    /// Whether it is a script, or a write of keys that does not block. A transaction may have a
    /// request ID too.
    pub fn takes_request_id(&self) -> bool {
        match self {
            Command::Write { .. } | Command::Script(_) | Command::MSet { .. } | Command::Del { .. } => true,
            Command::Across(across) => across.step.as_write().is_some(),
            Command::Blocking(blocking) => blocking.as_single_write().is_some(),
            _ => false,
        }
    }

    /// The only key of a command that supports the weak levels.
    fn weak_key(&self) -> Option<&Bytes> {
        let keys = match self {
            Command::Write { write, .. } if write.supports_weak_levels() => return single_key(write),
            Command::Read { read, .. } if let ReadScope::Keys(keys) = scope_of(read) => keys,
            Command::Del { keys } | Command::Exists { keys } | Command::MGet { keys } => keys,
            _ => return None,
        };
        if keys.len() == 1 { keys.first() } else { None }
    }

    /// The command for an operation that needs all these keys.
    pub fn of_keys(keys: Vec<Bytes>, step: Step) -> Command {
        let first = keys.first().map(|key| slot_of(key));
        match (first.filter(|slot| keys[1..].iter().all(|key| slot_of(key) == *slot)), step) {
            (Some(slot), Step::Read(read)) => Command::Read { slot, read },
            (Some(slot), Step::Write(write)) => Command::Write { slot, write },
            (_, step) => Command::Across(Box::new(Across { keys, step })),
        }
    }

    /// The total length of the large values that it stores.
    #[inline]
    pub fn large_value_bytes(&self) -> usize {
        let large = |value: &Bytes| if value.len() > MAX_VALUE_BYTES { value.len() } else { 0 };
        let of_write = |write: &Write| write.values().into_iter().map(large).sum();
        match self {
            Command::Write { write, .. } => of_write(write),
            Command::Across(across) => across.step.as_write().map_or(0, of_write),
            Command::MSet { pairs } => pairs.iter().map(|(_, value)| large(value)).sum(),
            Command::Transaction { commands, .. } => commands.iter().map(Command::large_value_bytes).sum(),
            _ => 0,
        }
    }

    /// Whether the command supports this level. A write whose reply is a decision (a condition, a
    /// pop) requires at least sequential. Commands that list or count keys see only committed
    /// state, so at causal a session could miss its own tentative writes.
    pub fn has(&self, level: Level) -> bool {
        match self {
            _ if level.is_weak() && self.large_value_bytes() > 0 => false,
            Command::Write { write, .. } => !level.is_weak() || write.supports_weak_levels(),
            Command::Across(across) if across.is_divisible() && matches!(across.step, Step::Read(_)) => true,
            Command::Transaction { commands, watches, .. } => {
                !level.is_weak() || watches.is_empty() && are_weak_steps(commands)
            }
            Command::FlushAll
            | Command::FlushMain
            | Command::Script(_)
            | Command::Blocking(_)
            | Command::Across(_)
            | Command::Items { .. } => !level.is_weak(),
            Command::Read { read, .. } => level != Level::Causal || !read.is_keyspace_read(),
            Command::DbSize | Command::Keys { .. } | Command::Scan { .. } | Command::RandomKey => {
                level != Level::Causal
            }
            Command::MGet { .. }
            | Command::MSet { .. }
            | Command::Del { .. }
            | Command::Exists { .. }
            | Command::Watch { .. }
            | Command::ToSubscribers(_)
            | Command::SessionToken
            | Command::SessionResume { .. }
            | Command::Changes(_)
            | Command::Wait { .. } => true,
        }
    }

    /// Whether it is of a kind that can change keys.
    fn may_write(&self) -> bool {
        match self {
            Command::Write { .. }
            | Command::MSet { .. }
            | Command::Del { .. }
            | Command::FlushAll
            | Command::FlushMain
            | Command::Script(_)
            | Command::Blocking(_)
            | Command::Items { .. }
            | Command::Transaction { .. } => true,
            Command::Across(across) => !matches!(across.step, Step::Read(_)),
            Command::Read { .. }
            | Command::MGet { .. }
            | Command::Exists { .. }
            | Command::DbSize
            | Command::Keys { .. }
            | Command::Scan { .. }
            | Command::RandomKey
            | Command::Watch { .. }
            | Command::ToSubscribers(_)
            | Command::SessionToken
            | Command::SessionResume { .. }
            | Command::Changes(_)
            | Command::Wait { .. } => false,
        }
    }

    /// Makes its scripts read-only. Returns `false` if it could still change a key or a library.
    /// Stored scripts are not data, and clients need them to read.
    #[must_use]
    pub fn restrict_to_reads(&mut self) -> bool {
        match self {
            Command::Script(script) => {
                script.may_write = false;
                true
            }
            Command::Transaction { commands, .. } => commands.iter_mut().all(Command::restrict_to_reads),
            Command::Write { write, .. } => {
                single_key(write).is_some_and(|key| Database::of(key) == Database::SCRIPTS)
            }
            Command::Blocking(blocking) => matches!(blocking.clone().into_one(), Some(Step::Read(_))),
            Command::Items { .. } => true,
            other => !other.may_write(),
        }
    }

    /// Moves a command that was parsed for database 0 to another database. Its keys already have
    /// the tag.
    pub(crate) fn within(self, database: Database) -> Command {
        let Some(slot) = database.slot() else { return self };
        let read = |read| Command::Read { slot, read: Read::Key(KeyRead::Database { database, read }) };
        match self {
            Command::DbSize => read(KeySpaceRead::Count),
            Command::Keys { pattern } => read(KeySpaceRead::Keys { pattern }),
            Command::Scan { cursor, count, pattern, type_filter } => {
                read(KeySpaceRead::Scan { cursor, count, pattern, type_filter })
            }
            Command::RandomKey => read(KeySpaceRead::RandomKey { seed: 0 }),
            Command::FlushMain => {
                Command::Write { slot, write: Write::Key(KeyWrite::FlushDatabase { database }) }
            }
            Command::Script(script) => Command::Script(Box::new(Script { database, ..*script })),
            other => other,
        }
    }

    /// The slots of its keys; `None` if it may access any key, or applies to a connection.
    pub fn slots(&self) -> Option<Vec<Slot>> {
        let of = |keys: &[Bytes]| Some(keys.iter().map(|key| slot_of(key)).collect());
        match self {
            Command::Read { slot, .. } | Command::Write { slot, .. } => Some(vec![*slot]),
            Command::MGet { keys }
            | Command::Del { keys }
            | Command::Exists { keys }
            | Command::Watch { keys }
            | Command::Items { keys, .. } => of(keys),
            Command::Across(across) if !across.reads_any_key() => of(&across.keys),
            Command::MSet { pairs } => Some(pairs.iter().map(|(key, _)| slot_of(key)).collect()),
            Command::Blocking(blocking) => Some(blocking.slots()),
            Command::ToSubscribers(_) => Some(Vec::new()),
            _ => None,
        }
    }

    /// The command as one operation, for a shard that has all its slots. `None` if it has no such
    /// form.
    pub fn into_step(self) -> Option<Step> {
        let of_main = |read| Step::Read(Read::Key(KeyRead::Database { database: Database::MAIN, read }));
        Some(match self {
            Command::Read { read, .. } => Step::Read(read),
            Command::Write { write, .. } => Step::Write(write),
            Command::Across(across) => across.step,
            Command::MGet { keys } => Step::Read(Read::String(StringRead::MGet { keys })),
            Command::Exists { keys } => Step::Read(Read::Key(KeyRead::Exists { keys })),
            Command::Items { keys, part } => Step::Read(Read::Key(KeyRead::Items { keys, part })),
            Command::MSet { pairs } => Step::Write(Write::String(StringWrite::MSet { pairs })),
            Command::Del { keys } => Step::Write(Write::Key(KeyWrite::Del { keys })),
            Command::DbSize => of_main(KeySpaceRead::Count),
            Command::Keys { pattern } => of_main(KeySpaceRead::Keys { pattern }),
            Command::Scan { cursor, count, pattern, type_filter } => {
                of_main(KeySpaceRead::Scan { cursor, count, pattern, type_filter })
            }
            Command::RandomKey => of_main(KeySpaceRead::RandomKey { seed: 0 }),
            Command::FlushAll => Step::Write(Write::Key(KeyWrite::Flush)),
            Command::FlushMain => {
                Step::Write(Write::Key(KeyWrite::FlushDatabase { database: Database::MAIN }))
            }
            // Nothing blocks inside a transaction.
            Command::Blocking(blocking) => blocking.into_one()?,
            Command::ToSubscribers(ToSubscribers::Publish(publication)) => Step::Publish(publication),
            Command::ToSubscribers(_)
            | Command::Transaction { .. }
            | Command::Watch { .. }
            | Command::Script(_)
            | Command::SessionToken
            | Command::SessionResume { .. }
            | Command::Changes(_)
            | Command::Wait { .. } => return None,
        })
    }

    /// The levels that the command supports, strongest first.
    pub fn levels(&self) -> impl Iterator<Item = Level> + '_ {
        Level::ALL.into_iter().filter(|level| self.has(*level))
    }
}

/// The session that a request belongs to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum InSession {
    /// The session of its connection.
    #[default]
    Connection,
    /// The session of this token, or of several joined with `.`, as the client sent it. `new` is a
    /// session without dependencies. The connection's own session does not change.
    Token(Bytes),
}

/// A command with the options that a client may set for one request.
#[derive(Clone, Debug, PartialEq)]
pub struct Request {
    /// The command.
    pub command: Command,
    /// The levels at which the coordinator tries it.
    pub ladder: Ladder,
    /// The maximum age of the state that serves the request, in milliseconds by the wall clock of
    /// the receiving node. `None` means as old as the level allows.
    pub max_staleness_ms: Option<u64>,
    /// The session whose program order it belongs to.
    pub session: InSession,
    /// Whether the reply includes the session token.
    pub wants_token: bool,
    /// Whether that token is wanted without the key's version.
    pub ignores_version: bool,
    /// The deadline in milliseconds. `None` means `DEFAULT_DEADLINE_MS`.
    pub deadline_ms: Option<u64>,
    /// Whether the client named a level. If so, quorum loss is reported as NOQUORUM; otherwise as
    /// CLUSTERDOWN, which Redis clients retry.
    pub level_chosen: bool,
    /// The number of nodes on which a tentative write must be durable before the reply. `None`
    /// means one.
    pub acks: Option<u8>,
    /// The request ID of an idempotent write. The coordinator rejects it for cross-shard commands.
    pub client: Option<ClientRequestId>,
    /// Whether it follows the earlier requests of its connection only within each slot.
    pub is_ordered_by_slot: bool,
    /// Whether it counts as a use of its keys for eviction.
    pub touches: bool,
    /// Whether its client needs to know which keys its scripts read (`Achieved::script_reads`).
    pub lists_reads: bool,
    /// What its reply tells about the calls of its scripts ([`crate::request::script_calls`]).
    pub lists_calls: Option<Detail>,
    /// For a read of the key space: only the shards with these numbers.
    pub shards: Option<std::ops::Range<u16>>,
}

impl Request {
    /// Whether it can change keys through a log.
    pub fn may_write_strongly(&self) -> bool {
        self.command.may_write() && !self.ladder.strongest().is_weak()
    }

    /// A command without any options: linearizable, in its connection's session.
    pub fn new(command: Command) -> Request {
        Request {
            command,
            ladder: Ladder::default(),
            max_staleness_ms: None,
            session: InSession::Connection,
            wants_token: false,
            ignores_version: false,
            deadline_ms: None,
            level_chosen: false,
            acks: None,
            client: None,
            is_ordered_by_slot: false,
            touches: true,
            lists_reads: false,
            lists_calls: None,
            shards: None,
        }
    }
}
