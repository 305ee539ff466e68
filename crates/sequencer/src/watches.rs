//! What the sequencer itself knows about changes of watched keys: the writes of the current batch,
//! and those of recent ones. The shards' votes report all other changes.

use crate::limits::MAX_CONTENDED_KEYS;
use bytes::Bytes;
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::ops::{Watch, Write, keys_of_write};
use std::collections::BTreeMap;

/// The watched keys of a batch, each with whether a request of the batch writes it.
#[derive(Debug, Default)]
pub(crate) struct WatchedKeys(BTreeMap<Bytes, bool>);

impl WatchedKeys {
    /// None of these keys is written yet.
    pub(crate) fn of<'a>(watches: impl Iterator<Item = &'a Watch>) -> WatchedKeys {
        WatchedKeys(watches.map(|watch| (watch.key.clone(), false)).collect())
    }

    /// Records a write of a request that is executed.
    pub(crate) fn note(&mut self, write: &Write) {
        match (!self.0.is_empty()).then(|| keys_of_write(write)) {
            None => {}
            Some(None) => {
                for is_written in self.0.values_mut() {
                    *is_written = true;
                }
            }
            Some(Some(keys)) => {
                for key in keys {
                    self.0.entry(key.clone()).and_modify(|is_written| *is_written = true);
                }
            }
        }
    }

    /// Records that the batch's writes of a key change nothing.
    pub(crate) fn note_unchanged(&mut self, key: &Bytes) {
        if let Some(is_written) = self.0.get_mut(key) {
            *is_written = false;
        }
    }

    /// Whether an earlier request of the batch writes one of these keys.
    pub(crate) fn are_written(&self, watches: &[Watch], planted: Planted) -> bool {
        watches.iter().any(|watch| self.0.get(&watch.key) == Some(&true))
            && !planted.is(Planted::WatchMissesItsBatch)
    }
}

/// The keys that recent batches have both watched and written, each with the commit time.
///
/// Most `EXEC`s on a hot key arrive after another has changed it. No replica may have applied that
/// yet, and without this table each batch would lock their keys and then run again.
#[derive(Debug, Default)]
pub(crate) struct ContendedKeys(BTreeMap<Bytes, Timestamp>);

impl ContendedKeys {
    /// Records a committed batch.
    pub(crate) fn add(&mut self, watched: &WatchedKeys, committed: Timestamp) {
        for (key, _) in watched.0.iter().filter(|(_, is_written)| **is_written) {
            if let Some(at) = self.0.get_mut(key) {
                *at = committed;
                continue;
            }
            if self.0.len() >= MAX_CONTENDED_KEYS {
                self.0.clear();
            }
            // The key may be a slice of a client's buffer.
            self.0.insert(Bytes::copy_from_slice(key), committed);
        }
    }

    /// Whether a batch has written the key since it was watched.
    pub(crate) fn has_changed(&self, watch: &Watch) -> bool {
        let read_at = watch.as_of.max(watch.version.unwrap_or_default());
        self.0.get(&watch.key).is_some_and(|committed| read_at < *committed)
    }
}
