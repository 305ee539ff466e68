//! Notes the nodes whose clients make causal requests that a partition could fail.

use super::finding::{Finding, Kind, node_list};
use super::survey::Survey;
use proto::status::StableReadsStatus;
use worker::levels::StableStatus;

/// Why a node lacks stable reads, and the remedy.
const CAUSES: [(&str, &str, &str); 7] = [
    (StableStatus::Behind.name(), "its disk keeps it behind the other nodes", "repair that disk"),
    (
        StableStatus::Disabled.name(),
        "the setting `stable-reads` is off",
        "run `quartet settings --stable-reads auto`",
    ),
    (StableStatus::Upgrading.name(), "the rolling upgrade is incomplete", "upgrade the remaining nodes"),
    (
        StableStatus::LacksShards.name(),
        "some shards have no replica there",
        "use as many replicas as nodes, or the ladder `causal, eventual`",
    ),
    (
        StableStatus::Starting.name(),
        "the cut has not reached all shards yet",
        "wait a few seconds, or restore the quorum of every shard",
    ),
    (
        "memory",
        "stable reads have dropped their cut, having needed too much memory",
        "raise the memory limit, of which they may use a tenth, or overwrite large values less often",
    ),
    (
        "stall",
        "stable reads have dropped their cut, having waited five seconds for a shard or a node",
        "restore the quorum of every shard, and reconnect or remove absent nodes",
    ),
];

fn obstacle(reads: &StableReadsStatus) -> &str {
    reads.restart_cause.as_deref().unwrap_or(&reads.status)
}

pub(super) fn check(survey: &Survey) -> Vec<Finding> {
    let note = |(name, cause, action): (&str, &str, &str)| {
        let affected = survey
            .statuses
            .values()
            .filter(|it| it.stable_reads.is_used && obstacle(&it.stable_reads) == name);
        let nodes: Vec<u64> = affected.map(|it| it.node).collect();
        let message = format!(
            "causal requests at {} can fail with BEHIND in a partition, because {cause}",
            node_list(&nodes)
        );
        (!nodes.is_empty()).then(|| Kind::CausalUnprotected.finding(nodes, message, action))
    };
    CAUSES.into_iter().filter_map(note).collect()
}
