//! Runs a pass of memory compaction (`storage::state`) over the shards of a core.
//!
//! It changes nothing that a client or a peer can see, so the driver calls it between turns, when
//! the process has much more memory than its data needs.

use group::Replicas;
use group::snapshots::Snapshots;
use proto::ids::GroupId;
use shard::StateMachine;
use storage::state::{Place, Targets};

/// Where a pass continues. The default is its start.
#[derive(Debug, Default)]
pub struct CompactionCursor {
    group: Option<GroupId>,
    place: Place,
    targets: Targets,
}

/// See `Core::compact_memory`.
pub(crate) fn compact_memory(
    replicas: &mut Replicas,
    snapshots: &Snapshots,
    mut cursor: CompactionCursor,
    bytes: usize,
) -> Option<CompactionCursor> {
    let mut shards = replicas.groups.iter_mut().filter_map(|(id, group)| match group.machine_mut() {
        StateMachine::Shard(shard) if Some(*id) >= cursor.group => Some((*id, shard)),
        _ => None,
    });
    let (id, shard) = shards.next()?;
    // What the snapshot shares cannot move, and it is written within seconds.
    if snapshots.group_being_written() == Some(id) {
        return Some(cursor);
    }
    let place = if cursor.group == Some(id) { cursor.place } else { Place::default() };
    match shard.compact_memory(place, bytes, &mut cursor.targets) {
        Some(place) => Some(CompactionCursor { group: Some(id), place, ..cursor }),
        None => shards.next().map(|(id, _)| CompactionCursor {
            group: Some(id),
            place: Place::default(),
            ..cursor
        }),
    }
}
