//! Tests that a run is a function of its seed: two runs of one seed must have identical traces.
//! Otherwise the core or the simulator depends on a clock, a memory address or hash map order, and
//! failures cannot be reproduced.

use sim::runner::{Options, run};

fn lines(seed: u64, is_short: bool) -> (u64, String) {
    let result = run(seed, Options { with_lines: true, is_short, ..Options::default() });
    (result.fingerprint, result.lines)
}

fn assert_repeats(seed: u64, is_short: bool) {
    let (first, second) = (lines(seed, is_short), lines(seed, is_short));
    let differs = first.1.lines().zip(second.1.lines()).find(|(a, b)| a != b);
    assert_eq!(differs, None, "seed {seed}");
    assert_eq!(first.1.len(), second.1.len());
    assert_eq!(first.0, second.0);
    assert!(first.1.lines().count() > 10_000, "the trace is too short to prove anything");
}

#[test]
#[ignore = "ci: slow"]
fn a_short_run_gives_the_same_trace_twice() {
    assert_repeats(3, true);
    assert_repeats(9, true);
}

#[test]
#[ignore = "soak: slow"]
fn the_same_seed_twice_gives_the_same_trace_byte_for_byte() {
    assert_repeats(3, false);
    assert_repeats(9, false);
}

#[test]
#[ignore = "soak: slow"]
fn the_seed_changes_the_run_and_tracing_does_not() {
    let without = run(3, Options::default()).fingerprint;
    assert_eq!(lines(3, false).0, without);
    assert_ne!(run(4, Options::default()).fingerprint, without);
}
