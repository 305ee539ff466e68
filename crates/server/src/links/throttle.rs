//! Limits the log lines that remote connections can cause, so that they cannot fill the disk.

use proto::ids::NodeId;
use proto::limits::MAX_NODES;
use proto::time::Mono;
use std::collections::BTreeMap;
use std::time::Duration;

const LINES_PER_PERIOD: u32 = 5;
const PERIOD: Duration = Duration::from_secs(1);
const REMINDER_PERIOD: Duration = Duration::from_secs(3600);

/// Lets a few lines a second through and counts the others.
#[derive(Debug, Default)]
pub(crate) struct Throttle {
    since: Mono,
    logged_lines: u32,
    held_back: u64,
}

impl Throttle {
    /// Whether a line may be written now; if so, how many were held back since the last one.
    pub(crate) fn admit(&mut self, now: Mono) -> Option<u64> {
        if now - self.since >= PERIOD {
            self.since = now;
            self.logged_lines = 0;
        }
        if self.logged_lines >= LINES_PER_PERIOD {
            self.held_back += 1;
            return None;
        }
        self.logged_lines += 1;
        Some(std::mem::take(&mut self.held_back))
    }
}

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
    fn a_flood_becomes_a_few_lines_and_a_count() {
        let mut throttle = Throttle::default();
        let start = Mono::default() + Duration::from_secs(5);
        let logged_lines = (0..100).filter(|_| throttle.admit(start).is_some()).count();
        assert_eq!(logged_lines, 5);
        assert_eq!(throttle.admit(start + PERIOD), Some(95));
    }

    #[test]
    fn a_reminder_comes_once_per_period_and_node() {
        let (mut reminders, start) = (Reminders::default(), Mono::default());
        assert!(reminders.is_due(NodeId(3), start) && reminders.is_due(NodeId(4), start));
        assert!(!reminders.is_due(NodeId(3), start + REMINDER_PERIOD / 2));
        assert!(reminders.is_due(NodeId(3), start + REMINDER_PERIOD));
    }
}
