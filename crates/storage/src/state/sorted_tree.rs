//! The form of a large sorted set: scored members, indexed by name and by score.
//!
//! An [`ElementTree`] holds the members by name, with the digest and size; scans and snapshots use
//! this order. A second tree holds them by (score, name), so that ranks, and ranges by rank, score
//! or name, cost O(log n). Its records are the score and the name, or the score alone if they share
//! a long element with the first tree. It is derived from the first, so it is not part of digests
//! or snapshots.
//!
//! Invariant: both trees have the same members with the same scores.

use super::allocation;
use super::compaction::Effort;
use super::element_tree::{ElementTree, Long, relocate};
use super::elements::{Pair, Scored};
use super::lazy_free::IncrementalFree;
use super::page::{INDEX_BYTES, NewRecord, Record};
use super::page_nodes::{Order, Spot};
use super::page_tree::PageTree;
use super::piece::Piece;
use super::sorted_set::Ranked;
use proto::values::score::Score;
use std::ops::Range;

#[derive(Clone, Debug)]
struct ByScore;

impl Order for ByScore {
    type Held = Long;

    #[inline]
    fn rank(record: Record<'_, Long>) -> u64 {
        rank_of(u64::from_le_bytes(*record.bytes.first_chunk().expect("a record begins with its score")))
    }
}

/// A number that has the order of the score with these bits. No score is negative zero.
fn rank_of(bits: u64) -> u64 {
    if bits >> 63 == 0 { bits | 1 << 63 } else { !bits }
}

fn score_of(bytes: &[u8]) -> Score {
    let bytes = bytes.first_chunk().expect("a score has 8 bytes");
    Score::new(f64::from_le_bytes(*bytes)).expect("only scores are stored")
}

