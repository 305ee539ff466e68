//! Sets and reads the expiry of hash fields. An expiry at or before the entry's timestamp deletes
//! the field immediately.
//!
//! `shard::expiring` removes fields when they are due. If there are many, it leaves some for later
//! entries. Reads hide those, and a write first drops the ones that it names.

use super::{DELETE, SET};
use crate::collection::{bulk, look, within};
use crate::keys::expiry::is_met;
use crate::reply_limits::ReplyLimits;
use crate::report::Event;
use crate::writer::Writer;
use bytes::Bytes;
use proto::ops::{ExpireCondition, HashWrite, Presence, SetExpiry, TtlUnit};
use proto::scaling::Limit;
use proto::values::reply::Reply;
use storage::state::{Hash, LiveFields};

const NO_FIELD: i64 = -2;
const NO_EXPIRY: i64 = -1;
const NOT_MET: i64 = 0;
const DONE: i64 = 1;
const DELETED: i64 = 2;

const PERSIST: Event = Event::hash("hpersist");

/// The time of a write.
#[derive(Clone, Copy)]
struct Time {
    now_ms: u64,
    expired_by_ms: u64,
}

impl Time {
    fn of(state: &Writer<'_>) -> Time {
        Time { now_ms: state.ts().wall_ms(), expired_by_ms: state.expired_by_ms(state.ts()) }
    }
}

/// Removes the hidden fields among those that a write names.
#[cold]
pub(super) fn drop_hidden(state: &mut Writer<'_>, write: &HashWrite) {
    let (key, names): (_, Vec<&Bytes>) = match write {
        HashWrite::Set { key, fields, .. }
        | HashWrite::SetEx { key, fields, .. }
        | HashWrite::SetExIf { key, fields, .. } => (key, fields.iter().map(|(name, _)| name).collect()),
        HashWrite::SetNx { key, field, .. }
        | HashWrite::IncrBy { key, field, .. }
        | HashWrite::IncrByFloat { key, field, .. } => (key, vec![field]),
        HashWrite::Delete { key, fields }
        | HashWrite::Expire { key, fields, .. }
        | HashWrite::Persist { key, fields }
        | HashWrite::GetEx { key, fields, .. }
        | HashWrite::GetDel { key, fields } => (key, fields.iter().collect()),
    };
    if !state.has_hidden_fields(key) || state.get(key).is_none() {
        return;
    }
    let by_ms = state.hides_fields_by_ms();
    state.edit(key, &[], |hash: &mut Hash| {
        for name in names {
            if LiveFields::of(hash, by_ms).hides(name) {
                hash.remove(name);
            }
        }
        // No client can tell the difference.
        ((), false)
    });
}

/// The event of giving fields this expiry.
fn event_of(time: Time, expiry: SetExpiry) -> Event {
    match expiry {
        SetExpiry::Never | SetExpiry::Keep => PERSIST,
        SetExpiry::AfterMs(0) => DELETE,
        SetExpiry::AtMs(ms) if ms <= time.expired_by_ms => DELETE,
        SetExpiry::AfterMs(_) | SetExpiry::AtMs(_) => Event::hash("hexpire"),
    }
}

/// Changes each of the fields that is there.
fn each(
    state: &mut Writer<'_>,
    key: &[u8],
    fields: &[Bytes],
    event: Event,
    change: impl Fn(&mut Hash, &[u8]) -> i64,
) -> Result<Reply, Reply> {
    look::<Hash>(state, key)?;
    Ok(state.edit(key, &[event], |hash: &mut Hash| {
        let one = |field: &Bytes| if hash.contains(field) { change(hash, field) } else { NO_FIELD };
        let answers: Vec<i64> = fields.iter().map(one).collect();
        let is_changed = answers.iter().any(|answer| matches!(*answer, DONE | DELETED));
        (Reply::Array(answers.into_iter().map(Reply::Int).collect()), is_changed)
    }))
}

pub(super) fn expire(
    state: &mut Writer<'_>,
    key: &[u8],
    fields: &[Bytes],
    at_ms: u64,
    condition: ExpireCondition,
) -> Result<Reply, Reply> {
    let time = Time::of(state);
    each(state, key, fields, event_of(time, SetExpiry::AtMs(at_ms)), |hash, field| {
        if !is_met(condition, hash.expiry_ms(field), at_ms) {
            NOT_MET
        } else if at_ms <= time.expired_by_ms {
            hash.remove(field);
            DELETED
        } else {
            hash.expire(field, at_ms);
            DONE
        }
    })
}

