//! Decodes collections that Redis stores as one string: listpack and intset, and the older ziplist
//! and zipmap. The result is a flat list of elements.
//!
//! The reader goes from the first element to the end marker, and does not rely on counts. It checks
//! a listpack's back-lengths, because a wrong width would turn the next element into another value.

use crate::BackLength;
use bytes::Bytes;

/// The compact encodings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Encoding {
    Listpack,
    Ziplist,
    Intset,
    Zipmap,
}

/// The elements that are left.
pub(super) struct Packed<'a> {
    form: Encoding,
    rest: &'a [u8],
    /// The size of an intset's numbers.
    width: usize,
    /// In a zipmap, whether the next element is a field's value.
    is_value: bool,
}

const END: u8 = 0xff;

impl<'a> Packed<'a> {
    /// `None` if the string is too short for its encoding.
    pub(super) fn new(form: Encoding, bytes: &'a [u8]) -> Option<Packed<'a>> {
        // Sizes and counts.
        let head = match form {
            Encoding::Listpack => 6,
            Encoding::Ziplist => 10,
            Encoding::Intset => 8,
            Encoding::Zipmap => 1,
        };
        let (head, rest) = bytes.split_at_checked(head)?;
        let width = if form == Encoding::Intset { usize::from(head[0]) } else { 0 };
        (form != Encoding::Intset || matches!(width, 2 | 4 | 8)).then_some(Packed {
            form,
            rest,
            width,
            is_value: false,
        })
    }

    /// The next element. `Ok(None)` is the end, and an error means that the encoding is invalid.
    pub(super) fn next(&mut self) -> Result<Option<Bytes>, ()> {
        if self.form == Encoding::Intset {
            return match self.rest {
                [] => Ok(None),
                _ => self.integer(self.width).map(Some).ok_or(()),
            };
        }
        if self.rest == [END] {
            return Ok(None);
        }
        let next = match self.form {
            Encoding::Listpack => self.of_listpack(),
            Encoding::Ziplist => self.of_ziplist(),
            Encoding::Intset | Encoding::Zipmap => self.of_zipmap(),
        };
        next.map(Some).ok_or(())
    }

    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.rest.split_at_checked(count)?;
        self.rest = rest;
        Some(taken)
    }

    fn byte(&mut self) -> Option<u8> {
        self.take(1).map(|bytes| bytes[0])
    }

    fn text(&mut self, length: usize) -> Option<Bytes> {
        self.take(length).map(Bytes::copy_from_slice)
    }

    /// A little-endian signed integer of `width` bytes.
    fn integer(&mut self, width: usize) -> Option<Bytes> {
        let bytes = self.take(width)?;
        let is_negative = bytes.last().is_some_and(|&highest| highest >= 0x80);
        let mut whole = [if is_negative { 0xff } else { 0 }; 8];
        whole[..width].copy_from_slice(bytes);
        Some(number(i64::from_le_bytes(whole)))
    }

    /// A length of four bytes.
    fn length(&mut self, from: fn([u8; 4]) -> u32) -> Option<usize> {
        let bytes = self.take(4)?.try_into().ok()?;
        usize::try_from(from(bytes)).ok()
    }

    fn of_listpack(&mut self) -> Option<Bytes> {
        let before = self.rest.len();
        let first = self.byte()?;
        let low = |bits: u32| usize::from(first) & ((1 << bits) - 1);
        let element = match first {
            0..=0x7f => number(i64::from(first)),
            0x80..=0xbf => self.text(low(6))?,
            0xc0..=0xdf => {
                let bits = i64::from(first & 0x1f) << 8 | i64::from(self.byte()?);
                number(if bits < 1 << 12 { bits } else { bits - (1 << 13) })
            }
            0xe0..=0xef => {
                let length = low(4) << 8 | usize::from(self.byte()?);
                self.text(length)?
            }
            0xf0 => {
                let length = self.length(u32::from_le_bytes)?;
                self.text(length)?
            }
            0xf1 => self.integer(2)?,
            0xf2 => self.integer(3)?,
            0xf3 => self.integer(4)?,
            0xf4 => self.integer(8)?,
            _ => return None,
        };
        let form = if self.rest.starts_with(&[0]) { BackLength::Long } else { BackLength::Short };
        form.encode(before - self.rest.len()).all(|byte| self.byte() == Some(byte)).then_some(element)
    }

    fn of_ziplist(&mut self) -> Option<Bytes> {
        // Each element is preceded by the size of the previous one.
        if self.byte()? == 0xfe {
            self.take(4)?;
        }
        let first = self.byte()?;
        let low = usize::from(first & 0x3f);
        match first {
            0..=0x3f => self.text(low),
            0x40..=0x7f => {
                let length = low << 8 | usize::from(self.byte()?);
                self.text(length)
            }
            0x80 => {
                let length = self.length(u32::from_be_bytes)?;
                self.text(length)
            }
            0xc0 => self.integer(2),
            0xd0 => self.integer(4),
            0xe0 => self.integer(8),
            0xf0 => self.integer(3),
            0xfe => self.integer(1),
            0xf1..=0xfd => Some(number(i64::from(first) - 0xf1)),
            _ => None,
        }
    }

    fn of_zipmap(&mut self) -> Option<Bytes> {
        let length = match self.byte()? {
            0xfe => self.length(u32::from_le_bytes)?,
            END => return None,
            length => usize::from(length),
        };
        let free = if self.is_value { usize::from(self.byte()?) } else { 0 };
        self.is_value = !self.is_value;
        let text = self.text(length)?;
        self.take(free)?;
        Some(text)
    }
}

fn number(number: i64) -> Bytes {
    Bytes::from(number.to_string())
}
