//! Tracks changed keys for client-side caching (`CLIENT TRACKING`).
//!
//! While a tracking client is connected, local replicas record every key that an entry touches. For
//! shards without a current local replica, this node polls the leader about ten times a second.
//! That replica keeps its shard's most recent changes for as long as it is being polled.
//!
//! A change without a key invalidates all keys: the shard was flushed, its state was replaced by a
//! snapshot, or the change history is gone.
//!
//! Invariant: after a client's read as of some time, this node learns of every later change.
//!
//! The Redis frontend (`resp`) tracks which client has read which key.

use crate::limits::MAX_REMEMBERED_CHANGES;
use maps::SmallMap;
use proto::hlc::Timestamp;
use proto::ids::{CoreId, GroupId};
use proto::peer::changed_keys::{Cause, Change, ChangedKeysStep, Touched};
use proto::time::Mono;
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

/// A replica drops its recent changes after this long without a request for them.
const RETENTION: Duration = Duration::from_secs(5);

/// The newest changes of a shard.
#[derive(Debug)]
struct RecentChanges {
    /// All later changes are here.
    since: Timestamp,
    changes: VecDeque<Change>,
    asked: Mono,
}

/// The changes that a worker has yet to report.
pub struct PendingChanges {
    /// The workers that get them.
    pub followers: BTreeSet<CoreId>,
    /// The changes, with their shards.
    pub news: Vec<(GroupId, Change)>,
    /// The times up to which the changes of these shards are then complete.
    pub times: SmallMap<GroupId, Timestamp>,
}

/// The key changes that one worker has collected.
#[derive(Debug, Default)]
pub struct ChangedKeys {
    /// The workers with tracking clients. Each worker reports its own shards to them.
    followers: BTreeSet<CoreId>,
    pending: Vec<(GroupId, Change)>,
    /// The times up to which the changes of these shards are complete, once `pending` is reported.
    pending_up_to: SmallMap<GroupId, Timestamp>,
    remembered: SmallMap<GroupId, RecentChanges>,
}

impl ChangedKeys {
    /// Whether any worker of the node has a client that tracks keys.
    pub fn is_followed(&self) -> bool {
        !self.followers.is_empty()
    }

    /// Whether a local client or another node needs this shard's changes.
    pub fn are_wanted(&self, id: GroupId) -> bool {
        self.is_followed() || self.remembered.contains_key(&id)
    }

    /// An entry of this time has touched these keys.
    pub fn touched(&mut self, id: GroupId, at: Timestamp, touched: &Touched, cause: Cause) {
        if touched.is_everything {
            self.note(id, Change { at, key: None, cause: Cause::Write });
        }
        let expired = touched.expired.iter().map(|key| (key, Cause::Expiry));
        for (key, cause) in expired.chain(touched.keys.iter().map(|key| (key, cause))) {
            self.note(id, Change { at, key: Some(key.clone()), cause });
        }
    }

    /// No change of this shard up to this time is missing.
    pub fn complete(&mut self, id: GroupId, up_to: Timestamp) {
        if self.is_followed() {
            let pending = self.pending_up_to.entry(id).or_default();
            *pending = up_to.max(*pending);
        }
    }

    /// Starts or stops collecting changes for the clients of a worker.
    pub fn set_follower(&mut self, core: CoreId, is_on: bool) {
        self.followers.remove(&core);
        self.followers.extend(is_on.then_some(core));
    }

    /// Drops the changes that no other node polls any more. Returns whether any are still wanted.
    pub fn forget_unpolled(&mut self, now: Mono) -> bool {
        self.remembered.retain(|_, remembered| now - remembered.asked < RETENTION);
        self.is_followed() || !self.remembered.is_empty()
    }

    /// Adds the changes of a remote shard up to this time.
    pub fn add_polled(&mut self, id: GroupId, up_to: Timestamp, changes: Vec<Change>) {
        self.complete(id, up_to);
        self.pending.extend(changes.into_iter().map(|change| (id, change)));
    }

