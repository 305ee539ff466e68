//! The command table, and everything that is made from it: parsers, error texts, `COMMAND`, and the
//! list in `docs/reference/redis-protocol.md`.
//!
//! * `table`: one row for each command and subcommand.
//! * `strings`, `keys`, `sets`, `hashes`, `lists`, `sorted_sets`, `sorted_set_ranges`: from
//!   arguments to [`Command`]s, with errors in Redis's words.
//! * `streams`, `stream_groups`: entries, and the consumers that share them.
//! * `bitmaps`: bits of strings, and sketches. `selections`: places on the earth, and SORT.
//! * `consistency`: levels, for a connection or by a command's suffix.
//! * `levels`: at which levels each command has a meaning.
//! * `with`: the command that sets level, number and deadline of one request.
//! * `wait`: how many nodes hold a connection's writes. `scripts`: EVAL.
//! * `blocking`: pops that wait for an element. `subscribers`: messages between clients.
//! * `later`: commands of Redis that this version does not have.
//! * `describe`, `key_specs`, `counted_keys`, `syntax`, `help`: the replies to `COMMAND` and
//!   `HELP`.
//!
//! Invariant: a command that the table does not list exists nowhere. A front calls [`resolve`]
//! first and dispatches on the row.

mod arguments;
mod bitmaps;
mod blocking;
pub mod consistency;
mod key_positions;
mod describe;
mod field_expiries;
mod hashes;
mod help;
mod index;
mod key_specs;
mod keys;
mod unsupported;
mod levels;
mod lists;
pub mod number;
mod scripts;
mod geo;
mod sets;
mod sort;
mod sorted_set_ranges;
mod sorted_sets;
mod stream_groups;
mod streams;
mod strings;
mod pubsub;
mod syntax;
mod table;
mod wait;
mod with;

pub use describe::{
    command_count, command_docs, command_getkeys, command_getkeysandflags, command_info, command_list,
};
pub use help::help;
pub use unsupported::LATER;
pub use scripts::StoredCall;
pub use with::client_number;

use crate::command::{Command, Request};
use crate::database::{Database, TAG_BYTES};
use crate::limits::{MAX_KEY_BYTES, MAX_KEYS_PER_COMMAND};
use crate::reply::Reply;
use bytes::Bytes;

/// Makes a command of arguments whose number has been checked.
pub type Parser = fn(&Row, &[Bytes]) -> Result<Command, Reply>;

/// One command or subcommand.
#[derive(Clone, Copy, Debug)]
pub struct Row {
    /// In lower case. A subcommand is `container|subcommand`.
    pub name: &'static str,
    /// How many arguments there must be, the name (and the subcommand's) included. If negative,
    /// there may be more.
    pub arity: i32,
    /// The flags in `COMMAND`.
    pub flags: &'static [&'static str],
    /// The positions of its keys.
    pub keys: KeyRange,
    /// The group in Redis's documentation.
    pub group: &'static str,
    /// The version of Redis that introduced it; `quartet` for our own.
    pub since: &'static str,
    /// One sentence.
    pub summary: &'static str,
    /// The part of the node that answers it.
    pub family: Family,
}

/// The part of the node that answers a command.
#[derive(Clone, Copy, Debug)]
pub enum Family {
    /// The front, from the state of the connection.
    Connection,
    /// The front, from the state of the node.
    Server,
    /// The front, from the shard map.
    Cluster,
    /// The core, from the shards.
    Data(Parser),
    /// `WITH`: the core, after the front has read the options.
    Wrapper,
    /// MULTI, EXEC and the like: the front keeps the commands in between.
    Transaction,
    /// Scripts by their names: the front knows them, or asks the core.
    Scripts,
    /// DUMP and RESTORE: the front translates a value, and the core reads or writes it.
    Payload,
    /// SUBSCRIBE and the like: the front and the core keep who has subscribed.
    Subscription,
}

/// Positions of keys among the arguments, in the form of `COMMAND`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyRange {
    /// The first key's position; 0 if there are no keys.
    pub first: i32,
    /// The last key's position. If negative, it counts from the end.
    pub last: i32,
    /// The distance from one key to the next.
    pub step: i32,
}

impl KeyRange {
    /// No keys.
    pub const NONE: KeyRange = KeyRange { first: 0, last: 0, step: 0 };

    /// The key positions in a command of so many arguments.
    pub fn positions(self, arguments: usize) -> impl Iterator<Item = usize> {
        let count = i32::try_from(arguments).unwrap_or(i32::MAX);
        let last = if self.last < 0 { count + self.last } else { self.last.min(count - 1) };
        let first = if self.first == 0 { last + 1 } else { self.first };
        (first..=last).step_by(self.step.max(1) as usize).map(|at| at as usize)
    }
}

