//! Waits for events, without busy polling (`docs/internals/decisions/0025`).
//!
//! On Linux, timeouts have microsecond instead of millisecond precision, so that a WAL batch is not
//! late by several times its wait.

use mio::{Events, Poll};
#[cfg(target_os = "linux")]
use rustix::event::{PollFd, PollFlags, Timespec};
use std::io::{self, ErrorKind};
use std::time::Duration;

/// Waits for events, for at most `at_most`.
pub(crate) fn wait(poll: &mut Poll, events: &mut Events, at_most: Duration) -> io::Result<()> {
    let left = sleep_exactly(poll, at_most);
    match poll.poll(events, Some(left)) {
        Err(error) if error.kind() != ErrorKind::Interrupted => Err(error),
        _ => Ok(()),
    }
}

/// Sleeps for a wait of less than a millisecond, which `Poll` would round up to one. Returns how
/// long is still to be waited.
#[cfg(target_os = "linux")]
fn sleep_exactly(poll: &Poll, at_most: Duration) -> Duration {
    if at_most.is_zero() || at_most >= Duration::from_millis(1) {
        return at_most;
    }
    let mut watched = [PollFd::new(poll.registry(), PollFlags::IN)];
    let timeout = Timespec { tv_sec: 0, tv_nsec: i64::from(at_most.subsec_nanos()) };
    // The result does not matter: the poll that follows finds the events.
    let _ = rustix::event::poll(&mut watched, Some(&timeout));
    Duration::ZERO
}

#[cfg(not(target_os = "linux"))]
fn sleep_exactly(_: &Poll, at_most: Duration) -> Duration {
    at_most
}

#[cfg(test)]
mod tests {
    use super::*;
    use mio::{Token, Waker};
    use std::time::Instant;

    #[test]
    fn a_wait_ends_with_its_time_or_with_an_event() {
        let mut poll = Poll::new().expect("a poll");
        let waker = Waker::new(poll.registry(), Token(7)).expect("a waker");
        let mut events = Events::with_capacity(4);
        for span in [Duration::from_micros(700), Duration::from_millis(2)] {
            let begun = Instant::now();
            wait(&mut poll, &mut events, span).expect("waited");
            assert!(events.is_empty() && begun.elapsed() >= span, "nothing came, and it waited");
            waker.wake().expect("woken");
            wait(&mut poll, &mut events, span).expect("waited");
            assert_eq!(events.iter().map(mio::event::Event::token).collect::<Vec<_>>(), [Token(7)]);
        }
    }
}
