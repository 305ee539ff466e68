//! QUARTET BACKUP: serves point-in-time snapshots of this node's shards, in the snapshot file
//! format.
//!
//! The command line asks all nodes to retain the state as of the same timestamp, and reads each
//! shard from one of them. Each read names its offset, so the reader can repeat a read whose reply
//! was lost, or start over on another node.
//!
//! A backup is identified by its timestamp, so several can run at once. KEEP starts or renews one.
//! Command lines of earlier versions start with BEGIN and send no timestamp afterwards: such
//! commands refer to the latest BEGIN, which also ends the one before it. DONE reports a
//! backup as stored, for the metrics.
//!
//! An archiver starts or renews its base with BASE, gets entries with LOG (`archive_log`), and ends
//! with LEAVE.

use crate::state::context::Context;
use crate::support::backups::{self, next_bytes};
use bytes::Bytes;
use group::snapshots::{CapturedState, PointInTimeSnapshot};
use observe::metrics::Metrics;
use proto::hlc::Timestamp;
use proto::ids::ShardId;
use proto::status::archive::ArchiveOrder;
use proto::time::Mono;
use proto::values::reply::Reply;
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;
use storage::snapshot::SnapshotWriter;
use worker::io::Input;
use worker::limits::{BACKUP_LEASE_MS, MAX_BACKUPS};

/// How far in the future a backup's timestamp is, so that all nodes are notified in time.
const LEAD_TIME: Duration = Duration::from_millis(500);
/// The approximate size of one reply. The worker does nothing else while it encodes one.
const CHUNK_BYTES: usize = 1024 * 1024;
const USAGE: &str = "ERR use QUARTET BACKUP KEEP [time], BEGIN [time], STATE [time], READ shard offset [time], END [time], DONE time, BASE [time], LOG … or LEAVE archiver";
const NOT_KEPT: &str =
    "ERR this node has no snapshot for this backup: it restarted, or the backup was not renewed in time";

/// The backups in progress on this node. The frontend that ran the latest command holds them all.
#[derive(Debug, Default)]
pub(crate) struct Backups {
    leases: BTreeMap<Timestamp, Lease>,
    /// The time of the latest BEGIN.
    begun: Option<Timestamp>,
}

#[derive(Debug, Default)]
struct Lease {
    until: Mono,
    reading: Option<Reading>,
}

/// The shard that is being read.
struct Reading {
    shard: ShardId,
    writer: SnapshotWriter,
    /// The latest chunk, with its offset in the file.
    chunk: (u64, Bytes),
}

impl fmt::Debug for Reading {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reading").field("shard", &self.shard).finish_non_exhaustive()
    }
}

impl Backups {
    /// Takes over the backups of another worker's frontend.
    pub(crate) fn collect(&mut self, other: &mut Backups) {
        self.leases.append(&mut other.leases);
        self.begun = self.begun.or(other.begun.take());
    }

    /// Forgets the backups that were not renewed. The cores release their states by themselves.
    pub(crate) fn expire(&mut self, now: Mono) {
        if !self.leases.is_empty() {
            self.leases.retain(|_, lease| now < lease.until);
        }
    }
}

pub(crate) fn run(
    argv: &[Bytes],
    context: &Context<'_>,
    metrics: &Metrics,
    backups: &mut Backups,
    core_inputs: &mut Vec<Input>,
) -> Reply {
    let what = argv.get(2).map(|word| word.to_ascii_lowercase()).unwrap_or_default();
    let numbers: Option<Vec<u64>> =
        argv.iter().skip(3).map(|word| std::str::from_utf8(word).ok()?.parse().ok()).collect();
    let begun = backups.begun;
    let named = |time: &[u64]| time.first().map(|at| Timestamp(*at));
    let meant = |time: &[u64]| named(time).or(begun).unwrap_or_default();
    match (&what[..], numbers.as_deref()) {
        (b"keep", Some(time @ ([] | [_]))) => {
            let at = named(time).unwrap_or_else(|| unused_time(context, backups));
            keep(at, Input::KeepPointInTime { at }, context.now.mono, backups, core_inputs)
        }
        (b"base", Some(time @ ([] | [_]))) => {
            let at = named(time).unwrap_or_else(|| unused_time(context, backups));
            keep(
                at,
                Input::Archive(Box::new(ArchiveOrder::KeepBase(at))),
                context.now.mono,
                backups,
                core_inputs,
            )
        }
        (b"log", Some(numbers)) => super::archive_log::run(numbers, context, metrics, core_inputs)
            .unwrap_or_else(|| Reply::error(USAGE)),
        (b"leave", Some(&[archiver])) => {
            core_inputs.push(Input::Archive(Box::new(ArchiveOrder::Release(archiver))));
            Reply::OK
        }
        (b"begin", Some(time @ ([] | [_]))) => {
            let at = named(time).unwrap_or_else(|| unused_time(context, backups));
            if let Some(before) = backups.begun.replace(at).filter(|before| *before != at) {
                end(before, backups, core_inputs);
            }
            keep(at, Input::KeepPointInTime { at }, context.now.mono, backups, core_inputs)
        }
        (b"state", Some(time @ ([] | [_]))) => state(meant(time), context),
        (b"read", Some([shard, offset, time @ ..])) if time.len() <= 1 => read(
            meant(time),
            ShardId(u32::try_from(*shard).unwrap_or(u32::MAX)),
            *offset,
            context,
            backups,
            core_inputs,
        ),
        (b"end", Some(time @ ([] | [_]))) => {
            end(meant(time), backups, core_inputs);
            Reply::OK
        }
        (b"done", Some([at])) => {
            metrics.node.backed_up(Timestamp(*at).wall_ms() / 1_000);
            Reply::OK
        }
        _ => Reply::error(USAGE),
    }
}

