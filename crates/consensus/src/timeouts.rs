//! The election timeout of a replica, which grows with slow links and disks.
//!
//! It is the configured timeout, or four round trips and four fsyncs if that is longer. An election
//! needs two of each. A follower uses the round trip to its leader, or to the quorum that could
//! replace that leader if it is longer. A leader uses that to its farthest voter, for quorum checks
//! and leadership transfers. Each election that finds a quorum of pre-votes and still fails doubles
//! the timeout, because the slow disk may be another node's.
//!
//! Invariant: the timeout is never shorter than the configured one. That one alone determines how
//! long a vote is withheld, and so the lease. Nodes therefore need not agree on their measurements.

use super::Replica;
use proto::ids::{NodeId, Term};
use raft::StateRole;
use smallvec::SmallVec;
use std::time::Duration;

/// The timeout covers this many round trips and fsyncs.
const ROUNDS: u32 = 4;
/// Neither measurements nor failed elections lengthen the timeout beyond this.
const MAX_TIMEOUT: Duration = Duration::from_secs(5);

/// What a node has measured of its links and its disk.
pub trait Delays {
    /// The time of an fsync.
    fn fsync(&self) -> Duration;
    /// The shortest recent round trip to a node.
    fn round_trip(&self, node: NodeId) -> Duration;
    /// The longest of those among all nodes.
    fn farthest(&self) -> Duration;
    /// Whether a node responds.
    fn responds(&self, node: NodeId) -> bool;
}

/// What has lengthened a replica's timeout.
#[derive(Debug, Default)]
pub(super) struct Stretch {
    /// The timeout that the measurements need, and its limit, in ticks.
    measured_ticks: usize,
    max_ticks: usize,
    /// The elections that have failed since the replica last had a leader.
    failures: u32,
    /// Its term when it last had a leader, or when its timeout last expired.
    term: Option<Term>,
    /// For how many ticks a leader has put off its quorum check.
    deferred_ticks: usize,
}

impl Replica {
    /// Updates the timeout from the node's measurements. Called before each tick.
    pub fn adapt_timeout(&mut self, tick: Duration, delays: &impl Delays) {
        let ticks =
            |span: Duration| (span.as_micros() as u64).div_ceil(tick.as_micros().max(1) as u64) as usize;
        let needed = |round_trip: Duration| (ROUNDS * (round_trip + delays.fsync())).min(MAX_TIMEOUT);
        self.stretch.max_ticks = ticks(MAX_TIMEOUT);
        self.stretch.measured_ticks = ticks(needed(delays.farthest()));
        let Some(raft) = &self.raft else { return };
        if self.stretch.measured_ticks <= self.initial.pace.election_timeout_ticks {
            return;
        }
        let view = self.last_view;
        let configuration = &raft.store().point().configuration;
        let mut round_trip = delays.round_trip(view.leader.node());
        // A joint configuration needs a quorum of each set.
        for voters in [&configuration.voters, &configuration.voters_outgoing] {
            let others = voters.iter().filter(|voter| **voter != self.id() && **voter != view.leader);
            let responding = others.map(|voter| voter.node()).filter(|node| delays.responds(*node));
            let mut distances: SmallVec<Duration, 4> =
                responding.map(|node| delays.round_trip(node)).collect();
            distances.sort_unstable();
            let needed_votes = voters.len() / 2 + usize::from(!voters.contains(&self.id()));
            distances.truncate(if view.leads { voters.len() } else { needed_votes });
            round_trip = distances.into_iter().fold(round_trip, Duration::max);
        }
        self.stretch.measured_ticks = ticks(needed(round_trip));
    }

    /// The current election timeout, before it is randomized.
    pub fn timeout_ticks(&self) -> usize {
        let Stretch { measured_ticks, max_ticks, failures, .. } = self.stretch;
        let least = self.initial.pace.election_timeout_ticks;
        (measured_ticks.max(least) << failures).min(max_ticks).max(least)
    }

    /// Records the result of a tick. A higher term without a leader means that an election was
    /// held.
    pub(super) fn count_failed_election(&mut self, has_timed_out: bool) {
        let stretch = &mut self.stretch;
        let view = self.last_view;
        if view.leader.0 != 0 {
            stretch.failures = 0;
            stretch.term = Some(view.term);
        } else if has_timed_out && stretch.term.replace(view.term).is_some_and(|before| before < view.term) {
            stretch.failures = (stretch.failures + 1).min(8);
        }
    }

    /// Keeps the library from ending a leader's period before the timeout has passed. At its end
    /// the library checks the quorum and aborts a leadership transfer.
    pub(super) fn defer_quorum_check(&mut self) {
        let extra_ticks = self.timeout_ticks() - self.initial.pace.election_timeout_ticks;
        let Some(raft) = self.raft.as_mut().map(|node| &mut node.raft) else { return };
        let is_at_end =
            raft.state == StateRole::Leader && raft.election_elapsed + 1 == raft.election_timeout();
        if is_at_end && self.stretch.deferred_ticks < extra_ticks {
            self.stretch.deferred_ticks += 1;
            raft.election_elapsed -= 1;
        } else {
            self.stretch.deferred_ticks = 0;
        }
    }
}
