//! Notes the nodes that read without leases: their clock may stop, or they have delayed the writes
//! of others.

use super::finding::{Finding, Kind, node_list};
use super::survey::Survey;
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn check(survey: &Survey) -> Vec<Finding> {
    let mut notes = clocks_that_may_stop(survey);
    notes.extend(refused_holders(survey));
    notes
}

fn clocks_that_may_stop(survey: &Survey) -> Vec<Finding> {
    let mut by_reason: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
    for status in survey.statuses.values() {
        // A shard's only voter keeps its lease.
        let has_other_voters = status.shards.iter().any(|it| it.replicas.len() > it.learners.len() + 1);
        if has_other_voters && let Some(reason) = &status.process.clock_may_stop {
            by_reason.entry(reason).or_default().push(status.node);
        }
    }
    let note = |(reason, nodes): (&str, Vec<u64>)| {
        let message = format!(
            "linearizable reads use no leases at {}, and wait for a quorum round instead: {reason}",
            node_list(&nodes)
        );
        let action = "this is safe; for faster reads, set --trust-clock if the machine is never paused, saved or migrated in a way that stops its clock";
        Kind::ClockMayStop.finding(nodes, message, action)
    };
    by_reason.into_iter().map(note).collect()
}

fn refused_holders(survey: &Survey) -> Vec<Finding> {
    let mut refusers: BTreeMap<u64, BTreeSet<u64>> = BTreeMap::new();
    for status in survey.statuses.values() {
        for holder in status.local_reads.holders.iter().filter(|holder| holder.refused_ms > 0) {
            refusers.entry(holder.node).or_default().insert(status.node);
        }
    }
    let note = |(node, by): (u64, BTreeSet<u64>)| {
        let message = format!(
            "node {node} gets no read leases from {}, because it has delayed writes; it forwards those linearizable reads instead",
            node_list(&Vec::from_iter(by))
        );
        let action = "if this lasts, check that node for pauses, slow commands and packet loss";
        Kind::LeasesRefused.finding(vec![node], message, action)
    };
    refusers.into_iter().map(note).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::status::{ShardStatus, Status};

    #[test]
    fn a_clock_that_may_stop_is_noted_unless_each_shard_has_one_voter() {
        let notes = |replicas: Vec<u64>, learners: Vec<u64>, reason: Option<&str>| {
            let shards = vec![ShardStatus { replicas, learners, ..ShardStatus::default() }];
            let mut status = Status { node: 1, shards, ..Status::default() };
            status.process.clock_may_stop = reason.map(str::to_owned);
            check(&Survey::of(status))
        };
        let noted = notes(vec![1, 2, 3], Vec::new(), Some("the reason"));
        std::assert_matches!(&noted[..], [only] if only.nodes == [1] && only.message.ends_with("the reason"));
        assert_eq!(notes(vec![1, 2, 3], Vec::new(), None), []);
        assert_eq!(notes(vec![1, 2], vec![2], Some("the reason")), []);
    }
}
