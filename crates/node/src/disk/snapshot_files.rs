//! Writes the snapshots of local replicas, as the WAL and the free disk space require.
//!
//! `group::snapshots` decides when a group needs one, and produces its file in pieces, which are
//! written one job at a time.

use crate::disk::jobs::Purpose;
use crate::env::Env;
use crate::transfers::Transfers;
use group::snapshots::{LogPressure, Snapshots, UrgentSnapshots, is_bloated, reused_log_bytes, spare_bytes};
use instruments::Planted;
use instruments::marks::{Mark, reached};
use proto::ids::GroupId;
use proto::time::Mono;
use storage::disk::Lane;
use weak::{StableReads, Tentative};
use worker::disk::JOURNAL;
use worker::event::Event;

/// When disk space is short, how many seconds each worker has it exclusively.
const TURN_S: u64 = 2;

/// Continues the snapshot in progress, or starts one that is due. Returns whether it has started
/// one, whose first piece the caller then writes. Called once per tick.
pub(crate) fn drive_snapshots(
    env: &mut Env,
    tentative: &Tentative,
    stable: &StableReads,
    snapshots: &mut Snapshots,
    transfers: &Transfers,
) -> bool {
    let may_spend_space = may_spend_space(env);
    if env.layout.is_first() {
        let limit_bytes = if may_spend_space { reused_log_bytes(env.node_data_bytes()) } else { 0 };
        env.log.owned_mut().set_reuse_limit(limit_bytes);
    }
    if snapshots.resume() {
        own_snapshot_piece(env, stable, snapshots, transfers);
        return false;
    }
    let min_log_bytes = env.config.snapshot_min_log_bytes;
    // If there is no space for one snapshot per worker, the workers take turns.
    let is_turn = env.layout.core_of_number((env.now.mono - Mono(0)).as_secs() / TURN_S) == env.layout.me;
    let beside = if is_turn { 0 } else { env.memory.workers().elsewhere(|usage| usage.largest_bytes) };
    let has_room = |id: &GroupId| {
        let group = env.groups.get(id);
        group.is_some_and(|group| env.disk_health.has_room_for(beside + group.machine().bytes(), &env.config))
    };
    // The tentative journal is kept as short as a shard's log, so that a start never reads more
    // of it than the size of the data.
    let has_outgrown = env.log.bytes_since_snapshot(JOURNAL) > min_log_bytes.max(env.data_bytes());
    let pinning = match env.log.pinned_by() {
        Some(JOURNAL) => tentative.pinning_shard(),
        pinning => pinning,
    };
    let log_bytes = env.log.disk_bytes();
    let data_bytes = env.node_data_bytes();
    snapshots.plan_reclaiming(&env.groups, is_bloated(log_bytes, data_bytes), env.now.mono);
    let for_others = UrgentSnapshots {
        outbox: tentative.pinning_shard().filter(|_| has_outgrown),
        oldest_segment: pinning.filter(|_| log_pressure(env) > LogPressure::None),
    };
    snapshots.begin_if_due(&env.groups, &env.log, min_log_bytes, for_others, may_spend_space, |group| {
        transfers.streams().writes(group) || !has_room(&group)
    })
}

/// Whether deltas and reserved WAL segments would leave room for any full snapshot.
fn may_spend_space(env: &Env) -> bool {
    let largest_bytes = env.groups.values().map(|group| group.machine().bytes()).max().unwrap_or(0);
    !env.routing.awaits_protocol()
        && env.disk_health.has_room_for(spare_bytes(env.node_data_bytes()) + largest_bytes, &env.config)
}

fn log_pressure(env: &Env) -> LogPressure {
    let log_bytes = env.log.disk_bytes();
    let reserve_bytes = env.config.disk_reserve_bytes;
    let has_room = |bytes| env.disk_health.has_room_for(bytes, &env.config);
    // A small volume reaches its reserve before the log reaches its usual limit.
    if log_bytes > reserve_bytes / 2 && !has_room(2 * reserve_bytes) {
        return LogPressure::High;
    }
    LogPressure::of(log_bytes, env.node_data_bytes(), has_room)
}

/// Handles a completed write of a piece of a local snapshot.
pub(crate) fn own_piece_written(
    env: &mut Env,
    stable: &StableReads,
    snapshots: &mut Snapshots,
    transfers: &Transfers,
) {
    if is_snapshot_urgent(env, snapshots, transfers) || !snapshots.pause() {
        own_snapshot_piece(env, stable, snapshots, transfers);
    }
}

/// Whether the snapshot in progress may not pause. One that arrives for the same group waits
/// for it.
fn is_snapshot_urgent(env: &Env, snapshots: &Snapshots, transfers: &Transfers) -> bool {
    snapshots.group_being_written().is_some_and(|id| transfers.streams().receives(id))
        || log_pressure(env) == LogPressure::High
}

/// Writes the next piece of the snapshot.
pub(crate) fn own_snapshot_piece(
    env: &mut Env,
    stable: &StableReads,
    snapshots: &mut Snapshots,
    transfers: &Transfers,
) {
    if let Some(ops) = snapshots.next_piece(&env.groups) {
        env.job(Lane::Bulk, ops, Purpose::OwnSnapshot);
    } else if let Some(cut) = stable.cut().filter(|_| !env.config.planted.is(Planted::SnapshotBeforeCut))
        && !is_snapshot_urgent(env, snapshots, transfers)
        && snapshots.await_cut(cut.time)
    {
        reached(Mark::SnapshotAwaitsCut);
    } else if let Some((group, index)) = snapshots.finished(&mut env.log) {
        env.events.push(Event::SnapshotWritten { group, index });
    }
}
