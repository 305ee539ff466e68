//! Users, logins and audit records (`docs/operations/security.md`). The driver has TLS and the
//! audit file.
//!
//! * `users`: the node's users, logins and `ACL LOG`. `proto::acl` decides what a user may do.
//! * `audit`: the records of the audit log. `scripts`: records what scripts were denied.
//! * `secrets`: which arguments of a command no log or listing may show.
//! * `certificate`: what a connection knows about its client's certificate.

pub(crate) mod audit;
mod certificate;
pub(crate) mod scripts;
pub(crate) mod secrets;
pub(crate) mod users;

pub use audit::{Audit, Event, Record};
pub use certificate::{Certificate, ClientAuth, ClientCertificate};
pub use users::log::Context;
pub use users::{Account, DENIED, LOCKED, LoginError, NodeUsers, UserTable, UsersPhase};

use crate::Host;
use crate::lock::{Mutex, locked};
use observe::metrics::Metrics;
use proto::ids::NodeId;
use std::sync::Arc;
use users::backoff::Backoff;

/// How the driver has set a node up.
#[derive(Clone, Copy, Debug, Default)]
pub struct SecurityOptions {
    /// Whether the client ports accept connections from other machines.
    pub is_exposed: bool,
    /// Whether those may be served without a password.
    pub allows_open: bool,
    /// Whether clients can present certificates.
    pub has_client_ca: bool,
    /// Whether [`Host::audit`] gets records.
    pub is_audited: bool,
}

/// The security state that all threads of a node share.
#[derive(Debug)]
pub struct Security {
    /// The users.
    pub users: Arc<NodeUsers>,
    /// The audit log.
    pub audit: Audit,
    /// What it was created with.
    pub options: SecurityOptions,
    pub(crate) host: Arc<dyn Host>,
    backoff: Mutex<Backoff>,
    /// The linked members that were started with a password.
    protected_peers: Mutex<Vec<NodeId>>,
    metrics: Arc<Metrics>,
}

impl Security {
    /// The state of a node at which no client has logged in yet.
    pub fn new(
        users: Arc<NodeUsers>,
        options: SecurityOptions,
        host: Arc<dyn Host>,
        metrics: Arc<Metrics>,
    ) -> Arc<Security> {
        let audit = Audit(options.is_audited.then(|| host.clone()));
        let backoff = Mutex::new(Backoff::new(host.random()));
        Arc::new(Security {
            users,
            audit,
            options,
            host,
            backoff,
            protected_peers: Mutex::default(),
            metrics,
        })
    }

    /// The linked members that have a password, if this node has none.
    pub fn better_protected_peers(&self) -> Vec<NodeId> {
        if self.users.table().is_open() { locked(&self.protected_peers).clone() } else { Vec::new() }
    }

    /// Records which linked members were started with a password.
    pub fn set_protected_peers(&self, peers: Vec<NodeId>) {
        let had_none = std::mem::replace(&mut *locked(&self.protected_peers), peers).is_empty();
        if let (true, Some(peer)) = (had_none, self.better_protected_peers().first()) {
            tracing::warn!(
                "this node has no password, but node {peer} has one: any client can read and write all keys through this node; restart it with the same --requirepass-file"
            );
        }
    }
}
