//! LATENCY: records when this node's commands took longer than `latency-monitor-threshold`.
//!
//! Latency is a command's execution time, as in SLOWLOG. `command` is the only
//! event: Redis's other events (`fork`, `aof-write`, …) do not stall a node.

use super::settings::Settings;
use bytes::Bytes;
use proto::values::reply::Reply;
use std::collections::VecDeque;
use std::time::Duration;

const EVENT: &str = "command";
/// As in Redis. At most one spike is recorded per second.
const MAX_SPIKES: usize = 160;

/// The longest command of a second.
#[derive(Clone, Copy, Debug)]
struct Spike {
    at_s: u64,
    took_ms: u64,
}

/// The latest spikes, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Latency {
    /// `None` disables recording.
    threshold: Option<Duration>,
    spikes: VecDeque<Spike>,
    longest_ms: u64,
}

impl Latency {
    /// Applies `latency-monitor-threshold`.
    pub(crate) fn follow(&mut self, settings: &Settings) {
        let ms = u64::try_from(settings.number("latency-monitor-threshold")).unwrap_or(0);
        self.threshold = (ms > 0).then_some(Duration::from_millis(ms));
    }

    /// Records a completed command.
    pub(crate) fn record(&mut self, took: Duration, wall_ms: u64) {
        if self.threshold.is_none_or(|least| took < least) {
            return;
        }
        self.note(Spike { at_s: wall_ms / 1_000, took_ms: took.as_millis() as u64 });
    }

    fn note(&mut self, spike: Spike) {
        self.longest_ms = self.longest_ms.max(spike.took_ms);
        match self.spikes.back_mut() {
            Some(last) if last.at_s == spike.at_s => last.took_ms = last.took_ms.max(spike.took_ms),
            _ => self.spikes.push_back(spike),
        }
        if self.spikes.len() > MAX_SPIKES {
            self.spikes.pop_front();
        }
    }

    /// Takes over the spikes and the threshold of a worker.
    pub(crate) fn collect(&mut self, other: &mut Latency) {
        self.threshold = other.threshold;
        if other.spikes.is_empty() {
            return;
        }
        let mut all: Vec<Spike> = self.spikes.drain(..).chain(other.spikes.drain(..)).collect();
        all.sort_by_key(|spike| spike.at_s);
        for spike in all {
            self.note(spike);
        }
        self.longest_ms = self.longest_ms.max(std::mem::take(&mut other.longest_ms));
    }

    /// LATENCY LATEST.
    pub(crate) fn latest(&self) -> Reply {
        let one = |last: &Spike| {
            let numbers = [last.at_s, last.took_ms, self.longest_ms].map(|number| Reply::Int(number as i64));
            Reply::Array([Reply::bulk(EVENT)].into_iter().chain(numbers).collect())
        };
        Reply::Array(self.spikes.back().map(one).into_iter().collect())
    }

    /// LATENCY HISTORY event
    pub(crate) fn history(&self, event: &[u8]) -> Reply {
        if !event.eq_ignore_ascii_case(EVENT.as_bytes()) {
            return Reply::Array(Vec::new());
        }
        let one = |spike: &Spike| {
            Reply::Array(vec![Reply::Int(spike.at_s as i64), Reply::Int(spike.took_ms as i64)])
        };
        Reply::Array(self.spikes.iter().map(one).collect())
    }

    /// LATENCY RESET [event…]. Returns the number of events that were reset.
    pub(crate) fn reset(&mut self, events: &[Bytes]) -> Reply {
        let is_meant =
            events.is_empty() || events.iter().any(|event| event.eq_ignore_ascii_case(EVENT.as_bytes()));
        if !is_meant || self.spikes.is_empty() {
            return Reply::Int(0);
        }
        self.spikes = VecDeque::new();
        self.longest_ms = 0;
        Reply::Int(1)
    }

    /// LATENCY DOCTOR.
    pub(crate) fn doctor(&self) -> Reply {
        let text = match (self.threshold, self.spikes.len() as u64) {
            (None, 0) => "Latency monitoring is disabled. CONFIG SET latency-monitor-threshold 100 records commands that take 100 ms or longer.".to_owned(),
            (_, 0) => "No command has reached latency-monitor-threshold.".to_owned(),
            (_, count) => {
                let mean_ms = self.spikes.iter().map(|spike| spike.took_ms).sum::<u64>() / count;
                format!(
                    "Latency spikes: {count} (average {mean_ms} ms, maximum {} ms). SLOWLOG GET shows the commands; `quartet doctor` checks disks, links and clocks.",
                    self.longest_ms
                )
            }
        };
        Reply::Verbatim("txt", text + "\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_spike_is_kept_per_second_and_old_ones_are_dropped() {
        let mut latency = Latency::default();
        for (at_s, took_ms) in [(1, 30), (1, 50), (1, 40), (2, 20)] {
            latency.note(Spike { at_s, took_ms });
        }
        let pair = |at, ms| Reply::Array(vec![Reply::Int(at), Reply::Int(ms)]);
        assert_eq!(latency.history(b"command"), Reply::Array(vec![pair(1, 50), pair(2, 20)]));
        assert_eq!(latency.history(b"fork"), Reply::Array(Vec::new()));
        for at_s in 3..3 + MAX_SPIKES as u64 {
            latency.note(Spike { at_s, took_ms: 1 });
        }
        let Reply::Array(kept) = latency.history(b"COMMAND") else { panic!() };
        assert_eq!((kept.len(), &kept[0]), (MAX_SPIKES, &pair(3, 1)));
        assert_eq!(
            [latency.reset(&[Bytes::from("fork")]), latency.reset(&[])],
            [Reply::Int(0), Reply::Int(1)]
        );
        assert_eq!(latency.latest(), Reply::Array(Vec::new()));
    }
}
