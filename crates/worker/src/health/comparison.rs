//! Compares the members with each other, one resource at a time.
//!
//! The *baseline* of a measurement is the value that a majority of the members achieves. A member
//! is slow if it exceeds that both by a factor and by a margin. So no member is slow if all are,
//! whatever disks and links the cluster has. Without a measurement a member is not slow.

use proto::peer::SlowCause;
use std::time::Duration;

/// How many times the baseline makes a member slow, and keeps one slow until it has recovered. For
/// the latter, half the margin is enough.
const FACTOR: u32 = 4;
const FACTOR_IF_STILL_SLOW: u32 = 3;

/// What this node knows about one member at this moment.
#[derive(Clone, Copy, Debug, Default)]
pub struct Measurements {
    /// For how much of the last second it was kept from running.
    pub cpu_wait: Option<Duration>,
    /// How long its WAL takes for an fsync.
    pub fsync: Option<Duration>,
    /// The longest recent gap between its frames that neither node's own delays explain.
    pub frame_gap: Option<Duration>,
    /// The shortest recent round trip to it.
    pub round_trip: Option<Duration>,
    /// Whether it votes. Only voters are compared by the first three measurements.
    pub is_voter: bool,
    /// Whether it is in this node's region. Between regions, a long round trip is only distance.
    pub is_near: bool,
    /// Why this node reports it as slow already, unless it has seen it recover.
    pub reported_for: Option<SlowCause>,
}

impl Measurements {
    /// `None` if this member is not compared in this respect, and `Some(None)` if it is unmeasured.
    fn of(&self, cause: SlowCause) -> Option<Option<Duration>> {
        match cause {
            SlowCause::Cpu => self.is_voter.then_some(self.cpu_wait),
            SlowCause::Disk => self.is_voter.then_some(self.fsync),
            SlowCause::PacketLoss => self.is_voter.then_some(self.frame_gap),
            SlowCause::RoundTrip => self.is_near.then_some(self.round_trip),
        }
    }
}

/// By how much a measurement must exceed its baseline.
pub(super) const fn margin(cause: SlowCause) -> Duration {
    Duration::from_millis(match cause {
        SlowCause::Cpu => 250,
        SlowCause::Disk => 10,
        SlowCause::PacketLoss => 80,
        SlowCause::RoundTrip => 50,
    })
}

/// Whether a value is slow in comparison with another.
pub(super) fn exceeds(cause: SlowCause, value: Duration, baseline: Duration) -> bool {
    value >= (baseline * FACTOR).max(baseline + margin(cause))
}

/// The value that a majority of the compared members achieves, if so many are measured.
fn baseline(members: &[Measurements], cause: SlowCause) -> Option<Duration> {
    let compared = || members.iter().filter_map(|member| member.of(cause));
    let mut measured: Vec<Duration> = compared().flatten().collect();
    measured.sort_unstable();
    measured.get(compared().count() / 2).copied()
}

/// For each member, this node included, why it is slow at this moment.
pub fn slow_causes(members: &[Measurements]) -> Vec<Option<SlowCause>> {
    let causes = [SlowCause::Cpu, SlowCause::Disk, SlowCause::PacketLoss, SlowCause::RoundTrip];
    let baselines = causes.map(|cause| (cause, baseline(members, cause)));
    let is_slow = |member: &Measurements, cause: SlowCause, baseline: Option<Duration>| {
        member.of(cause).flatten().zip(baseline).is_some_and(|(value, baseline)| {
            if member.reported_for == Some(cause) {
                value >= (baseline * FACTOR_IF_STILL_SLOW).max(baseline + margin(cause) / 2)
            } else {
                exceeds(cause, value, baseline)
            }
        })
    };
    let cause_of = |member| baselines.iter().find(|(cause, baseline)| is_slow(member, *cause, *baseline));
    members.iter().map(|member| cause_of(member).map(|(cause, _)| *cause)).collect()
}

