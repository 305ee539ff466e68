//! Records strong writes and expiries for arbitration.
//!
//! A key without a history counts as strongly written at its version, so a strong write of such a
//! key records nothing and costs nothing here. A deletion creates a history, called a tombstone.
//! From protocol 15 on, `partial_writes` takes over the writes that spare some elements.
//!
//! A blind write (SET, MSET, DEL) ends a key's history, because nothing remains of the old value;
//! DEL leaves a new tombstone. A write that reads the key keeps its dots, and the writer joins
//! them.
//!
//! A write that changes nothing still counts if its reply asserts presence or absence: DEL of an
//! absent key, SADD of an existing member. Its client relies on that reply, so a write that had not
//! seen it must not undo it. It leaves a history until the gc floor has passed it. An absent key's
//! slot also gets a newer deletion, to which hints always lose. Once the shard has a quota, `WATCH`
//! ignores such a history.
//!
//! A write whose condition was not met (SET NX, ZADD GT, EXPIRE of an absent key) records nothing.
//! Once the shard has a quota, a removal of an absent key always counts, because a holder may still
//! restore the key.

use super::Arbitration;
use super::marks::{ElementMark, KeyHistory};
use super::partial_writes::PartialWrite;
use bytes::Bytes;
use datatypes::footprint::{Assertion, Part, footprint};
use datatypes::{Applied, Report};
use proto::database::Database;
use proto::hlc::Timestamp;
use proto::ops::{KeyWrite, StringWrite, Write, WriteScope, single_key};
use proto::reply::Reply;
use proto::slots::slot_of;
use proto::tentative::Dots;
use storage::state::{Expired, ShardState};

/// The nanoseconds in which a flush passes over a key or a history.
const WORK_PER_KEY: u64 = 20;

/// The keys that a strong write touches.
enum Touch<'a> {
    /// Every key.
    Shard,
    /// One key, which the write does not read.
    Blindly(&'a Bytes),
    /// One key, which the write reads.
    Key(&'a Bytes),
    /// Several keys, which the write does not read.
    SeveralBlindly(Vec<&'a Bytes>),
    /// Several keys. The new content of one may come from another.
    Several(Vec<&'a Bytes>),
}

fn touch(write: &Write) -> Touch<'_> {
    match (write.scope(), matches!(footprint(write).part, Part::Replaced)) {
        (WriteScope::Shard, _) => Touch::Shard,
        (WriteScope::Key(key), true) => Touch::Blindly(key),
        (WriteScope::Key(key), false) => Touch::Key(key),
        (scope, true) => Touch::SeveralBlindly(scope.keys()),
        (scope, false) => Touch::Several(scope.keys()),
    }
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
            pairs.iter().for_each(|(key, _)| drop(arbitration.keys.take(key)));
        }
        return (datatypes::apply_reporting(state, at, write, report), Dots::NONE);
    }
    if let Some(result) = (PartialWrite { state, arbitration, at, write, report }).apply() {
        return result;
    }
    let is_permanent =
        |state: &ShardState, key| state.get(key).is_some_and(|it| it.expires_at_ms().is_none());
    let result = match write {
        // Only a shard with a quota stores the times of its flushes.
        Write::Key(KeyWrite::RevisedFlushDatabase { database }) if state.records_births() => {
            flush_database(state, arbitration, at, *database)
        }
        Write::Key(KeyWrite::FlushDatabase { database } | KeyWrite::RevisedFlushDatabase { database }) => {
            original_flush_database(state, arbitration, at, *database)
        }
        Write::Key(KeyWrite::ExpireAfter { key, .. } | KeyWrite::ExpireAt { key, .. })
        | Write::String(StringWrite::GetEx { key, .. })
            if state.records_births() && is_permanent(state, key) =>
        {
            let result = apply_to_keys(state, arbitration, at, write, report);
            if !is_permanent(state, key) {
                arbitration.keys.update(key, || KeyHistory::strongly(at), |history| history.later.timed = at);
            }
            result
        }
        _ => apply_to_keys(state, arbitration, at, write, report),
    };
    for key in report.transient_keys() {
        note_write(arbitration, state, key, at, write, true);
        state.note_absence(key, at);
    }
    result
}

