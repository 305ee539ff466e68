//! Finds the writes of documents after which Redis may print other numbers than the cluster.
//!
//! * Redis packs an array of floats into 16 or 32 bits each if that is exact, or if `FPHA` asks for
//!   it. It prints such an array with only the digits which that type needs, so `[0.015625]`
//!   becomes `[0.01563]`. An edit that unpacks the array brings the other digits back.
//! * It may parse a number with many digits or an exponent as a neighbour of the nearest double.
//!
//! The copy has the numbers that Redis prints (`rdb::document`), so these writes lead to a repair.

use proto::json::Number;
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
    let mut begins_array = false;
    text.split_inclusive(is_punctuation).any(|piece| {
        let token = piece.split(is_punctuation).next().unwrap_or_default().trim_ascii();
        let is_first_element = std::mem::replace(&mut begins_array, piece.ends_with(b"["));
        let Some(Number::Float(float)) = Number::parse(token) else { return false };
        let may_be_packed = is_first_element && f64::from(float as f32) == float;
        let digits = token.iter().filter(|byte| byte.is_ascii_digit()).count();
        may_be_packed || digits > EXACT_DIGITS || token.iter().any(|byte| b"eE".contains(byte))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_repaired(line: &'static str) -> bool {
        may_round(&line.split(' ').map(Bytes::from).collect::<Vec<_>>())
    }

    #[test]
    fn a_write_that_can_round_a_number_or_unpack_an_array_is_repaired() {
        for line in [
            "JSON.SET k $ {\"a\":[1],\"b\":[\n0.015625]}",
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
            "JSON.NUMINCRBY k $.a 1",
            "SET k [0.015625]",
        ] {
            assert!(!is_repaired(line), "{line}");
        }
    }
}
