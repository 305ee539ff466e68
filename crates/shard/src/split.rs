//! Executes a write on copies of keys from several shards, and expresses the result as writes of
//! one key each. Each shard can apply its own writes if the keys have not changed since.

use crate::arbitration::keys_of;
use bytes::Bytes;
use datatypes::{apply, grows};
use proto::hlc::Timestamp;
use proto::limits::MAX_POPPED_BYTES;
use proto::log::batch::SubBatch;
use proto::ops::{
    End, KeyWrite, ListWrite, Presence, SetWrite, SortedSetWrite, Step, StreamWrite, StringWrite, Write,
    single_key,
};
use proto::scaling::Limit;
use proto::values::database::plain;
use proto::values::reply::Reply;
use proto::values::stream_id::StreamId;
use std::collections::BTreeMap;
use storage::state::{Item, ItemRef, ShardState, Value, encode_item};

/// One of the writes that store the result of a cross-shard command.
#[derive(Debug)]
pub struct SplitWrite {
    /// The write.
    pub write: Write,
    /// The client's command, if the write stands for another one.
    pub cause: Option<Cause>,
}

/// The origin of a write that stores data from another shard.
#[derive(Debug)]
pub struct Cause {
    /// The command.
    pub command: Box<Write>,
    /// The item to store, if the write has only a placeholder for it.
    pub large_item: Option<Item>,
}

impl SplitWrite {
    fn plain(write: Write) -> SplitWrite {
        SplitWrite { write, cause: None }
    }

    fn caused_by(command: &Write, write: Write, large_item: Option<Item>) -> SplitWrite {
        SplitWrite { write, cause: Some(Cause { command: Box::new(command.clone()), large_item }) }
    }

    /// The item that the write stores, if it is too large to be part of the write.
    pub fn large_item(&self) -> Option<&Item> {
        self.cause.as_ref()?.large_item.as_ref()
    }
}

/// Applies the write to the copies. Returns its reply and the writes to commit. Those have a
/// placeholder for a value of `large_bytes` or more.
pub fn apply_split(
    copies: &mut ShardState,
    at: Timestamp,
    write: &Write,
    large_bytes: usize,
) -> (Reply, Vec<SplitWrite>) {
    let digest = |copies: &ShardState, key: &Bytes| copies.get(key).map(|item| item.digest(key));
    let mut changed: BTreeMap<&Bytes, _> =
        keys_of(write).into_iter().map(|key| (key, digest(copies, key))).collect();
    let reply = apply(copies, at, write).reply;
    changed.retain(|key, before| *before != digest(copies, key));
    let writes = match (write, &reply) {
        _ if reply.is_error() => Vec::new(),
        _ if single_key(write).is_some() => vec![write.clone()],
        // Send only the element, however large the collection is.
        (Write::List(ListWrite::Move { from, to, from_end, to_end }), Reply::Bulk(element)) if from != to => {
            let pop = removal_of_end(from, *from_end, reply.weight_bytes());
            let key = to.clone();
            let values = vec![element.clone()];
            let end = *to_end;
            let push = ListWrite::Push { key, values, end, only_if_present: false };
            return (reply, moved(write, Write::List(pop), Write::List(push)));
        }
        (Write::Set(SetWrite::Move { from, to, member }), Reply::Int(1)) if from != to => {
            let members = vec![member.clone()];
            let remove = SetWrite::Remove { key: from.clone(), members: members.clone() };
            let add = SetWrite::Add { key: to.clone(), members };
            return (reply, moved(write, Write::Set(remove), Write::Set(add)));
        }
        (Write::List(ListWrite::Move { .. }), Reply::Bulk(_)) => vec![write.clone()],
        (Write::List(ListWrite::Move { .. }) | Write::Set(SetWrite::Move { .. }), _) => Vec::new(),
        (Write::String(StringWrite::MSetNx { .. } | StringWrite::MSetEx { .. }), Reply::Int(0)) => Vec::new(),
        (Write::String(StringWrite::MSetEx { pairs, expiry, .. }), _) => {
            let one =
                |pair| StringWrite::MSetEx { pairs: vec![pair], expiry: *expiry, presence: Presence::Any };
            pairs.iter().cloned().map(one).map(Write::String).collect()
        }
        (Write::String(StringWrite::MSet { pairs } | StringWrite::MSetNx { pairs }), _) => {
            pairs.iter().map(|pair| Write::String(StringWrite::MSet { pairs: vec![pair.clone()] })).collect()
        }
        (Write::Key(KeyWrite::Del { .. }), _) => {
            changed.into_keys().map(|key| assignment(copies, key)).collect()
        }
        _ => {
            let effect = |key: &Bytes| {
                if let Some(write) = pop_of(write, key).or_else(|| delivery_of(write, &reply, key)) {
                    return SplitWrite::plain(write);
                }
                match copies.get(key).filter(|item| item.heap_bytes() >= large_bytes) {
                    Some(item) => SplitWrite::caused_by(write, placeholder(key, item), Some(item.to_item())),
                    None => SplitWrite::caused_by(write, assignment(copies, key), None),
                }
            };
            let effects = changed.into_keys().map(effect).collect();
            return (reply, effects);
        }
    };
    (reply, writes.into_iter().map(SplitWrite::plain).collect())
}

