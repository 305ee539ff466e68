//! JSON numbers: their arithmetic and their normal text.
//!
//! An integer that fits into 64 bits, signed or not, stays exact. Any other number is a finite
//! double, whose text has a point or an exponent. So `1` and `1.0` are different values, although
//! they compare as equal.

use std::cmp::Ordering;
use std::fmt;

/// Doubles below `1e16` and from `1e-5` on are written without an exponent.
const PLAIN_EXPONENTS: std::ops::Range<i32> = -5..16;

/// The value of a number.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Number {
    /// Between `i64::MIN` and `u64::MAX`.
    Integer(i128),
    /// Finite.
    Float(f64),
}

impl Number {
    /// The value of a number in JSON's grammar; `None` if a double cannot hold it.
    pub fn parse(text: &[u8]) -> Option<Number> {
        let text = std::str::from_utf8(text).ok()?;
        let integer = if text == "-0" { None } else { text.parse().ok().and_then(Number::integer) };
        integer.or_else(|| Number::float(text.parse().ok()?))
    }

    fn integer(value: i128) -> Option<Number> {
        (i128::from(i64::MIN)..=i128::from(u64::MAX)).contains(&value).then_some(Number::Integer(value))
    }

    fn float(value: f64) -> Option<Number> {
        value.is_finite().then_some(Number::Float(value))
    }

    /// The nearest double.
    pub fn to_f64(self) -> f64 {
        match self {
            Number::Integer(value) => value as f64,
            Number::Float(value) => value,
        }
    }

    /// The sum; `None` if it is out of range. The sum of two integers is never rounded.
    pub fn plus(self, other: Number) -> Option<Number> {
        match (self, other) {
            (Number::Integer(own), Number::Integer(other)) => Number::integer(own + other),
            _ => Number::float(self.to_f64() + other.to_f64()),
        }
    }

    /// The product, by the same rules.
    pub fn times(self, other: Number) -> Option<Number> {
        match (self, other) {
            (Number::Integer(own), Number::Integer(other)) => Number::integer(own.checked_mul(other)?),
            _ => Number::float(self.to_f64() * other.to_f64()),
        }
    }

    /// Compares two numbers by value.
    pub fn compare(self, other: Number) -> Option<Ordering> {
        match (self, other) {
            (Number::Integer(own), Number::Integer(other)) => Some(own.cmp(&other)),
            _ => self.to_f64().partial_cmp(&other.to_f64()),
        }
    }
}

/// Writes the normal text. A double gets the fewest digits that read back as the same value.
impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let value = match *self {
            Number::Integer(value) => return write!(f, "{value}"),
            Number::Float(value) => value,
        };
        let scientific = format!("{value:e}");
        let exponent = scientific.split_once('e').and_then(|(_, exponent)| exponent.parse().ok());
        let is_plain = exponent.is_some_and(|exponent| PLAIN_EXPONENTS.contains(&exponent));
        if !is_plain {
            f.write_str(&scientific)
        } else if value.fract() == 0.0 {
            write!(f, "{value}.0")
        } else {
            write!(f, "{value}")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn number(text: &str) -> Number {
        Number::parse(text.as_bytes()).expect(text)
    }

    /// Replicas compute this text, so it must not change with the version of Rust.
    #[test]
    fn the_text_of_numbers_is_fixed() {
        let cases = "0=0 -0=-0.0 0.0=0.0 1.0=1.0 1E2=100.0 1.50=1.5 1e15=1000000000000000.0 1e16=1e16 \
            1.25e16=1.25e16 0.00001=0.00001 0.000001=1e-6 0.1=0.1 5e-324=5e-324 1e-400=0.0 1e23=1e23 \
            1.7976931348623157e308=1.7976931348623157e308 0.30000000000000004=0.30000000000000004 \
            9007199254740993.0=9007199254740992.0 562949953421312.25=562949953421312.3 \
            -9223372036854775808=-9223372036854775808 18446744073709551615=18446744073709551615 \
            18446744073709551616=1.8446744073709552e19";
        for (text, normal) in cases.split(' ').filter_map(|case| case.split_once('=')) {
            assert_eq!(number(text).to_string(), normal);
        }
        assert_eq!(Number::parse(b"1e309"), None);
    }

    #[test]
    fn a_result_out_of_range_is_rejected_and_not_rounded() {
        let largest = number("18446744073709551615");
        let one = number("1");
        assert_eq!(number("9223372036854775807").plus(one), Some(number("9223372036854775808")));
        assert_eq!((largest.plus(one), largest.times(largest)), (None, None));
        assert_eq!(number("1e308").times(number("10")), None);
        assert_eq!(number("2").times(number("2.5")), Some(number("5.0")));
    }
}
