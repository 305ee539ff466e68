//! The changes that a history records before its shard's first quota.
//!
//! Peer protocol 13 finds them by comparing each key before and after a write, and names them by
//! the write's arguments. A history is replicated state, so this must not change. From the first
//! quota on, the write's report replaces it.
//!
//! An operation that is added later needs no case here: all its events are named [`LATER_EVENT`].

// The default cases match nothing until an operation is added.
#![allow(unreachable_patterns)]

use crate::arbitration::keys_of;
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::ops::{
    BitmapWrite, End, HashWrite, KeyWrite, ListWrite, Range, ScoreEnd, SelectionWrite, SetExpiry,
    SetOperation, SetWrite, SortedSetWrite, StreamWrite, StringWrite, Write,
};
use std::collections::BTreeSet;
use storage::state::{ShardState, Value};

/// The event of any operation that this file does not name.
const LATER_EVENT: &str = "set";

/// A key before a write.
#[derive(Debug)]
pub(crate) struct Before {
    pub(crate) key: Bytes,
    item: Option<KeyState>,
}

/// The properties that show whether a key has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct KeyState {
    version: Timestamp,
    expires_at_ms: Option<u64>,
    /// Whether a stream has the consumer that the write names.
    has_consumer: bool,
    /// The number of entries, if it is a stream.
    entries: usize,
    /// The digest of the content, if an earlier write of the same entry has changed the key, so
    /// that its version is inconclusive.
    content: Option<u128>,
}

impl Before {
    /// Captures the wanted keys of a write before it is applied.
    pub(crate) fn capture(
        state: &ShardState,
        write: &Write,
        is_wanted: impl Fn(&[u8]) -> bool,
    ) -> Vec<Before> {
        let keys = changed_by(write).into_iter().filter(|key| is_wanted(key));
        keys.map(|key| Before { key: key.clone(), item: look(state, key, write) }).collect()
    }

    /// The one event that describes the write's effect on the key, if it had one.
    pub(crate) fn event(&self, state: &ShardState, write: &Write) -> Option<&'static str> {
        let after = look(state, &self.key, write);
        let event = name(write, &self.key, self.item, after)?;
        if self.item == after {
            return None;
        }
        Some(if after.is_some() || is_move(event) { event } else { "del" })
    }
}

fn look(state: &ShardState, key: &Bytes, write: &Write) -> Option<KeyState> {
    let item = state.get(key)?;
    let has_consumer = match (item.value.outside_page(), consumer(write)) {
        (Some(Value::Stream(stream)), Some((group, consumer))) => {
            stream.group(group).is_some_and(|group| group.consumer(consumer).is_some())
        }
        _ => false,
    };
    let entries = if let Some(Value::Stream(stream)) = item.value.outside_page() { stream.len() } else { 0 };
    let content = (item.version == state.last()).then(|| item.digest(key));
    Some(KeyState {
        version: item.version,
        expires_at_ms: item.expires_at_ms(),
        has_consumer,
        entries,
        content,
    })
}

/// The distinct keys that a write may change, in the order of their changes.
fn changed_by(write: &Write) -> Vec<&Bytes> {
    match write {
        Write::Key(KeyWrite::Copy { to, .. })
        | Write::Set(SetWrite::Store { to, .. })
        | Write::SortedSet(SortedSetWrite::Store { to, .. } | SortedSetWrite::StoreRange { to, .. })
        | Write::Bitmap(BitmapWrite::Combine { to, .. } | BitmapWrite::HyperLogLogMerge { to, .. })
        | Write::Selection(SelectionWrite::GeoSearch { to, .. } | SelectionWrite::Sorted { to, .. }) => {
            vec![to]
        }
        Write::List(ListWrite::Move { from, to, .. }) if from != to => vec![to, from],
        _ => {
            let mut seen = BTreeSet::new();
            keys_of(write).into_iter().filter(|key| seen.insert(*key)).collect()
        }
    }
}

fn is_move(event: &str) -> bool {
    matches!(event, "rename_from" | "move_from")
}

/// The group and the consumer that a write names.
fn consumer(write: &Write) -> Option<(&Bytes, &Bytes)> {
    match write {
        Write::Stream(
            StreamWrite::CreateConsumer { group, consumer, .. }
            | StreamWrite::DeleteConsumer { group, consumer, .. }
            | StreamWrite::ReadGroup { group, consumer, .. }
            | StreamWrite::Claim { group, consumer, .. }
            | StreamWrite::AutoClaim { group, consumer, .. },
        ) => Some((group, consumer)),
        _ => None,
    }
}

