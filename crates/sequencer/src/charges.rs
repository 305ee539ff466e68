//! Counts what shipping calls to each large key has cost. Once that exceeds its size, the sequencer
//! copies the key, and later batches use the copy.
//!
//! A direct write would outdate that copy, so it also clears the charge. A queue with a direct
//! producer is therefore never copied.

use crate::limits::MAX_CHARGED_KEYS;
use bytes::Bytes;
use maps::SmallMap;
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::log::batch::BatchId;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(crate) struct Charges {
    by_key: BTreeMap<Bytes, Charge>,
    /// For each shard, the last batch that has written such keys, until the shard has applied it.
    written: SmallMap<GroupId, (BatchId, Vec<Bytes>)>,
}

#[derive(Debug)]
struct Charge {
    cost_bytes: u64,
    size_bytes: u64,
    /// A later version is that of a direct write.
    explained_until: Timestamp,
}

impl Charges {
    pub(crate) fn is_empty(&self) -> bool {
        self.by_key.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.by_key.len()
    }

    /// The size of a key at its last answer, if it was large.
    pub(crate) fn size_of(&self, key: &[u8]) -> Option<u64> {
        self.by_key.get(key).map(|charge| charge.size_bytes)
    }

    pub(crate) fn cost_of(&self, key: &[u8]) -> u64 {
        self.by_key.get(key).map_or(0, |charge| charge.cost_bytes)
    }

    /// Records an answer for this version of a key.
    pub(crate) fn add(&mut self, key: &[u8], version: Timestamp, size_bytes: u64, mut cost_bytes: u64) {
        match self.by_key.get(key) {
            Some(known) if version <= known.explained_until => cost_bytes += known.cost_bytes,
            None if self.by_key.len() >= MAX_CHARGED_KEYS => *self = Charges::default(),
            _ => {}
        }
        // The key may be a slice of a client's buffer.
        self.by_key
            .insert(Bytes::copy_from_slice(key), Charge { cost_bytes, size_bytes, explained_until: version });
    }

    pub(crate) fn remove(&mut self, key: &[u8]) {
        self.by_key.remove(key);
    }

    /// A batch that has written this key is committed.
    pub(crate) fn note_written(&mut self, key: &[u8], group: GroupId, id: BatchId) {
        let Some((key, _)) = self.by_key.get_key_value(key) else { return };
        let (batch, keys) = self.written.entry(group).or_default();
        if std::mem::replace(batch, id) != id {
            keys.clear();
        }
        keys.push(key.clone());
    }

    /// Learns the last batch that a shard has applied, and when it did.
    pub(crate) fn resolve(&mut self, group: GroupId, previous: Option<(BatchId, Timestamp)>) {
        let Some((_, at)) =
            previous.filter(|(id, _)| self.written.get(&group).is_some_and(|(of, _)| of == id))
        else {
            return;
        };
        for key in self.written.remove(&group).unwrap_or_default().1 {
            self.by_key.entry(key).and_modify(|charge| charge.explained_until = at);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_charge_outlasts_the_writes_of_batches_but_no_direct_one() {
        let mut charges = Charges::default();
        let group = GroupId(2);
        let id = BatchId::default();
        charges.add(b"k", Timestamp(1), 900, 10);
        charges.note_written(b"k", group, id);
        charges.resolve(group, Some((id, Timestamp(5))));
        charges.add(b"k", Timestamp(5), 900, 10);
        assert_eq!(charges.cost_of(b"k"), 20);
        charges.add(b"k", Timestamp(6), 900, 10);
        assert_eq!((charges.cost_of(b"k"), charges.size_of(b"k")), (10, Some(900)));
    }
}
