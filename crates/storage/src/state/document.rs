//! The content of a JSON document: text in one piece, which is opaque here.
//!
//! It is held like a string that was written whole, and so has the same weight and nearly the same
//! size. The extra pointer keeps a [`Value`](super::Value) at three words.

use super::allocation;
use super::compaction::Effort;
use super::text::{Text, TextRef};
use bytes::Bytes;
use triomphe::Arc;
use xxhash_rust::xxh3::xxh3_128;

/// A document. A clone shares it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Document(Arc<Text>);

impl Document {
    /// A document with this text.
    pub fn new(text: Vec<u8>) -> Document {
        Document(Arc::new(Text::in_one_piece(text)))
    }

    /// A view of it.
    #[inline]
    pub fn view(&self) -> DocumentRef<'_> {
        DocumentRef(self.0.view())
    }

    /// The text, unless it is long.
    pub(super) fn short_text(&self) -> Option<&[u8]> {
        self.0.plain().map(|blob| blob.as_slice())
    }

    /// Its contribution to the digest of its item. A long text is not read again.
    pub(super) fn sum(&self) -> u128 {
        self.0.summary().map_or_else(|| xxh3_128(self.view().text()), |(_, sum)| sum)
    }

    pub(super) fn weight(&self) -> u64 {
        self.0.weight()
    }

    pub(super) fn allocated_bytes(&self) -> u64 {
        allocation::of_arc::<Text>() + self.0.allocated_bytes()
    }

    /// Moves it to new allocations, unless it is shared (`compaction`).
    pub(super) fn relocate(&mut self, effort: &mut Effort) {
        if let Some(text) = Arc::get_mut(&mut self.0) {
            text.relocate(0, effort);
            self.0 = Arc::new(std::mem::take(text));
        }
    }
}

/// A view of a document.
#[derive(Clone, Copy, Debug)]
pub struct DocumentRef<'a>(pub(super) TextRef<'a>);

impl<'a> DocumentRef<'a> {
    /// Its text.
    #[inline]
    pub fn text(self) -> &'a [u8] {
        self.0.as_slice().unwrap_or_default()
    }

    /// Its text for a reply. A long one is shared with the state.
    pub fn to_bytes(self) -> Bytes {
        self.0.to_bytes(usize::MAX).unwrap_or_default()
    }
}
