//! Cluster time: the node's own wall clock, as long as it agrees with the clocks of a majority.
//!
//! Log timestamps determine key expiry on all replicas, and they never decrease. A leader whose
//! wall clock is an hour ahead would delete every key with a TTL under an hour, and then nothing
//! would expire for an hour. So no node trusts a single wall clock.
//!
//! Nodes exchange clock readings. The *anchor* is the median of the clocks on which a majority
//! agrees, advanced by this node's monotonic clock. While the local wall clock is near the anchor,
//! the node uses it, so correct clocks cost nothing. Otherwise the node uses the anchor.
//!
//! * If the majority's clocks move ahead of the anchor, it waits a few seconds, so that short jumps
//!   are ignored. Then it *steps* forward.
//! * If they move back, the anchor follows at once, and cluster time continues with a *lead* on it
//!   (`ClockLead`). It slews: it runs slower until the clocks catch up. It steps back instead if
//!   after a few seconds no log has a later timestamp than the clocks.
//! * While a majority has a lead, the nodes announce their time as if a log had reached it. So they
//!   all arrive at the same lead, also after a restart in an idle cluster.
//! * A log that is far ahead, because of an earlier jump, advances the anchor. So time always
//!   continues from the newest entry.
//! * If no majority agrees, the anchor keeps running unchanged.
//!
//! Only the clocks of voter regions count. Those of other sites are compared with them.
//!
//! Timestamps are in `clock`. Leases depend only on the monotonic clock.

use crate::event::Event;
use maps::SmallMap;
use proto::hlc::Timestamp;
use proto::ids::{Incarnation, NodeId};
use proto::limits::MAX_CLOCK_OFFSET_MS;
use proto::peer::{Announce, ClockReading, Echo};
use proto::time::{ClockLead, Mono, Now};
use std::time::Duration;

/// Clocks agree if they differ by no more than this.
const TOLERANCE_US: i64 = MAX_CLOCK_OFFSET_MS as i64 * 1_000;
/// How long the clocks of a majority must differ from the anchor before it follows them.
const STEP_AFTER: Duration = Duration::from_secs(5);
/// How long a starting node waits for readings from a majority. Then it uses those that it has.
const STARTUP_TIMEOUT: Duration = Duration::from_millis(600);
/// How long a leader waits before it uses only the local clock. Other nodes may be up and not have
/// replied yet.
const SINGLE_CLOCK_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a peer's clock reading stays valid.
const READING_TTL: Duration = Duration::from_secs(3);
/// How long logs must be ahead of this node's time before they advance it. A process that was
/// paused after reading its clocks sees entries from the pause, and finds at its next reading that
/// they are not ahead.
const BEHIND_FOR: Duration = Duration::from_millis(100);
/// A clock is marked wrong after this many failed comparisons: about half a second.
const STRIKES: u32 = 5;
/// A wrong clock must be correct for this long to recover, so one that jumps back and forth stays
/// marked as wrong.
const RECOVERY_PERIOD: Duration = Duration::from_secs(3);

/// The source of this node's time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Basis {
    /// The node has just started and has not received the clocks of a majority.
    Nothing,
    /// The wait for a majority timed out. The node uses an estimate from this many clocks.
    Guess(usize),
    /// The clocks of a majority.
    Majority,
}

/// The last reading of a peer's wall clock.
#[derive(Clone, Copy, Debug)]
struct Peer {
    incarnation: Incarnation,
    /// The newest time that the peer has seen of any log.
    newest: Timestamp,
    /// When the peer sent its newest reading, by its own clock. This node echoes the value.
    sent_ns: u64,
    received_at: Mono,
    /// The peer's wall clock minus this node's monotonic clock, and the error bound: half a round
    /// trip.
    shown_us: Option<(i64, i64)>,
}

/// The health of one clock, or of the agreement of a majority.
#[derive(Clone, Copy, Debug, Default)]
struct ClockHealth {
    strikes: u32,
    last_strike: Mono,
    is_wrong: bool,
    ahead_ms: i64,
}

impl ClockHealth {
    /// Records one comparison. Returns whether `is_wrong` changed.
    fn observe(&mut self, is_off: bool, now: Mono) -> bool {
        if is_off {
            self.strikes = self.strikes.saturating_add(1);
            self.last_strike = now;
        } else if now - self.last_strike >= RECOVERY_PERIOD {
            self.strikes = 0;
        }
        let was_wrong = self.is_wrong;
        self.is_wrong = self.strikes >= STRIKES || (was_wrong && self.strikes > 0);
        self.is_wrong != was_wrong
    }
}

/// A forward jump of cluster time. The skipped span has not really elapsed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Step {
    /// The time before the step.
    pub from_ms: u64,
    /// The time after it.
    pub to_ms: u64,
}

impl Step {
    /// The part of the step that has happened by `at`. A worker learns of a step before it reads
    /// its clock again, and a better estimate can set the time back.
    pub fn until(self, at: Timestamp) -> Step {
        Step { to_ms: self.to_ms.min(at.wall_ms()), ..self }
    }

