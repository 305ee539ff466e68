//! The command table, and everything derived from it: parsing, errors, the replies to `COMMAND` and
//! `HELP`, and `docs/reference/commands.md`.
//!
//! Each command has one [`Row`], in the `ROWS` of the module that has its parser. `table` merges
//! and sorts them at compile time. `CONTRIBUTING.md` lists the steps for adding a command.
//!
//! * `strings`, `keys`, `sets`, `hashes`, `field_expiries`, `lists`, `sorted_sets`,
//!   `sorted_set_ranges`, `streams`, `stream_groups`, `bitmaps`, `geo`, `sort`, `json`, `blocking`,
//!   `scripts`, `pubsub`, `wait`: data commands, parsed into [`Command`]s with Redis's error texts.
//! * `consistency`, `with`: the level and other options of a connection or a request.
//! * `connection`, `transactions`, `server`, `cluster`, `acl`: commands that the frontend executes.
//! * `family`: the enums on which the frontend dispatches.
//! * `size_limits`: what a command may store, whatever its source.
//! * `unsupported`: the commands and options of Redis and Valkey that Quartet lacks.
//! * `levels`, `categories`, `syntax`, `key_specs`, `key_positions`: interpret the fields of a row.
//! * `describe`, `help`: the replies to `COMMAND` and `HELP`.
//!
//! Invariant: a command that is not in the table does not exist. A frontend calls [`resolve`] first
//! and dispatches on the row.

mod acl;
mod arguments;
mod bitmaps;
mod blocking;
mod categories;
mod cluster;
mod connection;
pub mod consistency;
mod describe;
mod family;
mod field_expiries;
mod geo;
mod hashes;
mod help;
mod index;
mod json;
mod key_positions;
mod key_specs;
mod keys;
mod levels;
mod lists;
pub mod long_arguments;
pub mod number;
mod pubsub;
mod scripts;
mod sentinel;
mod server;
mod sets;
mod size_limits;
mod sort;
mod sorted_set_ranges;
mod sorted_sets;
mod stream_groups;
mod streams;
mod strings;
mod syntax;
mod table;
mod transactions;
mod unsupported;
mod wait;
mod with;

pub use categories::Categories;
pub use describe::{
    command_count, command_docs, command_getkeys, command_getkeysandflags, command_info, command_list,
};
pub use family::{
    AclCommand, ClusterCommand, ConnectionCommand, Family, FunctionCommand, PayloadCommand, ScriptCommand,
    SentinelCommand, ServerCommand, SubscriptionCommand, TrackingCommand, TransactionCommand,
};
pub use help::help;
pub use levels::Levels;
pub use scripts::StoredCall;
pub use size_limits::SizeLimit;
pub use unsupported::{
    UNSUPPORTED, UNSUPPORTED_MODULES, UNSUPPORTED_OPTIONS, UnsupportedOptions, alternative_to, not_supported,
    unknown_option, unsupported_option,
};
pub use with::{inner_command, parse_request_id};

pub(crate) use key_positions::sort_patterns;

use crate::limits::{MAX_KEY_BYTES, MAX_KEYS_PER_COMMAND};
use crate::request::command::{Command, Request};
use crate::scaling::Limit;
use crate::values::database::{Database, TAG_BYTES};
use crate::values::reply::Reply;
use bytes::Bytes;

/// Parses arguments whose count has already been checked against the arity.
pub type Parser = fn(&Row, &[Bytes]) -> Result<Command, Reply>;

/// One command or subcommand. Arities, flags and key positions match Redis 7, because clients route
/// by them.
#[derive(Clone, Copy, Debug)]
pub struct Row {
    /// In lower case. A subcommand is `container|subcommand`.
    pub name: &'static str,
    /// The number of arguments, including the name and the subcommand. A negative arity is a
    /// minimum.
    pub arity: i32,
    /// The flags in `COMMAND`.
    pub flags: &'static [&'static str],
    /// The positions of its keys.
    pub keys: KeyRange,
    /// The flags of each key specification, such as `RW access update`. The first is `RO`, `RW`,
    /// `OW` (overwritten) or `RM` (removed); the rest describe what happens to the value. The last
    /// specification applies to all remaining keys.
    pub key_usage: &'static [&'static str],
    /// Its arguments, in the notation that `syntax.rs` describes.
    pub syntax: &'static str,
    /// The consistency levels that it accepts.
    pub levels: Levels,
    /// The group in Redis's documentation.
    pub group: &'static str,
    /// The Redis version that introduced it, or `quartet` for Quartet's own commands.
    pub since: &'static str,
    /// One sentence for `COMMAND DOCS`, `HELP` and the manual.
    pub summary: &'static str,
    /// The component that executes it.
    pub family: Family,
    /// Its ACL categories. `table` completes them.
    categories: Option<Categories>,
    /// Whether it has the flag `movablekeys`.
    has_movable_keys: bool,
}

