//! A session that is pinned to a node of the caller's choice.
//!
//! [`core`](crate::core) classifies the replies. This module owns the connection and the clock.

use super::Connection;
use crate::answer;
use crate::connector::Connector;
use crate::core::{Access, AttemptError, Command, PinnedAnswer, PinnedCall};
use crate::error::Error;
use crate::options::Options;
use crate::session::Session;
use crate::terms::Terms;
use bytes::Bytes;
use proto::request::level::Level;
use proto::values::printable::redact_url;
use proto::values::reply::Reply;
use std::fmt;
use std::time::{Duration, Instant};

/// The delay between attempts.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// The ID and address of a node.
#[derive(Clone, PartialEq, Eq)]
pub struct Place {
    /// The node ID.
    pub node: u64,
    /// The Redis protocol address, as `HOST:PORT`.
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

/// A session that is pinned to a node of the caller's choice.
///
/// A [`Client`](super::Client) routes requests to shard leaders and spreads reads over replicas,
/// which hides the behavior of individual nodes. A pinned session uses one node at a time. If that
/// node cannot execute an operation, the session fails over to the next one, unless
/// [`that_stays`](PinnedSession::that_stays) is set.
///
/// A write keeps its request ID across retries, so the cluster applies it at most once.
#[derive(Debug)]
pub struct PinnedSession {
    places: Vec<Place>,
    here: usize,
    stays: bool,
    acks: Option<u8>,
    options: Options,
    connector: Connector,
    connection: Option<Connection>,
    session: Session,
    name: String,
    number: u64,
}

impl PinnedSession {
    /// Creates a session that starts at `places[home]`. `name` is the prefix of its request IDs and
    /// must be unique among sessions.
    ///
    /// # Panics
    /// If `home` is out of bounds.
    pub fn new(places: Vec<Place>, home: usize, name: String, options: Options) -> PinnedSession {
        assert!(home < places.len(), "`home` must be an index into `places`");
        PinnedSession {
            places,
            here: home,
            stays: false,
            acks: None,
            connector: Connector::new().or_password(options.password.as_deref()),
            options,
            connection: None,
            session: Session::new(),
            name,
            number: 0,
        }
    }

    /// Connects with this user and these TLS settings.
    #[must_use]
    pub fn with_connector(mut self, connector: Connector) -> PinnedSession {
        self.connector = connector.or_password(self.options.password.as_deref());
        self
    }

    /// Disables failover if `stays` is true. An error from the first node is then returned to the
    /// caller, and only connection failures are retried.
    #[must_use]
    pub fn that_stays(mut self, stays: bool) -> PinnedSession {
        self.stays = stays;
        self
    }

    /// Sets the number of nodes on which a tentative write must be durable before it is
    /// acknowledged. `None` means one.
    #[must_use]
    pub fn with_acks(mut self, nodes: Option<u8>) -> PinnedSession {
        self.acks = nodes;
        self
    }

    /// Runs operations in `session` instead of a new session.
    #[must_use]
    pub fn in_session(mut self, session: &Session) -> PinnedSession {
        self.session = session.clone();
        self
    }

    /// Returns the session token, or `None` if the session has no dependencies yet. Operations at
    /// `eventual` do not affect the session.
    pub fn token(&self) -> Option<String> {
        self.session.token()
    }

    /// Returns the current node.
    pub fn place(&self) -> &Place {
        &self.places[self.here]
    }

    /// Returns all nodes, in failover order.
    pub fn places(&self) -> &[Place] {
        &self.places
    }

    /// Returns the request ID of the next operation.
    pub fn next_id(&self) -> String {
        format!("{}:{}", self.name, self.number + 1)
    }

    /// Runs a read command at this level. `words[1]` must be its key.
    ///
    /// # Errors
    /// The node's error, whose message starts with the error code, or a connection error.
    pub fn read(&mut self, level: Level, words: &[&[u8]]) -> Result<PinnedAnswer, Error> {
        self.ask(level, words, Access::Read)
    }

    /// Runs a write command on keys of one slot at this level. `words[1]` must be its first key.
    ///
    /// # Errors
    /// See [`PinnedSession::read`]. `Unknown` if the write may have been applied.
    pub fn write(&mut self, level: Level, words: &[&[u8]]) -> Result<PinnedAnswer, Error> {
        self.ask(level, words, Access::Numbered)
    }

    fn ask(&mut self, level: Level, words: &[&[u8]], access: Access) -> Result<PinnedAnswer, Error> {
        let end = Instant::now() + self.options.deadline;
        let id = (access == Access::Numbered).then(|| self.next_id());
        self.number += 1;
        // Eventual operations do not use the session.
        let after = if level > Level::Eventual { self.session.newest() } else { None };
        let acks = if access == Access::Numbered { self.acks } else { None };
        let terms = Terms { ladder: level.into(), max_staleness: None, acks, after: after.clone() };
        let words = words.iter().map(|word| Bytes::copy_from_slice(word)).collect();
        let mut call = PinnedCall::new(Command::unchecked(words, access), terms, id);
        let stays = self.stays || self.places.len() == 1;
        loop {
            let left = end.saturating_duration_since(Instant::now());
            let limit = if stays { left } else { left.min(self.options.attempt) };
            let rejection = match self.exchange(&call.words(limit), limit) {
                Ok(reply) => {
                    // A command error reveals the state of the key, so it advances the session too.
                    if let (Some(token), true) = (answer::token(&reply), level > Level::Eventual) {
                        self.session.observe(token, after.as_deref());
                    }
                    match call.answered(reply) {
                        Ok(answer) => return Ok(answer),
                        Err(rejection) => AttemptError { is_final: rejection.is_final || stays, ..rejection },
                    }
                }
                Err(error) => {
                    self.connection = None;
                    call.failed(self.place().node, error)
                }
            };
            if rejection.is_final || Instant::now() + RETRY_DELAY >= end {
                return Err(rejection.error);
            }
            if !stays {
                self.connection = None;
                self.here = (self.here + 1) % self.places.len();
            }
            std::thread::sleep(RETRY_DELAY);
        }
    }

    fn exchange(&mut self, words: &[Bytes], limit: Duration) -> Result<Reply, Error> {
        let connection = match &mut self.connection {
            Some(connection) => connection,
            none => {
                let address = &self.places[self.here].address;
                none.insert(Connection::open_with(address, &self.connector, limit)?)
            }
        };
        let words: Vec<&[u8]> = words.iter().map(|word| &word[..]).collect();
        connection.call(&words, limit)
    }
}
