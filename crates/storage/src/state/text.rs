//! The content of a string value, in one of three forms.
//!
//! * A *plain* string is one byte string, and its digest is the hash of all of it. Strings of up to
//!   1 KiB are plain, and so are all of a state with legacy values.
//! * A *long* string has the digest of `chunks`, and may have up to 512 MiB. It is *flat* if it was
//!   written whole and has few zeros, so that replies can share it. Otherwise it is *chunked*, so
//!   that an edit costs the same at any size.
//!
//! The form is part of the replicated state: each has its own kind of item (`item_encoding`).

use super::allocation::{self, block_bytes};
use super::blob::Blob;
use super::chunks::{CHUNK_BYTES, Chunks, hash_of};
use super::compaction::Effort;
use super::lazy_free::IncrementalFree;
use super::weight;
use bytes::Bytes;
use either::Either;
use proto::limits::{MAX_LARGE_VALUE_BYTES, MAX_VALUE_BYTES};
use std::borrow::Cow;
use std::fmt;
use std::ops::{Deref, Range};
use std::sync::OnceLock;
use triomphe::Arc;

/// The bytes are a separate allocation, because a header would move a value of 4 KiB, or of another
/// power of two, to the next size class of the allocator.
#[derive(Debug)]
struct Flat {
    bytes: FlatBytes,
    sum: [u8; 16],
    stored: u32,
    /// See [`TextRef::memo`].
    memo: OnceLock<u64>,
}

#[derive(Clone, Debug)]
enum FlatBytes {
    Own(Box<[u8]>),
    /// A large value in the buffer in which it has arrived. A copy would stall the worker.
    Adopted(Box<Bytes>),
}

impl Deref for FlatBytes {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        match self {
            FlatBytes::Own(bytes) => bytes,
            FlatBytes::Adopted(bytes) => bytes,
        }
    }
}

/// The content of a string value. A clone shares it.
#[derive(Clone)]
pub struct Text(Form);

#[derive(Clone)]
enum Form {
    Plain(Blob),
    Flat(Arc<Flat>),
    Chunked { chunks: Arc<Chunks>, is_edited: bool },
}

/// Whether a long string that was not edited is flat, if that form may have `max_bytes`.
fn is_dense(len: usize, stored: usize, max_bytes: usize) -> bool {
    len <= max_bytes && 8 * stored >= 7 * len.div_ceil(CHUNK_BYTES)
}

/// See [`Text::summary`].
fn summary_of(bytes: &[u8]) -> (usize, u128) {
    let hashes = bytes.chunks(CHUNK_BYTES).enumerate().filter_map(|(index, it)| hash_of(index, it));
    hashes.fold((0, 0), |(stored, sum), hash| (stored + 1, sum.wrapping_add(hash)))
}

impl Default for Text {
    fn default() -> Text {
        Text::from(Blob::from(&[][..]))
    }
}

impl From<Blob> for Text {
    fn from(content: Blob) -> Text {
        Text(Form::Plain(content))
    }
}

impl Text {
    /// A plain string that is marked as edited.
    pub(super) fn edited(content: &[u8]) -> Text {
        Text::from(Blob::from(content).mark())
    }

    /// A string that was not edited, in the form that a state with or without legacy values
    /// would give it. This saves the copies of a conversion.
    pub fn of_vec(content: Vec<u8>, is_legacy: bool) -> Text {
        let is_long = !is_legacy && content.len() > CHUNK_BYTES;
        if is_long { Text::long(content) } else { Text::from(Blob::from(content)) }
    }

    /// Content that is plain or flat, whatever its bytes are.
    pub(super) fn in_one_piece(content: Vec<u8>) -> Text {
        if content.len() <= CHUNK_BYTES {
            return Text::from(Blob::from(content));
        }
        let (stored, sum) = summary_of(&content);
        Text::flat(content.into(), stored, sum)
    }

    /// A long string that was not edited.
    pub(super) fn long(content: impl AsRef<[u8]> + Into<Box<[u8]>>) -> Text {
        Text::flat_up_to(MAX_VALUE_BYTES, content)
    }

    /// A long string that was not edited, in a state that allows large values.
    pub(super) fn large(content: impl AsRef<[u8]> + Into<Box<[u8]>>) -> Text {
        Text::flat_up_to(MAX_LARGE_VALUE_BYTES, content)
    }

