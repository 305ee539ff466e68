//! Records strong writes and expiries for arbitration.
//!
//! A key without a history counts as strongly written at its version, so a strong write of such a
//! key records nothing and costs nothing here. Only a deletion creates a history, called a
//! tombstone.
//!
//! A blind write (SET, MSET, DEL) ends a key's history, because nothing remains of the old value;
//! DEL leaves a new tombstone. A write that reads the key keeps its dots, and the writer joins
//! them.
//!
//! A write that changes nothing still counts if its reply asserts presence or absence: DEL of an
//! absent key, SADD of an existing member. Its client relies on that reply, so a write that had not
//! seen it must not undo it. It leaves a history until the gc floor has passed it. An absent key's
//! slot also gets a newer deletion, to which hints always lose.
//!
//! A write whose condition was not met (SET NX, ZADD GT, EXPIRE of an absent key) records nothing.
//! Once the shard has a quota, a removal of an absent key always counts, because a holder may still
//! restore the key.

use super::Arbitration;
use super::elements::named;
use super::marks::{ElementMark, KeyHistory};
use bytes::Bytes;
use datatypes::Applied;
use proto::database::Database;
use proto::hlc::Timestamp;
use proto::ops::{
    Condition, HashWrite, KeyWrite, ListWrite, SetExpiry, SetWrite, SortedSetWrite, StreamWrite, StringWrite,
    Write, single_key,
};
use proto::reply::Reply;
use proto::tentative::Dots;
use storage::state::{Expired, ShardState};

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
    let both = |first, second| Touch::Several(vec![first, second]);
    let with = |to, from| Touch::Several(std::iter::once(to).chain(from).collect());
    match write {
        Write::String(StringWrite::Set {
            key,
            expiry,
            condition: Condition::Always,
            get: false,
            integer_reply: false,
            ..
        }) if *expiry != SetExpiry::Keep => Touch::Blindly(key),
        Write::Key(
            KeyWrite::Delete { key, condition: Condition::Always } | KeyWrite::Restore { key, .. },
        ) => Touch::Blindly(key),
        Write::String(StringWrite::MSet { pairs }) => {
            Touch::SeveralBlindly(pairs.iter().map(|(key, _)| key).collect())
        }
        Write::String(StringWrite::MSetNx { pairs } | StringWrite::MSetEx { pairs, .. }) => {
            Touch::Several(pairs.iter().map(|(key, _)| key).collect())
        }
        Write::Key(KeyWrite::Del { keys }) => Touch::SeveralBlindly(keys.iter().collect()),
        Write::Key(
            KeyWrite::Rename { from, to, .. } | KeyWrite::Copy { from, to, .. } | KeyWrite::Move { from, to },
        )
        | Write::Set(SetWrite::Move { from, to, .. })
        | Write::List(ListWrite::Move { from, to, .. })
        | Write::SortedSet(SortedSetWrite::StoreRange { from, to, .. }) => both(from, to),
        Write::Key(KeyWrite::Flush | KeyWrite::FlushDatabase { .. }) => Touch::Shard,
        Write::Set(SetWrite::Store { to, keys, .. }) => with(to, keys.iter()),
        Write::SortedSet(SortedSetWrite::Store { to, combination }) => with(to, combination.keys.iter()),
        Write::List(ListWrite::MultiPop { keys, .. } | ListWrite::PopFirst { keys, .. })
        | Write::SortedSet(SortedSetWrite::MultiPop { keys, .. } | SortedSetWrite::PopFirst { keys, .. }) => {
            Touch::Several(keys.iter().collect())
        }
        Write::Bitmap(write) if !write.keys().1.is_empty() => {
            let (to, keys) = write.keys();
            with(to, keys.iter())
        }
        Write::Selection(write) => {
            let (to, from) = write.keys();
            both(from, to)
        }
        Write::Stream(StreamWrite::ReadGroup { keys, .. }) if keys.len() != 1 => {
            Touch::Several(keys.iter().collect())
        }
        other => Touch::Key(single_key(other).expect("all other writes have a single key")),
    }
}

/// The keys of a write; none for one of the whole shard.
pub fn keys_of(write: &Write) -> Vec<&Bytes> {
    match touch(write) {
        Touch::Shard => Vec::new(),
        Touch::Blindly(key) | Touch::Key(key) => vec![key],
        Touch::SeveralBlindly(keys) | Touch::Several(keys) => keys,
    }
}

