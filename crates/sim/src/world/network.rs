//! The network between simulated nodes: reachability, latency and frame loss.
//!
//! A real link is a TCP stream that neither loses nor reorders. Here each frame travels
//! independently and may be lost, duplicated or reordered. The core must tolerate that, because
//! frames are relayed and links break and reconnect. A *cut* is directional: it drops the frames of
//! one direction.
//!
//! In a *wide-area* network, links have a rate (`wires`), and each keeps the order of its frames.
//!
//! Both ends receive link notifications as from a real driver. A link is up when both directions
//! work. It goes down some time after either direction is cut (never, if the cut is short), and
//! soon after a process dies.
//!
//! Invariant: this file only keeps link state and draws delays. `World` schedules the resulting
//! events.

use crate::faults::regions::Layout;
use crate::world::random::Random;
use crate::world::schedule::{Instant, MILLISECOND, SECOND};
use std::collections::BTreeMap;

/// How the network behaves when no fault is on, and how unreliable it is all the time.
#[derive(Clone, Copy, Debug)]
pub struct NetworkParams {
    /// A usual one-way latency in nanoseconds. Each pair has from 0.5 to 1.5 times this.
    pub latency_ns: u64,
    /// Frames lost, in parts per million.
    pub loss_ppm: u32,
    /// Frames delivered twice, in parts per million.
    pub duplication_ppm: u32,
    /// Frames delayed so long that later ones overtake them, in parts per million.
    pub reordering_ppm: u32,
    /// How long an end takes to notice that a direction is cut, in nanoseconds.
    pub notice_ns: u64,
    /// The rate of each direction of a link, if this is a wide-area network.
    pub bits_per_second: Option<u64>,
    /// The regions, if it has any. Only the links between them have the latency above.
    pub regions: Option<Layout>,
}

/// The one-way latency within a region, in nanoseconds.
const LOCAL_NS: u64 = MILLISECOND / 5;

impl NetworkParams {
    fn share_region(&self, a: usize, b: usize) -> bool {
        self.regions.is_some_and(|layout| layout.region_of(a) == layout.region_of(b))
    }

    /// Whether this is a wide-area network.
    pub fn is_wide(&self) -> bool {
        self.bits_per_second.is_some()
    }

    /// The longest round trip of a wide-area network in nanoseconds, by which timeouts grow. It is
    /// 0 for other networks.
    pub fn wide_round_trip_ns(&self) -> u64 {
        if self.is_wide() { 3 * self.latency_ns } else { 0 }
    }
}

/// A shape of partition. Sides and roles are drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Shape {
    /// Two sides that do not reach each other.
    Split,
    /// One node can neither send nor receive, or its region cannot.
    Isolate,
    /// One node can send and not receive.
    Deaf,
    /// One node can receive and not send.
    Mute,
    /// One direction of one pair.
    OneWay,
    /// Omni-Paxos, *quorum loss*: every pair is cut but those with one hub.
    QuorumLoss,
    /// Omni-Paxos, *constrained election*: as quorum loss, and the hub does not reach the former
    /// leader.
    ConstrainedElection,
    /// Omni-Paxos, *chained*: the nodes form a chain.
    Chained,
    /// Two halves that share one node and nothing else.
    Bridge,
    /// Each node reaches its two neighbours on a circle.
    Ring,
    /// Every direction by itself, cut with one chance in three.
    Random,
}

impl Shape {
    /// All shapes.
    pub const ALL: [Shape; 11] = [
        Shape::Split,
        Shape::Isolate,
        Shape::Deaf,
        Shape::Mute,
        Shape::OneWay,
        Shape::QuorumLoss,
        Shape::ConstrainedElection,
        Shape::Chained,
        Shape::Bridge,
        Shape::Ring,
        Shape::Random,
    ];
}

/// The delays in nanoseconds after which one frame arrives: none if it is lost, two if it is
/// duplicated.
pub type Deliveries = Vec<u64>;

/// Names a partition, so that it can end while others last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PartitionId(u64);

/// The state of all links. Nodes are numbered from 0 here.
pub struct Network {
    params: NetworkParams,
    nodes: usize,
    random: Random,
    /// For each direction, how many partitions cut it.
    cut: Vec<u32>,
    /// The directions that each partition cuts.
    partitions: BTreeMap<PartitionId, Vec<(usize, usize)>>,
    last_partition: PartitionId,
    base_ns: Vec<u64>,
    /// When the newest frame of each direction arrives, in a steady network.
    last_arrival: Vec<Instant>,
    /// Extra loss while a storm is on, in parts per million.
    pub storm_loss_ppm: u32,
    /// Latencies are multiplied by this while a storm is on; 1 otherwise.
    pub storm_slowness: u64,
    /// Whether latencies are constant, so that no frame overtakes another.
    pub is_steady: bool,
}

