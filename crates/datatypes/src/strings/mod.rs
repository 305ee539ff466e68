//! String commands: SET and its variants, substrings, and multi-key commands.

pub(crate) mod cost;
mod counters;
pub(crate) mod edits;
pub(crate) mod footprint;
mod lcs;

use crate::collection::{either, too_large};
use crate::keys::expiry;
use crate::reply_limits::ReplyLimits;
use crate::report::Event;
use crate::writer::Writer;
use bytes::Bytes;
use proto::limits::MAX_COLLECTION_REPLY_BYTES;
use proto::ops::{Condition, SetExpiry, StringRead, StringWrite};
use proto::scaling::Limit;
use proto::values::reply::Reply;
use std::ops::Range;
use storage::state::{CHUNK_BYTES, ItemRef, ShardState, TextRef};
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

pub(crate) const SET: Event = Event::string("set");

const DIGEST_DIGITS: usize = 16;

pub(crate) fn apply(state: &mut Writer<'_>, write: &StringWrite) -> Reply {
    let old_bytes = ReplyLimits::of(state).old_string;
    if let Some(old) = reads_a_string(write).and_then(|key| state.get(key)) {
        let Some(text) = old.value.text() else { return Reply::wrong_type() };
        if returns_string(write) && text.len() > Limit::OldString.of(old_bytes) {
            return too_large(Limit::OldString, old_bytes);
        }
    }
    match write {
        // The plain SET does not read the old value.
        StringWrite::Set {
            key,
            value,
            expiry,
            condition: Condition::Always,
            get: false,
            integer_reply: false,
        } => {
            set(state, key, value, *expiry);
            Reply::OK
        }
        StringWrite::DelEx { key, .. } if !holds_string_or_nothing(state, key) => {
            Reply::error("ERR Key should be of string type if conditions are specified")
        }
        _ if write
            .compared_digest()
            .is_some_and(|(key, digest)| digest.len() != DIGEST_DIGITS && state.get(key).is_some()) =>
        {
            Reply::error(format!("ERR must be exactly {DIGEST_DIGITS} hexadecimal characters"))
        }
        StringWrite::Set { key, value, expiry, condition, get, integer_reply } => {
            let old = state.get(key);
            let old_reply = if *get { bulk_or_nil(old, old_bytes) } else { Reply::Nil };
            let holds = holds(condition, old);
            if holds {
                set(state, key, value, *expiry);
            }
            match (get, integer_reply) {
                (true, _) => old_reply,
                (false, true) => Reply::Int(i64::from(holds)),
                (false, false) if holds => Reply::OK,
                (false, false) => Reply::Nil,
            }
        }
        StringWrite::Put { key, value, expiry, condition } => {
            let old = state.get(key);
            let created = old.is_none();
            if !holds(condition, old) {
                return Reply::Nil;
            }
            set(state, key, value, *expiry);
            Reply::Int(i64::from(created))
        }
        StringWrite::GetEx { key, expiry } => {
            let Some(item) = state.get(key) else { return Reply::Nil };
            let reply = bulk(item, old_bytes);
            let due = expiry::resolve(*expiry, item, state);
            expiry::replace(state, key, due);
            reply
        }
        StringWrite::GetDel { key } => {
            let reply = bulk_or_nil(state.get(key), old_bytes);
            state.remove(key, Event::DEL);
            reply
        }
        StringWrite::Append { key, value } => edits::append(state, key, value),
        StringWrite::SetRange { key, offset, value } => edits::set_range(state, key, *offset, value),
        StringWrite::IncrBy { key, delta } => counters::increase(state, key, *delta),
        StringWrite::IncrByFloat { key, delta } => counters::increase_float(state, key, delta),
        StringWrite::MSet { pairs } => {
            for (key, value) in pairs {
                set(state, key, value, SetExpiry::Never);
            }
            Reply::OK
        }
        StringWrite::MSetNx { pairs } => {
            let free = pairs.iter().all(|(key, _)| state.get(key).is_none());
            if free {
                for (key, value) in pairs {
                    set(state, key, value, SetExpiry::Never);
                }
            }
            Reply::Int(i64::from(free))
        }
        StringWrite::MSetEx { pairs, expiry, presence } => {
            let is_met = pairs.iter().all(|(key, _)| presence.allows(state.get(key).is_some()));
            if is_met {
                for (key, value) in pairs {
                    set_among_others(state, key, value, *expiry);
                }
            }
            Reply::Int(i64::from(is_met))
        }
        StringWrite::DelEx { key, condition } => {
            let is_met = holds(condition, state.get(key));
            Reply::Int(i64::from(is_met && state.remove(key, Event::DEL).is_some()))
        }
        StringWrite::DelIfEq { key, value } => {
            let equals = state.get(key).is_some_and(|item| content(item).equals(value));
            Reply::Int(i64::from(equals && state.remove(key, Event::DEL).is_some()))
        }
    }
}

