//! Checks that the coordinator's tables agree with each other.
//!
//! Each request has a deadline, each of its open parts waits in exactly one table, and no table has
//! an entry for a request that has ended. A connection's counts are those of its requests.

use crate::Coordinator;
use crate::connections::{Connection, OrderingClass};
use crate::in_flight::{PartOperation, RequestInFlight};
use crate::write_channel::PartId;
use maps::IdMap;
use proto::ids::{ConnectionId, GroupId, RequestId};
use proto::sequencer::SEQUENCER_CHANNEL;

/// The table in which a part waits for its reply, with its number there.
#[derive(Clone, Copy)]
pub(super) enum Awaited {
    Write(GroupId, u64),
    WeakWrite(u64),
    Read(u64),
}

/// What follows from the requests in flight.
#[derive(Default)]
struct Recount {
    connections: IdMap<ConnectionId, Box<Connection>>,
    /// The parts that wait in a table.
    awaited: usize,
}

impl Coordinator {
    pub fn check_invariants(&self) {
        let mut recount = Recount::default();
        for (id, flight) in &self.in_flight {
            self.check_flight(*id, flight, &mut recount);
        }
        for (id, short) in &self.short {
            assert!(
                *id < self.next_flight && !self.in_flight.contains_key(id),
                "a request's number is reused"
            );
            let (connection, group, ordering, awaited) = short.only_part();
            recount.connections.entry(connection).or_default().begin(group, ordering);
            self.check_awaited(PartId { flight: *id, part: 0 }, awaited, &mut recount);
        }
        assert_eq!(self.deadlines.len(), self.in_flight.len(), "a deadline has outlived its request");
        for id in &self.too_wide {
            assert!(self.in_flight.contains_key(id), "a request has ended but waits for its session");
        }

        let mut waiters = self.reads.check_invariants(&self.waits) + self.tentative.check_invariants();
        waiters -= self.precedence.check_invariants();
        for (group, channel) in self.channels.iter() {
            waiters += channel.check_invariants();
            assert!(
                !channel.has_unsent()
                    || self.check_all_channels
                    || self.unsent.clone().any(|of| of == *group),
                "the write channel of group {group} has entries that no flush will send"
            );
        }
        assert_eq!(waiters, recount.awaited, "a read or a write has outlived its request");

        let (idle, mut wakes) = (Connection::default(), 0);
        for (id, connection) in &self.connections {
            connection.check_invariants(recount.connections.get(id).map_or(&idle, |counted| counted));
            self.check_waiting(*id, connection);
            assert!(
                connection.waiting.is_empty() || self.queuing.contains_key(id),
                "a queued request would never time out"
            );
            wakes += usize::from(connection.wake.is_some());
        }
        assert_eq!(self.wakes.len(), wakes, "a wake-up has no connection");
        self.check_returns();
        self.check_waits();
        self.check_blocked();
        self.watching.check_invariants();
    }

    fn check_flight(&self, id: u64, flight: &RequestInFlight, recount: &mut Recount) {
        assert!(id < self.next_flight, "a request's number is reused");
        assert!(self.deadlines.contains(&(flight.timer, id)), "a request has no deadline");
        assert!(
            flight.timer <= self.due(flight, flight.deadline),
            "a ladder step ends after its request's deadline"
        );
        assert!(flight.missing > 0 || self.too_wide.contains(&id), "a complete request has no reply");

        let counted = recount.connections.entry(flight.connection).or_default();
        if let OrderingClass::Sequenced(kind) = flight.ordering {
            counted.sequenced.begin(kind);
        } else {
            // A read that has gone to the sequencer keeps its place at its shards.
            for part in flight.parts.iter().chain(&flight.later).filter(|it| it.group != SEQUENCER_CHANNEL) {
                counted.begin(part.group, part.ordering(flight.ordering));
            }
        }

        let mut missing = 0;
        for (at, part) in flight.parts.iter().enumerate().filter(|(_, part)| part.outcome.is_none()) {
            missing += 1;
            let waiter = PartId { flight: id, part: at };
            let awaited = match part.what {
                PartOperation::Read { .. } if part.early.is_some() => {
                    let connection = self.connections.get(&flight.connection);
                    assert!(
                        self.ready_reads.contains(&waiter)
                            || connection.is_some_and(|it| it.early().any(|read| read == waiter)),
                        "nothing will accept a buffered reply"
                    );
                    continue;
                }
                PartOperation::Read { id, .. } => Awaited::Read(id),
                PartOperation::Tentative(id) => Awaited::WeakWrite(id),
                PartOperation::Write(number) | PartOperation::Placed(number) => {
                    Awaited::Write(part.group, number)
                }
            };
            self.check_awaited(waiter, awaited, recount);
        }
        assert_eq!(flight.missing, missing, "a request has miscounted its open parts");
    }

    fn check_awaited(&self, part: PartId, awaited: Awaited, recount: &mut Recount) {
        recount.awaited += 1;
        let (table, waiter) = match awaited {
            Awaited::Write(group, number) => {
                ("write channel", self.channels.get(&group).and_then(|channel| channel.waiter_of(number)))
            }
            Awaited::WeakWrite(id) => ("pending weak writes", self.tentative.waiter_of(id)),
            Awaited::Read(id) => ("pending reads", self.reads.part_of(id)),
        };
        assert!(waiter == Some(part), "an open part is not in its {table}, so no reply can reach it");
    }

    /// Something will start the first queued request before its deadline.
    fn check_waiting(&self, id: ConnectionId, connection: &Connection) {
        if let Some(wake) = connection.wake {
            assert!(self.wakes.contains(&(wake, id)), "a connection's wake-up is not scheduled");
        }
        if let Some(wait) = connection.wait {
            assert!(self.waits.contains(wait), "a connection waits for a WAIT that has ended");
        }
        if connection.waiting.is_empty() {
            assert!(
                connection.planned.is_none() && connection.wake.is_none(),
                "a plan has outlived its request"
            );
            return;
        }
        assert!(
            !connection.is_quiet()
                || connection.wake.is_some()
                || connection.wait.is_some()
                || self.is_held(id)
                || self.returns.holds_requests_of(id)
                || self.stalled.has(id)
                || self.answers.iter().any(|answer| answer.connection == id),
            "a queued request waits for nothing"
        );
    }

    /// Whether a sub-request of this request is in flight, or waits for its session.
    pub(super) fn has_sub_request(&self, connection: ConnectionId, request: RequestId) -> bool {
        self.in_flight.values().any(|it| (it.connection, it.request) == (connection, request))
            || self.connections.get(&connection).is_some_and(|it| it.held().any(|it| it.request == request))
            || self.parts_waiting.iter().any(|it| (it.connection, it.request) == (connection, request))
    }
}
