//! What the core reports about the node and the cluster, and what follows from it for sessions.
//!
//! **The stable cut** (`weak::stable`). The time that replaces a resolved dot may be later than the
//! cut. So a session keeps such a dot until the cut has passed that time, unless a request needs
//! the time: a strong write, a read of the newest state, or one whose dots would not fit in a
//! token. Sequential reads use the cut on a connection that has made a causal request, and on an
//! isolated node. All others read the newest state.
//!
//! **Stranded writes** are tentative writes that only an absent node has. A causal session that
//! depends on one stays unusable until that node returns. Its errors therefore offer a token for
//! the session without its unresolved writes. The client decides whether to give them up.

use crate::Coordinator;
use crate::life_cycle::ending::Ending;
use crate::life_cycle::{Reason, Record};
use instruments::Planted;
use metadata::routing::Routing;
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, GroupId, NodeId};
use proto::log::tentative::Watermark;
use proto::peer::sequencer::{HOME, SEQUENCER_CHANNEL};
use proto::request::command::InSession;
use proto::request::error::{ErrorKind, Failure};
use proto::request::level::Level;
use proto::request::session::{Session, stranded_message};
use worker::network::Outbox;
use worker::time::Excused;

/// The latest reports.
#[derive(Debug, Default)]
pub(crate) struct Conditions {
    awaits_protocol: bool,
    lacks_sequencer: bool,
    /// The shards without a reachable quorum. It is empty unless a request waits for its turn.
    unavailable: Vec<GroupId>,
    has_no_room: bool,
    reports_commits: bool,
    /// `None` unless requests use it.
    stable_cut: Option<Timestamp>,
    is_isolated: bool,
    stranded: Vec<NodeId>,
}

impl Conditions {
    pub(crate) fn awaits_protocol(&self) -> bool {
        self.awaits_protocol
    }

    pub(crate) fn is_sequencer_available(&self) -> bool {
        !self.lacks_sequencer
    }

    /// Whether a shard, or the sequencer, is not known to be unavailable.
    pub(crate) fn is_available(&self, group: GroupId) -> bool {
        if group == SEQUENCER_CHANNEL { !self.lacks_sequencer } else { !self.unavailable.contains(&group) }
    }

    pub(crate) fn has_no_room(&self) -> bool {
        self.has_no_room
    }

    pub(crate) fn reports_commits(&self) -> bool {
        self.reports_commits
    }
}

impl Coordinator {
    /// Records whether all requests wait, because the cluster's protocol version is too old.
    pub fn await_protocol(&mut self, is_awaited: bool, routing: &Routing) {
        self.conditions.awaits_protocol = is_awaited;
        self.wake(Reason::Protocol..=Reason::Protocol, routing);
    }

    /// Records which shards are available. Called once per tick.
    pub fn follow_shards(&mut self, routing: &Routing, outbox: &Outbox) {
        self.conditions.lacks_sequencer = !outbox.is_available(HOME, routing);
        if self.conditions.lacks_sequencer {
            self.avoid_sequencer();
        }
        self.conditions.unavailable.clear();
        if self.requests.parked(Reason::Order..=Reason::Order).next().is_some() {
            let groups = routing.map().shards.iter().map(|placement| placement.shard.group());
            self.conditions.unavailable.extend(groups.filter(|group| !outbox.is_available(*group, routing)));
        }
    }

    /// Records whether the local log accepts no entries, and no other node can accept a write.
    pub fn follow_disks(&mut self, are_full: bool) {
        self.conditions.has_no_room = are_full;
    }

    /// Sets whether replies carry `Achieved::commits`.
    pub fn report_commits(&mut self, is_on: bool) {
        self.conditions.reports_commits = is_on;
    }

    /// Follows the worker's count of excused time.
    pub fn follow_excused(&mut self, excused: Excused) {
        for channel in self.channels.all_mut() {
            channel.note_progress(self.clock.excused);
        }
        self.clock.excused = excused;
    }

    /// Handles a new watermark, and wakes the requests that may have waited for it.
    pub fn folded(&mut self, watermark: Watermark, routing: &Routing) {
        if !self.watermarks.learn(watermark) {
            return;
        }
        self.precedence.folded(&watermark, &mut self.reads);
        self.reads.folded(&watermark);
        self.stepped_down.folded(&watermark);
        self.recount_waits(routing);
        for id in self.requests.parked_for(Reason::SessionRoom) {
            self.decide(id, Ending::Done);
        }
        self.wake(Reason::WEAK_WRITES, routing);
    }

    /// Records that the leader of some group has changed.
    pub fn leader_changed(&mut self) {
        self.channels.check_all();
        if !self.planted.is(Planted::WaitersLostOnFailover) {
            self.registrations.leaders_moved();
        }
    }

