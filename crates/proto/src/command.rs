//! A client's data command, parsed and within the limits, before it is routed.
//!
//! The fronts make these (the Redis front with `commands::parse`, the HTTP front directly) and hand
//! them to the core. There `node::coordinator` splits them by shard, sends the parts and gathers
//! the answers.
//!
//! Not here: commands about the connection or the server (PING, CLIENT, INFO, CLUSTER SLOTS…). The
//! fronts answer these themselves.

use crate::blocking::Blocking;
use crate::database::Database;
use crate::ids::Slot;
use crate::level::{Ladder, Level};
use crate::log_entry::ClientNumber;
use crate::ops::{
    HashRead, HashWrite, ItemPart, KeyRead, KeySpaceRead, KeyWrite, Read, Step, StreamWrite, StringRead,
    StringWrite, TypeFilter, Watch, Write,
};
use crate::script::Script;
use crate::slots::slot_of;
use crate::subscribers::ToSubscribers;
use crate::versions::Versions;
use bytes::Bytes;

/// A data command, as the coordinator takes it.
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
    /// MSET over any shards; atomic within a shard only.
    MSet {
        /// Keys and values. If a key is repeated, its last value wins.
        pairs: Vec<(Bytes, Bytes)>,
    },
    /// DEL and UNLINK over any shards; atomic within a shard only.
    Del {
        /// The keys.
        keys: Vec<Bytes>,
    },
    /// EXISTS and TOUCH over any shards.
    Exists {
        /// The keys. Repeated ones count each time.
        keys: Vec<Bytes>,
    },
    /// DBSIZE of database 0: the sum over all shards. The same commands to other databases are
    /// reads of one slot.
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
        /// About how many keys to look at.
        count: u32,
        /// A glob pattern.
        pattern: Option<Bytes>,
        /// Only keys of this type.
        type_filter: Option<TypeFilter>,
    },
    /// RANDOMKEY.
    RandomKey,
    /// FLUSHALL; atomic within a shard only.
    FlushAll,
    /// FLUSHDB of database 0; atomic within a shard only.
    FlushMain,
    /// EXEC: all of them take effect, or none.
    Transaction {
        /// If one of these keys has changed, nothing happens.
        watches: Vec<Watch>,
        /// In their order.
        commands: Vec<Command>,
    },
    /// WATCH: the versions of these keys, over any shards.
    Watch {
        /// The keys.
        keys: Vec<Bytes>,
    },
    /// The versions of these keys and a part of their values, over any shards. Commands over
    /// several shards begin with it (`node::coordinator`).
    Items {
        /// The keys.
        keys: Vec<Bytes>,
        /// The part.
        part: ItemPart,
    },
    /// EVAL.
    Script(Box<Script>),
    /// A command that waits for an element, after everything before it is answered.
    Blocking(Box<Blocking>),
    /// PUBLISH and PUBSUB, after everything before it is answered.
    ToSubscribers(ToSubscribers),
    /// A command that needs all its keys in one place, though they are in several slots. If they
    /// are in several shards too, the coordinator copies what it needs of them, and writes the
    /// result in a transaction. Reads of streams are split instead ([`Across::reads_streams`]).
    Across(Box<Across>),
    /// SESSION TOKEN: the connection's session as a token, after everything before it is answered.
    SessionToken,
    /// SESSION RESUME: the connection's session joins the session of this token.
    SessionResume {
        /// As the client sent it.
        token: Bytes,
    },
    /// WAIT: on how many nodes the connection's writes are, after everything before it is answered.
    Wait {
        /// The answer comes as soon as the writes are on so many nodes. The node that took each
        /// write does not count.
        nodes: usize,
        /// Or after this time, in milliseconds.
        timeout_ms: u64,
    },
}

/// A command on keys of several slots.
#[derive(Clone, Debug, PartialEq)]
pub struct Across {
    /// All its keys.
    pub keys: Vec<Bytes>,
    /// The command, for a place that has all of them.
    pub step: Step,
}

impl Across {
    /// Whether it reads streams, with or without a group. Each stream is independent of the others,
    /// so the coordinator sends every shard its part and copies no values.
    pub fn reads_streams(&self) -> bool {
        matches!(
            self.step,
            Step::Read(Read::Stream(_)) | Step::Write(Write::Stream(StreamWrite::ReadGroup { .. }))
        )
    }
}

impl Command {
    /// The command for an operation that needs all these keys.
    pub fn of_keys(keys: Vec<Bytes>, step: Step) -> Command {
        let first = keys.first().map(|key| slot_of(key));
        match (first.filter(|slot| keys[1..].iter().all(|key| slot_of(key) == *slot)), step) {
            (Some(slot), Step::Read(read)) => Command::Read { slot, read },
            (Some(slot), Step::Write(write)) => Command::Write { slot, write },
            (_, step) => Command::Across(Box::new(Across { keys, step })),
        }
    }

    /// Whether the command has a meaning at this level. A write whose answer is a decision (a
    /// condition, a pop) has none below sequential. Commands that list or count keys see committed
    /// state only, so at level causal a session could miss its own tentative writes.
    pub fn has(&self, level: Level) -> bool {
        match self {
            Command::Write { write, .. } => !level.is_weak() || write.has_meaning_below_sequential(),
            Command::Across(across) if matches!(across.step, Step::Read(Read::Stream(_))) => true,
            Command::FlushAll
            | Command::FlushMain
            | Command::Transaction { .. }
            | Command::Script(_)
            | Command::Blocking(_)
            | Command::Across(_)
            | Command::Items { .. } => !level.is_weak(),
            Command::Read { read, .. } => level != Level::Causal || !read.is_of_the_key_space(),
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
            | Command::Wait { .. } => true,
        }
    }

    /// The same command, parsed for database 0, in another one. Its keys have the tag already.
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

