//! The measured round trip to each peer and the duration of this node's fsyncs, and the timeouts
//! that follow from them.
//!
//! Each announcement echoes the newest one that its sender has received. That gives about ten
//! samples a second, which include the time in queues and in both event loops. The mean and the
//! mean deviation are smoothed as in TCP (Jacobson 1988). The minimum covers only the last samples,
//! so it follows a new route within seconds, and ignores a single pause.
//!
//! A node that is paused just after it has read its clock dates the frames of the pause too early.
//! The samples of that turn are too short, and so is the one that each peer takes from its next
//! announcement. So a sample that is far below the minimum counts only once another confirms it.
//!
//! Frames to one peer arrive in order. So an echo also shows that everything sent before that
//! announcement has left the link: it has arrived, or it is lost.
//!
//! The first worker measures, and sends copies to its siblings. Safety never depends on them.

use super::resend_timer::MAX_BACKOFF;
use crate::time::Excused;
use maps::SmallMap;
use proto::ids::NodeId;
use proto::time::Mono;
use std::time::Duration;

/// The shortest wait for any reply.
const MIN_REPLY_TIMEOUT: Duration = Duration::from_millis(50);
/// The shortest wait for the result of a request, which may be queued behind others.
pub const MIN_REQUEST_TIMEOUT: Duration = Duration::from_millis(300);
/// The minimum covers between one and two times this many samples.
const SAMPLES_PER_PERIOD: u8 = 10;
/// A peer without a sample for this long no longer delays commits.
const SAMPLE_TTL: Duration = Duration::from_secs(3);
/// A peer that returns is assumed to catch up for as long as it was away, and at most this long.
const MAX_CATCH_UP: Duration = Duration::from_secs(60);

/// A peer's distance rises only if its round trip has grown by half, and by this much. So load does
/// not change which replica is the nearest.
const MIN_DETOUR: Duration = Duration::from_millis(5);
/// A sample that is more than this below the minimum needs a confirmation.
const MAX_UNCONFIRMED_FALL: Duration = Duration::from_millis(5);

/// The round trip to one peer.
#[derive(Clone, Copy, Debug)]
pub struct RoundTrip {
    pub mean: Duration,
    pub deviation: Duration,
    /// The newest sample.
    pub(crate) latest: Duration,
    /// The minimum of the previous period, and of the current one.
    minima: [Duration; 2],
    samples_in_period: u8,
    /// When the previous sample was taken, if it awaits a confirmation.
    fell_at: Option<Mono>,
    /// The shortest sample on the present route.
    distance: Duration,
    /// When this node sent the newest announcement that the peer has echoed.
    pub echoed: Mono,
    /// The excused time when that echo arrived.
    excused: Excused,
    /// Until when the peer may still lack what it missed in its last outage.
    catches_up_until: Mono,
}

impl RoundTrip {
    /// The shortest recent sample.
    pub fn minimum(&self) -> Duration {
        self.minima[0].min(self.minima[1])
    }

    /// The sample, or the minimum in its place while it is unconfirmed.
    fn confirmed(&mut self, sample: Duration, now: Mono) -> Duration {
        let is_fall = sample + MAX_UNCONFIRMED_FALL < self.minimum();
        let is_doubtful = is_fall && self.fell_at.is_none_or(|at| at == now);
        self.fell_at = is_doubtful.then_some(now);
        if is_doubtful { self.minimum() } else { sample }
    }

    fn record(&mut self, sample: Duration, echoed: Mono, now: Mono, excused: Excused) {
        let sample = self.confirmed(sample, now);
        // A slow command is no outage: all replicas run it, and none misses anything.
        let gap = (echoed - self.echoed).saturating_sub(excused - self.excused);
        self.excused = excused;
        if gap >= SAMPLE_TTL {
            self.catches_up_until = self.catches_up_until.max(echoed + gap.min(MAX_CATCH_UP));
        }
        self.deviation = (self.deviation * 3 + sample.abs_diff(self.mean)) / 4;
        self.mean = (self.mean * 7 + sample) / 8;
        self.latest = sample;
        self.echoed = echoed;
        self.samples_in_period = (self.samples_in_period + 1) % SAMPLES_PER_PERIOD;
        self.minima = match self.samples_in_period {
            0 => [self.minima[1], sample],
            _ => [self.minima[0], self.minima[1].min(sample)],
        };
        if !(self.distance..self.distance + MIN_DETOUR.max(self.distance / 2)).contains(&self.minimum()) {
            self.distance = self.minimum();
        }
    }