/// Whether a strong write keeps the marks of the elements that it leaves in the key. This is about
/// writes of one key that do not name elements.
fn keeps_elements(write: &Write) -> bool {
    matches!(
        write,
        Write::Key(KeyWrite::ExpireAfter { .. } | KeyWrite::ExpireAt { .. } | KeyWrite::Persist { .. })
            | Write::Set(SetWrite::Pop { .. })
            | Write::SortedSet(SortedSetWrite::Pop { .. } | SortedSetWrite::RemoveRange { .. })
    )
}

/// Applies a strong write and records it. Returns the dots that the writer now depends on: those of
/// the keys, if the write read them.
pub(crate) fn apply(
    state: &mut ShardState,
    arbitration: &mut Arbitration,
    at: Timestamp,
    write: &Write,
) -> (Applied, Dots) {
    if let Some((key, _)) = write.as_plain_set() {
        arbitration.keys.take(key);
        return (datatypes::apply(state, at, write), Dots::NONE);
    }
    let is_permanent =
        |state: &ShardState, key| state.get(key).is_some_and(|it| it.expires_at_ms().is_none());
    match write {
        Write::Key(KeyWrite::FlushDatabase { database }) => flush_database(state, arbitration, at, *database),
        Write::Key(KeyWrite::ExpireAfter { key, .. } | KeyWrite::ExpireAt { key, .. })
        | Write::String(StringWrite::GetEx { key, .. })
            if state.records_births() && is_permanent(state, key) =>
        {
            let result = apply_to_keys(state, arbitration, at, write);
            if !is_permanent(state, key) {
                arbitration.keys.update(key, || KeyHistory::strongly(at), |history| history.later.timed = at);
            }
            result
        }
        _ => apply_to_keys(state, arbitration, at, write),
    }
}

fn apply_to_keys(
    state: &mut ShardState,
    arbitration: &mut Arbitration,
    at: Timestamp,
    write: &Write,
) -> (Applied, Dots) {
    // Most others are of one key, in a shard without histories.
    if arbitration.keys.is_empty()
        && let Some(key) = single_key(write)
    {
        let len = state.len();
        let applied = datatypes::apply(state, at, write);
        if state.len() < len {
            arbitration.keys.put(key, KeyHistory::strongly(at));
        } else if !was_changed(state, key, at) && counts_as_write(state, key, write, &applied) {
            note_write(arbitration, state, key, at, write);
            state.note_absence(key, at);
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
            arbitration.keys = super::Marks::default();
            (datatypes::apply(state, at, write), Dots::NONE)
        }
        Touch::Blindly(key) => several(state, arbitration, at, write, &[key], false),
        Touch::SeveralBlindly(keys) => several(state, arbitration, at, write, &keys, false),
        Touch::Several(keys) => several(state, arbitration, at, write, &keys, true),
        Touch::Key(key) => one(state, arbitration, at, write, key),
    }
}

/// Deletes the keys of one database. If the shard has no others, that costs little; without a quota
/// it is a FLUSHALL. Otherwise each key leaves a tombstone, so that the others stay as they are.
fn flush_database(
    state: &mut ShardState,
    arbitration: &mut Arbitration,
    at: Timestamp,
    database: Database,
) -> (Applied, Dots) {
    let (flush, has_quota) = (Write::Key(KeyWrite::Flush), state.records_births());
    if has_quota {
        arbitration.flushed_databases.retain(|(other, _)| *other != database);
        arbitration.flushed_databases.push((database, at));
    }
    if state.len_in(database) == state.len() && !has_quota {
        return apply(state, arbitration, at, &flush);
    }
    // An overdue item of another database still stands for its last strong write.
    if state.len_in(database) == state.len() && state.overdue_len() == 0 {
        arbitration.note_flush(state, at);
        let names = arbitration.keys.names().filter(|key| Database::of(key) == database);
        names.cloned().collect::<Vec<_>>().iter().for_each(|key| drop(arbitration.keys.take(key)));
        return (datatypes::apply(state, at, &flush), Dots::NONE);
    }
    let keys = state.iter_database(database).map(|(key, _)| Bytes::copy_from_slice(key)).collect();
    let (applied, dots) = apply(state, arbitration, at, &Write::Key(KeyWrite::Del { keys }));
    (Applied { reply: Reply::OK, ..applied }, dots)
}

