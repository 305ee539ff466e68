//! The thread for the TLS handshakes of Redis and HTTP clients.
//!
//! A handshake takes up to several milliseconds of CPU time. On a worker, a burst of new clients
//! would delay requests and could cause elections. The first byte of a connection tells TLS from
//! plaintext, so both work on the same port.
//!
//! Invariant: each handshake ends within `MAX_TLS_HANDSHAKE_MS`. The frontends limit their number,
//! by counting them as connections.

use super::{Certificates, ClientCertificate, configs, inspect};
use crate::config::TlsMode;
use crate::limits::MAX_TLS_HANDSHAKE_MS;
use crate::os::clock::Clock;
use crate::security::locked;
use resp::support::Throttle;
use rustls::ServerConfig;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::Interest;
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

/// The content type of the record that starts every TLS connection.
const HANDSHAKE_RECORD: u8 = 0x16;

/// A client whose protocol is known.
#[derive(Debug)]
pub(crate) enum Negotiated {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>, ClientCertificate),
}

/// Waits for the client's first byte, and returns whether it begins a TLS handshake. `None` if the
/// client disconnects.
pub(crate) async fn begins_handshake(stream: &TcpStream) -> Option<bool> {
    let mut first = [0];
    match timeout(Duration::from_millis(MAX_TLS_HANDSHAKE_MS), stream.peek(&mut first)).await {
        Ok(Ok(0) | Err(_)) => None,
        Ok(Ok(_)) => Some(first == [HANDSHAKE_RECORD]),
        // A connection pool may connect long before its first command. A TLS client does not.
        Err(_) => Some(false),
    }
}

fn with_certificate(
    stream: TlsStream<TcpStream>,
    config: &Arc<ServerConfig>,
    certificates: &Certificates,
) -> io::Result<Negotiated> {
    let chain = stream.get_ref().1.peer_certificates();
    let certificate = chain.and_then(<[_]>::first);
    if certificate.is_some_and(|der| inspect::has_expired(der, super::now_s())) {
        return Err(io::Error::other("the certificate of its resumed session has expired"));
    }
    if let Some(chain) = chain
        && let Some(cas) = certificates.client_cas_if_any_expired()
        && !configs::has_valid_ca(&cas, chain, super::now_s())
    {
        return Err(io::Error::other("the CA of its certificate has expired"));
    }
    let certificate = certificates.admit(chain.unwrap_or_default(), config);
    if certificate.is_revoked() {
        return Err(io::Error::other("the CA of its certificate has just been removed"));
    }
    Ok(Negotiated::Tls(Box::new(stream), certificate))
}

/// A handle to the thread.
#[derive(Debug)]
pub(crate) struct Handshakes {
    pub mode: TlsMode,
    /// Runs tasks on the thread.
    pub runtime: Handle,
    certificates: Arc<Certificates>,
    clock: Clock,
    throttle: Mutex<Throttle>,
}

impl Handshakes {
    /// Starts the thread, if the client ports use TLS. It runs until the process exits.
    pub(crate) fn start(certificates: &Arc<Certificates>) -> io::Result<Option<Arc<Handshakes>>> {
        let Some(mode) = certificates.client_mode() else { return Ok(None) };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().enable_time().build()?;
        let handshakes = Handshakes {
            mode,
            runtime: runtime.handle().clone(),
            certificates: certificates.clone(),
            clock: Clock::start(),
            throttle: Mutex::default(),
        };
        let run = move || runtime.block_on(std::future::pending::<()>());
        std::thread::Builder::new().name("quartet-tls".into()).spawn(run)?;
        Ok(Some(Arc::new(handshakes)))
    }

    /// Performs the handshake if the client begins one. Spawn this on [`Handshakes::runtime`].
    /// Returns `None` if the handshake fails or the client disconnects.
    pub(crate) async fn negotiate(
        self: Arc<Self>,
        stream: TcpStream,
        remote: SocketAddr,
    ) -> Option<Negotiated> {
        let _ = stream.set_nodelay(true);
        let deadline = Instant::now() + Duration::from_millis(MAX_TLS_HANDSHAKE_MS);
        if !begins_handshake(&stream).await? {
            return Some(Negotiated::Plain(stream));
        }
        // After a burst, many clients have given up. Their handshakes would delay their next
        // attempts.
        if stream.ready(Interest::READABLE).await.ok()?.is_read_closed() {
            self.certificates.metrics.security.tls_handshake_failures.inc();
            return None;
        }
        let config = self.certificates.for_clients()?;
        let accepting = TlsAcceptor::from(config.clone()).accept(stream);
        let accepted =
            timeout_at(deadline, accepting).await.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into()));
        match accepted.and_then(|stream| with_certificate(stream, &config, &self.certificates)) {
            Ok(negotiated) => Some(negotiated),
            Err(error) => {
                self.certificates.metrics.security.tls_handshake_failures.inc();
                if let Some(others) = locked(&self.throttle).admit(self.clock.mono()) {
                    tracing::warn!(
                        "the TLS handshake of client {remote} (and {others} earlier ones) failed: {error}"
                    );
                }
                None
            }
        }
    }
}
