//! Where the earlier rules of a shard differ from today's, in the order in which they ended.

use crate::arbitration::Arbitration;

use crate::arbitration::overlay::OverlayWrite;
use crate::{Committed, ShardMachine};
use instruments::marks::{Mark, reached};
use proto::hlc::Timestamp;
use proto::log::tentative::Operation;
use proto::peer::versions::Rules;
use storage::state::ShardState;

impl Arbitration {
    /// Follows these rules from this time on. `seed` is that of the shard's filters.
    pub(crate) fn adopt(&mut self, rules: Rules, seed: u64, at: Timestamp) {
        if self.rules < Rules::MixedLevels && rules >= Rules::MixedLevels {
            self.mixed_since = at;
            self.keys.begin_queue(seed);
        }
        if self.rules < Rules::Parts && rules >= Rules::Parts {
            self.parts_since = at;
        }
        self.rules = rules;
    }

    /// Whether the shard cannot resolve this write yet, because the write has a later form than the
    /// shard's rules. It could not store what that form needs.
    pub(in crate::arbitration) fn is_legacy_for(&self, operation: &Operation) -> bool {
        self.has_legacy_bookkeeping() && !operation.has_legacy_lifetime()
            || self.has_legacy_marks() && !operation.is_legacy()
    }

    /// Gives a copy of a key today's rules, if its shard cannot resolve this write yet. The log
    /// will have brought them in by the time it does.
    #[inline]
    pub(in crate::arbitration) fn pass_legacy_rules(
        &mut self,
        state: &mut ShardState,
        operation: &Operation,
        source: Committed<'_>,
    ) {
        if self.is_legacy_for(operation) {
            let rules = if operation.is_legacy() { operation.rules } else { Rules::CURRENT };
            self.adopt(rules, source.shard.filters.seed(), source.time);
            state.set_rules(rules);
        }
    }

    /// Records a coverage mark if earlier rules will resolve this write, in the log or on a copy.
    #[inline]
    pub(in crate::arbitration) fn mark_legacy_write(&self, operation: &Operation) {
        if self.rules < Rules::CURRENT || operation.is_legacy() {
            reached(Mark::LegacyWrite);
        }
    }

    /// Up to protocol 13, a shard had no quota, and so no filters. Fixed limits bounded its
    /// histories, request IDs and watched scopes, and it could not hold expiry for a migration. A
    /// history had no provenance, a shard did not record when a database was
    /// flushed, and no expired value could be restored. So the removal of an absent key did not
    /// count as a write.
    #[inline]
    pub fn has_legacy_bookkeeping(&self) -> bool {
        self.rules < Rules::Quotas
    }

    /// Up to protocol 14, a write followed only what it had seen. A shard kept neither the commit
    /// times of batches, nor marks of strong writes of elements, nor retries, and no hint made a
    /// promise. A compacted write that had changed nothing left no hash of its own.
    #[inline]
    pub fn has_legacy_order(&self) -> bool {
        self.rules < Rules::MixedLevels
    }

    /// Up to protocol 15, a history did not record which parts of its key a strong write had
    /// written.
    #[inline]
    pub(crate) fn has_legacy_marks(&self) -> bool {
        self.rules < Rules::Parts
    }

    /// Up to protocol 16, a compacted history left hashes without times or parts (`traces`). A
    /// write of the whole value lost to any of them, and a write of a compacted key was compared
    /// with every element. What a hash had spared, or made a write inherit, was not recorded. The
    /// time at which a key got its expiry was forgotten if only the item had it.
    #[inline]
    pub(crate) fn has_legacy_summary(&self) -> bool {
        self.rules < Rules::ExactReplies
    }

    /// Up to protocol 16, a shard neither held expired values, nor recorded what a renewal had not
    /// brought back.
    #[inline]
    pub(crate) fn has_legacy_expired_values(&self) -> bool {
        self.rules < Rules::ExactReplies
    }

    /// Up to protocol 16, a moved write did not hold the expiry for its renewal, and an origin's
    /// own claim could be its rival. A write started afresh also after its own origin's deletion.
    #[inline]
    pub(in crate::arbitration) fn has_legacy_lifetimes(&self) -> bool {
        self.rules < Rules::ExactReplies
    }

    /// Up to protocol 16, a write that followed a retry followed only a weak first attempt, and not
    /// the commits before that.
    #[inline]
    pub(in crate::arbitration) fn has_legacy_retries(&self) -> bool {
        self.rules < Rules::ExactReplies
    }

    /// Up to protocol 16, a write of a stream counted as a change if an earlier command of its
    /// transaction had changed the key.
    #[inline]
    pub(in crate::arbitration) fn has_legacy_stream_marks(&self) -> bool {
        self.rules < Rules::ExactReplies
    }
}

/// The rules by which a custodian adds writes to a value that it has kept under the rules `kept`.
/// They are the later of those and its replica's, or today's if neither could resolve the writes.
pub(in crate::arbitration) fn rules_of_copy(
    kept: Rules,
    shard: Option<&ShardMachine>,
    writes: &[OverlayWrite<'_>],
) -> Rules {
    let of_replica = kept.max(shard.map_or(kept, ShardMachine::rules));
    let is_known = of_replica >= Operation::RULES;
    if is_known || writes.iter().any(|write| write.operation.is_legacy()) {
        of_replica
    } else {
        Rules::CURRENT
    }
}
