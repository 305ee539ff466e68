//! Decides where each group should be led, and hands over the leaderships that belong elsewhere.
//!
//! Leaders avoid the nodes that are marked as slow (`health`).

use crate::outputs::Outputs;
use crate::shutdown::Shutdown;
use crate::transfers::Transfers;
use group::Replicas;
use group::balancing::{LeaderRegions, Leadership};
use proto::ids::{GroupId, NodeId};
use worker::event::Event;
use worker::facts::Facts;
use worker::network::Outbox;

/// The preferred leaders, and the rankings from which they follow.
#[derive(Default)]
pub(crate) struct Leaders {
    leadership: Leadership,
    leader_regions: LeaderRegions,
}

/// How soon a node must transfer leaderships.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Urgency {
    /// It is stopping, or unfit to lead.
    AtOnce,
    /// It is slow.
    Soon,
    /// A transfer would only improve the placement of leaders.
    MayWait,
}

impl Leaders {
    /// Updates the preferred leader of each group.
    pub(crate) fn choose(&mut self, facts: &Facts, outbox: &Outbox, shutdown: &Shutdown) {
        let now = facts.now.mono;
        let mut eligible = facts.peers.eligible();
        eligible.retain(|node| outbox.reaches(*node));
        if !shutdown.is_stopping() && facts.may_lead() {
            eligible.insert(facts.me);
        }
        let fast =
            eligible.iter().copied().filter(|node| outbox.standings().slowness(*node).is_none()).collect();
        let by_region = self.leader_regions.rank(
            facts.me,
            &fast,
            facts.routing.geography(),
            facts.config.region_settle,
            now,
        );
        let metadata_replicas = facts.metadata.metadata_replicas();
        self.leadership.update(eligible, fast, by_region, &facts.routing, &metadata_replicas, now);
    }

    /// How soon this node must give up the leaderships that it should not have.
    pub(crate) fn urgency(&self, facts: &Facts, outbox: &Outbox, shutdown: &Shutdown) -> Urgency {
        if shutdown.is_stopping() || !facts.may_lead() {
            Urgency::AtOnce
        } else if outbox.standings().slowness(facts.me).is_some() {
            Urgency::Soon
        } else {
            Urgency::MayWait
        }
    }

    /// Begins the leadership transfers that are due.
    pub(crate) fn hand_over(
        &mut self,
        facts: &Facts,
        replicas: &mut Replicas,
        outputs: &mut Outputs,
        transfers: &Transfers,
        urgency: Urgency,
        is_busy: impl Fn(NodeId) -> bool,
    ) {
        let at_once = urgency == Urgency::AtOnce;
        let may_wait = urgency == Urgency::MayWait;
        // A new leader would begin the snapshot again.
        let stays = |group| may_wait && transfers.streams().is_fetched(group);
        let may_take = |group, node| outputs.outbox.reaches(node) && !is_busy(node) && !stays(group);
        let begun = self.leadership.hand_over(facts, at_once, &mut replicas.groups, may_take);
        for (group, to) in begun {
            replicas.dirty.insert(group);
            outputs.events.push(Event::TransferBegun { group, to });
        }
    }

    pub(crate) fn preferred(&self, id: GroupId) -> Option<NodeId> {
        self.leadership.preferred(id)
    }
}
