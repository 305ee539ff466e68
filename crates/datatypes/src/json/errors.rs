//! The errors that depend on a document. Replicas store the replies of writes, so these texts must
//! not change.

use super::node::Node;
use proto::values::json::Path;
use proto::values::reply::Reply;

pub(super) fn missing_key() -> Reply {
    Reply::error("ERR could not perform this operation on a key that doesn't exist")
}

pub(super) fn not_at_root() -> Reply {
    Reply::error("ERR new objects must be created at the root")
}

pub(super) fn out_of_bounds() -> Reply {
    Reply::error("ERR index out of bounds")
}

pub(super) fn out_of_range() -> Reply {
    Reply::error("ERR the result is out of the range of a 64-bit integer or a double")
}

pub(super) fn missing_path(path: &Path) -> Reply {
    let text = String::from_utf8_lossy(&path.text).replace(char::is_control, " ");
    Reply::error(format!("ERR Path '{text}' does not exist"))
}

/// The error for a path whose first match is missing, or does not have the expected type.
pub(super) fn mismatch(path: &Path, found: Option<&Node<'_>>, expected: &str) -> Reply {
    let Some(found) = found else { return missing_path(path) };
    let found = found.kind().name();
    Reply::error(format!("WRONGTYPE wrong type of path value - expected {expected} but found {found}"))
}
