//! Encryption, logins and the audit log (`docs/operations/security.md`).
//!
//! * `tls`: certificates, their reload, and the handshakes of clients.
//! * `users`: the node's users, logins and `ACL LOG`. `proto::acl` decides what a user may do.
//! * `audit`: the audit log. `scripts`: records what scripts were denied.
//! * `status`: this node's part of `QUARTET STATUS`, from which `doctor` derives its findings.
//!
//! `links` encrypts the connections between nodes.

pub(crate) mod audit;
pub(crate) mod scripts;
mod status;
pub(crate) mod tls;
pub(crate) mod users;

pub(crate) use status::SecurityStatus;

use crate::config::Config;
use crate::error::ServerError;
use audit::AuditLog;
use observe::metrics::Metrics;
use proto::ids::NodeId;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use users::NodeUsers;

/// The security state that all threads of a node share.
#[derive(Debug)]
pub(crate) struct Security {
    pub users: Arc<NodeUsers>,
    pub audit: AuditLog,
    pub certificates: Arc<tls::Certificates>,
    /// Whether the client ports accept connections from other machines.
    is_exposed: bool,
    /// The linked members that were started with a password.
    protected_peers: Mutex<Vec<NodeId>>,
    metrics: Arc<Metrics>,
}

impl Security {
    /// Loads the certificates and opens the audit log.
    pub(crate) fn start(
        config: &Config,
        is_exposed: bool,
        metrics: &Arc<Metrics>,
    ) -> Result<Arc<Security>, ServerError> {
        let (password, admin_password) = (config.password.as_deref(), config.admin_password.as_deref());
        let users = Arc::new(NodeUsers::new(password, admin_password, config.client_auth));
        Ok(Arc::new(Security {
            users: users.clone(),
            certificates: tls::Certificates::start(config, metrics, move || users.recheck_connections())?,
            audit: AuditLog::start(config.audit_log.as_deref(), config.audit_log_bytes, metrics)?,
            is_exposed,
            protected_peers: Mutex::default(),
            metrics: metrics.clone(),
        }))
    }

    /// Handles SIGHUP. Returns whether there is anything to reload.
    pub(crate) fn reload(&self) -> bool {
        let has_files = self.certificates.reload_now() || self.audit.is_on();
        if has_files {
            tracing::info!("SIGHUP: reloading the TLS files and reopening the audit log, if any");
            self.audit.reopen();
        }
        has_files
    }
}

/// Ignores poisoning: no critical section leaves its data inconsistent.
pub(crate) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
