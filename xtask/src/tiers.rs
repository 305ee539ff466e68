//! Finds the tests that `cargo test` ignores, and the tier that runs each of them.
//!
//! The reason in the `ignore` attribute begins with the tier, as in `"soak: needs root"`. Test
//! runners cannot select tests by that reason, so this module reads it from the source.

use crate::files::Files;

/// Where an ignored test runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tier {
    /// `cargo xtask ci`
    Ci,
    /// `cargo xtask ci --soak`
    Soak,
    /// Only by hand: measurements, and generators of files.
    Manual,
}

/// One `ignore` attribute.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct IgnoredTest<'a> {
    pub(crate) path: &'a str,
    pub(crate) line: usize,
    /// `None` if the reason names no tier.
    pub(crate) tier: Option<Tier>,
    /// The name of the function. `None` if a macro supplies it.
    pub(crate) name: Option<&'a str>,
}

pub(crate) fn ignored_tests(files: &Files) -> Vec<IgnoredTest<'_>> {
    let mut tests = Vec::new();
    for (path, text) in files.iter().filter(|(path, _)| path.ends_with(".rs")) {
        let lines: Vec<&str> = text.lines().map(str::trim_start).collect();
        for (index, line) in lines.iter().enumerate() {
            let Some(rest) = line.strip_prefix("#[ignore") else { continue };
            let tier = match rest.trim_start_matches([' ', '=', '"']).split_once(": ") {
                Some(("ci", _)) => Some(Tier::Ci),
                Some(("soak", _)) => Some(Tier::Soak),
                Some(("manual", _)) => Some(Tier::Manual),
                _ => None,
            };
            let name = lines[index..].iter().find_map(|line| function_name(line));
            let name = name.filter(|name| !name.starts_with('$'));
            tests.push(IgnoredTest { path, line: index + 1, tier, name });
        }
    }
    tests
}

/// The name of the function that begins on this line.
pub(crate) fn function_name(line: &str) -> Option<&str> {
    let line = line.trim_start();
    Some(line.strip_prefix("async ").unwrap_or(line).strip_prefix("fn ")?.split_once('(')?.0)
}

/// A nextest filter for the tests of a tier. CI gets every test that no other tier claims, so a
/// mistake in an attribute cannot leave a test out.
pub(crate) fn filter(files: &Files, tier: Tier) -> String {
    let tests = ignored_tests(files);
    let named = |tiers: &[Tier]| {
        let tests = tests.iter().filter(|test| test.tier.is_some_and(|tier| tiers.contains(&tier)));
        let names: Vec<&str> = tests.filter_map(|test| test.name).collect();
        format!("test(/(^|::)({})$/)", names.join("|"))
    };
    match tier {
        Tier::Ci => format!("(not {})", named(&[Tier::Soak, Tier::Manual])),
        _ => named(&[tier]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files;

    #[test]
    fn each_tier_selects_its_tests() {
        let source = [
            "#[test]\nfn plain() {}",
            "#[test]\n#[ignore = \"ci: starts a cluster\"]\nfn cluster() {}",
            "#[test]\n#[ignore = \"soak: needs root\"]\n#[should_panic]\nfn mounts() {}",
            "  #[ignore = \"soak: slow\"]\n  async fn slow() {}",
            "#[ignore = \"manual: a benchmark\"]\nfn measures() {}",
        ];
        let files = files::of(&[("a.rs", &source.join("\n"))]);
        assert_eq!(filter(&files, Tier::Soak), "test(/(^|::)(mounts|slow)$/)");
        assert_eq!(filter(&files, Tier::Ci), "(not test(/(^|::)(mounts|slow|measures)$/))");
    }
}
