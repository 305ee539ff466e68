//! The cluster settings that operators change at run time: the number of replicas, the time until a
//! silent node counts as lost, stable reads, the size of the history of changes, the voter
//! regions, whether an archiver is expected, and local reads.
//!
//! All travel as `Change::Setting`. The number of replicas is stored in the shard map, where it
//! has always been, so that there is one place to read it.

use crate::archive::Expectation;
use crate::change::{Change, ChangeOutcome, Rejection};
use crate::limits::{
    MAX_REPLACE_AFTER_MS, MAX_WATCH_HISTORY_BYTES, MIN_REPLACE_AFTER_MS, MIN_WATCH_HISTORY_BYTES,
};
use crate::regions;
use crate::state::MetadataState;
use proto::limits::MAX_REPLICAS;
use proto::log::migration::{self, Stage};
use proto::values::span::DurationFormat;
use std::time::Duration;

/// The number of voting replicas of each shard.
pub const REPLICAS: &str = "replicas";
/// The time after which the replicas of a silent node are replaced. Stored in milliseconds.
pub const REPLACE_AFTER: &str = "replace-after";
/// Whether nodes serve causal requests from a cut that all their shards have reached.
pub const STABLE_READS: &str = "stable-reads";
/// The size of each shard's history of changes. Stored in bytes.
pub const WATCH_HISTORY: &str = "watch-history";
/// The regions that get votes, in the order in which leaders prefer them (`regions`).
pub const VOTER_REGIONS: &str = "voter-regions";
/// Whether the cluster expects an archiver (`archive`).
pub const ARCHIVE: &str = "archive";
/// Whether followers may serve linearizable reads under a lease.
pub const LOCAL_READS: &str = "local-reads";

/// A value of [`LOCAL_READS`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LocalReadsMode {
    /// Nearby voters get leases for the shards that their clients mostly read.
    #[default]
    Auto,
    /// Only leaders serve linearizable reads.
    Off,
}

impl LocalReadsMode {
    /// The value as an operator writes it.
    pub fn name(self) -> &'static str {
        match self {
            LocalReadsMode::Auto => "auto",
            LocalReadsMode::Off => "off",
        }
    }

    fn parse(value: &str) -> Option<LocalReadsMode> {
        let all = [LocalReadsMode::Auto, LocalReadsMode::Off];
        all.into_iter().find(|mode| mode.name().eq_ignore_ascii_case(value))
    }
}

/// A value of [`STABLE_READS`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StableReadsMode {
    /// On while any node's clients make causal requests.
    #[default]
    Auto,
    /// Always on.
    On,
    /// Always off.
    Off,
}

impl StableReadsMode {
    /// The value as an operator writes it.
    pub fn name(self) -> &'static str {
        match self {
            StableReadsMode::Auto => "auto",
            StableReadsMode::On => "on",
            StableReadsMode::Off => "off",
        }
    }

    fn parse(value: &str) -> Option<StableReadsMode> {
        let all = [StableReadsMode::Auto, StableReadsMode::On, StableReadsMode::Off];
        all.into_iter().find(|mode| mode.name().eq_ignore_ascii_case(value))
    }
}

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
        STABLE_READS => match StableReadsMode::parse(value) {
            Some(mode) => mode.name().to_owned(),
            None => return Err(format!("{STABLE_READS} must be auto, on or off")),
        },
        LOCAL_READS => match LocalReadsMode::parse(value) {
            Some(mode) => mode.name().to_owned(),
            None => return Err(format!("{LOCAL_READS} must be auto or off")),
        },
        WATCH_HISTORY => watch_history(value)?.to_string(),
        VOTER_REGIONS if value == regions::AUTO => String::new(),
        VOTER_REGIONS => regions::parse_list(value)?.join(","),
        ARCHIVE => Expectation::parse(value).ok_or(format!("{ARCHIVE} must be expected or off"))?.value(),
        _ => {
            return Err(format!(
                "unknown setting; the settings are {REPLICAS}, {REPLACE_AFTER}, {STABLE_READS}, {WATCH_HISTORY}, {VOTER_REGIONS}, {ARCHIVE} and {LOCAL_READS}"
            ));
        }
    };
    Ok(Change::Setting { name: name.to_owned(), value })
}

/// The bytes of a value of [`WATCH_HISTORY`].
///
/// # Errors
/// It is not a size, or out of range.
pub fn watch_history(value: &str) -> Result<u64, String> {
    let range = MIN_WATCH_HISTORY_BYTES..=MAX_WATCH_HISTORY_BYTES;
    proto::peer::eviction::parse_bytes(value).filter(|bytes| range.contains(bytes)).ok_or_else(|| {
        let least = MIN_WATCH_HISTORY_BYTES >> 10;
        let most = MAX_WATCH_HISTORY_BYTES >> 20;
        format!("{WATCH_HISTORY} must be a size from {least}kb to {most}mb, such as 16mb")
    })
}

fn replicas(value: &str) -> Option<u32> {
    value.parse().ok().filter(|count: &u32| (1..=MAX_REPLICAS).contains(&(*count as usize)))
}

impl MetadataState {
    /// Checks whether a setting can be met with the present members. The log does not check this,
    /// because members come and go afterwards.
    ///
    /// # Errors
    /// Why it cannot, and the remedy.
    pub fn check_setting(&self, change: &Change) -> Result<(), String> {
        match change {
            Change::Setting { name, value } if name == VOTER_REGIONS && !value.is_empty() => {
                self.check_voter_regions(value)
            }
            _ => Ok(()),
        }
    }

    /// The time after which a silent node counts as lost, if an operator has set it.
    pub fn replace_after(&self) -> Option<Duration> {
        self.settings.get(REPLACE_AFTER)?.parse().ok().map(Duration::from_millis)
    }

    /// Whether the cluster expects an archiver.
    pub fn archive(&self) -> Expectation {
        Expectation::of(&self.settings)
    }

    /// The stage of migration.
    pub fn migration(&self) -> Stage {
        Stage(self.settings.get(migration::SETTING).and_then(|value| value.parse().ok()).unwrap_or(0))
    }

    /// The setting for stable reads.
    pub fn stable_reads(&self) -> StableReadsMode {
        self.settings.get(STABLE_READS).and_then(|value| StableReadsMode::parse(value)).unwrap_or_default()
    }

    /// The setting for local reads.
    pub fn local_reads(&self) -> LocalReadsMode {
        self.settings.get(LOCAL_READS).and_then(|value| LocalReadsMode::parse(value)).unwrap_or_default()
    }

    /// The size of each shard's history of changes, if an operator has set it.
    pub fn watch_history_bytes(&self) -> Option<u64> {
        watch_history(self.settings.get(WATCH_HISTORY)?).ok()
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
