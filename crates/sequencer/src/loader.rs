//! Supplies one run of a batch with its keys, and records what the run lacks.
//!
//! A key comes from a copy if one is at hand. Otherwise it is remote, and its calls get their
//! results from the last answer of its shard (`shipping`).
//!
//! Invariant: a result counts only for the same time, call, operands and earlier calls.
//!
//! `KEYS`, `SCAN`, `DBSIZE` and `RANDOMKEY` run while the batch has locked all shards. Each shard
//! that they need reads its own keys, after the program's writes so far: on a copy that shares its
//! memory if it is at hand, and otherwise by shipped calls.

use crate::availability::Availability;
use crate::cache::CopyCache;
use crate::copies::{Copies, KeyCopy};
use crate::group_of;
use crate::shipping::{Shipping, Target};
use crate::sub_batches::Participant;
use bytes::Bytes;
use group::Group;
use group::scripts::{Originals, Sandbox};
use instruments::Planted;
use instruments::marks::{Mark, reached};
use maps::{GroupMap, SmallMap};
use metadata::routing::Routing;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, NodeId, Slot};
use proto::ops::{KeyRead, KeySpaceRead, Read, Step};
use proto::peer::shipped::{Call, CallResult};
use proto::values::database::Database;
use proto::values::reply::Reply;
use shard::arbitration::keys_of;
use std::collections::BTreeMap;
use storage::state::{Cursor, Item};
use worker::combine;

/// What a run has done with a remote key, or with a shard that is not at hand.
#[derive(Debug, Default)]
pub(crate) struct Remote {
    pub(crate) calls: Vec<Call>,
    /// How many of the first of them have a result.
    pub(crate) known: usize,
    /// Whether the run has lacked a result or the size.
    pub(crate) is_lacking: bool,
    pub(crate) needs_copy: bool,
    /// Whether the sandbox has its new value.
    pub(crate) is_overwritten: bool,
}

impl Remote {
    /// Whether the run depends on the key's value.
    pub(crate) fn is_read(&self) -> bool {
        self.known > 0 || self.is_lacking
    }
}

/// Why a program cannot run at all.
#[derive(Clone, Copy)]
pub(crate) enum Obstacle {
    ShardUnavailable,
    ValueTooLarge,
}

/// What a run may use.
pub(crate) struct Supplies<'a> {
    pub(crate) copies: &'a mut Copies,
    pub(crate) cache: &'a CopyCache,
    pub(crate) shipping: &'a Shipping,
    pub(crate) participants: &'a SmallMap<GroupId, Participant>,
    pub(crate) availability: &'a Availability,
    pub(crate) groups: &'a GroupMap<Group>,
    pub(crate) routing: &'a Routing,
    pub(crate) me: NodeId,
    pub(crate) chunk_bytes: usize,
    pub(crate) planted: Planted,
    /// The number of the run.
    pub(crate) run: u32,
    pub(crate) time: Timestamp,
    pub(crate) has_all_locks: bool,
    pub(crate) has_stored_versions: bool,
}

/// The state of one run.
pub(crate) struct Loader<'a> {
    pub(crate) supplies: Supplies<'a>,
    pub(crate) remote: BTreeMap<Target, Remote>,
    listings: Listings,
    /// Whether the run has lacked anything.
    pub(crate) is_void: bool,
    pub(crate) obstacle: Option<Obstacle>,
    is_unconfirmed: bool,
}

