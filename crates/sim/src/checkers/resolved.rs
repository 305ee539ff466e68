//! What the log shows of one tentative write of `workload::offline`. `lifetimes` collects these for
//! the checks that compare them with replies.

use super::lifetimes::Contents;
use super::used_ids::Attempt;
use group::{AppliedEntry, Decision};
use proto::hlc::Timestamp;
use proto::log::lifetime::{Found, Supplied};
use proto::log::tentative::{Dot, Operation};
use proto::ops::{KeyWrite, Write};
use shard::arbitration::Verdict;
use std::fmt;

/// The copy of the value in a write's entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Supply {
    Unneeded,
    /// The write went ahead without the copy that it needed.
    Lacking,
    /// The copy is of the state at this time, in milliseconds.
    AsOf(u64),
}

/// A resolved tentative write.
pub(super) struct Resolved {
    pub(super) dot: Dot,
    pub(super) verdict: Verdict,
    pub(super) attempt: Attempt,
    /// Its origin's clock.
    pub(super) time_ms: u64,
    /// Its origin had seen the log up to this time.
    pub(super) seen: Timestamp,
    pub(super) at: Timestamp,
    /// The value that it found at its origin.
    pub(super) found: Option<Found>,
    /// The end of its value, as far as its origin has renewed it.
    pub(super) renewed_until_ms: Option<u64>,
    pub(super) sets_expiry: bool,
    /// Whether it removed something at its origin, or shortened the expiry.
    pub(super) removes: bool,
    pub(super) copy: Supply,
    /// Histories up to this time may have been compacted.
    pub(super) compacted: Timestamp,
    /// Compacted writes up to this time may have lost their exact times.
    pub(super) undated: Timestamp,
    /// Whether its key was absent before its entry.
    pub(super) found_absent: bool,
    /// Its key after its entry.
    pub(super) contents: Option<Contents>,
}

impl Resolved {
    /// The first attempt of a write whose key stays absent.
    pub(super) fn of(operation: &Operation, entry: &AppliedEntry) -> Resolved {
        let Decision { dot, at, verdict } = entry.decision.expect("the entry has resolved the write");

        Resolved {
            dot,
            verdict,
            attempt: Attempt::First,
            time_ms: operation.time.wall_ms(),
            seen: operation.seen,
            at,
            found: operation.found(),
            renewed_until_ms: renewed_until_ms(operation),
            sets_expiry: operation.writes().any(Write::changes_only_expiry),
            removes: operation.details.removes,
            copy: match &operation.details.copy {
                None => Supply::Unneeded,
                Some(Supplied::Nothing) => Supply::Lacking,
                Some(Supplied::Value(copy)) => Supply::AsOf(copy.as_of.wall_ms()),
            },
            compacted: entry.compacted,
            undated: entry.undated,
            found_absent: true,
            contents: None,
        }
    }

    /// Whether its entry brought its key into existence.
    pub(super) fn creates(&self) -> bool {
        self.found_absent && self.contents.is_some()
    }
}

/// The end of a write's lifetime. If another origin has moved it, the write's own expiry counts:
/// its origin may never learn of that renewal, which is checked with the elements that it found.
fn renewed_until_ms(operation: &Operation) -> Option<u64> {
    let lifetime = operation.lifetime();
    let is_moved_by_another = lifetime.renewed_by.is_some_and(|(_, by)| by.origin != operation.dot.origin);
    match operation.writes().rfind(|write| write.changes_only_expiry()) {
        Some(Write::Key(KeyWrite::ExpireAt { at_ms, .. })) if is_moved_by_another => {
            let own_ms = u64::try_from(*at_ms).unwrap_or_default();
            Some(lifetime.until_ms.map_or(own_ms, |moved_ms| moved_ms.min(own_ms)))
        }
        _ => lifetime.until_ms,
    }
}

impl fmt::Display for Resolved {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Resolved { dot, verdict, attempt, time_ms, seen, at, renewed_until_ms, copy, compacted, .. } =
            self;
        let found = self.found.map(|found| (found.born_ms, found.expires_at_ms));
        let left = self.contents.as_ref().map(|it| (&it.elements, it.expires_at_ms));
        write!(f, "{at:?}: {dot} of {time_ms}, seen {seen:?}, found {found:?}, until {renewed_until_ms:?}")?;
        f.write_str(if self.sets_expiry { ", sets the expiry" } else { "" })?;
        f.write_str(if self.removes { ", removes" } else { "" })?;
        write!(f, ", copy {copy:?}, compacted {compacted:?}: {attempt:?}, {verdict:?}, leaves {left:?}")
    }
}