    /// Records that this node runs a slow command, which may be a script that it was sent.
    pub fn target_is_busy(&mut self, node: NodeId) {
        for channel in self.channels.all_mut() {
            channel.target_is_busy(node, self.clock.now);
        }
    }

    /// Records that the link to this node broke, for example because its process exited.
    pub fn target_is_lost(&mut self, node: NodeId) {
        for channel in self.channels.all_mut() {
            channel.target_is_lost(node);
        }
    }

    /// Resends the requests that were in flight to a node, because their frames may be lost.
    pub fn link_broke(&mut self, node: NodeId) {
        for channel in self.channels.all_mut() {
            channel.link_broke(node);
        }
        self.unbundle_all(|read| read.was_sent_to(node));
        self.reads.link_broke(node);
        self.leader_changed();
    }

    /// Records that a node is reachable.
    pub fn link_up(&mut self, node: NodeId) {
        self.tentative.link_up(node);
    }

    /// Records that a node is no longer reachable.
    pub fn link_down(&mut self, node: NodeId) {
        self.tentative.link_down(node, self.clock.now);
        self.stepped_down.link_down(node);
    }

    /// Records the time of the node's stable cut, and whether the node lacks a quorum.
    pub fn follow_cut(&mut self, time: Option<Timestamp>, is_isolated: bool) {
        self.conditions.stable_cut = time;
        self.conditions.is_isolated = is_isolated;
    }

    /// Records that a connection has made a request with a causal step, in this session.
    pub fn note_causal(&mut self, id: ConnectionId, session: &InSession) {
        let connection = self.connections.entry(id).or_default();
        connection.is_causal = true;
        connection.session.is_causal |= *session == InSession::Connection;
    }

    /// Whether a connection has made such a request.
    pub(super) fn is_causal(&self, id: ConnectionId) -> bool {
        self.connections.get(&id).is_some_and(|known| known.is_causal)
    }

    /// Whether a connection's reads at this level are served from the cut.
    #[inline]
    pub fn uses_cut(&self, id: ConnectionId, level: Level) -> bool {
        self.conditions.stable_cut.is_some()
            && match level {
                Level::Causal => true,
                Level::Sequential => self.conditions.is_isolated || self.is_causal(id),
                Level::Linearizable | Level::Eventual => false,
            }
    }

    /// The latest time that may replace a dot of a session that is to stay within the cut.
    pub(super) fn fold_limit(&self) -> Option<Timestamp> {
        if self.planted.is(Planted::FoldAheadOfCut) { None } else { self.conditions.stable_cut }
    }

    /// The `fold_limit` of a request in flight, if its current level has one.
    pub(crate) fn fold_limit_of(&self, record: &Record) -> Option<Timestamp> {
        let level = record.schedule.level();
        let limit = self.fold_limit()?;
        if level == Level::Eventual || self.uses_cut(record.connection, level) { Some(limit) } else { None }
    }

    /// Records the members whose writes are stranded. There are none on the minority side.
    pub fn follow_stranded(&mut self, nodes: Vec<NodeId>, routing: &Routing) {
        if self.conditions.stranded != nodes {
            self.conditions.stranded = nodes;
            self.wake(Reason::WEAK_WRITES, routing);
        }
    }

    /// The time of a session without its unresolved writes, if one of them is stranded.
    fn time_if_stranded(&self, session: &Session) -> Option<Timestamp> {
        let stranded = &self.conditions.stranded;
        let mut session = (session.is_causal && !stranded.is_empty()).then(|| session.clone())?;
        self.watermarks.fold_session(&mut session);
        session.dots.iter().any(|dot| stranded.contains(&dot.origin.node)).then_some(session.hlc)
    }

    /// The token of a session that has given up its unresolved writes, if one of them is stranded.
    pub fn without_stranded_writes(&self, token: &[u8]) -> Option<String> {
        let session = (!self.conditions.stranded.is_empty()).then(|| self.key.open_all(token).ok())??;
        self.token_if_stranded(&session)
    }

    fn token_if_stranded(&self, session: &Session) -> Option<String> {
        let time = self.time_if_stranded(session)?;
        Some(self.key.seal(&Session { is_causal: true, ..Session::at(time) }))
    }

    /// Whether a strong request should not wait for its session. A client that has set a deadline
    /// or a ladder gets the wait that it has asked for.
    pub(crate) fn waits_in_vain(&self, Record { body, session, .. }: &Record) -> bool {
        body.deadline_ms.is_none()
            && body.ladder.steps().len() == 1
            && self.time_if_stranded(session).is_some()
    }

    /// Names stranded writes as the cause of a request's failure, if its session has any.
    pub(super) fn explain(&self, failure: &mut Failure, session: &Session) {
        if matches!(failure.kind, ErrorKind::NoQuorum | ErrorKind::Behind)
            && let Some(token) = self.token_if_stranded(session)
        {
            failure.message = stranded_message(&token);
        }
    }
}