impl<'a> Loader<'a> {
    pub(crate) fn new(supplies: Supplies<'a>) -> Loader<'a> {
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
        let found = copies.find(key, group, (!self.supplies.has_stored_versions).then_some(*cache), groups);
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
        self.is_void = true;
        self.is_unconfirmed = true;
        let remote = self.remote.entry(target).or_default();
        remote.is_lacking = true;
        remote
    }

    /// The result of the next call on a target.
    pub(crate) fn call(&mut self, target: Target, call: Call) -> Option<CallResult> {
        let Supplies { shipping, time, planted, has_all_locks, .. } = self.supplies;
        let voted = target.1.as_ref().and_then(|key| self.voted_version(target.0, key));
        let answer = shipping.answer(&target).filter(|answer| answer.time == time);
        let remote = self.remote.entry(target.clone()).or_default();
        let at = match answer {
            Some(answer) if planted.is(Planted::AnswerOfOtherCalls) => {
                answer.calls.iter().position(|other| *other == call).unwrap_or(remote.calls.len())
            }
            _ => remote.calls.len(),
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
            let group = target.0;
            let Supplies { availability, copies, .. } = &self.supplies;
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

/// A scan asks this many shards at once whose replies are not known.
const SCANNED_AHEAD: usize = 4;

/// The shards that a run has listed.
#[derive(Debug, Default)]
struct Listings(SmallMap<GroupId, Listed>);

#[derive(Debug)]
struct Listed {
    /// `None` if the shard is not at hand.
    copy: Option<Sandbox>,
    /// How many of the program's steps it has been given.
    steps: usize,
}

/// How the replies of the shards become one.
enum Gather {
    Single,
    Sum,
    Concatenate,
    Draw(u64),
    Scan { count: u32 },
}

impl Gather {
    fn combine(self, mut replies: Vec<Reply>) -> Reply {
        match (self, replies.iter().position(Reply::is_error)) {
            // The next call starts at the shard that has failed.
            (Gather::Scan { count }, None | Some(1..)) => combine::scan(count, replies),
            (_, Some(failed)) => replies.swap_remove(failed),
            (Gather::Single, None) => replies.pop().unwrap_or(Reply::Nil),
            (Gather::Sum, None) => combine::sum(&replies),
            (Gather::Concatenate, None) => combine::concatenate(replies),
            (Gather::Draw(seed), None) => combine::draw(seed, replies),
        }
    }
}

impl Loader<'_> {
    /// The result of a read that lists or counts keys, after these steps.
    fn list_keys(&mut self, earlier: &[Step], read: &Read) -> Option<CallResult> {
        let (how, read, slots) = split(read);
        let shards = self.supplies.routing.map().shards.iter();
        let shards =
            shards.filter(|placement| placement.last_slot >= slots.0 && placement.first_slot <= slots.1);
        let mut replies = Vec::new();
        let mut units = 0u64;
        let mut work = 0u64;
        let mut unknown = 0;
        let mut examined = 0i64;
        for group in shards.map(|placement| placement.shard.group()) {
            match self.list_in(group, earlier, &read) {
                Some(result) => {
                    units = units.saturating_add(result.units);
                    work = work.saturating_add(result.work);
                    if let Reply::Array(parts) = &result.reply
                        && let [_, _, Reply::Int(count)] = parts[..]
                    {
                        examined = examined.saturating_add(count);
                    }
                    replies.push(result.reply);
                }
                None => unknown += 1,
            }
            if matches!(how, Gather::Scan { count } if examined >= i64::from(count) || unknown == SCANNED_AHEAD)
            {
                break;
            }
        }
        let reply = (unknown == 0).then(|| how.combine(replies))?;
        Some(CallResult { reply, units, work, grown_bytes: 0, effects: Vec::new() })
    }

    fn list_in(&mut self, group: GroupId, earlier: &[Step], read: &Read) -> Option<CallResult> {
        let supplies = &self.supplies;
        let routing = self.supplies.routing;
        let listed = self.listings.0.entry(group).or_insert_with(|| {
            let local = supplies.copies.local(group, supplies.copies.floor(group), supplies.groups);
            Listed {
                copy: local.map(|local| local.sandbox(supplies.time, routing.protocol(), supplies.groups)),
                steps: 0,
            }
        });
        let is_there = |step: &&Step| {
            step.as_write()
                .is_some_and(|write| keys_of(write).first().is_none_or(|key| group_of(routing, key) == group))
        };
        let writes = earlier[std::mem::replace(&mut listed.steps, earlier.len())..].iter().filter(is_there);
        let calls = writes.cloned().chain([Step::Read(read.clone())]).map(Call::of);
        let mut last = None;
        match &mut listed.copy {
            Some(copy) => {
                for call in calls {
                    last = copy.call(None, &call, usize::MAX);
                }
            }
            None => {
                for call in calls {
                    last = self.call((group, None), call);
                }
            }
        }
        last
    }
}

/// How the replies of the shards are combined, their read, and the first and the last slot.
fn split(read: &Read) -> (Gather, Read, (Slot, Slot)) {
    let last = Slot(proto::limits::SLOT_COUNT - 1);
    let of_main = match read {
        Read::Key(KeyRead::Database { database: Database::MAIN, read }) => read,
        Read::Key(KeyRead::Database { database, .. }) if let Some(slot) = database.slot() => {
            return (Gather::Single, read.clone(), (slot, slot));
        }
        Read::Key(KeyRead::CountInSlot { slot } | KeyRead::KeysInSlot { slot, .. }) => {
            return (Gather::Single, read.clone(), (*slot, *slot));
        }
        _ => return (Gather::Single, read.clone(), (Slot(0), Slot(0))),
    };
    let (how, read, first) = match of_main.clone() {
        KeySpaceRead::Count => (Gather::Sum, KeyRead::Count, Slot(0)),
        KeySpaceRead::Keys { pattern } => (Gather::Concatenate, KeyRead::Keys { pattern }, Slot(0)),
        KeySpaceRead::RandomKey { seed } => (Gather::Draw(seed), KeyRead::RandomKey { seed }, Slot(0)),
        KeySpaceRead::Scan { cursor, count, pattern, type_filter } => {
            // An invalid cursor gets its error from the last shard.
            let first = Cursor::from_number(cursor).map_or(last, Cursor::slot);
            (Gather::Scan { count }, KeyRead::Scan { cursor, count, pattern, type_filter }, first)
        }
    };
    (how, Read::Key(read), (first, last))
}
