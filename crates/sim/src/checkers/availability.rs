//! A call fails only if something that it needs is absent.
//!
//! The checker compares the errors of `clients::client` with the times of the faults. It does not
//! ask a node whether an error was justified. A slow command is no fault, and neither is the return
//! of a node for the clients of the others.
//!
//! | the call | must succeed if |
//! |---|---|
//! | any | no node is absent |
//! | strong, in a session without causal requests | its node is present, with a quorum of every shard |
//! | eventual | the same, or its node runs and has every shard |
//! | of `actors::audit` | its node is present, with a quorum, and no backlog is on its way or has gaps |
//!
//! A node is *absent* while it is down, frozen, cut off or behind a slow link, and until it has
//! caught up. Nothing is required during the failover after it leaves. Not here: causal sessions in
//! a partition (`workload::pinned`), and worlds with other faults.

use crate::actors::Actor;
use crate::clients::call::Call;
use crate::runner::verdict::Failure;
use crate::world::schedule::{Instant, MILLISECOND, SECOND};
use crate::world::wires::PIECE_NS;
use crate::world::{Event, World};

const INVARIANT: &str = "a request fails only if a node that it needs is absent";
const ONLY_QUORUM: &str = "a client that uses only strong levels needs only a quorum";
/// How long the others may take to notice that a node has left, and to replace it as a leader.
const FAILOVER_NS: u64 = 2 * SECOND;
/// How long a node that is ready again may take to deliver its backlog.
const RECOVERY_NS: u64 = SECOND;
/// On a wide-area network, both grow by this many round trips.
const ROUND_TRIPS: u64 = 20;
const POLL_NS: u64 = 50 * MILLISECOND;

/// The nodes on which a call may depend.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Need {
    OwnNode,
    Quorum,
    AllNodes,
}

/// A call that has just ended with an error, or without a reply.
pub(crate) struct FailedCall {
    pub node: usize,
    pub need: Need,
    pub sent: Instant,
    pub call: Call,
    pub error: String,
}

#[derive(Clone, Copy, Default)]
struct Presence {
    /// Whether it is stopped, whether it is cut off, and whether it has any fault.
    faults: [bool; 3],
    has_recovered: bool,
    last_absent: Instant,
    /// When it was last down or frozen.
    last_stopped: Instant,
}

/// When each node was absent.
pub(crate) struct Availability {
    nodes: Vec<Presence>,
    last_departure: Option<Instant>,
    /// When a link last had a queue. The leaders may then have different parts of a backlog.
    last_queue: Instant,
    /// Whether a route has changed while a link had a queue. The rest of a backlog then overtakes
    /// the queued part, which leaves gaps.
    was_overtaken: bool,
}

impl World {
    /// From now on, calls must not fail without a cause.
    pub(crate) fn require_availability(&mut self) {
        let nodes = vec![Presence { faults: [true; 3], ..Presence::default() }; self.nodes()];
        self.checkers.availability =
            Some(Availability { nodes, last_departure: None, last_queue: Instant(0), was_overtaken: false });
    }

    pub(crate) fn poll_presence(&mut self) {
        self.observe_presence();
        self.schedule.after(POLL_NS, Event::PresencePolled);
    }

    /// Records which nodes are absent now.
    pub(crate) fn observe_presence(&mut self) {
        self.extend_timeline();
        let Some(mut all) = self.checkers.availability.take() else { return };
        let now = self.now();
        for (node, presence) in all.nodes.iter_mut().enumerate() {
            let machine = &self.machines[node];
            let runs = self.serving_process(node).is_some() && machine.paused_until <= now;
            let is_reachable = !self.is_affected(node);
            let is_cut_off = !is_reachable && !self.network.largest_part().contains(&node);
            let before = std::mem::replace(&mut presence.faults, [!runs, is_cut_off, !is_reachable]);
            let has_new_fault = presence.faults.into_iter().zip(before).any(|(has, had)| has && !had);
            // A leader behind a slow link delays all clients.
            if has_new_fault || !is_reachable && runs && !is_cut_off && self.leads_something(node) {
                all.last_departure = Some(now);
            }
            let has_caught_up =
                || machine.core().is_some_and(|it| it.is_ready()) && self.wires.backlog_ns() <= PIECE_NS;
            presence.has_recovered = is_reachable && (presence.has_recovered || has_caught_up());
            if !presence.has_recovered {
                presence.last_absent = now;
            }
            if !runs {
                presence.last_stopped = now;
            }
        }
        if self.wires.backlog_ns() > PIECE_NS {
            all.last_queue = now;
        }
        self.checkers.availability = Some(all);
    }

    /// Records that a node has changed its route to another.
    pub(crate) fn observe_new_route(&mut self) {
        if let Some(all) = &mut self.checkers.availability {
            all.was_overtaken |= self.wires.backlog_ns() > PIECE_NS;
        }
    }

    /// Fails the run if this call had to succeed.
    pub(crate) fn check_failed_call(&mut self, failed: &FailedCall) {
        if let Some(sickness) = self.params.actors.sickness
            && let Err(failure) =
                super::sick_node::check_failed_call(sickness, Instant(self.params.safety_ns), failed)
        {
            self.fail(failure);
        }
        self.observe_presence();
        let Some(all) = &self.checkers.availability else { return };
        let FailedCall { node, need, sent, call, error } = failed;
        let travel_ns = ROUND_TRIPS * self.params.network.wide_round_trip_ns();
        let is_recent = |at: Instant| *sent < at.after(RECOVERY_NS + travel_ns);
        let absent = all.nodes.iter().filter(|presence| is_recent(presence.last_absent)).count();
        let own = all.nodes[*node];
        let has_quorum = !is_recent(own.last_absent) && 2 * absent < self.params.replicas;
        // One worker sends its writes in order, and these clients never forward theirs.
        let has_no_gaps = self.params.actors.actors == [Actor::Audit]
            && !all.was_overtaken
            && self.params.max_cores == 1
            && self.params.replicas >= self.nodes();
        let must_succeed = match need {
            _ if all.last_departure.is_some_and(|at| *sent < at.after(FAILOVER_NS + travel_ns)) => false,
            Need::AllNodes if has_no_gaps && !is_recent(all.last_queue) => has_quorum,
            Need::AllNodes => absent == 0,
            Need::Quorum if !self.timeline.borrow().has_rules(*sent) => absent == 0,
            Need::Quorum => has_quorum,
            Need::OwnNode => {
                has_quorum || self.params.replicas >= self.nodes() && !is_recent(own.last_stopped)
            }
        };
        if must_succeed {
            let invariant = if *need == Need::Quorum && absent > 0 { ONLY_QUORUM } else { INVARIANT };
            let explanation =
                format!("{call}, sent to node {} at {sent} with {absent} absent, got {error}", node + 1);
            self.fail(Failure::liveness(invariant, explanation));
        }
    }
}
