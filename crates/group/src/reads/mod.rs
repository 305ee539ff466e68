//! Linearizable reads at a leader, and sequential reads at any replica.

mod allowance;
pub(crate) mod leader_reads;
pub(crate) mod reading;
pub(crate) mod replica_reads;

pub use allowance::ReadAllowance;
pub use leader_reads::{LeaseTerms, PendingRead};
pub use reading::SMALL_EFFORT;
