//! A pipelined connection to a running Redis or Valkey server.
//!
//! It uses only RESP2, so that it works with servers of any version.

use super::address::Address;
use crate::parts::words;
use bytes::BytesMut;
use console::terminal::exit::{Exit, Failure};
use proto::resp::{DecodeError, ReplyDecoder, Version, encode};
use quartet_client::{Bytes, Reply};
use std::collections::VecDeque;
use std::io::{ErrorKind, Read, Write};
use std::time::{Duration, Instant};
use tls::blocking::Stream;

/// The connection.
pub(crate) struct Connection {
    address: Address,
    /// The connect, read and write timeout.
    timeout: Duration,
    stream: Stream,
    inbox: BytesMut,
    decoder: ReplyDecoder,
    reopening: Option<Reopening>,
    /// How often it was opened again.
    reopened: u64,
}

/// How a connection that only reads goes on after it has broken.
pub(crate) struct Reopening {
    /// The addresses of other servers with the same data. They take turns.
    pub(crate) others: VecDeque<String>,
    /// The commands that prepare a new connection.
    pub(crate) setup: Vec<Vec<Bytes>>,
}

const REOPEN_INTERVAL: Duration = Duration::from_millis(100);
/// How long a server that responds may take to begin a reply with the values of a hash. A node of
/// Quartet may first have to fetch 64 MiB from another node.
const MAX_FETCH_TIME: Duration = Duration::from_secs(300);

/// Why a pipeline has no replies.
pub(crate) enum RequestError {
    /// The connection is unusable.
    Connection(Failure),
    /// A reply contains a string that exceeds the size limit. The connection was reopened.
    TooLong,
}

impl From<RequestError> for Failure {
    fn from(error: RequestError) -> Failure {
        match error {
            RequestError::Connection(failure) => failure,
            RequestError::TooLong => {
                Failure::bad_input("a key is too long to be read; rename or delete it first")
            }
        }
    }
}

impl Connection {
    /// Connects, authenticates and selects the database.
    pub(crate) fn open(address: &Address, timeout: Duration) -> Result<Connection, Failure> {
        let stream = Stream::connect(&address.at, address.tls.as_ref(), timeout)
            .map_err(|error| connection_error(address, &error.to_string()))?;
        let inbox = BytesMut::new();
        let decoder = ReplyDecoder::default();
        let mut server = Connection {
            address: address.clone(),
            timeout,
            stream,
            inbox,
            decoder,
            reopening: None,
            reopened: 0,
        };
        server.handshake()?;
        Ok(server)
    }

    fn handshake(&mut self) -> Result<(), Failure> {
        let mut setup = Vec::new();
        if let Some(password) = self.address.secret() {
            let mut words = vec![Bytes::from_static(b"AUTH")];
            words.extend(self.address.user.clone().map(Bytes::from));
            words.push(Bytes::from(password));
            setup.push(words);
        }
        // A user who may only read may not run SELECT.
        if let Some(database @ 1..) = self.address.database {
            setup.push(words(&[b"SELECT", database.to_string().as_bytes()]));
        }
        for reply in self.try_all(&setup).map_err(|why| connection_error(&self.address, &why.message()))? {
            if let Reply::Error(text) = reply {
                let text = quartet_client::core::without_arguments(&text);
                return Err(self.rejection(text));
            }
        }
        Ok(())
    }

    /// The failure for an error that ends the import, with the next step.
    pub(crate) fn rejection(&self, error: &str) -> Failure {
        let next = match error {
            _ if error.starts_with("NOPERM") => "grant the user this command",
            _ if error.starts_with("ERR DB") || error.starts_with("ERR SELECT") => "choose another database",
            _ if error.contains("requires TLS") => "use a rediss:// URL",
            _ => "put USER and PASSWORD in the URL, or the password in REDISCLI_AUTH",
        };
        Failure::bad_input(format!("{} rejected the request: {error}; {next}", self.address.at))
    }

    /// Gives up the socket, for an exchange that is not made of requests and replies.
    pub(crate) fn into_stream(self) -> Stream {
        self.stream
    }

    /// The database that is selected.
    pub(crate) fn database(&self) -> u64 {
        self.address.database.unwrap_or(0)
    }

    /// Selects a database, also for later connections. Returns the server's reply.
    pub(crate) fn select(&mut self, database: u64) -> Result<Reply, RequestError> {
        let reply = self.send(words(&[b"SELECT", database.to_string().as_bytes()]))?;
        if !reply.is_error() {
            self.address.database = Some(database);
        }
        Ok(reply)
    }

    /// Sends one command and returns its reply.
    pub(crate) fn send(&mut self, request: Vec<Bytes>) -> Result<Reply, RequestError> {
        Ok(self.send_all(&[request])?.pop().expect("one reply per command"))
    }

