//! Function libraries: FCALL and FUNCTION.
//!
//! Libraries are stored with the scripts of SCRIPT LOAD, so they are available on every node and
//! survive restarts. Each function has a script that runs it. FCALL reads that script and runs it
//! as an EVAL. It reads it every time, because the library may have been replaced through another
//! node.

use crate::connection::dispatch::Planned;
use crate::connection::pipeline::ReplyTransform;
use crate::connection::{Connection, Progress};
use crate::limits::MAX_RESTORED_LIBRARIES;
use bytes::Bytes;
use node::Core;
use proto::commands::{FunctionCommand, SizeLimit, StoredCall, help};
use proto::limits::{MAX_SCRIPT_EFFECT_BYTES, MAX_VALUE_BYTES};
use proto::ops::{HashRead, Read};
use proto::request::command::Command;
use proto::request::outcome::Outcome;
use proto::request::script::Script;
use proto::values::database::{Database, LIBRARIES};
use proto::values::glob;
use proto::values::reply::Reply;
use rdb::output::{LIBRARY, Payload};
use rdb::{Damaged, Input, Text};
use scripts::{CpuClock, Library, load_library};

const UNKNOWN: &str = "ERR Function not found";
/// The hash with a script for each function. Its first byte is `w` if the function may write.
const FUNCTIONS: &[u8] = b"functions";

const CHANGE: &str = concat!(include_str!("change.lua"), "return change(redis.call, ARGV)");
const SEARCH: &str = concat!(include_str!("change.lua"), include_str!("search.lua"));

/// Builds the reply of FUNCTION LIST, STATS or DUMP from all libraries.
#[derive(Debug)]
pub(crate) enum Listing {
    /// The libraries whose names match, optionally with their code.
    Libraries { pattern: Option<Bytes>, with_code: bool },
    /// The numbers of libraries and functions.
    Statistics,
    /// Their code, in RDB format.
    Dump,
}

impl Listing {
    pub(crate) fn of(&self, stored: Reply, clock: CpuClock) -> Reply {
        let Reply::Map(stored) = stored else { return stored };
        let text = |reply: Reply| if let Reply::Bulk(text) = reply { text } else { Bytes::new() };
        let libraries = stored.into_iter().map(|(name, code)| (text(name), text(code)));
        match self {
            Listing::Dump => Reply::bulk(Payload::libraries(libraries.map(|(_, code)| code)).end()),
            Listing::Statistics => {
                let functions = libraries
                    .map(|(_, code)| load_library(&code, clock).map_or(0, |found| found.functions.len()));
                let functions: Vec<usize> = functions.collect();
                let count = |count: usize| Reply::Int(count as i64);
                let engine = Reply::Map(vec![
                    (Reply::bulk("libraries_count"), count(functions.len())),
                    (Reply::bulk("functions_count"), count(functions.iter().sum())),
                ]);
                Reply::Map(vec![
                    (Reply::bulk("running_script"), Reply::Nil),
                    (Reply::bulk("engines"), Reply::Map(vec![(Reply::bulk("LUA"), engine)])),
                ])
            }
            Listing::Libraries { pattern, with_code } => {
                let is_wanted =
                    |name: &Bytes| pattern.as_ref().is_none_or(|pattern| glob::matches(pattern, name));
                let wanted = libraries.filter(|(name, _)| is_wanted(name));
                let found = wanted.filter_map(|(_, code)| Some((load_library(&code, clock).ok()?, code)));
                Reply::Array(
                    found.map(|(library, code)| described(&library, with_code.then_some(code))).collect(),
                )
            }
        }
    }
}

fn described(library: &Library, code: Option<Bytes>) -> Reply {
    let functions = library.functions.iter().map(|function| {
        let flags = function.flags.iter().map(|flag| Reply::Status(flag.clone())).collect();
        let description = function.description.clone().map_or(Reply::Nil, Reply::bulk);
        Reply::Map(vec![
            (Reply::bulk("name"), Reply::bulk(function.name.clone())),
            (Reply::bulk("description"), description),
            (Reply::bulk("flags"), Reply::Set(flags)),
        ])
    });
    let mut words = vec![
        (Reply::bulk("library_name"), Reply::bulk(library.name.clone())),
        (Reply::bulk("engine"), Reply::bulk("LUA")),
        (Reply::bulk("functions"), Reply::Array(functions.collect())),
    ];
    words.extend(code.map(|code| (Reply::bulk("library_code"), Reply::Bulk(code))));
    Reply::Map(words)
}

fn on_libraries(read: HashRead) -> Command {
    super::scripts::from_scripts(Read::Hash(read))
}

