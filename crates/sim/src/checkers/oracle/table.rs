//! The oracle's own table of what each operation writes (rule 1), and how it competes.
//!
//! It has no default case, so a new operation does not compile until it is classified.

#![deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]

use bytes::Bytes;
use proto::ops::{
    BitmapWrite, Condition, HashWrite, JsonChange, JsonEdit, JsonWrite, KeyWrite, ListWrite, Presence,
    SelectionWrite, SetExpiry, SetWrite, SortedSetWrite, StreamWrite, StringWrite, Write,
};

/// The parts that an operation writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Parts {
    WholeAndExpiry,
    Whole,
    Expiry,
    Named(Vec<Bytes>),
    /// The members that it removes.
    Removed,
    /// None, although it may create this member of a document.
    Start(Option<Bytes>),
}

/// What an operation does to those parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Assigns,
    /// It builds on them, and commutes with others that do.
    Changes,
    /// It adds members to a set.
    Adds,
    Removes,
    /// None of those. Such an operation has no weak level.
    Other,
}

/// When an operation that succeeds without changing a key still writes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Unchanged {
    Never,
    Always,
    IfPresent,
    IfAbsent,
    /// Only this key, its destination.
    Into(Bytes),
    /// If the key is absent, and this deadline has passed.
    IfDue(i64),
    /// If it has found its member.
    IfFound,
}

/// One row of the table.
pub(super) type Row = (Parts, Kind, Unchanged);

/// The row of an operation that runs at this time.
pub(super) fn row(write: &Write, now_ms: u64) -> Row {
    match write {
        Write::String(write) => string(write),
        Write::Key(write) => key(write, now_ms),
        Write::Hash(write) => hash(write),
        Write::List(write) => list(write),
        Write::Set(write) => set(write),
        Write::SortedSet(write) => sorted_set(write),
        Write::Stream(write) => stream(write),
        Write::Bitmap(write) => bitmap(write),
        Write::Selection(SelectionWrite::GeoSearch { to, .. } | SelectionWrite::Sorted { to, .. }) => {
            stores(to)
        }
        Write::Json(JsonWrite::Edit { edit, .. }) => document(edit),
        Write::Json(JsonWrite::MSet { .. }) => (Parts::Whole, Kind::Other, Unchanged::Never),
        Write::Json(JsonWrite::Put { .. }) => REPLACES,
    }
}

const REPLACES: Row = (Parts::WholeAndExpiry, Kind::Assigns, Unchanged::Always);
const MAY_REPLACE: Row = (Parts::WholeAndExpiry, Kind::Other, Unchanged::Never);
const MAY_DELETE: Row = (Parts::WholeAndExpiry, Kind::Other, Unchanged::IfAbsent);
const CHANGES: Row = (Parts::Whole, Kind::Changes, Unchanged::Never);
const EDITS: Row = (Parts::Whole, Kind::Other, Unchanged::Never);
const REMOVES: Row = (Parts::Removed, Kind::Removes, Unchanged::Never);

fn stores(to: &Bytes) -> Row {
    (Parts::WholeAndExpiry, Kind::Other, Unchanged::Into(to.clone()))
}

fn named<'a>(names: impl IntoIterator<Item = &'a Bytes>, kind: Kind, unchanged: Unchanged) -> Row {
    (Parts::Named(names.into_iter().cloned().collect()), kind, unchanged)
}

fn string(write: &StringWrite) -> Row {
    match write {
        StringWrite::Set { expiry: SetExpiry::Keep, .. }
        | StringWrite::Put { expiry: SetExpiry::Keep, .. }
        | StringWrite::MSetEx { expiry: SetExpiry::Keep, .. }
        | StringWrite::SetRange { .. } => EDITS,
        StringWrite::Set { condition: Condition::Always, .. }
        | StringWrite::Put { condition: Condition::Always, .. }
        | StringWrite::MSet { .. } => REPLACES,
        StringWrite::Set { .. }
        | StringWrite::Put { .. }
        | StringWrite::MSetNx { .. }
        | StringWrite::MSetEx { .. } => MAY_REPLACE,
        StringWrite::GetDel { .. } | StringWrite::DelIfEq { .. } | StringWrite::DelEx { .. } => MAY_DELETE,
        StringWrite::GetEx { expiry: SetExpiry::Never, .. } => {
            (Parts::Expiry, Kind::Assigns, Unchanged::IfPresent)
        }
        StringWrite::GetEx { .. } => (Parts::Expiry, Kind::Assigns, Unchanged::Never),
        StringWrite::Append { .. } | StringWrite::IncrBy { .. } | StringWrite::IncrByFloat { .. } => CHANGES,
    }
}

