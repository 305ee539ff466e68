//! Builds the command for each operation of the two clients.
//!
//! Use these functions with `Client::perform` to get the metadata of a reply.

use crate::core::{Access, Command};
use crate::error::Error;
use crate::options::{Condition, SetOptions};
use bytes::Bytes;
use proto::values::slots::slot_of;
use std::collections::BTreeMap;
use std::time::Duration;

fn word(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

fn number(number: impl ToString) -> Bytes {
    Bytes::from(number.to_string())
}

/// Rounds a time to live down to milliseconds, but to at least 1, because 0 is invalid.
fn whole_ms(ttl: Duration) -> Bytes {
    number(ttl.as_millis().max(1))
}

fn copied(bytes: &[u8]) -> Bytes {
    Bytes::copy_from_slice(bytes)
}

/// `GET`. [`Answer::value`](crate::Answer::value) reads the reply.
///
/// # Errors
/// `Invalid` if the command exceeds a limit.
pub fn get(key: &[u8]) -> Result<Command, Error> {
    Command::new(vec![word("GET"), copied(key)], 1, Access::Read)
}

/// `SET` with the given options. [`Answer::took_effect`](crate::Answer::took_effect)
/// reads the reply.
///
/// # Errors
/// `Invalid` if the command exceeds a limit.
pub fn set(key: &[u8], value: &[u8], options: &SetOptions) -> Result<Command, Error> {
    let mut words = vec![word("SET"), copied(key), copied(value)];
    match &options.condition {
        Condition::Always => {}
        Condition::Absent => words.push(word("NX")),
        Condition::Present => words.push(word("XX")),
        Condition::Equals(old) => words.extend([word("IFEQ"), old.clone()]),
    }
    if let Some(ttl) = options.ttl {
        words.extend([word("PX"), whole_ms(ttl)]);
    }
    Command::new(words, 1, Access::Numbered)
}

/// `SET` if the key holds exactly `expected` (`None`: if it is absent).
/// [`Answer::took_effect`](crate::Answer::took_effect) reads the reply.
///
/// # Errors
/// `Invalid` if the command exceeds a limit.
pub fn cas(key: &[u8], expected: Option<&[u8]>, new: &[u8]) -> Result<Command, Error> {
    let options = match expected {
        Some(expected) => SetOptions::new().if_equals(copied(expected)),
        None => SetOptions::new().if_absent(),
    };
    set(key, new, &options)
}

/// A transaction of data commands, each given as its name and arguments. Its reply is an array with
/// the reply or the error of each command.
///
/// # Errors
/// `Invalid` if there is no command, or if one is invalid, has no key or exceeds a limit.
pub fn transaction<W: AsRef<[u8]>>(commands: &[&[W]]) -> Result<Command, Error> {
    let words = |command: &&[W]| command.iter().map(|word| copied(word.as_ref())).collect();
    Command::transaction(commands.iter().map(words).collect())
}

/// `DEL` of one key. [`Answer::truth`](crate::Answer::truth) reads the reply.
///
/// # Errors
/// `Invalid` if the command exceeds a limit.
pub fn del(key: &[u8]) -> Result<Command, Error> {
    Command::new(vec![word("DEL"), copied(key)], 1, Access::Numbered)
}

/// `INCRBY`. [`Answer::integer`](crate::Answer::integer) reads the reply.
///
/// # Errors
/// `Invalid` if the command exceeds a limit.
pub fn incr(key: &[u8], by: i64) -> Result<Command, Error> {
    Command::new(vec![word("INCRBY"), copied(key), number(by)], 1, Access::Numbered)
}

/// `APPEND`. [`Answer::integer`](crate::Answer::integer) reads the reply.
///
/// # Errors
/// `Invalid` if the command exceeds a limit.
pub fn append(key: &[u8], suffix: &[u8]) -> Result<Command, Error> {
    Command::new(vec![word("APPEND"), copied(key), copied(suffix)], 1, Access::Numbered)
}

/// `EXISTS` of one key. [`Answer::truth`](crate::Answer::truth) reads the reply.
///
/// # Errors
/// `Invalid` if the command exceeds a limit.
pub fn exists(key: &[u8]) -> Result<Command, Error> {
    Command::new(vec![word("EXISTS"), copied(key)], 1, Access::Read)
}

/// `CONFLICTS`: the latest superseded writes to a key, and the writes that superseded them.
///
/// # Errors
/// `Invalid` if the command exceeds a limit.
pub fn conflicts(key: &[u8]) -> Result<Command, Error> {
    Command::new(vec![word("CONFLICTS"), copied(key)], 1, Access::Read)
}

/// `PEXPIRE`. [`Answer::truth`](crate::Answer::truth) reads the reply.
///
/// # Errors
/// `Invalid` if the command exceeds a limit.
pub fn expire(key: &[u8], ttl: Duration) -> Result<Command, Error> {
    Command::new(vec![word("PEXPIRE"), copied(key), whole_ms(ttl)], 1, Access::Numbered)
}

/// `PTTL`. [`Answer::ttl`](crate::Answer::ttl) reads the reply.
///
/// # Errors
/// `Invalid` if the command exceeds a limit.
pub fn ttl(key: &[u8]) -> Result<Command, Error> {
    Command::new(vec![word("PTTL"), copied(key)], 1, Access::Read)
}

/// `MGET`. [`Answer::values`](crate::Answer::values) reads the reply.
///
/// # Errors
/// `Invalid` if the command exceeds a limit, or if there is no key.
pub fn mget<K: AsRef<[u8]>>(keys: &[K]) -> Result<Command, Error> {
    let mut words = vec![word("MGET")];
    words.extend(keys.iter().map(|key| copied(key.as_ref())));
    Command::new(words, 1, Access::Read)
}

/// One `MSET` per slot, so that none needs a cross-shard batch. The pairs of one slot are
/// written atomically, and the last pair of a repeated key wins.
/// [`Answer::took_effect`](crate::Answer::took_effect) reads each reply.
///
/// # Errors
/// `Invalid` if one of the commands exceeds a limit.
pub fn mset<K: AsRef<[u8]>, V: AsRef<[u8]>>(pairs: &[(K, V)]) -> Result<Vec<Command>, Error> {
    let mut by_slot: BTreeMap<u16, Vec<Bytes>> = BTreeMap::new();
    for (key, value) in pairs {
        let words = by_slot.entry(slot_of(key.as_ref()).0).or_insert_with(|| vec![word("MSET")]);
        words.extend([copied(key.as_ref()), copied(value.as_ref())]);
    }
    by_slot.into_values().map(|words| Command::new(words, 1, Access::Numbered)).collect()
}

/// One step of `SCAN`. [`Answer::page`](crate::Answer::page) reads the reply.
///
/// # Errors
/// `Invalid` if the command exceeds a limit.
pub fn scan(cursor: u64, pattern: Option<&[u8]>, count: usize) -> Result<Command, Error> {
    let mut words = vec![word("SCAN"), number(cursor), word("COUNT"), number(count)];
    if let Some(pattern) = pattern {
        words.extend([word("MATCH"), copied(pattern)]);
    }
    Command::without_key(words, Access::Read)
}
