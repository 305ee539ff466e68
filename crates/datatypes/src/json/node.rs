//! Finds the values within normal text (`proto::values::json`), without building a tree.
//!
//! The text is trusted to be normal. Other bytes give meaningless ranges, but those stay within the
//! text, and every loop advances.

use proto::values::json::{Number, unescape};
use std::borrow::Cow;
use std::ops::Range;

/// The type of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Object,
    Array,
    String,
    Integer,
    Float,
    Boolean,
    Null,
}

impl Kind {
    /// The name that JSON.TYPE returns.
    pub(super) fn name(self) -> &'static str {
        match self {
            Kind::Object => "object",
            Kind::Array => "array",
            Kind::String => "string",
            Kind::Integer => "integer",
            Kind::Float => "number",
            Kind::Boolean => "boolean",
            Kind::Null => "null",
        }
    }
}

/// A value, and its place in its document.
#[derive(Clone, Copy, Debug)]
pub(super) struct Node<'a> {
    /// The document up to the end of this value.
    head: &'a [u8],
    /// Where its name begins, if it is a member. Otherwise this equals `start`.
    entry_start: u32,
    start: u32,
    /// The number of arrays and objects around it.
    depth: u32,
}

impl<'a> Node<'a> {
    pub(super) fn root(text: &'a [u8]) -> Node<'a> {
        Node { head: text, entry_start: 0, start: 0, depth: 0 }
    }

    pub(super) fn text(self) -> &'a [u8] {
        &self.head[self.range()]
    }

    pub(super) fn range(self) -> Range<usize> {
        self.start as usize..self.head.len()
    }

    /// Like `range`, but with the name of a member.
    pub(super) fn entry(self) -> Range<usize> {
        self.entry_start as usize..self.head.len()
    }

    /// The position of the closing bracket or quote.
    pub(super) fn close(self) -> usize {
        self.head.len().saturating_sub(1)
    }

    /// The name of a member in normal text, without its quotes.
    pub(super) fn name(self) -> &'a [u8] {
        self.head.get(self.entry_start as usize + 1..(self.start as usize).saturating_sub(2)).unwrap_or(&[])
    }

    pub(super) fn depth(self) -> usize {
        self.depth as usize
    }

    pub(super) fn kind(self) -> Kind {
        match self.text() {
            [b'{', ..] => Kind::Object,
            [b'[', ..] => Kind::Array,
            [b'"', ..] => Kind::String,
            [b't' | b'f', ..] => Kind::Boolean,
            [b'n', ..] | [] => Kind::Null,
            number if number.iter().any(|byte| matches!(byte, b'.' | b'e')) => Kind::Float,
            _ => Kind::Integer,
        }
    }

    /// The node, if it has this type.
    pub(super) fn of(self, kind: Kind) -> Option<Node<'a>> {
        (self.kind() == kind).then_some(self)
    }

    pub(super) fn is_container(self) -> bool {
        matches!(self.text(), [b'{' | b'[', ..])
    }

    /// The text between its brackets or quotes.
    pub(super) fn inside(self) -> &'a [u8] {
        if let [_, inside @ .., _] = self.text() { inside } else { &[] }
    }

    pub(super) fn number(self) -> Option<Number> {
        matches!(self.text(), [b'-' | b'0'..=b'9', ..]).then(|| Number::parse(self.text())).flatten()
    }

    /// The content of a string.
    pub(super) fn string(self) -> Option<Cow<'a, [u8]>> {
        self.of(Kind::String).map(|string| unescape(string.inside()))
    }

    /// The elements or members. A scalar has none.
    pub(super) fn children(self) -> Children<'a> {
        let end = if self.is_container() { self.close() } else { 0 };
        let has_names = self.text().starts_with(b"{");
        Children { head: &self.head[..end], at: self.start as usize + 1, has_names, depth: self.depth + 1 }
    }

    /// How deeply arrays and objects are nested within it, including itself.
    pub(super) fn height(self) -> usize {
        if self.is_container() { container_end(self.head, self.start as usize).1 } else { 0 }
    }
}

/// Iterates over the children of a node. Each step scans one child.
#[derive(Clone, Debug)]
pub(super) struct Children<'a> {
    /// The document up to the parent's closing bracket.
    head: &'a [u8],
    at: usize,
    has_names: bool,
    depth: u32,
}

impl<'a> Iterator for Children<'a> {
    type Item = Node<'a>;

    #[inline]
    fn next(&mut self) -> Option<Node<'a>> {
        let text = self.head;
        let entry_start = self.at;
        let start = if self.has_names { string_end(text, entry_start) + 1 } else { entry_start };
        let end = match text.get(start)? {
            b'"' => string_end(text, start),
            b'{' | b'[' => container_end(text, start).0,
            _ => text[start..].iter().position(|byte| *byte == b',').map_or(text.len(), |at| start + at),
        };
        self.at = end + 1;
        let entry_start = entry_start as u32;
        let start = start as u32;
        Some(Node { head: &text[..end], entry_start, start, depth: self.depth })
    }
}

/// The position after the string that begins here.
#[inline]
pub(super) fn string_end(text: &[u8], start: usize) -> usize {
    let mut at = start + 1;
    while let Some(byte) = text.get(at) {
        match byte {
            b'"' => return at + 1,
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
    text.len()
}

/// The position after the array or object that begins here, and its height.
fn container_end(text: &[u8], mut at: usize) -> (usize, usize) {
    let mut open = 0;
    let mut height = 0;
    while let Some(byte) = text.get(at) {
        match byte {
            b'"' => at = string_end(text, at) - 1,
            b'{' | b'[' => (open, height) = (open + 1, height.max(open + 1)),
            b'}' | b']' if open <= 1 => return (at + 1, height),
            b'}' | b']' => open -= 1,
            _ => {}
        }
        at += 1;
    }
    (text.len(), height)
}
