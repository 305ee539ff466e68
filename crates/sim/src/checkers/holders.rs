//! While a follower's read lease holds by its own clock, the follower has every committed entry,
//! and no replica leads in a later term. It also declines every key that may have expired at the
//! leader.
//!
//! A client's history shows a breach only if a read meets it within milliseconds. This checker sees
//! every one.

use crate::runner::verdict::Failure;
use crate::world::id_of;
use crate::world::schedule::Instant;
use consensus::View;
use group::Group;
use node::Core;
use proto::ids::{GroupId, LogIndex, Term};
use std::collections::BTreeMap;

/// The leases of the running processes, and what the leaders have done.
#[derive(Default)]
pub(super) struct Holders {
    leases: Vec<Lease>,
    /// The highest term in which each group had a leader, and that leader's commit index.
    leaders: BTreeMap<GroupId, (Term, LogIndex)>,
    /// The time of the last entry that a leader has applied, in Unix milliseconds.
    applied_ms: BTreeMap<GroupId, u64>,
}

/// A lease, as of its holder's last step.
pub(super) struct Lease {
    node: usize,
    group: GroupId,
    term: Term,
    /// The term and index of the holder's last entry.
    last: (Term, LogIndex),
    until: Instant,
}

impl Lease {
    pub(super) fn of(node: usize, group: &Group, until: Instant) -> Lease {
        let view = group.view();
        Lease {
            node,
            group: group.id(),
            term: view.term,
            last: (group.replica_ref().last_term(), view.last),
            until,
        }
    }
}

impl Holders {
    pub(super) fn look(&mut self, core: &Core, group: GroupId, view: View) {
        if view.leads {
            let newest = self.leaders.entry(group).or_default();
            *newest = (view.term, view.committed).max(*newest);
            if newest.0 == view.term
                && let Some(shard) = core.shard_machine(group)
            {
                self.applied_ms.insert(group, shard.state().last().wall_ms());
            }
        }
    }

    /// Checks the time by which a holder declines keys against its leader's log and wall clock.
    pub(super) fn check_time(
        &self,
        node: usize,
        group: GroupId,
        time_ms: u64,
        leader_ms: Option<u64>,
    ) -> Result<(), Failure> {
        let applied_ms = self.applied_ms.get(&group).copied();
        if Some(time_ms) >= applied_ms.max(leader_ms) {
            return Ok(());
        }
        Err(Failure::safety(
            "the holder of a read lease serves no key that has expired at its leader",
            format!(
                "node {} is at {time_ms} in group {group}; the leader has applied {applied_ms:?}, and its clock shows {leader_ms:?}",
                id_of(node)
            ),
        ))
    }

    /// Replaces the leases of a node.
    pub(super) fn set_leases(&mut self, node: usize, leases: impl IntoIterator<Item = Lease>) {
        self.leases.retain(|lease| lease.node != node);
        self.leases.extend(leases);
    }

    pub(super) fn check(&self, now: Instant) -> Result<(), Failure> {
        for lease in self.leases.iter().filter(|lease| now < lease.until) {
            // A leader that grants leases has committed an entry of its own term.
            let (term, committed) = self.leaders.get(&lease.group).copied().unwrap_or_default();
            if term > lease.term || (term, committed) > lease.last {
                let Lease { node, group, last: (last_term, last), .. } = lease;
                return Err(Failure::safety(
                    "the holder of a read lease has every committed entry",
                    format!(
                        "node {} has group {group} up to entry {last} of term {last_term}, and a lease for {} µs more; the leader of term {term} has committed {committed}",
                        id_of(*node),
                        (lease.until.0 - now.0) / 1_000
                    ),
                ));
            }
        }
        Ok(())
    }
}