/// The name of the event for a key that a write has changed. `None` if there is no event.
fn name(
    write: &Write,
    key: &Bytes,
    before: Option<KeyState>,
    after: Option<KeyState>,
) -> Option<&'static str> {
    Some(match write {
        // Only a shard that has not applied its first quota yet can get here.
        Write::Json(_) => "json.set",
        Write::String(write) => match write {
            StringWrite::Set { .. } | StringWrite::Put { .. } => "set",
            StringWrite::MSet { .. } | StringWrite::MSetNx { .. } | StringWrite::MSetEx { .. } => "set",
            StringWrite::GetEx { .. } if after.is_some_and(|after| after.expires_at_ms.is_none()) => {
                "persist"
            }
            StringWrite::GetEx { .. } => "expire",
            StringWrite::GetDel { .. } | StringWrite::DelIfEq { .. } | StringWrite::DelEx { .. } => "del",
            StringWrite::Append { .. } => "append",
            StringWrite::SetRange { .. } => "setrange",
            StringWrite::IncrBy { .. } => "incrby",
            StringWrite::IncrByFloat { .. } => "incrbyfloat",
            _ => LATER_EVENT,
        },
        Write::Key(write) => match write {
            KeyWrite::ExpireAfter { .. } | KeyWrite::ExpireAt { .. } => "expire",
            KeyWrite::Persist { .. } => "persist",
            KeyWrite::Rename { from, .. } if from == key => "rename_from",
            KeyWrite::Rename { .. } => "rename_to",
            KeyWrite::Move { from, .. } if from == key => "move_from",
            KeyWrite::Move { .. } => "move_to",
            KeyWrite::Copy { .. } => "copy_to",
            KeyWrite::Restore { .. } => "restore",
            KeyWrite::Del { .. }
            | KeyWrite::Delete { .. }
            | KeyWrite::Flush
            | KeyWrite::LegacyFlushDatabase { .. }
            | KeyWrite::FlushDatabase { .. } => "del",
            _ => LATER_EVENT,
        },
        Write::Set(write) => match write {
            SetWrite::Add { .. } => "sadd",
            SetWrite::Remove { .. } => "srem",
            SetWrite::Pop { .. } => "spop",
            SetWrite::Move { from, .. } if from == key => "srem",
            SetWrite::Move { .. } => "sadd",
            SetWrite::Store { operation: SetOperation::Intersection, .. } => "sinterstore",
            SetWrite::Store { operation: SetOperation::Union, .. } => "sunionstore",
            SetWrite::Store { operation: SetOperation::Difference, .. } => "sdiffstore",
            _ => LATER_EVENT,
        },
        Write::Hash(write) => hash(write, after),
        Write::List(write) => list(write, key),
        Write::SortedSet(write) => sorted_set(write),
        Write::Stream(write) => stream(write, before, after)?,
        Write::Bitmap(write) => match write {
            BitmapWrite::Set { .. } | BitmapWrite::Fields { .. } => "setbit",
            BitmapWrite::Combine { .. } => "set",
            BitmapWrite::HyperLogLogAdd { .. } | BitmapWrite::HyperLogLogMerge { .. } => "pfadd",
            _ => LATER_EVENT,
        },
        Write::Selection(SelectionWrite::GeoSearch { .. }) => "geosearchstore",
        Write::Selection(SelectionWrite::Sorted { .. }) => "sortstore",
        _ => LATER_EVENT,
    })
}