    /// Takes the changes that are complete, if there are any.
    #[inline]
    pub fn take_pending(&mut self) -> Option<PendingChanges> {
        (!self.pending_up_to.is_empty()).then(|| PendingChanges {
            followers: self.followers.clone(),
            news: std::mem::take(&mut self.pending),
            times: std::mem::take(&mut self.pending_up_to),
        })
    }

    /// Records a change in a local replica.
    pub fn note(&mut self, id: GroupId, change: Change) {
        if let Some(remembered) = self.remembered.get_mut(&id) {
            remembered.changes.push_back(change.clone());
            if remembered.changes.len() > MAX_REMEMBERED_CHANGES
                && let Some(oldest) = remembered.changes.pop_front()
            {
                remembered.since = oldest.at;
            }
        }
        if self.is_followed() {
            self.pending.push((id, change));
        }
    }

    /// Returns the changes between `after` and `up_to`, for another node. The local state is as of
    /// `last`.
    pub fn changes_after(
        &mut self,
        id: GroupId,
        after: Timestamp,
        up_to: Timestamp,
        last: Timestamp,
        now: Mono,
    ) -> ChangedKeysStep {
        let new = || RecentChanges { since: last, changes: VecDeque::new(), asked: now };
        let remembered = self.remembered.entry(id).or_insert_with(new);
        remembered.asked = now;
        let is_lost = after < remembered.since;
        let lost = is_lost.then_some(changes_unknown(remembered.since));
        let up_to = up_to.max(remembered.since);
        let later =
            remembered.changes.iter().filter(|change| after < change.at && change.at <= up_to).cloned();
        ChangedKeysStep::Reply { after, up_to, changes: lost.into_iter().chain(later).collect() }
    }
}

/// Stands for the changes up to this time that are not known one by one. Unlike a flush, it is no
/// client's write, so it has the same cause as an expiry.
pub fn changes_unknown(at: Timestamp) -> Change {
    Change { at, key: None, cause: Cause::Expiry }
}

#[cfg(debug_assertions)]
impl ChangedKeys {
    /// Panics if an invariant of this type is violated.
    pub fn check_invariants(&self) {
        for history in self.remembered.values() {
            assert!(history.changes.len() <= MAX_REMEMBERED_CHANGES, "too many changed keys are kept");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    const SHARD: GroupId = GroupId(1);

    fn touched(key: &str) -> Touched {
        Touched { keys: vec![Bytes::copy_from_slice(key.as_bytes())], ..Touched::default() }
    }

    fn keys(step: ChangedKeysStep) -> Vec<Option<Bytes>> {
        let ChangedKeysStep::Reply { changes, .. } = step else { panic!("expected a reply") };
        changes.into_iter().map(|change| change.key).collect()
    }

    #[test]
    fn timely_poll_gets_all_changes_and_late_poll_invalidates_all() {
        let mut changed = ChangedKeys::default();
        let named = |key: &'static str| Some(Bytes::from_static(key.as_bytes()));
        assert_eq!(
            keys(changed.changes_after(SHARD, Timestamp(0), Timestamp(10), Timestamp(10), Mono(1))),
            [None]
        );
        changed.touched(SHARD, Timestamp(11), &touched("a"), Cause::Write);
        changed.touched(SHARD, Timestamp(12), &touched("b"), Cause::Write);
        let mut changes_after = |after, last| {
            keys(changed.changes_after(SHARD, Timestamp(after), Timestamp(last), Timestamp(last), Mono(1)))
        };
        assert_eq!(changes_after(10, 12), [named("a"), named("b")]);
        assert_eq!(changes_after(10, 11), [named("a")]);
        assert_eq!(changes_after(11, 12), [named("b")]);
        assert_eq!(changes_after(12, 12), []);
        for at in 0..MAX_REMEMBERED_CHANGES as u64 {
            changed.touched(SHARD, Timestamp(20 + at), &touched("c"), Cause::Write);
        }
        let first =
            keys(changed.changes_after(SHARD, Timestamp(11), Timestamp(99_999), Timestamp(99_999), Mono(1)));
        assert_eq!((first[0].clone(), first.len()), (None, MAX_REMEMBERED_CHANGES + 1));
    }
}
