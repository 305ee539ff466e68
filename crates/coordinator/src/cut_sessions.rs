//! Keeps sessions from getting ahead of the node's cut (`weak::stable`).
//!
//! The time that replaces a resolved dot may be later than the cut. So a session keeps such a dot
//! until the cut has passed that time, unless a request needs the time: a strong write, a read of
//! the newest state, or one whose dots would not fit in a token.
//!
//! Sequential reads use the cut on a connection that has made a causal request, and on an isolated
//! node. All others read the newest state.

use crate::Coordinator;
use instruments::Planted;
use proto::command::InSession;
use proto::hlc::Timestamp;
use proto::ids::ConnectionId;
use proto::level::Level;

/// What the coordinator knows about the node's cut.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct KnownCut {
    /// `None` unless requests use it.
    time: Option<Timestamp>,
    is_isolated: bool,
}

impl Coordinator {
    /// Records the time of the node's cut, and whether the node lacks a quorum.
    pub fn follow_cut(&mut self, time: Option<Timestamp>, is_isolated: bool) {
        self.cut = KnownCut { time, is_isolated };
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
        self.cut.time.is_some()
            && match level {
                Level::Causal => true,
                Level::Sequential => self.cut.is_isolated || self.is_causal(id),
                Level::Linearizable | Level::Eventual => false,
            }
    }

    /// The latest time that may replace a dot of a session that is to stay within the cut.
    pub(super) fn fold_limit(&self) -> Option<Timestamp> {
        self.cut.time.filter(|_| !self.planted.is(Planted::FoldAheadOfCut))
    }

    /// The same for a request in flight, at its current level.
    pub(super) fn fold_limit_of(&self, flight: u64) -> Option<Timestamp> {
        let (limit, flight) = (self.fold_limit()?, self.in_flight.get(&flight)?);
        let level = flight.ladder_position.level();
        (level == Level::Eventual || self.uses_cut(flight.connection, level)).then_some(limit)
    }
}
