//! Membership changes at a group's leader, one safe step at a time.
//!
//! The cluster metadata specifies a group's target configuration. At each tick the leader compares
//! it with the current configuration and takes the next missing step. So a change has no state that
//! a crash could lose, and any later leader can continue it:
//!
//! 1. New replicas are added as learners. Their nodes request a snapshot (`rebuild`).
//! 2. When they have caught up and all read leases have ended, one joint change promotes them and
//!    removes others.
//! 3. The leader leaves the joint configuration, even if another leader entered it. If the leader
//!    itself is being removed, it transfers leadership first.
//! 4. The leader reports the new configuration to the metadata group.
//!
//! A removed replica stays until the leader permits its deletion, because replicas that have not
//! seen the change may still need its vote.
//!
//! Invariants:
//! * A step depends on the current configuration, never on a proposed one.
//! * A joint change begins only if the new configuration could lose one more of its responding
//!   replicas.
//!
//! The core chooses the target configuration and deletes replicas (`node/core/members.rs`).

use crate::{Group, GroupContext};
use consensus::{Reconfiguration, Replica};
use instruments::Planted;
use instruments::marks::{Mark, reached};
use maps::SmallMap;
use metadata::placement::{Placement, ReplicaSet};
use proto::ids::{LogIndex, ReplicaId};
use proto::peer::Configuration;

/// A learner that lags by more entries than this is not promoted.
const CAUGHT_UP_ENTRIES: u64 = 256;

/// The replicas that have asked this leader for permission to be deleted, each with the entry that
/// a majority must first see committed.
pub(crate) type Leaving = SmallMap<ReplicaId, LogIndex>;

/// A leader's report to the metadata group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The leader's applied index.
    pub at: LogIndex,
    /// The current configuration.
    pub replica_set: ReplicaSet,
}

impl Group {
    /// Takes the next step towards the target configuration. Returns a report if the cluster
    /// metadata lacks the current one. Does nothing on a follower.
    pub fn change_members(&mut self, wanted: &Placement, ctx: &mut GroupContext<'_>) -> Option<Report> {
        let view = self.view();
        if !view.serves || self.replica_ref().frozen() || self.replica_ref().is_reconfiguring() {
            return None;
        }
        let me = self.replica_ref().id();
        let in_force = self.replica_ref().configuration();
        if !in_force.voters_outgoing.is_empty() {
            let is_anothers = self.leader_state.began_change != Some(view.term);
            if !ctx.facts.planted().is(Planted::OnlyBeginnerLeavesJoint) || !is_anothers {
                self.leave_joint(&in_force, ctx);
            }
            return None;
        }
        if !in_force.voters.contains(&me) {
            if !ctx.facts.planted().is(Planted::RemovedLeaderStays) {
                reached(Mark::RemovedLeaderStops);
                self.leader_state.reads.give_up_lease(view.term);
                self.replica().step_down();
            }
            return None;
        }
        let replica_set = ReplicaSet::new(in_force.voters, in_force.learners);
        if wanted.force_recovered() == Some(me) {
            return Some(Report { at: self.applied(), replica_set });
        }
        // Stale metadata cannot determine the next change.
        if wanted.now.voters != replica_set.voters {
            return Some(Report { at: self.applied(), replica_set });
        }
        // Without a pending change, only the learners left by an earlier one are removed.
        let goal = wanted.next.as_ref().unwrap_or(&wanted.now);
        match next_step(self.replica_ref(), &replica_set, goal, view.last, ctx.facts.planted()) {
            Step::Nothing if replica_set != wanted.now => Some(Report { at: self.applied(), replica_set }),
            Step::Nothing | Step::Wait => None,
            Step::Learners(step) => {
                self.replica().reconfigure(&[step], false);
                None
            }
            Step::Voters(_) if !self.leader_state.grants.drain(ctx.facts.now.mono) => None,
            Step::Voters(steps) => {
                reached(Mark::VotersChange);
                self.leader_state.began_change = Some(view.term);
                self.replica().reconfigure(&steps, true);
                None
            }
        }
    }

