//! The work that pumped groups leave for later in this flush, or for the next one.
//!
//! Invariant: a group that has read under its lease is listed here until a flush has rechecked it.

use group::reads::{LeaseTerms, ReadAllowance};
use group::{Group, Replicas};
use maps::GroupSet;
use proto::ids::GroupId;
use worker::config::Config;

/// The work that groups leave for later in this flush, or for the next one.
pub(crate) struct Agenda {
    /// Groups that have served reads under their lease since the last clock reading.
    leased: GroupSet,
    /// Groups whose leader here has not sent its followers the newest commit index.
    commit_unsent: GroupSet,
    /// Groups with large reads that are left for the next flush.
    postponed: GroupSet,
    reads: ReadAllowance,
}

impl Agenda {
    pub(crate) fn new(config: &Config) -> Agenda {
        let (leased, commit_unsent, postponed) = Default::default();
        Agenda { leased, commit_unsent, postponed, reads: ReadAllowance::new(config) }
    }

    /// Returns the groups whose leases a new flush must recheck, or resumes the postponed ones.
    #[inline]
    pub(crate) fn begin_flush(&mut self, replicas: &mut Replicas) -> GroupSet {
        let leased = std::mem::take(&mut self.leased);
        // A flush that only rechecks leases gets no new budget for large reads, so that other
        // inputs run first.
        if leased.is_empty() {
            self.reads.renew();
            for id in &mut self.postponed {
                if let Some(group) = replicas.groups.get_mut(&id) {
                    group.replica().resume_applying();
                }
                replicas.dirty.insert(id);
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
    pub(crate) fn expects_outcome(&self, replicas: &Replicas) -> bool {
        self.commit_unsent.clone().filter_map(|id| replicas.groups.get(&id)).any(Group::expects_outcome)
    }

    pub(crate) fn read_allowance(&mut self) -> &mut ReadAllowance {
        &mut self.reads
    }

    pub(crate) fn lease_terms(&self) -> LeaseTerms {
        self.reads.lease()
    }

    /// Forgets a group whose replica was removed.
    pub(crate) fn forget(&mut self, id: GroupId) {
        for set in [&mut self.leased, &mut self.commit_unsent, &mut self.postponed] {
            set.remove(&id);
        }
    }

    #[cfg(debug_assertions)]
    pub(crate) fn check_invariants(&self, replicas: &Replicas) {
        for (id, group) in replicas.groups.iter() {
            assert!(
                !group.leader_reads().needs_lease_recheck() || self.leased.contains(*id),
                "no flush will release the replies that group {id} has read under its lease"
            );
        }
    }
}
