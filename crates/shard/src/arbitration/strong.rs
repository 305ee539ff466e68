//! Applies strong writes, and records them and expiries for arbitration.
//!
//! A key without a history counts as strongly written at its version, so most strong writes of such
//! a key record nothing. A deletion creates a history, called a tombstone. `parts::strong` records
//! a write by what it touches.
//!
//! A blind write (SET, MSET, DEL) ends a key's history, because nothing remains of the old value;
//! DEL leaves a new tombstone. A write that reads the key keeps its dots, and the writer joins
//! them.
//!
//! A write that changes nothing still counts if its reply asserts presence or absence: DEL of an
//! absent key, SADD of an existing member. Its client relies on that reply, so a write that had not
//! seen it must not undo it. It leaves a history until the gc floor has passed it. An absent key's
//! slot also gets a newer deletion, to which hints always lose. `WATCH` ignores such a history.
//!
//! A write whose condition was not met (SET NX, ZADD GT, EXPIRE of an absent key) records nothing.
//! A removal of an absent key always counts, because a custodian may still restore the key.

use super::Arbitration;
use bytes::Bytes;
use datatypes::footprint::{Assertion, Part, footprint};
use datatypes::{Applied, Report};

use proto::hlc::Timestamp;
use proto::log::tentative::Dots;
use proto::ops::{KeyWrite, StringWrite, Write};
use proto::values::database::Database;
use proto::values::reply::Reply;
use proto::values::slots::slot_of;
use storage::state::{Expired, ShardState};

/// The nanoseconds in which a flush passes over a key or a history.
pub(super) const WORK_PER_KEY: u64 = 20;

/// One strong write, and the state that it changes.
pub(super) struct StrongWrite<'a> {
    pub(super) state: &'a mut ShardState,
    pub(super) arbitration: &'a mut Arbitration,
    pub(super) at: Timestamp,
    pub(super) write: &'a Write,
    pub(super) report: &'a mut Report,
}

/// Whether a write reads its keys, and does not merely replace them.
pub(super) fn reads_keys(write: &Write) -> bool {
    !matches!(footprint(write).part, Part::Replaced)
}

/// The keys of a write; none for one of the whole shard.
pub fn keys_of(write: &Write) -> Vec<&Bytes> {
    write.scope().keys()
}

/// Applies a strong write and records it. Returns the dots that the writer now depends on: those of
/// the keys, if the write read them.
pub(crate) fn apply(
    state: &mut ShardState,
    arbitration: &mut Arbitration,
    at: Timestamp,
    write: &Write,
    report: &mut Report,
) -> (Applied, Dots) {
    if let Some((key, _)) = write.as_plain_set() {
        arbitration.keys.take(key);
        return (datatypes::apply_reporting(state, at, write, report), Dots::NONE);
    }
    if let Write::String(StringWrite::MSet { pairs }) = write
        && at >= state.last()
    {
        if !arbitration.keys.is_empty() {
            for (key, _) in pairs {
                arbitration.keys.take(key);
            }
        }
        return (datatypes::apply_reporting(state, at, write, report), Dots::NONE);
    }
    let mut strong = StrongWrite { state, arbitration, at, write, report };
    if write.is_flush() {
        strong.flush()
    } else if strong.arbitration.has_legacy_marks() {
        strong.apply_as_legacy()
    } else {
        strong.apply_by_parts()
    }
}

