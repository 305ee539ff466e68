//! The reservations of one worker's connections.
//!
//! A connection may hold `MAX_SMALL_BYTES` of requests, from their first byte until their replies.
//! For more it needs a reservation, and it is read only as far as that reaches.
//!
//! A connection joins the queue only when it has no other command. So it holds no place while it
//! waits for one that blocks, and a pipeline queues again for each large command.

use super::requests::{RequestBudget, Reservation, next_step_bytes};
use crate::connection::Connection;
use proto::ids::ConnectionId;
use proto::limits::MAX_SMALL_BYTES;
use proto::time::Mono;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How often a worker with waiting connections checks whether another thread has made room.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// What a connection reserves for input whose length it has not announced.
const READ_BYTES: usize = 64 * 1024;

#[derive(Debug)]
pub(crate) struct Claims {
    budget: RequestBudget,
    claims: BTreeMap<ConnectionId, Claim>,
    waiting: BTreeSet<ConnectionId>,
    /// `RequestBudget::grants` when the waiting claims were last checked.
    seen_grants: u64,
    /// Set while any claim may be waiting.
    next_poll: Option<Mono>,
}

#[derive(Debug)]
struct Claim {
    reservation: Reservation,
    /// What it has, or will have when its wait ends.
    bytes: usize,
    /// The connection's request bytes and the length of its input at the last update.
    held_bytes: usize,
    input_bytes: u64,
}

impl Claims {
    pub(crate) fn new(budget: RequestBudget) -> Claims {
        Claims { budget, claims: BTreeMap::new(), waiting: BTreeSet::new(), seen_grants: 0, next_poll: None }
    }

    /// How many bytes may be read from a connection.
    #[inline]
    pub(crate) fn room(&self, connection: &Connection) -> usize {
        let reserved_bytes = match self.claims.get(&connection.id()) {
            Some(claim) if !self.waiting.contains(&connection.id()) => claim.bytes,
            _ => 0,
        };
        reserved_bytes.max(connection.unreserved_bytes()).saturating_sub(connection.request_bytes())
    }

    /// Takes, extends or returns a connection's reservation. `wants_input`: it would be read if it
    /// had room.
    #[inline]
    pub(crate) fn follow(
        &mut self,
        connection: &Connection,
        held_bytes: usize,
        wants_input: bool,
        now: Mono,
    ) {
        if (held_bytes >= MAX_SMALL_BYTES || self.claims.contains_key(&connection.id()))
            && !connection.is_exchange()
        {
            self.update(connection, held_bytes, wants_input, now);
        }
    }

    #[cold]
    fn update(&mut self, connection: &Connection, held_bytes: usize, wants_input: bool, now: Mono) {
        let id = connection.id();
        if held_bytes < MAX_SMALL_BYTES {
            return self.remove(id);
        }
        let input_bytes = connection.input_bytes();
        let open = || Claim { reservation: self.budget.open(), bytes: 0, held_bytes, input_bytes };
        let claim = self.claims.entry(id).or_insert_with(open);
        let received_bytes =
            input_bytes.saturating_sub(std::mem::replace(&mut claim.input_bytes, input_bytes));
        claim.reservation.report(received_bytes as usize, connection.awaits_client());
        if self.waiting.contains(&id) {
            return;
        }
        // Once its request has ended, the next one gets a new place in the order.
        if held_bytes < std::mem::replace(&mut claim.held_bytes, held_bytes) && held_bytes <= 2 * READ_BYTES {
            claim.reservation = self.budget.open();
            claim.bytes = 0;
        }
        let step_bytes = next_step_bytes(held_bytes, connection.missing_bytes());
        let bytes = held_bytes + if wants_input { step_bytes.max(READ_BYTES) } else { step_bytes };
        if bytes < claim.bytes {
            claim.reservation.shrink_to(bytes);
        } else if held_bytes < claim.bytes || !wants_input {
            return;
        } else if connection.is_idle() {
            claim.reservation.announce(held_bytes + connection.missing_bytes());
            if !claim.reservation.grow_to(bytes) {
                self.waiting.insert(id);
                self.next_poll.get_or_insert(now + POLL_INTERVAL);
            }
        } else if !claim.reservation.try_grow_to(bytes) {
            return;
        }
        claim.bytes = bytes;
    }

    /// Returns the reservation of a connection.
    pub(crate) fn remove(&mut self, id: ConnectionId) {
        self.claims.remove(&id);
        self.waiting.remove(&id);
    }

    /// When [`Claims::take_granted`] must be called at the latest.
    pub(crate) fn next_deadline(&self) -> Option<Mono> {
        self.next_poll
    }

    /// The connections whose wait has ended since the last call.
    pub(crate) fn take_granted(&mut self, now: Mono) -> Vec<ConnectionId> {
        let mut granted = Vec::new();
        let grants = self.budget.grants();
        if std::mem::replace(&mut self.seen_grants, grants) != grants {
            granted.extend(self.waiting.extract_if(.., |id| self.claims[id].reservation.is_granted()));
        }
        self.next_poll = (!self.waiting.is_empty()).then(|| now + POLL_INTERVAL);
        granted
    }

    /// Whether a connection must drop its input, because it is slow and others need the memory.
    pub(crate) fn is_evicted(&self, id: ConnectionId) -> bool {
        self.claims.get(&id).is_some_and(|claim| claim.reservation.is_evicted())
    }
}
