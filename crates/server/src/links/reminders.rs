//! Limits the log lines about a lasting condition of a peer.

use proto::ids::NodeId;
use proto::limits::MAX_NODES;
use proto::time::Mono;
use std::collections::BTreeMap;
use std::time::Duration;

const REMINDER_PERIOD: Duration = Duration::from_secs(3600);

/// Lets one line an hour through for each node, about a condition that lasts.
#[derive(Debug, Default)]
pub(super) struct Reminders(BTreeMap<NodeId, Mono>);

impl Reminders {
    /// Whether a line about this node may be written now.
    pub(super) fn is_due(&mut self, node: NodeId, now: Mono) -> bool {
        self.0.retain(|_, logged| now - *logged < REMINDER_PERIOD);
        let is_due = self.0.len() < MAX_NODES && !self.0.contains_key(&node);
        if is_due {
            self.0.insert(node, now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reminder_comes_once_per_period_and_node() {
        let mut reminders = Reminders::default();
        let start = Mono::default();
        assert!(reminders.is_due(NodeId(3), start) && reminders.is_due(NodeId(4), start));
        assert!(!reminders.is_due(NodeId(3), start + REMINDER_PERIOD / 2));
        assert!(reminders.is_due(NodeId(3), start + REMINDER_PERIOD));
    }
}
