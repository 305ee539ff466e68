//! Compares a node's disk and CPU with their own past.
//!
//! That finds what no comparison of the nodes can: a majority, or a single node, that has become
//! slow. No leader could gain by a move then, so only the health checks use the result.

use super::comparison::exceeds;
use super::suspicion::{RECOVERY, Suspicion};
use proto::peer::SlowCause;
use proto::time::Mono;
use std::time::Duration;

/// A longer fsync is never usual, even on a node that has been slow since its start.
const MAX_USUAL_FSYNC: Duration = Duration::from_millis(10);
/// Each observation moves the usual fsync by this fraction, so it covers about half a minute.
const SMOOTHING: u32 = 256;
/// A process is starved if it cannot run for this much of a second.
const STARVED_FROM: Duration = Duration::from_millis(500);

/// A measurement that may be persistently too high.
#[derive(Debug, Default)]
struct Excess {
    suspicion: Suspicion,
    /// Its latest value that was too high, and when that was, while this persists.
    latest: Option<(Duration, Mono)>,
}

impl Excess {
    fn observe(&mut self, too_high: Option<Duration>, now: Mono) {
        self.latest.take_if(|(_, at)| now - *at >= RECOVERY);
        if self.suspicion.observe(too_high.is_some(), now) || self.latest.is_some() {
            self.latest = too_high.map(|value| (value, now)).or(self.latest);
        }
    }
}

/// What is usual for this node, and where it deviates.
#[derive(Debug, Default)]
pub struct OwnPast {
    usual_fsync: Option<Duration>,
    fsync: Excess,
    cpu_wait: Excess,
}

impl OwnPast {
    /// Takes the node's current measurements. Returns whether its disk is slower than usual.
    pub fn observe(&mut self, fsync: Option<Duration>, cpu_wait: Duration, now: Mono) -> bool {
        self.cpu_wait.observe(Some(cpu_wait).filter(|wait| *wait >= STARVED_FROM), now);
        let Some(fsync) = fsync else { return false };
        let usual = self.usual_fsync.get_or_insert(fsync.min(MAX_USUAL_FSYNC));
        let is_slow = exceeds(SlowCause::Disk, fsync, *usual);
        if !is_slow {
            *usual = ((*usual * (SMOOTHING - 1) + fsync) / SMOOTHING).min(MAX_USUAL_FSYNC);
        }
        self.fsync.observe(is_slow.then_some(fsync), now);
        is_slow
    }

    /// How long an fsync usually takes, once there has been one.
    pub fn usual_fsync(&self) -> Option<Duration> {
        self.usual_fsync
    }

    /// How long one has lately taken, if that is persistently much longer.
    pub fn slow_fsync(&self) -> Option<Duration> {
        self.fsync.latest.map(|(fsync, _)| fsync)
    }

    /// For how much of a second the process could not run, if it is persistently starved.
    pub fn cpu_wait(&self) -> Option<Duration> {
        self.cpu_wait.latest.map(|(wait, _)| wait)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether the disk is found slow after each of these phases of seconds and milliseconds.
    fn verdicts(phases: &[(u64, u64)]) -> Vec<bool> {
        let mut past = OwnPast::default();
        let mut now = Mono(0);
        let run = |(seconds, fsync_ms): &(u64, u64)| {
            for _ in 0..10 * seconds {
                now = now + Duration::from_millis(100);
                past.observe(Some(Duration::from_millis(*fsync_ms)), Duration::ZERO, now);
            }
            past.slow_fsync().is_some()
        };
        phases.iter().map(run).collect()
    }

    #[test]
    fn a_disk_is_slow_while_it_is_persistently_slower_than_it_was() {
        assert_eq!(
            verdicts(&[(60, 1), (4, 20), (2, 20), (3_600, 20), (11, 1)]),
            [false, false, true, true, false]
        );
        assert_eq!(verdicts(&[(60, 8), (60, 20)]), [false, false]);
    }

    #[test]
    fn a_disk_that_is_very_slow_from_the_start_is_slow() {
        assert_eq!(verdicts(&[(60, 30)]), [false]);
        assert_eq!(verdicts(&[(60, 400)]), [true]);
    }
}