/// The key whose value a write reads. That value must be a string. A write that does not read the
/// value replaces one of any type.
fn reads_a_string(write: &StringWrite) -> Option<&Bytes> {
    match write {
        StringWrite::Set { key, get: true, .. }
        | StringWrite::Set { key, condition: Condition::Equals(_) | Condition::NotEquals(_), .. }
        | StringWrite::Set { key, condition: Condition::Digest { .. }, .. }
        | StringWrite::Put { key, condition: Condition::Equals(_) | Condition::NotEquals(_), .. }
        | StringWrite::GetEx { key, .. }
        | StringWrite::GetDel { key }
        | StringWrite::DelIfEq { key, .. }
        | StringWrite::Append { key, .. }
        | StringWrite::SetRange { key, .. }
        | StringWrite::IncrByFloat { key, .. } => Some(key),
        // It checks the type itself, which saves a lookup.
        StringWrite::IncrBy { .. } => None,
        StringWrite::Set { .. }
        | StringWrite::Put { .. }
        | StringWrite::MSet { .. }
        | StringWrite::MSetEx { .. }
        | StringWrite::MSetNx { .. } => None,
        // It has an error of its own for other types.
        StringWrite::DelEx { .. } => None,
    }
}

/// Whether the reply to a write has the key's old value.
fn returns_string(write: &StringWrite) -> bool {
    matches!(
        write,
        StringWrite::Set { get: true, .. } | StringWrite::GetEx { .. } | StringWrite::GetDel { .. }
    )
}

fn holds_string_or_nothing(state: &ShardState, key: &[u8]) -> bool {
    state.get(key).is_none_or(|item| item.value.is_string())
}

pub(crate) fn read(state: &ShardState, read: &StringRead) -> Reply {
    let max_bytes = Limit::StringReply.of(ReplyLimits::of(state).string);
    match read {
        StringRead::Get { key }
        | StringRead::StrLen { key }
        | StringRead::Digest { key }
        | StringRead::GetRange { key, .. }
            if !holds_string_or_nothing(state, key) =>
        {
            Reply::wrong_type()
        }
        StringRead::Lcs { first, second, .. }
            if !holds_string_or_nothing(state, first) || !holds_string_or_nothing(state, second) =>
        {
            Reply::error("ERR The specified keys must contain string values")
        }
        StringRead::Get { key } => bulk_or_nil(state.get(key), max_bytes),
        StringRead::Digest { key } => state.get(key).map_or(Reply::Nil, |item| Reply::bulk(digest_of(item))),
        StringRead::StrLen { key } => Reply::Int(content_of(state, key).len() as i64),
        StringRead::GetRange { key, start, end } => {
            let content = content_of(state, key);
            let range = range(content.len(), *start, *end);
            if range.len() > max_bytes {
                return too_large(Limit::StringReply, max_bytes);
            }
            Reply::Bulk(content.slice(range).into_owned().into())
        }
        StringRead::MGet { keys } => either(values(state, keys)),
        StringRead::Lcs { first, second, len_only, idx, min_match_len, with_match_len } => {
            let first = content_of(state, first);
            let second = content_of(state, second);
            if let Some(error) = lcs::rejection(first.len(), second.len()) {
                return error;
            }
            let first = first.slice(0..first.len());
            let second = second.slice(0..second.len());
            lcs::reply(&first, &second, *len_only, *idx, *min_match_len, *with_match_len)
        }
    }
}

/// MGET. Replies share strings that are in one piece, so only the others count against the limit.
fn values(state: &ShardState, keys: &[Bytes]) -> Result<Reply, Reply> {
    let mut replies = Vec::with_capacity(keys.len());
    let max_bytes = ReplyLimits::of(state).string;
    let mut copied_bytes = 0;
    for item in keys.iter().map(|key| state.get(key)) {
        let chunked_bytes =
            item.map(content).filter(|text| text.as_slice().is_none()).map_or(0, TextRef::len);
        if chunked_bytes > max_bytes {
            return Err(too_large(Limit::StringReply, max_bytes));
        }
        copied_bytes += chunked_bytes;
        if copied_bytes > MAX_COLLECTION_REPLY_BYTES {
            return Err(too_large(Limit::CollectionReply, MAX_COLLECTION_REPLY_BYTES));
        }
        replies.push(bulk_or_nil(item, max_bytes));
    }
    Ok(Reply::Array(replies))
}

fn digest_of(item: ItemRef<'_>) -> String {
    let text = content(item);
    let of_parts = || {
        let mut hasher = Xxh3::new();
        for start in (0..text.len()).step_by(64 * CHUNK_BYTES) {
            hasher.update(&text.slice(start..text.len().min(start + 64 * CHUNK_BYTES)));
        }
        hasher.digest()
    };
    format!("{:0DIGEST_DIGITS$x}", text.as_slice().map_or_else(of_parts, xxh3_64))
}

