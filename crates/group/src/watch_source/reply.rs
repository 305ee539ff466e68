//! What a leader can report to a pull, from the state of its shard.

use bytes::Bytes;
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::watch::StoredChange;
use shard::ShardMachine;
use worker::limits::MAX_FORWARDED_REPLY_BYTES;

/// The size after which a list of keys ends with its commit time.
const KEYS_BYTES: usize = 256 * 1024;
/// The most changes that accompany it. Other workers may watch their keys, so this is small.
const ATTACHED_BYTES: usize = 8 * 1024;
/// The part of a change's weight that a message does not have.
const MEMORY_ONLY_BYTES: usize = 160;

/// Takes changes until the end of the commit time at which they have `usual_bytes`, or until they
/// have `max_bytes`. If some are left, it also returns the time up to which it has taken all.
pub(super) fn page<'a>(
    changes: impl Iterator<Item = &'a StoredChange>,
    usual_bytes: usize,
    max_bytes: usize,
) -> (Vec<StoredChange>, Option<Timestamp>) {
    let mut page = Vec::<StoredChange>::new();
    let mut bytes = 0;
    for change in changes {
        let sent_bytes = bytes - page.len() * MEMORY_ONLY_BYTES;
        if page
            .last()
            .is_some_and(|last| sent_bytes >= max_bytes || bytes >= usual_bytes && last.at < change.at)
        {
            return (page, Some(Timestamp(change.at.0 - 1)));
        }
        bytes += change.weight_bytes();
        page.push(change.clone());
    }
    (page, None)
}

/// A time, and the recorded keys that were changed between `after` and it. `None` if some are
/// unknown.
pub(super) fn changed_keys(shard: &ShardMachine, after: Timestamp) -> (Timestamp, Option<Vec<Bytes>>) {
    let mut up_to = shard.safe_time_for_unnamed();
    let Some(history) = shard.change_history().filter(|history| history.has_all_after(after)) else {
        return (up_to, None);
    };
    let mut keys = Vec::new();
    let mut bytes = 0;
    let mut last = after;
    for change in history.after(after) {
        if change.at > up_to || bytes >= KEYS_BYTES && change.at > last {
            up_to = up_to.min(Timestamp(change.at.0 - 1));
            break;
        }
        bytes = bytes + 4 + change.key.len();
        last = change.at;
        keys.push(change.key.clone());
    }
    (up_to, Some(keys))
}

/// The changes of the keys from [`changed_keys`], which save a sleeping puller a round trip. There
/// are none if they are large, or if a lock may add another.
pub(super) fn attached(shard: &ShardMachine, after: Timestamp, up_to: Timestamp) -> Vec<StoredChange> {
    let Some(history) = shard.change_history() else { return Vec::new() };
    if shard.batches().prepared().is_some() {
        return Vec::new();
    }
    let changes = || history.after(after).take_while(|change| change.at <= up_to);
    let add = |bytes: usize, change: &StoredChange| {
        Some(bytes + change.weight_bytes()).filter(|it| *it <= ATTACHED_BYTES)
    };
    if changes().try_fold(0, add).is_some() { changes().cloned().collect() } else { Vec::new() }
}

/// Adds the recorded keys that are locked. Such a key may still get a change with a time that the
/// reply has passed, so its pullers must wake. `None` if the keys are too many for a message.
///
/// Every reply has them, because a batch can lock more keys in later entries.
pub(super) fn with_locked_keys(shard: &ShardMachine, mut keys: Vec<Bytes>) -> Option<Vec<Bytes>> {
    if let Some(sub_batch) = shard.batches().prepared()
        && !shard.arbitration().planted().is(Planted::SharedPullIgnoresLocks)
    {
        let is_recorded = |key: &&Bytes| shard.change_history().is_some_and(|history| history.records(key));
        keys.extend(sub_batch.locks.named().iter().filter(is_recorded).cloned());
    }
    keys.dedup();
    let bytes: usize = keys.iter().map(|key| 4 + key.len()).sum();
    (bytes <= MAX_FORWARDED_REPLY_BYTES).then_some(keys)
}
