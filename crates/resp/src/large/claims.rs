//! The reservations of one worker's connections.
//!
//! Once the beginning of a large argument has arrived, its connection is not read until it has a
//! reservation for the command, and for the open transaction. That lasts until the reply.
//!
//! A connection joins the queue only when its earlier commands have their replies. So it holds no
//! memory while it waits for one that blocks, and a pipeline queues again for each large command.
//!
//! Invariant: only a connection that has its reservation can count as slow.

use super::{RequestBudget, Reservation};
use crate::connection::Connection;
use crate::connection::timeouts::{SWEEP_INTERVAL, Timeout};
use crate::limits::{MAX_LARGE_REQUEST_STALL_MS, MIN_LARGE_REQUEST_PROGRESS_BYTES};
use proto::ids::{ConnectionId, RequestId};
use proto::limits::MAX_ARGUMENT_BYTES;
use proto::time::Mono;
use std::collections::BTreeMap;
use std::time::Duration;

/// How often a worker with waiting connections checks whether another thread has made room.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

#[derive(Debug)]
pub(crate) struct Claims {
    budget: RequestBudget,
    claims: BTreeMap<ConnectionId, Claim>,
    /// `RequestBudget::grants` when the waiting claims were last checked.
    seen_grants: u64,
    /// Set while any claim may be waiting.
    next_poll: Option<Mono>,
}

#[derive(Debug)]
struct Claim {
    reservation: Reservation,
    /// Where the last argument that it covers begins in the connection's input.
    offset: u64,
    stage: Stage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Waiting,
    /// With the length of the input at its last progress, and the sweeps since then.
    Receiving(u64, u32),
    Running(RequestId),
}

impl Claims {
    pub(crate) fn new(budget: RequestBudget) -> Claims {
        Claims { budget, claims: BTreeMap::new(), seen_grants: 0, next_poll: None }
    }

    /// Whether a connection may be read, as far as large values are concerned.
    #[inline]
    pub(crate) fn may_read(&self, connection: &Connection) -> bool {
        connection.arriving_value().is_none_or(|value| {
            let claim = self.claims.get(&connection.id());
            claim.is_some_and(|it| it.offset == value.offset && matches!(it.stage, Stage::Receiving(..)))
        })
    }

    /// Whether this budget decides about a connection's input, instead of that of all requests.
    pub(crate) fn governs(&self, connection: &Connection) -> bool {
        connection.arriving_value().is_some()
            || self.claims.get(&connection.id()).is_some_and(|it| !matches!(it.stage, Stage::Running(_)))
    }

    /// Whether a connection has a large request in any stage.
    pub(crate) fn involves(&self, connection: &Connection) -> bool {
        connection.arriving_value().is_some() || self.claims.contains_key(&connection.id())
    }

    /// Takes, extends or returns a connection's reservation after its turn.
    #[inline]
    pub(crate) fn follow(&mut self, connection: &Connection, now: Mono) {
        if self.involves(connection) {
            self.update(connection, now);
        }
    }

    #[cold]
    fn update(&mut self, connection: &Connection, now: Mono) {
        let id = connection.id();
        let arriving = connection.arriving_value();
        if let Some(claim) = self.claims.get_mut(&id) {
            let running = connection.pipeline().first_if_large();
            let is_needed = match (claim.stage, running) {
                (Stage::Running(request), _) => running == Some(request),
                (_, Some(request)) => {
                    claim.stage = Stage::Running(request);
                    true
                }
                (_, None) => {
                    arriving.is_some_and(|value| value.offset == claim.offset)
                        || connection.unfinished_bytes() > MAX_ARGUMENT_BYTES
                }
            };
            if !is_needed {
                self.claims.remove(&id);
            }
        }
        let Some(value) = arriving else { return };
        let bytes = connection.unfinished_bytes() + value.bytes;
        let reservation = match self.claims.get(&id) {
            Some(claim) if claim.offset == value.offset || matches!(claim.stage, Stage::Running(_)) => return,
            None if !connection.pipeline().is_empty() => return,
            _ => self.claims.remove(&id).map(|claim| claim.reservation),
        };
        let mut reservation = reservation.unwrap_or_else(|| self.budget.reserve(bytes));
        reservation.grow_to(bytes);
        let stage = if reservation.is_granted() { Stage::Receiving(value.offset, 0) } else { Stage::Waiting };
        if stage == Stage::Waiting {
            self.next_poll.get_or_insert(now + POLL_INTERVAL);
        }
        self.claims.insert(id, Claim { reservation, offset: value.offset, stage });
    }

    /// Returns the reservation of a connection that has ended.
    pub(crate) fn remove(&mut self, id: ConnectionId) {
        self.claims.remove(&id);
    }

    /// When [`Claims::take_granted`] must be called at the latest.
    pub(crate) fn next_deadline(&self) -> Option<Mono> {
        self.next_poll
    }

    /// The connections whose wait has ended since the last call.
    pub(crate) fn take_granted(&mut self, now: Mono) -> Vec<ConnectionId> {
        let mut granted = Vec::new();
        let grants = self.budget.grants();
        let mut has_waiters = !self.claims.is_empty();
        if std::mem::replace(&mut self.seen_grants, grants) != grants {
            has_waiters = false;
            for (id, claim) in self.claims.iter_mut().filter(|(_, claim)| claim.stage == Stage::Waiting) {
                if claim.reservation.is_granted() {
                    claim.stage = Stage::Receiving(claim.offset, 0);
                    granted.push(*id);
                } else {
                    has_waiters = true;
                }
            }
        }
        self.next_poll = has_waiters.then(|| now + POLL_INTERVAL);
        granted
    }

    /// Checks once in each sweep whether a connection keeps others waiting without need.
    pub(crate) fn sweep(&mut self, connection: &Connection) -> Option<Timeout> {
        let Stage::Receiving(mark, sweeps) = &mut self.claims.get_mut(&connection.id())?.stage else {
            return None;
        };
        let has_progressed = connection.input_bytes() >= *mark + MIN_LARGE_REQUEST_PROGRESS_BYTES as u64;
        // A complete command waits for the node, as it does during CLIENT PAUSE.
        if has_progressed || connection.head().is_some() || !self.budget.has_waiters() {
            *mark = connection.input_bytes();
            *sweeps = 0;
            return None;
        }
        *sweeps += 1;
        (SWEEP_INTERVAL * *sweeps >= Duration::from_millis(MAX_LARGE_REQUEST_STALL_MS)).then(|| {
            Timeout::Slow("it sent a large value too slowly while other clients waited for memory".to_owned())
        })
    }

    /// The bytes that the whole node has reserved.
    pub(crate) fn reserved_bytes(&self) -> usize {
        self.budget.granted_bytes()
    }
}
