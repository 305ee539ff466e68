//! The segments of a path in memory.
//!
//! Two bytes of text, such as `.a`, become about a hundred bytes of structure. Requests are counted
//! by their weight wherever they wait, so a path with many parts is kept in its encoded form, which
//! is smaller than its weight, and is decoded for each use. Both forms have the same encoding.

use super::{Operand, PathStep, Segment, Selector, Term};
use bytes::Bytes;
use serde::{Deserialize, Serialize, Serializer};
use std::borrow::Cow;

/// The most memory of a path that stays decoded. That is enough for five names, or a short filter.
const MAX_DECODED_BYTES: usize = 768;
/// What the allocator adds to an allocation, on average.
const ALLOCATION_BYTES: usize = 16;

#[derive(Clone, Debug, Deserialize)]
#[serde(from = "Vec<Segment>")]
pub(super) enum Segments {
    Decoded(Vec<Segment>),
    Encoded(Box<Encoded>),
}

#[derive(Clone, Debug)]
pub(super) struct Encoded {
    bytes: Bytes,
    /// The name that the first segment selects. Callers borrow it.
    member: Option<Bytes>,
}

impl Segments {
    pub(super) fn get(&self) -> Cow<'_, [Segment]> {
        match self {
            Segments::Decoded(segments) => Cow::Borrowed(segments),
            Segments::Encoded(encoded) => {
                Cow::Owned(postcard::from_bytes(&encoded.bytes).expect("this process has encoded them"))
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        matches!(self, Segments::Decoded(segments) if segments.is_empty())
    }

    pub(super) fn member(&self) -> Option<&Bytes> {
        match self {
            Segments::Decoded(segments) => segments.first()?.name(),
            Segments::Encoded(encoded) => encoded.member.as_ref(),
        }
    }

    /// The memory that they occupy outside of this value.
    pub(super) fn allocated_bytes(&self) -> usize {
        match self {
            Segments::Decoded(segments) => of_list(segments, of_segment),
            Segments::Encoded(encoded) => {
                size_of::<Encoded>() + of_text(&encoded.bytes) + encoded.member.as_ref().map_or(0, of_text)
            }
        }
    }
}

impl From<Vec<Segment>> for Segments {
    fn from(segments: Vec<Segment>) -> Segments {
        // Encoding would not make a single name shorter.
        let is_member = matches!(&segments[..], [only] if only.name().is_some());
        if is_member || of_list(&segments, of_segment) <= MAX_DECODED_BYTES {
            return Segments::Decoded(segments);
        }
        let bytes = postcard::to_vec(&segments).expect("encoding to memory cannot fail");
        let member = segments.first().and_then(Segment::name).cloned();
        Segments::Encoded(Box::new(Encoded { bytes: bytes.into_boxed_slice().into(), member }))
    }
}

impl Serialize for Segments {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.get().serialize(serializer)
    }
}

impl PartialEq for Segments {
    fn eq(&self, other: &Segments) -> bool {
        self.get() == other.get()
    }
}

impl Eq for Segments {}

fn of_list<T>(list: &Vec<T>, of_element: fn(&T) -> usize) -> usize {
    let own = if list.capacity() == 0 { 0 } else { ALLOCATION_BYTES + list.capacity() * size_of::<T>() };
    own + list.iter().map(of_element).sum::<usize>()
}

fn of_text(text: &Bytes) -> usize {
    ALLOCATION_BYTES + text.len()
}

fn of_segment(segment: &Segment) -> usize {
    of_list(&segment.selectors, |selector| match selector {
        Selector::Child(step) => of_step(step),
        Selector::Wildcard | Selector::Slice(..) => 0,
        Selector::Filter(terms) => of_list(terms, of_term),
    })
}

fn of_term(term: &Term) -> usize {
    let of_operand = |operand: &Operand| match operand {
        Operand::Literal(text) => of_text(text),
        Operand::Query(_, steps) => of_list(steps, of_step),
    };
    term.operands().map(of_operand).sum()
}

fn of_step(step: &PathStep) -> usize {
    if let PathStep::Name(name) = step { of_text(name) } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::values::json::Path;

    #[test]
    fn a_long_path_takes_less_memory_than_its_weight_and_keeps_its_encoding() {
        for (start, part, end) in
            [("$", ".a", ""), ("$[0", ",0", "]"), ("$.a[?@", "||@<1", "]"), ("$", ".*", "")]
        {
            let path = Path::parse(&format!("{start}{}{end}", part.repeat(800)).into()).expect(part);
            assert!(path.allocated_bytes() <= path.weight_bytes(), "{part}: {}", path.allocated_bytes());
            let plain = (&path.text, path.is_legacy, path.segments().into_owned());
            let encoded = postcard::to_vec(&plain).unwrap();
            assert_eq!(postcard::to_vec(&path).unwrap(), encoded);
            let decoded: Path = postcard::from_bytes(&encoded).unwrap();
            assert!(matches!(decoded.segments, Segments::Encoded(_)) && decoded == path);
            assert_eq!(path.member(), plain.2[0].name());
        }
    }
}
