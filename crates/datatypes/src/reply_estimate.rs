//! Estimates the size of a reply before its command runs, so that a leader can hold back a write
//! whose reply would find no room.
//!
//! All elements of a collection count as equally long. An estimate only decides when a write runs,
//! so it may be wrong, and may change between versions.

use crate::collection::{elements_of, expanded_bytes_of};
use crate::effort::effort;
use crate::strings::{content_of, range};
use crate::work::{Task, write_task};
use bytes::Bytes;
use proto::ops::{Read, ReadScope, Step, StringRead, Write, keys_of_write, scope_of};
use storage::state::ShardState;

/// The weight of a typical key in a listing.
const LISTED_KEY_BYTES: usize = 64;

/// About the weight of the replies to these steps.
pub fn of_steps(state: &ShardState, steps: &[Step]) -> usize {
    let mut bytes = 0;
    for step in steps {
        bytes += match step {
            Step::Read(read) => of_read(state, read),
            Step::Write(write) => of_write(state, write),
            Step::Publish(_) | Step::RequestId(_) => 0,
        };
    }
    bytes
}

/// About the weight of the reply to a read.
pub fn of_read(state: &ShardState, read: &Read) -> usize {
    if read.has_small_reply() {
        return 0;
    }
    if let Read::String(StringRead::GetRange { key, start, end }) = read {
        return range(content_of(state, key).len(), *start, *end).len();
    }
    let elements = effort(state, read);
    match scope_of(read) {
        ReadScope::Keys(keys) => keys.iter().map(|key| of_elements(state, key, elements)).sum(),
        ReadScope::Pair(first, _) => of_elements(state, first, elements),
        ReadScope::KeySpace => elements * LISTED_KEY_BYTES,
    }
}

/// About the weight of the reply to a write.
#[inline]
pub fn of_write(state: &ShardState, write: &Write) -> usize {
    if write.has_small_reply() { 0 } else { of_returning_write(state, write) }
}

fn of_returning_write(state: &ShardState, write: &Write) -> usize {
    let elements = if let Task::Pops(_, count) = write_task(write) { count as usize } else { 1 };
    let keys = keys_of_write(write).unwrap_or_default();
    keys.iter().map(|key| of_elements(state, key, elements)).find(|bytes| *bytes > 0).unwrap_or(0)
}

/// The weight of so many elements of a collection, or of all of any other value.
fn of_elements(state: &ShardState, key: &Bytes, count: usize) -> usize {
    let bytes = expanded_bytes_of(state, key) as usize;
    // Most values are so small that a second lookup would cost more than it could tell.
    if bytes <= proto::limits::MAX_SMALL_REPLY_BYTES / 5 {
        return bytes;
    }
    match elements_of(state, key) {
        all if count < all => bytes / all * count,
        _ => bytes,
    }
}
