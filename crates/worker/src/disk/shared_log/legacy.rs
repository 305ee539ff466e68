//! Journal entries that only earlier releases wrote.

use super::journal_entry::JournalEntry;
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::log::lifetime::Details;
use proto::log::tentative::{Dot, Dots};

impl JournalEntry {
    /// Decodes a write whose reply is too long for a log entry, as releases up to peer protocol 14
    /// could store it. Encoding its details again shortens the reply.
    pub fn with_shortened_reply(data: &[u8]) -> Option<JournalEntry> {
        // The variant, the shard, and the fields of the operation before its details.
        type Head = (
            u8,
            GroupId,
            Dot,
            u64,
            [Timestamp; 2],
            Dots,
            Timestamp,
            Dots,
            u8,
            Option<proto::log::entry::ClientRequestId>,
        );
        let (_, rest) = postcard::take_from_bytes::<Head>(data).ok()?;
        let ((lifetime, found, removes, is_repeat, later_writes, reply, copy), write) =
            postcard::take_from_bytes(rest).ok()?;
        let details = Details { lifetime, found, removes, is_repeat, later_writes, reply, copy };
        let details = postcard::to_vec(&details).ok()?;
        postcard::from_bytes(&[&data[..data.len() - rest.len()], &details[..], write].concat()).ok()
    }
}
