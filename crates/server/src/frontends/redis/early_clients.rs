//! Clients that connect before the cluster is bootstrapped. Each gets `-LOADING` with the reason,
//! and is closed as gracefully as any other connection.
//!
//! Their sockets are not polled, because the bootstrap loop runs several times a second anyway.

use super::negotiation::{Negotiator, NewClient};
use super::socket::ClientSocket;
use crate::os::descriptors::share_of_reserve;
use mio::net::TcpListener;
use proto::time::Mono;
use proto::values::reply::Reply;
use resp::{MAX_LINGERING, Port, RejectedClient};
use std::collections::VecDeque;

/// Clients that were sent the error and have not closed their side yet, oldest first.
#[derive(Debug, Default)]
pub(crate) struct EarlyClients(VecDeque<RejectedClient>);

impl EarlyClients {
    /// Replies to new clients on these listeners, and discards the input of earlier ones.
    pub(crate) fn turn<'a>(
        &mut self,
        listeners: impl Iterator<Item = (&'a TcpListener, Port)>,
        negotiator: &mut Negotiator,
        why: &str,
        now: Mono,
        scratch: &mut [u8],
    ) {
        for (listener, port) in listeners {
            while let Ok((stream, remote)) = listener.accept() {
                if negotiator.in_progress() < share_of_reserve(MAX_LINGERING)
                    && let Some(client) = negotiator.begin(stream, remote, port)
                {
                    self.reject(client, why, now);
                }
            }
        }
        while let Some(client) = negotiator.finished() {
            self.reject(client, why, now);
        }
        self.0.retain_mut(|client| client.linger(now, scratch));
    }

    fn reject(&mut self, client: NewClient, why: &str, now: Mono) {
        let error = client.rejection.map_or_else(|| format!("LOADING {why}"), str::to_owned);
        let peer = client.peer();
        let transport = Box::new(ClientSocket(client.socket));
        if let Some(rejected) = RejectedClient::new(peer, transport, Reply::error(error), now) {
            if self.0.len() >= share_of_reserve(MAX_LINGERING) {
                self.0.pop_front();
            }
            self.0.push_back(rejected);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Write};
    use std::net::TcpStream;
    use std::time::Duration;

    #[test]
    fn a_client_that_sends_before_it_reads_gets_the_reason_and_a_clean_end() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        listener.set_nonblocking(true).expect("a socket");
        let address = listener.local_addr().expect("an address");
        let port = TcpListener::from_std(listener);
        let mut early = EarlyClients::default();
        let mut scratch = vec![0; 4096];
        let mut turn = |now| {
            early.turn(
                [(&port, Port::default())].into_iter(),
                &mut Negotiator::default(),
                "it waits",
                now,
                &mut scratch,
            );
            std::thread::sleep(Duration::from_millis(1));
            early.0.len()
        };
        let client = std::thread::spawn(move || {
            let mut stream = TcpStream::connect(address).expect("it listens");
            stream.write_all(&vec![b'x'; 1 << 20]).expect("all of it is taken");
            let mut answer = String::new();
            stream.read_to_string(&mut answer).expect("a clean end");
            answer
        });
        while !client.is_finished() {
            turn(Mono(0));
        }
        assert_eq!(client.join().expect("it ends"), "-LOADING it waits\r\n");
        while turn(Mono(0)) > 0 {}

        // A client that never closes its side is dropped after a timeout.
        let _silent = TcpStream::connect(address).expect("it listens");
        while turn(Mono(0)) == 0 {}
        assert_eq!(turn(Mono(0) + resp::LINGER_TIMEOUT), 0);
    }
}
