//! Collects key changes from local replicas, siblings and other nodes, and reports them to the
//! driver for client-side caching. `worker::notifications::changed_keys` has the invariant.

use crate::limits::MAX_CHANGES_OF_SIBLING;
use crate::outputs::Outputs;
use group::Replicas;
use maps::SmallMap;
use proto::hlc::Timestamp;
use proto::ids::{CoreId, GroupId, NodeId};
use proto::peer::Message;
use proto::peer::changed_keys::{Change, ChangedKeysStep};
use proto::time::Mono;
use proto::values::slots::slot_of;
use std::collections::VecDeque;
use std::time::Duration;
use worker::facts::Facts;
use worker::io::{Input, Output};
use worker::network::Outbox;
use worker::notifications::{ChangedKeys, PendingChanges, changes_unknown};
use worker::siblings::WorkerMessage;

/// How often this node asks for the changes of a shard that it does not replicate, or if it is not
/// current.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The longest time for which a part that waits for its outcome holds back the reports to peers.
const MAX_REPORT_LAG_MS: u64 = 200;

/// The polling state of a shard without a current local replica.
#[derive(Default)]
struct RemoteShard {
    up_to: Timestamp,
    /// A reply waits for the changes up to this time.
    awaited: Timestamp,
    asked: Mono,
}

/// What one worker knows about the changes of all shards.
#[derive(Default)]
pub(crate) struct Tracking {
    changed: ChangedKeys,
    /// The times up to which this worker has reported all changes.
    reported_up_to: SmallMap<GroupId, Timestamp>,
    /// The newest changes reported by siblings, with the time after which none is missing.
    at_siblings: SmallMap<GroupId, (Timestamp, VecDeque<Change>)>,
    elsewhere: SmallMap<GroupId, RemoteShard>,
}

impl Tracking {
    /// Starts or stops reporting changed keys to the clients of a worker.
    pub(crate) fn follow_changes(
        &mut self,
        facts: &Facts,
        replicas: &Replicas,
        outbox: &mut Outbox,
        core: CoreId,
        is_on: bool,
    ) {
        self.changed.set_follower(core, is_on);
        if is_on {
            let here = replicas.groups.iter().map(|(id, group)| (*id, group.machine().last()));
            let times = here.chain(self.elsewhere.iter().map(|(id, known)| (*id, known.up_to)));
            if core != facts.layout.me {
                outbox.post(core, WorkerMessage::FollowedSince(times.collect()));
            }
        } else if !self.changed.is_followed() {
            self.elsewhere.clear();
        }
    }

    /// Records that a sibling reports all changes to its shards after these times.
    pub(crate) fn followed_at_sibling(&mut self, times: Vec<(GroupId, Timestamp)>) {
        self.reported(times.iter().copied());
        self.at_siblings.extend(times.into_iter().map(|(id, since)| (id, (since, VecDeque::new()))));
    }

    /// Handles changes reported by a sibling.
    pub(crate) fn changed_at_sibling(&mut self, out: &mut Vec<Output>, news: Vec<(GroupId, Change)>) {
        emit_changes(out, &news);
        for (id, change) in news {
            let (since, newest) = self.at_siblings.entry(id).or_default();
            newest.push_back(change);
            if newest.len() > MAX_CHANGES_OF_SIBLING
                && let Some(oldest) = newest.pop_front()
            {
                *since = oldest.at.max(*since);
            }
        }
    }

    /// See `Core::has_changed_since`.
    pub(crate) fn has_changed_since(
        &self,
        facts: &Facts,
        replicas: &Replicas,
        key: &[u8],
        since: Timestamp,
    ) -> bool {
        let id = facts.routing.shard_of(slot_of(key)).group();
        let is_polled_beyond = || self.elsewhere.get(&id).is_some_and(|known| known.up_to > since);
        match replicas.shard_machine(id) {
            Some(shard) => shard.state().version_of(key) > since || is_polled_beyond(),
            None if !facts.layout.has(id) => {
                self.at_siblings.get(&id).is_some_and(|(known_since, newest)| {
                    let is_later = |change: &Change| {
                        change.at > since && change.key.as_ref().is_none_or(|changed| changed == key)
                    };
                    since < *known_since || newest.iter().any(is_later)
                })
            }
            None => is_polled_beyond(),
        }
    }

    /// See `Core::knows_changes`.
    pub(crate) fn knows_changes(&self, id: GroupId, up_to: Timestamp) -> bool {
        self.reported_up_to.get(&id).is_some_and(|reported| *reported >= up_to)
    }

    /// Requests the changes of a shard for a waiting reply. A local replica gets them without a
    /// request.
    pub(crate) fn await_changes(
        &mut self,
        facts: &Facts,
        outbox: &mut Outbox,
        id: GroupId,
        up_to: Timestamp,
    ) {
        if !facts.layout.has(id) {
            return outbox.pass_on(facts.layout.core_of(id), Input::AwaitChanges { group: id, up_to });
        }
        if let Some(known) = self.elsewhere.get_mut(&id).filter(|known| known.up_to < up_to) {
            known.awaited = known.awaited.max(up_to);
            let step = ChangedKeysStep::Wanted { after: known.up_to };
            outbox.send_to_leader(&facts.routing, id, Message::ChangedKeys { group: id, step });
        }
    }

