//! The protocol of one connection, without the socket: requests become bytes, and bytes become
//! answers.
//!
//! There are two protocols, in an enum. An answer carries the id that the request returned. Not
//! here: sockets, clocks, retries.

use crate::keys::key;
use crate::{etcd, resp};
use std::ops::Range;

/// The answer to one request.
#[derive(Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The server acknowledged a write.
    Written,
    /// A read found this value.
    Value(Vec<u8>),
    /// A read found nothing.
    Absent,
    /// The server refused. The text is the server's, as far as it could be read.
    Refused(String),
}

/// The id of a request, and its answer.
pub type Answer = (u64, Outcome);

/// The state of the protocol on one connection.
pub enum Session {
    /// Quartet, Redis and their kin.
    Resp(resp::Session),
    /// etcd.
    Etcd(etcd::Session),
}

impl Session {
    /// Appends what is sent before the first request.
    pub fn greet(&self, output: &mut Vec<u8>) {
        match self {
            Session::Resp(session) => session.greet(output),
            Session::Etcd(_) => etcd::greet(output),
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

    /// Appends a read of the keys with these numbers and returns its id. Only etcd keeps keys in
    /// their order; the others are asked for each by its name.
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

    /// Appends a change of a set and returns its id. etcd has no sets.
    pub fn toggle(&mut self, set: &[u8], member: &[u8], is_in: bool, output: &mut Vec<u8>) -> u64 {
        match self {
            Session::Resp(session) => session.toggle(set, member, is_in, output),
            Session::Etcd(_) => panic!("etcd has no sets"),
        }
    }

    /// Reads all complete answers in `input`, appends any replies of the protocol itself to
    /// `output`, and returns how many bytes it has used.
    ///
    /// # Errors
    /// The input is not of the protocol. The connection is of no more use.
    pub fn read(
        &mut self,
        input: &[u8],
        output: &mut Vec<u8>,
        answers: &mut Vec<Answer>,
    ) -> Result<usize, String> {
        match self {
            Session::Resp(session) => session.read(input, answers),
            Session::Etcd(session) => session.read(input, output, answers),
        }
    }
}