fn apply_to_keys(
    state: &mut ShardState,
    arbitration: &mut Arbitration,
    at: Timestamp,
    write: &Write,
    report: &mut Report,
) -> (Applied, Dots) {
    // Most others are of one key, which has no history.
    if !arbitration.keys.has_indexed()
        && let Some(key) = single_key(write)
        && arbitration.keys.get(key).is_none()
    {
        let len = state.len();
        let applied = datatypes::apply_reporting(state, at, write, report);
        if state.len() < len {
            arbitration.keys.put(key, KeyHistory::strongly(at));
        } else if !was_stored(state, key, at, &applied) && counts_as_write(state, key, write, &applied) {
            note_assertion(arbitration, state, key, at, write);
        }
        let mut dots = Dots::NONE;
        let looks = || matches!(touch(write), Touch::Key(_)) || reveals_presence(write);
        if !arbitration.slots.is_empty() && looks() {
            arbitration.join_dependencies(key, &mut dots, &mut Timestamp::default());
        }
        return (applied, dots);
    }
    match touch(write) {
        Touch::Shard => {
            arbitration.note_flush(state, at);
            arbitration.flushed = at;
            arbitration.keys.clear();
            (datatypes::apply_reporting(state, at, write, report), Dots::NONE)
        }
        Touch::Blindly(key) => several(state, arbitration, at, write, &[key], false, report),
        Touch::SeveralBlindly(keys) => several(state, arbitration, at, write, &keys, false, report),
        Touch::Several(keys) => several(state, arbitration, at, write, &keys, true, report),
        Touch::Key(key) => one(state, arbitration, at, write, key, report),
    }
}

/// Deletes the keys of one database. The time of the flush stands for the histories of all of them.
fn flush_database(
    state: &mut ShardState,
    arbitration: &mut Arbitration,
    at: Timestamp,
    database: Database,
) -> (Applied, Dots) {
    state.advance(at);
    state.charge(arbitration.len() as u64 * WORK_PER_KEY);
    arbitration.record_flush_of(database, at);
    arbitration.note_flush(state, at);
    let names = arbitration.keys.names().filter(|key| Database::of(key) == database);
    names.cloned().collect::<Vec<_>>().iter().for_each(|key| drop(arbitration.keys.take(key)));
    state.flush_database(database, at);
    (Applied { reply: Reply::OK, version: Timestamp::ZERO }, Dots::NONE)
}

/// The FLUSHDB of protocol 14 and earlier. If the shard has keys of other databases, each deleted
/// key leaves a tombstone. If it has none and no quota, this is a FLUSHALL.
fn original_flush_database(
    state: &mut ShardState,
    arbitration: &mut Arbitration,
    at: Timestamp,
    database: Database,
) -> (Applied, Dots) {
    let has_quota = state.records_births();
    let is_alone = state.len_in(database) == state.len();
    // A flush has no events, however it deletes its keys.
    let unreported = &mut Report::new(false);
    if is_alone && !has_quota {
        return apply(state, arbitration, at, &Write::Key(KeyWrite::Flush), unreported);
    }
    if is_alone && state.overdue_len() == 0 {
        return flush_database(state, arbitration, at, database);
    }
    if has_quota {
        arbitration.record_flush_of(database, at);
    }
    let visited = if database == Database::MAIN { state.len() } else { state.len_in(database) };
    state.charge(visited as u64 * WORK_PER_KEY);
    let keys = state.iter_database(database).map(|(key, _)| Bytes::copy_from_slice(key)).collect();
    let (applied, dots) = apply(state, arbitration, at, &Write::Key(KeyWrite::Del { keys }), unreported);
    (Applied { reply: Reply::OK, ..applied }, dots)
}