    fn upper_bound(&self) -> Duration {
        self.mean + 4 * self.deviation
    }
}

/// The measurements of one node. There is at most one entry for each member.
#[derive(Clone, Debug, Default)]
pub struct RoundTrips {
    peers: SmallMap<NodeId, RoundTrip>,
    /// The greatest minimum among the peers with a recent sample.
    farthest: Duration,
    /// The last fsyncs of the WAL, the newest first.
    fsyncs: [Duration; 3],
}

impl RoundTrips {
    /// Records that a peer has echoed the announcement that this node sent at `echoed`.
    pub fn record(&mut self, node: NodeId, sample: Duration, echoed: Mono, now: Mono, excused: Excused) {
        // A longer one measures an outage.
        let sample = sample.min(MAX_BACKOFF);
        match self.peers.get_mut(&node) {
            Some(known) if echoed <= known.echoed => return,
            Some(known) => known.record(sample, echoed, now, excused),
            None => {
                let first = RoundTrip {
                    mean: sample,
                    deviation: sample / 8,
                    latest: sample,
                    minima: [sample; 2],
                    samples_in_period: 0,
                    fell_at: None,
                    distance: sample,
                    echoed,
                    excused,
                    catches_up_until: Mono::default(),
                };
                self.peers.insert(node, first);
            }
        }
        let recent = self.peers.values().filter(|peer| now - peer.echoed < SAMPLE_TTL);
        self.farthest = recent.map(RoundTrip::minimum).max().unwrap_or_default();
    }

    /// Forgets the nodes that are no longer members.
    pub fn retain(&mut self, is_member: impl Fn(NodeId) -> bool) {
        self.peers.retain(|node, _| is_member(*node));
    }

    /// Records how long a WAL batch took to become durable.
    pub fn record_fsync(&mut self, took: Duration) {
        self.fsyncs = [took.min(MAX_BACKOFF), self.fsyncs[0], self.fsyncs[1]];
    }

    /// The median of the last three fsyncs, so a single stall does not count.
    pub fn fsync(&self) -> Duration {
        let [a, b, c] = self.fsyncs;
        a.min(b).max(a.max(b).min(c))
    }

    /// The round trip to a peer, once it is measured.
    pub fn of(&self, node: NodeId) -> Option<&RoundTrip> {
        self.peers.get(&node)
    }

    /// The round trip to a peer without any load, once it is measured.
    pub fn distance(&self, node: NodeId) -> Option<Duration> {
        self.of(node).map(|peer| peer.distance)
    }

    /// Whether a peer has recently returned from an outage, or has echoed nothing since one.
    pub fn may_be_catching_up(&self, node: NodeId) -> bool {
        self.of(node).is_some_and(|peer| {
            peer.echoed < peer.catches_up_until
                || self.peers.values().any(|other| other.echoed >= peer.echoed + SAMPLE_TTL)
        })
    }

    /// The shortest recent round trip to a node; zero for this node, and before the first sample.
    pub fn minimum(&self, node: NodeId) -> Duration {
        self.of(node).map_or(Duration::ZERO, RoundTrip::minimum)
    }

    /// The shortest recent round trip to the farthest peer that responds.
    pub fn farthest(&self) -> Duration {
        self.farthest
    }

    /// The shortest recent round trip to a peer, unless its samples have stopped arriving.
    pub fn current_minimum(&self, node: NodeId, now: Mono) -> Option<Duration> {
        self.of(node).filter(|peer| now - peer.echoed < SAMPLE_TTL + peer.minimum()).map(RoundTrip::minimum)
    }

    /// How long to wait for a reply that this node sends immediately.
    pub fn reply_timeout(&self, node: NodeId) -> Duration {
        self.of(node).map_or(Duration::ZERO, RoundTrip::upper_bound).clamp(MIN_REPLY_TIMEOUT, MAX_BACKOFF)
    }

    /// How long to wait for the immediate replies to a message to several nodes.
    pub fn broadcast_timeout(&self) -> Duration {
        MIN_REPLY_TIMEOUT + self.farthest
    }

    /// How long to wait for a reply that needs a commit. The leader's own round trips and disk are
    /// estimated by this node's. An entry may wait for the fsync in flight, and then for its own.
    pub fn commit_timeout(&self, node: NodeId) -> Duration {
        (self.reply_timeout(node) + self.farthest + 2 * self.fsync()).min(MAX_BACKOFF)
    }

