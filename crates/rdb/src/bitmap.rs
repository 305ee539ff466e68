//! Reads a bitmap of Redis 8.12 as the string with the same bits, which is what a bitmap is in
//! Quartet.
//!
//! The value is the length of that string, and the offsets of its set bits in the portable format
//! of Roaring bitmaps with 64 bits. That has a *bucket* for each value of the upper 32 bits, and in
//! it a *container* for each value of the next 16. A container is a list of offsets, a list of
//! intervals, or plain bits.
//!
//! Invariant: containers and intervals must ascend, so the work is bounded by the input and by the
//! string's length, which is checked first. Containers without a set bit take no memory.

use crate::Damaged;
use crate::input::{Input, Text};
use std::io::BufRead;
use std::ops::Range;

/// The part of the string that one container covers.
const CONTAINER_BYTES: usize = 8 * 1024;
/// A container with more bits than this has plain bits, unless it has intervals.
const MAX_LISTED_BITS: usize = 4_096;
/// The first number of a bucket in which no container has intervals.
const WITHOUT_INTERVALS: usize = 12_346;
/// The first number of any other bucket.
const WITH_INTERVALS: usize = 12_347;
/// A bucket with intervals lists the positions of its containers only from this number on.
const MIN_INDEXED_CONTAINERS: usize = 4;

/// A string that is mostly zeros.
#[derive(Debug)]
pub struct Bitmap {
    bytes: usize,
    /// The offset and the bytes of each container, without the zeros at either end.
    runs: Vec<(usize, Vec<u8>)>,
}

impl Bitmap {
    /// Reads a bitmap to its end. The inner error is the length of one above `max_bytes`.
    ///
    /// # Errors
    /// If its encoding is invalid.
    pub fn read<R: BufRead>(input: &mut Input<R>, max_bytes: usize) -> Result<Result<Bitmap, u64>, Damaged> {
        let bytes = input.number()?;
        if bytes > max_bytes as u64 {
            input.skip_string()?;
            return Ok(Err(bytes));
        }
        // Headers make the encoding of a dense bitmap a little longer than its string.
        let encoded = match input.string(2 * max_bytes)? {
            Text::Whole(encoded) => encoded,
            Text::TooLong(length) => return Ok(Err(length)),
        };
        let bitmap = Bitmap { bytes: bytes as usize, runs: Vec::new() };
        let decoded = Decoder { rest: &encoded, bitmap, next_container: 0 }.buckets();
        decoded.map(Ok).ok_or_else(|| input.damaged("a bitmap has an unknown encoding"))
    }

    /// The length of the string.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The offset of the first byte from `from` on that is not zero.
    pub fn next_set_byte(&self, from: usize) -> Option<usize> {
        let (offset, run) = self.runs_from(from).first()?;
        let skipped = from.saturating_sub(*offset);
        Some(offset + skipped + run[skipped..].iter().position(|byte| *byte != 0)?)
    }

    /// These bytes of the string, as far as it has them.
    pub fn slice(&self, range: Range<usize>) -> Vec<u8> {
        let end = range.end.min(self.bytes);
        let mut slice = vec![0; end.saturating_sub(range.start)];
        for (offset, run) in self.runs_from(range.start).iter().take_while(|(offset, _)| *offset < end) {
            let from = range.start.max(*offset);
            let to = end.min(offset + run.len());
            slice[from - range.start..to - range.start].copy_from_slice(&run[from - offset..to - offset]);
        }
        slice
    }

    fn runs_from(&self, from: usize) -> &[(usize, Vec<u8>)] {
        &self.runs[self.runs.partition_point(|(offset, run)| offset + run.len() <= from)..]
    }
}

/// Every method returns `None` if the encoding is invalid.
struct Decoder<'a> {
    rest: &'a [u8],
    bitmap: Bitmap,
    /// The lowest number that the next container may have.
    next_container: u64,
}

