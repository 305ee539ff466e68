//! The scripts that the queued EVALs of a transaction carry.
//!
//! The node caches them only at EXEC, but a later EVALSHA or SCRIPT EXISTS of the same transaction
//! must already find them. ioredis relies on that: it sends each script once on a connection, and
//! its name from then on.
//!
//! Sources are hashed only when a name is not in the cache, and each at most once. The limits of a
//! transaction bound their number.

use super::transactions::QueuedLine;
use bytes::Bytes;
use std::collections::BTreeMap;

/// An index of one transaction's lines.
#[derive(Debug, Default)]
pub(super) struct QueuedScripts {
    by_name: BTreeMap<Bytes, Bytes>,
    /// The number of lines that are in the index.
    indexed: usize,
}

impl QueuedScripts {
    /// The source with this SHA-1, in lower case. `lines` may only grow between calls.
    pub(super) fn find(&mut self, lines: &[QueuedLine], name: &[u8]) -> Option<Bytes> {
        for line in lines[self.indexed..].iter().filter(|line| matches!(line.row.name, "eval" | "eval_ro")) {
            let source = &line.argv[1];
            self.by_name.insert(scripts::sha1_hex(source).into(), source.clone());
        }
        self.indexed = lines.len();
        self.by_name.get(name).cloned()
    }
}
