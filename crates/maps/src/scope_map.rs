//! A map from the scopes of watches that finds those of a key without visiting the others.

use proto::values::database::Database;
use proto::watch::Scope;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};

/// It is encoded like a `BTreeMap<Scope, V>`.
#[derive(Debug)]
pub struct ScopeMap<V> {
    keys: BTreeMap<Box<[u8]>, V>,
    prefixes: BTreeMap<Box<[u8]>, V>,
}

impl<V> Default for ScopeMap<V> {
    fn default() -> Self {
        ScopeMap { keys: BTreeMap::new(), prefixes: BTreeMap::new() }
    }
}

/// A scope in the map.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum ScopeRef<'a> {
    /// One key.
    Key(&'a [u8]),
    /// All keys with this prefix.
    Prefix(&'a [u8]),
}

impl<'a> ScopeRef<'a> {
    /// The key or the prefix.
    pub fn bytes(self) -> &'a [u8] {
        let (ScopeRef::Key(bytes) | ScopeRef::Prefix(bytes)) = self;
        bytes
    }

    #[cfg(test)]
    fn to_scope(self) -> Scope {
        let bytes = bytes::Bytes::copy_from_slice(self.bytes());
        if matches!(self, ScopeRef::Key(_)) { Scope::Key(bytes) } else { Scope::Prefix(bytes) }
    }
}

impl<V> ScopeMap<V> {
    /// The number of scopes.
    pub fn len(&self) -> usize {
        self.keys.len() + self.prefixes.len()
    }

    fn of_kind(&mut self, scope: &Scope) -> &mut BTreeMap<Box<[u8]>, V> {
        if matches!(scope, Scope::Key(_)) { &mut self.keys } else { &mut self.prefixes }
    }

    /// Whether it has none.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The value of exactly this scope.
    pub fn get(&self, scope: &Scope) -> Option<&V> {
        match scope {
            Scope::Key(key) => self.keys.get(&key[..]),
            Scope::Prefix(prefix) => self.prefixes.get(&prefix[..]),
        }
    }

    /// The value of exactly this scope, for changing it.
    pub fn get_mut(&mut self, scope: &Scope) -> Option<&mut V> {
        self.of_kind(scope).get_mut(&scope.bytes()[..])
    }

    /// Returns the value that the scope had.
    pub fn insert(&mut self, scope: &Scope, value: V) -> Option<V> {
        self.of_kind(scope).insert(scope.bytes()[..].into(), value)
    }

    /// Removes a scope.
    pub fn remove(&mut self, scope: &Scope) -> Option<V> {
        self.of_kind(scope).remove(&scope.bytes()[..])
    }

    /// The keys in order, and then the prefixes.
    pub fn iter(&self) -> impl Iterator<Item = (ScopeRef<'_>, &V)> {
        let keys = self.keys.iter().map(|(key, value)| (ScopeRef::Key(key), value));
        keys.chain(self.prefixes.iter().map(|(prefix, value)| (ScopeRef::Prefix(prefix), value)))
    }

    /// Removes the scopes for which `keeps` returns false.
    pub fn retain(&mut self, mut keeps: impl FnMut(ScopeRef<'_>, &mut V) -> bool) {
        self.keys.retain(|key, value| keeps(ScopeRef::Key(key), value));
        self.prefixes.retain(|prefix, value| keeps(ScopeRef::Prefix(prefix), value));
    }

    /// The scopes that contain a key, narrowest first.
    pub fn containing<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = (ScopeRef<'a>, &'a V)> {
        let mut rest = Some(key);
        let prefixes = std::iter::from_fn(move || {
            let (length, value) = longest_prefix(&self.prefixes, rest?)?;
            rest = length.checked_sub(1).map(|shorter| &key[..shorter]);
            Some((&key[..length], value))
        });
        let own = prefixes.filter(move |(prefix, _)| Database::of(prefix) == Database::of(key));
        let exact = self.keys.get(key).map(|value| (ScopeRef::Key(key), value));
        exact.into_iter().chain(own.map(|(prefix, value)| (ScopeRef::Prefix(prefix), value)))
    }

    /// Changes the values of the scopes that contain a key.
    pub fn update_containing(&mut self, key: &[u8], mut update: impl FnMut(&mut V)) {
        if let Some(value) = self.keys.get_mut(key) {
            update(value);
        }
        let mut rest = Some(key);
        while let Some((length, _)) = rest.and_then(|rest| longest_prefix(&self.prefixes, rest)) {
            if Database::of(&key[..length]) == Database::of(key)
                && let Some(value) = self.prefixes.get_mut(&key[..length])
            {
                update(value);
            }
            rest = length.checked_sub(1).map(|shorter| &key[..shorter]);
        }
    }
}

/// The length and the value of the longest prefix of `text` in the map.
///
/// Every prefix of the text that is in the map is also a prefix of the text's predecessor there.
fn longest_prefix<'a, V>(map: &'a BTreeMap<Box<[u8]>, V>, mut text: &[u8]) -> Option<(usize, &'a V)> {
    loop {
        let (previous, value) = map.range::<[u8], _>((Unbounded, Included(text))).next_back()?;
        let common = previous.iter().zip(text).take_while(|(one, other)| one == other).count();
        if common == previous.len() {
            return Some((common, value));
        }
        text = &text[..common];
    }
}

impl<V: Serialize> Serialize for ScopeMap<V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.iter())
    }
}

impl<'de, V: Deserialize<'de>> Deserialize<'de> for ScopeMap<V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut map = ScopeMap::default();
        for (scope, value) in BTreeMap::<Scope, V>::deserialize(deserializer)? {
            map.insert(&scope, value);
        }
        Ok(map)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    /// All strings of up to three of these letters, in two databases.
    fn names() -> Vec<Bytes> {
        let letters = ["", "a", "b", "{"];
        let plain = letters.map(|a| letters.map(|b| letters.map(|c| Bytes::from([a, b, c].concat()))));
        let other = Database::selected(1).unwrap();
        plain.into_iter().flatten().flatten().flat_map(|name| [other.stored(&name), name]).collect()
    }

    #[test]
    fn it_finds_the_scopes_that_a_scan_finds() {
        for step in [1, 3, 7, 20] {
            let scopes = names().into_iter().flat_map(|name| [Scope::Key(name.clone()), Scope::Prefix(name)]);
            let plain: BTreeMap<Scope, u32> = scopes.step_by(step).map(|scope| (scope, 0)).collect();
            let bytes = postcard::to_vec(&plain).unwrap();
            let mut map: ScopeMap<u32> = postcard::from_bytes(&bytes).unwrap();
            assert_eq!(postcard::to_vec(&map).unwrap(), bytes);
            for (key, number) in names().into_iter().zip(1..) {
                let mut expected: Vec<Scope> = plain.keys().filter(|it| it.contains(&key)).cloned().collect();
                expected.sort_by_key(|it| (matches!(it, Scope::Prefix(_)), usize::MAX - it.bytes().len()));
                let found: Vec<Scope> = map.containing(&key).map(|(scope, _)| scope.to_scope()).collect();
                assert_eq!(found, expected);
                map.update_containing(&key, |value| *value = number);
                assert!(map.iter().all(|(it, value)| (*value == number) == it.to_scope().contains(&key)));
            }
        }
    }
}
