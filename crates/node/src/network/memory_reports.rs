//! Exchanges the figures on which memory budgets depend: among nodes (`worker::node_limits`),
//! and among the workers of a node (`worker::worker_usage`).
//!
//! Every report of a node goes through the receiver's first worker, even on the sender's own node.
//! So all workers see the same order, and a repetition wakes only the first.

use crate::Core;
use proto::error::ErrorKind;
use proto::ids::{CoordinatorId, CoreId, NodeId};
use proto::outcome::Outcome;
use proto::peer::{MemoryReport, Message, NodeLimit};
use proto::time::Mono;
use proto::versions::Versions;
use std::time::Duration;
use worker::ceiling::{Ceiling, Fill};
use worker::io::Output;
use worker::siblings::messages::WorkerMessage;
use worker::worker_usage::WorkerUsage;

/// Reports are repeated this often, because they can be lost.
const REPEAT_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(crate) struct MemoryReports {
    ceiling: Ceiling,
    sent_limit: Option<NodeLimit>,
    repeat_at: Mono,
    /// By then, every reachable peer has repeated its reports.
    complete_at: Mono,
}

impl Core {
    /// Reports this node's limit if it has changed, and repeats all reports. Called once per tick.
    pub(crate) fn report_memory(&mut self) {
        if self.routing.protocol() < Versions::MEMORY_REPORTS {
            return;
        }
        let has_new_peer = self.memory.nodes.follow_reach(|node| self.outbox.may_hand_to(node));
        if has_new_peer {
            self.memory_reports.complete_at = self.now.mono + 2 * REPEAT_INTERVAL;
        }
        self.memory.nodes.expect_reports(self.now.mono < self.memory_reports.complete_at);
        let repeats = has_new_peer || self.now.mono >= self.memory_reports.repeat_at;
        if self.layout.is_first() {
            let limit = self.own_limit();
            if std::mem::replace(&mut self.memory_reports.sent_limit, limit) != limit || repeats {
                self.broadcast_memory(MemoryReport::Limit(limit));
            }
            if repeats && !self.memory.nodes.is_active() {
                self.memory_reported(self.me, &self.memory.nodes.erasure());
            }
        }
        if repeats {
            self.memory_reports.repeat_at = self.now.mono + REPEAT_INTERVAL;
            self.report_sizes(true);
        }
    }

    /// A returning learner takes no entries before it has the reports.
    pub(super) fn repeat_memory_reports(&mut self) {
        self.memory_reports.repeat_at = self.now.mono;
        self.report_memory();
    }

    fn own_limit(&mut self) -> Option<NodeLimit> {
        let freed_bytes = self.memory.nodes.take_freed_bytes();
        let (limit_bytes, evicts) = (self.memory.limit_bytes()?, self.memory.has_victims());
        let (used_bytes, needed_bytes) =
            (self.memory.node_committed_bytes(), self.memory.nodes.needed_bytes());
        let fill = Fill { limit_bytes, used_bytes, needed_bytes, freed_bytes, evicts };
        let round_trip = self.outbox.round_trips().farthest();
        let ceiling_bytes = self.memory_reports.ceiling.update(fill, self.now.mono, round_trip);
        Some(NodeLimit { limit_bytes, ceiling_bytes, evicts, metadata: self.metadata_index })
    }

    fn report_sizes(&mut self, is_complete: bool) {
        self.forget_lost_leaderships();
        if let Some(report) = self.memory.nodes.take_report(is_complete) {
            self.broadcast_memory(report);
        }
    }

    fn forget_lost_leaderships(&mut self) {
        self.memory.nodes.retain_led(|id| self.groups.get(&id).is_some_and(|group| group.view().leads));
    }

    fn broadcast_memory(&mut self, report: MemoryReport) {
        for node in self.outbox.reachable().collect::<Vec<_>>() {
            self.outbox.send(node, Message::Memory(report.clone()));
        }
        self.outbox.send(self.me, Message::Memory(report));
    }

    pub(super) fn memory_reported(&mut self, from: NodeId, report: &MemoryReport) {
        if !self.memory.nodes.record(from, report) {
            return;
        }
        self.forget_lost_leaderships();
        self.dirty.extend(self.memory.nodes.take_waiting());
        if self.layout.is_first() {
            let sender = CoordinatorId::of(from, CoreId::FIRST);
            self.outbox.post_to_all(|| WorkerMessage::Message(sender, Message::Memory(report.clone())));
        }
    }

    /// Ends a flush in a cluster of unequal nodes: reports the sizes that have changed much, and
    /// adds the full nodes to each `OOM`. The error from the log names none.
    #[inline(never)]
    pub(crate) fn follow_node_limits(&mut self) {
        while self.memory.nodes.is_report_due() {
            self.report_sizes(false);
            self.settle();
        }
        let mut names = None;
        for output in &mut self.out {
            if let Output::Answer { outcome: Outcome::Failed(failure), .. } = output
                && failure.kind == ErrorKind::OutOfMemory
            {
                failure.message +=
                    names.get_or_insert_with(|| describe(self.memory.nodes.full_nodes())).as_str();
            }
        }
    }

    /// Counts what this worker uses of its node's budgets. Called once per tick.
    pub(crate) fn share_usage(&mut self) {
        let mut usage = WorkerUsage { ageing_steps: self.eviction.ageing_steps(), ..WorkerUsage::default() };
        if !self.layout.is_alone() {
            usage.journal_bytes = self.tentative.held_bytes();
            for bytes in self.groups.values().map(|group| group.machine.bytes()) {
                (usage.data_bytes, usage.largest_bytes) =
                    (usage.data_bytes + bytes, usage.largest_bytes.max(bytes));
            }
        }
        for shard in self.groups.values().filter_map(|group| group.machine.as_shard()) {
            usage.shards += 1;
            usage.keys += shard.state.len() as u64;
            if let Some(history) = &shard.history {
                usage.histories += 1;
                usage.backlogs += u64::from(history.backlog_bytes() > 0);
                usage.backlog_bytes += history.backlog_bytes();
            }
        }
        if self.memory.workers.set_own(usage) {
            self.outbox.post_to_all(|| WorkerMessage::Usage(usage));
        }
    }
}

fn describe(full: impl Iterator<Item = NodeId>) -> String {
    let names: Vec<String> = full.map(|node| format!("node {node}")).collect();
    if names.is_empty() { String::new() } else { format!(" (at or near the limit: {})", names.join(", ")) }
}
