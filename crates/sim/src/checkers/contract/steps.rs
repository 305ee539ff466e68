//! The requests of one key as their client saw them, and their effect on one Redis server.

use crate::world::schedule::Instant;
use proto::log::tentative::Origin;
use proto::request::level::Level;
use std::collections::BTreeMap;
use std::fmt;

/// The elements of a value. A string has only the element 0, those of a list are its indexes, and
/// the members of a set have the value 0.
pub(crate) type Elements = BTreeMap<u8, i64>;

/// The state of a key. It is absent if it has no elements.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Value {
    pub elements: Elements,
    /// Its time to live, in days.
    pub days: Option<u8>,
}

/// What a request does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// `SET`, with or without an expiry.
    Set(i64, Option<u8>),
    Delete,
    Increment,
    Push(i64),
    /// `HSET` or `ZADD`.
    Assign(u8, i64),
    /// `HDEL`.
    Unassign(u8),
    /// `SADD`.
    Add(u8),
    /// `SREM` or `ZREM`.
    Remove(u8),
    Expire(u8),
    /// `EXPIRE NX`.
    ExpireIfPermanent(u8),
    /// `GETEX`.
    Renew(u8),
    /// A linearizable read, with its result.
    Read(Elements),
}

/// What a write competes for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    Nothing,
    Key,
    Element(u8),
    Expiry,
}

impl Action {
    pub(super) fn scope(&self) -> Scope {
        match *self {
            Action::Set(..) | Action::Delete | Action::Increment | Action::Push(_) => Scope::Key,
            Action::Assign(name, _) | Action::Unassign(name) | Action::Add(name) | Action::Remove(name) => {
                Scope::Element(name)
            }
            Action::Expire(_) | Action::ExpireIfPermanent(_) | Action::Renew(_) => Scope::Expiry,
            Action::Read(_) => Scope::Nothing,
        }
    }

    pub(super) fn is_effect(&self) -> bool {
        matches!(self, Action::Increment | Action::Push(_) | Action::Add(_))
    }

    pub(super) fn replaces(&self) -> bool {
        matches!(self, Action::Set(..) | Action::Delete)
    }

    pub(super) fn writes_expiry(&self) -> bool {
        self.replaces() || self.scope() == Scope::Expiry
    }

    /// The time to live that it gives its key.
    pub(super) fn days(&self) -> Option<u8> {
        match *self {
            Action::Set(_, days) => days,
            Action::Expire(days) | Action::ExpireIfPermanent(days) | Action::Renew(days) => Some(days),
            _ => None,
        }
    }

    /// What Redis makes of a value.
    pub(super) fn apply(&self, value: &Value) -> Value {
        let Value { mut elements, mut days } = value.clone();
        match *self {
            Action::Set(number, new) => {
                elements = [(0, number)].into();
                days = new;
            }
            Action::Delete => elements.clear(),
            Action::Increment => *elements.entry(0).or_default() += 1,
            Action::Push(number) => _ = elements.insert(elements.len() as u8, number),
            Action::Assign(name, number) => _ = elements.insert(name, number),
            Action::Add(name) => _ = elements.insert(name, 0),
            Action::Unassign(name) | Action::Remove(name) => _ = elements.remove(&name),
            Action::Expire(new) | Action::Renew(new) => days = Some(new),
            Action::ExpireIfPermanent(new) => days = days.or(Some(new)),
            Action::Read(_) => {}
        }
        Value { days: if elements.is_empty() { None } else { days }, elements }
    }
}

/// A request that was not rejected.
#[derive(Clone, Debug)]
pub(crate) struct Step {
    pub action: Action,
    /// The call, to explain a failure.
    pub text: String,
    pub level: Level,
    pub node: usize,
    /// Its session, unless that is not known.
    pub session: Option<u64>,
    pub sent: Instant,
    pub ended: Instant,
    pub is_acknowledged: bool,
    /// Whether its reply was nil or 0.
    pub found_nothing: bool,
    /// Whether it is a script that declares no key, and so waits for no key's writes for long.
    pub is_script_without_keys: bool,
    /// The origin in the metadata of its reply.
    pub origin: Option<Origin>,
}

impl Step {
    pub(super) fn is_weak(&self) -> bool {
        self.level.is_weak()
    }

    /// Whether this weak write can lose whole to another write that it does not follow.
    pub(super) fn competes_with(&self, other: &Step) -> bool {
        match (self.action.scope(), other.action.scope()) {
            _ if self.action.is_effect() => false,
            (Scope::Expiry, _) => other.action.writes_expiry(),
            (Scope::Element(own), Scope::Element(theirs)) => own == theirs,
            (Scope::Key | Scope::Element(_), Scope::Key) => true,
            _ => false,
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} to {} at node {}: {}", self.sent, self.ended, self.node + 1, self.text)?;
        self.session.iter().try_for_each(|session| write!(f, ", session {session}"))?;
        self.origin.iter().try_for_each(|origin| write!(f, ", origin {origin}"))
    }
}
