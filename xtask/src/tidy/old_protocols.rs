//! The history of old protocols is told in one place: modules named `legacy`, and `versions.rs`.
//!
//! A comment anywhere else describes today's rules, so it names no protocol that no peer supports.

use super::{Finding, Tree};
use crate::source;

/// The oldest peer protocol that a build supports.
const OLDEST: u8 = 16;

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut found = Vec::new();
    for (path, text) in tree.rust() {
        if path.split('/').any(|name| ["legacy", "legacy.rs", "versions.rs"].contains(&name)) {
            continue;
        }
        let comments = source::comments(text).to_ascii_lowercase();
        for (at, word) in comments.match_indices("protocol") {
            if number_after(&comments[at + word.len()..]).is_some_and(|version| version < OLDEST) {
                let message = "move this history into a module named `legacy`, and call that";
                found.push(Finding::new(path, source::line_of(&comments, at), message));
            }
        }
    }
    found
}

/// The number that follows a word, which may be in the plural or end its line.
fn number_after(rest: &str) -> Option<u8> {
    let rest = rest.strip_prefix('s').unwrap_or(rest).strip_prefix([' ', '\n'])?;
    let rest = rest.trim_start_matches([' ', '/', '!']);
    rest.split(|it: char| !it.is_ascii_digit()).next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(path: &str, code: &str) -> usize {
        check(&Tree::of(&[(path, code)])).len()
    }

    #[test]
    fn an_old_protocol_is_named_only_behind_the_door() {
        for code in ["/// Up to protocol 15.", "// Protocols 13 and 14.", "//! As in protocol\n//! 9."] {
            assert_eq!(findings("a/rules.rs", code), 1, "{code}");
            for path in ["a/legacy.rs", "a/legacy/rules.rs", "a/versions.rs"] {
                assert_eq!(findings(path, code), 0, "{path}");
            }
        }
    }

    #[test]
    fn supported_protocols_and_strings_are_allowed() {
        for code in
            ["// From protocol 16 on.", "// The protocol has 3 steps.", "const A: &str = \"protocol 13\";"]
        {
            assert_eq!(findings("a/rules.rs", code), 0, "{code}");
        }
    }
}
