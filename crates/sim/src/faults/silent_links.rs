//! Link faults that neither end is notified of: frames that are delayed and arrive in a burst,
//! frames that are dropped while the link is up, lost packets, and late messages of one kind.
//!
//! Unlike the partitions in `world::network`, these appear to a node only as silence or a flood.
//! Real causes are a full queue in a switch, a half-open connection, or a slow reader.
//!
//! Invariant: delayed frames arrive right after the fault ends. Not here: the choice of node and
//! duration (`inject`).

use crate::coverage::FrameOutcome;
use crate::trace::describe;
use crate::world::network::Deliveries;
use crate::world::random::Random;
use crate::world::schedule::{Instant, MILLISECOND};
use bytes::Bytes;

/// A request for a vote is late by up to this, in nanoseconds: about as long as the longest
/// election timeout.
const MAX_VOTE_DELAY_NS: u64 = 600 * MILLISECOND;

/// An append or a grant is late by up to this, in nanoseconds: two read leases.
const MAX_LEASE_DELAY_NS: u64 = 200 * MILLISECOND;

/// TCP's shortest wait before it sends a lost packet again. Each further loss doubles it.
const RETRANSMISSION_NS: u64 = 200 * MILLISECOND;

/// One direction of a link that loses packets.
#[derive(Clone, Copy, Default)]
struct PacketLoss {
    percent: u64,
    /// When the last retransmission succeeds. Later frames wait for it.
    blocked_until: Instant,
    /// When the newest frame arrives.
    last_arrival: Instant,
}

impl PacketLoss {
    /// How long a frame that is sent now takes. Those that wait together share their packets, and
    /// all keep their order.
    fn delay_ns(&mut self, latency_ns: u64, now: Instant, random: &mut Random) -> u64 {
        if self.percent > 0 && now >= self.blocked_until {
            let losses = (0..6).take_while(|_| random.chance(self.percent, 100)).count();
            self.blocked_until = now.after(RETRANSMISSION_NS * ((1 << losses) - 1));
        }
        self.last_arrival = self.blocked_until.max(now).after(latency_ns).max(self.last_arrival.after(1));
        self.last_arrival.0 - now.0
    }
}

/// The state of these faults. Nodes are numbered from 0.
pub struct SilentLinkFaults {
    nodes: usize,
    /// For each direction, until when frames are delayed.
    clogged: Vec<Instant>,
    /// When the last clog releases its frames. Healing does not change the arrival time of frames
    /// in flight.
    pub unclogged_at: Instant,
    /// For each direction, until when frames are dropped.
    swallowed: Vec<Instant>,
    /// For each direction, its loss of packets.
    lossy: Vec<PacketLoss>,
    /// Until when requests for votes come late.
    late_votes: Instant,
    /// Until when appends to one node come late, that node, and their least delay in
    /// nanoseconds.
    late_appends: (Instant, usize, u64),
    /// Until when grants of read leases come late.
    late_grants: Instant,
    /// A leader that is paused until the next request for a vote, and at most until then.
    paused_leader: Option<(usize, Instant)>,
    /// Whether a delayed frame still takes its link's whole latency once the clog ends.
    pub keeps_latency: bool,
    random: Random,
}

impl SilentLinkFaults {
    /// No such fault.
    pub fn new(nodes: usize, random: Random) -> SilentLinkFaults {
        let none = vec![Instant(0); nodes * nodes];
        SilentLinkFaults {
            nodes,
            clogged: none.clone(),
            unclogged_at: Instant(0),
            swallowed: none,
            lossy: vec![PacketLoss::default(); nodes * nodes],
            late_votes: Instant(0),
            late_appends: (Instant(0), 0, 0),
            late_grants: Instant(0),
            paused_leader: None,
            keeps_latency: false,
            random,
        }
    }

    /// Delays frames between a node and some of the others, in one direction, until the given time.
    pub fn clog(&mut self, node: usize, until: Instant) {
        let directions = self.some_directions(node);
        for at in directions {
            self.clogged[at] = until;
        }
        self.unclogged_at = self.unclogged_at.max(until);
    }

