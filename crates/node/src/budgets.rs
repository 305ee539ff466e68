//! Exchanges the figures on which memory budgets depend: among nodes
//! (`worker::memory::node_limits`), and among the workers of a node
//! (`worker::memory::worker_usage`).
//!
//! Every report of a node goes through the receiver's first worker, even on the sender's own node.
//! So all workers see the same order, and a repetition wakes only the first.

use group::Replicas;
use group::eviction::Eviction;
use group::quotas::{QuotaContext, Quotas, budget_bytes};
use proto::ids::{CoordinatorId, CoreId, NodeId};
use proto::peer::quota::QuotaUse;
use proto::peer::{MemoryReport, Message, NodeLimit};
use proto::request::error::ErrorKind;
use proto::request::outcome::Outcome;
use proto::time::Mono;
use std::time::Duration;
use weak::Tentative;
use worker::event::Event;
use worker::facts::Facts;
use worker::io::Output;
use worker::memory::{Ceiling, Fill, Limit, LimitSource, Memory, WorkerUsage};
use worker::network::Outbox;
use worker::siblings::WorkerMessage;

/// Reports are repeated this often, because they can be lost.
const REPEAT_INTERVAL: Duration = Duration::from_secs(1);

const AT_DEFAULT_LIMIT: &str = " (the default memory limit applies, and evicts no keys; delete keys, or set maxmemory or --memory-limit)";

/// This node's memory ceiling, the shards' quotas for bookkeeping, and the timers of their reports.
#[derive(Default)]
pub(crate) struct Budgets {
    quotas: Quotas,
    ceiling: Ceiling,
    sent_limit: Option<NodeLimit>,
    repeat_at: Mono,
    /// By then, every reachable peer has repeated its reports.
    complete_at: Mono,
}

impl Budgets {
    /// Reports this node's limit if it has changed, and repeats all reports. Called once per tick.
    pub(crate) fn report_memory(
        &mut self,
        facts: &Facts,
        replicas: &mut Replicas,
        memory: &mut Memory,
        outbox: &mut Outbox,
    ) {
        let has_new_peer = memory.nodes_mut().follow_reach(|node| outbox.makes_progress(node));
        if has_new_peer {
            self.complete_at = facts.now.mono + 2 * REPEAT_INTERVAL;
        }
        memory.nodes_mut().expect_reports(facts.now.mono < self.complete_at);
        let repeats = has_new_peer || facts.now.mono >= self.repeat_at;
        if facts.layout.is_first() {
            let limit = self.own_limit(facts, memory, outbox);
            if std::mem::replace(&mut self.sent_limit, limit) != limit || repeats {
                broadcast_memory(facts, outbox, MemoryReport::Limit(limit));
            }
            if repeats && !memory.nodes().is_active() {
                memory_reported(facts, replicas, memory, outbox, facts.me, &memory.nodes().erasure());
            }
        }
        if repeats {
            self.repeat_at = facts.now.mono + REPEAT_INTERVAL;
            report_sizes(facts, replicas, memory, outbox, true);
        }
    }

    /// A returning learner takes no entries before it has the reports.
    pub(crate) fn repeat_memory_reports(
        &mut self,
        facts: &Facts,
        replicas: &mut Replicas,
        memory: &mut Memory,
        outbox: &mut Outbox,
    ) {
        self.repeat_at = facts.now.mono;
        self.report_memory(facts, replicas, memory, outbox);
    }

    fn own_limit(&mut self, facts: &Facts, memory: &mut Memory, outbox: &Outbox) -> Option<NodeLimit> {
        let freed_bytes = memory.nodes_mut().take_freed_bytes();
        let limit_bytes = memory.limit_bytes()?;
        let evicts = memory.has_victims();
        let used_bytes = memory.node_committed_bytes();
        let needed_bytes = memory.nodes().needed_bytes();
        let fill = Fill { limit_bytes, used_bytes, needed_bytes, freed_bytes, evicts };
        let round_trip = outbox.round_trips().farthest();
        let ceiling_bytes = self.ceiling.update(fill, facts.now.mono, round_trip);
        Some(NodeLimit { limit_bytes, ceiling_bytes, evicts, metadata: facts.metadata.index() })
    }

    /// Divides the budget for bookkeeping among the shards.
    pub(crate) fn tick_quotas(
        &mut self,
        facts: &Facts,
        replicas: &Replicas,
        memory: &Memory,
        outbox: &mut Outbox,
        now: Mono,
    ) {
        let budget_bytes = budget_bytes(&facts.config, memory.limit_bytes());
        let groups = &replicas.groups;
        let routing = &facts.routing;
        self.quotas.tick(&mut QuotaContext { now, budget_bytes, groups, routing, outbox });
    }

    /// Records a node's budget for bookkeeping, and what its shards use.
    pub(crate) fn quotas_reported(
        &mut self,
        facts: &Facts,
        from: NodeId,
        budget_bytes: u64,
        shards: &[QuotaUse],
    ) {
        self.quotas.reported(facts.now.mono, from, budget_bytes, shards, &facts.routing);
    }
}

pub(crate) fn report_sizes(
    facts: &Facts,
    replicas: &Replicas,
    memory: &mut Memory,
    outbox: &mut Outbox,
    is_complete: bool,
) {
    forget_lost_leaderships(replicas, memory);
    if let Some(report) = memory.nodes_mut().take_report(is_complete) {
        broadcast_memory(facts, outbox, report);
    }
}

