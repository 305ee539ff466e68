//! Whether a cluster expects an archiver, so that a missing one is a finding.
//!
//! A node sets the expectation when an archiver calls it, a restore keeps it, and only an operator
//! clears it. It is a plain setting, which every release stores and restores without reading it.

use crate::change::Change;
use crate::settings::ARCHIVE;
use std::collections::BTreeMap;

const EXPECTED: &str = "expected";
const OFF: &str = "off";
/// The start of the value after a restore. The Unix time follows.
const RESTORED: &str = "restored-";

/// A value of the setting [`ARCHIVE`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expectation {
    /// The cluster has never had an archiver, or an operator has retired it.
    Off,
    /// An archiver must be running.
    Expected,
    /// The cluster was restored from one that had an archiver, and has had none itself.
    Restored {
        /// The Unix time of the restore.
        at_s: u64,
    },
}

impl Expectation {
    /// The expectation among a cluster's settings.
    pub fn of(settings: &BTreeMap<String, String>) -> Expectation {
        let Some(value) = settings.get(ARCHIVE) else { return Expectation::Off };
        let restored = value.strip_prefix(RESTORED).and_then(|time| time.parse().ok());
        restored.map_or(Expectation::Expected, |at_s| Expectation::Restored { at_s })
    }

    /// Reads the value that an operator has written.
    pub(crate) fn parse(name: &str) -> Option<Expectation> {
        [Expectation::Off, Expectation::Expected].into_iter().find(|known| known.name() == name)
    }

    /// The value that an operator sees.
    pub fn name(self) -> &'static str {
        if self == Expectation::Off { OFF } else { EXPECTED }
    }

    /// The value that is stored. An empty one removes the setting.
    pub fn value(self) -> String {
        match self {
            Expectation::Off => String::new(),
            Expectation::Expected => EXPECTED.to_owned(),
            Expectation::Restored { at_s } => format!("{RESTORED}{at_s}"),
        }
    }

    /// The change that stores it.
    pub fn change(self) -> Change {
        Change::Setting { name: ARCHIVE.to_owned(), value: self.value() }
    }

    /// What a status shows at this Unix time.
    pub fn status(self, now_s: u64) -> Option<proto::status::archive::ArchiveStatus> {
        let restored_age_s = match self {
            Expectation::Off => return None,
            Expectation::Expected => None,
            // A clock that was wrong during the restore must not prolong the first hour.
            Expectation::Restored { at_s } => Some(now_s.abs_diff(at_s)),
        };
        Some(proto::status::archive::ArchiveStatus { restored_age_s })
    }
}
