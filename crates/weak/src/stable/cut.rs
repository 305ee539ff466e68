//! A node's cut, and the lens through which one request sees its shard.

use instruments::Planted;
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::log::tentative::{Dot, Dots, Operation, Origin};
use proto::request::session::Session;
use worker::levels::{Cut, are_within};

/// What one request may see.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Lens {
    time: Timestamp,
    /// The dots whose writes it may see. `None` if it is ahead of the cut, and so sees all.
    bound: Option<Dots>,
    cut: Cut,
    own: Origin,
    /// Whether all sessions that the cut covers have this lens.
    is_shared: bool,
    /// Whether the cut's coverage holds for the shard.
    is_reported: bool,
    planted: Planted,
}

impl Lens {
    /// The lens of a session on a shard that cannot be read before the time `base`.
    pub(super) fn new(
        cut: &Cut,
        session: &Session,
        id: GroupId,
        base: Timestamp,
        own: Origin,
        planted: Planted,
    ) -> Lens {
        let time = cut.time.max(base).max(session.hlc);
        let mut bound = cut.dots.clone();
        if !planted.is(Planted::SessionDotsHidden) {
            for dot in session.dots.iter().filter(|dot| dot.origin != own) {
                bound.add(dot);
            }
        }
        let is_shared = time == cut.time.max(base) && bound == cut.dots;
        let bound = (time <= cut.horizon && !planted.is(Planted::UnstableWriteShown)).then_some(bound);
        Lens { time, bound, cut: cut.clone(), own, is_shared, is_reported: cut.shards.contains(id), planted }
    }

    /// The time at which the request reads the committed state.
    pub(crate) fn time(&self) -> Timestamp {
        self.time
    }

    /// The cut that it is based on.
    pub(crate) fn cut(&self) -> &Cut {
        &self.cut
    }

    /// Whether other requests are likely to have the same lens.
    pub(crate) fn is_shared(&self) -> bool {
        self.is_shared
    }

    /// The number up to which the request may see an origin's writes.
    pub(crate) fn last_of(&self, origin: Origin) -> u64 {
        match &self.bound {
            Some(bound) if origin != self.own => bound.of(origin),
            _ => u64::MAX,
        }
    }

    /// Whether the request may see what was written in a session with this time and these dots.
    pub(crate) fn allows(&self, time: Timestamp, dots: &Dots) -> bool {
        (time <= self.time || self.planted.is(Planted::LaterWriteShown))
            && self.bound.as_ref().is_none_or(|bound| are_within(dots, bound, self.own))
    }

    /// Whether the request may see a tentative write.
    pub(crate) fn shows(&self, write: &Operation) -> bool {
        write.dot.number <= self.last_of(write.dot.origin) && self.allows(write.dep_hlc, &write.dots)
    }

    /// The time that a session joins for a version that the request has seen. A batch and a
    /// deletion in the same slot can make that later than the request's own time.
    pub(crate) fn cap(&self, version: Timestamp) -> Timestamp {
        if self.planted.is(Planted::VersionNotCapped) { version } else { version.min(self.time) }
    }

    /// Reduces the dots of a whole shard or slot to those that the request can have seen.
    pub(crate) fn cap_dots(&self, dots: &Dots) -> Dots {
        dots.iter().map(|dot| Dot { number: dot.number.min(self.last_of(dot.origin)), ..dot }).collect()
    }

    /// Those of these dots that the cut does not vouch for.
    pub(crate) fn unstable(&self, dots: &Dots) -> Dots {
        dots.iter().filter(|dot| !self.is_reported || dot.number > self.cut.covered.of(dot.origin)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::ids::NodeId;
    use worker::levels::meet;

    fn dots(all: &[(u64, u64)]) -> Dots {
        all.iter().map(|&(node, number)| Dot { origin: Origin::first_of(NodeId(node)), number }).collect()
    }

    fn lens(session: &Session) -> Lens {
        let cut =
            Cut { time: Timestamp(10), dots: dots(&[(2, 5)]), horizon: Timestamp(11), ..Cut::default() };
        Lens::new(&cut, session, GroupId(1), Timestamp(3), Origin::first_of(NodeId(1)), Planted::Nothing)
    }

    #[test]
    fn a_session_within_the_cut_sees_stable_and_own_writes() {
        let lens = lens(&Session::new(Timestamp(7), dots(&[(1, 99), (2, 4)])));
        assert!(lens.is_shared() && lens.time() == Timestamp(10));
        assert!(lens.allows(Timestamp(10), &dots(&[(1, 500), (2, 5)])));
        assert!(!lens.allows(Timestamp(11), &Dots::NONE));
        assert!(!lens.allows(Timestamp(1), &dots(&[(2, 6)])) && !lens.allows(Timestamp(1), &dots(&[(3, 1)])));
    }

    #[test]
    fn a_session_ahead_of_the_cut_sees_what_it_depends_on() {
        let by_dots = lens(&Session::new(Timestamp(7), dots(&[(2, 8)])));
        assert!(!by_dots.is_shared() && by_dots.allows(Timestamp(10), &dots(&[(2, 8)])));
        assert!(!by_dots.allows(Timestamp(10), &dots(&[(2, 9)])));
        let by_time = lens(&Session::at(Timestamp(12)));
        assert!(!by_time.is_shared() && by_time.allows(Timestamp(12), &dots(&[(3, 9)])));
    }

    #[test]
    fn a_session_that_has_seen_a_region_peers_cut_is_not_ahead() {
        let lens = lens(&Session::at(Timestamp(11)));
        assert!(lens.allows(Timestamp(11), &dots(&[(2, 5)])) && !lens.allows(Timestamp(1), &dots(&[(2, 6)])));
    }

    #[test]
    fn an_origin_that_one_shard_lacks_is_not_stable() {
        assert_eq!(meet(&dots(&[(1, 3), (2, 9)]), &dots(&[(2, 4), (3, 1)])), dots(&[(2, 4)]));
    }
}
