//! The elements of typed arrays (RFC 8746), in which Redis stores arrays of uniform numbers.
//!
//! Such an array is a tag for the type of its elements, and a byte string with those in
//! little-endian order. A double holds each float exactly. Redis prints fewer digits, such as
//! `250.3` for 250.25 in 16 bits, but computes and compares with the exact value.

use half::{bf16, f16};
use proto::values::json::Number;

/// The type of an array's elements.
#[derive(Clone, Copy, Debug)]
pub(super) enum Element {
    /// An integer of this many bytes.
    Unsigned(usize),
    /// An integer of this many bytes, in two's complement.
    Signed(usize),
    /// The 16 bits of IEEE 754, with five bits of exponent.
    Binary16,
    /// The upper half of a float of 32 bits.
    Bfloat16,
    Single,
    Double,
}

impl Element {
    /// `None` for a tag that Redis does not write.
    pub(super) fn of_tag(tag: u64) -> Option<Element> {
        Some(match tag {
            64 => Element::Unsigned(1),
            69 => Element::Unsigned(2),
            70 => Element::Unsigned(4),
            71 => Element::Unsigned(8),
            72 => Element::Signed(1),
            77 => Element::Signed(2),
            78 => Element::Signed(4),
            79 => Element::Signed(8),
            84 => Element::Binary16,
            85 => Element::Single,
            86 => Element::Double,
            // The RFC has no tag for this type, so Redis uses a private one.
            65_536 => Element::Bfloat16,
            _ => return None,
        })
    }

    /// The size of one element.
    pub(super) fn bytes(self) -> usize {
        match self {
            Element::Unsigned(bytes) | Element::Signed(bytes) => bytes,
            Element::Binary16 | Element::Bfloat16 => 2,
            Element::Single => 4,
            Element::Double => 8,
        }
    }

    /// The exact value of the bytes of one element. It may not be finite.
    pub(super) fn number(self, bytes: &[u8]) -> Number {
        let bits = bytes.iter().rev().fold(0, |bits, byte| bits << 8 | u64::from(*byte));
        match self {
            Element::Unsigned(_) => Number::Integer(bits.into()),
            Element::Signed(bytes) => {
                let unused_bits = 64 - 8 * bytes;
                Number::Integer(((bits << unused_bits).cast_signed() >> unused_bits).into())
            }
            Element::Binary16 => Number::Float(f16::from_bits(bits as u16).to_f64_const()),
            Element::Bfloat16 => Number::Float(bf16::from_bits(bits as u16).to_f64_const()),
            Element::Single => Number::Float(f32::from_bits(bits as u32).into()),
            Element::Double => Number::Float(f64::from_bits(bits)),
        }
    }
}
