//! Divides the nodes into *pools*, and a group's replicas among them.
//!
//! A replica is replaced or balanced only within its pool. Each region is a pool. While some voters
//! have no region, all voter regions are one pool: otherwise the first node to get a region would
//! have to take a vote of every shard.
//!
//! Invariant: the shares depend only on the metadata, not on which nodes are reachable. So a silent
//! region keeps its replicas.

use crate::geography::Geography;
use crate::placement::ReplicaSet;
use proto::ids::{GroupId, NodeId, ReplicaId};
use std::collections::{BTreeMap, BTreeSet};

/// How many replicas of a group a pool has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Share {
    pub(super) voters: usize,
    pub(super) learners: usize,
}

/// The division of the nodes into pools. Pools are numbered, and the voting ones come first.
pub(super) struct Pools {
    of_nodes: BTreeMap<NodeId, usize>,
    /// For each pool, the number of nodes that may have replicas.
    hosts: Vec<usize>,
    voting: usize,
}

impl Pools {
    pub(super) fn new(geography: &Geography, hosts: &BTreeSet<NodeId>) -> Pools {
        let voter_regions = geography.voter_regions();
        let are_merged = voter_regions.iter().any(String::is_empty);
        let voting = if are_merged { 1 } else { voter_regions.len().max(1) };
        let mut pools = Pools { of_nodes: BTreeMap::new(), hosts: vec![0; voting], voting };
        for (region, nodes) in geography.by_region() {
            let pool = voter_regions.iter().position(|voter| voter == region).map_or_else(
                || {
                    pools.hosts.push(0);
                    pools.hosts.len() - 1
                },
                |index| if are_merged { 0 } else { index },
            );
            pools.hosts[pool] += nodes.iter().filter(|node| hosts.contains(node)).count();
            pools.of_nodes.extend(nodes.into_iter().map(|node| (node, pool)));
        }
        pools
    }

    /// Whether there are several.
    pub(super) fn are_several(&self) -> bool {
        self.hosts.len() > 1
    }

    /// The pool of a node. One that has left the cluster counts as in the first.
    pub(super) fn of(&self, node: NodeId) -> usize {
        self.of_nodes.get(&node).copied().unwrap_or_default()
    }

    pub(super) fn votes(&self, pool: usize) -> bool {
        pool < self.voting
    }

    /// The number of nodes that may get votes.
    pub(super) fn voting_hosts(&self) -> usize {
        self.hosts[..self.voting].iter().sum()
    }

    /// Whether this many voters can be placed so that a quorum survives the loss of any pool.
    /// `None` if only one pool votes.
    pub(super) fn can_survive_loss(&self, voters: usize) -> Option<bool> {
        let pools = &self.hosts[..self.voting];
        let minority = voters.saturating_sub(1) / 2;
        (pools.len() > 1).then(|| pools.iter().map(|hosts| minority.min(*hosts)).sum::<usize>() >= voters)
    }

    /// Deals a group's replicas to the voting pools in turn. Every pool that gets none of a shard
    /// has a learner of it.
    pub(super) fn shares(&self, group: GroupId, all: Share) -> Vec<Share> {
        let rounds = 0..all.voters + all.learners;
        let turns =
            rounds.clone().flat_map(|round| (0..self.voting).filter(move |pool| self.hosts[*pool] > round));
        let mut shares = vec![Share::default(); self.hosts.len()];
        for (number, pool) in rounds.zip(turns) {
            *if number < all.voters { &mut shares[pool].voters } else { &mut shares[pool].learners } += 1;
        }
        for (share, hosts) in shares.iter_mut().zip(&self.hosts) {
            if *share == Share::default() && *hosts > 0 && group.shard().is_some() {
                share.learners = 1;
            }
        }
        shares
    }

    /// Whether a configuration has exactly these shares.
    pub(super) fn has_shares(&self, now: &ReplicaSet, shares: &[Share]) -> bool {
        let count =
            |replicas: &[ReplicaId], pool| replicas.iter().filter(|it| self.of(it.node()) == pool).count();
        let share_of =
            |pool| Share { voters: count(&now.voters, pool), learners: count(&now.learners, pool) };
        shares.iter().enumerate().all(|(pool, share)| share_of(pool) == *share)
    }
}
