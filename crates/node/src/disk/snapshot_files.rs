//! Writes the snapshots of local replicas, as the WAL and the free disk space require.
//!
//! `group::snapshots` decides when a group needs one, and produces its file in pieces, which are
//! written one job at a time.

use crate::disk::jobs::Purpose;
use crate::outputs::Outputs;
use crate::transfers::Transfers;
use group::Replicas;
use group::snapshots::{LogPressure, Snapshots, UrgentSnapshots, is_bloated, reused_log_bytes, spare_bytes};
use instruments::Planted;
use instruments::marks::{Mark, reached};
use proto::ids::GroupId;
use proto::time::Mono;
use storage::disk::Lane;
use weak::{StableReads, Tentative};
use worker::disk::{JOURNAL, SharedLog};
use worker::event::Event;
use worker::facts::Facts;
use worker::memory::Memory;

/// When disk space is short, how many seconds each worker has it exclusively.
const TURN_S: u64 = 2;

/// The parts of the node that the writing of snapshots may use.
pub(crate) struct SnapshotContext<'a> {
    pub(crate) facts: &'a Facts,
    pub(crate) replicas: &'a Replicas,
    pub(crate) memory: &'a Memory,
    pub(crate) tentative: &'a Tentative,
    pub(crate) stable: &'a StableReads,
    pub(crate) transfers: &'a Transfers,
    pub(crate) log: &'a mut SharedLog,
    pub(crate) outputs: &'a mut Outputs,
}

/// Continues the snapshot in progress, or starts one that is due. Returns whether it has started
/// one, whose first piece the caller then writes. Called once per tick.
pub(crate) fn drive_snapshots(snapshots: &mut Snapshots, ctx: &mut SnapshotContext<'_>) -> bool {
    let may_spend_space = may_spend_space(ctx);
    if ctx.facts.layout.is_first() {
        let limit_bytes =
            if may_spend_space { reused_log_bytes(ctx.replicas.node_data_bytes(ctx.memory)) } else { 0 };
        ctx.log.owned_mut().set_reuse_limit(limit_bytes);
    }
    if snapshots.resume() {
        own_snapshot_piece(snapshots, ctx);
        return false;
    }
    let min_log_bytes = ctx.facts.config.snapshot_min_log_bytes;
    // If there is no space for one snapshot per worker, the workers take turns.
    let is_turn = ctx.facts.layout.core_of_number((ctx.facts.now.mono - Mono(0)).as_secs() / TURN_S)
        == ctx.facts.layout.me;
    let beside = if is_turn { 0 } else { ctx.memory.workers().elsewhere(|usage| usage.largest_bytes) };
    let has_room = |id: &GroupId| {
        let group = ctx.replicas.groups.get(id);
        group.is_some_and(|group| {
            ctx.facts.disk_health.has_room_for(beside + group.machine().bytes(), &ctx.facts.config)
        })
    };
    // The tentative journal is kept as short as a shard's log, so that a start never reads more
    // of it than the size of the data.
    let has_outgrown = ctx.log.bytes_since_snapshot(JOURNAL) > min_log_bytes.max(ctx.replicas.data_bytes());
    let pinning = match ctx.log.pinned_by() {
        Some(JOURNAL) => ctx.tentative.pinning_shard(),
        pinning => pinning,
    };
    let log_bytes = ctx.log.disk_bytes();
    let data_bytes = ctx.replicas.node_data_bytes(ctx.memory);
    snapshots.plan_reclaiming(&ctx.replicas.groups, is_bloated(log_bytes, data_bytes), ctx.facts.now.mono);
    let is_pressed = pinning.is_some() && log_pressure(ctx) > LogPressure::None;
    let for_others = UrgentSnapshots {
        outbox: if has_outgrown { ctx.tentative.pinning_shard() } else { None },
        oldest_segment: if is_pressed { pinning } else { None },
    };
    snapshots.begin_if_due(
        &ctx.replicas.groups,
        ctx.log,
        min_log_bytes,
        for_others,
        may_spend_space,
        |group| ctx.transfers.streams().writes(group) || !has_room(&group),
    )
}

/// Whether deltas and reserved WAL segments would leave room for any full snapshot.
fn may_spend_space(ctx: &SnapshotContext<'_>) -> bool {
    let largest_bytes = ctx.replicas.groups.values().map(|group| group.machine().bytes()).max().unwrap_or(0);
    !ctx.facts.routing.awaits_protocol()
        && ctx.facts.disk_health.has_room_for(
            spare_bytes(ctx.replicas.node_data_bytes(ctx.memory)) + largest_bytes,
            &ctx.facts.config,
        )
}

fn log_pressure(ctx: &SnapshotContext<'_>) -> LogPressure {
    let log_bytes = ctx.log.disk_bytes();
    let reserve_bytes = ctx.facts.config.disk_reserve_bytes;
    let has_room = |bytes| ctx.facts.disk_health.has_room_for(bytes, &ctx.facts.config);
    // A small volume reaches its reserve before the log reaches its usual limit.
    if log_bytes > reserve_bytes / 2 && !has_room(2 * reserve_bytes) {
        return LogPressure::High;
    }
    LogPressure::of(log_bytes, ctx.replicas.node_data_bytes(ctx.memory), has_room)
}

/// Handles a completed write of a piece of a local snapshot.
pub(crate) fn own_piece_written(snapshots: &mut Snapshots, ctx: &mut SnapshotContext<'_>) {
    if is_snapshot_urgent(snapshots, ctx) || !snapshots.pause() {
        own_snapshot_piece(snapshots, ctx);
    }
}

/// Whether the snapshot in progress may not pause. One that arrives for the same group waits
/// for it.
fn is_snapshot_urgent(snapshots: &Snapshots, ctx: &SnapshotContext<'_>) -> bool {
    snapshots.group_being_written().is_some_and(|id| ctx.transfers.streams().receives(id))
        || log_pressure(ctx) == LogPressure::High
}

/// Writes the next piece of the snapshot.
pub(crate) fn own_snapshot_piece(snapshots: &mut Snapshots, ctx: &mut SnapshotContext<'_>) {
    if let Some(ops) = snapshots.next_piece(&ctx.replicas.groups) {
        ctx.outputs.job(Lane::Bulk, ops, Purpose::OwnSnapshot);
    } else if let Some(cut) = ctx.stable.cut()
        && !ctx.facts.config.planted.is(Planted::SnapshotBeforeCut)
        && !is_snapshot_urgent(snapshots, ctx)
        && snapshots.await_cut(cut.time)
    {
        reached(Mark::SnapshotAwaitsCut);
    } else if let Some((group, index)) = snapshots.finished(ctx.log) {
        ctx.outputs.events.push(Event::SnapshotWritten { group, index });
    }
}
