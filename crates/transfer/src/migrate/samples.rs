//! Chooses the keys whose `DUMP` is decoded by `check`, as the copy would decode them.
//!
//! `check` reads everything else with ordinary commands, which do not show how a server encodes a
//! value. Each type and encoding of the source gets its own sample, so that a rare one is not
//! missed.

use crate::limits::{
    MAX_MIGRATION_SAMPLE_BYTES, MAX_MIGRATION_SAMPLED_ENCODINGS, MAX_MIGRATION_SAMPLES_PER_ENCODING,
};
use quartet_client::Bytes;
use std::collections::BTreeMap;

/// Up to this size, no key is preferred to another. The smallest would often be trivial.
const SMALL_BYTES: u64 = MAX_MIGRATION_SAMPLE_BYTES / MAX_MIGRATION_SAMPLES_PER_ENCODING as u64;

/// A key of the source.
#[derive(Debug)]
pub(super) struct Sample {
    pub(super) database: u64,
    pub(super) name: Bytes,
    /// Its memory on the source.
    pub(super) bytes: u64,
}

/// The candidates of each type and encoding, the preferred ones first.
#[derive(Debug, Default)]
pub(super) struct Samples(BTreeMap<String, Vec<Sample>>);

impl Samples {
    /// Considers a key. `encoding` names its type and encoding.
    pub(super) fn offer(&mut self, encoding: String, sample: Sample) {
        if self.0.len() == MAX_MIGRATION_SAMPLED_ENCODINGS && !self.0.contains_key(&encoding) {
            return;
        }
        let candidates = self.0.entry(encoding).or_default();
        let at = candidates.partition_point(|known| known.bytes <= sample.bytes.max(SMALL_BYTES));
        candidates.insert(at, sample);
        candidates.truncate(MAX_MIGRATION_SAMPLES_PER_ENCODING);
    }

    /// Each encoding with its sample, which is empty if all its keys are too large: `DUMP` blocks
    /// the source in proportion to their size.
    pub(super) fn chosen(self) -> impl Iterator<Item = (String, Vec<Sample>)> {
        self.0.into_iter().map(|(encoding, mut candidates)| {
            let mut total_bytes: u64 = 0;
            candidates.retain(|sample| {
                total_bytes = total_bytes.saturating_add(sample.bytes);
                total_bytes <= MAX_MIGRATION_SAMPLE_BYTES
            });
            (encoding, candidates)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_encoding_has_its_own_sample_within_the_limits() {
        let mut samples = Samples::default();
        let mut offer = |encoding: &str, bytes| {
            samples.offer(encoding.to_owned(), Sample { database: 0, name: Bytes::new(), bytes });
        };
        offer("common", MAX_MIGRATION_SAMPLE_BYTES);
        for _ in 0..1_000 {
            offer("common", 100);
        }
        offer("huge", MAX_MIGRATION_SAMPLE_BYTES + 1);
        offer("large", MAX_MIGRATION_SAMPLE_BYTES);
        offer("large", MAX_MIGRATION_SAMPLE_BYTES - 1);
        offer("rare", 5);
        let sizes = |(_, keys): (String, Vec<Sample>)| keys.iter().map(|key| key.bytes).collect();
        let chosen: Vec<Vec<u64>> = samples.chosen().map(sizes).collect();
        let common = vec![100; MAX_MIGRATION_SAMPLES_PER_ENCODING];
        assert_eq!(chosen, [common, vec![], vec![MAX_MIGRATION_SAMPLE_BYTES - 1], vec![5]]);
    }
}
