//! Memory limits, free disk space and shard sizes, which nodes report with each announcement.
//!
//! Every node keeps the latest reports, because any node may plan moves or validate an operator's
//! command. The planner uses them to decide whether a replica fits on a node.

use crate::core::Core;
use metadata::capacity::{Capacities, Capacity};
use proto::ids::NodeId;
use proto::peer::{Message, Usage};

impl Core {
    /// Sends this node's report to every peer.
    pub(in crate::core) fn report_usage(&mut self) {
        if !self.config.reports_usage {
            return;
        }
        let above_reserve = |free: u64| free.saturating_sub(self.config.disk_reserve_bytes);
        let usage = Usage {
            memory_limit_bytes: self.memory.capacity_bytes(),
            spare_disk_bytes: match self.disk_health.is_low() {
                true => Some(0),
                false => self.disk_health.free_bytes().map(above_reserve),
            },
            shard_bytes: self.cores.iter().flat_map(|core| &core.report.shard_bytes).copied().collect(),
        };
        for node in self.outbox.reachable().collect::<Vec<_>>() {
            self.outbox.send(node, Message::Usage(usage.clone()));
        }
        self.usage_reported(self.me, usage);
    }

    /// Keeps a member's report.
    pub(in crate::core) fn usage_reported(&mut self, from: NodeId, usage: Usage) {
        let Usage { memory_limit_bytes, spare_disk_bytes, shard_bytes } = usage;
        let (known, metadata) = (&mut self.replica_changes.capacities, &self.metadata);
        known.nodes.insert(from, Capacity { memory_limit_bytes, spare_disk_bytes });
        known.nodes.retain(|node, _| metadata.members.contains_key(node));
        let groups = &metadata.membership.groups;
        known.shard_bytes.extend(shard_bytes.into_iter().filter(|(id, _)| groups.contains_key(id)));
    }

    /// This node's memory limit: the lower of its own and the cluster's.
    pub fn memory_limit_bytes(&self) -> Option<u64> {
        self.memory.limit_bytes()
    }

    /// The last reports.
    pub(in crate::core) fn capacities(&self) -> Capacities {
        Capacities { needs_reports: self.config.reports_usage, ..self.replica_changes.capacities.clone() }
    }
}
