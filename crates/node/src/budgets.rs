//! Exchanges the figures on which memory budgets depend: among nodes
//! (`worker::memory::node_limits`), and among the workers of a node
//! (`worker::memory::worker_usage`).
//!
//! Every report of a node goes through the receiver's first worker, even on the sender's own node.
//! So all workers see the same order, and a repetition wakes only the first.

use crate::env::Env;
use group::eviction::Eviction;
use group::quotas::{QuotaContext, Quotas, budget_bytes};
use proto::error::ErrorKind;
use proto::ids::{CoordinatorId, CoreId, NodeId};
use proto::outcome::Outcome;
use proto::peer::{MemoryReport, Message, NodeLimit};
use proto::quota::QuotaUse;
use proto::time::Mono;
use std::time::Duration;
use weak::Tentative;
use worker::event::Event;
use worker::io::Output;
use worker::memory::{Ceiling, Fill, WorkerUsage};
use worker::siblings::WorkerMessage;

/// Reports are repeated this often, because they can be lost.
const REPEAT_INTERVAL: Duration = Duration::from_secs(1);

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
    pub(crate) fn report_memory(&mut self, env: &mut Env) {
        let has_new_peer = env.memory.nodes_mut().follow_reach(|node| env.outbox.may_hand_to(node));
        if has_new_peer {
            self.complete_at = env.now.mono + 2 * REPEAT_INTERVAL;
        }
        env.memory.nodes_mut().expect_reports(env.now.mono < self.complete_at);
        let repeats = has_new_peer || env.now.mono >= self.repeat_at;
        if env.layout.is_first() {
            let limit = self.own_limit(env);
            if std::mem::replace(&mut self.sent_limit, limit) != limit || repeats {
                broadcast_memory(env, MemoryReport::Limit(limit));
            }
            if repeats && !env.memory.nodes().is_active() {
                memory_reported(env, env.me, &env.memory.nodes().erasure());
            }
        }
        if repeats {
            self.repeat_at = env.now.mono + REPEAT_INTERVAL;
            report_sizes(env, true);
        }
    }

    /// A returning learner takes no entries before it has the reports.
    pub(crate) fn repeat_memory_reports(&mut self, env: &mut Env) {
        self.repeat_at = env.now.mono;
        self.report_memory(env);
    }

    fn own_limit(&mut self, env: &mut Env) -> Option<NodeLimit> {
        let freed_bytes = env.memory.nodes_mut().take_freed_bytes();
        let limit_bytes = env.memory.limit_bytes()?;
        let evicts = env.memory.has_victims();
        let used_bytes = env.memory.node_committed_bytes();
        let needed_bytes = env.memory.nodes().needed_bytes();
        let fill = Fill { limit_bytes, used_bytes, needed_bytes, freed_bytes, evicts };
        let round_trip = env.outbox.round_trips().farthest();
        let ceiling_bytes = self.ceiling.update(fill, env.now.mono, round_trip);
        Some(NodeLimit { limit_bytes, ceiling_bytes, evicts, metadata: env.metadata.index() })
    }

    /// Divides the budget for bookkeeping among the shards.
    pub(crate) fn tick_quotas(&mut self, env: &mut Env, now: Mono) {
        let budget_bytes = budget_bytes(&env.config, env.memory.limit_bytes());
        let groups = &env.groups;
        let routing = &env.routing;
        let outbox = &mut env.outbox;
        self.quotas.tick(&mut QuotaContext { now, budget_bytes, groups, routing, outbox });
    }

    /// Records a node's budget for bookkeeping, and what its shards use.
    pub(crate) fn quotas_reported(
        &mut self,
        env: &Env,
        from: NodeId,
        budget_bytes: u64,
        shards: &[QuotaUse],
    ) {
        self.quotas.reported(env.now.mono, from, budget_bytes, shards, &env.routing);
    }
}

pub(crate) fn report_sizes(env: &mut Env, is_complete: bool) {
    forget_lost_leaderships(env);
    if let Some(report) = env.memory.nodes_mut().take_report(is_complete) {
        broadcast_memory(env, report);
    }
}

fn forget_lost_leaderships(env: &mut Env) {
    env.memory.nodes_mut().retain_led(|id| env.groups.get(&id).is_some_and(|group| group.view().leads));
}

fn broadcast_memory(env: &mut Env, report: MemoryReport) {
    let message = Message::Memory(report);
    env.send_to_peers(&message);
    env.outbox.send(env.me, message);
}

pub(crate) fn memory_reported(env: &mut Env, from: NodeId, report: &MemoryReport) {
    if !env.memory.nodes_mut().record(from, report) {
        return;
    }
    forget_lost_leaderships(env);
    env.dirty.extend(env.memory.nodes_mut().take_waiting());
    if env.layout.is_first() {
        let sender = CoordinatorId::of(from, CoreId::FIRST);
        env.outbox.post_to_all(|| WorkerMessage::Message(sender, Message::Memory(report.clone())));
    }
}

/// Counts what this worker uses of its node's budgets. Called once per tick.
pub(crate) fn share_usage(env: &mut Env, tentative: &Tentative, eviction: &Eviction) {
    let mut usage = WorkerUsage { ageing_steps: eviction.ageing_steps(), ..WorkerUsage::default() };
    if !env.layout.is_alone() {
        usage.journal_bytes = tentative.held_bytes();
        for bytes in env.groups.values().map(|group| group.machine().bytes()) {
            usage.data_bytes += bytes;
            usage.largest_bytes = usage.largest_bytes.max(bytes);
        }
    }
    for shard in env.groups.values().filter_map(|group| group.shard()) {
        usage.shards += 1;
        usage.keys += shard.state().len() as u64;
        if let Some(history) = shard.change_history() {
            usage.histories += 1;
            usage.backlogs += u64::from(history.backlog_bytes() > 0);
            usage.backlog_bytes += history.backlog_bytes();
        }
    }
    if env.memory.workers_mut().set_own(usage) {
        env.outbox.post_to_all(|| WorkerMessage::Usage(usage));
    }
}

/// Adds the full nodes to each `OOM` among the outputs.
pub(crate) fn name_full_nodes(env: &mut Env) {
    let mut names = None;
    for output in &mut env.out {
        if let Output::Answer { outcome: Outcome::Failed(failure), .. } = output
            && failure.kind == ErrorKind::OutOfMemory
        {
            failure.message +=
                names.get_or_insert_with(|| describe(env.memory.nodes().full_nodes())).as_str();
        }
    }
}

/// Counts the memory of the local replicas, and reports when it crosses the limit.
pub(crate) fn recount_memory(env: &mut Env) {
    env.memory.begin_count();
    env.groups.values_mut().for_each(|group| group.recount(&mut env.memory));
    let is_connected = env.groups.values().any(|group| group.view().leader.0 != 0);
    let change = env.memory.end_count(is_connected).filter(|_| env.layout.is_first());
    env.events.extend(change.map(|reached| Event::MemoryLimit { reached }));
}

fn describe(full: impl Iterator<Item = NodeId>) -> String {
    let names: Vec<String> = full.map(|node| format!("node {node}")).collect();
    if names.is_empty() { String::new() } else { format!(" (at or near the limit: {})", names.join(", ")) }
}
