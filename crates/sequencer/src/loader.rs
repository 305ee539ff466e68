//! Supplies one run of a batch with its keys, and records what the run lacks.
//!
//! A key comes from a copy if one is at hand. Otherwise it is remote, and its calls get their
//! results from the last answer of its shard (`shipping`).
//!
//! Invariant: a result counts only for the same time, call, operands and earlier calls.

use super::availability::Availability;
use super::cache::CopyCache;
use super::copies::{Copies, KeyCopy};
use super::group_of;
use super::listing::Listings;
use super::parts::Participant;
use super::shipping::{Shipping, Target};
use bytes::Bytes;
use group::Group;
use group::scripts::Originals;
use instruments::Planted;
use instruments::marks::{Mark, reached};
use maps::{GroupMap, SmallMap};
use metadata::routing::Routing;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, NodeId};
use proto::ops::{Read, Step};
use proto::shipped::{Call, CallResult};
use std::collections::BTreeMap;
use storage::state::Item;

/// What a run has done with a remote key, or with a shard that is not at hand.
#[derive(Debug, Default)]
pub(super) struct Remote {
    pub(super) calls: Vec<Call>,
    /// How many of the first of them have a result.
    pub(super) known: usize,
    /// Whether the run has lacked a result or the size.
    pub(super) is_lacking: bool,
    pub(super) needs_copy: bool,
    /// Whether the sandbox has its new value.
    pub(super) is_overwritten: bool,
}

impl Remote {
    /// Whether the run depends on the key's value.
    pub(super) fn is_read(&self) -> bool {
        self.known > 0 || self.is_lacking
    }
}

/// Why a program cannot run at all.
#[derive(Clone, Copy)]
pub(super) enum Obstacle {
    ShardUnavailable,
    ValueTooLarge,
}

/// What a run may use.
pub(super) struct Supplies<'a> {
    pub(super) copies: &'a mut Copies,
    pub(super) cache: &'a CopyCache,
    pub(super) shipping: &'a Shipping,
    pub(super) participants: &'a SmallMap<GroupId, Participant>,
    pub(super) availability: &'a Availability,
    pub(super) groups: &'a GroupMap<Group>,
    pub(super) routing: &'a Routing,
    pub(super) me: NodeId,
    pub(super) chunk_bytes: usize,
    pub(super) planted: Planted,
    /// The number of the run.
    pub(super) run: u32,
    pub(super) time: Timestamp,
    pub(super) has_all_locks: bool,
    pub(super) has_stored_versions: bool,
}

/// The state of one run.
pub(super) struct Loader<'a> {
    pub(super) supplies: Supplies<'a>,
    pub(super) remote: BTreeMap<Target, Remote>,
    pub(super) listings: Listings,
    /// Whether the run has lacked anything.
    pub(super) is_void: bool,
    pub(super) obstacle: Option<Obstacle>,
    is_unconfirmed: bool,
}

