//! Collects the changes of one command to a document, and builds the new text in one pass.
//!
//! Nothing is changed until all matches have been examined, so a command changes all or none. A
//! path can select a value twice, or together with one that contains it. Repeated splices are
//! therefore dropped, and so are those inside a range that is replaced.

use super::node::Node;
use proto::commands::SizeLimit;
use proto::limits::MAX_VALUE_BYTES;
use proto::scaling::Limit;
use proto::values::reply::Reply;
use std::borrow::Cow;
use std::cmp::Reverse;
use std::ops::Range;

struct Splice<'a> {
    range: Range<usize>,
    /// `None` removes whole elements or members, together with one comma.
    text: Option<Cow<'a, [u8]>>,
}

/// The changes to one document.
#[derive(Default)]
pub(super) struct Splices<'a>(Vec<Splice<'a>>);

impl<'a> Splices<'a> {
    pub(super) fn replace(&mut self, node: Node<'_>, text: impl Into<Cow<'a, [u8]>>) {
        self.0.push(Splice { range: node.range(), text: Some(text.into()) });
    }

    pub(super) fn insert(&mut self, at: usize, text: &'a [u8]) {
        self.0.push(Splice { range: at..at, text: Some(text.into()) });
    }

    /// Adds entries at the end of an array or object. Their text begins with a comma.
    pub(super) fn append(&mut self, container: Node<'_>, entries: &'a [u8]) {
        let is_first = container.inside().is_empty();
        let entries = if is_first { entries.strip_prefix(b",").unwrap_or(entries) } else { entries };
        self.insert(container.close(), entries);
    }

    /// Removes the children of one parent from `first` to `last`.
    pub(super) fn remove(&mut self, first: Node<'_>, last: Node<'_>) {
        self.0.push(Splice { range: first.entry().start..last.entry().end, text: None });
    }

    /// The new text, or `None` if there are no changes.
    ///
    /// # Errors
    /// If it would be too long.
    pub(super) fn apply(mut self, text: &[u8]) -> Result<Option<Vec<u8>>, Reply> {
        if self.0.is_empty() {
            return Ok(None);
        }
        self.0.sort_by_key(|splice| (splice.range.start, Reverse(splice.range.end)));
        self.0.dedup_by(|later, kept| later.range == kept.range || later.range.start < kept.range.end);
        let added: usize = self.0.iter().filter_map(|splice| splice.text.as_ref()).map(|it| it.len()).sum();
        let len = text.len() + added - self.0.iter().map(|splice| splice.range.len()).sum::<usize>();
        if len > Limit::Document.of(MAX_VALUE_BYTES).max(text.len()) {
            return Err(SizeLimit::Document.error());
        }
        let mut out = Vec::with_capacity(len);
        let mut copied = 0;
        for Splice { range, text: replacement } in self.0 {
            out.extend_from_slice(&text[copied.min(range.start)..range.start]);
            copied = range.end;
            match replacement {
                Some(replacement) => out.extend_from_slice(&replacement),
                None if text.get(copied) == Some(&b',') => copied += 1,
                None => drop(out.pop_if(|last| *last == b',')),
            }
        }
        out.extend_from_slice(&text[copied..]);
        Ok(Some(out))
    }
}

/// The matches in the order of the document, without repetitions and those inside another one.
pub(super) fn outermost(mut matches: Vec<Node<'_>>) -> Vec<Node<'_>> {
    matches.sort_by_key(|node| node.range().start);
    matches.dedup_by(|later, kept| later.range().start < kept.range().end);
    matches
}
