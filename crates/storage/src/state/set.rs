//! A set: members ordered by the hashes of their names. `pairs` stores them.

use super::elements::{Member, Pair};
use super::pairs::Pairs;
use super::piece::Piece;

/// The content of a set. A clone shares the members until one of the two changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Set(pub(super) Pairs<Member>);

impl<'a> FromIterator<Piece<'a>> for Set {
    fn from_iter<I: IntoIterator<Item = Piece<'a>>>(names: I) -> Set {
        Set(Pairs::of_names(names.into_iter().fuse()))
    }
}

impl Set {
    /// The number of members.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether it is empty.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether it has this member.
    pub fn contains(&self, name: &[u8]) -> bool {
        self.0.contains(name)
    }

    /// The member with this index in the order of the set.
    pub fn at(&self, index: usize) -> Option<Piece<'_>> {
        self.0.iter_from(index).next().map(|pair| pair.name)
    }

    /// All members, in the order of the set.
    pub fn iter(&self) -> impl Iterator<Item = Piece<'_>> {
        self.0.iter_from(0).map(|pair| pair.name)
    }

    /// Returns about `count` members from `position` on, and the position of the rest, if any.
    /// Stops early once the members weigh `max_bytes`.
    pub fn scan(&self, position: u64, count: usize, max_bytes: usize) -> (Vec<Piece<'_>>, Option<u64>) {
        let (found, next) = self.0.scan(position, count, max_bytes);
        (found.into_iter().map(|pair| pair.name).collect(), next)
    }

    /// Adds a member. Returns whether it is new.
    pub fn insert<'a>(&mut self, name: impl Into<Piece<'a>>) -> bool {
        self.0.insert(Pair { name: name.into(), value: Piece::EMPTY })
    }

    /// Removes a member. Returns whether it was there.
    pub fn remove(&mut self, name: &[u8]) -> bool {
        self.0.remove(name)
    }

    /// Removes the members with these ascending indexes.
    pub fn remove_all(&mut self, indices: &[usize]) {
        self.0.remove_all(indices);
    }
}
