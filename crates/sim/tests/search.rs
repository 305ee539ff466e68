//! The search for planted bugs, and the shrinker. The soak searches for all bugs.

use instruments::Planted;
use sim::params::overrides::Overrides;
use sim::runner::search::{Finding, search};
use sim::runner::shrink::shrink;
use sim::runner::targets::Target;
use sim::runner::verdict::Failure;
use sim::runner::{Options, run_with_overrides};
use std::process::Command;

/// Searches for a seed that catches this bug. Returns it with the options of its run.
pub(crate) fn catch(planted: Planted) -> (u64, Options) {
    let target = Target::of(planted).expect("the bug is listed");
    match search(target, 1, 1, Options::default()) {
        Finding::Caught { seed, .. } => {
            (seed, Options { planted, aim: Some(target.aim), ..Options::default() })
        }
        other => panic!("{planted:?}: {other:?}"),
    }
}

#[test]
fn the_exit_code_of_a_search_shows_whether_it_caught_its_bug() {
    let exit_code = |arguments: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_sim"));
        command.args(["--search", "PreparedKeyRead", "--threads", "1"]).args(arguments);
        command.output().expect("the simulator starts").status.code()
    };
    assert_eq!(exit_code(&[]), Some(0));
    assert_eq!(exit_code(&["--aim", "users", "--seeds", "1"]), Some(15), "these worlds lock no key");
}

#[test]
#[ignore = "soak: slow"]
fn a_shrunk_world_fails_the_same_way_and_is_reproducible() {
    // Only the history shows this bug, so a run does not end early.
    let (seed, options) = catch(Planted::SessionNotAwaited);
    // Startup and healing are half of a small world, so this one is extended first.
    let longer = Overrides::parse("--until 15s").expect("the override is valid");
    let before = run_with_overrides(seed, &longer, options);
    let tries = std::cell::Cell::new(0);
    let is_over = || tries.replace(tries.get() + 1) >= 12;
    let found = shrink(seed, longer, options, 1, &is_over).expect("the seed fails");
    let alike = |failure: Option<&Failure>| failure.map(|failure| (failure.class, failure.invariant));
    assert_eq!(alike(found.result.failure.as_ref()), alike(before.failure.as_ref()));
    assert!(found.result.events * 2 < before.events, "{} events of {}", found.result.events, before.events);
    // The printed arguments can be read again, and show the same run.
    let read = Overrides::parse(&found.overrides.to_string()).expect("the printed overrides are valid");
    assert_eq!(run_with_overrides(seed, &read, options).fingerprint, found.result.fingerprint);
}
