//! The value of a key: a string, a JSON document, or one of five collection types.
//!
//! A collection is one shared pointer. Copying a slot that a snapshot holds copies only pointers,
//! and a change then copies one packed string (`packed`), or the root and one path of a tree. A
//! collection that becomes empty deletes its key ([`ShardState::edit`](super::ShardState::edit)),
//! so no key holds an empty one. A stream is never empty, because its counters count as an element.

use super::allocation;
use super::blob::Blob;
use super::compaction::Effort;
use super::document::Document;
use super::hash::Hash;
use super::lazy_free::IncrementalFree;
use super::list::List;
use super::set::Set;
use super::sorted_set::SortedSet;
use super::stream::Stream;
use super::text::Text;
use super::weight;
use std::convert::identity;
use std::sync::Arc;

/// A typed value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    /// Bytes.
    String(Text),
    /// Members without order.
    Set(Set),
    /// Fields with values.
    Hash(Hash),
    /// Elements in insertion order.
    List(Arc<List>),
    /// Members with scores.
    SortedSet(SortedSet),
    /// Entries with IDs, and consumer groups.
    Stream(Arc<Stream>),
    /// JSON text.
    Document(Document),
}

impl Value {
    /// A plain string. Copies the content.
    pub fn string(content: &[u8]) -> Value {
        Value::String(Blob::from(content).into())
    }

    /// The name of the type, as TYPE returns it.
    pub fn type_name(&self) -> &'static str {
        match self {
            Value::String(_) => "string",
            Value::Set(_) => "set",
            Value::Hash(_) => "hash",
            Value::List(_) => "list",
            Value::SortedSet(_) => "zset",
            Value::Stream(_) => "stream",
            Value::Document(_) => proto::values::json::TYPE_NAME,
        }
    }

    /// Whether this is a collection without elements, which no key may have.
    pub(super) fn is_empty_collection(&self) -> bool {
        !matches!(self, Value::String(_) | Value::Document(_)) && self.elements() == 0
    }

    /// The number of elements of a collection. A string or document has none.
    pub fn elements(&self) -> usize {
        match self {
            Value::String(_) | Value::Document(_) => 0,
            Value::Set(set) => set.len(),
            Value::Hash(hash) => hash.len(),
            Value::List(list) => list.len(),
            Value::SortedSet(sorted) => sorted.len(),
            Value::Stream(stream) => stream.element_count(),
        }
    }

    /// The number of elements or chunks, which is about the work of freeing it.
    #[inline]
    pub(super) fn parts(&self) -> usize {
        if let Value::String(text) = self {
            text.chunks().map_or(0, |it| it.stored())
        } else {
            self.elements()
        }
    }

    /// The contribution of a collection's elements, a long string's chunks or a document to the
    /// digest of its item.
    pub(super) fn sum(&self) -> u128 {
        match self {
            Value::String(text) => text.summary().map_or(0, |(_, sum)| sum),
            Value::Set(set) => set.0.sum(),
            Value::Hash(hash) => hash.sum(),
            Value::List(list) => list.sum(),
            Value::SortedSet(sorted) => sorted.sum(),
            Value::Stream(stream) => stream.sum(),
            Value::Document(document) => document.sum(),
        }
    }

    /// What the value adds to the weight of its key.
    pub(super) fn weight(&self) -> u64 {
        let elements = match self {
            Value::String(content) => return content.weight(),
            Value::Document(document) => return document.weight(),
            Value::Set(set) => set.0.weight(),
            Value::Hash(hash) => hash.weight(),
            Value::List(list) => list.weight(),
            Value::SortedSet(sorted) => sorted.weight(),
            Value::Stream(stream) => stream.weight(),
        };
        weight::COLLECTION + elements
    }

    /// The memory that the value occupies outside of its item.
    #[inline]
    pub fn allocated_bytes(&self) -> u64 {
        match self {
            Value::String(content) => content.allocated_bytes(),
            Value::Set(set) => set.0.allocated_bytes(),
            Value::Hash(hash) => hash.allocated_bytes(),
            Value::List(list) => allocation::of_arc::<List>() + list.allocated_bytes(),
            Value::SortedSet(sorted) => sorted.allocated_bytes(),
            Value::Stream(stream) => allocation::of_arc::<Stream>() + stream.allocated_bytes(),
            Value::Document(document) => document.allocated_bytes(),
        }
    }

    /// Whether every change copies the whole value, and not only a path in a tree.
    pub fn is_in_one_piece(&self) -> bool {
        match self {
            Value::String(text) => text.chunks().is_none(),
            Value::Set(set) => set.0.packed().is_some(),
            Value::Hash(hash) => hash.fields().packed().is_some(),
            Value::SortedSet(sorted) => sorted.packed().is_some(),
            Value::Document(_) => true,
            Value::List(_) | Value::Stream(_) => false,
        }
    }

    /// The most memory that adding this many elements and bytes allocates beyond their own weight,
    /// because a packed collection changes its form.
    pub fn unpacking_bytes(&self, elements: usize, bytes: usize) -> u64 {
        match self {
            Value::Set(set) => set.0.packed().map_or(0, |packed| packed.unpacking_bytes(elements, bytes)),
            Value::Hash(hash) => hash.unpacking_bytes(elements, bytes),
            Value::SortedSet(sorted) => sorted.unpacking_bytes(elements, bytes),
            Value::String(_) | Value::List(_) | Value::Stream(_) | Value::Document(_) => 0,
        }
    }

    /// Packs a decoded collection if it is small.
    pub(super) fn pack(&mut self) {
        match self {
            Value::Set(set) => set.0.pack(),
            Value::Hash(hash) => hash.fields_mut().pack(),
            Value::SortedSet(sorted) => sorted.pack(),
            Value::String(_) | Value::List(_) | Value::Stream(_) | Value::Document(_) => {}
        }
    }

    /// Moves the value to new allocations, from a part on (`compaction`). Returns the part at which
    /// to continue, if there is one.
    pub(super) fn relocate(&mut self, from: usize, effort: &mut Effort) -> Option<usize> {
        match self {
            Value::String(text) => text.relocate(from, effort),
            Value::Set(set) => set.0.relocate(from, effort),
            Value::Hash(hash) => hash.relocate(from, effort),
            Value::SortedSet(sorted) => sorted.relocate(from, effort),
            Value::List(list) => effort.relocated(list, from)?.relocate(from, effort),
            Value::Stream(stream) => effort.relocated(stream, from)?.relocate(from, effort),
            Value::Document(document) => {
                document.relocate(effort);
                None
            }
        }
    }

    #[cfg(debug_assertions)]
    pub(super) fn check_invariants(&self) {
        assert!(!self.is_empty_collection(), "an empty collection is stored");
        match self {
            Value::Set(set) => set.0.check_invariants(),
            Value::Hash(hash) => hash.check_invariants(),
            Value::SortedSet(sorted) => sorted.check_invariants(),
            Value::List(list) => list.check_invariants(),
            Value::Stream(stream) => stream.check_invariants(),
            Value::String(text) => text.check_invariants(),
            Value::Document(_) => {}
        }
    }

    /// Its parts, to be freed. None if something else still holds the value.
    pub(super) fn dismantle(self) -> Vec<Box<dyn IncrementalFree>> {
        match self {
            Value::String(text) => text.into_nodes(),
            Value::Set(set) => set.0.into_nodes(),
            Value::Hash(hash) => hash.into_nodes(),
            Value::List(list) => Arc::into_inner(list).map(List::into_nodes).into_iter().collect(),
            Value::SortedSet(sorted) => sorted.into_nodes(),
            Value::Stream(stream) => Arc::into_inner(stream).map(Stream::into_nodes).unwrap_or_default(),
            Value::Document(_) => Vec::new(),
        }
    }
}

