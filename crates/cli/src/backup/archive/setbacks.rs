//! How the archiver responds to failures: when it warns, how long it pauses, and when it gives up.
//!
//! Invariant: an outage never ends the archiver, and any other failure does unless it passes soon.

use super::host::Host;
use crate::backup::fault::{Fault, Kind};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long a rejection is retried once something was stored. Credentials may be about to be
/// renewed, and an exit loses the entries that wait.
const REJECTION_TIMEOUT: Duration = Duration::from_secs(60);
/// The pauses before a new chain, after successive failures. The last one repeats.
const PAUSES_S: [u64; 7] = [1, 10, 20, 40, 80, 160, 300];
/// The pauses start over when a chain has been restorable this long after the last failure.
const RECOVERED_AFTER: Duration = Duration::from_secs(600);
/// The warnings that are remembered. Beyond that, earlier ones may be printed again.
const MAX_WARNINGS: usize = 64;

/// The parts of the archiver's work that can fail by themselves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Work {
    Reading,
    Copying,
    Storing,
    Inspecting,
}

/// Tracks the archiver's failures, to decide when it warns, pauses and gives up.
#[derive(Debug, Default)]
pub(super) struct Setbacks {
    /// Until then, a rejection means that the archiver was set up wrongly.
    has_stored: bool,
    /// The work whose last attempt has failed, and when it was first rejected since its last
    /// success. An outage in between does not show that the rejection has passed.
    failing: BTreeMap<Work, Option<Duration>>,
    /// What was printed since the archive last advanced.
    warnings: BTreeSet<String>,
    /// The number of chains that have failed in a row, and when the last one did.
    failed_chains: (usize, Duration),
    next_chain: Duration,
}

impl Setbacks {
    /// Records a success. Returns whether that work had failed before.
    pub(super) fn succeeded(&mut self, work: Work) -> bool {
        self.has_stored |= matches!(work, Work::Copying | Work::Storing);
        self.failing.remove(&work).is_some()
    }

    /// Records a failure.
    ///
    /// # Errors
    /// The archiver must end.
    pub(super) fn failed(&mut self, work: Work, fault: &Fault, now: Duration) -> Result<(), Fault> {
        let first_rejection = self.failing.entry(work).or_default();
        let is_hopeless = match fault.kind {
            Kind::Outage => false,
            Kind::Rejection => {
                let since = *first_rejection.get_or_insert(now);
                !self.has_stored || now >= since + REJECTION_TIMEOUT
            }
            Kind::Final => true,
        };
        if is_hopeless { Err(fault.clone()) } else { Ok(()) }
    }

    /// Prints why the archive does not advance, once for each reason.
    pub(super) fn warn(&mut self, host: &dyn Host, warning: String) {
        if !self.warnings.contains(&warning) {
            host.print(&format!("warning: {warning}"));
            if self.warnings.len() >= MAX_WARNINGS {
                self.warnings.clear();
            }
            self.warnings.insert(warning);
        }
    }

    /// The restorable time has advanced. While some work fails, that is only the last of it.
    pub(super) fn advanced(&mut self, host: &dyn Host) {
        if self.failing.keys().all(|work| *work == Work::Copying)
            && !std::mem::take(&mut self.warnings).is_empty()
        {
            host.print("the archive advances again");
        }
        if host.now() >= self.failed_chains.1 + RECOVERED_AFTER {
            self.failed_chains.0 = 0;
        }
    }

    /// A chain has failed, for whatever reason. Returns the pause before the next one.
    pub(super) fn chain_failed(&mut self, now: Duration) -> Duration {
        let pause = Duration::from_secs(PAUSES_S[self.failed_chains.0.min(PAUSES_S.len() - 1)]);
        self.failed_chains = (self.failed_chains.0 + 1, now);
        self.next_chain = now + pause;
        pause
    }

    pub(super) fn allows_chain(&self, now: Duration) -> bool {
        now >= self.next_chain
    }
}