/// Whether a conditional write takes effect.
pub(crate) fn holds(condition: &Condition, old: Option<ItemRef<'_>>) -> bool {
    match condition {
        Condition::Always => true,
        Condition::Absent => old.is_none(),
        Condition::Present => old.is_some(),
        Condition::Equals(wanted) => old.is_some_and(|item| content(item).equals(wanted)),
        Condition::NotEquals(unwanted) => old.is_none_or(|item| !content(item).equals(unwanted)),
        Condition::Digest { digest, if_equal } => {
            old.is_some_and(|item| digest.eq_ignore_ascii_case(digest_of(item).as_bytes())) == *if_equal
        }
        Condition::AnyVersion(versions) => old.is_some_and(|item| versions.contains(&item.version)),
        Condition::NoVersion(versions) => old.is_none_or(|item| !versions.contains(&item.version)),
        Condition::Version { if_absent, among, versions } => {
            old.map_or(*if_absent, |item| versions.contains(&item.version) == *among)
        }
    }
}

/// The bytes of a string; none for another type. Callers for which the difference counts have
/// checked the type.
pub(crate) fn content(item: ItemRef<'_>) -> TextRef<'_> {
    item.value.text().unwrap_or(TextRef::EMPTY)
}

pub(crate) fn content_of<'a>(state: &'a ShardState, key: &[u8]) -> TextRef<'a> {
    state.get(key).map_or(TextRef::EMPTY, content)
}

/// The integer that a string spells.
pub(crate) fn integer_in(text: TextRef<'_>) -> Option<i64> {
    proto::commands::number::parse_i64(text.as_slice()?)
}

/// The bytes of a string; nil for another type, as in MGET.
fn bulk(item: ItemRef<'_>, max_bytes: usize) -> Reply {
    let Some(text) = item.value.text() else { return Reply::Nil };
    text.to_bytes(max_bytes).map_or_else(|| too_large(Limit::StringReply, max_bytes), Reply::Bulk)
}

fn bulk_or_nil(item: Option<ItemRef<'_>>, max_bytes: usize) -> Reply {
    item.map_or(Reply::Nil, |item| bulk(item, max_bytes))
}

/// Like `store`, with the events of SET.
fn set(state: &mut Writer<'_>, key: &[u8], value: &Bytes, expiry: SetExpiry) {
    if store(state, key, value, expiry, &[SET]) && is_time(expiry) {
        state.mention(key, Event::EXPIRE);
    }
}

/// Writes one key of an MSETEX. Unlike SET, it reports the expiry first, and modifies an absent key
/// even if the expiry has passed.
fn set_among_others(state: &mut Writer<'_>, key: &[u8], value: &Bytes, expiry: SetExpiry) {
    let events: &[Event] = if is_time(expiry) { &[Event::EXPIRE, SET] } else { &[SET] };
    let was_absent = state.get(key).is_none();
    if !store(state, key, value, expiry, events) && was_absent {
        state.pass_through(key, events);
    }
}

fn is_time(expiry: SetExpiry) -> bool {
    matches!(expiry, SetExpiry::AfterMs(_) | SetExpiry::AtMs(_))
}

/// Writes a value with an expiry. An expiry in the past deletes the key, and `false` is returned.
fn store(state: &mut Writer<'_>, key: &[u8], value: &Bytes, expiry: SetExpiry, events: &[Event]) -> bool {
    let ts = state.ts();
    let due = match expiry {
        SetExpiry::Never => expiry::Due::Never,
        SetExpiry::Keep => {
            state.get(key).and_then(ItemRef::expires_at_ms).map_or(expiry::Due::Never, expiry::Due::At)
        }
        SetExpiry::AfterMs(ms) => expiry::due(state, ts.wall_ms().saturating_add(ms)),
        SetExpiry::AtMs(ms) => expiry::due(state, ms),
    };
    match due {
        expiry::Due::Never => state.put_string(key, value, None, events),
        expiry::Due::At(ms) => state.put_string(key, value, Some(ms), events),
        expiry::Due::Past => drop(state.remove(key, Event::DEL)),
    }
    !matches!(due, expiry::Due::Past)
}

/// The part between two offsets, both included. Negative ones count from the end.
pub(crate) fn range(len: usize, start: i64, end: i64) -> Range<usize> {
    if start < 0 && end < 0 && start > end {
        return 0..0;
    }
    let length = len as i64;
    let from_front = |offset: i64| if offset < 0 { length.saturating_add(offset).max(0) } else { offset };
    let start = from_front(start);
    let end = from_front(end).min(length - 1);
    if start > end { 0..0 } else { start as usize..end as usize + 1 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_those_of_redis() {
        let content = b"Hello World";
        for (start, end, expected) in [
            (0, 3, &b"Hell"[..]),
            (0, -1, b"Hello World"),
            (-4, -1, b"orld"),
            (5, 3, b""),
            (5, 5000, b" World"),
            (-5000, 10_000, b"Hello World"),
            (-1, -5, b""),
            (i64::MIN, i64::MIN, b"H"),
            (i64::MAX, i64::MAX, b""),
            (0, i64::MIN, b"H"),
        ] {
            assert_eq!(&content[range(content.len(), start, end)], expected, "{start} {end}");
        }
        assert_eq!(range(0, 0, -1), 0..0);
        assert_eq!(range(0, 0, 0), 0..0);
    }
}
