//! Applies a committed write to a shard's state.
//!
//! Applying cannot fail and reads no clock: every replica applies the same entries at the same
//! timestamps, and must reach the same state and the same reply. A command error is an ordinary
//! reply and changes nothing. Relative expiries count from the entry's commit timestamp.
//!
//! The leader enforces the memory limit before it proposes a write (`growth`).

use crate::{bitmaps, hashes, keys, lists, selections, sets, sorted_sets, streams, strings};
use proto::hlc::Timestamp;
use proto::ops::{
    Flag, HashWrite, KeyWrite, ListWrite, SetWrite, SortedSetWrite, StreamWrite, StringWrite, Write,
    single_key,
};
use proto::reply::Reply;
use storage::state::ShardState;

/// The result of a write.
#[derive(Clone, Debug, PartialEq)]
pub struct Applied {
    /// The reply for the client.
    pub reply: Reply,
    /// The version that the key's value has now. For an absent key, its slot's newest deletion.
    /// Zero for a write that is not of one key.
    pub version: Timestamp,
}

/// Applies a write at its commit timestamp. Keys that expire by then are absent first.
#[inline]
pub fn apply(state: &mut ShardState, ts: Timestamp, write: &Write) -> Applied {
    state.advance(ts);
    if let Some((key, value)) = write.as_plain_set() {
        state.put_string(key, value, ts);
        return Applied { reply: Reply::OK, version: ts };
    }
    apply_by_type(state, ts, write)
}

fn apply_by_type(state: &mut ShardState, ts: Timestamp, write: &Write) -> Applied {
    let reply = match write {
        Write::String(write) => strings::apply(state, ts, write),
        Write::Key(write) => keys::apply(state, ts, write),
        Write::Set(write) => sets::apply(state, ts, write),
        Write::Hash(write) => hashes::apply(state, ts, write),
        Write::List(write) => lists::apply(state, ts, write),
        Write::SortedSet(write) => sorted_sets::apply(state, ts, write),
        Write::Stream(write) => streams::apply(state, ts, write),
        Write::Bitmap(write) => bitmaps::apply(state, ts, write),
        Write::Selection(write) => selections::apply(state, ts, write),
    };
    let version = single_key(write).map_or(Timestamp::ZERO, |key| state.version_of(key));
    Applied { reply, version }
}

/// Applies FLUSHALL or FLUSHDB to a copy of a state, which has no arbitration.
pub fn flush_copy(state: &mut ShardState, ts: Timestamp, flush: &Write) {
    let Write::Key(KeyWrite::FlushDatabase { database }) = flush else { return state.flush(ts) };
    if state.len_in(*database) == state.len() {
        return state.flush(ts);
    }
    let keys: Vec<Vec<u8>> = state.iter_database(*database).map(|(key, _)| key.to_vec()).collect();
    keys.iter().for_each(|key| drop(state.remove(key, ts)));
}

/// Whether a write may need more memory than it frees. Leaders and origins reject such writes at
/// the memory limit and on a nearly full disk.
#[inline]
pub fn grows(write: &Write) -> bool {
    match write {
        Write::String(write) => !matches!(
            write,
            StringWrite::GetEx { .. }
                | StringWrite::GetDel { .. }
                | StringWrite::DelIfEq { .. }
                | StringWrite::DelEx { .. }
        ),
        Write::Key(write) => matches!(write, KeyWrite::Copy { .. } | KeyWrite::Restore { .. }),
        Write::Set(write) => matches!(write, SetWrite::Add { .. } | SetWrite::Store { .. }),
        Write::Hash(write) => !matches!(
            write,
            HashWrite::Delete { .. }
                | HashWrite::Persist { .. }
                | HashWrite::GetDel { .. }
                | HashWrite::GetEx { .. }
        ),
        Write::SortedSet(write) => matches!(
            write,
            SortedSetWrite::Add { .. } | SortedSetWrite::StoreRange { .. } | SortedSetWrite::Store { .. }
        ),
        Write::List(write) => {
            matches!(write, ListWrite::Push { .. } | ListWrite::Insert { .. } | ListWrite::Set { .. })
        }
        Write::Bitmap(_) | Write::Selection(_) => true,
        Write::Stream(write) => matches!(
            write,
            StreamWrite::Add { .. }
                | StreamWrite::CreateGroup { .. }
                | StreamWrite::CreateConsumer { .. }
                | StreamWrite::ReadGroup { no_ack: Flag::Off | Flag::RevisedOff, .. }
                | StreamWrite::Claim { .. }
        ),
    }
}
