//! Checks of passwords, certificates and the audit log.

use super::finding::{Finding, Kind, node_list};
use super::survey::Survey;
use proto::status::{CertificateStatus, Status};
use std::collections::BTreeSet;

const DAY_S: i64 = 86_400;
/// A certificate is reported this long before it expires, or in the last fifth of its lifetime if
/// that is shorter. Automatic renewals happen earlier.
const WARNING_PERIOD_S: i64 = 14 * DAY_S;

pub(super) fn check(survey: &Survey, found: &mut Vec<Finding>) {
    passwords(survey, found);
    revocations(survey, found);
    for status in survey.statuses.values() {
        found.extend(
            status.security.certificates.iter().filter_map(|certificate| expiry(status.node, certificate)),
        );
        if status.security.audit_log_failing {
            let message = format!("node {} cannot write its audit log, and drops the records", status.node);
            found.push(Kind::AuditLogFailing.finding(
                [status.node],
                message,
                "free space on that disk; the node's log has the error",
            ));
        }
        for warning in &status.security.certificate_warnings {
            let message =
                format!("clients may reject node {}, or it may reject them: {warning}", status.node);
            found.push(Kind::CertificateUnusable.finding([status.node], message, "replace the file"));
        }
        for error in &status.security.certificate_errors {
            let message = format!("node {} keeps its previous TLS files: {error}", status.node);
            found.push(Kind::CertificateRejected.finding(
                [status.node],
                message,
                "correct the file before the node restarts",
            ));
        }
    }
}

fn passwords(survey: &Survey, found: &mut Vec<Finding>) {
    let with = |has_password| {
        survey.statuses.values().filter(move |status| status.security.has_password == Some(has_password))
    };
    let open: Vec<u64> = with(false).map(|status| status.node).collect();
    let peers = with(false).flat_map(|status| status.security.protected_peers.iter().copied());
    let protected: BTreeSet<u64> = with(true).map(|status| status.node).chain(peers).collect();
    if !protected.is_empty() && !open.is_empty() {
        let message = format!(
            "any client can read and write all keys through {}: a password is set only on {}",
            node_list(&open),
            node_list(&protected)
        );
        let action = "restart the unprotected nodes with the same password (--requirepass-file)";
        found.push(Kind::PasswordMissing.finding(open, message, action));
    }
    let with_ca: Vec<u64> =
        with(false).filter(|status| status.security.has_client_ca).map(|status| status.node).collect();
    if !with_ca.is_empty() {
        let message = format!(
            "on {}, a client without a certificate, or with that of a deleted user, is `default` without a password",
            node_list(&with_ca)
        );
        let action = "start the nodes with --tls-client-auth certificate, or disable the user `default`";
        found.push(Kind::CertificateNotRequired.finding(with_ca, message, action));
    }
    let ignoring: Vec<u64> =
        survey.statuses.values().filter(|it| it.security.ignores_password_file).map(|it| it.node).collect();
    if !ignoring.is_empty() {
        let message = format!(
            "the password file of {} has no effect: the cluster stores the user `default` with another password",
            node_list(&ignoring)
        );
        let action = "set the intended password with ACL SETUSER default, or update the file and restart";
        found.push(Kind::PasswordFileIgnored.finding(ignoring, message, action));
    }
    let exposed_with = |refuses: bool| -> Vec<u64> {
        let is_match = |it: &&Status| it.security.exposed && it.security.refuses_open_logins == refuses;
        with(false).filter(is_match).map(|status| status.node).collect()
    };
    let denying = exposed_with(true);
    if !denying.is_empty() {
        let message = format!(
            "the user `default` has no password, so other machines cannot use it on {}, which could not restart either",
            node_list(&denying)
        );
        let action = "set a password with ACL SETUSER default, or restart with --allow-open to give any client full access";
        found.push(Kind::ClientsDenied.finding(denying, message, action));
    }
    let exposed = exposed_with(false);
    if !exposed.is_empty() {
        let message = format!("other machines can connect to {} without a password", node_list(&exposed));
        let action =
            "set a password for the user `default` (--requirepass-file or ACL SETUSER), or disable that user";
        found.push(Kind::OpenToNetwork.finding(exposed, message, action));
    }
}

fn revocations(survey: &Survey, found: &mut Vec<Finding>) {
    let reported = survey.statuses.values().flat_map(|status| status.outdated_users_on.iter().copied());
    let outdated: BTreeSet<u64> = reported.collect();
    if !outdated.is_empty() {
        let message = format!(
            "the latest change of users has not reached {}, where revoked users may still log in",
            node_list(&outdated)
        );
        let action = "reconnect or stop those nodes, or run QUARTET BLOCK USER on each";
        found.push(Kind::UsersOutdated.finding(outdated, message, action));
    }
    for status in survey.statuses.values().filter(|status| !status.security.blocked_users.is_empty()) {
        let names = proto::values::printable::escape(&status.security.blocked_users.join(", ")).to_string();
        let message = format!("only node {} blocks these users: {names}", status.node);
        let action = "disable them on all nodes with ACL SETUSER NAME off, or run QUARTET UNBLOCK NAME there";
        found.push(Kind::UserBlocked.finding([status.node], message, action));
    }
}

fn expiry(
    node: u64,
    CertificateStatus { option, expires_in_s, lifetime_s, .. }: &CertificateStatus,
) -> Option<Finding> {
    let (kind, when) = match *expires_in_s {
        ..=0 => (Kind::CertificateExpired, "has expired".to_owned()),
        left if left > WARNING_PERIOD_S.min(lifetime_s / 5) => return None,
        left if left >= 2 * DAY_S => (Kind::CertificateExpiring, format!("expires in {} days", left / DAY_S)),
        left => (Kind::CertificateExpiring, format!("expires in {} minutes", left / 60)),
    };
    let message = format!("the certificate of --{option} on node {node} {when}");
    Some(kind.finding([node], message, "replace the file; the node reloads it without a restart"))
}
