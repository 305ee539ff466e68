//! Decides which snapshots a node fetches at one time. The first worker does so for all workers.
//!
//! A replica keeps its old state until the new one is durable, so each transfer takes as much
//! memory as its shard. A node therefore fetches one snapshot, or several within a budget. Requests
//! of equal priority are granted in order, so that small shards cannot starve a large one. Only
//! shards that have shrunk go ahead.
//!
//! Invariant: each group has at most one request.

use proto::ids::GroupId;
use worker::siblings::Priority;

#[derive(Debug)]
struct Request {
    group: GroupId,
    ticket: u64,
    bytes: u64,
    priority: Priority,
    is_granted: bool,
}

/// The snapshots that a node fetches or waits for.
#[derive(Debug, Default)]
pub struct Turns {
    requests: Vec<Request>,
}

impl Turns {
    /// Adds a request, or changes its priority.
    pub fn request(&mut self, group: GroupId, ticket: u64, bytes: u64, priority: Priority) {
        match self.requests.iter_mut().find(|request| request.group == group) {
            Some(known) => known.priority = priority,
            None => self.requests.push(Request { group, ticket, bytes, priority, is_granted: false }),
        }
    }

    /// Ends a group's turn, or its wait for one.
    pub fn release(&mut self, group: GroupId) {
        self.requests.retain(|request| request.group != group);
    }

    /// Grants the requests that fit, and returns their groups and tickets. `reported` is the size
    /// of a shard at its leader, if that is known.
    pub fn grant(
        &mut self,
        budget_bytes: u64,
        reported: impl Fn(GroupId) -> Option<u64>,
    ) -> Vec<(GroupId, u64)> {
        let size = |request: &Request| reported(request.group).unwrap_or(request.bytes);
        // Otherwise a node could hold both the data that was deleted and the data that replaced it.
        let frees_memory = |request: &Request| size(request) < request.bytes - request.bytes / 8;
        self.requests.sort_by_key(|request| (request.priority, !frees_memory(request)));
        let mut granted = Vec::new();
        while let Some(at) = self.requests.iter().position(|request| !request.is_granted) {
            let next = &self.requests[at];
            let competes = |other: &&Request| match (next.priority, other.priority) {
                (Priority::Metadata, _) | (_, Priority::Metadata) => false,
                (Priority::Quorum, Priority::Resumed | Priority::Usual) => false,
                _ => other.is_granted,
            };
            let running = self.requests.iter().filter(competes).map(size).reduce(u64::saturating_add);
            if running.is_some_and(|bytes| bytes.saturating_add(size(next)) > budget_bytes) {
                break;
            }
            granted.push((next.group, next.ticket));
            self.requests[at].is_granted = true;
        }
        granted
    }

    /// How many requests wait for their turn.
    pub fn waiting(&self) -> usize {
        self.requests.iter().filter(|request| !request.is_granted).count()
    }

    /// Panics if an invariant of this type is violated.
    #[cfg(debug_assertions)]
    pub fn check_invariants(&self) {
        let groups: std::collections::BTreeSet<_> = self.requests.iter().map(|it| it.group).collect();
        assert_eq!(groups.len(), self.requests.len(), "a group has two requests for a snapshot");
        assert!(groups.is_empty() || self.waiting() < groups.len(), "snapshots wait although none runs");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each group is as large as its number, and the budget is 10.
    fn grant(turns: &mut Turns, released: &[u32], requested: &[u32], priority: Priority) -> Vec<u32> {
        for group in released {
            turns.release(GroupId(*group));
        }
        for group in requested {
            turns.request(GroupId(*group), 0, 0, priority);
        }
        turns.grant(10, |group| Some(group.0.into())).into_iter().map(|(group, _)| group.0).collect()
    }

    #[test]
    fn a_large_snapshot_runs_alone_and_is_not_overtaken() {
        let turns = &mut Turns::default();
        assert_eq!(grant(turns, &[], &[4, 5, 50, 1, 2], Priority::Usual), [4, 5]);
        assert!(grant(turns, &[4], &[], Priority::Usual).is_empty());
        assert_eq!(grant(turns, &[5], &[], Priority::Usual), [50]);
        assert_eq!(grant(turns, &[50], &[9], Priority::Resumed), [9, 1]);
    }

    #[test]
    fn a_shard_that_has_shrunk_precedes_those_that_have_grown() {
        let turns = &mut Turns::default();
        assert_eq!(grant(turns, &[], &[50, 40], Priority::Usual), [50]);
        turns.request(GroupId(20), 0, 60, Priority::Usual);
        assert_eq!(grant(turns, &[50], &[], Priority::Usual), [20]);
    }

    #[test]
    fn urgent_snapshots_wait_only_for_each_other() {
        let turns = &mut Turns::default();
        assert_eq!(grant(turns, &[], &[50, 1, 20, 30], Priority::Usual), [50]);
        assert_eq!(grant(turns, &[], &[20, 30], Priority::Quorum), [20]);
        assert_eq!(grant(turns, &[], &[0], Priority::Metadata), [0]);
        assert_eq!(grant(turns, &[20, 50], &[], Priority::Usual), [30]);
        assert_eq!(grant(turns, &[30], &[], Priority::Usual), [1]);
    }
}
