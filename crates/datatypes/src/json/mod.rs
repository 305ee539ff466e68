//! JSON documents.
//!
//! A document is stored as its normal text (`proto::values::json`), and has no tree. A path selects
//! ranges of that text (`node`, `selection`, `filter`). A read copies them (`reads`, `printing`),
//! and a write replaces them (`edits`, `merge`, `splices`). So a document takes the memory of a
//! string, and an edit takes time in proportion to the whole document. `budget` bounds that time,
//! and `estimate` predicts it.

mod budget;
pub(crate) mod cost;
mod edits;
mod errors;
mod estimate;
mod filter;
pub(crate) mod footprint;
mod merge;
#[cfg(test)]
#[allow(clippy::wildcard_enum_match_arm)]
mod model;
mod node;
mod printing;
mod reads;
mod selection;
mod splices;
#[cfg(test)]
#[allow(clippy::wildcard_enum_match_arm)]
mod tests;

pub(crate) use reads::read;

use crate::collection::too_large;
use crate::report::{Event, Transfer};
use crate::writer::Writer;
use budget::Budget;
use bytes::Bytes;
use node::{Kind, Node};
use proto::limits::MAX_POPPED_BYTES;
use proto::ops::{JsonChange, JsonEdit, JsonWrite, Presence};
use proto::scaling::Limit;
use proto::values::json::Path;
use proto::values::reply::Reply;
use std::collections::BTreeMap;
use storage::state::{Document, DocumentRef, Item, ItemRef, ShardState, Value};

const SET: Event = Event::module("json.set");
const MSET: Event = Event::module("json.mset");

/// The document of a key; `None` if the key is absent, and an error if it holds something else.
fn look<'a>(state: &'a ShardState, key: &[u8]) -> Result<Option<DocumentRef<'a>>, Reply> {
    state.get(key).map(|item| item.value.document().ok_or_else(Reply::wrong_type)).transpose()
}

pub(crate) fn apply(state: &mut Writer<'_>, write: &JsonWrite) -> Reply {
    let mut budget = Budget::new();
    let reply = match write {
        JsonWrite::Edit { key, edit } => apply_edit(state, key, edit, &mut budget),
        JsonWrite::MSet { keys, values } => set_all(state, keys, values, &mut budget),
        JsonWrite::Put { key, expires_at_ms: Some(at_ms), .. } if *at_ms <= state.ts().wall_ms() => {
            state.remove(key, Event::DEL);
            Ok(Reply::OK)
        }
        JsonWrite::Put { key, value, expires_at_ms } => {
            let value = Value::Document(Document::new(value.to_vec()));
            state.put(key, Item::new(value, state.ts(), *expires_at_ms), &[SET]);
            Ok(Reply::OK)
        }
    };
    state.charge(estimate::of_scan(budget.spent_bytes()));
    reply.unwrap_or_else(|error| error)
}

fn apply_edit(
    state: &mut Writer<'_>,
    key: &[u8],
    edit: &JsonEdit,
    budget: &mut Budget,
) -> Result<Reply, Reply> {
    let text = look(state, key)?.map(DocumentRef::text);
    if edit.change == JsonChange::Delete && edit.path.is_root() {
        return Ok(Reply::Int(state.remove(key, event_of(&edit.change)).is_some().into()));
    }
    let (reply, changed) = edits::edit(text, edit, budget)?;
    // Replicas keep the reply of a write.
    if reply.weight_bytes() > Limit::Popped.of(MAX_POPPED_BYTES) {
        return Err(too_large(Limit::Popped, MAX_POPPED_BYTES));
    }
    if let Some(text) = changed {
        store(state, key, text, event_of(&edit.change));
    }
    Ok(reply)
}

/// Each value is set in the result of the one before. If one fails, none is stored.
fn set_all(
    state: &mut Writer<'_>,
    keys: &[Bytes],
    values: &[(Path, Bytes)],
    budget: &mut Budget,
) -> Result<Reply, Reply> {
    let mut changed = BTreeMap::<&Bytes, Vec<u8>>::new();
    for (key, (path, value)) in keys.iter().zip(values) {
        let stored = look(state, key)?.map(DocumentRef::text);
        let text = changed.get(key).map(Vec::as_slice).or(stored);
        let (_, text) = edits::set(text, path, value, Presence::Any, budget)?;
        let text = text.ok_or_else(|| errors::missing_path(path))?;
        budget.charge(text.len())?;
        changed.insert(key, text);
    }
    for key in keys {
        if let Some(text) = changed.remove(key) {
            store(state, key, text, MSET);
        }
    }
    Ok(Reply::OK)
}

/// Stores the next version of a document, which keeps the key's expiry.
fn store(state: &mut Writer<'_>, key: &[u8], text: Vec<u8>, event: Event) {
    state.charge(estimate::of_scan(text.len()));
    let expires_at_ms = state.get(key).and_then(ItemRef::expires_at_ms);
    state.put_changed(key, Item::new(Value::Document(Document::new(text)), state.ts(), expires_at_ms), event);
}

fn event_of(change: &JsonChange) -> Event {
    Event::module(match change {
        JsonChange::Set(..) => return SET,
        JsonChange::Merge(_) => "json.merge",
        JsonChange::Delete => "json.del",
        JsonChange::Clear => "json.clear",
        JsonChange::Toggle => "json.toggle",
        JsonChange::Increment(_) => "json.numincrby",
        JsonChange::Multiply(_) => "json.nummultby",
        JsonChange::Concatenate(_) => "json.strappend",
        JsonChange::Append(_) => "json.arrappend",
        JsonChange::Insert(..) => "json.arrinsert",
        JsonChange::Pop(_) => "json.arrpop",
        JsonChange::Trim(..) => "json.arrtrim",
    })
}

/// The events of a write of several shards.
pub(crate) fn transfer(write: &JsonWrite) -> Option<Transfer> {
    matches!(write, JsonWrite::MSet { .. }).then(|| Transfer::of_result(MSET))
}

/// The names of a document's top-level members, as `Path::member` returns them.
pub fn members(document: DocumentRef<'_>) -> impl Iterator<Item = &[u8]> {
    member_names(document.text())
}

/// The names and values of those members, in normal text. `None` if the root is no object.
pub fn entries(document: DocumentRef<'_>) -> Option<impl Iterator<Item = (&[u8], &[u8])>> {
    Some(
        Node::root(document.text()).of(Kind::Object)?.children().map(|member| (member.name(), member.text())),
    )
}

/// The normal text of an object with these entries, whose names must differ.
pub fn object_of<'a>(entries: impl Iterator<Item = (&'a [u8], &'a [u8])>) -> Bytes {
    let entries: Vec<Vec<u8>> = entries.map(|(name, value)| [b"\"", name, b"\":", value].concat()).collect();
    [&b"{"[..], &entries.join(&b','), b"}"].concat().into()
}

/// The names of the members of any normal text.
pub(crate) fn member_names(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    Node::root(text).of(Kind::Object).into_iter().flat_map(Node::children).map(Node::name)
}
