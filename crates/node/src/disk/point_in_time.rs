//! Point-in-time snapshots of all local shards, for backups (`group::snapshots::point_in_time`).
//!
//! Once a backup's time has come, the core asks the leaders for a later entry, so that an idle
//! shard does not delay it. Each backup has its own snapshot, identified by its time. A snapshot is
//! released when its backup ends or stops renewing it. The base of an archive is kept in the same
//! way.

use crate::env::Env;
use group::snapshots::{CapturedState, PointInTimeSnapshot};
use proto::archive::{ArchiveLease, ArchiveOrder};
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::peer::Message;
use proto::time::Mono;
use std::collections::BTreeMap;
use std::time::Duration;
use worker::limits::{BACKUP_LEASE_MS, MAX_BACKUPS};

/// For an archiver that wants the time, a shard is idle after this long without an entry.
const IDLE_MS: u64 = 1_000;

/// Starts or renews an archiver's lease, and gives idle shards an entry if it asks for that.
fn keep_entries(env: &mut Env, lease: ArchiveLease) {
    let at = Timestamp::from_wall_ms(env.now.wall_ms);
    for (id, group) in env.groups.iter().filter(|(id, _)| lease.wants_time && id.shard().is_some()) {
        if group.view().leads && group.machine().last().wall_ms() + IDLE_MS < at.wall_ms() {
            env.outbox.send(env.me, Message::TimeWanted { group: *id, at });
        }
    }
    env.archive.renew(lease, env.now.mono);
}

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

    /// Keeps or releases what an archiver needs.
    pub(crate) fn archive(&mut self, env: &mut Env, order: ArchiveOrder) {
        match order {
            ArchiveOrder::KeepBase(at) => {
                let shards = env.groups.iter_mut().filter(|(id, _)| **id != GroupId::METADATA);
                shards.for_each(|(_, group)| group.keep_base(at, env.config.planted));
                self.keep(env, at);
            }
            ArchiveOrder::KeepEntries(lease) => keep_entries(env, lease),
            ArchiveOrder::Release(archiver) => env.archive.release(archiver),
        }
        #[cfg(debug_assertions)]
        env.archive.check_invariants();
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
        env.archive.expire(env.now.mono);
        if self.leases.is_empty() {
            return;
        }
        while let Some((&at, _)) = self.leases.iter().find(|(_, until)| env.now.mono >= **until) {
            self.release(env, at);
        }
        // A leader would also grant a time in the near future. That would set the clocks of the
        // whole cluster forward, and expire keys early.
        let now_ms = env.now.wall_ms.max(env.clock.newest().wall_ms());
        for (id, group) in env.groups.iter() {
            let leader = group.view().leader;
            let earliest = group
                .points_in_time()
                .iter()
                .filter(|snapshot| matches!(snapshot, PointInTimeSnapshot::Wanted(_)))
                .map(PointInTimeSnapshot::at)
                .min();
            if let Some(at) = earliest
                && at.wall_ms() <= now_ms
                && leader.0 != 0
            {
                env.outbox.send(leader.node(), Message::TimeWanted { group: *id, at: at.next() });
            }
        }
    }
}
