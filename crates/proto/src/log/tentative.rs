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

use crate::hlc::Timestamp;
use crate::ids::{GroupId, NodeId};
use crate::limits::PROMPT_WRITE_MS;
use crate::log::entry::ClientRequestId;
use crate::log::lifetime::{Details, Found, Lifetime, Renewal};
use crate::ops::Write;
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

/// What a write's node knew about the shard's log, beyond the state that the write has seen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heard {
    /// The newest commit timestamp of the shard of which the node had heard.
    pub time: Timestamp,
    /// Whether the origin could reach the shard's leader.
    pub is_live: bool,
}

/// A tentative write, as its origin accepted it.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(from = "StoredOperation")]
pub struct Operation {
    /// The write's dot.
    pub dot: Dot,
    /// The number of the origin's write before it in this shard; 0 if it is the first.
    pub predecessor: u64,
    /// The origin's clock when it accepted the write. The newest assignment wins.
    pub time: Timestamp,
    /// The origin's safe time of the shard at that moment. The origin had not seen strong writes
    /// that were committed later.
    pub seen: Timestamp,
    /// For each other origin, the newest number that this one held in the shard. Those writes are
    /// resolved before this one.
    pub held: Dots,
    /// The time of the writer's session.
    pub dep_hlc: Timestamp,
    /// The dots of the writer's session.
    pub dots: Dots,
    /// The request ID, if the client gave one.
    pub client: Option<ClientRequestId>,
    /// What an origin adds from protocol 14 on. A write without it keeps the expiry rules
    /// of protocol 13.
    pub details: Option<Box<Details>>,
    /// The write itself, or the first one of a transaction. It has one key and supports the weak
    /// levels ([`Write::into_tentative`]).
    pub write: Write,
}

impl Operation {
    /// A write that has seen nothing and depends on nothing but its predecessor.
    pub fn new(dot: Dot, predecessor: u64, time: Timestamp, write: Write) -> Operation {
        Operation {
            dot,
            predecessor,
            time,
            seen: Timestamp::ZERO,
            held: Dots::NONE,
            dep_hlc: Timestamp::ZERO,
            dots: Dots::NONE,
            client: None,
            details: None,
            write,
        }
    }

    /// The approximate size in bytes, for limits.
    pub fn weight_bytes(&self) -> usize {
        let details = self.details.as_deref().map_or(0, Details::weight_bytes);
        256 + self.write.weight_bytes() + 32 * (self.dots.len() + self.held.len()) + details
    }

    /// Its writes, in order. There are several if it is a transaction.
    pub fn writes(&self) -> impl DoubleEndedIterator<Item = &Write> + Clone {
        std::iter::once(&self.write).chain(self.details.as_ref().map_or(&[][..], |it| &it.later_writes))
    }

    /// Its position in the order in which the newest write wins.
    pub fn stamp(&self) -> Stamp {
        (self.time, self.dot)
    }

    /// Whether its origin had made or held the write with this dot before it.
    pub fn comes_after(&self, dot: Dot) -> bool {
        if dot.origin == self.dot.origin {
            dot.number < self.dot.number
        } else {
            dot.number <= self.held.of(dot.origin)
        }
    }

    /// What its node had heard. `None` for a write of protocol 14 or earlier.
    pub fn heard(&self) -> Option<Heard> {
        self.details.as_ref()?.heard
    }

    /// Whether it is *prompt* if the log resolves it at this time: its origin could reach the
    /// leader, and it has not been long in transit.
    pub fn is_prompt_at(&self, at: Timestamp) -> bool {
        self.heard().is_some_and(|heard| heard.is_live)
            && at.wall_ms() < self.time.wall_ms() + PROMPT_WRITE_MS
    }

    /// The lifetime that it had when it was accepted or sent.
    pub fn lifetime(&self) -> Option<Lifetime> {
        self.details.as_ref().map(|details| details.lifetime)
    }

    /// The value that its origin saw, unless there was none or the write replaces it.
    pub fn found(&self) -> Option<Found> {
        self.details.as_ref()?.found
    }

    /// Whether it leaves nothing of the earlier value.
    pub fn replaces_value(&self) -> bool {
        self.writes().any(Write::replaces_value)
    }

