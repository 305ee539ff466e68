//! Lets the workers of a node evict as if they had one sample.
//!
//! After each sample, a worker sends its siblings the quantiles of its ranks. The *threshold* is
//! the rank below which an eighth of the node's evictable bytes lie. A worker evicts only keys up
//! to it, and its share of the eviction is its part of those bytes.
//!
//! A sibling without a recent sample counts as having the least valuable keys, so the others wait
//! for it. It is left out once it has made writes wait for too long, as during a slow command.

use super::SPARING_TIMEOUT;
use super::sampling::CANDIDATES_PER_VICTIM;
use maps::SmallMap;
use proto::ids::CoreId;
use proto::time::Mono;
use std::sync::Arc;
use std::time::Duration;
use worker::memory::Workers;
use worker::siblings::{QUANTILES, Rank, Ranks};

/// How long a sample describes a worker's keys.
const LIFETIME: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
struct Sibling {
    sample: Option<(Mono, Arc<Ranks>)>,
    /// Since when writes have waited for its next sample.
    awaited_since: Option<Mono>,
}

/// The last samples of a worker's siblings.
#[derive(Debug, Default)]
pub(super) struct Threshold {
    siblings: SmallMap<CoreId, Sibling>,
}

impl Threshold {
    pub(super) fn record(&mut self, from: CoreId, ranks: Arc<Ranks>, now: Mono) {
        self.siblings.insert(from, Sibling { sample: Some((now, ranks)), awaited_since: None });
    }

    /// Notes that writes wait while this worker leaves the eviction to its siblings.
    pub(super) fn await_siblings(&mut self, workers: &Workers, now: Mono) {
        for (id, _) in workers.siblings() {
            self.siblings.entry(*id).or_default().awaited_since.get_or_insert(now);
        }
    }

    /// Notes that memory is no longer short.
    pub(super) fn rest(&mut self) {
        for sibling in self.siblings.values_mut() {
            sibling.awaited_since = None;
        }
    }

    /// The threshold, and the siblings' bytes up to it.
    pub(super) fn find(&self, own: &Ranks, workers: &Workers, now: Mono) -> (Rank, u64) {
        let mut parts = Vec::new();
        for (id, usage) in workers.siblings().filter(|(_, usage)| usage.keys > 0) {
            match self.siblings.get(id) {
                Some(Sibling { awaited_since: Some(since), .. }) if now - *since >= SPARING_TIMEOUT => {}
                Some(Sibling { sample: Some((at, ranks)), .. }) if now - *at < LIFETIME => {
                    parts.extend(ranks.quantiles.map(|rank| (rank, ranks.bytes, true)));
                }
                _ => parts.push((Rank::default(), usage.data_bytes * QUANTILES as u64, true)),
            }
        }
        if parts.iter().all(|(_, bytes, _)| *bytes == 0) {
            return ((u8::MAX, u64::MAX), 0);
        }
        parts.extend(own.quantiles.map(|rank| (rank, own.bytes, false)));
        parts.sort_unstable();
        let wanted =
            parts.iter().map(|(_, bytes, _)| bytes).sum::<u64>().div_ceil(CANDIDATES_PER_VICTIM as u64);
        let mut threshold = Rank::default();
        let mut below = 0;
        let mut elsewhere = 0;
        for (rank, bytes, is_elsewhere) in parts {
            if below >= wanted && rank > threshold {
                break;
            }
            threshold = rank;
            below += bytes;
            elsewhere += if is_elsewhere { bytes } else { 0 };
        }
        (threshold, elsewhere / QUANTILES as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use worker::memory::WorkerUsage;

    #[test]
    fn the_worker_with_most_data_spares_its_hot_keys_until_its_sibling_is_overdue() {
        let ranks = |first: u32, bytes| Ranks::of((first..first + 32).map(|at| (0, at.into())), bytes);
        let hot = ranks(101, 3_000);
        let now = Mono(0);
        let mut threshold = Threshold::default();
        let mut workers = Workers::default();
        workers.set_sibling(CoreId(1), WorkerUsage { data_bytes: 1_000, keys: 32, ..WorkerUsage::default() });
        assert!(!hot.reach(threshold.find(&hot, &workers, now).0), "the sibling has not sampled yet");
        threshold.record(CoreId(1), Arc::new(ranks(1, 1_000)), now);
        assert_eq!(threshold.find(&hot, &workers, now + SPARING_TIMEOUT), ((0, 16), 500));
        threshold.await_siblings(&workers, now);
        assert!(hot.reach(threshold.find(&hot, &workers, now + SPARING_TIMEOUT).0));
    }
}
