//! Reports how well this node is protected: in its status, and in its log when it is open.

use super::{Security, locked};
use crate::config::TlsMode;
use proto::ids::NodeId;
use serde::Serialize;

/// The fields that the status gets.
#[derive(Debug, Serialize)]
pub(crate) struct SecurityStatus {
    /// Whether clients must log in.
    has_password: bool,
    /// Whether the client ports accept connections from other machines.
    exposed: bool,
    /// If clients need not log in here: the members that have a password.
    protected_peers: Vec<NodeId>,
    /// Whether clients can present certificates.
    has_client_ca: bool,
    /// Whether the stored user `default` lacks the password of `--requirepass-file`.
    ignores_password_file: bool,
    /// The users of `QUARTET BLOCK`.
    blocked_users: Vec<String>,
    /// `off`, `optional` or `required`.
    tls: &'static str,
    /// The files in use.
    certificates: Vec<super::tls::CertificateStatus>,
    /// Why the files on disk differ from those in use.
    certificate_errors: Vec<String>,
    /// Why some clients reject the files in use.
    certificate_warnings: Vec<String>,
    /// Whether the latest write to the audit log failed.
    audit_log_failing: bool,
}

impl Security {
    pub(crate) fn status(&self) -> SecurityStatus {
        let (certificates, certificate_errors) = self.certificates.status();
        SecurityStatus {
            has_password: !self.users.table().is_open(),
            exposed: self.is_exposed,
            protected_peers: self.better_protected_peers(),
            has_client_ca: self.certificates.has_client_ca(),
            ignores_password_file: self.users.ignores_password_file(),
            blocked_users: self.users.blocked(),
            tls: match self.certificates.client_mode() {
                None => "off",
                Some(TlsMode::Optional) => "optional",
                Some(TlsMode::Required) => "required",
            },
            certificates,
            certificate_errors,
            certificate_warnings: self.certificates.warnings(),
            audit_log_failing: self.audit.is_failing(),
        }
    }

    /// Once the cluster stores the default user, the options of the nodes no longer matter.
    pub(crate) fn better_protected_peers(&self) -> Vec<NodeId> {
        let table = self.users.table();
        if table.is_open() && !table.stores_default() {
            locked(&self.protected_peers).clone()
        } else {
            Vec::new()
        }
    }

    /// Records which linked members were started with a password.
    pub(crate) fn set_protected_peers(&self, peers: Vec<NodeId>) {
        let had_none = std::mem::replace(&mut *locked(&self.protected_peers), peers).is_empty();
        if let (true, Some(peer)) = (had_none, self.better_protected_peers().first()) {
            tracing::warn!(
                "this node has no password, but node {peer} has one: any client can read and write all keys through this node; restart it with the same --requirepass-file"
            );
        }
    }

    /// Logs a warning if any client on the network can log in.
    pub(crate) fn warn_if_open(&self) {
        if self.is_exposed && self.users.table().is_open() {
            tracing::warn!(
                "listening beyond loopback without a password: any client that reaches this node can read and delete all data and use /admin; set one with --requirepass-file or QUARTET_REQUIREPASS"
            );
        }
    }
}
