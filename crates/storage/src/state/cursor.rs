//! The `SCAN` cursor: a slot and a place in it, encoded as a number below 2^53 so that clients can
//! store it as a double.
//!
//! ```text
//! bit   63 … 53 | 52 … 39 | 38 … 12                                  | 11 … 0
//!       zero    | slot    | place (upper 27 bits of xxh3 of the key) | 0xA5C
//! ```
//!
//! The cursor identifies the next place to scan. The server therefore keeps no scan state, a cursor
//! works on every node and across failovers, and a key that exists throughout the scan is returned
//! exactly once. A scan starts with cursor 0 and ends when the server returns 0.
//!
//! Older cursors had the slot in bits 48 to 61 and 48 bits of the hash below it. They are still
//! accepted, so a scan continues across an upgrade. The magnitude of the number distinguishes the
//! two forms, except for old cursors into the first 32 slots. The low bits distinguish those, in
//! all but one case in 4,096.

use proto::ids::Slot;
use proto::limits::SLOT_COUNT;

/// Bits of a key's position in its slot.
const POSITION_BITS: u32 = 48;
/// The upper bits of the position, for which a cursor has room.
const PLACE_BITS: u32 = 27;
const PLACE_SHIFT: u32 = POSITION_BITS - PLACE_BITS;
const MARK_BITS: u32 = 12;
const MARK: u64 = 0xA5C;
const SLOT_SHIFT: u32 = PLACE_BITS + MARK_BITS;

/// Whether two positions in a slot share a place, so that no cursor can point between them.
pub(super) fn is_one_place(a: u64, b: u64) -> bool {
    a >> PLACE_SHIFT == b >> PLACE_SHIFT
}

/// The place where a scan continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cursor {
    slot: Slot,
    position: u64,
}

impl Cursor {
    /// Parses a cursor from a client; `None` if it is invalid.
    pub fn from_number(number: u64) -> Option<Cursor> {
        let slot = number >> SLOT_SHIFT;
        if slot < u64::from(SLOT_COUNT) && number & ((1 << MARK_BITS) - 1) == MARK {
            let place = number >> MARK_BITS & ((1 << PLACE_BITS) - 1);
            return Some(Cursor { slot: Slot(slot as u16), position: place << PLACE_SHIFT });
        }
        let slot = number >> POSITION_BITS;
        let position = number & ((1 << POSITION_BITS) - 1);
        (slot < u64::from(SLOT_COUNT)).then_some(Cursor { slot: Slot(slot as u16), position })
    }

    /// Skips the slots that come before `wanted`. After it, skips to the last slot, where the scan
    /// ends.
    #[must_use]
    pub fn skip_to(self, wanted: Slot) -> Cursor {
        let slot = if self.slot <= wanted { wanted } else { Slot(SLOT_COUNT - 1) };
        self.max(Cursor { slot, position: 0 })
    }

    /// The number for the client.
    pub fn number(self) -> u64 {
        u64::from(self.slot.0) << SLOT_SHIFT | self.position >> PLACE_SHIFT << MARK_BITS | MARK
    }

    /// The next slot to scan.
    pub fn slot(self) -> Slot {
        self.slot
    }

    /// The next position to scan in the slot.
    pub(super) fn position(self) -> u64 {
        self.position
    }

    /// The cursor after the place that contains this position; `None` after the last slot.
    pub(super) fn after(slot: Slot, position: u64) -> Option<Cursor> {
        let next = ((position >> PLACE_SHIFT) + 1) << PLACE_SHIFT;
        if next >> POSITION_BITS == 0 {
            return Some(Cursor { slot, position: next });
        }
        Cursor::after_slot(slot)
    }

    /// The cursor to the front of the next slot; `None` after the last slot.
    pub(super) fn after_slot(slot: Slot) -> Option<Cursor> {
        let next = slot.0 + 1;
        (next < SLOT_COUNT).then_some(Cursor { slot: Slot(next), position: 0 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LAST: Slot = Slot(SLOT_COUNT - 1);

    #[test]
    fn cursors_go_through_places_and_slots_and_end() {
        let cursor = Cursor::after(Slot(5), 41).expect("not the last");
        assert_eq!((cursor.slot(), cursor.position()), (Slot(5), 1 << PLACE_SHIFT));
        let end = (1 << POSITION_BITS) - 1;
        assert_eq!(Cursor::after(Slot(5), end), Cursor::after_slot(Slot(5)));
        assert_eq!(Cursor::after_slot(Slot(5)).map(Cursor::slot), Some(Slot(6)));
        assert_eq!((Cursor::after_slot(LAST), Cursor::after(LAST, end)), (None, None));
        assert_eq!(Cursor::from_number(0), Some(Cursor { slot: Slot(0), position: 0 }));
    }

    #[test]
    fn a_cursor_survives_a_client_that_holds_it_as_a_double() {
        let end = (1 << POSITION_BITS) - 1;
        for cursor in [
            Cursor::after(Slot(0), 0),
            Cursor::after(Slot(511), end),
            Cursor::after(LAST, end - (1 << PLACE_SHIFT)),
        ] {
            let cursor = cursor.expect("not the last");
            let number = cursor.number();
            assert!(number != 0 && number < 1 << 53);
            assert_eq!(number as f64 as u64, number);
            assert_eq!(Cursor::from_number(number), Some(cursor));
        }
    }

    /// A scan that version 0.1.0 began continues where it was. (Its cursors have the slot in bits
    /// 48 to 61 and the position in the 48 bits below.)
    #[test]
    fn cursors_of_the_old_form_are_still_understood() {
        for (slot, position) in
            [(0, 42), (7, 0), (31, 0x1234_5678_9ABC), (32, MARK), (16_383, 0xFFFF_FFFF_FFFF)]
        {
            let cursor = Cursor::from_number(u64::from(slot) << 48 | position).expect("a cursor");
            assert_eq!((cursor.slot(), cursor.position()), (Slot(slot), position));
        }
        assert_eq!(Cursor::from_number(1 << 62), None);
    }
}
