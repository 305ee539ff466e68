//! Prints how many seeds it takes to catch each planted bug
//! (`docs/internals/simulator.md`, *Planted bugs*).
//!
//! For each bug, a search runs seeds from each of several starting points until one fails. The
//! table shows the median over the starting points. A search that gave up counts as longer than all
//! that finished.
//!
//! Not here: time. For each search the caller provides a function that returns whether time is up.

use crate::runner::Options;
use crate::runner::batch::run_seeds;
use node::planted::Planted;
use std::io::{Write, stdout};

/// The seeds at which searches begin, unless the command line names others.
const STARTS: [u64; 5] = [1, 10_001, 20_001, 30_001, 40_001];

/// Searches for each bug and prints a row of the table for it.
pub fn print<S: Fn() -> bool + Send>(
    bugs: &[Planted],
    starts: &[u64],
    most: u64,
    threads: usize,
    options: Options,
    mut begin: impl FnMut() -> S,
) {
    let starts = if starts.is_empty() { &STARTS[..] } else { starts };
    write_row("| bug | seeds until caught | median | caught by |\n|---|---|---|---|\n");
    for &planted in bugs {
        let mut needed = Vec::new();
        let mut caught_by = std::collections::BTreeMap::<&'static str, u64>::new();
        for &start in starts {
            let is_over = begin();
            let options = Options { planted, ..options };
            let mut found: Option<(u64, &'static str)> = None;
            run_seeds(
                (start..start.saturating_add(most)).take_while(move |_| !is_over()),
                threads,
                options,
                |result| {
                    let number = result.params.seed - start + 1;
                    if let Some(failure) =
                        result.failure.filter(|_| found.is_none_or(|(known, _)| number < known))
                    {
                        found = Some((number, failure.invariant));
                    }
                    found.is_none()
                },
            );
            needed.push(found.map(|(number, _)| number));
            if let Some((_, invariant)) = found {
                *caught_by.entry(invariant).or_default() += 1;
            }
        }
        let mut sorted = needed.clone();
        sorted.sort_by_key(|needed| needed.unwrap_or(u64::MAX));
        let word = |needed: &Option<u64>| needed.map_or("–".to_owned(), |needed| needed.to_string());
        let all: Vec<String> = needed.iter().map(word).collect();
        let by: Vec<&str> = caught_by.into_keys().collect();
        write_row(&format!(
            "| `{planted:?}` | {} | {} | {} |\n",
            all.join(", "),
            word(&sorted[sorted.len() / 2]),
            by.join("; ")
        ));
    }
}

fn write_row(text: &str) {
    let _ = stdout().write_all(text.as_bytes());
    let _ = stdout().flush();
}