fn stored(key: &'static [u8]) -> Bytes {
    Database::SCRIPTS.stored(&Bytes::from_static(key))
}

/// A script that runs on the database of stored scripts and libraries.
pub(crate) fn on_scripts(source: &'static str, arguments: Vec<Bytes>) -> Command {
    Command::Script(Box::new(Script {
        source: Bytes::from_static(source.as_bytes()),
        keys: Vec::new(),
        arguments,
        database: Database::SCRIPTS,
        may_write: true,
        rights: None,
        seed: 0,
    }))
}

/// FUNCTION LOAD [REPLACE] text
fn load(argv: &[Bytes], clock: CpuClock) -> Planned {
    let (action, text) = match argv {
        [_, _, text] => ("load", text),
        [_, _, word, text] if word.eq_ignore_ascii_case(b"replace") => ("replace", text),
        [_, _, word, ..] => {
            let word = String::from_utf8_lossy(word);
            return Err(Reply::error(format!("ERR Unknown option given: {word}")));
        }
        _ => return Err(Reply::error("ERR wrong number of arguments for 'function|load' command")),
    };
    let mut arguments = vec![Bytes::from(action)];
    let name = push_library(&mut arguments, text, clock)?;
    Ok((on_scripts(CHANGE, arguments), ReplyTransform::Replace(Reply::Bulk(name))))
}

/// Appends a library to the arguments of `CHANGE`, and returns its name.
fn push_library(arguments: &mut Vec<Bytes>, text: &Bytes, clock: CpuClock) -> Result<Bytes, Reply> {
    let library = load_library(text, clock)?;
    let name = Bytes::from(library.name.clone());
    arguments.extend([
        name.clone(),
        Bytes::copy_from_slice(text),
        library.functions.len().to_string().into(),
    ]);
    let mut bytes: usize = arguments.iter().map(Bytes::len).sum();
    for function in &library.functions {
        let first = if function.is_read_only() { b'r' } else { b'w' };
        let script = Bytes::from([&[first], &library.script_of(function)[..]].concat());
        bytes += script.len();
        if bytes > MAX_SCRIPT_EFFECT_BYTES {
            return Err(SizeLimit::Libraries.error());
        }
        // Otherwise `CHANGE` would fail after its first writes.
        if script.len() > MAX_VALUE_BYTES {
            return Err(SizeLimit::Library.error());
        }
        arguments.extend([Bytes::from(function.name.clone()), script]);
    }
    Ok(name)
}

/// FUNCTION RESTORE payload [FLUSH | APPEND | REPLACE]
fn restore(argv: &[Bytes], clock: CpuClock) -> Result<Command, Reply> {
    const WRONG_POLICY: &str =
        "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.";
    let action = match &argv[3..] {
        [] => "append",
        [word] if word.eq_ignore_ascii_case(b"append") => "append",
        [word] if word.eq_ignore_ascii_case(b"replace") => "replace",
        [word] if word.eq_ignore_ascii_case(b"flush") => "flush",
        [_] => return Err(Reply::error(WRONG_POLICY)),
        _ => return Err(too_many_arguments("restore")),
    };
    let (_, body) = rdb::open_payload(&argv[2])
        .ok_or_else(|| Reply::error("ERR DUMP payload version or checksum are wrong"))?;
    let invalid = |why: &str| Reply::error(format!("ERR cannot restore the libraries: {why}"));
    let mut input = Input::new(body);
    let mut arguments = vec![Bytes::from(action)];
    let mut count = 0;
    while let Ok(opcode) = input.byte() {
        count += 1;
        if opcode != LIBRARY {
            return Err(invalid("the payload is not from FUNCTION DUMP"));
        }
        if count > MAX_RESTORED_LIBRARIES {
            return Err(Reply::Abort(format!(
                "ERR cannot restore the libraries: there are more than {MAX_RESTORED_LIBRARIES}; use FUNCTION LOAD"
            )));
        }
        match input.string(MAX_VALUE_BYTES).map_err(|Damaged(why)| invalid(&why))? {
            Text::Whole(text) => push_library(&mut arguments, &text, clock)?,
            Text::TooLong(_) => return Err(SizeLimit::Library.error()),
        };
    }
    Ok(on_scripts(CHANGE, arguments))
}

/// FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE]
fn list(words: &[Bytes]) -> Result<Listing, Reply> {
    let mut pattern = None;
    let mut with_code = false;
    let mut words = words.iter();
    while let Some(word) = words.next() {
        if word.eq_ignore_ascii_case(b"withcode") && !with_code {
            with_code = true;
        } else if word.eq_ignore_ascii_case(b"libraryname") && pattern.is_none() {
            let given =
                words.next().ok_or_else(|| Reply::error("ERR library name argument was not given"))?;
            pattern = Some(given.clone());
        } else {
            let word = String::from_utf8_lossy(word);
            return Err(Reply::error(format!("ERR Unknown argument {word}")));
        }
    }
    Ok(Listing::Libraries { pattern, with_code })
}

/// The read that returns the stored form of a function.
pub(crate) fn read(name: &Bytes) -> Command {
    on_libraries(HashRead::Get { key: stored(FUNCTIONS), field: name.clone() })
}

/// Like [`read`], but slower. It ignores case, and sees the effect of queued changes.
pub(crate) fn search(name: &Bytes, changes: &[Vec<Bytes>]) -> Command {
    let mut arguments = vec![name.clone()];
    for words in changes {
        arguments.push(words.len().to_string().into());
        arguments.extend_from_slice(words);
    }
    on_scripts(SEARCH, arguments)
}

/// Whether this is the script that changes libraries.
pub(super) fn is_change(script: &Script) -> bool {
    script.source == CHANGE
}

fn too_many_arguments(subcommand: &str) -> Reply {
    Reply::error(format!(
        "ERR unknown subcommand or wrong number of arguments for '{subcommand}'. Try FUNCTION HELP."
    ))
}

/// The EVAL that runs a function, from its stored form.
pub(crate) fn as_eval(call: StoredCall, argv: &[Bytes], function: &Bytes) -> Result<Vec<Bytes>, Reply> {
    match function.first() {
        _ if call.key_count(argv).is_none() => Err(Reply::error("ERR Bad number of keys provided")),
        Some(b'w') if call.is_read_only => {
            Err(Reply::error("ERR Can not execute a script with write flag using *_ro command."))
        }
        Some(b'w') => Ok(call.as_eval(argv, function.slice(1..))),
        Some(_) => Ok(call.read_only().as_eval(argv, function.slice(1..))),
        None => Err(Reply::error(UNKNOWN)),
    }
}

/// FUNCTION.
pub(crate) fn plan(
    connection: &Connection,
    command: FunctionCommand,
    argv: &[Bytes],
    clock: CpuClock,
    core: &Core,
) -> Planned {
    let all = || on_libraries(HashRead::GetAll { key: stored(LIBRARIES) });
    let change = |words: &[&[u8]]| {
        Ok((
            on_scripts(CHANGE, words.iter().map(|word| Bytes::copy_from_slice(word)).collect()),
            ReplyTransform::Unchanged,
        ))
    };
    let mut planned = match command {
        FunctionCommand::Load => load(argv, clock),
        FunctionCommand::Dump => Ok((all(), ReplyTransform::Listing(Listing::Dump, clock))),
        FunctionCommand::Restore => restore(argv, clock).map(|command| (command, ReplyTransform::Unchanged)),
        FunctionCommand::Delete => change(&[b"delete", &argv[2], b"", b"0"]),
        FunctionCommand::Flush => match &argv[2..] {
            [] => change(&[b"flush"]),
            [word] if word.eq_ignore_ascii_case(b"sync") || word.eq_ignore_ascii_case(b"async") => {
                change(&[b"flush"])
            }
            [_] => Err(Reply::error("ERR FUNCTION FLUSH only supports SYNC|ASYNC option")),
            _ => Err(too_many_arguments("flush")),
        },
        FunctionCommand::List => {
            list(&argv[2..]).map(|listing| (all(), ReplyTransform::Listing(listing, clock)))
        }
        FunctionCommand::Stats => Ok((all(), ReplyTransform::Listing(Listing::Statistics, clock))),
        FunctionCommand::Kill => Err(Reply::error("NOTBUSY No scripts in execution right now.")),
        FunctionCommand::Help => Err(help("function")),
    };
    // A cluster client sends the same change to every node.
    if let Ok((Command::Script(script), _)) = &mut planned
        && super::node_scope::applies(connection, core)
    {
        script.arguments[0] = [&script.arguments[0], &b" again"[..]].concat().into();
    }
    planned
}

impl Connection {
    /// Handles the result of reading the function that the next command calls. An empty result
    /// stands for a name that may still exist in another case.
    pub(crate) fn found_function(&self, outcome: &Outcome, is_exact: bool) -> Progress {
        match self.found_stored(outcome, UNKNOWN) {
            Progress::Script(Err(_)) if is_exact => Progress::Script(Ok(Bytes::new())),
            found => found,
        }
    }
}
