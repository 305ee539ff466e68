//! The request IDs of clients that no longer fit in the table, as hashes.
//!
//! Hashes are collected in *generations*. A generation is sealed into a sorted array once it is
//! large or spans a minute, and is dropped when its newest client has been idle for the retention
//! time. Over quota, the generation with the longest hashes drops the last byte of each.
//!
//! Invariant: an ID matches for at least the retention time. Shortened hashes can also match IDs
//! that were never added, which is the only way to keep that promise in bounded memory.

use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::limits::IDEMPOTENT_REPLY_RETENTION_MS;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// The bytes of a hash that has not been shortened.
const FULL_WIDTH: usize = size_of::<u64>();
/// The longest time between the clients of one generation. An ID may match for that much longer.
const GENERATION_MS: u64 = 60_000;
/// The open generation is sealed at this fraction of the quota.
const OPEN_SHARE: u64 = 16;
/// The memory that is counted for a hash of the open generation, a floor and a sealed generation.
const OPEN_HASH_BYTES: u64 = 16;
const FLOOR_BYTES: u64 = 32;
const GENERATION_BYTES: u64 = 96;

/// How certain it is that an ID was added.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Match {
    /// Only a shortened hash matches.
    Prefix,
    Whole,
}

/// By the hash of a client's name: the number below which its IDs had left its window.
type Floors = BTreeMap<u64, u64>;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct IdHashes {
    /// By their `last`, the oldest first.
    sealed: Vec<Sealed>,
    open: Option<Open>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Open {
    /// The earliest and the latest time at which one of its clients last wrote.
    first: Timestamp,
    last: Timestamp,
    hashes: BTreeSet<u64>,
    floors: Floors,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Sealed {
    last: Timestamp,
    /// The bytes of each prefix. With none left, every ID matches.
    width: usize,
    /// The leading bytes of the big-endian hashes, in ascending order.
    prefixes: Bytes,
    floors: Floors,
}

fn hash_of(name: &[u8], number: u64) -> u64 {
    xxh3_64_with_seed(name, number)
}

impl Open {
    fn bytes(&self) -> u64 {
        self.hashes.len() as u64 * OPEN_HASH_BYTES + self.floors.len() as u64 * FLOOR_BYTES
    }

    fn seal(self) -> Sealed {
        let prefixes = self.hashes.iter().map(|hash| hash.to_be_bytes()).collect::<Vec<_>>().concat();
        Sealed { last: self.last, width: FULL_WIDTH, prefixes: prefixes.into(), floors: self.floors }
    }
}

impl Sealed {
    fn bytes(&self) -> u64 {
        GENERATION_BYTES + self.prefixes.len() as u64 + self.floors.len() as u64 * FLOOR_BYTES
    }

    fn len(&self) -> usize {
        self.prefixes.len().checked_div(self.width).unwrap_or(1)
    }

    fn contains(&self, hash: u64) -> bool {
        let wanted = &hash.to_be_bytes()[..self.width];
        let (mut low, mut high) = (0, self.len());
        while low < high {
            let middle = low.midpoint(high);
            match self.prefixes[middle * self.width..][..self.width].cmp(wanted) {
                std::cmp::Ordering::Less => low = middle + 1,
                std::cmp::Ordering::Equal => return true,
                std::cmp::Ordering::Greater => high = middle,
            }
        }
        false
    }

    fn shorten(&mut self) {
        let width = self.width - 1;
        let mut shorter: Vec<&[u8]> = self.prefixes.chunks_exact(self.width).map(|it| &it[..width]).collect();
        shorter.dedup();
        self.prefixes = shorter.concat().into();
        self.width = width;
        if width == 0 {
            self.floors.clear();
        }
    }
}

impl IdHashes {
    /// Adds a client that last wrote at `last`: its window of numbers, and the floor below it.
    pub(super) fn add(
        &mut self,
        name: &[u8],
        numbers: impl Iterator<Item = u64>,
        floor: u64,
        last: Timestamp,
    ) {
        if self.open.as_ref().is_some_and(|open| open.first.wall_ms() + GENERATION_MS <= last.wall_ms()) {
            self.seal();
        }
        let open = self.open.get_or_insert_with(|| Open {
            first: last,
            last,
            hashes: BTreeSet::new(),
            floors: Floors::new(),
        });
        open.last = open.last.max(last);
        open.hashes.extend(numbers.map(|number| hash_of(name, number)));
        if floor > 0 {
            let known = open.floors.entry(xxh3_64(name)).or_default();
            *known = floor.max(*known);
        }
    }

    fn seal(&mut self) {
        self.sealed.extend(take(&mut self.open).map(Open::seal));
        self.sealed.sort_by_key(|generation| generation.last);
    }

    /// Shortens hashes until they fit in the quota.
    pub(super) fn fit(&mut self, quota_bytes: u64) {
        if self.open.as_ref().is_some_and(|open| open.bytes() >= quota_bytes / OPEN_SHARE) {
            self.seal();
        }
        while self.bytes() > quota_bytes {
            // Of equal ones, this is the oldest.
            match self.sealed.iter_mut().rev().max_by_key(|generation| generation.width) {
                Some(widest) if widest.width > 0 => widest.shorten(),
                _ => break,
            }
        }
    }

    pub(super) fn find(&self, name: &[u8], number: u64) -> Option<Match> {
        let hash = hash_of(name, number);
        if self.open.as_ref().is_some_and(|open| open.hashes.contains(&hash)) {
            return Some(Match::Whole);
        }
        let matching = self.sealed.iter().filter(|generation| generation.contains(hash));
        matching.map(|it| if it.width == FULL_WIDTH { Match::Whole } else { Match::Prefix }).max()
    }

    /// The highest floor with which this client was added.
    pub(super) fn floor(&self, name: &[u8]) -> u64 {
        let hash = xxh3_64(name);
        let floors = self.sealed.iter().map(|it| &it.floors).chain(self.open.iter().map(|it| &it.floors));
        floors.filter_map(|floors| floors.get(&hash).copied()).max().unwrap_or(0)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.open.is_none() && self.sealed.is_empty()
    }

    /// Drops the generations whose clients have all been idle for too long at `now`.
    pub(super) fn age(&mut self, now: Timestamp) {
        let is_old = |last: Timestamp| last.wall_ms() + IDEMPOTENT_REPLY_RETENTION_MS <= now.wall_ms();
        while self.sealed.first().is_some_and(|generation| is_old(generation.last)) {
            self.sealed.remove(0);
        }
        self.open.take_if(|open| is_old(open.last));
    }

    /// Changes all times, in a way that keeps their order.
    pub(super) fn shift(&mut self, later: impl Fn(Timestamp) -> Timestamp) {
        self.sealed.iter_mut().for_each(|generation| generation.last = later(generation.last));
        if let Some(open) = &mut self.open {
            (open.first, open.last) = (later(open.first), later(open.last));
        }
    }

    /// Adds the IDs of another shard.
    pub(super) fn join(&mut self, other: &IdHashes) {
        self.sealed.extend(other.sealed.iter().cloned().chain(other.open.clone().map(Open::seal)));
        self.seal();
    }

    pub(super) fn bytes(&self) -> u64 {
        self.open.as_ref().map_or(0, Open::bytes) + self.sealed.iter().map(Sealed::bytes).sum::<u64>()
    }

    /// An upper bound on the probability that a new ID matches.
    pub(super) fn false_match_rate(&self) -> f64 {
        self.sealed.iter().map(|it| it.len() as f64 / (1_u128 << (8 * it.width)) as f64).sum()
    }

    /// Whether decoded hashes can be searched.
    pub(super) fn is_valid(&self) -> bool {
        self.sealed.iter().all(|generation| generation.width <= FULL_WIDTH)
    }
}

#[cfg(debug_assertions)]
impl IdHashes {
    pub(super) fn check_invariants(&self) {
        assert!(self.sealed.is_sorted_by_key(|generation| generation.last), "generations are out of order");
        for generation in self.sealed.iter().filter(|generation| generation.width > 0) {
            let prefixes = generation.prefixes.chunks_exact(generation.width);
            assert!(prefixes.remainder().is_empty() && prefixes.is_sorted(), "a search could miss a hash");
        }
    }
}
