//! Handles the views that peers send.

use super::{
    BootstrapRound, KEPT_ROUNDS, MAX_ALIASES_PER_PEER, Output, PeerView, REORDERED_ROUNDS, diagnostics,
    ids_of,
};
use crate::address::Address;
use crate::bootstrap::{BootstrapMessage, BootstrapNode, BootstrapSet, Stage, StoredBootstrap};
use proto::limits::MAX_BOOTSTRAP_ADDRESSES;
use std::collections::BTreeSet;

impl BootstrapRound {
    pub(super) fn on_view(&mut self, view: BootstrapMessage) {
        if view.sender.id == self.me.id {
            self.on_own_id(&view);
            return;
        }
        if view.stage.is_about_joining() {
            // The reply shows the sender that there is no cluster yet.
            return self.send_view(&view.sender.peer);
        }
        let is_new =
            self.heard.get(&view.sender.peer).is_none_or(|heard| heard.view.sender.id != view.sender.id);
        let replies_immediately =
            if self.bootstrapped().is_some() { !view.stage.is_bootstrapped() } else { is_new };
        self.record_view(&view);
        match &view.stage {
            Stage::Seeking { .. }
            | Stage::Joining
            | Stage::Welcome { .. }
            | Stage::Rejected { .. }
            | Stage::Discovering => {}
            Stage::Confirmed { set } => self.on_confirmed(view.sender.id, set),
            Stage::Bootstrapped { set } => self.on_bootstrapped(view.sender.id, set),
            Stage::OtherCluster { cluster, members, bootstrapped } => match &self.stored {
                // The sender mistakes this node for the previous owner of its address, but its
                // information about the set is valid.
                Some(stored) if stored.set.cluster == *cluster => {
                    let set = stored.set.clone();
                    if *bootstrapped {
                        self.on_bootstrapped(view.sender.id, &set)
                    } else {
                        self.on_confirmed(view.sender.id, &set)
                    }
                }
                _ => self.on_other_cluster(view.sender.id, members, *bootstrapped),
            },
        }
        if self.is_over {
            return;
        }
        if replies_immediately && view.sender.peer != self.me.peer {
            self.send_view(&view.sender.peer);
        }
        self.propose_if_agreed();
        // Send a changed choice without waiting for the next round.
        if self.stored.is_none() && self.sent_choice != ids_of(&self.choice()) {
            self.broadcast();
        }
    }

    fn on_own_id(&mut self, view: &BootstrapMessage) {
        if view.sender.peer == self.me.peer {
            // Our own message came back, so the address that it was sent to is ours.
            if (self.first_round..=self.round).contains(&view.round) && view.dialed != self.me.peer {
                self.aliases.insert(view.dialed.clone(), self.round);
                self.is_listed |= self.options.join.contains(&view.dialed);
            }
        } else if self.bootstrapped().is_some() {
            self.send_view(&view.sender.peer); // so the clone learns that the cluster exists, and stops
        } else {
            self.fail(diagnostics::cloned_data_dir(&view.sender.peer));
        }
    }

    /// Records the view, unless a newer one from the same node is already recorded.
    fn record_view(&mut self, view: &BootstrapMessage) {
        let peer = &view.sender.peer;
        if *peer == self.me.peer {
            self.address_conflict_round = Some(self.round);
            return;
        }
        for asked in view.aliases.iter().filter(|asked| *asked != peer) {
            if self.aliases.len() < MAX_BOOTSTRAP_ADDRESSES || self.aliases.contains_key(asked) {
                self.aliases.insert(asked.clone(), self.round);
            }
        }
        for address in &view.knows {
            if self.learned_addresses.len() < MAX_BOOTSTRAP_ADDRESSES
                || self.learned_addresses.contains_key(address)
            {
                self.learned_addresses.insert(address.clone(), self.round);
            }
        }
        let is_reordered = self.heard.get(peer).is_some_and(|heard| {
            heard.view.sender.id == view.sender.id
                && (1..=REORDERED_ROUNDS).contains(&heard.view.round.saturating_sub(view.round))
        });
        if is_reordered || (!self.heard.contains_key(peer) && self.heard.len() >= MAX_BOOTSTRAP_ADDRESSES) {
            return;
        }
        let echo = view.heard.iter().find(|(id, _)| *id == self.me.id).map(|&(_, round)| round);
        let mut dialed = self.heard.remove(peer).map(|heard| heard.dialed).unwrap_or_default();
        dialed.retain(|_, at| self.round - *at <= KEPT_ROUNDS);
        if view.dialed != self.me.peer && dialed.len() < MAX_ALIASES_PER_PEER {
            dialed.insert(view.dialed.clone(), self.round);
        }
        self.heard.insert(peer.clone(), PeerView { view: view.clone(), at_round: self.round, echo, dialed });
    }

    fn on_confirmed(&mut self, from: u128, set: &BootstrapSet) {
        match &self.stored {
            Some(stored) if stored.set == *set => {
                self.confirmed_by.insert(from);
                self.complete_if_all_confirmed();
            }
            Some(_) => {}
            None if self.storing.is_none() && self.may_confirm(set) => {
                self.store(StoredBootstrap { set: set.clone(), bootstrapped: false });
            }
            None => {}
        }
    }

    /// Whether the set matches this node's options and its view of the members.
    fn may_confirm(&self, set: &BootstrapSet) -> bool {
        set.member(self.me.id) == Some(&self.me)
            && set.members.len() == self.options.expect
            && set.replicas == self.options.replicas
            && set.shards == self.options.shards
            && set.pattern.restore_plan() == self.options.restore.as_ref()
            // No member's data directory has been replaced. A replacement would never confirm the
            // set, and this node cannot withdraw its confirmation.
            && set.members.iter().all(|member| {
                self.fresh(&member.peer).is_none_or(|heard| heard.view.sender.id == member.id)
            })
    }

    fn on_bootstrapped(&mut self, from: u128, set: &BootstrapSet) {
        match &self.stored {
            Some(stored) if stored.set == *set => {
                self.confirmed_by.extend(set.members.iter().map(|member| member.id));
                self.complete_if_all_confirmed();
            }
            _ => self.on_other_cluster(from, &set.members, true),
        }
    }

    fn on_other_cluster(&mut self, from: u128, members: &[BootstrapNode], bootstrapped: bool) {
        if !bootstrapped || self.bootstrapped().is_some() {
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
            return self.fail(diagnostics::old_copy(members));
        }
        let all: BTreeSet<Address> = self.targets().into_iter().chain(self.options.join.clone()).collect();
        self.is_over = true;
        self.outputs.push_back(Output::Join(all.into_iter().take(MAX_BOOTSTRAP_ADDRESSES).collect()));
    }
}
