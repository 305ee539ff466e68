//! Searches for a seed that catches a planted bug: one that fails with the bug and passes without.
//!
//! Invariant: the result does not depend on the number of threads.

use crate::runner::batch::run_seeds;
use crate::runner::targets::Target;
use crate::runner::verdict::Failure;
use crate::runner::{Options, RunResult, run};
use instruments::Planted;

/// The result of a search.
#[derive(Debug)]
pub enum Finding {
    /// The bug was caught.
    Caught {
        /// The first seed that fails with the bug.
        seed: u64,
        /// How it fails.
        failure: Failure,
    },
    /// The first seed that fails with the bug also fails without it, as in this run.
    FailsAnyway(Box<RunResult>),
    /// All seeds of the budget pass.
    Missed,
}

/// Runs the seeds of a target's budget from `start` on, until one fails.
pub fn search(target: Target, start: u64, threads: usize, options: Options) -> Finding {
    let options = Options { aim: Some(target.aim), planted: target.bug, ..options };
    let mut failed = Vec::new();
    run_seeds((0..target.budget).map(|offset| start.wrapping_add(offset)), threads, options, |result| {
        failed.extend(result.failure.map(|failure| (result.params.seed, failure)));
        failed.is_empty()
    });
    let Some((seed, failure)) = failed.into_iter().min_by_key(|(seed, _)| seed.wrapping_sub(start)) else {
        return Finding::Missed;
    };
    let without = run(seed, Options { planted: Planted::Nothing, ..options });
    match without.failure {
        Some(_) => Finding::FailsAnyway(Box::new(without)),
        None => Finding::Caught { seed, failure },
    }
}
