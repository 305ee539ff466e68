//! A tentative write that is encoded once. Its origin encodes it for the journal, and the same
//! bytes go to the other replicas, into their journals and into the leader's log entry.

use super::{Reader, Wire, put_derived};
use crate::log::lifetime::{Details, Lifetime, Renewal};
use crate::log::tentative::{Additions, Heard, Operation, StoredOperation};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::ops::Deref;
use std::sync::Arc;

/// A larger encoding is kept only if the write's arguments share its memory.
const MAX_DUPLICATED_BYTES: usize = 512;
/// The byte before the request ID of a write that has today's form.
const CURRENT_FORM: u8 = 4;

/// An [`Operation`] with its encoding. It is cheap to clone.
#[derive(Clone, Deserialize)]
#[serde(from = "Operation")]
pub struct SharedOperation(Arc<Inner>);

#[derive(Clone)]
struct Inner {
    operation: Operation,
    /// Empty if the encoding is not kept.
    encoded: Bytes,
    /// Where the write begins in it.
    write_at: usize,
}

impl SharedOperation {
    /// Returns `prefix` followed by the encoding. From then on the operation shares the memory of
    /// that record, and no longer that of the frame or request in which it arrived.
    pub fn make_record(&mut self, prefix: &[u8]) -> Bytes {
        let Inner { operation, encoded, write_at } = Arc::make_mut(&mut self.0);
        let mut record;
        if encoded.is_empty() {
            let dots = operation.held.len() + operation.dots.len();
            record = Vec::with_capacity(prefix.len() + 48 + 8 * dots + operation.write.weight_bytes());
            record.extend_from_slice(prefix);
            put_header(operation, &mut record);
            *write_at = record.len() - prefix.len();
            operation.write.put(&mut record);
        } else {
            record = [prefix, encoded].concat();
        }
        let record = Bytes::from(record);
        *encoded = record.slice(prefix.len()..);
        if operation.write.as_plain_set().is_some() {
            let write = Reader::sharing(encoded, &encoded[*write_at..]).take();
            operation.write = write.expect("these bytes encode the write");
        } else if encoded.len() > MAX_DUPLICATED_BYTES {
            *encoded = Bytes::new();
        }
        record
    }

    /// The operation, to be changed. Other clones are not affected.
    pub fn edit(&mut self) -> &mut Operation {
        let inner = Arc::make_mut(&mut self.0);
        inner.encoded = Bytes::new();
        &mut inner.operation
    }
}

impl Wire for SharedOperation {
    #[inline]
    fn put(&self, out: &mut Vec<u8>) {
        if self.0.encoded.is_empty() {
            self.0.operation.put(out);
        } else {
            out.extend_from_slice(&self.0.encoded);
        }
    }

    fn take(input: &mut Reader<'_>) -> Option<SharedOperation> {
        let start = input.rest;
        let mut write_at = 0;
        let operation = take_operation(input, |rest| write_at = start.len() - rest.len())?;
        let encoded = input.share(&start[..start.len() - input.rest.len()]);
        Some(SharedOperation(Arc::new(Inner { operation, encoded, write_at })))
    }
}

impl Wire for Operation {
    fn put(&self, out: &mut Vec<u8>) {
        put_header(self, out);
        self.write.put(out);
    }

    #[inline]
    fn take(input: &mut Reader<'_>) -> Option<Operation> {
        take_operation(input, |_| ())
    }
}

/// Appends all fields before the write.
fn put_header(operation: &Operation, out: &mut Vec<u8>) {
    operation.dot.put(out);
    operation.predecessor.put(out);
    operation.time.put(out);
    operation.seen.put(out);
    operation.held.put(out);
    operation.dep_hlc.put(out);
    operation.dots.put(out);
    if operation.is_legacy() {
        return put_derived(&operation.additions(), out);
    }
    out.push(CURRENT_FORM);
    operation.client.put(out);
    operation.details.put(out);
    operation.heard.time.put(out);
    out.extend([u8::from(operation.heard.is_live), operation.renewal as u8]);
}

impl Wire for Details {
    #[inline]
    fn put(&self, out: &mut Vec<u8>) {
        match self {
            Details {
                lifetime,
                found: None,
                removes,
                is_repeat: false,
                later_writes,
                reply: None,
                copy: None,
            } if *lifetime == Lifetime::default() && later_writes.is_empty() => {
                out.extend_from_slice(&plain_details(*removes));
            }
            details => put_derived(details, out),
        }
    }

    #[inline]
    fn take(input: &mut Reader<'_>) -> Option<Details> {
        match [true, false].into_iter().find(|removes| input.skip_all(plain_details(*removes))) {
            Some(removes) => Some(Details { removes, ..Details::default() }),
            None => input.derived(),
        }
    }
}

/// The encoded details of a write that neither found a value nor has an expiry, such as a SET.
fn plain_details(removes: bool) -> [u8; 8] {
    [0, 0, 0, u8::from(removes), 0, 0, 0, 0]
}

/// Decodes an operation. `at_write` receives the input from its write on.
#[inline]
fn take_operation(input: &mut Reader<'_>, at_write: impl FnOnce(&[u8])) -> Option<Operation> {
    let dot = input.take()?;
    let predecessor = input.take()?;
    let time = input.take()?;
    let seen = input.take()?;
    let held = input.take()?;
    let dep_hlc = input.take()?;
    let dots = input.take()?;
    let additions = if input.skip(CURRENT_FORM) {
        let client = input.take()?;
        let details = input.take()?;
        let heard = Heard { time: input.take()?, is_live: input.skip(1) || input.derived()? };
        let renewal = if input.skip(Renewal::None as u8) { Renewal::None } else { input.derived()? };
        Additions::Current(client, details, heard, renewal)
    } else {
        input.derived()?
    };
    at_write(input.rest);
    let write = input.take()?;
    Some(StoredOperation { dot, predecessor, time, seen, held, dep_hlc, dots, additions, write }.into())
}

impl From<Operation> for SharedOperation {
    fn from(operation: Operation) -> SharedOperation {
        SharedOperation(Arc::new(Inner { operation, encoded: Bytes::new(), write_at: 0 }))
    }
}

impl Deref for SharedOperation {
    type Target = Operation;

    #[inline]
    fn deref(&self) -> &Operation {
        &self.0.operation
    }
}

impl PartialEq for SharedOperation {
    fn eq(&self, other: &SharedOperation) -> bool {
        **self == **other
    }
}

impl std::fmt::Debug for SharedOperation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.operation.fmt(f)
    }
}

impl Serialize for SharedOperation {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.operation.serialize(serializer)
    }
}
