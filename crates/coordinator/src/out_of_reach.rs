//! Ends a ladder step early if no reachable replica can serve it: the request steps down or fails
//! at once, instead of waiting for a partition to heal.
//!
//! That is the case if each reachable replica has reported that it cannot catch up, or if there is
//! none. It concerns the requests of connections that use the causal level. Others wait for their
//! deadline, since they have not asked to stay available.

use crate::Coordinator;
use crate::in_flight::PartOperation;
use crate::write_channel::PartId;
use metadata::routing::Routing;
use proto::ids::{GroupId, NodeId};
use proto::level::Level;
use proto::outcome::Outcome;
use proto::time::Mono;
use smallvec::SmallVec;
use worker::outbox::Outbox;
use worker::outcomes::behind;

/// The replicas that cannot catch up with a request.
#[derive(Debug, Default)]
pub(crate) struct Rejections(SmallVec<[NodeId; 2]>);

impl Rejections {
    /// Adds a replica. Returns whether no other is left to ask.
    pub(super) fn add(&mut self, node: NodeId, group: GroupId, routing: &Routing, outbox: &Outbox) -> bool {
        let replicas = routing.replicas(group);
        self.0.retain(|known| *known != node && replicas.contains(known));
        self.0.push(node);
        replicas.iter().all(|replica| self.0.contains(replica) || outbox.is_absent(*replica))
    }
}

impl Coordinator {
    /// Gives up the parts whose replicas are all absent. Called once per tick.
    pub fn give_up_unreachable(&mut self, now: Mono, routing: &Routing, outbox: &Outbox) {
        let is_unreachable = |group| routing.replicas(group).iter().all(|node| outbox.is_absent(*node));
        let mut hopeless = Vec::new();
        for (id, flight) in self.in_flight.iter().filter(|(_, flight)| self.is_causal(flight.connection)) {
            let level = flight.ladder_position.level();
            let place = flight.parts.iter().position(|part| {
                let may_end = match part.what {
                    PartOperation::Read { .. } => level < Level::Linearizable,
                    PartOperation::Tentative(id) => level == Level::Causal && self.tentative.can_withdraw(id),
                    _ => false,
                };
                may_end && part.outcome.is_none() && is_unreachable(part.group)
            });
            hopeless.extend(place.map(|part| PartId { flight: *id, part }));
        }
        hopeless.into_iter().for_each(|part| self.give_up(part, now));
    }

    /// Whether a request ends as soon as it is out of reach.
    pub(super) fn may_give_up(&self, id: PartId) -> bool {
        self.in_flight.get(&id.flight).is_some_and(|flight| self.is_causal(flight.connection))
    }

    /// Moves a request to its next ladder step if it can, or else fails this part.
    pub(super) fn give_up(&mut self, id: PartId, now: Mono) {
        let Some(flight) = self.in_flight.get(&id.flight) else { return };
        if now < flight.deadline.due(self.excused)
            && flight.ladder_position.has_next()
            && self.can_withdraw(flight)
        {
            self.deadlines.remove(&(flight.timer, id.flight));
            return self.step_down(id.flight, now);
        }
        let failure = match flight.parts[id.part].what {
            PartOperation::Read { id, .. } => {
                self.reads.forget(id);
                behind()
            }
            PartOperation::Tentative(id) => self.tentative.expire(id),
            _ => return instruments::impossible(),
        };
        self.part_done(id, Outcome::Failed(failure));
    }
}
