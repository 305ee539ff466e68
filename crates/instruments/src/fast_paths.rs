//! Switches for the fast paths, so that tests can compare each with its general path.
//!
//! A path can be turned off only with the feature `marks`, which the simulator
//! enables. Otherwise [`FastPaths::has`] is always true, so a release binary has no branch for it.

/// A shortcut that must behave like the general path that it bypasses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FastPath {
    /// Appends and acknowledgements bypass the Raft library (`consensus::replication`).
    SteadyReplication,
    /// Plain requests need no plan (`coordinator::life_cycle::short_path`).
    ShortPath,
    /// Reads that need not wait bypass the coordinator and the queues (`node::direct_reads`), and
    /// those of several shards travel in bundles (`coordinator::bundled_reads`).
    DirectReads,
    /// SETs on the short path share a log entry (`coordinator::write_channel`).
    MergedSets,
}

impl FastPath {
    /// All of them.
    pub const ALL: [FastPath; 4] =
        [FastPath::SteadyReplication, FastPath::ShortPath, FastPath::DirectReads, FastPath::MergedSets];
}

/// The fast paths that a core may take. The default is all of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FastPaths {
    /// One bit for each path that is turned off.
    off: u8,
}

impl FastPaths {
    /// Returns these paths with `path` turned off.
    #[cfg(feature = "marks")]
    #[must_use]
    pub fn without(self, path: FastPath) -> FastPaths {
        FastPaths { off: self.off | 1 << path as u8 }
    }

    /// Whether this path may be taken.
    #[inline(always)]
    pub fn has(self, path: FastPath) -> bool {
        !cfg!(feature = "marks") || self.off & 1 << path as u8 == 0
    }
}
