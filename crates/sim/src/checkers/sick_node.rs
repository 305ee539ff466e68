//! A node that half works is no worse for the other nodes' clients than a dead one.
//!
//! With one node killed, every request at the others succeeds once the failover is over. So from
//! `ADAPTATION_NS` after the fault has begun, none of their calls may fail. A node whose only fault
//! is its disk can forward requests, so the same holds for its own clients. `actors::office` checks
//! caches, watches and revoked users in that period.

use super::availability::FailedCall;
use crate::faults::sickness::Sickness;
use crate::runner::verdict::Failure;
use crate::world::schedule::{Instant, SECOND};

/// How long the cluster may take to adapt to a sick node.
pub(crate) const ADAPTATION_NS: u64 = 15 * SECOND;

/// Whether a client of this node must not notice the fault in what it begins at this time.
pub(crate) fn is_hidden(sickness: Sickness, node: usize, at: Instant) -> bool {
    at >= sickness.since.after(ADAPTATION_NS) && (node != sickness.node || sickness.is_of_disk())
}

/// Checks that a call was allowed to fail. The faults last until `end`.
pub(crate) fn check_failed_call(sickness: Sickness, end: Instant, failed: &FailedCall) -> Result<(), Failure> {
    let FailedCall { node, sent, call, error, .. } = failed;
    if *sent >= end || !is_hidden(sickness, *node, *sent) {
        return Ok(());
    }
    let explanation = format!("{sickness}; {call}, sent to node {} at {sent}, got {error}", node + 1);
    Err(Failure::liveness("a sick node fails no request that a dead one would not", explanation))
}
