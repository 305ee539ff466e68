//! Administrative commands that one node relays to another, and their replies.
//!
//! The core only transports these messages. The server decides which commands may be relayed, runs
//! them, and reports a timeout if a message is lost.

use crate::values::reply::Reply;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// A relayed command or its reply.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum AdminMessage {
    /// Run this command.
    Request {
        /// Chosen by the sender, and repeated in the reply.
        number: u64,
        /// The address of the requesting client, for the log. Empty if the node itself sends the
        /// request.
        client: String,
        /// The command and its arguments.
        words: Vec<Bytes>,
    },
    /// The result of a request.
    Reply {
        /// The number of the request.
        number: u64,
        /// What a directly connected client would have received.
        reply: Reply,
    },
    /// Cache this script. It has no reply.
    Script(Bytes),
    /// Empty the script cache. It has no reply.
    ForgetScripts,
}

impl AdminMessage {
    /// The approximate size in a frame, in bytes.
    pub fn weight_bytes(&self) -> usize {
        match self {
            AdminMessage::Request { client, words, .. } => {
                client.len() + words.iter().map(Bytes::len).sum::<usize>()
            }
            AdminMessage::Reply { reply, .. } => reply.weight_bytes(),
            AdminMessage::Script(source) => source.len(),
            AdminMessage::ForgetScripts => 0,
        }
    }
}
