//! A long string as chunks of 1 KiB. A chunk of zeros is not stored.
//!
//! The digest of a long string is the sum of the hashes of its stored chunks, so an edit hashes
//! only the chunks that it touches. A clone shares all chunks.
//!
//! Invariants: the chunks are ordered by index, each has a byte that is not zero, and all bytes
//! beyond the length are zero.

use super::allocation;
use super::compaction::Effort;
use super::sequence::{Nodes, Sequence};
use std::ops::Range;
use triomphe::Arc;
use xxhash_rust::xxh3::{xxh3_128, xxh3_128_with_seed};

/// The bytes of a chunk. Digests and snapshots depend on this number.
pub const CHUNK_BYTES: usize = 1024;

/// The bytes of a chunk without the zeros at its end.
pub(super) fn trimmed(bytes: &[u8]) -> &[u8] {
    let zero_words = bytes.as_rchunks::<16>().1.iter().rev().take_while(|word| **word == [0; 16]).count();
    let rest = &bytes[..bytes.len() - 16 * zero_words];
    &rest[..rest.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1)]
}

/// What a chunk adds to the digest; `None` if it has only zeros. The index seeds a second, short
/// hash, because a seeded hash of a long input first derives a secret of 192 bytes.
pub(super) fn hash_of(index: usize, bytes: &[u8]) -> Option<u128> {
    Some(trimmed(bytes))
        .filter(|bytes| !bytes.is_empty())
        .map(|bytes| xxh3_128_with_seed(&xxh3_128(bytes).to_le_bytes(), index as u64))
}

/// The bytes are a separate allocation, because a reference count would move them to the next size
/// class of the allocator.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Content {
    hash: [u8; 16],
    bytes: Box<[u8; CHUNK_BYTES]>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Chunk {
    index: u32,
    content: Arc<Content>,
}

/// A long string as chunks, of which those that have only zeros are not stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Chunks {
    len: usize,
    sum: u128,
    stored: Sequence<Chunk>,
}

impl Chunks {
    /// A string of zeros.
    pub(super) fn zeros(len: usize) -> Chunks {
        Chunks { len, ..Chunks::default() }
    }

    pub(super) fn of(bytes: &[u8]) -> Chunks {
        let mut chunks = Chunks::zeros(bytes.len());
        for (index, bytes) in bytes.chunks(CHUNK_BYTES).enumerate() {
            chunks.push(index, bytes);
        }
        chunks
    }

    /// The length of the string.
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Adds zeros up to this length.
    pub(super) fn grow(&mut self, len: usize) {
        self.len = self.len.max(len);
    }

    /// The sum of the hashes of the stored chunks.
    pub(super) fn sum(&self) -> u128 {
        self.sum
    }

    /// The number of stored chunks.
    pub(super) fn stored(&self) -> usize {
        self.stored.len()
    }

    /// The memory that this many stored chunks occupy.
    pub(super) fn allocated_bytes_for(stored: usize) -> u64 {
        let each = (CHUNK_BYTES + allocation::block_bytes(size_of::<usize>() + size_of::<Content>())) as u64;
        allocation::of_arc::<Chunks>() + allocation::of_sequence::<Chunk>(stored) + stored as u64 * each
    }

    /// The number of stored chunks before this index.
    pub(super) fn stored_before(&self, index: usize) -> usize {
        let is_dense_up_to =
            |index: usize| self.stored.get(index).is_some_and(|it| it.index as usize == index);
        if is_dense_up_to(index) {
            index
        } else {
            self.stored.partition_point(|it| (it.index as usize) < index)
        }
    }

    /// The indexes and bytes of the stored chunks, without the first `skipped`.
    pub(super) fn iter_from(&self, skipped: usize) -> impl Iterator<Item = (usize, &[u8])> {
        self.stored.range(skipped..usize::MAX).map(|Chunk { index, content }| {
            let index = *index as usize;
            (index, &content.bytes[..CHUNK_BYTES.min(self.len - index * CHUNK_BYTES)])
        })
    }