impl StrongWrite<'_> {
    /// Applies the write without recording it.
    #[inline]
    pub(super) fn run(&mut self) -> Applied {
        datatypes::apply_reporting(self.state, self.at, self.write, self.report)
    }

    /// Applies FLUSHDB or FLUSHALL.
    fn flush(&mut self) -> (Applied, Dots) {
        match *self.write {
            Write::Key(KeyWrite::FlushDatabase { database })
                if !self.arbitration.has_legacy_bookkeeping() =>
            {
                self.flush_database(database)
            }
            Write::Key(KeyWrite::LegacyFlushDatabase { database } | KeyWrite::FlushDatabase { database }) => {
                self.flush_database_as_legacy(database)
            }
            _ => {
                self.arbitration.note_flush(self.state, self.at);
                self.arbitration.flushed = self.at;
                self.arbitration.keys.clear();
                (self.run(), Dots::NONE)
            }
        }
    }

    /// Deletes the keys of one database. The time of the flush stands for the histories of all of
    /// them.
    pub(super) fn flush_database(&mut self, database: Database) -> (Applied, Dots) {
        let at = self.at;
        self.state.advance(at);
        self.state.charge(self.arbitration.len() as u64 * WORK_PER_KEY);
        self.arbitration.record_flush_of(database, at);
        self.arbitration.note_flush(self.state, at);
        let names = self.arbitration.keys.names().filter(|key| Database::of(key) == database);
        let keys: Vec<_> = names.cloned().collect();
        for key in &keys {
            self.arbitration.keys.take(key);
        }
        self.state.flush_database(database, at);
        (Applied { reply: Reply::OK, version: Timestamp::ZERO }, Dots::NONE)
    }

    /// Whether a write that changed nothing counts as a write. It does if it succeeded and its
    /// reply asserts presence or absence.
    pub(super) fn counts_as_write(&self, key: &[u8], applied: &Applied) -> bool {
        let may_be_restored = || !self.arbitration.has_legacy_bookkeeping() && self.state.get(key).is_none();
        !applied.reply.is_error()
            && match footprint(self.write).asserts {
                Assertion::Nothing => false,
                Assertion::Presence => true,
                Assertion::Destination(to) => to == key,
                Assertion::Permanence => self.state.get(key).is_some(),
                Assertion::Deletion => may_be_restored(),
                Assertion::DeletionFrom(at_ms) => {
                    i128::from(at_ms) <= i128::from(self.state.last().wall_ms()) && may_be_restored()
                }
            }
    }
}

/// Whether a blind write's reply reveals whether the key existed. Its writer then depends on the
/// key.
pub(super) fn reveals_presence(write: &Write) -> bool {
    matches!(write, Write::Key(KeyWrite::Del { .. }))
}

pub(super) fn was_changed(state: &ShardState, key: &[u8], at: Timestamp) -> bool {
    state.get(key).is_some_and(|item| item.version == at)
}

/// Like `was_changed`, but usually without a lookup. An absent key reports its slot's newest
/// deletion as its version.
pub(super) fn was_stored(state: &ShardState, key: &[u8], at: Timestamp, applied: &Applied) -> bool {
    applied.version == at && (state.newest_deletion(slot_of(key)) != at || was_changed(state, key, at))
}

/// Records expired keys. An expiry is no strong write, so a key's history stays. A key without one
/// still counts as written strongly at its version.
pub(crate) fn note_expired(arbitration: &mut Arbitration, expired: Vec<Expired>) {
    for Expired { key, version, at, past, had_expiry, .. } in expired {
        let known = arbitration.keys.take(&key);
        if known.is_none() && (version <= arbitration.gc_floor || past.is_compacted()) {
            // The gc floor or a filter already supersedes an assignment that had not seen this
            // version.
            arbitration.watched.note_dropped(&key, at);
            continue;
        }
        let mut history =
            known.unwrap_or_else(|| arbitration.history_of_version(&key, version, past, had_expiry));
        if let Some(parts) = &mut history.parts {
            parts.deleted = Timestamp::ZERO;
        }
        history.advance(at, true);
        arbitration.keys.put(&key, history);
    }
}

/// Records that fields of a hash have expired. Its new version must not count as a strong write.
pub(crate) fn note_expired_fields(arbitration: &mut Arbitration, hash: &Expired) {
    let known = arbitration.keys.take(&hash.key);
    let mut history = known.unwrap_or_else(|| {
        arbitration.history_of_version(&hash.key, hash.version, hash.past, hash.had_expiry)
    });
    if let Some(parts) = &mut history.parts {
        parts.deleted = Timestamp::ZERO;
    }
    history.advance(hash.at, true);
    arbitration.keys.put(&hash.key, history);
}
