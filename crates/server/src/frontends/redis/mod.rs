//! The sockets of Redis clients. The crate `resp` has everything that happens on them.
//!
//! * `listeners`: the listening sockets. `negotiation`: TLS handshakes. `socket`: one client's.
//! * `early_clients`: clients that connect before the cluster is bootstrapped.
//! * This file: accepts clients, and registers them with the poll of their worker.

mod early_clients;
mod listeners;
mod negotiation;
mod socket;

pub(crate) use early_clients::EarlyClients;
pub(crate) use listeners::Listener;
pub(crate) use negotiation::Negotiator;

use crate::driver::runtime::RESP;
use crate::os::readiness;
use listeners::Listeners;
use mio::event::Event;
use mio::{Interest, Registry, Token};
use negotiation::NewClient;
use proto::ids::CoreId;
use proto::time::Mono;
use resp::{Admitted, RespFrontend};
use socket::ClientSocket;
use std::io::{self, Write};
use std::time::Duration;

const ACCEPTS_PER_TURN: usize = 128;
/// How often a listener is tried without an event.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// A client on its way to its worker.
pub(crate) struct AcceptedClient {
    client: NewClient,
    admitted: Admitted,
}

/// One worker's part. Only the first worker has listeners.
pub(crate) struct ClientSockets {
    registry: Registry,
    listeners: Listeners,
    negotiator: Negotiator,
    next_retry: Mono,
    /// The clients of this turn that other workers serve.
    outgoing: Vec<AcceptedClient>,
}

impl ClientSockets {
    pub(crate) fn new(
        listeners: Vec<Listener>,
        negotiator: Negotiator,
        registry: Registry,
    ) -> io::Result<ClientSockets> {
        let listeners = Listeners::new(listeners, RESP, &registry)?;
        Ok(ClientSockets {
            registry,
            listeners,
            negotiator,
            next_retry: Mono::default(),
            outgoing: Vec::new(),
        })
    }

    /// Records an event of a listener or a client.
    pub(crate) fn ready(&mut self, event: &Event, frontend: &mut RespFrontend) {
        let at = event.token().0 - RESP;
        match at.checked_sub(self.listeners.count()) {
            Some(index) => frontend.ready_at(index, readiness::of(event)),
            None => self.listeners.ready(at),
        }
    }

    /// Whether a client may wait to be accepted.
    pub(crate) fn has_pending_work(&self) -> bool {
        self.listeners.has_pending_work()
    }

    /// Accepts new clients, and admits those whose handshakes have finished.
    pub(crate) fn accept(&mut self, frontend: &mut RespFrontend, now: Mono) {
        if now >= self.next_retry {
            self.next_retry = now + RETRY_INTERVAL;
            self.listeners.retry_all();
        }
        for _ in 0..ACCEPTS_PER_TURN {
            let Some((mut stream, remote, port)) = self.listeners.accept() else { break };
            if let Some(error) = frontend.reject_at_once(remote, self.negotiator.in_progress(), now) {
                let _ = stream.write(format!("-{error}\r\n").as_bytes());
            } else if let Some(client) = self.negotiator.begin(stream, remote, port) {
                self.admit(client, frontend, now);
            }
        }
        while let Some(client) = self.negotiator.finished() {
            self.admit(client, frontend, now);
        }
    }

    fn admit(&mut self, client: NewClient, frontend: &mut RespFrontend, now: Mono) {
        let accepted = AcceptedClient { admitted: frontend.admit(client.remote, now), client };
        if accepted.admitted.worker == CoreId::FIRST {
            self.open(accepted, frontend, now);
        } else {
            self.outgoing.push(accepted);
        }
    }

    /// Takes the clients for other workers.
    pub(crate) fn take_outgoing(&mut self) -> impl Iterator<Item = (CoreId, AcceptedClient)> {
        self.outgoing.drain(..).map(|accepted| (accepted.admitted.worker, accepted))
    }

    /// Registers a client of this worker, and passes it to the frontend.
    pub(crate) fn open(&self, accepted: AcceptedClient, frontend: &mut RespFrontend, now: Mono) {
        let AcceptedClient { mut client, mut admitted } = accepted;
        let token = Token(RESP + self.listeners.count() + frontend.next_index());
        let interest = Interest::READABLE | Interest::WRITABLE;
        #[cfg(target_os = "linux")]
        let interest = interest | Interest::PRIORITY; // for urgent data: see `readiness`
        if self.registry.register(client.socket.tcp_mut(), token, interest).is_err() {
            return frontend.abandon(admitted);
        }
        socket::tune(client.socket.tcp(), frontend.keepalive());
        admitted.rejection = admitted.rejection.or(client.rejection);
        frontend.open_connection(admitted, client.peer(), Box::new(ClientSocket(client.socket)), now);
    }

    /// Closes the listeners.
    pub(crate) fn stop_accepting(&mut self) {
        self.listeners.close(&self.registry);
    }
}
