//! A page: short byte strings, called *records*, in one allocation. `page_tree` orders pages.
//!
//! ```text
//! | tag u8 for each record | end u16 le for each record | records | free |
//! ```
//!
//! A tag is a byte of the record's hash, so that a search compares few records. The highest bit of
//! an end marks a record that *holds* something outside of the page, such as a long value.
//!
//! Nearly all pages have one size, so any of them fits into the memory that another has freed.
//! A clone shares the page, and a change copies it if it is shared.
//!
//! Invariant: `held` has one element for each marked record, in the order of the records.

use super::compaction::Effort;
use super::prefetch::hint;
use std::iter::repeat_n;
use std::ops::Range;
use triomphe::{Arc, HeaderSlice};

/// The allocation of a full-size page.
const BLOCK_BYTES: usize = 2 * 1024;
/// The allocation of the smallest page.
const SMALLEST_BLOCK_BYTES: usize = 128;
/// The reference count and the `Head`.
const HEAD_BYTES: usize = size_of::<usize>() + size_of::<Head<()>>();
/// The room of a full-size page.
pub(super) const PAGE_BYTES: usize = BLOCK_BYTES - HEAD_BYTES;
/// The room that a record takes beyond its bytes: its tag and its end.
pub(super) const INDEX_BYTES: usize = 3;
/// The longest record. It leaves room for two more.
const MAX_RECORD_BYTES: usize = PAGE_BYTES / 3 - INDEX_BYTES;
const HOLDS: u16 = 1 << 15;

/// A view of a record.
#[derive(Debug)]
pub(super) struct Record<'a, H> {
    pub(super) bytes: &'a [u8],
    pub(super) held: Option<&'a H>,
}

impl<H> Clone for Record<'_, H> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<H> Copy for Record<'_, H> {}

/// A record that is about to be stored.
pub(super) struct NewRecord<'a, H> {
    pub(super) tag: u8,
    /// Its bytes, in parts.
    pub(super) parts: &'a [&'a [u8]],
    pub(super) held: Option<H>,
}

impl<H> NewRecord<'_, H> {
    #[inline]
    fn len(&self) -> usize {
        self.parts.iter().map(|part| part.len()).sum()
    }

    /// The room that it takes in a page.
    #[inline]
    pub(super) fn size(&self) -> usize {
        self.len() + INDEX_BYTES
    }

    #[inline]
    fn copy_to(&self, mut out: &mut [u8]) {
        for part in self.parts {
            let (front, rest) = out.split_at_mut(part.len());
            front.copy_from_slice(part);
            out = rest;
        }
    }

    fn mark(&self) -> u16 {
        if self.held.is_some() { HOLDS } else { 0 }
    }
}

#[derive(Clone, Debug)]
struct Head<H> {
    len: u16,
    used: u16,
    held: Vec<H>,
}

/// Short byte strings, called *records*, in one allocation. `H` is what a record may hold outside
/// of the page.
#[derive(Debug)]
pub(super) struct Page<H>(Arc<HeaderSlice<Head<H>, [u8]>>);

impl<H> Clone for Page<H> {
    fn clone(&self) -> Self {
        Page(self.0.clone())
    }
}

/// Adds to each end. Ends are far below the bit of the mark, so that it stays.
#[inline]
fn shift(ends: &mut [u8], by: u16) {
    for end in ends.as_chunks_mut().0 {
        *end = u16::from_le_bytes(*end).wrapping_add(by).to_le_bytes();
    }
}

impl<H: Clone> Page<H> {
    /// An empty page of the smallest size that has this much room.
    pub(super) fn with_room(bytes: usize) -> Page<H> {
        let block = (HEAD_BYTES + bytes).next_power_of_two().clamp(SMALLEST_BLOCK_BYTES, BLOCK_BYTES);
        let head = Head { len: 0, used: 0, held: Vec::new() };
        Page(Arc::from_header_and_slice(head, &[0; PAGE_BYTES][..block - HEAD_BYTES]))
    }

    /// The number of records.
    #[inline(always)]
    pub(super) fn len(&self) -> usize {
        self.0.header.len as usize
    }

    /// Starts to load the head and the beginning of the index (`prefetch`).
    #[inline(always)]
    pub(super) fn hint(&self) {
        hint(&self.0.header.len);
        if let Some(byte) = self.0.slice.get(SMALLEST_BLOCK_BYTES - HEAD_BYTES - 1) {
            hint(byte);
        }
    }

    /// The room that the records take.
    #[inline]
    pub(super) fn used(&self) -> usize {
        usize::from(self.0.header.used)
    }

