//! A set of 64-bit hashes that can shrink by dropping their lowest bits.
//!
//! The hashes are divided by range into pages of about a kilobyte, so no call takes longer than
//! recoding one or two pages. A page holds Rice-coded hashes, and recent ones that are not coded
//! yet.
//!
//! Invariants:
//! * A hash that was inserted is always found. A shortened one is also found for other hashes.
//! * The first page begins at 0, and each page has only hashes of its range.

use super::rice::Packed;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// A page with more bytes is split. Two neighbours with half as many together are merged.
const PAGE_BYTES: usize = 1_024;
/// The memory that is counted for each page but the first, and for a hash that is not coded.
const PAGE_OVERHEAD_BYTES: u64 = 128;
const RECENT_BYTES: usize = 9;
/// If coding all pages has freed less than this fraction of the set, the next pass drops a bit.
const USEFUL_SHARE: u64 = 16;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Page {
    /// How many bits its hashes have lost. With all 64, any hash matches.
    dropped: u8,
    packed: Packed,
    /// In ascending order. Some may also be in `packed`.
    recent: Vec<u64>,
}

fn shortened(hash: u64, dropped: u8) -> u64 {
    hash.checked_shr(u32::from(dropped)).unwrap_or(0)
}

/// Whether it is the coding of numbers in this range. Surplus bits would never be freed.
fn is_exact(packed: &Packed, range: &RangeInclusive<u64>) -> bool {
    let numbers: Vec<u64> = packed.iter(*range.start()).filter(|number| range.contains(number)).collect();
    *packed == Packed::new(*range.start(), &numbers)
}

impl Page {
    fn new(start: u64, dropped: u8, prefixes: &[u64]) -> Page {
        Page { dropped, packed: Packed::new(shortened(start, dropped), prefixes), recent: Vec::new() }
    }

    fn bytes(&self) -> usize {
        self.packed.bytes() + RECENT_BYTES * self.recent.len()
    }

    /// About how many of all hashes match.
    fn coverage(&self) -> u128 {
        ((self.packed.len() + self.recent.len()) as u128) << self.dropped
    }

