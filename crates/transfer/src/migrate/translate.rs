//! Decides what a command of the replication stream means for the cluster.
//!
//! Invariant: a command is dropped only if it changes no data, or only keys that are skipped or
//! belong to another feed. Any other that the cluster cannot run leads to a repair of its keys, or
//! is an error if it has none.

use super::rounding;
use super::slots::Slots;
use super::stream::Command;
use crate::import::aof::{bitmaps, numbers, streams::Trimming};
use crate::import::collector::KeyInfo;
use crate::parts::{now_ms, quoted};
use proto::commands::long_arguments::{check_arguments, check_length};
use proto::commands::number::{parse_i64, parse_u64};
use proto::commands::{parse_in, resolve};
use proto::limits::{MAX_ARGUMENTS, MAX_COMMAND_BYTES};
use proto::ops::{JsonChange, JsonWrite, References, Step, StreamWrite, TrimStrategy, Write};
use proto::values::database::Database;
use proto::values::glob;
use quartet_client::Bytes;

#[derive(Debug)]
pub(super) enum Action {
    Nothing,
    Select(u64),
    /// A transaction of the source begins or ends.
    Transaction(bool),
    Run(u8, Vec<Bytes>),
    /// The parts of a command that is too large, and that treats each key by itself.
    Parts(Vec<Action>),
    /// The cluster cannot run this command, so the keys that it writes must be read again.
    Repair(u8, Vec<Bytes>),
    /// Replaces a key by a payload of `DUMP`.
    Restore(KeyInfo, Bytes),
    /// Deletes the feed's keys in one database, or in all.
    Flush(Option<u8>),
    /// The source has dropped the keys of these slots of the feed, without naming them.
    Drop(Slots),
}

/// Which keys a feed has.
#[derive(Clone, Copy)]
pub(super) struct Filter<'a> {
    skip: &'a [String],
    pub(super) slots: Option<&'a Slots>,
    /// Whether the source rounds the numbers of documents (`rounding`).
    rounds_numbers: bool,
}

