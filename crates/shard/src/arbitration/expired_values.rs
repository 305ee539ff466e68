//! The expired values that some origin may have renewed without having seen their last change.
//!
//! Such an origin restores the value from its own copy, which lacks that change unless the origin
//! has caught up through the log. So the shard holds the value until every promise has passed its
//! version. If a renewal arrives first, and does not bring all of it back, the value is recorded.
//! A member without a replica has no copy, so its hints need the value until it has promised the
//! expiry. On a healthy cluster a value is held for about a second, and never recorded.
//!
//! The values count toward the quota for filters. One that no longer fits is recorded at once if an
//! origin that may have renewed it is away.
//!
//! Invariant: `order` has each value once, and `bytes` is the sum of their weights.

use crate::limits::{MAX_HELD_VALUE_BYTES, SILENCE_MARGIN_MS};
use crate::origin_filters::OriginFilters;
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::log::tentative::{Dot, Dots, NOTHING_LOGGED, Origin};
use proto::request::conflict_record::{ConflictRecord, Loss};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use storage::state::{Expired, Value, decode_item, encode_item};

/// The memory of a value's two index entries, without its key.
const INDEX_BYTES: u64 = 256;

/// A key, and the birth of one of its values.
type ValueId = (Bytes, u64);

/// An expired value.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Held {
    pub(super) item: Bytes,
    pub(super) version: Timestamp,
    /// The promise that releases it: its version, or its expiry if any member may store hints.
    until: Timestamp,
    /// The tentative writes that the shard had resolved when it expired.
    resolved: Dots,
    /// The memory that is counted for it. Replicas must agree on this.
    weight_bytes: u32,
}

impl Held {
    /// Whether any origin may renew it without having all of it.
    fn is_needed(&self, filters: &OriginFilters, born_ms: u64) -> bool {
        is_needed(filters, born_ms, self.version, self.until)
    }

    /// Whether a copy of this origin with these writes has all weak changes of the others.
    pub(super) fn is_covered_by(&self, includes: &Dots, origin: Origin) -> bool {
        self.resolved.iter().all(|dot| dot.origin == origin || dot.number <= includes.of(dot.origin))
    }
}

/// The expired values of one shard.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct ExpiredValues {
    values: BTreeMap<ValueId, Held>,
    /// The values that this promise releases are held only for silent origins.
    checked: Timestamp,
    /// Derived: the values by the promises that release them, and their memory.
    #[serde(skip)]
    order: BTreeSet<(Timestamp, ValueId)>,
    #[serde(skip)]
    bytes: u64,
}

/// Whether an origin may have seen a value, but not its last version. `silent_since` bounds what
/// the origin has heard of.
fn may_lack(promise: Timestamp, silent_since: Option<Timestamp>, born_ms: u64, version: Timestamp) -> bool {
    promise < version && silent_since.is_none_or(|since| born_ms <= since.wall_ms() + SILENCE_MARGIN_MS)
}

fn is_needed(filters: &OriginFilters, born_ms: u64, version: Timestamp, until: Timestamp) -> bool {
    filters.promises_and_silence().any(|(origin, promise, silent_since)| {
        may_lack(promise, silent_since, born_ms, if origin.is_hints() { until } else { version })
    })
}

impl ExpiredValues {
    /// Holds a value that has just expired, if an origin may have renewed an earlier version.
    pub(super) fn hold(&mut self, expired: &Expired, resolved: &Dots, filters: &OriginFilters) {
        let Expired { key, version, at, past, item: Some(item), .. } = expired else { return };
        let born_ms = past.born_ms();
        // Most strings with an expiry are set once, so an origin that has one has all of it.
        let is_as_set = matches!(item.value, Value::String(_)) && version.wall_ms() == born_ms;
        if is_as_set || item.heap_bytes() > MAX_HELD_VALUE_BYTES {
            return;
        }
        let until = if filters.hint_origins().next().is_some() { *at.max(version) } else { *version };
        if !is_needed(filters, born_ms, *version, until) {
            return;
        }
        let id = (Bytes::copy_from_slice(key), born_ms);
        let weight_bytes =
            u32::try_from(2 * key.len() + item.heap_bytes() + 32 * resolved.len()).unwrap_or(u32::MAX);
        self.remove(&id);
        self.bytes += INDEX_BYTES + u64::from(weight_bytes);
        self.order.insert((until, id.clone()));
        let item = encode_item(key, item);
        self.values
            .insert(id, Held { item, version: *version, until, resolved: resolved.clone(), weight_bytes });
    }

