//! A client that sends one request at a time, for the `levels` and `overload` scenarios.

use super::{REPLY_TIMEOUT, Stats, Target, check_timeout, new_poll, poll_events};
use crate::connection::Connection;
use crate::keys::value;
use crate::session::Outcome;
use mio::{Events, Poll, Token};

/// One connection to the first address of a target.
pub(super) struct Probe {
    poll: Poll,
    events: Events,
    connection: Connection,
    value_bytes: u32,
    pub(super) stats: Stats,
}

impl Probe {
    pub(super) fn connect(target: &Target, value_bytes: u32) -> Result<Probe, String> {
        let poll = new_poll()?;
        let connection = target.connect(&poll, Token(0), 0)?;
        Ok(Probe { poll, events: Events::with_capacity(8), connection, value_bytes, stats: Stats::default() })
    }

    /// Reads or writes the key with this number, and records the reply. Fails if a read returns a
    /// value that the generator did not write.
    pub(super) fn request(&mut self, is_write: bool, key: &[u8], number: u64) -> Result<(), String> {
        let expected = value(number, self.value_bytes);
        if is_write {
            self.connection.set(key, &expected, number);
        } else {
            self.connection.get(key, number);
        }
        let mut replies = Vec::new();
        while replies.is_empty() {
            check_timeout(&self.connection)?;
            self.connection.flush()?;
            poll_events(&mut self.poll, &mut self.events, REPLY_TIMEOUT)?;
            self.connection.receive(&mut replies)?;
        }
        for reply in replies {
            if matches!(&reply.outcome, Outcome::Value(found) if *found != expected) {
                return Err(format!("key {} has a value that this run did not write", key.escape_ascii()));
            }
            self.stats.record(reply.outcome, reply.latency);
        }
        Ok(())
    }
}
