//! Point-in-time snapshots of all local shards, for backups (`group::snapshots::point_in_time`).
//!
//! Once a backup's time has come, the core asks the leaders for a later entry, so that an idle
//! shard does not delay it. Each backup has its own snapshot, identified by its time. A snapshot is
//! released when its backup ends or stops renewing it. The base of an archive is kept in the same
//! way.

use group::Replicas;
use group::archive_buffer::ArchiveBuffer;
use group::snapshots::{CapturedState, PointInTimeSnapshot};
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::peer::Message;
use proto::status::archive::{ArchiveLease, ArchiveOrder};
use proto::time::Mono;
use std::collections::BTreeMap;
use std::time::Duration;
use storage::state::LazyFree;
use worker::facts::Facts;
use worker::limits::{BACKUP_LEASE_MS, MAX_BACKUPS};
use worker::network::Outbox;
use worker::time::Clock;

/// For an archiver that wants the time, a shard is idle after this long without an entry.
const IDLE_MS: u64 = 1_000;

/// Starts or renews an archiver's lease, and gives idle shards an entry if it asks for that.
fn keep_entries(
    facts: &Facts,
    replicas: &Replicas,
    archive: &mut ArchiveBuffer,
    outbox: &mut Outbox,
    lease: ArchiveLease,
) {
    let at = Timestamp::from_wall_ms(facts.now.wall_ms);
    for (id, group) in replicas.groups.iter().filter(|(id, _)| lease.wants_time && id.shard().is_some()) {
        if group.view().leads && group.machine().last().wall_ms() + IDLE_MS < at.wall_ms() {
            outbox.send(facts.me, Message::TimeWanted { group: *id, at });
        }
    }
    archive.renew(lease, facts.now.mono);
}

/// The backups in progress.
#[derive(Default)]
pub(crate) struct Backups {
    /// The times of the requested or retained snapshots, and when each lease expires.
    leases: BTreeMap<Timestamp, Mono>,
}

impl Backups {
    /// Keeps the state of all shards as of this time, or renews it.
    pub(crate) fn keep(
        &mut self,
        facts: &Facts,
        replicas: &mut Replicas,
        remains: &mut LazyFree,
        at: Timestamp,
    ) {
        self.leases.insert(at, facts.now.mono + Duration::from_millis(BACKUP_LEASE_MS));
        for (_, group) in replicas.groups.iter_mut().filter(|(id, _)| **id != GroupId::METADATA) {
            group.request_point_in_time(at);
        }
        // The driver rejects backups above the limit, but it sees a lease expire a moment earlier.
        if self.leases.len() > MAX_BACKUPS
            && let Some((&stalest, _)) = self.leases.iter().min_by_key(|(_, until)| **until)
        {
            self.release(replicas, remains, stalest);
        }
    }

    /// Keeps or releases what an archiver needs.
    pub(crate) fn archive(
        &mut self,
        facts: &Facts,
        replicas: &mut Replicas,
        archive: &mut ArchiveBuffer,
        remains: &mut LazyFree,
        outbox: &mut Outbox,
        order: ArchiveOrder,
    ) {
        match order {
            ArchiveOrder::KeepBase(at) => {
                let shards = replicas.groups.iter_mut().filter(|(id, _)| **id != GroupId::METADATA);
                for (_, group) in shards {
                    group.keep_base(at, facts.config.planted);
                }
                self.keep(facts, replicas, remains, at);
            }
            ArchiveOrder::KeepEntries(lease) => keep_entries(facts, replicas, archive, outbox, lease),
            ArchiveOrder::Release(archiver) => archive.release(archiver),
        }
        #[cfg(debug_assertions)]
        archive.check_invariants();
    }

    /// Releases the state as of this time.
    pub(crate) fn release(&mut self, replicas: &mut Replicas, remains: &mut LazyFree, at: Timestamp) {
        self.leases.remove(&at);
        for group in replicas.all_groups_mut() {
            group.release_point_in_time(at, remains);
        }
    }

    /// See `Core::point_in_time_in_memory`.
    pub(crate) fn point_in_time_in_memory<'a>(
        &self,
        replicas: &'a Replicas,
    ) -> Option<(GroupId, &'a CapturedState)> {
        if self.leases.is_empty() {
            return None;
        }
        let groups = replicas.all_groups();
        let mut all = groups.flat_map(|group| group.points_in_time().iter().map(|it| (group.id(), it)));
        all.find_map(|(id, snapshot)| match snapshot {
            PointInTimeSnapshot::Kept(kept) if kept.stored.is_none() => Some((id, &**kept)),
            _ => None,
        })
    }

    /// Releases expired snapshots, and asks the leaders of idle shards for an entry after the time
    /// of a pending one.
    pub(crate) fn tick(
        &mut self,
        facts: &Facts,
        replicas: &mut Replicas,
        clock: &Clock,
        archive: &mut ArchiveBuffer,
        remains: &mut LazyFree,
        outbox: &mut Outbox,
    ) {
        archive.expire(facts.now.mono);
        if self.leases.is_empty() {
            return;
        }
        while let Some((&at, _)) = self.leases.iter().find(|(_, until)| facts.now.mono >= **until) {
            self.release(replicas, remains, at);
        }
        // A leader would also grant a time in the near future. That would set the clocks of the
        // whole cluster forward, and expire keys early.
        let now_ms = facts.now.wall_ms.max(clock.newest().wall_ms());
        for (id, group) in replicas.groups.iter() {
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
                outbox.send(leader.node(), Message::TimeWanted { group: *id, at: at.next() });
            }
        }
    }
}
