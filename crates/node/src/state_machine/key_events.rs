//! Keyspace notifications (`notify-keyspace-events`) for writes and expiries.
//!
//! They are not part of the state. Each replica derives them while it applies an entry, by
//! comparing the key before and after; the leader publishes its own. Event names match Redis.
//! `history` uses the same comparison and names, so changing them needs a new protocol version.

use super::ShardMachine;
use super::arbitration::keys_of;
use bytes::Bytes;
use proto::database::{Database, plain};
use proto::hlc::Timestamp;
use proto::key_events::KeyEvents;
use proto::ops::{
    BitmapWrite, End, HashWrite, KeyWrite, ListWrite, Range, ScoreEnd, SelectionWrite, SetExpiry,
    SetOperation, SetWrite, SortedSetWrite, StreamWrite, StringWrite, Write,
};
use proto::reply::Reply;
use proto::subscribers::Publication;
use std::collections::BTreeSet;
use storage::state::{ShardState, Value};

/// A key before a write.
#[derive(Debug)]
pub(super) struct Before {
    pub(super) key: Bytes,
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
    pub(super) fn capture(
        state: &ShardState,
        write: &Write,
        is_wanted: impl Fn(&[u8]) -> bool,
    ) -> Vec<Before> {
        let keys = changed_by(write).into_iter().filter(|key| is_wanted(key));
        keys.map(|key| Before { key: key.clone(), item: look(state, key, write) }).collect()
    }

    /// The one event that describes the write's effect on the key, if it had one.
    pub(super) fn event(&self, state: &ShardState, write: &Write) -> Option<&'static str> {
        let after = look(state, &self.key, write);
        let (_, event) = name(write, &self.key, self.item, after).filter(|_| self.item != after)?;
        Some(if after.is_some() || is_move(event) { event } else { "del" })
    }
}

impl ShardMachine {
    /// Captures the keys of a write before it is applied, if notifications or watches need them.
    #[inline]
    pub(super) fn before(&self, write: &Write) -> Vec<Before> {
        match &self.history {
            _ if self.notifications.is_enabled() => Before::capture(&self.state, write, |_| true),
            Some(history) => Before::capture(&self.state, write, |key| history.records(key)),
            None => Vec::new(),
        }
    }

    /// Records a write's changes and emits its notifications. `reply` is its reply, if known.
    pub(super) fn notify_written(&mut self, before: Vec<Before>, write: &Write, reply: Option<&Reply>) {
        if let Some(history) = &mut self.history {
            history.record_write(&self.state, &before, write, None);
        }
        self.notify_events(before, write, reply, true);
    }

    /// Emits the keyspace notifications of a write. Only the first write of a weak transaction can
    /// report its key as new, because `before` is the state before all of them.
    pub(super) fn notify_events(
        &mut self,
        before: Vec<Before>,
        write: &Write,
        reply: Option<&Reply>,
        is_first: bool,
    ) {
        if !self.notifications.is_enabled() {
            return;
        }
        for Before { key, item: before } in before {
            let after = look(&self.state, &key, write);
            let is_set_again = moves_expiry(write) && reply == Some(&Reply::Int(1));
            if before == after && !is_set_again {
                continue;
            }
            let named = name(write, &key, before, after);
            // Redis deletes the destination of these commands, and then creates it.
            if before.is_none() && is_first || matches!(named, Some((_, "rename_to" | "copy_to"))) {
                self.notify(KeyEvents::NEW, "new", &key);
            }
            let Some((class, event)) = named else { continue };
            let is_moved = is_move(event);
            if let Some((class, event)) = leading_event(write, after) {
                self.notify(class, event, &key);
            }
            if after.is_some() || is_moved || removes_elements(event) {
                self.notify(class, event, &key);
            }
            if after.is_none() && !is_moved {
                self.notify(KeyEvents::GENERIC, "del", &key);
            } else if sets_expiry(write) {
                self.notify(KeyEvents::GENERIC, "expire", &key);
            }
            let entries = |state: Option<KeyState>| state.map_or(0, |state| state.entries);
            if event == "xadd" && entries(after) <= entries(before) {
                self.notify(KeyEvents::STREAM, "xtrim", &key);
            }
            if let Write::List(ListWrite::Move { from, to, from_end, .. }) = write
                && from == to
            {
                self.notify(KeyEvents::LIST, pop(*from_end), &key);
            }
        }
    }

