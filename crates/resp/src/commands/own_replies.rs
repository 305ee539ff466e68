//! Bounds the replies that the frontend builds for one transaction.
//!
//! A short command such as `COMMAND DOCS` has a large reply, and a transaction can repeat it
//! thousands of times.

use proto::limits::MAX_COLLECTION_REPLY_BYTES;
use proto::scaling::Limit;
use proto::values::reply::Reply;

/// The size of those replies so far.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct OwnReplies {
    bytes: usize,
    /// Whether the transaction has had an effect that cannot be undone.
    has_effect: bool,
}

impl OwnReplies {
    /// Records that it is too late to reject the transaction.
    pub(crate) fn note_effect(&mut self) {
        self.has_effect = true;
    }

    /// Counts the reply of a command that has run. An error is the reply of EXEC, and no further
    /// command may run.
    pub(crate) fn admit(&mut self, reply: Reply) -> Result<Reply, Reply> {
        self.bytes += reply.weight_bytes();
        let text = match reply {
            Reply::Abort(text) => text,
            _ if self.bytes <= Limit::OwnReplies.of(MAX_COLLECTION_REPLY_BYTES) => return Ok(reply),
            _ => Limit::OwnReplies.marked(format!(
                "ERR the replies of commands such as INFO exceed {MAX_COLLECTION_REPLY_BYTES} bytes together; send them on their own"
            )),
        };
        if self.has_effect {
            return Err(Reply::error(format!(
                "UNKNOWN the transaction was applied at least in part: {text}"
            )));
        }
        Err(Reply::Abort(text).discarding("transaction"))
    }
}
