//! Decides what a command of the replication stream means for the cluster.
//!
//! Invariant: a command is dropped only if it changes no data, or only skipped keys. Any other that
//! the cluster cannot run is an error.

use super::source::{SLOTS_MOVED, Slots};
use super::stream::Command;
use crate::import::aof::{numbers, streams::Trimming};
use crate::import::collector::KeyInfo;
use crate::parts::{now_ms, quoted};
use proto::commands::number::parse_u64;
use proto::commands::{parse_in, resolve};
use proto::database::Database;
use proto::glob;
use proto::ops::{References, Step};
use quartet_client::core::without_arguments;
use quartet_client::{Bytes, Reply};

#[derive(Debug)]
pub(super) enum Action {
    Nothing,
    Select(u64),
    /// A transaction of the source begins or ends.
    Transaction(bool),
    Run(u8, Vec<Bytes>),
    /// Replaces a key by a payload of `DUMP`.
    Restore(KeyInfo, Bytes),
    /// Deletes the feed's keys in one database, or in all.
    Flush(Option<u8>),
}

/// Which keys a feed has.
#[derive(Clone, Copy)]
pub(super) struct Filter<'a> {
    skip: &'a [String],
    pub(super) slots: Option<&'a Slots>,
}

impl<'a> Filter<'a> {
    pub(super) fn new(skip: &'a [String], slots: Option<&'a Slots>) -> Filter<'a> {
        Filter { skip, slots }
    }

    pub(super) fn skips(self, key: &[u8]) -> bool {
        self.skip.iter().any(|pattern| glob::matches(pattern.as_bytes(), key))
    }

    pub(super) fn owns(self, key: &[u8]) -> bool {
        self.slots.is_none_or(|slots| slots.has_key(key))
    }

    /// The action, or the command with its key and why it cannot be applied.
    pub(super) fn translate(self, database: u64, command: Command) -> Result<Action, String> {
        let mut words = numbers::plain(command.words);
        self.action(database, &mut words, command.is_too_large)
            .map_err(|why| failure_of(database, &words, &why))
    }

    fn action(self, database: u64, words: &mut Vec<Bytes>, is_too_large: bool) -> Result<Action, String> {
        let name = words[0].to_ascii_lowercase();
        let number = |word: &Bytes| parse_u64(word).ok_or("an argument is not a number");
        match (&name[..], &words[1..]) {
            // The last three change only how a value is stored.
            (
                b"ping" | b"replconf" | b"publish" | b"spublish" | b"script" | b"pfcount" | b"pfdebug"
                | b"xcfgset",
                _,
            ) => return Ok(Action::Nothing),
            (b"select", [word]) => return Ok(Action::Select(number(word)?)),
            (b"multi" | b"exec", []) => return Ok(Action::Transaction(name == b"multi")),
            (b"flushall", _) => return Ok(Action::Flush(None)),
            (b"flushdb", _) => {
                return Ok(
                    selectable(database).map_or(Action::Nothing, |it| Action::Flush(Some(it.number())))
                );
            }
            (b"restore-asking" | b"cluster" | b"trimslots", _) if self.slots.is_some() => {
                return Err(SLOTS_MOVED.into());
            }
            (b"swapdb", _) => return Err("Quartet cannot swap databases".into()),
            (b"mset" | b"msetnx" | b"msetex" | b"del" | b"unlink" | b"function", _) if is_too_large => {
                return Err(TOO_LARGE.into());
            }
            (b"function", [_, ..]) => return Ok(Action::Run(0, repeatable_function(words))),
            _ => {}
        }
        if (self.slots.is_some() || !self.skip.is_empty()) && !self.keep_own_keys(&name, words)? {
            return Ok(Action::Nothing);
        }
        let selected = selectable(database)?;
        match (&name[..], &words[1..]) {
            _ if is_too_large => return Err(TOO_LARGE.into()),
            (b"restore" | b"restore-asking", [key, ttl, payload, options @ ..]) => {
                let from_ms = if options.iter().any(|word| word.eq_ignore_ascii_case(b"absttl")) {
                    0
                } else {
                    now_ms()
                };
                let expires_at_ms =
                    Some(number(ttl)?).filter(|ms| *ms > 0).map(|ms| ms.saturating_add(from_ms));
                return Ok(Action::Restore(
                    KeyInfo { database, key: key.clone(), expires_at_ms },
                    payload.clone(),
                ));
            }
            (b"xadd" | b"xtrim", [_, ..]) => match Trimming::of(words) {
                Trimming { command, references: References::Keep, has_producer: false } => *words = command,
                _ => return Err("Quartet does not support the options DELREF, ACKED and IDMP".into()),
            },
            // Valkey's conditions on the key. They have held, or the command would not be here.
            (b"hsetex", [_, options @ ..]) => {
                let end = 2 + options.iter().take_while(|word| !word.eq_ignore_ascii_case(b"fields")).count();
                words
                    .extract_if(2..end, |word| {
                        word.eq_ignore_ascii_case(b"nx") || word.eq_ignore_ascii_case(b"xx")
                    })
                    .for_each(drop);
            }
            _ => {}
        }
        match parse_in(selected, words).map(|command| command.into_step()) {
            Ok(Some(Step::Write(_))) => Ok(Action::Run(selected.number(), std::mem::take(words))),
            Ok(Some(_)) => Ok(Action::Nothing),
            Err(Reply::Error(text)) => Err(without_arguments(&text).to_owned()),
            _ => Err("the source must send a script's effects; set lua-replicate-commands to yes".into()),
        }
    }

    /// Removes the skipped keys from a command. Returns whether anything is left to run.
    fn keep_own_keys(self, name: &[u8], words: &mut Vec<Bytes>) -> Result<bool, &'static str> {
        let keys = keys_of(words);
        let width = match (keys.iter().filter(|key| self.skips(key)).count(), name) {
            (skipped @ 1.., _) if skipped == keys.len() => return Ok(false),
            _ if resolve(words).is_ok() && !keys.iter().all(|key| self.owns(key)) => return Err(SLOTS_MOVED),
            (0, _) => return Ok(true),
            (_, b"del" | b"unlink") => 1,
            (_, b"mset" | b"msetnx") => 2,
            _ => return Err("it uses both skipped keys and others"),
        };
        *words = words[..1]
            .iter()
            .chain(words[1..].chunks(width).filter(|it| !self.skips(&it[0])).flatten())
            .cloned()
            .collect();
        Ok(true)
    }
}

