//! The copies of keys on which a batch's programs run.
//!
//! A copy comes from a replica of this node, however stale, from the cache, or from the shard's
//! leader. Any source is safe, because the shard's vote shows whether the copy is current.

use crate::cache::CopyCache;
use bytes::Bytes;
use group::Group;
use group::scripts::Sandbox;
use instruments::marks::{Mark, reached};
use maps::{GroupMap, SmallMap};
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::log::batch::{BatchId, Vote};
use proto::peer::sequencer::HOME;
use shard::ShardMachine;
use std::collections::{BTreeMap, BTreeSet};
use storage::state::{Item, ItemRef, ShardState};
use worker::siblings::ShardCopy;

/// Whether copies are exempt from expiry. The sequencer's own shard decides, because its node's
/// metadata may be old. A shard that still differs finds the copy of an overdue key not current.
pub(crate) fn holds_expiry(groups: &GroupMap<Group>) -> bool {
    groups.get(&HOME).and_then(|group| group.shard()).is_some_and(|home| home.state().holds_expiry())
}

/// Where a copy comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CopySource {
    /// A replica whose state had this time. The item has its real version.
    Replica(Timestamp),
    /// The programs of this batch have written it. Its shard has not reported the outcome yet.
    LeftBy(BatchId),
    /// Like `LeftBy`, and the shard has applied that batch at this time.
    Applied(Timestamp),
}

/// A key as some state of its shard had it.
#[derive(Clone, Debug)]
pub(crate) struct KeyCopy {
    pub(crate) item: Option<Item>,
    pub(crate) source: CopySource,
}

impl KeyCopy {
    pub(crate) fn new(item: Option<Item>, source: CopySource) -> KeyCopy {
        KeyCopy { item, source }
    }

    /// The assumption that a key is absent.
    pub(crate) fn guess() -> KeyCopy {
        KeyCopy::new(None, CopySource::Replica(Timestamp::ZERO))
    }

    pub(crate) fn is_guess(&self) -> bool {
        self.item.is_none() && self.source == CopySource::Replica(Timestamp::ZERO)
    }

    /// Replaces `CopySource::LeftBy` if the vote shows when that batch was applied.
    pub(crate) fn resolve(&mut self, vote: &Vote) {
        if let Some((_, at)) = vote.previous.filter(|(id, _)| self.source == CopySource::LeftBy(*id)) {
            self.source = CopySource::Applied(at);
        }
    }

    /// Whether this is the key's state at `time`, at which the shard reports this `version`.
    pub(crate) fn is_current(
        &self,
        version: Option<Timestamp>,
        time: Timestamp,
        groups: &GroupMap<Group>,
    ) -> bool {
        let live = self
            .item
            .as_ref()
            .filter(|item| item.expires_at_ms().is_none_or(|ms| ms > time.wall_ms() || holds_expiry(groups)));
        match (live, version, self.source) {
            (None, None, _) => true,
            (Some(item), Some(version), CopySource::Replica(_)) => item.version == version,
            (Some(_), Some(version), CopySource::Applied(at)) => version <= at,
            _ => false,
        }
    }
}

/// A state of a shard that this worker can read without waiting.
#[derive(Clone, Copy)]
pub(crate) enum LocalShard<'a> {
    Replica(&'a ShardMachine),
    Copy(&'a ShardCopy),
}

impl LocalShard<'_> {
    /// A sandbox with all its keys, as they are at this time.
    pub(crate) fn sandbox(self, at: Timestamp, protocol: u8, groups: &GroupMap<Group>) -> Sandbox {
        let copy = match self {
            LocalShard::Replica(shard) => return Sandbox::new(shard.state(), at, protocol),
            LocalShard::Copy(copy) => &copy.state,
        };
        // A shared copy has no index of expiries.
        let mut state = ShardState::new(copy.first_slot(), copy.slot_count());
        state.hold_expiry(holds_expiry(groups));
        for (slot, content) in copy.freeze() {
            state.replace_slot(slot, content);
        }
        state.advance(at.max(copy.last()));
        state.sweep_fields(usize::MAX);
        Sandbox::on(state, protocol)
    }

    fn as_of(self) -> Timestamp {
        match self {
            LocalShard::Replica(shard) => shard.last(),
            LocalShard::Copy(copy) => copy.as_of,
        }
    }

    /// A copy of a key. It shares the value, so it costs the same whatever its size.
    pub(crate) fn copy(self, key: &[u8]) -> KeyCopy {
        let item = match self {
            LocalShard::Replica(shard) => shard.original(key),
            LocalShard::Copy(copy) => copy.saved.get(key).map(Item::view).or_else(|| copy.state.get(key)),
        };
        KeyCopy::new(item.map(ItemRef::to_item), CopySource::Replica(self.as_of()))
    }

    /// Whether it is at least as new as a copy from this source.
    fn has_reached(self, source: CopySource) -> bool {
        match (source, self) {
            (CopySource::Replica(at) | CopySource::Applied(at), _) => self.as_of() >= at,
            (CopySource::LeftBy(id), LocalShard::Replica(shard)) => shard.batches().last_applied() >= id,
            (CopySource::LeftBy(id), LocalShard::Copy(copy)) => copy.last_applied >= id,
        }
    }
}