/// The write that removes the element which LMOVE has taken. An early release could store elements
/// that are too large for a pop, which would then fail at the commit.
fn removal_of_end(key: &Bytes, end: End, element_bytes: usize) -> ListWrite {
    let key = key.clone();
    match end {
        _ if element_bytes <= Limit::Popped.of(MAX_POPPED_BYTES) => ListWrite::Pop { key, end, count: None },
        End::Left => ListWrite::Trim { key, start: 1, stop: -1 },
        End::Right => ListWrite::Trim { key, start: 0, stop: -2 },
    }
}

/// The effects of a command that moves an element.
fn moved(command: &Write, removal: Write, addition: Write) -> Vec<SplitWrite> {
    vec![SplitWrite::plain(removal), SplitWrite::caused_by(command, addition, None)]
}

/// The write that sets a key to an empty string with the expiry of this item.
fn placeholder(key: &Bytes, item: ItemRef<'_>) -> Write {
    let empty = Item::new(Value::string(&[]), item.version, item.expires_at_ms());
    Write::Key(KeyWrite::Restore { key: key.clone(), item: encode_item(key, &empty) })
}

/// The write whose growth counts against the limits on memory and disk space. A command that only
/// moves data is allowed at those limits, as it is within one shard.
pub fn counted<'a>(write: &'a Write, cause: Option<&'a Write>) -> &'a Write {
    cause.filter(|cause| !grows(cause)).unwrap_or(write)
}

/// The writes of a sub-batch, as those limits count them.
pub fn counted_writes(sub_batch: &SubBatch) -> impl Iterator<Item = &Write> {
    let effects = sub_batch.effects.iter().map(|effect| counted(&effect.write, effect.cause.as_deref()));
    effects.chain(sub_batch.steps.iter().filter_map(Step::as_write))
}

/// The bytes of a sub-batch's staged values that count against the memory limit.
pub fn counted_staged_bytes(sub_batch: &SubBatch) -> u64 {
    let mut bytes: u64 = 0;
    for effect in &sub_batch.effects {
        if let Some(staged) = effect.staged
            && effect.cause.as_deref().is_none_or(grows)
        {
            bytes = bytes.saturating_add(staged.bytes);
        }
    }
    bytes
}

/// The write that sets a key to the value of its copy.
pub(crate) fn assignment(copies: &ShardState, key: &Bytes) -> Write {
    Write::Key(match copies.get(key) {
        Some(item) => KeyWrite::Restore { key: key.clone(), item: encode_item(key, item) },
        None => KeyWrite::Del { keys: vec![key.clone()] },
    })
}

/// A pop from the first of several keys, for this one alone.
fn pop_of(write: &Write, key: &Bytes) -> Option<Write> {
    let mut write = write.clone();
    let (Write::List(ListWrite::MultiPop { keys, .. } | ListWrite::PopFirst { keys, .. })
    | Write::SortedSet(SortedSetWrite::MultiPop { keys, .. } | SortedSetWrite::PopFirst { keys, .. })) =
        &mut write
    else {
        return None;
    };
    *keys = vec![key.clone()];
    Some(write)
}

/// An XREADGROUP of several streams, for this one alone: it delivers exactly the entries of the
/// reply, and the stream itself is not rewritten.
fn delivery_of(write: &Write, reply: &Reply, key: &Bytes) -> Option<Write> {
    let Write::Stream(StreamWrite::ReadGroup { keys, after, group, consumer, no_ack, .. }) = write else {
        return None;
    };
    let mut ids = keys.iter().zip(after).filter(|(other, _)| *other == key);
    let (Some((_, after)), None) = (ids.next(), ids.next()) else { return None };
    let streams = if let Reply::ByKey(streams) = reply { &streams[..] } else { &[] };
    let name = Reply::Bulk(key.slice_ref(plain(key)));
    let (after, count) = match streams.iter().find(|(other, _)| *other == name) {
        Some((_, Reply::Array(entries))) => (*after, entries.len() as u64),
        // This delivers nothing, and records that the consumer was seen.
        _ => (Some(StreamId::MAX), 0),
    };
    Some(Write::Stream(StreamWrite::ReadGroup {
        keys: vec![key.clone()],
        after: vec![after],
        group: group.clone(),
        consumer: consumer.clone(),
        count,
        no_ack: *no_ack,
    }))
}
