//! Cluster bootstrap: N nodes that each have only some addresses form exactly one cluster.
//!
//! **Protocol.** Every 200 ms a node sends its whole view ([`BootstrapMessage`]) to every known
//! address. The view contains its identity, its options, the nodes that it receives from, and its
//! progress. Nodes learn further addresses from each other's views.
//!
//! 1. Another node is *reachable* if messages pass in both directions. When N nodes (this one
//!    included) are reachable and have the same options, this node's *choice* is the N with the
//!    lowest addresses.
//! 2. The node with the lowest address proposes the set once all N have sent the same choice. It
//!    confirms the set, with the cluster id and key that it generated.
//! 3. The others confirm the set when a member sends it to them. A node persists the set before it
//!    sends its confirmation.
//! 4. The confirmations of all N prove that the cluster exists. A node persists that fact, and from
//!    then on reports it to every node that is still bootstrapping.
//!
//! **Safety.** A data directory confirms at most one set, and a set becomes a cluster only when all
//! of its members have confirmed it. So two clusters share no data directory. Any two sets of N out
//! of fewer than 2N addresses overlap, so nodes at fewer than 2N addresses form one cluster (an
//! emptied data directory counts as new). A node with 2N or more known addresses waits until all of
//! them reply, so that it makes the same choice as the others. So does a node whose `--join` lists
//! exactly N other nodes. `docs/internals/bootstrap.md` lists the remaining cases.
//!
//! **Liveness.** If N nodes are up and reach each other, bootstrap completes within a few rounds,
//! regardless of earlier crashes. If a node dies before all have confirmed, the others wait and log
//! its address. Bootstrap can stay stuck in two cases, which the nodes also log:
//!
//! * A data directory of a confirmed set was lost. No node can determine whether its owner had
//!   learned that the cluster exists.
//! * There are more than N nodes, and two overlapping sets were confirmed concurrently over failing
//!   links.
//!
//! In both cases none of the waiting nodes has served a client, and the log line lists the data
//! directories to empty.
//!
//! A node that learns that the cluster exists without it stops bootstrapping and joins (`joining`).
//! A node that has data already, but no other members, checks the nodes of `--join` before it
//! serves (`join_check`). The protocol trusts its peers: the driver authenticates the links.

mod join_check;
mod joining;
mod message;
mod pattern;
mod restore_plan;
mod round;
mod set;
#[cfg(test)]
mod tests;

pub use join_check::{JoinCheck, JoinCheckOutput, Probe};
pub use joining::{JoinOutput, Joining, Welcome};
pub use message::{BOOTSTRAP_VERSION, BootstrapMessage, HEADER_BYTES, MessageError, Stage};
pub use pattern::Pattern;
pub use restore_plan::RestorePlan;
pub use round::{BootstrapOptions, BootstrapRound, Input, Output, ProposedIdentity};
pub use set::{BootstrapNode, BootstrapSet, StoredBootstrap};
