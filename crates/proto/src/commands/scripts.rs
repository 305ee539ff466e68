//! Rows of the scripting commands, and the parser of EVAL and EVAL_RO.
//!
//! EVALSHA and FCALL have no parser of their own. Once the source is known they are rewritten to
//! EVAL or EVAL_RO, so they accept the same levels and the same `WITH` options.

use super::arguments::integer;
use super::{Family, FunctionCommand, Levels, Row, ScriptCommand, consistency, lookup, with};
use crate::request::command::Command;
use crate::request::script::Script;
use crate::request::script_header::Header;
use crate::values::database::{Database, plain};
use crate::values::reply::Reply;
use bytes::Bytes;

pub(super) const ROWS: &[Row] = &[
    Row::new(
        "eval",
        -3,
        &["noscript", "stale", "skip_monitor", "no_mandatory_keys", "movablekeys"],
        Family::Data(eval),
    )
    .docs("scripting", "2.6.0", "Runs a Lua script atomically.")
    .syntax("script numkeys [key...] [arg...]")
    .movable_keys(&["RW access update"])
    .levels(Levels::Strong),
    Row::new(
        "eval_ro",
        -3,
        &["readonly", "noscript", "stale", "skip_monitor", "no_mandatory_keys", "movablekeys"],
        Family::Data(eval),
    )
    .docs("scripting", "7.0.0", "Runs a read-only Lua script.")
    .syntax("script numkeys [key...] [arg...]")
    .movable_keys(&["RO access"])
    .levels(Levels::Strong),
    Row::new(
        "evalsha",
        -3,
        &["noscript", "stale", "skip_monitor", "no_mandatory_keys", "movablekeys"],
        Family::Scripts(ScriptCommand::Call),
    )
    .docs("scripting", "2.6.0", "Runs a stored Lua script by its SHA-1.")
    .syntax("sha1 numkeys [key...] [arg...]")
    .movable_keys(&["RW access update"])
    .levels(Levels::Strong),
    Row::new(
        "evalsha_ro",
        -3,
        &["readonly", "noscript", "stale", "skip_monitor", "no_mandatory_keys", "movablekeys"],
        Family::Scripts(ScriptCommand::Call),
    )
    .docs("scripting", "7.0.0", "Runs a stored read-only Lua script by its SHA-1.")
    .syntax("sha1 numkeys [key...] [arg...]")
    .movable_keys(&["RO access"])
    .levels(Levels::Strong),
    Row::new(
        "fcall",
        -3,
        &["noscript", "stale", "skip_monitor", "no_mandatory_keys", "movablekeys"],
        Family::Scripts(ScriptCommand::Call),
    )
    .docs("scripting", "7.0.0", "Calls a function of a loaded library.")
    .syntax("function numkeys [key...] [arg...]")
    .movable_keys(&["RW access update"])
    .levels(Levels::Strong),
    Row::new(
        "fcall_ro",
        -3,
        &["readonly", "noscript", "stale", "skip_monitor", "no_mandatory_keys", "movablekeys"],
        Family::Scripts(ScriptCommand::Call),
    )
    .docs("scripting", "7.0.0", "Calls a read-only function of a loaded library.")
    .syntax("function numkeys [key...] [arg...]")
    .movable_keys(&["RO access"])
    .levels(Levels::Strong),
    Row::new("function", -2, &[], Family::Scripts(ScriptCommand::Function(FunctionCommand::Help))).docs(
        "scripting",
        "7.0.0",
        "Manages function libraries.",
    ),
    Row::new(
        "function|delete",
        3,
        &["write", "noscript"],
        Family::Scripts(ScriptCommand::Function(FunctionCommand::Delete)),
    )
    .docs("scripting", "7.0.0", "Unloads a function library.")
    .syntax("library"),
    Row::new(
        "function|dump",
        2,
        &["noscript"],
        Family::Scripts(ScriptCommand::Function(FunctionCommand::Dump)),
    )
    .docs("scripting", "7.0.0", "Serializes all function libraries in RDB format."),
    Row::new(
        "function|flush",
        -2,
        &["write", "noscript"],
        Family::Scripts(ScriptCommand::Function(FunctionCommand::Flush)),
    )
    .docs("scripting", "7.0.0", "Unloads all function libraries.")
    .syntax("[ASYNC | SYNC]"),
    Row::new(
        "function|help",
        2,
        &["loading", "stale"],
        Family::Scripts(ScriptCommand::Function(FunctionCommand::Help)),
    )
    .docs("scripting", "7.0.0", "Lists the subcommands."),
    Row::new(
        "function|kill",
        2,
        &["noscript", "allow_busy"],
        Family::Scripts(ScriptCommand::Function(FunctionCommand::Kill)),
    )
    .docs("scripting", "7.0.0", "Has no effect: the script budget ends long functions."),
    Row::new(
        "function|list",
        -2,
        &["noscript"],
        Family::Scripts(ScriptCommand::Function(FunctionCommand::List)),
    )
    .docs("scripting", "7.0.0", "Lists the libraries and their functions.")
    .syntax("[LIBRARYNAME pattern] [WITHCODE]"),
    Row::new(
        "function|load",
        -3,
        &["write", "denyoom", "noscript"],
        Family::Scripts(ScriptCommand::Function(FunctionCommand::Load)),
    )
    .docs("scripting", "7.0.0", "Loads a function library for the whole cluster.")
    .syntax("[REPLACE] text"),
    Row::new(
        "function|restore",
        -3,
        &["write", "denyoom", "noscript"],
        Family::Scripts(ScriptCommand::Function(FunctionCommand::Restore)),
    )
    .docs("scripting", "7.0.0", "Atomically loads the libraries of a FUNCTION DUMP.")
    .syntax("payload [FLUSH | APPEND | REPLACE]"),
    Row::new(
        "function|stats",
        2,
        &["noscript", "allow_busy"],
        Family::Scripts(ScriptCommand::Function(FunctionCommand::Stats)),
    )
    .docs("scripting", "7.0.0", "Counts the libraries and functions."),
    Row::new("script", -2, &[], Family::Scripts(ScriptCommand::Help)).docs(
        "scripting",
        "2.6.0",
        "Manages stored Lua scripts.",
    ),
    Row::new("script|exists", -3, &["noscript"], Family::Scripts(ScriptCommand::Exists))
        .docs("scripting", "2.6.0", "Checks which SHA-1 digests belong to stored scripts.")
        .syntax("sha1..."),
    Row::new("script|flush", -2, &["noscript"], Family::Scripts(ScriptCommand::Flush))
        .docs("scripting", "2.6.0", "Deletes all stored scripts.")
        .syntax("[ASYNC | SYNC]"),
    Row::new("script|help", 2, &["loading", "stale"], Family::Scripts(ScriptCommand::Help)).docs(
        "scripting",
        "5.0.0",
        "Lists the subcommands.",
    ),
    Row::new("script|kill", 2, &["noscript", "allow_busy"], Family::Scripts(ScriptCommand::Kill)).docs(
        "scripting",
        "2.6.0",
        "Has no effect: the script budget ends long scripts.",
    ),
    Row::new("script|load", 3, &["noscript", "stale"], Family::Scripts(ScriptCommand::Load))
        .docs("scripting", "2.6.0", "Stores a script for the whole cluster and returns its SHA-1.")
        .syntax("script"),
];

