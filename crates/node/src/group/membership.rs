//! How the leader of a group changes its replicas, one safe step after the other.
//!
//! The directory says which configuration a group is to have (`metadata::placement`). At each tick
//! the leader compares that with the configuration in force, and takes the next step that is
//! missing. So a change has no state of its own that a crash could lose, and any later leader goes
//! on with it:
//!
//! 1. New replicas are added as learners. Their nodes ask for the state (`rebuild`).
//! 2. When they have caught up, one joint change makes them voters and removes others.
//! 3. The leader leaves the joint configuration, whoever began it. If it is to go itself, it hands
//!    its leadership over first.
//! 4. It reports the new configuration to the directory.
//!
//! A removed replica stays until the leader has told it that it may go, because those that do not
//! know of the change yet may need its vote.
//!
//! Invariants:
//! * A step rests on the configuration in force, never on what was proposed.
//! * A joint change begins only if the new configuration could lose one more of the replicas that
//!   answer.
//!
//! Not here: which configuration is wanted, and what becomes of a replica's data
//! (`core::members::membership`).

use crate::consensus::{Reconfiguration, Replica};
use crate::group::{Group, GroupContext};
use crate::marks::{Mark, reached};
use crate::planted::Planted;
use metadata::placement::{Placement, ReplicaSet};
use proto::ids::{LogIndex, ReplicaId};
use proto::peer::Configuration;
use std::collections::BTreeMap;

/// A new replica that lacks more entries than these does not become a voter.
const CAUGHT_UP_ENTRIES: u64 = 256;

/// The replicas that have asked this leader whether they may go. For each one the entry that a
/// majority must know first.
pub(crate) type Leaving = BTreeMap<ReplicaId, LogIndex>;

/// What the leader wants the directory to know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Report {
    /// Up to where the leader has applied the log.
    pub(crate) at: LogIndex,
    /// The configuration in force.
    pub(crate) seats: ReplicaSet,
}

impl Group {
    /// Takes the next step towards the configuration that the directory wants. Returns a report if
    /// the directory lacks the one in force. Only a leader does anything.
    pub(crate) fn change_members(
        &mut self,
        wanted: &Placement,
        ctx: &mut GroupContext<'_>,
    ) -> Option<Report> {
        let view = self.view();
        if !view.serves || self.replica_ref().frozen() || self.replica_ref().is_reconfiguring() {
            return None;
        }
        let (me, in_force) = (self.replica_ref().id(), self.replica_ref().configuration());
        if !in_force.voters_outgoing.is_empty() {
            let is_anothers = self.leader_state.began_change != Some(view.term);
            if !ctx.planted.is(Planted::OnlyBeginnerLeavesJoint) || !is_anothers {
                self.leave_joint(&in_force, ctx);
            }
            return None;
        }
        if !in_force.voters.contains(&me) {
            if !ctx.planted.is(Planted::RemovedLeaderStays) {
                reached(Mark::RemovedLeaderStops);
                self.leader_state.reads.give_up_lease(view.term);
                self.replica().step_down();
            }
            return None;
        }
        let seats = ReplicaSet::new(in_force.voters, in_force.learners);
        if wanted.force_recovered() == Some(me) {
            return Some(Report { at: self.applied(), seats });
        }
        // A copy of the directory that is behind says nothing about what should change.
        if wanted.now.voters != seats.voters {
            return Some(Report { at: self.applied(), seats });
        }
        // Without a wish, only what an earlier one has left behind goes.
        let goal = wanted.next.as_ref().unwrap_or(&wanted.now);
        match next_step(self.replica_ref(), &seats, goal, view.last, ctx.planted) {
            Step::Nothing if seats != wanted.now => Some(Report { at: self.applied(), seats }),
            Step::Nothing | Step::Wait => None,
            Step::Learners(step) => {
                self.replica().reconfigure(&[step], false);
                None
            }
            Step::Voters(steps) => {
                reached(Mark::VotersChange);
                self.leader_state.began_change = Some(view.term);
                self.replica().reconfigure(&steps, true);
                None
            }
        }
    }

    /// Leaves a joint configuration. A leader that is not in its new half hands over instead, and
    /// its successor leaves it.
    fn leave_joint(&mut self, in_force: &Configuration, ctx: &GroupContext<'_>) {
        let me = self.replica_ref().id();
        if in_force.voters.contains(&me) || ctx.planted.is(Planted::RemovedLeaderStays) {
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

    /// A replica that the directory does not name asks whether it may go. Returns up to where this
    /// leader has applied the log, if it may.
    pub(crate) fn may_go(&mut self, replica: ReplicaId) -> Option<LogIndex> {
        let view = self.view();
        let in_force = self.replica_ref().configuration();
        if !view.serves || !in_force.voters_outgoing.is_empty() || in_force.has(replica) {
            return None;
        }
        // Only a leader that still leads gets a new entry committed, so a deposed one sends nobody
        // away.
        let needed = match self.leader_state.leaving.get(&replica) {
            Some(needed) => *needed,
            None => {
                let needed = LogIndex(view.last.0 + 1);
                self.leader_state.leaving.insert(replica, needed);
                self.leader_state.want_entry(self.machine.last());
                needed
            }
        };
        let is_known = self.applied() >= needed && self.replica_ref().is_widely_known(needed);
        is_known.then(|| self.applied())
    }
}

/// The next step of a leader.
#[derive(Debug, PartialEq, Eq)]
enum Step {
    /// The group has the configuration that is wanted.
    Nothing,
    /// Something must happen first.
    Wait,
    /// One learner comes or goes.
    Learners(Reconfiguration),
    /// Voters change, all at once.
    Voters(Vec<Reconfiguration>),
}

fn next_step(
    replica: &Replica,
    seats: &ReplicaSet,
    goal: &ReplicaSet,
    last: LogIndex,
    planted: Planted,
) -> Step {
    if let Some(new) = goal.iter().find(|wanted| !seats.has(*wanted)) {
        return Step::Learners(Reconfiguration::Follow(new));
    }
    if let Some(old) = seats.learners.iter().find(|learner| !goal.has(**learner)) {
        return Step::Learners(Reconfiguration::Remove(*old));
    }
    if goal.voters == seats.voters {
        return Step::Nothing;
    }
    // The library counts a new replica as active before it has said anything, with nothing matched.
    let matched = |voter: &ReplicaId| replica.matched(*voter).filter(|matched| matched.0 > 0);
    let answers = |voter: &&ReplicaId| **voter == replica.id() || matched(voter).is_some();
    let answering = goal.voters.iter().filter(answers).count();
    let is_caught_up = |voter: &ReplicaId| {
        seats.voters.contains(voter)
            || matched(voter).is_some_and(|matched| matched.0 + CAUGHT_UP_ENTRIES >= last.0)
    };
    let is_careful = !planted.is(Planted::PromotedOnOldWord);
    if is_careful && (answering < goal.needed() || !goal.voters.iter().all(is_caught_up)) {
        return Step::Wait;
    }
    let new = goal.voters.iter().filter(|voter| !seats.voters.contains(voter));
    let old = seats.voters.iter().filter(|voter| !goal.voters.contains(voter));
    let leaves = |voter: &ReplicaId| match goal.learners.contains(voter) {
        true => Reconfiguration::Follow(*voter),
        false => Reconfiguration::Remove(*voter),
    };
    Step::Voters(new.map(|voter| Reconfiguration::Vote(*voter)).chain(old.map(leaves)).collect())
}
