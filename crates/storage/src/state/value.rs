//! The value of a key: a string, or one of five collection types.
//!
//! Collections are held in an `Arc`. Copying a slot that a snapshot holds copies only pointers, and
//! a change then copies one collection's root and one path (`sequence`). A collection that becomes
//! empty deletes its key ([`ShardState::edit`](super::ShardState::edit)), so no key holds an empty
//! one. A stream is never empty, because its counters count as an element.

use super::allocation;
use super::blob::Blob;
use super::elements::{Elements, Member};
use super::hash::Hash;
use super::lazy_free::IncrementalFree;
use super::list::List;
use super::sorted_set::SortedSet;
use super::stream::Stream;
use super::weight;
use std::sync::Arc;

/// A typed value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    /// Bytes.
    String(Blob),
    /// Members without order.
    Set(Arc<Elements<Member>>),
    /// Fields with values.
    Hash(Arc<Hash>),
    /// Elements in insertion order.
    List(Arc<List>),
    /// Members with scores.
    SortedSet(Arc<SortedSet>),
    /// Entries with IDs, and consumer groups.
    Stream(Arc<Stream>),
}

impl Value {
    /// The name of the type, as TYPE returns it.
    pub fn type_name(&self) -> &'static str {
        match self {
            Value::String(_) => "string",
            Value::Set(_) => "set",
            Value::Hash(_) => "hash",
            Value::List(_) => "list",
            Value::SortedSet(_) => "zset",
            Value::Stream(_) => "stream",
        }
    }

    /// Whether this is a collection without elements, which no key may have.
    pub(super) fn is_empty_collection(&self) -> bool {
        !matches!(self, Value::String(_)) && self.elements() == 0
    }

    /// The number of elements of a collection. A string has none.
    pub fn elements(&self) -> usize {
        match self {
            Value::String(_) => 0,
            Value::Set(set) => set.len(),
            Value::Hash(hash) => hash.len(),
            Value::List(list) => list.len(),
            Value::SortedSet(sorted) => sorted.len(),
            Value::Stream(stream) => stream.part_count(),
        }
    }

    /// The contribution of a collection's elements to the digest of its item.
    pub(super) fn elements_sum(&self) -> u128 {
        match self {
            Value::String(_) => 0,
            Value::Set(set) => set.sum(),
            Value::Hash(hash) => hash.sum(),
            Value::List(list) => list.sum(),
            Value::SortedSet(sorted) => sorted.members().sum(),
            Value::Stream(stream) => stream.sum(),
        }
    }

    /// What the value adds to the weight of its key.
    pub(super) fn weight(&self) -> u64 {
        let elements = match self {
            Value::String(content) => return content.weight(),
            Value::Set(set) => set.bytes(),
            Value::Hash(hash) => hash.bytes(),
            Value::List(list) => list.bytes(),
            Value::SortedSet(sorted) => sorted.bytes(),
            Value::Stream(stream) => stream.bytes(),
        };
        weight::COLLECTION + elements
    }

    /// The memory that the value occupies outside of its item.
    #[inline]
    pub(super) fn allocated_bytes(&self) -> u64 {
        match self {
            Value::String(content) => content.allocated_bytes(),
            Value::Set(set) => allocation::of_arc::<Elements<Member>>() + set.allocated_bytes(),
            Value::Hash(hash) => allocation::of_arc::<Hash>() + hash.allocated_bytes(),
            Value::List(list) => allocation::of_arc::<List>() + list.allocated_bytes(),
            Value::SortedSet(sorted) => allocation::of_arc::<SortedSet>() + sorted.allocated_bytes(),
            Value::Stream(stream) => allocation::of_arc::<Stream>() + stream.allocated_bytes(),
        }
    }
}

impl Value {
    /// The parts of a collection, to be freed. None if something else still holds the collection.
    pub(super) fn dismantle(self) -> Vec<Box<dyn IncrementalFree>> {
        match self {
            Value::String(_) => Vec::new(),
            Value::Set(set) => {
                Arc::into_inner(set).map(|set| Box::new(set.into_nodes()) as _).into_iter().collect()
            }
            Value::Hash(hash) => Arc::into_inner(hash).map(Hash::into_nodes).unwrap_or_default(),
            Value::List(list) => {
                Arc::into_inner(list).map(|list| Box::new(list.into_nodes()) as _).into_iter().collect()
            }
            Value::SortedSet(sorted) => {
                Arc::into_inner(sorted).map(SortedSet::into_nodes).into_iter().flatten().collect()
            }
            Value::Stream(stream) => Arc::into_inner(stream).map(Stream::into_nodes).unwrap_or_default(),
        }
    }
}

/// A collection type, for code that is generic over all of them.
pub trait Collection: Clone + Default {
    /// Returns the collection if the value has this type.
    fn of(value: &Value) -> Option<&Self>;
    /// Like `of`, but mutable. Copies the collection first if a snapshot shares it.
    fn of_mut(value: &mut Value) -> Option<&mut Self>;
    /// Wraps the collection in a value.
    fn into_value(self) -> Value;
}

macro_rules! collections {
    ($($shape:ty => $variant:ident,)*) => {
        $(impl Collection for $shape {
            fn of(value: &Value) -> Option<&Self> {
                if let Value::$variant(collection) = value { Some(collection) } else { None }
            }

            fn of_mut(value: &mut Value) -> Option<&mut Self> {
                if let Value::$variant(collection) = value { Some(Arc::make_mut(collection)) } else { None }
            }

            fn into_value(self) -> Value {
                Value::$variant(Arc::new(self))
            }
        })*
    };
}

collections! {
    Elements<Member> => Set,
    Hash => Hash,
    List => List,
    SortedSet => SortedSet,
    Stream => Stream,
}
