//! The marks of one key's elements: arbitration's record of each field or member.
//!
//! An element's mark can be dropped once the gc floor has passed all its timestamps. The gc floor
//! then supersedes an assignment that had seen less, and a removal of an element without a mark.
//!
//! Scanning all marks at each gc floor entry could take long. Instead, each write of an element
//! checks a few: those after its name, and those at both ends, because names often rise or fall
//! with time. A key that is being written therefore has few surplus marks, however large it is. An
//! idle key loses all marks together with its history.
//!
//! An element whose last write was strong has its mark in `strong_marks`. The writes that do not
//! overwrite their elements have a list of their own there.
//!
//! Invariant: `name_bytes` is the sum of the names' lengths. It is not encoded: the encoding is a
//! sequence of pairs, sorted by name.

use super::key_histories::ElementMark;
use super::pairs;
use super::strong_marks::{StrongMarks, Tier};
use bytes::Bytes;
use imbl::OrdMap;
use proto::hlc::Timestamp;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::borrow::Cow;
use std::ops::Bound;

/// The number of marks that a write checks after its name and at each end. With two, marks are
/// dropped twice as fast as they are added.
const MARKS_CHECKED: usize = 2;
/// This many bytes of names weigh as much as one mark.
const NAME_BYTES_PER_MARK: usize = 256;
/// The memory of a map's first node, and of each mark without its name.
const FIRST_NODE_BYTES: usize = 1_792;
const MARK_BYTES: usize = 288;
const DETAIL_BYTES: usize = 64;

/// The marks of one key's elements.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct ElementMarks {
    marks: OrdMap<Bytes, ElementMark>,
    name_bytes: usize,
    /// The number of those that have a detail.
    details: usize,
    /// They count for the elements that `marks` lacks. Both are encoded separately.
    pub(super) strong: Option<Box<StrongMarks>>,
    pub(super) changed: Option<Box<StrongMarks>>,
}

impl ElementMarks {
    pub(super) fn get(&self, name: &[u8]) -> Option<Cow<'_, ElementMark>> {
        let time = |marks: &Option<Box<StrongMarks>>| marks.as_ref()?.get(name);
        let hashed = || ElementMark::of_strong_writes(time(&self.strong), time(&self.changed));
        self.marks.get(name).map(Cow::Borrowed).or_else(|| hashed().map(Cow::Owned))
    }

    /// The mark of an element, unless only its hash is on record.
    pub(super) fn named(&self, name: &[u8]) -> Option<&ElementMark> {
        self.marks.get(name)
    }

    /// Removes a mark so that it can be changed and reinserted.
    pub(super) fn take(&mut self, name: &[u8]) -> Option<ElementMark> {
        let time = |marks: &mut Option<Box<StrongMarks>>| marks.as_mut()?.take(name);
        self.take_named(name)
            .or_else(|| ElementMark::of_strong_writes(time(&mut self.strong), time(&mut self.changed)))
    }

    fn take_named(&mut self, name: &[u8]) -> Option<ElementMark> {
        let mark = self.marks.remove(name)?;
        self.name_bytes -= name.len();
        self.details -= usize::from(mark.detail.is_some());
        Some(mark)
    }

    /// Inserts or replaces a mark.
    pub(super) fn put(&mut self, name: &Bytes, mark: ElementMark) {
        self.details += usize::from(mark.detail.is_some());
        match self.marks.insert(Bytes::copy_from_slice(name), mark) {
            Some(old) => self.details -= usize::from(old.detail.is_some()),
            None => self.name_bytes += name.len(),
        }
    }

    /// Records a strong write that builds on what the element had.
    #[inline]
    pub(super) fn put_changed(&mut self, name: &Bytes, at: Timestamp, gc_floor: Timestamp, seed: u64) {
        if !self.marks.is_empty() {
            self.forget_some(name, gc_floor);
            if let Some(mark) = self.take_named(name) {
                return self.put(name, mark.changed_strongly(at));
            }
        }
        self.changed.get_or_insert_with(|| Box::new(StrongMarks::new(seed))).put(name, at, gc_floor);
        if let Some(strong) = &mut self.strong {
            strong.forget_tiers(gc_floor);
        }
    }

    /// The lists of hashed marks.
    pub(super) fn hashed(&self) -> impl Iterator<Item = &StrongMarks> {
        self.strong.as_deref().into_iter().chain(self.changed.as_deref())
    }

    /// The latest time in the oldest tier of hashed marks.
    pub(super) fn oldest_tier(&self) -> Option<Timestamp> {
        self.hashed().filter_map(StrongMarks::oldest_tier).min()
    }

    pub(super) fn take_oldest_tier(&mut self) -> Option<Tier> {
        let oldest = self.oldest_tier();
        self.strong
            .iter_mut()
            .chain(&mut self.changed)
            .find(|marks| marks.oldest_tier() == oldest)?
            .take_oldest_tier()
    }

    /// Replaces a mark by that of a strong write. A write that follows it follows all earlier ones.
    #[inline]
    pub(super) fn put_strong(&mut self, name: &Bytes, at: Timestamp, gc_floor: Timestamp, seed: u64) {
        if !self.marks.is_empty() {
            self.take_named(name);
            self.forget_some(name, gc_floor);
        }
        self.strong.get_or_insert_with(|| Box::new(StrongMarks::new(seed))).put(name, at, gc_floor);
        if let Some(changed) = &mut self.changed {
            changed.forget_tiers(gc_floor);
        }
    }

    /// The marks that are not in `strong`.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&Bytes, &ElementMark)> {
        self.marks.iter()
    }

    pub(super) fn clear(&mut self) {
        *self = ElementMarks::default();
    }

    /// The number of marks, where long names count as more than one.
    pub(super) fn weight(&self) -> usize {
        self.marks.len() + self.name_bytes / NAME_BYTES_PER_MARK
    }

    /// The memory that is allocated for them.
    pub(super) fn bytes(&self) -> usize {
        let strong = self.hashed().map(StrongMarks::bytes).sum();
        if self.marks.is_empty() {
            strong
        } else {
            strong
                + FIRST_NODE_BYTES
                + MARK_BYTES * self.marks.len()
                + DETAIL_BYTES * self.details
                + self.name_bytes
        }
    }

    /// Checks a few marks, some of them after this name, and drops those that the gc floor has
    /// passed.
    pub(super) fn forget_some(&mut self, name: &Bytes, gc_floor: Timestamp) {
        let behind = self.marks.range((Bound::Excluded(name.clone()), Bound::Unbounded)).take(MARKS_CHECKED);
        let ends = self.marks.iter().take(MARKS_CHECKED).chain(self.marks.iter().rev().take(MARKS_CHECKED));
        let looked_at = behind.chain(ends).filter(|(_, mark)| mark.newest() <= gc_floor);
        let old: Vec<Bytes> = looked_at.map(|(name, _)| name.clone()).collect();
        for name in &old {
            self.take_named(name);
        }
        for strong in self.strong.iter_mut().chain(&mut self.changed) {
            strong.forget_tiers(gc_floor);
        }
    }
}

