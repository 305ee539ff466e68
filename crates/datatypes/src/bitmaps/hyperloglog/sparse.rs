//! The sparse encoding of a HyperLogLog: a row of runs that covers exactly 16,384 registers.
//!
//! | bits | run |
//! |---|---|
//! | `00nnnnnn` | n + 1 zeros |
//! | `01nnnnnn nnnnnnnn` | n + 1 zeros |
//! | `1vvvvvnn` | n + 1 registers with the value v + 1 |
//!
//! Any division into runs is read. [`Encoder`] writes only the *canonical* one, so that the bytes
//! depend on the registers alone: equal neighbours are joined, zeros take the shortest form, and
//! other values are divided into runs of four and a remainder.

use super::estimate::{Histogram, REGISTERS};
use std::ops::Range;

/// A sketch whose sparse body would be longer is dense.
const MAX_BODY_BYTES: usize = 2_984;
/// The highest value of a register.
const MAX_VALUE: u8 = 32;
/// The most registers that one byte describes: zeros, and another value.
const SHORT_ZEROS: usize = 64;
const LONGEST_VALUE_RUN: usize = 4;

/// The runs do not cover exactly all registers.
#[derive(Debug)]
pub(super) struct Corrupted;

/// Consecutive runs of a body.
#[derive(Clone)]
struct Span {
    bytes: Range<usize>,
    registers: Range<usize>,
}

impl Span {
    fn whole(body: &[u8]) -> Span {
        Span { bytes: 0..body.len(), registers: 0..REGISTERS }
    }

    /// Visits each run and its value, in order. Its registers are always within the span.
    #[inline]
    fn for_each_run(&self, body: &[u8], mut visit: impl FnMut(Span, u8)) -> Result<(), Corrupted> {
        let body = &body[..self.bytes.end];
        let mut at = self.bytes.start;
        let mut start = self.registers.start;
        while let Some(&first) = body.get(at) {
            let (value, extra, len) = match first >> 6 {
                0 => (0, usize::from(first), 1),
                1 => {
                    (0, usize::from(first & 0x3F) << 8 | usize::from(*body.get(at + 1).ok_or(Corrupted)?), 2)
                }
                _ => ((first >> 2 & 0x1F) + 1, usize::from(first & 3), 1),
            };
            let end = start + extra + 1;
            if end > self.registers.end {
                return Err(Corrupted);
            }
            visit(Span { bytes: at..at + len, registers: start..end }, value);
            at += len;
            start = end;
        }
        if start == self.registers.end { Ok(()) } else { Err(Corrupted) }
    }
}

pub(super) fn histogram(body: &[u8]) -> Result<Histogram, Corrupted> {
    let mut with = [0; 64];
    Span::whole(body).for_each_run(body, |run, value| {
        if value > 0 {
            with[usize::from(value)] += run.registers.len() as u32;
        }
    })?;
    with[0] = REGISTERS as u32 - with.iter().sum::<u32>();
    Ok(with)
}

/// Raises each of `registers` to its value in `body`.
pub(super) fn join_into(registers: &mut [u8; REGISTERS], body: &[u8]) -> Result<(), Corrupted> {
    Span::whole(body).for_each_run(body, |run, value| {
        if value > 0 {
            for register in &mut registers[run.registers] {
                *register = (*register).max(value);
            }
        }
    })
}

/// Minimum values for some registers, in the order of the registers and with one for each.
pub(super) struct Raises(Vec<(usize, u8)>);

