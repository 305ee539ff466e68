//! The conflict log: the most recently superseded tentative writes, so that an operator can inspect
//! and repeat them.
//!
//! It is replicated state, so it is bounded in entries and bytes, and long values are truncated.

use crate::limits::{MAX_CONFLICT_BYTES, MAX_CONFLICTS};
use bytes::Bytes;
use instruments::impossible;
use proto::hlc::Timestamp;
use proto::limit_scale::LimitScale;
use proto::log::tentative::{Dot, Operation, SupersedeReason};
use proto::ops::{
    AddOptions, BitmapWrite, End, HashWrite, JsonChange, JsonWrite, KeyWrite, ListWrite, SetExpiry, SetWrite,
    SortedSetWrite, StringWrite, Write,
};
use proto::request::superseded::Superseded;
use proto::values::reply::Reply;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::sync::Arc;

/// The maximum bytes recorded of one key, and of one write.
const SHOWN_BYTES: usize = 256;

/// A tentative write that was superseded, in whole or in part.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Conflict {
    /// The key, possibly truncated.
    pub key: Bytes,
    /// The part of the write that was superseded, as a command without its key.
    pub write: String,
    /// The write's dot.
    pub dot: Dot,
    /// The origin's clock when it accepted the write.
    pub time: Timestamp,
    /// The origin's safe time of the shard at that moment.
    pub seen: Timestamp,
    /// Why the write was superseded.
    pub why: SupersedeReason,
    /// The commit timestamp of the entry that resolved it.
    pub at: Timestamp,
}

impl Conflict {
    pub(super) fn new(
        key: &Bytes,
        lost: &[Write],
        operation: &Operation,
        why: SupersedeReason,
        at: Timestamp,
    ) -> Conflict {
        Conflict {
            key: Bytes::copy_from_slice(&key[..key.len().min(SHOWN_BYTES)]),
            write: joined(lost.iter(), !operation.is_legacy()),
            dot: operation.dot,
            time: operation.time,
            seen: operation.seen,
            why,
            at,
        }
    }

    /// Whether the conflict is about this key. Only the recorded prefix of a long key is compared.
    pub(crate) fn is_of(&self, key: &[u8]) -> bool {
        *self.key == key[..key.len().min(SHOWN_BYTES)]
    }

    fn weight(&self) -> usize {
        128 + self.key.len() + self.write.len()
    }

    /// The conflict as CONFLICTS returns it.
    pub(crate) fn shown(&self) -> Reply {
        let told = Superseded {
            key: self.key.clone(),
            write: self.write.clone(),
            operation: self.dot.to_string(),
            taken: self.time,
            seen: self.seen,
            by: self.why.into(),
            decided: self.at,
        };
        told.reply()
    }
}

/// The newest conflicts of a shard, the oldest first.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(from = "Vec<Conflict>", into = "Vec<Conflict>")]
pub(super) struct Conflicts {
    newest: VecDeque<Arc<Conflict>>,
    bytes: usize,
}

impl Conflicts {
    pub(super) fn note(&mut self, conflict: Conflict, scale: LimitScale) {
        self.bytes = self.bytes.saturating_add(conflict.weight());
        self.newest.push_back(Arc::new(conflict));
        while self.newest.len() > scale.times(MAX_CONFLICTS) || self.bytes > scale.times(MAX_CONFLICT_BYTES) {
            let Some(oldest) = self.newest.pop_front() else { return impossible() };
            self.bytes = self.bytes.saturating_sub(oldest.weight());
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Conflict> {
        self.newest.iter().map(|conflict| &**conflict)
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }
}

impl From<Vec<Conflict>> for Conflicts {
    fn from(all: Vec<Conflict>) -> Conflicts {
        let mut conflicts = Conflicts::default();
        for conflict in all {
            conflicts.note(conflict, LimitScale::MAX);
        }
        conflicts
    }
}

impl From<Conflicts> for Vec<Conflict> {
    fn from(conflicts: Conflicts) -> Vec<Conflict> {
        conflicts.iter().cloned().collect()
    }
}

/// Formats the writes of a transaction, or a single one, like `format_write`.
pub fn format_writes<'a>(writes: impl Iterator<Item = &'a Write>) -> String {
    joined(writes, true)
}

fn joined<'a>(mut writes: impl Iterator<Item = &'a Write>, shows_json: bool) -> String {
    let mut text = writes.next().map(|write| format_write(write, shows_json)).unwrap_or_default();
    for write in writes {
        if text.len() > SHOWN_BYTES {
            return text + "; …";
        }
        text = text + "; " + &format_write(write, shows_json);
    }
    text
}

