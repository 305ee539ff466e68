//! The form of a large sorted set: scored members, indexed by name and by score.
//!
//! [`Elements`] holds the members by name, with the digest and size; scans and snapshots use this
//! order. A sequence holds them by (score, name), so that ranks, and ranges by rank, score or name,
//! cost O(log n). Members with equal scores are ordered bytewise by name. The second index is
//! derived from the first, so it is not part of digests or snapshots.
//!
//! Invariant: both indexes have the same members with the same scores.

use super::allocation;
use super::blob::Blob;
use super::elements::{Element, Elements, Scored};
use super::lazy_free::IncrementalFree;
use super::sequence::Sequence;
use proto::score::Score;
use std::ops::Range;

/// A member in the order of scores.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ByScore {
    /// The member's score.
    pub(super) score: Score,
    /// Its name.
    pub(super) name: Blob,
}

/// Scored members in both orders.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct SortedTree {
    members: Elements<Scored>,
    order: Sequence<ByScore>,
}

impl SortedTree {
    /// The number of members.
    pub(super) fn len(&self) -> usize {
        self.members.len()
    }

    /// The members by name.
    pub(super) fn members(&self) -> &Elements<Scored> {
        &self.members
    }

    /// The members by score.
    pub(super) fn order(&self) -> &Sequence<ByScore> {
        &self.order
    }

    /// The memory that the members occupy. The two orders share long names.
    pub(super) fn allocated_bytes(&self) -> u64 {
        self.members.allocated_bytes() + allocation::of_sequence::<ByScore>(self.len())
    }

    /// A member's score.
    pub(super) fn score(&self, name: &[u8]) -> Option<Score> {
        self.members.get(name).map(|member| member.score)
    }

    /// The number of members before this score and name, whether or not such a member exists.
    fn place(&self, score: Score, name: &[u8]) -> usize {
        self.order.partition_point(|other| (other.score, other.name.as_slice()) < (score, name))
    }

    /// The number of members before this one.
    pub(super) fn rank(&self, name: &[u8]) -> Option<usize> {
        self.score(name).map(|score| self.place(score, name))
    }

    /// Sets a member's score, and returns the one that it had.
    pub(super) fn insert(&mut self, name: &[u8], score: Score) -> Option<Score> {
        let member = Scored::new(name, score);
        let ranked = ByScore { score, name: member.name().clone() };
        let old = self.members.insert(member).map(|old| old.score);
        if let Some(old) = old {
            if old == score {
                // The first order now has the new copy of the name. This makes both share it.
                *self.order.get_mut(self.place(score, name)) = ranked;
                return Some(old);
            }
            self.order.remove(self.place(old, name));
        }
        self.order.insert(self.place(score, name), ranked);
        old
    }

    /// Removes a member, and returns the score that it had.
    pub(super) fn remove(&mut self, name: &[u8]) -> Option<Score> {
        let score = self.members.remove(name)?.score;
        self.order.remove(self.place(score, name));
        Some(score)
    }

    /// Removes the members of these ranks.
    ///
    /// # Panics
    /// If one is beyond the end.
    pub(super) fn remove_ranks(&mut self, ranks: Range<usize>) {
        let index = |ranked: &ByScore| {
            self.members.index_of(ranked.name.as_slice()).expect("both orders hold the same members")
        };
        let mut indices: Vec<usize> = self.order.range(ranks.clone()).map(index).collect();
        indices.sort_unstable();
        self.members.remove_all(&indices);
        self.order.remove_all(&ranks.collect::<Vec<_>>());
    }

    /// Returns the tree nodes for lazy freeing.
    pub(super) fn into_nodes(self) -> [Box<dyn IncrementalFree>; 2] {
        [Box::new(self.members.into_nodes()), Box::new(self.order.into_nodes())]
    }

    /// Appends a member in name order. Returns `false` if it does not sort after all others.
    pub(super) fn push(&mut self, member: Scored) -> bool {
        let ranked = ByScore { score: member.score, name: member.name().clone() };
        if !self.members.push(member) {
            return false;
        }
        self.order.insert(self.place(ranked.score, ranked.name.as_slice()), ranked);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    fn score(number: f64) -> Score {
        Score::new(number).expect("a number")
    }

    #[test]
    fn both_orders_hold_the_same() {
        let (mut set, mut model) = (SortedTree::default(), BTreeMap::new());
        for step in 0..4000u32 {
            let name = format!("member {}", step.wrapping_mul(2_654_435_761) % 500);
            let at = score(f64::from(step % 97) - 48.0);
            if step % 3 == 2 {
                assert_eq!(set.remove(name.as_bytes()), model.remove(&name));
            } else {
                assert_eq!(set.insert(name.as_bytes(), at), model.insert(name, at));
            }
        }
        let mut expected: Vec<(Score, &String)> = model.iter().map(|(name, score)| (*score, name)).collect();
        expected.sort();
        let found: Vec<_> = set.order().iter().map(|ranked| (ranked.score, ranked.name.as_slice())).collect();
        assert!(
            found.iter().eq(expected
                .iter()
                .map(|(score, name)| (*score, name.as_bytes()))
                .collect::<Vec<_>>()
                .iter())
        );
        for (rank, (_, name)) in expected.iter().enumerate() {
            assert_eq!(set.rank(name.as_bytes()), Some(rank));
        }
        let mut rebuilt = SortedTree::default();
        assert!(set.members().iter().all(|member| rebuilt.push(member.clone())));
        assert_eq!((rebuilt.members().weight(), &rebuilt), (set.members().weight(), &set));
        while set.len() > 0 {
            let ranks = set.len() / 2..set.len().min(set.len() / 2 + 7);
            for ranked in set.order().range(ranks.clone()) {
                assert!(model.remove(std::str::from_utf8(ranked.name.as_slice()).expect("text")).is_some());
            }
            set.remove_ranks(ranks);
            assert_eq!((set.len(), set.order().len()), (model.len(), model.len()));
        }
        assert_eq!((set.members().weight(), model.len()), (0, 0));
    }
}