impl Serialize for ElementMarks {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        pairs::serialize(&self.marks, serializer)
    }
}

impl<'de> Deserialize<'de> for ElementMarks {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<ElementMarks, D::Error> {
        let marks: OrdMap<Bytes, ElementMark> = pairs::deserialize(deserializer)?;
        let name_bytes = marks.keys().map(Bytes::len).sum();
        Ok(ElementMarks { marks, name_bytes, ..ElementMarks::default() })
    }
}

#[cfg(debug_assertions)]
impl ElementMarks {
    pub(super) fn check_invariants(&self) {
        let bytes: usize = self.marks.keys().map(Bytes::len).sum();
        assert_eq!(self.name_bytes, bytes, "the marks of elements have miscounted their names");
        let details = self.marks.values().filter(|mark| mark.detail.is_some()).count();
        assert_eq!(self.details, details, "the marks of elements have miscounted their details");
        for marks in self.hashed() {
            marks.check_invariants();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mark(at: u64) -> ElementMark {
        ElementMark { strong: Timestamp(at), ..ElementMark::default() }
    }

    #[test]
    fn writes_drop_old_marks_in_any_name_order() {
        for step in [1, 7_919, 9_999] {
            let mut marks = ElementMarks::default();
            for at in 0..10_000_u64 {
                let name = Bytes::from(format!("{:05}", at * step % 10_000));
                marks.put(&name, mark(at));
                marks.forget_some(&name, Timestamp(at.saturating_sub(100)));
            }
            assert!((100..400).contains(&marks.weight()), "step {step}: {}", marks.weight());
            let bytes = postcard::to_vec(&marks).expect("encoding to memory cannot fail");
            assert_eq!(postcard::from_bytes::<ElementMarks>(&bytes), Ok(marks));
        }
    }

    #[test]
    fn long_names_weigh_more_and_what_is_put_twice_weighs_once() {
        let mut marks = ElementMarks::default();
        let long = Bytes::from(vec![b'x'; 64 * 1024]);
        marks.put(&long, mark(1));
        marks.put(&long, mark(2));
        assert_eq!(marks.weight(), 1 + 256);
        assert_eq!(marks.take(&long), Some(mark(2)));
        assert_eq!(marks.weight(), 0);
    }
}
