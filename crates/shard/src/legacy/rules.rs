//! Takes a shard from the rules with which every log begins to those of today.

use crate::{ShardMachine, StateMachine};
use instruments::marks::{Mark, reached};
use proto::ids::Slot;
use proto::log::entry::LogEntry;
use proto::peer::versions::Rules;

impl StateMachine {
    /// An empty shard before the first entry of its log, or before it restores a snapshot. The log
    /// may be of any release, so the shard follows the original rules until an entry changes them.
    pub fn before_log(first: Slot, count: u16) -> StateMachine {
        StateMachine::Shard(Box::new(ShardMachine::empty(first, count, Rules::Original)))
    }
}

/// Applies a `LogEntry::Rules`. Only a shard with a quota can store what they need.
pub(crate) fn apply_entry(shard: &mut ShardMachine, version: u8) {
    if !shard.arbitration.has_legacy_bookkeeping() {
        adopt(shard, Rules::of_version(version));
    }
}

/// Follows these rules from now on, unless it has later ones.
pub(crate) fn adopt(shard: &mut ShardMachine, rules: Rules) {
    let rules = rules.max(shard.rules());
    shard.state.set_rules(rules);
    shard.dedup.set_scale(shard.limit_scale());
    shard.arbitration.adopt(rules, shard.filters.seed(), shard.state.last());
    if let Some(history) = &mut shard.change_history {
        history.adopt(rules);
    }
    if !shard.arbitration.has_legacy_summary() {
        shard.filters.begin_summary(shard.arbitration.compacted());
    }
}

/// Records a coverage mark if this entry is a write that earlier rules will apply.
#[inline]
pub(crate) fn mark_write(shard: &ShardMachine, entry: &LogEntry) {
    let is_write =
        matches!(entry, LogEntry::Write { .. } | LogEntry::Tentative { .. } | LogEntry::BatchPrepare { .. });
    let has_legacy_form = matches!(entry, LogEntry::Tentative { operation, .. } if operation.is_legacy());
    if is_write && shard.rules() < Rules::CURRENT || has_legacy_form {
        reached(Mark::LegacyWrite);
    }
}
