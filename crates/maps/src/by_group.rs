//! A map and a set indexed directly by group ID.
//!
//! Every request looks up its group several times, and group IDs are small and dense. Both types
//! iterate in ID order, which keeps the simulator deterministic.

use proto::ids::GroupId;
use proto::limits::MAX_SHARDS;
use proto::peer::GroupBits;
use std::ops::Index;

/// All shards and the metadata group.
const GROUPS: usize = MAX_SHARDS as usize + 1;
const WORDS: usize = GROUPS.div_ceil(64);
const _: () = assert!(WORDS <= 64);

/// A map from group ID to a value.
#[derive(Debug)]
pub struct GroupMap<T> {
    values: Vec<Option<Box<(GroupId, T)>>>,
    ids: GroupSet,
}

impl<T> Default for GroupMap<T> {
    fn default() -> Self {
        GroupMap { values: Vec::new(), ids: GroupSet::default() }
    }
}

impl<T> GroupMap<T> {
    /// The value of a group.
    pub fn get(&self, id: &GroupId) -> Option<&T> {
        self.values.get(id.0 as usize)?.as_deref().map(|(_, value)| value)
    }

    /// The value of a group, for changing it.
    pub fn get_mut(&mut self, id: &GroupId) -> Option<&mut T> {
        self.values.get_mut(id.0 as usize)?.as_deref_mut().map(|(_, value)| value)
    }

    /// Whether it has this group.
    pub fn contains_key(&self, id: &GroupId) -> bool {
        self.get(id).is_some()
    }

    /// # Panics
    /// If the ID is out of range for any cluster.
    pub fn get_or_insert_with(&mut self, id: GroupId, new: impl FnOnce() -> T) -> &mut T {
        let at = id.0 as usize;
        if self.values.len() <= at {
            assert!(at < GROUPS, "group ID {id} is out of range");
            self.values.resize_with(at + 1, || None);
        }
        let pair = self.values[at].get_or_insert_with(|| {
            self.ids.insert(id);
            Box::new((id, new()))
        });
        &mut pair.1
    }

    /// Adds or replaces the value of a group.
    pub fn insert(&mut self, id: GroupId, value: T) {
        self.remove(&id);
        self.get_or_insert_with(id, || value);
    }

    /// Removes a group.
    pub fn remove(&mut self, id: &GroupId) -> Option<T> {
        self.ids.remove(id);
        self.values.get_mut(id.0 as usize)?.take().map(|pair| pair.1)
    }

    /// The entries, in ID order.
    pub fn iter(&self) -> impl Iterator<Item = (&GroupId, &T)> + Clone {
        self.values.iter().flatten().map(|pair| (&pair.0, &pair.1))
    }

    /// The entries in ID order, for changing the values.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&GroupId, &mut T)> {
        self.values.iter_mut().flatten().map(|pair| (&pair.0, &mut pair.1))
    }

    /// The keys, without a visit to the values.
    pub fn ids(&self) -> &GroupSet {
        &self.ids
    }

    /// The groups, in ID order.
    pub fn keys(&self) -> impl Iterator<Item = &GroupId> {
        self.iter().map(|(id, _)| id)
    }

    /// The values, in ID order.
    pub fn values(&self) -> impl Iterator<Item = &T> + Clone {
        self.iter().map(|(_, value)| value)
    }

    /// The values in ID order, for changing them.
    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.iter_mut().map(|(_, value)| value)
    }
}

impl<T> Index<&GroupId> for GroupMap<T> {
    type Output = T;

    fn index(&self, id: &GroupId) -> &T {
        self.get(id).expect("the group exists")
    }
}

/// A set of groups. Iterating removes them, lowest ID first.
#[derive(Clone, Debug, Default)]
pub struct GroupSet {
    /// A bit for each word that is not zero.
    used: u64,
    words: [u64; WORDS],
}

impl GroupSet {
    /// Ignores an ID that is out of range, because it may come from a peer.
    pub fn insert(&mut self, id: GroupId) {
        if let Some(word) = self.words.get_mut(id.0 as usize / 64) {
            *word |= 1 << (id.0 % 64);
            self.used |= 1 << (id.0 / 64);
        }
    }

    /// Removes a group.
    pub fn remove(&mut self, id: &GroupId) {
        if let Some(word) = self.words.get_mut(id.0 as usize / 64) {
            *word &= !(1 << (id.0 % 64));
            self.used &= !(u64::from(*word == 0) << (id.0 / 64));
        }
    }

    /// Adds groups.
    pub fn extend(&mut self, ids: impl IntoIterator<Item = GroupId>) {
        for id in ids {
            self.insert(id);
        }
    }

    /// Whether it has this group.
    #[inline]
    pub fn contains(&self, id: GroupId) -> bool {
        self.words.get(id.0 as usize / 64).is_some_and(|word| word >> (id.0 % 64) & 1 == 1)
    }

    /// The groups that are not in `other`.
    pub fn without(&self, other: &GroupSet) -> GroupSet {
        GroupSet::of_words(|at| self.words[at] & !other.words[at])
    }

    /// Converts a peer's set, without the IDs that are out of range.
    pub fn from_bits(bits: &GroupBits) -> GroupSet {
        GroupSet::of_words(|at| bits.word(at))
    }

    /// The form in which messages carry it.
    pub fn to_bits(&self) -> GroupBits {
        GroupBits::from_words(&self.words)
    }

    fn of_words(word: impl Fn(usize) -> u64) -> GroupSet {
        let words: [u64; WORDS] = std::array::from_fn(word);
        GroupSet { used: words.iter().rev().fold(0, |used, word| used << 1 | u64::from(*word != 0)), words }
    }

    /// Whether it has no group.
    pub fn is_empty(&self) -> bool {
        self.used == 0
    }

    /// The number of groups.
    pub fn len(&self) -> usize {
        let used = &self.words[..64 - self.used.leading_zeros() as usize];
        used.iter().map(|word| word.count_ones() as usize).sum()
    }
}

impl FromIterator<GroupId> for GroupSet {
    fn from_iter<I: IntoIterator<Item = GroupId>>(ids: I) -> GroupSet {
        let mut set = GroupSet::default();
        set.extend(ids);
        set
    }
}

impl Iterator for GroupSet {
    type Item = GroupId;

    fn next(&mut self) -> Option<GroupId> {
        let word = self.used.trailing_zeros();
        let first = GroupId(word * 64 + self.words.get(word as usize)?.trailing_zeros());
        self.remove(&first);
        Some(first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn set_and_map_hold_each_group_once_in_order() {
        let mut set = GroupSet::default();
        let mut map = GroupMap::default();
        for id in [64, MAX_SHARDS, 0, 63, 64, 200].map(GroupId) {
            set.insert(id);
            map.insert(id, id.0);
        }
        set.insert(GroupId(u32::MAX));
        set.remove(&GroupId(200));
        assert_eq!((map.remove(&GroupId(200)), map.get(&GroupId(u32::MAX)), set.len()), (Some(200), None, 4));
        let expected = [0, 63, 64, MAX_SHARDS].map(GroupId);
        assert!(map.keys().eq(&expected) && set.eq(expected));
    }
}
