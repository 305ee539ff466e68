//! How values and commands behave under earlier rules. A stored entry keeps its effect, so a state
//! follows the rules that its log has reached.

use crate::peer::versions::Rules;

impl Rules {
    /// Up to protocol 13, a hash did not keep the order in which its fields were inserted. Every
    /// string was plain, so an edit could not take it beyond `MAX_VALUE_BYTES`, except
    /// with the last field of a `BITFIELD`.
    #[inline]
    pub fn has_legacy_values(self) -> bool {
        self < Rules::Quotas
    }

    /// Up to protocol 13, a value had no time of birth, and its version did not follow what Redis
    /// counts as a modification.
    #[inline]
    pub fn has_legacy_versions(self) -> bool {
        self < Rules::Quotas
    }

    /// Up to protocol 15, no command could upload or return a value above `MAX_VALUE_BYTES`.
    #[inline]
    pub fn has_legacy_value_limit(self) -> bool {
        self < Rules::Parts
    }

    /// Up to protocol 16, an entry saw every stored field, also one that had expired and was not
    /// removed yet. So such a state hides none, and a copy must remove them all.
    #[inline]
    pub fn has_legacy_field_expiry(self) -> bool {
        self < Rules::ExactReplies
    }

    /// Up to protocol 16, a limit failed single commands of a transaction, and the others took
    /// effect.
    #[inline]
    pub fn has_legacy_aborts(self) -> bool {
        self < Rules::ExactReplies
    }
}