/// Applies a write that reads its single key.
fn one(
    state: &mut ShardState,
    arbitration: &mut Arbitration,
    at: Timestamp,
    write: &Write,
    key: &Bytes,
    report: &mut Report,
) -> (Applied, Dots) {
    let len = state.len();
    let applied = datatypes::apply_reporting(state, at, write, report);
    let mut dots = Dots::NONE;
    arbitration.join_dependencies(key, &mut dots, &mut Timestamp::default());
    if state.len() < len {
        note_deletion(arbitration, key, at);
    } else if was_changed(state, key, at) {
        if arbitration.keys.get(key).is_some() && !is_spared(arbitration, key, at, write, report) {
            note_write(arbitration, state, key, at, write, true);
        }
    } else if counts_as_write(state, key, write, &applied) {
        note_assertion(arbitration, state, key, at, write);
    }
    (applied, dots)
}

/// Replaces a key's history by a tombstone, after a write that has read and deleted the key.
pub(super) fn note_deletion(arbitration: &mut Arbitration, key: &[u8], at: Timestamp) {
    let KeyHistory { dots, folded, later, .. } = arbitration.keys.take(key).unwrap_or_default();
    let mut tombstone = KeyHistory { dots, folded, ..KeyHistory::strongly(at) };
    tombstone.later.timed = later.timed;
    arbitration.keys.put(key, tombstone);
}

/// Whether a key has its version from a partial write earlier in this entry, and this write has
/// only read it.
fn is_spared(arbitration: &Arbitration, key: &Bytes, at: Timestamp, write: &Write, report: &Report) -> bool {
    let is_source = || match (write, write.scope()) {
        (_, WriteScope::Into(to, _)) | (Write::Key(KeyWrite::Copy { .. }), WriteScope::FromTo(_, to)) => {
            to != key
        }
        _ => false,
    };
    arbitration.mixes_levels()
        && (!report.has_changes() || is_source())
        && arbitration.keys.get(key).is_some_and(|history| history.strong == at && history.whole < at)
}

/// Whether a write that changed nothing counts as a write. It does if it succeeded and its reply
/// asserts presence or absence.
pub(super) fn counts_as_write(state: &ShardState, key: &[u8], write: &Write, applied: &Applied) -> bool {
    let may_be_restored = || state.records_births() && state.get(key).is_none();
    !applied.reply.is_error()
        && match footprint(write).asserts {
            Assertion::Nothing => false,
            Assertion::Presence => true,
            Assertion::Destination(to) => to == key,
            Assertion::Permanence => state.get(key).is_some(),
            Assertion::Deletion => may_be_restored(),
            Assertion::DeletionFrom(at_ms) => {
                i128::from(at_ms) <= i128::from(state.last().wall_ms()) && may_be_restored()
            }
        }
}

/// Records a write that changed nothing and counts as a write.
fn note_assertion(
    arbitration: &mut Arbitration,
    state: &mut ShardState,
    key: &Bytes,
    at: Timestamp,
    write: &Write,
) {
    note_write(arbitration, state, key, at, write, !state.records_births() || state.get(key).is_some());
    state.note_absence(key, at);
}

/// Records a strong write in its key's history.
fn note_write(
    arbitration: &mut Arbitration,
    state: &ShardState,
    key: &Bytes,
    at: Timestamp,
    write: &Write,
    is_modified: bool,
) {
    let gc_floor = arbitration.gc_floor;
    let mut mark = arbitration.keys.take(key).unwrap_or_else(|| arbitration.implied_history(state, key));
    mark.strong = at;
    mark.advance(at, is_modified);
    let part = footprint(write).part;
    if let Part::Named(names) = part {
        for name in names.to_vec() {
            // An origin that has seen this write has seen all earlier adds of the element.
            mark.elements.put(name, ElementMark::strongly(at));
            mark.elements.forget_some(name, gc_floor);
        }
    } else {
        mark.whole = at;
        if !matches!(part, Part::Unnamed) || state.get(key).is_none() {
            mark.elements.clear();
        }
    }
    arbitration.keys.put(key, mark);
}