    fn flat_up_to(max_bytes: usize, content: impl AsRef<[u8]> + Into<Box<[u8]>>) -> Text {
        let bytes = content.as_ref();
        let (stored, sum) = summary_of(bytes);
        if is_dense(bytes.len(), stored, max_bytes) {
            Text::flat(content.into(), stored, sum)
        } else {
            Text::of_chunks(Chunks::of(bytes), false)
        }
    }

    /// Like `large`, without a copy if the result is flat.
    pub(super) fn adopt(content: &Bytes) -> Text {
        let (stored, sum) = summary_of(content);
        if is_dense(content.len(), stored, MAX_LARGE_VALUE_BYTES) {
            Text::of_flat_bytes(FlatBytes::Adopted(Box::new(content.clone())), stored, sum)
        } else {
            Text::of_chunks(Chunks::of(content), false)
        }
    }

    fn flat(bytes: Box<[u8]>, stored: usize, sum: u128) -> Text {
        Text::of_flat_bytes(FlatBytes::Own(bytes), stored, sum)
    }

    fn of_flat_bytes(bytes: FlatBytes, stored: usize, sum: u128) -> Text {
        let flat = Flat { bytes, sum: sum.to_le_bytes(), stored: stored as u32, memo: OnceLock::new() };
        Text(Form::Flat(Arc::new(flat)))
    }

    /// A long string in chunks, whatever its content.
    pub(super) fn of_chunks(chunks: Chunks, is_edited: bool) -> Text {
        Text(Form::Chunked { chunks: Arc::new(chunks), is_edited })
    }

    /// A long string that was not edited.
    pub(super) fn long_of_chunks(chunks: Chunks) -> Text {
        let len = chunks.len();
        let stored = chunks.stored();
        let sum = chunks.sum();
        let text = Text::of_chunks(chunks, false);
        if is_dense(len, stored, MAX_VALUE_BYTES) {
            Text::flat(text.view().slice(0..len).into(), stored, sum)
        } else {
            text
        }
    }

    /// Makes a plain string long if it has more than one chunk.
    #[inline]
    pub(super) fn lengthen(&mut self) {
        if let Some(blob) = self.plain().filter(|blob| blob.as_slice().len() > CHUNK_BYTES) {
            let content = blob.as_slice();
            *self =
                if blob.marked() { Text::of_chunks(Chunks::of(content), true) } else { Text::long(content) };
        }
    }

    /// A view of the content.
    #[inline]
    pub fn view(&self) -> TextRef<'_> {
        TextRef(View::Whole(self))
    }

    #[inline]
    pub(super) fn plain(&self) -> Option<&Blob> {
        if let Form::Plain(blob) = &self.0 { Some(blob) } else { None }
    }

    pub(super) fn chunks_mut(&mut self) -> Option<&mut Chunks> {
        if let Form::Chunked { chunks, .. } = &mut self.0 { Some(Arc::make_mut(chunks)) } else { None }
    }

    /// The content as chunks. This copies a string that is in one piece.
    pub(super) fn into_chunks(self) -> Chunks {
        match self.0 {
            Form::Plain(blob) => Chunks::of(blob.as_slice()),
            Form::Flat(flat) => Chunks::of(&flat.bytes),
            Form::Chunked { chunks, .. } => Arc::unwrap_or_clone(chunks),
        }
    }

    /// The number of stored chunks and the sum of their hashes; `None` for a plain string.
    pub(super) fn summary(&self) -> Option<(usize, u128)> {
        match &self.0 {
            Form::Plain(_) => None,
            Form::Flat(flat) => Some((flat.stored as usize, u128::from_le_bytes(flat.sum))),
            Form::Chunked { chunks, .. } => Some((chunks.stored(), chunks.sum())),
        }
    }

    pub(super) fn chunks(&self) -> Option<&Chunks> {
        self.view().content().err()
    }

    /// What the content adds to the weight of its key. Chunks of zeros add nothing.
    #[inline]
    pub(super) fn weight(&self) -> u64 {
        let len = self.view().len();
        weight::of_content(self.summary().map_or(len, |(stored, _)| len.min(stored * CHUNK_BYTES)))
    }

    /// The memory that the content occupies.
    pub(super) fn allocated_bytes(&self) -> u64 {
        match &self.0 {
            Form::Plain(blob) => blob.allocated_bytes(),
            Form::Flat(flat) => allocation::of_arc::<Flat>() + block_bytes(flat.bytes.len()) as u64,
            Form::Chunked { chunks, .. } => Chunks::allocated_bytes_for(chunks.stored()),
        }
    }

    /// Moves the content to new allocations, from the chunk with this number on (`compaction`).
    pub(super) fn relocate(&mut self, from: usize, effort: &mut Effort) -> Option<usize> {
        match &mut self.0 {
            Form::Plain(blob) => blob.relocate(effort),
            Form::Flat(flat) if flat.is_unique() && matches!(flat.bytes, FlatBytes::Own(_)) => {
                effort.relocate(
                    flat,
                    |flat| &*flat.bytes,
                    |flat| {
                        *flat =
                            Arc::new(Flat { bytes: flat.bytes.clone(), memo: flat.memo.clone(), ..**flat });
                    },
                );
            }
            Form::Flat(_) => {}
            Form::Chunked { chunks, .. } => return Arc::get_mut(chunks)?.relocate(from, effort),
        }
        None
    }

    /// Returns the chunks for lazy freeing, unless something else still holds them.
    pub(super) fn into_nodes(self) -> Vec<Box<dyn IncrementalFree>> {
        let Form::Chunked { chunks, .. } = self.0 else { return Vec::new() };
        Arc::try_unwrap(chunks).into_iter().map(|chunks| Box::new(chunks.into_nodes()) as _).collect()
    }

    #[cfg(any(test, debug_assertions))]
    pub(super) fn check_invariants(&self) {
        assert!(
            self.plain().is_some() || self.view().len() > CHUNK_BYTES,
            "a short string is stored as long"
        );
        if let Some(chunks) = self.chunks() {
            chunks.check_invariants();
        }
    }
}

