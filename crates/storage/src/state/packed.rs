//! A small set, hash or sorted set as one immutable byte string.
//!
//! An element is a *row*: a name, and a value unless the collection is a set. Both are cells
//! (`cell`). The owner determines the order of the rows.
//!
//! ```text
//! | rows u8 | digest sum u128 le | weight u16 le | size of the names u16 le | names | values
//!           \__ above `UNSUMMED_ROWS` rows ___/ \___ unless they are shared ______/
//! ```
//!
//! If a hash has an insertion order, that ends its names, with one byte for each row.
//!
//! The names come first and together, so that a search skips no values and hashes can share them
//! (`shared_names`). A search visits every name, and a change copies the string. The limits keep
//! both below a microsecond.
//!
//! Invariant: the digest sum and the weight are those that `ElementTree` has for the same elements.

use super::allocation::block_bytes;
use super::cell::{Cell, Cells};
use super::compaction::Effort;
use super::elements::Element;
use super::insertion_order::InsertionOrder;
use std::borrow::Cow;
use std::fmt;
use std::ops::Range;
use triomphe::ThinArc;

/// The most rows of a packed collection.
pub(super) const MAX_ROWS: usize = 128;
/// The most bytes of its names and values.
const MAX_BYTES: usize = 8 * 1024;
/// Up to this many rows, the totals are computed on demand instead of stored.
const UNSUMMED_ROWS: usize = 8;
/// The most bytes before the names.
const MAX_HEAD_BYTES: usize = 1 + 16 + 2 + 2;
/// The reference count and the length of a `ThinArc`.
const THIN_ARC_BYTES: usize = 16;

/// Whether a collection has become so small that it is packed again. This is well below the limits,
/// so that a collection at a limit does not change its form with each write.
pub(super) fn has_shrunk(len: usize, weight: u64) -> bool {
    len <= MAX_ROWS / 2 && weight <= MAX_BYTES as u64
}

/// The names of a packed hash, apart from its values. The header is a hash of them.
pub(super) type Names = ThinArc<u64, u8>;

/// The header of a packed string. Only hashes share their names, so the others have none.
pub(super) trait SharesNames: Send + Sync {
    fn of(names: Option<Names>) -> Self;

    fn names(&self) -> Option<&Names>;
}

impl SharesNames for Option<Names> {
    fn of(names: Option<Names>) -> Self {
        names
    }

    fn names(&self) -> Option<&Names> {
        self.as_ref()
    }
}

impl SharesNames for () {
    fn of(names: Option<Names>) {
        assert!(names.is_none(), "only hashes share their names");
    }

    fn names(&self) -> Option<&Names> {
        None
    }
}

/// What shared names would add to the bytes of a hash.
pub(super) fn own_bytes_of(names: &Names) -> usize {
    size_of::<u16>() + names.slice.len()
}

/// One element. The value of a set's member is empty text.
#[derive(Clone, Copy, Debug)]
pub(super) struct Row<'a> {
    pub(super) name: Cell<'a>,
    pub(super) value: Cell<'a>,
}

/// Iterates over rows.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rows<'a> {
    names: Cells<'a>,
    values: Cells<'a>,
}

impl Rows<'_> {
    /// The rows that follow the first `count`.
    pub(super) fn after(self, count: usize) -> Self {
        Rows { names: self.names.after(count), values: self.values.after(count) }
    }
}

impl<'a> Iterator for Rows<'a> {
    type Item = Row<'a>;

    #[inline]
    fn next(&mut self) -> Option<Row<'a>> {
        Some(Row { name: self.names.next()?, value: self.values.next().unwrap_or(Cell::Text(&[])) })
    }
}

/// The sum of the hashes of some rows, and their weight.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Totals {
    pub(super) sum: u128,
    pub(super) weight: u64,
}

/// Packed elements of the type `E`.
pub(super) struct Packed<E: Element> {
    /// `None` if there is no row.
    string: Option<ThinArc<E::Shared, u8>>,
    /// Whether the names end with an insertion order.
    is_ordered: bool,
}

impl<E: Element> Default for Packed<E> {
    fn default() -> Self {
        Packed { string: None, is_ordered: false }
    }
}

