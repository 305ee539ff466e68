//! Several operations that take effect atomically, as one entry of one shard's log.
//!
//! A client's transaction replies with the results of its steps. A script runs once, on the shard
//! leader, and its entry holds the script's writes and reply.

use super::{Read, SelectionRead, SelectionWrite, SortQuery, StreamRead, StreamWrite, Write};
use crate::hlc::Timestamp;
use crate::log::entry::ClientRequestId;
use crate::peer::subscribers::Publication;
use crate::values::reply::Reply;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The operations.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Transaction {
    /// If one of these keys is not as it was, nothing happens, and the reply is nil.
    pub watches: Vec<Watch>,
    /// In order. An error of one does not stop the others, but a [`Reply::Abort`] discards all.
    pub steps: Vec<Step>,
    /// If a script made the steps.
    pub script: Option<ScriptResult>,
}

/// One operation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Step {
    /// Changes nothing.
    Read(Read),
    /// May change the state.
    Write(Write),
    /// Changes nothing. The leader sends the message after the transaction has taken effect. The
    /// reply is 0 on every replica, and the frontend replaces it by the number of subscribers.
    Publish(Publication),
    /// Only in a sub-batch: the request ID of the write before it, under which the shard stores
    /// that write's reply. Its own reply is [`Step::REPEATED_ID`] unless the ID is certainly new.
    RequestId(ClientRequestId),
}

/// The result of a script.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ScriptResult {
    /// Its reply.
    #[serde(with = "crate::log::logged_replies")]
    pub reply: Reply,
    /// The keys that it read. Its writes can depend on any of them.
    pub looked_at: Vec<Bytes>,
}

/// A key as it was when its client began to watch it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watch {
    /// The key.
    pub key: Bytes,
    /// The version of its value; `None` if it was absent.
    pub version: Option<Timestamp>,
    /// The time of the state that showed this.
    pub as_of: Timestamp,
}

impl Watch {
    /// The approximate size in bytes.
    pub fn weight_bytes(&self) -> usize {
        32 + self.key.len()
    }
}

impl Step {
    /// The reply in a vote to a `RequestId` that the shard may have seen.
    pub const REPEATED_ID: Reply = Reply::Int(1);

    /// The keys, if it is a `DESCRIBE`, whose reply shows their versions.
    pub fn described_keys(&self) -> Option<&[Bytes]> {
        match self {
            Step::Read(Read::Key(super::KeyRead::Items { keys, part: super::ItemPart::Summary })) => {
                Some(keys)
            }
            _ => None,
        }
    }

    /// Whether it is an XREAD or XREADGROUP without COUNT, which asks for all entries.
    pub fn drains_streams(&self) -> bool {
        matches!(
            self,
            Step::Read(Read::Stream(StreamRead::Read { count: 0, .. }))
                | Step::Write(Write::Stream(StreamWrite::ReadGroup { count: 0, .. }))
        )
    }

    /// Its write, if it is one.
    pub fn as_write(&self) -> Option<&Write> {
        if let Step::Write(write) = self { Some(write) } else { None }
    }

    /// Its write, if it is one, to change it.
    pub fn as_write_mut(&mut self) -> Option<&mut Write> {
        if let Step::Write(write) = self { Some(write) } else { None }
    }

    /// The approximate size in bytes.
    pub fn weight_bytes(&self) -> usize {
        match self {
            Step::Read(read) => read.weight_bytes(),
            Step::Write(write) => write.weight_bytes(),
            Step::Publish(publication) => 64 + publication.channel.len() + publication.message.len(),
            Step::RequestId(id) => 24 + id.client.len(),
        }
    }

    /// The key and the query of a SORT whose BY or GET patterns read other keys.
    pub fn sort_with_lookups(&self) -> Option<(&Bytes, &SortQuery)> {
        match self {
            Step::Read(Read::Selection(SelectionRead::Sorted { key, query }))
            | Step::Write(Write::Selection(SelectionWrite::Sorted { from: key, query, .. })) => {
                query.reads_other_keys().then_some((key, query))
            }
            _ => None,
        }
    }

    /// This step with this seed, if it selects at random.
    pub fn seeded(self, seed: u64) -> Step {
        match self {
            Step::Read(read) => Step::Read(read.seeded(seed)),
            Step::Write(write) => Step::Write(write.seeded(seed)),
            other => other,
        }
    }
}

impl Transaction {
    /// Its writes.
    pub fn writes(&self) -> impl Iterator<Item = &Write> {
        self.steps.iter().filter_map(|step| match step {
            Step::Write(write) => Some(write),
            Step::Read(_) | Step::Publish(_) | Step::RequestId(_) => None,
        })
    }

    /// The Pub/Sub messages to send after it has taken effect.
    pub fn publications(&self) -> impl Iterator<Item = &Publication> {
        self.steps.iter().filter_map(|step| match step {
            Step::Publish(publication) => Some(publication),
            _ => None,
        })
    }

    /// The approximate size in bytes.
    pub fn weight_bytes(&self) -> usize {
        let script = |script: &ScriptResult| {
            script.reply.weight_bytes() + script.looked_at.iter().map(|key| key.len() + 16).sum::<usize>()
        };
        64 + self.watches.iter().map(Watch::weight_bytes).sum::<usize>()
            + self.steps.iter().map(Step::weight_bytes).sum::<usize>()
            + self.script.as_ref().map_or(0, script)
    }
}
