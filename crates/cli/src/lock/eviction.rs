//! Warns about a lock that the cluster may evict. Two commands could then run at once.

use crate::arguments::Lock;
use console::terminal::output;
use quartet_client::{Reply, blocking};
use std::os::unix::ffi::OsStrExt;

/// A user who may not read the settings gets no warning.
pub(super) fn warn_if_evictable(client: &blocking::Client, arguments: &Lock) {
    let setting = |name: &str| match client.execute(&["CONFIG", "GET", name]).ok()? {
        Reply::Array(mut pair) => pair.pop(),
        Reply::Map(mut pairs) => pairs.pop().map(|(_, value)| value),
        _ => None,
    };
    let words = |name: &str| match setting(name) {
        Some(Reply::Bulk(text)) => {
            text.split(|byte| *byte == b' ').filter(|it| !it.is_empty()).map(<[u8]>::to_vec).collect()
        }
        _ => Vec::new(),
    };
    if words("maxmemory-policy").iter().all(|policy| policy == b"noeviction") {
        return;
    }
    let prefixes = words("maxmemory-prefixes");
    let databases = words("maxmemory-databases");
    if prefixes.is_empty() && databases.is_empty()
        || prefixes.iter().any(|prefix| arguments.key.as_bytes().starts_with(prefix))
        || databases.contains(&arguments.database.number.to_string().into_bytes())
    {
        output::eprint(format_args!(
            "quartet: the eviction policy covers this lock's key, so a full node can end the lock; exclude the key with maxmemory-prefixes"
        ));
    }
}
