//! Up to protocol 16, a limit fails single commands of a transaction, and the others take effect.

use datatypes::reply_limits::ReplyLimits;
use proto::values::reply::Reply;
use storage::state::ShardState;

/// The error in place of a read, if the replies before it already have this many bytes.
pub(crate) fn omitted_read(state: &ShardState, bytes: usize) -> Option<Reply> {
    let max_bytes = ReplyLimits::of(state).hash;
    (state.rules().has_legacy_aborts() && bytes >= max_bytes).then(|| {
        Reply::error(format!(
            "ERR the answers of this transaction have more than {max_bytes} bytes already; read this on its own"
        ))
    })
}
