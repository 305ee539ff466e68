//! Predicts the time that evaluating a path takes, in nanoseconds.
//!
//! For a path of names and indexes, that depends only on the document's size. Any other path visits
//! values, perhaps once for each level above them, and a filter tests each with all its terms. So
//! its estimate uses the `Shape` of the value at which the path begins to branch.

use super::budget::Budget;
use super::filter::follow;
use super::node::Node;
use proto::limits::{MAX_JSON_DEPTH, MAX_VALUE_BYTES};
use proto::values::json::{Operand, Origin, PathStep, Segment, Selector, Term};

/// Scanning a byte.
const SCANNED_BYTE: u64 = 2;
/// Visiting a value, apart from its bytes.
const VISITED: u64 = 10;
/// Finding and comparing the operands of a term.
const TESTED: u64 = 80;
/// Changing a match, or making its reply.
const MATCHED: u64 = 40;
/// Each step of a path scans a part of what the one before has scanned. This many count as one
/// scan.
const STEPS_PER_SCAN: u64 = 4;
/// A constant is scanned again for each value, but usually only a part of it.
const CONSTANT_BYTES_AT_ONCE: u64 = 2;

/// The time of scanning or building this much text.
pub(super) fn of_scan(bytes: usize) -> u64 {
    bytes as u64 * SCANNED_BYTE
}

/// What the work of a path depends on.
#[derive(Clone, Copy, Debug)]
pub(super) struct Shape {
    bytes: u64,
    /// At least the number of scalars.
    values: u64,
    height: u64,
}

impl Shape {
    /// The most expensive shape.
    pub(super) const WORST: Shape = Shape {
        bytes: MAX_VALUE_BYTES as u64,
        values: MAX_VALUE_BYTES as u64 / 2,
        height: MAX_JSON_DEPTH as u64,
    };

    /// A usual shape for this size.
    pub(super) fn typical(bytes: u64) -> Shape {
        Shape { bytes, values: 1 + bytes / 8, height: 8 }
    }

    /// Counting commas is much faster than a scan. Only a recursive path needs one, for the height.
    fn of(value: Node<'_>, segments: &[Segment]) -> Shape {
        let text = value.text();
        let is_recursive = segments.iter().any(|segment| segment.is_recursive);
        Shape {
            bytes: text.len() as u64,
            values: 1 + memchr::memchr_iter(b',', text).count() as u64,
            height: if is_recursive { value.height() as u64 } else { 1 },
        }
    }

    /// This shape with this much more text of the most expensive kind.
    pub(super) fn with_added(self, bytes: u64) -> Shape {
        let height = self.height.max(Shape::WORST.height.min(bytes / 2));
        Shape { bytes: self.bytes + bytes, values: self.values + bytes / 2, height }
    }
}

/// A document, as far as an estimate knows it.
#[derive(Clone, Copy, Debug)]
pub(super) enum Subject<'a> {
    Text(&'a [u8]),
    Shape(Shape),
}

impl Subject<'_> {
    pub(super) fn bytes(self) -> u64 {
        match self {
            Subject::Text(text) => text.len() as u64,
            Subject::Shape(shape) => shape.bytes,
        }
    }

    /// The shape of what the first segments select, as long as each selects one child, and the
    /// number of those segments.
    fn narrowed(self, segments: &[Segment]) -> (Shape, usize) {
        let steps: Vec<PathStep> = segments.iter().map_while(Segment::step).cloned().collect();
        let shape = match self {
            Subject::Text(text) => match follow(Node::root(text), &steps, &mut Budget::new()) {
                Ok(Some(value)) => Shape::of(value, segments),
                Ok(None) | Err(_) => Shape::typical(0),
            },
            Subject::Shape(shape) => shape,
        };
        (shape, steps.len())
    }

    /// The size of an operand that begins at the root.
    fn constant_bytes(self, steps: &[PathStep], budget: &mut Budget) -> u64 {
        match self {
            Subject::Text(text) => {
                let constant = follow(Node::root(text), steps, budget).ok().flatten();
                constant.map_or(0, |constant| constant.text().len() as u64)
            }
            Subject::Shape(shape) => shape.bytes,
        }
    }
}

