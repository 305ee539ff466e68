//! Notes the nodes whose clients pay much for the order of their pipelines across shards.

use super::finding::{Finding, Kind, node_list};
use super::survey::Survey;
use proto::status::Status;

/// The cost matters from this many requests on, and from this average rate since a node's start.
const MIN_REQUESTS: u64 = 100_000;
const MIN_REQUESTS_PER_S: u64 = 1_000;

pub(super) fn check(survey: &Survey) -> Option<Finding> {
    let nodes: Vec<u64> =
        survey.statuses.values().filter(|status| is_costly(status)).map(|it| it.node).collect();
    if nodes.is_empty() {
        return None;
    }
    let message = format!(
        "many pipelined requests at {} join cross-shard batches to keep their order, which about halves their rate",
        node_list(&nodes)
    );
    let action = "send CLIENT ORDER SLOT on connections that need no order between keys; if the data fits on one node, `quartet restore --shards 1` makes a cluster in which order is free";
    Some(Kind::OrderCostly.finding(nodes, message, action))
}

fn is_costly(status: &Status) -> bool {
    status.batched_for_order >= MIN_REQUESTS.max(MIN_REQUESTS_PER_S.saturating_mul(status.process.uptime_s))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bulk_load_is_noted_until_it_is_small_for_the_uptime() {
        let is_noted = |batched_for_order, uptime_s| {
            let mut status = Status { batched_for_order, ..Status::default() };
            status.process.uptime_s = uptime_s;
            is_costly(&status)
        };
        assert!(is_noted(1_000_000, 60));
        assert!(!is_noted(1_000_000, 3_600) && !is_noted(5_000, 1));
    }
}
