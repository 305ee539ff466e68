//! A few whole simulations, so that `cargo test` exercises the cluster under random faults. CI and
//! the soak run more seeds with the `sim` command.

use sim::runner::{Options, run};

fn passes(seed: u64) {
    let result = run(seed, Options::default());
    assert_eq!(result.failure, None, "repeat it with: cargo run --release -p sim -- --seed {seed}");
}

#[test]
fn seed_1_passes() {
    passes(1);
}

#[test]
fn seed_2_passes() {
    passes(2);
}

#[test]
fn seed_3_passes() {
    passes(3);
}

#[test]
fn seed_4_passes() {
    passes(4);
}