fn hash(write: &HashWrite, after: Option<KeyState>) -> &'static str {
    let of_expiry = |expiry: SetExpiry, otherwise| match expiry {
        SetExpiry::Never | SetExpiry::Keep => otherwise,
        SetExpiry::AfterMs(1..) => "hexpire",
        SetExpiry::AtMs(ms) if after.is_some_and(|after| ms > after.version.wall_ms()) => "hexpire",
        SetExpiry::AfterMs(0) | SetExpiry::AtMs(_) => "hdel",
    };
    match write {
        HashWrite::Set { .. } | HashWrite::SetNx { .. } => "hset",
        HashWrite::Delete { .. } | HashWrite::GetDel { .. } => "hdel",
        HashWrite::Expire { ms, is_relative: true, .. } => of_expiry(SetExpiry::AfterMs(*ms), "hexpire"),
        HashWrite::Expire { ms, .. } => of_expiry(SetExpiry::AtMs(*ms), "hexpire"),
        HashWrite::SetEx { expiry, .. } | HashWrite::SetExIf { expiry, .. } => of_expiry(*expiry, "hset"),
        HashWrite::GetEx { expiry, .. } => of_expiry(*expiry, "hpersist"),
        HashWrite::Persist { .. } => "hpersist",
        HashWrite::IncrBy { .. } => "hincrby",
        HashWrite::IncrByFloat { .. } => "hincrbyfloat",
        _ => LATER_EVENT,
    }
}

fn pop(end: End) -> &'static str {
    if end == End::Left { "lpop" } else { "rpop" }
}

fn list(write: &ListWrite, key: &Bytes) -> &'static str {
    let push = |end: &End| if *end == End::Left { "lpush" } else { "rpush" };
    match write {
        ListWrite::Push { end, .. } => push(end),
        ListWrite::Pop { end, .. } | ListWrite::MultiPop { end, .. } | ListWrite::PopFirst { end, .. } => {
            pop(*end)
        }
        ListWrite::Move { from, to, to_end, .. } if from != key || from == to => push(to_end),
        ListWrite::Move { from_end, .. } => pop(*from_end),
        ListWrite::Set { .. } => "lset",
        ListWrite::Remove { .. } => "lrem",
        ListWrite::Trim { .. } => "ltrim",
        ListWrite::Insert { .. } => "linsert",
        _ => LATER_EVENT,
    }
}

fn sorted_set(write: &SortedSetWrite) -> &'static str {
    match write {
        SortedSetWrite::Add { options, .. } if options.incr => "zincr",
        SortedSetWrite::Add { .. } => "zadd",
        SortedSetWrite::Remove { .. } => "zrem",
        SortedSetWrite::RemoveRange { range: Range::Rank { .. }, .. } => "zremrangebyrank",
        SortedSetWrite::RemoveRange { range: Range::Score { .. }, .. } => "zremrangebyscore",
        SortedSetWrite::RemoveRange { range: Range::Name { .. }, .. } => "zremrangebylex",
        SortedSetWrite::Pop { end, .. }
        | SortedSetWrite::MultiPop { end, .. }
        | SortedSetWrite::PopFirst { end, .. } => match end {
            ScoreEnd::Min => "zpopmin",
            ScoreEnd::Max => "zpopmax",
        },
        SortedSetWrite::StoreRange { .. } => "zrangestore",
        SortedSetWrite::Store { combination, .. } => match combination.operation {
            SetOperation::Intersection => "zinterstore",
            SetOperation::Union => "zunionstore",
            SetOperation::Difference => "zdiffstore",
        },
        _ => LATER_EVENT,
    }
}

fn stream(write: &StreamWrite, before: Option<KeyState>, after: Option<KeyState>) -> Option<&'static str> {
    let had = |look: Option<KeyState>| look.is_some_and(|look| look.has_consumer);
    Some(match write {
        StreamWrite::Add { .. } => "xadd",
        StreamWrite::Delete { .. } => "xdel",
        StreamWrite::DeleteEx { .. } if after?.entries < before?.entries => "xdel",
        StreamWrite::Trim { .. } => "xtrim",
        StreamWrite::LegacySetId { .. } | StreamWrite::SetId { .. } | StreamWrite::SetCounters { .. } => {
            "xsetid"
        }
        StreamWrite::CreateGroup { .. } => "xgroup-create",
        StreamWrite::SetGroup { .. } => "xgroup-setid",
        StreamWrite::DestroyGroup { .. } => "xgroup-destroy",
        StreamWrite::DeleteConsumer { .. } => "xgroup-delconsumer",
        StreamWrite::CreateConsumer { .. } => "xgroup-createconsumer",
        _ if had(after) && !had(before) => "xgroup-createconsumer",
        StreamWrite::ReadGroup { .. }
        | StreamWrite::Acknowledge { .. }
        | StreamWrite::DeleteEx { .. }
        | StreamWrite::Claim { .. }
        | StreamWrite::AutoClaim { .. }
        | StreamWrite::Release { .. } => return None,
        _ => LATER_EVENT,
    })
}
