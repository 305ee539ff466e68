//! Finds the unresolved writes of single keys.

use super::{Unresolved, UnresolvedWrite, is_expiring};
use bytes::Bytes;
use proto::ops::single_key;
use proto::tentative::{Dot, Dots, Operation, Origin};
use shard::arbitration::overlay::Held;
use std::collections::BTreeSet;
use xxhash_rust::xxh3::xxh3_64;

impl Unresolved {
    /// An origin's writes of a key with numbers above `after` and up to `up_to`.
    pub(in crate::tentative) fn of_origin<'a>(
        &'a self,
        key: &Bytes,
        origin: Origin,
        after: u64,
        up_to: u64,
    ) -> impl DoubleEndedIterator<Item = &'a UnresolvedWrite> {
        let (hash, place) = (xxh3_64(key), |number| Dot { origin, number });
        let alike =
            (after < up_to).then(|| self.by_key.range((hash, place(after + 1))..=(hash, place(up_to))));
        let held = alike.unwrap_or_default().filter_map(|(_, dot)| self.get(*dot));
        held.filter(move |held| single_key(&held.operation.write) == Some(key))
    }

    /// Those of them that are not retries.
    pub(in crate::tentative) fn first_attempts<'a>(
        &'a self,
        key: &Bytes,
        origin: Origin,
        after: u64,
        up_to: u64,
    ) -> impl DoubleEndedIterator<Item = &'a UnresolvedWrite> {
        self.of_origin(key, origin, after, up_to).filter(|held| !self.is_retry(&held.operation))
    }

    /// Whether a write's origin knows of an earlier attempt, so that this one has no effect.
    pub(in crate::tentative) fn is_retry(&self, write: &Operation) -> bool {
        let is_attempt = |dot| self.get(dot).is_some_and(|held| held.operation.client == write.client);
        write.client.is_some()
            && (write.details.as_ref().is_some_and(|details| details.is_repeat)
                || self.retries.earlier(write).any(is_attempt))
    }

    fn in_order<'a>(&'a self, writes: impl Iterator<Item = &'a UnresolvedWrite>) -> Vec<Held<'a>> {
        let with_lifetime = |held: &'a UnresolvedWrite| Held {
            operation: &held.operation,
            lifetime: self.lifetime_of(&held.operation),
            took_effect: false,
        };
        let mut writes: Vec<Held<'a>> = writes.map(with_lifetime).collect();
        writes.sort_unstable_by_key(|held| held.operation.stamp());
        writes
    }

    /// The durable writes of a key that these dots do not cover, in the order of their stamps.
    /// Those of the origin `unsure` count even if they are not durable yet.
    pub fn visible(&self, key: &Bytes, after: &Dots, unsure: Option<Origin>) -> Vec<Held<'_>> {
        self.visible_up_to(key, after, unsure, |_| u64::MAX)
    }

    /// The same, up to a number for each origin.
    pub(in crate::tentative) fn visible_up_to(
        &self,
        key: &Bytes,
        after: &Dots,
        unsure: Option<Origin>,
        last_of: impl Fn(Origin) -> u64,
    ) -> Vec<Held<'_>> {
        if self.count == 0 {
            return Vec::new();
        }
        self.in_order(self.origins().flat_map(|origin| {
            let writes = self.of_origin(key, origin, after.of(origin), last_of(origin));
            writes.take_while(move |held| held.is_durable || unsure == Some(origin))
        }))
    }

    /// The writes of a key that these dots cover, in the order of their stamps.
    pub(in crate::tentative) fn covered_by(&self, key: &Bytes, dots: &Dots) -> Vec<Held<'_>> {
        self.in_order(dots.iter().flat_map(|dot| self.of_origin(key, dot.origin, 0, dot.number)))
    }

    /// Whether a key has more than this many writes. Keys with the same hash count together.
    pub(in crate::tentative) fn has_more_of_key(&self, key: &Bytes, count: usize) -> bool {
        let hash = xxh3_64(key);
        let mut from_here = self.by_key.range((hash, Dot { origin: Origin::default(), number: 0 })..);
        from_here.nth(count).is_some_and(|(of, _)| *of == hash)
    }

    /// The newest write of a key from each origin, unless these dots cover it.
    pub(in crate::tentative) fn newest_after<'a>(
        &'a self,
        key: &'a Bytes,
        after: &'a Dots,
    ) -> impl Iterator<Item = &'a Operation> {
        let newest = |origin| self.of_origin(key, origin, after.of(origin), u64::MAX).next_back();
        self.origins().filter_map(newest).map(|held| &*held.operation)
    }

    /// Whether a key has a write that these dots do not cover.
    pub(in crate::tentative) fn has_key_after(&self, key: &Bytes, after: &Dots) -> bool {
        self.count > 0 && self.newest_after(key, after).next().is_some()
    }

    /// Whether such a write continues a value that still lives at this time.
    pub(in crate::tentative) fn continues(&self, key: &Bytes, after: &Dots, now_ms: u64) -> bool {
        let lives =
            |operation: &Operation| self.lifetime_of(operation).is_some_and(|it| !it.is_over_at(now_ms));
        let newest = |origin| self.first_attempts(key, origin, after.of(origin), u64::MAX).next_back();
        self.origins()
            .filter_map(newest)
            .any(|held| held.operation.found().is_some() && lives(&held.operation))
    }

    /// Whether any write found a value that expires, or renews one.
    pub(in crate::tentative) fn has_expiring(&self) -> bool {
        self.expiring > 0
    }

    /// The keys of those writes.
    pub(in crate::tentative) fn expiring_keys(&self) -> BTreeSet<&Bytes> {
        let all =
            self.by_origin.values().filter(|_| self.has_expiring()).flat_map(|it| it.operations.values());
        all.filter(|held| is_expiring(&held.operation))
            .filter_map(|held| single_key(&held.operation.write))
            .collect()
    }
}
