//! Rule 1: which parts of a key a write of any level writes.
//!
//! This table is part of the log's semantics. It has no default case, so a new operation does not
//! compile until it is classified.

#![deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]

use datatypes::footprint::{Names, Part, footprint};
use proto::ops::{
    AddOptions, BitmapWrite, HashWrite, JsonChange, JsonEdit, JsonWrite, KeyWrite, Presence, SetExpiry,
    SetWrite, SortedSetWrite, StringWrite, Write,
};

/// What a write that succeeds has written in each key that it changes.
#[derive(Clone, Copy, Debug)]
pub(super) enum Written<'a> {
    /// The whole value and the expiry.
    Key,
    /// The whole value: all elements, present or not.
    Value,
    /// The expiry. If that is already due, the key.
    Expiry,
    /// These fields or members.
    Elements(Names<'a>, Manner),
    /// The members that it removes.
    Removed,
    /// Nothing, although it may create the key or a member.
    Nothing,
}

/// How an element's new state depends on its old one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Manner {
    /// Not at all.
    Overwrites,
    /// It builds on it, as weak changes do.
    Changes,
    /// In another way, for example by a condition.
    Opaque,
}

/// How a weak command competes (rules 3 and 4).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// It loses the parts that a rival has written.
    Assigns,
    /// It never loses.
    Changes,
    /// It spares the members whose additions it does not follow.
    Removes,
}

/// What a write writes.
#[inline]
pub(super) fn written(write: &Write) -> Written<'_> {
    let named = |manner| match footprint(write).part {
        Part::Named(names) => Written::Elements(names, manner),
        Part::Replaced | Part::Value | Part::Unnamed => Written::Value,
    };
    match write {
        Write::String(write) => of_string(write),
        Write::Key(write) => of_key(write),
        Write::Hash(write) => named(manner_in_hash(write)),
        Write::Set(SetWrite::Add { .. } | SetWrite::Remove { .. })
        | Write::SortedSet(SortedSetWrite::Remove { .. }) => named(Manner::Overwrites),
        Write::Set(SetWrite::Move { member, .. }) => {
            Written::Elements(Names::Plain(std::slice::from_ref(member)), Manner::Overwrites)
        }
        Write::SortedSet(SortedSetWrite::Add { options, .. }) => named(manner_of_score(*options)),
        Write::Set(SetWrite::Pop { .. })
        | Write::SortedSet(
            SortedSetWrite::Pop { .. }
            | SortedSetWrite::MultiPop { .. }
            | SortedSetWrite::PopFirst { .. }
            | SortedSetWrite::RemoveRange { .. },
        ) => Written::Removed,
        Write::Json(JsonWrite::Edit { edit, .. }) if edit.is_empty_start() => Written::Nothing,
        Write::Json(JsonWrite::Edit { .. }) if write.replaces_value() => Written::Key,
        Write::Json(JsonWrite::Edit { edit, .. }) => named(manner_in_document(edit)),
        Write::Set(SetWrite::Store { .. })
        | Write::SortedSet(SortedSetWrite::Store { .. } | SortedSetWrite::StoreRange { .. })
        | Write::Bitmap(BitmapWrite::Combine { .. })
        | Write::Selection(_)
        | Write::Json(JsonWrite::Put { .. }) => Written::Key,
        Write::Bitmap(
            BitmapWrite::Set { .. }
            | BitmapWrite::Fields { .. }
            | BitmapWrite::HyperLogLogAdd { .. }
            | BitmapWrite::HyperLogLogMerge { .. },
        )
        | Write::List(_)
        | Write::Stream(_)
        | Write::Json(JsonWrite::MSet { .. }) => Written::Value,
    }
}