    /// Whether it changes the expiry of a value that its origin saw.
    pub fn is_renewal(&self) -> bool {
        self.found().is_some() && self.sets_expiry()
    }

    /// Whether it has changed an expiry at its origin, other than by replacing the value.
    pub fn sets_expiry(&self) -> bool {
        self.renewal().map_or_else(|| self.writes().any(Write::changes_only_expiry), |it| it != Renewal::None)
    }

    /// What it has done to the expiry at its origin. `None` for a write of protocol 15 or earlier.
    pub fn renewal(&self) -> Option<Renewal> {
        self.details.as_ref()?.renewal
    }

    /// Whether the rule of parts resolves it (`Versions::PARTS`).
    pub fn has_parts(&self) -> bool {
        self.renewal().is_some()
    }

    /// The deadline of its last command that has one, if none has taken effect at its origin. In
    /// the log it may.
    pub fn unforeseen_deadline_ms(&self) -> Option<u64> {
        if self.renewal() != Some(Renewal::None) {
            return None;
        }
        self.writes().rev().find_map(Write::deadline_ms)
    }

    /// Whether, with this lifetime, it may leave a value that has expired by this time.
    pub fn ends_by(&self, lifetime: Lifetime, ms: u64) -> bool {
        lifetime.is_over_at(ms) || self.unforeseen_deadline_ms().is_some_and(|at_ms| at_ms <= ms)
    }

    /// Whether, with this lifetime, it continues a value that may expire in the log before the
    /// write is resolved. The log then needs a copy of the value.
    pub fn may_need_copy(&self, lifetime: &Lifetime) -> bool {
        let expires = |found: Found| {
            found.expires_at_ms.is_some() || lifetime.renewed_by.is_some() || self.is_renewal()
        };
        self.found().is_some_and(expires) && !self.dot.origin.is_hints()
    }
}

/// The time and the dot of a write. Of two assignments, the one with the greater stamp wins.
pub type Stamp = (Timestamp, Dot);

/// The encoding of an [`Operation`].
#[derive(Deserialize)]
struct StoredOperation {
    dot: Dot,
    predecessor: u64,
    time: Timestamp,
    seen: Timestamp,
    held: Dots,
    dep_hlc: Timestamp,
    dots: Dots,
    additions: Additions<ClientRequestId, Box<Details>>,
    write: Write,
}

/// The first two variants are encoded like the optional request ID of protocol 13.
#[derive(Serialize, Deserialize)]
enum Additions<Id, D> {
    None,
    Id(Id),
    Details(Option<Id>, D),
    Heard(Option<Id>, D, Heard),
    Parts(Option<Id>, D, Heard, Renewal),
}

impl From<StoredOperation> for Operation {
    fn from(stored: StoredOperation) -> Operation {
        let StoredOperation { dot, predecessor, time, seen, held, dep_hlc, dots, additions, write } = stored;
        let (client, details) = match additions {
            Additions::None => (None, None),
            Additions::Id(client) => (Some(client), None),
            Additions::Details(client, details) => (client, Some(details)),
            Additions::Heard(client, mut details, heard) => {
                details.heard = Some(heard);
                (client, Some(details))
            }
            Additions::Parts(client, mut details, heard, renewal) => {
                details.heard = Some(heard);
                details.renewal = Some(renewal);
                (client, Some(details))
            }
        };
        Operation { dot, predecessor, time, seen, held, dep_hlc, dots, client, details, write }
    }
}

impl Serialize for Operation {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Operation { dot, predecessor, time, seen, held, dep_hlc, dots, client, details, write } = self;
        let additions = match (client.as_ref(), details) {
            (None, None) => Additions::None,
            (Some(client), None) => Additions::Id(client),
            (client, Some(details)) => match (details.heard, details.renewal) {
                (Some(heard), Some(renewal)) => Additions::Parts(client, details, heard, renewal),
                (Some(heard), None) => Additions::Heard(client, details, heard),
                (None, _) => Additions::Details(client, details),
            },
        };
        (dot, predecessor, time, seen, held, dep_hlc, dots, additions, write).serialize(serializer)
    }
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
