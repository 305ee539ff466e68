//! The history of changes under earlier protocols.

use super::{Account, ChangeHistory};
use crate::batch::PreparedSubBatch;
use crate::legacy::changes::Before;
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::ops::Write;
use proto::peer::versions::Rules;
use storage::state::{Item, ShardState};

impl ChangeHistory {
    /// Up to protocol 13, a history was one queue that dropped its oldest change. It had a fixed
    /// number of scopes, which took none of its size, and no backlog. It found a write's changes by
    /// comparing the state with what was there before, and not in the write's report.
    #[inline]
    pub(super) fn is_legacy(&self) -> bool {
        self.rules < Rules::Quotas
    }

    /// Up to protocol 16, the changes of one time stayed in the order in which they were applied.
    pub(super) fn has_legacy_order(&self) -> bool {
        self.rules < Rules::ExactReplies
    }

    /// Follows these rules from now on. The changes of the one queue are charged to their scopes.
    pub(crate) fn adopt(&mut self, rules: Rules) {
        let was_legacy = self.is_legacy();
        self.rules = rules;
        if was_legacy && !self.is_legacy() {
            self.close_accounts(vec![Account::default()]);
            self.trim();
        }
    }

    /// What [`events`] needs to know before a write is applied. Nothing under today's rules.
    pub(crate) fn before(&self, state: &ShardState, write: &Write) -> Vec<Before> {
        if self.is_legacy() { Before::capture(state, write, |key| self.records(key)) } else { Vec::new() }
    }

    /// [`events`] finds a write by its key's version, which may be the batch's time already. So
    /// this gives such keys an earlier version in the batch's trial.
    pub(super) fn prepare_legacy_trial(&self, scratch: &mut ShardState, prepared: &PreparedSubBatch) {
        if !self.is_legacy() {
            return;
        }
        for key in prepared.locks.named() {
            if let Some(item) = scratch.get(key).filter(|item| item.version == prepared.sub_batch.time) {
                let earlier = Item::new(item.value.to_value(), Timestamp::ZERO, item.expires_at_ms());
                scratch.put(key, earlier);
            }
        }
    }
}

/// The keys that a write has changed, each with the name of its event.
pub(super) fn events<'a>(
    before: &'a [Before],
    state: &ShardState,
    write: &Write,
) -> Vec<(&'a Bytes, &'static str)> {
    before.iter().filter_map(|before| Some((&before.key, before.event(state, write)?))).collect()
}

/// The accounts of this many stored changes. A snapshot of protocol 13 has none.
pub(super) fn accounts(rules: Rules, stored: Vec<Account>, changes: usize) -> Vec<Account> {
    if rules < Rules::Quotas { vec![Account::default(); changes] } else { stored }
}