#[inline]
fn of_string(write: &StringWrite) -> Written<'static> {
    match write {
        StringWrite::Set { expiry, .. }
        | StringWrite::Put { expiry, .. }
        | StringWrite::MSetEx { expiry, .. } => {
            if *expiry == SetExpiry::Keep {
                Written::Value
            } else {
                Written::Key
            }
        }
        StringWrite::MSet { .. }
        | StringWrite::MSetNx { .. }
        | StringWrite::GetDel { .. }
        | StringWrite::DelIfEq { .. }
        | StringWrite::DelEx { .. } => Written::Key,
        StringWrite::GetEx { .. } => Written::Expiry,
        StringWrite::Append { .. }
        | StringWrite::SetRange { .. }
        | StringWrite::IncrBy { .. }
        | StringWrite::IncrByFloat { .. } => Written::Value,
    }
}

fn of_key(write: &KeyWrite) -> Written<'static> {
    match write {
        KeyWrite::ExpireAfter { .. } | KeyWrite::ExpireAt { .. } | KeyWrite::Persist { .. } => {
            Written::Expiry
        }
        KeyWrite::Del { .. }
        | KeyWrite::Delete { .. }
        | KeyWrite::Rename { .. }
        | KeyWrite::Copy { .. }
        | KeyWrite::Move { .. }
        | KeyWrite::Restore { .. }
        | KeyWrite::Uploaded(_)
        | KeyWrite::Create(_)
        | KeyWrite::Flush
        | KeyWrite::LegacyFlushDatabase { .. }
        | KeyWrite::FlushDatabase { .. } => Written::Key,
    }
}

fn manner_in_hash(write: &HashWrite) -> Manner {
    match write {
        HashWrite::Set { .. } | HashWrite::Delete { .. } | HashWrite::GetDel { .. } => Manner::Overwrites,
        HashWrite::IncrBy { .. } | HashWrite::IncrByFloat { .. } => Manner::Changes,
        HashWrite::SetNx { .. }
        | HashWrite::SetEx { .. }
        | HashWrite::SetExIf { .. }
        | HashWrite::Expire { .. }
        | HashWrite::Persist { .. }
        | HashWrite::GetEx { .. } => Manner::Opaque,
    }
}

fn manner_of_score(AddOptions { nx, xx, gt, lt, incr, .. }: AddOptions) -> Manner {
    match (nx || xx, gt || lt || incr) {
        (true, _) => Manner::Opaque,
        (false, true) => Manner::Changes,
        (false, false) => Manner::Overwrites,
    }
}

fn manner_in_document(edit: &JsonEdit) -> Manner {
    match edit.change {
        JsonChange::Set(_, Presence::Any) | JsonChange::Delete if edit.path.segments().len() == 1 => {
            Manner::Overwrites
        }
        JsonChange::Increment(_) | JsonChange::Concatenate(_) | JsonChange::Append(_) => Manner::Changes,
        JsonChange::Set(..)
        | JsonChange::Delete
        | JsonChange::Merge(_)
        | JsonChange::Clear
        | JsonChange::Toggle
        | JsonChange::Multiply(_)
        | JsonChange::Insert(..)
        | JsonChange::Pop(_)
        | JsonChange::Trim(..) => Manner::Opaque,
    }
}

/// The role of a weak command that writes this.
pub(super) fn role(write: &Write, written: Written<'_>) -> Role {
    let sets_root = matches!(write, Write::Json(JsonWrite::Edit { edit, .. }) if matches!(edit.change, JsonChange::Set(..)));
    match written {
        Written::Removed => Role::Removes,
        Written::Elements(..)
            if matches!(
                write,
                Write::Set(SetWrite::Remove { .. }) | Write::SortedSet(SortedSetWrite::Remove { .. })
            ) =>
        {
            Role::Removes
        }
        Written::Elements(..) if matches!(write, Write::Set(_)) => Role::Changes,
        Written::Key | Written::Expiry | Written::Elements(_, Manner::Overwrites) => Role::Assigns,
        Written::Value if sets_root => Role::Assigns,
        Written::Value | Written::Elements(..) | Written::Nothing => Role::Changes,
    }
}

/// Whether a weak command adds members to a set or a sorted set.
pub(super) fn adds_members(write: &Write) -> bool {
    matches!(write, Write::Set(SetWrite::Add { .. }) | Write::SortedSet(SortedSetWrite::Add { .. }))
}