impl<E: Element> Clone for Packed<E> {
    fn clone(&self) -> Self {
        Packed { string: self.string.clone(), ..*self }
    }
}

impl<E: Element> fmt::Debug for Packed<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.rows()).finish()
    }
}

fn total_bytes(parts: &[&[u8]]) -> usize {
    parts.iter().map(|part| part.len()).sum()
}

impl<E: Element> Packed<E> {
    /// Joins the parts of the names and of the values; `None` if they exceed a limit. `shared` has
    /// the same bytes as `names`, and is stored in their place.
    fn assemble(
        is_ordered: bool,
        len: usize,
        totals: impl FnOnce() -> Totals,
        names: &[&[u8]],
        shared: Option<Names>,
        values: &[&[u8]],
    ) -> Option<Self> {
        let name_bytes = total_bytes(names);
        let value_bytes = total_bytes(values);
        if len > MAX_ROWS || name_bytes + value_bytes > MAX_BYTES {
            return None;
        }
        if len == 0 {
            return Some(Packed { is_ordered, ..Packed::default() });
        }
        let mut bytes = Vec::with_capacity(MAX_HEAD_BYTES + name_bytes + value_bytes);
        bytes.push(len as u8);
        if len > UNSUMMED_ROWS {
            let Totals { sum, weight } = totals();
            bytes.extend_from_slice(&sum.to_le_bytes());
            bytes.extend_from_slice(
                &u16::try_from(weight).expect("the limits bound the weight").to_le_bytes(),
            );
        }
        if shared.is_none() {
            bytes.extend_from_slice(&(name_bytes as u16).to_le_bytes());
            for part in names {
                bytes.extend_from_slice(part);
            }
        }
        for part in values {
            bytes.extend_from_slice(part);
        }
        Some(Self::from_bytes(&bytes, shared, is_ordered))
    }

    /// Packs elements; `None` if they exceed a limit. `with_row` passes the row of an element to
    /// its second argument. Without `totals`, it hashes the rows.
    pub(super) fn of<T>(
        elements: impl ExactSizeIterator<Item = T>,
        totals: Option<Totals>,
        order: Option<InsertionOrder<'_>>,
        with_row: impl Fn(T, &mut dyn FnMut(Row<'_>)),
    ) -> Option<Self> {
        let len = Some(elements.len()).filter(|len| *len <= MAX_ROWS)?;
        let mut names = Vec::new();
        let mut values = Vec::new();
        let mut fits = true;
        for element in elements {
            with_row(element, &mut |row| fits = fits && Self::put(row, &mut names, &mut values));
        }
        let rows = Rows { names: Cells(&names), values: Cells(&values) };
        let totals = || totals.unwrap_or_else(|| Self::totals_of(rows));
        let names = [&names[..], order.map_or(&[][..], |order| order.0)];
        if fits { Self::assemble(order.is_some(), len, totals, &names, None, &[&values]) } else { None }
    }

    /// Appends a row to the two columns, unless they would exceed the limit.
    fn put(row: Row<'_>, names: &mut Vec<u8>, values: &mut Vec<u8>) -> bool {
        let value_bytes = if E::HAS_VALUE { row.value.encoded_bytes() } else { 0 };
        let fits = names.len() + row.name.encoded_bytes() + values.len() + value_bytes <= MAX_BYTES;
        if fits {
            row.name.put(names);
            if E::HAS_VALUE {
                row.value.put(values);
            }
        }
        fits
    }

    fn bytes(&self) -> &[u8] {
        self.string.as_ref().map_or(&[0; 3], |string| &string.slice)
    }

    /// The byte string; `None` if there is no row.
    #[inline]
    pub(super) fn as_bytes(&self) -> Option<&[u8]> {
        self.string.as_ref().map(|string| &string.slice)
    }

    /// The inverse of [`Packed::as_bytes`].
    pub(super) fn from_bytes(bytes: &[u8], shared: Option<Names>, is_ordered: bool) -> Self {
        Packed { string: Some(ThinArc::from_header_and_slice(E::Shared::of(shared), bytes)), is_ordered }
    }

    /// Moves the byte string to a new allocation, unless it is shared (`compaction`).
    pub(super) fn relocate(&mut self, effort: &mut Effort) {
        if self.string.as_ref().is_some_and(|string| ThinArc::strong_count(string) == 1) {
            effort.relocate(self, Self::bytes, |packed| {
                *packed = Self::from_bytes(packed.bytes(), packed.shared_names().cloned(), packed.is_ordered);
            });
        }
    }

    /// The number of rows.
    pub(super) fn len(&self) -> usize {
        usize::from(self.bytes()[0])
    }

    /// No rows, and an insertion order.
    pub(super) fn ordered() -> Self {
        Packed { is_ordered: true, ..Packed::default() }
    }

    /// The names with the insertion order, and the values.
    fn columns(&self) -> (&[u8], &[u8]) {
        let columns = &self.bytes()[if self.len() > UNSUMMED_ROWS { MAX_HEAD_BYTES - 2 } else { 1 }..];
        match self.shared_names() {
            Some(shared) => (&shared.slice, columns),
            None => columns[2..].split_at(usize::from(u16::from_le_bytes([columns[0], columns[1]]))),
        }
    }

    /// All rows, in order.
    pub(super) fn rows(&self) -> Rows<'_> {
        let (names, values) = self.columns();
        let order_bytes = if self.is_ordered { self.len() } else { 0 };
        Rows { names: Cells(&names[..names.len() - order_bytes]), values: Cells(values) }
    }

    pub(super) fn insertion_order(&self) -> Option<InsertionOrder<'_>> {
        let names = self.is_ordered.then(|| self.names())?;
        Some(InsertionOrder(&names[names.len() - self.len()..]))
    }

