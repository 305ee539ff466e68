//! Long histories with many operations of unknown outcome. The checkers must reach a verdict within
//! their limits.
//!
//! No time is measured. A checker returns *undecided* beyond its bounds, and then the test fails.

use crate::register::{EVERYTHING, Shape, TEXTS, history};
use checker::{Class, Level, OpName, Record, SearchLimits, check_records};
use seeded::Random;

fn records(seed: u64, operations: u64, texts: u64, mix: &'static [OpName]) -> Vec<(usize, Record)> {
    let shape = Shape { clients: 8, operations, unknown_one_in: 5, texts, mix, bug_one_in: None };
    history(&mut Random::new(seed), shape)
}

#[track_caller]
fn assert_legal(seed: u64, records: &[(usize, Record)]) {
    let report = check_records(records, Level::Linearizable, SearchLimits::default()).unwrap();
    assert_eq!(report.class(), Class::Legal, "seed {seed}: {report}");
}

#[test]
fn a_key_with_hundreds_of_unknown_outcomes_gets_a_verdict() {
    for (seed, operations, texts, mix) in
        [(1, 3_000, 0, TEXTS), (2, 3_000, 5, TEXTS), (3, 3_000, 50, TEXTS), (4, 300, 0, EVERYTHING)]
    {
        assert_legal(seed, &records(seed, operations, texts, mix));
    }
}

#[test]
fn without_versions_the_search_decides_alone() {
    for (seed, texts) in [(1, 0), (2, 5), (3, 50)] {
        let mut records = records(seed, 1_000, texts, TEXTS);
        for (_, record) in &mut records {
            record.version = None;
        }
        assert_legal(seed, &records);
    }
}
