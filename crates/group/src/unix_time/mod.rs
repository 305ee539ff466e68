//! Converts between the times of clients and those of the cluster, while the cluster's time has a
//! lead on the clocks (`ClockLead`).
//!
//! Logs, states and messages have only cluster times. Commands and replies have only Unix times and
//! real durations. A command crosses that boundary in one of two places: when a core accepts it
//! from a client (`node::client_times`), or when a script calls it. There [`Conversion::command`]
//! rewrites it, and returns where its reply will have times. Without a lead, nothing is converted.
//!
//! Versions, session tokens and the positions of watches are not times to a client, and stay.

mod commands;
mod replies;

pub use replies::ReplyTimes;

use proto::time::ClockLead;

/// The conversion at one moment.
#[derive(Clone, Copy, Debug)]
pub struct Conversion {
    lead: ClockLead,
    /// The cluster's time.
    now_ms: u64,
}

impl Conversion {
    /// The conversion at this cluster time.
    pub fn new(lead: ClockLead, now_ms: u64) -> Conversion {
        Conversion { lead, now_ms }
    }

    /// Whether it changes anything.
    #[inline]
    pub fn is_needed(self) -> bool {
        self.lead.ends_at_ms().is_some()
    }

    /// The cluster time from which a span that has just ended can be converted like a coming one.
    fn start_of(self, span_ms: u64) -> u64 {
        self.now_ms.saturating_sub(span_ms)
    }
}
