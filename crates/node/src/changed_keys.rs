//! Collects key changes from local replicas, siblings and other nodes, and reports them to the
//! driver for client-side caching. `worker::changed_keys` has the state and the invariant.

use crate::Core;
use crate::limits::MAX_CHANGES_OF_SIBLING;
use proto::changed_keys::{Change, ChangedKeysStep};
use proto::hlc::Timestamp;
use proto::ids::{CoreId, GroupId, NodeId};
use proto::peer::Message;
use proto::slots::slot_of;
use std::collections::VecDeque;
use std::time::Duration;
use worker::changed_keys::all_keys_changed;
use worker::io::{Input, Output};
use worker::siblings::messages::WorkerMessage;

/// How often this node asks for the changes of a shard that it does not replicate.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// A replica drops its change history after this long without a request for it.
const HISTORY_TTL: Duration = Duration::from_secs(5);
/// The longest time for which a part that waits for its outcome holds back the reports to peers.
const MAX_REPORT_LAG_MS: u64 = 200;

impl Core {
    /// Starts or stops reporting changed keys to the clients of a worker.
    pub(super) fn follow_changes(&mut self, core: CoreId, is_on: bool) {
        if core == self.layout.me {
            self.coordinator.reports_commits = is_on;
        }
        let changed = &mut self.changed;
        if is_on {
            changed.followers.insert(core);
            let here = self.groups.iter().map(|(id, group)| (*id, group.machine.last()));
            let times = here.chain(changed.elsewhere.iter().map(|(id, known)| (*id, known.up_to)));
            if core != self.layout.me {
                self.outbox.post(core, WorkerMessage::FollowedSince(times.collect()));
            }
        } else if changed.followers.remove(&core) && changed.followers.is_empty() {
            changed.elsewhere.clear();
        }
    }

    /// Records that a sibling reports all changes to its shards after these times.
    pub(super) fn followed_at_sibling(&mut self, times: Vec<(GroupId, Timestamp)>) {
        self.changed.reported(times.iter().copied());
        self.changed.at_siblings.extend(times.into_iter().map(|(id, since)| (id, (since, VecDeque::new()))));
    }

    /// Handles changes reported by a sibling.
    pub(super) fn changed_at_sibling(&mut self, news: Vec<(GroupId, Change)>) {
        self.emit_changes(&news);
        for (id, change) in news {
            let (since, newest) = self.changed.at_siblings.entry(id).or_default();
            newest.push_back(change);
            if newest.len() > MAX_CHANGES_OF_SIBLING
                && let Some(oldest) = newest.pop_front()
            {
                *since = oldest.at.max(*since);
            }
        }
    }

    fn emit_changes(&mut self, news: &[(GroupId, Change)]) {
        self.out.push(Output::Changed { changes: news.iter().map(|(_, change)| change.clone()).collect() });
    }

    /// Whether a key may have changed after this time, based on the changes received so far. Later
    /// ones arrive as `Output::Changed`.
    pub fn has_changed_since(&self, key: &[u8], since: Timestamp) -> bool {
        let id = self.routing.shard_of(slot_of(key)).group();
        match self.groups.get(&id).and_then(|group| group.machine.as_shard()) {
            Some(shard) => shard.state.version_of(key) > since,
            None if !self.layout.has(id) => {
                self.changed.at_siblings.get(&id).is_some_and(|(known_since, newest)| {
                    let is_later = |change: &Change| {
                        change.at > since && change.key.as_ref().is_none_or(|changed| changed == key)
                    };
                    since < *known_since || newest.iter().any(is_later)
                })
            }
            None => self.changed.elsewhere.get(&id).is_some_and(|known| known.up_to > since),
        }
    }

    /// Whether `Output::Changed` has reported all changes of a shard up to this commit timestamp.
    pub fn knows_changes(&self, id: GroupId, up_to: Timestamp) -> bool {
        self.changed.reported_up_to.get(&id).is_some_and(|reported| *reported >= up_to)
    }

    /// Requests the changes of a shard for a waiting reply. A local replica gets them without a
    /// request.
    pub(super) fn await_changes(&mut self, id: GroupId, up_to: Timestamp) {
        if !self.layout.has(id) {
            return self.pass_on(self.layout.core_of(id), Input::AwaitChanges { group: id, up_to });
        }
        if let Some(known) = self.changed.elsewhere.get_mut(&id).filter(|known| known.up_to < up_to) {
            known.awaited = known.awaited.max(up_to);
            let step = ChangedKeysStep::Wanted { after: known.up_to };
            if let Some((_, leader)) = self.routing.group_leader(id) {
                self.outbox.send(leader, Message::ChangedKeys { group: id, step });
            }
        }
    }

