//! Runs commands as Redis would, and finds out what each has written.

use super::table::{Kind, Parts, Unchanged, row};
use super::values::{Picture, element, names};
use bytes::Bytes;
use datatypes::Report;
use proto::hlc::Timestamp;
use proto::ops::Write;
use proto::values::reply::Reply;
use std::collections::BTreeSet;
use storage::state::{Item, ShardState};

/// A pop or range removal of more members than this writes the whole, if it is strong.
const MAX_MEMBERS: usize = 4_096;

/// A part of a key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Part {
    Whole,
    Expiry,
    Element(Bytes),
}

/// What a command has written in one key.
#[derive(Clone, Debug)]
pub(super) struct Step {
    pub(super) parts: BTreeSet<Part>,
    pub(super) kind: Kind,
    /// The member that an empty start has created.
    pub(super) started: Option<Bytes>,
    pub(super) is_range: bool,
    /// Whether it has added its members to a set or a sorted set, or given them scores.
    pub(super) adds: bool,
    /// The key before and after it.
    pub(super) before: Option<Picture>,
    pub(super) after: Option<Picture>,
    pub(super) is_change: bool,
}

/// An empty state that behaves as a shard does.
pub(crate) fn state_at(at: Timestamp) -> ShardState {
    ShardState::sparse(at)
}

/// The item that is left at this time, without the fields that have expired.
pub(super) fn alive(key: &[u8], item: Option<Item>, at: Timestamp) -> Option<Item> {
    let item = item.filter(|item| item.expires_at_ms().is_none_or(|ms| ms > at.wall_ms()))?;
    let mut state = state_at(at);
    state.put_with_past(key, item);
    state.sweep_fields(usize::MAX);
    state.get(key).map(|item| item.to_item())
}

pub(crate) fn picture(state: &ShardState, key: &[u8]) -> Option<Picture> {
    state.get(key).map(|item| Picture::of(&item.to_item()))
}

/// Runs a command. Returns each key that it has written, or `None` for an error.
pub(super) fn execute(state: &mut ShardState, write: &Write, is_strong: bool) -> Option<Vec<(Bytes, Step)>> {
    let at = state.last();
    let keys: BTreeSet<&Bytes> = write.scope().keys().into_iter().collect();
    let before: Vec<_> =
        keys.iter().map(|key| (picture(state, key), state.get(key).map(|it| it.version))).collect();
    let mut report = Report::new(true);
    let reply = datatypes::apply_reporting(state, at, write, &mut report).reply;
    if reply.is_error() {
        return None;
    }
    let (parts, kind, unchanged) = row(write, at.wall_ms());
    let mut steps = Vec::new();
    for (key, (before, version)) in keys.into_iter().zip(before) {
        let after = picture(state, key);
        let is_change =
            report.events().any(|(of, _)| of == key) || state.get(key).map(|it| it.version) != version;
        let is_written = is_change
            || match &unchanged {
                Unchanged::Never => false,
                Unchanged::Always => true,
                Unchanged::IfPresent => after.is_some(),
                Unchanged::IfAbsent => after.is_none(),
                Unchanged::Into(to) => to == key,
                Unchanged::IfDue(ms) => after.is_none() && i128::from(*ms) <= i128::from(at.wall_ms()),
                Unchanged::IfFound => reply == Reply::Int(1),
            };
        let removed: Vec<Bytes> =
            names(&before).filter(|name| element(&after, name).is_none()).cloned().collect();
        let written: Vec<Part> = match &parts {
            Parts::Expiry if after.is_some() => vec![Part::Expiry],
            Parts::WholeAndExpiry | Parts::Expiry => vec![Part::Whole, Part::Expiry],
            Parts::Whole => vec![Part::Whole],
            Parts::Removed if is_strong && removed.len() > MAX_MEMBERS => vec![Part::Whole],
            Parts::Removed => removed.into_iter().map(Part::Element).collect(),
            Parts::Named(names) => names.iter().cloned().map(Part::Element).collect(),
            Parts::Start(_) => Vec::new(),
        };
        let started = if let Parts::Start(member) = &parts { member.clone() } else { None };
        let adds = matches!(write, Write::Set(_) | Write::SortedSet(_)) && kind != Kind::Removes;
        let is_range = parts == Parts::Removed;
        let step = Step {
            parts: written.into_iter().collect(),
            kind,
            started,
            is_range,
            adds,
            before,
            after,
            is_change,
        };
        steps.extend(is_written.then(|| (key.clone(), step)));
    }
    Some(steps)
}
