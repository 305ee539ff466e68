//! Forced recovery: restarts a group from this node's state after permanent quorum loss.
//!
//! The cluster metadata assigns such a group to one new replica. If that is on this node, the node
//! restarts and creates the replica during startup. It treats all local log entries of the group as
//! committed, and appends entries that leave only the new replica in the group.
//!
//! The new replica has a new ID, so it accepts no message that the lost replicas may still send.
//! Its term is far above theirs.
//!
//! Invariant: all of this is one WAL batch, so a crash leaves either the old replica or the new
//! one.

use bytes::Bytes;
use consensus::sole_voter_changes;
use metadata::state::{Change, MetadataState};
use proto::hlc::Timestamp;
use proto::ids::{GroupId, LogIndex, NodeId, ReplicaId, Term};
use proto::log::entry::LogEntry;
use proto::peer::{ConsensusEntry, EntryKind, SnapshotPoint};
use storage::data_dir::DataDirState;
use storage::log::{HardState, Log, Record, RecoveredGroup};
use worker::event::Event;

/// How far the new replica's term is above the newest that this node has seen.
const TERMS_SKIPPED: u64 = 1_000;

/// The replica that replaces a group's lost quorum, if it is assigned to this node and does not
/// exist yet.
pub(crate) fn wanted(
    id: GroupId,
    me: NodeId,
    metadata: &MetadataState,
    here: Option<ReplicaId>,
    gone: Option<ReplicaId>,
) -> Option<ReplicaId> {
    let new = metadata.membership.groups.get(&id)?.force_recovered()?;
    let is_newer = |old: Option<ReplicaId>| old.is_none_or(|old| old.number() < new.number());
    (new.node() == me && is_newer(here) && is_newer(gone)).then_some(new)
}

/// A node's copy of the cluster metadata.
pub(crate) struct MetadataCopy<'a> {
    /// The index in the metadata group's log at which it was copied.
    pub(crate) index: LogIndex,
    pub(crate) state: &'a MetadataState,
}

/// Creates the new replica from the old one's log, given the local copy of the cluster metadata.
/// `point` is the position of the group's last snapshot.
pub(crate) fn force_recover(
    log: &mut Log,
    id: GroupId,
    replica: ReplicaId,
    found: &mut RecoveredGroup,
    point: &SnapshotPoint,
    data_dir: DataDirState,
    copy: MetadataCopy<'_>,
) -> Event {
    let MetadataCopy { index: copied_at, state: metadata } = copy;
    let known = found.hard_state.unwrap_or_default();
    let last = found.entries.last().map_or((point.index, point.term), |entry| (entry.index, entry.term));
    let term = Term(known.term.max(last.1).0 + TERMS_SKIPPED);
    let changes = sole_voter_changes(replica, &point.configuration, &found.entries);
    let changes = changes.map(|change| (EntryKind::ConfigurationChangeV2, change));
    let proposed = Timestamp::ZERO;
    let first = if id == GroupId::METADATA {
        let state = Change::Restore { state: metadata.encode() };
        LogEntry::Metadata { proposed, change: state.encode() }
    } else {
        // This nonce marks the group as force-recovered (`Rebuilds::was_force_recovered`).
        let nonce = replica.0;
        let data_dir = data_dir.number;
        LogEntry::Admitted { proposed, replica, nonce, data_dir, base: 0 }
    };
    let first = Bytes::from(postcard::to_vec(&first).expect("writing to memory cannot fail"));
    // Nodes compare copies of the metadata by index, so the new index must exceed that of every
    // copy.
    let behind = if id == GroupId::METADATA { copied_at.0.saturating_sub(last.0.0) } else { 0 };
    let empty = (0..behind).map(|_| Bytes::new());
    let normal = empty.chain([first]).map(|data| (EntryKind::Normal, data));
    let new = changes.into_iter().chain(normal).zip(last.0.0 + 1..);
    found.entries.extend(new.map(|((kind, data), index)| ConsensusEntry {
        index: LogIndex(index),
        term,
        kind,
        data,
        context: Bytes::new(),
    }));
    let commit = found.entries.last().expect("some were added").index;
    let state = HardState { term, vote: replica, commit };
    found.hard_state = Some(state);
    if let Some(old) = found.replica.replace(replica) {
        log.push(Record::ReplicaRemoved { group: id, replica: old });
    }
    log.push(Record::ReplicaCreated { group: id, replica });
    if let Some((index, term)) = found.mark {
        log.push(Record::SnapshotMark { group: id, index, term, reset: true });
    }
    log.push_entries(id, found.entries.iter());
    log.push(Record::HardState { group: id, state });
    let uncertain = last.0.0.saturating_sub(known.commit.max(point.index).0);
    Event::GroupForceRecovered { group: id, index: last.0, uncertain }
}