impl<'a> Filter<'a> {
    pub(super) fn new(skip: &'a [String], slots: Option<&'a Slots>) -> Filter<'a> {
        Filter { skip, slots, rounds_numbers: false }
    }

    pub(super) fn with_rounding(self, rounds_numbers: bool) -> Filter<'a> {
        Filter { rounds_numbers, ..self }
    }

    pub(super) fn skips(self, key: &[u8]) -> bool {
        self.skip.iter().any(|pattern| glob::matches(pattern.as_bytes(), key))
    }

    pub(super) fn owns(self, key: &[u8]) -> bool {
        self.slots.is_none_or(|slots| slots.has_key(key))
    }

    /// The action, or the command with its key and why it cannot be applied.
    pub(super) fn translate(self, database: u64, command: Command) -> Result<Action, String> {
        let Command { words, omitted, .. } = command;
        let name = words[0].to_ascii_lowercase();
        let is_too_large = !omitted.is_empty() || !fits(&words);
        let needs_parts = is_too_large || words.len() > MAX_UNDIVIDED_WORDS;
        let width = match &name[..] {
            b"del" | b"unlink" if needs_parts => 1,
            b"mset" | b"msetnx" if needs_parts => 2,
            _ => return self.translate_whole(database, words, is_too_large),
        };
        // The source has sent MSETNX only because it took effect.
        let name = Bytes::from_static(if width == 1 { b"DEL" } else { b"MSET" });
        let mut parts = Vec::new();
        let mut part = vec![name.clone()];
        let mut bytes = 0;
        for (at, unit) in (1..).step_by(width).zip(words[1..].chunks(width)) {
            if omitted.binary_search(&(at + width - 1)).is_ok() {
                parts.push(self.translate_whole(
                    database,
                    [std::slice::from_ref(&name), unit].concat(),
                    true,
                )?);
                continue;
            }
            part.extend_from_slice(unit);
            bytes += unit.iter().map(Bytes::len).sum::<usize>();
            if part.len() > PART_WORDS || bytes > PART_BYTES {
                parts.push(self.translate_whole(
                    database,
                    std::mem::replace(&mut part, vec![name.clone()]),
                    false,
                )?);
                bytes = 0;
            }
        }
        if part.len() > 1 {
            parts.push(self.translate_whole(database, part, false)?);
        }
        Ok(Action::Parts(parts))
    }

    fn translate_whole(self, database: u64, words: Vec<Bytes>, is_too_large: bool) -> Result<Action, String> {
        let mut words = bitmaps::plain(numbers::plain(words));
        self.action(database, &mut words, is_too_large).map_err(|why| failure_of(database, &words, &why))
    }

    fn action(self, database: u64, words: &mut Vec<Bytes>, is_too_large: bool) -> Result<Action, String> {
        let name = words[0].to_ascii_lowercase();
        let number = |word: &Bytes| parse_u64(word).ok_or("an argument is not a number");
        match (&name[..], &words[1..]) {
            // The last four change only how a value is stored, and whether it may be evicted.
            (
                b"ping" | b"replconf" | b"publish" | b"spublish" | b"script" | b"pfcount" | b"pfdebug"
                | b"xcfgset" | b"bless",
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
            (b"trimslots", [_, _, ranges @ ..]) | (b"sflush", ranges) => return Ok(self.drop_slots(ranges)),
            (b"cluster", [verb, slot, ..]) if verb.eq_ignore_ascii_case(b"flushslot") => {
                return Ok(self.drop_slots(&[slot.clone(), slot.clone()]));
            }
            (b"cluster", _) => return Ok(Action::Nothing),
            (b"swapdb", _) => return Err("Quartet cannot swap databases".into()),
            (b"function", _) if is_too_large => return Err("it is longer than 8 MiB".into()),
            (b"eval" | b"evalsha", _) => {
                return Err(
                    "the source must send a script's effects; set lua-replicate-commands to yes".into()
                );
            }
            (b"function", [_, ..]) => return Ok(Action::Run(0, repeatable_function(words))),
            _ => {}
        }
        let kept = if self.slots.is_some() || !self.skip.is_empty() {
            self.keep_own_keys(&name, words)
        } else {
            Kept::All
        };
        if kept == Kept::None {
            return Ok(Action::Nothing);
        }
        let selected = selectable(database)?;
        let may_round = self.rounds_numbers && rounding::may_round(words);
        match (&name[..], &words[1..]) {
            _ if is_too_large || may_round || kept == Kept::Some => {
                return Ok(Action::Repair(selected.number(), std::mem::take(words)));
            }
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
                Trimming { command, has_producer: false } => *words = command,
                _ => return Ok(Action::Repair(selected.number(), std::mem::take(words))),
            },
            _ => {}
        }
        match parse_in(selected, words).map(|command| command.into_step()) {
            Ok(Some(Step::Write(write))) if !depends_on_layout(&write) && !depends_on_server(&write) => {
                Ok(Action::Run(selected.number(), std::mem::take(words)))
            }
            Ok(Some(Step::Read(_) | Step::Publish(_) | Step::RequestId(_))) => Ok(Action::Nothing),
            _ => Ok(Action::Repair(selected.number(), std::mem::take(words))),
        }
    }

    fn drop_slots(self, ranges: &[Bytes]) -> Action {
        let named = Slots::of_arguments(ranges);
        Action::Drop(Slots::matching(|slot| named.has(slot) && self.slots.is_some_and(|own| own.has(slot))))
    }

    /// Removes the skipped keys from a command, if it treats each key by itself.
    fn keep_own_keys(self, name: &[u8], words: &mut Vec<Bytes>) -> Kept {
        let keys = keys_of(words);
        let width = match (keys.iter().filter(|key| self.skips(key)).count(), name) {
            (skipped @ 1.., _) if skipped == keys.len() => return Kept::None,
            // The keys of a command are in one slot.
            _ if (resolve(words).is_ok() || name == b"restore-asking")
                && !keys.iter().all(|key| self.owns(key)) =>
            {
                return Kept::None;
            }
            (0, _) => return Kept::All,
            (_, b"del" | b"unlink") => 1,
            (_, b"mset" | b"msetnx") => 2,
            _ => return Kept::Some,
        };
        *words = words[..1]
            .iter()
            .chain(words[1..].chunks(width).filter(|it| !self.skips(&it[0])).flatten())
            .cloned()
            .collect();
        Kept::All
    }
}

