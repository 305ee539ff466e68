//! Tests that `cargo dev` and `cargo test --workspace` share one build
//! (`docs/internals/testing.md`, *One build*).
//!
//! If a library had other features in one of them, it and all that depend on it would be compiled
//! twice.

use std::collections::BTreeSet;
use std::process::Command;

/// The packages of a build, each with its features.
fn packages(selection: &[&str]) -> BTreeSet<String> {
    let mut command = Command::new("cargo");
    command.args(["tree", "--locked", "--prefix=none", "--format={p} [{f}]"]).args(selection);
    let output = command.current_dir(crate::workspace::root()).output().expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).lines().map(|line| line.trim_end_matches(" (*)").into()).collect()
}

#[test]
fn cargo_dev_builds_nothing_that_the_tests_do_not() {
    let aliases = include_str!("../../.cargo/config.toml");
    let (_, rest) = aliases.split_once("dev = \"run ").expect("the alias");
    let (selection, _) = rest.split_once(" -- ").expect("its arguments");
    let selection: Vec<&str> = selection.split(' ').chain(["--edges=normal,build"]).collect();
    let in_tests = packages(&["--workspace", "--edges=normal,build,dev"]);
    let in_dev = packages(&selection);
    let repeated: Vec<&String> = in_dev.difference(&in_tests).collect();
    assert!(repeated.is_empty(), "add the tests' features of these to `test-build`: {repeated:?}");
}