/// A time for a new backup. Backups are named by the millisecond, so each gets its own.
fn unused_time(context: &Context<'_>, backups: &Backups) -> Timestamp {
    let mut at = context.core.next_point_in_time(LEAD_TIME);
    while backups.leases.contains_key(&at) {
        at = Timestamp::from_wall_ms(at.wall_ms() + 1);
    }
    at
}

/// Starts or renews the backup as of this time, and returns the time.
fn keep(
    at: Timestamp,
    input: Input,
    now: Mono,
    backups: &mut Backups,
    core_inputs: &mut Vec<Input>,
) -> Reply {
    let leases = &mut backups.leases;
    if leases.len() >= MAX_BACKUPS && !leases.contains_key(&at) {
        return Reply::error(format!(
            "ERR {MAX_BACKUPS} backups are already in progress; try again when one has finished (an interrupted one counts for {} s)",
            BACKUP_LEASE_MS / 1000
        ));
    }
    leases.entry(at).or_default().until = now + Duration::from_millis(BACKUP_LEASE_MS);
    core_inputs.push(input);
    Reply::Int(i64::try_from(at.0).unwrap_or(i64::MAX))
}

fn end(at: Timestamp, backups: &mut Backups, core_inputs: &mut Vec<Input>) {
    backups.leases.remove(&at);
    core_inputs.push(Input::ReleasePointInTime { at });
}

/// The state of this node's point-in-time snapshots, and the cluster settings and users.
fn state(at: Timestamp, context: &Context<'_>) -> Reply {
    let node = context.node();
    let (metadata_index, metadata) = node.first().metadata_copy();
    let shards = metadata.map.shards.iter().filter_map(|place| {
        let cut = node.point_in_time_of(place.shard, at)?;
        let mut shown = serde_json::json!({
            "shard": place.shard.0,
            "first_slot": place.first_slot.0,
            "last_slot": place.last_slot.0,
            "at": at.0,
            "state": match cut {
                PointInTimeSnapshot::Wanted(_) | PointInTimeSnapshot::AwaitsOutcome(..) => "waits",
                PointInTimeSnapshot::Missed(_) => "missed",
                PointInTimeSnapshot::Kept(_) => "kept",
            },
        });
        if let PointInTimeSnapshot::Kept(kept) = cut {
            shown["index"] = kept.point.index.0.into();
            shown["keys"] = kept.keys().into();
            shown["digest"] = format!("{:032x}", kept.digest()).into();
            shown["left_out"] = node.of(place.shard.group()).writes_missing_at(place.shard, at).into();
        }
        Some(shown)
    });
    let mut all = serde_json::json!({
        "node": context.core.node().0,
        "shards": shards.collect::<Vec<_>>(),
        "undecided": node.unresolved_writes(),
        "hints_left_out": node.cores().map(|core| core.hints_missing_at(at)).sum::<u64>(),
        "replicas": metadata.map.replication_factor,
        "count": metadata.map.shards.len(),
        "settings": backups::settings(metadata),
        "users": metadata.users.rules(),
        "directory_index": metadata_index.0,
    });
    if let Some(ends_at_ms) = node.first().clock_lead().ends_at_ms() {
        all["time_ahead_until_ms"] = ends_at_ms.into();
    }
    Reply::Bulk(Bytes::from(all.to_string()))
}

/// The chunk of a shard's file at `offset`; empty at the end. Reading renews the backup.
fn read(
    at: Timestamp,
    shard: ShardId,
    offset: u64,
    context: &Context<'_>,
    backups: &mut Backups,
    core_inputs: &mut Vec<Input>,
) -> Reply {
    let node = context.node();
    let (Some(PointInTimeSnapshot::Kept(kept)), Some(lease)) =
        (node.point_in_time_of(shard, at), backups.leases.get_mut(&at))
    else {
        return Reply::error(NOT_KEPT);
    };
    lease.until = context.now.mono + Duration::from_millis(BACKUP_LEASE_MS);
    core_inputs.push(Input::KeepPointInTime { at });
    if let Some(stored) = &kept.stored {
        lease.reading = None;
        let failed = |why| Reply::error(format!("ERR cannot read this shard's file for the backup: {why}"));
        return stored.file.read(offset, CHUNK_BYTES).map_or_else(failed, Reply::Bulk);
    }
    let is_at_start =
        lease.reading.as_ref().is_some_and(|reading| reading.shard == shard && reading.chunk.0 == 0);
    if offset == 0 && !is_at_start {
        let CapturedState { point, content, .. } = &**kept;
        let slots = content.slots.clone();
        let tables = content.tables.clone();
        let writer = SnapshotWriter::new(shard.group(), point.clone(), slots, tables);
        lease.reading = Some(Reading { shard, writer, chunk: (0, Bytes::new()) });
    }
    let Some(reading) = lease.reading.as_mut().filter(|reading| reading.shard == shard) else {
        return Reply::error("ERR another shard was read in the meantime; restart at offset 0");
    };
    let next = reading.chunk.0 + reading.chunk.1.len() as u64;
    if offset == next {
        reading.chunk = (next, next_bytes(&mut reading.writer, CHUNK_BYTES));
    } else if offset != reading.chunk.0 {
        return Reply::error(format!(
            "ERR this shard was read up to {next}; continue at that offset, or restart at offset 0"
        ));
    }
    Reply::Bulk(reading.chunk.1.clone())
}
