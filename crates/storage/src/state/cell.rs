//! Cells: the names, values and numbers in a packed byte string.
//!
//! The first byte of a cell determines its form and, except for long text, its size. Skipping a
//! cell therefore reads one byte.
//!
//! ```text
//! 0x00 to 0x7F | text of that length
//! 0x80 to 0xED |                            the integers 0 to 109
//! 0xEE to 0xF5 | n, in 1 to 8 bytes le      a larger integer n
//! 0xF6 to 0xFD | !n, in 1 to 8 bytes le     a negative integer n
//! 0xFE         | length u16 le | text
//! ```
//!
//! Invariant: a cell has exactly one encoding. Cells exist only in memory, so this may change
//! freely.

use super::piece::Piece;
use super::weight;
use proto::commands::number::parse_i64;

const SMALL: u8 = 0x80;
const POSITIVE: u8 = 0xEE;
const NEGATIVE: u8 = 0xF6;
const LONG_TEXT: u8 = 0xFE;
/// The most bytes of a cell apart from its text.
const MAX_HEAD_BYTES: usize = 9;

/// The content of a cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cell<'a> {
    Integer(i64),
    Text(&'a [u8]),
}

impl<'a> Cell<'a> {
    /// The cell for these bytes: an integer if they are its canonical text.
    #[inline]
    pub(super) fn of(content: &'a [u8]) -> Cell<'a> {
        parse_i64(content).map_or(Cell::Text(content), Cell::Integer)
    }

    /// The bytes that [`Cell::of`] was given.
    #[inline]
    pub(super) fn piece(self) -> Piece<'a> {
        match self {
            Cell::Integer(number) => Piece::of_integer(number),
            Cell::Text(text) => Piece::from(text),
        }
    }

    /// What it adds to the weight of its element. The text of an integer is too short to add any.
    pub(super) fn weight(self) -> u64 {
        weight::of_content(self.text().len())
    }

    fn text(self) -> &'a [u8] {
        if let Cell::Text(text) = self { text } else { &[] }
    }

    /// The bytes before the text, and their number.
    fn head(self) -> ([u8; MAX_HEAD_BYTES], usize) {
        let with_number = |first_tag: u8, number: u64| {
            let bytes = (number | 1).ilog2() as u8 / 8 + 1;
            (first_tag + bytes - 1, number, bytes)
        };
        let (tag, number, bytes) = match self {
            Cell::Text(text) if text.len() < usize::from(SMALL) => (text.len() as u8, 0, 0),
            Cell::Text(text) => (LONG_TEXT, text.len() as u64, 2),
            Cell::Integer(number) if number < 0 => with_number(NEGATIVE, !number as u64),
            Cell::Integer(number) if number < i64::from(POSITIVE - SMALL) => (SMALL + number as u8, 0, 0),
            Cell::Integer(number) => with_number(POSITIVE, number as u64),
        };
        let mut head = [tag; MAX_HEAD_BYTES];
        head[1..].copy_from_slice(&number.to_le_bytes());
        (head, 1 + usize::from(bytes))
    }

    /// The size of its encoding.
    pub(super) fn encoded_bytes(self) -> usize {
        self.head().1 + self.text().len()
    }

    /// Appends its encoding.
    ///
    /// # Panics
    /// If it has 64 KiB of text or more.
    pub(super) fn put(self, out: &mut Vec<u8>) {
        assert!(self.text().len() <= usize::from(u16::MAX), "long content is not packed");
        let (head, head_bytes) = self.head();
        out.extend_from_slice(&head[..head_bytes]);
        out.extend_from_slice(self.text());
    }
}

/// Iterates over encoded cells.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cells<'a>(pub(super) &'a [u8]);

/// The size of a cell by its first byte. For long text, that of its head.
static SIZES: [u8; 256] = {
    let mut sizes = [0; 256];
    let mut index = 0;
    while index < sizes.len() {
        sizes[index] = match index as u8 {
            tag @ ..SMALL => 1 + tag,
            SMALL..POSITIVE => 1,
            tag @ POSITIVE..LONG_TEXT => 2 + (tag - POSITIVE) % 8,
            LONG_TEXT.. => 3,
        };
        index += 1;
    }
    sizes
};

/// The size of the cell at this offset.
#[inline(always)]
fn size_at(bytes: &[u8], at: usize) -> usize {
    let size = usize::from(SIZES[usize::from(bytes[at])]);
    if bytes[at] < LONG_TEXT { size } else { size + long_text_bytes(&bytes[at..]) }
}

