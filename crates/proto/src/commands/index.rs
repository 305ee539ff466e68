//! Finds a row of the table by its name: a hash table that the compiler fills.

use super::table::ROWS;

const SLOTS: usize = 2_048;
const EMPTY: u16 = u16::MAX;
/// No name is longer.
const LONGEST_BYTES: usize = 48;

/// A name whose slot is taken has the next free one.
static PLACES: [u16; SLOTS] = {
    let (mut places, mut row) = ([EMPTY; SLOTS], 0);
    while row < ROWS.len() {
        assert!(ROWS[row].name.len() <= LONGEST_BYTES && row < SLOTS / 2);
        let mut slot = first_slot(ROWS[row].name.as_bytes());
        while places[slot] != EMPTY {
            slot = (slot + 1) % SLOTS;
        }
        places[slot] = row as u16;
        row += 1;
    }
    places
};

const fn first_slot(name: &[u8]) -> usize {
    let (mut hash, mut at) = (0, 0);
    while at < name.len() && at < LONGEST_BYTES {
        hash = (hash * 31 + name[at].to_ascii_lowercase() as usize) % SLOTS;
        at += 1;
    }
    hash
}

/// The place of the row with this name, in any case of letters.
pub(super) fn place_of(name: &[u8]) -> Option<usize> {
    let taken = (first_slot(name)..).map(|slot| PLACES[slot % SLOTS]).take_while(|place| *place != EMPTY);
    taken.map(usize::from).find(|place| ROWS[*place].name.as_bytes().eq_ignore_ascii_case(name))
}
