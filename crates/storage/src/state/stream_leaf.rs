//! A leaf of a stream: short entries as cells (`cell`) in one byte string, or one long entry.
//!
//! The leaf has the field names of its first entry once, and each ID as a difference to the one
//! before it. The first one follows 0-0.
//!
//! ```text
//! leaf  | size of the names | names | entry | entry …
//! entry | Δ ms | number, or Δ number if Δ ms is 0 | content bytes - size | size | values
//! ```
//!
//! `size` is that of the values. An entry with other names stores `!size`, followed by the size of
//! its names and the names.

use super::allocation::block_bytes;
use super::cell::{Cell, Cells};
use super::compaction::Effort;
use super::rope::{Digest, LEAF_BYTES, LEAF_ITEMS, Leaf, MAX_PACKED_BYTES, Totals, is_small, splice};
use super::stream_entry::{Entry, EntryView};
use either::Either;
use proto::values::stream_id::StreamId;
use std::num::NonZeroU16;
use std::ops::Range;

/// The sum of the hashes of some entries, and the last ID among them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct EntrySum {
    pub(super) sum: u128,
    pub(super) last: StreamId,
}

impl Digest for EntrySum {
    fn then(self, next: EntrySum) -> EntrySum {
        EntrySum { sum: self.sum.wrapping_add(next.sum), last: self.last.max(next.last) }
    }
}

/// Consecutive entries of a stream.
#[derive(Clone, Debug, Default)]
pub(super) struct StreamLeaf {
    content: Content,
    len: u32,
    weight: u32,
    digest: EntrySum,
    /// Where the last entry is, if it was the last change. Consumers usually want that one.
    newest: Option<Newest>,
}

/// What it takes to read the last entry of a packed leaf without the others.
#[derive(Clone, Copy, Debug)]
struct Newest {
    /// Its size in the leaf.
    bytes: NonZeroU16,
    previous: StreamId,
}

#[derive(Clone, Debug)]
enum Content {
    /// Empty if there is no entry.
    Packed(Vec<u8>),
    Whole(Box<Entry>),
}

impl Default for Content {
    fn default() -> Content {
        Content::Packed(Vec::new())
    }
}

#[inline(always)]
fn take_cells<'a>(cells: &mut Cells<'a>, bytes: i64) -> Cells<'a> {
    let (taken, rest) = cells.0.split_at(bytes as usize);
    cells.0 = rest;
    Cells(taken)
}

fn take_names<'a>(cells: &mut Cells<'a>) -> Cells<'a> {
    let bytes = cells.take_integer();
    take_cells(cells, bytes)
}

fn put_names(out: &mut Vec<u8>, names: &[u8]) {
    Cell::Integer(names.len() as i64).put(out);
    out.extend_from_slice(names);
}

#[inline(always)]
fn take_id(cells: &mut Cells<'_>, previous: StreamId) -> StreamId {
    match (cells.take_integer() as u64, cells.take_integer() as u64) {
        (0, more) => StreamId { ms: previous.ms, number: previous.number + more },
        (more_ms, number) => StreamId { ms: previous.ms + more_ms, number },
    }
}

fn put_id(out: &mut Vec<u8>, id: StreamId, previous: StreamId) {
    let number = if id.ms == previous.ms { id.number - previous.number } else { id.number };
    Cell::Integer((id.ms - previous.ms) as i64).put(out);
    Cell::Integer(number as i64).put(out);
}

/// The names and the values of an entry as cells; `None` if it is long, or if cells cannot
/// represent it. A decoded entry may have any content.
fn columns_of(entry: EntryView<'_>) -> Option<[Vec<u8>; 2]> {
    let mut left = Some(entry.content_bytes()).filter(|bytes| *bytes <= MAX_PACKED_BYTES)?;
    let mut columns = [Vec::with_capacity(left), Vec::with_capacity(left)];
    let mut count = 0_usize;
    for piece in entry.pieces() {
        Cell::of(piece.as_slice()).put(&mut columns[count % 2]);
        left = left - 4 - piece.as_slice().len();
        count += 1;
    }
    (left == 0 && count.is_multiple_of(2)).then_some(columns)
}

/// Iterates over the entries of a packed leaf.
#[derive(Clone, Copy)]
pub(super) struct Entries<'a> {
    names: Cells<'a>,
    rest: Cells<'a>,
    previous: StreamId,
}

