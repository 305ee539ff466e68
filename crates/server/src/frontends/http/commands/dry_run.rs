//! `/redis/dry-run`: whether the caller may run each command.
//!
//! Unlike `ACL DRYRUN`, it needs no permission, because it reports only on the caller. Nothing runs
//! and no denial is recorded, so a client can offer only what its user may do.

use super::body::Commands;
use bytes::Bytes;
use proto::acl::User;
use proto::commands::resolve;
use proto::values::database::Database;
use proto::values::reply::Reply;
use serde_json::{Value, json};

/// The response, in the shape of a pipeline's.
pub(super) fn body(user: &User, commands: &Commands, database: Database) -> Vec<u8> {
    let outcome = |argv| match check(user, argv, database) {
        Ok(()) => json!({ "result": "OK" }),
        Err(error) => json!({ "error": error }),
    };
    commands.valid().map(outcome).collect::<Value>().to_string().into_bytes()
}

fn check(user: &User, argv: &[Bytes], database: Database) -> Result<(), String> {
    let row = resolve(argv).map_err(|reply| match reply {
        Reply::Error(text) | Reply::Abort(text) => text.to_string(),
        _ => "ERR unknown command".to_owned(),
    })?;
    user.rights.check(row, argv, database).map_err(|denial| format!("NOPERM {}", denial.message(user.name())))
}
