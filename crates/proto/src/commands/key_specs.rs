//! Key specifications for `COMMAND` and `COMMAND GETKEYSANDFLAGS`, in the format of Redis 7.
//!
//! Keys that a command uses in the same way share a specification. A command that writes its first
//! key and reads the others has two. The flags are in [`Row::key_usage`], and the positions are
//! derived from `Row::keys`.

use super::arguments::is;
use super::{KeyRange, Row};
use crate::reply::Reply;
use bytes::Bytes;

fn flags(uses: &'static str) -> Reply {
    Reply::Set(uses.split(' ').map(Reply::Simple).collect())
}

/// The flags of the `nth` key of this command line.
pub(super) fn flags_of_key(row: &Row, argv: &[Bytes], nth: usize) -> Reply {
    let uses = row.key_usage;
    let text = match row.name {
        // The only command whose flags depend on its options.
        "set" if argv[3..].iter().any(|word| is(word, "GET")) => "RW access update",
        "set" => "OW update",
        _ => uses[nth.min(uses.len() - 1)],
    };
    flags(text)
}

/// The specifications as `COMMAND` returns them.
pub(super) fn shown(row: &Row) -> Vec<Reply> {
    let uses = row.key_usage;
    let KeyRange { first, last, step } = row.keys;
    let specification = |(at, uses): (usize, &&'static str)| {
        let is_last = at + 1 == row.key_usage.len();
        let index = if first == 0 { row.numkeys_position() as i32 } else { first + at as i32 };
        let find = if row.streams_keyword_from().is_some() {
            // The keys are the first half of the remaining arguments; the rest are IDs.
            found_by("range", &[("lastkey", -1), ("keystep", 1), ("limit", 2)])
        } else if is_last && row.has_movable_keys() {
            // The key count is at the start position, and the keys follow it.
            found_by("keynum", &[("keynumidx", 0), ("firstkey", 1), ("keystep", 1)])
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
            Some(from) => {
                let keyword =
                    vec![(word("keyword"), word("STREAMS")), (word("startfrom"), Reply::Int(from as i64))];
                Reply::Map(vec![(word("type"), word("keyword")), (word("spec"), Reply::Map(keyword))])
            }
            None => found_by("index", &[("index", index)]),
        };
        Reply::Map(vec![
            (word("flags"), flags(uses)),
            (word("begin_search"), begin),
            (word("find_keys"), find),
        ])
    };
    uses.iter().enumerate().map(specification).collect()
}

fn found_by(kind: &'static str, numbers: &[(&'static str, i32)]) -> Reply {
    let numbers = numbers.iter().map(|(name, number)| (word(name), Reply::Int((*number).into())));
    Reply::Map(vec![(word("type"), word(kind)), (word("spec"), Reply::Map(numbers.collect()))])
}

fn word(word: &'static str) -> Reply {
    Reply::Bulk(Bytes::from_static(word.as_bytes()))
}
