//! Key specifications for `COMMAND` and `COMMAND GETKEYSANDFLAGS`, in the format of Redis 7.
//!
//! Keys that a command uses in the same way share a specification. A command that writes its first
//! key and reads the others has two. The flags are in [`Row::key_usage`], and the positions are
//! derived from `Row::keys`.

use super::arguments::is;
use super::{KeyRange, Row};
use crate::values::reply::Reply;
use bytes::Bytes;

pub(super) fn flags(uses: &'static str) -> Reply {
    Reply::Set(uses.split(' ').map(Reply::Simple).collect())
}

impl Row {
    /// The flags of the `nth` key of this command line, separated by spaces.
    pub(crate) fn usage_of_key(&self, argv: &[Bytes], nth: usize) -> &'static str {
        let has = |from: usize, options: &[&str]| {
            argv[from..].iter().any(|word| options.iter().any(|option| is(word, option)))
        };
        match self.name {
            "set" if has(3, &["GET", "IFEQ", "IFNE", "IFDEQ", "IFDNE"]) => "RW access update",
            "set" => "OW update",
            "delex" if argv.len() > 2 => "RW access delete",
            "delex" => "RM delete",
            "bitfield" if has(2, &["SET", "INCRBY"]) => "RW access update",
            "bitfield" => "RO access",
            "sort" if nth > 0 => "OW update",
            _ => self.key_usage[nth.min(self.key_usage.len() - 1)],
        }
    }
}

/// The specifications as `COMMAND` returns them.
pub(super) fn shown(row: &Row) -> Vec<Reply> {
    let uses = row.key_usage;
    let KeyRange { first, last, step } = row.keys;
    let nth = |(at, uses): (usize, &&'static str)| {
        if let Some((begin, find)) = of_option(row, at) {
            return specification(uses, begin, find);
        }
        let is_last = at + 1 == row.key_usage.len();
        let index = if first == 0 { row.numkeys_position() as i32 } else { first + at as i32 };
        let find = if row.streams_keyword_from().is_some() {
            // The keys are the first half of the remaining arguments; the rest are IDs.
            found_by("range", &[("lastkey", -1), ("keystep", 1), ("limit", 2)])
        } else if is_last && row.has_movable_keys() {
            // The key count is at the start position, and the keys follow it.
            found_by(
                "keynum",
                &[("keynumidx", 0), ("firstkey", 1), ("keystep", row.movable_key_step() as i32)],
            )
        } else {
            let last_from_index = match last {
                _ if !is_last => 0,
                ..0 => last,
                _ => last - index,
            };
            let step = if is_last { step } else { 1 };
            found_by("range", &[("lastkey", last_from_index), ("keystep", step), ("limit", 0)])
        };
        let begin = match row.streams_keyword_from() {
            Some(from) => after_keyword("STREAMS", from),
            None => found_by("index", &[("index", index)]),
        };
        specification(uses, begin, find)
    };
    uses.iter().enumerate().map(nth).collect()
}

/// Where the `nth` specification begins and how it finds its keys, if an option names them.
fn of_option(row: &Row, nth: usize) -> Option<(Reply, Reply)> {
    let one = || found_by("range", &[("lastkey", 0), ("keystep", 1), ("limit", 0)]);
    match (row.name, nth) {
        ("sort" | "sort_ro", 1..) => Some((found_by("unknown", &[]), found_by("unknown", &[]))),
        ("georadius" | "georadiusbymember", 1..) => {
            let keyword = if nth == 1 { "STORE" } else { "STOREDIST" };
            Some((after_keyword(keyword, row.arity.unsigned_abs() as usize), one()))
        }
        _ => None,
    }
}

fn specification(uses: &'static str, begin: Reply, find: Reply) -> Reply {
    Reply::Map(vec![(word("flags"), flags(uses)), (word("begin_search"), begin), (word("find_keys"), find)])
}

fn after_keyword(keyword: &'static str, from: usize) -> Reply {
    let search = vec![(word("keyword"), word(keyword)), (word("startfrom"), Reply::Int(from as i64))];
    Reply::Map(vec![(word("type"), word("keyword")), (word("spec"), Reply::Map(search))])
}

fn found_by(kind: &'static str, numbers: &[(&'static str, i32)]) -> Reply {
    let numbers = numbers.iter().map(|(name, number)| (word(name), Reply::Int((*number).into())));
    Reply::Map(vec![(word("type"), word(kind)), (word("spec"), Reply::Map(numbers.collect()))])
}

fn word(word: &'static str) -> Reply {
    Reply::Bulk(Bytes::from_static(word.as_bytes()))
}