fn name_in(record: Record<'_, Long>) -> Piece<'_> {
    record.held.map_or_else(|| record.bytes[8..].into(), |long| Piece::from(&long[0]))
}

fn ranked_in(record: Record<'_, Long>) -> Ranked<'_> {
    Ranked { score: score_of(record.bytes), name: name_in(record) }
}

fn ranked_of(pair: Pair<'_>) -> Ranked<'_> {
    Ranked { score: score_of(pair.value.as_slice()), name: pair.name }
}

/// The memory that a member occupies in the order of scores.
fn allocated_bytes_of(record: Record<'_, Long>) -> u64 {
    allocation::in_pages(INDEX_BYTES + record.bytes.len() + record.held.map_or(0, size_of_val))
}

/// Scored members in both orders.
#[derive(Clone, Debug, Default)]
pub(super) struct SortedTree {
    members: ElementTree<Scored>,
    order: PageTree<ByScore>,
    order_bytes: u64,
}

impl SortedTree {
    /// The number of members.
    pub(super) fn len(&self) -> usize {
        self.members.len()
    }

    /// The sum of the hashes of the members.
    pub(super) fn sum(&self) -> u128 {
        self.members.sum()
    }

    /// The weight of the members.
    pub(super) fn weight(&self) -> u64 {
        self.members.weight()
    }

    /// The memory that the members occupy.
    pub(super) fn allocated_bytes(&self) -> u64 {
        self.members.allocated_bytes() + self.order_bytes
    }

    /// A member's score.
    pub(super) fn score(&self, name: &[u8]) -> Option<Score> {
        self.members.get(name).map(|pair| ranked_of(pair).score)
    }

    /// Where a member is or would be in the order of scores.
    fn place(&self, score: Score, name: &[u8]) -> (Spot, Option<Record<'_, Long>>) {
        self.order.place(rank_of(score.get().to_bits()), |record| name_in(record).as_slice().cmp(name))
    }

    /// The number of members before this one.
    pub(super) fn rank(&self, name: &[u8]) -> Option<usize> {
        self.score(name).map(|score| self.order.index_of(self.place(score, name).0))
    }

    /// The members with these ranks. Ranks beyond the end are left out.
    pub(super) fn range(
        &self,
        ranks: Range<usize>,
    ) -> impl DoubleEndedIterator<Item = Ranked<'_>> + ExactSizeIterator + use<'_> {
        self.order.range(ranks).map(ranked_in)
    }

    /// The number of members for which `before` holds. They must have the lowest ranks.
    pub(super) fn partition_point(&self, before: impl Fn(Ranked<'_>) -> bool) -> usize {
        self.order.partition_point(|record| before(ranked_in(record)))
    }

    /// The number of members with a lower score. Inner nodes have scores, so this reads one page.
    pub(super) fn count_below(&self, score: Score) -> usize {
        self.order.count_below(rank_of(score.get().to_bits()))
    }

    /// The members in the order of scans, from an index on.
    pub(super) fn scanned_from(&self, index: usize) -> impl Iterator<Item = Ranked<'_>> {
        self.members.iter_from(index).map(ranked_of)
    }

    /// See [`ElementTree::scan`].
    pub(super) fn scan(
        &self,
        position: u64,
        count: usize,
        max_bytes: usize,
    ) -> (Vec<Ranked<'_>>, Option<u64>) {
        let (found, next) = self.members.scan(position, count, max_bytes);
        (found.into_iter().map(ranked_of).collect(), next)
    }

    fn add_to_order(&mut self, name: &[u8], score: Score, held: Option<Long>) {
        let score_bytes = score.get().to_le_bytes();
        let spot = self.place(score, name).0;
        let parts = [&score_bytes[..], if held.is_some() { &[] } else { name }];
        self.order_bytes +=
            allocation::in_pages(INDEX_BYTES + 8 + held.as_ref().map_or(name.len(), size_of_val));
        self.order.insert(spot, NewRecord { tag: 0, parts: &parts, held });
    }

    fn remove_from_order(&mut self, name: &[u8], score: Score) {
        let (spot, record) = self.place(score, name);
        self.order_bytes -= allocated_bytes_of(record.expect("both orders hold the same members"));
        self.order.remove(spot);
    }

    /// Sets a member's score, and returns the one that it had.
    pub(super) fn insert(&mut self, name: &[u8], score: Score) -> Option<Score> {
        let value = score.get().to_le_bytes();
        let pair = Pair { name: name.into(), value: value[..].into() };
        let (old, held) = self.members.insert(pair, |old| ranked_of(old).score);
        // The first order has a new copy of a long name, which the second must share.
        if old != Some(score) || held.is_some() {
            if let Some(old) = old {
                self.remove_from_order(name, old);
            }
            self.add_to_order(name, score, held);
        }
        old
    }

    /// Removes a member, and returns the score that it had.
    pub(super) fn remove(&mut self, name: &[u8]) -> Option<Score> {
        let score = self.members.remove(name, |old| ranked_of(old).score)?;
        self.remove_from_order(name, score);
        Some(score)
    }

    /// Removes the members of these ranks.
    ///
    /// # Panics
    /// If one is beyond the end.
    pub(super) fn remove_ranks(&mut self, ranks: Range<usize>) {
        for rank in ranks.rev() {
            let (spot, record) = self.order.get(rank).expect("the rank is within the set");
            self.members
                .remove(name_in(record).as_slice(), |_| ())
                .expect("both orders hold the same members");
            self.order_bytes -= allocated_bytes_of(record);
            self.order.remove(spot);
        }
    }

    /// Appends a member in name order. Returns `false` if it does not sort after all others.
    pub(super) fn push(&mut self, Ranked { score, name }: Ranked<'_>) -> bool {
        let value = score.get().to_le_bytes();
        let pushed = self.members.push(Pair { name, value: value[..].into() });
        pushed.map(|held| self.add_to_order(name.as_slice(), score, held)).is_some()
    }

    /// Moves the pages of one order and then of the other to new allocations (`compaction`).
    pub(super) fn relocate(&mut self, from: usize, effort: &mut Effort) -> Option<usize> {
        let len = self.len();
        match from.checked_sub(len) {
            None => self.members.relocate(from, effort).or(Some(len)),
            Some(rank) => relocate(&mut self.order, rank, effort).map(|rank| len + rank),
        }
    }

    /// Returns the tree nodes for lazy freeing.
    pub(super) fn into_nodes(self) -> [Box<dyn IncrementalFree>; 2] {
        [Box::new(self.members.into_pages()), Box::new(self.order.into_pages())]
    }

    #[cfg(any(test, debug_assertions))]
    pub(super) fn check_invariants(&self) {
        self.members.check_invariants();
        self.order.check_invariants();
        assert!(self.range(0..usize::MAX).is_sorted_by(|one, next| one < next), "members are out of order");
        let is_in_both = |member: Ranked<'_>| self.score(member.name.as_slice()) == Some(member.score);
        assert!(
            self.order.len() == self.len() && self.range(0..usize::MAX).all(is_in_both),
            "the orders differ"
        );
        let bytes = self.order.range(0..usize::MAX).map(allocated_bytes_of).sum();
        assert_eq!(self.order_bytes, bytes, "a sorted set has miscounted its bytes");
    }
}
