//! The monotonic and wall clocks: the only source of time for the core and the event loop.
//! `poller`, the disk threads and the HTTP thread also measure durations of their own.
//!
//! Monotonic time counts from process start, so it fits a `u64` and starts at zero on every
//! machine. It must advance while the system sleeps: otherwise a resumed leader would consider its
//! lease valid. Linux and macOS have such a clock. On other systems, a node reads without leases.
//! A hypervisor can stop this clock too, so `clock_trust` decides whether leases may depend on it.
//!
//! Wall time before the Unix epoch reads as zero.

use proto::time::{Mono, Now};
use std::sync::LazyLock;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// A clock that started with the process. Cheap to copy; all copies show the same time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    origin: Duration,
    counts_sleep: bool,
}

impl Clock {
    /// Starts the clock. There is one in a process: monotonic times of two clocks cannot be
    /// compared.
    pub(crate) fn start() -> Clock {
        Clock::start_with(since_boot().is_some())
    }

    /// Tests use this to get the clock of a system that has none that counts sleep.
    pub(crate) fn start_with(counts_sleep: bool) -> Clock {
        Clock { origin: read(counts_sleep), counts_sleep }
    }

    /// Whether monotonic time advances while the system sleeps. Leases are never safe otherwise.
    pub(crate) fn counts_sleep(&self) -> bool {
        self.counts_sleep
    }

    /// The monotonic clock alone.
    pub(crate) fn mono(&self) -> Mono {
        Mono::default() + read(self.counts_sleep).saturating_sub(self.origin)
    }

    /// Both clocks.
    pub(crate) fn now(&self) -> Now {
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Now { mono: self.mono(), wall_ms: u64::try_from(wall.as_millis()).unwrap_or(u64::MAX) }
    }
}

/// Microseconds since the Unix epoch by this machine's wall clock, for commands that return the
/// time.
pub(crate) fn wall_us() -> u64 {
    let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(wall.as_micros()).unwrap_or(u64::MAX)
}

/// Microseconds of a clock that stands still during a suspend, for the execution times of commands.
pub(crate) fn monotonic_us() -> u64 {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
    time.tv_sec as u64 * 1_000_000 + time.tv_nsec as u64 / 1_000
}

/// The CPU time that the calling thread has used.
pub fn thread_cpu_time() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

fn read(counts_sleep: bool) -> Duration {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    if counts_sleep { since_boot().expect("it was read at the start") } else { START.elapsed() }
}

/// The time since boot, including sleep. `None` if the system is not known to have such a clock.
#[cfg(target_os = "linux")]
fn since_boot() -> Option<Duration> {
    let now = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
    Some(Duration::new(u64::try_from(now.tv_sec).unwrap_or(0), u32::try_from(now.tv_nsec).unwrap_or(0)))
}

/// `Instant` stops during sleep here, and `CLOCK_MONOTONIC` is derived from the wall clock.
#[cfg(target_os = "macos")]
fn since_boot() -> Option<Duration> {
    nix::time::ClockId::from_raw(nix::libc::CLOCK_MONOTONIC_RAW).now().ok().map(Duration::from)
}

#[cfg(not(any(target_os = "linux", target_os = "macos")))]
fn since_boot() -> Option<Duration> {
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn monotonic_time_begins_at_zero_runs_as_fast_as_any_other_and_never_goes_back() {
        for start in [Clock::start, || Clock::start_with(false)] {
            let before = Instant::now();
            let clock = start();
            assert!(clock.mono() < Mono::default() + before.elapsed() + Duration::from_millis(10));
            let then = clock.mono();
            let begun = Instant::now();
            let mut last = then;
            while begun.elapsed() < Duration::from_millis(20) {
                let now = clock.mono();
                assert!(now >= last);
                last = now;
            }
            last = clock.mono(); // the thread may have slept since
            assert!(last - then >= Duration::from_millis(19), "{:?}", last - then);
        }
    }
}
