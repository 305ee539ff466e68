//! Causal and eventual reads: the committed state with the views of the keys that have unresolved
//! writes (`key_view`).
//!
//! Expiry is evaluated by the node's clock, so keys also expire on a node that is cut off.
//!
//! A reply carries the version of the underlying committed state. From then on the reader depends
//! on that version, and on what the views depend on. Nothing here changes the shard.

use super::copies::Supply;
use super::key_view::KeyView;
use crate::query::{self, ReadResult};
use crate::{Committed, ShardMachine};
use bytes::Bytes;
use datatypes::work;
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::limits::MAX_FIELDS_EXPIRED_AT_ONCE;
use proto::log::lifetime::Lifetime;
use proto::log::tentative::{Dots, Operation};
use proto::ops::{KeyRead, Read, keys_of_read, single_key};
use proto::request::outcome::State;
use std::collections::BTreeSet;
use storage::state::ShardState;

/// A write that an overlay adds to its state, with the lifetime that it has now.
#[derive(Clone, Copy, Debug)]
pub struct OverlayWrite<'a> {
    /// The write.
    pub operation: &'a Operation,
    /// Later changes of the expiry may have moved it.
    pub lifetime: Lifetime,
    /// What the log has done with it after the time of that state.
    pub fate: Fate,
}

/// What the log has done with a write that an overlay replays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It is unresolved, or had no effect.
    NoEffectYet,
    /// It took effect.
    Applied,
    /// It took effect on the value that it had found, so no rival had ended that.
    ContinuedItsValue,
}

impl<'a> OverlayWrite<'a> {
    /// An unresolved write with the lifetime that it carries.
    pub(crate) fn of(operation: &'a Operation) -> OverlayWrite<'a> {
        OverlayWrite { operation, lifetime: operation.lifetime(), fate: Fate::NoEffectYet }
    }
}

/// Serves a read from the committed state and these tentative writes, which may be in any order.
/// Each counts with the lifetime that it carries. Resolved writes and writes of other keys are
/// ignored.
pub fn read(shard: &ShardMachine, operations: &[&Operation], now_ms: u64, read: &Read) -> ReadResult {
    let view = |key: &Bytes| {
        let is_unresolved = |it: &Operation| it.dot.number > shard.arbitration.resolved_number(it.dot.origin);
        let of_key = operations.iter().filter(|it| single_key(&it.write) == Some(key) && is_unresolved(it));
        let mut writes: Vec<_> = of_key.map(|operation| OverlayWrite::of(operation)).collect();
        writes.sort_unstable_by_key(|held| held.operation.stamp());
        (!writes.is_empty()).then(|| KeyView::new(shard.into(), key, now_ms, &writes, &|_| Supply::Nothing))
    };
    let keys: BTreeSet<&Bytes> = keys_of_read(read).into_iter().flatten().collect();
    let views: Vec<_> = keys.into_iter().filter_map(|key| Some((key, view(key)?))).collect();
    read_views(shard.into(), &views.iter().map(|(key, view)| (*key, view)).collect::<Vec<_>>(), now_ms, read)
}

/// Serves a read from the committed state and the views of some of its keys, sorted by key.
/// `now_ms` is the replica's clock, no earlier than the state's last entry.
pub fn read_views(
    shard: Committed<'_>,
    views: &[(&Bytes, &KeyView)],
    now_ms: u64,
    read: &Read,
) -> ReadResult {
    let mut result = query::serve_within_limit(shard, now_ms, read);
    let shows_writes = views.iter().any(|(_, view)| view.shows_writes());
    let has_expiries = query::needs_empty_entry(shard.state, now_ms, read)
        && !shard.arbitration.planted.is(Planted::WeakReadBySafeTime);
    // A watch must compare with the committed version.
    if !shows_writes && (!has_expiries || matches!(read, Read::Key(KeyRead::Versions { .. }))) {
        return result;
    }
    let now = Timestamp::from_wall_ms(now_ms).max(shard.state.last());
    let keys = keys_of_read(read);
    let visible =
        keys.as_ref().map_or_else(|| shard.state.listing_at(now), |keys| visible(shard, keys, views, now));
    if let Some(reply) = work::rejection(work::of_read(&visible, read)) {
        return ReadResult { reply, ..result };
    }
    let above = query::with_local_size(query::read(&visible, now_ms, read), &visible, read);
    if !matches!(read, Read::Key(KeyRead::Conflicts { .. })) {
        result.reply = above.reply;
        result.lookups = above.lookups;
    }
    if shows_writes {
        result.state = State::Tentative;
        result.dots = Dots::NONE;
        for (_, view) in views {
            view.join_dependencies(shard, &mut result.dots, &mut result.seen);
        }
        for key in keys.iter().flatten().filter(|key| !has_view(views, key)) {
            shard.arbitration.join_dependencies(key, &mut result.dots, &mut result.seen);
        }
    }
    result
}

/// Whether a key has one of these views.
fn has_view(views: &[(&Bytes, &KeyView)], key: &Bytes) -> bool {
    views.binary_search_by_key(&key, |(key, _)| key).is_ok()
}

/// A state with these keys as a weak read sees them at this time.
fn visible(
    shard: Committed<'_>,
    keys: &[&Bytes],
    views: &[(&Bytes, &KeyView)],
    now: Timestamp,
) -> ShardState {
    let mut state = ShardState::sparse(now);
    state.hold_expiry(shard.state.holds_expiry());
    let committed = keys.iter().filter(|key| !has_view(views, key)).map(|key| (*key, shard.state.get(key)));
    for (key, item) in committed.chain(views.iter().map(|(key, view)| (*key, view.item()))) {
        if let Some(item) =
            item.filter(|item| item.expires_at_ms().is_none_or(|at| at > state.expired_by_ms(now)))
        {
            state.put(key, item.to_item());
        }
    }
    // Like a log entry, a read removes only a limited number of fields.
    state.sweep_fields(MAX_FIELDS_EXPIRED_AT_ONCE);
    state
}
