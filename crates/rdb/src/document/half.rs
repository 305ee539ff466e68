//! Floats of 16 bits, for which Rust has no stable type.

const SIGN: u16 = 0x8000;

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
}
