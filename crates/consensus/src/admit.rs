//! Validates peer messages before the Raft library sees them (`docs/internals/consensus.md`, rule
//! 7). Each message rejected here would make the library panic or accept invalid state.
//!
//! Corrupt frames are dropped earlier. A message rejected here comes from a peer that is faulty,
//! hostile, or runs another version.

use super::tail::Tail;
use super::translate::MAX_CONFIGURATION_CHANGE_BYTES;
use proto::ids::ReplicaId;
use proto::peer::{ConsensusKind, ConsensusMessage, EntryKind};
use raft::RawNode;
use std::fmt;

/// No group ever reaches this term.
const TERM_CEILING: u64 = 1 << 62;
/// The context with which the library marks a vote request for a leadership transfer.
const FORCED: &[u8] = b"CampaignTransfer";

/// Why a message is rejected. The sender gets no reply; an event reports the reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Inadmissible {
    /// It claims to come from this replica.
    Own,
    /// The term is zero or implausibly large.
    Term,
    /// Messages of this kind never travel between peers.
    Kind,
    /// The entries have gaps, or their terms go back or are above the message's.
    Entries,
    /// It names a log position that this replica cannot have acknowledged.
    Position,
    /// It implies that this replica has acknowledged entries that it does not have.
    Forgotten,
    /// It has a configuration change that is too long.
    ConfigurationChange,
}

impl fmt::Display for Inadmissible {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Inadmissible::Own => "the sender uses this replica's own ID",
            Inadmissible::Term => "its term is zero or too large",
            Inadmissible::Kind => "this message type is never sent between nodes",
            Inadmissible::Entries => "its entries are not contiguous or their terms are out of order",
            Inadmissible::Position => "it refers to an invalid log index",
            Inadmissible::Forgotten => "this replica has acknowledged entries that it does not have",
            Inadmissible::ConfigurationChange => "its configuration change is too long",
        })
    }
}

/// Whether the library may step this message.
///
/// The sender need not be in this replica's configuration. A replica that has missed a membership
/// change must still accept messages from the new members. Otherwise two replicas that form a
/// majority may never elect a leader.
pub(super) fn check(
    raft: &RawNode<Tail>,
    from: ReplicaId,
    message: &ConsensusMessage,
) -> Result<(), Inadmissible> {
    if from.0 == raft.raft.id {
        return Err(Inadmissible::Own);
    }
    if message.term.0 == 0 || message.term.0 >= TERM_CEILING {
        return Err(Inadmissible::Term);
    }
    if message.request_snapshot.0 != 0 {
        return Err(Inadmissible::Position);
    }
    let last = raft.raft.raft_log.last_index();
    match message.kind {
        ConsensusKind::ReadIndex | ConsensusKind::ReadIndexResponse | ConsensusKind::TransferLeader => {
            return Err(Inadmissible::Kind);
        }
        // The commit index in a heartbeat never exceeds what the receiver has acknowledged.
        ConsensusKind::Heartbeat if message.commit.0 > last => return Err(Inadmissible::Forgotten),
        ConsensusKind::AppendResponse if !message.reject && message.index.0 > last => {
            return Err(Inadmissible::Position);
        }
        ConsensusKind::Append => check_entries(message)?,
        _ => {}
    }
    if message.kind != ConsensusKind::Append && !message.entries.is_empty() {
        return Err(Inadmissible::Entries);
    }
    Ok(())
}

fn check_entries(message: &ConsensusMessage) -> Result<(), Inadmissible> {
    let mut index = message.index.0;
    let mut term = message.log_term.0;
    for entry in &message.entries {
        index = index.checked_add(1).ok_or(Inadmissible::Entries)?;
        if entry.index.0 != index || entry.term.0 < term || entry.term > message.term || entry.term.0 == 0 {
            return Err(Inadmissible::Entries);
        }
        term = entry.term.0;
        if entry.kind != EntryKind::Normal && entry.data.len() > MAX_CONFIGURATION_CHANGE_BYTES {
            return Err(Inadmissible::ConfigurationChange);
        }
    }
    Ok(())
}

/// Whether the message is a vote request outside a leadership transfer.
pub(super) fn asks_unforced_vote(message: &ConsensusMessage) -> bool {
    asks_vote(message) && message.context != FORCED
}

/// Whether the message is a vote request for a leadership transfer.
pub(super) fn forces_vote(message: &ConsensusMessage) -> bool {
    asks_vote(message) && message.context == FORCED
}

fn asks_vote(message: &ConsensusMessage) -> bool {
    matches!(message.kind, ConsensusKind::RequestVote | ConsensusKind::RequestPreVote)
}