impl Network {
    /// A whole network whose pairs have drawn distances.
    pub fn new(nodes: usize, params: NetworkParams, mut random: Random) -> Network {
        let mut base_ns = vec![0; nodes * nodes];
        for from in 0..nodes {
            for to in 0..from {
                let distance = params.latency_ns / 2 + random.below(params.latency_ns + 1);
                let distance = if params.share_region(from, to) { LOCAL_NS } else { distance };
                base_ns[from * nodes + to] = distance;
                base_ns[to * nodes + from] = distance;
            }
        }
        let cut = vec![0; nodes * nodes];
        Network {
            params,
            nodes,
            random,
            cut,
            partitions: BTreeMap::new(),
            last_partition: PartitionId(0),
            base_ns,
            last_arrival: vec![Instant(0); nodes * nodes],
            storm_loss_ppm: 0,
            storm_slowness: 1,
            is_steady: params.is_wide(),
        }
    }

    /// Whether frames of this direction are dropped.
    pub fn is_cut(&self, from: usize, to: usize) -> bool {
        self.cut[from * self.nodes + to] > 0
    }

    /// The latency of this direction without jitter, in nanoseconds.
    pub fn latency_ns(&self, from: usize, to: usize) -> u64 {
        self.base_ns[from * self.nodes + to]
    }

    /// Sets the latency of one direction, in nanoseconds.
    pub fn set_latency(&mut self, from: usize, to: usize, latency_ns: u64) {
        self.base_ns[from * self.nodes + to] = latency_ns;
    }

    /// Gives every link exactly the usual latency, without jitter.
    pub fn make_exact(&mut self) {
        self.is_steady = true;
        for (at, base_ns) in self.base_ns.iter_mut().enumerate() {
            let is_local = self.params.share_region(at / self.nodes, at % self.nodes);
            *base_ns = if is_local { LOCAL_NS } else { self.params.latency_ns };
        }
    }

    /// In a steady network, delays a frame that would overtake another because the latency fell.
    pub fn keep_order(&mut self, from: usize, to: usize, now: Instant, deliveries: &mut [u64]) {
        if !self.is_steady {
            return;
        }
        let last = &mut self.last_arrival[from * self.nodes + to];
        for delay_ns in deliveries {
            *last = now.after(*delay_ns).max(*last);
            *delay_ns = last.0 - now.0;
        }
    }

    /// Whether both directions between two nodes work.
    pub fn is_whole(&self, a: usize, b: usize) -> bool {
        !self.is_cut(a, b) && !self.is_cut(b, a)
    }

    /// Heals every direction.
    pub fn heal(&mut self) {
        self.cut.fill(0);
        self.partitions.clear();
    }

    /// Cuts one pair, both ways.
    pub fn cut_pair(&mut self, a: usize, b: usize) {
        self.cut_directions(vec![(a, b), (b, a)]);
    }

    /// Adds a partition that cuts these directions, each from one node to another.
    pub fn cut_directions(&mut self, mut directions: Vec<(usize, usize)>) -> PartitionId {
        directions.retain(|(from, to)| from != to);
        for (from, to) in &directions {
            self.cut[from * self.nodes + to] += 1;
        }
        self.last_partition.0 += 1;
        self.partitions.insert(self.last_partition, directions);
        self.last_partition
    }

    /// Ends one partition, unless it has ended. Directions that another one cuts stay cut.
    pub fn end_partition(&mut self, partition: PartitionId) {
        for (from, to) in self.partitions.remove(&partition).unwrap_or_default() {
            self.cut[from * self.nodes + to] -= 1;
        }
    }

    /// Cuts a node off. If it has a region, that usually stays on its side.
    pub fn isolate(&mut self, lonely: usize) -> PartitionId {
        let with_region = self.params.regions.is_some() && self.random.chance(3, 4);
        let is_inside = |node| node == lonely || with_region && self.params.share_region(lonely, node);
        let all = (0..self.nodes).flat_map(|from| (0..self.nodes).map(move |to| (from, to)));
        let directions = all.filter(|(from, to)| is_inside(*from) != is_inside(*to)).collect();
        self.cut_directions(directions)
    }

    /// Cuts one direction. A node always reaches itself.
    pub fn cut_direction(&mut self, from: usize, to: usize) {
        self.cut_directions(vec![(from, to)]);
    }