    /// How many milliseconds of the step are ahead of a log whose newest entry is at `last`. A
    /// difference within the clock offset allowed between two leaders is not a step.
    pub fn ahead_of(self, last: Timestamp) -> u64 {
        let by_ms = self.to_ms.saturating_sub(self.from_ms.max(last.wall_ms()));
        if by_ms > 2 * MAX_CLOCK_OFFSET_MS { by_ms } else { 0 }
    }
}

/// The lead of cluster time on the anchor.
#[derive(Clone, Copy, Debug, Default)]
struct Slewing {
    lead: ClockLead,
    since: Mono,
    /// The lead that the logs' time suggested at the last comparison.
    suggested: ClockLead,
    /// Whether the logs of a majority are ahead of the clocks.
    is_shared: bool,
}

/// The time of one node.
#[derive(Clone, Debug)]
pub struct ClusterTime {
    me: NodeId,
    incarnation: Incarnation,
    started: Mono,
    basis: Basis,
    /// Whether `adjust` last had any basis, and whether that was good enough for logs.
    is_known: bool,
    is_known_for_logs: bool,
    /// This node's wall clock minus its monotonic clock.
    own_us: i64,
    /// The time on which a majority agrees, minus this node's monotonic clock.
    anchor_us: i64,
    slewing: Slewing,
    strays_since: Option<Mono>,
    /// Since when the logs have been ahead of this node's cluster time.
    behind_since: Option<Mono>,
    /// Whether the logs have advanced the anchor since it was compared with a majority's clocks.
    follows_logs: bool,
    looked: Mono,
    /// Round trips that began before this moment include a time in which this node was busy.
    echoes_since: Mono,
    step: Step,
    peers: SmallMap<NodeId, Peer>,
    clocks: SmallMap<NodeId, ClockHealth>,
    dispute: ClockHealth,
}

impl ClusterTime {
    /// Starts with the local wall clock, until readings from peers arrive.
    pub fn new(me: NodeId, incarnation: Incarnation, now: Now) -> ClusterTime {
        let own_us = own_us(now);
        ClusterTime {
            me,
            incarnation,
            started: now.mono,
            basis: Basis::Nothing,
            is_known: false,
            is_known_for_logs: false,
            own_us,
            anchor_us: own_us,
            slewing: Slewing::default(),
            strays_since: None,
            behind_since: None,
            follows_logs: false,
            looked: now.mono,
            echoes_since: Mono(0),
            step: Step::default(),
            peers: SmallMap::new(),
            clocks: SmallMap::new(),
            dispute: ClockHealth::default(),
        }
    }

    /// Returns `now` with the wall time replaced by cluster time. `newest` is the newest timestamp
    /// seen in any log.
    pub fn adjust(&mut self, now: Now, newest: Timestamp) -> Now {
        self.own_us = own_us(now);
        self.is_known = self.basis != Basis::Nothing;
        self.is_known_for_logs = match self.basis {
            Basis::Nothing => false,
            Basis::Guess(1) => now.mono - self.started >= SINGLE_CLOCK_TIMEOUT,
            Basis::Guess(_) | Basis::Majority => true,
        };
        let is_near = self.own_us.abs_diff(self.anchor_us) <= TOLERANCE_US as u64;
        let unix_ms = wall_ms(now.mono, if is_near { self.own_us } else { self.anchor_us });
        let mut adjusted_ms = self.lead().cluster_ms(unix_ms);
        // Two clocks that agree with the majority may be this far apart, and a leader may use
        // either.
        if newest.wall_ms() <= adjusted_ms + 2 * MAX_CLOCK_OFFSET_MS {
            self.behind_since = None;
        } else if now.mono - *self.behind_since.get_or_insert(now.mono) >= BEHIND_FOR {
            self.behind_since = None;
            self.step = Step { from_ms: adjusted_ms, to_ms: newest.wall_ms() };
            self.follows_logs = true;
            adjusted_ms = newest.wall_ms();
            self.anchor_us = us(self.lead().unix_ms(adjusted_ms)) - mono_us(now.mono);
        }
        Now { mono: now.mono, wall_ms: adjusted_ms }
    }

    /// Whether the time that `adjust` last returned is as reliable as it can be. Until then the
    /// node accepts no tentative write that depends on it.
    pub fn is_known(&self) -> bool {
        self.is_known
    }

    /// Like `is_known`, for proposals: a wrong time in a log affects all nodes.
    pub fn is_known_for_logs(&self) -> bool {
        self.is_known_for_logs
    }

    /// How far cluster time is ahead of this node's wall clock, unless it follows that clock.
    pub fn ahead_of_clock_ms(&self) -> Option<i64> {
        let anchor_ms = wall_ms(self.looked, self.anchor_us);
        let lead_us = us(self.lead().cluster_ms(anchor_ms)) - us(anchor_ms);
        let ahead_us = self.anchor_us.saturating_add(lead_us).saturating_sub(self.own_us);
        (ahead_us.unsigned_abs() > TOLERANCE_US as u64).then_some(ahead_us / 1_000)
    }