    /// Drops frames between a node and some of the others, in one direction, until the given time.
    pub fn swallow(&mut self, node: usize, until: Instant) {
        let directions = self.some_directions(node);
        for at in directions {
            self.swallowed[at] = until;
        }
    }

    /// Delays the frames of one direction until the given time.
    pub fn clog_direction(&mut self, from: usize, to: usize, until: Instant) {
        self.clogged[from * self.nodes + to] = until;
        self.unclogged_at = self.unclogged_at.max(until);
    }

    /// Drops the frames of one direction until the given time.
    pub fn swallow_direction(&mut self, from: usize, to: usize, until: Instant) {
        self.swallowed[from * self.nodes + to] = until;
    }

    /// Lets a link lose this share of its packets, until the faults end.
    pub fn lose_packets(&mut self, one: usize, other: usize, percent: u64) {
        self.lossy[one * self.nodes + other].percent = percent;
        self.lossy[other * self.nodes + one].percent = percent;
    }

    /// Drops all frames from a node until the given time.
    pub fn mute(&mut self, node: usize, until: Instant) {
        self.swallowed[node * self.nodes..(node + 1) * self.nodes].fill(until);
    }

    /// Delays vote requests until the given time.
    pub fn delay_votes(&mut self, until: Instant) {
        self.late_votes = until;
    }

    /// Delays the appends to a node until the given time, by at least `least_ns`.
    pub fn delay_appends(&mut self, to: usize, until: Instant, least_ns: u64) {
        self.late_appends = (until, to, least_ns);
    }

    /// Watches for a request for a vote in a shard until the given time.
    pub fn await_candidate(&mut self, leader: usize, until: Instant) {
        self.paused_leader = Some((leader, until));
    }

    /// The paused leader, if this frame is the first such request.
    pub fn take_paused_leader(&mut self, frame: &Bytes, now: Instant) -> Option<usize> {
        let is_awaited =
            |(_, until): &mut (usize, Instant)| now < *until && describe::asks_for_shard_votes(frame);
        self.paused_leader.take_if(is_awaited).map(|(leader, _)| leader)
    }

    /// Delays grants of read leases until the given time.
    pub fn delay_grants(&mut self, until: Instant) {
        self.late_grants = until;
    }

    /// Whether frames from or to a node are being delayed or dropped.
    pub fn affects(&self, node: usize, now: Instant) -> bool {
        let mut directions =
            (0..self.nodes).flat_map(|peer| [node * self.nodes + peer, peer * self.nodes + node]);
        now < self.late_votes.max(self.late_appends.0).max(self.late_grants)
            || directions.any(|at| now < self.clogged[at].max(self.swallowed[at]))
    }

    /// Ends all these faults.
    pub fn calm(&mut self) {
        self.clogged.fill(Instant(0));
        self.swallowed.fill(Instant(0));
        for loss in &mut self.lossy {
            loss.percent = 0;
        }
        self.late_votes = Instant(0);
        self.late_appends.0 = Instant(0);
        self.late_grants = Instant(0);
        self.paused_leader = None;
    }

    fn some_directions(&mut self, node: usize) -> Vec<usize> {
        let outwards = self.random.chance(1, 2);
        let mut others: Vec<usize> = (0..self.nodes).filter(|other| *other != node).collect();
        self.random.shuffle(&mut others);
        let count = self.random.between(1, others.len().max(1) as u64) as usize;
        let direction =
            |other: &usize| if outwards { node * self.nodes + other } else { other * self.nodes + node };
        others.iter().take(count).map(direction).collect()
    }

