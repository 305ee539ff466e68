//! Every ignored test names the tier that runs it, and can be selected by that tier. Every test
//! that `cargo test` does not build is ignored, because no tier would run it otherwise.

use super::{Finding, Tree};
use crate::source;
use crate::tiers::{Tier, function_name, ignored_tests};

/// The test program with `test = false`.
const NOT_BUILT: &str = "crates/cli/tests/e2e/";

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let functions: Vec<&str> =
        tree.rust().flat_map(|(_, text)| text.lines().filter_map(function_name)).collect();
    let is_unique = |name: &str| functions.iter().filter(|other| **other == name).count() == 1;
    let mut found = Vec::new();
    for test in ignored_tests(&tree.files) {
        let message = match test.tier {
            None => "begin the reason with the tier that runs this test: `ci: `, `soak: ` or `manual: `",
            Some(Tier::Soak | Tier::Manual) if !test.name.is_some_and(is_unique) => {
                "tests of this tier are selected by name: use a literal name that no other function has"
            }
            Some(_) => continue,
        };
        found.push(Finding::new(test.path, test.line, message));
    }
    for (path, text) in tree.rust().filter(|(path, _)| path.starts_with(NOT_BUILT)) {
        for (at, _) in text.match_indices("test]") {
            let attributes = text[at..].split("fn ").next().unwrap_or_default();
            if text[..at].ends_with(['[', ':']) && !attributes.contains("#[ignore") {
                let message = "no tier runs this test: mark it with one, or move it to `e2e_default`";
                found.push(Finding::new(path, source::line_of(text, at), message));
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(text: &str) -> usize {
        check(&Tree::of(&[("a.rs", text), ("b.rs", "fn taken() {}")])).len()
    }

    #[test]
    fn a_reason_without_a_tier_is_found() {
        assert_eq!(findings("#[ignore]\nfn a() {}"), 1);
        assert_eq!(findings("#[ignore = \"slow\"]\nfn a() {}"), 1);
        assert_eq!(findings("#[ignore = \"soak: slow\"]\nfn a() {}"), 0);
    }

    #[test]
    fn a_test_that_no_tier_runs_is_found() {
        let findings = |text| check(&Tree::of(&[("crates/cli/tests/e2e/a.rs", text)])).len();
        assert_eq!(findings("#[test]\nfn a() {}\n#[test]\n#[ignore = \"ci: slow\"]\nfn b() {}"), 1);
        assert_eq!(findings("#[tokio::test]\nasync fn a() {}"), 1);
    }

    #[test]
    fn a_name_that_cannot_be_selected_is_found() {
        assert_eq!(findings("#[ignore = \"soak: slow\"]\nfn taken() {}"), 1);
        assert_eq!(findings("#[ignore = \"manual: slow\"]\nfn $name() {}"), 1);
        assert_eq!(findings("#[ignore = \"ci: slow\"]\nfn $name() {}"), 0);
    }
}
