//! The limits on replies that can contain a large value.
//!
//! The replies to writes and transactions are replicated state, so the limits rise only with the
//! rules of a shard's log.

use proto::limits::{
    MAX_COLLECTION_REPLY_BYTES, MAX_COPIED_BYTES, MAX_LARGE_COMMAND_BYTES, MAX_LARGE_VALUE_BYTES,
    MAX_POPPED_BYTES, MAX_STRING_REPLY_BYTES,
};
use storage::state::ShardState;

/// The limits of one state, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct ReplyLimits {
    /// A string that a read returns.
    pub string: usize,
    /// A string that a write returns.
    pub old_string: usize,
    /// A reply from a hash. A transaction also stops reading at this size.
    pub hash: usize,
    /// The fields that a write returns.
    pub old_fields: usize,
    /// The value of DUMP.
    pub dump: usize,
}

impl ReplyLimits {
    const LEGACY: ReplyLimits = ReplyLimits {
        string: MAX_STRING_REPLY_BYTES,
        old_string: MAX_POPPED_BYTES,
        hash: MAX_COLLECTION_REPLY_BYTES,
        old_fields: MAX_POPPED_BYTES,
        dump: MAX_COPIED_BYTES,
    };
    const CURRENT: ReplyLimits = ReplyLimits {
        string: MAX_LARGE_VALUE_BYTES,
        old_string: MAX_LARGE_VALUE_BYTES,
        hash: MAX_LARGE_COMMAND_BYTES,
        old_fields: MAX_LARGE_VALUE_BYTES + MAX_POPPED_BYTES,
        dump: MAX_LARGE_COMMAND_BYTES,
    };

    /// The limits of this state.
    #[inline]
    pub fn of(state: &ShardState) -> ReplyLimits {
        if state.rules().has_legacy_value_limit() { ReplyLimits::LEGACY } else { ReplyLimits::CURRENT }
    }
}