    /// The slots of its keys; `None` if it is about the whole key space, or about a connection.
    pub fn slots(&self) -> Option<Vec<Slot>> {
        let of = |keys: &[Bytes]| Some(keys.iter().map(|key| slot_of(key)).collect());
        match self {
            Command::Read { slot, .. } | Command::Write { slot, .. } => Some(vec![*slot]),
            Command::MGet { keys }
            | Command::Del { keys }
            | Command::Exists { keys }
            | Command::Watch { keys }
            | Command::Items { keys, .. } => of(keys),
            Command::Across(across) => of(&across.keys),
            Command::MSet { pairs } => Some(pairs.iter().map(|(key, _)| slot_of(key)).collect()),
            Command::Blocking(blocking) => Some(blocking.slots()),
            Command::ToSubscribers(_) => Some(Vec::new()),
            _ => None,
        }
    }

    /// The command as one operation, for a shard that has all its slots. `None` if it is none.
    pub fn into_step(self) -> Option<Step> {
        let of_main = |read| Step::Read(Read::Key(KeyRead::Database { database: Database::MAIN, read }));
        Some(match self {
            Command::Read { read, .. } => Step::Read(read),
            Command::Write { write, .. } => Step::Write(write),
            Command::Across(across) => across.step,
            Command::MGet { keys } => Step::Read(Read::String(StringRead::MGet { keys })),
            Command::Exists { keys } => Step::Read(Read::Key(KeyRead::Exists { keys })),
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
            // Nothing waits inside a transaction.
            Command::Blocking(blocking) => blocking.into_one()?,
            Command::ToSubscribers(ToSubscribers::Publish(publication)) => Step::Publish(publication),
            Command::ToSubscribers(_)
            | Command::Transaction { .. }
            | Command::Watch { .. }
            | Command::Items { .. }
            | Command::Script(_)
            | Command::SessionToken
            | Command::SessionResume { .. }
            | Command::Wait { .. } => return None,
        })
    }

    /// The first version of the protocol between nodes that has it. Nodes that speak an earlier one
    /// could not read it, in a message or in their log.
    pub fn protocol(&self) -> u8 {
        let is_later_read = |read: &Read| {
            matches!(
                read,
                Read::Stream(_)
                    | Read::Bitmap(_)
                    | Read::Selection(_)
                    | Read::Key(KeyRead::Database { .. } | KeyRead::Versions { .. })
            )
        };
        let is_later_write = |write: &Write| {
            matches!(
                write,
                Write::Stream(_)
                    | Write::Bitmap(_)
                    | Write::Selection(_)
                    | Write::Key(KeyWrite::FlushDatabase { .. })
            )
        };
        let is_later = match self {
            Command::Read { read: Read::Hash(HashRead::Ttl { .. } | HashRead::ScanNames { .. }), .. }
            | Command::Write {
                write: Write::Hash(HashWrite::Expire { .. } | HashWrite::Persist { .. }),
                ..
            } => return Versions::FIELD_EXPIRY,
            Command::Transaction { commands, .. } => {
                return commands.iter().map(Command::protocol).fold(Versions::TOGETHER, u8::max);
            }
            Command::Read { read, .. } => is_later_read(read),
            Command::Write { write, .. } => is_later_write(write),
            Command::Across(across) => match &across.step {
                Step::Read(read) => is_later_read(read),
                Step::Write(write) => is_later_write(write),
                Step::Publish(_) => true,
            },
            other => matches!(
                other,
                Command::FlushMain
                    | Command::Watch { .. }
                    | Command::Script(_)
                    | Command::Blocking(_)
                    | Command::ToSubscribers(_)
            ),
        };
        if is_later { Versions::TOGETHER } else { Versions::FIRST }
    }

    /// The levels at which the command has a meaning, the strongest first.
    pub fn levels(&self) -> impl Iterator<Item = Level> + '_ {
        Level::ALL.into_iter().filter(|level| self.has(*level))
    }
}

/// In which session a request is made.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum InSession {
    /// In the session of its connection.
    #[default]
    Connection,
    /// In the session of this token, or of several with `.` between them, as the client sent it;
    /// `new` is a session that depends on nothing. The connection's own session does not change.
    Token(Bytes),
}

/// A command with the options that a client may set for one request.
#[derive(Clone, Debug, PartialEq)]
pub struct Request {
    /// The command.
    pub command: Command,
    /// The levels at which the coordinator tries it.
    pub ladder: Ladder,
    /// How old the state that answers may be when the request reaches its node, in milliseconds by
    /// that node's wall clock. `None`: as old as the level allows.
    pub max_staleness_ms: Option<u64>,
    /// The session whose program order it belongs to.
    pub session: InSession,
    /// Whether the client wants the session's token with the answer.
    pub wants_token: bool,
    /// How long the client wants to wait, in milliseconds. `None` means `DEFAULT_DEADLINE_MS`.
    pub deadline_ms: Option<u64>,
    /// Whether the client named a level. If it did, a lost quorum is answered with NOQUORUM,
    /// otherwise with CLUSTERDOWN, after which Redis clients try again.
    pub level_chosen: bool,
    /// On how many nodes a tentative write must be durable before it is answered. `None` means one.
    pub acks: Option<u8>,
    /// The client's own number for a write, if it gave one. The coordinator refuses it for commands
    /// over several shards.
    pub client: Option<ClientNumber>,
}

impl Request {
    /// A command without any options: linearizable, in its connection's session.
    pub fn new(command: Command) -> Request {
        Request {
            command,
            ladder: Ladder::default(),
            max_staleness_ms: None,
            session: InSession::Connection,
            wants_token: false,
            deadline_ms: None,
            level_chosen: false,
            acks: None,
            client: None,
        }
    }
}