    /// The room of the page, used or not.
    #[inline]
    pub(super) fn room(&self) -> usize {
        self.0.slice.len()
    }

    fn tags(&self) -> &[u8] {
        &self.0.slice[..self.len()]
    }

    fn ends(&self) -> &[[u8; 2]] {
        self.0.slice[self.len()..INDEX_BYTES * self.len()].as_chunks().0
    }

    /// The end of the record before this index with its mark, or zero. The index may be the length.
    #[inline(always)]
    fn end_before(&self, index: usize) -> u16 {
        let bytes = &self.0.slice;
        let at = self.len() + 2 * index;
        if index == 0 { 0 } else { bytes[at - 2] as u16 | (bytes[at - 1] as u16) << 8 }
    }

    /// The offset of a record among the records. The index may be the length.
    #[inline(always)]
    fn start(&self, index: usize) -> usize {
        (self.end_before(index) & !HOLDS) as usize
    }

    /// Where a record is in the page, and whether it holds something.
    #[inline(always)]
    fn locate(&self, index: usize) -> (Range<usize>, bool) {
        assert!(index < self.len(), "there is no such record");
        let first = INDEX_BYTES * self.len();
        let end = self.end_before(index + 1);
        (first + self.start(index)..first + (end & !HOLDS) as usize, end & HOLDS != 0)
    }

    /// The index of the first record with this tag, from an index on. It compares eight tags in one
    /// step, and may read beyond the last: a page always has more room than that.
    #[inline(always)]
    pub(super) fn next_with(&self, tag: u8, mut from: usize) -> Option<usize> {
        const ONES: u64 = u64::from_le_bytes([1; 8]);
        let bytes = &self.0.slice;
        let len = self.len();
        while from < len {
            let zero_if_equal =
                u64::from_le_bytes(*bytes[from..].first_chunk()?) ^ ONES.wrapping_mul(tag as u64);
            let found = zero_if_equal.wrapping_sub(ONES) & !zero_if_equal & ONES << 7;
            if found != 0 {
                from += found.trailing_zeros() as usize / 8;
                return if from < len { Some(from) } else { None };
            }
            from += 8;
        }
        None
    }

    /// The number of marked records before this index.
    #[inline]
    fn held_before(&self, index: usize) -> usize {
        match self.0.header.held.len() {
            0 => 0,
            all if all == self.len() => index,
            _ => self.ends()[..index].iter().filter(|end| u16::from_le_bytes(**end) & HOLDS != 0).count(),
        }
    }

