//! What a watch reports to an application, and its JSON form for HTTP and the command line.

use super::change::{Change, NO_TYPE};
use crate::values::stream_id::StreamId;
use base64::Engine;
use serde::ser::{Serialize, SerializeMap, Serializer};

/// One event of a watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchEvent {
    /// The watch has started, and will report every later write. Without a position, a listing
    /// follows, which replaces any earlier copy.
    Ready(Option<StreamId>),
    /// A key has changed, or is listed.
    Change(Change),
    /// The listing is complete: the changes so far add up to the keys as of this position.
    Synced(StreamId),
    /// Nothing has changed up to this position.
    Progress(StreamId),
    /// The history no longer has all changes. Discard the copy; a new listing follows.
    Reset,
}

impl WatchEvent {
    /// Its name in server-sent events.
    pub fn name(&self) -> &'static str {
        match self {
            WatchEvent::Ready(_) => "ready",
            WatchEvent::Change(_) => "change",
            WatchEvent::Synced(_) => "synced",
            WatchEvent::Progress(_) => "progress",
            WatchEvent::Reset => "reset",
        }
    }

    /// The position from which to resume after it.
    pub fn id(&self) -> Option<StreamId> {
        match self {
            WatchEvent::Ready(id) | WatchEvent::Change(Change { id, .. }) => *id,
            WatchEvent::Synced(id) | WatchEvent::Progress(id) => Some(*id),
            WatchEvent::Reset => None,
        }
    }
}

/// IDs and versions are strings, because many JSON parsers would lose digits.
impl Serialize for WatchEvent {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut object = serializer.serialize_map(None)?;
        object.serialize_entry("id", &self.id().map(|id| id.to_string()))?;
        let WatchEvent::Change(change @ Change { item, .. }) = self else {
            object.serialize_entry("event", self.name())?;
            return object.end();
        };
        object.serialize_entry("event", &change.event)?;
        text_entry(&mut object, "key", &change.key)?;
        object.serialize_entry("type", item.as_ref().map_or(NO_TYPE, |item| &item.type_name))?;
        object.serialize_entry("version", &change.version.to_string())?;
        object.serialize_entry("expires_at_ms", &item.as_ref().and_then(|item| item.expires_at_ms))?;
        if let Some(value) = change.value() {
            text_entry(&mut object, "value", value)?;
        }
        object.end()
    }
}

/// Bytes that are not UTF-8 go under `NAME_base64`, as in an export.
fn text_entry<M: SerializeMap>(object: &mut M, name: &str, bytes: &[u8]) -> Result<(), M::Error> {
    match std::str::from_utf8(bytes) {
        Ok(text) => object.serialize_entry(name, text),
        Err(_) => object.serialize_entry(
            &format!("{name}_base64"),
            &base64::engine::general_purpose::STANDARD.encode(bytes),
        ),
    }
}
