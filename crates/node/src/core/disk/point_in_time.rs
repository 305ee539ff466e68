//! Point-in-time snapshots of all local shards, for backups (`group::point_in_time`).
//!
//! The core asks the leaders for a later entry, so that an idle shard does not delay a backup. Each
//! backup has its own snapshot, identified by its time. A snapshot is released when its backup ends
//! or stops renewing it.

use crate::core::Core;
use crate::group::point_in_time::Cut;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, ShardId};
use proto::limits::{BACKUP_LEASE_MS, MAX_BACKUPS};
use proto::peer::Message;
use proto::time::Mono;
use std::collections::BTreeMap;
use std::time::Duration;

/// The times of the requested or retained snapshots, and when each lease expires.
pub(in crate::core) type WantedCuts = BTreeMap<Timestamp, Mono>;

impl Core {
    /// Keeps the state of all shards as of this time, or renews it.
    pub(in crate::core) fn cut(&mut self, at: Timestamp) {
        self.wanted_cuts.insert(at, self.now.mono + Duration::from_millis(BACKUP_LEASE_MS));
        for (_, group) in self.groups.iter_mut().filter(|(id, _)| **id != GroupId::METADATA) {
            group.want_cut(at);
        }
        // The driver rejects backups above the limit, but it sees a lease expire a moment earlier.
        if self.wanted_cuts.len() > MAX_BACKUPS
            && let Some((&stalest, _)) = self.wanted_cuts.iter().min_by_key(|(_, until)| **until)
        {
            self.end_cut(stalest);
        }
    }

    /// Releases the state as of this time.
    pub(in crate::core) fn end_cut(&mut self, at: Timestamp) {
        self.wanted_cuts.remove(&at);
        self.groups.values_mut().for_each(|group| group.cuts.retain(|cut| cut.at() != at));
    }

    /// Releases expired snapshots, and asks the leaders of idle shards for an entry after the time
    /// of a pending one.
    pub(in crate::core) fn go_past_cuts(&mut self) {
        if self.wanted_cuts.is_empty() {
            return;
        }
        while let Some((&at, _)) = self.wanted_cuts.iter().find(|(_, until)| self.now.mono >= **until) {
            self.end_cut(at);
        }
        for (id, group) in self.groups.iter() {
            let leader = group.view().leader;
            let earliest = group.cuts.iter().filter(|cut| matches!(cut, Cut::Wanted(_))).map(Cut::at).min();
            if let Some(at) = earliest
                && leader.0 != 0
            {
                self.outbox.send(leader.node(), Message::TimeWanted { group: *id, at: at.next() });
            }
        }
    }

    /// A time slightly in the future, for which all nodes can still take a snapshot.
    pub fn time_for_cut(&self, lead: Duration) -> Timestamp {
        let lead_ms = u64::try_from(lead.as_millis()).unwrap_or(u64::MAX);
        Timestamp::from_wall_ms(self.now.wall_ms.max(self.clock.newest().wall_ms()).saturating_add(lead_ms))
    }

    /// The number of a shard's tentative writes that were accepted by the time of a retained
    /// snapshot but are not in it.
    pub fn left_out_of_cut(&self, shard: ShardId, at: Timestamp) -> u64 {
        let Some(Cut::Kept(kept)) = self.cut_of(shard, at) else { return 0 };
        let held = self.tentative.shard(shard.group()).map_or(0, |held| held.holdings.taken_by(kept.at));
        kept.resolved_later + held as u64
    }

    /// The number of hints that this node accepted by this time and still holds.
    pub fn hints_left_out_of_cut(&self, at: Timestamp) -> u64 {
        self.tentative.hints_taken_by(at) as u64
    }

    /// The point-in-time snapshot of a local shard at this time.
    pub fn cut_of(&self, shard: ShardId, at: Timestamp) -> Option<&Cut> {
        self.groups.get(&shard.group())?.cuts.iter().find(|cut| cut.at() == at)
    }
}
