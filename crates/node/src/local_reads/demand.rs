//! Decides whether a follower's clients read a shard enough to justify what a lease costs its
//! writes.

use proto::time::Mono;
use std::time::Duration;

/// The counts cover the last second, in this many periods.
const PERIODS: usize = 5;
const PERIOD: Duration = Duration::from_millis(200);
/// A lease needs this many reads in that second, and this many for each write.
const MIN_READS: u64 = 10;
const MIN_READS_PER_WRITE: u64 = 2;

/// The recent reads of this node's clients in one shard, and the writes of all clients.
#[derive(Debug)]
pub(super) struct Demand {
    /// The reads and writes of each period, the newest first.
    counts: [(u64, u64); PERIODS],
    period_start: Mono,
    /// The replica's count of writes when it was last seen.
    writes_seen: u32,
}

impl Demand {
    /// Starts to count, given the replica's count of writes.
    pub(super) fn new(writes: u32) -> Demand {
        Demand { counts: [(0, 0); PERIODS], period_start: Mono::default(), writes_seen: writes }
    }

    /// Drops the periods that are over, and adds the replica's new writes and these reads.
    pub(super) fn update(&mut self, reads: u64, writes: u32, now: Mono) {
        let passed = ((now - self.period_start).as_nanos() / PERIOD.as_nanos()).min(PERIODS as u128) as usize;
        if passed > 0 {
            self.counts.rotate_right(passed);
            self.counts[..passed].fill((0, 0));
            self.period_start = now;
        }
        self.counts[0].0 += reads;
        self.counts[0].1 += u64::from(writes.wrapping_sub(std::mem::replace(&mut self.writes_seen, writes)));
    }

    pub(super) fn has_reads(&self) -> bool {
        self.counts.iter().any(|(reads, _)| *reads > 0)
    }

    pub(super) fn justifies_lease(&self) -> bool {
        let reads: u64 = self.counts.iter().map(|(reads, _)| reads).sum();
        let writes: u64 = self.counts.iter().map(|(_, writes)| writes).sum();
        reads >= MIN_READS.max(MIN_READS_PER_WRITE * writes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Mono {
        Mono((5_000 + ms) * 1_000_000)
    }

    #[test]
    fn a_lease_needs_ten_reads_and_two_for_each_write() {
        for (reads, writes, expected) in [(9, 0, false), (10, 0, true), (10, 5, true), (11, 6, false)] {
            let mut demand = Demand::new(u32::MAX);
            demand.update(reads, u32::MAX.wrapping_add(writes), at(0));
            assert_eq!(demand.justifies_lease(), expected, "{reads} reads and {writes} writes");
        }
    }

    #[test]
    fn reads_count_for_a_second() {
        let mut demand = Demand::new(0);
        demand.update(10, 0, at(0));
        for ms in (25..1_000).step_by(25) {
            demand.update(0, 0, at(ms));
        }
        assert!(demand.justifies_lease());
        demand.update(0, 0, at(1_000));
        assert!(!demand.has_reads());
    }
}