/// `script numkeys [key...] [argument...]`
fn eval(row: &Row, argv: &[Bytes]) -> Result<Command, Reply> {
    let given = argv.len() - 3;
    let count = integer(&argv[2])?;
    let count = usize::try_from(count).map_err(|_| Reply::error("ERR Number of keys can't be negative"))?;
    if count > given {
        return Err(Reply::error("ERR Number of keys can't be greater than number of args"));
    }
    let is_read_only = Header::of(&argv[1]).map_or(Ok(row.name != "eval"), |header| header.is_read_only())?;
    if row.name != "eval" && !is_read_only {
        return Err(Reply::error("ERR Can not execute a script with write flag using *_ro command."));
    }
    let (keys, arguments) = argv[3..].split_at(count);
    let name = |key: &Bytes| key.slice_ref(plain(key));
    Ok(Command::Script(Box::new(Script {
        source: argv[1].clone(),
        keys: keys.iter().map(name).collect(),
        arguments: arguments.to_vec(),
        database: Database::MAIN,
        may_write: !is_read_only,
        seed: 0,
        rights: None,
    })))
}

impl Row {
    /// Whether it is EVALSHA, FCALL, or one of their read-only variants.
    pub fn calls_stored_script(&self) -> bool {
        matches!(self.family, Family::Scripts(ScriptCommand::Call))
    }
}