    /// Applies the active faults to a frame by changing its delivery delays. Returns the outcome if
    /// it was dropped or clogged.
    pub fn apply(
        &mut self,
        from: usize,
        to: usize,
        now: Instant,
        bytes: &Bytes,
        deliveries: &mut Deliveries,
    ) -> Option<FrameOutcome> {
        let direction = from * self.nodes + to;
        if now < self.swallowed[direction] && !deliveries.is_empty() {
            deliveries.clear();
            return Some(FrameOutcome::Swallowed);
        }
        if now < self.late_votes && describe::asks_for_votes(bytes) {
            for delay_ns in deliveries.iter_mut() {
                *delay_ns += self.random.below(MAX_VOTE_DELAY_NS);
            }
        }
        let (appends_until, late_node, least_ns) = self.late_appends;
        let is_late_append = now < appends_until && to == late_node && describe::has_append(bytes);
        if is_late_append || now < self.late_grants && describe::grants_leases(bytes) {
            for delay_ns in deliveries.iter_mut() {
                *delay_ns +=
                    self.random.below(MAX_LEASE_DELAY_NS) + if is_late_append { least_ns } else { 0 };
            }
        }
        let loss = &mut self.lossy[direction];
        if loss.percent > 0 || now < loss.last_arrival {
            for delay_ns in deliveries.iter_mut() {
                *delay_ns = loss.delay_ns(*delay_ns, now, &mut self.random);
            }
        }
        let until = self.clogged[direction];
        if now < until && !deliveries.is_empty() {
            // The frames keep their order, as in a blocked queue.
            let wait_ns = until.0 - now.0;
            for delay_ns in deliveries.iter_mut() {
                *delay_ns = wait_ns + if self.keeps_latency { *delay_ns } else { *delay_ns / 64 };
            }
            return Some(FrameOutcome::HeldUp);
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FRAME: Bytes = Bytes::from_static(b"frame");

    #[test]
    fn clogged_frames_arrive_in_a_burst_afterwards() {
        let mut link_faults = SilentLinkFaults::new(2, Random::new(1));
        let mut hit = |now: u64| {
            let mut deliveries = vec![MILLISECOND];
            let fate = [(0, 1), (1, 0)].map(|(from, to)| {
                let mut deliveries = vec![MILLISECOND];
                let fate = link_faults.apply(from, to, Instant(now), &FRAME, &mut deliveries);
                (fate, deliveries[0])
            });
            deliveries.clear();
            fate
        };
        assert!(hit(5).iter().all(|(fate, delay)| fate.is_none() && *delay == MILLISECOND));
        link_faults.clog(0, Instant(100 * MILLISECOND));
        let mut hit = |now: u64| {
            [(0, 1), (1, 0)].map(|(from, to)| {
                let mut deliveries = vec![MILLISECOND];
                let fate = link_faults.apply(from, to, Instant(now), &FRAME, &mut deliveries);
                (fate, now + deliveries[0])
            })
        };
        let early = hit(10 * MILLISECOND);
        let late = hit(90 * MILLISECOND);
        let held = early
            .iter()
            .position(|(fate, _)| *fate == Some(FrameOutcome::HeldUp))
            .expect("one way is clogged");
        assert!(early[1 - held].0.is_none(), "and only one");
        assert!(late[held].1 - early[held].1 < MILLISECOND && late[held].1 >= 100 * MILLISECOND);
        assert!(hit(100 * MILLISECOND).iter().all(|(fate, _)| fate.is_none()));
    }

    #[test]
    fn swallowed_frames_never_arrive() {
        let mut link_faults = SilentLinkFaults::new(3, Random::new(1));
        link_faults.swallow(1, Instant(50));
        let mut swallowed = 0;
        for (from, to) in [(0, 1), (1, 0), (2, 1), (1, 2), (0, 2), (2, 0)] {
            let mut deliveries = vec![MILLISECOND];
            let fate = link_faults.apply(from, to, Instant(10), &FRAME, &mut deliveries);
            assert_eq!(fate == Some(FrameOutcome::Swallowed), deliveries.is_empty());
            swallowed += usize::from(deliveries.is_empty());
            assert!(!deliveries.is_empty() || from == 1 || to == 1);
        }
        assert!((1..=2).contains(&swallowed));
    }
}
