//! Passes the pulls of watches to this worker's leaders (`Sources`), and keeps their
//! histories within the memory limit.

use crate::outputs::Outputs;
use group::Replicas;
use group::watch_source::{SourceContext, Sources};
use proto::ids::{CoordinatorId, GroupId};
use proto::limits::MAX_WATCH_PREFIX_BYTES;
use proto::values::database::TAG_BYTES;
use proto::watch::{Pull, PullId};
use worker::facts::Facts;
use worker::memory::{Memory, elastic_share};
use worker::network::Outbox;
use worker::time::Clock;

/// The histories of all shards together take at most this fraction of the memory limit, and so do
/// their backlogs.
const MEMORY_DIVISOR: u64 = 8;

/// Handles a pull. If this worker does not lead the shard, the sender retries.
pub(crate) fn pull_arrived(
    facts: &Facts,
    replicas: &mut Replicas,
    outputs: &mut Outputs,
    watch_sources: &mut Sources,
    id: GroupId,
    sender: (CoordinatorId, PullId),
    pull: &Pull,
) {
    if id.shard().is_none() || pull.scope.bytes().len() > MAX_WATCH_PREFIX_BYTES + TAG_BYTES {
        return outputs.reject(sender.0.node(), "an invalid request for changes".to_owned());
    }
    if let Some(group) = replicas.groups.get(&id).filter(|group| group.view().leads) {
        watch_sources.hold(id, group, sender, pull, facts.now.mono);
        replicas.dirty.insert(id);
    }
}

/// The setting for the size of a history, or its default.
pub(crate) fn wanted_history_bytes(facts: &Facts) -> u64 {
    facts.metadata.watch_history_bytes().unwrap_or(facts.config.watch_history_bytes)
}

/// The size of each history. The shards that have one share the memory of those that do not.
fn history_bytes(facts: &Facts, replicas: &Replicas, memory: &Memory) -> u64 {
    let shards = facts.routing.map().shards.len() as u64;
    let local = replicas.groups.values().filter(|group| group.shard().is_some()).count() as u64;
    let watched =
        replicas.groups.values().filter_map(|group| group.machine().change_history()).count() as u64;
    let local = local + memory.workers().elsewhere(|usage| usage.shards);
    let watched = watched + memory.workers().elsewhere(|usage| usage.histories);
    let share = |limit: u64| limit / MEMORY_DIVISOR / shards * local.max(1) / watched.max(1);
    let wanted = wanted_history_bytes(facts);
    memory.limit_bytes().map_or(wanted, |limit| share(limit).min(wanted))
}

/// Lets leaders adapt their histories to the setting and the memory limit, even without
/// watchers.
pub(crate) fn resize_histories(
    facts: &Facts,
    replicas: &mut Replicas,
    memory: &Memory,
    watch_sources: &mut Sources,
) {
    watch_sources.resize_histories(
        history_bytes(facts, replicas, memory),
        &mut replicas.groups,
        &mut replicas.dirty,
    );
}

/// Keeps the backlogs within the budgets of the node and of this worker.
pub(crate) fn limit_backlogs(facts: &Facts, replicas: &mut Replicas, memory: &Memory) {
    let workers = memory.workers();
    let budget = memory.limit_bytes().map_or(u64::MAX, |limit| limit / MEMORY_DIVISOR);
    let bytes = workers.total(|it| it.backlog_bytes);
    let count = workers.total(|it| it.backlogs);
    let here = workers.own();
    for history in
        replicas.groups.iter_mut().filter_map(|(_, group)| group.machine_mut().change_history_mut())
    {
        let own = history.backlog_bytes();
        let of_worker =
            elastic_share(facts.config.watch_backlog_bytes, own, here.backlog_bytes, here.backlogs);
        history.limit_backlog(of_worker.min(elastic_share(budget, own, bytes, count)), facts.now.mono);
    }
}

/// Whether a local history is about to shrink.
pub(crate) fn has_oversized_history(facts: &Facts, replicas: &Replicas, memory: &Memory) -> bool {
    let wanted = history_bytes(facts, replicas, memory);
    replicas
        .groups
        .values()
        .filter_map(|group| group.machine().change_history())
        .any(|history| history.bytes() > wanted)
}

/// Serves the pulls of a group that was just pumped.
pub(crate) fn serve_pulls(
    facts: &Facts,
    replicas: &mut Replicas,
    clock: &mut Clock,
    memory: &Memory,
    outbox: &mut Outbox,
    watch_sources: &mut Sources,
    id: GroupId,
) {
    let history_bytes =
        watch_sources.history_bytes().unwrap_or_else(|| history_bytes(facts, replicas, memory));
    let page_bytes = facts.config.watch_page_bytes;
    if !facts.time.is_known_for_logs() {
        return;
    }
    let Some(group) = replicas.groups.get_mut(&id) else { return };
    let mut ctx = SourceContext { now: facts.now, clock, outbox, history_bytes, page_bytes };
    if watch_sources.serve(id, group, &mut ctx) {
        replicas.dirty.insert(id);
    }
}
