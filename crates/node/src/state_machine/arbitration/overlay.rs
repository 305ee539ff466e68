//! The overlay: unresolved tentative writes on top of the committed state, as the log would resolve
//! them now. Causal and eventual reads see it.
//!
//! The replica resolves the writes on a copy of the keys that a read accesses. The copy is cheap,
//! because large values are shared. The writes are applied in the order of their `time`, by the
//! same rules as in the log. So no reader sees a write that is certain to lose, no losing
//! assignment hides an effect, and only a newer write can change what a reader has seen.
//!
//! A reply carries the version of the underlying committed state. From then on the reader depends
//! on:
//! * the dots in the copy's histories. For a key that a visible write assigned, these are the dots
//!   of that write and of later ones;
//! * the underlying committed version;
//! * the session times of the visible writes.
//!
//! Expiry is evaluated at the replica's safe time, as everywhere. Nothing here changes the shard.

use super::rules::{Client, Context, rule, was_applied};
use super::{Arbitration, Verdict};
use crate::state_machine::ShardMachine;
use crate::state_machine::apply;
use crate::state_machine::query;
use crate::state_machine::types::work;
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::log_entry::ClientRequestId;
use proto::ops::{KeyWrite, Read, SetExpiry, StringWrite, Write};
use proto::outcome::{Lookups, State};
use proto::reply::Reply;
use proto::tentative::{Dots, Operation};
use std::collections::{BTreeMap, BTreeSet};
use storage::state::ShardState;

/// The result of a causal or eventual read.
#[derive(Clone, Debug, PartialEq)]
pub struct OverlayRead {
    /// The reply for the client.
    pub reply: Reply,
    /// The version of the underlying committed value; zero unless the read has a single key.
    pub version: Timestamp,
    /// The newest commit timestamp that the read observed, including through the visible writes.
    pub seen: Timestamp,
    /// The unresolved writes on which the reader depends.
    pub dots: Dots,
    /// Whether any unresolved write was shown.
    pub state: State,
    /// The keys that the read looked up.
    pub lookups: Lookups,
}

/// The estimated reply to a tentative write.
#[derive(Clone, Debug, PartialEq)]
pub struct Estimate {
    /// The reply for the client.
    pub reply: Reply,
    /// The version of the underlying committed value.
    pub version: Timestamp,
    /// The newest commit timestamp that the write observed.
    pub seen: Timestamp,
    /// The unresolved writes that the write saw.
    pub dots: Dots,
}

/// Serves a read from the committed state and these tentative writes, which may be in any order.
/// Resolved writes and writes of other keys are ignored. `now_ms` is the replica's clock, no
/// earlier than the state's last entry.
pub fn read(shard: &ShardMachine, operations: &[&Operation], now_ms: u64, read: &Read) -> OverlayRead {
    let beneath = query::serve_within_limit(shard, now_ms, read);
    let keys = query::keys_of(read);
    let view = View::of(shard, operations, keys.as_deref());
    let Some(view) = view.filter(|view| !view.shown.is_empty()) else {
        let query::ReadResult { reply, version, seen, dots, lookups } = beneath;
        return OverlayRead { reply, version, seen, dots, state: State::Committed, lookups };
    };
    if let Some(reply) = work::rejection(work::of_read(&view.state, read)) {
        let query::ReadResult { version, seen, dots, lookups, .. } = beneath;
        return OverlayRead { reply, version, seen, dots, state: State::Committed, lookups };
    }
    let above = query::read(&view.state, now_ms, read);
    let reply = match read {
        Read::Key(proto::ops::KeyRead::Conflicts { .. }) => beneath.reply,
        _ => above.reply,
    };
    let (mut seen, mut dots) = (beneath.seen, Dots::NONE);
    match &keys {
        Some(keys) => keys.iter().for_each(|key| view.join(key, &mut dots, &mut seen)),
        None => {
            dots.join(&beneath.dots);
            view.join_all(&mut dots, &mut seen);
        }
    }
    OverlayRead {
        reply,
        version: beneath.version,
        seen,
        dots,
        state: State::Tentative,
        lookups: above.lookups,
    }
}

/// Estimates the reply to a write that is accepted now, by applying it to the overlay. Expiry is
/// evaluated as for reads, and the write counts as the newest.
pub fn estimate(shard: &ShardMachine, operations: &[&Operation], write: &Write) -> Estimate {
    let Some(key) = apply::single_key(write) else {
        let (version, seen) = (Timestamp::ZERO, Timestamp::ZERO);
        return Estimate { reply: Reply::Nil, version, seen, dots: Dots::NONE };
    };
    let version = shard.state.version_of(key);
    let (mut seen, mut dots) = (version, Dots::NONE);
    shard.arbitration.join_dependencies(key, &mut dots, &mut seen);
    let mut state = match View::of(shard, operations, Some(&[key])) {
        Some(view) => {
            dots = Dots::NONE;
            view.join(key, &mut dots, &mut seen);
            view.state
        }
        None if write.as_plain_set().is_some() => {
            return Estimate { reply: Reply::OK, version, seen, dots };
        }
        None => shard.state.excerpt(&[key]),
    };
    let at = state.last();
    Estimate { reply: apply::apply(&mut state, at, write).reply, version, seen, dots }
}