impl<'a> Loader<'a> {
    pub(super) fn new(supplies: Supplies<'a>) -> Loader<'a> {
        let (remote, listings) = Default::default();
        Loader { supplies, remote, listings, is_void: false, obstacle: None, is_unconfirmed: false }
    }

    fn target(&self, key: &Bytes) -> Target {
        (group_of(self.supplies.routing, key), Some(key.clone()))
    }

    /// The version that a shard has reported for a locked key.
    fn voted_version(&self, group: GroupId, key: &Bytes) -> Option<Option<Timestamp>> {
        self.supplies.participants.get(&group)?.voted_version(key)
    }

    /// A copy that is at hand and not known to be stale.
    fn find(&self, key: &Bytes, group: GroupId) -> Option<KeyCopy> {
        let Supplies { copies, cache, groups, routing, me, participants, time, .. } = &self.supplies;
        let voted = self.voted_version(group, key);
        let found =
            copies.find(key, group, Some(*cache).filter(|_| !self.supplies.has_stored_versions), groups);
        match voted {
            Some(None) => Some(KeyCopy::guess()),
            Some(version) => found.filter(|copy| copy.is_current(version, *time, groups)),
            // A key that a script names at run time is often new, and the vote corrects a wrong
            // guess.
            None => found.or_else(|| {
                let is_borrowed = routing.replicas(group).contains(me) && !cache.guesses.expect_absence();
                let is_known = is_borrowed || cache.charges.size_of(key).is_some();
                (participants.is_empty() && !is_known).then(KeyCopy::guess)
            }),
        }
    }

    fn lack(&mut self, target: Target) -> &mut Remote {
        (self.is_void, self.is_unconfirmed) = (true, true);
        let remote = self.remote.entry(target).or_default();
        remote.is_lacking = true;
        remote
    }

    /// The result of the next call on a target.
    pub(super) fn call(&mut self, target: Target, call: Call) -> Option<CallResult> {
        let Supplies { shipping, time, planted, has_all_locks, .. } = self.supplies;
        let voted = target.1.as_ref().and_then(|key| self.voted_version(target.0, key));
        let answer = shipping.answer(&target).filter(|answer| answer.time == time);
        let remote = self.remote.entry(target.clone()).or_default();
        let at = match answer.filter(|_| planted.is(Planted::AnswerOfOtherCalls)) {
            Some(answer) => {
                answer.calls.iter().position(|other| *other == call).unwrap_or(remote.calls.len())
            }
            None => remote.calls.len(),
        };
        let answer =
            answer.filter(|answer| remote.known == remote.calls.len() && answer.calls.get(at) == Some(&call));
        remote.calls.push(call);
        let Some((answer, result)) = answer.and_then(|answer| Some((answer, answer.results.get(at)?))) else {
            self.lack(target).needs_copy |= answer.is_some_and(|answer| answer.needs_copy);
            return None;
        };
        reached(Mark::ShippedCallUsed);
        remote.known += 1;
        self.is_unconfirmed |= !has_all_locks && voted != Some(Some(answer.version));
        Some(result.clone())
    }
}

impl Originals for Loader<'_> {
    fn load(&mut self, key: &Bytes) -> Option<Item> {
        if !self.supplies.copies.keys.contains_key(key) {
            let target = self.target(key);
            let (group, Supplies { availability, copies, .. }) = (target.0, &self.supplies);
            if availability.lacks(group) || copies.too_large.contains(key) {
                let is_large = copies.too_large.contains(key);
                self.obstacle =
                    Some(if is_large { Obstacle::ValueTooLarge } else { Obstacle::ShardUnavailable });
                return None;
            }
            let Some(copy) = (!self.remote.contains_key(&target)).then(|| self.find(key, group)).flatten()
            else {
                self.remote.entry(target).or_default();
                return None;
            };
            self.supplies.copies.put(key.clone(), group, copy);
        }
        let Supplies { copies, groups, participants, run, time, has_all_locks, .. } = &mut self.supplies;
        let known = copies.keys.get_mut(key).filter(|known| known.used_in != *run)?;
        known.used_in = *run;
        if !self.is_unconfirmed && !*has_all_locks {
            let voted = participants.get(&known.group).and_then(|it| it.voted_version(key));
            self.is_unconfirmed = voted.is_none_or(|version| !known.copy.is_current(version, *time, groups));
        }
        known.copy.item.clone()
    }

    fn has_remote_keys(&self) -> bool {
        !self.remote.is_empty()
    }

    fn is_remote(&self, key: &Bytes) -> bool {
        self.remote.get(&self.target(key)).is_some_and(|remote| !remote.is_overwritten)
    }

    fn size_of(&mut self, key: &Bytes) -> Option<u64> {
        let target = self.target(key);
        let answered = self.supplies.shipping.answer(&target).map(|answer| answer.bytes);
        let size = answered.or_else(|| self.supplies.cache.charges.size_of(key));
        if size.is_none() {
            self.lack(target);
        }
        size
    }

    fn ship(&mut self, key: &Bytes, call: Call) -> Option<CallResult> {
        self.call(self.target(key), call)
    }

    fn require_copy(&mut self, key: &Bytes) {
        self.lack(self.target(key)).needs_copy = true;
    }

    fn overwrite(&mut self, key: &Bytes) {
        self.remote.entry(self.target(key)).and_modify(|remote| remote.is_overwritten = true);
    }

    fn has_all_locks(&self) -> bool {
        self.supplies.has_all_locks
    }

    fn list(&mut self, earlier: &[Step], read: &Read) -> Option<CallResult> {
        self.list_keys(earlier, read)
    }

    fn has_stored_versions(&self) -> bool {
        self.supplies.has_stored_versions
    }

    fn is_unconfirmed(&self) -> bool {
        self.is_unconfirmed
    }

    fn share_a_shard(&self, keys: &[&Bytes]) -> bool {
        let first = group_of(self.supplies.routing, keys[0]);
        keys[1..].iter().all(|key| group_of(self.supplies.routing, key) == first)
    }

    fn chunk_bytes(&self) -> usize {
        self.supplies.chunk_bytes
    }
}
