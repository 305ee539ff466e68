//! Decides which peers this node reports as slow.
//!
//! A report starts when a peer's slowness has become persistent (`suspicion`). It ends once the
//! peer has not been slow for its *hold*, which doubles with each relapse.
//!
//! Invariant: at most a minority of the members is reported. A further slow peer takes the place of
//! one that has recovered and is only held, and waits if there is none.

use super::minority;
use super::suspicion::{RECOVERY, Suspicion};
use maps::SmallMap;
use proto::ids::NodeId;
use proto::peer::{SlowCause, SlowPeer};
use proto::time::Mono;
use std::time::Duration;

const MIN_HOLD: Duration = Duration::from_secs(20);
const MAX_HOLD: Duration = Duration::from_secs(300);
/// A report that starts within this time after the previous one has ended is a relapse.
const RELAPSE_WINDOW: Duration = Duration::from_secs(900);

/// The state of one peer.
#[derive(Debug, Default)]
struct Peer {
    suspicion: Suspicion,
    /// Why and when it was last slow, while it is reported. Once it has recovered, only persistent
    /// slowness counts here again.
    report: Option<(SlowCause, Mono)>,
    /// Its last slow moment, from which the hold counts.
    held_since: Mono,
    /// The hold of its current or latest report.
    hold: Duration,
    /// When its latest report ended.
    released: Option<Mono>,
}

impl Peer {
    fn is_reported(&self) -> bool {
        self.report.is_some()
    }

    fn has_recovered(&self, now: Mono) -> bool {
        self.report.is_some_and(|(_, last_slow)| now - last_slow >= RECOVERY)
    }

    /// Returns the cause for which a report is due.
    fn observe(&mut self, cause: Option<SlowCause>, now: Mono) -> Option<SlowCause> {
        let is_persistent = self.suspicion.observe(cause.is_some(), now);
        if cause.is_some() {
            self.held_since = now;
        }
        match (self.report, cause) {
            (None, _) if is_persistent => return cause,
            (None, _) => {}
            (Some(_), Some(_)) if self.has_recovered(now) && !is_persistent => {}
            // A starved CPU, for example, also shows as a long round trip now and then.
            (Some((known, last_slow)), Some(cause)) if cause > known && now - last_slow < RECOVERY / 2 => {}
            (Some(_), Some(cause)) => self.report = Some((cause, now)),
            (Some(_), None) if now - self.held_since >= self.hold => self.release(now),
            (Some(_), None) => {}
        }
        None
    }

    fn report(&mut self, cause: SlowCause, now: Mono) {
        let is_relapse = self.released.is_some_and(|released| now - released < RELAPSE_WINDOW);
        self.hold = if is_relapse { (self.hold * 2).min(MAX_HOLD) } else { MIN_HOLD };
        self.report = Some((cause, now));
    }

    fn release(&mut self, now: Mono) {
        *self = Peer { hold: self.hold, released: Some(now), ..Peer::default() };
    }
}

/// Finds the members that are slow for this node. Only the first worker has one.
#[derive(Debug, Default)]
pub struct Detector {
    peers: SmallMap<NodeId, Peer>,
}

impl Detector {
    /// Takes every other member that is compared, with the reason why it is slow at this moment.
    pub fn observe(&mut self, causes: &[(NodeId, Option<SlowCause>)], now: Mono) {
        self.peers.retain(|node, _| causes.iter().any(|(member, _)| member == node));
        let limit = minority(causes.len() + 1);
        let observe = |(node, cause): &(NodeId, Option<SlowCause>)| {
            Some((*node, self.peers.entry(*node).or_default().observe(*cause, now)?))
        };
        let due: Vec<(NodeId, SlowCause)> = causes.iter().filter_map(observe).collect();
        let lacking = (self.reported(now).count() + due.len()).saturating_sub(limit);
        let recovered = self.peers.values_mut().filter(|peer| peer.has_recovered(now));
        for peer in recovered.take(lacking) {
            peer.release(now);
        }
        let room = limit.saturating_sub(self.reported(now).count());
        for (node, cause) in due.into_iter().take(room) {
            self.peers.entry(node).or_default().report(cause, now);
        }
        // The limit falls when members leave.
        let excess = self.peers.values_mut().filter(|peer| peer.is_reported()).skip(limit);
        for peer in excess {
            peer.release(now);
        }
    }

    /// Why this node reports a peer as slow, unless it has seen it recover.
    pub fn lasting_cause(&self, node: NodeId, now: Mono) -> Option<SlowCause> {
        let (cause, _) = self.peers.get(&node).filter(|peer| !peer.has_recovered(now))?.report?;
        Some(cause)
    }

    /// The peers that it reports.
    pub fn reported(&self, now: Mono) -> impl Iterator<Item = SlowPeer> + '_ {
        self.peers.iter().filter_map(move |(node, peer)| {
            let (cause, _) = peer.report?;
            Some(SlowPeer { node: *node, cause, has_recovered: peer.has_recovered(now) })
        })
    }
}