/// Whether a blind write's reply reveals whether the key existed. Its writer then depends on the
/// key.
fn reveals_presence(write: &Write) -> bool {
    matches!(write, Write::Key(KeyWrite::Del { .. }))
}

fn was_changed(state: &ShardState, key: &[u8], at: Timestamp) -> bool {
    state.get(key).is_some_and(|item| item.version == at)
}

/// Like `was_changed`, but usually without a lookup. An absent key reports its slot's newest
/// deletion as its version.
fn was_stored(state: &ShardState, key: &[u8], at: Timestamp, applied: &Applied) -> bool {
    applied.version == at && (state.newest_deletion(slot_of(key)) != at || was_changed(state, key, at))
}

/// Applies a multi-key or blind write. A key's new content can come from any of the other keys, so
/// each key gets the dots of all, if the write read them.
fn several(
    state: &mut ShardState,
    arbitration: &mut Arbitration,
    at: Timestamp,
    write: &Write,
    keys: &[&Bytes],
    looks: bool,
    report: &mut Report,
) -> (Applied, Dots) {
    let were_there: Vec<bool> = keys.iter().map(|key| state.get(key).is_some()).collect();
    let applied = datatypes::apply_reporting(state, at, write, report);
    let (mut dots, mut folded, mut answered) = (Dots::NONE, Timestamp::ZERO, Dots::NONE);
    for key in keys {
        if looks || reveals_presence(write) {
            arbitration.join_dependencies(key, &mut answered, &mut Timestamp::default());
        }
        if let Some(mark) = arbitration.keys.get(key).filter(|_| looks) {
            dots.join(&mark.dots);
            folded = folded.max(mark.folded);
        }
    }
    for (key, was_there) in keys.iter().zip(were_there) {
        let mark = || KeyHistory { dots: dots.clone(), folded, ..KeyHistory::strongly(at) };
        if state.get(key).is_none() && (was_there || counts_as_write(state, key, write, &applied)) {
            let (timed, modified_at) =
                arbitration.keys.get(key).map(|it| (it.later.timed, it.modified_at())).unwrap_or_default();
            let mut tombstone = mark();
            tombstone.later.timed = timed;
            if !was_there && state.records_births() {
                tombstone.resolved_at = modified_at;
                tombstone.advance(at, false);
            }
            arbitration.keys.put(key, tombstone);
            state.note_absence(key, at);
        } else if was_changed(state, key, at) && !(looks && is_spared(arbitration, key, at, write, report)) {
            if dots.is_empty() && folded == Timestamp::ZERO {
                arbitration.keys.take(key);
            } else {
                arbitration.keys.put(key, mark());
            }
        }
    }
    (applied, answered)
}

/// Records expired keys. An expiry is no strong write, so a key's history stays. A key without one
/// still counts as written strongly at its version.
pub(crate) fn note_expired(arbitration: &mut Arbitration, expired: Vec<Expired>) {
    for Expired { key, version, at, past, .. } in expired {
        let known = arbitration.keys.take(&key);
        if known.is_none() && (version <= arbitration.gc_floor || past.is_compacted()) {
            // The gc floor or a filter already supersedes an assignment that had not seen this
            // version.
            arbitration.watched.note_dropped(&key, at);
            continue;
        }
        let mut mark = known.unwrap_or_else(|| KeyHistory::new(version));
        mark.advance(at, true);
        arbitration.keys.put(&key, mark);
    }
}

/// Records that fields of a hash have expired. Its new version must not count as a strong write.
pub(crate) fn note_expired_fields(arbitration: &mut Arbitration, hash: &Expired) {
    let known = arbitration.keys.take(&hash.key);
    let mut mark = known.unwrap_or_else(|| arbitration.history_of_version(hash.version, hash.past));
    mark.advance(hash.at, true);
    arbitration.keys.put(&hash.key, mark);
}
