//! Runs the `handshake` on a socket, and switches the socket to TLS after the hellos.
//!
//! Bytes that arrived behind a hello go to TLS. They are never parsed as plaintext.

use super::handshake::{Handshake, HandshakeError, Hello, Progress, Rejection};
use super::proof::{Role, Secret};
use crate::config::Config;
use crate::security::tls::{Certificates, PeerTls};
use bytes::BytesMut;
use mio::net::TcpStream;
use std::io;
use std::sync::Arc;
use tls::Socket;

/// The label of the `tls-exporter` channel binding (RFC 9266).
const EXPORTER_LABEL: &[u8] = b"EXPORTER-Channel-Binding";

/// How this node authenticates and encrypts its links.
#[derive(Debug)]
pub(crate) struct LinkSecurity {
    pub(super) secret: Option<Secret>,
    certificates: Arc<Certificates>,
    /// Whether the node was started with a client password.
    pub(super) has_password: bool,
    pub(super) ports: super::ClientPorts,
    pub(super) holds_upgrade: bool,
}

impl LinkSecurity {
    pub(crate) fn new(config: &Config, certificates: Arc<Certificates>) -> LinkSecurity {
        let secret = config.secret.clone().map(|secret| Secret::new(secret, config.old_secret.clone()));
        LinkSecurity {
            secret,
            certificates,
            has_password: config.password.is_some(),
            ports: config.client_ports(),
            holds_upgrade: config.holds_upgrade,
        }
    }

    /// Begins one side of a handshake.
    pub(super) fn open(&self, role: Role, hello: Hello, is_loopback: bool) -> Opening {
        let tls = self.certificates.for_peers();
        let mut out = BytesMut::new();
        let handshake = Handshake::new(role, hello, self.secret.clone(), is_loopback, &mut out);
        Opening { role, handshake, tls, out }
    }
}

/// A connection's handshake in progress.
#[derive(Debug)]
pub(super) struct Opening {
    role: Role,
    handshake: Handshake,
    tls: Option<PeerTls>,
    out: BytesMut,
}

impl Opening {
    /// The other side's hello, once it has arrived: not proven before the end.
    pub(super) fn theirs(&self) -> Option<&Hello> {
        self.handshake.theirs()
    }

    /// Sends this side's messages. They are so short that a new socket takes them at once.
    pub(super) fn send(&mut self, socket: &mut Socket<TcpStream>) {
        if !self.out.is_empty() {
            socket.send_or_drop(&self.out.split());
        }
    }

    /// Call this after every read, even one without bytes, which may have completed the TLS
    /// handshake. Returns the peer's hello once it is authenticated. Nothing is sent to a peer that
    /// `is_ignored`.
    pub(super) fn advance(
        &mut self,
        socket: &mut Socket<TcpStream>,
        buffer: &mut BytesMut,
        wanted: &impl Fn(&Hello) -> Option<Rejection>,
        is_ignored: impl Fn(&Hello) -> bool,
    ) -> Result<Option<Hello>, HandshakeError> {
        let progress =
            self.bind(socket, wanted).and_then(|()| self.handshake.receive(buffer, wanted, &mut self.out));
        if self.theirs().is_some_and(is_ignored) {
            return Ok(None);
        }
        self.send(socket);
        match progress? {
            Progress::More => Ok(None),
            Progress::Done(hello) => Ok(Some(hello)),
            Progress::StartTls => {
                let tls = self.tls.as_ref().expect("a node with a secret has a certificate");
                let connection = if self.role == Role::Dialler { tls.dial() } else { tls.accept() };
                socket.start_tls(
                    connection.map_err(|error| HandshakeError::Tls(error.to_string()))?,
                    &buffer.split(),
                );
                Ok(None)
            }
        }
    }

    /// Binds the handshake to the TLS session, once that is established.
    fn bind(
        &mut self,
        socket: &Socket<TcpStream>,
        wanted: &impl Fn(&Hello) -> Option<Rejection>,
    ) -> Result<(), HandshakeError> {
        let Some(tls) = socket.tls().filter(|tls| !tls.is_handshaking() && self.handshake.awaits_tls())
        else {
            return Ok(());
        };
        let binding = tls.export_keying_material([0; 32], EXPORTER_LABEL, None);
        self.handshake.secured(
            binding.map_err(|error| HandshakeError::Tls(error.to_string()))?,
            wanted,
            &mut self.out,
        )
    }
}

/// The error of a read, if it comes from TLS and not from the connection.
pub(super) fn tls_error(error: &io::Error) -> Option<HandshakeError> {
    error.get_ref()?.downcast_ref::<rustls::Error>().map(|error| HandshakeError::Tls(error.to_string()))
}
