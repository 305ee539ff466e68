//! An async connection to one node, with timeouts for sending and receiving.

use crate::core::{Failed, HTTP_ANSWERS, greeted, greeting, is_http};
use bytes::{Bytes, BytesMut};
use proto::reply::Reply;
use proto::resp::{ReplyDecoder, Version, encode};
use std::io::ErrorKind as IoErrorKind;
use std::time::Instant;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// A connection that has completed the `HELLO` handshake. Discard it after an error or a cancelled
/// exchange.
#[derive(Debug)]
pub(super) struct Connection {
    stream: TcpStream,
    inbox: BytesMut,
    decoder: ReplyDecoder,
}

impl Connection {
    pub(super) async fn open(
        address: &str,
        password: Option<&str>,
        until: Instant,
    ) -> Result<Connection, (Failed, String)> {
        let connecting = tokio::time::timeout_at(until.into(), TcpStream::connect(address));
        let stream = match connecting.await {
            Ok(Ok(stream)) => stream,
            Ok(Err(error)) => return Err((Failed::NotSent, error.to_string())),
            Err(_) => return Err((Failed::NotSent, "connection timed out".to_owned())),
        };
        stream.set_nodelay(true).map_err(|error| (Failed::NotSent, error.to_string()))?;
        let mut connection = Connection { stream, inbox: BytesMut::new(), decoder: ReplyDecoder::default() };
        // The caller's command has not been sent yet, so any failure here is `NotSent`.
        let replies = connection
            .exchange(&[greeting(password)], until)
            .await
            .map_err(|(_, what)| (Failed::NotSent, what))?;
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
        let broken = |error: std::io::Error| (Failed::Broken, error.to_string());
        let mut out = BytesMut::new();
        for words in commands {
            let words = words.iter().cloned().map(Reply::Bulk).collect();
            encode(&Reply::Array(words), Version::Resp2, &mut out);
        }
        self.stream.write_all(&out).await.map_err(broken)?;
        let mut replies = Vec::with_capacity(commands.len());
        while replies.len() < commands.len() {
            match self.decoder.decode(&mut self.inbox) {
                Ok(Some(reply)) => replies.push(reply),
                Ok(None) => {
                    self.inbox.reserve(16 * 1024);
                    if self.stream.read_buf(&mut self.inbox).await.map_err(broken)? == 0 {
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
        matches!(self.stream.try_read(&mut byte), Err(error) if error.kind() == IoErrorKind::WouldBlock)
            && self.inbox.is_empty()
    }
}
