//! What a request has waited for, by the time that its record has spent in each state.
//!
//! A coordinator cannot see what delays a request that it has sent. It blames a busy worker if the
//! cluster has reported one for most of the wait, and otherwise what the request's level needs.

use crate::life_cycle::schedule::Clock;
use crate::life_cycle::{Reason, State};
use proto::ids::NodeId;
use proto::request::error::ErrorKind;
use proto::request::level::Level;
use proto::request::outcome::Outcome;
use proto::request::returned::ReturnReason;
use proto::request::timing::WaitCause;
use proto::time::Mono;
use std::time::Duration;

/// The waits of one request so far.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Waits {
    arrived: Clock,
    /// When it entered its present state.
    since: Mono,
    /// The microseconds of its earlier states, by cause, except those in which it was sent.
    spent_us: [u32; WaitCause::ALL.len()],
    /// What a shard or the sequencer has last returned it for.
    obstacle: Option<WaitCause>,
}

/// How a request has ended.
#[derive(Clone, Copy, Debug)]
pub(crate) struct End<'a> {
    pub(crate) outcome: &'a Outcome,
    pub(crate) level: Level,
    pub(crate) is_read: bool,
    /// The coordinator's node.
    pub(crate) me: NodeId,
    pub(crate) clock: Clock,
}

impl End<'_> {
    /// What a request with this end needs while it is sent.
    fn need(&self) -> WaitCause {
        let is_local = match self.outcome {
            Outcome::Done { certificate, .. } if certificate.execution.met_lock => return WaitCause::Lock,
            Outcome::Done { certificate, .. } => certificate.served_by == self.me,
            Outcome::Failed(failure) if failure.kind == ErrorKind::Behind => return WaitCause::Session,
            Outcome::Failed(_) => false,
        };
        match (self.level, self.is_read) {
            (Level::Linearizable, _) | (Level::Sequential, false) => WaitCause::Quorum,
            (Level::Sequential | Level::Causal, true) if is_local => WaitCause::Session,
            (Level::Eventual, true) if is_local => WaitCause::Worker,
            _ => WaitCause::Replica,
        }
    }
}

impl Waits {
    #[inline]
    pub(crate) fn new(arrived: Clock) -> Waits {
        Waits { arrived, since: arrived.now, spent_us: Default::default(), obstacle: None }
    }

    /// Records why the request was returned. That is also what its earlier attempt has waited for.
    pub(crate) fn note_return(&mut self, reason: ReturnReason) {
        self.obstacle = match reason {
            ReturnReason::Locked => Some(WaitCause::Lock),
            ReturnReason::Busy => Some(WaitCause::Worker),
            ReturnReason::Follows => Some(WaitCause::Connection),
            ReturnReason::NeedsSequencer | ReturnReason::Unavailable => None,
        };
    }

    /// Records that the request leaves this state.
    pub(crate) fn leave(&mut self, state: State, now: Mono) {
        let spent = now - std::mem::replace(&mut self.since, now);
        let cause = match state {
            State::Queued | State::Parked(Reason::Order) => Some(WaitCause::Connection),
            State::Parked(Reason::ChannelRoom(_) | Reason::Protocol | Reason::Upload) => {
                Some(WaitCause::Quorum)
            }
            State::Parked(
                Reason::Dependencies
                | Reason::FullSession
                | Reason::OwnWrites
                | Reason::Backlog
                | Reason::SessionRoom,
            ) => Some(WaitCause::Session),
            State::Parked(Reason::Returned) | State::Sent => self.obstacle,
            State::Parked(Reason::Replicas | Reason::Element | Reason::SubRequest | Reason::Changes) => None,
        };
        if let Some(sum_us) = cause.map(|cause| &mut self.spent_us[cause as usize]) {
            *sum_us = sum_us.saturating_add(spent.as_micros().try_into().unwrap_or(u32::MAX));
        }
    }

    /// What a request that has ended in this state has waited for longest.
    pub(crate) fn cause(mut self, state: State, end: End<'_>) -> WaitCause {
        if state != State::Sent {
            self.leave(state, end.clock.now);
        }
        let Some(waited) = unexplained(self.arrived, &end) else { return WaitCause::Worker };
        let mut spent = self.spent_us.map(|us| Duration::from_micros(us.into()));
        spent[end.need() as usize] += waited.saturating_sub(spent.iter().sum());
        WaitCause::ALL.into_iter().max_by_key(|cause| spent[*cause as usize]).unwrap_or_default()
    }

    /// What a request that was sent as soon as it arrived has waited for longest.
    #[inline]
    pub(crate) fn cause_if_sent_at(arrived: Clock, end: End<'_>) -> WaitCause {
        unexplained(arrived, &end).map_or(WaitCause::Worker, |_| end.need())
    }
}

/// For how long a request has waited. `None` if it has mostly waited for a busy worker, or has
/// ended in the turn in which it arrived.
#[inline]
fn unexplained(arrived: Clock, end: &End<'_>) -> Option<Duration> {
    let execution = end.outcome.execution().duration();
    let waited = (end.clock.now - arrived.now).saturating_sub(execution);
    let busy = (end.clock.excused - arrived.excused).saturating_sub(execution);
    (busy + busy < waited).then_some(waited)
}