    /// Stores a chunk after all others. Returns `false` if it has only zeros, is not the last, or
    /// goes beyond the length.
    pub(super) fn push(&mut self, index: usize, bytes: &[u8]) -> bool {
        let last = self.stored.iter().next_back().map(|last| last.index as usize);
        let fits = bytes.len() <= CHUNK_BYTES && index * CHUNK_BYTES + bytes.len() <= self.len;
        fits && last < Some(index) && self.insert(self.stored.len(), index, 0, bytes)
    }

    /// Inserts a chunk with these bytes at an offset, unless they are zeros.
    fn insert(&mut self, at: usize, index: usize, offset: usize, bytes: &[u8]) -> bool {
        if trimmed(bytes).is_empty() {
            return false;
        }
        let mut all = Box::new([0; CHUNK_BYTES]);
        all[offset..][..bytes.len()].copy_from_slice(bytes);
        let hash = hash_of(index, &all[..offset + bytes.len()]).expect("it has more than zeros");
        self.sum = self.sum.wrapping_add(hash);
        let content = Arc::new(Content { hash: hash.to_le_bytes(), bytes: all });
        self.stored.insert(at, Chunk { index: index as u32, content });
        true
    }

    /// Overwrites some bytes.
    ///
    /// # Panics
    /// If they go beyond the end.
    pub(super) fn write(&mut self, mut offset: usize, mut bytes: &[u8]) {
        assert!(offset + bytes.len() <= self.len, "a write goes beyond the end of its string");
        while !bytes.is_empty() {
            let index = offset / CHUNK_BYTES;
            let within = offset % CHUNK_BYTES;
            let (part, rest) = bytes.split_at(bytes.len().min(CHUNK_BYTES - within));
            self.write_within(index, within..within + part.len(), part);
            offset += part.len();
            bytes = rest;
        }
    }

    fn write_within(&mut self, index: usize, range: Range<usize>, bytes: &[u8]) {
        let at = self.stored_before(index);
        let Some(old) = self.stored.get(at).filter(|chunk| chunk.index as usize == index) else {
            self.insert(at, index, range.start, bytes);
            return;
        };
        if old.content.bytes[range.clone()] == *bytes {
            return;
        }
        let content = Arc::make_mut(&mut self.stored.get_mut(at).content);
        content.bytes[range].copy_from_slice(bytes);
        let hash = hash_of(index, &content.bytes[..]);
        self.sum = self.sum.wrapping_sub(u128::from_le_bytes(content.hash)).wrapping_add(hash.unwrap_or(0));
        match hash {
            Some(hash) => content.hash = hash.to_le_bytes(),
            None => drop(self.stored.remove(at)),
        }
    }

    /// Moves chunks to new allocations, from the one with this number on (`compaction`).
    pub(super) fn relocate(&mut self, mut at: usize, effort: &mut Effort) -> Option<usize> {
        while at < self.stored.len() {
            if let Some(chunk) = self.stored.get_unshared(at).filter(|chunk| chunk.content.is_unique()) {
                let copy = |content: &mut Arc<Content>| *content = Arc::new(Content::clone(content));
                effort.relocate(&mut chunk.content, |content| &*content.bytes, copy);
            }
            effort.spend_on_record();
            at += 1;
            if !effort.remains() {
                return Some(at);
            }
        }
        None
    }

    /// Returns the tree nodes for lazy freeing.
    pub(super) fn into_nodes(self) -> Nodes<Chunk> {
        self.stored.into_nodes()
    }

    #[cfg(any(test, debug_assertions))]
    pub(super) fn check_invariants(&self) {
        assert!(
            self.stored.iter().is_sorted_by(|one, next| one.index < next.index),
            "chunks are out of order"
        );
        let mut sum = 0_u128;
        for (chunk, (index, bytes)) in self.stored.iter().zip(self.iter_from(0)) {
            let hash = u128::from_le_bytes(chunk.content.hash);
            assert!(hash_of(index, bytes) == Some(hash), "a chunk has only zeros, or a wrong hash");
            assert!(trimmed(&chunk.content.bytes[bytes.len()..]).is_empty(), "a chunk goes beyond the end");
            sum = sum.wrapping_add(hash);
        }
        assert!(self.sum == sum, "a string's digest is not that of its chunks");
    }
}
