//! Sets and reads the expiry of keys. An expiry at or before the entry's timestamp deletes the key
//! immediately.

use crate::report::Event;
use crate::writer::Writer;
use proto::ops::{ExpireCondition, SetExpiry, TtlUnit};
use proto::values::reply::Reply;
use storage::state::{Item, ItemRef, ShardState};

/// An expiry, evaluated at the entry that sets it.
pub(crate) enum Due {
    Never,
    /// Milliseconds since the Unix epoch. It has not taken effect.
    At(u64),
    /// Already due.
    Past,
}

/// Evaluates an expiry at an entry's timestamp.
pub(crate) fn due(state: &Writer<'_>, at_ms: u64) -> Due {
    if at_ms <= state.expired_by_ms(state.ts()) { Due::Past } else { Due::At(at_ms) }
}

/// The expiry that an option gives to a present key.
pub(crate) fn resolve(expiry: SetExpiry, item: ItemRef<'_>, state: &Writer<'_>) -> Due {
    match expiry {
        SetExpiry::Never => Due::Never,
        SetExpiry::Keep => item.expires_at_ms().map_or(Due::Never, Due::At),
        SetExpiry::AfterMs(ms) => due(state, state.ts().wall_ms().saturating_add(ms)),
        SetExpiry::AtMs(ms) => due(state, ms),
    }
}

/// Sets the expiry of a present key. This is a write of the key, unless it only finds that there is
/// no expiry to remove.
pub(crate) fn replace(state: &mut Writer<'_>, key: &[u8], due: Due) {
    let ts = state.ts();
    let Some(item) = state.get(key) else { return };
    let expires_at_ms = match due {
        Due::Never => None,
        Due::At(at_ms) => Some(at_ms),
        Due::Past => {
            state.remove(key, Event::DEL);
            return;
        }
    };
    if item.expires_at_ms() != expires_at_ms {
        let item = Item::new(item.value.to_value(), ts, expires_at_ms);
        let event = if expires_at_ms.is_some() { Event::EXPIRE } else { Event::generic("persist") };
        state.put_changed(key, item, event);
    } else if expires_at_ms.is_some() {
        state.touch(key, Event::EXPIRE);
    }
}

pub(crate) fn expire_after(
    state: &mut Writer<'_>,
    key: &[u8],
    after_ms: i64,
    condition: ExpireCondition,
) -> Reply {
    let ts = state.ts();
    let now_ms = i64::try_from(ts.wall_ms()).expect("timestamps have 48 bits of milliseconds");
    expire_at(state, key, now_ms.saturating_add(after_ms), condition)
}

pub(crate) fn expire_at(state: &mut Writer<'_>, key: &[u8], at_ms: i64, condition: ExpireCondition) -> Reply {
    let Some(item) = state.get(key) else { return Reply::Int(0) };
    let at_ms = u64::try_from(at_ms).unwrap_or(0);
    if !is_met(condition, item.expires_at_ms(), at_ms) {
        return Reply::Int(0);
    }
    let due = due(state, at_ms);
    replace(state, key, due);
    Reply::Int(1)
}

/// Whether a new expiry may replace the current one.
pub(crate) fn is_met(condition: ExpireCondition, present_ms: Option<u64>, at_ms: u64) -> bool {
    match present_ms {
        None => !condition.xx && !condition.gt,
        Some(present_ms) => {
            !condition.nx && (!condition.gt || at_ms > present_ms) && (!condition.lt || at_ms < present_ms)
        }
    }
}

pub(crate) fn persist(state: &mut Writer<'_>, key: &[u8]) -> Reply {
    let had_one = state.get(key).is_some_and(|item| item.expires_at_ms().is_some());
    replace(state, key, Due::Never);
    Reply::Int(i64::from(had_one))
}

/// TTL and its family: -2 for no key, -1 for no expiry.
pub(crate) fn time_to_live(state: &ShardState, now_ms: u64, key: &[u8], unit: TtlUnit) -> Reply {
    let Some(item) = state.get(key) else { return Reply::Int(-2) };
    let Some(at_ms) = item.expires_at_ms() else { return Reply::Int(-1) };
    let answer = unit.express(at_ms, now_ms, |ms| ms.saturating_add(500) / 1000);
    Reply::Int(i64::try_from(answer).unwrap_or(i64::MAX))
}