impl Row {
    /// The command whose subcommand this is.
    pub fn container(&self) -> Option<&'static str> {
        self.name.split_once('|').map(|(container, _)| container)
    }

    /// Its subcommands, in the order of the table.
    pub fn subcommands(&self) -> &'static [Row] {
        if matches!(self.family, Family::Data(_)) {
            return &[];
        }
        let Some(at) = index::place_of(self.name.as_bytes()) else { return &[] };
        let rest = &table()[at + 1..];
        let count = rest.iter().take_while(|row| row.container() == Some(self.name)).count();
        &rest[..count]
    }

    /// Whether so many arguments (name and subcommand included) are right.
    pub fn takes(&self, arguments: usize) -> bool {
        let wanted = self.arity.unsigned_abs() as usize;
        if self.arity < 0 { arguments >= wanted } else { arguments == wanted }
    }

    /// Whether its name may end in a level.
    pub fn takes_level(&self) -> bool {
        match self.family {
            Family::Data(_) => !self.is_of_its_connection(),
            Family::Scripts => self.calls_stored_script(),
            // The container of subcommands on keys.
            _ => self.subcommands().iter().any(|row| row.takes_level()),
        }
    }

    /// Whether the core answers it from the state of the connection, without a key or a level.
    pub fn is_of_its_connection(&self) -> bool {
        self.name.starts_with("session")
            || matches!(self.name, "wait" | "watch" | "publish" | "spublish")
            || self.name.starts_with("pubsub")
    }

    /// Whether it may change data.
    pub fn is_write(&self) -> bool {
        self.flags.contains(&"write")
    }
}

/// Every command and subcommand of this version, sorted by name. Subcommands follow their
/// container.
pub fn table() -> &'static [Row] {
    table::ROWS
}

/// The row of a command by its name in any case of letters; for a subcommand, by
/// `container|subcommand`. The name of a data command may end in a level: `get@sequential`.
pub fn lookup(name: &[u8]) -> Option<&'static Row> {
    let (name, level) = consistency::split(name);
    let row = &table()[index::place_of(name)?];
    (level.is_none() || row.takes_level()).then_some(row)
}

/// Finds the row for these arguments, subcommands included, and checks the number of arguments.
/// Otherwise returns the error for the client. `argv` is never empty.
pub fn resolve(argv: &[Bytes]) -> Result<&'static Row, Reply> {
    let Some(mut row) = lookup(&argv[0]).filter(|row| row.container().is_none()) else {
        return Err(unsupported::unknown(argv));
    };
    if argv.len() > 1 && !row.subcommands().is_empty() {
        let mut name = Vec::with_capacity(48);
        name.extend_from_slice(row.name.as_bytes());
        name.push(b'|');
        name.extend_from_slice(&argv[1]);
        row = lookup(&name).ok_or_else(|| unsupported::unknown_subcommand(row, &argv[1]))?;
    }
    if !row.takes(argv.len()) {
        return Err(arguments::wrong_number(row.name));
    }
    Ok(row)
}

/// Parses a data command, or returns the error for the client. It refuses `WITH`, and commands that
/// the front answers itself.
pub fn parse(argv: &[Bytes]) -> Result<Command, Reply> {
    parse_row(resolve(argv)?, argv, Database::MAIN)
}

fn parse_row(row: &Row, argv: &[Bytes], database: Database) -> Result<Command, Reply> {
    let Family::Data(parser) = row.family else {
        return Err(Reply::error(format!("ERR '{}' is not a command on keys", row.name)));
    };
    let positions = row.key_positions(argv);
    let longest = if database == Database::MAIN { MAX_KEY_BYTES } else { MAX_KEY_BYTES - TAG_BYTES };
    for &at in &positions {
        if argv[at].len() > longest {
            return Err(Reply::error(format!("ERR key is longer than {longest} bytes")));
        }
        if Database::of(&argv[at]) != Database::MAIN {
            return Err(Reply::error(
                "ERR keys that begin with these five bytes belong to another database; SELECT it",
            ));
        }
    }
    if positions.len() > MAX_KEYS_PER_COMMAND {
        return Err(Reply::error(format!("ERR more than {MAX_KEYS_PER_COMMAND} keys in one command")));
    }
    // A shard channel is listed as a key for cluster clients, but belongs to no database.
    if database == Database::MAIN || row.name == "spublish" {
        return parser(row, argv);
    }
    let mut stored = argv.to_vec();
    for at in positions {
        stored[at] = database.stored(&argv[at]);
    }
    parser(row, &stored).map(|command| command.within(database))
}

/// A request for the core, and how its client wants the answer.
#[derive(Clone, Debug, PartialEq)]
pub struct Parsed {
    /// The request.
    pub request: Request,
    /// Whether the answer is `[reply, {level, node, version, as_of, …}]` instead of the reply
    /// alone.
    pub meta: bool,
}

/// Parses a data command of a client that has selected a database, as [`parse`] does.
pub fn parse_in(database: Database, argv: &[Bytes]) -> Result<Command, Reply> {
    parse_row(resolve(argv)?, argv, database)
}

/// Parses a data command, plain or inside `WITH`, or returns the error for the client.
pub fn parse_request(argv: &[Bytes]) -> Result<Parsed, Reply> {
    parse_request_in(Database::MAIN, argv)
}

/// The same for a client that has selected a database.
pub fn parse_request_in(database: Database, argv: &[Bytes]) -> Result<Parsed, Reply> {
    let row = resolve(argv)?;
    if matches!(row.family, Family::Wrapper) {
        return with::parse(database, argv);
    }
    let mut request = Request::new(parse_row(row, argv, database)?);
    consistency::suffix(&argv[0], &mut request)?;
    Ok(Parsed { request, meta: false })
}

#[cfg(test)]
mod tests;