/// A collection type, for code that is generic over all of them.
pub trait Collection: Clone + Default {
    /// Returns the collection if the value has this type.
    fn of(value: &Value) -> Option<&Self>;
    /// Like `of`, but mutable. A change does not affect a snapshot that shares the collection.
    fn of_mut(value: &mut Value) -> Option<&mut Self>;
    /// Wraps the collection in a value.
    fn into_value(self) -> Value;

    /// An empty collection for a new key. `is_legacy` is
    /// [`Rules::has_legacy_values`](proto::peer::versions::Rules::has_legacy_values).
    fn created(is_legacy: bool) -> Self;
}

/// Each type is followed by the functions that open and wrap the content of its variant, and by the
/// one that creates it.
macro_rules! collections {
    ($($shape:ident: $open:expr, $wrap:expr, $ordered:expr;)*) => {
        $(impl Collection for $shape {
            fn of(value: &Value) -> Option<&Self> {
                if let Value::$shape(collection) = value { Some(collection) } else { None }
            }

            fn of_mut(value: &mut Value) -> Option<&mut Self> {
                if let Value::$shape(collection) = value { Some($open(collection)) } else { None }
            }

            fn into_value(self) -> Value {
                Value::$shape($wrap(self))
            }

            fn created(is_legacy: bool) -> Self {
 if is_legacy { Self::default() } else { $ordered() }
            }
        })*
    };
}

collections! {
    Set: identity, identity, Self::default;
    Hash: identity, identity, Hash::ordered;
    SortedSet: identity, identity, Self::default;
    List: Arc::make_mut, Arc::new, Self::default;
    Stream: Arc::make_mut, Arc::new, Self::default;
}
