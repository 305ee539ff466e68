//! The messages that transfer a snapshot from a leader to a follower.

use super::Configuration;
use crate::ids::{LogIndex, Slot, Term};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The log position that a snapshot represents.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotPoint {
    /// The last entry that it contains.
    pub index: LogIndex,
    /// That entry's term.
    pub term: Term,
    /// The configuration at that entry.
    pub configuration: Configuration,
}

/// One step of a snapshot transfer. The leader offers a snapshot, the follower asks for the slots
/// that it lacks, and the leader sends them in pieces, which the follower acknowledges.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SnapshotStep {
    /// Leader to follower: the table of contents.
    Offer {
        /// The leader's number for this transfer.
        transfer: u64,
        /// The leader's term.
        term: Term,
        /// The log position that the snapshot represents.
        point: SnapshotPoint,
        /// Each slot of the shard with the digest of its content, in order. Empty for the metadata
        /// group.
        slots: Vec<(Slot, u128)>,
        /// Bytes of everything that is not in slots.
        tables_bytes: u64,
        /// The group's rebuilt replicas (`group::rebuild`), encoded. A replica that is being
        /// rebuilt takes the snapshot only if these name it.
        rebuilds: Bytes,
    },
    /// Follower to leader: the slots that it lacks. An empty list means that it lacks none.
    Want {
        /// The transfer.
        transfer: u64,
        /// The slots whose digests differ from those that the follower has.
        slots: Vec<Slot>,
    },
    /// Leader to follower, before any slot: a piece of the state outside the slots, such as the
    /// newest timestamp and the dedup table, or the cluster metadata.
    Tables {
        /// The transfer.
        transfer: u64,
        /// The offset of this piece, in bytes.
        offset: u64,
        /// The bytes.
        data: Bytes,
    },
    /// Leader to follower: a piece of one slot.
    Piece {
        /// The transfer.
        transfer: u64,
        /// The slot.
        slot: Slot,
        /// Counted from 0 within the slot.
        number: u32,
        /// Whether this is the slot's last piece.
        last: bool,
        /// Encoded items (`storage::snapshot`).
        data: Bytes,
    },
    /// Follower to leader: the transfer is alive.
    Received {
        /// The transfer.
        transfer: u64,
        /// Bytes of pieces that the follower has received since the offer.
        bytes: u64,
    },
    /// Follower to leader: the transfer has ended. The leader reports this to the consensus
    /// library.
    Finished {
        /// The transfer.
        transfer: u64,
        /// Whether the snapshot is installed and durable.
        installed: bool,
    },
    /// Follower to leader: other snapshots come first, so the leader frees this
    /// one. The follower repeats this until it asks for a new offer with `Finished`.
    Declined {
        /// The transfer.
        transfer: u64,
    },
    /// Leader to follower: a part of a `Piece` that has a large value.
    Fragment {
        /// The transfer.
        transfer: u64,
        /// The slot.
        slot: Slot,
        /// The number of the piece.
        number: u32,
        /// Whether that is the slot's last piece.
        last: bool,
        /// The position of this part in the piece.
        offset: u32,
        /// The bytes of the piece after this part.
        rest_bytes: u32,
        /// Its content.
        data: Bytes,
    },
}
