//! Floats of 16 bits, for which Rust has no stable type.

const SIGN: u16 = 0x8000;
/// This many significant digits identify every float of both formats.
const MAX_DIGITS: i32 = 5;

/// A format of 16 bits: a sign, an exponent and a fraction.
#[derive(Clone, Copy, Debug)]
pub(super) enum Half {
    /// That of IEEE 754, with five bits of exponent.
    Binary16,
    /// The upper half of a float of 32 bits.
    Bfloat16,
}

impl Half {
    /// The value of these bits. A double holds each one exactly.
    pub(super) fn exact(self, bits: u16) -> f64 {
        match self {
            Half::Binary16 if bits & SIGN != 0 => -self.exact(bits & !SIGN),
            Half::Binary16 => {
                let fraction = f64::from(bits & 0x3ff);
                let smallest = 1.0 / f64::from(1 << 24);
                match bits >> 10 {
                    0 => fraction * smallest,
                    31 if fraction == 0.0 => f64::INFINITY,
                    31 => f64::NAN,
                    exponent => (1024.0 + fraction) * f64::from(1 << (exponent - 1)) * smallest,
                }
            }
            Half::Bfloat16 => f64::from(f32::from_bits(u32::from(bits) << 16)),
        }
    }

    /// The number that Redis prints for an element of a typed array. An integer is exact. Any other
    /// value is rounded to the fewest digits that identify it.
    pub(super) fn printed(self, bits: u16) -> f64 {
        let exact = self.exact(bits);
        if !exact.is_finite() || exact.fract() == 0.0 {
            return exact;
        }
        let magnitude = exact.abs();
        let first_place = magnitude.log10().floor() as i32;
        // Redis rounds in double arithmetic too, which gives tiny values the same stray digits.
        let scales = (0..MAX_DIGITS).map(|later_digits| 10_f64.powi(later_digits - first_place));
        let mut candidates = scales.map(|scale| (magnitude * scale).round() / scale);
        let shortest = candidates.find(|candidate| self.identifies(*candidate, bits & !SIGN));
        shortest.unwrap_or(magnitude).copysign(exact)
    }

    /// Whether Redis converts a number to the positive float with these bits. A tie goes to the
    /// even one.
    fn identifies(self, number: f64, bits: u16) -> bool {
        let number = match self {
            Half::Binary16 => number,
            // This conversion ignores the lower half of the double.
            Half::Bfloat16 => f64::from_bits(number.to_bits() >> 32 << 32),
        };
        let lowest = self.exact(bits).midpoint(self.exact(bits - 1));
        let highest = self.exact(bits).midpoint(self.exact(bits + 1));
        let is_tie = number == lowest || number == highest;
        if is_tie { bits.is_multiple_of(2) } else { (lowest..highest).contains(&number) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_edges_of_binary16_have_their_values() {
        let values = [0x0001, 0x0400, 0x3c01, 0x7bff, 0xfc00].map(|bits| Half::Binary16.exact(bits));
        assert_eq!(
            values,
            [1.0 / 16_777_216.0, 1.0 / 16_384.0, 1025.0 / 1024.0, 65_504.0, f64::NEG_INFINITY]
        );
    }

    #[test]
    fn digits_next_to_a_tie_go_to_the_float_that_redis_chooses() {
        assert_eq!([0x2a1c, 0x2a1d].map(|bits| Half::Bfloat16.printed(bits)), [1.39e-13, 1.394e-13]);
        assert_eq!([0x1ed4, 0x1ed5].map(|bits| Half::Binary16.printed(bits)), [0.006668, 0.00667]);
    }

    #[test]
    fn all_finite_floats_are_printed_differently_and_in_their_order() {
        for (format, infinity) in [(Half::Binary16, 0x7c00), (Half::Bfloat16, 0x7f80)] {
            for bits in 1..infinity {
                assert!(format.printed(bits - 1) < format.printed(bits), "{format:?} {bits:#x}");
                assert_eq!(format.printed(bits | SIGN), -format.printed(bits));
            }
        }
    }
}
