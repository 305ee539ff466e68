//! Bounds the replies that the frontend builds for one transaction.
//!
//! A short command such as `COMMAND DOCS` has a large reply, and a transaction can repeat it
//! thousands of times. Shards limit the replies of reads in the same way.

use proto::limits::MAX_COLLECTION_REPLY_BYTES;
use proto::reply::Reply;

/// The size of those replies so far.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct OwnReplies {
    bytes: usize,
}

impl OwnReplies {
    /// The reply of the next command, if it must not run.
    pub(crate) fn rejection(self) -> Option<Reply> {
        (self.bytes >= MAX_COLLECTION_REPLY_BYTES).then(|| {
            Reply::error(format!(
                "ERR the replies of this transaction exceed {MAX_COLLECTION_REPLY_BYTES} bytes, so this command was not executed; send it on its own"
            ))
        })
    }

    /// Counts the reply of a command that has run.
    pub(crate) fn counted(&mut self, reply: Reply) -> Reply {
        self.bytes += reply.weight_bytes();
        reply
    }
}