impl Entries<'_> {
    fn of(bytes: &[u8]) -> Entries<'_> {
        let mut rest = Cells(bytes);
        let names = if bytes.is_empty() { rest } else { take_names(&mut rest) };
        Entries { names, rest, previous: StreamId::ZERO }
    }

    /// Only the last entry.
    fn newest(self, Newest { bytes, previous }: Newest) -> Self {
        Entries {
            rest: Cells(&self.rest.0[self.rest.0.len() - usize::from(bytes.get())..]),
            previous,
            ..self
        }
    }

    /// The entries that follow the first `count`.
    fn after(mut self, mut count: usize) -> Self {
        while count > 0 && self.next().is_some() {
            count -= 1;
        }
        self
    }

    /// Encodes the ID of the next entry as the successor of another, and returns the bytes behind
    /// it.
    fn rebase(mut self, out: &mut Vec<u8>, previous: StreamId) -> Self {
        if !self.rest.0.is_empty() {
            put_id(out, take_id(&mut self.rest, self.previous), previous);
        }
        self
    }
}

impl<'a> Iterator for Entries<'a> {
    type Item = EntryView<'a>;

    #[inline(always)]
    fn next(&mut self) -> Option<EntryView<'a>> {
        let rest = &mut self.rest;
        if rest.0.is_empty() {
            return None;
        }
        self.previous = take_id(rest, self.previous);
        let more_bytes = rest.take_integer();
        let size = rest.take_integer();
        let (names, size) = if size < 0 { (take_names(rest), !size) } else { (self.names, size) };
        Some(EntryView::packed(self.previous, (size + more_bytes) as usize, names, take_cells(rest, size)))
    }
}

impl StreamLeaf {
    /// The first entry with this ID or a greater one, and its index.
    pub(super) fn seek(&self, id: StreamId) -> Option<(usize, EntryView<'_>)> {
        let (mut entries, mut index) = match &self.content {
            Content::Packed(bytes) => match self.newest.filter(|newest| newest.previous < id) {
                Some(newest) => (Entries::of(bytes).newest(newest), self.len as usize - 1),
                None => (Entries::of(bytes), 0),
            },
            Content::Whole(entry) => return (entry.id >= id).then(|| (0, entry.view())),
        };
        loop {
            let entry = entries.next()?;
            if entry.id >= id {
                return Some((index, entry));
            }
            index += 1;
        }
    }

    /// Appends an entry with a greater ID than all others. If it does not fit, returns a new leaf
    /// with it.
    pub(super) fn push(&mut self, entry: Entry) -> Option<StreamLeaf> {
        let digest = EntrySum { sum: entry.view().digest(), last: entry.id };
        let weight = u32::try_from(entry.view().weight()).expect("entries are bounded");
        let Some(columns) = columns_of(entry.view()) else {
            return Some(StreamLeaf {
                content: Content::Whole(Box::new(entry)),
                len: 1,
                weight,
                digest,
                newest: None,
            });
        };
        let mut new = None;
        if !self.try_pack(entry.view(), &columns) {
            let is_packed = new.insert(StreamLeaf::default()).try_pack(entry.view(), &columns);
            assert!(is_packed, "a short entry fits into an empty leaf");
        }
        let leaf = new.as_mut().unwrap_or(self);
        leaf.len += 1;
        leaf.weight += weight;
        leaf.digest = leaf.digest.then(digest);
        new
    }

    /// Appends the bytes of an entry, if they fit.
    fn try_pack(&mut self, entry: EntryView<'_>, [names, values]: &[Vec<u8>; 2]) -> bool {
        let Content::Packed(bytes) = &mut self.content else { return false };
        let mut new = Vec::with_capacity(32 + names.len() + values.len());
        let size = values.len() as i64;
        if bytes.is_empty() {
            put_names(&mut new, names);
        }
        let start = new.len();
        put_id(&mut new, entry.id, self.digest.last);
        Cell::Integer(entry.content_bytes() as i64 - size).put(&mut new);
        if bytes.is_empty() || Entries::of(bytes).names.0 == names {
            Cell::Integer(size).put(&mut new);
        } else {
            Cell::Integer(!size).put(&mut new);
            put_names(&mut new, names);
        }
        new.extend_from_slice(values);
        let fits = (self.len as usize) < LEAF_ITEMS && bytes.len() + new.len() <= LEAF_BYTES;
        if fits {
            splice(bytes, bytes.len()..bytes.len(), &new);
            let bytes = u16::try_from(new.len() - start).ok().and_then(NonZeroU16::new);
            self.newest = bytes.map(|bytes| Newest { bytes, previous: self.digest.last });
        }
        fits
    }
}

