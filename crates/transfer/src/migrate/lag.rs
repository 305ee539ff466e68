//! Measures how far the feeds are behind their primaries, and describes that.

use super::feed::Observed;
use super::source::{Info, Source};
use crate::import::connection::Connection;
use console::terminal::progress::keys;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// A feed with less lag has caught up.
pub(super) const CAUGHT_UP: Duration = Duration::from_secs(1);
const MAX_SAMPLES: usize = 1024;

/// The line that shows the state of all feeds.
pub(super) fn describe(gauges: &[LagGauge], reached: Option<Instant>) -> String {
    if let Some(why) = gauges.iter().find_map(|gauge| gauge.stale.as_ref()) {
        return format!("waiting for the source: {why}");
    }
    let copied = gauges.iter().map(|gauge| gauge.observed.lock().copied_keys).sum();
    let is_copying = gauges.iter().any(|gauge| gauge.observed.lock().replid.is_none());
    let unrepaired = gauges.iter().map(|gauge| gauge.observed.lock().unrepaired);
    let (marked, slots) = unrepaired.fold((0, 0), |sums, (marked, slots)| (sums.0 + marked, sums.1 + slots));
    match (gauges.iter().find_map(|gauge| gauge.observed.lock().outage.clone()), reached) {
        (Some(why), _) => format!("reconnecting to the source: {why}"),
        (None, _) if slots > 0 => format!("reading the keys of moved slots: {slots} to go"),
        (None, Some(at)) if marked > 0 => {
            format!(
                "following: lag {:.1} s, {} to read again",
                at.elapsed().as_secs_f32(),
                keys(marked as u64)
            )
        }
        (None, Some(at)) => format!("following: lag {:.1} s", at.elapsed().as_secs_f32()),
        (None, None) if is_copying && copied == 0 => "waiting for the source's data".to_owned(),
        (None, None) if is_copying => format!("copying: {}", keys(copied)),
        (None, None) => format!(
            "catching up: {} MiB behind",
            gauges.iter().map(LagGauge::behind_bytes).sum::<u64>() >> 20
        ),
    }
}

/// Measures a feed's lag from samples of its primary's offset.
pub(super) struct LagGauge {
    pub(super) observed: Observed,
    server: Option<(String, Connection)>,
    /// The offsets that the feed has not reached, with their times.
    samples: VecDeque<(Instant, u64)>,
    reached: Option<Instant>,
    /// Why the offset of the server, a replica, does not show the latest writes.
    stale: Option<String>,
}

impl LagGauge {
    pub(super) fn new(observed: Observed) -> LagGauge {
        LagGauge { observed, server: None, samples: VecDeque::new(), reached: None, stale: None }
    }

    /// A time up to which the feed has applied all writes.
    pub(super) fn measure(&mut self, source: &Source) -> Option<Instant> {
        let asked = Instant::now();
        let at = self.observed.lock().link.as_ref().map(|(at, _)| at.clone());
        self.stale = None;
        let info = at.and_then(|at| {
            let known = self.server.take().filter(|(known, _)| *known == at).map(|(_, server)| server);
            let mut server = known.or_else(|| source.connect(&at).ok())?;
            let info = Info::of(&mut server, "replication").ok()?;
            self.stale = info.require_current(&at).err().and_then(|failure| failure.message);
            self.server = Some((at, server));
            self.stale.is_none().then_some(info)
        });
        let mut observed = self.observed.lock();
        let Some(replid) = &observed.replid else {
            (self.samples, self.reached) = Default::default();
            return None;
        };
        if self.samples.len() >= MAX_SAMPLES {
            self.samples = self.samples.iter().copied().step_by(2).collect();
        }
        self.samples.extend(
            info.filter(|info| info.text("master_replid") == replid)
                .map(|info| (asked, info.number("master_repl_offset"))),
        );
        // The offset falls if a failover loses writes.
        if let Some(last) = self.samples.iter().rposition(|(_, offset)| *offset <= observed.applied) {
            self.reached = self.samples.drain(..=last).next_back().map(|(at, _)| at);
        }
        if self.reached.is_some_and(|at| at.elapsed() < CAUGHT_UP) {
            observed.copies = 0;
        }
        if observed.unrepaired.1 == 0 { self.reached } else { None }
    }

    fn behind_bytes(&self) -> u64 {
        self.samples.back().map_or(0, |(_, offset)| offset.saturating_sub(self.observed.lock().applied))
    }
}
