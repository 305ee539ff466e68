//! Finds a row by its name, in a hash table that is built at compile time.

use super::table::ROWS;

const SLOTS: usize = 2_048;
const EMPTY: u16 = u16::MAX;
/// The maximum length of a name.
const MAX_NAME_BYTES: usize = 48;

/// Row indexes by hash slot. Collisions are resolved by linear probing.
static INDEXES: [u16; SLOTS] = {
    let mut places = [EMPTY; SLOTS];
    let mut row = 0;
    while row < ROWS.len() {
        assert!(ROWS[row].name.len() <= MAX_NAME_BYTES && row < SLOTS / 2);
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
    let mut hash = 0;
    let mut at = 0;
    while at < name.len() && at < MAX_NAME_BYTES {
        hash = (hash * 31 + name[at].to_ascii_lowercase() as usize) % SLOTS;
        at += 1;
    }
    hash
}

/// The index of the row with this name, ignoring case.
pub(super) fn index_of(name: &[u8]) -> Option<usize> {
    let taken = (first_slot(name)..).map(|slot| INDEXES[slot % SLOTS]).take_while(|place| *place != EMPTY);
    taken.map(usize::from).find(|place| ROWS[*place].name.as_bytes().eq_ignore_ascii_case(name))
}