    /// Emits the notification for an expired key.
    pub(super) fn notify_expired(&mut self, key: &[u8]) {
        self.record_removal(key, "expired");
        if self.notifications.is_enabled() {
            self.notify(KeyEvents::EXPIRED, "expired", key);
        }
    }

    /// Emits the notifications for expired hash fields.
    pub(super) fn notify_expired_fields(&mut self, key: &[u8]) {
        self.record_removal(key, if self.state.get(key).is_some() { "hexpired" } else { "expired" });
        self.notify(KeyEvents::HASH, "hexpired", key);
        if self.state.get(key).is_none() {
            self.notify(KeyEvents::GENERIC, "del", key);
        }
    }

    pub(super) fn notify(&mut self, class: KeyEvents, event: &'static str, key: &[u8]) {
        let database = Database::of(key);
        if !self.notifications.contains(class) || database == Database::SCRIPTS {
            return;
        }
        let (number, key, event) =
            (database.number(), Bytes::copy_from_slice(plain(key)), Bytes::from_static(event.as_bytes()));
        let mut publish = |kind: &str, about: &Bytes, message: &Bytes| {
            let channel = [format!("__{kind}@{number}__:").as_bytes(), about].concat().into();
            self.published.push(Publication { channel, message: message.clone(), is_sharded: false });
        };
        if self.notifications.contains(KeyEvents::BY_KEY) {
            publish("keyspace", &key, &event);
        }
        if self.notifications.contains(KeyEvents::BY_EVENT) {
            publish("keyevent", &event, &key);
        }
    }
}

fn look(state: &ShardState, key: &Bytes, write: &Write) -> Option<KeyState> {
    let item = state.get(key)?;
    let has_consumer = match (&item.value, consumer(write)) {
        (Value::Stream(stream), Some((group, consumer))) => {
            stream.group(group).is_some_and(|group| group.consumer(consumer).is_some())
        }
        _ => false,
    };
    let entries = if let Value::Stream(stream) = &item.value { stream.len() } else { 0 };
    let content = (item.version == state.last()).then(|| item.digest(key));
    Some(KeyState {
        version: item.version,
        expires_at_ms: item.expires_at_ms(),
        has_consumer,
        entries,
        content,
    })
}

/// The distinct keys that a write may change, in Redis's notification order.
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

