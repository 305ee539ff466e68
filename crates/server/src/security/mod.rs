//! Encryption and the audit log (`docs/operations/security.md`).
//!
//! * `tls`: certificates, their reload, and the handshakes of clients.
//! * `audit`: the audit log.
//! * `status`: this node's part of `QUARTET STATUS`, from which `doctor` derives its findings.
//!
//! `links` encrypts the connections between nodes. `resp::security` has the users and logins.

pub(crate) mod audit;
mod status;
pub(crate) mod tls;

use crate::host::ProcessHost;
use std::sync::{Mutex, MutexGuard, PoisonError};

impl ProcessHost {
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
