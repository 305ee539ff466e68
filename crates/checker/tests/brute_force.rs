//! Compares the checkers' verdicts with searches that follow the documented guarantees literally
//! (`brute`), on thousands of small histories, right and wrong. A difference is a bug on one of the
//! two sides.
//!
//! `cargo test` compares 20,000 histories per level. `a_larger_comparison` takes a million per
//! level: `cargo test --workspace --test histories brute_force -- --ignored`.

use crate::brute::generator::{GeneratorOptions, corrupt, draw, untie};
use crate::brute::{causal, linearizable, sequential};
use crate::lines::text;
use crate::register::{EVERYTHING, NUMBERS, Shape, TEXTS};
use checker::{Class, History, Level, SearchLimits, check_history};
use seeded::Random;

const CI_HISTORIES: u64 = 20_000;
const SOAK_HISTORIES: u64 = 1_000_000;

#[derive(Debug, Default)]
struct Tally {
    good: u64,
    bad: u64,
    not_checked: u64,
}

/// Compares the checker's verdict with that of the search. Panics if they differ.
fn compare(seed: u64, level: Level, history: &History, holds: impl Fn() -> bool, tally: &mut Tally) {
    for (_, record) in &history.records {
        if record.validate().is_err() {
            tally.not_checked += 1;
            return;
        }
    }
    let Ok(report) = check_history(history, level, SearchLimits::default()) else {
        tally.not_checked += 1;
        return;
    };
    let verdict = match report.class() {
        Class::Legal => true,
        Class::Violation => false,
        Class::Undecided => {
            tally.not_checked += 1;
            return;
        }
        Class::CheckersDisagree => panic!("seed {seed}: {report}\n{}", text(history)),
    };
    let holds = holds();
    assert_eq!(verdict, holds, "seed {seed}: the search returned {holds}\n{report}\n{}", text(history));
    if holds { tally.good += 1 } else { tally.bad += 1 }
}

fn of_linearizable(seeds: std::ops::Range<u64>) -> Tally {
    let mut tally = Tally::default();
    for seed in seeds {
        let random = &mut Random::new(seed);
        let shape = Shape {
            clients: 2 + random.below(3),
            operations: 3 + random.below(6),
            unknown_one_in: 3 + random.below(4),
            texts: random.below(4),
            mix: [EVERYTHING, TEXTS, NUMBERS][random.below(3) as usize],
            bug_one_in: (!random.one_in(3)).then(|| 1 + random.below(3)),
        };
        let mut records = crate::register::history(random, shape);
        if random.one_in(2) {
            crate::register::corrupt(random, &mut records);
        }
        let history = History { records, fates: Vec::new() };
        compare(seed, Level::Linearizable, &history, || linearizable::holds(&history.records), &mut tally);
    }
    tally
}

fn of_generator(
    seeds: std::ops::Range<u64>,
    level: Level,
    unknown: bool,
    levels: &'static [Level],
    holds: fn(&History) -> bool,
) -> Tally {
    let mut tally = Tally::default();
    for seed in seeds {
        let random = &mut Random::new(seed);
        let options = GeneratorOptions {
            operations: 8,
            careless_one_in: 1 + random.below(3),
            unknown_one_in: if unknown { 4 } else { 0 },
            levels,
        };
        let mut history = draw(random, options);
        // One change often makes no difference.
        for _ in 0..random.below(12) {
            corrupt(random, &mut history);
        }
        untie(&mut history);
        compare(seed, level, &history, || holds(&history), &mut tally);
    }
    tally
}

fn of_sequential(seeds: std::ops::Range<u64>) -> Tally {
    const LEVELS: &[Level] = &[
        Level::Sequential,
        Level::Sequential,
        Level::Sequential,
        Level::Linearizable,
        Level::Causal,
        Level::Eventual,
    ];
    of_generator(seeds, Level::Sequential, true, LEVELS, sequential::holds)
}

fn of_causal(seeds: std::ops::Range<u64>) -> Tally {
    const LEVELS: &[Level] = &[
        Level::Causal,
        Level::Causal,
        Level::Causal,
        Level::Eventual,
        Level::Sequential,
        Level::Linearizable,
    ];
    of_generator(seeds, Level::Causal, false, LEVELS, causal::holds)
}

/// Checks that most histories were checked, and that many were right and many wrong.
#[track_caller]
#[allow(clippy::print_stdout)] // shows how many histories were right and wrong
fn assert_mixed(tally: &Tally, asked: u64) {
    let checked = tally.good + tally.bad;
    println!("{tally:?} of {asked}");
    assert!(checked * 10 >= asked * 9, "{tally:?}");
    assert!(tally.good * 5 >= checked && tally.bad * 5 >= checked, "{tally:?}");
}

#[test]
fn linearizable_agrees_with_todc_utils() {
    assert_mixed(&of_linearizable(0..CI_HISTORIES), CI_HISTORIES);
}

#[test]
fn sequential_agrees_with_a_search_of_all_orders() {
    assert_mixed(&of_sequential(0..CI_HISTORIES), CI_HISTORIES);
}

#[test]
fn causal_agrees_with_a_search_of_all_replica_states() {
    assert_mixed(&of_causal(0..CI_HISTORIES), CI_HISTORIES);
}

#[test]
#[ignore = "soak: slow"]
fn a_larger_comparison() {
    assert_mixed(&of_linearizable(1_000_000..1_000_000 + SOAK_HISTORIES), SOAK_HISTORIES);
    assert_mixed(&of_sequential(1_000_000..1_000_000 + SOAK_HISTORIES), SOAK_HISTORIES);
    assert_mixed(&of_causal(1_000_000..1_000_000 + SOAK_HISTORIES), SOAK_HISTORIES);
}
