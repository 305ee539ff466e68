//! Notes on what has recently gone wrong. Each has an alert, and may be over already.

use super::finding::{Finding, Kind, node_list};
use super::survey::Survey;
use proto::status::Status;
use std::collections::BTreeSet;

/// Requests are failing from this share on, if it is more than a few.
const FAILING_PERCENT: u64 = 5;
const FEW: u64 = 12;
/// A partition that is shorter than this needs no attention.
const UNRESOLVED_S: u64 = 30;
/// How long a disconnection and a divergence are noted.
const SLOW_READER_S: u64 = 15 * 60;
const DIVERGENCE_S: u64 = 24 * 3_600;
/// A daily backup may be this late.
const MAX_BACKUP_AGE_S: u64 = 26 * 3_600;

pub(super) fn notes(survey: &Survey) -> impl Iterator<Item = Finding> {
    survey.statuses.values().flat_map(of_node).chain(restarts(survey)).chain(backup(survey))
}

fn of_node(status: &Status) -> Vec<Finding> {
    let node = status.node;
    let recent = &status.process.incidents;
    let mut notes = Vec::new();
    let mut note =
        |kind: Kind, message: String, action: &str| notes.push(kind.finding([node], message, action));
    let failed = recent.failed_requests;
    if failed > FEW && failed.saturating_mul(100) > recent.requests.saturating_mul(FAILING_PERCENT) {
        let message = format!(
            "{failed} of {} requests to node {node} have failed in the last two minutes",
            recent.requests
        );
        note(Kind::RequestsFailing, message, "INFO errorstats at that node shows the errors");
    }
    if recent.failed_handshakes > FEW {
        let message = format!(
            "{} TLS handshakes with node {node} have failed in the last two minutes",
            recent.failed_handshakes
        );
        note(Kind::HandshakesFailing, message, "its log names the clients and the causes");
    }
    if let seconds @ UNRESOLVED_S.. = recent.oldest_unresolved_write_s {
        let message =
            format!("a causal or eventual write on node {node} has been unresolved for {seconds} s");
        note(
            Kind::WritesUnresolved,
            message,
            "restore its links or its disk, and do not rebuild or remove it meanwhile",
        );
    }
    if let Some(age_s @ ..=SLOW_READER_S) = recent.slow_reader_age_s {
        let message = format!(
            "{age_s} s ago, node {node} disconnected a client that did not read its replies or messages"
        );
        note(
            Kind::SlowReader,
            message,
            "its log names the client, and `omem` in CLIENT LIST shows others that are behind",
        );
    }
    if let Some(age_s @ ..=DIVERGENCE_S) = recent.divergence_age_s {
        let message = format!("{age_s} s ago, a replica on node {node} differed from another");
        note(Kind::ReplicasDiverged, message, "keep the logs, which name both nodes, and test their memory");
    }
    notes
}

fn restarts(survey: &Survey) -> Option<Finding> {
    let reported = survey.statuses.values().flat_map(|status| &status.process.incidents.restarting_nodes);
    let nodes: BTreeSet<u64> = reported.copied().collect();
    let message = format!("{} started more than three times in the last 20 minutes", node_list(&nodes));
    let action = "read the log before each start, and look for an out-of-memory kill in the kernel log";
    (!nodes.is_empty()).then(|| Kind::NodeRestarting.finding(nodes, message, action))
}

/// An archive that advances takes the place of backups.
fn backup(survey: &Survey) -> Option<Finding> {
    let processes = || survey.statuses.values().map(|status| &status.process);
    let backup_age_s = processes().filter_map(|process| process.backup_age_s).min()?;
    let age_s = processes().filter_map(|process| process.restorable_age_s).fold(backup_age_s, u64::min);
    (age_s > MAX_BACKUP_AGE_S).then(|| {
        let message = format!("the latest backup is {} hours old", age_s / 3_600);
        Kind::BackupOverdue.finding([], message, "check the job that runs `quartet backup`")
    })
}
