//! A sorted set: packed while it is small, and otherwise two trees (`sorted_tree`).
//!
//! The packed rows are ordered by (score, name). A score is an integer cell if it is a whole
//! number, and otherwise its 8 bytes. Scans and snapshots need the order by the hashes of the
//! names, for which the rows are sorted on demand.
//!
//! The form depends on the history, but no result depends on the form.

use super::allocation;
use super::cell::Cell;
use super::compaction::Effort;
use super::elements::{Scored, scan_step};
use super::lazy_free::IncrementalFree;
use super::packed::{MAX_ROWS, Packed, Row, Totals, has_shrunk};
use super::piece::Piece;
use super::slot::position_of;
use super::sorted_tree::SortedTree;
use super::weight;
use either::Either;
use proto::values::score::Score;
use std::ops::Range;
use std::sync::Arc;

/// A view of a member. Members are ordered by score, and then bytewise by name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ranked<'a> {
    /// The member's score.
    pub score: Score,
    /// Its name.
    pub name: Piece<'a>,
}

impl Ranked<'_> {
    fn of_row(row: Row<'_>) -> Ranked<'_> {
        Ranked { score: score_in(row.value), name: row.name.piece() }
    }

    fn with_row<R>(self, action: impl FnOnce(Row<'_>) -> R) -> R {
        let number = self.score.get();
        let bytes = self.score.get().to_le_bytes();
        let is_whole = number as i64 as f64 == number;
        let value = if is_whole { Cell::Integer(number as i64) } else { Cell::Text(&bytes) };
        action(Row { name: Cell::of(self.name.as_slice()), value })
    }
}

/// The score in the value of a row.
pub(super) fn score_in(value: Cell<'_>) -> Score {
    let number = match value {
        Cell::Integer(number) => number as f64,
        Cell::Text(bytes) => f64::from_le_bytes(bytes.try_into().expect("a score has 8 bytes")),
    };
    Score::new(number).expect("only scores are stored")
}

/// The members with their positions, in the order of `elements`.
fn by_position(packed: &Packed<Scored>) -> Vec<(u64, Ranked<'_>)> {
    let members = packed.rows().map(Ranked::of_row);
    let mut all: Vec<_> = members.map(|member| (position_of(member.name.as_slice()), member)).collect();
    all.sort_unstable_by(|(one, first), (other, second)| (one, &first.name).cmp(&(other, &second.name)));
    all
}

/// The content of a sorted set. A clone shares the members until one of the two changes.
#[derive(Clone, Debug)]
pub struct SortedSet(Form);

#[derive(Clone, Debug)]
enum Form {
    Packed(Packed<Scored>),
    Tree(Arc<SortedTree>),
}

impl Default for SortedSet {
    fn default() -> SortedSet {
        SortedSet(Form::Packed(Packed::default()))
    }
}

impl PartialEq for SortedSet {
    fn eq(&self, other: &SortedSet) -> bool {
        self.sum() == other.sum() && self.iter().eq(other.iter())
    }
}

impl Eq for SortedSet {}

impl SortedSet {
    /// These members, which must have different names. Few are packed at once, because each
    /// insertion into a packed collection copies it.
    pub fn of_distinct<'a>(members: impl Iterator<Item = Ranked<'a>>) -> SortedSet {
        let mut members = members.fuse();
        let mut first: Vec<Ranked<'_>> = members.by_ref().take(MAX_ROWS + 1).collect();
        first.sort_unstable();
        if let Some(packed) = Packed::of(first.iter(), None, None, |member, put| member.with_row(put)) {
            return SortedSet(Form::Packed(packed));
        }
        let mut tree = SortedTree::default();
        for member in first.into_iter().chain(members) {
            tree.insert(member.name.as_slice(), member.score);
        }
        SortedSet(Form::Tree(Arc::new(tree)))
    }

    /// The number of members.
    pub fn len(&self) -> usize {
        match &self.0 {
            Form::Packed(packed) => packed.len(),
            Form::Tree(tree) => tree.len(),
        }
    }

    /// Whether it is empty.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// A member's score.
    pub fn score(&self, name: &[u8]) -> Option<Score> {
        match &self.0 {
            Form::Packed(packed) => packed.value_at(packed.index_of(name)?).map(score_in),
            Form::Tree(tree) => tree.score(name),
        }
    }

    /// The number of members before this one.
    pub fn rank(&self, name: &[u8]) -> Option<usize> {
        match &self.0 {
            Form::Packed(packed) => packed.index_of(name),
            Form::Tree(tree) => tree.rank(name),
        }
    }

    /// The member with this rank.
    pub fn at(&self, rank: usize) -> Option<Ranked<'_>> {
        match &self.0 {
            Form::Packed(packed) => packed.rows().after(rank).next().map(Ranked::of_row),
            Form::Tree(tree) => tree.range(rank..usize::MAX).next(),
        }
    }

    /// The members with these ranks. Ranks beyond the end are left out.
    pub fn range(&self, ranks: Range<usize>) -> impl DoubleEndedIterator<Item = Ranked<'_>> + use<'_> {
        match &self.0 {
            Form::Packed(packed) => {
                let mut members = Vec::with_capacity(ranks.len().min(packed.len()));
                members.extend(packed.rows().after(ranks.start).take(ranks.len()).map(Ranked::of_row));
                Either::Left(members.into_iter())
            }
            Form::Tree(tree) => Either::Right(tree.range(ranks)),
        }
    }

    /// All members in the order of scores.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = Ranked<'_>> {
        self.range(0..self.len())
    }

    /// The number of members for which `before` holds. They must have the lowest ranks.
    pub fn partition_point(&self, before: impl Fn(Ranked<'_>) -> bool) -> usize {
        match &self.0 {
            Form::Packed(packed) => packed.partition_point(|row| before(Ranked::of_row(row))),
            Form::Tree(tree) => tree.partition_point(before),
        }
    }

    /// The number of members with a lower score.
    pub fn count_below(&self, score: Score) -> usize {
        match &self.0 {
            Form::Packed(_) => self.partition_point(|ranked| ranked.score < score),
            Form::Tree(tree) => tree.count_below(score),
        }
    }

    /// The members in the order of scans and snapshots, from an index on.
    pub fn scanned_from(&self, index: usize) -> impl Iterator<Item = Ranked<'_>> {
        match &self.0 {
            Form::Packed(packed) => {
                Either::Left(by_position(packed).into_iter().skip(index).map(|(_, it)| it))
            }
            Form::Tree(tree) => Either::Right(tree.scanned_from(index)),
        }
    }

    /// Returns about `count` members from `position` on, and the position of the rest, if any.
    /// Stops early once the members weigh `max_bytes`.
    pub fn scan(&self, position: u64, count: usize, max_bytes: usize) -> (Vec<Ranked<'_>>, Option<u64>) {
        match &self.0 {
            Form::Packed(packed) => {
                let members = by_position(packed).into_iter().skip_while(|(at, _)| *at < position);
                let weighed = members.map(|(at, it)| (at, weight::of_content(it.name.as_slice().len()), it));
                scan_step(weighed, count, max_bytes)
            }
            Form::Tree(tree) => tree.scan(position, count, max_bytes),
        }
    }

    /// Sets a member's score, and returns the one that it had.
    pub fn insert(&mut self, name: &[u8], score: Score) -> Option<Score> {
        let Form::Packed(packed) = &mut self.0 else { return self.unpack().insert(name, score) };
        let member = Ranked { score, name: Piece::from(name) };
        let known = packed.index_of(name);
        let old = known.and_then(|rank| packed.value_at(rank)).map(score_in);
        let mut place = packed.partition_point(|row| Ranked::of_row(row) < member);
        let replaced = match known {
            Some(rank) if (rank..=rank + 1).contains(&place) => rank..rank + 1,
            Some(rank) => {
                packed.remove(rank..rank + 1);
                place -= usize::from(rank < place);
                place..place
            }
            None => place..place,
        };
        if !member.with_row(|row| packed.splice(replaced, row)) {
            self.unpack().insert(name, score);
        }
        old
    }

    /// Removes a member, and returns the score that it had.
    pub fn remove(&mut self, name: &[u8]) -> Option<Score> {
        let score = match &mut self.0 {
            Form::Packed(packed) => {
                let rank = packed.index_of(name)?;
                let score = packed.value_at(rank).map(score_in);
                packed.remove(rank..rank + 1);
                score
            }
            Form::Tree(tree) => Arc::make_mut(tree).remove(name),
        };
        self.pack_if_shrunk();
        score
    }

    /// Removes the members of these ranks.
    ///
    /// # Panics
    /// If one is beyond the end.
    pub fn remove_ranks(&mut self, ranks: Range<usize>) {
        match &mut self.0 {
            Form::Packed(packed) => packed.remove(ranks),
            Form::Tree(tree) => Arc::make_mut(tree).remove_ranks(ranks),
        }
        self.pack_if_shrunk();
    }

    /// Appends a decoded member; call [`SortedSet::pack`] after the last. Returns `false` if it
    /// does not follow all others in the order of snapshots.
    pub(super) fn push(&mut self, member: Ranked<'_>) -> bool {
        self.unpack().push(member)
    }

    fn unpack(&mut self) -> &mut SortedTree {
        if let Form::Packed(packed) = &self.0 {
            let mut tree = SortedTree::default();
            for member in packed.rows().map(Ranked::of_row) {
                tree.insert(member.name.as_slice(), member.score);
            }
            self.0 = Form::Tree(Arc::new(tree));
        }
        let Form::Tree(tree) = &mut self.0 else { unreachable!("it was just unpacked") };
        Arc::make_mut(tree)
    }

    fn pack_if_shrunk(&mut self) {
        if matches!(&self.0, Form::Tree(tree) if has_shrunk(tree.len(), tree.weight())) {
            self.pack();
        }
    }

    /// Packs the members if they fit.
    pub(super) fn pack(&mut self) {
        let Form::Tree(tree) = &self.0 else { return };
        let totals = Totals { sum: self.sum(), weight: self.weight() };
        let members = tree.range(0..usize::MAX);
        if let Some(packed) = Packed::of(members, Some(totals), None, |member, put| member.with_row(put)) {
            self.0 = Form::Packed(packed);
        }
    }

    /// The sum of the hashes of the members.
    pub(super) fn sum(&self) -> u128 {
        match &self.0 {
            Form::Packed(packed) => packed.totals().sum,
            Form::Tree(tree) => tree.sum(),
        }
    }

    /// The weight of the members.
    pub(super) fn weight(&self) -> u64 {
        match &self.0 {
            Form::Packed(packed) => packed.weight(),
            Form::Tree(tree) => tree.weight(),
        }
    }

    pub(super) fn of_packed(members: Packed<Scored>) -> SortedSet {
        SortedSet(Form::Packed(members))
    }

    pub(super) fn packed(&self) -> Option<&Packed<Scored>> {
        if let Form::Packed(packed) = &self.0 { Some(packed) } else { None }
    }

    /// The memory that the members occupy.
    pub(super) fn allocated_bytes(&self) -> u64 {
        match &self.0 {
            Form::Packed(packed) => packed.allocated_bytes(),
            Form::Tree(tree) => allocation::of_arc::<SortedTree>() + tree.allocated_bytes(),
        }
    }

    /// See `Packed::unpacking_bytes`.
    pub(super) fn unpacking_bytes(&self, members: usize, bytes: usize) -> u64 {
        if let Form::Packed(packed) = &self.0 { packed.unpacking_bytes(members, bytes) } else { 0 }
    }

    /// See `Value::relocate`.
    pub(super) fn relocate(&mut self, from: usize, effort: &mut Effort) -> Option<usize> {
        match &mut self.0 {
            Form::Packed(packed) => packed.relocate(effort),
            Form::Tree(tree) => return effort.relocated(tree, from)?.relocate(from, effort),
        }
        None
    }

    /// Returns the tree nodes for lazy freeing, unless something else still holds them.
    pub(super) fn into_nodes(self) -> Vec<Box<dyn IncrementalFree>> {
        let Form::Tree(tree) = self.0 else { return Vec::new() };
        Arc::into_inner(tree).into_iter().flat_map(SortedTree::into_nodes).collect()
    }

    #[cfg(debug_assertions)]
    pub(super) fn check_invariants(&self) {
        match &self.0 {
            Form::Packed(packed) => packed.check_invariants(),
            Form::Tree(tree) => return tree.check_invariants(),
        }
        assert!(self.iter().is_sorted_by(|one, next| one < next), "packed members are out of order");
    }
}
