//! A blocking connection to one node, with timeouts for sending and receiving.

use crate::connector::{Connector, failure, not_sent};
use crate::core::{Failed, HTTP_ANSWERS, is_http};
use crate::error::{Error, ErrorKind};
use crate::timing::{KEPT_INPUT_BYTES, Timing, WRITE_BYTES};
use bytes::{Bytes, BytesMut};
use proto::resp::{ReplyDecoder, Version, encode};
use proto::values::printable::redact_url;
use proto::values::reply::Reply;
use std::io::{self, ErrorKind as IoErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};
use tls::blocking::Stream;

/// A connection to one specific node.
///
/// The node has accepted the `HELLO` handshake. Discard the connection after an error.
#[derive(Debug)]
pub struct Connection {
    stream: Stream,
    inbox: BytesMut,
    decoder: ReplyDecoder,
}

impl Connection {
    /// Connects to `HOST:PORT` and authenticates, all within `limit`.
    ///
    /// # Errors
    /// `Unreachable` if the connection fails or times out, `Invalid` if the password is rejected.
    pub fn open(address: &str, password: Option<&str>, limit: Duration) -> Result<Connection, Error> {
        Connection::open_with(address, &Connector::new().or_password(password), limit)
    }

    /// Like [`Connection::open`], with a user or TLS.
    ///
    /// # Errors
    /// Also `Invalid` if a certificate is rejected.
    pub fn open_with(address: &str, connector: &Connector, limit: Duration) -> Result<Connection, Error> {
        Connection::open_until(address, connector, Instant::now() + limit).map_err(|(how, what)| {
            let kind = if how == Failed::Denied { ErrorKind::Invalid } else { ErrorKind::Unreachable };
            Error::new(kind, format!("{}: {what}", redact_url(address)))
        })
    }

    /// Sends one command and waits up to `limit` for the reply. An error reply is returned as `Ok`.
    ///
    /// # Errors
    /// `Unknown` if no complete reply arrived. The node may have executed the command.
    pub fn call(&mut self, words: &[&[u8]], limit: Duration) -> Result<Reply, Error> {
        let words = words.iter().map(|word| Bytes::copy_from_slice(word)).collect();
        let replies = self
            .exchange(&[words], Instant::now() + limit)
            .map_err(|(_, what)| Error::new(ErrorKind::Unknown, what))?;
        Ok(replies.into_iter().next().expect("one reply per command"))
    }

    /// Sends several commands at once, and returns their replies in order.
    ///
    /// # Errors
    /// As for [`Connection::call`].
    pub fn pipeline(&mut self, commands: &[Vec<Bytes>], limit: Duration) -> Result<Vec<Reply>, Error> {
        self.exchange(commands, Instant::now() + limit)
            .map_err(|(_, what)| Error::new(ErrorKind::Unknown, what))
    }

    pub(crate) fn open_until(
        address: &str,
        connector: &Connector,
        until: Instant,
    ) -> Result<Connection, (Failed, String)> {
        let unreachable = |error: io::Error| (Failed::NotSent, error.to_string());
        let mut last = (Failed::NotSent, "the host name resolves to no address".to_owned());
        for socket in address.to_socket_addrs().map_err(unreachable)? {
            let left = until.saturating_duration_since(Instant::now()).max(Duration::from_millis(1));
            match TcpStream::connect_timeout(&socket, left) {
                Ok(stream) => {
                    stream.set_nodelay(true).map_err(unreachable)?;
                    let stream = Stream::new(stream, address, connector.tls.as_ref()).map_err(unreachable)?;
                    let mut connection =
                        Connection { stream, inbox: BytesMut::new(), decoder: ReplyDecoder::default() };
                    let replies = connection.exchange(&[connector.greeting()], until).map_err(not_sent)?;
                    crate::core::greeted(&replies[0])?;
                    return Ok(connection);
                }
                Err(error) => last = unreachable(error),
            }
        }
        Err(last)
    }

    /// Selects a database on a new connection.
    pub(crate) fn select(mut self, database: u8, until: Instant) -> Result<Connection, (Failed, String)> {
        if database == 0 {
            return Ok(self);
        }
        let select = vec![Bytes::from_static(b"SELECT"), Bytes::from(database.to_string())];
        match self.exchange(&[select], until).map_err(not_sent)?.remove(0) {
            Reply::Error(text) if text.starts_with("ERR DB index") || text.starts_with("NOPERM") => {
                Err((Failed::Denied, text))
            }
            Reply::Error(text) => Err((Failed::NotSent, text)),
            _ => Ok(self),
        }
    }