/// Which of the keys that a command still names are migrated.
#[derive(Clone, Copy, PartialEq)]
enum Kept {
    None,
    Some,
    All,
}

/// A command on many keys is divided above this length, which is far below the limit of keys.
const MAX_UNDIVIDED_WORDS: usize = 10_000;
/// The approximate size of each part of a divided command.
const PART_WORDS: usize = 1_000;
const PART_BYTES: usize = 1024 * 1024;

/// Whether Redis may have removed fewer entries than the command asks for. With MAXLEN and ACKED,
/// it stops at the end of one of its nodes, and only it knows where those end.
fn depends_on_layout(write: &Write) -> bool {
    let Write::Stream(StreamWrite::Add { trim: Some(trim), .. } | StreamWrite::Trim { trim, .. }) = write
    else {
        return false;
    };
    matches!((trim.kept, trim.roughly.options()), (TrimStrategy::Newest(_), Some(References::Respect)))
}

/// Whether a write of a document may have had another effect on the source. Redis and Valkey differ
/// in what `JSON.CLEAR` resets, in how they print computed numbers, and in the details of paths
/// with several matches.
fn depends_on_server(write: &Write) -> bool {
    match write {
        Write::Json(JsonWrite::Edit { edit, .. }) => match &edit.change {
            _ if !edit.path.is_singular() => true,
            JsonChange::Set(..) | JsonChange::Append(_) | JsonChange::Concatenate(_) | JsonChange::Toggle => {
                false
            }
            JsonChange::Increment(operand) => parse_i64(operand).is_none(),
            JsonChange::Delete => !edit.path.is_root(),
            _ => true,
        },
        Write::Json(JsonWrite::MSet { values, .. }) => values.iter().any(|(path, _)| !path.is_root()),
        _ => false,
    }
}

/// Whether a command fits into a transaction beside others.
fn fits(words: &[Bytes]) -> bool {
    let mut total_bytes = 0;
    let is_allowed = |word: &Bytes| {
        total_bytes += word.len();
        check_length(&words[0], word.len(), total_bytes).is_ok()
    };
    words.len() <= MAX_ARGUMENTS / 2
        && words.iter().all(is_allowed)
        && check_arguments(words).is_ok_and(|large_bytes| total_bytes - large_bytes <= MAX_COMMAND_BYTES / 2)
}

pub(super) fn selectable(database: u64) -> Result<Database, &'static str> {
    i64::try_from(database).ok().and_then(Database::selected).ok_or("Quartet has databases 0 to 15")
}

