//! A flush of one database under protocol 14 and earlier.

use crate::arbitration::strong::{StrongWrite, WORK_PER_KEY, apply};
use bytes::Bytes;
use datatypes::{Applied, Report};
use proto::log::tentative::Dots;
use proto::ops::{KeyWrite, Write};
use proto::values::database::Database;
use proto::values::reply::Reply;

impl StrongWrite<'_> {
    /// The FLUSHDB of protocol 14 and earlier. If the shard has keys of other databases, each
    /// deleted key leaves a tombstone. If it has none and no quota, this is a FLUSHALL.
    pub(in crate::arbitration) fn flush_database_as_legacy(&mut self, database: Database) -> (Applied, Dots) {
        let at = self.at;
        let has_quota = !self.arbitration.has_legacy_bookkeeping();
        let is_alone = self.state.len_in(database) == self.state.len();
        // A flush has no events, however it deletes its keys.
        let unreported = &mut Report::new(false);
        if is_alone && !has_quota {
            return apply(self.state, self.arbitration, at, &Write::Key(KeyWrite::Flush), unreported);
        }
        if is_alone && self.state.overdue_len() == 0 {
            return self.flush_database(database);
        }
        if has_quota {
            self.arbitration.record_flush_of(database, at);
        }
        let visited = if database == Database::MAIN { self.state.len() } else { self.state.len_in(database) };
        self.state.charge(visited as u64 * WORK_PER_KEY);
        let keys = self.state.iter_database(database).map(|(key, _)| Bytes::copy_from_slice(key)).collect();
        let (applied, dots) =
            apply(self.state, self.arbitration, at, &Write::Key(KeyWrite::Del { keys }), unreported);
        (Applied { reply: Reply::OK, ..applied }, dots)
    }
}
