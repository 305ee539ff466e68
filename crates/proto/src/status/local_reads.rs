//! The figures of a node's read leases.

use serde::{Deserialize, Serialize};

/// What a node has done as a holder of read leases, and as a leader that grants them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocalReadsStatus {
    /// The shards for which it holds a lease.
    pub leases: u64,
    /// The linearizable reads that it has served under one.
    pub served: u64,
    /// Those that went to the leader although this node follows their shard.
    pub forwarded: ForwardedReads,
    /// The nodes that have asked it for leases.
    pub holders: Vec<HolderStatus>,
}

/// Counts of reads, by the reason for which a follower did not serve them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForwardedReads {
    /// It had no lease.
    pub no_lease: u64,
    /// A write of the key was in progress.
    pub write: u64,
    /// The key may have expired.
    pub expiry: u64,
    /// The read was large, or had to wait for a lock or for its own connection or session.
    pub other: u64,
}

/// A node that asks for leases, as the leader sees it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HolderStatus {
    /// Its ID.
    pub node: u64,
    /// For how long commits have waited for it, summed over the shards.
    pub waited_us: u64,
    /// For how much longer it gets no lease, because it has delayed writes.
    pub refused_ms: u64,
}

impl LocalReadsStatus {
    /// Adds the figures of another worker.
    pub fn add(&mut self, other: &LocalReadsStatus) {
        self.leases += other.leases;
        self.served += other.served;
        self.forwarded.no_lease += other.forwarded.no_lease;
        self.forwarded.write += other.forwarded.write;
        self.forwarded.expiry += other.forwarded.expiry;
        self.forwarded.other += other.forwarded.other;
        for holder in &other.holders {
            match self.holders.binary_search_by_key(&holder.node, |known| known.node) {
                Ok(at) => {
                    let known = &mut self.holders[at];
                    known.waited_us += holder.waited_us;
                    known.refused_ms = known.refused_ms.max(holder.refused_ms);
                }
                Err(at) => self.holders.insert(at, *holder),
            }
        }
    }
}
