//! Applies one log entry: finds its time, expires keys, and passes it to the module for its kind.

use super::written::{empties, written_by};
use super::{Applied, StateMachine};
use crate::rebuilds::Rebuild;
use bytes::Bytes;
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, ReplicaId};
use proto::log_entry::{EntryAction, LogEntry};
use proto::tentative::Origin;
use proto::wire::Reader;
use std::mem::take;

impl StateMachine {
    /// The commit timestamp that an entry would get if it came next.
    pub fn time_of(&self, entry: Option<&LogEntry>) -> Timestamp {
        entry.map_or(Timestamp::ZERO, LogEntry::proposed).max(self.last().next())
    }

    /// Whether a part has been prepared, and this entry leaves open whether it belongs to the state
    /// as of `at`, or carries it out as a part of that state.
    pub fn awaits_outcome(&self, entry: Option<&LogEntry>, at: Timestamp) -> bool {
        let Some(part) = self.as_shard().and_then(|shard| shard.two_phase.prepared()) else { return false };
        match entry {
            Some(&LogEntry::Decided { id, committed, .. }) if id == part.id => {
                committed.is_some_and(|committed| committed <= at)
            }
            _ => true,
        }
    }

    /// Applies one committed entry. Bytes that do not decode, including the Raft library's own
    /// empty entries, only advance the time.
    pub fn apply(&mut self, data: &[u8]) -> Applied {
        self.apply_decoded(Reader::copying(data).take().as_mut())
    }

