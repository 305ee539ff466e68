//! Minimal counterexamples: a few operations that violate a level in the same way as the whole
//! history.
//!
//! A violation lists the lines that contradict each other. A reader also needs the writes whose
//! values were read, and the session order that connects them. `shrink` removes operations while
//! the checker still reports the same violation, and `picture` lays out the rest, for a terminal or
//! as SVG.
//!
//! Invariants:
//! * The counterexample has been checked, and has the same violation as the whole history.
//! * The writes that a reply shows are kept (`support`).
//! * No single operation can be removed, unless the counterexample notes that the search hit a
//!   limit.
//! * The same history produces the same picture.
//!
//! Not here: files, and the rules of the levels.

mod columns;
mod picture;
mod shrink;
mod support;
mod svg;
mod text;

use std::fmt;

use crate::check::Report;
use crate::history::History;
use crate::level::Level;
use crate::search::SearchLimits;
use crate::verdict::{Class, Violation};
use picture::Picture;

/// The limits of the search for a counterexample.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShrinkLimits {
    /// The maximum number of checks.
    pub checks: usize,
    /// The maximum number of operations, summed over all checks.
    pub operations: usize,
    /// The maximum number of violations of a level that are tried. The one with the smallest
    /// counterexample is shown.
    pub violations: usize,
}

impl Default for ShrinkLimits {
    fn default() -> ShrinkLimits {
        ShrinkLimits { checks: 2_000, operations: 4_000_000, violations: 4 }
    }
}

/// A part of a history that breaks a level as the whole does.
#[derive(Clone, Debug)]
pub struct Counterexample {
    /// The broken level.
    pub level: Level,
    /// The violation, as the checker explains it.
    pub violation: Violation,
    /// The operations, with the lines that they had in the whole history, and their fates.
    pub history: History,
    /// How many operations the whole history has.
    pub out_of: usize,
    /// Whether no single operation can be left out. If not, the search was bounded, and a smaller
    /// counterexample may exist.
    pub complete: bool,
}

/// The smallest counterexample for each level that a report found broken, the strongest level
/// first.
pub fn counterexamples(
    history: &History,
    report: &Report,
    search: SearchLimits,
    limits: ShrinkLimits,
) -> Vec<Counterexample> {
    let mut broken: Vec<(Level, Vec<&Violation>)> = Vec::new();
    let keys = report.keys.iter().filter(|key| key.class() == Class::Violation);
    let of_keys: Vec<&Violation> = keys.filter_map(|key| key.violation()).collect();
    if !of_keys.is_empty() {
        broken.push((Level::Linearizable, of_keys));
    }
    for level in report.levels.iter().filter(|level| level.class == Class::Violation) {
        broken.push((level.level, level.violations.iter().collect()));
    }
    broken
        .into_iter()
        .filter_map(|(level, violations)| {
            let tried = violations.into_iter().take(limits.violations);
            let found =
                tried.filter_map(|violation| shrink::shrink(history, level, violation, search, limits));
            found.min_by_key(|example| example.history.records.len())
        })
        .collect()
}

/// Draws counterexamples as one self-contained SVG image with light and dark colours.
pub fn to_svg(examples: &[Counterexample]) -> String {
    let pictures: Vec<Picture> = examples.iter().map(Picture::new).collect();
    svg::draw(&pictures)
}

impl fmt::Display for Counterexample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        text::draw(&Picture::new(self), f)
    }
}
