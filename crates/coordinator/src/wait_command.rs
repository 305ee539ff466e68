//! WAIT: counts the nodes that hold all writes of a connection, not counting the node that accepted
//! each write.
//!
//! A committed write is on the disks of a quorum of its shard's voters, so up to that count no
//! query is needed. The coordinator queries the replicas if the client requests more, or if a write
//! is not committed. Each replica of the affected shards gets an empty causal read, in a session
//! that contains only this connection's writes to that shard. It replies once all of them are on
//! its disk (`docs/internals/protocol.md`, *Sessions*, rule 3; a replica applies only durable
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

use crate::limits::MAX_WRITTEN_SHARDS;
use crate::write_channel::PartId;
use crate::{ClientReply, Coordinator};
use instruments::impossible;
use maps::SmallMap;
use metadata::routing::Routing;
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, GroupId, NodeId, RequestId, ShardId};
use proto::ops::{KeyRead, Read};
use proto::outcome::Outcome;
use proto::peer::ReadRequirement;
use proto::reply::Reply;
use proto::session::Session;
use proto::tentative::{Dot, Dots};
use proto::time::Mono;
use std::collections::{BTreeMap, BTreeSet};
use worker::deadline::Deadline;
use worker::outcomes::plain;
use worker::watermarks::Watermarks;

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
            std::mem::take(&mut self.shards).values().for_each(|session| unplaced.join(&session.dots));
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

/// One WAIT.
#[derive(Debug)]
pub(crate) struct Wait {
    connection: ConnectionId,
    request: RequestId,
    wanted: usize,
    until: Mono,
    shards: Vec<ShardQuery>,
    unplaced: Option<Dots>,
    /// The smallest quorum of all shards.
    quorum: usize,
}

impl Wait {
    /// The number of nodes guaranteed to hold each write, besides the one that accepted it.
    fn guaranteed(&self, watermarks: &Watermarks) -> usize {
        let of_shards = self.shards.iter().map(|asked| asked.guaranteed(watermarks)).min();
        let of_others =
            self.unplaced.as_ref().map(|dots| if watermarks.cover(dots) { self.quorum } else { 1 });
        of_shards.into_iter().chain(of_others).min().unwrap_or(1).saturating_sub(1)
    }
}

/// All WAITs in progress.
#[derive(Debug, Default)]
pub struct Waits {
    waits: BTreeMap<u64, Wait>,
    deadlines: BTreeSet<(Mono, u64)>,
}

impl Waits {
    /// Whether a WAIT has this number.
    pub(crate) fn contains(&self, id: u64) -> bool {
        self.waits.contains_key(&id)
    }

    /// The number of WAITs in progress.
    pub fn count(&self) -> usize {
        self.waits.len()
    }

    /// The earliest timeout of a WAIT.
    pub(crate) fn next_deadline(&self) -> Option<Mono> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }
}

impl Coordinator {
    /// Starts a WAIT. No other request of its connection is in flight.
    pub(crate) fn begin_wait(
        &mut self,
        id: ConnectionId,
        request: RequestId,
        wanted: usize,
        until: Mono,
        routing: &Routing,
    ) {
        let Some(connection) = self.connections.get_mut(&id) else { return impossible() };
        let no_writes = connection.written.is_empty().then(|| (ShardId(0).group(), Session::default()));
        let written = connection.written.shards.iter().map(|(group, session)| (*group, session.clone()));
        let shards = written.chain(no_writes).map(|(group, session)| {
            let asking = |node: &NodeId| ReplicaQuery { node: *node, read: 0, holds: false };
            let replicas = routing.replicas(group).iter().map(asking).collect();
            ShardQuery { group, session, replicas, quorum: routing.committed_copies(group) }
        });
        let mut wait = Wait {
            connection: id,
            request,
            wanted,
            until,
            shards: shards.collect(),
            unplaced: connection.written.unplaced.clone(),
            quorum: routing.fewest_committed_copies(),
        };
        let guaranteed = wait.guaranteed(&self.watermarks);
        if guaranteed >= wanted {
            return self.reply_immediately(id, request, count_reply(guaranteed));
        }
        let number = self.next_flight;
        self.next_flight += 1;
        let mut part = 0;
        for asked in &mut wait.shards {
            let is_enough = asked.guaranteed(&self.watermarks) > wanted;
            for asking in &mut asked.replicas {
                if !is_enough {
                    let demand =
                        ReadRequirement::Session { session: asked.session.clone(), max_staleness_ms: None };
                    let nothing = Read::Key(KeyRead::Exists { keys: Vec::new() });
                    let waiter = PartId { flight: number, part };
                    asking.read = self.reads.ask_of(
                        asking.node,
                        waiter,
                        asked.group,
                        nothing,
                        demand,
                        Deadline::fixed(until),
                    );
                }
                part += 1;
            }
        }
        if let Some(connection) = self.connections.get_mut(&id) {
            connection.wait = Some(number);
        }
        self.waits.deadlines.insert((until, number));
        self.waits.waits.insert(number, wait);
    }