    /// The nodes of the largest part in which every node reaches every other, through others if
    /// need be.
    pub fn largest_part(&self) -> Vec<usize> {
        let reached = |from: usize| {
            let mut reached = vec![from];
            let mut at = 0;
            while let Some(&node) = reached.get(at) {
                let next = (0..self.nodes).filter(|next| !self.is_cut(node, *next));
                let new: Vec<usize> = next.filter(|next| !reached.contains(next)).collect();
                reached.extend(new);
                at += 1;
            }
            reached
        };
        let all: Vec<Vec<usize>> = (0..self.nodes).map(reached).collect();
        (0..self.nodes)
            .map(|node| {
                (0..self.nodes).filter(|b| all[node].contains(b) && all[*b].contains(&node)).collect()
            })
            .max_by_key(Vec::len)
            .unwrap_or_default()
    }

    /// Heals every cut and disables loss, duplication and reordering, for the liveness phase.
    pub fn calm(&mut self) {
        self.heal();
        self.storm_loss_ppm = 0;
        self.storm_slowness = 1;
        self.params.loss_ppm = 0;
        self.params.duplication_ppm = 0;
        self.params.reordering_ppm = 0;
    }

    /// Adds a partition to what is cut already. `leader` plays the part of the leader if the shape
    /// has one.
    pub fn partition(&mut self, shape: Shape, leader: usize) -> PartitionId {
        let nodes = self.nodes;
        let mut order: Vec<usize> = (0..nodes).collect();
        self.random.shuffle(&mut order);
        let mut directions = Vec::new();
        let mut cut = |from: usize, to: usize| directions.push((from, to));
        let first = order[0];
        let rest = &order[1..];
        match shape {
            Shape::Split => {
                let side = self.random.between(1, nodes.max(2) as u64 - 1) as usize;
                for &a in &order[..side.min(nodes)] {
                    for &b in &order[side.min(nodes)..] {
                        cut(a, b);
                        cut(b, a);
                    }
                }
            }
            Shape::Isolate => {
                let lonely = if self.random.chance(3, 4) { leader } else { first };
                return self.isolate(lonely);
            }
            Shape::Deaf => {
                for other in 0..nodes {
                    cut(other, first);
                }
            }
            Shape::Mute => {
                for other in 0..nodes {
                    cut(first, other);
                }
            }
            Shape::OneWay => {
                if let Some(&second) = rest.first() {
                    cut(first, second);
                }
            }
            Shape::QuorumLoss | Shape::ConstrainedElection => {
                let hub = order.iter().copied().find(|node| *node != leader).unwrap_or(first);
                for &a in &order {
                    for &b in &order {
                        let through_hub = a == hub || b == hub;
                        let constrained = shape == Shape::ConstrainedElection && (a == leader || b == leader);
                        if !through_hub || constrained {
                            cut(a, b);
                        }
                    }
                }
            }
            Shape::Chained => {
                for (i, &a) in order.iter().enumerate() {
                    for (j, &b) in order.iter().enumerate() {
                        if i.abs_diff(j) > 1 {
                            cut(a, b);
                        }
                    }
                }
            }
            Shape::Bridge => {
                for (i, &a) in order.iter().enumerate() {
                    for (j, &b) in order.iter().enumerate() {
                        if (i < nodes / 2) != (j < nodes / 2) && i != nodes / 2 && j != nodes / 2 {
                            cut(a, b);
                        }
                    }
                }
            }
            Shape::Ring => {
                for (i, &a) in order.iter().enumerate() {
                    for (j, &b) in order.iter().enumerate() {
                        let apart = i.abs_diff(j);
                        if apart > 1 && apart + 1 < nodes {
                            cut(a, b);
                        }
                    }
                }
            }
            Shape::Random => {
                for a in 0..nodes {
                    for b in 0..nodes {
                        if self.random.chance(1, 3) {
                            cut(a, b);
                        }
                    }
                }
            }
        }
        self.cut_directions(directions)
    }

    /// Draws the deliveries of a frame that is sent now.
    pub fn send(&mut self, from: usize, to: usize, bytes: usize) -> Deliveries {
        if self.is_cut(from, to) || self.random.chance_ppm(self.params.loss_ppm + self.storm_loss_ppm) {
            return Vec::new();
        }
        if self.is_steady {
            return vec![self.base_ns[from * self.nodes + to]];
        }
        // A gigabit a second, roughly: a byte takes eight nanoseconds.
        let base = self.base_ns[from * self.nodes + to] * self.storm_slowness + bytes as u64 * 8;
        let mut delay = base + self.random.below(base / 4 + 1);
        if self.random.chance_ppm(self.params.reordering_ppm) {
            delay += self.random.span(4 * base + MILLISECOND);
        }
        let mut deliveries = vec![delay];
        if self.random.chance_ppm(self.params.duplication_ppm) {
            deliveries.push(delay + self.random.span(4 * base + MILLISECOND));
        }
        deliveries
    }

