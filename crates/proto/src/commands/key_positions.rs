//! Finds the keys of a command line, including movable keys: `ZUNION numkeys key [key …]`.
//!
//! The key count directly precedes the first movable key. It follows the command name, the
//! destination of a STORE variant, a script or a timeout. If the count is invalid, no key is found
//! and the parser returns the error. XREAD and XREADGROUP have no count: their keys are the first
//! half of the arguments after STREAMS.
//!
//! Invariant: these are exactly the keys that the command's parser uses, because access control and
//! database tags rely on them.

use super::arguments::is;
use super::number::parse_u64;
use super::{KeyRange, Row};
use bytes::Bytes;

impl Row {
    /// Whether the key positions depend on the arguments.
    pub fn has_movable_keys(&self) -> bool {
        self.has_movable_keys
    }

    /// Whether its first argument is its only key, whatever follows.
    #[inline]
    pub(super) fn has_only_first_key(&self) -> bool {
        self.keys.first == 1 && self.keys.last == 1 && !self.has_movable_keys && !self.has_store_option()
    }

    /// Whether an option can name a destination key.
    #[inline]
    fn has_store_option(&self) -> bool {
        matches!(self.name, "sort" | "georadius" | "georadiusbymember")
    }

    /// The position at which the search for the STREAMS keyword starts, if the command has one.
    pub(super) fn streams_keyword_from(&self) -> Option<usize> {
        match self.name {
            "xread" => Some(1),
            "xreadgroup" => Some(4),
            _ => None,
        }
    }

    /// The position of the `numkeys` argument.
    pub(super) fn numkeys_position(&self) -> usize {
        // A script or a timeout precedes it.
        if self.group == "scripting" || matches!(self.name, "blmpop" | "bzmpop") {
            2
        } else {
            usize::from(self.keys != KeyRange::NONE) + 1
        }
    }

    /// The distance between the keys that follow `numkeys`.
    pub(super) fn movable_key_step(&self) -> usize {
        if self.name == "msetex" { 2 } else { 1 }
    }

    /// The positions of all keys among these arguments, fixed and movable.
    pub fn key_positions(&self, argv: &[Bytes]) -> Vec<usize> {
        let mut positions: Vec<usize> = self.keys.positions(argv.len()).collect();
        if self.streams_keyword_from().is_some() {
            if let Some(at) = options(argv, 1).find(|at| is(&argv[*at], "STREAMS")) {
                positions.extend(at + 1..at + 1 + (argv.len() - at - 1) / 2);
            }
        } else if self.has_store_option() {
            // The destination key. The options follow the required arguments.
            let is_store = |at: &usize| is(&argv[*at], "STORE") || is(&argv[*at], "STOREDIST");
            let stores = options(argv, self.arity.unsigned_abs() as usize).filter(is_store);
            positions.extend(stores.map(|at| at + 1).filter(|at| *at < argv.len()).last());
        } else if self.has_movable_keys() {
            let number_at = self.numkeys_position();
            let count = argv.get(number_at).and_then(|number| parse_u64(number)).unwrap_or(0);
            let step = self.movable_key_step();
            let left = argv.len().saturating_sub(number_at + 1) / step;
            if let Some(count) = usize::try_from(count).ok().filter(|&count| count <= left) {
                positions.extend((number_at + 1..).step_by(step).take(count));
            }
        }
        positions
    }
}

/// The positions of the options of SORT, GEORADIUS or XREAD. It skips their values, which may look
/// like options.
fn options(argv: &[Bytes], first: usize) -> impl Iterator<Item = usize> {
    let values = |word: &Bytes| match &word.to_ascii_uppercase()[..] {
        b"GROUP" | b"LIMIT" => 2,
        b"BLOCK" | b"BY" | b"COUNT" | b"GET" | b"STORE" | b"STOREDIST" => 1,
        _ => 0,
    };
    std::iter::successors(Some(first), move |at| Some(at + 1 + values(argv.get(*at)?)))
        .take_while(|at| *at < argv.len())
}

/// The BY and GET options of SORT, each with its pattern.
pub(crate) fn sort_patterns(argv: &[Bytes]) -> impl Iterator<Item = (&'static str, &Bytes)> {
    options(argv, 2).filter_map(|at| {
        Some((["BY", "GET"].into_iter().find(|option| is(&argv[at], option))?, argv.get(at + 1)?))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::table;

    #[test]
    fn no_option_adds_a_key_to_a_command_that_has_only_its_first() {
        let argv = ["name", "k", "1", "1", "1", "1", "STORE", "a", "STREAMS", "b", "c"].map(Bytes::from);
        for row in table().iter().filter(|row| row.has_only_first_key()) {
            assert!(row.arity.abs() >= 2, "{}", row.name);
            assert_eq!(row.key_positions(&argv), [1], "{}", row.name);
        }
    }
}
