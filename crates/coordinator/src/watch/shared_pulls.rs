//! A shared pull is the one pull by which a worker follows a shard for all pullers that sleep
//! there.
//!
//! The leader reports the keys that change under any recorded scope, so it keeps no state for the
//! sleepers, and a new leader needs none.
//!
//! Invariant: a puller that sleeps in a shard has no change there between its own position and the
//! shared pull's. A puller falls asleep only at or after the shared pull's position, and is woken
//! by a key of its scope before that position advances.

use super::WatchContext;
use super::exchange::Exchange;
use bytes::Bytes;
use maps::SmallMap;
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::time::Mono;
use proto::watch::{PullId, PullKind, Scope};
use std::collections::BTreeSet;
use std::mem::take;
use worker::time::Excused;

/// The number in shared pulls. Pullers and probes have greater ones.
const NUMBER: u64 = 0;

#[derive(Debug, Default)]
pub(super) struct SharedPulls {
    all: SmallMap<GroupId, SharedPull>,
    exchange: Exchange,
    /// Whether there may be a pull to open or to repeat.
    is_dirty: bool,
}

#[derive(Debug, Default)]
struct SharedPull {
    /// The leader has reported all keys up to this time.
    reached: Timestamp,
    sleepers: usize,
    /// The time that the waiters need.
    wanted: Timestamp,
    /// The pullers that wait for the next reply.
    waiters: BTreeSet<u64>,
}

impl SharedPulls {
    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// The time up to which no sleeper has a change.
    pub(super) fn reached(&self, group: GroupId) -> Timestamp {
        self.all.get(&group).map_or(Timestamp::ZERO, |pull| pull.reached)
    }

    /// Adds a sleeper that has all changes up to this time, unless the shared pull has passed it.
    pub(super) fn admit(&mut self, group: GroupId, reached: Timestamp) -> bool {
        self.is_dirty |= !self.all.contains_key(&group);
        let pull = self.all.entry(group).or_insert_with(|| SharedPull { reached, ..SharedPull::default() });
        pull.sleepers += usize::from(reached >= pull.reached);
        reached >= pull.reached
    }

    /// Removes a sleeper. A shared pull without any ends with its next reply.
    pub(super) fn leave(&mut self, group: GroupId) {
        if let Some(pull) = self.all.get_mut(&group) {
            pull.sleepers -= 1;
        }
    }

    /// Requests that a shard reaches a time for a sleeping puller.
    pub(super) fn want(&mut self, group: GroupId, time: Timestamp, puller: u64) {
        let Some(pull) = self.all.get_mut(&group) else { return };
        self.is_dirty |= time > pull.wanted;
        pull.wanted = pull.wanted.max(time);
        pull.waiters.insert(puller);
    }

    /// Whether a reply that begins at this time is the next one.
    pub(super) fn awaits(&self, group: GroupId, after: Timestamp) -> bool {
        self.all.get(&group).is_some_and(|pull| pull.reached == after)
    }

    /// Takes the time of a reply whose pullers have been woken. Returns the pullers that waited for
    /// it.
    pub(super) fn advance(&mut self, group: GroupId, up_to: Timestamp) -> BTreeSet<u64> {
        self.exchange.close(group);
        self.is_dirty = true;
        let Some(pull) = self.all.get_mut(&group).filter(|pull| pull.sleepers > 0) else {
            self.all.remove(&group);
            return BTreeSet::new();
        };
        pull.reached = pull.reached.max(up_to);
        pull.wanted = Timestamp::ZERO;
        take(&mut pull.waiters)
    }

    /// Lets lost pulls be repeated. Returns a shard that has not replied in time. The caller must
    /// end its sleepers, and then call `advance`.
    pub(super) fn check(&mut self, now: Mono, excused: Excused) -> Option<GroupId> {
        self.is_dirty = true;
        self.exchange.silent_group(now, excused)
    }

    /// Sends the pulls that are due.
    pub(super) fn pull(&mut self, ctx: &mut WatchContext<'_>) {
        if !take(&mut self.is_dirty) {
            return;
        }
        for (&group, SharedPull { reached, wanted, .. }) in &self.all {
            let kind = PullKind::Keys { after: *reached, wanted: (wanted > reached).then_some(*wanted) };
            self.exchange.open(group, kind, ctx.now, ctx.outbox.excused());
        }
        let id = PullId { incarnation: ctx.incarnation, number: NUMBER };
        self.exchange.send(id, &Scope::Prefix(Bytes::new()), ctx.now, ctx.routing, ctx.outbox);
    }
}

#[cfg(debug_assertions)]
impl SharedPulls {
    /// `sleepers` has the shard of each sleeping pair.
    pub(super) fn check_invariants(&self, sleepers: impl Iterator<Item = GroupId>) {
        let mut uncounted: SmallMap<GroupId, usize> =
            self.all.iter().map(|(id, it)| (*id, it.sleepers)).collect();
        for group in sleepers {
            let count = uncounted.get_mut(&group).filter(|count| **count > 0);
            *count.expect("no shared pull would wake a puller") -= 1;
        }
        assert!(uncounted.values().all(|count| *count == 0), "a shared pull counts a puller that is awake");
    }
}
