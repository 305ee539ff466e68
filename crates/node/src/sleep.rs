//! Lets idle groups sleep, so that a node at rest costs little however many shards it has.
//!
//! A replica that has had nothing to do for a while *offers* to sleep: a leader to all its
//! followers, and a follower to its leader. A worker repeats its offers to each peer's worker in
//! one message, as often as heartbeats. A replica *sleeps* while all its offers are returned. It
//! then gets no Raft ticks, so it neither sends heartbeats nor misses them.
//!
//! A sleeping group still handles every message and request at once. That marks it *active*, and
//! the next tick checks whether it is still idle. While all groups sleep, the worker *rests*: it
//! makes its periodic passes over them only in occasional *sweeps*. Unless it is its node's first
//! worker, it also *dozes*: it takes only the ticks at which it repeats its offers, together with
//! its siblings. Offers wake no thread within a node, so those of all workers share a packet.
//!
//! Invariant: a follower that wakes counts no more ticks than have passed since its leader's last
//! Raft message. So sleep can only delay an election, and leases hold.

use consensus::View;
use maps::{GroupMap, GroupSet, SmallMap};
use proto::ids::{CoordinatorId, GroupId};
use proto::peer::Message;
use proto::time::Mono;
use std::time::Duration;
use worker::network::Outbox;

/// The ticks between two sweeps.
pub(crate) const SWEEP_TICKS: u64 = 20;

/// The groups that one worker offers to another, by its own role in them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Offers {
    pub leads: GroupSet,
    pub follows: GroupSet,
}

/// What the last check has found in a group.
#[derive(Debug)]
struct Seen {
    view: View,
    /// The last tick at which it was not idle, and the last at which it may have had a message.
    busy_at: u64,
    stepped_at: u64,
}

/// Which of a worker's groups sleep, and the offers that let them. All times are counted in ticks.
#[derive(Debug, Default)]
pub(crate) struct Sleep {
    now: u64,
    /// How long a group or the worker must have been idle, and how long a peer's offers hold.
    idle_ticks: u64,
    offer_ticks: u64,
    seen: GroupMap<Seen>,
    offered: GroupSet,
    asleep: GroupSet,
    active: GroupSet,
    /// For each peer's worker: the offers to it, and its own with the time of their arrival.
    sent: SmallMap<CoordinatorId, Offers>,
    received: SmallMap<CoordinatorId, (u64, Offers)>,
    roused_at: u64,
}

/// The groups whose state one tick has changed.
pub(crate) struct Changes {
    pub fallen_asleep: GroupSet,
    /// Followers that have woken because their leader is silent, with the ticks that they missed.
    pub abandoned: Vec<(GroupId, u64)>,
}

impl Sleep {
    pub(crate) fn new(idle_ticks: u64, offer_ticks: u64) -> Sleep {
        Sleep { idle_ticks, offer_ticks, ..Sleep::default() }
    }

    pub(crate) fn asleep(&self) -> &GroupSet {
        &self.asleep
    }

    /// Notes that these groups have had work.
    #[inline]
    pub(crate) fn mark_active(&mut self, groups: &GroupSet) {
        if !self.asleep.is_empty() {
            self.active.extend(groups.clone());
        }
    }

    /// Ends the worker's rest, because something outside its groups has changed.
    pub(crate) fn rouse(&mut self) {
        self.roused_at = self.now;
    }

    /// Whether the worker rests.
    pub(crate) fn rests(&self) -> bool {
        self.now - self.roused_at > self.idle_ticks
    }

    /// Whether this tick is one of every `period`.
    pub(crate) fn is_every(&self, period: u64) -> bool {
        self.now.is_multiple_of(period)
    }

    /// Skips the ticks before the next offers, which are sent every `period` ticks. Returns the
    /// time of that tick.
    ///
    /// The invariant forbids an early one. So the moments at which all workers meet are a little
    /// further apart than the ticks, and a worker that was late regains them step by step.
    pub(crate) fn doze(&mut self, period: u64, tick: Duration, now: Mono) -> Mono {
        let ticks = (period - self.now % period).min(SWEEP_TICKS - self.now % SWEEP_TICKS);
        self.now += ticks - 1;
        let earliest = now + ticks as u32 * tick;
        let shared = Mono(earliest.0.next_multiple_of((period as u32 * tick + tick / 8).as_nanos() as u64));
        if shared - earliest <= tick { shared } else { earliest }
    }

    /// Begins a tick. Returns those of the `local` groups that must be checked.
    pub(crate) fn begin_tick(&mut self, local: &GroupSet) -> GroupSet {
        self.now += 1;
        for id in self.offered.without(local) {
            self.withdraw(id);
        }
        local.without(&self.asleep.without(&std::mem::take(&mut self.active)))
    }

