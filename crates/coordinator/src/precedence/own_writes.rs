//! The acknowledged weak writes of this node's clients that are not known to be resolved.
//!
//! Every worker has a copy of this table. It stores a keyed hash for each key, so a collision can
//! only cause a needless wait.
//!
//! Invariants: each series has an unresolved write. The table has at most `MAX_ORDERED_KEYS` keys.

use crate::limits::MAX_ORDERED_KEYS;
use maps::{GroupMap, IdMap, SmallMap};
use proto::ids::GroupId;
use proto::log::tentative::{Dot, Origin};
use worker::siblings::OwnWrite;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The writes that one origin has accepted for one shard.
#[derive(Debug, Default)]
pub(super) struct Series {
    /// The number of each key's newest write.
    keys: IdMap<u64, u64>,
    /// The newest write whose key did not fit. It counts for every key.
    unnamed: u64,
    newest: u64,
    resolved: u64,
    /// Resolved keys are dropped once this write is resolved, so each is examined at most twice.
    prune_after: u64,
    /// The newest write about which a probe is in flight.
    pub(super) probed: u64,
    /// The newest write for which a request has waited in vain.
    pub(super) missed: u64,
}

impl Series {
    /// Whether a write for which a request has waited in vain is still unresolved.
    pub(super) fn is_stuck(&self) -> bool {
        self.missed > self.resolved
    }
}

#[derive(Debug, Default)]
pub(super) struct OwnWrites {
    /// The seed of the keys' hashes. All workers have the same.
    seed: u64,
    shards: GroupMap<SmallMap<Origin, Series>>,
    keys: usize,
}

impl OwnWrites {
    pub(super) fn new(seed: u64) -> OwnWrites {
        OwnWrites { seed, ..OwnWrites::default() }
    }

    pub(super) fn describe(&self, group: GroupId, dot: Dot, key: &[u8]) -> OwnWrite {
        OwnWrite { group, dot, hash: xxh3_64_with_seed(key, self.seed) }
    }

    /// Adds a write, unless its number is among those up to `resolved`.
    pub(super) fn add(&mut self, OwnWrite { group, dot, hash }: OwnWrite, resolved: u64) {
        if dot.number <= resolved {
            return;
        }
        let shard = self.shards.get_or_insert_with(group, SmallMap::new);
        let series = shard.entry(dot.origin).or_insert_with(|| Series { resolved, ..Series::default() });
        series.newest = series.newest.max(dot.number);
        let known = series.keys.len();
        let number = if self.keys < MAX_ORDERED_KEYS {
            series.keys.entry(hash).or_default()
        } else {
            series.keys.get_mut(&hash).unwrap_or(&mut series.unnamed)
        };
        *number = dot.number.max(*number);
        self.keys += series.keys.len() - known;
    }

    /// Records that a shard has resolved an origin's writes up to this dot.
    pub(super) fn resolve(&mut self, group: GroupId, dot: Dot) {
        let Some(shard) = self.shards.get_mut(&group) else { return };
        let Some(series) = shard.get_mut(&dot.origin).filter(|it| it.resolved < dot.number) else { return };
        series.resolved = dot.number;
        if dot.number >= series.newest {
            self.keys -= series.keys.len();
            shard.remove(&dot.origin);
            if shard.is_empty() {
                self.shards.remove(&group);
            }
        } else if dot.number >= series.prune_after {
            self.keys -= series.keys.len();
            series.keys.retain(|_, number| *number > dot.number);
            series.keys.shrink_to(2 * series.keys.len());
            self.keys += series.keys.len();
            series.prune_after = series.newest;
        }
    }

    /// The shards with writes.
    pub(super) fn groups(&self) -> impl Iterator<Item = GroupId> + use<> {
        self.shards.ids().clone()
    }

    #[inline]
    pub(super) fn has(&self, group: GroupId) -> bool {
        self.shards.contains_key(&group)
    }

    /// The number of keys.
    pub(super) fn len(&self) -> usize {
        self.keys
    }

    /// Each origin's newest unresolved write of a key, or with `None`, of any key of the shard.
    pub(super) fn newest<'a>(
        &'a self,
        group: GroupId,
        key: Option<&'a [u8]>,
    ) -> impl Iterator<Item = Dot> + 'a {
        self.shards.get(&group).into_iter().flat_map(SmallMap::iter).filter_map(move |(origin, series)| {
            let of_key = |key| series.keys.get(&xxh3_64_with_seed(key, self.seed)).copied().unwrap_or(0);
            let number = key.map_or(series.newest, |key| of_key(key).max(series.unnamed));
            (number > series.resolved).then_some(Dot { origin: *origin, number })
        })
    }

    /// The series of a write, unless the write is resolved.
    pub(super) fn series_of(&mut self, group: GroupId, dot: Dot) -> Option<&mut Series> {
        self.shards.get_mut(&group)?.get_mut(&dot.origin).filter(|series| series.resolved < dot.number)
    }

    /// Lets requests wait for a shard's writes again.
    pub(super) fn forget_misses(&mut self, group: GroupId) {
        let Some(shard) = self.shards.get_mut(&group) else { return };
        for series in shard.values_mut() {
            series.missed = 0;
        }
    }

    #[cfg(debug_assertions)]
    pub(super) fn check_invariants(&self) {
        let all = || self.shards.values().flat_map(SmallMap::values);
        assert!(all().all(|series| series.resolved < series.newest), "a resolved series is kept");
        assert_eq!(self.keys, all().map(|it| it.keys.len()).sum::<usize>(), "ordered keys are miscounted");
        assert!(self.keys <= MAX_ORDERED_KEYS, "there are too many ordered keys");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::ids::NodeId;

    const SHARD: GroupId = GroupId(1);

    fn dot(number: u64) -> Dot {
        Dot { origin: Origin::first_of(NodeId(1)), number }
    }

    fn write(table: &mut OwnWrites, number: u64) {
        table.add(table.describe(SHARD, dot(number), &number.to_le_bytes()), 0);
    }

    #[test]
    fn a_write_that_does_not_fit_counts_for_its_shard_until_it_is_resolved() {
        let mut table = OwnWrites::new(7);
        let limit = MAX_ORDERED_KEYS as u64;
        let awaited = |table: &OwnWrites, group| table.newest(group, Some(b"bystander")).next();
        for number in 1..=limit {
            write(&mut table, number);
        }
        assert_eq!(awaited(&table, SHARD), None);
        write(&mut table, limit + 1);
        assert_eq!((awaited(&table, SHARD), awaited(&table, GroupId(2))), (Some(dot(limit + 1)), None));
        table.resolve(SHARD, dot(limit));
        write(&mut table, limit + 2);
        table.resolve(SHARD, dot(limit + 1));
        assert_eq!((awaited(&table, SHARD), table.len()), (None, 1));
    }

    #[test]
    fn a_series_that_never_ends_drops_its_resolved_keys() {
        let mut table = OwnWrites::new(7);
        for number in 1..10_000 {
            write(&mut table, number);
            table.resolve(SHARD, dot(number.saturating_sub(10)));
            assert!(table.len() <= 20);
        }
        table.resolve(SHARD, dot(10_000));
        assert!(!table.has(SHARD));
    }
}
