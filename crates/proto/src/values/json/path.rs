//! A parsed path. It is part of log entries, so the order of variants and fields is fixed.
//!
//! No type here contains itself, so decoding a peer's message does not recurse. A name is in normal
//! text without its quotes, and can therefore be compared with a document byte for byte.

use super::segments::Segments;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// Selects values of a document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Path {
    /// As the client wrote it.
    pub text: Bytes,
    /// Whether it lacks the `$`. A command then returns one result or an error, and not a list.
    pub is_legacy: bool,
    pub(super) segments: Segments,
}

/// One step of a path, such as `.a`, `[0,2]` or `..*`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Segment {
    /// Whether it also selects among the children of all descendants.
    pub is_recursive: bool,
    /// The results of all of them, in this order.
    pub selectors: Vec<Selector>,
}

/// Selects children of an array or object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Selector {
    /// One member or element.
    Child(PathStep),
    /// All of them.
    Wildcard,
    /// `[start:end:step]`, as in Python.
    Slice(Option<i64>, Option<i64>, i64),
    /// Those that meet a condition, which is in postfix order.
    Filter(Vec<Term>),
}

/// Names one child.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PathStep {
    /// The member with this name.
    Name(Bytes),
    /// The element with this index. A negative one counts from the end.
    Index(i64),
}

/// A part of a filter's condition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Term {
    /// Whether the operand has a value.
    Exists(Operand),
    /// Compares two operands, of which at least one is a literal. With two queries, it is the
    /// legacy form of `CompareQueries`, and follows RFC 9535.
    Compare(Operand, Comparison, Operand),
    /// Whether both of the two conditions before it hold.
    And,
    /// Whether one of them holds.
    Or,
    /// Whether the condition before it does not hold.
    Not,
    /// Compares two queries as Redis does: a missing value equals nothing, and arrays and objects
    /// have no order, even if they are equal.
    CompareQueries(Operand, Comparison, Operand),
}

/// A value in a condition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operand {
    /// A scalar, in normal text.
    Literal(Bytes),
    /// A value of the document, which may be missing.
    Query(Origin, Vec<PathStep>),
}

/// Where the path of an operand begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Origin {
    /// `@`, the child that is being tested.
    Current,
    /// `$`
    Root,
}

/// The operator of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs)] // the names are those of the operators
pub enum Comparison {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

impl Path {
    /// The path of a command that names none.
    pub const LEGACY_ROOT: Path =
        Path { text: Bytes::from_static(b"."), is_legacy: true, segments: Segments::Decoded(Vec::new()) };

    /// Each selects among the children of what the previous one has selected. Those of a long path
    /// are decoded at each call.
    pub fn segments(&self) -> Cow<'_, [Segment]> {
        self.segments.get()
    }

    /// Whether it selects the whole document.
    pub fn is_root(&self) -> bool {
        self.segments.is_empty()
    }

    /// Whether it selects at most one value of any document.
    pub fn is_singular(&self) -> bool {
        self.segments().iter().all(|segment| segment.step().is_some())
    }

    /// The top-level member that contains everything it selects.
    pub fn member(&self) -> Option<&Bytes> {
        self.segments.member()
    }

    /// Its approximate size in a log entry, which is at least the real one.
    pub fn weight_bytes(&self) -> usize {
        // One byte of text can become a selector, and an escape can become longer.
        8 + 5 * self.text.len()
    }

    /// The memory of its parsed form.
    pub fn allocated_bytes(&self) -> usize {
        self.segments.allocated_bytes()
    }

    /// Replaces its segments, and keeps its text.
    pub(crate) fn set_segments(&mut self, segments: Vec<Segment>) {
        self.segments = segments.into();
    }
}

impl Term {
    /// The values that it examines.
    pub fn operands(&self) -> impl Iterator<Item = &Operand> {
        let operands = match self {
            Term::Exists(operand) => [Some(operand), None],
            Term::Compare(left, _, right) | Term::CompareQueries(left, _, right) => [Some(left), Some(right)],
            Term::And | Term::Or | Term::Not => [None, None],
        };
        operands.into_iter().flatten()
    }
}

impl Segment {
    /// The only child that it selects.
    pub fn step(&self) -> Option<&PathStep> {
        match &self.selectors[..] {
            [Selector::Child(step)] if !self.is_recursive => Some(step),
            _ => None,
        }
    }

    /// The only member that it selects.
    pub fn name(&self) -> Option<&Bytes> {
        if let PathStep::Name(name) = self.step()? { Some(name) } else { None }
    }
}
