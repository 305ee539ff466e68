//! Prepares an accepted connection for HTTP, with or without TLS.
//!
//! Only TLS clients go to the handshake thread, so a plaintext probe never waits behind their
//! handshakes.

use super::access::Client;
use crate::config::TlsMode;
use crate::security::tls::handshakes::{Handshakes, Negotiated, begins_handshake};
use resp::security::ClientCertificate;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

pub(super) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

/// A connection that was just accepted.
pub(super) struct Incoming {
    pub stream: TcpStream,
    pub remote: SocketAddr,
    /// The handshake thread, if the port uses TLS.
    pub handshakes: Option<Arc<Handshakes>>,
}

/// A connection that is ready for HTTP.
pub(super) struct Opened {
    pub stream: Box<dyn Stream>,
    pub client: Arc<Client>,
    /// Whether it is without TLS.
    pub is_plain: bool,
}

impl Incoming {
    /// Performs the handshake if the client begins one, after calling `on_handshake`. Returns
    /// `None` if that fails or the client disconnects. Dropping the future closes the connection.
    pub(super) async fn open(self, on_handshake: impl FnOnce()) -> Option<Opened> {
        let Incoming { stream, remote, handshakes } = self;
        let _ = stream.set_nodelay(true);
        let is_required = handshakes.as_ref().is_some_and(|handshakes| handshakes.mode == TlsMode::Required);
        let negotiated = match handshakes {
            Some(handshakes) if begins_handshake(&stream).await? => {
                on_handshake();
                // Unlike a `JoinHandle`, it aborts the task when it is dropped.
                let mut task = JoinSet::new();
                task.spawn_on(handshakes.clone().negotiate(stream, remote), &handshakes.runtime);
                task.join_next().await?.ok()??
            }
            _ => Negotiated::Plain(stream),
        };
        let (stream, certificate, is_plain): (Box<dyn Stream>, _, _) = match negotiated {
            Negotiated::Plain(stream) => (Box::new(stream), ClientCertificate::default(), true),
            Negotiated::Tls(stream, certificate) => (stream, certificate, false),
        };
        let lacks_tls = is_plain && is_required;
        let client = Arc::new(Client { remote, certificate, lacks_tls, user: Default::default() });
        Some(Opened { stream, client, is_plain })
    }
}