    /// How long to wait for the result of a request that may also wait for other requests.
    pub fn request_timeout(&self, node: NodeId) -> Duration {
        self.commit_timeout(node).max(MIN_REQUEST_TIMEOUT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_may_be_catching_up_for_as_long_as_it_was_away() {
        let mut round_trips = RoundTrips::default();
        let mut echo = |node, seconds| {
            let at = Mono::default() + Duration::from_secs(seconds);
            round_trips.record(NodeId(node), Duration::ZERO, at, at, Excused::default());
            round_trips.may_be_catching_up(NodeId(2))
        };
        assert!(!echo(2, 1));
        assert!(!echo(3, 3));
        assert!(echo(3, 5), "it has echoed nothing for 4 s");
        assert!(echo(2, 5) && echo(2, 7));
        assert!(!echo(2, 9));
    }

    #[test]
    fn a_slow_command_is_no_outage() {
        let mut round_trips = RoundTrips::default();
        let mut excused = Excused::default();
        for seconds in [1, 9] {
            let at = Mono::default() + Duration::from_secs(seconds);
            round_trips.record(PEER, Duration::ZERO, at, at, excused);
            excused += Duration::from_secs(7);
        }
        assert!(!round_trips.may_be_catching_up(PEER));
    }

    const PEER: NodeId = NodeId(2);

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    /// Records samples that are 100 ms apart.
    fn record(round_trips: &mut RoundTrips, samples_ms: impl IntoIterator<Item = u64>) {
        for sample in samples_ms {
            let sent = round_trips.of(PEER).map_or(Mono(0), |known| known.echoed) + ms(100);
            round_trips.record(PEER, ms(sample), sent, sent + ms(sample), Excused::default());
        }
    }

    #[test]
    fn timeouts_keep_their_minimum_on_a_fast_link_and_exceed_a_slow_round_trip() {
        let mut round_trips = RoundTrips::default();
        record(&mut round_trips, [1; 30]);
        assert_eq!((round_trips.reply_timeout(PEER), round_trips.request_timeout(PEER)), (ms(50), ms(300)));
        record(&mut round_trips, [400; 100]);
        assert!((ms(399)..ms(410)).contains(&round_trips.reply_timeout(PEER)));
        assert!((ms(799)..ms(810)).contains(&round_trips.request_timeout(PEER)));
    }

    #[test]
    fn minimum_ignores_a_pause_and_follows_a_longer_route() {
        let mut round_trips = RoundTrips::default();
        record(&mut round_trips, [70, 71, 60_000, 72]);
        assert_eq!(round_trips.minimum(PEER), ms(70));
        record(&mut round_trips, [230; 20]);
        assert_eq!((round_trips.minimum(PEER), round_trips.farthest()), (ms(230), ms(230)));
    }

    #[test]
    fn minimum_ignores_the_short_samples_of_one_clock_reading_and_follows_a_shorter_route() {
        let mut round_trips = RoundTrips::default();
        record(&mut round_trips, [120, 120, 0, 120, 0]);
        assert_eq!(round_trips.minimum(PEER), ms(120), "the peer was paused twice");
        record(&mut round_trips, [120]);
        let last = round_trips.of(PEER).unwrap().echoed;
        round_trips.record(PEER, ms(105), last + ms(100), last + ms(205), Excused::default());
        round_trips.record(PEER, ms(5), last + ms(200), last + ms(205), Excused::default());
        assert_eq!(round_trips.minimum(PEER), ms(120), "this node was paused");
        record(&mut round_trips, [120, 30, 30]);
        assert_eq!((round_trips.minimum(PEER), round_trips.distance(PEER)), (ms(30), Some(ms(30))));
    }

    #[test]
    fn a_minimum_is_current_until_samples_are_overdue() {
        let mut round_trips = RoundTrips::default();
        record(&mut round_trips, [4_000]);
        let at = |now_ms| round_trips.current_minimum(PEER, Mono(0) + ms(now_ms));
        assert_eq!([at(4_100), at(7_000), at(7_100)], [Some(ms(4_000)), Some(ms(4_000)), None]);
    }

    #[test]
    fn one_slow_fsync_does_not_count_and_two_do() {
        let mut round_trips = RoundTrips::default();
        for took in [2, 3, 900] {
            round_trips.record_fsync(ms(took));
        }
        assert_eq!(round_trips.fsync(), ms(3));
        round_trips.record_fsync(ms(400));
        assert_eq!(round_trips.fsync(), ms(400));
    }
}
