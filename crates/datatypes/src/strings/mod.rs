//! String commands: SET and its variants, substrings, and multi-key commands.

pub(crate) mod cost;
mod counters;
pub(crate) mod footprint;
mod lcs;

use crate::keys::expiry;
use crate::report::Event;
use crate::writer::Writer;
use bytes::Bytes;
use proto::limits::MAX_VALUE_BYTES;
use proto::ops::{Condition, SetExpiry, StringRead, StringWrite};
use proto::reply::Reply;
use storage::state::{Blob, Item, ShardState, Value};
use xxhash_rust::xxh3::xxh3_64;

pub(crate) const SET: Event = Event::string("set");
const APPEND: Event = Event::string("append");

const DIGEST_DIGITS: usize = 16;

pub(crate) fn apply(state: &mut Writer<'_>, write: &StringWrite) -> Reply {
    let ts = state.ts();
    if let Some(key) = reads_a_string(write)
        && !holds_string_or_nothing(state, key)
    {
        return Reply::wrong_type();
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
            let old_reply = if *get { bulk_or_nil(old) } else { Reply::Nil };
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
            let reply = bulk(item);
            let due = expiry::resolve(*expiry, item, ts);
            expiry::replace(state, key, due);
            reply
        }
        StringWrite::GetDel { key } => {
            let reply = bulk_or_nil(state.get(key));
            state.remove(key, Event::DEL);
            reply
        }
        StringWrite::Append { key, value } => append(state, key, value),
        StringWrite::SetRange { key, offset, value } => set_range(state, key, *offset, value),
        StringWrite::IncrBy { key, delta } => counters::increase(state, key, *delta),
        StringWrite::IncrByFloat { key, delta } => counters::increase_float(state, key, delta),
        StringWrite::MSet { pairs } => {
            pairs.iter().for_each(|(key, value)| set(state, key, value, SetExpiry::Never));
            Reply::OK
        }
        StringWrite::MSetNx { pairs } => {
            let free = pairs.iter().all(|(key, _)| state.get(key).is_none());
            if free {
                pairs.iter().for_each(|(key, value)| set(state, key, value, SetExpiry::Never));
            }
            Reply::Int(i64::from(free))
        }
        StringWrite::MSetEx { pairs, expiry, presence } => {
            let is_met = pairs.iter().all(|(key, _)| presence.allows(state.get(key).is_some()));
            if is_met {
                pairs.iter().for_each(|(key, value)| set_among_others(state, key, value, *expiry));
            }
            Reply::Int(i64::from(is_met))
        }
        StringWrite::DelEx { key, condition } => {
            let is_met = holds(condition, state.get(key));
            Reply::Int(i64::from(is_met && state.remove(key, Event::DEL).is_some()))
        }
        StringWrite::DelIfEq { key, value } => {
            let equals = state.get(key).is_some_and(|item| content(item) == value);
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
        | StringWrite::IncrBy { key, .. }
        | StringWrite::IncrByFloat { key, .. } => Some(key),
        StringWrite::Set { .. }
        | StringWrite::Put { .. }
        | StringWrite::MSet { .. }
        | StringWrite::MSetEx { .. }
        | StringWrite::MSetNx { .. } => None,
        // It has an error of its own for other types.
        StringWrite::DelEx { .. } => None,
    }
}

fn holds_string_or_nothing(state: &ShardState, key: &[u8]) -> bool {
    state.get(key).is_none_or(|item| matches!(item.value, Value::String(_)))
}

pub(crate) fn read(state: &ShardState, read: &StringRead) -> Reply {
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
        StringRead::Get { key } => bulk_or_nil(state.get(key)),
        StringRead::Digest { key } => state.get(key).map_or(Reply::Nil, |item| Reply::bulk(digest_of(item))),
        StringRead::StrLen { key } => Reply::Int(content_of(state, key).len() as i64),
        StringRead::GetRange { key, start, end } => {
            let content = content_of(state, key);
            Reply::Bulk(Bytes::copy_from_slice(range(content, *start, *end)))
        }
        StringRead::MGet { keys } => {
            Reply::Array(keys.iter().map(|key| bulk_or_nil(state.get(key))).collect())
        }
        StringRead::Lcs { first, second, len_only, idx, min_match_len, with_match_len } => {
            let (first, second) = (content_of(state, first), content_of(state, second));
            lcs::reply(first, second, *len_only, *idx, *min_match_len, *with_match_len)
        }
    }
}

fn digest_of(item: &Item) -> String {
    format!("{:0DIGEST_DIGITS$x}", xxh3_64(content(item)))
}

/// Whether a conditional write takes effect.
pub(crate) fn holds(condition: &Condition, old: Option<&Item>) -> bool {
    match condition {
        Condition::Always => true,
        Condition::Absent => old.is_none(),
        Condition::Present => old.is_some(),
        Condition::Equals(wanted) => old.is_some_and(|item| content(item) == wanted),
        Condition::NotEquals(unwanted) => old.is_none_or(|item| content(item) != unwanted),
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
pub(crate) fn content(item: &Item) -> &[u8] {
    if let Value::String(content) = &item.value { content.as_slice() } else { &[] }
}

fn content_of<'a>(state: &'a ShardState, key: &[u8]) -> &'a [u8] {
    state.get(key).map_or(&[], content)
}

