//! Notes the nodes that get no read leases, because they have delayed the writes of others.

use super::finding::{Finding, Kind, node_list};
use super::survey::Survey;
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn check(survey: &Survey) -> Vec<Finding> {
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