fn key(write: &KeyWrite, now_ms: u64) -> Row {
    match write {
        KeyWrite::Del { .. }
        | KeyWrite::Delete { condition: Condition::Always, .. }
        | KeyWrite::Restore { .. }
        | KeyWrite::Flush
        | KeyWrite::LegacyFlushDatabase { .. }
        | KeyWrite::FlushDatabase { .. } => REPLACES,
        KeyWrite::Delete { .. } => MAY_DELETE,
        KeyWrite::Uploaded(_)
        | KeyWrite::Create(_)
        | KeyWrite::Rename { .. }
        | KeyWrite::Copy { .. }
        | KeyWrite::Move { .. } => MAY_REPLACE,
        KeyWrite::ExpireAfter { after_ms, .. } => {
            (Parts::Expiry, Kind::Assigns, Unchanged::IfDue(after_ms.saturating_add_unsigned(now_ms)))
        }
        KeyWrite::ExpireAt { at_ms, .. } => (Parts::Expiry, Kind::Assigns, Unchanged::IfDue(*at_ms)),
        KeyWrite::Persist { .. } => (Parts::Expiry, Kind::Assigns, Unchanged::IfPresent),
    }
}

fn hash(write: &HashWrite) -> Row {
    match write {
        HashWrite::Set { fields, .. } => {
            named(fields.iter().map(|(name, _)| name), Kind::Assigns, Unchanged::Always)
        }
        HashWrite::Delete { fields, .. } => named(fields, Kind::Assigns, Unchanged::Always),
        HashWrite::GetDel { fields, .. } => named(fields, Kind::Assigns, Unchanged::Never),
        HashWrite::IncrBy { field, .. } | HashWrite::IncrByFloat { field, .. } => {
            named([field], Kind::Changes, Unchanged::Never)
        }
        HashWrite::SetNx { field, .. } => named([field], Kind::Other, Unchanged::Never),
        HashWrite::SetEx { fields, .. } | HashWrite::SetExIf { fields, .. } => {
            named(fields.iter().map(|(name, _)| name), Kind::Other, Unchanged::Never)
        }
        HashWrite::Expire { fields, .. }
        | HashWrite::Persist { fields, .. }
        | HashWrite::GetEx { fields, .. } => named(fields, Kind::Other, Unchanged::Never),
    }
}

fn list(write: &ListWrite) -> Row {
    match write {
        ListWrite::Push { .. } | ListWrite::Trim { .. } => CHANGES,
        ListWrite::Pop { .. }
        | ListWrite::MultiPop { .. }
        | ListWrite::PopFirst { .. }
        | ListWrite::Set { .. }
        | ListWrite::Remove { .. }
        | ListWrite::Insert { .. }
        | ListWrite::Move { .. } => EDITS,
    }
}

fn set(write: &SetWrite) -> Row {
    match write {
        SetWrite::Add { members, .. } => named(members, Kind::Adds, Unchanged::Always),
        SetWrite::Remove { members, .. } => named(members, Kind::Removes, Unchanged::Always),
        SetWrite::Move { from, to, .. } if from == to => named([], Kind::Assigns, Unchanged::Never),
        SetWrite::Move { member, .. } => named([member], Kind::Assigns, Unchanged::IfFound),
        SetWrite::Pop { .. } => REMOVES,
        SetWrite::Store { to, .. } => stores(to),
    }
}