    /// Leaves a joint configuration. A leader that is not in the new configuration transfers
    /// leadership instead, and its successor leaves it.
    fn leave_joint(&mut self, in_force: &Configuration, ctx: &GroupContext<'_>) {
        let me = self.replica_ref().id();
        if in_force.voters.contains(&me) || ctx.facts.planted().is(Planted::RemovedLeaderStays) {
            reached(Mark::JointLeft);
            return self.replica().reconfigure(&[], false);
        }
        let matched = |replica: &ReplicaId| Some((self.replica_ref().matched(*replica)?, *replica));
        let successor = in_force.voters.iter().filter_map(matched).max();
        if let Some((_, successor)) = successor {
            reached(Mark::LeavingLeaderHandsOver);
            let term = self.view().term;
            self.leader_state.reads.give_up_lease(term);
            self.replica().transfer(successor);
        }
    }

    /// Checks whether an unassigned replica may be deleted. If so, returns this leader's applied
    /// index.
    pub fn permit_removal(&mut self, replica: ReplicaId) -> Option<LogIndex> {
        let view = self.view();
        let in_force = self.replica_ref().configuration();
        if !view.serves || !in_force.voters_outgoing.is_empty() || in_force.has(replica) {
            return None;
        }
        // Only a current leader can commit a new entry, so a deposed one never permits a deletion.
        let needed = match self.leader_state.leaving.get(&replica) {
            Some(needed) => *needed,
            None => {
                let needed = LogIndex(view.last.0 + 1);
                self.leader_state.leaving.insert(replica, needed);
                self.leader_state.want_entry(self.machine.last());
                needed
            }
        };
        let is_known = self.applied() >= needed && self.replica_ref().is_commit_known_to_quorum(needed);
        is_known.then(|| self.applied())
    }

    /// Whether a removed replica waits until a majority knows of a commit. The leader learns that
    /// from the responses to its heartbeats, so it must not sleep meanwhile.
    pub(crate) fn has_removal_pending(&self) -> bool {
        let mut needed = self.leader_state.leaving.values();
        needed.any(|needed| !self.replica_ref().is_commit_known_to_quorum(*needed))
    }
}

/// The next step of a leader.
#[derive(Debug, PartialEq, Eq)]
enum Step {
    /// The group has the target configuration.
    Nothing,
    /// Something must happen first.
    Wait,
    /// Adds or removes one learner.
    Learners(Reconfiguration),
    /// Voters change, all at once.
    Voters(Vec<Reconfiguration>),
}

fn next_step(
    replica: &Replica,
    replica_set: &ReplicaSet,
    goal: &ReplicaSet,
    last: LogIndex,
    planted: Planted,
) -> Step {
    if let Some(new) = goal.iter().find(|wanted| !replica_set.has(*wanted)) {
        return Step::Learners(Reconfiguration::AddLearner(new));
    }
    if let Some(old) = replica_set.learners.iter().find(|learner| !goal.has(**learner)) {
        return Step::Learners(Reconfiguration::Remove(*old));
    }
    if goal.voters == replica_set.voters {
        return Step::Nothing;
    }
    // The library counts a new replica as active before it has responded, with a match index of 0.
    let matched = |voter: &ReplicaId| replica.matched(*voter).filter(|matched| matched.0 > 0);
    let answers = |voter: &&ReplicaId| **voter == replica.id() || matched(voter).is_some();
    let answering = goal.voters.iter().filter(answers).count();
    let is_caught_up = |voter: &ReplicaId| {
        replica_set.voters.contains(voter)
            || matched(voter).is_some_and(|matched| matched.0 + CAUGHT_UP_ENTRIES >= last.0)
    };
    let is_careful = !planted.is(Planted::PromotedWithoutCatchUp);
    if is_careful && (answering < goal.needed() || !goal.voters.iter().all(is_caught_up)) {
        return Step::Wait;
    }
    let new = goal.voters.iter().filter(|voter| !replica_set.voters.contains(voter));
    let old = replica_set.voters.iter().filter(|voter| !goal.voters.contains(voter));
    let leaves = |voter: &ReplicaId| {
        if goal.learners.contains(voter) {
            Reconfiguration::AddLearner(*voter)
        } else {
            Reconfiguration::Remove(*voter)
        }
    };
    Step::Voters(new.map(|voter| Reconfiguration::AddVoter(*voter)).chain(old.map(leaves)).collect())
}
