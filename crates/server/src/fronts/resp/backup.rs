//! QUARTET BACKUP: gives away the state of the shards here as of one time, in the bytes of snapshot
//! files.
//!
//! The command line asks all nodes to keep the state as of the same time, and reads each shard from
//! one of them. A reader names the offset that it has come to. So it may ask again if an answer was
//! lost, and go on at another node from the beginning.

use super::context::Context;
use bytes::{Bytes, BytesMut};
use node::core::Core;
use node::group::cut::{Cut, KeptState};
use node::io::Input;
use proto::hlc::Timestamp;
use proto::ids::ShardId;
use proto::reply::Reply;
use std::fmt;
use std::time::Duration;
use storage::disk::DiskOp;
use storage::snapshot::SnapshotWriter;

/// A backup is of so much later, so that all nodes hear of it in time.
const LEAD: Duration = Duration::from_millis(500);
/// About how many bytes one answer has. The node does nothing else while it encodes them.
const ANSWER_BYTES: usize = 1024 * 1024;
const USAGE: &str = "ERR use QUARTET BACKUP BEGIN [time], QUARTET BACKUP STATE, QUARTET BACKUP READ shard offset or QUARTET BACKUP END";

/// The shard that is being read.
pub(crate) struct Reading {
    at: Timestamp,
    shard: ShardId,
    writer: SnapshotWriter,
    /// The newest answer, and where in the file it begins.
    answer: (u64, Bytes),
}

impl fmt::Debug for Reading {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reading").field("at", &self.at).field("shard", &self.shard).finish_non_exhaustive()
    }
}

pub(super) fn run(argv: &[Bytes], context: &mut Context<'_>) -> Reply {
    let what = argv.get(2).map(|word| word.to_ascii_lowercase()).unwrap_or_default();
    let numbers: Option<Vec<u64>> =
        argv.iter().skip(3).map(|word| std::str::from_utf8(word).ok()?.parse().ok()).collect();
    match (&what[..], numbers.as_deref()) {
        (b"begin", Some(given @ ([] | [_]))) => {
            let at = given.first().map_or_else(|| context.core.time_for_cut(LEAD), |at| Timestamp(*at));
            context.shared.orders.push(Input::Cut { at: Some(at) });
            Reply::Int(i64::try_from(at.0).unwrap_or(i64::MAX))
        }
        (b"state", Some([])) => state(context),
        (b"read", Some(&[shard, offset])) => {
            read(ShardId(u32::try_from(shard).unwrap_or(u32::MAX)), offset, context)
        }
        (b"end", Some([])) => {
            context.shared.reading = None;
            context.shared.orders.push(Input::Cut { at: None });
            Reply::OK
        }
        _ => Reply::error(USAGE),
    }
}

/// What this node has of the cut.
fn state(context: &Context<'_>) -> Reply {
    let (node, map) = (context.node(), &context.core.directory().map);
    let shards = map.shards.iter().filter_map(|place| {
        let cut = node.cut_of(place.shard)?;
        let mut shown = serde_json::json!({
            "shard": place.shard.0,
            "first_slot": place.first_slot.0,
            "last_slot": place.last_slot.0,
            "at": cut.at().0,
            "state": match cut {
                Cut::Wanted(_) => "waits",
                Cut::Missed(_) => "missed",
                Cut::Kept(_) => "kept",
            },
        });
        if let Cut::Kept(kept) = cut {
            shown["index"] = kept.point.index.0.into();
            shown["keys"] = kept.content.keys().into();
            shown["digest"] = format!("{:032x}", kept.content.digest()).into();
            shown["left_out"] = node.of(place.shard.group()).left_out_of_cut(place.shard).into();
        }
        Some(shown)
    });
    let all = serde_json::json!({
        "node": context.core.node().0,
        "shards": shards.collect::<Vec<_>>(),
        "undecided": node.undecided(),
        "hints_left_out": node.cores().map(Core::hints_left_out_of_cut).sum::<u64>(),
        "replicas": map.replication_factor,
        "count": map.shards.len(),
    });
    Reply::Bulk(Bytes::from(all.to_string()))
}

/// The bytes of a shard's file from this offset on; none at its end.
fn read(shard: ShardId, offset: u64, context: &mut Context<'_>) -> Reply {
    let node = context.node();
    let Some(Cut::Kept(kept)) = node.cut_of(shard) else {
        return Reply::error("ERR this node keeps no such state; see QUARTET BACKUP STATE");
    };
    let KeptState { at, point, content, .. } = &**kept;
    // As long as somebody reads, the nodes keep what they have.
    context.shared.orders.push(Input::Cut { at: Some(*at) });
    let is_at_hand = |reading: &Reading| reading.at == *at && reading.shard == shard;
    if offset == 0
        && !context
            .shared
            .reading
            .as_ref()
            .is_some_and(|reading| is_at_hand(reading) && reading.answer.0 == 0)
    {
        let (slots, tables) = (content.slots.clone(), content.tables.clone());
        let writer = SnapshotWriter::new(shard.group(), point.clone(), slots, tables);
        context.shared.reading = Some(Reading { at: *at, shard, writer, answer: (0, Bytes::new()) });
    }
    let Some(reading) = context.shared.reading.as_mut().filter(|reading| is_at_hand(reading)) else {
        return Reply::error("ERR another shard was read meanwhile; begin again at offset 0");
    };
    let next = reading.answer.0 + reading.answer.1.len() as u64;
    if offset == next {
        reading.answer = (next, written(&mut reading.writer));
    } else if offset != reading.answer.0 {
        return Reply::error(format!(
            "ERR this shard was read up to {next}; go on there, or begin again at offset 0"
        ));
    }
    Reply::Bulk(reading.answer.1.clone())
}

/// The next bytes of the file.
fn written(writer: &mut SnapshotWriter) -> Bytes {
    let mut bytes = BytesMut::new();
    for op in writer.next(ANSWER_BYTES).into_iter().flatten() {
        if let DiskOp::Write { data, .. } = op {
            bytes.extend_from_slice(&data);
        }
    }
    bytes.freeze()
}
