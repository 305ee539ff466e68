//! The version checker and the search checker must agree on thousands of small random histories:
//! correct, buggy and corrupted. Few distinct values and many unknown outcomes maximize the number
//! of explanations.

use crate::register::{EVERYTHING, NUMBERS, Shape, TEXTS, corrupt, history};
use checker::{
    Operation, Record, SearchLimits, Verdict, check_by_search, check_by_search_of_values, check_by_version,
};
use seeded::Random;

fn operations(records: &[(usize, Record)]) -> Vec<Operation> {
    for (_, record) in records {
        record.validate().unwrap();
    }
    records.iter().filter_map(|(line, record)| Operation::from_record(*line, record)).collect()
}

fn shape(random: &mut Random, bug_one_in: Option<u64>) -> Shape {
    Shape {
        clients: 2 + random.below(4),
        operations: 4 + random.below(10),
        unknown_one_in: 2 + random.below(6),
        texts: random.below(4),
        mix: [EVERYTHING, TEXTS, NUMBERS][random.below(3) as usize],
        bug_one_in,
    }
}

fn text(records: &[(usize, Record)]) -> String {
    records.iter().map(|(_, record)| record.to_line() + "\n").collect()
}

#[derive(Debug, Default)]
struct Tally {
    legal: u32,
    wrong: u32,
    wrong_by_values: u32,
}

/// Gives one history to both checkers. Panics if they contradict each other.
fn check_both(seed: u64, records: &[(usize, Record)], tally: &mut Tally) -> bool {
    let operations = operations(records);
    let by_version = check_by_version(&operations);
    let by_search = check_by_search(&operations, SearchLimits::default());
    let by_values = check_by_search_of_values(&operations, SearchLimits::default());
    assert!(!matches!(by_version, Verdict::Undecided(_)), "seed {seed}: {by_version:?}\n{}", text(records));
    assert_eq!(
        by_version.is_legal(),
        by_search.is_legal(),
        "seed {seed}\n{by_version:?}\n{by_search:?}\n{}",
        text(records)
    );
    assert!(by_values.is_legal() || !by_version.is_legal(), "seed {seed}\n{}", text(records));
    if by_version.is_legal() {
        tally.legal += 1;
    } else {
        tally.wrong += 1;
    }
    tally.wrong_by_values += u32::from(!by_values.is_legal());
    by_version.is_legal()
}

/// Enough to find any planted change of a checker's rules. The soak continues from there.
const CI_SEEDS: std::ops::Range<u64> = 0..4_000;
const SOAK_SEEDS: std::ops::Range<u64> = 4_000..400_000;

fn correct_store(seeds: std::ops::Range<u64>) {
    let mut tally = Tally::default();
    for seed in seeds {
        let mut random = Random::new(seed);
        let shape = shape(&mut random, None);
        let records = history(&mut random, shape);
        assert!(
            check_both(seed, &records, &mut tally),
            "seed {seed} was wrongly rejected:\n{}",
            text(&records)
        );
    }
    assert_eq!(tally.wrong, 0);
}

fn store_with_bugs(seeds: std::ops::Range<u64>) {
    let mut tally = Tally::default();
    for seed in seeds {
        let mut random = Random::new(seed ^ 0xB06);
        let shape = shape(&mut random, Some(5));
        let records = history(&mut random, shape);
        check_both(seed, &records, &mut tally);
    }
    assert!(tally.legal > tally.wrong / 20 && tally.wrong > tally.legal / 20, "one-sided: {tally:?}");
    assert!(tally.wrong_by_values > 0, "{tally:?}");
}

fn corrupted_histories(seeds: std::ops::Range<u64>) {
    let mut tally = Tally::default();
    for seed in seeds {
        let mut random = Random::new(seed ^ 0x5B01_1ED0);
        let shape = shape(&mut random, None);
        let mut records = history(&mut random, shape);
        for _ in 0..1 + random.below(3) {
            corrupt(&mut random, &mut records);
        }
        check_both(seed, &records, &mut tally);
    }
    assert!(tally.legal > tally.wrong / 20 && tally.wrong > tally.legal / 20, "one-sided: {tally:?}");
    assert!(tally.wrong_by_values > 0, "{tally:?}");
}

#[test]
fn a_correct_store_always_passes() {
    correct_store(CI_SEEDS);
}

#[test]
fn both_checkers_agree_on_a_store_with_bugs() {
    store_with_bugs(CI_SEEDS);
}

#[test]
fn both_checkers_agree_on_corrupted_histories() {
    corrupted_histories(CI_SEEDS);
}

#[test]
#[ignore = "soak: slow"]
fn both_checkers_agree_on_many_more_histories() {
    correct_store(SOAK_SEEDS);
    store_with_bugs(SOAK_SEEDS);
    corrupted_histories(SOAK_SEEDS);
}
