//! Decides which database of the cluster each key goes to, and lists the keys that have none.
//!
//! | options | imported | into |
//! |---|---|---|
//! | none | all databases | the same numbers |
//! | `--db N`, or `/N` in the URL | N | 0, or `--into-db` |
//! | `--into-db` alone | the first with keys; others are listed | `--into-db` |

use super::item::Issue;
use super::report::Report;
use crate::parts::Part;
use proto::values::database::Database;

/// The database selection, and the keys that it has skipped so far.
pub(super) struct Databases {
    only: Option<u64>,
    into: Option<u8>,
    /// The first database that had a key.
    first: Option<u64>,
    has_imported: bool,
    /// The database whose keys are being skipped, and their number.
    skipped: Option<(u64, u64)>,
}

impl Databases {
    pub(super) fn new(only: Option<u64>, into: Option<u8>) -> Databases {
        Databases { only, into, first: None, has_imported: false, skipped: None }
    }

    /// The target database of a key, given its first part; `None` if it is not imported.
    pub(super) fn target(&mut self, part: &Part, report: &mut Report) -> Option<u8> {
        let first = *self.first.get_or_insert(part.database);
        let target = match (self.only, self.into) {
            (Some(only), _) if only != part.database => return None,
            (Some(_), into) => Some(into.unwrap_or(0)),
            (None, Some(into)) => (part.database == first).then_some(into),
            (None, None) => {
                i64::try_from(part.database).ok().and_then(Database::selected).map(Database::number)
            }
        };
        self.has_imported |= target.is_some();
        if target.is_none() {
            match &mut self.skipped {
                Some((database, keys)) if *database == part.database => *keys += 1,
                _ => {
                    self.list_skipped(report);
                    self.skipped = Some((part.database, 1));
                }
            }
        }
        target
    }

    fn list_skipped(&mut self, report: &mut Report) {
        let Some((database, keys)) = self.skipped.take() else { return };
        let why = if self.into.is_some() {
            "--into-db takes one database"
        } else {
            "Quartet has databases 0 to 15"
        };
        report.add(Issue::unsupported(format!(
            "database {database}: skipped {keys} keys, because {why}; import them with --db {database} (or /{database} in the URL) and --into-db"
        )));
    }

    /// Reports the remaining skipped keys, and a source database without keys.
    pub(super) fn finish(mut self, report: &mut Report) {
        self.list_skipped(report);
        if self.has_imported {
            return;
        }
        let Some(only) = self.only else { return };
        report.add(match self.first {
            Some(other) => Issue::invalid(format!(
                "the input has no keys in database {only}, but has some in database {other}; --db chooses the source, and --into-db the target"
            )),
            // RDB and live sources do not emit the keys of other databases.
            None => Issue::notice(format!(
                "warning: no keys were found in database {only} of the source; --db (or /{only} in the URL) chooses the source, and --into-db the target"
            )),
        });
    }
}
