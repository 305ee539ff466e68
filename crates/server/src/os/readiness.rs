//! Interprets a socket's readiness events.
//!
//! Sockets are edge-triggered, so a socket counts as readable until a read has emptied it. A read
//! that does not fill its buffer has emptied it: later bytes cause a new event.
//!
//! `is_hung_up` covers two exceptions:
//!
//! * The end of a stream causes no further event if it arrived together with the last bytes.
//! * Urgent data (telnet sends some at Ctrl-C) ends a read early, with more data behind it. Linux
//!   reports it to sockets that are registered with `Interest::PRIORITY`.

use mio::event::Event;
use resp::Readiness;

/// The meaning of an event.
pub(crate) fn of(event: &Event) -> Readiness {
    let is_read_closed = event.is_read_closed() || event.is_error();
    let is_hung_up = is_read_closed || event.is_priority();
    Readiness {
        is_readable: event.is_readable() || is_hung_up,
        is_hung_up,
        is_read_closed,
        is_writable: event.is_writable(),
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;
    use mio::{Events, Interest, Poll, Token};
    use std::io::Write;

    /// The readiness of a socket to which these bytes were sent, the second ones as urgent data.
    fn readiness_after(plain: &[u8], urgent: &[u8]) -> Readiness {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        let mut client =
            std::net::TcpStream::connect(listener.local_addr().expect("bound")).expect("a connection");
        let (stream, _) = listener.accept().expect("the connection");
        stream.set_nonblocking(true).expect("a socket");
        let mut stream = mio::net::TcpStream::from_std(stream);
        client.write_all(plain).expect("sent");
        if !urgent.is_empty() {
            socket2::SockRef::from(&client).send_out_of_band(urgent).expect("sent");
        }
        let mut poll = Poll::new().expect("a poll");
        let interest = Interest::READABLE | Interest::PRIORITY;
        poll.registry().register(&mut stream, Token(0), interest).expect("registered");
        let mut events = Events::with_capacity(1);
        poll.poll(&mut events, None).expect("an event");
        of(events.iter().next().expect("an event"))
    }

    #[test]
    fn with_urgent_data_a_short_read_does_not_mean_that_there_is_no_more() {
        assert!(readiness_after(b"one", b"!").is_hung_up);
        assert!(!readiness_after(b"one", b"").is_hung_up);
    }
}
