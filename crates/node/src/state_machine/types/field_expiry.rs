//! Sets and reads the expiry of hash fields. Each command returns one number per field. An expiry
//! at or before the entry's timestamp deletes the field immediately.
//!
//! `state_machine::expiring` removes fields when they are due.

use super::collection::{edit, look};
use super::expiry::is_met;
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::ops::{ExpireCondition, TtlUnit};
use proto::reply::Reply;
use storage::state::{Hash, ShardState};

const NO_FIELD: i64 = -2;
const NO_EXPIRY: i64 = -1;
const NOT_MET: i64 = 0;
const DONE: i64 = 1;
const DELETED: i64 = 2;

/// Changes each of the fields that is there.
fn each(
    state: &mut ShardState,
    ts: Timestamp,
    key: &[u8],
    fields: &[Bytes],
    change: impl Fn(&mut Hash, &[u8]) -> i64,
) -> Result<Reply, Reply> {
    look::<Hash>(state, key)?;
    Ok(edit(state, ts, key, |hash: &mut Hash| {
        let one = |field: &Bytes| if hash.contains(field) { change(hash, field) } else { NO_FIELD };
        let answers: Vec<i64> = fields.iter().map(one).collect();
        let is_changed = answers.iter().any(|answer| matches!(*answer, DONE | DELETED));
        (Reply::Array(answers.into_iter().map(Reply::Int).collect()), is_changed)
    }))
}

pub(super) fn expire(
    state: &mut ShardState,
    ts: Timestamp,
    key: &[u8],
    fields: &[Bytes],
    at_ms: u64,
    condition: ExpireCondition,
) -> Result<Reply, Reply> {
    each(state, ts, key, fields, |hash, field| {
        if !is_met(condition, hash.expiry_ms(field), at_ms) {
            NOT_MET
        } else if at_ms <= ts.wall_ms() {
            hash.remove(field);
            DELETED
        } else {
            hash.expire(field, at_ms);
            DONE
        }
    })
}

pub(super) fn persist(
    state: &mut ShardState,
    ts: Timestamp,
    key: &[u8],
    fields: &[Bytes],
) -> Result<Reply, Reply> {
    each(state, ts, key, fields, |hash, field| if hash.persist(field) { DONE } else { NO_EXPIRY })
}

/// HTTL and related commands. Unlike TTL, they round seconds up.
pub(super) fn time_to_live(hash: Option<&Hash>, now_ms: u64, fields: &[Bytes], unit: TtlUnit) -> Reply {
    let one = |field: &Bytes| {
        let Some(hash) = hash.filter(|hash| hash.contains(field)) else { return NO_FIELD };
        let Some(at_ms) = hash.expiry_ms(field) else { return NO_EXPIRY };
        let answer = match unit {
            TtlUnit::Seconds => at_ms.saturating_sub(now_ms).div_ceil(1_000),
            TtlUnit::Milliseconds => at_ms.saturating_sub(now_ms),
            TtlUnit::UnixSeconds => at_ms.div_ceil(1_000),
            TtlUnit::UnixMilliseconds => at_ms,
        };
        answer as i64
    };
    Reply::Array(fields.iter().map(one).map(Reply::Int).collect())
}
