//! Finds a row by its name, in a hash table that is built at compile time.

use super::table::ROWS;

const SLOT_BITS: u32 = 11;
const SLOTS: usize = 1 << SLOT_BITS;
const EMPTY: u16 = u16::MAX;
/// A name up to this length is compared as one number.
const PACKED_BYTES: usize = 7;

/// The [`packed`] name of each row.
static NAMES: [u64; ROWS.len()] = {
    let mut names = [0; ROWS.len()];
    let mut row = 0;
    while row < ROWS.len() {
        names[row] = packed(ROWS[row].name.as_bytes());
        row += 1;
    }
    names
};

/// Row indexes by hash slot. Collisions are resolved by linear probing.
static INDEXES: [u16; SLOTS] = {
    let mut places = [EMPTY; SLOTS];
    let mut row = 0;
    while row < ROWS.len() {
        assert!(row < SLOTS / 2);
        let mut slot = first_slot(NAMES[row]);
        while places[slot] != EMPTY {
            slot = (slot + 1) % SLOTS;
        }
        places[slot] = row as u16;
        row += 1;
    }
    places
};

/// The length of a name, followed by its last bytes in lower case. Subcommands differ at their
/// ends.
#[inline]
const fn packed(name: &[u8]) -> u64 {
    let mut word = name.len() as u64;
    let mut at = name.len().saturating_sub(PACKED_BYTES);
    while at < name.len() {
        word = word << 8 | name[at].to_ascii_lowercase() as u64;
        at += 1;
    }
    word
}

#[inline]
const fn first_slot(packed: u64) -> usize {
    (packed.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (u64::BITS - SLOT_BITS)) as usize
}

/// The index of the row with this name, ignoring case.
#[inline]
pub(super) fn index_of(name: &[u8]) -> Option<usize> {
    let word = packed(name);
    let taken = (first_slot(word)..).map(|slot| INDEXES[slot % SLOTS]).take_while(|place| *place != EMPTY);
    let has_name =
        |row: usize| name.len() <= PACKED_BYTES || ROWS[row].name.as_bytes().eq_ignore_ascii_case(name);
    taken.map(usize::from).find(|row| NAMES[*row] == word && has_name(*row))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_row_is_found_by_its_name_and_no_other() {
        for (at, row) in ROWS.iter().enumerate() {
            assert_eq!(index_of(row.name.to_ascii_uppercase().as_bytes()), Some(at), "{}", row.name);
            for other in
                [format!("\0{}", row.name), format!("{}\0", row.name), format!("?{}", &row.name[1..])]
            {
                assert_eq!(index_of(other.as_bytes()), None, "{other:?}");
            }
        }
        assert_eq!(index_of(b""), None);
    }
}
