//! Bookkeeping comes to rest. Once the cluster is quiescent and its keys have expired:
//!
//! * Each part of the shards' quotas sums to at most its part of the budget.
//! * No shard keeps a history, or a hash for one of its origins.
//! * No node counts memory for unresolved writes, kept values, copies or views.
//!
//! Replies and the filters for clients and hints stay for minutes, so they are not awaited. The
//! state machine's own invariants check that a shard keeps within its quota after each entry.

use crate::runner::verdict::Failure;
use crate::world::schedule::{MILLISECOND, SECOND};
use crate::world::{World, id_of};
use group::limits::{BOOKKEEPING_SHARE, MAX_BOOKKEEPING_BYTES};
use proto::ids::GroupId;
use proto::peer::quota::Quota;
use std::collections::BTreeMap;

/// How long that may take after quiescence, in nanoseconds.
const TIMEOUT_NS: u64 = 60 * SECOND;

impl World {
    /// Runs the world until its bookkeeping is at rest, or fails it.
    pub(crate) fn await_bookkeeping(&mut self) {
        let end = self.now().after(TIMEOUT_NS);
        while self.failure.is_none()
            && let Err(failure) = self.is_bookkeeping_at_rest()
        {
            if self.now() >= end {
                return self.fail(failure);
            }
            self.run_until(self.next_event_at().after(100 * MILLISECOND));
        }
    }

    fn is_bookkeeping_at_rest(&self) -> Result<(), Failure> {
        let mut quotas: BTreeMap<GroupId, Quota> = BTreeMap::new();
        for (node, machine) in self.machines.iter().enumerate().filter(|(_, machine)| !machine.is_lost) {
            let Some(cores) = machine.core() else { continue };
            let remains = |what: String| {
                Err(Failure::liveness("bookkeeping drains", format!("node {} keeps {what}", id_of(node))))
            };
            if let Some(bytes) = cores.cores().map(|core| core.unresolved_bytes()).find(|bytes| *bytes > 0) {
                return remains(format!("{bytes} bytes for unresolved writes"));
            }
            for (group, ..) in cores.views() {
                let Some(shard) = cores.of(group).shard_machine(group) else { continue };
                let histories = shard.arbitration().len();
                let bytes = shard.origin_filter_bytes();
                if histories > 0 || bytes > 0 {
                    return remains(format!(
                        "{histories} histories and {bytes} bytes of hashes in group {group}"
                    ));
                }
                quotas.extend(shard.quota().map(|applied| (group, applied.quota)));
            }
        }
        let of_limit = self.params.memory_limit_bytes.map(|limit| limit / BOOKKEEPING_SHARE);
        let budget =
            Quota::of_budget(self.params.budget_bytes().or(of_limit).unwrap_or(MAX_BOOKKEEPING_BYTES));
        let sum = |nth: usize| quotas.values().map(|quota| quota.parts()[nth]).sum::<u64>();
        if budget.parts().into_iter().enumerate().any(|(nth, bytes)| sum(nth) > bytes) {
            let explanation = format!("{quotas:?} exceed {budget:?}");
            return Err(Failure::liveness("the quotas fit in the budget", explanation));
        }
        Ok(())
    }
}
