//! A filter: the hashes of keys or request IDs whose exact records no longer fit in a shard's
//! quota.
//!
//! A name that was inserted matches until the filter is released past the time given for it. Under
//! memory pressure the hashes lose bits, and other names can match too. That is the only way to
//! keep the first promise in bounded memory.
//!
//! Hashes cannot be removed one by one, so a filter has *generations*. New hashes enter the open
//! one. It is sealed when the sealed ones have all been dropped. A generation has only one time, so
//! what needs its own time is kept in `dates` first.

mod dates;
mod hash_set;
mod rice;

pub(crate) use dates::{Author, Dated, Dates, Subject};

use hash_set::HashSet;
use proto::hlc::Timestamp;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// A filter with this many sealed generations does not start over, because a lookup reads them all.
const MAX_RESTARTS: usize = 8;

/// What a filter hashes: a key, or a client's name with a number. `kind` separates different uses
/// of the number.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Name<'a> {
    pub(crate) bytes: &'a [u8],
    pub(crate) number: u64,
    pub(crate) kind: u8,
}

impl Name<'_> {
    pub(crate) fn new(bytes: &[u8], number: u64) -> Name<'_> {
        Name { bytes, number, kind: 0 }
    }

    pub(crate) fn hash(self, seed: u64) -> u64 {
        let both = u128::from(xxh3_64_with_seed(self.bytes, seed)) << 64 | u128::from(self.number);
        xxh3_64_with_seed(&both.to_le_bytes(), seed.wrapping_add(u64::from(self.kind)))
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Generation {
    /// The key of its hashes, so that clients cannot choose names that collide.
    seed: u64,
    /// The latest time that was given for a name.
    newest: Timestamp,
    hashes: HashSet,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Filter {
    /// There are several after `start_over` and `join`.
    sealed: Vec<Generation>,
    open: Option<Generation>,
}

impl Filter {
    fn generations(&self) -> impl Iterator<Item = &Generation> {
        self.sealed.iter().chain(&self.open)
    }

    fn generations_mut(&mut self) -> impl Iterator<Item = &mut Generation> {
        self.sealed.iter_mut().chain(&mut self.open)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.open.is_none() && self.sealed.is_empty()
    }

    /// Records that something happened to this name at time `at`.
    pub(crate) fn insert(&mut self, seed: u64, name: Name<'_>, at: Timestamp) {
        let open =
            self.open.get_or_insert_with(|| Generation { seed, newest: at, hashes: HashSet::default() });
        open.newest = open.newest.max(at);
        open.hashes.insert(name.hash(open.seed));
    }

    /// Whether this name may have been inserted with a time after `after`.
    pub(crate) fn matches(&self, name: Name<'_>, after: Timestamp) -> bool {
        self.generations().any(|it| it.newest > after && it.hashes.contains(name.hash(it.seed)))
    }

    /// Whether `release` would drop a generation.
    pub(crate) fn would_release(&self, up_to: Timestamp) -> bool {
        self.generations().any(|generation| generation.newest <= up_to)
    }

    /// Drops the generations that have no time after `up_to`.
    pub(crate) fn release(&mut self, up_to: Timestamp) {
        self.sealed.retain(|generation| generation.newest > up_to);
        self.open.take_if(|generation| generation.newest <= up_to);
        if self.sealed.is_empty() {
            self.sealed.extend(self.open.take());
        }
    }

    /// Seals the open generation if it has lost bits, so that new hashes keep all of theirs.
    pub(crate) fn start_over(&mut self) {
        let has_room = self.sealed.len() < MAX_RESTARTS;
        self.sealed.extend(self.open.take_if(|open| has_room && open.hashes.is_shortened()));
    }

    /// Changes all times.
    pub(crate) fn shift(&mut self, later: impl Fn(Timestamp) -> Timestamp) {
        for generation in self.generations_mut() {
            generation.newest = later(generation.newest);
        }
    }

    /// Adds the names of another filter.
    pub(crate) fn join(&mut self, other: &Filter) {
        self.sealed.extend(other.generations().cloned());
    }

    /// About how much memory it occupies.
    pub(crate) fn bytes(&self) -> u64 {
        self.generations().map(|generation| generation.hashes.bytes()).sum()
    }

    /// The size of the largest generation that can shrink, or 0.
    pub(crate) fn shrinkable_bytes(&self) -> u64 {
        let sets = self.generations().map(|generation| &generation.hashes);
        sets.filter(|hashes| hashes.can_shrink()).map(HashSet::bytes).max().unwrap_or(0)
    }

    /// Takes one small step in shrinking the largest generation.
    pub(crate) fn shrink(&mut self) {
        if let Some(largest) = self.generations_mut().max_by_key(|generation| generation.hashes.bytes()) {
            largest.hashes.shrink();
        }
    }

    /// Whether any hash has lost bits.
    pub(crate) fn is_shortened(&self) -> bool {
        self.generations().any(|generation| generation.hashes.is_shortened())
    }

    /// An upper bound on the probability that a name matches although it was not inserted.
    pub(crate) fn false_match_rate(&self) -> f64 {
        // `sum` would give an empty filter the rate -0.
        self.generations().fold(0.0, |rate, generation| rate + generation.hashes.false_match_rate()).min(1.0)
    }

    /// Adds the content to a state digest. The cost does not depend on the number of hashes.
    pub(crate) fn summarize(&self, out: &mut Vec<u64>) {
        out.push(self.sealed.len() as u64);
        for Generation { seed, newest, hashes } in self.generations() {
            out.extend([*seed, newest.0].into_iter().chain(hashes.summary()));
        }
    }

    /// Completes a filter that was just deserialized. Returns `false` if it is invalid.
    pub(crate) fn restore(&mut self) -> bool {
        self.generations_mut().all(|generation| generation.hashes.restore())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_matches_until_its_generation_is_released() {
        let mut filter = Filter::default();
        let name = |number| Name::new(b"client", number);
        filter.insert(7, name(1), Timestamp(10));
        filter.release(Timestamp(5));
        filter.insert(7, name(2), Timestamp(20));
        filter.insert(7, name(3), Timestamp(30));
        let found =
            |filter: &Filter, after| [1, 2, 3, 4].map(|it| filter.matches(name(it), Timestamp(after)));
        assert_eq!(found(&filter, 0), [true, true, true, false]);
        assert_eq!(found(&filter, 25), [false, true, true, false], "a generation has only one time");
        assert!(!filter.matches(Name { kind: 1, ..name(1) }, Timestamp::ZERO));
        filter.release(Timestamp(25));
        assert_eq!(found(&filter, 0), [false, true, true, false]);
        filter.release(Timestamp(30));
        assert!(filter.is_empty());
    }

    #[test]
    fn the_rate_of_an_empty_filter_is_printed_without_a_sign() {
        assert_eq!(Filter::default().false_match_rate().to_string(), "0");
    }
}
