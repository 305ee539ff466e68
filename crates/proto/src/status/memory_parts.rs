//! What the memory that a limit counts is used for.

use crate::values::database::Database;
use serde::{Deserialize, Serialize};

/// The parts of the memory of a shard or a node, in bytes. Their sum is its `data_bytes`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemoryParts {
    /// The keys and values of each database.
    pub databases: [u64; Database::SELECTABLE],
    /// The scripts of `SCRIPT LOAD`, and function libraries.
    pub scripts: u64,
    /// Causal and eventual writes that are not yet resolved.
    pub unresolved_writes: u64,
    /// Earlier changes of keys, for resolving conflicts and for watches.
    pub histories: u64,
    /// The replies that are kept for idempotent writes.
    pub request_ids: u64,
    /// The access times for eviction, and values on their way between shards.
    pub other: u64,
}

impl MemoryParts {
    /// The sums of the parts of both.
    #[must_use]
    pub fn with(self, more: MemoryParts) -> MemoryParts {
        MemoryParts {
            databases: std::array::from_fn(|at| self.databases[at] + more.databases[at]),
            scripts: self.scripts + more.scripts,
            unresolved_writes: self.unresolved_writes + more.unresolved_writes,
            histories: self.histories + more.histories,
            request_ids: self.request_ids + more.request_ids,
            other: self.other + more.other,
        }
    }

    /// The keys and values of all databases.
    pub fn in_databases(&self) -> u64 {
        self.databases.iter().sum()
    }

    /// The parts that are not empty, with their names for users, the largest first.
    pub fn by_size(&self) -> Vec<(String, u64)> {
        let databases =
            self.databases.iter().enumerate().map(|(at, bytes)| (format!("database {at}"), *bytes));
        let rest = [
            ("scripts", self.scripts),
            ("unresolved writes", self.unresolved_writes),
            ("histories", self.histories),
            ("request IDs", self.request_ids),
            ("other uses", self.other),
        ];
        let mut parts: Vec<(String, u64)> =
            databases.chain(rest.map(|(name, bytes)| (name.to_owned(), bytes))).collect();
        parts.retain(|(_, bytes)| *bytes > 0);
        parts.sort_by_key(|(_, bytes)| std::cmp::Reverse(*bytes));
        parts
    }
}
