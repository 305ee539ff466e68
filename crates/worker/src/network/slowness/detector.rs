//! Decides which peers this node reports as slow.
//!
//! The *baseline* is the round trip within which this node reaches a majority of the members. A
//! peer is slow if its round trip exceeds that both by a factor and by a margin. So no peer is slow
//! if all links are, or for a node that is slow itself. The members are those of this node's
//! region; without regions, slowness cannot be told from distance.
//!
//! A report starts after `ONSET` of uninterrupted slowness. It ends once the peer has stayed below
//! a lower threshold for its *hold*, which doubles with each relapse. Without a measurement a peer
//! is not slow.
//!
//! Invariant: at most a minority of the members is reported. A further slow peer waits until a
//! report ends, so slowness that moves between nodes cannot bypass the hold.

use super::minority;
use maps::SmallMap;
use proto::ids::NodeId;
use proto::time::Mono;
use std::time::Duration;

/// A peer becomes slow at this threshold.
const SLOW: Threshold = Threshold { factor: 4, margin: Duration::from_millis(50) };
/// A reported peer remains slow at this one.
const STILL_SLOW: Threshold = Threshold { factor: 3, margin: Duration::from_millis(25) };
/// How long a peer must be slow before it is reported.
const ONSET: Duration = Duration::from_secs(5);
const MIN_HOLD: Duration = Duration::from_secs(20);
const MAX_HOLD: Duration = Duration::from_secs(300);
/// A report that starts within this time after the previous one has ended is a relapse.
const RELAPSE_WINDOW: Duration = Duration::from_secs(900);

/// How far a round trip must exceed the baseline.
struct Threshold {
    factor: u32,
    margin: Duration,
}

impl Threshold {
    fn is_reached(&self, round_trip: Duration, baseline: Duration) -> bool {
        round_trip >= (baseline * self.factor).max(baseline + self.margin)
    }
}

/// The round trip to the farthest peer of the nearest majority, if a majority is measured.
fn baseline(round_trips: &[(NodeId, Option<Duration>)]) -> Option<Duration> {
    let mut measured: Vec<Duration> = round_trips.iter().filter_map(|(_, round_trip)| *round_trip).collect();
    measured.sort_unstable();
    // This node is part of the majority.
    let needed_peers = round_trips.len().div_ceil(2);
    measured.get(needed_peers.checked_sub(1)?).copied()
}

#[derive(Clone, Copy, Debug, Default)]
enum State {
    #[default]
    Normal,
    /// Slow without interruption, and not reported yet.
    Suspected { since: Mono },
    /// Reported until its hold has passed after `last_slow`.
    Reported { last_slow: Mono },
}

/// The state of one peer.
#[derive(Debug, Default)]
struct Peer {
    state: State,
    /// The hold of its current or latest report.
    hold: Duration,
    /// When its latest report ended.
    released: Option<Mono>,
}

impl Peer {
    fn is_reported(&self) -> bool {
        matches!(self.state, State::Reported { .. })
    }

    fn observe(&mut self, is_slow: bool, now: Mono) {
        match (self.state, is_slow) {
            (State::Normal, true) => self.state = State::Suspected { since: now },
            (State::Suspected { .. }, false) => self.state = State::Normal,
            (State::Reported { .. }, true) => self.state = State::Reported { last_slow: now },
            (State::Reported { last_slow }, false) if now - last_slow >= self.hold => self.release(now),
            _ => {}
        }
    }

    fn is_due(&self, now: Mono) -> bool {
        matches!(self.state, State::Suspected { since } if now - since >= ONSET)
    }

    fn report(&mut self, now: Mono) {
        let is_relapse = self.released.is_some_and(|released| now - released < RELAPSE_WINDOW);
        self.hold = if is_relapse { (self.hold * 2).min(MAX_HOLD) } else { MIN_HOLD };
        self.state = State::Reported { last_slow: now };
    }

    fn release(&mut self, now: Mono) {
        self.state = State::Normal;
        self.released = Some(now);
    }
}

/// Finds the members that are slow for this node. Only the first worker has one.
#[derive(Debug, Default)]
pub struct Detector {
    peers: SmallMap<NodeId, Peer>,
}

impl Detector {
    /// Takes the current round trip to every other member; `None` if there is no usable one.
    pub fn observe(&mut self, round_trips: &[(NodeId, Option<Duration>)], now: Mono) {
        self.peers.retain(|node, _| round_trips.iter().any(|(member, _)| member == node));
        let baseline = baseline(round_trips);
        for (node, round_trip) in round_trips {
            let peer = self.peers.entry(*node).or_default();
            let threshold = if peer.is_reported() { STILL_SLOW } else { SLOW };
            let is_slow = round_trip.zip(baseline).is_some_and(|(own, base)| threshold.is_reached(own, base));
            peer.observe(is_slow, now);
        }
        let limit = self.limit();
        let reported = self.reported().count();
        let due = self.peers.values_mut().filter(|peer| peer.is_due(now));
        due.take(limit.saturating_sub(reported)).for_each(|peer| peer.report(now));
        // The limit falls when members leave.
        let excess = self.peers.values_mut().filter(|peer| peer.is_reported()).skip(limit);
        excess.for_each(|peer| peer.release(now));
    }

