//! A pipelined connection to a running Redis or Valkey server.
//!
//! It uses only RESP2, so that it works with servers of any version.

use super::address::Address;
use crate::terminal::exit::{Exit, Failure};
use crate::transfer::words;
use bytes::BytesMut;
use client::{Bytes, Reply};
use proto::resp::{DecodeError, ReplyDecoder, Version, encode};
use std::io::{ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

/// The connection.
pub(super) struct Server {
    address: Address,
    /// The connect, read and write timeout.
    patience: Duration,
    stream: TcpStream,
    inbox: BytesMut,
    decoder: ReplyDecoder,
}

/// Why a pipeline has no replies.
pub(super) enum Lost {
    /// The connection is unusable.
    Connection(Failure),
    /// A reply contains a string that exceeds the size limit. The connection was reopened.
    TooLong,
}

impl Server {
    /// Connects, authenticates and selects the database.
    pub(super) fn open(address: &Address, patience: Duration) -> Result<Server, Failure> {
        let lost = |why: &str| lost(address, why);
        let sockets = address.at.to_socket_addrs().map_err(|error| lost(&error.to_string()))?;
        let mut why = "the host name has no address".to_owned();
        for socket in sockets {
            match TcpStream::connect_timeout(&socket, patience) {
                Ok(stream) => {
                    let set = stream
                        .set_nodelay(true)
                        .and_then(|()| stream.set_read_timeout(Some(patience)))
                        .and_then(|()| stream.set_write_timeout(Some(patience)));
                    set.map_err(|error| lost(&error.to_string()))?;
                    let (inbox, decoder) = (BytesMut::new(), ReplyDecoder::default());
                    let mut server = Server { address: address.clone(), patience, stream, inbox, decoder };
                    server.greet()?;
                    return Ok(server);
                }
                Err(error) => why = error.to_string(),
            }
        }
        Err(lost(&why))
    }

    fn greet(&mut self) -> Result<(), Failure> {
        let mut greeting = Vec::new();
        if let Some(password) = self.address.secret() {
            let mut words = vec![Bytes::from_static(b"AUTH")];
            words.extend(self.address.user.clone().map(Bytes::from));
            words.push(Bytes::from(password));
            greeting.push(words);
        }
        // A user who may only read may not run SELECT.
        if let Some(database @ 1..) = self.address.database {
            greeting.push(words(&[b"SELECT", database.to_string().as_bytes()]));
        }
        for reply in self.try_all(&greeting).map_err(|why| lost(&self.address, &why.told()))? {
            if let Reply::Error(text) = reply {
                let text = client::core::without_arguments(&text);
                return Err(self.rejection(text));
            }
        }
        Ok(())
    }

    /// The failure for an error that ends the import, with the next step.
    pub(super) fn rejection(&self, error: &str) -> Failure {
        let next = match error {
            _ if error.starts_with("NOPERM") => "grant the user this command",
            _ if error.starts_with("ERR DB") || error.starts_with("ERR SELECT") => "choose another database",
            _ => "put USER and PASSWORD in the URL, or the password in REDISCLI_AUTH",
        };
        Failure::bad_input(format!("{} rejected the request: {error}; {next}", self.address.at))
    }

    /// The database that is selected.
    pub(super) fn database(&self) -> u64 {
        self.address.database.unwrap_or(0)
    }

    /// Selects a database, also for later connections. Returns the server's reply.
    pub(super) fn select(&mut self, database: u64) -> Result<Reply, Lost> {
        let reply = self.ask(words(&[b"SELECT", database.to_string().as_bytes()]))?;
        if !reply.is_error() {
            self.address.database = Some(database);
        }
        Ok(reply)
    }

    /// Sends one command and returns its reply.
    pub(super) fn ask(&mut self, question: Vec<Bytes>) -> Result<Reply, Lost> {
        Ok(self.ask_all(&[question])?.pop().expect("one reply per command"))
    }

    /// Sends a pipeline and returns the replies in order.
    pub(super) fn ask_all(&mut self, questions: &[Vec<Bytes>]) -> Result<Vec<Reply>, Lost> {
        self.try_all(questions).map_err(|why| match why {
            Why::TooLong => match Server::open(&self.address, self.patience) {
                Ok(server) => {
                    *self = server;
                    Lost::TooLong
                }
                Err(failure) => Lost::Connection(failure),
            },
            why => Lost::Connection(lost(&self.address, &why.told())),
        })
    }

    fn try_all(&mut self, questions: &[Vec<Bytes>]) -> Result<Vec<Reply>, Why> {
        let mut out = BytesMut::new();
        for question in questions {
            let words = question.iter().cloned().map(Reply::Bulk).collect();
            encode(&Reply::Array(words), Version::Resp2, &mut out);
        }
        self.stream.write_all(&out).map_err(|error| Why::of(&error))?;
        let mut replies = Vec::with_capacity(questions.len());
        let mut buffer = [0; 16 * 1024];
        while replies.len() < questions.len() {
            match self.decoder.decode(&mut self.inbox) {
                Ok(Some(reply)) => replies.push(reply),
                Ok(None) => match self.stream.read(&mut buffer) {
                    Ok(0) => return Err(Why::Told("it closed the connection".to_owned())),
                    Ok(count) => self.inbox.extend_from_slice(&buffer[..count]),
                    Err(error) if error.kind() == ErrorKind::Interrupted => {}
                    Err(error) => return Err(Why::of(&error)),
                },
                Err(DecodeError::Size) => return Err(Why::TooLong),
                Err(_) => return Err(Why::Told("it does not use the Redis protocol".to_owned())),
            }
        }
        Ok(replies)
    }
}

enum Why {
    TooLong,
    Told(String),
}

impl Why {
    fn of(error: &std::io::Error) -> Why {
        Why::Told(match error.kind() {
            ErrorKind::WouldBlock | ErrorKind::TimedOut => {
                "timed out; increase --deadline".to_owned()
            }
            _ => error.to_string(),
        })
    }

    fn told(self) -> String {
        match self {
            Why::TooLong => "its reply is too long".to_owned(),
            Why::Told(why) => why,
        }
    }
}

fn lost(address: &Address, why: &str) -> Failure {
    Failure::new(Exit::Unreachable, format!("cannot read from the source server {}: {why}", address.at))
}
