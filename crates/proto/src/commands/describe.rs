//! Builds the replies to `COMMAND` from the rows, in the format of Redis 7. Clients route by its
//! key positions and reject commands that it does not list.

use super::arguments::{is, syntax, wrong_number};
use super::{Categories, KeyRange, Row, key_specs, lookup, resolve, syntax, table};
use crate::limits::MAX_DESCRIBED_COMMANDS;
use crate::request::level::Level;
use crate::scaling::Limit;
use crate::values::glob;
use crate::values::reply::Reply;
use bytes::Bytes;
use std::sync::LazyLock;

fn commands() -> impl Iterator<Item = &'static Row> {
    table().iter().filter(|row| row.container().is_none())
}

/// The names under which a command is listed: its own, and one for each level suffix that it
/// accepts, because clients reject unlisted names.
fn listed_names(row: &'static Row) -> impl Iterator<Item = Bytes> {
    let levels = Level::ALL.into_iter().filter(|level| row.has_level(*level));
    let with_level = levels.map(|level| Bytes::from(format!("{}@{level}", row.name)));
    std::iter::once(Bytes::from_static(row.name.as_bytes())).chain(with_level)
}

/// The row of a listed name, and that name in lower case.
fn named(name: &Bytes) -> Option<(&'static Row, Bytes)> {
    let row = lookup(name)?;
    let lower = Bytes::from(name.to_ascii_lowercase());
    (lower == row.name || listed_names(row).any(|listed| listed == lower)).then_some((row, lower))
}

/// The error for too many names. A description is up to a thousand times as large as its name.
fn rejection(names: &[Bytes]) -> Option<Reply> {
    (names.len() > Limit::DescribedCommands.of(MAX_DESCRIBED_COMMANDS)).then(|| {
        Limit::DescribedCommands
            .abort(format!("ERR more than {MAX_DESCRIBED_COMMANDS} command names; name none to describe all"))
    })
}

/// `COMMAND COUNT`
pub fn command_count() -> Reply {
    static COUNT: LazyLock<usize> = LazyLock::new(|| commands().flat_map(listed_names).count());
    Reply::Int(*COUNT as i64)
}

/// `COMMAND` (no names) and `COMMAND INFO [name…]`. An unlisted name yields nil.
pub fn command_info(names: &[Bytes]) -> Reply {
    if names.is_empty() {
        return Reply::Array(
            commands().flat_map(|row| listed_names(row).map(move |name| info(row, name))).collect(),
        );
    }
    if let Some(error) = rejection(names) {
        return error;
    }
    let one = |name| named(name).map_or(Reply::Nil, |(row, name)| info(row, name));
    Reply::Array(names.iter().map(one).collect())
}

/// `COMMAND DOCS [name…]`. It leaves out names that are not listed.
pub fn command_docs(names: &[Bytes]) -> Reply {
    if let Some(error) = rejection(names) {
        return error;
    }
    let pair = |row: &'static Row| (name(row), docs(row));
    Reply::Map(if names.is_empty() {
        commands().map(pair).collect()
    } else {
        names.iter().filter_map(|name| lookup(name)).map(pair).collect()
    })
}

/// `COMMAND LIST [FILTERBY MODULE name | ACLCAT category | PATTERN pattern]`. `arguments` are those
/// after LIST.
pub fn command_list(arguments: &[Bytes]) -> Reply {
    let all = || table().iter();
    let chosen: Vec<&Row> = match arguments {
        [] => all().collect(),
        [word, kind, argument] if is(word, "FILTERBY") => {
            if is(kind, "MODULE") {
                all()
                    .filter(|row| row.group == "json" && is(argument, crate::values::json::MODULE.0))
                    .collect()
            } else if is(kind, "ACLCAT") {
                let category = Categories::named(argument).unwrap_or_default();
                all().filter(|row| row.categories().intersects(category)).collect()
            } else if is(kind, "PATTERN") {
                let matches = glob::matcher(argument, all().map(|row| row.name.len()).max().unwrap_or(0));
                all().filter(|row| matches(row.name.as_bytes())).collect()
            } else {
                return syntax();
            }
        }
        _ => return syntax(),
    };
    Reply::Array(chosen.into_iter().map(name).collect())
}

