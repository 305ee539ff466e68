//! The work of applying an operation that the size of its log entry does not show, in nanoseconds.
//!
//! A `ZUNIONSTORE` of 50 bytes can take a second, and takes it again at each restart until a
//! snapshot contains its result. So every applied operation is charged to its shard
//! ([`ShardState::charge`]), whose owner takes a snapshot once that is cheaper than the replay. The
//! same charge frees deleted data.
//!
//! Removing an element is not charged, because it was paid for when it was built or copied. Only
//! the search for it is.

use crate::collection::{bytes_of, elements_of};
use crate::footprint::{Part, footprint};
use crate::script_cost::price;
use crate::work::{Combined, Task, read_task, write_task};
use proto::ops::{Read, Write};
use proto::values::reply::Reply;
use storage::state::ShardState;

/// An element of a list that is compared.
const COMPARED: u64 = 8;
/// An element of a copy. The copy shares it, until a later write rebuilds or removes it.
const COPIED: u64 = 100;
/// The bytes of a copy that count as one nanosecond.
const COPIED_BYTES_AT_ONCE: u64 = 8;
/// An element whose writers are compared and recorded, when a tentative write is resolved.
const ARBITRATED: u64 = 3_000;
/// A byte of a reply's weight.
const REPLY_BYTE: u64 = 2;
/// Storing a combination of sets takes this many times as long as computing it.
const STORING_FACTOR: u64 = 3;
/// A unit of `script_cost`.
const SCRIPT_UNIT: u64 = 5;

/// The work of a write, as far as it is known beforehand. A search charges its own
/// ([`of_search`]), and so does an edit of a document.
#[inline]
pub(crate) fn of_write(state: &ShardState, write: &Write) -> u64 {
    let task = write_task(write);
    if task.is_bounded_alone() || matches!(task, Task::Searches { .. } | Task::ScansDocuments(_)) {
        0
    } else if let Task::Copies(key) = task {
        let elements = elements_of(state, key);
        elements as u64 * COPIED + bytes_of(state, key) / COPIED_BYTES_AT_ONCE
    } else if let Task::Combines(_, _, Combined::Stored) = task {
        task.work(state).saturating_mul(STORING_FACTOR)
    } else {
        task.work(state)
    }
}

/// The work of a search that has visited this many elements of a list.
pub(crate) fn of_search(visited: usize) -> u64 {
    visited as u64 * COMPARED
}

/// The work of building a reply.
#[inline]
pub(crate) fn of_reply(reply: &Reply) -> u64 {
    if matches!(reply, Reply::Int(_)) { 0 } else { reply.weight_bytes() as u64 * REPLY_BYTE }
}

/// The work of a read in a transaction, with its reply.
pub fn of_read(state: &ShardState, read: &Read, reply: &Reply) -> u64 {
    let task = read_task(read);
    // The work limit ignores the reads that cannot reach it. Scripts have a price for those too.
    let priced = price(state, &task, None).units.saturating_mul(SCRIPT_UNIT);
    task.work(state).max(priced).saturating_add(of_reply(reply))
}

/// The work of resolving a tentative write, beyond that of applying it.
#[inline]
pub fn of_arbitration(write: &Write) -> u64 {
    if let Part::Named(names) = footprint(write).part { names.count() as u64 * ARBITRATED } else { 0 }
}
