//! Finds the writes of documents after which Redis may hold other numbers than the cluster.
//!
//! * Redis packs an array of floats into 16 or 32 bits each if that is exact, or if `FPHA` asks for
//!   it. It then rounds, which Quartet does not. Which type an array has is invisible, so every
//!   edit of an array's numbers counts.
//! * It may parse a number with many digits or an exponent as a neighbour of the nearest double.
//!
//! The copy must have the numbers that Redis holds, so these writes lead to a repair.

use proto::values::json::Number;
use quartet_client::Bytes;

/// The first release of Redis that is known to do both.
pub(super) const FIRST_VERSION: [u32; 2] = [8, 8];

/// Redis parses a number of up to this many digits exactly, unless it has an exponent.
const EXACT_DIGITS: usize = 15;

/// Whether Redis may round a number in or because of this command. Writes that the feed never
/// repeats are not considered.
pub(super) fn may_round(words: &[Bytes]) -> bool {
    let is = |word: &Bytes, name: &str| word.eq_ignore_ascii_case(name.as_bytes());
    let may_be_index = |path: &Bytes| path.trim_ascii_end().ends_with(b"]");
    match words {
        [name, ..] if is(name, "json.arrappend") => true,
        [name, _, path, ..] if is(name, "json.numincrby") => may_be_index(path),
        [name, _, path, value, options @ ..] if is(name, "json.set") => {
            may_be_index(path) || may_round_value(value) || options.iter().any(|word| is(word, "fpha"))
        }
        [name, triples @ ..] if is(name, "json.mset") => {
            triples.iter().skip(2).step_by(3).any(|value| may_round_value(value))
        }
        _ => false,
    }
}

/// The text is only split at punctuation, so a number within a string may cause a needless repair.
fn may_round_value(text: &[u8]) -> bool {
    let is_punctuation = |byte: &u8| b"[]{},:".contains(byte);
    text.split(is_punctuation).map(<[u8]>::trim_ascii).any(|token| {
        let digits = token.iter().filter(|byte| byte.is_ascii_digit()).count();
        matches!(Number::parse(token), Some(Number::Float(_)))
            && (digits > EXACT_DIGITS || token.iter().any(|byte| b"eE".contains(byte)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_repaired(line: &'static str) -> bool {
        may_round(&line.split(' ').map(Bytes::from).collect::<Vec<_>>())
    }

    #[test]
    fn a_write_that_can_round_a_number_is_repaired() {
        for line in [
            "JSON.SET k $ [0.1] NX fpha FP16",
            "JSON.SET k $.a[0] null",
            "JSON.SET k $ {\"a\":0.9894451669044391}",
            "JSON.MSET j $ 1 k $ 1.1e300",
            "JSON.NUMINCRBY k $.a[0] 1",
            "JSON.ARRAPPEND k $.a 1",
        ] {
            assert!(is_repaired(line), "{line}");
        }
    }

    #[test]
    fn other_writes_are_repeated() {
        for line in [
            "JSON.SET k $ {\"a\":0.015625,\"b\":[1,2],\"c\":[52.52,13.5],\"d\":[],\"e\":\"1e5\"}",
            "JSON.SET k $.a[0].b 18446744073709551615",
            "JSON.SET k $ {\"a\":[1],\"b\":[\n0.015625]}",
            "JSON.NUMINCRBY k $.a 1",
            "SET k [0.015625]",
        ] {
            assert!(!is_repaired(line), "{line}");
        }
    }
}
