//! What an origin does while its cluster uses protocol 14. A release that no longer supports that
//! version can delete this file.
//!
//! Such a write carries no `Heard`, so it loses to every strong write that it has not seen, and a
//! hint is blind (`arbitration::conflict_rules`). Two short waits avoid the most common of these
//! losses.

use super::TentativeContext;
use super::weak_requests::{Weak, WeakRequest};
use proto::batch::BatchId;
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::time::Mono;
use proto::versions::Versions;
use shard::ShardMachine;
use shard::arbitration::strong_time;
use std::time::Duration;

/// How long an eventual write waits for the outcome of a batch.
const LOCK_TIMEOUT: Duration = Duration::from_millis(50);

/// Whether the cluster still uses that version.
pub(super) fn is_used(ctx: &TentativeContext<'_>) -> bool {
    ctx.routing.protocol() < Versions::MIXED_LEVELS
}

/// The time that the cut should pass before an assignment is accepted: that of a strong write of
/// its key which the cut hides. Zero if there is none.
pub(super) fn awaited_cut(
    ctx: &TentativeContext<'_>,
    machine: &ShardMachine,
    key: &[u8],
    seen: Timestamp,
) -> Timestamp {
    is_used(ctx).then(|| strong_time(machine, key)).filter(|strong| seen < *strong).unwrap_or_default()
}

/// The first batch whose lock an eventual write has met, and until when it waits for it.
#[derive(Debug, Default)]
pub(super) struct LockWait(Option<(BatchId, Mono)>);

impl LockWait {
    /// The time that the write waits for, if a batch has just locked its key. That batch may
    /// already be acknowledged.
    pub(super) fn awaited_outcome(
        &mut self,
        ctx: &TentativeContext<'_>,
        id: GroupId,
        request: &WeakRequest,
    ) -> Option<Timestamp> {
        let (true, Weak::Write { action, .. }, None) = (is_used(ctx), &request.what, &request.session) else {
            return None;
        };
        let prepared = ctx.groups.shard(id)?.batches().prepared()?;
        let age = Duration::from_millis(ctx.now.wall_ms.saturating_sub(prepared.locked_at.wall_ms()));
        if age >= LOCK_TIMEOUT || !action.writes().any(|write| prepared.locks.block_write(write)) {
            return None;
        }
        let (batch, until) = *self.0.get_or_insert((prepared.part.id, ctx.now.mono + LOCK_TIMEOUT));
        (batch == prepared.part.id && ctx.now.mono < until).then_some(prepared.locked_at)
    }
}
