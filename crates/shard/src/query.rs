//! Reads of a shard's state.
//!
//! A read evaluates expiry at the last applied entry, not by a clock. All reads of one state
//! therefore see the same keys, and an expired key never reappears. The clock is used only to
//! compute times to live.
//!
//! If the clock is past an expiry that the log has not reached, the replica first waits for an
//! empty entry ([`needs_empty_entry`]). Otherwise a client could see a key after its expiry.

use crate::Committed;
use crate::arbitration::Conflict;
use bytes::Bytes;
use datatypes::work;
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::limits::MAX_STRING_REPLY_BYTES;
use proto::log::tentative::Dots;
use proto::ops::{KeyRead, KeySpaceRead, Read, ReadScope, StringRead, keys_of_read, scope_of};
use proto::request::outcome::{Lookups, Outcome, State};
use proto::values::reply::Reply;
use proto::values::slots::slot_of;
use storage::state::{ItemRef, ShardState};

/// The result of a read.
#[derive(Clone, Debug, PartialEq)]
pub struct ReadResult {
    /// The reply for the client.
    pub reply: Reply,
    /// The version of the key's value. For an absent key, its slot's newest deletion. Zero for a
    /// read that is not of one key.
    pub version: Timestamp,
    /// The newest commit timestamp that the read observed: the newest version of its keys, or the
    /// state's last entry for a keyspace read.
    pub seen: Timestamp,
    /// The dots on which the reader depends from now on. Some may be resolved by now.
    pub dots: Dots,
    /// Whether an overlay has shown any unresolved write.
    pub state: State,
    /// The keys that the read looked up.
    pub lookups: Lookups,
}

/// Serves a read from a shard's committed state, with the reader's resulting dependencies. `now_ms`
/// is as in [`read`].
pub fn answer<'a>(shard: impl Into<Committed<'a>>, now_ms: u64, what: &Read) -> ReadResult {
    let shard = shard.into();
    let mut answered = read(shard.state, now_ms, what);
    if shard.arbitration.planted.is(Planted::AbsentIsVersionZero)
        && matches!(scope_of(what), ReadScope::Keys([key]) if shard.state.get(key).is_none())
    {
        answered.seen = Timestamp::ZERO;
    }
    if let Read::Key(KeyRead::Conflicts { key }) = what {
        let of_key = shard.shard.arbitration.conflicts().filter(|conflict| conflict.is_of(key));
        answered.reply = Reply::Array(of_key.map(Conflict::shown).collect());
    }
    if let Read::Key(KeyRead::RepliedVersion { id, .. }) = what {
        answered.version = match shard.shard.dedup().ids().repeated(id) {
            Some(Outcome::Done { certificate, .. }) => certificate.version,
            _ => Timestamp::ZERO,
        };
    }
    let mut join = |key: &Bytes| {
        shard.arbitration.join_dependencies(key, &mut answered.dots, &mut answered.seen);
    };
    match scope_of(what) {
        ReadScope::Keys(keys) => {
            for key in keys {
                join(key);
            }
        }
        ReadScope::Pair(first, second) => {
            join(first);
            join(second);
        }
        ReadScope::KeySpace => answered.dots = shard.shard.arbitration.all_dots(),
    }
    answered
}

/// Serves a read that is not part of a log entry, enforcing the work limit.
pub fn serve_within_limit<'a>(shard: impl Into<Committed<'a>>, now_ms: u64, what: &Read) -> ReadResult {
    let shard = shard.into();
    if let (Some(accesses), Read::Key(KeyRead::Object { key, subcommand })) = (&shard.shard.accesses, what)
        && let Some(reply) =
            shard.state.get(key).and_then(|item| accesses.object(subcommand, key, item, now_ms))
    {
        return ReadResult { reply, ..answer(shard, now_ms, what) };
    }
    let Some(reply) = work::rejection(work::of_read(shard.state, what)) else {
        return with_local_size(answer(shard, now_ms, what), shard.state, what);
    };
    let version = Timestamp::ZERO;
    let seen = Timestamp::ZERO;
    ReadResult {
        reply,
        version,
        seen,
        dots: Dots::NONE,
        state: State::Committed,
        lookups: Lookups::default(),
    }
}