    /// The lowest promise that releases one of them.
    pub(super) fn oldest(&self) -> Option<Timestamp> {
        self.order.first().map(|(until, _)| *until)
    }

    /// Takes the value that a key had when a hint was made.
    pub(super) fn take_alive_at(&mut self, key: &Bytes, time: Timestamp) -> Option<Held> {
        let (id, held) = self.values.range((key.clone(), 0)..=(key.clone(), time.wall_ms())).next_back()?;
        let id = (time < held.until).then(|| id.clone())?;
        self.remove(&id)
    }

    pub(super) fn get(&self, id: &ValueId) -> Option<&Held> {
        self.values.get(id)
    }

    pub(super) fn remove(&mut self, id: &ValueId) -> Option<Held> {
        let held = self.values.remove(id)?;
        self.order.remove(&(held.until, id.clone()));
        self.bytes -= INDEX_BYTES + u64::from(held.weight_bytes);
        Some(held)
    }

    /// Drops the values that no origin can lack any more. Call it after a round of promises.
    pub(crate) fn release(&mut self, filters: &OriginFilters) {
        // Until the summary begins, no snapshot has this table, so it must not change.
        if filters.summary().is_none() {
            return;
        }
        let lowest = filters.promises().map(|(_, promise)| promise).min();
        while let Some((until, id)) = self.order.first().cloned()
            && lowest.is_none_or(|lowest| until <= lowest)
        {
            self.remove(&id);
        }
        let of_present = filters.promises_and_silence().filter(|(.., silent_since)| silent_since.is_none());
        let Some(promised) = of_present.map(|(_, promise, _)| promise).min() else { return };
        let unchecked = self.order.range((self.checked, ValueId::default())..);
        let passed = unchecked.take_while(|(until, _)| *until <= promised);
        let unneeded = passed.filter(|(_, id)| !self.values[id].is_needed(filters, id.1));
        for id in unneeded.map(|(_, id)| id.clone()).collect::<Vec<_>>() {
            self.remove(&id);
        }
        self.checked = promised;
    }

    /// Drops the oldest value at this time. Returns its record if an origin that may have renewed
    /// it without its last change is silent, or has not promised for long.
    pub(crate) fn drop_oldest(&mut self, filters: &OriginFilters, at: Timestamp) -> Option<ConflictRecord> {
        let (_, id) = self.order.first()?.clone();
        let Held { item, version, .. } = self.remove(&id)?;
        let (key, born_ms) = id;
        let is_old = version.wall_ms() + SILENCE_MARGIN_MS < at.wall_ms();
        let (origin, seen, _) = filters.promises_and_silence().find(|(_, promise, silent_since)| {
            (is_old || silent_since.is_some()) && may_lack(*promise, *silent_since, born_ms, version)
        })?;
        let dot = Dot { origin, number: NOTHING_LOGGED };
        let loss = Loss::ExpiredValue { item, was_renewed: false };
        Some(ConflictRecord { key, dot, time: version, seen, at, loss })
    }

    /// About how much memory they occupy.
    #[inline]
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Adds them to a state digest. Replicas may encode equal values differently.
    pub(crate) fn summarize(&self, out: &mut Vec<u64>) {
        let times = self.order.iter().fold(0_u64, |sum, (until, _)| sum.wrapping_add(until.0));
        out.extend([self.checked.0, self.bytes, times]);
    }

    /// Completes a table that was just deserialized. Returns `false` if a value is invalid.
    pub(crate) fn restore(&mut self) -> bool {
        self.order = self.values.iter().map(|(id, held)| (held.until, id.clone())).collect();
        self.bytes = self.values.values().map(|held| INDEX_BYTES + u64::from(held.weight_bytes)).sum();
        self.values.values().all(|held| decode_item(&held.item).is_ok())
    }
}