    /// # Panics
    /// If there is no such record.
    #[inline(always)]
    pub(super) fn record(&self, index: usize) -> Record<'_, H> {
        let (range, holds) = self.locate(index);
        Record {
            bytes: &self.0.slice[range],
            held: if holds { Some(&self.0.header.held[self.held_before(index)]) } else { None },
        }
    }

    /// Whether a clone exists.
    pub(super) fn is_shared(&self) -> bool {
        !self.0.is_unique()
    }

    /// Moves the records to a new allocation with at least this much room.
    pub(super) fn reallocate(&mut self, room: usize) {
        let mut new = Page::with_room(room);
        let len = self.0.header.len;
        let used = self.0.header.used;
        let held = self.take_held();
        let (head, bytes) = new.parts_mut();
        bytes[..usize::from(used)].copy_from_slice(&self.0.slice[..usize::from(used)]);
        *head = Head { len, used, held };
        *self = new;
    }

    /// What the records hold. The page must be overwritten or dropped afterwards.
    fn take_held(&mut self) -> Vec<H> {
        match Arc::get_mut(&mut self.0) {
            Some(page) => std::mem::take(&mut page.header.held),
            None => self.0.header.held.clone(),
        }
    }

    /// What the records hold, unless the page is shared.
    pub(super) fn into_held(mut self) -> Vec<H> {
        if self.is_shared() { Vec::new() } else { self.take_held() }
    }

    #[inline]
    fn parts_mut(&mut self) -> (&mut Head<H>, &mut [u8]) {
        if self.is_shared() {
            self.reallocate(self.room());
        }
        let page = Arc::get_mut(&mut self.0).expect("a new copy is not shared");
        (&mut page.header, &mut page.slice)
    }

    /// What a record holds, to be changed.
    pub(super) fn held_mut(&mut self, index: usize) -> Option<&mut H> {
        let at = self.locate(index).1.then(|| self.held_before(index))?;
        Some(&mut self.parts_mut().0.held[at])
    }

    /// Moves the page and its list of held things to new allocations (`compaction`).
    pub(super) fn relocate(&mut self, effort: &mut Effort) {
        effort.relocate(self, |page| &*page.0, |page| page.reallocate(page.room()));
        effort.relocate_vec(&mut self.parts_mut().0.held);
    }

    /// Overwrites a record by one with the same tag. Returns the new one instead if the page has no
    /// room for it, or if only one of them holds something.
    #[inline]
    pub(super) fn overwrite<'a>(&mut self, index: usize, new: NewRecord<'a, H>) -> Option<NewRecord<'a, H>> {
        let (old, holds) = self.locate(index);
        let len = self.len();
        let used = self.used();
        let size = new.len();
        if used - old.len() + size > self.room() || holds != new.held.is_some() {
            return Some(new);
        }
        let at = if holds { self.held_before(index) } else { 0 };
        let (head, bytes) = self.parts_mut();
        if size != old.len() {
            bytes.copy_within(old.end..used, old.start + size);
            shift(
                &mut bytes[len + 2 * index..INDEX_BYTES * len],
                (size as u16).wrapping_sub(old.len() as u16),
            );
            head.used = (used - old.len() + size) as u16;
        }
        new.copy_to(&mut bytes[old.start..old.start + size]);
        if let Some(held) = new.held {
            head.held[at] = held;
        }
        None
    }

    /// Inserts a record before this index.
    ///
    /// # Panics
    /// If the page has no room for it.
    pub(super) fn insert(&mut self, index: usize, new: NewRecord<'_, H>) {
        let len = self.len();
        let used = self.used();
        let start = self.start(index);
        let size = new.len();
        let at = INDEX_BYTES * len + start;
        let end_at = len + 2 * index;
        let held_at = self.held_before(index);
        let (head, bytes) = self.parts_mut();
        bytes.copy_within(at..used, at + INDEX_BYTES + size);
        bytes.copy_within(end_at..at, end_at + INDEX_BYTES);
        bytes.copy_within(index..end_at, index + 1);
        bytes[index] = new.tag;
        bytes[end_at + 1..][..2].copy_from_slice(&(start as u16 | new.mark()).to_le_bytes());
        shift(&mut bytes[end_at + 1..INDEX_BYTES * (len + 1)], size as u16);
        new.copy_to(&mut bytes[at + INDEX_BYTES..][..size]);
        head.len += 1;
        head.used = (used + INDEX_BYTES + size) as u16;
        if let Some(held) = new.held {
            if head.held.len() == head.held.capacity() {
                head.held.reserve_exact(1 + head.held.len() / 8);
            }
            head.held.insert(held_at, held);
        }
    }

    /// Removes a record.
    pub(super) fn remove(&mut self, index: usize) {
        let len = self.len();
        let used = self.used();
        let (range, holds) = self.locate(index);
        let end_at = len + 2 * index;
        let held_at = self.held_before(index);
        let (head, bytes) = self.parts_mut();
        shift(&mut bytes[end_at..INDEX_BYTES * len], (range.len() as u16).wrapping_neg());
        bytes.copy_within(index + 1..end_at, index);
        bytes.copy_within(end_at + 2..range.start, end_at - 1);
        bytes.copy_within(range.end..used, range.start - INDEX_BYTES);
        head.len -= 1;
        head.used = (used - INDEX_BYTES - range.len()) as u16;
        if holds {
            head.held.remove(held_at);
            if head.held.len() < head.held.capacity() / 2 {
                head.held.shrink_to_fit();
            }
        }
    }

    #[cfg(any(test, debug_assertions))]
    pub(super) fn check_invariants(&self) {
        let len = self.len();
        let held = self.0.header.held.len();
        assert_eq!(INDEX_BYTES * len + self.start(len), self.used(), "a page has miscounted its bytes");
        assert_eq!((0..len).filter(|index| self.locate(*index).1).count(), held, "a page has lost a value");
    }
}

/// The records of neighbouring pages, while they are spread over more, fewer or the same pages.
pub(super) struct Spread<H> {
    tags: Vec<u8>,
    /// As in a page, after a zero for the start of the first record.
    ends: Vec<u16>,
    bytes: Vec<u8>,
    held: Vec<H>,
}

