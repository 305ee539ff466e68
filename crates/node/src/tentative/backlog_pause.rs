//! Holds back a large backlog while this worker's replicas catch up after an outage.
//!
//! Each write of a backlog comes back as a log entry. Shards that have caught up get those at once,
//! which would leave the others no room in the link. A session here would then be seconds ahead of
//! some shards. Sessions elsewhere would wait too, because a shard that needs a copy (`copies`)
//! resolves its part of the backlog only when this replica has caught up.
//!
//! The pause delays the requests that need the backlog, so it is never much longer than sending the
//! backlog takes on a slow link. A write that waits for other replicas ends it.
//!
//! Invariant: the limit applies to all pauses of one backlog, however often its links break.

use super::{Tentative, TentativeContext};
use proto::hlc::Timestamp;
use proto::ids::{GroupId, NodeId};
use proto::time::Mono;
use std::time::Duration;

/// Fewer writes delay no shard for long.
const LARGE_BACKLOG_WRITES: usize = 1_024;
/// Unsent writes and replicas that are older than this are the result of an outage.
const OUTAGE_MS: u64 = 2_000;
const PAUSE_PER_WRITE: Duration = Duration::from_micros(250);
const MAX_PAUSE: Duration = Duration::from_secs(5);

/// Whether the streams of one worker pause.
#[derive(Debug, Default)]
pub(super) struct BacklogPause {
    /// The time of the last tick, if the streams have paused since then.
    since: Option<Mono>,
    /// For how long the present backlog had paused before that.
    used: Duration,
}

impl BacklogPause {
    /// Decides about the next tick, for a backlog of this many writes.
    fn update(&mut self, writes: usize, is_useful: bool, now: Mono) {
        let limit = MAX_PAUSE.min(PAUSE_PER_WRITE * u32::try_from(writes).unwrap_or(u32::MAX));
        self.used += self.since.map_or(Duration::ZERO, |since| now - since);
        self.since = (is_useful && self.used < limit).then_some(now);
    }
}

impl Tentative {
    /// Whether the streams to a peer pause. One that has shared the outage still gets new writes.
    #[inline]
    pub(super) fn is_paused_for(&self, peer: NodeId, wall_ms: u64) -> bool {
        let first_unsent = |id: &GroupId| self.shard(*id)?.holdings.get(self.first_unsent(peer, *id)?);
        self.backlog_pause.since.is_some()
            && self.shards.keys().filter_map(first_unsent).any(|held| is_old(held.operation.time, wall_ms))
    }

    /// Begins or ends the pause. Called once per tick.
    pub(super) fn update_backlog_pause(&mut self, ctx: &TentativeContext<'_>) {
        let writes = self.own.unresolved_writes();
        if writes < LARGE_BACKLOG_WRITES {
            self.backlog_pause = BacklogPause::default();
            return;
        }
        let is_useful = self.shards.keys().any(|id| is_catching_up(ctx, *id))
            && self.pending_replies.iter().all(|it| it.required_replicas <= 1 || it.deadline <= ctx.now.mono);
        self.backlog_pause.update(writes, is_useful, ctx.now.mono);
    }
}

fn is_old(time: Timestamp, now_ms: u64) -> bool {
    now_ms.saturating_sub(time.wall_ms()) > OUTAGE_MS
}

/// Whether the local replica of a shard is far behind the newest log, and can reach its leader.
fn is_catching_up(ctx: &TentativeContext<'_>, id: GroupId) -> bool {
    let (Some(machine), Some((_, leader))) = (ctx.groups.shard(id), ctx.routing.group_leader(id)) else {
        return false;
    };
    is_old(machine.state.last(), ctx.clock.newest().wall_ms())
        && leader != ctx.outbox.me()
        && ctx.outbox.may_hand_to(leader)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_size_of_a_backlog_limits_all_its_pauses_together() {
        for (writes, seconds) in [(12_000, &[0, 1, 4][..]), (1_000_000, &[0, 1, 4, 5, 8])] {
            let mut pause = BacklogPause::default();
            let is_paused = |second: &u64| {
                pause.update(writes, second % 4 < 2, Mono(0) + Duration::from_secs(*second));
                pause.since.is_some()
            };
            assert_eq!((0..20).filter(is_paused).collect::<Vec<_>>(), seconds);
        }
    }
}