/// Applies a write that reads its single key.
fn one(
    state: &mut ShardState,
    arbitration: &mut Arbitration,
    at: Timestamp,
    write: &Write,
    key: &Bytes,
) -> (Applied, Dots) {
    let len = state.len();
    let applied = datatypes::apply(state, at, write);
    let mut dots = Dots::NONE;
    arbitration.join_dependencies(key, &mut dots, &mut Timestamp::default());
    if state.len() < len {
        let KeyHistory { dots, folded, later, .. } = arbitration.keys.take(key).unwrap_or_default();
        let mut tombstone = KeyHistory { dots, folded, ..KeyHistory::strongly(at) };
        tombstone.later.timed = later.timed;
        arbitration.keys.put(key, tombstone);
    } else if was_changed(state, key, at) {
        if arbitration.keys.get(key).is_some() {
            note_write(arbitration, state, key, at, write);
        }
    } else if counts_as_write(state, key, write, &applied) {
        note_write(arbitration, state, key, at, write);
        state.note_absence(key, at);
    }
    (applied, dots)
}

/// Whether a write that changed nothing counts as a write. It does if it succeeded and its reply
/// asserts presence or absence.
fn counts_as_write(state: &ShardState, key: &[u8], write: &Write, applied: &Applied) -> bool {
    !applied.reply.is_error()
        && match write {
            Write::Set(SetWrite::Add { .. } | SetWrite::Remove { .. })
            | Write::Hash(HashWrite::Delete { .. })
            | Write::Key(KeyWrite::Del { .. } | KeyWrite::Delete { condition: Condition::Always, .. })
            | Write::SortedSet(SortedSetWrite::Remove { .. }) => true,
            Write::Set(SetWrite::Store { to, .. })
            | Write::SortedSet(SortedSetWrite::Store { to, .. } | SortedSetWrite::StoreRange { to, .. }) => {
                to == key
            }
            Write::SortedSet(SortedSetWrite::Add { options, .. }) => {
                !(options.nx || options.xx || options.gt || options.lt)
            }
            Write::Key(KeyWrite::Persist { .. }) => state.get(key).is_some(),
            _ => state.records_births() && state.get(key).is_none() && would_delete(write, state.last()),
        }
}

/// Whether a write would have deleted its key, or might have.
fn would_delete(write: &Write, at: Timestamp) -> bool {
    match write {
        Write::String(
            StringWrite::GetDel { .. } | StringWrite::DelIfEq { .. } | StringWrite::DelEx { .. },
        )
        | Write::Key(KeyWrite::Delete { .. } | KeyWrite::ExpireAfter { after_ms: ..=0, .. }) => true,
        Write::Key(KeyWrite::ExpireAt { at_ms, .. }) => i128::from(*at_ms) <= i128::from(at.wall_ms()),
        _ => false,
    }
}

/// Records a strong write in its key's history.
fn note_write(arbitration: &mut Arbitration, state: &ShardState, key: &Bytes, at: Timestamp, write: &Write) {
    let gc_floor = arbitration.gc_floor;
    let mut mark = arbitration.keys.take(key).unwrap_or_else(|| arbitration.implied_history(state, key));
    mark.strong = at;
    mark.resolved_at = mark.resolved_at.max(at);
    if let Some(names) = named(write) {
        for name in names {
            // An origin that has seen this write has seen all earlier adds of the element.
            mark.elements.put(name, ElementMark { strong: at, ..ElementMark::default() });
            mark.elements.forget_some(name, gc_floor);
        }
    } else {
        mark.whole = at;
        if !keeps_elements(write) || state.get(key).is_none() {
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

/// Applies a multi-key or blind write. A key's new content can come from any of the other keys, so
/// each key gets the dots of all, if the write read them.
fn several(
    state: &mut ShardState,
    arbitration: &mut Arbitration,
    at: Timestamp,
    write: &Write,
    keys: &[&Bytes],
    looks: bool,
) -> (Applied, Dots) {
    let were_there: Vec<bool> = keys.iter().map(|key| state.get(key).is_some()).collect();
    let applied = datatypes::apply(state, at, write);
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
            let mut tombstone = mark();
            tombstone.later.timed = arbitration.keys.get(key).map_or(Timestamp::ZERO, |it| it.later.timed);
            arbitration.keys.put(key, tombstone);
            state.note_absence(key, at);
        } else if was_changed(state, key, at) {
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
        mark.resolved_at = mark.resolved_at.max(at);
        arbitration.keys.put(&key, mark);
    }
}

/// Records that fields of a hash have expired. Its new version must not count as a strong write.
pub(crate) fn note_expired_fields(arbitration: &mut Arbitration, hash: &Expired) {
    let known = arbitration.keys.take(&hash.key);
    let mut mark = known.unwrap_or_else(|| arbitration.history_of_version(hash.version, hash.past));
    mark.resolved_at = mark.resolved_at.max(hash.at);
    arbitration.keys.put(&hash.key, mark);
}