/// The positions of the keys among the arguments, as `COMMAND` reports them.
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

    /// The key positions in a command line with this many arguments.
    pub fn positions(self, arguments: usize) -> impl Iterator<Item = usize> {
        let count = i32::try_from(arguments).unwrap_or(i32::MAX);
        let last = if self.last < 0 { count + self.last } else { self.last.min(count - 1) };
        let first = if self.first == 0 { last + 1 } else { self.first };
        (first..=last).step_by(self.step.max(1) as usize).map(|at| at as usize)
    }
}

impl Row {
    /// Starts a row without arguments, keys or levels. The methods below add them, and `table` or a
    /// unit test fails if one that the command needs is missing.
    const fn new(name: &'static str, arity: i32, flags: &'static [&'static str], family: Family) -> Row {
        Row {
            name,
            arity,
            flags,
            keys: KeyRange::NONE,
            key_usage: &[],
            syntax: "",
            levels: Levels::None,
            group: "",
            since: "",
            summary: "",
            family,
            categories: None,
            has_movable_keys: categories::position(flags, "movablekeys").is_some(),
        }
    }

    const fn docs(self, group: &'static str, since: &'static str, summary: &'static str) -> Row {
        Row { group, since, summary, ..self }
    }

    const fn syntax(self, syntax: &'static str) -> Row {
        Row { syntax, ..self }
    }

    /// Sets the fixed key positions, and the usage of all keys.
    const fn keys(self, first: i32, last: i32, step: i32, key_usage: &'static [&'static str]) -> Row {
        Row { keys: KeyRange { first, last, step }, key_usage, ..self }
    }

    /// Sets the key usage of a command that has no fixed key positions.
    const fn movable_keys(self, key_usage: &'static [&'static str]) -> Row {
        Row { key_usage, ..self }
    }

    /// Sets the ACL categories that the flags do not imply, in place of the group's.
    const fn acl(self, names: &[&str]) -> Row {
        Row { categories: Some(Categories::of(names)), ..self }
    }

    const fn levels(self, levels: Levels) -> Row {
        Row { levels, ..self }
    }

    /// The command whose subcommand this is.
    pub fn container(&self) -> Option<&'static str> {
        self.name.split_once('|').map(|(container, _)| container)
    }

    /// Its subcommands, in the order of the table.
    pub fn subcommands(&self) -> &'static [Row] {
        if matches!(self.family, Family::Data(_)) {
            return &[];
        }
        let Some(at) = index::index_of(self.name.as_bytes()) else { return &[] };
        let rest = &table()[at + 1..];
        let count = rest.iter().take_while(|row| row.container() == Some(self.name)).count();
        &rest[..count]
    }

    /// Whether this number of arguments, including name and subcommand, matches the arity.
    pub fn takes(&self, arguments: usize) -> bool {
        let wanted = self.arity.unsigned_abs() as usize;
        if self.arity < 0 { arguments >= wanted } else { arguments == wanted }
    }

    /// Whether its name accepts a level suffix. A container does if one of its subcommands does.
    pub fn takes_level(&self) -> bool {
        !matches!(self.levels, Levels::None) || self.subcommands().iter().any(Row::takes_level)
    }

    /// Whether the core executes it on the connection's state, and so without a level.
    pub fn is_connection_scoped(&self) -> bool {
        self.name.starts_with("session")
            || matches!(self.name, "wait" | "waitaof" | "watch" | "publish" | "spublish")
            || self.name.starts_with("pubsub")
    }

    /// Whether a command line with this many arguments reads the key in its first argument, and
    /// names no other key there that might be in another shard.
    #[inline]
    pub fn reads_first_key(&self, arguments: usize) -> bool {
        self.categories().intersects(Categories::READ)
            && matches!(self.family, Family::Data(_))
            && self.keys.first == 1
            && (self.keys.last == 1 || arguments == 2)
    }

    /// Whether it may change data.
    pub fn is_write(&self) -> bool {
        self.flags.contains(&"write")
    }
}

/// All commands and subcommands, sorted by name. Subcommands follow their container.
pub fn table() -> &'static [Row] {
    &table::ROWS
}

/// Finds a row by name, ignoring case. A subcommand is `container|subcommand`. The name of a data
/// command can have a level suffix: `get@sequential`.
pub fn lookup(name: &[u8]) -> Option<&'static Row> {
    let (name, level) = consistency::split(name);
    let row = &table()[index::index_of(name)?];
    (level.is_none() || row.takes_level()).then_some(row)
}

