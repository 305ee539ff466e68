//! Bounds the work that a restart repeats, for entries that are small but slow to apply.
//!
//! A group is *costly* if replaying its entries would take longer than writing and loading a
//! snapshot. Once a worker's costly groups have a second of work together, the one with the most
//! gets a snapshot. So the replay takes about a second for each worker, plus a time in proportion
//! to the data.
//!
//! Slow commands leave few flushes in which to write that snapshot. Its pieces therefore grow with
//! the work that is applied between them.
//!
//! All work is in estimated nanoseconds (`datatypes::replay_cost`).

use crate::Group;
use maps::{GroupMap, SmallMap};
use proto::ids::GroupId;
use proto::limits::SNAPSHOT_CHUNK_BYTES;

/// The work of costly groups above which a snapshot is due.
const MAX_REPLAY_WORK: u64 = 1_000_000_000;
/// The work of writing and loading one byte of a state's weight.
const WORK_PER_STATE_BYTE: u64 = 16;
/// The limit of a piece grows by one byte for this much work. A piece has at least half of its
/// limit, so these snapshots are written twice as fast as they become due, and leave time for
/// others.
const WORK_PER_PIECE_BYTE: u64 = WORK_PER_STATE_BYTE / 4;
/// The highest limit of a piece.
const MAX_PIECE_BYTES: u64 = 8 * 1024 * 1024;

/// The work of a worker's groups that no snapshot contains.
#[derive(Default)]
pub(crate) struct ReplayWork {
    /// For each group, the work that it had applied by its durable snapshot.
    saved: SmallMap<GroupId, u64>,
    /// The work that all groups had applied when the last piece was written.
    at_last_piece: u64,
}

impl ReplayWork {
    /// Records the work that a group's durable snapshot contains.
    pub(crate) fn save(&mut self, group: GroupId, applied_work: u64) {
        self.saved.insert(group, applied_work);
    }

    /// The work that a restart would repeat for a group.
    pub(crate) fn of(&self, group: &Group) -> u64 {
        group.applied_work.saturating_sub(self.saved.get(&group.id).copied().unwrap_or(0))
    }

    /// The group that needs a snapshot because of its work, if any does.
    pub(crate) fn due(&self, groups: &GroupMap<Group>) -> Option<GroupId> {
        let mut total = 0_u64;
        let mut most = None;
        for group in groups.values().filter(|group| group.applied_work > 0) {
            let work = self.of(group);
            if work / WORK_PER_STATE_BYTE > group.machine.bytes() {
                total = total.saturating_add(work);
                most = most.max(Some((work, group.id)));
            }
        }
        if total > MAX_REPLAY_WORK { most.map(|(_, id)| id) } else { None }
    }

    /// The size limit for the next piece of the snapshot in progress, whichever group it is of.
    pub(crate) fn next_piece_bytes(&mut self, groups: &GroupMap<Group>) -> usize {
        let applied = groups.values().map(|group| group.applied_work).fold(0, u64::saturating_add);
        let work = applied.saturating_sub(std::mem::replace(&mut self.at_last_piece, applied));
        let bytes = (work / WORK_PER_PIECE_BYTE).min(MAX_PIECE_BYTES) as usize;
        if bytes > SNAPSHOT_CHUNK_BYTES && self.due(groups).is_some() { bytes } else { SNAPSHOT_CHUNK_BYTES }
    }
}
