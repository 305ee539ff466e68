//! Rice coding of ascending numbers.
//!
//! Each gap between two numbers is stored as a quotient in unary, followed by `width` bits of
//! remainder. For hashes this is close to the smallest possible size. With a width of 0 it is a
//! bitmap.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Distinct ascending numbers, none of them below a base that the caller knows.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Packed {
    len: u32,
    width: u8,
    bits: Bytes,
}

impl Packed {
    pub(super) fn new(base: u64, numbers: &[u64]) -> Packed {
        let Some(last) = numbers.last() else { return Packed::default() };
        let width = ((last - base) / numbers.len() as u64).checked_ilog2().unwrap_or(0);
        let mut out = BitWriter::default();
        let mut next = base;
        out.bytes.reserve(numbers.len() * (width as usize + 3) / 8 + 8);
        for &number in numbers {
            let gap = number - next;
            let mut quotient = gap >> width;
            while quotient >= 64 {
                out.push(0, 64);
                quotient -= 64;
            }
            out.push(1 << quotient, quotient as u32 + 1);
            out.push(gap & ((1 << width) - 1), width);
            next = number.wrapping_add(1);
        }
        Packed { len: numbers.len() as u32, width: width as u8, bits: out.finish() }
    }

    pub(super) fn len(&self) -> usize {
        self.len as usize
    }

    pub(super) fn bytes(&self) -> usize {
        self.bits.len()
    }

    /// The numbers. Corrupt bits can end them early, but never cause a panic or another order.
    pub(super) fn iter(&self, base: u64) -> impl Iterator<Item = u64> {
        let mut input = BitReader { rest: &self.bits, buffer: 0, held: 0 };
        let mut next = Some(base);
        let width = u32::from(self.width.min(63));
        (0..self.len).map_while(move |_| {
            let gap = input.unary()?.checked_mul(1 << width)? | input.take(width)?;
            let number = next?.checked_add(gap)?;
            next = number.checked_add(1);
            Some(number)
        })
    }
}

/// Appends bits, the lowest first.
#[derive(Default)]
struct BitWriter {
    bytes: Vec<u8>,
    buffer: u128,
    held: u32,
}

impl BitWriter {
    fn push(&mut self, value: u64, bits: u32) {
        self.buffer |= u128::from(value) << self.held;
        self.held += bits;
        if self.held >= 64 {
            self.bytes.extend_from_slice(&(self.buffer as u64).to_le_bytes());
            self.buffer >>= 64;
            self.held -= 64;
        }
    }

    fn finish(mut self) -> Bytes {
        self.bytes.extend_from_slice(&self.buffer.to_le_bytes()[..self.held.div_ceil(8) as usize]);
        self.bytes.into_boxed_slice().into()
    }
}

struct BitReader<'a> {
    rest: &'a [u8],
    buffer: u128,
    held: u32,
}

impl BitReader<'_> {
    /// Reads up to eight more bytes. At most 64 bits may be held.
    fn refill(&mut self) -> Option<()> {
        let (word, bytes) = match self.rest.first_chunk() {
            Some(word) => (u64::from_le_bytes(*word), 8),
            None if self.rest.is_empty() => return None,
            None => (self.rest.iter().rfold(0, |word, byte| word << 8 | u64::from(*byte)), self.rest.len()),
        };
        self.buffer |= u128::from(word) << self.held;
        self.rest = &self.rest[bytes..];
        self.held += 8 * bytes as u32;
        Some(())
    }

    fn take(&mut self, bits: u32) -> Option<u64> {
        while self.held < bits {
            self.refill()?;
        }
        let value = self.buffer as u64 & ((1 << bits) - 1);
        self.buffer >>= bits;
        self.held -= bits;
        Some(value)
    }

    /// The number of zeros before the next one.
    fn unary(&mut self) -> Option<u64> {
        let mut skipped = 0;
        while self.buffer == 0 {
            skipped += u64::from(std::mem::take(&mut self.held));
            self.refill()?;
        }
        let zeros = self.buffer.trailing_zeros();
        self.buffer = self.buffer >> zeros >> 1;
        self.held = self.held - zeros - 1;
        Some(skipped + u64::from(zeros))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_of_any_density_survive() {
        let spread: Vec<u64> = (1..200).map(|n| n * n * 400_000_000_000_000).collect();
        let skewed: Vec<u64> = (5..300).chain([100_000]).collect();
        for numbers in
            [vec![], vec![5], vec![u64::MAX], vec![5, u64::MAX], (5..900).collect(), spread, skewed]
        {
            assert_eq!(Packed::new(5, &numbers).iter(5).collect::<Vec<_>>(), numbers);
        }
        assert_eq!(Packed::new(0, &(0..800).collect::<Vec<_>>()).bytes(), 100, "a full range is a bitmap");
    }

    #[test]
    fn corrupt_bits_give_ascending_numbers() {
        for (width, byte) in [(0, 0), (63, 0xff), (200, 0x10), (7, 0x55)] {
            let packed = Packed { len: u32::MAX, width, bits: vec![byte; 50].into() };
            assert!(packed.iter(u64::MAX - 90).is_sorted_by(|one, next| one < next));
        }
    }
}
