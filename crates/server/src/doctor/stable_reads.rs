//! Notes the nodes whose clients make causal requests that a partition could fail.

use super::finding::{Finding, Kind, node_list};
use super::survey::Survey;
use node::stable::StableStatus;

/// Why a node lacks stable reads, and the remedy.
const CAUSES: [(StableStatus, &str, &str); 6] = [
    (
        StableStatus::Disabled,
        "the setting `stable-reads` is off",
        "run `quartet settings --stable-reads auto`",
    ),
    (StableStatus::Upgrading, "the rolling upgrade is incomplete", "upgrade the remaining nodes"),
    (
        StableStatus::LacksShards,
        "some shards have no replica there",
        "use as many replicas as nodes, or the ladder `causal, eventual`",
    ),
    (
        StableStatus::Starting,
        "the cut has not reached all shards yet",
        "wait a few seconds, or restore the quorum of every shard",
    ),
    (
        StableStatus::TooLarge,
        "stable reads have paused for a minute, having needed too much memory",
        "raise the memory limit, of which they may use a tenth, or overwrite large values less often",
    ),
    (
        StableStatus::Stalled,
        "stable reads have paused for a minute, having waited five seconds for a shard or a node",
        "restore the quorum of every shard, and reconnect or remove absent nodes",
    ),
];

pub(super) fn check(survey: &Survey) -> Vec<Finding> {
    let note = |(status, cause, action): (StableStatus, &str, &str)| {
        let affected = survey
            .statuses
            .values()
            .filter(|it| it.stable_reads.is_used && it.stable_reads.status == status.name());
        let nodes: Vec<u64> = affected.map(|it| it.node).collect();
        let message = format!(
            "causal requests at {} can fail with BEHIND in a partition, because {cause}",
            node_list(&nodes)
        );
        (!nodes.is_empty()).then(|| Kind::CausalUnprotected.finding(nodes, message, action))
    };
    CAUSES.into_iter().filter_map(note).collect()
}
