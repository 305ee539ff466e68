//! Determines which peers are reachable, chooses the initial members, and proposes the set.

use super::{FRESH_ROUNDS, Founding, Heard, ids_of};
use crate::address::Address;
use crate::bootstrap::{Founder, FoundingMessage, FoundingSet, Stage, StoredFounding};
use std::collections::BTreeSet;

impl Founding {
    /// Proposes the set if this node has the lowest address and all members agree.
    pub(super) fn decide(&mut self) {
        if self.stored.is_some() || self.storing.is_some() {
            return;
        }
        let choice = self.choice();
        let ids = ids_of(&choice);
        let mine_to_propose = ids.first() == Some(&self.me.id);
        let all_agree = choice.iter().skip(1).all(|founder| {
            self.fresh(&founder.peer)
                .is_some_and(|heard| matches!(&heard.view.stage, Stage::Seeking { choice } if *choice == ids))
        });
        if mine_to_propose && all_agree {
            let set = FoundingSet {
                cluster: self.drawn.cluster,
                token_key: self.drawn.token_key,
                members: choice,
                replicas: self.wanted.replicas,
                shards: self.wanted.shards,
            };
            self.store(StoredFounding { set, founded: false });
        }
    }

    /// This node's preferred initial members, in address order. Empty while there are too few, or
    /// while waiting is safer.
    pub(super) fn choice(&self) -> Vec<Founder> {
        let expect = self.wanted.expect;
        if self.stored.is_some() || self.bound_elsewhere().next().is_some() || self.waits_for_every_address()
        {
            return Vec::new();
        }
        let mut candidates: Vec<Founder> = self.candidates().cloned().collect();
        candidates.push(self.me.clone());
        candidates.sort_by(|a, b| a.peer.cmp(&b.peer));
        candidates.truncate(expect);
        if candidates.len() < expect { Vec::new() } else { candidates }
    }

    /// Reachable peers that have confirmed no set and have the same options as this node.
    pub(super) fn candidates(&self) -> impl Iterator<Item = &Founder> {
        self.here()
            .filter(|view| self.wants_the_same(view) && !self.runs_twice(view.founder.id))
            .filter_map(|view| matches!(view.stage, Stage::Seeking { .. }).then_some(&view.founder))
    }

    /// Reachable peers that confirmed a set without this node.
    pub(super) fn bound_elsewhere(&self) -> impl Iterator<Item = &FoundingMessage> {
        self.here().filter(|view| match &view.stage {
            Stage::Seeking { .. }
            | Stage::Joining
            | Stage::Welcome { .. }
            | Stage::TurnedAway { .. }
            | Stage::Looking => false,
            Stage::Elsewhere { members, .. } => members.iter().all(|member| member.id != self.me.id),
            Stage::Confirmed { set } | Stage::Founded { set } => set.member(self.me.id).is_none(),
        })
    }

    /// Whether every known address must reply before this node chooses, and one has not.
    pub(super) fn waits_for_every_address(&self) -> bool {
        (self.is_crowded() || self.is_additional())
            && self.targets().iter().any(|address| self.fresh(address).is_none())
    }

    /// With twice the expected number of addresses or more, two sets can be disjoint.
    pub(super) fn is_crowded(&self) -> bool {
        self.targets().len() + 1 >= 2 * self.wanted.expect
    }

    /// Whether `--join` names exactly the expected number of nodes, and this is not one of them.
    /// Those nodes may have formed the cluster long ago.
    fn is_additional(&self) -> bool {
        !self.is_listed && self.wanted.join.iter().collect::<BTreeSet<_>>().len() == self.wanted.expect
    }

    fn wants_the_same(&self, view: &FoundingMessage) -> bool {
        view.expect as usize == self.wanted.expect
            && view.replicas == self.wanted.replicas
            && view.shards == self.wanted.shards
    }

    /// Whether two addresses reply with the same data directory id.
    pub(super) fn runs_twice(&self, founder: u128) -> bool {
        self.here().filter(|view| view.founder.id == founder).count() > 1
    }

    /// Whether another node recently claimed this node's address.
    pub(super) fn has_rival(&self) -> bool {
        self.rival_at_round.is_some_and(|at| self.round - at <= FRESH_ROUNDS)
    }

    /// The views of peers that recently received from this node, in address order.
    pub(super) fn here(&self) -> impl Iterator<Item = &FoundingMessage> {
        self.heard.values().filter(|heard| self.is_fresh(heard)).map(|heard| &heard.view)
    }

    pub(super) fn fresh(&self, peer: &Address) -> Option<&Heard> {
        self.heard.get(peer).filter(|heard| self.is_fresh(heard))
    }

    fn is_fresh(&self, heard: &Heard) -> bool {
        heard.echo.is_some_and(|echo| {
            (self.first_round..=self.round).contains(&echo) && self.round - echo <= FRESH_ROUNDS
        })
    }
}