const TOO_LARGE: &str = "it exceeds Quartet's limits of 8 MiB for a value and 32 MiB for a command";

pub(super) fn selectable(database: u64) -> Result<Database, &'static str> {
    i64::try_from(database).ok().and_then(Database::selected).ok_or("Quartet has databases 0 to 15")
}

/// The keys of a command. That of an unknown one is taken to be its first argument.
pub(super) fn keys_of(words: &[Bytes]) -> Vec<&Bytes> {
    resolve(words)
        .map_or(vec![1], |row| row.key_positions(words))
        .into_iter()
        .filter_map(|at| words.get(at))
        .collect()
}

/// Names a command that has failed.
pub(super) fn failure_of(database: u64, words: &[Bytes], why: &str) -> String {
    let key = keys_of(words).first().map(|key| format!(" of {}", quoted(key))).unwrap_or_default();
    format!("{}{key} in database {database}: {why}", quoted(&words[0].to_ascii_uppercase()).trim_matches('"'))
}

/// Every primary of a cluster sends the same changes of libraries.
fn repeatable_function(words: &[Bytes]) -> Vec<Bytes> {
    let replace = Bytes::from_static(b"REPLACE");
    match words {
        [name, verb, source] if verb.eq_ignore_ascii_case(b"load") => {
            vec![name.clone(), verb.clone(), replace, source.clone()]
        }
        [_, verb, _, policy @ ..]
            if verb.eq_ignore_ascii_case(b"restore")
                && !policy.iter().any(|it| it.eq_ignore_ascii_case(b"flush")) =>
        {
            [&words[..3], &[replace]].concat()
        }
        _ => words.to_vec(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn translated(database: u64, line: &'static str) -> String {
        let command =
            Command { words: line.split(' ').map(Bytes::from).collect(), is_too_large: false, bytes: 0 };
        match Filter::new(&["tmp:*".to_owned()], None).translate(database, command) {
            Ok(Action::Run(_, words)) => String::from_utf8(words.join(&b' ')).unwrap(),
            Ok(other) => format!("{other:?}"),
            Err(why) => why,
        }
    }

    #[test]
    fn a_command_is_rewritten_dropped_or_named_with_its_key() {
        for (database, line, expected) in [
            (0, "XADD s MAXLEN = 5 LIMIT 100 1-1 a b", "XADD s MAXLEN = 5 1-1 a b"),
            (0, "HSETEX nx NX FIELDS 1 nx xx", "HSETEX nx FIELDS 1 nx xx"),
            (0, "MSET a tmp:1 tmp:2 b", "MSET a tmp:1"),
            (0, "JSON.SET tmp:1 $ 1", "Nothing"),
            (16, "SET tmp:1 1", "Nothing"),
            (0, "REPLCONF GETACK *", "Nothing"),
            (0, "RENAME tmp:1 a", "RENAME of \"tmp:1\" in database 0: it uses both"),
            (0, "JSON.SET a $ 1", "JSON.SET of \"a\" in database 0: ERR unknown command"),
            (16, "SET a 1", "SET of \"a\" in database 16: Quartet has databases"),
            (0, "EVAL x 0", "EVAL in database 0: the source must send"),
        ] {
            let found = translated(database, line);
            assert!(
                found == expected || expected.contains(" in database ") && found.starts_with(expected),
                "{found}"
            );
        }
    }
}
