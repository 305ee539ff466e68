//! The work that pumped groups leave for later in this flush, or for the next one.
//!
//! Invariant: a group that has read under its lease is listed here until a flush has rechecked it.

use crate::env::Env;
use group::Group;
use group::reads::LeaseTerms;
use maps::GroupSet;
use proto::ids::GroupId;
use worker::config::Config;

/// The number of elements that one flush may visit for large reads. The last read may exceed it.
const EFFORT_PER_FLUSH: usize = 16_384;

/// See the module documentation.
pub(crate) struct Agenda {
    /// Groups that have served reads under their lease since the last clock reading.
    leased: GroupSet,
    /// Groups whose leader here has not sent its followers the newest commit index.
    commit_unsent: GroupSet,
    /// Groups with large reads that are left for the next flush.
    postponed: GroupSet,
    /// How many more elements this flush may visit for large reads.
    effort: usize,
    lease: LeaseTerms,
}

impl Agenda {
    pub(crate) fn new(config: &Config) -> Agenda {
        let (leased, commit_unsent, postponed) = Default::default();
        Agenda { leased, commit_unsent, postponed, effort: 0, lease: LeaseTerms::of(config) }
    }

    /// Returns the groups whose leases a new flush must recheck, or resumes the postponed ones.
    #[inline]
    pub(crate) fn begin_flush(&mut self, env: &mut Env) -> GroupSet {
        let leased = std::mem::take(&mut self.leased);
        // A flush that only rechecks leases gets no new budget for large reads, so that other
        // inputs run first.
        if leased.is_empty() {
            self.effort = EFFORT_PER_FLUSH;
            for id in &mut self.postponed {
                env.groups.get_mut(&id).into_iter().for_each(|group| group.replica().resume_applying());
                env.dirty.insert(id);
            }
        }
        leased
    }

    /// Notes what a pump has left to do.
    #[inline]
    pub(crate) fn note_pumped(&mut self, id: GroupId, group: &mut Group) {
        if group.leader_reads().needs_lease_recheck() {
            self.leased.insert(id);
        }
        if group.take_postponed() {
            self.postponed.insert(id);
        }
        if group.replica_ref().commit_unsent() {
            self.commit_unsent.insert(id);
        }
    }

    pub(crate) fn has_leased(&self) -> bool {
        !self.leased.is_empty()
    }

    pub(crate) fn has_postponed(&self) -> bool {
        !self.postponed.is_empty()
    }

    pub(crate) fn take_commit_unsent(&mut self) -> GroupSet {
        std::mem::take(&mut self.commit_unsent)
    }

    pub(crate) fn has_commit_unsent(&self) -> bool {
        !self.commit_unsent.is_empty()
    }

    /// Whether the outcome of a batch will soon carry one of the unsent commit indexes.
    pub(crate) fn expects_outcome(&self, env: &Env) -> bool {
        self.commit_unsent.clone().filter_map(|id| env.groups.get(&id)).any(Group::expects_outcome)
    }

    pub(crate) fn effort(&mut self) -> &mut usize {
        &mut self.effort
    }

    pub(crate) fn lease_terms(&self) -> LeaseTerms {
        self.lease
    }

    /// Forgets a group whose replica was removed.
    pub(crate) fn forget(&mut self, id: GroupId) {
        for set in [&mut self.leased, &mut self.commit_unsent, &mut self.postponed] {
            set.remove(&id);
        }
    }

    #[cfg(debug_assertions)]
    pub(crate) fn check_invariants(&self, env: &Env) {
        for (id, group) in env.groups.iter() {
            assert!(
                !group.leader_reads().needs_lease_recheck() || self.leased.contains(*id),
                "no flush will release the replies that group {id} has read under its lease"
            );
        }
    }
}
