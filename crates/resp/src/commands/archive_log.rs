//! `QUARTET BACKUP LOG`: gives an archiver the entries that this node's replicas have applied.
//!
//! ```text
//! LOG archiver restorable-time wants-time metadata-index (shard index last is-wanted)...
//! ```
//!
//! The archiver names its position in every shard, so that all nodes can drop what it has, and
//! wants each shard's entries from only one of them. The reply is a
//! `proto::status::archive::LogReply` in postcard.
//!
//! The call also makes the cluster expect an archiver. So that needs no further permission, and
//! works with the archivers of all releases.

use crate::state::context::Context;
use crate::support::backups;
use metadata::archive::Expectation;
use observe::archive_reports::ArchiveReport;
use observe::metrics::Metrics;
use proto::hlc::Timestamp;
use proto::ids::{LogIndex, ShardId};
use proto::status::archive::{ArchiveLease, ArchiveOrder, LogPosition, LogReply};
use proto::values::reply::Reply;
use std::collections::BTreeMap;
use std::time::Duration;
use worker::io::Input;

/// The approximate size of the entries in one reply.
const REPLY_BYTES: usize = 4 * 1024 * 1024;

/// `None` if the arguments are malformed.
pub(super) fn run(
    numbers: &[u64],
    context: &Context<'_>,
    metrics: &Metrics,
    core_inputs: &mut Vec<Input>,
) -> Option<Reply> {
    let (&[archiver, restorable, wants_time, known_metadata], shards) = numbers.split_first_chunk()?;
    let (shards, []) = shards.as_chunks() else { return None };
    let position = |&[shard, index, last, is_wanted]: &[u64; 4]| {
        let position = LogPosition { index: LogIndex(index), last: Timestamp(last) };
        Some((ShardId(u32::try_from(shard).ok()?), (position, is_wanted != 0)))
    };
    let positions: BTreeMap<_, _> = shards.iter().map(position).collect::<Option<_>>()?;
    let share_bytes = REPLY_BYTES / positions.values().filter(|(_, is_wanted)| *is_wanted).count().max(1);

    let node = context.node();
    let (metadata_index, metadata) = node.first().metadata_copy();
    let shards = metadata.map.shards.iter().filter_map(|place| {
        let (after, is_wanted) = positions.get(&place.shard).copied().unzip();
        let max_bytes = if is_wanted == Some(true) { share_bytes } else { 0 };
        node.of(place.shard.group()).shard_log(place.shard, after, max_bytes)
    });
    let described = || {
        let replicas = metadata.map.replication_factor;
        let settings = backups::settings(metadata);
        serde_json::json!({ "replicas": replicas, "settings": settings, "users": metadata.users.rules() })
            .to_string()
    };
    let reply = LogReply {
        now: node.first().next_point_in_time(Duration::ZERO),
        shard_count: metadata.map.shards.len() as u32,
        metadata_index: metadata_index.0,
        metadata: (metadata_index.0 > known_metadata || known_metadata == 0).then(described),
        shards: shards.collect(),
        lead: node.first().clock_lead(),
    };
    let buffer_bytes = node.cores().map(|core| core.archive_buffer_bytes()).sum();
    let is_unexpected = metadata.archive() != Expectation::Expected;
    let [restorable_s, at_s] = [Timestamp(restorable), reply.now].map(|at| at.wall_ms() / 1_000);
    metrics.node.archived(ArchiveReport { archiver, restorable_s, at_s, is_unexpected }, buffer_bytes);
    if is_unexpected && !node.first().awaits_protocol() {
        core_inputs.push(Input::Change { change: Expectation::Expected.change() });
    }
    let received = positions.into_iter().map(|(shard, (position, _))| (shard, position.index)).collect();
    let lease = ArchiveLease { archiver, received, wants_time: wants_time != 0 };
    core_inputs.push(Input::Archive(Box::new(ArchiveOrder::KeepEntries(lease))));
    Some(Reply::Bulk(reply.encode().into()))
}
