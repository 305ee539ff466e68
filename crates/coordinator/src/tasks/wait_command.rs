//! WAIT: counts the nodes that hold all writes of a connection, not counting the node that accepted
//! each write.
//!
//! A committed write is on the disks of a quorum of its shard's voters, so up to that count no
//! query is needed. The coordinator queries the replicas if the client requests more, or if a write
//! is not committed. Each replica of the affected shards gets an empty causal read, in a session
//! that contains only this connection's writes to that shard. It replies once all of them are on
//! its disk (`docs/internals/reads.md`, *Sessions*, rule 3; a replica applies only durable
//! entries).
//!
//! The origin of a tentative write counts like any other replica, so a session that moved between
//! nodes gets the same count as one that did not.
//!
//! With writes to several shards, the lowest count is returned. A resumed session does not name its
//! shards, and a connection that has written to very many shards stops tracking them. For such
//! writes only a quorum is guaranteed once they are resolved, and nothing before that. Writes with
//! an unknown outcome are ignored, because no node can identify them.
//!
//! A connection that has written nothing counts the replicas of the first shard that respond.
//!
//! Invariant: the reply never exceeds the guaranteed count.

use crate::Coordinator;
use crate::life_cycle::attempt::LegId;
use crate::life_cycle::schedule::Schedule;
use crate::life_cycle::{Reason, Record, RecordId, Task};
use crate::limits::MAX_WRITTEN_SHARDS;
use crate::reads::PendingReads;
use instruments::impossible;
use maps::SmallMap;
use metadata::routing::Routing;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, NodeId, ShardId};
use proto::log::tentative::{Dot, Dots};
use proto::ops::{KeyRead, Read};
use proto::peer::ReadRequirement;
use proto::request::outcome::{Achieved, Outcome};
use proto::request::session::Session;
use proto::values::reply::Reply;
use worker::levels::Watermarks;
use worker::outcomes::plain;

/// The acknowledged writes of a connection.
#[derive(Debug, Default)]
pub(crate) struct ConnectionWrites {
    /// For each shard, the newest commit timestamp and, per origin, the newest dot that was
    /// unresolved when it was acknowledged.
    shards: SmallMap<GroupId, Session>,
    /// The dots of writes whose shards are not known. `None` if there never were such writes.
    unplaced: Option<Dots>,
}

impl ConnectionWrites {
    /// Whether the connection has written nothing.
    pub(crate) fn is_empty(&self) -> bool {
        self.shards.is_empty() && self.unplaced.is_none()
    }

    /// Records a write that was committed at `at`.
    pub(crate) fn committed(&mut self, group: GroupId, at: Timestamp) {
        self.at(group).see(at);
    }

    /// Records a write that was accepted as the tentative write `dot`.
    pub(crate) fn tentative(&mut self, group: GroupId, dot: Dot) {
        self.at(group).dots.add(dot);
    }

    fn at(&mut self, group: GroupId) -> &mut Session {
        if self.shards.len() >= MAX_WRITTEN_SHARDS && !self.shards.contains_key(&group) {
            let unplaced = self.unplaced.get_or_insert_default();
            for session in std::mem::take(&mut self.shards).values() {
                unplaced.join(&session.dots);
            }
        }
        self.shards.entry(group).or_default()
    }

    /// Records that the connection resumes this session.
    pub(crate) fn resumed(&mut self, session: &Session) {
        self.unplaced.get_or_insert_default().join(&session.dots);
    }
}

/// The writes to one shard, and the replicas queried about them.
#[derive(Debug)]
struct ShardQuery {
    group: GroupId,
    session: Session,
    replicas: Vec<ReplicaQuery>,
    /// The number of nodes that hold the writes once they are committed.
    quorum: usize,
}

#[derive(Debug)]
struct ReplicaQuery {
    node: NodeId,
    /// The number of the read that queries it.
    read: u64,
    holds: bool,
}

impl ShardQuery {
    /// The number of replicas guaranteed to hold all these writes.
    fn guaranteed(&self, watermarks: &Watermarks) -> usize {
        let known = if watermarks.cover(&self.session.dots) { self.quorum } else { 1 };
        self.replicas.iter().filter(|asking| asking.holds).count().max(known)
    }
}

/// The progress of a WAIT.
#[derive(Debug)]
pub(crate) struct WaitTask {
    wanted: usize,
    shards: Vec<ShardQuery>,
    unplaced: Option<Dots>,
    /// The smallest quorum of all shards.
    quorum: usize,
}

impl WaitTask {
    /// The number of nodes guaranteed to hold each write, besides the one that accepted it.
    fn guaranteed(&self, watermarks: &Watermarks) -> usize {
        let of_shards = self.shards.iter().map(|asked| asked.guaranteed(watermarks)).min();
        let of_others =
            self.unplaced.as_ref().map(|dots| if watermarks.cover(dots) { self.quorum } else { 1 });
        of_shards.into_iter().chain(of_others).min().unwrap_or(1).saturating_sub(1)
    }

    /// Ends its queries.
    pub(crate) fn cancel(&self, reads: &mut PendingReads) {
        for asking in self.shards.iter().flat_map(|asked| &asked.replicas) {
            reads.forget(asking.read);
        }
    }
}

