//! The metrics about TLS, logins and the audit log.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Registry, Unit};

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct CertificateLabels {
    option: String,
}

/// A part of [`Metrics`](crate::metrics::Metrics).
#[derive(Debug, Default)]
pub struct SecurityMetrics {
    /// Open client connections without TLS.
    pub plaintext_clients: Gauge,
    /// Failed TLS handshakes of clients.
    pub tls_handshake_failures: Counter,
    /// Changed TLS files that were rejected.
    pub tls_reload_failures: Counter,
    /// Failed logins.
    pub login_failures: Counter,
    /// Commands that a user was not allowed to run.
    pub denied: Counter,
    /// Records that are missing from the audit log.
    pub audit_dropped: Counter,
    certificate_expiry: Family<CertificateLabels, Gauge>,
}

impl SecurityMetrics {
    pub(crate) fn register(&self, r: &mut Registry) {
        let help = "Open Redis and HTTP client connections without TLS";
        r.register("plaintext_clients", help, self.plaintext_clients.clone());
        let help = "TLS handshakes of clients that failed or timed out";
        r.register("tls_handshake_failures", help, self.tls_handshake_failures.clone());
        let help = "Times that changed TLS files were invalid, so that the node kept the previous ones";
        r.register("tls_reload_failures", help, self.tls_reload_failures.clone());
        let help = "Unix time at which the certificate or CA bundle of the command-line `option` expires";
        r.register_with_unit(
            "certificate_expiry_timestamp",
            help,
            Unit::Seconds,
            self.certificate_expiry.clone(),
        );
        r.register(
            "login_failures",
            "Logins with a wrong user, password or certificate",
            self.login_failures.clone(),
        );
        r.register(
            "acl_denials",
            "Commands and HTTP requests that their user may not run",
            self.denied.clone(),
        );
        let help = "Audit records that were dropped because the file was too slow or not writable";
        r.register("audit_records_dropped", help, self.audit_dropped.clone());
    }

    /// Sets when the file of a command-line option expires, in seconds since the Unix epoch.
    pub fn certificate_expiry(&self, option: String, at: i64) {
        self.certificate_expiry.get_or_create(&CertificateLabels { option }).set(at);
    }
}
