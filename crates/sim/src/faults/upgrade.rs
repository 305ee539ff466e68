//! Worlds whose nodes start with the previous release's protocol, and their rolling upgrade.

use crate::coverage::Family;
use crate::params::Params;
use crate::runner::verdict::Failure;
use crate::world::random::Random;
use crate::world::schedule::{Instant, MILLISECOND};
use crate::world::{Event, World};
use instruments::marks::Mark;
use proto::peer::versions::Versions;
use std::fmt;

/// The time between the restarts of two nodes, and how long each is down.
const RESTART_INTERVAL_NS: u64 = 250 * MILLISECOND;
const DOWNTIME_NS: u64 = 50 * MILLISECOND;

/// The peer protocol that the nodes of a world support.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// The newest one.
    Newest,
    /// The previous release's at first.
    Upgraded {
        /// The upgrade begins after this percentage of the safety phase.
        at_percent: u64,
    },
}

impl Protocol {
    /// Draws it. A node that joins or leaves would not take part in the upgrade.
    pub fn draw(random: &mut Random, params: &Params) -> Protocol {
        match random.below(10) {
            _ if params.members.newcomers + params.members.leavers > 0 => Protocol::Newest,
            1..=3 => Protocol::Upgraded { at_percent: random.between(20, 50) },
            _ => Protocol::Newest,
        }
    }
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Protocol::Newest => Ok(()),
            Protocol::Upgraded { .. } => write!(f, ", upgraded from protocol {}", Versions::OURS.oldest),
        }
    }
}

impl World {
    /// From this time on, nodes start with the newest protocol.
    fn upgrade_begins(&self) -> Instant {
        Instant(match self.params.protocol {
            Protocol::Newest => 0,
            Protocol::Upgraded { at_percent } => self.params.safety_ns / 100 * at_percent,
        })
    }

    /// The newest protocol of a node that starts now.
    pub(crate) fn supported_protocol(&self) -> u8 {
        if self.now() < self.upgrade_begins() { Versions::OURS.oldest } else { Versions::OURS.newest }
    }

    /// No write of a new cluster may meet earlier rules. Call this after the coverage has taken the
    /// marks.
    pub(crate) fn check_rules(&self) -> Result<(), Failure> {
        let marks = self.coverage.of(Family::Branches);
        let (_, count) = marks[Mark::LegacyWrite as usize];
        if count > 0 && self.params.protocol == Protocol::Newest {
            let explanation = format!("writes met the rules of an earlier protocol {count} times");
            return Err(Failure::safety("a new cluster follows only today's rules", explanation));
        }
        Ok(())
    }

    /// Schedules the restarts of the upgrade, if the world has one.
    pub(crate) fn plan_upgrade(&mut self) {
        if matches!(self.params.protocol, Protocol::Upgraded { .. }) {
            for node in 0..self.nodes() {
                let at = self.upgrade_begins().after(node as u64 * RESTART_INTERVAL_NS);
                self.schedule.at(at, Event::Upgrades { node });
            }
        }
    }

    /// Restarts a node for the upgrade, unless the faults are over.
    pub(crate) fn upgrade(&mut self, node: usize) {
        if self.plan.is_some() {
            self.note(node, "upgrades", String::new);
            self.stop_gracefully(node, DOWNTIME_NS);
        }
    }
}
