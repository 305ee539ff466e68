//! Sends an error to a client of a node that has no frontend yet, and closes the connection as
//! gracefully as any other.

use crate::connection::Connection;
use crate::{LINGER_TIMEOUT, Peer, Transport};
use proto::ids::ConnectionId;
use proto::time::Mono;
use proto::values::reply::Reply;

/// A client that was sent the error and has not closed its side yet.
#[derive(Debug)]
pub struct RejectedClient {
    connection: Connection,
    transport: Box<dyn Transport>,
}

impl RejectedClient {
    /// Sends the error. Returns `None` if the client has already gone.
    pub fn new(peer: Peer, mut transport: Box<dyn Transport>, error: Reply, now: Mono) -> Option<Self> {
        let mut connection = Connection::new(ConnectionId(0), peer, Default::default(), now);
        connection.reply(error, now);
        connection.close();
        connection.write(&mut *transport, now); // an empty socket takes a short line at once
        (!connection.finish(&mut *transport, now)).then_some(RejectedClient { connection, transport })
    }

    /// Discards its input. Returns whether to keep waiting for it.
    pub fn linger(&mut self, now: Mono, scratch: &mut [u8]) -> bool {
        self.connection.expect_input();
        let has_time = self.connection.lingering_since().is_some_and(|since| now - since < LINGER_TIMEOUT);
        self.connection.discard_input(&mut *self.transport, scratch).is_ok() && has_time
    }
}
