//! Whether a group may sleep (`sleep`).

use super::Group;
use super::leader_reads::RENEWAL_FROM_ROUND_TRIP;
use proto::hlc::Timestamp;
use proto::time::Now;
use std::time::Duration;
use worker::outbox::Outbox;

impl Group {
    /// Whether nothing waits in it, and no timer of it is due within the `horizon`. `newest` is the
    /// time that its leader must keep up with.
    pub fn is_idle(&self, now: Now, newest: Timestamp, horizon: Duration, outbox: &Outbox) -> bool {
        // A key whose expiry is long past stays only if no client waits for its removal.
        let is_near = |at_ms: u64| Duration::from_millis(at_ms.abs_diff(now.wall_ms)) <= horizon;
        let reads = &self.leader_state.reads;
        self.replica.0.is_idle()
            && self.unpersisted.is_empty()
            && !self.leader_state.proposals_wait()
            && !self.leader_state.has_deferred()
            && reads.is_empty()
            && !(reads.is_lease_in_use(now.mono)
                && outbox.round_trips().farthest() >= RENEWAL_FROM_ROUND_TRIP)
            && self.safe_reads.is_empty()
            && self.waiting_pops.is_empty()
            && self.point_in_time_snapshots.is_empty()
            && self.machine.as_shard().is_none_or(|shard| {
                (newest <= shard.last() || !self.view().leads)
                    && shard.change_history().is_none()
                    && shard.two_phase().is_empty()
                    && shard.batches().prepared().is_none()
                    && !shard.state().next_expiry_ms().is_some_and(is_near)
                    && !shard.state().next_field_expiry_ms().is_some_and(is_near)
            })
    }
}
