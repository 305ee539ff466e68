//! A session at a node that the program chooses.
//!
//! [`core`](crate::core) judges the replies; this module has the connection and the clock.

use super::Connection;
use crate::answer;
use crate::core::{Access, Command, PinnedAnswer, PinnedCall, Refusal};
use crate::error::Error;
use crate::options::Options;
use crate::session::Session;
use crate::terms::Terms;
use bytes::Bytes;
use proto::level::Level;
use proto::printable::redact_url;
use proto::reply::Reply;
use std::fmt;
use std::time::{Duration, Instant};

/// The pause between two tries.
const PAUSE: Duration = Duration::from_millis(50);

/// A node of the cluster, and its address.
#[derive(Clone, PartialEq, Eq)]
pub struct Place {
    /// The id of the node.
    pub node: u64,
    /// `HOST:PORT` of the Redis protocol.
    pub address: String,
}

/// The address is not validated, so it may be a URL with a password.
impl fmt::Debug for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Place")
            .field("node", &self.node)
            .field("address", &redact_url(&self.address))
            .finish()
    }
}

/// A session at a node that the program chooses.
///
/// A [`Client`](super::Client) sends each request to the leader of its key and spreads reads, so it
/// hides how a certain node answers. A pinned session asks one node at a time. When that node does
/// not carry an operation out, the session moves on to the next one, unless it
/// [stays](PinnedSession::that_stays).
///
/// A write has one number through all its tries, so the cluster applies it once, however often it
/// is sent.
#[derive(Debug)]
pub struct PinnedSession {
    places: Vec<Place>,
    here: usize,
    stays: bool,
    acks: Option<u8>,
    options: Options,
    connection: Option<Connection>,
    session: Session,
    name: String,
    number: u64,
}

impl PinnedSession {
    /// A session that begins at `places[home]`. It numbers its writes under `name`, which no other
    /// session may have.
    ///
    /// # Panics
    /// If there is no such place.
    pub fn new(places: Vec<Place>, home: usize, name: String, options: Options) -> PinnedSession {
        assert!(home < places.len(), "a place to begin at");
        PinnedSession {
            places,
            here: home,
            stays: false,
            acks: None,
            options,
            connection: None,
            session: Session::new(),
            name,
            number: 0,
        }
    }

    /// Whether the session stays at its first node. A refusal of that node is then the answer, and
    /// only a failed connection is tried again.
    #[must_use]
    pub fn that_stays(mut self, stays: bool) -> PinnedSession {
        self.stays = stays;
        self
    }

    /// Makes tentative writes durable on this many nodes before they are answered. `None` is one
    /// node.
    #[must_use]
    pub fn with_acks(mut self, nodes: Option<u8>) -> PinnedSession {
        self.acks = nodes;
        self
    }

    /// Makes the operations in this session, and not in one of their own.
    #[must_use]
    pub fn in_session(mut self, session: &Session) -> PinnedSession {
        self.session = session.clone();
        self
    }

    /// The token of the session, or `None` while it depends on nothing. Operations at `eventual`
    /// are in no session.
    pub fn token(&self) -> Option<String> {
        self.session.token()
    }

    /// The node that the session is at.
    pub fn place(&self) -> &Place {
        &self.places[self.here]
    }

    /// All nodes, in the order in which the session moves on.
    pub fn places(&self) -> &[Place] {
        &self.places
    }

    /// The id of the next operation.
    pub fn next_id(&self) -> String {
        format!("{}:{}", self.name, self.number + 1)
    }

    /// A read at this level, in the words of the Redis protocol. `words[1]` is its key.
    ///
    /// # Errors
    /// The error of the node, whose message begins with the error word, or that of the connection.
    pub fn read(&mut self, level: Level, words: &[&[u8]]) -> Result<PinnedAnswer, Error> {
        self.ask(level, words, Access::Read)
    }

    /// A write at this level to keys of one slot. `words[1]` is the first key.
    ///
    /// # Errors
    /// As [`PinnedSession::read`]; `Unknown` if the write may have been applied.
    pub fn write(&mut self, level: Level, words: &[&[u8]]) -> Result<PinnedAnswer, Error> {
        self.ask(level, words, Access::Numbered)
    }

    fn ask(&mut self, level: Level, words: &[&[u8]], access: Access) -> Result<PinnedAnswer, Error> {
        let end = Instant::now() + self.options.deadline;
        let id = Some(self.next_id()).filter(|_| access == Access::Numbered);
        self.number += 1;
        // An eventual operation is in no session.
        let after = self.session.newest().filter(|_| level > Level::Eventual);
        let acks = self.acks.filter(|_| access == Access::Numbered);
        let terms = Terms { ladder: level.into(), max_staleness: None, acks, after: after.clone() };
        let words = words.iter().map(|word| Bytes::copy_from_slice(word)).collect();
        let mut call = PinnedCall::new(Command::unchecked(words, access), terms, id);
        let stays = self.stays || self.places.len() == 1;
        loop {
            let left = end.saturating_duration_since(Instant::now());
            let limit = if stays { left } else { left.min(self.options.attempt) };
            let refusal = match self.exchange(&call.words(limit), limit) {
                Ok(reply) => {
                    // The command's own error shows what the key holds, so it counts as seen.
                    if let (Some(token), true) = (answer::token(&reply), level > Level::Eventual) {
                        self.session.saw(token, after.as_deref());
                    }
                    match call.answered(reply) {
                        Ok(answer) => return Ok(answer),
                        Err(refusal) => Refusal { is_final: refusal.is_final || stays, ..refusal },
                    }
                }
                Err(error) => {
                    self.connection = None;
                    call.failed(self.place().node, error)
                }
            };
            if refusal.is_final || Instant::now() + PAUSE >= end {
                return Err(refusal.error);
            }
            if !stays {
                self.connection = None;
                self.here = (self.here + 1) % self.places.len();
            }
            std::thread::sleep(PAUSE);
        }
    }

    fn exchange(&mut self, words: &[Bytes], limit: Duration) -> Result<Reply, Error> {
        let connection = match &mut self.connection {
            Some(connection) => connection,
            none => {
                let address = &self.places[self.here].address;
                none.insert(Connection::open(address, self.options.password.as_deref(), limit)?)
            }
        };
        let words: Vec<&[u8]> = words.iter().map(|word| &word[..]).collect();
        connection.call(&words, limit)
    }
}
