//! Per-slot summaries of dropped key histories.
//!
//! Soon every slot has a time, but hardly any has dots. They are stored separately, so that finding
//! dots needs no pass over all slots. Snapshots store both together.

use proto::hlc::Timestamp;
use proto::log::tentative::Dots;
use proto::values::slots::slot_of;
use serde::{Deserialize, Serialize, Serializer};
use std::collections::BTreeMap;

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(from = "Vec<(u16, Timestamp, Dots)>")]
pub(super) struct SlotDependencies {
    /// Dots that left the histories were resolved by then.
    folded: BTreeMap<u16, Timestamp>,
    /// Dots of histories that were dropped while they still had some.
    dots: BTreeMap<u16, Dots>,
}

static NO_DOTS: Dots = Dots::NONE;

impl SlotDependencies {
    pub(super) fn is_empty(&self) -> bool {
        self.folded.is_empty()
    }

    pub(super) fn have_dots(&self) -> bool {
        !self.dots.is_empty()
    }

    /// The summary of this key's slot.
    pub(super) fn of(&self, key: &[u8]) -> Option<(&Dots, Timestamp)> {
        let slot = slot_of(key).0;
        Some((self.dots_of(slot), *self.folded.get(&slot)?))
    }

    fn dots_of(&self, slot: u16) -> &Dots {
        self.dots.get(&slot).unwrap_or(&NO_DOTS)
    }

    /// Adds dots and a time to the summary of this key's slot.
    pub(super) fn keep(&mut self, key: &[u8], dots: &Dots, folded: Timestamp) {
        if folded > Timestamp::ZERO || !dots.is_empty() {
            self.join(slot_of(key).0, dots, folded);
        }
    }

    /// Takes all dots out. The caller joins those that still count.
    pub(super) fn take_dots(&mut self) -> BTreeMap<u16, Dots> {
        std::mem::take(&mut self.dots)
    }

    pub(super) fn join(&mut self, slot: u16, dots: &Dots, folded: Timestamp) {
        let known = self.folded.entry(slot).or_default();
        *known = folded.max(*known);
        if !dots.is_empty() {
            self.dots.entry(slot).or_default().join(dots);
        }
    }
}

impl From<Vec<(u16, Timestamp, Dots)>> for SlotDependencies {
    fn from(slots: Vec<(u16, Timestamp, Dots)>) -> SlotDependencies {
        let mut marks = SlotDependencies::default();
        for (slot, folded, dots) in slots {
            marks.join(slot, &dots, folded);
        }
        marks
    }
}

impl Serialize for SlotDependencies {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.folded.iter().map(|(slot, folded)| (slot, folded, self.dots_of(*slot))))
    }
}

#[cfg(debug_assertions)]
impl SlotDependencies {
    pub(super) fn check_invariants(&self, check_dots: &dyn Fn(&Dots)) {
        for (slot, dots) in &self.dots {
            assert!(self.folded.contains_key(slot), "readers and snapshots would miss a slot's dots");
            assert!(!dots.is_empty(), "a slot without dots keeps the gc floor moving");
            check_dots(dots);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::ids::NodeId;
    use proto::log::tentative::{Dot, Origin};

    #[test]
    fn in_snapshots_each_slot_has_its_time_and_then_its_dots() {
        let stored = [2, 3, 40, 0, 5, 0, 1, 2, 0, 1, 7];
        let mut marks = SlotDependencies::default();
        marks.join(
            5,
            &Dots::from_iter([Dot { origin: Origin::first_of(NodeId(2)), number: 7 }]),
            Timestamp::ZERO,
        );
        marks.join(3, &Dots::NONE, Timestamp(40));
        assert_eq!(postcard::to_vec(&marks), Ok(stored.to_vec()));
        assert_eq!(postcard::from_bytes(&stored), Ok(marks));
    }
}
