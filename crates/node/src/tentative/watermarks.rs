//! The watermarks of all origins, by which dots leave sessions.
//!
//! By a watermark, all writes of an origin up to *n* are resolved, at times up to *t*. So the time
//! *t* replaces a dot up to *n*. In a healthy cluster sessions have no dots for longer than
//! milliseconds (`docs/internals/protocol.md`, *Watermarks*).
//!
//! Some older watermarks are kept too, because a dot becomes the time of the earliest one that
//! covers it. With the newest alone, a reader would depend on everything that the key's origin did
//! since, on any shard. A replica that is cut off, and lacks nothing of what was read, would then
//! answer `BEHIND`.
//!
//! Invariants: no watermark leaves anything out, as its origin made it. Of two watermarks the one
//! with the larger number counts, whichever came last.
//!
//! Not here: how an origin makes its own (`tentative::own_watermark`).

use proto::hlc::Timestamp;
use proto::limits::MAX_FOLDS_OF_ORIGIN;
use proto::session::Session;
use proto::tentative::{Dot, Dots, Origin, Watermark};
use std::collections::BTreeMap;

/// The watermarks of each origin, with rising numbers.
#[derive(Clone, Debug, Default)]
pub struct Folds(BTreeMap<Origin, Vec<Watermark>>);

impl Folds {
    /// Takes a watermark in. Returns whether it is news.
    pub fn learn(&mut self, watermark: Watermark) -> bool {
        let words = self.0.entry(watermark.origin).or_default();
        if watermark.number <= words.last().map_or(0, |newest| newest.number) {
            return false;
        }
        words.push(watermark);
        thin_out(words, MAX_FOLDS_OF_ORIGIN);
        true
    }

    /// The number of an origin's newest watermark; 0 if it has none.
    pub(super) fn newest_of(&self, origin: Origin) -> u64 {
        self.0.get(&origin).and_then(|words| words.last()).map_or(0, |newest| newest.number)
    }

    /// The newest watermark of each origin.
    pub fn newest(&self) -> impl Iterator<Item = Watermark> + '_ {
        self.0.values().filter_map(|words| words.last()).copied()
    }

    /// The time that replaces a dot, if a watermark covers it.
    fn time_of(&self, dot: &Dot) -> Option<Timestamp> {
        let words = self.0.get(&dot.origin)?;
        let first = words.partition_point(|watermark| watermark.number < dot.number);
        words.get(first).map(|watermark| watermark.at)
    }

    /// Whether watermarks cover all of these dots.
    pub(crate) fn cover(&self, dots: &Dots) -> bool {
        dots.iter().all(|dot| self.time_of(&dot).is_some())
    }

    /// Removes the dots that a watermark covers. Returns the time that replaces them.
    pub fn fold(&self, dots: &mut Dots) -> Timestamp {
        let mut latest = Timestamp::ZERO;
        dots.retain(|dot| match self.time_of(dot) {
            Some(at) => {
                latest = latest.max(at);
                false
            }
            None => true,
        });
        latest
    }

    /// The same for a session.
    pub fn fold_session(&self, session: &mut Session) {
        if !session.dots.is_empty() {
            let at = self.fold(&mut session.dots);
            session.see(at);
        }
    }
}

/// If there are more than `most`, every other one goes, but never the newest. So the older they
/// are, the further they are apart.
pub(super) fn thin_out<T>(words: &mut Vec<T>, most: usize) {
    if words.len() > most {
        let newest = words.len() - 1;
        let mut at = 0;
        words.retain(|_| {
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
    fn a_decided_dot_becomes_the_time_of_its_decision() {
        let mut watermarks = Folds::default();
        assert!(watermarks.learn(fold(5, 50)));
        assert!(!watermarks.learn(fold(4, 99)), "an old word, come late");
        let mut session = Session::at(Timestamp(10));
        session.dots.add(dot(1, 6));
        session.dots.add(dot(2, 1));
        watermarks.fold_session(&mut session);
        assert_eq!((session.hlc, session.dots.len()), (Timestamp(10), 2), "not decided yet");
        assert!(watermarks.learn(fold(6, 60)));
        watermarks.fold_session(&mut session);
        let left: Dots = [dot(2, 1)].into_iter().collect();
        assert_eq!(session, Session { hlc: Timestamp(60), dots: left }, "another origin's stays");
    }

    #[test]
    fn the_first_word_that_covers_a_dot_says_its_time_and_the_newest_is_never_thinned_out() {
        let mut watermarks = Folds::default();
        let last = 10 * MAX_FOLDS_OF_ORIGIN as u64;
        for number in 1..=last {
            assert!(watermarks.learn(fold(number, 10 * number)));
            assert_eq!(watermarks.newest().collect::<Vec<_>>(), [fold(number, 10 * number)]);
            assert!(watermarks.0[&origin(1)].len() <= MAX_FOLDS_OF_ORIGIN);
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
