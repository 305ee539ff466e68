//! The regions of the nodes, as the metadata stores them, and the setting `voter-regions`.
//!
//! Only the nodes of *voter regions* get votes. Without the setting, these are the regions that
//! were given to an initial member, or to a node that had a vote. So a site that joins takes no
//! vote, and a cluster that adopts regions keeps its voters. `geography` derives the rest.
//!
//! Invariant: only members have a region, and every stored name is valid.

use crate::change::{ChangeOutcome, Rejection};
use crate::limits::MAX_REGION_BYTES;
use crate::settings::VOTER_REGIONS;
use crate::state::MetadataState;
use proto::ids::NodeId;
use proto::limits::MAX_NODES;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The value that removes the setting. No region has this name.
pub const AUTO: &str = "auto";

/// Checks the name of a region. It begins with a letter, so it cannot be mistaken for a node ID.
///
/// # Errors
/// The rule for names.
pub fn check_name(name: &str) -> Result<(), String> {
    let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_' | b'.');
    let begins_with_letter = name.starts_with(|first: char| first.is_ascii_lowercase());
    if begins_with_letter && name.len() <= MAX_REGION_BYTES && name.bytes().all(is_allowed) && name != AUTO {
        return Ok(());
    }
    Err(Rejection::BadRegion.to_string())
}

/// Parses a list of different regions, separated by commas.
///
/// # Errors
/// A name is invalid or repeated, or there are more than a cluster can have.
pub fn parse_list(list: &str) -> Result<Vec<String>, String> {
    let mut names: Vec<String> = Vec::new();
    for name in list.split(',').map(str::trim) {
        check_name(name)?;
        if names.iter().any(|known| known == name) {
            return Err(format!("region {name} is listed twice"));
        }
        if names.len() == MAX_NODES {
            return Err(format!("a cluster has at most {MAX_NODES} regions"));
        }
        names.push(name.to_owned());
    }
    Ok(names)
}

/// The regions of the nodes and the default voter regions, as the metadata stores them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Regions {
    of_nodes: BTreeMap<NodeId, String>,
    /// The voter regions if the setting is absent. One stays when its last node is removed, so that
    /// a replacement votes.
    voting_by_default: BTreeSet<String>,
}

impl Regions {
    /// The region of a node; empty if it has none.
    pub fn of(&self, node: NodeId) -> &str {
        self.of_nodes.get(&node).map_or("", String::as_str)
    }

    pub(crate) fn votes_by_default(&self, region: &str) -> bool {
        self.voting_by_default.contains(region)
    }

    pub(crate) fn forget(&mut self, node: NodeId) {
        self.of_nodes.remove(&node);
    }

    fn set(&mut self, node: NodeId, region: &str, votes: bool) {
        let old = match region {
            "" => self.of_nodes.remove(&node),
            _ => self.of_nodes.insert(node, region.to_owned()),
        };
        let is_full = self.voting_by_default.len() >= MAX_NODES;
        self.voting_by_default.retain(|name| {
            !is_full && old.as_ref() != Some(name) || self.of_nodes.values().any(|used| used == name)
        });
        if votes && !region.is_empty() {
            self.voting_by_default.insert(region.to_owned());
        }
    }

    /// Whether the invariant holds.
    pub(crate) fn is_valid(&self, is_member: impl Fn(NodeId) -> bool) -> bool {
        self.of_nodes.keys().all(|node| is_member(*node))
            && self.voting_by_default.len() <= MAX_NODES
            && self.of_nodes.values().chain(&self.voting_by_default).all(|name| check_name(name).is_ok())
    }
}

impl MetadataState {
    /// Sets the region of a node. An empty name removes it.
    pub(crate) fn set_region(&mut self, node: NodeId, region: &str) -> ChangeOutcome {
        if !self.members.contains_key(&node) {
            return ChangeOutcome::Rejected(Rejection::UnknownNode(node));
        }
        if self.regions.of(node) == region {
            return ChangeOutcome::Unchanged;
        }
        if !region.is_empty() && check_name(region).is_err() {
            return ChangeOutcome::Rejected(Rejection::BadRegion);
        }
        self.regions.set(node, region, self.is_initial_or_voter(node));
        ChangeOutcome::Applied
    }

    pub(crate) fn is_initial_or_voter(&self, node: NodeId) -> bool {
        let mut sets =
            self.membership.groups.values().flat_map(|group| group.next.iter().chain([&group.now]));
        !self.membership.newcomers.contains_key(&node)
            || sets.any(|set| set.voters.iter().any(|voter| voter.node() == node))
    }

    /// The regions of the setting `voter-regions`, in its order; none if it is absent.
    pub fn listed_voter_regions(&self) -> impl Iterator<Item = &str> {
        self.settings.get(VOTER_REGIONS).into_iter().flat_map(|list| list.split(','))
    }

    /// Checks whether a node can move to a region without defeating the setting `voter-regions`.
    ///
    /// # Errors
    /// Why it cannot, and the remedy.
    pub fn check_region(&self, node: NodeId, region: &str) -> Result<(), String> {
        let Some(list) = self.settings.get(VOTER_REGIONS) else { return Ok(()) };
        let old = self.regions.of(node);
        let mut after = self.clone();
        after.set_region(node, region);
        if self.check_voter_regions(list).is_ok() && after.check_voter_regions(list).is_err() {
            return Err(format!(
                "node {node} cannot leave region {old}, because the voter regions {list} need it; start it with `--region {old}`, and first add a node there or change `voter-regions`"
            ));
        }
        Ok(())
    }

    /// Checks whether this list can be the setting `voter-regions`.
    ///
    /// # Errors
    /// Why it cannot be met, and the remedy.
    pub(crate) fn check_voter_regions(&self, list: &str) -> Result<(), String> {
        let listed = parse_list(list)?;
        let geography = self.geography();
        let hosts =
            || self.members.keys().copied().filter(|it| self.takes_replicas(*it) && !self.is_replaced(*it));
        let known: BTreeSet<&str> =
            hosts().map(|node| self.regions.of(node)).filter(|it| !it.is_empty()).collect();
        if let Some(unknown) = listed.iter().find(|region| !known.contains(region.as_str())) {
            let known: Vec<&str> = known.into_iter().collect();
            return Err(match known[..] {
                [] => format!("no node is in region {unknown}; start the nodes with --region"),
                _ => format!("no node is in region {unknown}; the cluster has {}", known.join(", ")),
            });
        }
        if let Some(node) =
            hosts().find(|node| self.regions.of(*node).is_empty() && geography.may_vote(*node))
        {
            return Err(format!(
                "node {node} has no region and would lose its votes; restart it with --region"
            ));
        }
        let replicas = self.map.replication_factor as usize;
        if listed.len() > replicas {
            return Err(format!(
                "{} regions cannot all vote while a shard has {replicas} voters; list fewer, or raise `replicas`",
                listed.len()
            ));
        }
        let nodes =
            hosts().filter(|node| listed.iter().any(|region| region == self.regions.of(*node))).count();
        if nodes < replicas.min(hosts().filter(|node| geography.may_vote(*node)).count()) {
            return Err(format!(
                "a shard needs {replicas} voters, but {list} can hold only {nodes}; add nodes there, list more regions, or lower `replicas`"
            ));
        }
        Ok(())
    }
}
