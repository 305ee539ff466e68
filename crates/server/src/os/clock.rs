//! The monotonic and wall clocks: the only source of time for the core and the event loop.
//! `poller`, the disk threads and the HTTP thread also measure durations of their own.
//!
//! Monotonic time counts from process start, so it fits a `u64` and starts at zero on every
//! machine. It uses `CLOCK_BOOTTIME` instead of `CLOCK_MONOTONIC`, because it must advance during a
//! system suspend: otherwise a resumed leader would consider its lease valid. Two cases are not
//! covered: a hypervisor that pauses the whole machine may pause this clock too, and systems other
//! than Linux may have no such clock.
//!
//! Wall time before the Unix epoch reads as zero.

use proto::time::{Mono, Now};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// A clock that started with the process. Cheap to copy; all copies show the same time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    origin: Duration,
}

impl Clock {
    /// Starts the clock. There is one in a process: monotonic times of two clocks cannot be
    /// compared.
    pub(crate) fn start() -> Clock {
        Clock { origin: since_boot() }
    }

    /// The monotonic clock alone.
    pub(crate) fn mono(&self) -> Mono {
        Mono::default() + since_boot().saturating_sub(self.origin)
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

#[cfg(target_os = "linux")]
fn since_boot() -> Duration {
    let now = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
    Duration::new(u64::try_from(now.tv_sec).unwrap_or(0), u32::try_from(now.tv_nsec).unwrap_or(0))
}

#[cfg(not(target_os = "linux"))]
fn since_boot() -> Duration {
    static START: std::sync::OnceLock<std::time::Instant> = std::sync::OnceLock::new();
    START.get_or_init(std::time::Instant::now).elapsed()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn monotonic_time_begins_at_zero_runs_as_fast_as_any_other_and_never_goes_back() {
        let before = std::time::Instant::now();
        let clock = Clock::start();
        assert!(clock.mono() < Mono::default() + before.elapsed() + Duration::from_millis(10));
        let (then, begun) = (clock.mono(), std::time::Instant::now());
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
