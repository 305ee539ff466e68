//! Point-in-time snapshots of all local shards, for backups (`group::snapshots::point_in_time`).
//!
//! The core asks the leaders for a later entry, so that an idle shard does not delay a backup. Each
//! backup has its own snapshot, identified by its time. A snapshot is released when its backup ends
//! or stops renewing it.

use crate::env::Env;
use group::snapshots::{CapturedState, PointInTimeSnapshot};
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::peer::Message;
use proto::time::Mono;
use std::collections::BTreeMap;
use std::time::Duration;
use worker::limits::{BACKUP_LEASE_MS, MAX_BACKUPS};

/// The backups in progress.
#[derive(Default)]
pub(crate) struct Backups {
    /// The times of the requested or retained snapshots, and when each lease expires.
    leases: BTreeMap<Timestamp, Mono>,
}

impl Backups {
    /// Keeps the state of all shards as of this time, or renews it.
    pub(crate) fn keep(&mut self, env: &mut Env, at: Timestamp) {
        self.leases.insert(at, env.now.mono + Duration::from_millis(BACKUP_LEASE_MS));
        for (_, group) in env.groups.iter_mut().filter(|(id, _)| **id != GroupId::METADATA) {
            group.request_point_in_time(at);
        }
        // The driver rejects backups above the limit, but it sees a lease expire a moment earlier.
        if self.leases.len() > MAX_BACKUPS
            && let Some((&stalest, _)) = self.leases.iter().min_by_key(|(_, until)| **until)
        {
            self.release(env, stalest);
        }
    }

    /// Releases the state as of this time.
    pub(crate) fn release(&mut self, env: &mut Env, at: Timestamp) {
        self.leases.remove(&at);
        env.groups.values_mut().for_each(|group| group.release_point_in_time(at, &mut env.remains));
    }

    /// See `Core::point_in_time_in_memory`.
    pub(crate) fn point_in_time_in_memory<'a>(&self, env: &'a Env) -> Option<(GroupId, &'a CapturedState)> {
        let groups = env.groups.iter().filter(|_| !self.leases.is_empty());
        let mut all = groups.flat_map(|(id, group)| group.points_in_time().iter().map(|it| (*id, it)));
        all.find_map(|(id, snapshot)| match snapshot {
            PointInTimeSnapshot::Kept(kept) if kept.stored.is_none() => Some((id, &**kept)),
            _ => None,
        })
    }

    /// Releases expired snapshots, and asks the leaders of idle shards for an entry after the time
    /// of a pending one.
    pub(crate) fn tick(&mut self, env: &mut Env) {
        if self.leases.is_empty() {
            return;
        }
        while let Some((&at, _)) = self.leases.iter().find(|(_, until)| env.now.mono >= **until) {
            self.release(env, at);
        }
        for (id, group) in env.groups.iter() {
            let leader = group.view().leader;
            let earliest = group
                .points_in_time()
                .iter()
                .filter(|snapshot| matches!(snapshot, PointInTimeSnapshot::Wanted(_)))
                .map(PointInTimeSnapshot::at)
                .min();
            if let Some(at) = earliest
                && leader.0 != 0
            {
                env.outbox.send(leader.node(), Message::TimeWanted { group: *id, at: at.next() });
            }
        }
    }
}
