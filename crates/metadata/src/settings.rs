//! The cluster settings that operators change at run time: the number of replicas, and the time
//! until a silent node counts as lost.
//!
//! Both travel as `Change::Setting`. The number of replicas is stored in the shard map, where it
//! has always been, so that there is one place to read it.

use crate::change::{Change, ChangeOutcome, Rejection};
use crate::state::MetadataState;
use proto::limits::{MAX_REPLACE_AFTER_MS, MAX_REPLICAS, MIN_REPLACE_AFTER_MS};
use proto::span::DurationFormat;
use std::time::Duration;

/// The number of voting replicas of each shard.
pub const REPLICAS: &str = "replicas";
/// The time after which the replicas of a silent node are replaced. Stored in milliseconds.
pub const REPLACE_AFTER: &str = "replace-after";

const SPANS: DurationFormat = DurationFormat {
    bare_ms: Some(1_000),
    units: &["ms", "s", "m", "min", "h", "d"],
    blanks: true,
    max_ms: MAX_REPLACE_AFTER_MS,
};

/// The change that sets `name` to `value`, as an operator writes them.
///
/// # Errors
/// The name is unknown or the value is invalid.
pub fn change(name: &str, value: &str) -> Result<Change, String> {
    let value = match name {
        REPLICAS => replicas(value).ok_or_else(|| Rejection::BadReplicas.to_string())?.to_string(),
        REPLACE_AFTER => {
            let ms = SPANS.read(value).filter(|ms| *ms >= MIN_REPLACE_AFTER_MS).ok_or_else(|| {
                format!(
                    "{REPLACE_AFTER} must be a time from {}s to {}d, such as 30s or 10m",
                    MIN_REPLACE_AFTER_MS / 1_000,
                    MAX_REPLACE_AFTER_MS / 86_400_000
                )
            })?;
            ms.to_string()
        }
        _ => return Err(format!("unknown setting; the settings are {REPLICAS} and {REPLACE_AFTER}")),
    };
    Ok(Change::Setting { name: name.to_owned(), value })
}

fn replicas(value: &str) -> Option<u32> {
    value.parse().ok().filter(|count: &u32| (1..=MAX_REPLICAS).contains(&(*count as usize)))
}

impl MetadataState {
    /// The time after which a silent node counts as lost, if an operator has set it.
    pub fn replace_after(&self) -> Option<Duration> {
        self.settings.get(REPLACE_AFTER)?.parse().ok().map(Duration::from_millis)
    }

    pub(crate) fn set_replicas(&mut self, value: &str) -> ChangeOutcome {
        match replicas(value) {
            None => ChangeOutcome::Rejected(Rejection::BadReplicas),
            Some(count) if count == self.map.replication_factor => ChangeOutcome::Unchanged,
            Some(count) => {
                self.map.replication_factor = count;
                ChangeOutcome::Applied
            }
        }
    }
}