impl<'a> Decoder<'a> {
    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        self.rest.split_off(..count)
    }

    /// A little-endian number of this many bytes.
    fn number(&mut self, width: usize) -> Option<usize> {
        let number = self.take(width)?.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte));
        usize::try_from(number).ok()
    }

    fn buckets(mut self) -> Option<Bitmap> {
        for _ in 0..self.number(8)? {
            let upper_bits = self.number(4)?;
            self.bucket(upper_bits as u64)?;
        }
        self.rest.is_empty().then_some(self.bitmap)
    }

    fn bucket(&mut self, upper_bits: u64) -> Option<()> {
        let (count, interval_flags) = match (self.number(2)?, self.number(2)?) {
            (WITHOUT_INTERVALS, 0) => (self.number(4)?, None),
            (WITH_INTERVALS, last) => (last + 1, Some(self.take(last / 8 + 1)?)),
            _ => return None,
        };
        let (headers, _) = self.take(count.checked_mul(4)?)?.as_chunks::<4>();
        if interval_flags.is_none() || count >= MIN_INDEXED_CONTAINERS {
            self.take(4 * count)?;
        }
        for (index, &[low, high, bits_low, bits_high]) in headers.iter().enumerate() {
            let set_bits = usize::from(u16::from_le_bytes([bits_low, bits_high])) + 1;
            let mut content = [0; CONTAINER_BYTES];
            if interval_flags.is_some_and(|flags| flags[index / 8] >> (index % 8) & 1 == 1) {
                self.intervals(&mut content)?;
            } else if set_bits > MAX_LISTED_BITS {
                // Redis numbers the bits of a byte from the most significant, and Roaring from the
                // least.
                for (byte, plain) in content.iter_mut().zip(self.take(CONTAINER_BYTES)?) {
                    *byte = plain.reverse_bits();
                }
            } else {
                for _ in 0..set_bits {
                    let bit = self.number(2)?;
                    content[bit / 8] |= 0x80 >> (bit % 8);
                }
            }
            self.add(upper_bits << 16 | u64::from(u16::from_le_bytes([low, high])), &content)?;
        }
        Some(())
    }

    fn intervals(&mut self, content: &mut [u8; CONTAINER_BYTES]) -> Option<()> {
        let mut next_bit = 0;
        for _ in 0..self.number(2)? {
            let first = self.number(2)?;
            let last = first + self.number(2)?;
            if first < next_bit {
                return None;
            }
            next_bit = last + 1;
            let head = 0xff >> (first % 8);
            let tail = 0xff << (7 - last % 8);
            match content.get_mut(first / 8..=last / 8)? {
                [] => {}
                [only] => *only |= head & tail,
                [start, between @ .., end] => {
                    *start |= head;
                    between.fill(0xff);
                    *end |= tail;
                }
            }
        }
        Some(())
    }

    fn add(&mut self, container: u64, content: &[u8; CONTAINER_BYTES]) -> Option<()> {
        let first = content.iter().position(|byte| *byte != 0)?;
        let last = content.iter().rposition(|byte| *byte != 0)?;
        let start = container * CONTAINER_BYTES as u64;
        if container < self.next_container || start + last as u64 >= self.bitmap.bytes as u64 {
            return None;
        }
        self.next_container = container + 1;
        self.bitmap.runs.push((start as usize + first, content[first..=last].to_vec()));
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::{Output, Payload, ValueType};

    /// Reads a bitmap of one bucket.
    fn read(bytes: u64, bucket: &[u8]) -> Result<Result<Bitmap, u64>, Damaged> {
        let mut payload = Payload::new(ValueType::String);
        payload.number(bytes);
        payload.text(&[&b"\x01\0\0\0\0\0\0\0\0\0\0\0"[..], bucket].concat());
        Bitmap::read(&mut Input::new(&payload.end()[1..]), 100_000)
    }

    /// The bits 1 and 17 in the container 0, and bit 0 in the container 2.
    const LISTED: &[u8] = b"\x3a\x30\0\0\x02\0\0\0\0\0\x01\0\x02\0\0\0\x18\0\0\0\x1c\0\0\0\x01\0\x11\0\0\0";

    #[test]
    fn a_bitmap_is_the_string_with_its_bits_and_its_length() {
        let bitmap = read(20_000, LISTED).unwrap().unwrap();
        assert_eq!(bitmap.slice(0..4), b"\x40\0\x40\0");
        assert_eq!(bitmap.slice(2..3), b"\x40");
        assert_eq!(bitmap.slice(16_383..16_386), b"\0\x80\0");
        assert_eq!(bitmap.slice(19_998..30_000), b"\0\0");
        let found = [0, 1, 3, 16_385].map(|from| bitmap.next_set_byte(from));
        assert_eq!(found, [Some(0), Some(2), Some(16_384), None]);
    }

    #[test]
    fn intervals_ascend_and_stay_within_their_container() {
        let read = |intervals: &[u8]| read(8_192, &[b"\x3b\x30\0\0\x01\0\0\0\0\x02\0", intervals].concat());
        // The bits 1 to 2, and 6 to 17.
        assert_eq!(read(b"\x01\0\x01\0\x06\0\x0b\0").unwrap().unwrap().slice(0..4), b"\x63\xff\xc0\0");
        assert!(read(b"\x01\0\x05\0\x06\0\x0b\0").is_err());
        assert!(read(b"\x01\0\x01\0\xff\xff\x01\0").is_err());
    }

    #[test]
    fn false_lengths_and_orders_are_rejected() {
        assert!(read(16_385, LISTED).is_ok());
        assert!(read(16_384, LISTED).is_err(), "its last bit is beyond its length");
        assert_eq!(read(100_001, LISTED).unwrap().unwrap_err(), 100_001);
        for end in 0..LISTED.len() {
            assert!(read(20_000, &LISTED[..end]).is_err(), "cut at {end}");
        }
        assert!(read(20_000, &[LISTED, b"\0"].concat()).is_err());
        let mut repeated = LISTED.to_vec();
        repeated[12] = 0;
        assert!(read(20_000, &repeated).is_err());
    }
}