    /// How long an end takes to notice that its link is dead because a direction is cut.
    pub fn notice_cut_ns(&mut self) -> u64 {
        self.random.span(self.params.notice_ns)
    }

    /// How long an end takes to notice that the process at the other end is gone, or is back.
    pub fn notice_process_ns(&mut self) -> u64 {
        self.random.span(5 * MILLISECOND)
    }

    /// How long two ends that reach each other again need for a new link.
    pub fn reconnect_ns(&mut self) -> u64 {
        self.random.span(SECOND / 10)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn network(nodes: usize, seed: u64) -> Network {
        let params = NetworkParams {
            latency_ns: MILLISECOND,
            loss_ppm: 100_000,
            duplication_ppm: 100_000,
            reordering_ppm: 100_000,
            notice_ns: SECOND,
            bits_per_second: None,
            regions: None,
        };
        Network::new(nodes, params, Random::new(seed))
    }

    fn whole_pairs(network: &Network) -> usize {
        let n = network.nodes;
        (0..n).flat_map(|a| (0..a).map(move |b| (a, b))).filter(|(a, b)| network.is_whole(*a, *b)).count()
    }

    #[test]
    fn frames_are_lost_doubled_and_overtaken_about_as_often_as_asked() {
        let mut network = network(3, 1);
        let sent: Vec<Deliveries> = (0..10_000).map(|_| network.send(0, 1, 100)).collect();
        let count = |times: usize| sent.iter().filter(|deliveries| deliveries.len() == times).count();
        assert!(count(0).abs_diff(1_000) < 150 && count(2).abs_diff(900) < 150);
        let usual = 3 * MILLISECOND;
        let late = sent.iter().flatten().filter(|delay| **delay > usual).count();
        assert!((500..4_000).contains(&late), "{late}");
    }

    #[test]
    fn a_cut_direction_delivers_nothing_until_it_is_healed() {
        let mut network = network(2, 1);
        network.partition(Shape::Isolate, 0);
        assert!((0..1_000).all(|_| network.send(0, 1, 1).is_empty()));
        network.calm();
        assert!((0..1_000).all(|_| network.send(0, 1, 1).len() == 1));
    }

    #[test]
    fn the_end_of_a_partition_heals_no_other() {
        let mut network = network(3, 1);
        let [first, second] = [0, 1].map(|node| network.isolate(node));
        network.end_partition(first);
        assert!(network.is_whole(0, 2) && network.is_cut(0, 1) && network.is_cut(2, 1));
        network.heal();
        network.isolate(1);
        network.end_partition(second);
        assert_eq!(whole_pairs(&network), 1, "a partition ends only once");
    }

    #[test]
    fn the_three_partial_shapes_are_those_of_the_paper() {
        for seed in 0..20 {
            let mut hub = network(5, seed);
            hub.partition(Shape::QuorumLoss, 2);
            assert_eq!(whole_pairs(&hub), 4);
            assert_eq!((0..5).filter(|other| *other != 2 && hub.is_whole(2, *other)).count(), 1);

            let mut constrained = network(5, seed);
            constrained.partition(Shape::ConstrainedElection, 2);
            assert_eq!(whole_pairs(&constrained), 3);
            assert!((0..5).filter(|other| *other != 2).all(|other| !constrained.is_whole(2, other)));

            let mut chain = network(5, seed);
            chain.partition(Shape::Chained, 2);
            assert_eq!(whole_pairs(&chain), 4);

            let mut bridge = network(5, seed);
            bridge.partition(Shape::Bridge, 2);
            assert_eq!(whole_pairs(&bridge), 6);

            let mut ring = network(5, seed);
            ring.partition(Shape::Ring, 2);
            assert_eq!(whole_pairs(&ring), 5);

            let all = [&hub, &chain, &bridge, &ring];
            assert!(all.into_iter().all(|shape| shape.largest_part().len() == 5));
            assert_eq!(constrained.largest_part().len(), 4);
        }
    }

    #[test]
    fn every_shape_cuts_something_in_a_cluster_of_three_but_a_ring_of_four() {
        for shape in Shape::ALL {
            // A ring of three has every link.
            let nodes = if shape == Shape::Ring { 4 } else { 3 };
            let cuts = (0..20).any(|seed| {
                let mut network = network(nodes, seed);
                network.partition(shape, 0);
                network.cut.iter().any(|count| *count > 0)
            });
            assert!(cuts, "{shape:?}");
        }
    }
}
