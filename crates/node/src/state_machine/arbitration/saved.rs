//! Copies of what arbitration knows about single keys, for reads of an earlier state.

use super::Arbitration;
use super::marks::KeyHistory;
use proto::hlc::Timestamp;

/// A key's history at some time, with the bounds of what the shard had forgotten by then.
#[derive(Debug)]
pub(crate) struct SavedHistory {
    history: Option<Box<KeyHistory>>,
    gc_floor: Timestamp,
    compacted: Timestamp,
}

impl SavedHistory {
    /// About how much memory it occupies. The marks of elements are shared.
    pub(crate) fn bytes(&self) -> usize {
        self.history.as_ref().map_or(0, |_| 2 * size_of::<KeyHistory>())
    }
}

impl Arbitration {
    /// What it knows about a key now.
    pub(crate) fn save(&self, key: &[u8]) -> SavedHistory {
        let history = self.keys.get(key).map(|history| Box::new(history.clone()));
        SavedHistory { history, gc_floor: self.gc_floor, compacted: self.compacted }
    }

    /// A copy of the part that concerns all keys.
    pub(crate) fn without_keys(&self) -> Arbitration {
        Arbitration {
            gc_floor: self.gc_floor,
            flushed: self.flushed,
            compacted: self.compacted,
            flushed_databases: self.flushed_databases.clone(),
            watermarks: self.watermarks.clone(),
            rules: self.rules,
            planted: self.planted,
            ..Arbitration::default()
        }
    }

    /// Adds to such a copy what `source` knows about a key, or knew when it was `saved`.
    pub(crate) fn copy_key(&mut self, source: &Arbitration, key: &[u8], saved: Option<&SavedHistory>) {
        if let Some(saved) = saved {
            self.gc_floor = self.gc_floor.min(saved.gc_floor);
            self.compacted = self.compacted.min(saved.compacted);
        }
        if let Some(history) = saved.map_or_else(|| source.keys.get(key), |saved| saved.history.as_deref()) {
            self.keys.put(key, history.clone());
        }
        if let Some((dots, folded)) = source.slots.of(key) {
            self.slots.keep(key, dots, folded);
        }
    }

    /// A copy of the part that concerns this key, for speculative writes.
    pub(super) fn excerpt(&self, key: &[u8]) -> Arbitration {
        let mut excerpt = self.without_keys();
        excerpt.copy_key(self, key, None);
        excerpt
    }
}
