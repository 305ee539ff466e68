//! Which writes support the weak levels, and their semantics there.
//!
//! An *effect* applies whenever it is resolved: an increment, an added member, a pushed element. An
//! *assignment* replaces a key, a field or a score, so of two concurrent assignments one must lose
//! (`docs/internals/arbitration.md`, *Arbitration*). A write whose reply is itself a decision (a
//! condition, a pop, a move) is neither, and is rejected below sequential.
//!
//! A tentative write has one key and uses absolute times. It is unknown when it will be resolved,
//! so a relative expiry counts from the time at which the origin accepted it.

use super::keys::ExpireCondition;
use super::strings::{Condition, SetExpiry};
use super::{HashWrite, JsonChange, JsonWrite, KeyWrite, SortedSetWrite, StringWrite, Write};
use bytes::Bytes;
use std::borrow::Cow;

/// The semantics of a write at the weak levels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WeakSemantics<'a> {
    /// It sets the whole value or the expiry: SET, DEL, EXPIRE, PERSIST, GETEX.
    Assigns,
    /// It adds to the value, whatever that is: INCR, APPEND, RPUSH, PFADD, SETBIT 1.
    Adds,
    /// It adds members: SADD.
    AddsElements(Vec<&'a Bytes>),
    /// It removes members whose addition the origin had seen: SREM, ZREM.
    RemovesElements(Vec<&'a Bytes>),
    /// It sets or removes each of these elements: HSET, HDEL, ZADD.
    AssignsElements(Vec<&'a Bytes>),
    /// It adds to the value of one element: HINCRBY, ZINCRBY.
    AddsToElement(&'a Bytes),
    /// It keeps the better score of each of these members: ZADD GT and LT. It is applied in log
    /// order, because the newest score need not be the best.
    ImprovesElements(Vec<&'a Bytes>),
    /// It caps the length of a list: LTRIM 0 n, LTRIM -n -1. It is applied in log order.
    Caps,
    /// It removes the members in a range of scores or names, or beyond a number of members.
    RemovesRange,
    /// It creates an empty document or member, unless that exists: an *empty start*.
    Starts,
}

impl Write {
    /// Splits this write into tentative writes, one for each key. A relative expiry counts from
    /// `wall_ms`, the origin's wall clock. `None` if the write does not support the weak levels.
    pub fn into_tentative(self, wall_ms: u64) -> Option<Vec<Write>> {
        let absolute = |expiry: SetExpiry| match expiry {
            SetExpiry::AfterMs(after_ms) => SetExpiry::AtMs(wall_ms.saturating_add(after_ms)),
            other => other,
        };
        let several = match self {
            Write::String(StringWrite::MSet { pairs }) => {
                pairs.into_iter().map(|(key, value)| assignment(key, value, SetExpiry::Never)).collect()
            }
            Write::Key(KeyWrite::Del { keys }) => {
                keys.into_iter().map(|key| Write::Key(KeyWrite::Del { keys: vec![key] })).collect()
            }
            Write::String(StringWrite::Set { key, value, expiry, condition, get, integer_reply }) => {
                if get || expiry == SetExpiry::Keep {
                    return None;
                }
                let condition = plain(condition)?;
                let expiry = absolute(expiry);
                vec![Write::String(StringWrite::Set { key, value, expiry, condition, get, integer_reply })]
            }
            Write::String(StringWrite::Put { key, value, expiry, condition }) => {
                if expiry == SetExpiry::Keep {
                    return None;
                }
                let condition = plain(condition)?;
                vec![Write::String(StringWrite::Put { key, value, expiry: absolute(expiry), condition })]
            }
            Write::Key(KeyWrite::Delete { key, condition }) => {
                vec![Write::Key(KeyWrite::Delete { key, condition: plain(condition)? })]
            }
            Write::Key(KeyWrite::ExpireAfter { key, after_ms, condition }) => {
                let at_ms = i64::try_from(wall_ms).unwrap_or(i64::MAX).saturating_add(after_ms);
                Write::Key(KeyWrite::ExpireAt { key, at_ms, condition }).into_tentative(wall_ms)?
            }
            Write::String(StringWrite::GetEx { key, expiry }) => {
                vec![Write::String(StringWrite::GetEx { key, expiry: absolute(expiry) })]
            }
            other => other.supports_weak_levels().then(|| vec![other])?,
        };
        Some(several)
    }

    /// Whether [`Write::into_tentative`] would succeed. Only then can a client request a weak
    /// level.
    pub fn supports_weak_levels(&self) -> bool {
        match self {
            Write::String(StringWrite::MSet { .. }) | Write::Key(KeyWrite::Del { .. }) => true,
            Write::Key(KeyWrite::ExpireAfter { condition, .. }) => {
                !(condition.xx || condition.gt || condition.lt)
            }
            other => other.weak_semantics().is_some() || other.is_decided_by_origin(),
        }
    }

    /// Whether this is `EXPIRE … NX`, a `GETEX` or the removal of a range. What such a write
    /// changes depends on the value that it finds.
    pub fn is_decided_by_origin(&self) -> bool {
        self.is_expire_nx()
            || matches!(
                self,
                Write::String(StringWrite::GetEx { .. })
                    | Write::SortedSet(SortedSetWrite::RemoveRange { .. })
            )
    }

    /// Whether this is `EXPIRE … NX`.
    pub fn is_expire_nx(&self) -> bool {
        match self {
            Write::Key(KeyWrite::ExpireAt { condition, .. } | KeyWrite::ExpireAfter { condition, .. }) => {
                *condition == ExpireCondition { nx: true, ..ExpireCondition::default() }
            }
            _ => false,
        }
    }

    /// Whether only a node that has the value can accept this write, because its reply would
    /// otherwise be useless.
    pub fn reads_at_origin(&self) -> bool {
        matches!(self, Write::Json(_)) || self.is_decided_by_origin() && !self.is_expire_nx()
    }

    /// Whether this tentative write can create its key.
    pub fn may_create_key(&self) -> bool {
        match self {
            Write::Json(JsonWrite::Edit { edit, .. }) => {
                edit.path.is_root() && matches!(edit.change, JsonChange::Set(..))
            }
            Write::Key(_) | Write::String(StringWrite::GetEx { .. }) => false,
            other => !other.removes_elements(),
        }
    }

    /// Whether this tentative write only removes elements.
    pub fn removes_elements(&self) -> bool {
        matches!(self, Write::Hash(HashWrite::Delete { .. }))
            || matches!(self, Write::Json(JsonWrite::Edit { edit, .. }) if edit.change == JsonChange::Delete)
            || matches!(
                self.weak_semantics(),
                Some(WeakSemantics::RemovesElements(_) | WeakSemantics::RemovesRange | WeakSemantics::Caps)
            )
    }

    /// Whether this write only adds to its value, so that it never loses.
    pub fn is_effect(&self) -> bool {
        use WeakSemantics::{Adds, AddsElements, AddsToElement};
        matches!(self.weak_semantics(), Some(Adds | AddsElements(_) | AddsToElement(_)))
    }

    /// The expiry that this tentative write sets, in milliseconds since the Unix epoch.
    pub fn deadline_ms(&self) -> Option<u64> {
        match self {
            Write::String(
                StringWrite::Set { expiry: SetExpiry::AtMs(at_ms), .. }
                | StringWrite::Put { expiry: SetExpiry::AtMs(at_ms), .. }
                | StringWrite::GetEx { expiry: SetExpiry::AtMs(at_ms), .. },
            ) => Some(*at_ms),
            Write::Key(KeyWrite::ExpireAt { at_ms, .. }) => Some(u64::try_from(*at_ms).unwrap_or(0)),
            _ => None,
        }
    }

    /// Whether this tentative write is EXPIRE, PERSIST or GETEX.
    pub fn changes_only_expiry(&self) -> bool {
        matches!(
            self,
            Write::Key(KeyWrite::ExpireAt { .. } | KeyWrite::Persist { .. })
                | Write::String(StringWrite::GetEx { .. })
        )
    }

    /// Whether this tentative write leaves nothing of the earlier value, as SET and DEL do.
    pub fn replaces_value(&self) -> bool {
        matches!(
            self,
            Write::String(StringWrite::Set { .. } | StringWrite::Put { .. })
                | Write::Key(KeyWrite::Del { .. } | KeyWrite::Delete { .. })
                | Write::Json(JsonWrite::Put { .. })
        ) || matches!(self, Write::Json(JsonWrite::Edit { edit, .. }) if edit.change == JsonChange::Delete && edit.path.is_root())
    }

    /// This tentative write with another expiry, if it stores a value together with one.
    pub fn with_expiry(&self, until_ms: Option<u64>) -> Cow<'_, Write> {
        let wanted = until_ms.map_or(SetExpiry::Never, SetExpiry::AtMs);
        let differs = match self {
            Write::String(StringWrite::Set { expiry, .. } | StringWrite::Put { expiry, .. }) => {
                *expiry != wanted
            }
            Write::Json(JsonWrite::Put { expires_at_ms, .. }) => *expires_at_ms != until_ms,
            _ => false,
        };
        if !differs {
            return Cow::Borrowed(self);
        }
        let mut changed = self.clone();
        match &mut changed {
            Write::String(StringWrite::Set { expiry, .. } | StringWrite::Put { expiry, .. }) => {
                *expiry = wanted
            }
            Write::Json(JsonWrite::Put { expires_at_ms, .. }) => *expires_at_ms = until_ms,
            _ => {}
        }
        Cow::Owned(changed)
    }

    /// The write that gives a key this expiry, or none.
    pub fn expiry(key: Bytes, at_ms: Option<u64>) -> Write {
        Write::Key(match at_ms.map(|at_ms| i64::try_from(at_ms).unwrap_or(i64::MAX)) {
            Some(at_ms) => KeyWrite::ExpireAt { key, at_ms, condition: ExpireCondition::default() },
            None => KeyWrite::Persist { key },
        })
    }

    /// The semantics of this write at the weak levels; `None` if it does not support them or has
    /// several keys.
    pub fn weak_semantics(&self) -> Option<WeakSemantics<'_>> {
        for_type!(Write, self, write => write.weak_semantics())
    }

    /// Whether the reply is the previous value, or nil.
    pub fn returns_old_value(&self) -> bool {
        matches!(
            self.as_uploaded().map_or(self, |uploaded| &uploaded.write),
            Write::String(
                StringWrite::Set { get: true, .. } | StringWrite::GetEx { .. } | StringWrite::GetDel { .. }
            )
        )
    }

    /// Whether the reply depends on the previous state. If so, the write also counts as a read of
    /// its session.
    pub fn reply_depends_on_state(&self) -> bool {
        !matches!(
            self,
            Write::String(
                StringWrite::Set { get: false, condition: Condition::Always, .. } | StringWrite::MSet { .. }
            )
        )
    }
}

fn plain(condition: Condition) -> Option<Condition> {
    matches!(condition, Condition::Always).then_some(condition)
}

fn assignment(key: Bytes, value: Bytes, expiry: SetExpiry) -> Write {
    let condition = Condition::Always;
    Write::String(StringWrite::Set { key, value, expiry, condition, get: false, integer_reply: false })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ops::SetWrite;

    fn set(condition: Condition, get: bool, expiry: SetExpiry) -> Write {
        let key = Bytes::from_static(b"k");
        let value = Bytes::from_static(b"v");
        Write::String(StringWrite::Set { key, value, expiry, condition, get, integer_reply: false })
    }

    #[test]
    fn conditional_writes_and_pops_need_a_strong_level() {
        for rejected in [
            set(Condition::Absent, false, SetExpiry::Never),
            set(Condition::Always, true, SetExpiry::Never),
            set(Condition::Always, false, SetExpiry::Keep),
            Write::Key(KeyWrite::Flush),
            Write::Set(SetWrite::Pop { key: Bytes::new(), count: None, seed: 1 }),
        ] {
            assert_eq!(rejected.clone().into_tentative(5), None, "{rejected:?}");
            assert!(!rejected.supports_weak_levels(), "{rejected:?}");
            assert_eq!(rejected.weak_semantics(), None);
        }
    }

    #[test]
    fn a_tentative_write_has_one_key_and_an_absolute_expiry() {
        let taken = set(Condition::Always, false, SetExpiry::AfterMs(7)).into_tentative(1_000);
        assert_eq!(taken, Some(vec![set(Condition::Always, false, SetExpiry::AtMs(1_007))]));
        let keys = vec![Bytes::from_static(b"a"), Bytes::from_static(b"b")];
        let taken = Write::Key(KeyWrite::Del { keys }).into_tentative(0).expect("DEL is an assignment");
        assert_eq!(taken.len(), 2);
        assert!(taken.iter().all(|write| write.weak_semantics() == Some(WeakSemantics::Assigns)));
    }
}
