//! Point-in-time snapshots of all local shards, for backups (`group::point_in_time`).
//!
//! The core asks the leaders for a later entry, so that an idle shard does not delay a backup. Each
//! backup has its own snapshot, identified by its time. A snapshot is released when its backup ends
//! or stops renewing it.

use crate::Core;
use group::point_in_time::{CapturedState, PointInTimeSnapshot, StoredFile};
use proto::hlc::Timestamp;
use proto::ids::{GroupId, ShardId};
use proto::peer::Message;
use proto::time::Mono;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use worker::limits::{BACKUP_LEASE_MS, MAX_BACKUPS};

/// The times of the requested or retained snapshots, and when each lease expires.
pub(crate) type PointInTimeLeases = BTreeMap<Timestamp, Mono>;

impl Core {
    /// Keeps the state of all shards as of this time, or renews it.
    pub(crate) fn keep_point_in_time(&mut self, at: Timestamp) {
        self.point_in_time_leases.insert(at, self.now.mono + Duration::from_millis(BACKUP_LEASE_MS));
        for (_, group) in self.groups.iter_mut().filter(|(id, _)| **id != GroupId::METADATA) {
            group.request_point_in_time(at);
        }
        // The driver rejects backups above the limit, but it sees a lease expire a moment earlier.
        if self.point_in_time_leases.len() > MAX_BACKUPS
            && let Some((&stalest, _)) = self.point_in_time_leases.iter().min_by_key(|(_, until)| **until)
        {
            self.release_point_in_time(stalest);
        }
    }

    /// Releases the state as of this time.
    pub(crate) fn release_point_in_time(&mut self, at: Timestamp) {
        self.point_in_time_leases.remove(&at);
        for group in self.groups.values_mut() {
            for snapshot in group.point_in_time_snapshots.extract_if(.., |snapshot| snapshot.at() == at) {
                if let PointInTimeSnapshot::Kept(kept) = snapshot {
                    kept.content.slots.into_iter().for_each(|(_, slot)| self.remains.take_slot(slot));
                }
            }
        }
    }

    /// A captured state that is still in memory, with its group.
    pub fn point_in_time_in_memory(&self) -> Option<(GroupId, &CapturedState)> {
        let groups = self.groups.iter().filter(|_| !self.point_in_time_leases.is_empty());
        let mut all = groups.flat_map(|(id, group)| group.point_in_time_snapshots.iter().map(|it| (*id, it)));
        all.find_map(|(id, snapshot)| match snapshot {
            PointInTimeSnapshot::Kept(kept) if kept.stored.is_none() => Some((id, &**kept)),
            _ => None,
        })
    }

    /// Frees a captured state that the driver has written to this file.
    pub fn store_point_in_time(&mut self, group: GroupId, at: Timestamp, file: Arc<dyn StoredFile>) {
        let mut all = self.groups.get_mut(&group).into_iter().flat_map(|it| &mut it.point_in_time_snapshots);
        if let Some(PointInTimeSnapshot::Kept(kept)) = all.find(|snapshot| snapshot.at() == at) {
            kept.store(file).slots.into_iter().for_each(|(_, slot)| self.remains.take_slot(slot));
        }
    }

    /// Releases expired snapshots, and asks the leaders of idle shards for an entry after the time
    /// of a pending one.
    pub(crate) fn advance_point_in_time(&mut self) {
        if self.point_in_time_leases.is_empty() {
            return;
        }
        while let Some((&at, _)) =
            self.point_in_time_leases.iter().find(|(_, until)| self.now.mono >= **until)
        {
            self.release_point_in_time(at);
        }
        for (id, group) in self.groups.iter() {
            let leader = group.view().leader;
            let earliest = group
                .point_in_time_snapshots
                .iter()
                .filter(|snapshot| matches!(snapshot, PointInTimeSnapshot::Wanted(_)))
                .map(PointInTimeSnapshot::at)
                .min();
            if let Some(at) = earliest
                && leader.0 != 0
            {
                self.outbox.send(leader.node(), Message::TimeWanted { group: *id, at: at.next() });
            }
        }
    }

    /// A time slightly in the future, for which all nodes can still take a snapshot.
    pub fn next_point_in_time(&self, lead: Duration) -> Timestamp {
        let lead_ms = u64::try_from(lead.as_millis()).unwrap_or(u64::MAX);
        Timestamp::from_wall_ms(self.now.wall_ms.max(self.clock.newest().wall_ms()).saturating_add(lead_ms))
    }

    /// The number of a shard's tentative writes that were accepted by the time of a retained
    /// snapshot but are not in it.
    pub fn writes_missing_at(&self, shard: ShardId, at: Timestamp) -> u64 {
        let Some(PointInTimeSnapshot::Kept(kept)) = self.point_in_time_of(shard, at) else { return 0 };
        let held = self.tentative.shard(shard.group()).map_or(0, |held| held.holdings.taken_by(kept.at));
        kept.resolved_later + held as u64
    }

    /// The number of hints that this node accepted by this time and still holds.
    pub fn hints_missing_at(&self, at: Timestamp) -> u64 {
        self.tentative.hints_taken_by(at) as u64
    }

    /// The point-in-time snapshot of a local shard at this time.
    pub fn point_in_time_of(&self, shard: ShardId, at: Timestamp) -> Option<&PointInTimeSnapshot> {
        self.groups.get(&shard.group())?.point_in_time_snapshots.iter().find(|snapshot| snapshot.at() == at)
    }
}