/// The bytes of a string; nil for another type, as in MGET.
fn bulk(item: &Item) -> Reply {
    if let Value::String(content) = &item.value { Reply::Bulk(content.to_bytes()) } else { Reply::Nil }
}

fn bulk_or_nil(item: Option<&Item>) -> Reply {
    item.map_or(Reply::Nil, bulk)
}

/// Like `store`, with the events of SET.
fn set(state: &mut Writer<'_>, key: &[u8], value: &[u8], expiry: SetExpiry) {
    if store(state, key, value, expiry, &[SET]) && is_time(expiry) {
        state.mention(key, Event::EXPIRE);
    }
}

/// Writes one key of an MSETEX. Unlike SET, it reports the expiry first, and modifies an absent key
/// even if the expiry has passed.
fn set_among_others(state: &mut Writer<'_>, key: &[u8], value: &[u8], expiry: SetExpiry) {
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
fn store(state: &mut Writer<'_>, key: &[u8], value: &[u8], expiry: SetExpiry, events: &[Event]) -> bool {
    let ts = state.ts();
    let due = match expiry {
        SetExpiry::Never => expiry::Due::Never,
        SetExpiry::Keep => {
            state.get(key).and_then(Item::expires_at_ms).map_or(expiry::Due::Never, expiry::Due::At)
        }
        SetExpiry::AfterMs(ms) => expiry::due(ts, ts.wall_ms().saturating_add(ms)),
        SetExpiry::AtMs(ms) => expiry::due(ts, ms),
    };
    match due {
        expiry::Due::Never => state.put_string(key, value, events),
        expiry::Due::At(ms) => {
            state.put(key, Item::new(Value::String(Blob::from(value)), ts, Some(ms)), events)
        }
        expiry::Due::Past => drop(state.remove(key, Event::DEL)),
    }
    !matches!(due, expiry::Due::Past)
}

/// Replaces the value of a key, and keeps the expiry.
pub(crate) fn replace(state: &mut Writer<'_>, key: &[u8], value: Blob, event: Event) {
    let ts = state.ts();
    let expires_at_ms = state.get(key).and_then(Item::expires_at_ms);
    state.put_changed(key, Item::new(Value::String(value), ts, expires_at_ms), event);
}

fn too_long(length: u64) -> Option<Reply> {
    (length > MAX_VALUE_BYTES as u64)
        .then(|| Reply::error("ERR string exceeds maximum allowed size (proto-max-bulk-len)"))
}

fn append(state: &mut Writer<'_>, key: &[u8], value: &[u8]) -> Reply {
    let ts = state.ts();
    let Some(old) = state.get(key) else {
        state.put_string(key, value, &[APPEND]);
        return Reply::Int(value.len() as i64);
    };
    let old_content = content(old);
    let length = old_content.len() + value.len();
    if let Some(error) = too_long(length as u64) {
        return error;
    }
    let joined = Blob::from([old_content, value].concat());
    let item = Item::new(Value::String(joined), ts, old.expires_at_ms()).edited();
    state.put_changed(key, item, APPEND);
    Reply::Int(length as i64)
}

fn set_range(state: &mut Writer<'_>, key: &[u8], offset: u64, value: &[u8]) -> Reply {
    let ts = state.ts();
    let old = state.get(key);
    let old_content = old.map_or(&[][..], content);
    if value.is_empty() {
        return Reply::Int(old_content.len() as i64);
    }
    if let Some(error) = too_long(offset.saturating_add(value.len() as u64)) {
        return error;
    }
    let start = offset as usize;
    let end = start + value.len();
    let mut changed = Vec::with_capacity(end.max(old_content.len()));
    changed.extend_from_slice(old_content);
    changed.resize(end.max(old_content.len()), 0);
    changed[start..end].copy_from_slice(value);
    let item =
        Item::new(Value::String(Blob::from(&changed[..])), ts, old.and_then(Item::expires_at_ms)).edited();
    state.put_changed(key, item, Event::string("setrange"));
    Reply::Int(changed.len() as i64)
}

/// The part between two offsets, both included. Negative ones count from the end.
fn range(content: &[u8], start: i64, end: i64) -> &[u8] {
    if start < 0 && end < 0 && start > end {
        return &[];
    }
    let length = content.len() as i64;
    let from_front = |offset: i64| if offset < 0 { length.saturating_add(offset).max(0) } else { offset };
    let (start, end) = (from_front(start), from_front(end).min(length - 1));
    if start > end { &[] } else { &content[start as usize..=end as usize] }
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
            assert_eq!(range(content, start, end), expected, "{start} {end}");
        }
        assert_eq!(range(b"", 0, -1), b"");
        assert_eq!(range(b"", 0, 0), b"");
    }
}
