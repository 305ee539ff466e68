//! Tells from the node's counters what has recently gone wrong, for the health checks. Prometheus
//! does the same for the alerts, so each of those has a finding or a note.
//!
//! Invariant: there are at most `WINDOW_SAMPLES` samples, and `MAX_STARTS` starts of each member.

use crate::os::descriptors;
use observe::metrics::Metrics;
use proto::ids::{Incarnation, NodeId};
use proto::status::IncidentsStatus;
use proto::time::Mono;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// How often the counters are read.
pub(crate) const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// Rates cover this many samples.
const WINDOW_SAMPLES: usize = 120;
/// A member keeps restarting if it starts this often within `RESTART_WINDOW`. Rotating the cluster
/// secret takes fewer starts.
const MAX_STARTS: usize = 4;
const RESTART_WINDOW: Duration = Duration::from_secs(20 * 60);

/// The counters at one moment.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counters {
    served_requests: u64,
    failed_requests: u64,
    failed_handshakes: u64,
    rejections: u64,
    descriptor_shortages: u64,
    slow_readers: u64,
    divergences: u64,
}

impl Counters {
    pub(crate) fn read(metrics: &Metrics) -> Counters {
        let (served_requests, failed_requests) = metrics.levels.totals();
        Counters {
            served_requests,
            failed_requests,
            failed_handshakes: metrics.security.tls_handshake_failures.get(),
            rejections: metrics.connections_refused.get(),
            descriptor_shortages: descriptors::shortages(),
            slow_readers: metrics.slow_reader_disconnections.get(),
            divergences: metrics.state_differences.get(),
        }
    }

    /// Those of which a single event matters.
    fn events(&self) -> [u64; 4] {
        [self.rejections, self.descriptor_shortages, self.slow_readers, self.divergences]
    }
}

/// The recent history of the counters.
#[derive(Debug, Default)]
pub(crate) struct Incidents {
    /// The oldest first.
    samples: VecDeque<Counters>,
    /// When each of `Counters::events` last rose.
    last_events: [Option<Mono>; 4],
    /// Each member's incarnation, and when it recently rose.
    starts: BTreeMap<NodeId, (Incarnation, VecDeque<Mono>)>,
}

impl Incidents {
    /// Records the counters and the members' incarnations, every `SAMPLE_INTERVAL`.
    pub(crate) fn sample(&mut self, counters: Counters, members: &BTreeMap<NodeId, Incarnation>, now: Mono) {
        let before = self.samples.back().copied().unwrap_or_default().events();
        for ((last, before), count) in self.last_events.iter_mut().zip(before).zip(counters.events()) {
            *last = (count > before).then_some(now).or(*last);
        }
        if self.samples.len() == WINDOW_SAMPLES {
            self.samples.pop_front();
        }
        self.samples.push_back(counters);
        self.starts.retain(|node, _| members.contains_key(node));
        for (node, incarnation) in members {
            let (known, starts) = self.starts.entry(*node).or_insert((*incarnation, VecDeque::new()));
            if std::mem::replace(known, *incarnation) < *incarnation {
                starts.push_front(now);
            }
            starts.truncate(MAX_STARTS);
            starts.retain(|at| now - *at < RESTART_WINDOW);
        }
    }

    /// The status as of the latest sample.
    pub(crate) fn status(&self, oldest_unresolved: Duration, now: Mono) -> IncidentsStatus {
        let [first, last] =
            [self.samples.front(), self.samples.back()].map(|it| it.copied().unwrap_or_default());
        let failed_requests = last.failed_requests - first.failed_requests;
        let [rejection_age_s, descriptor_shortage_age_s, slow_reader_age_s, divergence_age_s] =
            self.last_events.map(|at| Some((now - at?).as_secs()));
        let restarting = self.starts.iter().filter(|(_, (_, starts))| starts.len() == MAX_STARTS);
        IncidentsStatus {
            requests: last.served_requests - first.served_requests + failed_requests,
            failed_requests,
            failed_handshakes: last.failed_handshakes - first.failed_handshakes,
            rejection_age_s,
            descriptor_shortage_age_s,
            slow_reader_age_s,
            divergence_age_s,
            restarting_nodes: restarting.map(|(node, _)| node.0).collect(),
            oldest_unresolved_write_s: oldest_unresolved.as_secs(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Mono {
        Mono(0) + Duration::from_secs(seconds)
    }

    #[test]
    fn rates_cover_two_minutes_and_events_keep_their_age() {
        let mut incidents = Incidents::default();
        for second in 0..=300 {
            let rejections = u64::from(second >= 100);
            let counters = Counters {
                served_requests: 9 * second,
                failed_requests: second.min(200),
                rejections,
                ..Counters::default()
            };
            incidents.sample(counters, &BTreeMap::new(), at(second));
        }
        let status = incidents.status(Duration::ZERO, at(300));
        assert_eq!((status.requests, status.failed_requests), (9 * 119 + 19, 19));
        assert_eq!((status.rejection_age_s, status.slow_reader_age_s), (Some(200), None));
    }

    #[test]
    fn a_member_keeps_restarting_from_its_fourth_start_in_twenty_minutes() {
        let mut incidents = Incidents::default();
        let restarts = [(0, 7), (60, 8), (120, 9), (180, 10), (240, 11), (1_259, 11), (1_260, 11)].map(
            |(second, start)| {
                incidents.sample(Counters::default(), &[(NodeId(2), Incarnation(start))].into(), at(second));
                incidents.status(Duration::ZERO, at(second)).restarting_nodes == [2]
            },
        );
        assert_eq!(restarts, [false, false, false, false, true, true, false]);
    }
}
