//! A group that has lost a majority of its replicas for good goes on from what this node has.
//!
//! The directory gives such a group to one new replica (`metadata::recovery`). If that is on this
//! node, the node starts again, and this file makes the replica at the start: it takes everything
//! that the log here has of the group as committed, and adds entries that leave only the new
//! replica in the group.
//!
//! The new replica has a number of its own, so it takes no message that the lost ones may still
//! send. Its term is far above theirs.
//!
//! Invariant: all of it is one log batch, so a crash leaves the old replica or the new one.

use crate::consensus::alone;
use crate::event::Event;
use bytes::Bytes;
use metadata::state::{Change, MetadataState};
use proto::hlc::Timestamp;
use proto::ids::{GroupId, LogIndex, NodeId, ReplicaId, Term};
use proto::log_entry::LogEntry;
use proto::peer::{ConsensusEntry, EntryKind, SnapshotPoint};
use storage::folder::Folder;
use storage::log::{HardState, Log, Record, RecoveredGroup};

/// The new replica's term is so much above the newest that this node has seen.
const TERMS_SKIPPED: u64 = 1_000;

/// The replica that is to take the place of a group's lost majority, if it is this node's and not
/// made yet.
pub(in crate::core) fn wanted(
    id: GroupId,
    me: NodeId,
    metadata: &MetadataState,
    (here, gone): (Option<ReplicaId>, Option<ReplicaId>),
) -> Option<ReplicaId> {
    let new = metadata.membership.groups.get(&id)?.force_recovered()?;
    let is_newer = |old: Option<ReplicaId>| old.is_none_or(|old| old.number() < new.number());
    (new.node() == me && is_newer(here) && is_newer(gone)).then_some(new)
}

/// Makes the new replica from what the log has of the old one. `metadata` is this node's copy and
/// its index. `point` is the group's state in the last snapshot.
pub(in crate::core) fn refound(
    log: &mut Log,
    (id, replica): (GroupId, ReplicaId),
    found: &mut RecoveredGroup,
    point: &SnapshotPoint,
    folder: Folder,
    (copied_at, metadata): (LogIndex, &MetadataState),
) -> Event {
    let known = found.hard_state.unwrap_or_default();
    let last = found.entries.last().map_or((point.index, point.term), |entry| (entry.index, entry.term));
    let term = Term(known.term.max(last.1).0 + TERMS_SKIPPED);
    let changes = alone(replica, &point.configuration, &found.entries);
    let changes = changes.map(|change| (EntryKind::ConfigurationChangeV2, change));
    let proposed = Timestamp::ZERO;
    let first = if id == GroupId::METADATA {
        let state = Change::Restore { state: metadata.encode() };
        LogEntry::Metadata { proposed, change: state.encode() }
    } else {
        // By this number the group knows later that it began anew (`Rebuilds::has_lost_majority`).
        let (nonce, folder) = (replica.0, folder.number);
        LogEntry::Admitted { proposed, replica, nonce, data_dir: folder, base: 0 }
    };
    let first = Bytes::from(postcard::to_stdvec(&first).expect("writing to memory cannot fail"));
    // Other nodes go by the index of a copy. So the new directory is later than every copy.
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
        log.push(Record::Gone { group: id, replica: old });
    }
    log.push(Record::Born { group: id, replica });
    if let Some((index, term)) = found.mark {
        log.push(Record::SnapshotMark { group: id, index, term, reset: true });
    }
    log.push_entries(id, &found.entries);
    log.push(Record::HardState { group: id, state });
    let uncertain = last.0.0.saturating_sub(known.commit.max(point.index).0);
    Event::GroupRefounded { group: id, index: last.0, uncertain }
}