/// EXPIRE emits its event even if the expiry is unchanged, and HSETEX even if its new key expires
/// at once.
fn moves_expiry(write: &Write) -> bool {
    matches!(
        write,
        Write::Key(KeyWrite::ExpireAfter { .. } | KeyWrite::ExpireAt { .. })
            | Write::Hash(HashWrite::SetEx { .. })
    )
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

/// The event that precedes the one that `name` returns.
fn leading_event(write: &Write, after: Option<KeyState>) -> Option<(KeyEvents, &'static str)> {
    let is_time = |expiry: &SetExpiry| matches!(expiry, SetExpiry::AfterMs(_) | SetExpiry::AtMs(_));
    match write {
        Write::Hash(HashWrite::SetEx { expiry, .. }) if is_time(expiry) => Some((KeyEvents::HASH, "hset")),
        Write::String(StringWrite::MSetEx { expiry, .. }) if is_time(expiry) => {
            after.map(|_| (KeyEvents::GENERIC, "expire"))
        }
        _ => None,
    }
}

/// SET with an expiry is two events.
fn sets_expiry(write: &Write) -> bool {
    matches!(
        write,
        Write::String(
            StringWrite::Set { expiry: SetExpiry::AfterMs(_) | SetExpiry::AtMs(_), .. }
                | StringWrite::Put { expiry: SetExpiry::AfterMs(_) | SetExpiry::AtMs(_), .. }
        )
    )
}

/// Whether an event removes elements from a collection. It is emitted even if that deletes the key.
fn removes_elements(event: &str) -> bool {
    matches!(event, "spop" | "srem" | "hdel" | "lpop" | "rpop" | "lrem" | "ltrim" | "zpopmin" | "zpopmax")
        || event.starts_with("zrem")
}

/// The class and name of the event for a key that a write has changed. `None` if there is no event.
fn name(
    write: &Write,
    key: &Bytes,
    before: Option<KeyState>,
    after: Option<KeyState>,
) -> Option<(KeyEvents, &'static str)> {
    Some(match write {
        Write::String(write) => match write {
            StringWrite::Set { .. } | StringWrite::Put { .. } => (KeyEvents::STRING, "set"),
            StringWrite::MSet { .. } | StringWrite::MSetNx { .. } | StringWrite::MSetEx { .. } => {
                (KeyEvents::STRING, "set")
            }
            StringWrite::GetEx { .. } if after.is_some_and(|after| after.expires_at_ms.is_none()) => {
                (KeyEvents::GENERIC, "persist")
            }
            StringWrite::GetEx { .. } => (KeyEvents::GENERIC, "expire"),
            StringWrite::GetDel { .. } | StringWrite::DelIfEq { .. } | StringWrite::DelEx { .. } => {
                (KeyEvents::GENERIC, "del")
            }
            StringWrite::Append { .. } => (KeyEvents::STRING, "append"),
            StringWrite::SetRange { .. } => (KeyEvents::STRING, "setrange"),
            StringWrite::IncrBy { .. } => (KeyEvents::STRING, "incrby"),
            StringWrite::IncrByFloat { .. } => (KeyEvents::STRING, "incrbyfloat"),
        },
        Write::Key(write) => {
            let event = match write {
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
                | KeyWrite::FlushDatabase { .. } => "del",
            };
            (KeyEvents::GENERIC, event)
        }
        Write::Set(write) => {
            let event = match write {
                SetWrite::Add { .. } => "sadd",
                SetWrite::Remove { .. } => "srem",
                SetWrite::Pop { .. } => "spop",
                SetWrite::Move { from, .. } if from == key => "srem",
                SetWrite::Move { .. } => "sadd",
                SetWrite::Store { operation: SetOperation::Intersection, .. } => "sinterstore",
                SetWrite::Store { operation: SetOperation::Union, .. } => "sunionstore",
                SetWrite::Store { operation: SetOperation::Difference, .. } => "sdiffstore",
            };
            (KeyEvents::SET, event)
        }
        Write::Hash(write) => (KeyEvents::HASH, hash(write, after)),
        Write::List(write) => (KeyEvents::LIST, list(write, key)),
        Write::SortedSet(write) => (KeyEvents::SORTED_SET, sorted_set(write)),
        Write::Stream(write) => (KeyEvents::STREAM, stream(write, before, after)?),
        Write::Bitmap(write) => {
            let event = match write {
                BitmapWrite::Set { .. } | BitmapWrite::Fields { .. } => "setbit",
                BitmapWrite::Combine { .. } => "set",
                BitmapWrite::HyperLogLogAdd { .. } | BitmapWrite::HyperLogLogMerge { .. } => "pfadd",
            };
            (KeyEvents::STRING, event)
        }
        Write::Selection(SelectionWrite::GeoSearch { .. }) => (KeyEvents::SORTED_SET, "geosearchstore"),
        Write::Selection(SelectionWrite::Sorted { .. }) => (KeyEvents::LIST, "sortstore"),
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
        HashWrite::SetEx { expiry, .. } => of_expiry(*expiry, "hset"),
        HashWrite::GetEx { expiry, .. } => of_expiry(*expiry, "hpersist"),
        HashWrite::Persist { .. } => "hpersist",
        HashWrite::IncrBy { .. } => "hincrby",
        HashWrite::IncrByFloat { .. } => "hincrbyfloat",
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
    }
}

fn stream(write: &StreamWrite, before: Option<KeyState>, after: Option<KeyState>) -> Option<&'static str> {
    let had = |look: Option<KeyState>| look.is_some_and(|look| look.has_consumer);
    Some(match write {
        StreamWrite::Add { .. } => "xadd",
        StreamWrite::Delete { .. } => "xdel",
        StreamWrite::DeleteEx { .. } if after?.entries < before?.entries => "xdel",
        StreamWrite::Trim { .. } => "xtrim",
        StreamWrite::SetId { .. }
        | StreamWrite::RevisedSetId { .. }
        | StreamWrite::RevisedSetCounters { .. } => "xsetid",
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
        | StreamWrite::AutoClaim { .. } => return None,
    })
}