    fn stored_totals(&self) -> Option<Totals> {
        let (sum, rest) = self.bytes()[1..].split_first_chunk()?;
        if self.len() <= UNSUMMED_ROWS {
            return None;
        }
        Some(Totals {
            sum: u128::from_le_bytes(*sum),
            weight: u16::from_le_bytes(*rest.first_chunk()?).into(),
        })
    }

    fn weight_of(row: Row<'_>) -> u64 {
        E::WEIGHT + row.name.weight() + row.value.weight()
    }

    fn totals_of<'a>(rows: impl Iterator<Item = Row<'a>>) -> Totals {
        rows.fold(Totals::default(), |totals, row| Totals {
            sum: totals.sum.wrapping_add(E::digest_of_row(row)),
            weight: totals.weight + Self::weight_of(row),
        })
    }

    /// The sum of the hashes of the elements, and their weight.
    pub(super) fn totals(&self) -> Totals {
        self.stored_totals().unwrap_or_else(|| Self::totals_of(self.rows()))
    }

    /// The weight of the elements.
    pub(super) fn weight(&self) -> u64 {
        self.stored_totals().map_or_else(|| self.rows().map(Self::weight_of).sum(), |totals| totals.weight)
    }

    /// The memory that it would occupy with its own names. Removing a row copies shared ones, and
    /// no memory limit rejects a removal.
    pub(super) fn allocated_bytes(&self) -> u64 {
        let more = THIN_ARC_BYTES + size_of::<E::Shared>() + self.shared_names().map_or(0, own_bytes_of);
        let block = |string: &ThinArc<_, u8>| block_bytes(string.slice.len() + more);
        self.string.as_ref().map_or(0, block) as u64
    }

    /// The most memory that adding these rows and bytes allocates beyond their own size. The
    /// collection may be unpacked. Other writes may be applied first, so it counts as unpacked from
    /// half of a limit on.
    pub(super) fn unpacking_bytes(&self, rows: usize, bytes: usize) -> u64 {
        let Rows { names, values } = self.rows();
        if self.len() + rows > MAX_ROWS / 2 || names.0.len() + values.0.len() + bytes > MAX_BYTES / 2 {
            return self.weight();
        }
        // It may also move to the next size class.
        self.allocated_bytes() / 4
    }

    /// The index of the row with this name.
    pub(super) fn index_of(&self, name: &[u8]) -> Option<usize> {
        self.rows().names.index_of(Cell::of(name))
    }

    /// The value of the row with this index.
    pub(super) fn value_at(&self, index: usize) -> Option<Cell<'_>> {
        self.rows().values.after(index).next()
    }

    /// The number of rows for which `before` holds. They must come first.
    pub(super) fn partition_point(&self, before: impl Fn(Row<'_>) -> bool) -> usize {
        let mut rows = self.rows();
        let mut passed = 0;
        let mut left = self.len();
        while left > 0 {
            let half = left / 2;
            let mut rest = rows.after(half);
            if rest.next().is_some_and(&before) {
                rows = rest;
                passed = passed + half + 1;
                left = left - half - 1;
            } else {
                left = half;
            }
        }
        passed
    }

    /// A copy in which `new` replaces these rows; `None` if that would exceed a limit.
    fn spliced(&self, old: Range<usize>, new: Option<Row<'_>>) -> Option<Self> {
        let mut name = Vec::new();
        let mut value = Vec::new();
        if !new.is_none_or(|row| Self::put(row, &mut name, &mut value)) {
            return None;
        }
        let all = self.rows();
        let from = all.after(old.start);
        let rest = from.after(old.len());
        let totals = || {
            let gone = Self::totals_of(from.take(old.len()));
            let added = Self::totals_of(new.into_iter());
            let Totals { sum, weight } = self.totals();
            let sum = sum.wrapping_sub(gone.sum).wrapping_add(added.sum);
            Totals { sum, weight: weight - gone.weight + added.weight }
        };
        let order = match (self.insertion_order(), old.len(), new) {
            (None, ..) => Cow::Borrowed(&[][..]),
            (Some(order), 0, Some(_)) => Cow::Owned(order.with(old.start)?),
            (Some(order), _, Some(_)) => Cow::Borrowed(order.0),
            (Some(order), _, None) => Cow::Owned(order.without(old.clone())),
        };
        let names = [&all.names.0[..all.names.0.len() - from.names.0.len()], &name, rest.names.0, &order];
        let values = [&all.values.0[..all.values.0.len() - from.values.0.len()], &value, rest.values.0];
        let old_names = &from.names.0[..from.names.0.len() - rest.names.0.len()];
        let shared = match self.shared_names() {
            Some(shared) if old_names == name => Some(Names::clone(shared)),
            _ => None,
        };
        let len = self.len() - old.len() + usize::from(new.is_some());
        Self::assemble(self.is_ordered, len, totals, &names, shared, &values)
    }

    /// Replaces no row or one by `new`. Returns `false`, and changes nothing, if that would exceed
    /// a limit.
    #[must_use]
    pub(super) fn splice(&mut self, old: Range<usize>, new: Row<'_>) -> bool {
        self.spliced(old, Some(new)).map(|spliced| *self = spliced).is_some()
    }

    /// Removes these rows.
    ///
    /// # Panics
    /// If one is beyond the end.
    pub(super) fn remove(&mut self, rows: Range<usize>) {
        assert!(rows.end <= self.len(), "{rows:?} goes beyond the end of {} rows", self.len());
        *self = self.spliced(rows, None).expect("fewer rows fit");
    }

    /// The encoded names, with the insertion order.
    pub(super) fn names(&self) -> &[u8] {
        self.columns().0
    }

    /// The names, if they are stored apart.
    pub(super) fn shared_names(&self) -> Option<&Names> {
        self.string.as_ref()?.header.header.names()
    }

    /// Refers to this copy of its names, or with `None` stores its own.
    pub(super) fn share_names(&mut self, shared: Option<Names>) {
        let (names, values) = self.columns();
        debug_assert!(shared.as_ref().is_none_or(|shared| shared.slice == *names), "the names differ");
        let copy = Self::assemble(self.is_ordered, self.len(), || self.totals(), &[names], shared, &[values]);
        *self = copy.expect("the same rows fit");
    }

    #[cfg(debug_assertions)]
    pub(super) fn check_invariants(&self) {
        assert_eq!(self.rows().count(), self.len(), "a packed collection has miscounted its rows");
        assert_eq!(self.totals(), Self::totals_of(self.rows()), "a packed collection has wrong totals");
    }
}