/// What a command does with each match.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Use {
    /// Whether it visits the values within the match too.
    pub(super) visits_values: bool,
    /// Whether it scans each of them once for each level above it.
    pub(super) is_recursive: bool,
    /// The size of an argument that it scans for each.
    pub(super) argument_bytes: u64,
}

fn scans_of(steps: usize) -> u64 {
    (steps as u64).div_ceil(STEPS_PER_SCAN).max(1)
}

/// The time of evaluating a path, and of using its matches.
pub(super) fn of_path(subject: Subject<'_>, segments: &[Segment], usage: Use) -> u64 {
    let of_steps = |steps: usize| subject.bytes() * SCANNED_BYTE * scans_of(steps);
    if !usage.visits_values && segments.iter().all(|segment| segment.step().is_some()) {
        return of_steps(segments.len());
    }
    let (shape, steps) = subject.narrowed(segments);
    let mut work = of_steps(steps);
    // How many of the matches so far can contain one byte.
    let mut overlap = 1_u64;
    let mut budget = Budget::new();
    for segment in &segments[steps..] {
        if segment.is_recursive {
            overlap = overlap.saturating_mul(levels(shape));
        }
        let selectors = segment.selectors.iter();
        let of_selectors = selectors.map(|selector| of_selector(subject, shape, selector, &mut budget));
        work = work.saturating_add(of_selectors.fold(0, u64::saturating_add).saturating_mul(overlap));
        overlap = overlap.saturating_mul(segment.selectors.len() as u64);
    }
    let scans = if usage.is_recursive { levels(shape).max(MAX_JSON_DEPTH as u64 / 16) } else { 1 };
    let of_values = shape.values * (MATCHED + usage.argument_bytes / CONSTANT_BYTES_AT_ONCE);
    work.saturating_add(overlap.saturating_mul(of_values + scans * shape.bytes * SCANNED_BYTE))
}

/// About how many values contain an average byte.
fn levels(shape: Shape) -> u64 {
    (shape.height / 2).max(2)
}

fn of_selector(subject: Subject<'_>, shape: Shape, selector: &Selector, budget: &mut Budget) -> u64 {
    match selector {
        Selector::Child(_) => shape.bytes * SCANNED_BYTE / 2 + shape.values,
        Selector::Wildcard | Selector::Slice(..) => shape.bytes * SCANNED_BYTE + shape.values * VISITED,
        Selector::Filter(terms) => {
            let of_terms = terms.iter().map(|term| of_term(subject, shape, term, budget));
            of_terms.fold(shape.bytes * SCANNED_BYTE, u64::saturating_add)
        }
    }
}

fn of_term(subject: Subject<'_>, shape: Shape, term: &Term, budget: &mut Budget) -> u64 {
    let of_constant = |bytes: u64| shape.values * (TESTED / 2 + bytes / CONSTANT_BYTES_AT_ONCE);
    let of_operand = |operand: &Operand| match operand {
        Operand::Literal(text) => of_constant(text.len() as u64),
        Operand::Query(Origin::Current, steps) => of_constant(0) + shape.bytes * scans_of(steps.len()),
        Operand::Query(Origin::Root, steps) => {
            of_constant(subject.constant_bytes(steps, budget))
                + subject.bytes() * SCANNED_BYTE * scans_of(steps.len())
        }
    };
    term.operands().map(of_operand).sum::<u64>().max(shape.values * VISITED)
}

/// The most values that a path selects, without repetitions.
pub(super) fn most_matches(text: &[u8], segments: &[Segment]) -> u64 {
    let (shape, _) = Subject::Text(text).narrowed(segments);
    // Unless a container is empty, it shares its count with its first value.
    (shape.values * shape.height.max(1)).min(shape.bytes / 2)
}
