//! The keys that an operation accesses.

use super::{Read, SelectionWrite, Step, Write};
use bytes::Bytes;

/// The part of the state that a read accesses.
#[derive(Debug)]
pub enum ReadScope<'a> {
    /// These keys.
    Keys(&'a [Bytes]),
    /// Two keys.
    Pair(&'a Bytes, &'a Bytes),
    /// Any key.
    KeySpace,
}

impl<'a> ReadScope<'a> {
    #[inline]
    pub(super) fn one(key: &'a Bytes) -> ReadScope<'a> {
        ReadScope::Keys(std::slice::from_ref(key))
    }
}

/// The keys that a write names.
#[derive(Clone, Copy, Debug)]
pub enum WriteScope<'a> {
    /// One key.
    Key(&'a Bytes),
    /// Each of these keys.
    Each(&'a [Bytes]),
    /// The key of each pair.
    Pairs(&'a [(Bytes, Bytes)]),
    /// Those of these keys that have an element for it.
    AnyOf(&'a [Bytes]),
    /// A source and a destination.
    FromTo(&'a Bytes, &'a Bytes),
    /// A destination and its sources.
    Into(&'a Bytes, &'a [Bytes]),
    /// Every key of the shard, or of a database in it.
    Shard,
}

impl<'a> WriteScope<'a> {
    /// The key of a write of one key; `None` for all others.
    #[inline]
    pub fn single_key(self) -> Option<&'a Bytes> {
        match self {
            WriteScope::Key(key) | WriteScope::Each([key]) | WriteScope::Pairs([(key, _)]) => Some(key),
            WriteScope::Each(_)
            | WriteScope::Pairs(_)
            | WriteScope::AnyOf(_)
            | WriteScope::FromTo(..)
            | WriteScope::Into(..)
            | WriteScope::Shard => None,
        }
    }

    /// The keys, with repetitions; none for a write of the whole shard.
    pub fn keys(self) -> Vec<&'a Bytes> {
        match self {
            WriteScope::Key(key) => vec![key],
            WriteScope::Each(keys) | WriteScope::AnyOf(keys) => keys.iter().collect(),
            WriteScope::Pairs(pairs) => pairs.iter().map(|(key, _)| key).collect(),
            WriteScope::FromTo(from, to) => vec![from, to],
            WriteScope::Into(to, keys) => std::iter::once(to).chain(keys).collect(),
            WriteScope::Shard => Vec::new(),
        }
    }
}

impl Write {
    /// The keys that it names.
    #[inline]
    pub fn scope(&self) -> WriteScope<'_> {
        for_type!(Write, self, write => write.scope())
    }
}

impl Read {
    /// Whether its keys count as hits or misses. Those of introspection do not.
    #[inline]
    pub fn counts_as_lookup(&self) -> bool {
        use super::KeyRead::{Conflicts, Items, MemoryUsage, Versions};
        !matches!(self, Read::Key(MemoryUsage { .. } | Conflicts { .. } | Versions { .. } | Items { .. }))
    }
}

/// The keys that a read accesses.
pub fn scope_of(read: &Read) -> ReadScope<'_> {
    for_type!(Read, read, read => read.scope())
}

/// The key of a write of one key; `None` for all others.
pub fn single_key(write: &Write) -> Option<&Bytes> {
    for_type!(Write, write, write => write.scope().single_key())
}

/// The keys that a read accesses; `None` for a keyspace read.
pub fn keys_of_read(read: &Read) -> Option<Vec<&Bytes>> {
    match scope_of(read) {
        ReadScope::Keys(keys) => Some(keys.iter().collect()),
        ReadScope::Pair(first, second) => Some(vec![first, second]),
        ReadScope::KeySpace => None,
    }
}

/// Whether a read accesses given keys, as opposed to the keyspace.
pub fn has_keys(read: &Read) -> bool {
    !matches!(scope_of(read), ReadScope::KeySpace)
}

/// The keys that an operation accesses; `None` if it may access keys that it does not name.
pub fn keys_of_step(step: &Step) -> Option<Vec<&Bytes>> {
    match step {
        Step::Read(read) => keys_of_read(read),
        Step::Write(write) => keys_of_write(write),
        Step::Publish(_) | Step::RequestId(_) => Some(Vec::new()),
    }
}

/// The keys that a write accesses; `None` if it may access keys that it does not name.
pub fn keys_of_write(write: &Write) -> Option<Vec<&Bytes>> {
    match write {
        Write::Selection(SelectionWrite::Sorted { query, .. }) if query.reads_other_keys() => None,
        _ => Some(write.scope().keys()).filter(|keys| !keys.is_empty()),
    }
}
