//! An async connection to one node, with timeouts for sending and receiving.

use crate::connector::{Connector, failure, not_sent};
use crate::core::{Failed, HTTP_ANSWERS, greeted, is_http};
use crate::timing::{KEPT_INPUT_BYTES, Timing, WRITE_BYTES, timed_out};
use bytes::{Buf, Bytes, BytesMut};
use proto::resp::{ReplyDecoder, Version, encode};
use proto::values::reply::Reply;
use std::io::{self, ErrorKind as IoErrorKind};
use std::time::Instant;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

#[derive(Debug)]
enum Stream {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

impl Stream {
    async fn connect(address: &str, connector: &Connector) -> io::Result<Stream> {
        let tcp = TcpStream::connect(address).await?;
        tcp.set_nodelay(true)?;
        let Some(tls) = &connector.tls else { return Ok(Stream::Plain(tcp)) };
        let (config, name) = tls.for_address(address)?;
        Ok(Stream::Tls(Box::new(TlsConnector::from(config).connect(name, tcp).await?)))
    }

    async fn send(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Stream::Plain(tcp) => tcp.write(bytes).await,
            Stream::Tls(tls) => tls.write(bytes).await,
        }
    }

    async fn flush(&mut self) -> io::Result<()> {
        match self {
            Stream::Plain(_) => Ok(()),
            Stream::Tls(tls) => tls.flush().await,
        }
    }

    async fn receive(&mut self, inbox: &mut BytesMut) -> io::Result<usize> {
        match self {
            Stream::Plain(tcp) => tcp.read_buf(inbox).await,
            Stream::Tls(tls) => match tls.read_buf(inbox).await {
                Err(error) if error.kind() == IoErrorKind::UnexpectedEof => Ok(0),
                result => result,
            },
        }
    }

    fn tcp(&self) -> &TcpStream {
        match self {
            Stream::Plain(tcp) => tcp,
            Stream::Tls(tls) => tls.get_ref().0,
        }
    }
}

/// The progress of commands and their replies.
pub(super) struct Exchange {
    /// `None` once everything is sent and flushed.
    unsent: Option<BytesMut>,
    replies: Vec<Reply>,
    expected: usize,
    received_bytes: usize,
    timing: Timing,
}

impl Exchange {
    pub(super) fn new(commands: &[Vec<Bytes>], timing: Timing) -> Exchange {
        let mut out = BytesMut::new();
        for words in commands {
            let words = words.iter().cloned().map(Reply::Bulk).collect();
            encode(&Reply::Array(words), Version::Resp2, &mut out);
        }
        Exchange {
            unsent: Some(out),
            replies: Vec::new(),
            expected: commands.len(),
            received_bytes: 0,
            timing,
        }
    }
}

/// A connection that has completed the `HELLO` handshake. Discard it after an error or a cancelled
/// exchange.
#[derive(Debug)]
pub(super) struct Connection {
    stream: Stream,
    inbox: BytesMut,
    decoder: ReplyDecoder,
}

impl Connection {
    pub(super) async fn open(
        address: &str,
        connector: &Connector,
        until: Instant,
    ) -> Result<Connection, (Failed, String)> {
        let connecting = tokio::time::timeout_at(until.into(), Stream::connect(address, connector));
        let stream = match connecting.await {
            Ok(Ok(stream)) => stream,
            Ok(Err(error)) => return Err(not_sent(failure(&error))),
            Err(_) => return Err((Failed::NotSent, "connection timed out".to_owned())),
        };
        let mut connection = Connection { stream, inbox: BytesMut::new(), decoder: ReplyDecoder::default() };
        let replies = connection.exchange(&[connector.greeting()], until).await.map_err(not_sent)?;
        greeted(&replies[0])?;
        Ok(connection)
    }

    pub(super) async fn exchange(
        &mut self,
        commands: &[Vec<Bytes>],
        until: Instant,
    ) -> Result<Vec<Reply>, (Failed, String)> {
        self.advance(&mut Exchange::new(commands, Timing::fixed(until))).await?.ok_or_else(timed_out)
    }

    /// Continues an exchange until it has all replies. Returns `None` after a silence, when the
    /// caller should probe the node.
    pub(super) async fn advance(
        &mut self,
        exchange: &mut Exchange,
    ) -> Result<Option<Vec<Reply>>, (Failed, String)> {
        while exchange.replies.len() < exchange.expected {
            match self.decoder.decode(&mut self.inbox) {
                Ok(Some(reply)) => exchange.replies.push(reply),
                Ok(None) => {
                    let (timeout, probes) = exchange.timing.next_wait()?;
                    match tokio::time::timeout(timeout, self.transfer(exchange)).await {
                        Ok(result) => result?,
                        Err(_) if probes => return Ok(None),
                        Err(_) => return Err(timed_out()),
                    }
                }
                Err(_) if is_http(&self.inbox) => return Err((Failed::Broken, HTTP_ANSWERS.to_owned())),
                Err(error) => return Err((Failed::Broken, format!("invalid RESP reply: {error}"))),
            }
        }
        if exchange.received_bytes > KEPT_INPUT_BYTES {
            self.inbox = BytesMut::from(&self.inbox[..]);
        }
        Ok(Some(std::mem::take(&mut exchange.replies)))
    }

    /// Writes, flushes or reads once. Cancelling it loses no bytes.
    async fn transfer(&mut self, exchange: &mut Exchange) -> Result<(), (Failed, String)> {
        let broken = |error: io::Error| failure(&error);
        match &mut exchange.unsent {
            Some(unsent) if unsent.is_empty() => {
                self.stream.flush().await.map_err(broken)?;
                exchange.unsent = None;
            }
            Some(unsent) => {
                match self.stream.send(&unsent[..unsent.len().min(WRITE_BYTES)]).await.map_err(broken)? {
                    0 => return Err(broken(IoErrorKind::WriteZero.into())),
                    count => unsent.advance(count),
                }
            }
            None => {
                self.inbox.reserve(16 * 1024);
                match self.stream.receive(&mut self.inbox).await.map_err(broken)? {
                    0 => return Err((Failed::Broken, "the node closed the connection".to_owned())),
                    count => exchange.received_bytes += count,
                }
                exchange.timing.received();
            }
        }
        Ok(())
    }

    /// Whether the connection is still open and has no unexpected input.
    pub(super) fn is_reusable(&self) -> bool {
        let mut byte = [0];
        matches!(self.stream.tcp().try_read(&mut byte), Err(error) if error.kind() == IoErrorKind::WouldBlock)
            && self.inbox.is_empty()
    }
}