    /// Invalidates all keys of a local replica whose state was replaced.
    pub(crate) fn state_replaced(&mut self, replicas: &Replicas, id: GroupId) {
        let last = replicas.groups.get(&id).map(|group| group.machine().last());
        if let Some(at) = last
            && self.changed.are_wanted(id)
        {
            self.changed.note(id, changes_unknown(at));
            self.changed.complete(id, at);
        }
    }

    /// Reports the new changes.
    pub(crate) fn report_changes(&mut self, facts: &Facts, outputs: &mut Outputs) {
        let Some(PendingChanges { followers, news, times }) = self.changed.take_pending() else { return };
        for core in followers {
            if core == facts.layout.me {
                if !news.is_empty() {
                    emit_changes(&mut outputs.out, &news);
                }
                self.reported(times.clone());
            } else {
                if !news.is_empty() {
                    outputs.outbox.post(core, WorkerMessage::Changed(news.clone()));
                }
                outputs.outbox.post(core, WorkerMessage::ChangedUpTo(times.clone()));
            }
        }
    }

    /// Polls remote shards for changes, and asks leaders to remove expired keys. Called once per
    /// tick.
    pub(crate) fn poll_changes(&mut self, facts: &Facts, replicas: &Replicas, outbox: &mut Outbox) {
        let now = facts.now.mono;
        if !self.changed.forget_unpolled(now) {
            return;
        }
        for (id, group) in replicas.groups.iter() {
            let Some(shard) = group.shard() else { continue };
            if !self.changed.are_wanted(*id) {
                continue;
            }
            let is_due = shard.state().next_expiry_ms().is_some_and(|at| at <= facts.now.wall_ms);
            if let (true, Some((_, leader))) = (is_due, facts.routing.group_leader(*id)) {
                // An empty entry at this time removes the key from every replica.
                let at = Timestamp::from_wall_ms(facts.now.wall_ms);
                outbox.send(leader, Message::TimeWanted { group: *id, at });
            }
        }
        if !self.changed.is_followed() {
            return;
        }
        let shards = facts.routing.map().shards.iter().map(|placement| placement.shard.group());
        let is_current = outbox.standings().own().is_current();
        let is_local =
            |id: &GroupId| replicas.groups.get(id).is_some_and(|group| is_current || group.view().leads);
        for id in shards.filter(|id| facts.layout.has(*id) && !is_local(id)) {
            let known = self.elsewhere.entry(id).or_default();
            if now - known.asked < POLL_INTERVAL && known.up_to >= known.awaited {
                continue;
            }
            known.asked = now;
            // Only the leader is sure to have every change.
            let leader = facts.routing.group_leader(id).map(|(_, leader)| leader);
            let mut sources = leader.into_iter().chain(facts.routing.replicas(id).iter().copied());
            if let Some(node) = sources.find(|node| *node != facts.me && outbox.may_hand_to(*node)) {
                let step = ChangedKeysStep::Wanted { after: known.up_to };
                outbox.send(node, Message::ChangedKeys { group: id, step });
            }
        }
        // Changes may have been missed while a replica moved to this node, or caught up.
        let arrived: Vec<GroupId> = self.elsewhere.keys().copied().filter(is_local).collect();
        for id in arrived {
            self.elsewhere.remove(&id);
            self.state_replaced(replicas, id);
        }
    }

    /// Handles a peer's request for a local shard's changes, or its reply.
    pub(crate) fn step(
        &mut self,
        facts: &Facts,
        replicas: &Replicas,
        outbox: &mut Outbox,
        from: NodeId,
        id: GroupId,
        step: ChangedKeysStep,
    ) {
        match step {
            ChangedKeysStep::Wanted { after } => {
                let Some(shard) = replicas.shard_machine(id) else {
                    return;
                };
                // A reply may wait for the changes of a batch, so the report ends before its part.
                // If the outcome is overdue, the changes of other keys must not wait for it.
                let safe = shard.safe_time();
                let last = shard.last();
                let up_to = if last.wall_ms() - safe.wall_ms() < MAX_REPORT_LAG_MS { safe } else { last };
                let step = self.changed.changes_after(id, after, up_to, last, facts.now.mono);
                outbox.send(from, Message::ChangedKeys { group: id, step });
            }
            ChangedKeysStep::Reply { after, up_to, changes } => {
                if self.changed.is_followed()
                    && let Some(known) = self.elsewhere.get_mut(&id)
                    && known.up_to == after
                {
                    let up_to = known.up_to.max(up_to);
                    known.up_to = up_to;
                    self.changed.add_polled(id, up_to, changes);
                }
            }
        }
    }

    /// Records that all changes of these shards up to these times have been reported.
    pub(crate) fn reported(&mut self, times: impl IntoIterator<Item = (GroupId, Timestamp)>) {
        for (id, up_to) in times {
            let reported = self.reported_up_to.entry(id).or_default();
            *reported = up_to.max(*reported);
        }
    }

    /// Where the local replicas record their changes.
    pub(crate) fn recorder(&mut self) -> &mut ChangedKeys {
        &mut self.changed
    }

    #[cfg(debug_assertions)]
    pub(crate) fn check_invariants(&self) {
        self.changed.check_invariants();
    }
}

fn emit_changes(out: &mut Vec<Output>, news: &[(GroupId, Change)]) {
    out.push(Output::Changed { changes: news.iter().map(|(_, change)| change.clone()).collect() });
}
