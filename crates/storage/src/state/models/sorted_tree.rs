//! Scored members in two sequences: by the hashes of their names, and by (score, name).

use super::elements::{Element, Elements, Scored};
use crate::state::{Blob, Sequence};
use proto::values::score::Score;
use std::ops::Range;

/// A member in the order of scores.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::state) struct ByScore {
    /// The member's score.
    pub(in crate::state) score: Score,
    /// Its name.
    pub(in crate::state) name: Blob,
}

/// Scored members in both orders.
#[derive(Clone, Debug, Default)]
pub(in crate::state) struct SortedTree {
    members: Elements<Scored>,
    order: Sequence<ByScore>,
}

impl SortedTree {
    /// The number of members.
    pub(in crate::state) fn len(&self) -> usize {
        self.members.len()
    }

    /// The members by name.
    pub(in crate::state) fn members(&self) -> &Elements<Scored> {
        &self.members
    }

    /// The members by score.
    pub(in crate::state) fn order(&self) -> &Sequence<ByScore> {
        &self.order
    }

    /// A member's score.
    pub(in crate::state) fn score(&self, name: &[u8]) -> Option<Score> {
        self.members.get(name).map(|member| member.score)
    }

    /// The number of members before this score and name, whether or not such a member exists.
    fn place(&self, score: Score, name: &[u8]) -> usize {
        self.order.partition_point(|other| (other.score, other.name.as_slice()) < (score, name))
    }

    /// The number of members before this one.
    pub(in crate::state) fn rank(&self, name: &[u8]) -> Option<usize> {
        self.score(name).map(|score| self.place(score, name))
    }

    /// Sets a member's score, and returns the one that it had.
    pub(in crate::state) fn insert(&mut self, name: &[u8], score: Score) -> Option<Score> {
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
    pub(in crate::state) fn remove(&mut self, name: &[u8]) -> Option<Score> {
        let score = self.members.remove(name)?.score;
        self.order.remove(self.place(score, name));
        Some(score)
    }

    /// Removes the members of these ranks.
    ///
    /// # Panics
    /// If one is beyond the end.
    pub(in crate::state) fn remove_ranks(&mut self, ranks: Range<usize>) {
        let index = |ranked: &ByScore| {
            self.members.index_of(ranked.name.as_slice()).expect("both orders hold the same members")
        };
        let mut indices: Vec<usize> = self.order.range(ranks.clone()).map(index).collect();
        indices.sort_unstable();
        self.members.remove_all(&indices);
        self.order.remove_all(&ranks.collect::<Vec<_>>());
    }
}
