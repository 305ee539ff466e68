//! The messages by which a worker gets the changes of a scope from a shard's leader.
//!
//! The leader holds a pull until it has something to report, and replies once. The worker repeats a
//! pull that gets no reply.

use super::{Scope, StoredChange};
use crate::hlc::Timestamp;
use crate::ids::Incarnation;
use crate::peer::versions::Retired;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Identifies the puller or probe of a worker that a pull belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PullId {
    /// The incarnation of the worker's node.
    pub incarnation: Incarnation,
    /// The number of the puller or probe.
    pub number: u64,
}

/// A request to a shard's leader. It also starts or renews the recording of the scope, unless its
/// kind ignores the scope.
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
    /// Keeps the position of a variant that no peer sends.
    Retired(Retired),
    /// The next changes. The reply may end within a commit time.
    Page {
        /// The worker has all changes up to this time.
        after: Timestamp,
        /// It also has this many of the next commit time.
        skip: u64,
        /// The leader advances its safe time to this, and then replies even without changes.
        wanted: Option<Timestamp>,
        /// The reply ends with the commit time at which it reaches this size.
        max_bytes: u32,
    },
    /// The keys that change under any recorded scope. It ignores the scope.
    Keys {
        /// The worker knows all keys that have changed up to this time.
        after: Timestamp,
        /// The leader advances its time to this, and then replies even without keys.
        wanted: Option<Timestamp>,
    },
    /// The time of the shard's last entry. It ignores the scope.
    Time,
}

impl PullKind {
    /// The time that the leader should reach.
    pub fn wanted(self) -> Option<Timestamp> {
        match self {
            PullKind::Page { wanted, .. } | PullKind::Keys { wanted, .. } => wanted,
            PullKind::Present { .. } | PullKind::Retired(_) | PullKind::Time => None,
        }
    }

    /// Whether the leader holds it for a while if nothing changes.
    pub fn is_held(self) -> bool {
        !matches!(self, PullKind::Present { .. } | PullKind::Time) && self.wanted().is_none()
    }
}

/// The changes that follow a position, in order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// The time in the pull.
    pub after: Timestamp,
    /// The number in the pull.
    pub skip: u64,
    /// The shard will have no other change up to this time.
    pub up_to: Timestamp,
    /// Those after `up_to` are the beginning of the next commit time.
    pub changes: Vec<StoredChange>,
    /// When the scope's recording was last renewed.
    pub renewed_ms: Option<u64>,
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
    /// Keeps the position of a variant that no peer sends.
    Retired(Retired),
    /// The history lacks changes that the pull asked for.
    TooOld {
        /// It has all changes after this time.
        complete_after: Timestamp,
    },
    /// The reply to `PullKind::Page`.
    Page(Page),
    /// The recorded keys that were changed between two times, or are locked.
    Keys {
        /// The time in the pull.
        after: Timestamp,
        /// No other recorded key changes up to this time.
        up_to: Timestamp,
        /// `None` if the leader cannot list them.
        keys: Option<Vec<Bytes>>,
        /// All their changes, if those are small and no key is locked. Otherwise none.
        changes: Vec<StoredChange>,
    },
}

impl Pulled {
    /// The approximate size in bytes.
    pub fn weight_bytes(&self) -> usize {
        match self {
            Pulled::Page(Page { changes, .. }) => changes.iter().map(StoredChange::weight_bytes).sum(),
            Pulled::Keys { keys, changes, .. } => {
                let keys = keys.iter().flatten().map(|key| 4 + key.len());
                keys.chain(changes.iter().map(StoredChange::weight_bytes)).sum()
            }
            Pulled::Present { .. } | Pulled::Retired(_) | Pulled::TooOld { .. } => 0,
        }
    }
}