    /// The lead of cluster time on the clocks of the majority.
    #[inline]
    pub fn lead(&self) -> ClockLead {
        self.slewing.lead
    }

    /// Whether the logs are ahead of the clocks, and the node has yet to find out its lead.
    pub fn awaits_lead(&self) -> bool {
        self.behind_since.is_some() || self.follows_logs
    }

    /// Whether the node should announce its time as if a log had reached it.
    pub fn shares_lead(&self) -> bool {
        self.slewing.is_shared
    }

    /// The newest step.
    pub fn newest_step(&self) -> Step {
        self.step
    }

    /// The reading of this node's clock for an announcement to this peer.
    pub fn reading_for(&self, peer: NodeId, now: Mono) -> ClockReading {
        let echo = self.peers.get(&peer).map(|peer| Echo {
            incarnation: peer.incarnation,
            sent_ns: peer.sent_ns,
            kept_ns: now.0.saturating_sub(peer.received_at.0),
        });
        ClockReading { wall_ms: wall_ms(now, self.own_us), sent_ns: now.0, echo }
    }

    /// Ignores round trips that began before `now`, because this node was busy. They would make all
    /// other clocks appear skewed, and so mark the local clock as wrong.
    pub fn ignore_echoes_before(&mut self, now: Mono) {
        self.echoes_since = now;
    }

    /// Records the clock reading in a peer's announcement. Returns when this node sent the
    /// announcement that it echoes, and the round trip.
    pub fn record_reading(
        &mut self,
        node: NodeId,
        announce: &Announce,
        now: Mono,
    ) -> Option<(Mono, Duration)> {
        let Announce { incarnation, reading, clock: newest, .. } = *announce;
        let echo = reading
            .echo
            .filter(|echo| echo.incarnation == self.incarnation && echo.sent_ns >= self.echoes_since.0);
        let round_trip_ns = echo.and_then(|echo| now.0.checked_sub(echo.sent_ns)?.checked_sub(echo.kept_ns));
        let delay_us = round_trip_ns.map(|ns| i64::try_from(ns / 2_000).unwrap_or(i64::MAX / 4));
        let shown_us = delay_us
            .map(|delay_us| ((us(reading.wall_ms) - mono_us(now)).saturating_add(delay_us), delay_us));
        let before = self.peers.get(&node).filter(|peer| peer.incarnation == incarnation);
        if before.is_some_and(|peer| peer.sent_ns > reading.sent_ns) {
            return None; // a later announcement has overtaken it
        }
        let shown_us = shown_us.or_else(|| before.and_then(|peer| peer.shown_us));
        self.peers
            .insert(node, Peer { incarnation, newest, sent_ns: reading.sent_ns, received_at: now, shown_us });
        // A peer whose clock runs faster may report a longer wait than the whole round trip took.
        let echo = echo.filter(|echo| echo.sent_ns <= now.0)?;
        Some((Mono(echo.sent_ns), Duration::from_nanos(round_trip_ns.unwrap_or(0))))
    }

    /// The time that some log has reached according to at least two peers. A majority of a log's
    /// replicas has each of its entries, and one node alone may be damaged.
    pub fn witnessed(&self) -> Timestamp {
        let mut first = Timestamp::ZERO;
        let mut second = Timestamp::ZERO;
        for peer in self.peers.values() {
            second = second.max(peer.newest.min(first));
            first = first.max(peer.newest);
        }
        second
    }

