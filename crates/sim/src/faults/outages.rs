//! Long outages of a node or region, and what can go wrong while it returns.
//!
//! A second fault or a slow link that the plan draws during an outage waits for its end, and hits
//! the returning node. Without an outage, a second fault causes a short one first, and a slow link
//! begins at once.
//!
//! Invariant: there is at most one outage at a time, so that the other nodes can replace its
//! replicas.

use crate::faults::{Fault, Kind};
use crate::world::network::PartitionId;
use crate::world::random::Random;
use crate::world::schedule::{Instant, MILLISECOND, SECOND};
use crate::world::{Ending, Event, World};

/// The rates of a slow link. The lowest still carries the heartbeats of a few shards.
const SLOW_BITS_PER_SECOND: [u64; 4] = [128_000, 256_000, 1_000_000, 4_000_000];
/// How often the links of a returning node are inspected, in nanoseconds.
const POLL_NS: u64 = MILLISECOND;
/// A second fault begins within this time after the links are back, plus a few round trips.
const MAX_DELAY_NS: u64 = 400 * MILLISECOND;
/// Or it waits at most this long until a part of the backlog has arrived.
const BACKLOG_TIMEOUT_NS: u64 = 1_500 * MILLISECOND;

/// A scheduled step of these faults.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Stage {
    /// The partition of the outage heals.
    Returns(PartitionId),
    /// The returning node may have its links by now.
    Reconnects,
    /// A peer may have received this many of its unresolved writes by now.
    SendsBacklog { writes: u64, until: Instant },
    /// The second fault begins.
    FailsAgain,
    /// The second fault is over.
    Recovers,
    /// The links of this node are no longer limited to this rate.
    SpeedsUp { node: usize, bits_per_second: u64 },
}

struct Outage {
    node: usize,
    second_fault: Option<Fault>,
    slow_link: Option<Fault>,
}

/// The state of these faults.
#[derive(Default)]
pub(crate) struct Outages {
    present: Option<Outage>,
    /// Nodes, each with a limit on the rate of its links.
    slow: Vec<(usize, u64)>,
}

impl Outages {
    /// Whether a fault of this kind would add nothing to the present outage.
    pub(super) fn has(&self, kind: Kind) -> bool {
        self.present.as_ref().is_some_and(|outage| match kind {
            Kind::Outage => true,
            Kind::SecondFault => outage.second_fault.is_some(),
            Kind::SlowLink => outage.slow_link.is_some(),
            _ => false,
        })
    }

    /// The limit on the rate of a node's links, in bits per second.
    pub(super) fn rate_of(&self, node: usize) -> Option<u64> {
        self.slow.iter().filter(|(slow, _)| *slow == node).map(|(_, rate)| *rate).min()
    }
}

impl World {
    /// Cuts a node off for this long, usually with its region, unless there is an outage already.
    pub(crate) fn begin_outage(&mut self, node: usize, length_ns: u64) {
        if self.outages.present.is_none() {
            self.note(node, "away", || format!("for {} ms", length_ns / MILLISECOND));
            self.outages.present = Some(Outage { node, second_fault: None, slow_link: None });
            let partition = self.network.isolate(node);
            self.update_links();
            self.schedule_stage(length_ns, Stage::Returns(partition));
        }
    }

    pub(super) fn plan_second_fault(&mut self, victim: usize, fault: Fault) {
        self.begin_outage(victim, SECOND + fault.length_ns);
        if let Some(outage) = &mut self.outages.present {
            outage.second_fault = Some(fault);
        }
    }

    pub(super) fn plan_slow_link(&mut self, victim: usize, fault: Fault) {
        match &mut self.outages.present {
            Some(outage) => outage.slow_link = Some(fault),
            None => self.begin_slow_link(victim, fault),
        }
    }

    fn begin_slow_link(&mut self, node: usize, fault: Fault) {
        let bits_per_second = *Random::new(fault.detail).pick(&SLOW_BITS_PER_SECOND);
        self.slow_links_for(node, bits_per_second, SECOND + 2 * fault.length_ns);
    }

    /// Limits both directions of a node's links to this rate, for this long.
    pub(crate) fn slow_links_for(&mut self, node: usize, bits_per_second: u64, length_ns: u64) {
        self.note(node, "slow", || format!("{bits_per_second} bit/s for {} ms", length_ns / MILLISECOND));
        self.outages.slow.push((node, bits_per_second));
        self.update_rates(node);
        self.schedule_stage(length_ns, Stage::SpeedsUp { node, bits_per_second });
    }

    fn update_rates(&mut self, node: usize) {
        for peer in 0..self.nodes() {
            let limits =
                [self.params.network.bits_per_second, self.outages.rate_of(node), self.outages.rate_of(peer)];
            let rate = limits.into_iter().flatten().min();
            self.wires.get(node, peer).set_rate(rate);
            self.wires.get(peer, node).set_rate(rate);
        }
    }

    /// Cancels what these faults have yet to do, and restores the rates of the links.
    pub(crate) fn end_outages(&mut self) {
        for (node, _) in std::mem::take(&mut self.outages).slow {
            self.update_rates(node);
        }
    }

    fn schedule_stage(&mut self, delay_ns: u64, stage: Stage) {
        self.schedule.after(delay_ns, Event::FaultEnds(Ending::Outage(stage)));
    }

