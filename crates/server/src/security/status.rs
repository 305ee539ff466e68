//! Reports how well this node is protected, for its status.

use crate::config::TlsMode;
use crate::host::ProcessHost;
use proto::ids::NodeId;
use resp::security::Security;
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

impl ProcessHost {
    pub(crate) fn security_status(&self, security: &Security) -> SecurityStatus {
        let (certificates, certificate_errors) = self.certificates.status();
        SecurityStatus {
            has_password: !security.users.table().is_open(),
            exposed: security.options.is_exposed,
            protected_peers: security.better_protected_peers(),
            has_client_ca: self.certificates.has_client_ca(),
            ignores_password_file: security.users.ignores_password_file(),
            blocked_users: security.users.blocked(),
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
}