    /// Appends its hashes without their lowest `dropped` bits, which must be no fewer than it
    /// lacks.
    fn unpack(&self, start: u64, dropped: u8, out: &mut Vec<u64>) {
        let all = self.packed.iter(shortened(start, self.dropped)).chain(self.recent.iter().copied());
        out.extend(all.map(|prefix| shortened(prefix, dropped - self.dropped)));
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct HashSet {
    /// By the first hash of their range.
    pages: BTreeMap<u64, Page>,
    /// How many bits a page loses when it is next coded.
    dropped: u8,
    /// The hash at which shrinking continues, and the bytes that this pass has freed.
    cursor: u64,
    freed_bytes: u64,
    /// The sum of all inserted hashes.
    checksum: u64,
    /// Derived: the sums over the pages.
    #[serde(skip)]
    bytes: u64,
    #[serde(skip)]
    coverage: u128,
}

impl Default for HashSet {
    fn default() -> HashSet {
        let pages = BTreeMap::from([(0, Page::default())]);
        HashSet { pages, dropped: 0, cursor: 0, freed_bytes: 0, checksum: 0, bytes: 0, coverage: 0 }
    }
}

impl HashSet {
    pub(super) fn contains(&self, hash: u64) -> bool {
        let (&start, page) = self.pages.range(..=hash).next_back().expect("the first page begins at 0");
        let wanted = shortened(hash, page.dropped);
        page.recent.binary_search(&wanted).is_ok()
            || page.packed.iter(shortened(start, page.dropped)).find(|found| *found >= wanted) == Some(wanted)
    }

    pub(super) fn insert(&mut self, hash: u64) {
        self.checksum = self.checksum.wrapping_add(hash);
        let (&start, page) = self.pages.range_mut(..=hash).next_back().expect("the first page begins at 0");
        let prefix = shortened(hash, page.dropped);
        let Err(place) = page.recent.binary_search(&prefix) else { return };
        if page.recent.len() == page.recent.capacity() {
            page.recent.reserve_exact(page.recent.len() / 8 + 1);
        }
        page.recent.insert(place, prefix);
        self.bytes += RECENT_BYTES as u64;
        self.coverage += 1 << page.dropped;
        if page.bytes() > PAGE_BYTES {
            self.recode(&[start], 0);
        }
    }

    /// Codes these consecutive pages again, without at least `dropped` bits: as one page, or as two
    /// if one would be nearly full.
    fn recode(&mut self, starts: &[u64], dropped: u8) {
        let dropped = starts.iter().map(|start| self.pages[start].dropped).fold(dropped, u8::max);
        let mut prefixes = Vec::new();
        for start in starts {
            let page = self.pages.remove(start).expect("the page was just read");
            self.bytes -= page.bytes() as u64;
            self.coverage -= page.coverage();
            page.unpack(*start, dropped, &mut prefixes);
        }
        prefixes.sort_unstable();
        prefixes.dedup();
        let whole = Page::new(starts[0], dropped, &prefixes);
        if whole.bytes() <= PAGE_BYTES * 7 / 8 {
            return self.add(starts[0], whole);
        }
        let (lower, upper) = prefixes.split_at(prefixes.len() / 2);
        let middle = upper[0] << dropped;
        self.add(starts[0], Page::new(starts[0], dropped, lower));
        self.add(middle, Page::new(middle, dropped, upper));
    }

    fn add(&mut self, start: u64, page: Page) {
        self.bytes += page.bytes() as u64;
        self.coverage += page.coverage();
        self.pages.insert(start, page);
    }

    /// Whether `shrink` can still free anything.
    pub(super) fn can_shrink(&self) -> bool {
        self.bytes() > 1
    }

    /// Codes the next page, if that can free memory. Repeated calls shrink the set to one byte.
    pub(super) fn shrink(&mut self) {
        let (&start, page) =
            self.pages.range(..=self.cursor).next_back().expect("the first page begins at 0");
        let mut later = self.pages.range(start..).skip(1);
        let next = later.next();
        let before = self.bytes();
        let following = match next.filter(|(_, next)| page.bytes() + next.bytes() <= PAGE_BYTES / 2) {
            Some((&next, _)) => {
                let following = later.next().map(|(start, _)| *start);
                self.recode(&[start, next], self.dropped);
                following
            }
            None => {
                let following = next.map(|(start, _)| *start);
                if page.dropped < self.dropped || !page.recent.is_empty() {
                    self.recode(&[start], self.dropped);
                }
                following
            }
        };
        self.freed_bytes = self.freed_bytes.saturating_add(before.saturating_sub(self.bytes()));
        self.cursor = following.unwrap_or(0);
        if following.is_none() && std::mem::take(&mut self.freed_bytes) <= self.bytes() / USEFUL_SHARE {
            self.dropped = (self.dropped + 1).min(64);
        }
    }

    /// About how much memory it occupies, apart from a small constant.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes + (self.pages.len() as u64 - 1) * PAGE_OVERHEAD_BYTES
    }

    /// Whether a hash has lost bits, or will when its page is next coded.
    pub(super) fn is_shortened(&self) -> bool {
        self.dropped > 0
    }

    /// An upper bound on the probability that a hash matches although it was not inserted.
    pub(super) fn false_match_rate(&self) -> f64 {
        (self.coverage as f64 / 2f64.powi(64)).min(1.0)
    }

    /// Stands for the content in a state digest, without reading it.
    pub(super) fn summary(&self) -> [u64; 3] {
        [self.checksum, self.bytes(), u64::from(self.dropped)]
    }

    /// Completes a set that was just deserialized. Returns `false` if it breaks an invariant.
    pub(super) fn restore(&mut self) -> bool {
        let ends = self.pages.keys().skip(1).map(|next| next - 1).chain([u64::MAX]);
        let is_valid = |((&start, page), end): ((&u64, &Page), u64)| {
            let range = shortened(start, page.dropped)..=shortened(end, page.dropped);
            page.dropped <= 64
                && page.bytes() <= PAGE_BYTES
                && page.recent.is_sorted()
                && page.recent.iter().all(|prefix| range.contains(prefix))
                && is_exact(&page.packed, &range)
        };
        if !(self.pages.contains_key(&0) && self.dropped <= 64 && self.pages.iter().zip(ends).all(is_valid)) {
            return false;
        }
        self.bytes = self.pages.values().map(|page| page.bytes() as u64).sum();
        self.coverage = self.pages.values().map(Page::coverage).sum();
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hash(number: u64) -> u64 {
        xxhash_rust::xxh3::xxh3_64(&number.to_le_bytes())
    }

    /// A set of the hashes of `0..len` that never exceeded this size.
    fn filled(len: u64, max_bytes: u64) -> HashSet {
        let mut set = HashSet::default();
        for number in 0..len {
            set.insert(hash(number));
            while set.bytes() > max_bytes && set.can_shrink() {
                set.shrink();
            }
        }
        set
    }

    fn false_matches(set: &HashSet) -> usize {
        (1_000_000..1_004_000).filter(|number| set.contains(hash(*number))).count()
    }

    #[test]
    fn every_inserted_hash_is_found_at_any_size() {
        for max_bytes in [0, 100, 3_000, 20_000, u64::MAX] {
            let set = filled(6_000, max_bytes);
            assert!((0..6_000).all(|number| set.contains(hash(number))), "{max_bytes}");
            assert!(set.bytes() <= max_bytes.max(1));
            let mut restored: HashSet = postcard::from_bytes(&postcard::to_vec(&set).unwrap()).unwrap();
            assert!(restored.restore() && restored == set, "{max_bytes}");
        }
    }

    #[test]
    fn false_matches_follow_the_bits_for_each_hash() {
        let roomy = filled(20_000, 80_000);
        assert!(false_matches(&roomy) == 0 && roomy.false_match_rate() < 1e-5, "32 bits each");
        let tight = filled(20_000, 30_000);
        let found = false_matches(&tight) as f64 / 4_000.0;
        let estimate = tight.false_match_rate();
        assert!(found > 0.0 && found < 0.02 && found < 2.0 * estimate, "12 bits each: {found}, {estimate}");
        assert_eq!(false_matches(&filled(20_000, 0)), 4_000);
    }

    #[test]
    fn a_page_that_could_not_shrink_to_one_byte_is_rejected() {
        for (bits, is_valid) in [(vec![1_u8], true), (vec![1, 0], false)] {
            let packed = postcard::from_bytes(&postcard::to_vec(&(1_u32, 0_u8, bits)).unwrap()).unwrap();
            let pages = BTreeMap::from([(0, Page { dropped: 64, packed, recent: Vec::new() })]);
            assert_eq!(HashSet { pages, dropped: 64, ..HashSet::default() }.restore(), is_valid);
        }
    }

    #[test]
    fn a_page_with_a_hash_outside_its_range_is_rejected() {
        let mut set = filled(1_000, u64::MAX);
        set.pages.get_mut(&0).unwrap().recent.push(u64::MAX);
        assert!(!set.restore());
    }
}