/// The keys of a command. That of an unknown one is taken to be its first argument, unless it moves
/// elements to its second.
pub(super) fn keys_of(words: &[Bytes]) -> Vec<&Bytes> {
    let is = |name: &str| words[0].eq_ignore_ascii_case(name.as_bytes());
    let positions = match resolve(words) {
        Ok(row) => row.key_positions(words),
        Err(_) if is("lmovem") || is("zmove") || is("zmovemember") => vec![1, 2],
        Err(_) => vec![1],
    };
    positions.into_iter().filter_map(|at| words.get(at)).collect()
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
            Command { words: line.split(' ').map(Bytes::from).collect(), omitted: Vec::new(), bytes: 0 };
        match Filter::new(&["tmp:*".to_owned()], None).translate(database, command) {
            Ok(Action::Run(_, words)) => String::from_utf8(words.join(&b' ')).unwrap(),
            Ok(Action::Repair(..)) => "Repair".to_owned(),
            Ok(other) => format!("{other:?}"),
            Err(why) => why,
        }
    }

    #[test]
    fn a_feed_ignores_the_slots_of_others() {
        // The slot of `b` is 3300.
        let own = Slots(vec![(0, 4_000)]);
        let translated = |line: &'static str| {
            let command =
                Command { words: line.split(' ').map(Bytes::from).collect(), omitted: Vec::new(), bytes: 0 };
            format!("{:?}", Filter::new(&[], Some(&own)).translate(0, command).unwrap())
        };
        assert_eq!(
            ["DEL a", "RESTORE-ASKING a 0 x", "CLUSTER SETSLOT 1 STABLE"].map(translated),
            ["Nothing"; 3]
        );
        assert!(translated("RESTORE-ASKING b 0 x").starts_with("Restore"));
        assert_eq!(translated("TRIMSLOTS RANGES 2 1 2 3999 5000"), "Drop(Slots([(1, 2), (3999, 4000)]))");
    }

    #[test]
    fn only_strings_and_values_of_fields_may_be_large() {
        let large = Bytes::from(vec![0; proto::limits::MAX_VALUE_BYTES + 1]);
        let is_run = |line: &'static str| {
            let words = line.split(' ').map(|word| if word == "?" { large.clone() } else { word.into() });
            let command = Command { words: words.collect(), omitted: Vec::new(), bytes: 0 };
            matches!(Filter::new(&[], None).translate(0, command), Ok(Action::Run(..)))
        };
        assert_eq!(["SET k ? PXAT 5", "HSET k f ? g ?", "MSET a ? b v"].map(is_run), [true; 3]);
        assert_eq!(["RPUSH k ?", "LREM k 0 ?", "HSET k ? v", "SET k v IFEQ ?"].map(is_run), [false; 4]);
    }

    #[test]
    fn short_floats_need_a_repair_only_if_the_source_rounds_them() {
        let translated = |rounds_numbers| {
            let words = ["JSON.SET", "k", "$", "[0.1]", "FPHA", "FP16"].map(Bytes::from).into();
            let command = Command { words, omitted: Vec::new(), bytes: 0 };
            Filter::new(&[], None).with_rounding(rounds_numbers).translate(0, command)
        };
        std::assert_matches!(translated(true), Ok(Action::Repair(..)));
        std::assert_matches!(translated(false), Ok(Action::Run(..)));
    }

    #[test]
    fn a_command_is_rewritten_dropped_or_named_with_its_key() {
        for (database, line, expected) in [
            (0, "XADD s MAXLEN = 5 LIMIT 100 1-1 a b", "XADD s MAXLEN = 5 1-1 a b"),
            (0, "XTRIM s MINID = 5 LIMIT 100 ACKED", "XTRIM s MINID = 5 ACKED"),
            (0, "XTRIM s MAXLEN = 5 ACKED", "Repair"),
            (0, "MSET a tmp:1 tmp:2 b", "MSET a tmp:1"),
            (0, "JSON.SET tmp:1 $ 1", "Nothing"),
            (16, "SET tmp:1 1", "Nothing"),
            (0, "REPLCONF GETACK *", "Nothing"),
            (0, "RENAME tmp:1 a", "Repair"),
            (0, "BF.ADD a 1", "Repair"),
            (0, "ZMOVE tmp:1 a MIN", "Repair"),
            (0, "SADDEX a PXAT 5 MEMBERS 1 m", "Repair"),
            (0, "BITROAROP OR a b c", "BITOP OR a b c"),
            (0, "BLESS SET a NO-EVICT", "Nothing"),
            (0, "JSON.SET a $.b 1", "JSON.SET a $.b 1"),
            (0, "JSON.NUMINCRBY a .b 1", "JSON.NUMINCRBY a .b 1"),
            (0, "JSON.NUMINCRBY a .b 0.5", "Repair"),
            (0, "JSON.SET a $..b 1", "Repair"),
            (0, "JSON.SET a $[?(@.b=~'c')] 1", "Repair"),
            (0, "JSON.CLEAR a $.b", "Repair"),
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
