//! A *parcel* is a reply that is too large for one frame on a slow link
//! (`docs/internals/large-values.md`). Its sender offers it, and the coordinator fetches it in
//! chunks as bulk data.

use crate::ids::{GroupId, Incarnation};
use crate::log::batch::BatchId;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Identifies a parcel among those of its sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ParcelId {
    /// The incarnation of the sender's node.
    pub incarnation: Incarnation,
    /// Counts the sender's parcels.
    pub number: u64,
}

/// The request to which a parcel replies, as its coordinator has numbered it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Awaited {
    /// A read.
    Read(u64),
    /// An entry of this write channel.
    Write(GroupId, u64),
    /// A weak write.
    Tentative(u64),
    /// A shard's part of a batch, with its attempt. Here the sequencer takes the place of the
    /// coordinator, and the batch's ID that of its incarnation.
    Vote(GroupId, BatchId, u32),
}

/// A message about one parcel.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum ParcelStep {
    /// The sender has the reply to this request of this incarnation.
    Offer(Incarnation, Awaited),
    /// The coordinator wants the chunks from this offset on.
    Fetch(u32),
    /// The coordinator will fetch it after other parcels.
    Keep,
    /// A part of the encoded reply.
    Chunk {
        /// The length of the whole.
        total_bytes: u32,
        /// The position of this part.
        offset: u32,
        /// Its content.
        bytes: Bytes,
    },
    /// The coordinator has it, or no longer waits for it.
    Release,
    /// The sender no longer has it.
    Gone,
}
