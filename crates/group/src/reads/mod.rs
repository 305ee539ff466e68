//! Linearizable reads at a leader, and sequential reads at any replica.

mod allowance;
pub(crate) mod leader_reads;
pub(crate) mod reading;
pub(crate) mod replica_reads;

pub use allowance::ReadAllowance;
pub use leader_reads::{LeaseTerms, PendingRead};
pub use reading::SMALL_EFFORT;

/// What any replica of a group has for reads.
#[derive(Debug, Default)]
pub(crate) struct ReplicaReads {
    /// The sequential reads that wait here.
    pub(crate) safe: replica_reads::SafeReads,
    /// A follower's read lease.
    pub(crate) lease: crate::read_leases::HeldLease,
}
