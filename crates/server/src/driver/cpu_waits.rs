//! Measures for how long the process is kept from running, on the watchdog's thread.
//!
//! A CPU quota, a suspended machine and a low priority delay every thread, so the watchdog wakes
//! late. Other programs of the same priority delay mainly the threads that have much work. Linux
//! counts that for each thread, as its time in the run queue.

use std::path::Path;
use std::time::Duration;

/// Shorter waits are normal on a busy machine, and no client notices them.
const MIN_WAIT: Duration = Duration::from_millis(20);
/// A worker is starved in a period if it spends this much of it in the run queue.
const STARVED_PERCENT: u32 = 90;

/// The time that the process has lost in one period of the watchdog. `queued` is the longest that
/// one of its workers has spent in the run queue.
pub(super) fn lost_time(planned: Duration, elapsed: Duration, queued: Duration) -> Duration {
    let starved = Some(queued.min(elapsed)).filter(|queued| *queued * 100 >= elapsed * STARVED_PERCENT);
    Some(elapsed.saturating_sub(planned)).max(starved).filter(|lost| *lost >= MIN_WAIT).unwrap_or_default()
}

/// The total time that a thread has spent in the run queue, given its directory below `/proc`.
pub(super) fn time_queued(thread: &Path) -> Option<Duration> {
    let figures = std::fs::read_to_string(thread.join("schedstat")).ok()?;
    figures.split_whitespace().nth(1)?.parse().ok().map(Duration::from_nanos)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_long_pauses_and_whole_periods_in_the_run_queue_count() {
        let ms = Duration::from_millis;
        let lost = |(elapsed, queued)| lost_time(ms(40), ms(elapsed), ms(queued)).as_millis();
        assert_eq!(
            [(41, 0), (59, 0), (100, 0), (41, 30), (41, 38), (41, 500)].map(lost),
            [0, 0, 60, 0, 38, 41]
        );
    }
}