    /// Compares the clocks and returns events for any changes. Called with each announcement.
    /// `members` is the number of nodes whose clock `counts`.
    pub fn compare_clocks(
        &mut self,
        now: Mono,
        members: usize,
        counts: impl Fn(NodeId) -> bool,
        newest: Timestamp,
    ) -> Vec<Event> {
        self.looked = now;
        self.peers.retain(|_, peer| now - peer.received_at <= READING_TTL);
        let others = self.peers.iter().filter_map(|(node, peer)| {
            let (shown_us, error_us) = peer.shown_us?;
            Some((shown_us, error_us, *node))
        });
        let mut offsets: Vec<(i64, i64, NodeId)> = others.chain([(self.own_us, 0, self.me)]).collect();
        offsets.sort_unstable();
        // Of two clocks, use the earlier: a key that expires late is less harmful than one that
        // expires early.
        let counted: Vec<_> = offsets.iter().copied().filter(|(.., node)| counts(*node)).collect();
        let median = counted.get(counted.len().saturating_sub(1) / 2);
        let median_us =
            median.map_or(self.own_us, |(shown_us, error_us, _)| self.estimate(*shown_us, *error_us));
        let is_off = |shown_us: i64, error_us: i64| {
            shown_us.abs_diff(median_us) > TOLERANCE_US.saturating_add(error_us) as u64
        };
        let majority = members / 2 + 1;
        let agreeing = counted.iter().filter(|(shown_us, error_us, _)| !is_off(*shown_us, *error_us)).count();
        let agrees = agreeing >= majority;
        let mut events = Vec::new();
        if agrees {
            self.follow(median_us, newest, &mut events);
            let ahead_from = Timestamp::from_wall_ms(wall_ms(now, self.anchor_us) + MAX_CLOCK_OFFSET_MS);
            let peers = self.peers.iter().map(|(node, peer)| (*node, peer.newest));
            let ahead =
                peers.chain([(self.me, newest)]).filter(|(node, at)| counts(*node) && *at > ahead_from);
            self.slewing.is_shared = self.lead().ends_at_ms().is_some() && ahead.count() >= majority;
        } else {
            offsets.retain(|(.., node)| counts(*node) || *node == self.me);
            self.follow_without_majority(&offsets, newest);
        }
        if self.lead().ends_at_ms().is_some_and(|at_ms| at_ms <= wall_ms(now, self.anchor_us)) {
            self.slewing = Slewing::default();
        }
        if agrees {
            for (shown_us, error_us, node) in &offsets {
                let record = self.clocks.entry(*node).or_default();
                let ahead_ms = (shown_us - median_us) / 1_000;
                let off = is_off(*shown_us, *error_us);
                if off {
                    record.ahead_ms = ahead_ms;
                }
                if record.observe(off, now) {
                    let (node, is_own, is_wrong) = (*node, *node == self.me, record.is_wrong);
                    events.push(Event::ClockChecked { node, is_own, is_wrong, ahead_ms: record.ahead_ms });
                }
            }
        }
        if self.dispute.observe(counted.len() >= majority && !agrees, now) {
            events.push(Event::ClocksDisputed { disputed: self.dispute.is_wrong });
        }
        events
    }

    /// The likeliest time of a clock. A reading that may agree with the anchor moves it only as far
    /// as its error bound proves. A queue that grows in one direction of this node's links would
    /// otherwise drag the anchor along, by half its delay.
    fn estimate(&self, shown_us: i64, error_us: i64) -> i64 {
        let nearest_us =
            self.anchor_us.clamp(shown_us.saturating_sub(error_us), shown_us.saturating_add(error_us));
        let may_agree = nearest_us.abs_diff(self.anchor_us) <= TOLERANCE_US as u64;
        if self.basis == Basis::Majority && may_agree { nearest_us } else { shown_us }
    }

    /// Moves the anchor to the time on which a majority agrees.
    fn follow(&mut self, agreed_us: i64, newest: Timestamp, events: &mut Vec<Event>) {
        let now = self.looked;
        let has_lead = self.lead().ends_at_ms().is_some();
        let follows_logs = std::mem::take(&mut self.follows_logs);
        // A majority replaces an estimate immediately.
        if self.basis != Basis::Majority {
            self.replace_guess(agreed_us);
            self.basis = Basis::Majority;
            if follows_logs && newest.wall_ms() > wall_ms(now, agreed_us) + 2 * MAX_CLOCK_OFFSET_MS {
                self.continue_from(newest.wall_ms(), agreed_us);
            }
        } else if agreed_us.abs_diff(self.anchor_us) <= TOLERANCE_US as u64 {
            self.anchor_us = agreed_us;
            if has_lead {
                self.review_lead(newest, events);
            }
        } else if agreed_us < self.anchor_us || has_lead {
            self.continue_from(self.lead().cluster_ms(wall_ms(now, self.anchor_us)), agreed_us);
        } else if now - *self.strays_since.get_or_insert(now) < STEP_AFTER {
            return;
        } else {
            events.push(Event::TimeStepped { by_ms: (agreed_us - self.anchor_us) / 1_000 });
            self.step = Step { from_ms: wall_ms(now, self.anchor_us), to_ms: wall_ms(now, agreed_us) };
            self.anchor_us = agreed_us;
        }
        self.strays_since = None;
    }

    /// Continues cluster time from `cluster_ms`, with a lead if the clocks are behind that.
    fn continue_from(&mut self, cluster_ms: u64, agreed_us: i64) {
        let now = self.looked;
        let agreed_ms = wall_ms(now, agreed_us);
        self.slewing = Slewing { since: now, ..Slewing::default() };
        self.anchor_us = agreed_us;
        if cluster_ms > agreed_ms + MAX_CLOCK_OFFSET_MS {
            self.slewing.lead = ClockLead::between(cluster_ms, agreed_ms);
        } else if cluster_ms + 2 * MAX_CLOCK_OFFSET_MS < agreed_ms {
            self.anchor_us = us(cluster_ms) - mono_us(now);
        }
    }