#[cold]
fn long_text_bytes(cell: &[u8]) -> usize {
    u16::from_le_bytes([cell[1], cell[2]]).into()
}

impl Cells<'_> {
    /// The cells that follow the first `count`.
    #[inline]
    pub(super) fn after(self, mut count: usize) -> Self {
        let bytes = self.0;
        let mut at = 0;
        while count > 0 && at < bytes.len() {
            at = at.wrapping_add(size_at(bytes, at));
            count -= 1;
        }
        Cells(&bytes[at..])
    }

    /// The index of the first cell that equals this one. It compares encodings, and decodes
    /// nothing.
    pub(super) fn index_of(self, wanted: Cell<'_>) -> Option<usize> {
        let (head, head_bytes) = wanted.head();
        let text = wanted.text();
        // Names often differ only at their end.
        let size = head_bytes + text.len();
        let last = *text.last().unwrap_or(&head[head_bytes - 1]);
        let bytes = self.0;
        let mut at = 0;
        let mut index = 0_usize;
        while at < bytes.len() {
            let end = at.wrapping_add(size_at(bytes, at));
            if end.wrapping_sub(at) == size
                && bytes[end - 1] == last
                && bytes[at..end].split_at(head_bytes) == (&head[..head_bytes], text)
            {
                return Some(index);
            }
            at = end;
            index = index.wrapping_add(1);
        }
        None
    }

    /// Takes the next cell, which must be an integer.
    #[inline(always)]
    pub(super) fn take_integer(&mut self) -> i64 {
        if let [tag @ SMALL..POSITIVE, rest @ ..] = self.0 {
            self.0 = rest;
            return (*tag - SMALL) as i64;
        }
        let Some(Cell::Integer(number)) = self.next() else { unreachable!("the cell is an integer") };
        number
    }
}

impl<'a> Iterator for Cells<'a> {
    type Item = Cell<'a>;

    #[inline]
    fn next(&mut self) -> Option<Cell<'a>> {
        let bytes @ [tag, ..] = self.0 else { return None };
        let size = size_at(bytes, 0);
        self.0 = &bytes[size..];
        Some(match *tag {
            ..SMALL => Cell::Text(&bytes[1..size]),
            SMALL..POSITIVE => Cell::Integer((tag - SMALL) as i64),
            POSITIVE..LONG_TEXT => {
                let mut number = 0;
                let mut at = size - 1;
                while at > 0 {
                    number = number << 8 | bytes[at] as i64;
                    at -= 1;
                }
                Cell::Integer(if *tag < NEGATIVE { number } else { !number })
            }
            LONG_TEXT.. => Cell::Text(&bytes[3..size]),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn content_survives_around_every_boundary() {
        let powers = (0..63).flat_map(|bits| [(1_i64 << bits) - 1, 1 << bits]);
        let numbers = powers.chain([109, 110, i64::MAX]).flat_map(|number| [number, !number]);
        let mut all: Vec<String> = numbers.map(|number| number.to_string()).collect();
        all.extend(["-0", "00", "+1", "-", "1 ", "9223372036854775808"].map(String::from));
        all.extend([0, 1, 127, 128, 256, 65_535].map(|length| "x".repeat(length)));
        all.sort();
        all.dedup();
        let mut bytes = Vec::new();
        for (index, content) in all.iter().enumerate() {
            let cell = Cell::of(content.as_bytes());
            assert_eq!(Cells(&bytes).index_of(cell), None, "{content}");
            let before = bytes.len();
            cell.put(&mut bytes);
            assert_eq!(bytes.len() - before, cell.encoded_bytes());
            assert_eq!(Cells(&bytes).after(index).next(), Some(cell));
            assert_eq!(Cells(&bytes).index_of(cell), Some(index));
            assert_eq!(cell.weight(), weight::of_content(content.len()));
        }
        assert!(Cells(&bytes).map(Cell::piece).eq(all.iter().map(|content| Piece::from(content.as_bytes()))));
    }

    #[test]
    fn integers_take_only_the_bytes_that_they_need() {
        let numbers = [0, 109, 110, 255, 256, -1, -256, -257, 9_999_999, i64::MIN];
        assert_eq!(
            numbers.map(|number| Cell::Integer(number).encoded_bytes()),
            [1, 1, 2, 2, 3, 2, 2, 3, 4, 9]
        );
    }
}