/// A copy that belongs to a batch.
#[derive(Debug)]
pub(crate) struct BatchCopy {
    pub(crate) copy: KeyCopy,
    pub(crate) group: GroupId,
    /// The last run that has used it; 0 if none has.
    pub(crate) used_in: u32,
}

/// The copies of one batch.
#[derive(Debug, Default)]
pub(crate) struct Copies {
    pub(crate) keys: BTreeMap<Bytes, BatchCopy>,
    pub(crate) shards: SmallMap<GroupId, ShardCopy>,
    /// For the shards that are locked as a whole, the time of a state that has that lock. A copy
    /// from that state or a later one is current.
    pub(crate) locked_since: SmallMap<GroupId, Timestamp>,
    /// The keys whose values are too large to fetch.
    pub(crate) too_large: BTreeSet<Bytes>,
}

impl Copies {
    /// A state of a shard that is at least as new as `since`.
    pub(crate) fn local<'a>(
        &'a self,
        group: GroupId,
        since: Timestamp,
        groups: &'a GroupMap<Group>,
    ) -> Option<LocalShard<'a>> {
        let replica = groups.get(&group).and_then(|group| group.shard()).map(LocalShard::Replica);
        let copy = || self.shards.get(&group).map(LocalShard::Copy);
        let is_new = |local: &LocalShard<'_>| local.as_of() >= since;
        replica.filter(is_new).or_else(|| copy().filter(is_new))
    }

    /// The time that a state of this shard must have reached to be worth copying.
    pub(crate) fn floor(&self, group: GroupId) -> Timestamp {
        self.locked_since.get(&group).copied().unwrap_or_default()
    }

    /// The newest copy of a key that is available without waiting.
    pub(crate) fn find(
        &self,
        key: &[u8],
        group: GroupId,
        cache: Option<&CopyCache>,
        groups: &GroupMap<Group>,
    ) -> Option<KeyCopy> {
        let floor = self.floor(group);
        let local = self.local(group, floor, groups);
        let cached = if floor == Timestamp::ZERO { cache.and_then(|cache| cache.get(key)) } else { None };
        match cached.filter(|cached| local.is_none_or(|local| !local.has_reached(cached.source))) {
            Some(cached) => {
                if !matches!(cached.source, CopySource::Replica(_)) {
                    reached(Mark::LeftCopyUsed);
                }
                Some(cached.clone())
            }
            None => local.map(|local| local.copy(key)),
        }
    }

    /// The key with the largest value, and its size.
    pub(crate) fn largest(&self) -> Option<(&Bytes, usize)> {
        let sizes =
            self.keys.iter().filter_map(|(key, known)| Some((key, known.copy.item.as_ref()?.heap_bytes())));
        sizes.max_by_key(|(_, bytes)| *bytes)
    }

    /// Adds or replaces the copy of a key.
    pub(crate) fn put(&mut self, key: Bytes, group: GroupId, copy: KeyCopy) {
        match self.keys.get_mut(&key) {
            Some(known) => known.copy = copy,
            None => drop(self.keys.insert(key, BatchCopy { copy, group, used_in: 0 })),
        }
    }
}
