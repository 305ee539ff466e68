//! Expected failures: what users expect, and the product does not yet provide.
//!
//! A violation of one of these invariants is counted, and the run continues. `sim --strict NAME`
//! makes it a failure. A test searches for each, so the change that corrects the product must also
//! delete its row.

use crate::endurance::cases::Case;
use crate::endurance::{Endurance, OUTAGES_NS};
use crate::params::aims::Aim;
use crate::runner::Options;
use std::fmt;

/// A strong request waits for weak writes that only an absent node can resolve.
pub(crate) const STRONG_NEEDS_ONLY_QUORUM: &str = "a client that uses only strong levels needs only a quorum";
/// `SET k a` and then `SET@eventual k b` end as `a`.
pub(crate) const WEAK_FOLLOWS_STRONG: &str = "a weak write follows the strong writes through its node";
/// After `SET@eventual k a`, `GET k` on the same connection does not return `a`.
pub(crate) const STRONG_FOLLOWS_WEAK: &str = "a strong request follows the weak writes through its node";
/// `HSET p price 2` supersedes `HSET@causal p shelf 2`.
pub(crate) const FIELDS_MERGE: &str = "a weak write does not lose to a strong write of another field";
/// A node that reaches no replica acknowledges an assignment that cannot win.
pub(crate) const HINTS_WIN: &str = "a weak write through a node without a replica loses only to a rival";

/// The runs that find an expected failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finder {
    /// Random worlds of this kind.
    Aim(Aim),
    /// The endurance case with this name, even with the shortest outage.
    Case(&'static str),
}

/// An invariant that the product is known to violate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expected {
    /// The value for `--strict`.
    pub name: &'static str,
    /// The invariant.
    pub invariant: &'static str,
    /// Where a search finds it.
    pub finder: Finder,
}

impl Expected {
    /// The options of runs that search for it.
    pub fn search_options(self) -> Options {
        let options = Options { strict: Some(self), ..Options::default() };
        match self.finder {
            Finder::Aim(aim) => Options { aim: Some(aim), ..options },
            Finder::Case(name) => {
                let case = Case::named(name).expect("the row names a case");
                Options { endurance: Some(Endurance { case, outage_ns: *OUTAGES_NS.start() }), ..options }
            }
        }
    }

    pub(super) fn named(name: &str) -> Result<Expected, String> {
        let names = || EXPECTED.iter().map(|it| it.name).collect::<Vec<_>>().join(", ");
        EXPECTED.iter().copied().find(|it| it.name == name).ok_or_else(|| format!("use one of {}", names()))
    }
}

/// All of them.
pub const EXPECTED: &[Expected] = &[
    Expected { name: "absent-origin", invariant: STRONG_NEEDS_ONLY_QUORUM, finder: Finder::Aim(Aim::Shops) },
    Expected { name: "weak-after-strong", invariant: WEAK_FOLLOWS_STRONG, finder: Finder::Aim(Aim::Healthy) },
    Expected { name: "strong-after-weak", invariant: STRONG_FOLLOWS_WEAK, finder: Finder::Aim(Aim::Healthy) },
    Expected { name: "other-field", invariant: FIELDS_MERGE, finder: Finder::Aim(Aim::Shops) },
    Expected { name: "no-replica", invariant: HINTS_WIN, finder: Finder::Aim(Aim::Shops) },
];

/// How often each was seen.
#[derive(Clone, Copy, Debug, Default)]
pub struct ExpectedCounts([u64; EXPECTED.len()]);

impl ExpectedCounts {
    /// Counts a violation of this invariant if it is expected. Returns whether it is.
    pub(crate) fn count(&mut self, invariant: &str) -> bool {
        EXPECTED.iter().position(|it| it.invariant == invariant).map(|at| self.0[at] += 1).is_some()
    }

    /// Adds the counts of another run.
    pub fn add(&mut self, other: ExpectedCounts) {
        self.0.iter_mut().zip(other.0).for_each(|(sum, count)| *sum += count);
    }
}

impl fmt::Display for ExpectedCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = EXPECTED.iter().zip(self.0).map(|(it, count)| format!("{} {count}", it.name));
        f.write_str(&counts.collect::<Vec<_>>().join(", "))
    }
}
