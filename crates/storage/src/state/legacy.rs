//! How the values of a state behave under earlier rules. A stored entry keeps its effect, so a
//! state follows the rules that its log has reached.

use super::ShardState;
use proto::peer::versions::Rules;

/// See [`ShardState::has_legacy_values`].
#[inline]
pub(super) fn has_legacy_values(rules: Rules) -> bool {
    rules < Rules::Quotas
}

impl ShardState {
    /// Up to protocol 13, a hash did not keep the order in which its fields were inserted. Every
    /// string was plain (`text`), so an edit could not take it beyond `MAX_VALUE_BYTES`, except
    /// with the last field of a `BITFIELD`.
    #[inline]
    pub fn has_legacy_values(&self) -> bool {
        has_legacy_values(self.rules)
    }

    /// Up to protocol 13, a value had no time of birth, and its version did not follow what Redis
    /// counts as a modification.
    #[inline]
    pub fn has_legacy_versions(&self) -> bool {
        self.rules < Rules::Quotas
    }

    /// Up to protocol 15, no command could upload or return a value above `MAX_VALUE_BYTES`.
    #[inline]
    pub fn has_legacy_value_limit(&self) -> bool {
        self.rules < Rules::Parts
    }

    /// Up to protocol 16, an entry saw every stored field, also one that had expired and was not
    /// removed yet. So such a state hides none, and a copy must remove them all.
    #[inline]
    pub fn has_legacy_field_expiry(&self) -> bool {
        self.rules < Rules::ExactReplies
    }

    /// Up to protocol 16, a limit failed single commands of a transaction, and the others took
    /// effect.
    #[inline]
    pub fn has_legacy_aborts(&self) -> bool {
        self.rules < Rules::ExactReplies
    }
}