    /// Drops a lead that no log needs, and takes over a longer one from the other nodes.
    fn review_lead(&mut self, newest: Timestamp, events: &mut Vec<Event>) {
        let agreed_ms = wall_ms(self.looked, self.anchor_us);
        let lead_ms = self.lead().cluster_ms(agreed_ms) - agreed_ms;
        // A small lead soon ends by itself.
        if newest.wall_ms() <= agreed_ms
            && self.looked - self.slewing.since >= STEP_AFTER
            && lead_ms > 2 * MAX_CLOCK_OFFSET_MS
        {
            events.push(Event::TimeStepped { by_ms: -(lead_ms as i64) });
            self.step = Step::default();
            self.slewing = Slewing::default();
            return;
        }
        // One comparison alone may have been paused after it had read the clock.
        let suggested = ClockLead::between(newest.wall_ms(), agreed_ms);
        self.slewing.lead = self.lead().max(suggested.min(self.slewing.suggested));
        self.slewing.suggested = suggested;
    }

    /// Moves the anchor immediately. If logs already use it, a forward move is recorded as a step,
    /// because the skipped time has not elapsed.
    fn replace_guess(&mut self, to_us: i64) {
        if self.is_known_for_logs && to_us > self.anchor_us + TOLERANCE_US {
            let from_ms = wall_ms(self.looked, self.anchor_us);
            self.step = Step { from_ms, to_ms: wall_ms(self.looked, to_us) };
        }
        self.anchor_us = to_us;
    }

    /// Without a majority, the anchor keeps running and follows the local clock as long as that
    /// does not jump. A starting node uses the earliest clock that is not behind the logs.
    fn follow_without_majority(&mut self, offsets: &[(i64, i64, NodeId)], newest: Timestamp) {
        let now = self.looked;
        self.strays_since = None;
        let guesses = match self.basis {
            Basis::Nothing => now - self.started >= STARTUP_TIMEOUT,
            Basis::Guess(of) => offsets.len() > of,
            Basis::Majority => false,
        };
        if guesses {
            let is_possible =
                |shown_us: &i64| wall_ms(now, *shown_us) + MAX_CLOCK_OFFSET_MS >= newest.wall_ms();
            let earliest = offsets.iter().map(|(shown_us, ..)| *shown_us).find(is_possible);
            self.replace_guess(earliest.unwrap_or(self.anchor_us));
            self.basis = Basis::Guess(offsets.len());
        } else if self.own_us.abs_diff(self.anchor_us) <= TOLERANCE_US as u64 {
            self.anchor_us = self.own_us;
        }
    }

    /// Whether the clocks of a majority contradict this node's wall clock.
    pub fn is_own_wrong(&self) -> bool {
        self.ahead_ms(self.me).is_some()
    }

    /// How far a wrong clock is ahead of the majority's, in milliseconds. Negative if it is behind;
    /// `None` if it is right.
    pub fn ahead_ms(&self, node: NodeId) -> Option<i64> {
        self.clocks.get(&node).filter(|record| record.is_wrong).map(|record| record.ahead_ms)
    }

    /// Whether the clocks differ and no majority agrees.
    pub fn is_disputed(&self) -> bool {
        self.dispute.is_wrong
    }
}

fn mono_us(mono: Mono) -> i64 {
    i64::try_from(mono.0 / 1_000).unwrap_or(i64::MAX)
}

/// The time of a clock that is `offset_us` ahead of this node's monotonic clock.
fn wall_ms(now: Mono, offset_us: i64) -> u64 {
    u64::try_from(mono_us(now).saturating_add(offset_us) / 1_000).unwrap_or_default()
}

/// A wall clock's time in microseconds. Like a timestamp, it has 48 bits of milliseconds.
fn us(wall_ms: u64) -> i64 {
    Timestamp::from_wall_ms(wall_ms).wall_ms() as i64 * 1_000
}

