//! What follows from the regions of the nodes: which of them may vote, and where leaders belong.
//!
//! The nodes without a region count as one region with an empty name. So a cluster without regions
//! is a single voter region, and needs no other rules.
//!
//! Invariant: some region votes. A voter region whose nodes were all removed does not count, so
//! that the other regions can take over after a forced recovery.

use crate::state::MetadataState;
use proto::ids::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// The region of each member, and the regions that may vote.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Geography {
    regions: BTreeMap<NodeId, String>,
    /// In the order of the setting, or else of their lowest node IDs.
    voter_regions: Vec<String>,
    /// Whether they are those of the setting.
    are_listed: bool,
    /// The members in voter regions.
    voting: BTreeSet<NodeId>,
    /// How many of those are not replaced.
    active_voting: usize,
}

impl MetadataState {
    /// The geography of the members. It visits all of them; `Routing` has a copy.
    pub fn geography(&self) -> Geography {
        let present = || self.members.keys().copied().filter(|node| !self.membership.removed.contains(node));
        let is_present = |region: &&str| present().any(|node| self.regions.of(node) == *region);
        let mut voter_regions: Vec<&str> = self.listed_voter_regions().filter(is_present).collect();
        let are_listed = !voter_regions.is_empty();
        let votes_by_default = |node: NodeId| match self.regions.of(node) {
            "" => self.is_initial_or_voter(node),
            region => self.regions.votes_by_default(region),
        };
        if !are_listed {
            voter_regions = self.regions_of(present(), votes_by_default);
        }
        if voter_regions.is_empty() {
            voter_regions = self.regions_of(present(), |_| true);
        }
        let members = || self.members.keys().copied();
        let voting: BTreeSet<NodeId> =
            members().filter(|it| voter_regions.contains(&self.regions.of(*it))).collect();
        Geography {
            regions: members().map(|node| (node, self.regions.of(node).to_owned())).collect(),
            voter_regions: voter_regions.into_iter().map(str::to_owned).collect(),
            are_listed,
            active_voting: voting.iter().filter(|node| !self.is_replaced(**node)).count(),
            voting,
        }
    }

    /// The different regions of the nodes that count.
    fn regions_of(&self, nodes: impl Iterator<Item = NodeId>, counts: impl Fn(NodeId) -> bool) -> Vec<&str> {
        let mut regions = Vec::new();
        for node in nodes {
            if !regions.contains(&self.regions.of(node)) && counts(node) {
                regions.push(self.regions.of(node));
            }
        }
        regions
    }
}

impl Geography {
    /// The region of a node; empty if it has none.
    pub fn region_of(&self, node: NodeId) -> &str {
        self.regions.get(&node).map_or("", String::as_str)
    }

    /// Whether two nodes are in the same region.
    pub fn share_region(&self, one: NodeId, other: NodeId) -> bool {
        self.region_of(one) == self.region_of(other)
    }

    /// The members of each region.
    pub fn by_region(&self) -> BTreeMap<&str, Vec<NodeId>> {
        let mut all: BTreeMap<&str, Vec<NodeId>> = BTreeMap::new();
        for (node, region) in &self.regions {
            all.entry(region).or_default().push(*node);
        }
        all
    }

    /// The regions that get votes.
    pub fn voter_regions(&self) -> &[String] {
        &self.voter_regions
    }

    /// The regions that leaders prefer, the best first. Without the setting there are none.
    pub fn leader_regions(&self) -> &[String] {
        if self.are_listed { &self.voter_regions } else { &[] }
    }

    /// Whether a node is a member in a voter region.
    pub fn may_vote(&self, node: NodeId) -> bool {
        self.voting.contains(&node)
    }

    /// The members in voter regions. Majorities of members are counted among them, so that no
    /// number of other sites can take one away.
    pub fn voting_members(&self) -> impl Iterator<Item = NodeId> {
        self.voting.iter().copied()
    }

    /// How many of them no other member has replaced.
    pub fn active_voting_members(&self) -> usize {
        self.active_voting
    }

    /// Whether a condition holds for a majority of them.
    pub fn is_majority(&self, holds: impl Fn(NodeId) -> bool) -> bool {
        2 * self.voting_members().filter(|node| holds(*node)).count() > self.active_voting
    }
}
