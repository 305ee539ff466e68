//! Waits for events: spins briefly while the loop is busy, and sleeps otherwise.
//!
//! Sleeping and waking often takes longer than the wait itself: a few microseconds on an idle
//! machine, and far more on a virtual one, which must first get its CPU back. So while events
//! arrive quickly, the loop keeps polling and yields the CPU between polls. It sleeps after 100 µs
//! without an event. An idle node sleeps, because its events are ticks apart
//! (`docs/internals/workers.md`, *Polling*).
//!
//! On Linux, timeouts have microsecond instead of millisecond precision, so that a WAL batch is not
//! late by several times its wait.

use mio::{Events, Poll};
#[cfg(target_os = "linux")]
use rustix::event::{PollFd, PollFlags, Timespec};
use std::io::{self, ErrorKind};
use std::time::{Duration, Instant};

/// How long a busy loop spins without an event.
const MAX_SPIN: Duration = Duration::from_micros(100);

/// Remembers whether the last wait was short.
#[derive(Debug, Default)]
pub(crate) struct Poller {
    is_busy: bool,
}

impl Poller {
    /// Waits for events, for at most `at_most`.
    pub(crate) fn wait(&mut self, poll: &mut Poll, events: &mut Events, at_most: Duration) -> io::Result<()> {
        let begun = Instant::now();
        if self.is_busy {
            let spin = MAX_SPIN.min(at_most);
            loop {
                poll_once(poll, events, Duration::ZERO)?;
                if !events.is_empty() {
                    return Ok(());
                }
                if begun.elapsed() >= spin {
                    break;
                }
                std::thread::yield_now();
            }
            if at_most <= MAX_SPIN {
                // The caller's time ended here. That does not show how quickly events come, so the
                // loop stays busy.
                return Ok(());
            }
        }
        let left = sleep_exactly(poll, at_most.saturating_sub(begun.elapsed()));
        poll_once(poll, events, left)?;
        self.is_busy = !events.is_empty() && begun.elapsed() <= MAX_SPIN;
        Ok(())
    }
}

fn poll_once(poll: &mut Poll, events: &mut Events, at_most: Duration) -> io::Result<()> {
    match poll.poll(events, Some(at_most)) {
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

    #[test]
    fn a_wait_ends_with_its_time_or_with_an_event_whether_awake_or_asleep() {
        let mut poll = Poll::new().expect("a poll");
        let waker = Waker::new(poll.registry(), Token(7)).expect("a waker");
        let mut events = Events::with_capacity(4);
        for is_busy in [false, true] {
            let mut poller = Poller { is_busy };
            let span = Duration::from_micros(700);
            let begun = Instant::now();
            poller.wait(&mut poll, &mut events, span).expect("waited");
            assert!(events.is_empty() && begun.elapsed() >= span, "nothing came, and it waited");
            assert!(!poller.is_busy, "nothing came in time");
            // A wait in which this thread lost the CPU is not a quick one, and proves nothing.
            loop {
                waker.wake().expect("woken");
                let woken = Instant::now();
                poller.wait(&mut poll, &mut events, Duration::from_secs(60)).expect("waited");
                let took = woken.elapsed();
                assert_eq!(events.iter().map(mio::event::Event::token).collect::<Vec<_>>(), [Token(7)]);
                if took <= MAX_SPIN {
                    break;
                }
                assert!(begun.elapsed() < Duration::from_secs(60), "no event ends a wait quickly");
            }
            assert!(poller.is_busy, "it came at once");
            poller.wait(&mut poll, &mut events, Duration::from_micros(50)).expect("waited");
            assert!(events.is_empty() && poller.is_busy, "too short a wait to call it quiet");
        }
    }
}
