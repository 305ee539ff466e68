//! An ordered map for a small, bounded set of keys: nodes, workers, groups or origins.
//!
//! It replaces `BTreeMap` where the keys are such IDs. Every pair of key and value type
//! instantiates the whole B-tree, and those copies were half of this crate's machine code and
//! compile time. Two sorted vectors need a fraction of that. An insertion or removal moves the
//! later entries, so a table that grows with clients or data must remain a `BTreeMap`.
//!
//! Invariant: `keys` ascends strictly, and `values[i]` belongs to `keys[i]`.

use std::iter::Zip;
use std::{fmt, slice, vec};

/// The part of `BTreeMap`'s interface that the core uses, with the same behaviour.
#[derive(Clone, PartialEq, Eq)]
pub struct SmallMap<K, V> {
    keys: Vec<K>,
    values: Vec<V>,
}

/// The place of a key, which may be absent.
pub struct Entry<'a, K, V> {
    map: &'a mut SmallMap<K, V>,
    key: K,
    position: Result<usize, usize>,
}

/// A function of its own, so that maps with the same type of key share it.
fn search<K: Ord>(keys: &[K], key: &K) -> Result<usize, usize> {
    keys.binary_search(key)
}

impl<K, V> SmallMap<K, V> {
    /// An empty map, which allocates nothing.
    pub const fn new() -> Self {
        SmallMap { keys: Vec::new(), values: Vec::new() }
    }

    /// The number of entries.
    pub fn len(&self) -> usize {
        self.keys.len()
    }

    /// Whether there are no entries.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Removes all entries.
    pub fn clear(&mut self) {
        self.keys.clear();
        self.values.clear();
    }

    /// The keys in ascending order.
    pub fn keys(&self) -> slice::Iter<'_, K> {
        self.keys.iter()
    }

    /// The values in the order of their keys.
    pub fn values(&self) -> slice::Iter<'_, V> {
        self.values.iter()
    }

    /// The values in the order of their keys, for changing them.
    pub fn values_mut(&mut self) -> slice::IterMut<'_, V> {
        self.values.iter_mut()
    }

    /// Consumes the map, and returns the values in the order of their keys.
    pub fn into_values(self) -> vec::IntoIter<V> {
        self.values.into_iter()
    }

    /// The entries in the order of their keys.
    pub fn iter(&self) -> Zip<slice::Iter<'_, K>, slice::Iter<'_, V>> {
        self.keys.iter().zip(&self.values)
    }

    /// The entries in the order of their keys, for changing the values.
    pub fn iter_mut(&mut self) -> Zip<slice::Iter<'_, K>, slice::IterMut<'_, V>> {
        self.keys.iter().zip(&mut self.values)
    }

    /// Keeps the entries that the predicate accepts. It sees them in order.
    pub fn retain(&mut self, mut keeps: impl FnMut(&K, &mut V) -> bool) {
        let mut kept = 0;
        for at in 0..self.len() {
            if keeps(&self.keys[at], &mut self.values[at]) {
                if kept < at {
                    self.keys.swap(kept, at);
                    self.values.swap(kept, at);
                }
                kept += 1;
            }
        }
        self.keys.truncate(kept);
        self.values.truncate(kept);
    }
}

impl<K: Ord, V> SmallMap<K, V> {
    /// Whether the key has a value.
    pub fn contains_key(&self, key: &K) -> bool {
        search(&self.keys, key).is_ok()
    }

    /// The value of a key.
    pub fn get(&self, key: &K) -> Option<&V> {
        Some(&self.values[search(&self.keys, key).ok()?])
    }

    /// The value of a key, for changing it.
    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        Some(&mut self.values[search(&self.keys, key).ok()?])
    }

    /// Sets the value of a key, and returns its previous one.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match search(&self.keys, &key) {
            Ok(at) => Some(std::mem::replace(&mut self.values[at], value)),
            Err(at) => {
                self.keys.insert(at, key);
                self.values.insert(at, value);
                None
            }
        }
    }

    /// Removes a key, and returns its value.
    pub fn remove(&mut self, key: &K) -> Option<V> {
        let at = search(&self.keys, key).ok()?;
        self.keys.remove(at);
        Some(self.values.remove(at))
    }

    /// The place of a key.
    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        Entry { position: search(&self.keys, &key), map: self, key }
    }
}

impl<'a, K, V> Entry<'a, K, V> {
    /// The key's value, which is created if there is none.
    pub fn or_insert_with(self, create: impl FnOnce() -> V) -> &'a mut V {
        let (Ok(at) | Err(at)) = self.position;
        if self.position.is_err() {
            self.map.values.insert(at, create());
            self.map.keys.insert(at, self.key);
        }
        &mut self.map.values[at]
    }

    /// The key's value, which becomes this one if there is none.
    pub fn or_insert(self, value: V) -> &'a mut V {
        self.or_insert_with(|| value)
    }

    /// The key's value, which becomes the default if there is none.
    pub fn or_default(self) -> &'a mut V
    where
        V: Default,
    {
        self.or_insert_with(V::default)
    }
}

impl<K, V> Default for SmallMap<K, V> {
    fn default() -> Self {
        SmallMap::new()
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for SmallMap<K, V> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_map().entries(self).finish()
    }
}

impl<K: Ord, V> std::ops::Index<&K> for SmallMap<K, V> {
    type Output = V;

    fn index(&self, key: &K) -> &V {
        self.get(key).expect("the map has this key")
    }
}

impl<K: Ord, V> Extend<(K, V)> for SmallMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for SmallMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = SmallMap::new();
        map.extend(entries);
        map
    }
}

impl<K: Ord, V, const N: usize> From<[(K, V); N]> for SmallMap<K, V> {
    fn from(entries: [(K, V); N]) -> Self {
        entries.into_iter().collect()
    }
}

impl<K, V> IntoIterator for SmallMap<K, V> {
    type Item = (K, V);
    type IntoIter = Zip<vec::IntoIter<K>, vec::IntoIter<V>>;

    fn into_iter(self) -> Self::IntoIter {
        self.keys.into_iter().zip(self.values)
    }
}

impl<'a, K, V> IntoIterator for &'a SmallMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Zip<slice::Iter<'a, K>, slice::Iter<'a, V>>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<'a, K, V> IntoIterator for &'a mut SmallMap<K, V> {
    type Item = (&'a K, &'a mut V);
    type IntoIter = Zip<slice::Iter<'a, K>, slice::IterMut<'a, V>>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter_mut()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn it_behaves_as_a_b_tree_does() {
        let mut map = SmallMap::new();
        let mut model = BTreeMap::new();
        let mut random = seeded::Random::new(1);
        for value in 0..5_000_u64 {
            let key = random.below(24);
            match random.below(8) {
                0..3 => assert_eq!(map.insert(key, value), model.insert(key, value)),
                3 => assert_eq!(map.remove(&key), model.remove(&key)),
                4 | 5 => assert_eq!(map.entry(key).or_insert(value), model.entry(key).or_insert(value)),
                6 => assert_eq!(map.get_mut(&key), model.get_mut(&key)),
                _ => {
                    let keeps = |other: &u64, value: &mut u64| !(other + *value + key).is_multiple_of(5);
                    map.retain(keeps);
                    model.retain(keeps);
                }
            }
            assert!(map.iter().eq(&model), "{map:?} is not {model:?}");
        }
    }
}