    /// Records the check of a group. `partners` are the workers that it would offer to sleep.
    pub(crate) fn check(
        &mut self,
        id: GroupId,
        view: View,
        is_idle: bool,
        partners: impl Iterator<Item = CoordinatorId>,
    ) {
        let now = self.now;
        self.withdraw(id);
        let seen = self.seen.get_or_insert_with(id, || Seen { view, busy_at: now, stepped_at: now });
        if std::mem::replace(&mut seen.view, view) != view || !is_idle {
            seen.busy_at = now;
        }
        if !self.asleep.contains(id) {
            seen.stepped_at = now;
        }
        if now - seen.busy_at > self.idle_ticks {
            self.offered.insert(id);
            for partner in partners {
                let offers = self.sent.entry(partner).or_default();
                if view.leads { offers.leads.insert(id) } else { offers.follows.insert(id) }
            }
        }
    }

    /// Notes a Raft message for a group.
    #[inline]
    pub(crate) fn stepped(&mut self, id: GroupId) {
        if self.asleep.contains(id)
            && let Some(seen) = self.seen.get_mut(&id)
        {
            seen.stepped_at = self.now;
        }
    }

    fn withdraw(&mut self, id: GroupId) {
        if self.offered.contains(id) {
            self.offered.remove(&id);
            for offers in self.sent.values_mut() {
                offers.leads.remove(&id);
                offers.follows.remove(&id);
            }
        }
    }

    /// Decides which groups sleep, after the checks.
    pub(crate) fn settle(&mut self, local: &GroupSet) -> Changes {
        let now = self.now;
        let mut asleep = self.offered.clone();
        let mut abandoned = Vec::new();
        self.sent.retain(|_, offers| !(offers.leads.is_empty() && offers.follows.is_empty()));
        for (partner, own) in self.sent.iter() {
            let (at, mut theirs) = self.received.get(partner).cloned().unwrap_or_default();
            if now - at > self.offer_ticks {
                theirs = Offers::default();
                let woken = own.follows.clone().filter(|id| self.asleep.contains(*id));
                abandoned.extend(
                    woken.map(|id| (id, (now - 1).saturating_sub(at.max(self.seen[&id].stepped_at)))),
                );
            }
            asleep = asleep
                .without(&own.leads.without(&theirs.follows))
                .without(&own.follows.without(&theirs.leads));
        }
        self.received.retain(|_, (at, _)| now - *at <= self.offer_ticks);
        if asleep.is_empty() || !local.without(&asleep).is_empty() {
            self.rouse();
        }
        let fallen_asleep = asleep.without(&self.asleep);
        self.asleep = asleep;
        Changes { fallen_asleep, abandoned }
    }

    /// Repeats this worker's offers.
    pub(crate) fn send(&self, outbox: &mut Outbox) {
        for (partner, Offers { leads, follows }) in self.sent.iter() {
            outbox.answer(*partner, Message::Idle { leads: leads.to_bits(), follows: follows.to_bits() });
        }
    }

    /// Records the offers of a peer's worker.
    pub(crate) fn receive(&mut self, from: CoordinatorId, offers: Offers) {
        self.received.insert(from, (self.now, offers));
    }
}

#[cfg(debug_assertions)]
impl Sleep {
    pub(crate) fn check_invariants(&self) {
        assert!(self.asleep.without(&self.offered).is_empty(), "a group sleeps that is not idle");
        for Offers { leads, follows } in self.sent.values() {
            let are_idle = [leads, follows].iter().all(|groups| groups.without(&self.offered).is_empty());
            assert!(are_idle, "a busy group offers to sleep");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dozing_workers_meet_and_never_count_a_tick_early() {
        let tick = Duration::from_millis(25);
        for start_ms in 0..60 {
            let mut sleep = Sleep { now: start_ms, ..Sleep::default() };
            let mut now = Mono(start_ms * 1_000_000);
            for _ in 0..20 {
                let counted = sleep.now;
                let woke = now + Duration::from_millis(1);
                now = sleep.doze(2, tick, woke);
                sleep.begin_tick(&GroupSet::default());
                assert!(
                    sleep.is_every(2)
                        && ((sleep.now - counted) as u32 * tick..=3 * tick).contains(&(now - woke))
                );
            }
            assert_eq!(now.0 % 53_125_000, 0, "from {start_ms} ms");
        }
    }

    #[test]
    fn a_follower_counts_its_silence_from_the_later_of_the_last_offer_and_the_last_message() {
        let id = GroupId(1);
        let leader = CoordinatorId(2);
        let local: GroupSet = [id].into_iter().collect();
        for (message_at, missed) in [(4, 6), (9, 2)] {
            let mut sleep = Sleep::new(0, 6);
            let mut woken = Vec::new();
            for tick in 1..20 {
                for id in sleep.begin_tick(&local) {
                    sleep.check(id, View::default(), true, [leader].into_iter());
                }
                woken.extend(sleep.settle(&local).abandoned.into_iter().map(|(_, missed)| (tick, missed)));
                if tick <= 5 {
                    sleep.receive(leader, Offers { leads: local.clone(), ..Offers::default() });
                }
                if tick == message_at {
                    sleep.stepped(id);
                }
            }
            assert_eq!(woken, [(12, missed)]);
        }
    }
}