    /// Like `apply`. It takes the content out of a batch's entry. The state keeps no reference to
    /// the memory of a plain SET.
    #[inline]
    pub fn apply_decoded(&mut self, mut entry: Option<&mut LogEntry>) -> Applied {
        let at = self.time_of(entry.as_deref());
        match entry.as_deref() {
            Some(&LogEntry::Rebuilt { replica, nonce, data_dir, .. }) => {
                self.take_in(replica, Rebuild { nonce, data_dir }, None);
            }
            Some(&LogEntry::Admitted { replica, nonce, data_dir, base, .. }) => {
                self.take_in(replica, Rebuild { nonce, data_dir }, Some((at, base)));
            }
            _ => {}
        }
        match self {
            StateMachine::Shard(shard) => {
                let before = match entry.as_deref() {
                    Some(entry) if shard.images.is_some() => shard.images_before(entry, at),
                    _ => None,
                };
                shard.expire(at, entry.as_deref());
                if shard.history.is_some()
                    || matches!(entry, Some(LogEntry::RecordChanges { .. } | LogEntry::RecordScopes { .. }))
                {
                    shard.update_recordings(at, entry.as_deref());
                }
                if let (Some(touched), Some(entry)) = (&mut shard.touched, entry.as_deref())
                    && (!shard.arbitration.planted.is(Planted::WokenByPushesOnly)
                        || matches!(entry, LogEntry::Write { action: EntryAction::Apply(_), .. }))
                {
                    let keys = written_by(entry, &shard.two_phase, &shard.batches);
                    touched.keys.extend(keys.into_iter().map(|key| Bytes::copy_from_slice(key)));
                    touched.is_everything |= empties(entry, &shard.two_phase, &shard.batches);
                }
                if let Some(&LogEntry::Stepped { by_ms, .. }) = entry.as_deref() {
                    shard.dedup.ids.keep_longer(by_ms);
                    shard.filters.keep_longer(by_ms);
                }
                if let Some(entry) = entry.as_deref().filter(|_| shard.followed.wants_writes()) {
                    shard.follow_entry(entry);
                }
                if matches!(
                    entry,
                    Some(
                        LogEntry::Write { .. }
                            | LogEntry::Tentative { .. }
                            | LogEntry::BatchCommit { .. }
                            | LogEntry::BatchOutcome { .. }
                    )
                ) {
                    shard.written_at = at;
                }
                shard.dedup.ids.age(at);
                shard.two_phase.age(at);
                let applied = match entry.as_deref_mut() {
                    Some(LogEntry::Write { position, client, action, .. }) => {
                        shard.write(at, *position, client.as_ref(), action)
                    }
                    Some(LogEntry::Tentative { operation, .. }) => shard.resolve(at, operation),
                    Some(LogEntry::Promises { promises, hints, watermarks, .. }) => {
                        shard.record_promises(promises, *hints, watermarks);
                        Applied::Quietly
                    }
                    Some(LogEntry::GcFloor { gc_floor, watermarks, .. }) => {
                        shard.arbitration.raise_floor(*gc_floor, watermarks);
                        Applied::Quietly
                    }
                    Some(&mut LogEntry::Closed { origin, .. }) => {
                        shard.arbitration.close(origin);
                        shard.origins.close(origin);
                        shard.follow_origins();
                        if shard.arbitration.planted.is(Planted::DedupRowDropped) {
                            shard.dedup.forget_coordinator(CoordinatorId(origin.node.0));
                        }
                        Applied::Quietly
                    }
                    Some(&mut LogEntry::Decided { id, committed, .. }) => shard.decided(at, id, committed),
                    Some(LogEntry::Finished { ids, .. }) => {
                        shard.two_phase.forget(ids);
                        Applied::Quietly
                    }
                    Some(LogEntry::BatchPrepare { part, .. }) => {
                        shard.prepare_batch(at, take(part)).map_or(Applied::Quietly, Applied::Batch)
                    }
                    Some(LogEntry::BatchCommit { commit, .. }) => {
                        shard.commit_batch(at, take(commit)).map_or(Applied::Quietly, Applied::Batch)
                    }
                    Some(&mut LogEntry::BatchOutcome { id, committed, .. }) => {
                        shard.finish_batch(at, id, committed).map_or(Applied::Quietly, Applied::Batch)
                    }
                    Some(LogEntry::Evict { victims, .. }) => {
                        shard.evict(at, victims);
                        Applied::Quietly
                    }
                    Some(&mut LogEntry::Quota { quota, seed, .. }) => {
                        shard.set_quota(quota, seed, at);
                        Applied::Quietly
                    }
                    Some(&mut LogEntry::Rules { version, .. }) => {
                        shard.set_rules(version);
                        Applied::Quietly
                    }
                    Some(LogEntry::HintOrigins { nodes, .. }) => {
                        shard.set_hint_origins(nodes);
                        Applied::Quietly
                    }
                    Some(&mut LogEntry::Left { origin, since, .. }) => {
                        shard.origins.leave(origin, since);
                        shard.follow_origins();
                        Applied::Quietly
                    }
                    Some(
                        LogEntry::Empty { .. }
                        | LogEntry::Metadata { .. }
                        | LogEntry::Rebuilt { .. }
                        | LogEntry::Admitted { .. }
                        | LogEntry::Stepped { .. }
                        | LogEntry::Migration { .. }
                        | LogEntry::RecordChanges { .. }
                        | LogEntry::RecordScopes { .. }
                        | LogEntry::Expire { .. },
                    )
                    | None => Applied::Quietly,
                };
                if let Some(entry) = entry.as_deref().filter(|_| shard.followed.wants_writes()) {
                    shard.follow_result(entry, &applied);
                }
                if let (Some(before), Some(entry)) = (before, entry.as_deref()) {
                    shard.keep_images(before, entry, &applied);
                }
                shard.enforce_quota();
                if shard.arbitration.planted.is(Planted::TombstonesDropped) {
                    shard.arbitration.drop_deletions(&shard.state);
                }
                applied
            }
            StateMachine::Metadata(metadata) => {
                metadata.last = at;
                match entry {
                    Some(LogEntry::Metadata { change, .. }) => metadata.change(change),
                    _ => Applied::Quietly,
                }
            }
        }
    }

    /// Admits a replica. `listing` has the entry's time and the origin's base, unless an earlier
    /// version wrote the entry.
    fn take_in(&mut self, replica: ReplicaId, rebuild: Rebuild, listing: Option<(Timestamp, u64)>) {
        let is_news = self.rebuilds_mut().take_in(replica, rebuild);
        let StateMachine::Shard(shard) = self else { return };
        match listing {
            _ if !is_news => {}
            Some((at, base)) => {
                shard.origins.list(Origin::of_data_dir(replica.node(), rebuild.data_dir), at, base);
            }
            None => shard.origins.list_data_dirs(replica.node(), rebuild.data_dir, &shard.arbitration),
        }
        shard.follow_origins();
    }
}