    /// Invalidates all keys of a local replica whose state was replaced.
    pub(super) fn state_replaced(&mut self, id: GroupId) {
        let last = self.groups.get(&id).map(|group| group.machine.last());
        if let Some(at) = last.filter(|_| self.changed.are_wanted(id)) {
            self.changed.note(id, all_keys_changed(at));
            self.changed.complete(id, at);
        }
    }

    /// Reports the new changes.
    pub(super) fn report_changes(&mut self) {
        if self.changed.pending_up_to.is_empty() {
            return;
        }
        let news = std::mem::take(&mut self.changed.pending);
        let times = std::mem::take(&mut self.changed.pending_up_to);
        for core in self.changed.followers.clone() {
            let is_here = core == self.layout.me;
            match is_here {
                _ if news.is_empty() => {}
                true => self.emit_changes(&news),
                false => self.outbox.post(core, WorkerMessage::Changed(news.clone())),
            }
            match is_here {
                true => self.changed.reported(times.clone()),
                false => self.outbox.post(core, WorkerMessage::ChangedUpTo(times.clone())),
            }
        }
    }

    /// Polls remote shards for changes, and asks leaders to remove expired keys. Called once per
    /// tick.
    pub(super) fn poll_changes(&mut self) {
        let now = self.now.mono;
        self.changed.remembered.retain(|_, remembered| now - remembered.asked < HISTORY_TTL);
        if !self.changed.is_followed() && self.changed.remembered.is_empty() {
            return;
        }
        for (id, group) in self.groups.iter() {
            let Some(shard) = group.machine.as_shard().filter(|_| self.changed.are_wanted(*id)) else {
                continue;
            };
            let is_due = shard.state.next_expiry_ms().is_some_and(|at| at <= self.now.wall_ms);
            if let (true, Some((_, leader))) = (is_due, self.routing.group_leader(*id)) {
                // An empty entry at this time removes the key from every replica.
                let at = Timestamp::from_wall_ms(self.now.wall_ms);
                self.outbox.send(leader, Message::TimeWanted { group: *id, at });
            }
        }
        if !self.changed.is_followed() {
            return;
        }
        let shards = self.routing.map().shards.iter().map(|placement| placement.shard.group());
        for id in shards.filter(|id| self.layout.has(*id) && !self.groups.contains_key(id)) {
            let known = self.changed.elsewhere.entry(id).or_default();
            if now - known.asked < POLL_INTERVAL && known.up_to >= known.awaited {
                continue;
            }
            known.asked = now;
            let reached = self.routing.replicas(id).iter().find(|node| self.outbox.reaches(**node));
            if let Some(node) = reached {
                let step = ChangedKeysStep::Wanted { after: known.up_to };
                self.outbox.send(*node, Message::ChangedKeys { group: id, step });
            }
        }
        // Changes may have been missed while a replica moved to this node.
        let arrived: Vec<GroupId> =
            self.changed.elsewhere.keys().copied().filter(|id| self.groups.contains_key(id)).collect();
        for id in arrived {
            self.changed.elsewhere.remove(&id);
            self.state_replaced(id);
        }
    }

    /// Handles a peer's request for a local shard's changes, or its reply.
    pub(super) fn changed_keys_step(&mut self, from: NodeId, id: GroupId, step: ChangedKeysStep) {
        match step {
            ChangedKeysStep::Wanted { after } => {
                let Some(shard) = self.groups.get(&id).and_then(|group| group.machine.as_shard()) else {
                    return;
                };
                // A reply may wait for the changes of a batch, so the report ends before its part.
                // If the outcome is overdue, the changes of other keys must not wait for it.
                let (safe, last) = (shard.safe_time(), shard.state.last());
                let up_to = if last.wall_ms() - safe.wall_ms() < MAX_REPORT_LAG_MS { safe } else { last };
                let step = self.changed.changes_after(id, after, up_to, last, self.now.mono);
                self.outbox.send(from, Message::ChangedKeys { group: id, step });
            }
            ChangedKeysStep::Reply { after, up_to, changes } => {
                let is_followed = self.changed.is_followed();
                let known = self.changed.elsewhere.get_mut(&id).filter(|_| is_followed);
                if let Some(known) = known.filter(|known| known.up_to == after) {
                    let up_to = known.up_to.max(up_to);
                    known.up_to = up_to;
                    self.changed.complete(id, up_to);
                    self.changed.pending.extend(changes.into_iter().map(|change| (id, change)));
                }
            }
        }
    }
}