/// MEMORY USAGE returns a weight where replicas store its reply. Elsewhere it shows the memory.
#[inline]
pub(crate) fn with_local_size(mut result: ReadResult, state: &ShardState, what: &Read) -> ReadResult {
    if let Read::Key(KeyRead::MemoryUsage { key }) = what
        && let Some(bytes) = state.own_bytes_of(key)
    {
        result.reply = Reply::Int(bytes as i64);
    }
    result
}

/// Serves a read from the values alone, without dots. `now_ms` is the replica's clock, no earlier
/// than the state's last entry. Times to live count from it.
pub fn read(state: &ShardState, now_ms: u64, read: &Read) -> ReadResult {
    // The most common read of all needs only one lookup.
    if let Read::String(StringRead::Get { key }) = read
        && let Some(ItemRef { value, version, .. }) = state.get(key)
        && let Some(content) = value.text().and_then(|text| text.to_bytes(MAX_STRING_REPLY_BYTES))
    {
        let reply = Reply::Bulk(content);
        let mut lookups = Lookups::default();
        lookups.add(true);
        return ReadResult {
            reply,
            version,
            seen: version,
            dots: Dots::NONE,
            state: State::Committed,
            lookups,
        };
    }
    let reply = datatypes::read(state, now_ms, read);
    let mut lookups = Lookups::default();
    let mut version_of = |key: &Bytes| {
        let item = state.get(key);
        lookups.add(item.is_some());
        item.map_or_else(|| state.newest_deletion(slot_of(key)), |item| item.version)
    };
    let (version, seen) = match scope_of(read) {
        ReadScope::Keys([key]) => {
            let version = version_of(key);
            (version, version)
        }
        ReadScope::Keys(keys) => (Timestamp::ZERO, keys.iter().map(version_of).max().unwrap_or_default()),
        ReadScope::Pair(first, second) => (Timestamp::ZERO, version_of(first).max(version_of(second))),
        ReadScope::KeySpace => (Timestamp::ZERO, state.last()),
    };
    // A hidden field is a change that the version of its hash does not show yet.
    let hides_fields = state.may_hide_fields()
        && keys_of_read(read).is_some_and(|keys| keys.iter().any(|key| state.has_hidden_fields(key)));
    let seen = if hides_fields { seen.max(state.last()) } else { seen };
    if !read.counts_as_lookup() {
        lookups = Lookups::default();
    }
    ReadResult { reply, version, seen, dots: Dots::NONE, state: State::Committed, lookups }
}

/// Whether the read would see a key that has expired by this clock. If so, an empty entry must be
/// applied first.
pub fn needs_empty_entry(state: &ShardState, now_ms: u64, read: &Read) -> bool {
    // Nearly always no key is due, and this test is cheap.
    if state.next_expiry_ms().is_none_or(|at| at > now_ms) {
        return false;
    }
    let due =
        |key: &Bytes| state.get(key).and_then(|item| item.changes_at_ms()).is_some_and(|at| at <= now_ms);
    match scope_of(read) {
        ReadScope::Keys(keys) => keys.iter().any(due),
        ReadScope::Pair(first, second) => due(first) || due(second),
        ReadScope::KeySpace => true,
    }
}

/// Whether the reply has a number of keys.
pub fn counts_keys(read: &Read) -> bool {
    matches!(
        read,
        Read::Key(
            KeyRead::Count
                | KeyRead::RandomKey { .. }
                | KeyRead::CountInSlot { .. }
                | KeyRead::Database { read: KeySpaceRead::Count, .. }
        )
    )
}
