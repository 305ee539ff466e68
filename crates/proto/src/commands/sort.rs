//! Rows and parsers of SORT and SORT_RO.

use super::arguments::{cross_slot, integer, is, one_slot, read, syntax};
use super::sets::write_to_keys;
use super::{Family, Levels, Row};
use crate::command::Command;
use crate::database::Database;
use crate::ops::{Read, SelectionRead, SelectionWrite, SortQuery, Write};
use crate::reply::Reply;
use crate::slots::slot_of;
use bytes::Bytes;

type ParseResult = Result<Command, Reply>;

pub(super) const ROWS: &[Row] = &[
    Row::new("sort", -2, &["write", "denyoom"], Family::Data(sort))
        .docs("generic", "1.0.0", "Sorts a list, set or sorted set, and can store the result.")
        .syntax(
            "key [BY pattern] [LIMIT offset count] [GET pattern]... [ASC | DESC] [ALPHA] [STORE \
             destination]",
        )
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::Strong),
    Row::new("sort_ro", -2, &["readonly"], Family::Data(sort_ro))
        .docs("generic", "7.0.0", "Like SORT, without STORE.")
        .syntax("key [BY pattern] [LIMIT offset count] [GET pattern]... [ASC | DESC] [ALPHA]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
];

/// Checks a BY or GET pattern. It can name other keys, which in database 0 must be in the slot of
/// `key`.
fn check_pattern(key: &Bytes, pattern: &Bytes, option: &str) -> Result<(), Reply> {
    let is_plain = !pattern.contains(&b'*');
    let has_tag = || {
        let tag = pattern.iter().position(|byte| *byte == b'{');
        let star = pattern.iter().position(|byte| *byte == b'*');
        tag < star && tag.is_some() && slot_of(pattern) == slot_of(key)
    };
    if is_plain || Database::of(key) != Database::MAIN || has_tag() {
        return Ok(());
    }
    Err(Reply::error(format!(
        "ERR {option} option of SORT needs a pattern that begins with the {{hash tag}} of the key, or a numbered database (SELECT 1)"
    )))
}

fn sort_of(argv: &[Bytes], may_store: bool) -> ParseResult {
    let mut query =
        SortQuery { by: None, offset: 0, count: -1, get: Vec::new(), descending: false, as_text: false };
    let (key, mut to, mut rest) = (&argv[1], None, &argv[2..]);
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
                (query.offset, query.count) = (integer(offset)?, integer(count)?);
                after
            }
            [name, after @ ..] if may_store && is(word, "STORE") => {
                to = Some(name.clone());
                after
            }
            [pattern, after @ ..] if is(word, "BY") => {
                check_pattern(key, pattern, "BY")?;
                query.by = Some(pattern.clone());
                after
            }
            [pattern, after @ ..] if is(word, "GET") => {
                check_pattern(key, pattern, "GET")?;
                query.get.push(pattern.clone());
                after
            }
            _ => return Err(syntax()),
        };
    }
    let query = Box::new(query);
    let Some(to) = to else {
        return read(key, Read::Selection(SelectionRead::Sorted { key: key.clone(), query }));
    };
    if query.reads_other_keys() && one_slot([key, &to].into_iter()).is_none() {
        return Err(cross_slot());
    }
    let sorted = SelectionWrite::Sorted { to: to.clone(), from: key.clone(), query };
    write_to_keys([key, &to].into_iter(), Write::Selection(sorted))
}

fn sort(_: &Row, argv: &[Bytes]) -> ParseResult {
    sort_of(argv, true)
}

fn sort_ro(_: &Row, argv: &[Bytes]) -> ParseResult {
    sort_of(argv, false)
}