/// The sum of the hashes of some entries, and their weight.
fn sum_up<'a>(entries: impl Iterator<Item = EntryView<'a>>) -> (u128, u32) {
    entries.fold((0, 0), |(sum, weight), entry| {
        (entry.digest().wrapping_add(sum), weight + entry.weight() as u32)
    })
}

impl Leaf for StreamLeaf {
    type Digest = EntrySum;
    type Item<'a> = EntryView<'a>;
    type Items<'a> = Either<Entries<'a>, std::option::IntoIter<EntryView<'a>>>;

    fn totals(&self) -> Totals<EntrySum> {
        let allocated_bytes = match &self.content {
            Content::Packed(bytes) => block_bytes(bytes.len()) as u64,
            Content::Whole(entry) => block_bytes(size_of::<Entry>()) as u64 + entry.content.allocated_bytes(),
        };
        Totals { len: self.len as usize, weight: self.weight.into(), allocated_bytes, digest: self.digest }
    }

    fn items_from(&self, index: usize) -> Self::Items<'_> {
        match &self.content {
            Content::Packed(bytes) => Either::Left(match self.newest {
                Some(newest) if index + 1 == self.len as usize => Entries::of(bytes).newest(newest),
                _ => Entries::of(bytes).after(index),
            }),
            Content::Whole(entry) => Either::Right((index == 0).then(|| entry.view()).into_iter()),
        }
    }

    fn remove(&mut self, range: Range<usize>) {
        let bytes = match &mut self.content {
            Content::Packed(bytes) if range.len() < self.len as usize => bytes,
            Content::Packed(_) | Content::Whole(_) => return *self = StreamLeaf::default(),
        };
        let from = Entries::of(bytes).after(range.start);
        let mut id = Vec::new();
        let (sum, weight) = sum_up(from.take(range.len()));
        let rest = from.after(range.len()).rebase(&mut id, from.previous).rest;
        if range.end == self.len as usize {
            self.digest.last = from.previous;
        }
        self.digest.sum = self.digest.sum.wrapping_sub(sum);
        self.len -= range.len() as u32;
        self.newest = None;
        self.weight -= weight;
        let removed = bytes.len() - from.rest.0.len()..bytes.len() - rest.0.len();
        splice(bytes, removed, &id);
    }

    fn relocate(&mut self, effort: &mut Effort) {
        match &mut self.content {
            Content::Packed(bytes) => effort.relocate_vec(bytes),
            Content::Whole(entry) => entry.content.relocate(effort),
        }
    }

    fn can_absorb(&self, next: &StreamLeaf) -> bool {
        let (Content::Packed(own), Content::Packed(more)) = (&self.content, &next.content) else {
            return false;
        };
        is_small((self.len + next.len) as usize, own.len() + more.len())
            && Entries::of(own).names.0 == Entries::of(more).names.0
    }

    fn absorb(&mut self, next: &StreamLeaf) {
        let (Content::Packed(own), Content::Packed(more)) = (&mut self.content, &next.content) else {
            unreachable!("only packed leaves are merged")
        };
        let mut entries = Vec::new();
        let rest = Entries::of(more).rebase(&mut entries, self.digest.last).rest;
        entries.extend_from_slice(rest.0);
        splice(own, own.len()..own.len(), &entries);
        self.digest = self.digest.then(next.digest);
        self.len += next.len;
        self.newest = None;
        self.weight += next.weight;
    }

    #[cfg(debug_assertions)]
    fn check_invariants(&self) {
        let ids: Vec<StreamId> = self.items_from(0).map(|entry| entry.id).collect();
        assert_eq!(ids.len(), self.len as usize, "a leaf has miscounted its entries");
        assert_eq!(ids.last().copied().unwrap_or_default(), self.digest.last, "a leaf has a wrong last ID");
        if let (Content::Packed(bytes), Some(newest)) = (&self.content, self.newest) {
            let found = Entries::of(bytes).newest(newest);
            let last = Entries::of(bytes).after(ids.len() - 1);
            assert_eq!(
                (found.rest.0, found.previous),
                (last.rest.0, last.previous),
                "a leaf has lost its last entry"
            );
        }
        assert_eq!(sum_up(self.items_from(0)), (self.digest.sum, self.weight), "a leaf has wrong totals");
    }
}