impl Raises {
    /// Keeps the highest value for each register.
    pub(super) fn new(mut raises: Vec<(usize, u8)>) -> Raises {
        raises.sort_unstable_by_key(|(at, value)| (*at, std::cmp::Reverse(*value)));
        raises.dedup_by_key(|(at, _)| *at);
        assert!(raises.last().is_none_or(|(at, _)| *at < REGISTERS), "a raised register does not exist");
        Raises(raises)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (usize, u8)> {
        self.0.iter().copied()
    }

    /// Whether any register of `body` is below its minimum.
    pub(super) fn change(&self, body: &[u8]) -> Result<bool, Corrupted> {
        let mut rest = self.0.as_slice();
        let mut changes = false;
        Span::whole(body).for_each_run(body, |run, value| {
            while let Some((_, least)) = take_before(&mut rest, run.registers.end) {
                changes |= least > value;
            }
        })?;
        Ok(changes)
    }

    /// The runs that must be encoded again. In a canonical body, those from the last zero before
    /// the first raised register to the first zero after the last. Both stay zero, so the runs
    /// beyond them keep their bytes.
    fn affected(&self, body: &[u8]) -> Result<Span, Corrupted> {
        let whole = Span::whole(body);
        let (Some(&(first, _)), Some(&(last, _))) = (self.0.first(), self.0.last()) else { return Ok(whole) };
        let mut span = whole.clone();
        let mut is_canonical = true;
        // The value that the next run of a canonical body cannot have.
        let mut exhausted = None;
        whole.for_each_run(body, |Span { bytes, registers }, value| {
            is_canonical &= exhausted != Some(value) && (bytes.len() == 1 || registers.len() > SHORT_ZEROS);
            exhausted = (value == 0 || registers.len() < LONGEST_VALUE_RUN).then_some(value);
            if value == 0 && registers.start < first {
                span.bytes.start = bytes.start;
                span.registers.start = registers.start;
            }
            if value == 0 && registers.end > last + 1 && registers.end < span.registers.end {
                span.bytes.end = bytes.end;
                span.registers.end = registers.end;
            }
        })?;
        Ok(if is_canonical { span } else { whole })
    }

    /// Encodes the raised registers of `body`. It copies the runs that they do not affect.
    pub(super) fn apply(&self, body: &[u8], encoder: &mut Encoder) -> Result<(), Corrupted> {
        let span = self.affected(body)?;
        let mut rest = self.0.as_slice();
        encoder.copy(&body[..span.bytes.start], span.registers.start);
        span.for_each_run(body, |Span { mut registers, .. }, value| {
            while let Some((at, least)) = take_before(&mut rest, registers.end) {
                encoder.push(value, at - registers.start);
                encoder.push(value.max(least), 1);
                registers.start = at + 1;
            }
            encoder.push(value, registers.len());
        })?;
        encoder.copy(&body[span.bytes.end..], REGISTERS - span.registers.end);
        Ok(())
    }
}

/// Takes the first raise, if its register is before `end`.
fn take_before(raises: &mut &[(usize, u8)], end: usize) -> Option<(usize, u8)> {
    let (first, rest) = raises.split_first().filter(|((at, _), _)| *at < end)?;
    *raises = rest;
    Some(*first)
}

/// Writes the canonical runs for a sequence of registers.
pub(super) struct Encoder {
    bytes: Vec<u8>,
    max_len: usize,
    /// The value and the length of the last run, which the next registers may extend.
    open: (u8, usize),
    highest: u8,
    registers: usize,
}

impl Encoder {
    /// An encoder that appends the body to this header.
    pub(super) fn after(header: &[u8]) -> Encoder {
        let max_len = header.len() + MAX_BODY_BYTES;
        let mut bytes = Vec::with_capacity(max_len);
        bytes.extend_from_slice(header);
        Encoder { bytes, max_len, open: (0, 0), highest: 0, registers: 0 }
    }

    /// Appends this many registers with one value.
    #[inline]
    pub(super) fn push(&mut self, value: u8, count: usize) {
        if value == self.open.0 {
            self.open.1 += count;
        } else if count > 0 {
            self.close_run();
            self.open = (value, count);
        }
    }

    /// Appends canonical runs of this many registers, which must not join their neighbours.
    fn copy(&mut self, runs: &[u8], registers: usize) {
        self.close_run();
        self.bytes.extend_from_slice(runs);
        self.registers += registers;
    }

    #[inline]
    fn close_run(&mut self) {
        let (value, mut count) = std::mem::take(&mut self.open);
        self.highest = self.highest.max(value);
        self.registers += count;
        if value == 0 && count > SHORT_ZEROS {
            return self.bytes.extend([0x40 | ((count - 1) >> 8) as u8, (count - 1) as u8]);
        }
        let (opcode, longest) =
            if value == 0 { (0, SHORT_ZEROS) } else { (0x80 | (value - 1) << 2, LONGEST_VALUE_RUN) };
        while count > 0 {
            let taken = count.min(longest);
            self.bytes.push(opcode | (taken - 1) as u8);
            count -= taken;
        }
    }

    /// Whether the registers so far already need the dense encoding.
    pub(super) fn has_overflowed(&self) -> bool {
        self.highest > MAX_VALUE || self.bytes.len() > self.max_len
    }

    /// The sketch, or `None` if its registers need the dense encoding.
    pub(super) fn finish(mut self) -> Option<Vec<u8>> {
        self.close_run();
        if self.has_overflowed() {
            return None;
        }
        assert_eq!(self.registers, REGISTERS, "a sparse sketch must cover all registers");
        Some(self.bytes)
    }
}