/// Finds the row of a command line, resolving subcommands, and checks the arity. Otherwise returns
/// the error reply. `argv` is never empty.
pub fn resolve(argv: &[Bytes]) -> Result<&'static Row, Reply> {
    let Some(mut row) = lookup(&argv[0]).filter(|row| !row.name.bytes().any(|byte| byte == b'|')) else {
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
        return Err(arity_error(row, argv));
    }
    Ok(row)
}

/// The first surplus argument may be an option that another server has.
#[cold]
fn arity_error(row: &Row, argv: &[Bytes]) -> Reply {
    let surplus = argv.get(row.arity.unsigned_abs() as usize);
    let unsupported = surplus.and_then(|word| unsupported_option(row.name, word));
    unsupported.unwrap_or_else(|| arguments::wrong_number(row.name))
}

/// Parses a data command, or returns the error reply. Rejects `WITH` and the commands that the
/// frontend executes.
pub fn parse(argv: &[Bytes]) -> Result<Command, Reply> {
    parse_row(resolve(argv)?, argv, Database::MAIN)
}

/// Like [`parse`], but accepts elements of any size. It is for data that no node will store.
pub fn parse_with_any_elements(argv: &[Bytes]) -> Result<Command, Reply> {
    parse_arguments(resolve(argv)?, argv, Database::MAIN)
}

/// Checks that a database can have a key of this name.
#[inline]
pub fn check_key(key: &[u8], database: Database) -> Result<(), Reply> {
    let longest = if database == Database::MAIN { MAX_KEY_BYTES } else { MAX_KEY_BYTES - TAG_BYTES };
    if key.len() > Limit::Key.of(longest) {
        return Err(if database == Database::MAIN { SizeLimit::Key } else { SizeLimit::TaggedKey }.error());
    }
    if Database::of(key) != Database::MAIN {
        return Err(Reply::Abort(
            "ERR the first five bytes of this key are reserved for another database; use SELECT to access it"
                .to_owned(),
        ));
    }
    Ok(())
}

/// The commands of clients, scripts and RESTORE all pass through here.
#[inline]
fn parse_row(row: &Row, argv: &[Bytes], database: Database) -> Result<Command, Reply> {
    let parsed = parse_arguments(row, argv, database);
    match &parsed {
        Ok(Command::Write { write, .. }) if size_limits::adds_oversized_element(write) => {
            Err(SizeLimit::Element.error())
        }
        _ => parsed,
    }
}

fn parse_arguments(row: &Row, argv: &[Bytes], database: Database) -> Result<Command, Reply> {
    let Family::Data(parser) = row.family else {
        return Err(Reply::error(format!("ERR '{}' is not a data command", row.name)));
    };
    if database == Database::MAIN && row.has_only_first_key() {
        check_key(&argv[1], database)?;
        return parser(row, argv);
    }
    let positions = row.key_positions(argv);
    for &at in &positions {
        check_key(&argv[at], database)?;
    }
    if positions.len() > Limit::Keys.of(MAX_KEYS_PER_COMMAND) {
        return Err(SizeLimit::Keys.error());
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

/// A request for the core, and the reply format that the client asked for.
#[derive(Clone, Debug, PartialEq)]
pub struct ParsedRequest {
    /// The request.
    pub request: Request,
    /// Whether the reply is `[reply, {level, node, version, as_of, …}]` instead of the plain reply.
    pub meta: Meta,
}

/// Whether and how a reply includes its metadata.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Meta {
    /// It does not.
    #[default]
    Off,
    /// `META`: timestamps are integers.
    Integers,
    /// `META TEXT`: timestamps are strings, for clients that would round them.
    Text,
    /// `META LINE`: one string, for clients that decode nested replies slowly.
    Line,
}

/// Parses a data command of a client that has selected a database, as [`parse`] does.
pub fn parse_in(database: Database, argv: &[Bytes]) -> Result<Command, Reply> {
    parse_row(resolve(argv)?, argv, database)
}

/// Parses a data command, plain or inside `WITH`, or returns the error for the client.
pub fn parse_request(argv: &[Bytes]) -> Result<ParsedRequest, Reply> {
    parse_request_in(Database::MAIN, argv)
}

/// Like [`parse_request`], for a client that has selected a database.
pub fn parse_request_in(database: Database, argv: &[Bytes]) -> Result<ParsedRequest, Reply> {
    parse_resolved(resolve(argv)?, database, argv)
}

/// Like [`parse_request_in`], if `row` is the result of [`resolve`].
#[inline]
pub fn parse_resolved(row: &Row, database: Database, argv: &[Bytes]) -> Result<ParsedRequest, Reply> {
    if matches!(row.family, Family::Wrapper) {
        return with::parse(database, argv);
    }
    let mut request = Request::new(parse_row(row, argv, database)?);
    consistency::suffix(&argv[0], &mut request)?;
    Ok(ParsedRequest { request, meta: Meta::Off })
}

#[cfg(test)]
mod tests;
