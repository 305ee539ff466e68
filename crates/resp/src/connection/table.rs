//! The connections of one worker, with their transports.
//!
//! The low bits of a connection's ID are its index here, and the high bits count all connections
//! ever accepted. So an index is reused, and an ID is not.
//!
//! The frontend *takes* a connection to work on it. Until it is put back, no lookup finds it.

use super::Connection;
use crate::{INDEX_BITS, Transport, index_of};
use proto::ids::ConnectionId;
use proto::time::Mono;
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::ops::Range;

/// The table.
#[derive(Debug, Default)]
pub(crate) struct Connections {
    slots: Vec<Option<Box<Connection>>>,
    /// The transport of the connection with the same index. An exchange has none.
    transports: Vec<Option<Box<dyn Transport>>>,
    free: Vec<usize>,
}

impl Connections {
    /// The index of the next connection.
    pub(crate) fn next_index(&self) -> usize {
        self.free.last().copied().unwrap_or(self.slots.len())
    }

    /// Returns the ID of a new connection with this number, which counts as taken.
    pub(crate) fn add(&mut self, number: u64, transport: Option<Box<dyn Transport>>) -> ConnectionId {
        let at = self.next_index();
        if self.free.pop().is_none() {
            self.slots.push(None);
            self.transports.push(None);
        }
        self.transports[at] = transport;
        ConnectionId(number << INDEX_BITS | at as u64)
    }

    /// Frees the index of a taken connection, and returns its transport.
    pub(crate) fn remove(&mut self, id: ConnectionId) -> Option<Box<dyn Transport>> {
        self.free.push(index_of(id));
        self.transports[index_of(id)].take()
    }

    /// The transport of a taken connection.
    pub(crate) fn transport(&mut self, id: ConnectionId) -> Option<&mut (dyn Transport + 'static)> {
        self.transports[index_of(id)].as_deref_mut()
    }

    pub(crate) fn get(&self, id: ConnectionId) -> Option<&Connection> {
        self.at(index_of(id)).filter(|connection| connection.id == id)
    }

    pub(crate) fn get_mut(&mut self, id: ConnectionId) -> Option<&mut Connection> {
        self.at_mut(index_of(id)).filter(|connection| connection.id == id)
    }

    pub(crate) fn at(&self, at: usize) -> Option<&Connection> {
        self.slots.get(at)?.as_deref()
    }

    pub(crate) fn at_mut(&mut self, at: usize) -> Option<&mut Connection> {
        self.slots.get_mut(at)?.as_deref_mut()
    }

    pub(crate) fn take(&mut self, id: ConnectionId) -> Option<Box<Connection>> {
        self.slots[index_of(id)].take_if(|connection| connection.id == id)
    }

    pub(crate) fn take_at(&mut self, at: usize) -> Option<Box<Connection>> {
        self.slots[at].take()
    }

    pub(crate) fn put_back(&mut self, connection: Box<Connection>) {
        let at = index_of(connection.id);
        self.slots[at] = Some(connection);
    }

    /// All indexes that may have a connection.
    pub(crate) fn indexes(&self) -> Range<usize> {
        0..self.slots.len()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Connection> + Clone {
        self.slots.iter().filter_map(Option::as_deref)
    }

    /// Asserts that no connection is still taken, and that each is at its index.
    pub(crate) fn check_invariants(&self) {
        assert_eq!(self.iter().count() + self.free.len(), self.slots.len());
        assert!(self.iter().all(|connection| self.get(connection.id).is_some()));
    }
}

/// Connections that wait until a time. Those with the same time are in the order of the table.
#[derive(Debug, Default)]
pub(crate) struct Timers(BTreeSet<(Mono, usize, ConnectionId)>);

impl Timers {
    pub(crate) fn set(&mut self, id: ConnectionId, until: Mono) {
        self.0.insert((until, index_of(id), id));
    }

    pub(crate) fn cancel(&mut self, id: ConnectionId, until: Mono) {
        self.0.remove(&(until, index_of(id), id));
    }

    pub(crate) fn earliest(&self) -> Option<Mono> {
        self.0.first().map(|(until, ..)| *until)
    }

    #[inline]
    pub(crate) fn pop_due(&mut self, now: Mono) -> Option<ConnectionId> {
        self.earliest().filter(|until| *until <= now)?;
        self.0.pop_first().map(|(.., id)| id)
    }
}
