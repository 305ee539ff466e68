//! Tracks which members have been unreachable for so long that requests do not wait for them.
//!
//! Invariant: there is at most one entry for each member.

use maps::SmallMap;
use proto::ids::NodeId;
use proto::time::Mono;
use std::time::Duration;

/// A link that returns within this time causes no failure.
const GRACE: Duration = Duration::from_millis(250);
/// A link that appears within this time after this node's start causes no failure.
const FIRST_GRACE: Duration = Duration::from_secs(2);

/// The unreachable members.
#[derive(Debug, Default)]
pub(crate) struct Absences {
    /// When each begins to count as absent.
    from: SmallMap<NodeId, Mono>,
    updated: Option<Mono>,
}

impl Absences {
    /// Records which members are unreachable now.
    pub(crate) fn update(&mut self, unreachable: &[NodeId], now: Mono) {
        let grace = if self.updated.replace(now).is_none() { FIRST_GRACE } else { GRACE };
        self.from.retain(|node, _| unreachable.contains(node));
        for node in unreachable {
            self.from.entry(*node).or_insert(now + grace);
        }
    }

    /// Whether a member was absent at the last update.
    pub(crate) fn has(&self, node: NodeId) -> bool {
        self.has_for(node, Duration::ZERO)
    }

    /// Whether it had been absent for this long by then.
    pub(crate) fn has_for(&self, node: NodeId, span: Duration) -> bool {
        self.from.get(&node).is_some_and(|from| Some(*from + span) <= self.updated)
    }

    /// Whether every member was reachable at the last update.
    pub(crate) fn is_empty(&self) -> bool {
        self.from.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_is_absent_only_after_an_unbroken_grace_period() {
        let mut absences = Absences::default();
        let node = NodeId(2);
        let mut after = |ms: u64, unreachable: &[NodeId]| {
            absences.update(unreachable, Mono(ms * 1_000_000));
            absences.has(node)
        };
        assert_eq!([after(0, &[node]), after(1_999, &[node]), after(2_000, &[node])], [false, false, true]);
        assert_eq!([after(2_100, &[]), after(2_200, &[node]), after(2_450, &[node])], [false, false, true]);
    }
}