    /// The peers that this node reports as slow.
    pub fn reported(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.peers.iter().filter(|(_, peer)| peer.is_reported()).map(|(node, _)| *node)
    }

    fn limit(&self) -> usize {
        minority(self.peers.len() + 1)
    }
}

#[cfg(debug_assertions)]
impl Detector {
    /// Panics if an invariant of this type is violated.
    pub fn check_invariants(&self) {
        assert!(self.reported().count() <= self.limit(), "more than a minority is reported as slow");
        for (node, peer) in self.peers.iter().filter(|(_, peer)| peer.is_reported()) {
            assert!((MIN_HOLD..=MAX_HOLD).contains(&peer.hold), "node {node} has a hold of {:?}", peer.hold);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Stands for a peer without a measurement.
    const SILENT: u64 = u64::MAX;

    /// The detector of node 1, which observes once a second.
    #[derive(Default)]
    struct Observer {
        detector: Detector,
        now: Mono,
    }

    impl Observer {
        /// Observes these round trips to the nodes from 2 on. Returns the reported nodes.
        fn run(&mut self, seconds: u64, round_trips_ms: &[u64]) -> Vec<u64> {
            let measured = |ms: &u64| (*ms != SILENT).then(|| Duration::from_millis(*ms));
            let round_trips: Vec<_> = (2..).map(NodeId).zip(round_trips_ms.iter().map(measured)).collect();
            for _ in 0..seconds {
                self.now = self.now + Duration::from_secs(1);
                self.detector.observe(&round_trips, self.now);
                #[cfg(debug_assertions)]
                self.detector.check_invariants();
            }
            self.detector.reported().map(|node| node.0).collect()
        }

        /// Makes node 3 slow until it is reported. Returns for how many seconds that outlasts it.
        fn hold_s(&mut self) -> usize {
            assert_eq!(self.run(6, &[1, 300]), [3]);
            (1..1_000).find(|_| self.run(1, &[1, 1]).is_empty()).expect("the report ends")
        }
    }

    #[test]
    fn a_peer_is_slow_by_a_factor_and_a_margin_above_the_nearest_majority() {
        let cases: [(&[u64], &[u64]); 12] = [
            (&[1, 51], &[3]),
            (&[1, 50], &[]),
            (&[70, 280], &[3]),
            (&[70, 279], &[]),
            (&[300, 300], &[]),
            (&[SILENT, 300], &[]),
            (&[300], &[]),
            (&[], &[]),
            (&[1, 300, 300], &[]),
            (&[300, 1, 300, 1], &[2, 4]),
            (&[300, 1, 300, 300], &[]),
            (&[SILENT, 1, 300, 1], &[4]),
        ];
        for (round_trips_ms, slow) in cases {
            assert_eq!(Observer::default().run(60, round_trips_ms), slow, "{round_trips_ms:?}");
        }
    }

    #[test]
    fn an_interruption_restarts_the_onset() {
        let mut observer = Observer::default();
        for interruption in [1, SILENT, 1] {
            assert!(observer.run(5, &[1, 300]).is_empty());
            assert!(observer.run(1, &[1, interruption]).is_empty());
        }
        assert_eq!(observer.run(6, &[1, 300]), [3]);
    }

    #[test]
    fn a_report_lasts_while_the_peer_is_near_the_threshold_or_slow_at_times() {
        let mut observer = Observer::default();
        observer.run(6, &[1, 60]);
        assert_eq!(observer.run(100, &[1, 30]), [3]);
        for _ in 0..5 {
            assert_eq!(observer.run(19, &[1, 1]), [3]);
            observer.run(1, &[1, 60]);
        }
        assert!(observer.run(20, &[1, 20]).is_empty());
    }

    #[test]
    fn the_hold_doubles_with_each_relapse_and_is_reset_after_a_long_time_without_one() {
        let mut observer = Observer::default();
        assert_eq!([(); 6].map(|()| observer.hold_s()), [20, 40, 80, 160, 300, 300]);
        observer.run(RELAPSE_WINDOW.as_secs(), &[1, 1]);
        assert_eq!(observer.hold_s(), 20);
    }

    #[test]
    fn a_further_slow_peer_waits_while_a_minority_is_reported() {
        let mut observer = Observer::default();
        observer.run(6, &[1, 300]);
        assert_eq!(observer.run(19, &[300, 1]), [3]);
        assert_eq!(observer.run(1, &[300, 1]), [2]);
    }

    #[test]
    fn reports_end_when_members_leave() {
        let mut observer = Observer::default();
        assert_eq!(observer.run(6, &[300, 300, 1, 1]), [2, 3]);
        assert_eq!(observer.run(1, &[300, 300, 1]), [2]);
        assert_eq!(observer.run(6, &[300, 1, 1, 1, 300]), [2, 6]);
        assert_eq!(observer.run(1, &[300, 1, 1, 1]), [2]);
    }
}
