//! What a write touches within its keys, and what its reply asserts.
//!
//! Arbitration records strong writes by this, and batches repeat those that depend on the time. So
//! the footprint of a released operation is part of the log's semantics, and must not change.

use crate::json;
use bytes::Bytes;
use proto::ops::Write;
use proto::values::score::Score;

/// The footprint of a write.
#[derive(Clone, Copy, Debug)]
pub struct Footprint<'a> {
    /// What it writes in each key.
    pub part: Part<'a>,
    /// What its reply asserts if it succeeds without changing anything.
    pub asserts: Assertion<'a>,
    /// Whether it may have another effect at a later time, on keys that have not expired.
    pub depends_on_time: bool,
}

/// What a write touches in a key.
#[derive(Clone, Copy, Debug)]
pub enum Part<'a> {
    /// It replaces the key without reading its value.
    Replaced,
    /// It may read and change the whole value.
    Value,
    /// It changes the expiry, or removes elements that it does not name. The others stay as they
    /// are.
    Unnamed,
    /// It writes these fields or members.
    Named(Names<'a>),
}

/// The elements that a write names.
#[derive(Clone, Copy, Debug)]
pub enum Names<'a> {
    /// Fields or members.
    Plain(&'a [Bytes]),
    /// Fields with their values.
    WithValues(&'a [(Bytes, Bytes)]),
    /// Members with their scores.
    WithScores(&'a [(Score, Bytes)]),
    /// The members of a JSON object, in normal text.
    InObject(&'a Bytes),
}

/// What the reply of a write that changed nothing asserts.
#[derive(Clone, Copy, Debug)]
pub enum Assertion<'a> {
    /// Nothing: its condition was not met.
    Nothing,
    /// Its keys, elements or bits are present or absent, as the write would have left them.
    Presence,
    /// This key is absent, because the result to store was empty.
    Destination(&'a Bytes),
    /// Its key has no expiry, if it exists.
    Permanence,
    /// It would have deleted its key, or might have.
    Deletion,
    /// It would have deleted its key, or might have, from this time on, in milliseconds since the
    /// Unix epoch.
    DeletionFrom(i64),
}

/// The footprint of a write.
pub fn footprint(write: &Write) -> Footprint<'_> {
    for_type!(Write, write, datatype, write => datatype::footprint::footprint(write))
}

impl<'a> Footprint<'a> {
    pub(crate) fn of(part: Part<'a>) -> Footprint<'a> {
        Footprint { part, asserts: Assertion::Nothing, depends_on_time: false }
    }

    pub(crate) fn asserting(self, asserts: Assertion<'a>) -> Footprint<'a> {
        Footprint { asserts, ..self }
    }

    pub(crate) fn timed(self) -> Footprint<'a> {
        Footprint { depends_on_time: true, ..self }
    }
}

impl Names<'_> {
    pub(crate) fn count(self) -> usize {
        match self {
            Names::Plain(names) => names.len(),
            Names::WithValues(fields) => fields.len(),
            Names::WithScores(members) => members.len(),
            Names::InObject(object) => json::member_names(object).count(),
        }
    }

    /// Visits the names in the order of the write.
    #[inline]
    pub fn visit(self, mut visit: impl FnMut(&Bytes)) {
        match self {
            Names::Plain(names) => {
                for name in names {
                    visit(name);
                }
            }
            Names::WithValues(fields) => {
                for (field, _) in fields {
                    visit(field);
                }
            }
            Names::WithScores(members) => {
                for (_, member) in members {
                    visit(member);
                }
            }
            Names::InObject(object) => {
                for name in json::member_names(object) {
                    visit(&object.slice_ref(name));
                }
            }
        }
    }
}
