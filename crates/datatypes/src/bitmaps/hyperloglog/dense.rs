//! The dense encoding of a HyperLogLog: 16,384 registers of 6 bits, the lowest bits first. Three
//! bytes hold a group of four registers.

use super::estimate::{self, Histogram, REGISTERS};

pub(super) const BODY_BYTES: usize = REGISTERS * 6 / 8;

/// A dense sketch without its header. Any content is valid.
pub(super) type Body = [u8; BODY_BYTES];

fn unpack([low, middle, high]: [u8; 3]) -> [u8; 4] {
    let bits = u32::from_le_bytes([low, middle, high, 0]);
    [0, 6, 12, 18].map(|shift| (bits >> shift & 0x3F) as u8)
}

/// The values must be below 64.
fn pack([first, second, third, fourth]: [u8; 4]) -> [u8; 3] {
    [first | second << 6, second >> 2 | third << 4, third >> 4 | fourth << 2]
}

pub(super) fn register(body: &Body, at: usize) -> u8 {
    unpack(body.as_chunks().0[at / 4])[at % 4]
}

/// Sets a register to this value, unless it has a higher one.
pub(super) fn raise(body: &mut [u8], at: usize, value: u8) {
    let group = &mut body.as_chunks_mut().0[at / 4];
    let mut values = unpack(*group);
    values[at % 4] = values[at % 4].max(value);
    *group = pack(values);
}

pub(super) fn histogram(body: &Body) -> Histogram {
    estimate::histogram(body.as_chunks().0.iter().map(|group| unpack(*group)))
}

/// Raises each of `registers` to its value in `body`.
pub(super) fn join_into(registers: &mut [u8; REGISTERS], body: &Body) {
    let mut values = [0; REGISTERS];
    for (values, group) in values.as_chunks_mut().0.iter_mut().zip(body.as_chunks().0) {
        *values = unpack(*group);
    }
    for (register, value) in registers.iter_mut().zip(&values) {
        *register = (*register).max(*value);
    }
}

/// Appends the body with these registers.
pub(super) fn encode(bytes: &mut Vec<u8>, registers: &[u8; REGISTERS]) {
    bytes.extend(registers.as_chunks().0.iter().flat_map(|values| pack(*values)));
}