/// `COMMAND GETKEYS name argument…`. `argv` is the command line in question.
pub fn command_getkeys(argv: &[Bytes]) -> Reply {
    match keys_of(argv) {
        Ok((_, keys)) => Reply::Array(keys.into_iter().map(Reply::Bulk).collect()),
        Err(reply) => reply,
    }
}

/// `COMMAND GETKEYSANDFLAGS name argument…`
pub fn command_getkeysandflags(argv: &[Bytes]) -> Reply {
    match keys_of(argv) {
        Ok((row, keys)) => {
            let pair = |(nth, key)| {
                Reply::Array(vec![Reply::Bulk(key), key_specs::flags(row.usage_of_key(argv, nth))])
            };
            Reply::Array(keys.into_iter().enumerate().map(pair).collect())
        }
        Err(reply) => reply,
    }
}

fn keys_of(argv: &[Bytes]) -> Result<(&'static Row, Vec<Bytes>), Reply> {
    let Some(first) = argv.first() else { return Err(wrong_number("command|getkeys")) };
    if lookup(first).is_none() {
        return Err(Reply::error("ERR Invalid command specified"));
    }
    let row =
        resolve(argv).map_err(|_| Reply::error("ERR Invalid number of arguments specified for command"))?;
    if row.keys == KeyRange::NONE && !row.has_movable_keys() {
        return Err(Reply::error("ERR The command has no key arguments"));
    }
    let positions = row.key_positions(argv);
    let fixed = if row.has_movable_keys() { row.keys.positions(argv.len()).count() } else { 0 };
    if positions.len() == fixed && !row.flags.contains(&"no_mandatory_keys") {
        return Err(Reply::error("ERR Invalid arguments specified for command"));
    }
    Ok((row, positions.into_iter().map(|at| argv[at].clone()).collect()))
}

fn name(row: &Row) -> Reply {
    Reply::Bulk(Bytes::from_static(row.name.as_bytes()))
}

fn statuses<'a>(words: impl IntoIterator<Item = &'a &'static str>) -> Vec<Reply> {
    words.into_iter().map(|word| Reply::Simple(word)).collect()
}

fn info(row: &'static Row, listed_as: Bytes) -> Reply {
    let KeyRange { first, last, step } = row.keys;
    let subcommands: Vec<Reply> =
        row.subcommands().iter().map(|row| info(row, Bytes::from_static(row.name.as_bytes()))).collect();
    Reply::Array(vec![
        Reply::Bulk(listed_as),
        Reply::Int(row.arity.into()),
        Reply::Set(statuses(row.flags)),
        Reply::Int(first.into()),
        Reply::Int(last.into()),
        Reply::Int(step.into()),
        Reply::Set(row.categories().names().map(Reply::Simple).collect()),
        // No tips: Redis's tips make clients query every node, but each Quartet node replies for
        // the whole cluster.
        Reply::Set(vec![]),
        Reply::Set(key_specs::shown(row)),
        if subcommands.is_empty() { Reply::Set(vec![]) } else { Reply::Array(subcommands) },
    ])
}

fn word(word: &'static str) -> Reply {
    Reply::Bulk(Bytes::from_static(word.as_bytes()))
}

fn docs(row: &'static Row) -> Reply {
    let mut pairs = vec![
        (word("summary"), word(row.summary)),
        (word("since"), word(row.since)),
        (word("group"), word(row.group)),
    ];
    pairs.extend(syntax::arguments(row, row.key_usage.len()).map(|arguments| (word("arguments"), arguments)));
    let subcommands = row.subcommands();
    if !subcommands.is_empty() {
        pairs.push((
            word("subcommands"),
            Reply::Map(subcommands.iter().map(|sub| (name(sub), docs(sub))).collect()),
        ));
    }
    Reply::Map(pairs)
}
