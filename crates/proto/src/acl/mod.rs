//! Users and their permissions, in the ACL language of Redis.
//!
//! * `user`: a user's login and rules. `selector`: one set of commands, keys, channels and
//!   databases. `rule`: errors, and rules without their passwords. `file`: ACL files.
//! * `check`: [`Rights::check`], which decides access for every frontend and for scripts.
//! * `visibility`: hides the names of keys that a user may not read.
//!
//! The cluster stores a user as the rules that [`User::rules`] returns (`metadata::users`).
//!
//! Invariant: a password exists only as its SHA-256 digest, and no error or `Debug` output contains
//! either.

mod check;
pub mod file;
mod rule;
mod selector;
mod user;
mod visibility;
mod watches;

pub use check::{Denial, Rights};
pub use rule::{RuleError, redact};
pub use selector::Selector;
pub use user::{User, check_name, exceeded_limit};
pub use watches::WatchRights;

use crate::limits::{MAX_CLIENT_NAME_BYTES, MAX_USER_NAME_BYTES};
use crate::log::entry::ClientRequestId;

/// The user of connections that do not name one.
pub const DEFAULT_USER: &str = "default";

/// Moves a request ID into a user's own namespace, so that no other user can get its reply or
/// suppress its write.
///
/// The IDs of the default user stay as they are, as in earlier releases. All others become longer
/// than any that a client can send.
pub fn scope_request_id(user: &str, id: &mut ClientRequestId) {
    const PREFIX_BYTES: usize = MAX_USER_NAME_BYTES;
    const _: () = assert!(PREFIX_BYTES >= MAX_CLIENT_NAME_BYTES);
    if user != DEFAULT_USER {
        let mut scoped = user.as_bytes().to_vec();
        scoped.resize(PREFIX_BYTES, 0);
        scoped.extend_from_slice(&id.client);
        id.client = scoped.into();
    }
}

#[cfg(test)]
mod tests;