fn sorted_set(write: &SortedSetWrite) -> Row {
    match write {
        SortedSetWrite::Add { options, members, .. } => {
            let names = members.iter().map(|(_, name)| name);
            match (options.nx || options.xx, options.gt || options.lt, options.incr) {
                (true, ..) => named(names, Kind::Other, Unchanged::Never),
                (_, true, _) => named(names, Kind::Changes, Unchanged::Never),
                (.., true) => named(names, Kind::Changes, Unchanged::Always),
                (false, false, false) => named(names, Kind::Assigns, Unchanged::Always),
            }
        }
        SortedSetWrite::Remove { members, .. } => named(members, Kind::Removes, Unchanged::Always),
        SortedSetWrite::RemoveRange { .. }
        | SortedSetWrite::Pop { .. }
        | SortedSetWrite::MultiPop { .. }
        | SortedSetWrite::PopFirst { .. } => REMOVES,
        SortedSetWrite::Store { to, .. } | SortedSetWrite::StoreRange { to, .. } => stores(to),
    }
}

fn stream(write: &StreamWrite) -> Row {
    match write {
        StreamWrite::Add { .. }
        | StreamWrite::Delete { .. }
        | StreamWrite::DeleteEx { .. }
        | StreamWrite::Trim { .. }
        | StreamWrite::LegacySetId { .. }
        | StreamWrite::SetId { .. }
        | StreamWrite::SetCounters { .. }
        | StreamWrite::CreateGroup { .. }
        | StreamWrite::SetGroup { .. }
        | StreamWrite::DestroyGroup { .. }
        | StreamWrite::CreateConsumer { .. }
        | StreamWrite::DeleteConsumer { .. }
        | StreamWrite::ReadGroup { .. }
        | StreamWrite::Acknowledge { .. }
        | StreamWrite::Release { .. }
        | StreamWrite::Claim { .. }
        | StreamWrite::AutoClaim { .. } => EDITS,
    }
}

fn bitmap(write: &BitmapWrite) -> Row {
    match write {
        BitmapWrite::Set { .. } | BitmapWrite::Fields { .. } => {
            (Parts::Whole, Kind::Changes, Unchanged::Always)
        }
        BitmapWrite::HyperLogLogAdd { .. } => CHANGES,
        BitmapWrite::HyperLogLogMerge { .. } => EDITS,
        BitmapWrite::Combine { to, .. } => stores(to),
    }
}

fn document(edit: &JsonEdit) -> Row {
    let member = edit.path.member();
    let depth = edit.path.segments().len();
    let is_top_level = depth == 0 || depth == 1 && member.is_some();
    let (kind, unchanged) = match &edit.change {
        JsonChange::Delete if depth == 0 => return (Parts::WholeAndExpiry, Kind::Assigns, Unchanged::Always),
        JsonChange::Set(value, Presence::Absent) if is_top_level && is_empty(&parsed(value)) => {
            return (Parts::Start(member.cloned()), Kind::Changes, Unchanged::Never);
        }
        JsonChange::Merge(patch)
            if depth == 0
                && let Some(members) = super::values::members(patch) =>
        {
            return named(members.keys(), Kind::Other, Unchanged::Never);
        }
        JsonChange::Delete if is_top_level => (Kind::Assigns, Unchanged::Always),
        JsonChange::Set(_, Presence::Any) if is_top_level => (Kind::Assigns, Unchanged::Never),
        JsonChange::Increment(_) | JsonChange::Concatenate(_) | JsonChange::Append(_) => {
            (Kind::Changes, Unchanged::Never)
        }
        JsonChange::Set(..)
        | JsonChange::Delete
        | JsonChange::Merge(_)
        | JsonChange::Clear
        | JsonChange::Toggle
        | JsonChange::Multiply(_)
        | JsonChange::Insert(..)
        | JsonChange::Pop(_)
        | JsonChange::Trim(..) => (Kind::Other, Unchanged::Never),
    };
    (member.map_or(Parts::Whole, |name| Parts::Named(vec![name.clone()])), kind, unchanged)
}

fn parsed(text: &[u8]) -> serde_json::Value {
    serde_json::from_slice(text).unwrap_or_default()
}

fn is_empty(value: &serde_json::Value) -> bool {
    value.as_u64() == Some(0)
        || value.as_str() == Some("")
        || value.as_array().is_some_and(Vec::is_empty)
        || value.as_object().is_some_and(|members| members.values().all(is_empty))
}
