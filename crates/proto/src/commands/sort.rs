//! Rows and parsers of SORT and SORT_RO.

use super::arguments::{integer, is, syntax};
use super::{Family, Levels, Row};
use crate::ops::{Read, SelectionRead, SelectionWrite, SortQuery, Step, Write};
use crate::request::command::{Across, Command};
use crate::values::database::Database;
use crate::values::reply::Reply;
use crate::values::slots::slot_of;
use bytes::Bytes;

type ParseResult = Result<Command, Reply>;

pub(super) const ROWS: &[Row] = &[
    Row::new("sort", -2, &["write", "denyoom"], Family::Data(sort))
        .docs("generic", "1.0.0", "Sorts a list, set or sorted set, and can store the result.")
        .syntax(
            "key [BY pattern] [LIMIT offset count] [GET pattern]... [ASC | DESC] [ALPHA] [STORE \
             destination]",
        )
        .keys(1, 1, 1, &["RO access", "RO access", "OW update"])
        .levels(Levels::Strong)
        .acl(&["@set", "@sortedset", "@list", "@dangerous"]),
    Row::new("sort_ro", -2, &["readonly"], Family::Data(sort_ro))
        .docs("generic", "7.0.0", "Like SORT, without STORE.")
        .syntax("key [BY pattern] [LIMIT offset count] [GET pattern]... [ASC | DESC] [ALPHA]")
        .keys(1, 1, 1, &["RO access", "RO access"])
        .levels(Levels::All)
        .acl(&["@set", "@sortedset", "@list", "@dangerous"]),
];

/// Whether all keys that a BY or GET pattern can name are in the slot of `key`.
fn stays_in_slot(key: &Bytes, pattern: &Bytes) -> bool {
    let Some(star) = pattern.iter().position(|byte| *byte == b'*') else { return true };
    let open = b'{';
    let close = b'}';
    let prefix = &pattern[..star];
    let tag = prefix.iter().position(|byte| *byte == open).map(|at| &prefix[at + 1..]);
    let has_tag = tag.and_then(|tag| tag.iter().position(|byte| *byte == close)).is_some_and(|len| len > 0);
    Database::of(key) != Database::MAIN || has_tag && slot_of(prefix) == slot_of(key)
}

fn sort_of(argv: &[Bytes], may_store: bool) -> ParseResult {
    let mut query =
        SortQuery { by: None, offset: 0, count: -1, get: Vec::new(), descending: false, as_text: false };
    let key = &argv[1];
    let mut to = None;
    let mut rest = &argv[2..];
    while let [word, after @ ..] = rest {
        rest = match after {
            _ if is(word, "ASC") || is(word, "DESC") => {
                query.descending = is(word, "DESC");
                after
            }
            _ if is(word, "ALPHA") => {
                query.as_text = true;
                after
            }
            [offset, count, after @ ..] if is(word, "LIMIT") => {
                query.offset = integer(offset)?;
                query.count = integer(count)?;
                after
            }
            [name, after @ ..] if may_store && is(word, "STORE") => {
                to = Some(name.clone());
                after
            }
            [pattern, after @ ..] if is(word, "BY") => {
                query.by = Some(pattern.clone());
                after
            }
            [pattern, after @ ..] if is(word, "GET") => {
                query.get.push(pattern.clone());
                after
            }
            _ => return Err(syntax()),
        };
    }
    let is_local = query.by.iter().chain(&query.get).all(|pattern| stays_in_slot(key, pattern));
    let from = key.clone();
    let query = Box::new(query);
    let keys: Vec<Bytes> = std::iter::once(key).chain(&to).cloned().collect();
    let step = match to {
        Some(to) => Step::Write(Write::Selection(SelectionWrite::Sorted { to, from, query })),
        None => Step::Read(Read::Selection(SelectionRead::Sorted { key: from, query })),
    };
    Ok(if is_local { Command::of_keys(keys, step) } else { Command::Across(Box::new(Across { keys, step })) })
}

fn sort(_: &Row, argv: &[Bytes]) -> ParseResult {
    sort_of(argv, true)
}

fn sort_ro(_: &Row, argv: &[Bytes]) -> ParseResult {
    sort_of(argv, false)
}
