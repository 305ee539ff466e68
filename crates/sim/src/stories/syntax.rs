//! Parses the arguments of story commands: nodes, durations, sizes, rates, message filters,
//! settings.

use crate::world::rules::MessageFilter;
use crate::world::schedule::{MILLISECOND, SECOND};
use instruments::kinds::MessageKind;

/// The keyword that matches all kinds of messages.
const ALL: &str = "all";

/// Parses a 1-based node number into an index from 0.
pub(super) fn node(word: &str, nodes: usize) -> Result<usize, String> {
    match word.parse::<usize>() {
        Ok(number) if (1..=nodes).contains(&number) => Ok(number - 1),
        _ => Err(format!("invalid node '{word}'; expected 1 to {nodes}")),
    }
}

/// A span of time in nanoseconds: `300ms`, `2s`, `5m`.
pub(super) fn span_ns(word: &str) -> Result<u64, String> {
    scaled(word, &[("ms", MILLISECOND), ("s", SECOND), ("m", 60 * SECOND)])
        .ok_or_else(|| format!("invalid duration '{word}'; use a form such as 300ms, 2s or 5m"))
}

/// A whole number.
pub(super) fn count(word: &str) -> Result<u64, String> {
    word.parse().map_err(|_| format!("invalid number '{word}'"))
}

/// A number of bytes: `100`, `20kB`, `8MB`.
pub(super) fn size_bytes(word: &str) -> Result<u64, String> {
    scaled(word, &[("MB", 1_000_000), ("kB", 1_000), ("", 1)])
        .ok_or_else(|| format!("invalid size '{word}'; use a form such as 100, 20kB or 8MB"))
}

/// A rate in bits per second: `500kbit`, `20Mbit`. `None` for `unlimited`.
pub(super) fn rate(word: &str) -> Result<Option<u64>, String> {
    match scaled(word, &[("Mbit", 1_000_000), ("kbit", 1_000)]) {
        Some(rate @ 1..) => Ok(Some(rate)),
        None if word == "unlimited" => Ok(None),
        _ => Err(format!("invalid rate '{word}'; use a form such as 500kbit, 20Mbit or unlimited")),
    }
}

fn scaled(word: &str, units: &[(&str, u64)]) -> Option<u64> {
    units.iter().find_map(|(unit, factor)| word.strip_suffix(unit)?.parse::<u64>().ok()?.checked_mul(*factor))
}

/// Splits `key=value`. Without `=` the value is empty.
pub(super) fn setting(word: &str) -> (&str, &str) {
    word.split_once('=').unwrap_or((word, ""))
}

/// A message filter such as `append heartbeat from 1 to 2`. An omitted part matches anything.
pub(super) fn filter(words: &[String], nodes: usize) -> Result<MessageFilter, String> {
    let mut filter = MessageFilter::default();
    let mut words = words.iter();
    while let Some(word) = words.next() {
        let mut end = || node(words.next().ok_or("missing node number")?, nodes).map(Some);
        match word.as_str() {
            "from" => filter.from = end()?,
            "to" => filter.to = end()?,
            ALL => {}
            kind if MessageKind::ALL.iter().any(|known| known.text() == kind) => {
                filter.kinds.push(kind.to_owned());
            }
            kind => return Err(format!("unknown kind of message '{kind}'")),
        }
    }
    Ok(filter)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_and_nodes_are_parsed_or_rejected() {
        assert_eq!(span_ns("300ms"), Ok(300 * MILLISECOND));
        assert_eq!(span_ns("2s"), Ok(2 * SECOND));
        assert_eq!(span_ns("5m"), Ok(300 * SECOND));
        assert!(span_ns("2").is_err() && span_ns("s").is_err());
        assert_eq!(node("3", 3), Ok(2));
        assert!(node("4", 3).is_err() && node("0", 3).is_err());
    }

    #[test]
    fn sizes_and_rates_are_parsed_or_rejected() {
        assert_eq!((size_bytes("100"), size_bytes("8MB")), (Ok(100), Ok(8_000_000)));
        assert_eq!((rate("20Mbit"), rate("unlimited")), (Ok(Some(20_000_000)), Ok(None)));
        assert!(size_bytes("8GB").is_err() && rate("20").is_err() && rate("0kbit").is_err());
    }

    #[test]
    fn an_omitted_part_matches_anything() {
        let words: Vec<String> = ["append", "from", "1"].map(str::to_owned).to_vec();
        let filter = filter(&words, 3).expect("the filter is valid");
        assert!(filter.has("append", 0, 2) && !filter.has("append", 1, 2) && !filter.has("heartbeat", 0, 2));
        assert!(MessageFilter::default().has("announce", 2, 1));
    }
}
