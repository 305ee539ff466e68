//! Reports how well this node is protected, for its status.

use crate::config::TlsMode;
use crate::host::ProcessHost;
use proto::status::SecurityStatus;
use resp::security::Security;

impl ProcessHost {
    pub(crate) fn security_status(&self, security: &Security) -> SecurityStatus {
        let (certificates, certificate_errors) = self.certificates.status();
        SecurityStatus {
            has_password: Some(!security.users.table().is_open()),
            exposed: security.options.is_exposed,
            refuses_open_logins: security.refuses_open_logins(),
            protected_peers: security.better_protected_peers().iter().map(|peer| peer.0).collect(),
            has_client_ca: self.certificates.has_client_ca(),
            ignores_password_file: security.users.ignores_password_file(),
            blocked_users: security.users.blocked(),
            tls: match self.certificates.client_mode() {
                None => "off",
                Some(TlsMode::Optional) => "optional",
                Some(TlsMode::Required) => "required",
            }
            .to_owned(),
            certificates,
            certificate_errors,
            certificate_warnings: self.certificates.warnings(),
            audit_log_failing: self.audit.is_failing(),
        }
    }
}
