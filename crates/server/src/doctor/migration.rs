//! Notes a migration in progress.

use super::Survey;
use super::finding::{Finding, Kind};

pub(super) fn check(survey: &Survey) -> Option<Finding> {
    let lag_ms = survey.statuses.values().filter_map(|status| status.process.migration_lag_ms).min()?;
    let message = format!(
        "the cluster is the target of a migration, with a lag of at most {:.1} s; other clients cannot write, and nothing expires",
        lag_ms as f64 / 1e3
    );
    let action = "keep `quartet migrate follow` running until `quartet migrate finish` or `abort`; if one of those was interrupted, run it again, because the source may reject writes too";
    Some(Kind::Migrating.finding(Vec::new(), message, action))
}
