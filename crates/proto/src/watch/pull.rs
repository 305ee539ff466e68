//! The messages by which a worker gets the changes of a scope from a shard's leader.
//!
//! The leader holds a pull until it has something to report, and replies once. The worker repeats a
//! pull that gets no reply.

use super::{Scope, StoredChange};
use crate::hlc::Timestamp;
use crate::ids::Incarnation;
use serde::{Deserialize, Serialize};

/// Identifies the feed or probe of a worker that a pull belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PullId {
    /// The incarnation of the worker's node.
    pub incarnation: Incarnation,
    /// The number of the feed or probe.
    pub number: u64,
}

/// A request to a shard's leader. It also starts or renews the recording of the scope.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pull {
    /// The keys.
    pub scope: Scope,
    /// What to report.
    pub kind: PullKind,
}

/// What a pull asks for. Of two pulls with the same ID, the greater one is the newer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PullKind {
    /// The shard's present time.
    Present {
        /// Whether the leader must confirm its leadership first.
        is_linearizable: bool,
    },
    /// The next changes.
    Changes {
        /// The worker has all changes up to this time.
        after: Timestamp,
        /// The leader advances its safe time to this, and then replies even without changes.
        wanted: Option<Timestamp>,
        /// The approximate size of the reply.
        max_bytes: u32,
    },
}

/// The reply to a pull.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Pulled {
    /// The times that the history covers.
    Present {
        /// It has all changes after this time.
        complete_after: Timestamp,
        /// The safe time.
        up_to: Timestamp,
    },
    /// All changes between two times, in order.
    Changes {
        /// The time in the pull.
        after: Timestamp,
        /// The shard will have no other change up to this time.
        up_to: Timestamp,
        /// The changes.
        changes: Vec<StoredChange>,
    },
    /// The history lacks changes that the pull asked for.
    TooOld {
        /// It has all changes after this time.
        complete_after: Timestamp,
    },
}

impl Pulled {
    /// The approximate size in bytes.
    pub fn weight_bytes(&self) -> usize {
        match self {
            Pulled::Changes { changes, .. } => changes.iter().map(StoredChange::weight_bytes).sum(),
            Pulled::Present { .. } | Pulled::TooOld { .. } => 0,
        }
    }
}
