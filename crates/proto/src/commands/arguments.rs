//! Helpers shared by the parsers: Redis's error replies, option matching and slots.

use crate::commands::number::parse_i64;
use crate::ids::Slot;
use crate::ops::{Read, Step, Write};
use crate::request::command::Command;
use crate::values::reply::Reply;
use crate::values::slots::slot_of;
use bytes::Bytes;

pub(crate) fn wrong_number(name: &str) -> Reply {
    Reply::error(format!("ERR wrong number of arguments for '{name}' command"))
}

pub(crate) fn syntax() -> Reply {
    Reply::error("ERR syntax error")
}

/// The error for bad options of a subcommand, such as `XGROUP CREATE`.
pub(crate) fn subcommand_syntax(command: &str, subcommand: &[u8]) -> Reply {
    let subcommand = String::from_utf8_lossy(subcommand);
    Reply::error(format!(
        "ERR unknown subcommand or wrong number of arguments for '{subcommand}'. Try {command} HELP."
    ))
}

pub(crate) fn not_an_integer() -> Reply {
    Reply::error("ERR value is not an integer or out of range")
}

pub(crate) fn not_between(min: i32, max: i32) -> Reply {
    Reply::error(format!("ERR value is out of range, value must between {min} and {max}"))
}

pub(crate) fn invalid_expire(name: &str) -> Reply {
    Reply::error(format!("ERR invalid expire time in '{name}' command"))
}

pub(crate) fn integer(argument: &[u8]) -> Result<i64, Reply> {
    parse_i64(argument).ok_or_else(not_an_integer)
}

/// Whether an argument equals `word`, ignoring case.
pub(crate) fn is(argument: &[u8], word: &str) -> bool {
    argument.eq_ignore_ascii_case(word.as_bytes())
}

/// The slot of all these keys, if they share one.
pub(crate) fn one_slot<'a>(mut keys: impl Iterator<Item = &'a Bytes>) -> Option<Slot> {
    let slot = slot_of(keys.next()?);
    keys.all(|key| slot_of(key) == slot).then_some(slot)
}

/// A command that needs all these keys at once.
pub(crate) fn of_keys<'a>(keys: impl Iterator<Item = &'a Bytes>, step: Step) -> Command {
    Command::of_keys(keys.cloned().collect(), step)
}

pub(crate) fn read(key: &Bytes, read: Read) -> Result<Command, Reply> {
    Ok(Command::Read { slot: slot_of(key), read })
}

pub(crate) fn write(key: &Bytes, write: Write) -> Result<Command, Reply> {
    Ok(Command::Write { slot: slot_of(key), write })
}
