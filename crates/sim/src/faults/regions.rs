//! Worlds with regions: their layouts, the operator's setting, and the placement that must result.

use crate::params::Params;
use crate::runner::verdict::Failure;
use crate::world::random::Random;
use crate::world::schedule::MILLISECOND;
use crate::world::{Event, World};
use metadata::settings::{self, VOTER_REGIONS};
use metadata::state::{ChangeOutcome, MetadataState};
use proto::ids::NodeId;
use std::fmt;
use worker::io::Input;

const POLL_NS: u64 = 400 * MILLISECOND;

/// The regions of a world.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Layout {
    /// The region of each node, as one letter.
    regions: &'static str,
    /// The values of `voter-regions` during the faults, and after them.
    settings: [&'static str; 2],
    /// How many of the last nodes may join later, because they never vote.
    sites: usize,
}

const LAYOUTS: [Layout; 8] = [
    Layout { regions: "abc", settings: ["auto", "auto"], sites: 0 },
    Layout { regions: "abc", settings: ["a,b,c", "c,a,b"], sites: 0 },
    Layout { regions: "aabbcc", settings: ["b,a,c", "b,a,c"], sites: 0 },
    Layout { regions: "abcd", settings: ["a,b,c", "d,a,b"], sites: 0 },
    Layout { regions: "aaabc", settings: ["a", "a"], sites: 2 },
    Layout { regions: "aaabb", settings: ["a", "a"], sites: 2 },
    Layout { regions: "aaabcde", settings: ["a", "a"], sites: 4 },
    Layout { regions: "aaabc", settings: ["a,b,c", "a"], sites: 0 },
];

impl Layout {
    /// Draws one.
    pub(crate) fn draw(random: &mut Random) -> Layout {
        *random.pick(&LAYOUTS)
    }

    pub(crate) fn nodes(self) -> usize {
        self.regions.len()
    }

    pub(crate) fn sites(self) -> usize {
        self.sites
    }

    /// The region of a node, numbered from 0.
    pub(crate) fn region_of(self, node: usize) -> &'static str {
        &self.regions[node..=node]
    }
}

impl fmt::Display for Layout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "regions {}, voting {} and then {}", self.regions, self.settings[0], self.settings[1])
    }
}

impl World {
    /// Starts the operator who sets the voter regions, if the world has regions.
    pub(crate) fn begin_regions(&mut self) {
        if self.params.network.regions.is_some() {
            self.schedule.after(POLL_NS, Event::RegionsPolled);
        }
    }

    /// Asks every node that lacks the wanted setting, and would accept it, to propose it.
    pub(crate) fn poll_regions(&mut self) {
        self.schedule.after(POLL_NS, Event::RegionsPolled);
        let Some(layout) = self.params.network.regions else { return };
        let list = layout.settings[usize::from(self.plan.is_none())];
        let change = settings::change(VOTER_REGIONS, list).expect("the layouts have valid lists");
        for node in 0..self.nodes() {
            let Some(metadata) = self.machines[node].core().map(|core| core.first().metadata()) else {
                continue;
            };
            if metadata.check_setting(&change).is_ok()
                && metadata.clone().apply(&change) == ChangeOutcome::Applied
            {
                self.enqueue(node, Input::Change { change: change.clone() });
            }
        }
    }
}

/// Checks that only voter regions vote, as evenly as they can, and that every other region has one
/// learner of each shard.
pub(crate) fn check_placement(params: &Params, metadata: &MetadataState) -> Result<(), Failure> {
    let Some(layout) = params.network.regions else { return Ok(()) };
    let wrong = |what: String| Err(Failure::liveness("replicas follow the regions", what));
    let listed: Vec<&str> = metadata.listed_voter_regions().collect();
    if listed.join(",") != layout.settings[1].replace("auto", "") {
        return wrong(format!("the voter regions are {listed:?}"));
    }
    let region_of = |node: NodeId| layout.region_of(crate::world::number_of(node));
    for (group, placement) in metadata.membership.groups.iter().filter(|(group, _)| group.shard().is_some()) {
        for region in (0..layout.nodes()).map(|node| layout.region_of(node)) {
            let there = |all: &[proto::ids::ReplicaId]| {
                all.iter().filter(|it| region_of(it.node()) == region).count()
            };
            let expected = match listed.len() {
                0 => (1, 0),
                count if listed.contains(&region) => (params.replicas / count, 0),
                _ => (0, 1),
            };
            if (there(&placement.now.voters), there(&placement.now.learners)) != expected {
                return wrong(format!(
                    "group {group} has {:?}, which is wrong for region {region}",
                    placement.now
                ));
            }
        }
    }
    Ok(())
}
