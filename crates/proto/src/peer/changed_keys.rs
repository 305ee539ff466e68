//! Messages by which a node without a replica of a shard learns which keys change there, so that it
//! can invalidate client-side caches.
//!
//! The node polls any replica of the shard for the keys that changed after the newest change it has
//! seen. All replicas apply the same entries at the same commit timestamps, so it can poll a
//! different one each time.

use crate::hlc::Timestamp;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// A poll or its reply. Duplicates are harmless: `after` identifies the changes that the receiver
/// already has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChangedKeysStep {
    /// Requests the keys that changed after this time.
    Wanted {
        /// The safe time up to which the sender has all changes.
        after: Timestamp,
    },
    /// A replica's reply.
    Reply {
        /// The requested time, or a later one if the replica's history does not reach back that
        /// far. In that case any key may have changed in between.
        after: Timestamp,
        /// The replica's safe time.
        up_to: Timestamp,
        /// The changes, in order.
        changes: Vec<Change>,
    },
}

/// A change of the state at a commit timestamp.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// The commit timestamp.
    pub at: Timestamp,
    /// The key. `None` means any number of keys.
    pub key: Option<Bytes>,
    /// What has changed it.
    pub cause: Cause,
}

/// The cause of a change. Before protocol version 13 this was a flag for expiry, and the first two
/// variants have its encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cause {
    /// A client's write.
    Write,
    /// The key has expired.
    Expiry,
    /// The writes of the batch that was committed at this time.
    Batch(Timestamp),
}

/// The keys that entries have changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Touched {
    /// Keys that were written.
    pub keys: Vec<Bytes>,
    /// Keys that expired or were evicted.
    pub expired: Vec<Bytes>,
    /// Whether any other key may have changed too.
    pub is_everything: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_has_the_encoding_of_the_flag_of_earlier_versions() {
        assert_eq!(postcard::to_vec(&[Cause::Write, Cause::Expiry]), postcard::to_vec(&[false, true]));
    }
}
