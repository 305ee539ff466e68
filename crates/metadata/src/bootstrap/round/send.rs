//! Sends this node's view to its peers in every round.

use super::{BootstrapRound, KEPT_ROUNDS, Output, STATUS_INTERVAL, diagnostics, ids_of};
use crate::address::Address;
use crate::bootstrap::{BootstrapMessage, Stage, StoredBootstrap};
use proto::limits::MAX_BOOTSTRAP_ADDRESSES;
use proto::time::Mono;
use std::collections::BTreeSet;

impl BootstrapRound {
    pub(super) fn next_round(&mut self, now: Mono) {
        self.round += 1;
        let round = self.round;
        let kept = |at: u64| round - at <= KEPT_ROUNDS;
        self.heard.retain(|_, heard| kept(heard.at_round));
        self.learned_addresses.retain(|_, at| kept(*at));
        self.aliases.retain(|_, at| kept(*at));
        if self.bootstrapped().is_some() {
            return; // from now on this node only replies
        }
        self.propose_if_agreed();
        self.complete_if_all_confirmed(); // a cluster of one that was stopped between its two stores
        self.broadcast();
        if self.status_at.is_some_and(|at| now - at >= STATUS_INTERVAL) {
            let status = diagnostics::waiting(self);
            if status != self.status {
                self.status_at = Some(now);
                self.status.clone_from(&status);
                self.outputs.push_back(Output::Waiting(status));
            }
        }
    }

    /// The sorted addresses to which views are sent, without this node's own and without aliases.
    pub(super) fn targets(&self) -> Vec<Address> {
        let members =
            self.stored.iter().flat_map(|stored| stored.set.members.iter().map(|member| &member.peer));
        let all: BTreeSet<&Address> = self
            .options
            .join
            .iter()
            .chain(members)
            .chain(self.learned_addresses.keys())
            .chain(self.heard.keys())
            .collect();
        all.into_iter()
            .filter(|address| **address != self.me.peer && !self.aliases.contains_key(address))
            .take(MAX_BOOTSTRAP_ADDRESSES)
            .cloned()
            .collect()
    }

    pub(super) fn broadcast(&mut self) {
        self.sent_choice = ids_of(&self.choice());
        for address in self.targets() {
            self.send_view(&address);
        }
    }

    pub(super) fn send_view(&mut self, to: &Address) {
        let message = self.view_for(to);
        self.outputs.push_back(Output::Send { to: to.clone(), message });
    }

    fn view_for(&self, to: &Address) -> BootstrapMessage {
        let heard = self.heard.get(to);
        let stage = match &self.stored {
            None => Stage::Seeking { choice: ids_of(&self.choice()) },
            Some(StoredBootstrap { set, bootstrapped }) => {
                // An address alone does not make a member: its data directory may have been
                // replaced.
                let belongs = match heard {
                    Some(heard) => set.member(heard.view.sender.id).is_some(),
                    None => set.members.iter().any(|member| member.peer == *to),
                };
                match (belongs, bootstrapped) {
                    (false, &bootstrapped) => Stage::OtherCluster {
                        cluster: set.cluster,
                        members: set.members.clone(),
                        bootstrapped,
                    },
                    (true, false) => Stage::Confirmed { set: set.clone() },
                    (true, true) => Stage::Bootstrapped { set: set.clone() },
                }
            }
        };
        BootstrapMessage {
            sender: self.me.clone(),
            expect: u32::try_from(self.options.expect).unwrap_or(u32::MAX),
            replicas: self.options.replicas,
            shards: self.options.shards,
            restore: match &self.stored {
                Some(stored) => stored.set.pattern.restore_plan().cloned(),
                None => self.options.restore.clone(),
            },
            round: self.round,
            dialed: to.clone(),
            aliases: heard.map(|heard| heard.dialed.keys().cloned().collect()).unwrap_or_default(),
            heard: self.heard.values().map(|heard| (heard.view.sender.id, heard.view.round)).collect(),
            knows: self.heard.keys().cloned().collect(),
            stage,
        }
    }
}
