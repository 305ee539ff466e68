//! Passes new connections through the TLS handshake thread, if the ports use TLS.

use crate::config::TlsMode;
use crate::security::tls::handshakes::{Handshakes, Negotiated};
use mio::Waker;
use mio::net::TcpStream;
use resp::security::ClientCertificate;
use resp::{MAX_LINGERING, Peer, Port};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use tls::Socket;

/// A client whose next bytes are RESP.
#[derive(Debug)]
pub(crate) struct NewClient {
    pub socket: Socket<TcpStream>,
    pub remote: SocketAddr,
    pub port: Port,
    pub certificate: ClientCertificate,
    /// The error that it gets before its connection is closed.
    pub rejection: Option<&'static str>,
}

impl NewClient {
    pub(crate) fn peer(&self) -> Peer {
        let mut peer = Peer::new(self.remote, self.port);
        peer.local = self.socket.tcp().local_addr().ok();
        peer.certificate = self.certificate.clone();
        peer
    }

    /// A client without TLS.
    pub(crate) fn plain(stream: TcpStream, remote: SocketAddr, port: Port) -> NewClient {
        NewClient {
            socket: Socket::plain(stream),
            remote,
            port,
            certificate: ClientCertificate::default(),
            rejection: None,
        }
    }
}

/// The handshakes in progress. The default is for ports without TLS.
#[derive(Debug, Default)]
pub(crate) struct Negotiator {
    thread: Option<Thread>,
    in_progress: usize,
    /// The frontend has at most this many connections, including those that it rejects.
    limit: usize,
}

#[derive(Debug)]
struct Thread {
    handshakes: Arc<Handshakes>,
    waker: Arc<Waker>,
    /// `None` stands for a failed handshake.
    sender: SyncSender<Option<Box<NewClient>>>,
    results: Receiver<Option<Box<NewClient>>>,
}

impl Negotiator {
    /// `waker` wakes the loop that calls [`Negotiator::finished`].
    pub(crate) fn new(
        handshakes: Option<Arc<Handshakes>>,
        max_clients: usize,
        waker: &Arc<Waker>,
    ) -> Negotiator {
        let limit = max_clients + crate::os::descriptors::share_of_reserve(MAX_LINGERING);
        let thread = handshakes.map(|handshakes| {
            let (sender, results) = sync_channel(limit);
            Thread { handshakes, waker: waker.clone(), sender, results }
        });
        Negotiator { thread, in_progress: 0, limit }
    }

    /// The connections that the thread holds.
    pub(crate) fn in_progress(&self) -> usize {
        self.in_progress
    }

    /// Returns the client at once if the ports do not use TLS.
    pub(crate) fn begin(&mut self, stream: TcpStream, remote: SocketAddr, port: Port) -> Option<NewClient> {
        let Some(Thread { handshakes, waker, sender, .. }) = &self.thread else {
            return Some(NewClient::plain(stream, remote, port));
        };
        if self.in_progress < self.limit {
            self.in_progress += 1;
            let own = handshakes.clone();
            let waker = waker.clone();
            let sender = sender.clone();
            handshakes.runtime.spawn(async move {
                // Both fail only if the node is stopping.
                let _ = sender.try_send(negotiate(own, stream, remote, port).await.map(Box::new));
                let _ = waker.wake();
            });
        }
        None
    }

    /// The next client that the thread has finished with.
    pub(crate) fn finished(&mut self) -> Option<NewClient> {
        while self.in_progress > 0 {
            let result = self.thread.as_ref()?.results.try_recv().ok()?;
            self.in_progress -= 1;
            if let Some(client) = result {
                return Some(*client);
            }
        }
        None
    }
}

async fn negotiate(
    handshakes: Arc<Handshakes>,
    stream: TcpStream,
    remote: SocketAddr,
    port: Port,
) -> Option<NewClient> {
    const NEEDS_TLS: &str = "ERR this port requires TLS; connect with rediss:// or redis-cli --tls";
    let is_required = handshakes.mode == TlsMode::Required;
    let client = |stream: tokio::net::TcpStream| {
        Some(NewClient::plain(TcpStream::from_std(stream.into_std().ok()?), remote, port))
    };
    match handshakes.negotiate(tokio::net::TcpStream::from_std(stream.into()).ok()?, remote).await? {
        Negotiated::Plain(stream) => {
            Some(NewClient { rejection: is_required.then_some(NEEDS_TLS), ..client(stream)? })
        }
        Negotiated::Tls(stream, certificate) => {
            let (stream, connection) = stream.into_inner();
            let mut client = NewClient { certificate, ..client(stream)? };
            client.socket.start_tls(connection, &[]);
            Some(client)
        }
    }
}
