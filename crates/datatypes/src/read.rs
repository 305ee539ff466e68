//! Serves a read from a shard's values.

use crate::{bitmaps, hashes, json, keys, lists, selections, sets, sorted_sets, streams, strings};
use proto::ops::Read;
use proto::values::reply::Reply;
use storage::state::ShardState;

/// The reply to a read. Times to live count from `now_ms`, which is no earlier than the state's
/// last entry.
pub fn read(state: &ShardState, now_ms: u64, read: &Read) -> Reply {
    match read {
        Read::String(read) => strings::read(state, read),
        Read::Key(read) => keys::read(state, now_ms, read),
        Read::Set(read) => sets::read(state, read),
        Read::Hash(read) => hashes::read(state, now_ms, read),
        Read::List(read) => lists::read(state, read),
        Read::SortedSet(read) => sorted_sets::read(state, read),
        Read::Stream(read) => streams::read(state, now_ms, read),
        Read::Bitmap(read) => bitmaps::read(state, read),
        Read::Selection(read) => selections::read(state, now_ms, read),
        Read::Json(read) => json::read(state, read),
    }
}