impl<H: Clone> Spread<H> {
    /// Takes the records of some pages, which must be refilled or dropped afterwards. A new record
    /// is given with the index of its page and its index in there.
    pub(super) fn of(pages: &mut [Page<H>], mut new: Option<(usize, usize, NewRecord<'_, H>)>) -> Spread<H> {
        let len = 2 + pages.iter().map(Page::len).sum::<usize>();
        let bytes = Vec::with_capacity(pages.len() * PAGE_BYTES + MAX_RECORD_BYTES);
        let mut spread =
            Spread { tags: Vec::with_capacity(len), ends: Vec::with_capacity(len), bytes, held: Vec::new() };
        spread.ends.push(0);
        for (number, page) in pages.iter_mut().enumerate() {
            let Some((_, index, new)) = new.take_if(|(of, ..)| *of == number) else {
                spread.extend(page, 0..page.len());
                spread.held.append(&mut page.take_held());
                continue;
            };
            assert!(new.len() <= MAX_RECORD_BYTES, "long content is held outside of pages");
            spread.extend(page, 0..index);
            spread.tags.push(new.tag);
            for part in new.parts {
                spread.bytes.extend_from_slice(part);
            }
            spread.ends.push(spread.bytes.len() as u16 | new.mark());
            spread.extend(page, index..page.len());
            let held_at = spread.held.len() + page.held_before(index);
            spread.held.append(&mut page.take_held());
            spread.held.splice(held_at..held_at, new.held);
        }
        assert!(spread.bytes.len() < usize::from(HOLDS), "few pages are spread at once");
        spread
    }

    fn extend(&mut self, page: &Page<H>, records: Range<usize>) {
        let first = INDEX_BYTES * page.len();
        let start = page.start(records.start);
        let end = page.start(records.end);
        let by = (self.bytes.len() as u16).wrapping_sub(start as u16);
        self.tags.extend_from_slice(&page.tags()[records.clone()]);
        self.ends.extend(page.ends()[records].iter().map(|end| u16::from_le_bytes(*end).wrapping_add(by)));
        self.bytes.extend_from_slice(&page.0.slice[first + start..first + end]);
    }

    fn start(&self, index: usize) -> usize {
        usize::from(self.ends[index] & !HOLDS)
    }

    /// The room that the records before this index take.
    fn used_by(&self, index: usize) -> usize {
        self.start(index) + INDEX_BYTES * index
    }

    /// The first record of each of `count` pages that are about equally full; `None` if the records
    /// do not fit. There are fewer pages if there are fewer records.
    fn starts(&self, count: usize) -> Option<Vec<usize>> {
        let len = self.tags.len();
        let mut starts = Vec::with_capacity(count);
        let mut start = 0;
        let all = self.used_by(len);
        for left in (1..=count).rev() {
            if start == len {
                break;
            }
            let before = self.used_by(start);
            let share = (all - before).div_ceil(left);
            // A record goes to the page that has its middle.
            let is_taken = |index: usize| {
                let from = self.used_by(index) - before;
                let to = self.used_by(index + 1) - before;
                to <= PAGE_BYTES && from + to <= 2 * share
            };
            let mut low = start + 1;
            let mut high = len;
            while low < high {
                let middle = low.midpoint(high);
                (low, high) = if is_taken(middle) { (middle + 1, high) } else { (low, middle) };
            }
            starts.push(std::mem::replace(&mut start, low));
        }
        (start == len).then_some(starts)
    }

    /// Writes the records to `count` full-size pages, or to as many as they need. It reuses the
    /// given pages where it can.
    pub(super) fn fill(mut self, pages: &mut Vec<Page<H>>, count: usize) {
        let starts = (count..).find_map(|count| self.starts(count)).expect("each record fits into a page");
        pages.retain(|page| !page.is_shared() && page.room() == PAGE_BYTES);
        pages.truncate(starts.len());
        pages.extend(repeat_n(PAGE_BYTES, starts.len() - pages.len()).map(Page::with_room));
        let mut end = self.tags.len();
        for (page, start) in pages.iter_mut().zip(starts).rev() {
            let len = end - start;
            let (head, bytes) = page.parts_mut();
            let ends = &self.ends[start + 1..=end];
            let from = self.start(start);
            let records = &self.bytes[from..self.start(end)];
            bytes[..len].copy_from_slice(&self.tags[start..end]);
            for (out, end) in bytes[len..INDEX_BYTES * len].as_chunks_mut().0.iter_mut().zip(ends) {
                *out = end.wrapping_sub(from as u16).to_le_bytes();
            }
            bytes[INDEX_BYTES * len..][..records.len()].copy_from_slice(records);
            let held_count =
                if self.held.is_empty() { 0 } else { ends.iter().filter(|end| **end >= HOLDS).count() };
            let held = self.held.drain(self.held.len() - held_count..).collect();
            *head = Head { len: len as u16, used: (INDEX_BYTES * len + records.len()) as u16, held };
            end = start;
        }
    }
}