    /// Sends `CLIENT NO-TOUCH ON` on a new connection. A rejection is ignored.
    pub(crate) fn without_touch(mut self, until: Instant) -> Result<Connection, (Failed, String)> {
        self.exchange(&[["CLIENT", "NO-TOUCH", "ON"].map(Bytes::from).into()], until).map_err(not_sent)?;
        Ok(self)
    }

    pub(crate) fn exchange(
        &mut self,
        commands: &[Vec<Bytes>],
        until: Instant,
    ) -> Result<Vec<Reply>, (Failed, String)> {
        self.exchange_while(commands, Timing::fixed(until), &|| true)
    }

    /// Sends commands and reads their replies. After each silence it gives up unless `is_alive`.
    pub(crate) fn exchange_while(
        &mut self,
        commands: &[Vec<Bytes>],
        mut timing: Timing,
        is_alive: &dyn Fn() -> bool,
    ) -> Result<Vec<Reply>, (Failed, String)> {
        let mut out = BytesMut::new();
        for words in commands {
            let words = words.iter().cloned().map(Reply::Bulk).collect();
            encode(&Reply::Array(words), Version::Resp2, &mut out);
        }
        for mut rest in out.chunks(WRITE_BYTES) {
            while !rest.is_empty() {
                match self.within(&timing, is_alive, |stream| stream.write(rest))? {
                    0 => return Err(failure(&IoErrorKind::WriteZero.into())),
                    count => rest = &rest[count..],
                }
            }
        }
        drop(out);
        if matches!(self.stream, Stream::Tls(_)) {
            self.within(&timing, is_alive, Write::flush)?;
        }
        let mut replies = Vec::with_capacity(commands.len());
        let mut buffer = [0; 16 * 1024];
        let mut received_bytes = 0;
        while replies.len() < commands.len() {
            match self.decoder.decode(&mut self.inbox) {
                Ok(Some(reply)) => replies.push(reply),
                Ok(None) => match self.within(&timing, is_alive, |stream| stream.read(&mut buffer))? {
                    0 => return Err((Failed::Broken, "the node closed the connection".to_owned())),
                    count => {
                        self.inbox.extend_from_slice(&buffer[..count]);
                        received_bytes += count;
                        timing.received();
                    }
                },
                Err(_) if is_http(&self.inbox) => return Err((Failed::Broken, HTTP_ANSWERS.to_owned())),
                Err(error) => return Err((Failed::Broken, format!("invalid RESP reply: {error}"))),
            }
        }
        if received_bytes > KEPT_INPUT_BYTES {
            self.inbox = BytesMut::from(&self.inbox[..]);
        }
        Ok(replies)
    }

    /// Runs one read or write within the time limits.
    fn within<T>(
        &mut self,
        timing: &Timing,
        is_alive: &dyn Fn() -> bool,
        mut operation: impl FnMut(&mut Stream) -> io::Result<T>,
    ) -> Result<T, (Failed, String)> {
        loop {
            let (timeout, probes) = timing.next_wait()?;
            let tcp = self.stream.tcp();
            let set = tcp.set_read_timeout(Some(timeout)).and_then(|()| tcp.set_write_timeout(Some(timeout)));
            match set.and_then(|()| operation(&mut self.stream)) {
                Ok(result) => return Ok(result),
                Err(error) if error.kind() == IoErrorKind::Interrupted => {}
                Err(error) if probes && failure(&error).0 == Failed::TimedOut && is_alive() => {}
                Err(error) => return Err(failure(&error)),
            }
        }
    }

    /// Whether the connection is still open and has no unexpected input.
    pub(crate) fn is_reusable(&self) -> bool {
        let tcp = self.stream.tcp();
        let mut byte = [0];
        let quiet = tcp.set_nonblocking(true).is_ok()
            && matches!(tcp.peek(&mut byte), Err(error) if error.kind() == IoErrorKind::WouldBlock);
        tcp.set_nonblocking(false).is_ok() && quiet && self.inbox.is_empty()
    }
}