impl PartialEq for Text {
    fn eq(&self, other: &Text) -> bool {
        let own = self.view();
        let others = other.view();
        (own.is_edited(), self.summary(), own.content())
            == (others.is_edited(), other.summary(), others.content())
    }
}

impl Eq for Text {}

impl fmt::Debug for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.plain(), self.summary()) {
            (Some(blob), _) => blob.fmt(f),
            (None, summary) => write!(f, "{} bytes in {summary:x?}", self.view().len()),
        }
    }
}

/// A view of the content of a string.
#[derive(Clone, Copy, Debug)]
pub struct TextRef<'a>(View<'a>);

#[derive(Clone, Copy, Debug)]
enum View<'a> {
    Plain { bytes: &'a [u8], is_edited: bool },
    Whole(&'a Text),
}

/// Lets [`Bytes`] share a flat string.
struct Owner(Arc<Flat>);

impl AsRef<[u8]> for Owner {
    fn as_ref(&self) -> &[u8] {
        &self.0.bytes
    }
}

impl<'a> TextRef<'a> {
    /// No bytes.
    pub const EMPTY: TextRef<'static> = TextRef::plain(&[], false);

    #[inline]
    pub(super) const fn plain(bytes: &'a [u8], is_edited: bool) -> TextRef<'a> {
        TextRef(View::Plain { bytes, is_edited })
    }

    /// The bytes if they are in one piece, or else the chunks.
    #[inline]
    fn content(self) -> Result<&'a [u8], &'a Chunks> {
        match self.0 {
            View::Plain { bytes, .. } => Ok(bytes),
            View::Whole(Text(Form::Plain(blob))) => Ok(blob.as_slice()),
            View::Whole(Text(Form::Flat(flat))) => Ok(&flat.bytes),
            View::Whole(Text(Form::Chunked { chunks, .. })) => Err(chunks),
        }
    }

    /// The number of bytes.
    #[inline]
    pub fn len(self) -> usize {
        self.content().map_or_else(Chunks::len, <[u8]>::len)
    }

    /// Whether it has no bytes.
    pub fn is_empty(self) -> bool {
        self.len() == 0
    }

    /// Whether it was edited in place. `OBJECT ENCODING` then returns `raw`, as in Redis.
    #[inline]
    pub fn is_edited(self) -> bool {
        match self.0 {
            View::Plain { is_edited, .. } => is_edited,
            View::Whole(Text(Form::Plain(blob))) => blob.marked(),
            View::Whole(Text(Form::Flat(_))) => false,
            View::Whole(Text(Form::Chunked { is_edited, .. })) => *is_edited,
        }
    }

    /// Whether it is a long string, whose digest is known without reading it.
    pub fn is_long(self) -> bool {
        matches!(self.0, View::Whole(text) if text.plain().is_none())
    }

    /// The bytes, unless the string is chunked.
    #[inline]
    pub fn as_slice(self) -> Option<&'a [u8]> {
        self.content().ok()
    }

    /// The number of bytes that are not in a chunk of zeros.
    pub fn stored_bytes(self) -> usize {
        self.content().map_or_else(|chunks| chunks.len().min(chunks.stored() * CHUNK_BYTES), <[u8]>::len)
    }

    /// The chunks with their indexes, from this index on. Chunks of zeros may be left out.
    pub fn chunks_from(self, index: usize) -> impl Iterator<Item = (usize, &'a [u8])> {
        match self.content() {
            Ok(bytes) => Either::Left(bytes.chunks(CHUNK_BYTES).enumerate().skip(index)),
            Err(chunks) => Either::Right(chunks.iter_from(chunks.stored_before(index))),
        }
    }

    /// The parts of a range with their offsets, in order. The bytes between them are zeros.
    pub fn runs(self, range: Range<usize>) -> impl Iterator<Item = (usize, &'a [u8])> {
        let start = range.start;
        let end = range.end.min(self.len());
        let all = match self.content() {
            Ok(bytes) => Either::Left(std::iter::once((0, bytes))),
            Err(_) => {
                Either::Right(self.chunks_from(start / CHUNK_BYTES).map(|(at, it)| (at * CHUNK_BYTES, it)))
            }
        };
        all.take_while(move |(offset, _)| start.max(*offset) < end).map(move |(offset, bytes)| {
            (start.max(offset), &bytes[start.saturating_sub(offset)..bytes.len().min(end - offset)])
        })
    }

    /// Copies the bytes from an offset on to a buffer of zeros. The string may end before it.
    pub fn copy_to(self, offset: usize, zeros: &mut [u8]) {
        for (at, bytes) in self.runs(offset..offset.saturating_add(zeros.len())) {
            zeros[at - offset..][..bytes.len()].copy_from_slice(bytes);
        }
    }

    /// A part of the content. It is copied if the string is chunked.
    ///
    /// # Panics
    /// If the range goes beyond the end.
    pub fn slice(self, range: Range<usize>) -> Cow<'a, [u8]> {
        if let Some(bytes) = self.as_slice() {
            return Cow::Borrowed(&bytes[range]);
        }
        assert!(range.end <= self.len(), "{range:?} goes beyond the end of {} bytes", self.len());
        let mut bytes = vec![0; range.len()];
        self.copy_to(range.start, &mut bytes);
        Cow::Owned(bytes)
    }

    /// The whole content, unless it has more than `max_bytes`.
    pub fn up_to(self, max_bytes: usize) -> Option<Cow<'a, [u8]>> {
        (self.len() <= max_bytes).then(|| self.slice(0..self.len()))
    }

    /// The content for a reply, unless it has more than `max_bytes`. Long content in one piece is
    /// shared with the state.
    #[inline]
    pub fn to_bytes(self, max_bytes: usize) -> Option<Bytes> {
        (self.len() <= max_bytes).then(|| match self.0 {
            View::Plain { bytes, .. } => Bytes::copy_from_slice(bytes),
            View::Whole(Text(Form::Plain(blob))) => blob.to_bytes(),
            View::Whole(Text(Form::Flat(flat))) => Bytes::from_owner(Owner(flat.clone())),
            View::Whole(Text(Form::Chunked { .. })) => self.slice(0..self.len()).into_owned().into(),
        })
    }

    /// Whether the content is these bytes.
    pub fn equals(self, bytes: &[u8]) -> bool {
        self.len() == bytes.len() && *self.slice(0..bytes.len()) == *bytes
    }

    /// Whether the content begins with that of another string.
    pub fn starts_with(self, start: TextRef<'_>) -> bool {
        let has_runs_of = |one: TextRef<'_>, other: TextRef<'_>| {
            other.runs(0..start.len()).all(|(at, bytes)| *one.slice(at..at + bytes.len()) == *bytes)
        };
        start.len() <= self.len() && has_runs_of(self, start) && has_runs_of(start, self)
    }

    /// A number that `compute` derives from the content. A flat string remembers it, so all callers
    /// must derive the same number.
    ///
    /// # Errors
    /// Those of `compute`.
    pub fn memo<E>(self, compute: impl FnOnce() -> Result<u64, E>) -> Result<u64, E> {
        let View::Whole(Text(Form::Flat(flat))) = self.0 else { return compute() };
        let memo = &flat.memo;
        memo.get().map_or_else(|| compute().map(|number| *memo.get_or_init(|| number)), |number| Ok(*number))
    }
}
