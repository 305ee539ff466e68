//! The value of one key, with its version and its expiry.

use super::hash::Hash;
use super::past::Past;
use super::stream::Stream;
use super::text::{Text, TextRef};
use super::value::{Collection, Value};
use super::value_ref::ValueRef;
use proto::hlc::Timestamp;
use std::num::NonZeroU64;

/// A value with its version and its expiry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// The value.
    pub value: Value,
    /// The commit timestamp of the write that made it.
    pub version: Timestamp,
    expires_at_ms: Option<NonZeroU64>,
    /// What arbitration needs to know about it. The state sets it when it stores the item.
    pub past: Past,
}

/// An expiry of 0 counts as 1; both are long past.
#[inline]
fn expiry_of(at_ms: Option<u64>) -> Option<NonZeroU64> {
    at_ms.map(|at| NonZeroU64::new(at).unwrap_or(NonZeroU64::MIN))
}

impl Item {
    /// The expiry is in milliseconds since the Unix epoch.
    pub fn new(value: Value, version: Timestamp, expires_at_ms: Option<u64>) -> Item {
        Item { value, version, expires_at_ms: expiry_of(expires_at_ms), past: Past::NONE }
    }

    /// A string without expiry.
    pub fn string(content: &[u8], version: Timestamp) -> Item {
        Item::new(Value::string(content), version, None)
    }

    /// Marks a plain string as edited in place.
    pub fn edited(self) -> Item {
        let plain = if let Value::String(text) = &self.value { text.plain() } else { None };
        match plain {
            Some(content) => Item { value: Value::String(Text::from(content.clone().mark())), ..self },
            None => self,
        }
    }

    /// A view of it.
    #[inline]
    pub fn view(&self) -> ItemRef<'_> {
        let Item { ref value, version, expires_at_ms, past } = *self;
        ItemRef { value: value.into(), version, expires_at_ms, past }
    }

    /// The expiry in milliseconds since the Unix epoch; `None` if there is none.
    pub fn expires_at_ms(&self) -> Option<u64> {
        self.view().expires_at_ms()
    }

    /// Sets [`ItemRef::modified_at`] of a stream, until the next write.
    pub(super) fn set_modified_at(&mut self, version: Timestamp) {
        if let Some(stream) = Stream::of_mut(&mut self.value) {
            stream.set_modified_at(version);
            self.past = self.past.with_quiet(true);
        }
    }

    /// See [`ItemRef::heap_bytes`].
    pub fn heap_bytes(&self) -> usize {
        self.view().heap_bytes()
    }

    /// See [`ItemRef::digest`].
    pub fn digest(&self, key: &[u8]) -> u128 {
        self.view().digest(key)
    }
}

/// A view of an item, however its slot stores it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ItemRef<'a> {
    /// The value.
    pub value: ValueRef<'a>,
    /// The commit timestamp of the write that made it.
    pub version: Timestamp,
    expires_at_ms: Option<NonZeroU64>,
    /// What arbitration needs to know about it.
    pub past: Past,
}

impl<'a> From<&'a Item> for ItemRef<'a> {
    fn from(item: &'a Item) -> ItemRef<'a> {
        item.view()
    }
}

impl<'a> ItemRef<'a> {
    #[inline]
    pub(super) fn new(
        value: ValueRef<'a>,
        version: Timestamp,
        expires_at_ms: Option<u64>,
        past: Past,
    ) -> Self {
        ItemRef { value, version, expires_at_ms: expiry_of(expires_at_ms), past }
    }

    #[inline]
    pub(super) fn has_expired_by(self, ms: u64) -> bool {
        self.expires_at_ms.is_some_and(|at_ms| at_ms.get() <= ms)
    }

    /// The item, independent of its slot. A large value is shared.
    pub fn to_item(self) -> Item {
        let ItemRef { value, version, expires_at_ms, past } = self;
        Item { value: value.to_value(), version, expires_at_ms, past }
    }

    /// Whether it is a string that was edited in place.
    pub fn is_edited(self) -> bool {
        self.value.text().is_some_and(TextRef::is_edited)
    }

    /// The expiry in milliseconds since the Unix epoch; `None` if there is none.
    #[inline]
    pub fn expires_at_ms(self) -> Option<u64> {
        self.expires_at_ms.map(NonZeroU64::get)
    }

    /// The version of the last change that `WATCH` detects. It is the item's version, unless only a
    /// stream's groups or counters have changed since.
    pub fn modified_at(self) -> Timestamp {
        match self.value.outside_page().and_then(Stream::of) {
            Some(stream) if self.past.is_quiet() => stream.modified_at(),
            _ => self.version,
        }
    }

    /// Whether a `WATCH` that saw this version of the key has nothing to detect.
    pub fn is_unmodified_since(self, version: Timestamp) -> bool {
        (self.modified_at()..=self.version).contains(&version)
    }

    /// The earliest expiry of a field, if the value is a hash.
    #[inline]
    pub(super) fn field_expiry_ms(self) -> Option<u64> {
        Hash::of(self.value.outside_page()?)?.first_expiry_ms()
    }

    /// Whether the value is a hash whose fields have all expired by this millisecond.
    #[inline]
    pub(super) fn is_drained_by(self, ms: u64) -> bool {
        self.value.outside_page().and_then(Hash::of).is_some_and(|hash| hash.is_drained_by(ms))
    }

    /// The earliest time at which the item or one of its fields expires.
    pub fn changes_at_ms(self) -> Option<u64> {
        self.expires_at_ms().into_iter().chain(self.field_expiry_ms()).min()
    }

    /// The weight of the value, which is the same on all replicas and in all releases.
    pub fn heap_bytes(self) -> usize {
        self.value.weight() as usize
    }
}
