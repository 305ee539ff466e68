//! Election timing, tuned so that the first election after a leader fails succeeds.
//!
//! A failed election costs another timeout. It fails if the candidate asks a voter whose own
//! timeout has not quite expired, if the candidate's log is older than a voter's, or if two
//! candidates ask each other at the same moment. The rules here handle each case by sending or
//! dropping pre-vote requests, which change no replica's term or vote.
//!
//! Invariants: a replica campaigns only after an election timeout without a message from its
//! leader, because leases depend on that (`docs/internals/consensus.md`, rule 8). From its second
//! election on, only its timeouts apply. So a replica that cannot reach a majority cannot delay one
//! that can.
//!
//! `group::balancing::leadership` chooses the preferred replica, and `timeouts` the length of the
//! timeout.

use super::Replica;
use instruments::marks::{Mark, reached};
use proto::ids::{GroupId, NodeId, ReplicaId, Term};
use proto::peer::{ConsensusKind, ConsensusMessage};
use raft::StateRole;
use std::cmp::Ordering;

/// A candidate repeats its request for this many ticks. The ticks of two nodes are up to one apart,
/// and may drift by another during a timeout.
const REPEAT_TICKS: usize = 2;

/// Why a replica campaigns against a candidate that has asked it for a pre-vote.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Contest {
    /// This replica's log is newer.
    NewerLog,
    /// Both are campaigning with equal logs, and this replica has the lower ID.
    Tie,
}

impl Replica {
    /// Sets whether this replica should win elections where it can.
    pub fn set_preferred(&mut self, preferred: bool) {
        self.preferred = preferred;
    }

    /// Restarts a follower's election timeout, as a heartbeat would.
    pub fn restart_election_timeout(&mut self) {
        if self.last_view.leader.0 != 0 && !self.last_view.leads {
            self.guard(|raft| raft.raft.election_elapsed = 0);
        }
    }

    /// Marks the follower on `node` as active for the leader's quorum check.
    pub fn count_as_active(&mut self, node: NodeId) {
        let Some(replica) = self.replica_on(node) else { return };
        self.guard(|raft| {
            if let Some(progress) = raft.raft.mut_prs().get_mut(replica.0) {
                progress.recent_active = true;
            }
        });
    }

    /// Ticks the library, with our own timeout (rule 4).
    pub(super) fn tick_election(&mut self) {
        self.vote_hold_ticks = self.vote_hold_ticks.saturating_sub(1);
        self.defer_quorum_check();
        let initial = &self.initial;
        let timeout_ticks = election_timeout_ticks(
            initial.seed,
            initial.group,
            initial.replica,
            self.last_view.term,
            self.attempts,
            self.preferred,
            self.timeout_ticks(),
        );
        let ticked = self.guard(|raft| {
            raft.raft.set_randomized_election_timeout(timeout_ticks);
            let leads = raft.raft.state == StateRole::Leader;
            let has_begun = raft.tick() && !leads;
            (
                has_begun,
                raft.raft.state == StateRole::PreCandidate && raft.raft.election_elapsed <= REPEAT_TICKS,
            )
        });
        let (has_begun, has_just_asked) = ticked.unwrap_or_default();
        self.count_failed_election(has_begun);
        if has_begun {
            reached(Mark::ElectionBegun);
            self.attempts += 1;
        } else if has_just_asked && self.is_first_election() {
            self.campaign();
        }
        if self.last_view.leader.0 != 0 {
            self.attempts = 0;
        }
    }

    /// Whether this replica responds to the message by campaigning itself.
    pub(super) fn contest(&self, from: ReplicaId, message: &ConsensusMessage) -> Option<Contest> {
        if message.kind != ConsensusKind::RequestPreVote || !self.is_first_election() {
            return None;
        }
        let raft = &self.raft.as_ref()?.raft;
        let is_campaigning = raft.state == StateRole::PreCandidate;
        let is_free = raft.state == StateRole::Follower && raft.election_elapsed >= raft.election_timeout();
        if !(is_campaigning || is_free) || !raft.promotable() || message.term.0 != raft.term + 1 {
            return None;
        }
        match (self.last_term(), self.last_view.last).cmp(&(message.log_term, message.index)) {
            Ordering::Greater => Some(Contest::NewerLog),
            Ordering::Equal if is_campaigning && self.id() < from => Some(Contest::Tie),
            _ => None,
        }
    }

    /// Requests pre-votes from all voters. The election timeout keeps running.
    pub(super) fn campaign(&mut self) {
        self.guard(|raft| raft.campaign().is_ok());
    }

    fn is_first_election(&self) -> bool {
        self.attempts <= 1
    }
}

/// The election timeout of this attempt. It depends only on the arguments, so two runs of the
/// simulator agree (rule 4). The preferred leader draws from the lowest quarter and the others from
/// above it, so that most elections have one candidate.
fn election_timeout_ticks(
    seed: u64,
    group: GroupId,
    replica: ReplicaId,
    term: Term,
    attempt: u64,
    preferred: bool,
    span: usize,
) -> usize {
    let mut bytes = [0; 36];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    bytes[8..12].copy_from_slice(&group.0.to_le_bytes());
    bytes[12..20].copy_from_slice(&replica.0.to_le_bytes());
    bytes[20..28].copy_from_slice(&term.0.to_le_bytes());
    bytes[28..].copy_from_slice(&attempt.to_le_bytes());
    let draw = xxhash_rust::xxh3::xxh3_64(&bytes);
    let quarter = (span / 4).max(1);
    let (from, width) = if preferred { (span, quarter) } else { (span + quarter, span - quarter) };
    from + usize::try_from(draw % width.max(1) as u64).expect("smaller than a timeout")
}

impl Replica {
    /// Whether ticks would cause nothing but heartbeats while its leader lives.
    pub fn is_idle(&self) -> bool {
        let (view, Some(node)) = (self.last_view, &self.raft) else { return false };
        let is_replicated = || node.raft.prs().iter().all(|(_, progress)| progress.matched == view.last.0);
        view.applied == view.last
            && view.leader.0 != 0
            && self.vote_hold_ticks == 0
            && self.transferring.is_none()
            && self.poisoned.is_none()
            && !self.frozen()
            && (!view.leads || view.serves && is_replicated())
    }

    /// The nodes with which it exchanges heartbeats.
    pub fn partners(&self) -> impl Iterator<Item = NodeId> {
        let view = self.last_view;
        let all = self.raft.iter().filter(move |_| view.leads).flat_map(|node| node.raft.prs().iter());
        let replicas = all.map(|(id, _)| ReplicaId(*id)).chain([view.leader]);
        replicas.filter(|replica| *replica != self.id()).map(ReplicaId::node)
    }

    /// All partners are alive. A leadership transfer needs that on record.
    pub fn fall_asleep(&mut self) {
        if self.last_view.leads {
            self.guard(|node| {
                for (_, it) in node.raft.mut_prs().iter_mut() {
                    it.recent_active = true;
                }
            });
        }
    }

    /// Tells a follower that its leader has been silent for this many ticks.
    pub fn count_silence(&mut self, ticks: usize) {
        self.guard(|node| node.raft.election_elapsed = node.raft.election_elapsed.max(ticks));
    }
}
