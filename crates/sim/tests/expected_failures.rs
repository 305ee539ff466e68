//! Random worlds still find each expected failure. If the product no longer has one, delete its row
//! in `runner/expected.rs`, so that it cannot return unnoticed.

use sim::runner::expected::EXPECTED;
use sim::runner::run;

const MAX_SEEDS: u64 = 200;

#[test]
#[ignore = "soak: slow"]
fn each_expected_failure_is_found() {
    for &expected in EXPECTED {
        let options = expected.search_options();
        let failure = (1..=MAX_SEEDS).find_map(|seed| run(seed, options).failure);
        assert_eq!(failure.map(|failure| failure.invariant), Some(expected.invariant), "{}", expected.name);
    }
}