impl Coordinator {
    /// Starts a WAIT.
    pub(crate) fn begin_wait(&mut self, id: RecordId, wanted: usize, timeout_ms: u64, routing: &Routing) {
        let Some(record) = self.requests.get_mut(id) else { return impossible() };
        let connection = self.connections.entry(record.connection).or_default();
        let no_writes = connection.written.is_empty().then(|| (ShardId(0).group(), Session::default()));
        let written = connection.written.shards.iter().map(|(group, session)| (*group, session.clone()));
        let shards = written.chain(no_writes).map(|(group, session)| {
            let asking = |node: &NodeId| ReplicaQuery { node: *node, read: 0, holds: false };
            let replicas = routing.replicas(group).iter().map(asking).collect();
            ShardQuery { group, session, replicas, quorum: routing.committed_copies(group) }
        });
        let unplaced = connection.written.unplaced.clone();
        let quorum = routing.fewest_committed_copies();
        let mut wait = WaitTask { wanted, shards: shards.collect(), unplaced, quorum };
        record.schedule = Schedule::fixed(timeout_ms, self.clock);
        let mut waiter = LegId { record: id, leg: 0 };
        let until = record.schedule.deadline();
        for asked in &mut wait.shards {
            let is_enough = asked.guaranteed(&self.watermarks) > wanted;
            for asking in &mut asked.replicas {
                if !is_enough {
                    let demand =
                        ReadRequirement::Session { session: asked.session.clone(), max_staleness_ms: None };
                    let nothing = Read::Key(KeyRead::Exists { keys: Vec::new() });
                    asking.read = self.reads.ask(waiter, asked.group, nothing, demand, until);
                    self.reads.restrict(asking.read, asking.node);
                }
                waiter.leg += 1;
            }
        }
        connection.wait = Some(id);
        record.task = Some(Task::Wait(Box::new(wait)));
        self.requests.park(id, Reason::Replicas, until.due(self.clock.excused));
        self.count_replicas(id);
    }

    /// Handles a read's outcome if it is the query of a WAIT, and returns whether it is. Success
    /// means that the replica holds the writes.
    pub(crate) fn handle_wait_reply(&mut self, leg: LegId, outcome: &Outcome) -> bool {
        let Some(Record { task: Some(Task::Wait(wait)), .. }) = self.requests.get_mut(leg.record) else {
            return false;
        };
        let mut replicas = wait.shards.iter_mut().flat_map(|asked| &mut asked.replicas);
        if let (Some(asking), Outcome::Done { .. }) = (replicas.nth(leg.leg), outcome) {
            asking.holds = true;
            self.count_replicas(leg.record);
        }
        true
    }

    /// Recounts all WAITs after a new watermark, which may have resolved some writes.
    pub(crate) fn recount_waits(&mut self, routing: &Routing) {
        for id in self.requests.parked_for(Reason::Replicas) {
            let Some(Record { task: Some(Task::Wait(wait)), .. }) = self.requests.get_mut(id) else {
                continue;
            };
            // Fewer voters than at the start of a WAIT may have resolved them.
            wait.quorum = wait.quorum.min(routing.fewest_committed_copies());
            for asked in &mut wait.shards {
                asked.quorum = asked.quorum.min(routing.committed_copies(asked.group));
            }
            self.count_replicas(id);
        }
    }

    /// Completes a WAIT if enough replicas have the writes, or if its time is over.
    pub(crate) fn count_replicas(&mut self, id: RecordId) {
        let Some(Record { task: Some(Task::Wait(wait)), schedule, .. }) = self.requests.peek(id) else {
            return impossible();
        };
        let guaranteed = wait.guaranteed(&self.watermarks);
        if guaranteed >= wait.wanted || schedule.is_late(self.clock) {
            self.reply(id, plain(Reply::Int(guaranteed as i64)), Achieved::default());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::log::tentative::{Origin, Watermark};

    #[test]
    fn writes_to_very_many_shards_are_tracked_without_their_shards() {
        let dot = |number| Dot { origin: Origin::first_of(NodeId(1)), number };
        let mut written = ConnectionWrites::default();
        for group in 1..=MAX_WRITTEN_SHARDS as u32 {
            written.tentative(GroupId(group), dot(u64::from(group)));
        }
        assert_eq!((written.shards.len(), written.unplaced.is_some()), (MAX_WRITTEN_SHARDS, false));
        written.tentative(GroupId(1), dot(100));
        written.committed(GroupId(1_000), Timestamp(7));
        assert_eq!(written.shards.len(), 1);
        let unplaced = written.unplaced.expect("they are kept");
        assert_eq!(unplaced.of(dot(1).origin), 100);
        let mut watermarks = Watermarks::default();
        watermarks.learn(Watermark { origin: dot(1).origin, number: 99, at: Timestamp(9) });
        assert!(!watermarks.cover(&unplaced));
        watermarks.learn(Watermark { origin: dot(1).origin, number: 100, at: Timestamp(9) });
        assert!(watermarks.cover(&unplaced) && watermarks.cover(&Dots::NONE));
    }
}
