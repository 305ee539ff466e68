//! Determines which peers are reachable, chooses the initial members, and proposes the set.

use super::{BootstrapRound, FRESH_ROUNDS, PeerView, ids_of};
use crate::address::Address;
use crate::bootstrap::{BootstrapMessage, BootstrapNode, BootstrapSet, Pattern, Stage, StoredBootstrap};
use std::collections::BTreeSet;

impl BootstrapRound {
    /// Proposes the set if this node has the lowest address and all members agree.
    pub(super) fn propose_if_agreed(&mut self) {
        if self.stored.is_some() || self.storing.is_some() {
            return;
        }
        let choice = self.choice();
        let ids = ids_of(&choice);
        let mine_to_propose = ids.first() == Some(&self.me.id);
        let all_agree = choice.iter().skip(1).all(|node| {
            self.fresh(&node.peer)
                .is_some_and(|heard| matches!(&heard.view.stage, Stage::Seeking { choice } if *choice == ids))
        });
        if mine_to_propose && all_agree {
            let set = BootstrapSet {
                pattern: match self.options.restore.clone() {
                    Some(plan) => Pattern::Restored(plan),
                    None => Pattern::choose(choice.len(), self.options.replicas),
                },
                cluster: self.identity.cluster,
                token_key: self.identity.token_key,
                members: choice,
                replicas: self.options.replicas,
                shards: self.options.shards,
            };
            self.store(StoredBootstrap { set, bootstrapped: false });
        }
    }

    /// This node's preferred initial members, in address order. Empty while there are too few, or
    /// while waiting is safer.
    pub(super) fn choice(&self) -> Vec<BootstrapNode> {
        let expect = self.options.expect;
        if self.stored.is_some() || self.bound_elsewhere().next().is_some() || self.waits_for_every_address()
        {
            return Vec::new();
        }
        let mut candidates: Vec<BootstrapNode> = self.candidates().cloned().collect();
        candidates.push(self.me.clone());
        candidates.sort_by(|a, b| a.peer.cmp(&b.peer));
        candidates.truncate(expect);
        if candidates.len() < expect { Vec::new() } else { candidates }
    }

    /// Reachable peers that have confirmed no set and have the same options as this node.
    pub(super) fn candidates(&self) -> impl Iterator<Item = &BootstrapNode> {
        self.reachable()
            .filter(|view| self.has_same_options(view) && !self.is_cloned(view.sender.id))
            .filter_map(|view| matches!(view.stage, Stage::Seeking { .. }).then_some(&view.sender))
    }

    /// Reachable peers that confirmed a set without this node.
    pub(super) fn bound_elsewhere(&self) -> impl Iterator<Item = &BootstrapMessage> {
        self.reachable().filter(|view| match &view.stage {
            Stage::Seeking { .. }
            | Stage::Joining
            | Stage::Welcome { .. }
            | Stage::Rejected { .. }
            | Stage::Discovering => false,
            Stage::OtherCluster { members, .. } => members.iter().all(|member| member.id != self.me.id),
            Stage::Confirmed { set } | Stage::Bootstrapped { set } => set.member(self.me.id).is_none(),
        })
    }

    /// Whether every known address must reply before this node chooses, and one has not.
    pub(super) fn waits_for_every_address(&self) -> bool {
        (self.is_crowded() || self.is_additional())
            && self.targets().iter().any(|address| self.fresh(address).is_none())
    }

    /// With twice the expected number of addresses or more, two sets can be disjoint.
    pub(super) fn is_crowded(&self) -> bool {
        self.targets().len() + 1 >= 2 * self.options.expect
    }

    /// Whether `--join` names exactly the expected number of nodes, and this is not one of them.
    /// Those nodes may have formed the cluster long ago.
    fn is_additional(&self) -> bool {
        !self.is_listed && self.options.join.iter().collect::<BTreeSet<_>>().len() == self.options.expect
    }

    fn has_same_options(&self, view: &BootstrapMessage) -> bool {
        view.expect as usize == self.options.expect
            && view.replicas == self.options.replicas
            && view.shards == self.options.shards
            && view.restore == self.options.restore
    }

    /// Whether two addresses reply with the same data directory id.
    pub(super) fn is_cloned(&self, id: u128) -> bool {
        self.reachable().filter(|view| view.sender.id == id).count() > 1
    }

    /// Whether another node recently claimed this node's address.
    pub(super) fn has_address_conflict(&self) -> bool {
        self.address_conflict_round.is_some_and(|at| self.round - at <= FRESH_ROUNDS)
    }

    /// The views of peers that recently received from this node, in address order.
    pub(super) fn reachable(&self) -> impl Iterator<Item = &BootstrapMessage> {
        self.heard.values().filter(|heard| self.is_fresh(heard)).map(|heard| &heard.view)
    }

    pub(super) fn fresh(&self, peer: &Address) -> Option<&PeerView> {
        self.heard.get(peer).filter(|heard| self.is_fresh(heard))
    }

    fn is_fresh(&self, heard: &PeerView) -> bool {
        heard.echo.is_some_and(|echo| {
            (self.first_round..=self.round).contains(&echo) && self.round - echo <= FRESH_ROUNDS
        })
    }
}