/// Whether most of the other nodes' fsyncs are about as slow as this one, so that no leader would
/// gain by a move.
pub fn is_disk_slowness_shared(own: Duration, others: impl Iterator<Item = Duration>) -> bool {
    let (faster, alike): (Vec<_>, Vec<_>) = others.partition(|other| exceeds(SlowCause::Disk, own, *other));
    alike.len() > faster.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Stands for a member without a measurement.
    const SILENT: u64 = u64::MAX;

    fn measured(ms: u64) -> Option<Duration> {
        (ms != SILENT).then(|| Duration::from_millis(ms))
    }

    fn member() -> Measurements {
        Measurements { is_voter: true, is_near: true, ..Measurements::default() }
    }

    /// The numbers of the slow members, from 1.
    fn slow(members: impl Iterator<Item = Measurements>) -> Vec<usize> {
        let causes = slow_causes(&members.collect::<Vec<_>>());
        (1..).zip(causes).filter_map(|(number, cause)| cause.and(Some(number))).collect()
    }

    #[test]
    fn a_peer_is_slow_by_a_factor_and_a_margin_above_the_nearest_majority() {
        let cases: [(&[u64], &[usize]); 12] = [
            (&[0, 1, 51], &[3]),
            (&[0, 1, 50], &[]),
            (&[0, 70, 280], &[3]),
            (&[0, 70, 279], &[]),
            (&[0, 300, 300], &[]),
            (&[0, SILENT, 300], &[]),
            (&[0, 300], &[]),
            (&[0], &[]),
            (&[0, 1, 300, 300], &[]),
            (&[0, 300, 1, 300, 1], &[2, 4]),
            (&[0, 300, 1, 300, 300], &[]),
            (&[0, SILENT, 1, 300, 1], &[4]),
        ];
        for (round_trips_ms, expected) in cases {
            let members =
                round_trips_ms.iter().map(|ms| Measurements { round_trip: measured(*ms), ..member() });
            assert_eq!(slow(members), expected, "{round_trips_ms:?}");
        }
    }

    #[test]
    fn a_disk_is_slow_only_in_comparison_with_most_others() {
        let cases: [(&[u64], &[usize]); 6] = [
            (&[1, 1, 11], &[3]),
            (&[1, 1, 10], &[]),
            (&[30, 25, 99], &[]),
            (&[1, 400, 400], &[]),
            (&[2_000, 2_000, 2_000], &[]),
            (&[200, 1, 2, 1, 200], &[1, 5]),
        ];
        for (fsyncs_ms, expected) in cases {
            let members = fsyncs_ms.iter().map(|ms| Measurements { fsync: measured(*ms), ..member() });
            assert_eq!(slow(members), expected, "{fsyncs_ms:?}");
        }
    }

    #[test]
    fn a_report_does_not_lower_the_threshold_of_another_cause() {
        let reported_for = Some(SlowCause::PacketLoss);
        let with = |ms| Measurements { fsync: measured(ms), reported_for, ..member() };
        assert!(slow([2, 2, 8].into_iter().map(with)).is_empty());
        assert_eq!(slow([2, 2, 12].into_iter().map(with)), [3]);
    }

    #[test]
    fn a_reported_member_stays_slow_near_the_threshold() {
        let with = |ms| Measurements {
            round_trip: measured(ms),
            reported_for: Some(SlowCause::RoundTrip),
            ..member()
        };
        assert_eq!(slow([0, 1, 30].into_iter().map(with)), [3]);
        assert!(slow([0, 1, 20].into_iter().map(with)).is_empty());
    }

    #[test]
    fn distance_counts_only_within_a_region_and_a_starved_cpu_explains_the_rest() {
        let with = |ms| Measurements {
            cpu_wait: measured(ms),
            fsync: measured(ms),
            round_trip: measured(ms),
            ..member()
        };
        let far = Measurements { round_trip: measured(300), is_near: false, ..with(0) };
        assert_eq!(slow_causes(&[with(0), with(1), far]), [None; 3]);
        assert_eq!(slow_causes(&[with(0), with(1), with(900)]), [None, None, Some(SlowCause::Cpu)]);
    }
}
