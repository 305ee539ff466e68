//! The connections that wait for a turn, and those with replies to write.
//!
//! Invariant: a connection with a complete command that has not started is in a lane or waits for
//! its burst, or will be in a lane once its own replies have made room. An entry may outlive its
//! connection.

use crate::connection::table::Connections;
use crate::connection::{Connection, Queue};
use crate::index_of;
use proto::ids::ConnectionId;
use std::collections::VecDeque;
use std::fmt::Debug;

/// A queue for a turn. The lanes are served in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lane {
    /// Connections that had nothing in flight when input arrived.
    Idle,
    /// Others that may have input, or may start a command although they wait for admission.
    Ready,
    /// Connections whose commands have hit the concurrency limit.
    Admission,
}

impl Lane {
    fn queue(self) -> Queue {
        if self == Lane::Admission { Queue::Admission } else { Queue::Turn }
    }
}

/// The queues of one worker, each in arrival order.
#[derive(Debug, Default)]
pub(crate) struct Queues {
    lanes: [VecDeque<ConnectionId>; 3],
    /// The connections that begin a burst before the next flush, each with its quota of commands.
    bursts: VecDeque<(ConnectionId, usize)>,
    /// The indexes of the connections that the next flush visits.
    unflushed: Vec<usize>,
}

impl Queues {
    /// Adds a connection to a lane, unless it already waits for such a turn.
    #[inline]
    pub(crate) fn push(&mut self, lane: Lane, connection: &mut Connection) {
        if connection.enter(lane.queue()) {
            self.lanes[lane as usize].push_back(connection.id());
        }
    }

    /// Removes the first entry of a lane, and takes its connection if that is still open.
    #[inline]
    pub(crate) fn pop(&mut self, lane: Lane, connections: &mut Connections) -> Option<Box<Connection>> {
        let mut connection = connections.take(self.lanes[lane as usize].pop_front()?)?;
        connection.leave(lane.queue());
        Some(connection)
    }

    pub(crate) fn first(&self, lane: Lane) -> Option<ConnectionId> {
        self.lanes[lane as usize].front().copied()
    }

    pub(crate) fn len(&self, lane: Lane) -> usize {
        self.lanes[lane as usize].len()
    }

    /// Lets a connection start so many commands in a burst, unless it already waits for one.
    #[inline]
    pub(crate) fn push_burst(&mut self, connection: &mut Connection, quota: usize) {
        if connection.enter(Queue::Burst) {
            self.bursts.push_back((connection.id(), quota));
        }
    }

    pub(crate) fn has_bursts(&self) -> bool {
        !self.bursts.is_empty()
    }

    /// Takes the first of those connections that is still open.
    #[inline]
    pub(crate) fn pop_burst(&mut self, connections: &mut Connections) -> Option<(Box<Connection>, usize)> {
        loop {
            let (id, quota) = self.bursts.pop_front()?;
            if let Some(mut connection) = connections.take(id) {
                connection.leave(Queue::Burst);
                return Some((connection, quota));
            }
        }
    }

    /// Lets the next flush visit a connection.
    #[inline]
    pub(crate) fn flush_later(&mut self, connection: &mut Connection) {
        if connection.enter(Queue::Flush) {
            self.flush_again(connection.id());
        }
    }

    /// Queues a connection for a flush, even if a visit is already due.
    pub(crate) fn flush_again(&mut self, id: ConnectionId) {
        self.unflushed.push(index_of(id));
    }

    pub(crate) fn unflushed(&self) -> &[usize] {
        &self.unflushed
    }

    /// Removes the first `count` of those, which a flush has visited.
    pub(crate) fn flushed(&mut self, count: usize) {
        self.unflushed.drain(..count);
    }

    /// Whether a turn would serve a connection, if admission `has_room` or not.
    pub(crate) fn has_work(&self, has_room: bool) -> bool {
        let [idle, ready, admission] = &self.lanes;
        !idle.is_empty()
            || !ready.is_empty()
            || has_room && !admission.is_empty()
            || !self.unflushed.is_empty()
    }
}
