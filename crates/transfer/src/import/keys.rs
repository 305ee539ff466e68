//! Joins the parts that a source emits into keys, and turns those into jobs for the writers.
//!
//! A key is complete when the next one begins, or when the source ends without an error. A small
//! key is held until then. A larger one is passed on part by part, and then committed or abandoned.

use super::stream_order::StreamOrder;
use crate::limits::MAX_IMPORT_WHOLE_KEY_BYTES;
use crate::parts::{Content, Kind, Part};
use console::terminal::exit::Failure;
use quartet_client::Bytes;

/// A key of the cluster that is being imported.
#[derive(Clone, Debug)]
pub(super) struct Key {
    pub(super) database: u8,
    pub(super) name: Bytes,
    pub(super) kind: Kind,
    pub(super) expires_at_ms: Option<u64>,
    /// Its first line, if the input has lines.
    pub(super) line: Option<u64>,
}

/// What a writer does with a key. The jobs of two keys are never interleaved.
#[derive(Debug, PartialEq)]
pub(super) enum Job {
    /// Writes a key that has only these parts.
    Whole(Vec<Content>),
    /// Adds the next part of a large key.
    Part(Content),
    /// The large key is complete.
    Commit,
    /// The large key will not be completed.
    Abandon,
}

/// Receives the jobs.
pub(super) type Next<'a> = dyn FnMut(&Key, Job) -> Result<(), Failure> + 'a;

/// The key whose parts are arriving.
pub(super) struct OpenKey {
    source_database: u64,
    order: StreamOrder,
    parts: OrderedParts,
}

struct OrderedParts {
    key: Key,
    held: Vec<Content>,
    bytes: usize,
    is_large: bool,
}

impl OpenKey {
    /// Opens the key of this first part, which the caller then adds. `database` is its target.
    pub(super) fn new(first: &Part, database: u8) -> OpenKey {
        let key = Key {
            database,
            name: first.key.clone(),
            kind: first.content.kind().of_key(),
            expires_at_ms: first.expires_at_ms,
            line: first.line,
        };
        let parts = OrderedParts { key, held: Vec::new(), bytes: 0, is_large: false };
        OpenKey { source_database: first.database, order: StreamOrder::default(), parts }
    }

    /// Whether it is this key of the source.
    pub(super) fn is(&self, database: u64, name: &[u8]) -> bool {
        self.source_database == database && self.parts.key.name == name
    }

    pub(super) fn add(&mut self, part: Part, next: &mut Next<'_>) -> Result<(), Failure> {
        self.order.add(part, &mut |part| self.parts.add(part.content, next))
    }

    pub(super) fn complete(mut self, next: &mut Next<'_>) -> Result<(), Failure> {
        self.order.finish(&mut |part| self.parts.add(part.content, next))?;
        let OrderedParts { key, held, is_large, .. } = self.parts;
        next(&key, if is_large { Job::Commit } else { Job::Whole(held) })
    }

    pub(super) fn abandon(self, next: &mut Next<'_>) -> Result<(), Failure> {
        if self.parts.is_large { next(&self.parts.key, Job::Abandon) } else { Ok(()) }
    }
}

impl OrderedParts {
    fn add(&mut self, content: Content, next: &mut Next<'_>) -> Result<(), Failure> {
        self.bytes += content.weight_bytes();
        self.held.push(content);
        self.is_large |= self.held.len() > 1 && self.bytes > MAX_IMPORT_WHOLE_KEY_BYTES;
        if self.is_large {
            for content in self.held.drain(..) {
                next(&self.key, Job::Part(content))?;
            }
        }
        Ok(())
    }
}
