//! A tentative write, with all that the log needs to resolve it.

use super::{Dot, Dots, StoredOperation};
use crate::hlc::Timestamp;
use crate::limits::PROMPT_WRITE_MS;
use crate::log::entry::ClientRequestId;
use crate::log::lifetime::{Details, Found, Lifetime, Renewal};
use crate::ops::Write;
use crate::peer::versions::Rules;
use serde::{Deserialize, Serialize};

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
    /// What its origin's trial of the write has shown.
    pub details: Details,
    /// What its node had heard.
    pub heard: Heard,
    /// What it has done to the expiry at its origin.
    pub renewal: Renewal,
    /// The rules that gave it its form: [`Operation::RULES`], unless an earlier release made it.
    pub rules: Rules,
    /// The write itself, or the first one of a transaction. It has one key and supports the weak
    /// levels ([`Write::into_tentative`]).
    pub write: Write,
}

impl Operation {
    /// The rules since which writes have had their present form.
    pub const RULES: Rules = Rules::Parts;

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
            details: Details::default(),
            heard: Heard::default(),
            renewal: Renewal::None,
            rules: Operation::RULES,
            write,
        }
    }

    /// The approximate size in bytes, for limits.
    pub fn weight_bytes(&self) -> usize {
        256 + self.write.weight_bytes()
            + 32 * (self.dots.len() + self.held.len())
            + self.details.weight_bytes()
    }

    /// Its writes, in order. There are several if it is a transaction.
    pub fn writes(&self) -> impl DoubleEndedIterator<Item = &Write> + Clone {
        std::iter::once(&self.write).chain(&self.details.later_writes)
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

    /// Whether it is *prompt* if the log resolves it at this time: its origin could reach the
    /// leader, and it has not been long in transit.
    pub fn is_prompt_at(&self, at: Timestamp) -> bool {
        self.heard.is_live && at.wall_ms() < self.time.wall_ms() + PROMPT_WRITE_MS
    }

    /// The lifetime that it had when it was accepted or sent.
    pub fn lifetime(&self) -> Lifetime {
        self.details.lifetime
    }

    /// The value that its origin saw, unless there was none or the write replaces it.
    pub fn found(&self) -> Option<Found> {
        self.details.found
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
        self.renewal != Renewal::None
    }

    /// The deadline of its last command that has one, if none has taken effect at its origin. In
    /// the log it may.
    pub fn unforeseen_deadline_ms(&self) -> Option<u64> {
        if self.sets_expiry() || self.is_legacy() {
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

impl Serialize for Operation {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Operation { dot, predecessor, time, seen, held, dep_hlc, dots, write, .. } = self;
        (dot, predecessor, time, seen, held, dep_hlc, dots, self.additions(), write).serialize(serializer)
    }
}