fn forget_lost_leaderships(replicas: &Replicas, memory: &mut Memory) {
    memory.nodes_mut().retain_led(|id| replicas.groups.get(&id).is_some_and(|group| group.view().leads));
}

fn broadcast_memory(facts: &Facts, outbox: &mut Outbox, report: MemoryReport) {
    let message = Message::Memory(report);
    outbox.send_to_peers(&message);
    outbox.send(facts.me, message);
}

pub(crate) fn memory_reported(
    facts: &Facts,
    replicas: &mut Replicas,
    memory: &mut Memory,
    outbox: &mut Outbox,
    from: NodeId,
    report: &MemoryReport,
) {
    if !memory.nodes_mut().record(from, report) {
        return;
    }
    forget_lost_leaderships(replicas, memory);
    replicas.dirty.extend(memory.nodes_mut().take_waiting());
    if facts.layout.is_first() {
        let sender = CoordinatorId::of(from, CoreId::FIRST);
        outbox.post_to_all(|| WorkerMessage::Message(sender, Message::Memory(report.clone())));
    }
}

/// Counts what this worker uses of its node's budgets. Called once per tick.
pub(crate) fn share_usage(
    facts: &Facts,
    replicas: &Replicas,
    memory: &mut Memory,
    outbox: &mut Outbox,
    tentative: &Tentative,
    eviction: &Eviction,
) {
    let mut usage = WorkerUsage { ageing_steps: eviction.ageing_steps(), ..WorkerUsage::default() };
    if !facts.layout.is_alone() {
        usage.journal_bytes = tentative.held_bytes();
        for bytes in replicas.groups.values().map(|group| group.machine().bytes()) {
            usage.data_bytes += bytes;
            usage.largest_bytes = usage.largest_bytes.max(bytes);
        }
    }
    for shard in replicas.groups.values().filter_map(|group| group.shard()) {
        usage.shards += 1;
        usage.keys += shard.state().len() as u64;
        if let Some(history) = shard.change_history() {
            usage.histories += 1;
            usage.backlogs += u64::from(history.backlog_bytes() > 0);
            usage.backlog_bytes += history.backlog_bytes();
        }
    }
    if memory.workers_mut().set_own(usage) {
        outbox.post_to_all(|| WorkerMessage::Usage(usage));
    }
}

/// Adds the full nodes to each `OOM` among the outputs, and the remedy at the default limit.
pub(crate) fn name_full_nodes(memory: &Memory, out: &mut [Output]) {
    let mut names = None;
    for output in out {
        if let Output::Answer { outcome: Outcome::Failed(failure), .. } = output
            && failure.kind == ErrorKind::OutOfMemory
        {
            failure.message += names.get_or_insert_with(|| describe(memory)).as_str();
        }
    }
}

/// Counts the memory of the local replicas, and reports when it crosses the limit.
pub(crate) fn recount_memory(
    facts: &Facts,
    replicas: &mut Replicas,
    memory: &mut Memory,
    events: &mut Vec<Event>,
) {
    memory.begin_count();
    for group in replicas.groups.values_mut() {
        group.recount(memory);
    }
    replicas.reloading.recount(memory);
    let is_connected = replicas.groups.values().any(|group| group.view().leader.0 != 0);
    if let Some(reached) = memory.end_count(is_connected)
        && facts.layout.is_first()
    {
        events.push(Event::MemoryLimit { reached });
    }
}

fn describe(memory: &Memory) -> String {
    let nodes = memory.nodes();
    let with_limit = |node| Some((node, nodes.limit_of(node)?.limit_bytes));
    let full: Vec<(NodeId, u64)> = nodes.full_nodes().filter_map(with_limit).collect();
    explain(&full, memory.limit())
}

/// Names the full nodes, which are given with their limits, and adds the remedy if the default
/// limit is what has been reached.
fn explain(full: &[(NodeId, u64)], own: Limit) -> String {
    let mut text = String::new();
    if !full.is_empty() {
        let names: Vec<String> = full.iter().map(|(node, _)| format!("node {node}")).collect();
        text = format!(" (at or near the limit: {})", names.join(", "));
    }
    // Nodes with the same limit fill up together, but any of them can be the first to report it.
    // If they also have the same shards, possibly none is named.
    let is_own_limit = full.is_empty() || full.iter().any(|(_, bytes)| Some(*bytes) == own.bytes);
    if is_own_limit && own.source == LimitSource::Default {
        text += AT_DEFAULT_LIMIT;
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_limit_is_explained_whichever_node_reaches_it_first() {
        let own = Limit { bytes: Some(1_000), source: LimitSource::Default };
        let named = " (at or near the limit: node 2)";
        assert_eq!(explain(&[], own), AT_DEFAULT_LIMIT);
        assert_eq!(explain(&[(NodeId(2), 1_000)], own), format!("{named}{AT_DEFAULT_LIMIT}"));
        assert_eq!(explain(&[(NodeId(2), 400)], own), named);
        assert_eq!(explain(&[(NodeId(2), 1_000)], Limit { source: LimitSource::Maxmemory, ..own }), named);
    }
}
