//! Passes the pulls of watches to this worker's leaders (`Sources`), and keeps their
//! histories within the memory limit.

use crate::env::Env;
use group::watch_source::{SourceContext, Sources};
use proto::database::TAG_BYTES;
use proto::ids::{CoordinatorId, GroupId};
use proto::limits::MAX_WATCH_PREFIX_BYTES;
use proto::watch::{Pull, PullId};
use worker::memory::elastic_share;

/// The histories of all shards together take at most this fraction of the memory limit, and so do
/// their backlogs.
const MEMORY_DIVISOR: u64 = 8;

/// Handles a pull. If this worker does not lead the shard, the sender retries.
pub(crate) fn pull_arrived(
    env: &mut Env,
    watch_sources: &mut Sources,
    id: GroupId,
    sender: (CoordinatorId, PullId),
    pull: &Pull,
) {
    if id.shard().is_none() || pull.scope.bytes().len() > MAX_WATCH_PREFIX_BYTES + TAG_BYTES {
        return env.reject(sender.0.node(), "an invalid request for changes".to_owned());
    }
    if let Some(group) = env.groups.get(&id).filter(|group| group.view().leads) {
        watch_sources.hold((id, group), sender, pull, env.now.mono);
        env.dirty.insert(id);
    }
}

/// The size of each history. The shards that have one share the memory of those that do not.
fn history_bytes(env: &Env) -> u64 {
    let shards = env.routing.map().shards.len() as u64;
    let local = env.groups.values().filter(|group| group.shard().is_some()).count() as u64;
    let watched = env.groups.values().filter_map(|group| group.machine().change_history()).count() as u64;
    let local = local + env.memory.workers().elsewhere(|usage| usage.shards);
    let watched = watched + env.memory.workers().elsewhere(|usage| usage.histories);
    let share = |limit: u64| limit / MEMORY_DIVISOR / shards * local.max(1) / watched.max(1);
    let wanted = env.metadata.watch_history_bytes().unwrap_or(env.config.watch_history_bytes);
    env.memory.limit_bytes().map_or(wanted, |limit| share(limit).min(wanted))
}

/// Lets leaders adapt their histories to the setting and the memory limit, even without
/// watchers.
pub(crate) fn resize_histories(env: &mut Env, watch_sources: &mut Sources) {
    watch_sources.resize_histories(history_bytes(env), &mut env.groups, &mut env.dirty);
}

/// Keeps the backlogs within the budgets of the node and of this worker.
pub(crate) fn limit_backlogs(env: &mut Env) {
    let workers = env.memory.workers();
    let budget = env.memory.limit_bytes().map_or(u64::MAX, |limit| limit / MEMORY_DIVISOR);
    let bytes = workers.total(|it| it.backlog_bytes);
    let count = workers.total(|it| it.backlogs);
    let here = workers.own();
    for history in env.groups.iter_mut().filter_map(|(_, group)| group.machine_mut().change_history_mut()) {
        let own = history.backlog_bytes();
        let of_worker = elastic_share(env.config.watch_backlog_bytes, own, here.backlog_bytes, here.backlogs);
        history.limit_backlog(of_worker.min(elastic_share(budget, own, bytes, count)), env.now.mono);
    }
}

/// Whether a local history is about to shrink.
pub(crate) fn has_oversized_history(env: &Env) -> bool {
    let wanted = history_bytes(env);
    env.groups
        .values()
        .filter_map(|group| group.machine().change_history())
        .any(|history| history.bytes() > wanted)
}

/// Serves the pulls of a group that was just pumped.
pub(crate) fn serve_pulls(env: &mut Env, watch_sources: &mut Sources, id: GroupId) {
    let history_bytes = watch_sources.history_bytes().unwrap_or_else(|| history_bytes(env));
    let page_bytes = env.config.watch_page_bytes;
    let Some(group) = env.groups.get_mut(&id).filter(|_| env.time.is_known_for_logs()) else { return };
    let mut ctx = SourceContext {
        now: env.now,
        clock: &mut env.clock,
        outbox: &mut env.outbox,
        history_bytes,
        page_bytes,
    };
    if watch_sources.serve(id, group, &mut ctx) {
        env.dirty.insert(id);
    }
}