    pub(super) fn advance_outage(&mut self, stage: Stage) {
        let second = self.outages.present.as_ref().and_then(|it| Some((it.node, it.second_fault?)));
        match (stage, second) {
            (Stage::SpeedsUp { node, bits_per_second }, _) => {
                if let Some(at) = self.outages.slow.iter().position(|it| *it == (node, bits_per_second)) {
                    self.outages.slow.remove(at);
                    self.update_rates(node);
                }
            }
            (Stage::Returns(partition), _) => {
                self.fault_ends(Ending::Heals(partition));
                self.node_returns();
            }
            (Stage::Reconnects, Some((node, fault))) => self.await_links(node, fault),
            (Stage::SendsBacklog { writes, until }, Some((node, _))) => {
                let has_arrived =
                    (0..self.nodes()).any(|peer| peer != node && self.unresolved_at(peer) >= writes);
                let is_due = has_arrived || self.now() >= until;
                self.schedule_stage(POLL_NS, if is_due { Stage::FailsAgain } else { stage });
            }
            (Stage::FailsAgain, Some((node, fault))) => self.fail_again(node, fault),
            (Stage::Recovers, Some(_)) => {
                if let Some(outage) = &mut self.outages.present {
                    outage.second_fault = None;
                }
                self.node_returns();
            }
            (_, None) => {}
        }
    }

    fn node_returns(&mut self) {
        let Some(mut outage) = self.outages.present.take() else { return };
        if let Some(fault) = outage.slow_link.take() {
            self.begin_slow_link(outage.node, fault);
        }
        if outage.second_fault.is_some() {
            self.outages.present = Some(outage);
            self.schedule_stage(0, Stage::Reconnects);
        }
    }

    fn await_links(&mut self, node: usize, fault: Fault) {
        let is_missing = |peer: usize| {
            let is_possible = peer != node && self.network.is_whole(node, peer);
            is_possible
                && self.machines[peer].core().is_some()
                && self.machines[node].connection(peer).is_none()
        };
        if self.machines[node].core().is_some() && (0..self.nodes()).any(is_missing) {
            return self.schedule_stage(POLL_NS, Stage::Reconnects);
        }
        let mut random = Random::new(fault.detail).fork("delay", 0);
        let writes = self.unresolved_at(node) * random.between(2, 6) / 8;
        if writes > 0 && random.chance(2, 3) {
            let until = self.now().after(BACKLOG_TIMEOUT_NS);
            return self.schedule_stage(0, Stage::SendsBacklog { writes, until });
        }
        // Short delays are as likely as long ones, because the first frames decide the most.
        let longest_ns = (MAX_DELAY_NS >> random.below(6)) + 4 * self.params.network.latency_ns;
        self.schedule_stage(random.below(longest_ns), Stage::FailsAgain);
    }

    fn unresolved_at(&self, node: usize) -> u64 {
        self.machines[node].core().map_or(0, |core| core.unresolved_writes())
    }

    fn fail_again(&mut self, node: usize, fault: Fault) {
        let mut random = Random::new(fault.detail).fork("second", 0);
        let length_ns = match random.below(8) {
            0 | 1 => fault.length_ns / 4,
            2 => self.outage_length_ns(fault),
            _ => 2 * SECOND + fault.length_ns,
        };
        let how = match random.below(4) {
            0 => {
                self.crash_for(node, false, length_ns);
                "killed"
            }
            1 => {
                let until = self.now().after(length_ns);
                self.machines[node].paused_until = self.machines[node].paused_until.max(until);
                "frozen"
            }
            _ => {
                let partition = self.network.isolate(node);
                self.heal_after(partition, length_ns);
                "cut off"
            }
        };
        self.note(node, "fails-again", || format!("{how} for {} ms", length_ns / MILLISECOND));
        self.schedule_stage(length_ns, Stage::Recovers);
    }

    /// From a quarter to two thirds of the safety phase, however long that is.
    pub(super) fn outage_length_ns(&self, fault: Fault) -> u64 {
        Random::new(fault.detail).between(self.params.safety_ns / 4, self.params.safety_ns / 3 * 2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::Victim;
    use crate::world::network::Shape;

    fn fault(kind: Kind, detail: u64) -> Fault {
        Fault { number: 1, kind, victim: Victim::Node(0), shape: Shape::Isolate, length_ns: SECOND, detail }
    }

    fn run_while(world: &mut World, holds: impl Fn(&World) -> bool) -> u64 {
        let began = world.now();
        while holds(world) {
            assert!(world.failure.is_none() && world.now() < began.after(100 * SECOND));
            world.run_until(world.next_event_at());
        }
        world.now().0 - began.0
    }

    #[test]
    fn a_second_fault_hits_the_returning_node_soon_after_its_links_are_back() {
        let mut world = World::idle(3, 1);
        for detail in 0..3 {
            world.begin_outage(2, 12 * SECOND);
            world.plan_second_fault(0, fault(Kind::SecondFault, detail));
            assert_eq!(run_while(&mut world, |it| it.affected_nodes() == [2]), 12 * SECOND);
            run_while(&mut world, |it| (0..2).any(|peer| it.machines[2].connection(peer).is_none()));
            assert!(run_while(&mut world, |it| it.affected_nodes().is_empty()) < SECOND / 2);
            assert_eq!(world.affected_nodes(), [2]);
            run_while(&mut world, |it| it.outages.has(Kind::Outage) || it.is_affected(2));
        }
    }

    #[test]
    fn a_slow_link_waits_for_the_return_and_ends_with_healing() {
        let mut world = World::idle(3, 1);
        world.begin_outage(2, SECOND);
        world.plan_slow_link(0, fault(Kind::SlowLink, 0));
        assert!(run_while(&mut world, |it| it.wires.backlog_ns() == 0) >= SECOND);
        assert_eq!(world.affected_nodes(), [2]);
        world.heal();
        assert_eq!((world.wires.backlog_ns(), world.affected_nodes().len()), (0, 0));
    }
}
