//! Records the lead of a cluster's time on its nodes' clocks, as the nodes report it, so that a
//! restore can convert a time that was read from a clock.
//!
//! Like a clock note, a lead note is an empty file beside the chains. There is one for each change
//! of the lead, so they are few, and are never removed.

use proto::hlc::Timestamp;
use proto::time::ClockLead;
use std::collections::BTreeMap;

/// An archiver learns of a lead within this time.
const NOTICE_MS: u64 = 2_000;
/// A node's report counts for this long.
const REPORT_MS: u64 = 10_000;

/// The lead from a Unix time on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::backup) struct LeadNote {
    from_ms: u64,
    lead: ClockLead,
}

impl LeadNote {
    /// The note for a change of the lead at this cluster time. One that has run out needs none.
    pub(super) fn of_change(before: ClockLead, lead: ClockLead, now: Timestamp) -> Option<LeadNote> {
        let from_ms = lead.unix_ms(now.wall_ms());
        let has_run_out = before.ends_at_ms().is_none_or(|at_ms| at_ms <= from_ms + REPORT_MS);
        (lead != before && (lead.ends_at_ms().is_some() || !has_run_out))
            .then_some(LeadNote { from_ms, lead })
    }

    pub(super) fn parse(file: &str) -> Option<LeadNote> {
        let (from_ms, ends_at_ms) = file.strip_prefix("lead-")?.split_once('-')?;
        Some(LeadNote {
            from_ms: from_ms.parse().ok()?,
            lead: ClockLead::ending_at(ends_at_ms.parse().ok()?),
        })
    }

    pub(super) fn file(self) -> String {
        format!("lead-{}-{}", self.from_ms, self.lead.ends_at_ms().unwrap_or(0))
    }

    /// The cluster's time when the clocks showed `at`, if it is known to have been ahead. The notes
    /// are oldest first.
    ///
    /// A lead that was later cut short is not used. The clocks may have been wrong during it, and a
    /// conversion would then restore writes that were made after `at`.
    pub(super) fn cluster_time(notes: &[LeadNote], at: Timestamp) -> Option<Timestamp> {
        let (earlier, later) =
            notes.split_at(notes.partition_point(|note| note.from_ms <= at.wall_ms() + NOTICE_MS));
        let lead = earlier.last()?.lead;
        let ends_at_ms = lead.ends_at_ms().filter(|ends_at_ms| at.wall_ms() < *ends_at_ms)?;
        let is_cut_short = later.iter().any(|note| note.from_ms < ends_at_ms && note.lead < lead);
        (!is_cut_short).then(|| Timestamp::from_wall_ms(lead.cluster_ms(at.wall_ms())))
    }
}

/// The latest report of each node, with its cluster time.
#[derive(Debug, Default)]
pub(super) struct ReportedLeads(BTreeMap<u64, (Timestamp, ClockLead)>);

impl ReportedLeads {
    pub(super) fn record(&mut self, node: u64, at: Timestamp, lead: ClockLead) {
        self.0.insert(node, (at, lead));
    }

    /// The longest recent lead. A node that has just started may not have learned of it yet.
    pub(super) fn current(&self, now: Timestamp) -> ClockLead {
        let recent = self.0.values().filter(|(at, _)| at.wall_ms() + REPORT_MS >= now.wall_ms());
        recent.map(|(_, lead)| *lead).max().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_converted_only_during_a_lead_that_was_not_cut_short() {
        let converted = |files: &[&str], ms| {
            let notes: Vec<LeadNote> = files.iter().filter_map(|file| LeadNote::parse(file)).collect();
            LeadNote::cluster_time(&notes, Timestamp::from_wall_ms(ms)).map(Timestamp::wall_ms)
        };
        let lead = "lead-100000-600000";
        assert_eq!([50_000, 200_000, 600_000].map(|ms| converted(&[lead], ms)), [None, Some(240_000), None]);
        assert_eq!(converted(&[lead, "lead-300000-0"], 200_000), None);
        assert_eq!(converted(&[lead, "lead-300000-900000"], 200_000), Some(240_000));
    }
}
