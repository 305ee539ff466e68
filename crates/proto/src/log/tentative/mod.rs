//! Tentative writes: causal or eventual writes that the shard's log has not resolved yet
//! (`docs/internals/arbitration.md`, *Arbitration*).
//!
//! The replica that accepts such a write is its *origin*. It numbers its writes in one sequence for
//! all shards. So an origin and a number, a *dot*, identify that write and all earlier writes of
//! the origin. The unresolved writes on which a session, a token or a key depends are a set of
//! dots, one for each origin.
//!
//! Invariant of [`Dots`]: sorted by origin, one number for each, none of them 0.
//! `shard::arbitration` resolves the writes, and `weak::tentative` holds them until
//! then.

mod legacy;
mod operation;

pub(crate) use legacy::{Additions, StoredOperation};
pub use operation::{Heard, Operation, Stamp};

use crate::hlc::Timestamp;
use crate::ids::{GroupId, NodeId};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The replica that accepts tentative writes. Each data directory of a node is a separate origin.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Origin {
    /// The node.
    pub node: NodeId,
    /// 0, or the marker for the node's hints.
    pub core: u16,
    /// The number of the node's data directory, from 1. A node that returns without its disk is a
    /// new origin, so it never reuses a number.
    pub incarnation: u32,
}

/// The value of `core` that marks a node's hints.
const HINTS: u16 = u16::MAX;

impl Origin {
    /// The origin of a node with its first data directory.
    pub fn first_of(node: NodeId) -> Origin {
        Origin { node, core: 0, incarnation: 1 }
    }

    /// The origin of a node's hints (writes to shards of which it has no replica), with its first
    /// data directory. Hints have their own number sequence, and no session ever depends on them.
    pub fn hints_of(node: NodeId) -> Origin {
        Origin { node, core: HINTS, incarnation: 1 }
    }

    /// The origin of a node with the data directory of this number, from 1.
    pub fn of_data_dir(node: NodeId, incarnation: u32) -> Origin {
        Origin { node, core: 0, incarnation }
    }

    /// The origin of the node's hints with that data directory.
    pub fn hints_of_data_dir(node: NodeId, incarnation: u32) -> Origin {
        Origin { node, core: HINTS, incarnation }
    }

    /// Whether this is the origin of a node's hints.
    pub fn is_hints(&self) -> bool {
        self.core == HINTS
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_hints() {
            return write!(f, "n{}.hints.{}", self.node, self.incarnation);
        }
        write!(f, "n{}.{}.{}", self.node, self.core, self.incarnation)
    }
}

/// Identifies one tentative write and all earlier writes of its origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Dot {
    /// The origin.
    pub origin: Origin,
    /// The write's number, from 1.
    pub number: u64,
}

impl fmt::Display for Dot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.origin, self.number)
    }
}

/// A version vector: for each of some origins, the number up to which its writes are included.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Dots(pub(crate) Vec<Dot>);

impl Dots {
    /// The empty set.
    pub const NONE: Dots = Dots(Vec::new());

    /// Whether the set is empty.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The number of origins.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// The dots, in the order of their origins.
    pub fn iter(&self) -> impl Iterator<Item = Dot> + '_ {
        self.0.iter().copied()
    }

    /// The number of an origin; 0 if it has no dot.
    pub fn of(&self, origin: Origin) -> u64 {
        self.0.binary_search_by_key(&origin, |dot| dot.origin).map_or(0, |at| self.0[at].number)
    }

    /// Adds a dot, keeping the larger number if the origin already has one. Ignores the number 0.
    pub fn add(&mut self, dot: Dot) {
        if dot.number == 0 {
            return;
        }
        match self.0.binary_search_by_key(&dot.origin, |dot| dot.origin) {
            Ok(at) => self.0[at].number = self.0[at].number.max(dot.number),
            Err(at) => self.0.insert(at, dot),
        }
    }

    /// Adds all dots of another set.
    pub fn join(&mut self, other: &Dots) {
        for dot in other.iter() {
            self.add(dot);
        }
    }

    /// Keeps the dots for which `keep` returns true.
    pub fn retain(&mut self, keep: impl FnMut(&Dot) -> bool) {
        self.0.retain(keep);
    }
}

impl FromIterator<Dot> for Dots {
    fn from_iter<I: IntoIterator<Item = Dot>>(dots: I) -> Dots {
        let mut all = Dots::NONE;
        for dot in dots {
            all.add(dot);
        }
        all
    }
}

/// All tentative writes of this origin up to `number` are resolved, at commit timestamps up to
/// `at`. Only the node of the origin can make a watermark; any node may pass it on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watermark {
    /// The origin.
    pub origin: Origin,
    /// The largest number, over all shards.
    pub number: u64,
    /// The latest commit timestamp among these writes.
    pub at: Timestamp,
}

/// A watermark that becomes valid once the listed shards have resolved the origin's writes up to
/// the listed numbers. Other nodes can complete it while the origin is unreachable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingWatermark {
    /// The watermark, as far as it is known when the origin sends it.
    pub watermark: Watermark,
    /// The shards with unresolved writes of the origin, each with the number of the newest one.
    pub unresolved: Vec<(GroupId, u64)>,
}

/// Why a tentative write was superseded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SupersedeReason {
    /// A strong write of the same key or field was committed at this time, and the origin had not
    /// seen it.
    Strong(Timestamp),
    /// A newer tentative write of the same key or field is resolved already.
    Newer {
        /// The write that won.
        dot: Dot,
        /// Its commit timestamp.
        at: Timestamp,
    },
    /// The shard no longer knows exactly what happened up to this time, and the origin had seen
    /// less.
    Floor(Timestamp),
    /// The command fails on the key's current value, for example because of a wrong type or an
    /// overflow.
    Rejected,
    /// The value has expired, and the origin had not seen that it got an expiry.
    MissedExpiry,
    /// A different write has used its request ID.
    ReusedId,
}

/// The number in the dot of a reply that reflects unresolved writes, if the command itself logged
/// nothing. No write has this number.
pub const NOTHING_LOGGED: u64 = 0;

/// The largest number of a tentative write. A token has six bytes for it.
pub const LAST_NUMBER: u64 = (1 << 48) - 1;

#[cfg(test)]
mod tests {
    use super::*;

    fn dot(node: u64, number: u64) -> Dot {
        Dot { origin: Origin::first_of(NodeId(node)), number }
    }

    #[test]
    fn hints_have_a_distinct_origin() {
        let own = Origin::first_of(NodeId(4));
        let hints = Origin::hints_of(NodeId(4));
        assert!(own != hints && hints.is_hints() && !own.is_hints());
        assert_eq!((own.to_string(), hints.to_string()), ("n4.0.1".to_owned(), "n4.hints.1".to_owned()));
    }

    #[test]
    fn of_two_numbers_of_one_origin_the_larger_stays() {
        let mut dots: Dots = [dot(3, 1), dot(1, 5), dot(3, 4), dot(2, 0)].into_iter().collect();
        assert_eq!(dots.iter().collect::<Vec<_>>(), [dot(1, 5), dot(3, 4)]);
        dots.join(&[dot(1, 4), dot(2, 7)].into_iter().collect());
        assert_eq!(dots.iter().collect::<Vec<_>>(), [dot(1, 5), dot(2, 7), dot(3, 4)]);
        assert_eq!(dots.of(dot(2, 0).origin), 7);
        assert_eq!(dots.of(dot(9, 0).origin), 0);
    }
}