/// Whether one of these writes gives a key an expiry that this clock has passed and the log has not
/// reached. If so, an empty entry should be applied first.
pub fn needs_empty_entry(shard: &ShardMachine, operations: &[&Operation], now_ms: u64) -> bool {
    let safe_ms = shard.state.last().wall_ms();
    let due =
        |operation: &&Operation| expiry_of(&operation.write).is_some_and(|at| at > safe_ms && at <= now_ms);
    operations.iter().any(due)
}

fn expiry_of(write: &Write) -> Option<u64> {
    match write {
        Write::String(
            StringWrite::Set { expiry: SetExpiry::AtMs(at_ms), .. }
            | StringWrite::Put { expiry: SetExpiry::AtMs(at_ms), .. },
        ) => Some(*at_ms),
        Write::Key(KeyWrite::ExpireAt { at_ms, .. }) => u64::try_from(*at_ms).ok(),
        _ => None,
    }
}

/// The copy on which the writes are resolved.
struct View<'a> {
    state: ShardState,
    arbitration: Arbitration,
    /// For each key, the writes that produced its visible value.
    shown: BTreeMap<&'a Bytes, Vec<&'a Operation>>,
}

impl<'a> View<'a> {
    /// A copy of these keys, or of all keys with `None`. Returns `None` if they have no unresolved
    /// write.
    fn of(shard: &ShardMachine, operations: &[&'a Operation], keys: Option<&[&Bytes]>) -> Option<View<'a>> {
        let wanted: Option<BTreeSet<&Bytes>> = keys.map(|keys| keys.iter().copied().collect());
        let mut unresolved: Vec<(&'a Bytes, &'a Operation)> = operations
            .iter()
            .filter(|operation| operation.dot.number > shard.arbitration.mark(operation.dot.origin))
            .filter_map(|operation| Some((apply::single_key(&operation.write)?, *operation)))
            .filter(|(key, _)| wanted.as_ref().is_none_or(|wanted| wanted.contains(key)))
            .collect();
        if unresolved.is_empty() {
            return None;
        }
        unresolved.sort_by_key(|(_, operation)| (operation.time, operation.dot));
        let names: Option<Vec<&[u8]>> = keys.map(|keys| keys.iter().map(|key| &key[..]).collect());
        let state = match &names {
            Some(names) => shard.state.excerpt(names),
            None => shard.state.overlay(),
        };
        let names = names.unwrap_or_else(|| unresolved.iter().map(|(key, _)| &key[..]).collect());
        let mut arbitration = shard.arbitration.excerpt(&names);
        // An expired key whose item is still there gets the history that it would have after the
        // removal.
        let expired = unresolved.iter().filter_map(|(key, _)| shard.state.overdue(key));
        super::note_expired(&mut arbitration, expired.collect());
        let mut view = View { state, arbitration, shown: BTreeMap::new() };
        let mut clients: BTreeSet<&ClientRequestId> = BTreeSet::new();
        for (key, operation) in unresolved {
            let takes_effect = match was_applied(shard, operation.client.as_ref()) {
                Client::Before | Client::ProbablyBefore => false,
                Client::Now(Some(client)) => clients.insert(client),
                Client::Now(None) => true,
            };
            if takes_effect {
                view.resolve(key, operation);
            }
        }
        Some(view)
    }

    fn resolve(&mut self, key: &'a Bytes, operation: &'a Operation) {
        let place = Context::Overlay(self.state.last());
        let resolution = rule(&mut self.state, &mut self.arbitration, place, operation);
        if resolution.verdict == Verdict::Applied {
            let shown = self.shown.entry(key).or_default();
            if resolution.replaces {
                shown.clear();
            }
            shown.push(operation);
        }
    }

    /// Joins everything on which readers of this key depend.
    fn join(&self, key: &Bytes, dots: &mut Dots, seen: &mut Timestamp) {
        self.arbitration.join_dependencies(key, dots, seen);
        for operation in self.shown.get(key).into_iter().flatten() {
            *seen = self.time_of(operation).max(*seen);
        }
    }

    /// Like `join`, for all keys.
    fn join_all(&self, dots: &mut Dots, seen: &mut Timestamp) {
        for operation in self.shown.values().flatten() {
            let mut own = operation.dots.clone();
            own.add(operation.dot);
            *seen = self.arbitration.strip(&mut own).max(self.time_of(operation)).max(*seen);
            dots.join(&own);
        }
    }

    /// The committed time that a reader of this write has seen: that of the write's session, and
    /// the expiry that the write set, if it is due.
    fn time_of(&self, operation: &Operation) -> Timestamp {
        let safe_ms = self.state.last().wall_ms();
        let expired = expiry_of(&operation.write).filter(|at| *at <= safe_ms);
        expired.map(Timestamp::from_wall_ms).unwrap_or_default().max(operation.dep_hlc)
    }
}
