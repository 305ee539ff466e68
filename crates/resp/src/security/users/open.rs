//! Open users: those that are enabled and need no password, as `default` is at first.
//!
//! Being such a user proves nothing, so only clients on loopback can be one, unless the node has
//! `--allow-open`. Other clients stay connected, and can log in with a password or a certificate.
//!
//! The rule applies when a connection gets its user. One that has logged in with a password stays
//! logged in if its user then loses that password, so it can undo the change.

use super::{Account, NodeUsers, UserTable};
use crate::Peer;
use crate::security::{ClientAuth, Security};
use core::net::IpAddr;
use metadata::users::Users;
use std::sync::Arc;

/// The error for a client on another machine that would be an open user.
pub const DENIED: &str = "DENIED without a password, this node serves only clients on loopback; log in as a user that has one, set one (--requirepass-file or ACL SETUSER), or restart the node with --allow-open";

impl UserTable {
    /// The users that a client can be without a password or a certificate.
    pub fn open_users(&self) -> Vec<String> {
        if self.client_auth != ClientAuth::Optional {
            return Vec::new();
        }
        let open = self.accounts().filter(|account| account.user.is_open());
        open.map(|account| account.user.name().to_owned()).collect()
    }
}

impl NodeUsers {
    /// The table that a node with these options has once it has loaded the cluster's users.
    pub fn into_table(self, stored: &Arc<Users>) -> Arc<UserTable> {
        self.replace(Some(stored), false);
        self.table()
    }
}

impl Security {
    /// Whether a client at this address may be an open user.
    pub fn admits_open_login(&self, address: IpAddr) -> bool {
        self.options.allows_open || address.to_canonical().is_loopback()
    }

    /// Whether other machines can connect, but not be open users.
    pub fn refuses_open_logins(&self) -> bool {
        self.options.is_exposed && !self.options.allows_open
    }

    /// The user of a client that has not logged in, if there is one.
    pub(crate) fn anonymous(&self, peer: &Peer) -> Option<Arc<Account>> {
        if !self.admits_open_login(peer.remote.ip()) {
            return None;
        }
        self.users.table().anonymous(peer.certificate.names())
    }

    /// Whether only its address keeps a client that has not logged in from being `default`.
    pub(crate) fn denies_anonymous(&self, peer: &Peer) -> bool {
        !self.admits_open_login(peer.remote.ip()) && self.users.table().is_open()
    }

    /// Logs a warning if other machines can connect, and `default` needs no password.
    pub(super) fn warn_if_open(&self) {
        if !self.options.is_exposed || !self.users.table().is_open() {
            return;
        }
        if self.options.allows_open {
            tracing::warn!(
                "listening beyond loopback without a password (--allow-open): any client that reaches this node can read and delete all data and use /admin; set one with --requirepass-file or QUARTET_REQUIREPASS"
            );
        } else {
            tracing::warn!(
                "the user `default` needs no password, so clients on other machines are rejected unless they log in as another user; set a password with ACL SETUSER default"
            );
        }
    }
}
