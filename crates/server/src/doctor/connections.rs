//! Checks of each node's client connections and file descriptors.

use super::finding::{Finding, Kind};
use super::survey::Survey;
use proto::status::Status;

/// Connections are high from this share of the limit on.
const HIGH_PERCENT: u64 = 90;
/// A rejection or a shortage counts as present for this long.
const PRESENT_S: u64 = 10;
const FIND_LEAK: &str = "look for a leak in that client; CLIENT KILL on an open connection ends leaked ones";
const RAISE_FILE_LIMIT: &str = "raise its limit of open files (`ulimit -Hn`, LimitNOFILE=)";

/// The findings and notes about all nodes.
pub(super) fn check(survey: &Survey) -> impl Iterator<Item = Finding> {
    survey.statuses.values().flat_map(|status| [connections(status), descriptors(status)]).flatten()
}

fn is_present(age_s: Option<u64>) -> bool {
    age_s.is_some_and(|age_s| age_s <= PRESENT_S)
}

fn connections(Status { node, process, .. }: &Status) -> Option<Finding> {
    let connections = process.connections.as_ref()?;
    let limit = connections.limit;
    if process.clients.saturating_mul(100) < limit.saturating_mul(HIGH_PERCENT) {
        return None;
    }
    let (kind, mut message) = if process.clients >= limit || is_present(process.incidents.rejection_age_s) {
        (
            Kind::ConnectionsFull,
            format!("node {node} rejects new clients at its limit of {limit} connections"),
        )
    } else {
        (Kind::ConnectionsHigh, format!("node {node} has {} of its {limit} connections", process.clients))
    };
    let mut remedy = "raise --max-clients";
    if let Some(files) = connections.file_limit {
        message += &format!(", which is all that its {files} file descriptors allow");
        remedy = RAISE_FILE_LIMIT;
    }
    if let Some((address, count)) = &connections.busiest_address {
        message += &format!(", and {count} come from {}", proto::values::printable::escape(address));
    }
    Some(kind.finding([*node], message, format!("{FIND_LEAK}; otherwise {remedy}")))
}

fn descriptors(Status { node, process, .. }: &Status) -> Option<Finding> {
    is_present(process.incidents.descriptor_shortage_age_s).then(|| {
        Kind::DescriptorsExhausted.finding(
            [*node],
            format!("node {node} has no free file descriptor, so new clients or its disk must wait"),
            format!("{RAISE_FILE_LIMIT}, or that of its machine (fs.file-max)"),
        )
    })
}