fn own_us(now: Now) -> i64 {
    us(now.wall_ms) - mono_us(now.mono)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: i64 = 3_600_000;
    const TRUTH_MS: i64 = 1_700_000_000_000;

    /// Nodes that send each other their clocks' readings every 100 ms. A reading travels for
    /// `delay_ms`.
    struct Nodes {
        members: usize,
        /// The clocks of this many of the first nodes count.
        voting: usize,
        delay_ms: u64,
        at_ms: u64,
        /// How far each wall clock is from the true time.
        off_ms: Vec<i64>,
        starts: Vec<Incarnation>,
        times: Vec<Option<ClusterTime>>,
        newest: Timestamp,
        in_flight: Vec<(u64, (usize, Incarnation), usize, ClockReading)>,
        events: Vec<(usize, Event)>,
    }

    impl Nodes {
        fn new(off_ms: &[i64]) -> Nodes {
            let mut nodes = Nodes {
                members: off_ms.len(),
                voting: off_ms.len(),
                delay_ms: 1,
                at_ms: 0,
                off_ms: off_ms.to_vec(),
                starts: vec![Incarnation(0); off_ms.len()],
                times: off_ms.iter().map(|_| None).collect(),
                newest: Timestamp::ZERO,
                in_flight: Vec::new(),
                events: Vec::new(),
            };
            for node in 0..off_ms.len() {
                nodes.start(node);
            }
            nodes
        }

        fn now(&self, node: usize) -> Now {
            // Each monotonic clock counts from another start.
            let mono = Mono((self.at_ms + 1_000 * (node as u64 + 1)) * 1_000_000);
            Now { mono, wall_ms: (TRUTH_MS + self.at_ms as i64 + self.off_ms[node]) as u64 }
        }

        fn start(&mut self, node: usize) {
            let id = NodeId(node as u64 + 1);
            self.starts[node].0 += 1;
            self.times[node] = Some(ClusterTime::new(id, self.starts[node], self.now(node)));
        }

        /// How far a node's time is from the true time, in milliseconds.
        fn off(&mut self, node: usize) -> i64 {
            let now = self.now(node);
            let time = self.times[node].as_mut().expect("the node is running");
            time.adjust(now, self.newest).wall_ms as i64 - TRUTH_MS - self.at_ms as i64
        }

        fn pass(&mut self, ms: u64) {
            let until = self.at_ms + ms;
            while self.at_ms < until {
                self.at_ms += 1;
                let at_ms = self.at_ms;
                let arrived: Vec<_> = self.in_flight.extract_if(.., |message| message.0 <= at_ms).collect();
                for (_, (from, start), to, reading) in arrived {
                    let now = self.now(to).mono;
                    let Some(time) = &mut self.times[to] else { continue };
                    let announce = Announce { incarnation: start, reading, ..Announce::default() };
                    time.record_reading(NodeId(from as u64 + 1), &announce, now);
                }
                if !self.at_ms.is_multiple_of(100) {
                    continue;
                }
                for node in 0..self.times.len() {
                    let now = self.now(node);
                    let Some(time) = &mut self.times[node] else { continue };
                    time.adjust(now, self.newest);
                    let events = time.compare_clocks(
                        now.mono,
                        self.voting,
                        |node| node.0 <= self.voting as u64,
                        self.newest,
                    );
                    self.events.extend(events.into_iter().map(|event| (node, event)));
                    for to in (0..self.members).filter(|to| *to != node) {
                        let reading = time.reading_for(NodeId(to as u64 + 1), now.mono);
                        let from = (node, self.starts[node]);
                        self.in_flight.push((self.at_ms + self.delay_ms, from, to, reading));
                    }
                }
            }
        }

        fn is_wrong(&self, node: usize, by: usize) -> bool {
            let time = self.times[by].as_ref().expect("the node is running");
            time.ahead_ms(NodeId(node as u64 + 1)).is_some()
        }
    }

    #[test]
    fn a_queue_that_grows_towards_a_node_does_not_set_its_time_back() {
        let mut nodes = Nodes::new(&[0, 0, 0]);
        nodes.pass(1_000);
        for queued_ms in (0..3_000).step_by(50) {
            let is_new = |arrival_ms: u64, to: usize| arrival_ms == nodes.at_ms + 1 && to == 2;
            for (arrival_ms, ..) in nodes.in_flight.iter_mut().filter(|it| is_new(it.0, it.2)) {
                *arrival_ms += queued_ms + 7;
            }
            nodes.pass(100);
            assert_eq!(nodes.off(2), 0, "with a queue of {queued_ms} ms");
        }
        assert_eq!(nodes.events, []);
    }

    #[test]
    fn single_clock_jump_is_ignored() {
        for off_ms in [HOUR_MS, -HOUR_MS, 50 * 365 * 24 * HOUR_MS, -50 * 365 * 24 * HOUR_MS] {
            let mut nodes = Nodes::new(&[20, 0, -20]);
            nodes.pass(2_000);
            nodes.off_ms[2] = off_ms;
            for _ in 0..100 {
                nodes.pass(100);
                assert!((0..3).all(|node| nodes.off(node).abs() <= 50), "{off_ms}");
            }
            assert!(
                (0..3).all(|by| nodes.is_wrong(2, by) && !nodes.is_wrong(0, by) && !nodes.is_wrong(1, by))
            );
            nodes.off_ms[2] = 0;
            nodes.pass(4_000);
            assert!((0..3).all(|by| !nodes.is_wrong(2, by)));
            assert_eq!(
                nodes.events.len(),
                6,
                "each node reports the fault once and the recovery once: {:?}",
                nodes.events
            );
            assert_eq!(nodes.off(2), 0);
        }
    }

    #[test]
    fn the_clocks_of_other_sites_neither_move_the_time_nor_are_needed() {
        let mut nodes = Nodes::new(&[0; 8]);
        nodes.voting = 3;
        nodes.pass(2_000);
        nodes.off_ms[3..].fill(HOUR_MS);
        nodes.pass(10_000);
        assert!((0..8).all(|node| nodes.off(node).abs() <= 50 && nodes.is_wrong(node, 0) == (node >= 3)));
        nodes.times[3..].fill(None);
        nodes.off_ms[2] = HOUR_MS;
        nodes.pass(5_000);
        assert!(nodes.is_wrong(2, 0) && nodes.off(2).abs() <= 50);
    }

    #[test]
    fn flapping_clock_stays_wrong_and_is_reported_once() {
        let mut nodes = Nodes::new(&[0, 0, 0]);
        nodes.pass(2_000);
        for round in 0..100 {
            nodes.off_ms[1] = if round % 2 == 0 { HOUR_MS } else { 0 };
            nodes.pass(300);
            assert!((0..3).all(|node| nodes.off(node).abs() <= 5));
        }
        assert!(nodes.is_wrong(1, 0));
        assert_eq!(nodes.events.len(), 3, "{:?}", nodes.events);
    }

    #[test]
    fn node_with_a_wrong_clock_adopts_majority_time_at_startup() {
        for off_ms in [HOUR_MS, -HOUR_MS] {
            let mut nodes = Nodes::new(&[0, 0, 0]);
            nodes.pass(2_000);
            nodes.off_ms[0] = off_ms;
            nodes.start(0);
            let is_known = |nodes: &Nodes| nodes.times[0].as_ref().expect("the node is running").is_known();
            assert!(!is_known(&nodes));
            while !is_known(&nodes) {
                nodes.pass(1);
            }
            assert!(nodes.at_ms < 2_500, "{}", nodes.at_ms);
            assert!(nodes.off(0).abs() <= 5);
        }
    }

    #[test]
    fn estimated_time_stays_unknown_until_the_next_adjustment() {
        let at = |ms: u64| Now { mono: Mono(ms * 1_000_000), wall_ms: TRUTH_MS as u64 + ms };
        let ahead = Now { wall_ms: (TRUTH_MS + HOUR_MS) as u64, ..at(0) };
        let mut time = ClusterTime::new(NodeId(1), Incarnation(1), ahead);
        assert_eq!(time.adjust(at(100), Timestamp::ZERO).wall_ms, ahead.wall_ms + 100);
        time.compare_clocks(at(100).mono, 1, |_| true, Timestamp::ZERO);
        assert!(!time.is_known(), "the time returned for this step was an estimate");
        assert_eq!(time.adjust(at(101), Timestamp::ZERO), at(101));
        assert!(time.is_known());
    }

    #[test]
    fn isolated_node_waits_longer_before_logs_use_its_clock() {
        let mut nodes = Nodes::new(&[HOUR_MS, 0, 0]);
        nodes.times[1] = None;
        nodes.times[2] = None;
        let known = |nodes: &Nodes| {
            let time = nodes.times[0].as_ref().expect("the node is running");
            (time.is_known(), time.is_known_for_logs())
        };
        nodes.pass(500);
        assert_eq!(known(&nodes), (false, false));
        nodes.pass(500);
        assert_eq!(known(&nodes), (true, false));
        nodes.pass(2_500);
        assert_eq!(known(&nodes), (true, true));
    }

    #[test]
    fn correcting_an_estimate_used_by_logs_is_a_step() {
        let mut nodes = Nodes::new(&[0, HOUR_MS, HOUR_MS]);
        nodes.times[2] = None;
        nodes.pass(2_000);
        assert_eq!(nodes.off(0), 0, "the earliest of two");
        let before = Timestamp::from_wall_ms((TRUTH_MS + 2_000) as u64);
        nodes.start(2);
        nodes.pass(1_000);
        assert!((nodes.off(0) - HOUR_MS).abs() <= 5);
        let step = nodes.times[0].as_ref().expect("the node is running").newest_step();
        assert!(step.ahead_of(before).abs_diff(HOUR_MS as u64) <= 1_000, "{step:?}");
    }

    #[test]
    fn majority_jump_steps_time_forward_within_seconds() {
        let mut nodes = Nodes::new(&[0, 0, 0]);
        nodes.pass(2_000);
        nodes.off_ms = vec![HOUR_MS, HOUR_MS, 0];
        nodes.pass(4_000);
        assert!((0..3).all(|node| nodes.off(node).abs() <= 5), "a short jump is ignored");
        nodes.pass(2_000);
        assert!((0..3).all(|node| (nodes.off(node) - HOUR_MS).abs() <= 5));
        assert!(nodes.is_wrong(2, 0) && !nodes.is_wrong(0, 2));
        let step = nodes.times[0].as_ref().expect("the node is running").newest_step();
        let before = Timestamp::from_wall_ms(TRUTH_MS as u64);
        assert!(step.ahead_of(before).abs_diff(HOUR_MS as u64) <= 5, "{step:?}");
        assert_eq!(step.ahead_of(Timestamp::from_wall_ms((TRUTH_MS + 2 * HOUR_MS) as u64)), 0);
    }

    #[test]
    fn paused_process_does_not_step_its_time() {
        let at = |ms: u64| Now { mono: Mono(ms * 1_000_000), wall_ms: TRUTH_MS as u64 + ms };
        let mut time = ClusterTime::new(NodeId(1), Incarnation(1), at(0));
        time.compare_clocks(at(100).mono, 1, |_| true, Timestamp::ZERO);
        let others_went_on = Timestamp::from_wall_ms(at(20_000).wall_ms);
        assert_eq!(time.adjust(at(7_000), others_went_on), at(7_000));
        assert_eq!(time.adjust(at(20_001), others_went_on), at(20_001));
        assert_eq!(time.newest_step(), Step::default());
    }

    #[test]
    fn log_ahead_advances_time_which_then_slews_back() {
        let mut nodes = Nodes::new(&[0, 0, 0]);
        nodes.newest = Timestamp::from_wall_ms((TRUTH_MS + HOUR_MS) as u64);
        nodes.pass(10_000);
        let ahead = nodes.off(0);
        assert!(ahead > HOUR_MS - 2_000 && ahead <= HOUR_MS, "{ahead}");
        nodes.pass(100_000);
        let later = nodes.off(0);
        assert!((ahead - later - 10_000).abs() < 200, "a tenth slower: {ahead} {later}");
        assert!((0..3).all(|node| !nodes.is_wrong(node, 0)), "the clocks are right, and the log is not");
        // The log is idle and the clocks have passed its newest entry, so time can step back.
        nodes.at_ms += 2 * HOUR_MS as u64;
        nodes.pass(10_000);
        assert_eq!(nodes.off(0), 0);
    }

    #[test]
    fn all_nodes_arrive_at_one_lead_and_keep_it_without_a_majority() {
        let mut nodes = Nodes::new(&[HOUR_MS + 30, HOUR_MS, HOUR_MS - 30]);
        nodes.pass(2_000);
        nodes.newest = Timestamp::from_wall_ms((TRUTH_MS + HOUR_MS + 2_000) as u64);
        nodes.off_ms = vec![30, 0, -30];
        nodes.pass(300);
        let leads = |nodes: &Nodes| nodes.times.iter().flatten().map(ClusterTime::lead).collect::<Vec<_>>();
        let lead = ClockLead::ending_at((TRUTH_MS + 10 * HOUR_MS) as u64);
        assert_eq!(leads(&nodes), [lead; 3]);
        nodes.times[1..].fill(None);
        nodes.pass(60_000);
        assert_eq!(leads(&nodes), [lead]);
        assert!(nodes.off(0).abs_diff(HOUR_MS - 6_230) <= 50, "{}", nodes.off(0));
    }

    #[test]
    fn two_disagreeing_clocks_leave_time_unchanged() {
        let mut nodes = Nodes::new(&[0, 0]);
        nodes.pass(2_000);
        nodes.off_ms[0] = HOUR_MS;
        nodes.pass(20_000);
        assert!((0..2).all(|node| nodes.off(node).abs() <= 5));
        assert!(!nodes.is_wrong(0, 1) && !nodes.is_wrong(1, 0));
        assert!(nodes.times.iter().flatten().all(ClusterTime::is_disputed));
        // Both nodes restart, so the earlier clock is used.
        for node in 0..2 {
            nodes.start(node);
        }
        nodes.pass(3_000);
        assert!((0..2).all(|node| nodes.off(node).abs() <= 5));
    }

    #[test]
    fn single_node_follows_only_lasting_clock_jumps() {
        let mut nodes = Nodes::new(&[0]);
        nodes.pass(200);
        assert!(nodes.times[0].as_ref().expect("the node is running").is_known());
        nodes.off_ms[0] = HOUR_MS;
        nodes.pass(3_000);
        assert_eq!(nodes.off(0), 0);
        nodes.off_ms[0] = 0;
        nodes.pass(1_000);
        nodes.off_ms[0] = HOUR_MS;
        nodes.pass(6_000);
        assert_eq!(nodes.off(0), HOUR_MS);
    }

    #[test]
    fn network_delay_marks_no_clock_as_wrong() {
        let mut nodes = Nodes::new(&[0, 0, 0]);
        nodes.delay_ms = 1_000;
        nodes.pass(20_000);
        assert!(nodes.events.is_empty(), "{:?}", nodes.events);
        assert!(nodes.times.iter().flatten().all(ClusterTime::is_known));
        assert!((0..3).all(|node| nodes.off(node) == 0));
    }

    #[test]
    fn log_time_needs_two_witnesses() {
        let mut nodes = Nodes::new(&[0, 0, 0]);
        let time = nodes.times[0].as_mut().expect("the node is running");
        for (node, newest) in [(2, 900), (3, 5), (3, 7)] {
            let announce = Announce { clock: Timestamp(newest), ..Announce::default() };
            time.record_reading(NodeId(node), &announce, Mono(0));
        }
        assert_eq!(time.witnessed(), Timestamp(7));
    }

    #[test]
    fn partitioned_node_ignores_a_clock_jump() {
        let mut nodes = Nodes::new(&[0, 0, 0]);
        nodes.pass(2_000);
        nodes.times[1] = None;
        nodes.times[2] = None;
        nodes.pass(5_000);
        nodes.off_ms[0] = HOUR_MS;
        nodes.pass(60_000);
        assert_eq!(nodes.off(0), 0);
    }
}
