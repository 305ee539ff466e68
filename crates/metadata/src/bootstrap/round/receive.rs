//! Handles the views that peers send.

use super::{ALIASES_PER_FOUNDER, Founding, Heard, KEPT_ROUNDS, OVERTAKEN_ROUNDS, Output, diagnostics, ids_of};
use crate::address::Address;
use crate::bootstrap::{Founder, FoundingMessage, FoundingSet, Stage, StoredFounding};
use proto::limits::MAX_FOUNDING_ADDRESSES;
use std::collections::BTreeSet;

impl Founding {
    pub(super) fn hear(&mut self, view: FoundingMessage) {
        if view.founder.id == self.me.id {
            self.hear_own_id(&view);
            return;
        }
        if view.stage.is_about_joining() {
            // The reply shows the sender that there is no cluster yet.
            return self.tell(&view.founder.peer);
        }
        let is_new =
            self.heard.get(&view.founder.peer).is_none_or(|heard| heard.view.founder.id != view.founder.id);
        let answer_at_once = if self.founded().is_some() { !view.stage.is_founded() } else { is_new };
        self.note(&view);
        match &view.stage {
            Stage::Seeking { .. }
            | Stage::Joining
            | Stage::Welcome { .. }
            | Stage::TurnedAway { .. }
            | Stage::Looking => {}
            Stage::Confirmed { set } => self.hear_confirmed(view.founder.id, set),
            Stage::Founded { set } => self.hear_founded(view.founder.id, set),
            Stage::Elsewhere { cluster, members, founded } => match &self.stored {
                // The sender mistakes this node for the previous owner of its address, but its
                // information about the set is valid.
                Some(stored) if stored.set.cluster == *cluster => {
                    let set = stored.set.clone();
                    if *founded {
                        self.hear_founded(view.founder.id, &set)
                    } else {
                        self.hear_confirmed(view.founder.id, &set)
                    }
                }
                _ => self.hear_elsewhere(view.founder.id, members, *founded),
            },
        }
        if self.is_over {
            return;
        }
        if answer_at_once && view.founder.peer != self.me.peer {
            self.tell(&view.founder.peer);
        }
        self.decide();
        // Send a changed choice without waiting for the next round.
        if self.stored.is_none() && self.told_choice != ids_of(&self.choice()) {
            self.tell_all();
        }
    }

    fn hear_own_id(&mut self, view: &FoundingMessage) {
        if view.founder.peer == self.me.peer {
            // Our own message came back, so the address that it was sent to is ours.
            if (self.first_round..=self.round).contains(&view.round) && view.dialed != self.me.peer {
                self.aliases.insert(view.dialed.clone(), self.round);
                self.is_listed |= self.wanted.join.contains(&view.dialed);
            }
        } else if self.founded().is_some() {
            self.tell(&view.founder.peer); // so the clone learns that the cluster exists, and stops
        } else {
            self.refuse(diagnostics::copied_folder(&view.founder.peer));
        }
    }

    /// Records the view, unless a newer one from the same node is already recorded.
    fn note(&mut self, view: &FoundingMessage) {
        let peer = &view.founder.peer;
        if *peer == self.me.peer {
            self.rival_at_round = Some(self.round);
            return;
        }
        for asked in view.answers.iter().filter(|asked| *asked != peer) {
            if self.aliases.len() < MAX_FOUNDING_ADDRESSES || self.aliases.contains_key(asked) {
                self.aliases.insert(asked.clone(), self.round);
            }
        }
        for address in &view.knows {
            if self.rumours.len() < MAX_FOUNDING_ADDRESSES || self.rumours.contains_key(address) {
                self.rumours.insert(address.clone(), self.round);
            }
        }
        let overtaken = self.heard.get(peer).is_some_and(|heard| {
            heard.view.founder.id == view.founder.id
                && (1..=OVERTAKEN_ROUNDS).contains(&heard.view.round.saturating_sub(view.round))
        });
        if overtaken || (!self.heard.contains_key(peer) && self.heard.len() >= MAX_FOUNDING_ADDRESSES) {
            return;
        }
        let echo = view.heard.iter().find(|(id, _)| *id == self.me.id).map(|&(_, round)| round);
        let mut dialed = self.heard.remove(peer).map(|heard| heard.dialed).unwrap_or_default();
        dialed.retain(|_, at| self.round - *at <= KEPT_ROUNDS);
        if view.dialed != self.me.peer && dialed.len() < ALIASES_PER_FOUNDER {
            dialed.insert(view.dialed.clone(), self.round);
        }
        self.heard.insert(peer.clone(), Heard { view: view.clone(), at_round: self.round, echo, dialed });
    }

    fn hear_confirmed(&mut self, from: u128, set: &FoundingSet) {
        match &self.stored {
            Some(stored) if stored.set == *set => {
                self.confirmed_by.insert(from);
                self.founded_if_all_confirmed();
            }
            Some(_) => {}
            None if self.storing.is_none() && self.may_confirm(set) => {
                self.store(StoredFounding { set: set.clone(), founded: false });
            }
            None => {}
        }
    }

    /// Whether the set matches this node's options and its view of the members.
    fn may_confirm(&self, set: &FoundingSet) -> bool {
        set.member(self.me.id) == Some(&self.me)
            && set.members.len() == self.wanted.expect
            && set.replicas == self.wanted.replicas
            && set.shards == self.wanted.shards
            // No member's data directory has been replaced. A replacement would never confirm the
            // set, and this node cannot withdraw its confirmation.
            && set.members.iter().all(|member| {
                self.fresh(&member.peer).is_none_or(|heard| heard.view.founder.id == member.id)
            })
    }

    fn hear_founded(&mut self, from: u128, set: &FoundingSet) {
        match &self.stored {
            Some(stored) if stored.set == *set => {
                self.confirmed_by.extend(set.members.iter().map(|member| member.id));
                self.founded_if_all_confirmed();
            }
            _ => self.hear_elsewhere(from, &set.members, true),
        }
    }

    fn hear_elsewhere(&mut self, from: u128, members: &[Founder], founded: bool) {
        if !founded || self.founded().is_some() {
            return;
        }
        // A set that this node confirmed can still complete, unless one of its members belongs to
        // the other cluster.
        let is_taken = |id: u128| id == from || members.iter().any(|other| other.id == id);
        let mine = self.stored.as_ref().or(self.storing.as_ref());
        if mine.is_some_and(|mine| !mine.set.members.iter().any(|member| is_taken(member.id))) {
            return;
        }
        if members.iter().any(|member| member.id == self.me.id) {
            return self.refuse(diagnostics::old_copy(members));
        }
        let all: BTreeSet<Address> = self.targets().into_iter().chain(self.wanted.join.clone()).collect();
        self.is_over = true;
        self.outputs.push_back(Output::Join(all.into_iter().take(MAX_FOUNDING_ADDRESSES).collect()));
    }
}
