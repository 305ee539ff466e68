//! Sets of hash slots, as the primaries of a source cluster own them.

use proto::commands::number::parse_u64;
use proto::limits::SLOT_COUNT;
use proto::values::slots::slot_of;
use quartet_client::Bytes;
use serde::{Deserialize, Serialize};

/// Ranges of slots, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Slots(pub(super) Vec<(u16, u16)>);

impl Slots {
    /// The slots for which the condition holds.
    pub(super) fn matching(condition: impl Fn(u16) -> bool) -> Slots {
        let mut ranges: Vec<(u16, u16)> = Vec::new();
        for slot in (0..SLOT_COUNT).filter(|slot| condition(*slot)) {
            match ranges.last_mut() {
                Some((_, last)) if *last + 1 == slot => *last = slot,
                _ => ranges.push((slot, slot)),
            }
        }
        Slots(ranges)
    }

    /// The ranges in the arguments of a command: the first and last slot of each, and then perhaps
    /// options.
    pub(super) fn of_arguments(arguments: &[Bytes]) -> Slots {
        let range = |[first, last]: &[Bytes; 2]| Some(parse_u64(first)?..=parse_u64(last)?);
        let ranges: Vec<_> = arguments.as_chunks::<2>().0.iter().map_while(range).collect();
        Slots::matching(|slot| ranges.iter().any(|range| range.contains(&slot.into())))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.0.iter().map(|(first, last)| (*first..=*last).len()).sum()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = u16> {
        self.0.iter().flat_map(|(first, last)| *first..=*last)
    }

    pub(super) fn has(&self, slot: u16) -> bool {
        self.0.get(self.0.partition_point(|(_, last)| *last < slot)).is_some_and(|(first, _)| *first <= slot)
    }

    pub(super) fn has_key(&self, key: &[u8]) -> bool {
        !self.is_empty() && self.has(slot_of(key).0)
    }
}
