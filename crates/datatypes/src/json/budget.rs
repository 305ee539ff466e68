//! Bounds the work of one command on documents.
//!
//! A short path can be very expensive: `$..*..*..*..*` has thousands of matches in a document of 60
//! bytes. So a command counts what it scans while it evaluates its paths, and fails before it has
//! changed anything. Every replica counts the same.

use super::node::Node;
use crate::limits::{MAX_JSON_MATCHES, MAX_JSON_SCANNED_BYTES};
use proto::limits::MAX_JSON_DEPTH;
use proto::scaling::Limit;
use proto::values::reply::Reply;

/// Visiting a value counts as scanning this many bytes more.
const VISIT_BYTES: usize = 8;

/// What a command may still scan.
#[derive(Debug)]
pub(super) struct Budget {
    left_bytes: usize,
}

impl Budget {
    pub(super) fn new() -> Budget {
        Budget { left_bytes: Limit::JsonScanned.of(MAX_JSON_SCANNED_BYTES) }
    }

    /// What the command has scanned so far.
    pub(super) fn spent_bytes(&self) -> usize {
        Limit::JsonScanned.of(MAX_JSON_SCANNED_BYTES) - self.left_bytes
    }

    #[inline]
    pub(super) fn charge(&mut self, bytes: usize) -> Result<(), Reply> {
        self.left_bytes = self.left_bytes.checked_sub(bytes + VISIT_BYTES).ok_or_else(exhausted)?;
        Ok(())
    }

    /// Charges for one scan of a value. Every recursion over a document passes through here, so it
    /// is bounded even if the text is not normal.
    #[inline]
    pub(super) fn scan<'a>(&mut self, node: Node<'a>) -> Result<Node<'a>, Reply> {
        self.charge(if node.depth() > MAX_JSON_DEPTH { MAX_JSON_SCANNED_BYTES } else { node.entry().len() })?;
        Ok(node)
    }

    /// The number of children of a value.
    pub(super) fn count(&mut self, parent: Node<'_>) -> Result<usize, Reply> {
        parent.children().try_fold(0, |count, child| self.scan(child).map(|_| count + 1))
    }

    /// Adds a value to a list of matches.
    #[inline]
    pub(super) fn keep<'a>(&mut self, matches: &mut Vec<Node<'a>>, node: Node<'a>) -> Result<(), Reply> {
        if matches.len() == Limit::JsonMatches.of(MAX_JSON_MATCHES) {
            return Err(Limit::JsonMatches.abort(format!(
                "ERR the path matches more than {MAX_JSON_MATCHES} values; nothing was changed: use a more specific path, or a slice"
            )));
        }
        matches.push(node);
        self.charge(0)
    }
}

#[cold]
fn exhausted() -> Reply {
    Limit::JsonScanned.abort(format!(
        "ERR the command would scan more than {} MiB of JSON; nothing was changed: use fewer or more specific paths",
        MAX_JSON_SCANNED_BYTES >> 20
    ))
}
