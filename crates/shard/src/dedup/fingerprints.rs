//! The fingerprints of the numbers in one client's window of request IDs.

use proto::log::entry::Fingerprint;
use std::collections::VecDeque;

/// The memory that is counted for a list that is not empty, and for each fingerprint with its
/// number. Replicas must agree on these.
const LIST_BYTES: u64 = 40;
const PAIR_BYTES: u64 = 16;

/// In ascending order of the numbers.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Fingerprints(VecDeque<(u64, Fingerprint)>);

impl Fingerprints {
    /// The memory that is counted for a client's first fingerprint. Later ones need less.
    pub(super) const FIRST_BYTES: u64 = LIST_BYTES + PAIR_BYTES;

    fn place_of(&self, number: u64) -> Result<usize, usize> {
        self.0.binary_search_by_key(&number, |(number, _)| *number)
    }

    pub(super) fn of(&self, number: u64) -> Option<Fingerprint> {
        self.place_of(number).ok().map(|place| self.0[place].1)
    }

    pub(super) fn numbers(&self) -> impl Iterator<Item = u64> {
        self.0.iter().map(|(number, _)| *number)
    }

    /// A number keeps its first fingerprint.
    pub(super) fn insert(&mut self, number: u64, fingerprint: Fingerprint) {
        let Err(place) = self.place_of(number) else { return };
        if self.0.len() == self.0.capacity() {
            self.0.reserve_exact(self.0.len() / 8 + 1);
        }
        self.0.insert(place, (number, fingerprint));
    }

    pub(super) fn remove(&mut self, number: u64) {
        if let Ok(place) = self.place_of(number) {
            self.0.remove(place);
        }
    }

    pub(super) fn bytes(&self) -> u64 {
        if self.0.is_empty() { 0 } else { LIST_BYTES + PAIR_BYTES * self.0.len() as u64 }
    }

    /// The form in a snapshot: each number, followed by its fingerprint.
    pub(super) fn stored(&self) -> Vec<u64> {
        self.0.iter().flat_map(|(number, fingerprint)| [*number, fingerprint.bits()]).collect()
    }

    /// The inverse of `stored`. `None` if the list is malformed.
    pub(super) fn restore(stored: &[u64]) -> Option<Fingerprints> {
        let (pairs, []) = stored.as_chunks::<2>() else { return None };
        let mut list = Vec::with_capacity(pairs.len());
        for [number, bits] in pairs {
            list.push((*number, Fingerprint::from_bits(*bits)?));
        }
        list.is_sorted_by(|one, next| one.0 < next.0).then_some(Fingerprints(list.into()))
    }
}
