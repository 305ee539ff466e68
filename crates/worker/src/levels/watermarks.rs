//! The watermarks of all origins, which remove dots from sessions.
//!
//! A watermark states that all writes of an origin up to *n* are resolved, at times up to *t*, so
//! the time *t* replaces any dot up to *n*. In a healthy cluster, sessions keep dots only for
//! milliseconds (`docs/internals/weak-writes.md`, *Watermarks*).
//!
//! Some older watermarks are kept too, because a dot is replaced by the time of the earliest one
//! that covers it. With only the newest, a reader would depend on all later writes of the key's
//! origin, on any shard. A partitioned replica that has everything that was read would then return
//! `BEHIND`.
//!
//! Invariants: a watermark has no gaps. Of two watermarks, the one with the higher number wins,
//! regardless of arrival order.
//!
//! `tentative::own_watermark` computes this node's watermark.

use crate::limits::MAX_WATERMARKS_PER_ORIGIN;
use maps::SmallMap;
use proto::hlc::Timestamp;
use proto::log::tentative::{Dot, Dots, Origin, Watermark};
use proto::request::session::Session;

/// The watermarks of each origin, in ascending order.
#[derive(Clone, Debug, Default)]
pub struct Watermarks(SmallMap<Origin, Vec<Watermark>>);

impl Watermarks {
    /// Adds a watermark. Returns whether it is newer than the known ones.
    pub fn learn(&mut self, watermark: Watermark) -> bool {
        let watermarks = self.0.entry(watermark.origin).or_default();
        if watermark.number <= watermarks.last().map_or(0, |newest| newest.number) {
            return false;
        }
        watermarks.push(watermark);
        thin_out(watermarks, MAX_WATERMARKS_PER_ORIGIN);
        true
    }

    /// The number of an origin's newest watermark; 0 if it has none.
    pub fn newest_of(&self, origin: Origin) -> u64 {
        self.0.get(&origin).and_then(|watermarks| watermarks.last()).map_or(0, |newest| newest.number)
    }

    /// The newest watermark of each origin.
    pub fn newest(&self) -> impl Iterator<Item = Watermark> + '_ {
        self.0.values().filter_map(|watermarks| watermarks.last()).copied()
    }

    /// The newest watermark of each origin whose time is no later than this.
    pub fn newest_by(&self, at: Timestamp) -> impl Iterator<Item = Watermark> + '_ {
        self.0.values().filter_map(move |watermarks| watermarks.iter().rfind(|it| it.at <= at)).copied()
    }

    /// The time that replaces a dot, if a watermark covers it.
    fn time_of(&self, dot: &Dot) -> Option<Timestamp> {
        let watermarks = self.0.get(&dot.origin)?;
        let first = watermarks.partition_point(|watermark| watermark.number < dot.number);
        watermarks.get(first).map(|watermark| watermark.at)
    }

    /// Whether watermarks cover all of these dots.
    pub fn cover(&self, dots: &Dots) -> bool {
        dots.iter().all(|dot| self.time_of(&dot).is_some())
    }

    /// Removes the dots that a watermark covers. Returns the time that replaces them.
    pub fn fold(&self, dots: &mut Dots) -> Timestamp {
        self.fold_until(dots, None)
    }

    /// Removes the dots that a watermark covers, but keeps those whose time would be later than the
    /// node's `cut`, if it has one. Returns the time that replaces the removed ones.
    pub fn fold_until(&self, dots: &mut Dots, cut: Option<Timestamp>) -> Timestamp {
        let mut latest = Timestamp::ZERO;
        dots.retain(|dot| match self.time_of(dot).filter(|at| cut.is_none_or(|cut| *at <= cut)) {
            Some(at) => {
                latest = latest.max(at);
                false
            }
            None => true,
        });
        latest
    }

    /// Like `fold`, for a session.
    pub fn fold_session(&self, session: &mut Session) {
        self.fold_session_until(session, None);
    }

    /// Like `fold_until`, for a session.
    pub fn fold_session_until(&self, session: &mut Session, cut: Option<Timestamp>) {
        if !session.dots.is_empty() {
            let at = self.fold_until(&mut session.dots, cut);
            session.see(at);
        }
    }
}

/// If there are more than `most`, drops every second item but keeps the newest, so that older items
/// are spaced further apart.
fn thin_out(watermarks: &mut Vec<Watermark>, most: usize) {
    if watermarks.len() > most {
        let newest = watermarks.len() - 1;
        let mut at = 0;
        watermarks.retain(|_| {
            at += 1;
            (newest + 1 - at).is_multiple_of(2)
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::ids::NodeId;

    fn origin(node: u64) -> Origin {
        Origin::first_of(NodeId(node))
    }

    fn fold(number: u64, at: u64) -> Watermark {
        Watermark { origin: origin(1), number, at: Timestamp(at) }
    }

    fn dot(node: u64, number: u64) -> Dot {
        Dot { origin: origin(node), number }
    }

    #[test]
    fn a_resolved_dot_becomes_the_time_of_its_resolution() {
        let mut watermarks = Watermarks::default();
        assert!(watermarks.learn(fold(5, 50)));
        assert!(!watermarks.learn(fold(4, 99)), "an older watermark that arrived late");
        let mut session = Session::at(Timestamp(10));
        session.dots.add(dot(1, 6));
        session.dots.add(dot(2, 1));
        watermarks.fold_session(&mut session);
        assert_eq!((session.hlc, session.dots.len()), (Timestamp(10), 2), "not resolved yet");
        assert!(watermarks.learn(fold(6, 60)));
        watermarks.fold_session(&mut session);
        let left: Dots = [dot(2, 1)].into_iter().collect();
        assert_eq!(session, Session::new(Timestamp(60), left), "another origin's stays");
    }

    #[test]
    fn the_earliest_covering_watermark_gives_the_time_and_the_newest_is_always_kept() {
        let mut watermarks = Watermarks::default();
        let last = 10 * MAX_WATERMARKS_PER_ORIGIN as u64;
        for number in 1..=last {
            assert!(watermarks.learn(fold(number, 10 * number)));
            assert_eq!(watermarks.newest().collect::<Vec<_>>(), [fold(number, 10 * number)]);
            assert!(watermarks.0[&origin(1)].len() <= MAX_WATERMARKS_PER_ORIGIN);
        }
        for number in 1..=last {
            let at = watermarks.fold(&mut [dot(1, number)].into_iter().collect());
            assert!((10 * number..=10 * last).contains(&at.0), "{number} at {at:?}");
        }
        assert_eq!(watermarks.fold(&mut [dot(1, last)].into_iter().collect()), Timestamp(10 * last));
        let old = watermarks.fold(&mut [dot(1, 1)].into_iter().collect());
        assert!(old < Timestamp(5 * last), "{old:?}");
    }
}
