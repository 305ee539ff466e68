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

impl ShardMachine {
    /// Up to protocol 13, a shard had no quota, and so no filters. Fixed limits bounded its
    /// histories, request IDs and watched scopes, and it could not hold expiry for a migration.
    #[inline]
    pub fn has_legacy_bookkeeping(&self) -> bool {
        self.rules() < Rules::Quotas
    }

    /// Applies a `LogEntry::Rules`. Only a shard with a quota can store what they need.
    pub(crate) fn set_rules(&mut self, version: u8) {
        if !self.has_legacy_bookkeeping() {
            self.adopt(Rules::of_version(version));
        }
    }

    /// Follows these rules from now on, unless it has later ones.
    pub(crate) fn adopt(&mut self, rules: Rules) {
        let rules = rules.max(self.rules());
        self.state.set_rules(rules);
        self.arbitration.adopt(rules, self.filters.seed(), self.state.last());
        if let Some(history) = &mut self.change_history {
            history.adopt(rules);
        }
        if !self.arbitration.has_legacy_summary() {
            self.filters.begin_summary(self.arbitration.compacted());
        }
    }

    /// Records a coverage mark if this entry is a write that earlier rules will apply.
    #[inline]
    pub(crate) fn mark_legacy_write(&self, entry: &LogEntry) {
        let is_write = matches!(
            entry,
            LogEntry::Write { .. } | LogEntry::Tentative { .. } | LogEntry::BatchPrepare { .. }
        );
        let has_legacy_form = matches!(entry, LogEntry::Tentative { operation, .. } if operation.is_legacy());
        if is_write && self.rules() < Rules::CURRENT || has_legacy_form {
            reached(Mark::LegacyWrite);
        }
    }
}
