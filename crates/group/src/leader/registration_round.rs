//! A new leader's wait for the blocked clients of its predecessor.
//!
//! Their nodes register them again, but not at the same moment, and an early wake-up would overtake
//! the late ones. So the leader sends each coordinator a `Ready` that is meant for no client. The
//! coordinator sends its pending registrations, and then one without keys, which ends the wait for
//! it.
//!
//! A shard without blocked clients sends nothing. The leader does not wait for a node that is
//! unreachable or has stopped echoing its announcements.

use proto::ids::{CoordinatorId, GroupId, Incarnation, NodeId, Term};
use proto::peer::Message;
use proto::peer::blocking::WaitingStep;
use proto::time::Mono;
use std::collections::BTreeMap;
use std::time::Duration;
use worker::network::{Outbox, ResendTimer};

/// No running node has this incarnation. A `Ready` for it has the leader's term as its wait ID.
const NO_INCARNATION: Incarnation = Incarnation(0);

/// The term of the leader that sent this step, if it is the request of a round.
pub fn requested_in(step: &WaitingStep) -> Option<Term> {
    match *step {
        WaitingStep::Ready { incarnation: NO_INCARNATION, wait } => Some(Term(wait)),
        _ => None,
    }
}

/// The round of one term.
#[derive(Debug)]
pub(crate) struct RegistrationRound {
    term: Term,
    until: Mono,
    /// How old the newest echo of a healthy node can be, apart from the round trip.
    echo_delay: Duration,
    /// The coordinators that have not replied, once they have been asked.
    awaited: Option<BTreeMap<CoordinatorId, ResendTimer>>,
}

impl RegistrationRound {
    /// A round that ends at `until` at the latest.
    pub(crate) fn new(term: Term, until: Mono, announce_interval: Duration) -> RegistrationRound {
        RegistrationRound { term, until, echo_delay: 2 * announce_interval, awaited: None }
    }

    /// A coordinator has sent all its registrations.
    pub(crate) fn replied(&mut self, coordinator: CoordinatorId) {
        if let Some(awaited) = &mut self.awaited {
            awaited.remove(&coordinator);
        }
    }

    /// Sends the requests that are due. Returns whether the round has ended.
    pub(crate) fn advance(&mut self, group: GroupId, serves: bool, now: Mono, outbox: &mut Outbox) -> bool {
        if now >= self.until || !serves {
            return now >= self.until;
        }
        let responds = |node: NodeId, outbox: &Outbox| {
            let timeout = self.echo_delay + outbox.round_trips().request_timeout(node);
            outbox.may_hand_to(node)
                && outbox.round_trips().of(node).is_none_or(|it| now - it.echoed < timeout)
        };
        let all = || outbox.coordinators().map(|coordinator| (coordinator, ResendTimer::default())).collect();
        let awaited = self.awaited.get_or_insert_with(all);
        awaited.retain(|coordinator, _| responds(coordinator.node(), outbox));
        for (coordinator, timer) in awaited.iter_mut() {
            if timer.poll(now, outbox.round_trips().request_timeout(coordinator.node())) {
                let step = WaitingStep::Ready { incarnation: NO_INCARNATION, wait: self.term.0 };
                outbox.answer(*coordinator, Message::Waiting { group, step });
            }
        }
        awaited.is_empty()
    }
}
