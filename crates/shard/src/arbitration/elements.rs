//! Helpers for elements (fields and members): membership tests, and restricting a write to some of
//! its elements.

use bytes::Bytes;
use proto::ops::{HashWrite, SetWrite, SortedSetWrite, Write};
use storage::state::{ShardState, Value};

/// Whether a key's collection has this element, or its document this top-level member.
pub fn is_there(state: &ShardState, key: &[u8], name: &[u8]) -> bool {
    state.get(key).is_some_and(|item| match &*item.value.open() {
        Value::Set(set) => set.contains(name),
        Value::Hash(hash) => hash.contains(name),
        Value::SortedSet(sorted) => sorted.score(name).is_some(),
        Value::Document(document) => datatypes::json::members(document.view()).any(|member| member == name),
        Value::String(_) | Value::List(_) | Value::Stream(_) => false,
    })
}

/// A copy of a write with only those elements that `keep` selects. A write that does not name
/// several elements stays as it is.
pub(super) fn part(write: &Write, keep: impl Fn(&[u8]) -> bool) -> Write {
    let kept = |members: &[Bytes]| members.iter().filter(|member| keep(member)).cloned().collect();
    match write {
        Write::Set(SetWrite::Add { key, members }) => {
            Write::Set(SetWrite::Add { key: key.clone(), members: kept(members) })
        }
        Write::Set(SetWrite::Remove { key, members }) => {
            Write::Set(SetWrite::Remove { key: key.clone(), members: kept(members) })
        }
        Write::Hash(HashWrite::Set { key, fields, ok_reply }) => {
            let fields = fields.iter().filter(|(field, _)| keep(field)).cloned().collect();
            Write::Hash(HashWrite::Set { key: key.clone(), fields, ok_reply: *ok_reply })
        }
        Write::Hash(HashWrite::Delete { key, fields }) => {
            Write::Hash(HashWrite::Delete { key: key.clone(), fields: kept(fields) })
        }
        Write::SortedSet(SortedSetWrite::Add { key, options, members }) => {
            let members = members.iter().filter(|(_, member)| keep(member)).cloned().collect();
            Write::SortedSet(SortedSetWrite::Add { key: key.clone(), options: *options, members })
        }
        Write::SortedSet(SortedSetWrite::Remove { key, members }) => {
            Write::SortedSet(SortedSetWrite::Remove { key: key.clone(), members: kept(members) })
        }
        other => other.clone(),
    }
}