/// A call of a stored script or function, plain or inside `WITH`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredCall {
    /// The position of the command's name among the arguments.
    at: usize,
    /// FCALL or FCALL_RO.
    pub is_function: bool,
    /// EVALSHA_RO or FCALL_RO.
    pub is_read_only: bool,
}

impl StoredCall {
    /// The call in these arguments, if they are one. `row` is what [`resolve`](super::resolve)
    /// returned for them.
    pub fn of(row: &Row, argv: &[Bytes]) -> Option<StoredCall> {
        let (at, row) = match row.family {
            Family::Wrapper => {
                let at = with::inner_position(argv)?;
                (at, lookup(&argv[at])?)
            }
            _ => (0, row),
        };
        (row.calls_stored_script() && row.takes(argv.len() - at)).then(|| StoredCall {
            at,
            is_function: row.name.starts_with("fcall"),
            is_read_only: row.name.ends_with("_ro"),
        })
    }

    /// The SHA-1 of the script, or the name of the function.
    pub fn name(self, argv: &[Bytes]) -> &Bytes {
        &argv[self.at + 1]
    }

    /// The number of keys, if it is an integer.
    pub fn key_count(self, argv: &[Bytes]) -> Option<i64> {
        integer(&argv[self.at + 2]).ok()
    }

    /// This request as an EVAL or EVAL_RO of this source. The level and all options stay.
    pub fn as_eval(self, argv: &[Bytes], source: Bytes) -> Vec<Bytes> {
        let name: &'static [u8] = if self.is_read_only { b"EVAL_RO" } else { b"EVAL" };
        let mut words = argv.to_vec();
        words[self.at] = match consistency::split(&argv[self.at]) {
            (_, Some(level)) => Bytes::from([name, b"@", level].concat()),
            (_, None) => Bytes::from_static(name),
        };
        words[self.at + 1] = source;
        words
    }

    /// This call, for a script that must not write.
    pub fn read_only(self) -> StoredCall {
        StoredCall { is_read_only: true, ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::resolve;

    fn rewritten(line: &str) -> Option<String> {
        let argv: Vec<Bytes> = line.split(' ').map(|word| Bytes::from(word.to_owned())).collect();
        let call = StoredCall::of(resolve(&argv).expect(line), &argv)?;
        assert_eq!(call.name(&argv), "name");
        let words = call.as_eval(&argv, Bytes::from_static(b"source"));
        Some(String::from_utf8(words.join(&b' ')).expect("text"))
    }

    #[test]
    fn a_stored_call_becomes_an_eval_with_the_same_options() {
        for (call, eval) in [
            ("evalsha name 1 k", "EVAL source 1 k"),
            ("EVALSHA@sequential name 0", "EVAL@sequential source 0"),
            ("fcall_ro@sequential name 0", "EVAL_RO@sequential source 0"),
            (
                "WITH k sequential ID c:1 META DO FCALL name 1 k",
                "WITH k sequential ID c:1 META DO EVAL source 1 k",
            ),
            (
                "WITH do sequential AFTER do DO EVALSHA_RO name 1 do",
                "WITH do sequential AFTER do DO EVAL_RO source 1 do",
            ),
        ] {
            assert_eq!(rewritten(call).as_deref(), Some(eval));
        }
    }

    #[test]
    fn other_commands_and_incomplete_calls_are_not_rewritten() {
        for line in [
            "EVAL name 0",
            "SCRIPT LOAD name",
            "WITH k sequential DO SET k evalsha",
            "WITH k sequential DO EVALSHA name",
            "WITH k sequential META DO",
            "WITH k sequential EVALSHA name 1 k",
        ] {
            assert_eq!(rewritten(line), None, "{line}");
        }
    }
}
