//! Copies of what arbitration knows about single keys, for reads of an earlier state.

use super::Arbitration;
use super::commit_times::CommitTimes;
use super::marks::KeyHistory;
use proto::hlc::Timestamp;

/// A key's history at some time, with the bounds of what the shard had forgotten by then.
#[derive(Debug)]
pub(crate) struct SavedHistory {
    history: Option<Box<KeyHistory>>,
    gc_floor: Timestamp,
    compacted: Timestamp,
    commit_times: CommitTimes,
}

impl SavedHistory {
    /// About how much memory it occupies. Most marks of elements are shared.
    pub(crate) fn bytes(&self) -> usize {
        self.history.as_ref().map_or(0, |history| {
            2 * size_of::<KeyHistory>() + history.elements.strong.as_ref().map_or(0, |it| it.unshared_bytes())
        })
    }
}

impl Arbitration {
    /// What it knows about a key now.
    pub(crate) fn save(&self, key: &[u8]) -> SavedHistory {
        let history = self.keys.get(key).map(|history| Box::new(history.clone()));
        let commit_times = self.commit_times.clone();
        SavedHistory { history, gc_floor: self.gc_floor, compacted: self.compacted, commit_times }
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
            mixed_since: self.mixed_since,
            commit_times: self.commit_times.clone(),
            earlier_commit_times: self.earlier_commit_times.clone(),
            planted: self.planted,
            ..Arbitration::default()
        }
    }

    /// Adds to such a copy what `source` knows about a key, or knew when it was `saved`.
    pub(crate) fn copy_key(&mut self, source: &Arbitration, key: &[u8], saved: Option<&SavedHistory>) {
        if let Some(saved) = saved {
            if saved.gc_floor < self.gc_floor {
                (self.gc_floor, self.earlier_commit_times) = (saved.gc_floor, saved.commit_times.clone());
            }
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