/// Formats a tentative write as a truncated command without its key. The text is replicated state
/// and must not change, so the writes of documents are not shown for a legacy write.
fn format_write(write: &Write, shows_json: bool) -> String {
    let quoted = |bytes: &[u8]| format!(" \"{}\"", bytes[..bytes.len().min(SHOWN_BYTES)].escape_ascii());
    let all = |name: &str, parts: &mut dyn Iterator<Item = String>| {
        let mut text = name.to_owned();
        for part in parts {
            if text.len() > SHOWN_BYTES {
                break;
            }
            text.push_str(&part);
        }
        text
    };
    let mut text = match write {
        Write::String(StringWrite::Set { value, expiry, .. } | StringWrite::Put { value, expiry, .. }) => {
            let expiry =
                if let SetExpiry::AtMs(at_ms) = expiry { format!(" PXAT {at_ms}") } else { String::new() };
            format!("SET{}{expiry}", quoted(value))
        }
        Write::Key(KeyWrite::Del { .. } | KeyWrite::Delete { .. }) => "DEL".to_owned(),
        Write::Key(KeyWrite::ExpireAt { at_ms, .. }) if write.is_expire_nx() => {
            format!("PEXPIREAT {at_ms} NX")
        }
        Write::Key(KeyWrite::ExpireAt { at_ms, .. }) => format!("PEXPIREAT {at_ms}"),
        Write::Key(KeyWrite::Persist { .. }) => "PERSIST".to_owned(),
        Write::String(StringWrite::GetEx { .. }) => {
            write.deadline_ms().map_or("GETEX PERSIST".to_owned(), |at_ms| format!("GETEX PXAT {at_ms}"))
        }
        Write::SortedSet(SortedSetWrite::RemoveRange { range, .. }) => {
            let (name, bounds) = range.removal();
            all(name, &mut bounds.iter().map(|bound| quoted(bound)))
        }
        Write::Hash(HashWrite::Set { fields, .. }) => {
            all("HSET", &mut fields.iter().map(|(field, value)| quoted(field) + &quoted(value)))
        }
        Write::Hash(HashWrite::Delete { fields, .. }) => {
            all("HDEL", &mut fields.iter().map(|field| quoted(field)))
        }
        Write::SortedSet(SortedSetWrite::Add { members, options, .. }) => all(
            match options {
                AddOptions { incr: true, .. } => "ZINCRBY",
                AddOptions { gt: true, .. } => "ZADD GT",
                AddOptions { lt: true, .. } => "ZADD LT",
                _ => "ZADD",
            },
            &mut members.iter().map(|(score, member)| format!(" {}{}", score.get(), quoted(member))),
        ),
        Write::SortedSet(SortedSetWrite::Remove { members, .. }) => {
            all("ZREM", &mut members.iter().map(|member| quoted(member)))
        }
        Write::Set(SetWrite::Remove { members, .. }) => {
            all("SREM", &mut members.iter().map(|member| quoted(member)))
        }
        Write::String(StringWrite::Append { value, .. }) => format!("APPEND{}", quoted(value)),
        Write::String(StringWrite::IncrBy { delta, .. }) => format!("INCRBY {delta}"),
        Write::String(StringWrite::IncrByFloat { delta, .. }) => format!("INCRBYFLOAT{}", quoted(delta)),
        Write::Hash(HashWrite::IncrBy { field, delta, .. }) => format!("HINCRBY{} {delta}", quoted(field)),
        Write::Hash(HashWrite::IncrByFloat { field, delta, .. }) => {
            format!("HINCRBYFLOAT{}{}", quoted(field), quoted(delta))
        }
        Write::Set(SetWrite::Add { members, .. }) => {
            all("SADD", &mut members.iter().map(|member| quoted(member)))
        }
        Write::List(ListWrite::Push { values, end, only_if_present, .. }) => {
            let end = if *end == End::Left { "LPUSH" } else { "RPUSH" };
            let name = if *only_if_present { format!("{end}X") } else { end.to_owned() };
            all(&name, &mut values.iter().map(|value| quoted(value)))
        }
        Write::List(ListWrite::Trim { start, stop, .. }) => format!("LTRIM {start} {stop}"),
        Write::Bitmap(BitmapWrite::Set { offset, .. }) => format!("SETBIT {offset} 1"),
        Write::Bitmap(BitmapWrite::HyperLogLogAdd { elements, .. }) => {
            all("PFADD", &mut elements.iter().map(|element| quoted(element)))
        }
        Write::Json(JsonWrite::Edit { edit, .. }) if shows_json => {
            let name = match edit.change {
                JsonChange::Delete => "JSON.DEL",
                JsonChange::Increment(_) => "JSON.NUMINCRBY",
                JsonChange::Concatenate(_) => "JSON.STRAPPEND",
                JsonChange::Append(_) => "JSON.ARRAPPEND",
                _ => "JSON.SET",
            };
            all(name, &mut std::iter::once(&edit.path.text).chain(edit.change.values()).map(|it| quoted(it)))
        }
        Write::Json(JsonWrite::Put { value, .. }) if shows_json => format!("JSON.SET \"$\"{}", quoted(value)),
        _ => "an effect".to_owned(),
    };
    if text.len() > SHOWN_BYTES {
        text.truncate(SHOWN_BYTES);
        text.push('…');
    }
    text
}

#[cfg(debug_assertions)]
impl Conflicts {
    pub(super) fn check_invariants(&self) {
        let bytes: usize = self.iter().map(Conflict::weight).sum();
        assert_eq!(self.bytes, bytes, "the conflict log has miscounted its bytes");
        assert!(
            self.newest.len() <= LimitScale::MAX.times(MAX_CONFLICTS)
                && bytes <= LimitScale::MAX.times(MAX_CONFLICT_BYTES),
            "the conflict log is too long"
        );
    }
}