pub(super) fn persist(state: &mut Writer<'_>, key: &[u8], fields: &[Bytes]) -> Result<Reply, Reply> {
    each(state, key, fields, PERSIST, |hash, field| if hash.persist(field) { DONE } else { NO_EXPIRY })
}

/// Gives an existing field an expiry. Returns whether that is a change.
fn assign(hash: &mut Hash, time: Time, field: &[u8], expiry: SetExpiry) -> bool {
    let at_ms = match expiry {
        SetExpiry::Keep => return false,
        SetExpiry::Never => return hash.persist(field),
        SetExpiry::AfterMs(0) => 0,
        SetExpiry::AfterMs(ms) => time.now_ms.saturating_add(ms),
        SetExpiry::AtMs(ms) => ms,
    };
    if at_ms <= time.expired_by_ms {
        hash.remove(field);
    } else {
        hash.expire(field, at_ms);
    }
    true
}

/// HSETEX.
pub(super) fn set(
    state: &mut Writer<'_>,
    key: &[u8],
    fields: &[(Bytes, Bytes)],
    expiry: SetExpiry,
    of_key: Presence,
    of_fields: Presence,
) -> Result<Reply, Reply> {
    let time = Time::of(state);
    let old = look::<Hash>(state, key)?;
    let has = |field: &Bytes| old.as_ref().is_some_and(|hash| hash.contains(field));
    if !of_key.allows(old.is_some()) || !fields.iter().all(|(field, _)| of_fields.allows(has(field))) {
        return Ok(Reply::Int(0));
    }
    let existed = old.is_some();
    let events: &[Event] = match expiry {
        SetExpiry::Never | SetExpiry::Keep => &[SET],
        SetExpiry::AfterMs(_) | SetExpiry::AtMs(_) => &[SET, event_of(time, expiry)],
    };
    let is_stored = state.edit(key, events, |hash: &mut Hash| {
        for (field, value) in fields {
            hash.update(field, value);
            assign(hash, time, field, expiry);
        }
        let is_stored = existed || !hash.is_empty();
        (is_stored, is_stored)
    });
    if !is_stored {
        state.pass_through(key, events);
    }
    Ok(Reply::Int(1))
}

/// HGETEX, and HGETDEL as an expiry in the past.
pub(super) fn get(
    state: &mut Writer<'_>,
    key: &[u8],
    fields: &[Bytes],
    expiry: SetExpiry,
) -> Result<Reply, Reply> {
    let time = Time::of(state);
    let old = look::<Hash>(state, key)?;
    let value = |field: &Bytes| old.as_ref().and_then(|hash| hash.get(field)).map_or(Reply::Nil, bulk);
    let mut values = within(
        fields.iter().map(value),
        Reply::weight_bytes,
        Limit::OldFields,
        ReplyLimits::of(state).old_fields,
    )?;
    Ok(state.edit(key, &[event_of(time, expiry)], |hash: &mut Hash| {
        let mut is_changed = false;
        for (field, value) in fields.iter().zip(&mut values) {
            // A repeated field may have just been deleted.
            if hash.contains(field) {
                is_changed |= assign(hash, time, field, expiry);
            } else {
                *value = Reply::Nil;
            }
        }
        (Reply::Array(values), is_changed)
    }))
}

/// HTTL and related commands. Unlike TTL, they round seconds up.
pub(super) fn time_to_live(
    hash: Option<LiveFields<'_>>,
    now_ms: u64,
    fields: &[Bytes],
    unit: TtlUnit,
) -> Reply {
    let one = |field: &Bytes| {
        let Some(expiry_ms) = hash.and_then(|hash| hash.expiry_ms(field)) else { return NO_FIELD };
        let Some(at_ms) = expiry_ms else { return NO_EXPIRY };
        unit.express(at_ms, now_ms, |ms| ms.div_ceil(1_000)) as i64
    };
    Reply::Array(fields.iter().map(one).map(Reply::Int).collect())
}
