//! Tests that a run is a function of its seed: two runs of one seed must have identical traces.
//! Otherwise the core or the simulator depends on a clock, a memory address or hash map order, and
//! failures cannot be reproduced.

use sim::params::aims::Aim;
use sim::runner::{Options, RunResult, run};

fn run_aimed(seed: u64, aim: Aim, with_lines: bool) -> RunResult {
    run(seed, Options { with_lines, aim: Some(aim), ..Options::default() })
}

fn assert_repeat(aims: &[Aim]) {
    let mut compared = 0;
    for &aim in aims {
        let [first, second] = [(); 2].map(|()| run_aimed(3, aim, true));
        let differs = first.lines.lines().zip(second.lines.lines()).find(|(a, b)| a != b);
        assert_eq!(differs, None, "{aim}");
        assert_eq!((first.lines.len(), first.fingerprint), (second.lines.len(), second.fingerprint), "{aim}");
        compared += first.lines.lines().count();
    }
    assert!(compared > 10_000, "the traces are too short to prove anything");
}

#[test]
#[ignore = "ci: slow"]
fn a_small_world_gives_the_same_trace_twice() {
    assert_repeat(&[Aim::Cores, Aim::Transactions, Aim::Members, Aim::Watches]);
}

#[test]
#[ignore = "soak: slow"]
fn every_kind_of_world_gives_the_same_trace_twice() {
    assert_repeat(Aim::ALL);
}

#[test]
#[ignore = "soak: slow"]
fn the_seed_changes_the_run_and_tracing_does_not() {
    let without = run_aimed(3, Aim::Large, false).fingerprint;
    assert_eq!(run_aimed(3, Aim::Large, true).fingerprint, without);
    assert_ne!(run_aimed(4, Aim::Large, false).fingerprint, without);
}
