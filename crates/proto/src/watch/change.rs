//! One change of one key: as a shard records it, as a stream entry, and as a client reads it.

use super::position;
use crate::commands::number::parse_u64;
use crate::hlc::Timestamp;
use crate::values::database::plain;
use crate::values::reply::Reply;
use crate::values::stream_id::StreamId;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// The type of an absent key, as `TYPE` returns it.
pub(super) const NO_TYPE: &str = "none";

/// What a watch reports about an existing key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ItemSummary {
    /// The type, as `TYPE` returns it.
    pub type_name: Cow<'static, str>,
    /// The expiry time, in milliseconds since the Unix epoch.
    pub expires_at_ms: Option<u64>,
    /// The value, if it is a string of at most 64 KiB.
    pub value: Option<Bytes>,
}

/// A change in a shard's history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredChange {
    /// The commit time.
    pub at: Timestamp,
    /// The key's stored name.
    pub key: Bytes,
    /// The name of the keyspace notification.
    pub event: Cow<'static, str>,
    /// The key's version afterwards.
    pub version: Timestamp,
    /// The key afterwards; `None` if it is absent.
    pub item: Option<ItemSummary>,
}

/// A change that a client has received.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Change {
    /// The position from which to resume after it. `None` until a listing is in sync.
    pub id: Option<StreamId>,
    /// The key.
    pub key: Bytes,
    /// The name of the keyspace notification, such as `set`, `del` or `expired`; or `listed`.
    pub event: String,
    /// The key's version afterwards.
    pub version: Timestamp,
    /// The key afterwards; `None` if it is absent.
    pub item: Option<ItemSummary>,
}

impl ItemSummary {
    /// The fields of a key in a stream entry and in the reply of `DESCRIBE`. Numbers are strings.
    pub fn fields(item: Option<&ItemSummary>, version: Timestamp) -> impl Iterator<Item = (Reply, Reply)> {
        let fields = [
            ("type", Some(item.map_or(NO_TYPE.into(), |item| name(&item.type_name)))),
            ("version", Some(version.to_string().into())),
            ("expires_at_ms", item.and_then(|item| item.expires_at_ms).map(|ms| ms.to_string().into())),
            ("value", item.and_then(|item| item.value.clone())),
        ];
        fields.into_iter().filter_map(|(name, value)| Some((Reply::bulk(name), Reply::Bulk(value?))))
    }

    /// Makes the version nil in the reply of `DESCRIBE`, for the keys that a batch has written.
    /// They get their versions only when it is applied.
    pub fn hide_versions(reply: &mut Reply, keys: &[Bytes], is_written: impl Fn(&Bytes) -> bool) {
        let Reply::Array(items) = reply else { return };
        for (item, _) in items.iter_mut().zip(keys).filter(|(_, key)| is_written(key)) {
            let Reply::Map(fields) = item else { continue };
            let version = fields.iter_mut().find(|(name, _)| *name == Reply::bulk("version"));
            if let Some((_, value)) = version {
                *value = Reply::Nil;
            }
        }
    }
}

fn name(name: &str) -> Bytes {
    Bytes::copy_from_slice(name.as_bytes())
}

impl StoredChange {
    /// The size that counts toward a history's limit. Replicas must agree on it.
    pub fn weight_bytes(&self) -> usize {
        let value = self.item.as_ref().and_then(|item| item.value.as_ref());
        192 + self.key.len() + value.map_or(0, Bytes::len)
    }

    /// The change as a stream entry.
    pub fn entry(&self, id: StreamId) -> Reply {
        let key = self.key.slice_ref(plain(&self.key));
        let head = ["key".into(), key, "event".into(), name(&self.event)].map(Reply::Bulk);
        let rest = ItemSummary::fields(self.item.as_ref(), self.version).flat_map(<[Reply; 2]>::from);
        Reply::Array(vec![Reply::bulk(id.to_string()), Reply::Array(head.into_iter().chain(rest).collect())])
    }
}

impl Change {
    /// The value, if the key is a string of at most 64 KiB afterwards.
    pub fn value(&self) -> Option<&Bytes> {
        self.item.as_ref()?.value.as_ref()
    }

    /// Whether no change of the same transaction follows.
    pub fn ends_transaction(&self) -> bool {
        self.id.is_some_and(position::ends_time)
    }

    /// Parses a stream entry.
    pub(super) fn from_entry(entry: &Reply) -> Option<Change> {
        let Reply::Array(parts) = entry else { return None };
        let [Reply::Bulk(id), fields] = &parts[..] else { return None };
        let event = String::from_utf8_lossy(field(fields, "event")?).into_owned();
        let listed = Change::listed(field(fields, "key")?.clone(), fields)?;
        Some(Change { id: Some(StreamId::parse(id, 0)?), event, ..listed })
    }

    /// Parses an element of the reply of `DESCRIBE`.
    pub(super) fn listed(key: Bytes, fields: &Reply) -> Option<Change> {
        let number = |name| parse_u64(field(fields, name)?);
        let type_name = String::from_utf8_lossy(field(fields, "type")?).into_owned();
        let item = (type_name != NO_TYPE).then(|| ItemSummary {
            type_name: type_name.into(),
            expires_at_ms: number("expires_at_ms"),
            value: field(fields, "value").cloned(),
        });
        Some(Change {
            id: None,
            key,
            event: "listed".to_owned(),
            version: Timestamp(number("version")?),
            item,
        })
    }
}

/// A string in a map, or in an array of names and values.
pub(super) fn field<'a>(fields: &'a Reply, name: &str) -> Option<&'a Bytes> {
    let named = |pair: (&Reply, &'a Reply)| match pair {
        (Reply::Bulk(own), Reply::Bulk(value)) if own == name => Some(value),
        _ => None,
    };
    match fields {
        Reply::Map(pairs) => pairs.iter().find_map(|(name, value)| named((name, value))),
        Reply::Array(flat) => flat.as_chunks().0.iter().find_map(|[name, value]| named((name, value))),
        _ => None,
    }
}