    /// Sends a pipeline and returns the replies in order.
    pub(crate) fn send_all(&mut self, requests: &[Vec<Bytes>]) -> Result<Vec<Reply>, RequestError> {
        let mut give_up_at = None;
        loop {
            let failure = match self.try_all(requests) {
                Ok(replies) => return Ok(replies),
                Err(IoFailure::TooLong) => {
                    return Err(self
                        .reopen()
                        .map_or_else(RequestError::Connection, |()| RequestError::TooLong));
                }
                Err(why) => connection_error(&self.address, &why.message()),
            };
            let give_up_at = *give_up_at.get_or_insert_with(|| Instant::now() + self.timeout);
            loop {
                let others = match &mut self.reopening {
                    Some(Reopening { others, .. }) if Instant::now() < give_up_at => others,
                    _ => return Err(RequestError::Connection(failure)),
                };
                others.push_back(self.address.at.clone());
                self.address.at = others.pop_front().expect("one was just added");
                std::thread::sleep(REOPEN_INTERVAL);
                if self.reopen().is_ok() {
                    break;
                }
            }
        }
    }

    /// Sets whether a pipeline is sent again on a new connection if this one breaks.
    pub(crate) fn set_reopening(&mut self, reopening: Option<Reopening>) {
        self.reopening = reopening;
    }

    /// How often it was opened again, which ends a `WATCH`.
    pub(crate) fn reopened(&self) -> u64 {
        self.reopened
    }

    fn reopen(&mut self) -> Result<(), Failure> {
        let mut server = Connection::open(&self.address, self.timeout)?;
        server.send_all(self.reopening.as_ref().map_or(&[], |reopening| &reopening.setup))?;
        *self = Connection { reopening: self.reopening.take(), reopened: self.reopened + 1, ..server };
        Ok(())
    }

    fn try_all(&mut self, requests: &[Vec<Bytes>]) -> Result<Vec<Reply>, IoFailure> {
        let mut out = BytesMut::new();
        for request in requests {
            let words = request.iter().cloned().map(Reply::Bulk).collect();
            encode(&Reply::Array(words), Version::Resp2, &mut out);
        }
        self.stream
            .write_all(&out)
            .and_then(|()| self.stream.flush())
            .map_err(|error| IoFailure::of(&error))?;
        let mut replies = Vec::with_capacity(requests.len());
        let mut buffer = [0; 16 * 1024];
        let sent_at = Instant::now();
        let may_fetch = || requests.iter().any(|it| it[0] == "HSCAN") && sent_at.elapsed() < MAX_FETCH_TIME;
        while replies.len() < requests.len() {
            match self.decoder.decode(&mut self.inbox) {
                Ok(Some(reply)) => replies.push(reply),
                Ok(None) => match self.stream.read(&mut buffer) {
                    Ok(0) => return Err(IoFailure::Other("it closed the connection".to_owned())),
                    Ok(count) => self.inbox.extend_from_slice(&buffer[..count]),
                    Err(error) if error.kind() == ErrorKind::Interrupted => {}
                    Err(error) if is_timeout(&error) && may_fetch() && self.responds() => {}
                    Err(error) => return Err(IoFailure::of(&error)),
                },
                Err(DecodeError::Size) => return Err(IoFailure::TooLong),
                Err(_) => return Err(IoFailure::Other("it does not use the Redis protocol".to_owned())),
            }
        }
        Ok(replies)
    }

    /// Whether the server replies on another connection.
    fn responds(&self) -> bool {
        Connection::open(&self.address, self.timeout)
            .is_ok_and(|mut other| other.send(words(&[b"PING"])).is_ok())
    }
}

fn is_timeout(error: &std::io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut)
}

enum IoFailure {
    TooLong,
    Other(String),
}

impl IoFailure {
    fn of(error: &std::io::Error) -> IoFailure {
        IoFailure::Other(match error.kind() {
            _ if is_timeout(error) => "timed out; increase --deadline".to_owned(),
            _ => match tls::explain(error) {
                Some(why) if why.contains("specify the CA") => format!("{why} with --source-cacert FILE"),
                Some(why) if why.contains("must name every host") => {
                    format!("{why}; or give its name with --source-sni")
                }
                why => why.unwrap_or_else(|| error.to_string()),
            },
        })
    }

    fn message(self) -> String {
        match self {
            IoFailure::TooLong => "its reply is too long".to_owned(),
            IoFailure::Other(why) => why,
        }
    }
}

fn connection_error(address: &Address, why: &str) -> Failure {
    Failure::new(Exit::Unreachable, format!("cannot read from the server {}: {why}", address.at))
}
