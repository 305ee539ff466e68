//! Sends this node's view to its peers in every round.

use super::{Founding, KEPT_ROUNDS, Output, SENTENCE, diagnostics, ids_of};
use crate::address::Address;
use crate::bootstrap::{FoundingMessage, Stage, StoredFounding};
use proto::limits::MAX_FOUNDING_ADDRESSES;
use proto::time::Mono;
use std::collections::BTreeSet;

impl Founding {
    pub(super) fn next_round(&mut self, now: Mono) {
        self.round += 1;
        let round = self.round;
        let kept = |at: u64| round - at <= KEPT_ROUNDS;
        self.heard.retain(|_, heard| kept(heard.at_round));
        self.rumours.retain(|_, at| kept(*at));
        self.aliases.retain(|_, at| kept(*at));
        if self.founded().is_some() {
            return; // from now on this node only replies
        }
        self.decide();
        self.founded_if_all_confirmed(); // a cluster of one that was stopped between its two stores
        self.tell_all();
        if self.sentence_at.is_some_and(|at| now - at >= SENTENCE) {
            let sentence = diagnostics::waiting(self);
            if sentence != self.sentence {
                self.sentence_at = Some(now);
                self.sentence.clone_from(&sentence);
                self.outputs.push_back(Output::Waiting(sentence));
            }
        }
    }

    /// The sorted addresses to which views are sent, without this node's own and without aliases.
    pub(super) fn targets(&self) -> Vec<Address> {
        let members =
            self.stored.iter().flat_map(|stored| stored.set.members.iter().map(|member| &member.peer));
        let all: BTreeSet<&Address> = self
            .wanted
            .join
            .iter()
            .chain(members)
            .chain(self.rumours.keys())
            .chain(self.heard.keys())
            .collect();
        all.into_iter()
            .filter(|address| **address != self.me.peer && !self.aliases.contains_key(address))
            .take(MAX_FOUNDING_ADDRESSES)
            .cloned()
            .collect()
    }

    pub(super) fn tell_all(&mut self) {
        self.told_choice = ids_of(&self.choice());
        for address in self.targets() {
            self.tell(&address);
        }
    }

    pub(super) fn tell(&mut self, to: &Address) {
        let message = self.view_for(to);
        self.outputs.push_back(Output::Send { to: to.clone(), message });
    }

    fn view_for(&self, to: &Address) -> FoundingMessage {
        let heard = self.heard.get(to);
        let stage = match &self.stored {
            None => Stage::Seeking { choice: ids_of(&self.choice()) },
            Some(StoredFounding { set, founded }) => {
                // An address alone does not make a member: its data directory may have been replaced.
                let belongs = match heard {
                    Some(heard) => set.member(heard.view.founder.id).is_some(),
                    None => set.members.iter().any(|member| member.peer == *to),
                };
                match (belongs, founded) {
                    (false, &founded) => {
                        Stage::Elsewhere { cluster: set.cluster, members: set.members.clone(), founded }
                    }
                    (true, false) => Stage::Confirmed { set: set.clone() },
                    (true, true) => Stage::Founded { set: set.clone() },
                }
            }
        };
        FoundingMessage {
            founder: self.me.clone(),
            expect: u32::try_from(self.wanted.expect).unwrap_or(u32::MAX),
            replicas: self.wanted.replicas,
            shards: self.wanted.shards,
            round: self.round,
            dialed: to.clone(),
            answers: heard.map(|heard| heard.dialed.keys().cloned().collect()).unwrap_or_default(),
            heard: self.heard.values().map(|heard| (heard.view.founder.id, heard.view.round)).collect(),
            knows: self.heard.keys().cloned().collect(),
            stage,
        }
    }
}
