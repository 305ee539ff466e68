//! Checks that the connections and the transports agree with the table of requests.
//!
//! Each open leg waits in exactly one transport, and nothing refers to a request that has ended.
//! A connection's counts are those of its requests.

use crate::Coordinator;
use crate::connections::{Connection, OrderingClass};
use crate::life_cycle::attempt::{LegId, LegOperation};
use crate::life_cycle::{Reason, Record, RecordId, State, Task, Wakeup};
use maps::IdMap;
use proto::ids::ConnectionId;
use proto::peer::sequencer::SEQUENCER_CHANNEL;

impl Coordinator {
    /// Panics if an invariant does not hold.
    pub fn check_invariants(&self) {
        let mut recounts: IdMap<ConnectionId, Box<Connection>> = IdMap::default();
        let mut awaited = self.precedence.check_invariants();
        let mut queued = 0;
        let mut watchers = 0;
        self.requests.check_invariants(|id, state, record| {
            let connection = self.connections.get(&record.connection);
            match (state, &record.task) {
                _ if state.is_in_flight() => {
                    assert_eq!(
                        record.attempt.missing > 0,
                        state == State::Sent,
                        "a complete request has no reply"
                    );
                    awaited += self.check_attempt(id, record, recounts.entry(record.connection).or_default());
                }
                (State::Parked(reason), Some(task)) => {
                    let is_known = connection.is_some_and(|it| [it.wait, it.blocked_by].contains(&Some(id)));
                    assert!(is_known && Reason::TASKS.contains(&reason), "a task has no connection");
                    watchers += usize::from(reason == Reason::Changes);
                    if let Task::Blocking(task) = task {
                        self.check_blocking(id, reason, task);
                    }
                }
                _ => queued += 1,
            }
        });
        self.requests.bundled.check_invariants(|connection, group| {
            recounts.entry(connection).or_default().begin(group, OrderingClass::Read);
        });
        let waiters = self.reads.check_invariants(&self.requests) + self.tentative.check_invariants();
        assert_eq!(waiters + self.channels.check_invariants(), awaited, "a leg has outlived its request");
        assert_eq!(self.watches.check_invariants(), watchers, "the watchers are not those of the requests");
        self.registrations.check_invariants(&self.requests);

        let idle = Connection::default();
        for (id, connection) in &self.connections {
            connection.check_invariants(recounts.get(id).map_or(&idle, |counted| counted));
            self.check_queue(*id, connection);
            queued -= connection.queue.len();
        }
        let held_bytes: usize = self.connections.values().map(|it| it.line.counted_bytes()).sum();
        assert_eq!(held_bytes, self.deferrals.line_bytes(), "the held replies are miscounted");
        assert_eq!(queued, 0, "a request that has not started is in no queue");
    }

    /// Begins the request on `recount`. Returns the number of its legs in the transports.
    fn check_attempt(&self, id: RecordId, record: &Record, recount: &mut Connection) -> usize {
        let Record { plan, attempt, schedule, .. } = record;
        assert!(schedule.step_due(self.clock) <= schedule.due(self.clock), "a step outlasts its request");
        if let OrderingClass::Sequenced(kind) = plan.ordering {
            recount.sequenced.begin(kind);
        } else {
            // A read that has gone to the sequencer keeps its place at its shards.
            for leg in attempt.legs.iter().chain(&attempt.later).filter(|it| it.group != SEQUENCER_CHANNEL) {
                recount.begin(leg.group, leg.ordering(plan.ordering));
            }
        }
        let open = || attempt.legs.iter().enumerate().filter(|(_, leg)| leg.outcome.is_none());
        assert_eq!(attempt.missing, open().count(), "a request has miscounted its open legs");
        for (at, leg) in open() {
            let own = LegId { record: id, leg: at };
            let waiter = match leg.what {
                LegOperation::Read { .. } if leg.early.is_some() => {
                    let is_due =
                        self.wakeups.iter().any(|it| matches!(it, Wakeup::Read(read) if *read == own));
                    let buffered = || self.connections.get(&record.connection)?.early().find(|it| *it == own);
                    is_due.then_some(own).or_else(buffered)
                }
                LegOperation::Read { id, .. } => self.reads.leg_of(id),
                LegOperation::Tentative(id) => self.tentative.waiter_of(id),
                LegOperation::Write(number) | LegOperation::Placed(number) => {
                    self.channels.get(leg.group).and_then(|channel| channel.waiter_of(number))
                }
            };
            assert_eq!(waiter, Some(own), "no reply can reach the open leg {leg:?}");
        }
        open().filter(|(_, leg)| leg.early.is_none()).count()
    }

    /// Something will start the first queued request before its deadline.
    fn check_queue(&self, id: ConnectionId, connection: &Connection) {
        let record =
            |id: &RecordId| self.requests.peek(*id).expect("a connection has a request that has ended");
        assert!(connection.wait.iter().chain(&connection.blocked_by).all(|it| record(it).task.is_some()));
        let mut states = connection.queue.iter().map(|it| record(it).state());
        let waits = match states.next() {
            None => true,
            Some(State::Parked(Reason::Order)) => !connection.is_quiet() || connection.wait.is_some(),
            Some(State::Parked(Reason::Protocol)) => self.conditions.awaits_protocol(),
            Some(State::Parked(reason)) => reason.is_in_queue(),
            Some(State::Queued) => connection.blocked_by.is_some(),
            Some(State::Sent) => panic!("a queued request is in flight"),
        };
        assert!(
            waits
                || self.replies.iter().any(|reply| reply.connection == id)
                || self.wakeups.iter().any(|it| matches!(it, Wakeup::Queue(of) if *of == id)),
            "a queued request waits for nothing"
        );
        assert!(states.all(|state| state == State::Queued), "a request has left its turn");
    }
}