#[cfg(debug_assertions)]
impl Detector {
    /// Panics if an invariant of this type is violated.
    pub fn check_invariants(&self) {
        let reported = self.reported(Mono::default()).count();
        assert!(reported <= minority(self.peers.len() + 1), "more than a minority is reported as slow");
        for (node, peer) in self.peers.iter().filter(|(_, peer)| peer.is_reported()) {
            assert!((MIN_HOLD..=MAX_HOLD).contains(&peer.hold), "node {node} has a hold of {:?}", peer.hold);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SLOW: Option<SlowCause> = Some(SlowCause::Disk);

    /// The detector of node 1, which observes once a second.
    #[derive(Default)]
    struct Observer {
        detector: Detector,
        now: Mono,
    }

    impl Observer {
        /// Observes these causes at the nodes from 2 on. Returns the reported nodes.
        fn run(&mut self, seconds: u64, causes: &[Option<SlowCause>]) -> Vec<u64> {
            let causes: Vec<_> = (2..).map(NodeId).zip(causes.iter().copied()).collect();
            for _ in 0..seconds {
                self.now = self.now + Duration::from_secs(1);
                self.detector.observe(&causes, self.now);
                #[cfg(debug_assertions)]
                self.detector.check_invariants();
            }
            self.detector.reported(self.now).map(|peer| peer.node.0).collect()
        }

        /// Makes node 3 slow until it is reported. Returns for how many seconds that outlasts it.
        fn hold_s(&mut self) -> usize {
            assert_eq!(self.run(6, &[None, SLOW]), [3]);
            (1..1_000).find(|_| self.run(1, &[None, None]).is_empty()).expect("the report ends")
        }

        fn first_report(&self) -> (SlowCause, bool) {
            let peer = self.detector.reported(self.now).next().expect("a peer is reported");
            (peer.cause, peer.has_recovered)
        }
    }

    #[test]
    fn a_report_lasts_while_the_peer_is_slow_at_times() {
        let mut observer = Observer::default();
        assert!(observer.run(5, &[None, SLOW]).is_empty());
        for _ in 0..5 {
            observer.run(1, &[None, SLOW]);
            assert_eq!(observer.run(19, &[None, None]), [3]);
        }
        assert!(observer.run(1, &[None, None]).is_empty());
    }

    #[test]
    fn a_report_has_the_deepest_recent_cause_and_says_when_that_has_ended() {
        let mut observer = Observer::default();
        observer.run(6, &[None, Some(SlowCause::Cpu)]);
        observer.run(4, &[None, SLOW]);
        assert_eq!(observer.first_report(), (SlowCause::Cpu, false));
        observer.run(1, &[None, SLOW]);
        observer.run(9, &[None, None]);
        assert_eq!(observer.first_report(), (SlowCause::Disk, false));
        observer.run(1, &[None, None]);
        assert_eq!(observer.first_report(), (SlowCause::Disk, true));
    }

    #[test]
    fn the_hold_doubles_with_each_relapse_and_is_reset_after_a_long_time_without_one() {
        let mut observer = Observer::default();
        assert_eq!([(); 6].map(|()| observer.hold_s()), [20, 40, 80, 160, 300, 300]);
        observer.run(RELAPSE_WINDOW.as_secs(), &[None, None]);
        assert_eq!(observer.hold_s(), 20);
    }

    #[test]
    fn a_further_slow_peer_waits_only_until_a_reported_one_has_recovered() {
        let mut observer = Observer::default();
        observer.run(6, &[None, SLOW]);
        assert_eq!(observer.run(30, &[SLOW, SLOW]), [3]);
        assert_eq!(observer.run(9, &[SLOW, None]), [3]);
        assert_eq!(observer.run(1, &[SLOW, None]), [2]);
    }

    #[test]
    fn a_recovered_peer_is_blamed_again_only_for_persistent_slowness() {
        let mut observer = Observer::default();
        observer.run(6, &[None, SLOW]);
        observer.run(15, &[None, None]);
        observer.run(1, &[None, Some(SlowCause::PacketLoss)]);
        assert_eq!(observer.first_report(), (SlowCause::Disk, true));
        observer.run(2, &[None, Some(SlowCause::PacketLoss)]);
        assert_eq!(observer.first_report(), (SlowCause::PacketLoss, false));
    }

    #[test]
    fn reports_end_when_members_leave() {
        let mut observer = Observer::default();
        assert_eq!(observer.run(6, &[SLOW, SLOW, None, None]), [2, 3]);
        assert_eq!(observer.run(1, &[SLOW, SLOW, None]), [2]);
        assert_eq!(observer.run(6, &[SLOW, None, None, None, SLOW]), [2, 6]);
        assert_eq!(observer.run(1, &[SLOW, None, None, None]), [2]);
    }
}
