//! When a compacted history may make the product differ from the interpreter.
//!
//! From protocol 17 on, every such difference needs a conflict record. The write must also have a
//! compacted write that it does not follow, in a key that is written through several nodes. The
//! only other cause is a shard that had no room for the times of later writes.

use super::interpreter::Key;
use crate::checkers::excuses::Excuse;
use crate::checkers::precedence::follows_compacted;
use group::AppliedEntry;
use proto::hlc::Timestamp;
use proto::log::lifetime::Supplied;
use proto::log::tentative::Operation;
use proto::ops::Write;
use proto::request::conflict_record::Loss;

/// What the shard may have forgotten about the key of one weak write.
pub(super) struct Doubts {
    /// Only later writes of the key can matter.
    pub(super) known: Timestamp,
    legacy: Option<Legacy>,
    cause: Option<Excuse>,
    is_recorded: bool,
}

/// A write that can meet a history which was compacted before protocol 17.
struct Legacy {
    /// Those rules do not record a spared member, or a copy that was not restored.
    may_lack_record: bool,
}

impl Doubts {
    /// `legacy_until` is the time up to which the shard has compacted histories before protocol
    /// 17, once it has that.
    pub(super) fn of(
        entry: &AppliedEntry,
        operation: &Operation,
        key: &Key,
        legacy_until: Option<Timestamp>,
        key_existed: bool,
    ) -> Doubts {
        let origin = operation.dot.origin;
        // An origin's view matters for a write that continues a value which the log no longer has.
        let needs_seen = operation.found().is_some() && (!key_existed || operation.writes().count() > 1);
        let known = if needs_seen { operation.seen } else { follows_compacted(operation, entry.at) };
        let oldest = match &operation.details.copy {
            Some(Supplied::Value(copy)) => copy.as_of.min(known),
            Some(Supplied::Nothing) | None => known,
        };
        let cause = if key.is_shared_with_others(origin)
            && key.has_compacted_write(origin, oldest, entry.compacted)
        {
            Some(Excuse::Summarized)
        } else {
            (oldest < entry.undated).then_some(Excuse::FalseMatch)
        };
        let may_lack_record = needs_seen || operation.writes().any(Write::removes_elements);
        let is_legacy = oldest < legacy_until.unwrap_or(entry.horizon);
        let is_of_write = |loss: &Loss| !matches!(loss, Loss::ExpiredValue { was_renewed: false, .. });
        Doubts {
            known,
            legacy: is_legacy.then_some(Legacy { may_lack_record }),
            cause,
            is_recorded: entry.losses.iter().any(is_of_write),
        }
    }

    pub(super) fn is_legacy(&self) -> bool {
        self.legacy.is_some()
    }

    pub(super) fn exist(&self) -> bool {
        self.is_legacy() || self.cause.is_some()
    }

    /// Counts the write, and returns whether its result may differ as it does.
    pub(super) fn excuse(&self, differs: bool) -> bool {
        let is_legacy = self.legacy.as_ref().is_some_and(|it| it.may_lack_record || self.is_recorded);
        let applies =
            |excuse: Excuse| excuse.applies(differs && self.is_recorded && self.cause == Some(excuse));
        Excuse::ReleasedSummary.applies(differs && is_legacy)
            || applies(Excuse::Summarized)
            || applies(Excuse::FalseMatch)
    }
}
