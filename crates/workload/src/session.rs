//! The protocol state of one connection, without I/O: encodes requests and parses replies.
//!
//! Each reply carries the id that was returned for its request.

use crate::keys::key;
use crate::{etcd, resp};
use std::ops::Range;

/// The result of one request.
#[derive(Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The server acknowledged a write.
    Written,
    /// A read found this value.
    Value(Vec<u8>),
    /// A read found nothing.
    Absent,
    /// The server returned an error, with this message.
    Rejected(String),
}

/// The id of a request, and its outcome.
pub type ParsedReply = (u64, Outcome);

/// The state of the protocol on one connection.
pub enum Session {
    /// Quartet, Redis or Valkey.
    Resp(resp::Session),
    /// etcd.
    Etcd(etcd::Session),
}

impl Session {
    /// Appends the handshake that precedes the first request.
    pub fn handshake(&self, output: &mut Vec<u8>) {
        match self {
            Session::Resp(session) => session.handshake(output),
            Session::Etcd(_) => etcd::handshake(output),
        }
    }

    /// Appends a write and returns its id.
    pub fn set(&mut self, key: &[u8], value: &[u8], output: &mut Vec<u8>) -> u64 {
        match self {
            Session::Resp(session) => session.set(key, value, output),
            Session::Etcd(session) => session.put(key, value, output),
        }
    }

    /// Appends a read and returns its id.
    pub fn get(&mut self, key: &[u8], output: &mut Vec<u8>) -> u64 {
        match self {
            Session::Resp(session) => session.get(key, output),
            Session::Etcd(session) => session.range(key, None, output),
        }
    }

    /// Appends a read of the keys with these numbers and returns its id. etcd gets a range request.
    /// The other stores do not order keys, so they get `MGET`.
    pub fn scan(&mut self, numbers: Range<u64>, output: &mut Vec<u8>) -> u64 {
        match self {
            Session::Resp(session) => {
                session.get_all(&numbers.map(|number| key(&[], number)).collect::<Vec<_>>(), output)
            }
            Session::Etcd(session) => {
                session.range(&key(&[], numbers.start), Some(&key(&[], numbers.end)), output)
            }
        }
    }

    /// Appends `SADD` if `add` is true, or else `SREM`, and returns its id.
    ///
    /// # Panics
    /// For etcd, which has no sets.
    pub fn toggle(&mut self, set: &[u8], member: &[u8], add: bool, output: &mut Vec<u8>) -> u64 {
        match self {
            Session::Resp(session) => session.toggle(set, member, add, output),
            Session::Etcd(_) => panic!("etcd has no sets"),
        }
    }

    /// Parses all complete replies in `input`, appends any protocol-level responses to `output`,
    /// and returns the number of bytes consumed.
    ///
    /// # Errors
    /// The server violated the protocol. The connection must be discarded.
    pub fn read(
        &mut self,
        input: &[u8],
        output: &mut Vec<u8>,
        parsed: &mut Vec<ParsedReply>,
    ) -> Result<usize, String> {
        match self {
            Session::Resp(session) => session.read(input, parsed),
            Session::Etcd(session) => session.read(input, output, parsed),
        }
    }
}
