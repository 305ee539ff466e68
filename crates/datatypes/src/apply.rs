//! Applies a committed write to a shard's state.
//!
//! Applying cannot fail and reads no clock: every replica applies the same entries at the same
//! timestamps, and must reach the same state and the same reply. A command error is an ordinary
//! reply and changes nothing. Relative expiries count from the entry's commit timestamp.
//!
//! The leader enforces the memory limit before it proposes a write (`growth`).

use crate::replay_cost;
use crate::report::Report;
use crate::writer::Writer;
use proto::hlc::Timestamp;
use proto::ops::{StringWrite, Write, single_key};
use proto::values::reply::Reply;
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
pub fn apply(state: &mut ShardState, ts: Timestamp, write: &Write) -> Applied {
    apply_reporting(state, ts, write, &mut Report::new(false))
}

/// Like [`apply`], and adds the write's changes to a report.
#[inline]
pub fn apply_reporting(state: &mut ShardState, ts: Timestamp, write: &Write, report: &mut Report) -> Applied {
    state.advance(ts);
    if let Some((key, value)) = write.as_plain_set()
        && !report.lists_events()
    {
        state.put_shared_string(key, value, ts, None);
        return Applied { reply: Reply::OK, version: ts };
    }
    if let Write::String(StringWrite::MSet { pairs }) = write
        && pairs.len() > 1
        && !report.lists_events()
    {
        for (key, value) in pairs {
            state.put_shared_string(key, value, state.last(), None);
        }
        return Applied { reply: Reply::OK, version: Timestamp::ZERO };
    }
    apply_by_type(&mut Writer::new(state, report), write)
}

pub(crate) fn apply_by_type(state: &mut Writer<'_>, write: &Write) -> Applied {
    let work = replay_cost::of_write(state, write);
    state.charge(work);
    let reply = for_type!(Write, write, datatype, write => datatype::apply(state, write));
    state.charge(replay_cost::of_reply(&reply));
    let version = single_key(write).map_or(Timestamp::ZERO, |key| state.version_of(key));
    Applied { reply, version }
}

/// Applies FLUSHALL or FLUSHDB to a copy of a state, which has no arbitration.
pub fn flush_copy(state: &mut ShardState, ts: Timestamp, flush: &Write) {
    match flush.flushed_database() {
        Some(database) => state.flush_database(database, ts),
        None => state.flush(ts),
    }
}
