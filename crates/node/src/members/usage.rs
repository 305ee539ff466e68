//! Memory limits, free disk space and shard sizes, which nodes report with each announcement.
//!
//! Every node keeps the latest reports, because any node may plan moves or validate an operator's
//! command. The planner uses them to decide whether a replica fits, and how full a node is.

use crate::Core;
use metadata::capacity::{Capacities, Capacity};
use proto::ids::{GroupId, NodeId};
use proto::peer::{Message, Usage};
use proto::versions::Versions;

impl Core {
    /// Sends this node's report to every peer. A node gets no replica before it has reported. So a
    /// new one waits until its region is recorded, and takes no vote by mistake.
    pub(crate) fn report_usage(&mut self) {
        let awaits_region =
            self.unrecorded_region().is_some() && !self.metadata.membership.has_replicas(self.me);
        if !self.config.reports_usage || awaits_region {
            return;
        }
        let above_reserve = |free: u64| free.saturating_sub(self.config.disk_reserve_bytes);
        let reports = || self.cores.iter().map(|core| &core.report);
        let memory = reports().flat_map(|report| &report.shard_bytes).copied();
        let weights = reports().flat_map(|report| &report.shard_weights).copied();
        let greater = weights.zip(memory.clone()).filter(|(weight, memory)| weight.1 > memory.1);
        let weights: Vec<_> = greater.map(|(weight, _)| weight).collect();
        let shard_bytes = memory.collect();
        let usage = Usage {
            memory_limit_bytes: self.memory.capacity_bytes(),
            spare_disk_bytes: match self.disk_health.is_low() {
                true => Some(0),
                false => self.disk_health.free_bytes().map(above_reserve),
            },
            shard_bytes,
        };
        for node in self.outbox.reachable().collect::<Vec<_>>() {
            self.outbox.send(node, Message::Usage(usage.clone()));
            if !weights.is_empty() {
                self.outbox.send(node, Message::ShardWeights { weights: weights.clone() });
            }
        }
        self.usage_reported(self.me, usage);
        self.weights_reported(weights);
    }

    /// Keeps a member's report.
    pub(crate) fn usage_reported(&mut self, from: NodeId, usage: Usage) {
        let Usage { memory_limit_bytes, spare_disk_bytes, shard_bytes } = usage;
        let (known, metadata) = (&mut self.replica_changes.capacities, &self.metadata);
        known.nodes.insert(from, Capacity { memory_limit_bytes, spare_disk_bytes, cache_limit_bytes: None });
        known.nodes.retain(|node, _| metadata.members.contains_key(node));
        let groups = &metadata.membership.groups;
        for (id, bytes) in shard_bytes.into_iter().filter(|(id, _)| groups.contains_key(id)) {
            known.shard_bytes.insert(id, bytes);
            known.shard_weights.remove(&id);
        }
    }

    /// Keeps the weights that follow a report.
    pub(crate) fn weights_reported(&mut self, weights: Vec<(GroupId, u64)>) {
        let known = &mut self.replica_changes.capacities;
        known.shard_weights.extend(weights.into_iter().filter(|(id, _)| known.shard_bytes.contains_key(id)));
    }

    /// This node's memory limit: the lower of its own and the cluster's.
    pub fn memory_limit_bytes(&self) -> Option<u64> {
        self.memory.limit_bytes()
    }

    /// The last reports.
    pub(crate) fn capacities(&self) -> Capacities {
        let mut known = self.replica_changes.capacities.clone();
        known.needs_reports = self.config.reports_usage;
        if self.metadata.protocol() >= Versions::BALANCED_PLACEMENT {
            // A full cache has no limit in `Usage`. Only its other report distinguishes it from an
            // unlimited node.
            known.nodes.retain(|node, capacity| {
                let is_hidden = capacity.memory_limit_bytes.is_none();
                let limit = self.memory.nodes.limit_of(*node).filter(|limit| limit.evicts || is_hidden);
                capacity.cache_limit_bytes = limit.map(|limit| limit.limit_bytes);
                !is_hidden || self.memory.nodes.has_reported(*node)
            });
        }
        known
    }
}
