//! QUARTET MEMBER, QUARTET PLAN and QUARTET SETTINGS: drain and remove nodes, pause replica moves,
//! and change cluster settings.
//!
//! `OK` means that the change was submitted to the metadata group; warnings may follow on the same
//! line. `QUARTET STATUS` shows when it has been applied. The commands are idempotent.
//!
//! `support::cluster_changes` parses and checks them.

use crate::state::context::Context;
use crate::support::cluster_changes::{self, Rejected};
use bytes::Bytes;
use metadata::moves;
use metadata::placement::ReplicaSet;
use metadata::state::MetadataState;
use node::Core;
use proto::ids::GroupId;
use proto::status::Status;
use proto::values::reply::Reply;
use worker::io::Input;

const NO_LEADER: &str = "this node knows no leader, so nothing was changed; repeat the command";

/// Checks a change and submits it to the metadata group.
pub(crate) fn change(argv: &[Bytes], context: &Context<'_>, core_inputs: &mut Vec<Input>) -> Reply {
    let node = context.node();
    let mut accepted = match cluster_changes::check(argv, node.first().metadata(), &node.first().situation())
    {
        Ok(accepted) => accepted,
        Err(Rejected::Invalid(why)) => return Reply::error(format!("ERR {why}")),
        Err(Rejected::Unsafe(why)) => return Reply::error(format!("UNSAFE {why}")),
    };
    if accepted.is_dry_run {
        return Reply::bulk(accepted.as_json().to_string());
    }
    // Not an error: command lines of earlier releases resend a change through a failover, but stop
    // at any error.
    if !accepted.changes.is_empty() && node.first().routing().group_leader(GroupId::METADATA).is_none() {
        accepted.warnings.push(NO_LEADER.to_owned());
    }
    core_inputs.extend(accepted.changes.into_iter().map(|change| Input::Change { change }));
    match &accepted.warnings[..] {
        [] => Reply::OK,
        warnings => Reply::Status(format!("OK warning: {}", warnings.join("; warning: "))),
    }
}

/// The cluster settings.
pub fn settings(core: &Core) -> serde_json::Value {
    serde_json::json!({
        "replicas": core.metadata().map.replication_factor,
        "replace_after_ms": u64::try_from(core.replace_after().as_millis()).unwrap_or(u64::MAX),
        "stable_reads": core.metadata().stable_reads().name(),
        "watch_history_bytes": core.watch_history_bytes(),
        "voter_regions": core.metadata().listed_voter_regions().collect::<Vec<_>>(),
        "archive": core.metadata().archive().name(),
        "local_reads": core.metadata().local_reads().name(),
        "eviction": super::cluster_settings::of_eviction(core),
    })
}

/// Descriptions of the current, planned and blocked replica moves.
pub(crate) fn plan(core: &Core) -> serde_json::Value {
    let next: Vec<String> = core.plan().into_iter().map(|planned| planned.why).collect();
    let metadata = core.metadata();
    serde_json::json!({
        "now": moves_in_progress(metadata),
        "next": next,
        "blocked": moves::obstacles(metadata, &core.situation()),
        "paused": moves::is_paused(metadata),
    })
}

/// The replica moves, with all members as this node sees them.
pub fn overview(first: &Core, status: &Status) -> serde_json::Value {
    let mut all = plan(first);
    all["nodes"] = serde_json::to_value(&status.nodes).expect("texts and numbers are valid JSON");
    all
}

/// One sentence for each replica move in progress.
fn moves_in_progress(metadata: &MetadataState) -> Vec<String> {
    let nodes = |replica_set: &ReplicaSet| -> String {
        replica_set.iter().map(|replica| replica.node().to_string()).collect::<Vec<_>>().join(", ")
    };
    let groups = metadata.membership.groups.iter();
    let changing =
        groups.filter_map(|(group, placement)| Some((group, &placement.now, placement.next.as_ref()?)));
    changing
        .map(|(group, now, next)| {
            let name = group
                .shard()
                .map_or_else(|| "The metadata group".to_owned(), |shard| format!("Shard {shard}"));
            format!("{name} is moving from nodes {} to {}.", nodes(now), nodes(next))
        })
        .collect()
}
