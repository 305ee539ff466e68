//! Finds the idle groups for `sleep`, and applies its decisions to their replicas.

use super::Core;
use instruments::marks::{Mark, reached};
use maps::GroupSet;
use proto::ids::{CoordinatorId, GroupId};
use worker::sleep::{Changes, Offers, SWEEP_TICKS};

impl Core {
    /// Lets groups fall asleep or wake. Returns those that get this tick.
    pub(super) fn awake_groups(&mut self) -> GroupSet {
        let (local, newest) = (self.groups.ids().clone(), self.clock.newest_seen());
        let may_sleep = self.stopping.is_none();
        // Every shard must keep up with a new time.
        let news = (newest, self.metadata_index);
        if std::mem::replace(&mut self.news_at_tick, news) != news || !may_sleep {
            self.sleep.rouse();
            self.sleep.stir(&local);
        }
        if !self.rebuilding.is_empty()
            || self.sequencer.is_active()
            || !self.coordinator.is_idle()
            || !self.may_lead()
            || self.snapshots.group_being_written().is_some()
        {
            self.sleep.rouse();
        }
        self.sleep.stir(&self.dirty);
        let horizon = 2 * SWEEP_TICKS as u32 * self.config.tick;
        for id in self.sleep.begin_tick(&local) {
            let group = &self.groups[&id];
            let is_idle = may_sleep
                && group.is_idle(self.now, newest, horizon, &self.outbox)
                && !self.tentative.is_busy_with(id);
            let partners = group.replica_ref().partners().map(|node| self.outbox.worker_at(node, id));
            self.sleep.check(id, group.view(), is_idle, partners);
        }
        let Changes { fallen_asleep, abandoned } = self.sleep.settle(&local);
        for id in fallen_asleep {
            reached(Mark::GroupFellAsleep);
            self.with_group(id, |group, _| group.replica().fall_asleep());
        }
        for (id, ticks) in abandoned {
            reached(Mark::SleeperAbandoned);
            self.with_group(id, |group, _| group.replica().count_silence(ticks as usize));
        }
        if self.sleep.is_every(self.config.pace.heartbeat_ticks as u64) {
            self.sleep.send(&mut self.outbox);
        }
        if self.sleep.is_every(SWEEP_TICKS) {
            self.dirty.extend(local.clone());
        }
        local.without(self.sleep.asleep())
    }

    /// Handles a peer's offers to sleep. For a replica that is awake, they count as a heartbeat or
    /// its response, because the peer may already sleep.
    pub(super) fn offers_received(&mut self, from: CoordinatorId, offers: Offers) {
        for id in offers.leads.without(self.sleep.asleep()) {
            if let Some(group) = self.groups.get_mut(&id).filter(|it| it.view().leader.node() == from.node())
            {
                group.replica().restart_election_timeout();
            }
        }
        for id in offers.follows.without(self.sleep.asleep()) {
            if let Some(group) = self.groups.get_mut(&id).filter(|it| it.view().leads) {
                group.replica().count_as_active(from.node());
            }
        }
        self.sleep.receive(from, offers);
    }

    /// Whether this worker's replica of a group sleeps.
    pub fn is_asleep(&self, id: GroupId) -> bool {
        self.sleep.asleep().contains(id)
    }
}