    /// Handles a replica's reply. Success means that it holds the queried writes.
    pub(crate) fn handle_wait_reply(&mut self, part: PartId, outcome: &Outcome) {
        let Some(wait) = self.waits.waits.get_mut(&part.flight) else { return impossible() };
        let mut replicas = wait.shards.iter_mut().flat_map(|asked| &mut asked.replicas);
        if let (Some(asking), Outcome::Done { .. }) = (replicas.nth(part.part), outcome) {
            asking.holds = true;
            self.recount_wait(part.flight);
        }
    }

    /// Recounts all WAITs after a new watermark, which may have resolved some writes.
    pub(crate) fn recount_waits(&mut self, routing: &Routing) {
        // Fewer voters than at the start of a WAIT may have resolved them.
        for wait in self.waits.waits.values_mut() {
            wait.quorum = wait.quorum.min(routing.fewest_committed_copies());
            for asked in &mut wait.shards {
                asked.quorum = asked.quorum.min(routing.committed_copies(asked.group));
            }
        }
        let all: Vec<u64> = self.waits.waits.keys().copied().collect();
        all.into_iter().for_each(|id| self.recount_wait(id));
    }

    fn recount_wait(&mut self, id: u64) {
        let Some(wait) = self.waits.waits.get(&id) else { return impossible() };
        let guaranteed = wait.guaranteed(&self.watermarks);
        if guaranteed >= wait.wanted {
            self.complete_wait(id, guaranteed);
        }
    }

    /// Completes every WAIT that has timed out.
    pub(crate) fn time_out_waits(&mut self, now: Mono) {
        while let Some((until, id)) = self.waits.deadlines.first().copied() {
            if now < until {
                return;
            }
            self.expire_wait(id);
        }
    }

    /// Completes a WAIT with the currently guaranteed count.
    pub(super) fn expire_wait(&mut self, id: u64) {
        let guaranteed = self.waits.waits.get(&id).map_or(0, |wait| wait.guaranteed(&self.watermarks));
        self.complete_wait(id, guaranteed);
    }

    fn complete_wait(&mut self, id: u64, guaranteed: usize) {
        if let Some(wait) = self.end_wait(id) {
            if let Some(connection) = self.connections.get_mut(&wait.connection) {
                connection.wait = None;
            }
            self.answers.push(ClientReply::at_once(wait.connection, wait.request, count_reply(guaranteed)));
        }
    }

    /// Ends a WAIT and its reads.
    pub(crate) fn end_wait(&mut self, id: u64) -> Option<Wait> {
        let wait = self.waits.waits.remove(&id)?;
        self.waits.deadlines.remove(&(wait.until, id));
        for asking in wait.shards.iter().flat_map(|asked| &asked.replicas) {
            self.reads.forget(asking.read);
        }
        Some(wait)
    }
}

fn count_reply(nodes: usize) -> Outcome {
    plain(Reply::Int(i64::try_from(nodes).unwrap_or(i64::MAX)))
}

#[cfg(debug_assertions)]
impl Coordinator {
    pub(super) fn check_waits(&self) {
        let Waits { waits, deadlines } = &self.waits;
        assert_eq!(waits.len(), deadlines.len(), "a timeout has outlived its WAIT");
        for (id, wait) in waits {
            assert!(deadlines.contains(&(wait.until, *id)), "a WAIT has no timeout");
            let connection = self.connections.get(&wait.connection);
            assert!(connection.is_some_and(|it| it.wait == Some(*id)), "a WAIT has no connection");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::tentative::{Origin, Watermark};

    #[test]
    fn writes_to_very_many_shards_are_tracked_without_their_shards() {
        let dot = |number| Dot { origin: Origin::first_of(NodeId(1)), number };
        let mut written = ConnectionWrites::default();
        (1..=MAX_WRITTEN_SHARDS as u32)
            .for_each(|group| written.tentative(GroupId(group), dot(u64::from(group))));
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
