//! An async connection to one node, with timeouts for sending and receiving.

use crate::connector::{Connector, failure, not_sent};
use crate::core::{Failed, HTTP_ANSWERS, greeted, is_http};
use bytes::{Bytes, BytesMut};
use proto::reply::Reply;
use proto::resp::{ReplyDecoder, Version, encode};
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

    async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            Stream::Plain(tcp) => tcp.write_all(bytes).await,
            Stream::Tls(tls) => {
                tls.write_all(bytes).await?;
                tls.flush().await
            }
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
        match tokio::time::timeout_at(until.into(), self.exchange_untimed(commands)).await {
            Ok(result) => result,
            Err(_) => Err((Failed::TimedOut, "timed out waiting for a reply".to_owned())),
        }
    }

    async fn exchange_untimed(&mut self, commands: &[Vec<Bytes>]) -> Result<Vec<Reply>, (Failed, String)> {
        let broken = |error: io::Error| failure(&error);
        let mut out = BytesMut::new();
        for words in commands {
            let words = words.iter().cloned().map(Reply::Bulk).collect();
            encode(&Reply::Array(words), Version::Resp2, &mut out);
        }
        self.stream.send(&out).await.map_err(broken)?;
        let mut replies = Vec::with_capacity(commands.len());
        while replies.len() < commands.len() {
            match self.decoder.decode(&mut self.inbox) {
                Ok(Some(reply)) => replies.push(reply),
                Ok(None) => {
                    self.inbox.reserve(16 * 1024);
                    if self.stream.receive(&mut self.inbox).await.map_err(broken)? == 0 {
                        return Err((Failed::Broken, "the node closed the connection".to_owned()));
                    }
                }
                Err(_) if is_http(&self.inbox) => return Err((Failed::Broken, HTTP_ANSWERS.to_owned())),
                Err(error) => return Err((Failed::Broken, format!("invalid RESP reply: {error}"))),
            }
        }
        Ok(replies)
    }

    /// Whether the connection is still open and has no unexpected input.
    pub(super) fn is_reusable(&self) -> bool {
        let mut byte = [0];
        matches!(self.stream.tcp().try_read(&mut byte), Err(error) if error.kind() == IoErrorKind::WouldBlock)
            && self.inbox.is_empty()
    }
}
