//! Extends request deadlines while a node runs a slow command (`node::network::busy`).
//!
//! A request with the default deadline waits correspondingly longer, up to a limit, so that it gets
//! its result instead of a timeout. A deadline set by the client is never extended.
//!
//! For a request in a write channel, the limit starts again whenever an earlier write of that
//! channel gets its reply. So a pipeline of slow commands can take longer than any one of them may.

use crate::Coordinator;
use crate::connections::{Connection, QueuedRequest};
use crate::in_flight::{LadderPosition, PartOperation};
use crate::request_plan::RequestPlan;
use instruments::Planted;
use proto::ids::{GroupId, NodeId};
use proto::limits::MAX_BUSY_MS;
use proto::time::Mono;
use std::collections::BTreeMap;
use std::time::Duration;
use worker::limits::DEFAULT_DEADLINE_MS;
use worker::siblings::messages::Extensions;

/// The longest extension of one default deadline.
pub(super) const MAX_EXTENSION: Duration = Duration::from_millis(MAX_BUSY_MS);

impl Coordinator {
    /// Delays retransmissions to a busy node, which would only execute them again.
    pub fn target_is_busy(&mut self, node: NodeId, now: Mono) {
        self.channels.values_mut().for_each(|channel| channel.target_is_busy(node, now));
        self.postpone_resends(node, now);
    }

    /// Delays retransmissions to a node whose replies are held up.
    pub fn postpone_resends(&mut self, node: NodeId, now: Mono) {
        self.channels.values_mut().for_each(|channel| channel.postpone_probe(node, now));
        self.reads.postpone_resends(node, now);
    }

    /// Resends the requests that were in flight to a node, because their frames may be lost.
    pub fn link_broke(&mut self, node: NodeId) {
        self.channels.values_mut().for_each(|channel| channel.link_broke(node));
        self.reads.link_broke(node);
        self.leader_changed();
    }

    /// Records that the link to this node broke, for example because its process exited.
    pub fn target_is_lost(&mut self, node: NodeId) {
        self.channels.values_mut().for_each(|channel| channel.target_is_lost(node));
    }

    /// Extends all default deadlines by `span`. Returns those that the local replicas must learn.
    pub fn extend_deadlines(&mut self, span: Duration, now: Mono) -> BTreeMap<GroupId, Extensions> {
        let mut local = BTreeMap::new();
        self.promote_begun_by(now);
        self.watching.excuse(span);
        let advancing: Vec<GroupId> = self
            .channels
            .iter_mut()
            .filter_map(|(group, channel)| channel.take_progress().then_some(*group))
            .collect();
        for (id, flight) in &mut self.in_flight {
            let has_moved_up = if let [part] = &flight.parts[..] {
                matches!(part.what, PartOperation::Write(_) | PartOperation::Placed(_))
                    && advancing.contains(&part.group)
            } else {
                false
            };
            if has_moved_up && !flight.extension_left.is_zero() {
                flight.extension_left = MAX_EXTENSION;
            }
            let by = span.min(flight.extension_left);
            if by.is_zero() {
                continue;
            }
            flight.extension_left -= by;
            let was_last_step = flight.until == flight.deadline;
            flight.deadline = flight.deadline + by;
            flight.ladder_position.extend(by);
            if !was_last_step || !self.deadlines.remove(&(flight.until, *id)) {
                continue;
            }
            flight.until = flight.deadline;
            self.deadlines.insert((flight.until, *id));
            for part in &flight.parts {
                match part.what {
                    PartOperation::Write(number) | PartOperation::Placed(number) => {
                        if let Some(channel) = self.channels.get_mut(&part.group) {
                            channel.extend(number, flight.deadline);
                        }
                    }
                    PartOperation::Read { id, .. } => self.reads.extend(id, flight.deadline, now),
                    // Its step is over, so it steps down once the replica has rejected it.
                    PartOperation::Tentative(_) if flight.ladder_position.has_next() => {}
                    PartOperation::Tentative(id) => {
                        self.tentative.extend(id, flight.deadline, now, &mut local)
                    }
                }
            }
        }
        self.connections.values_mut().for_each(|connection| extend_queued(connection, span, self.planted));
        for part in self.parts_waiting.iter_mut().filter(|part| part.body.deadline_ms.is_none()) {
            let by = span.min(MAX_EXTENSION - part.extended);
            (part.until, part.extended) = (part.until + by, part.extended + by);
        }
        local
    }
}

/// Extends the default deadlines of a connection's queued requests. One that waits for its session,
/// or was returned, has already begun a ladder step.
fn extend_queued(connection: &mut Connection, span: Duration, planted: Planted) {
    let longest = Duration::from_millis(DEFAULT_DEADLINE_MS) + MAX_EXTENSION;
    let extension = |queued: &QueuedRequest| match queued.body.deadline_ms {
        None => span.min(longest.saturating_sub(queued.timeout)),
        Some(_) => Duration::ZERO,
    };
    if let Some(first) = connection.waiting.front()
        && let Some(RequestPlan { ladder_position, until: Some(until), .. }) = &mut connection.planned
        && !planted.is(Planted::WaitingStepNotExtended)
    {
        extend_step(ladder_position, until, extension(first));
    }
    for queued in connection.queued_mut() {
        let by = extension(queued);
        queued.timeout += by;
        if let Some((position, until)) = queued.retry.as_mut().and_then(|retry| retry.ladder.as_mut()) {
            extend_step(position, until, by);
        }
    }
}

/// Extends a ladder's deadline, and the end of its current step if that is the same.
fn extend_step(position: &mut LadderPosition, until: &mut Mono, by: Duration) {
    if *until == position.deadline() {
        *until = *until + by;
    }
    position.extend(by);
}
