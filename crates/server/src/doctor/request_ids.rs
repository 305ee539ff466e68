//! Checks whether the shards have room for the request IDs and replies of idempotent writes.

use super::finding::{Finding, Kind};
use super::group_id::GroupId;
use super::survey::Survey;
use proto::status::RequestIdStatus;

pub(super) fn check(survey: &Survey, found: &mut Vec<Finding>) {
    let tables = |shard: usize| {
        let replicas = survey.statuses.values().filter_map(move |it| GroupId::Shard(shard).replica_in(it));
        replicas.filter_map(|replica| replica.request_ids.as_ref())
    };
    let shards = || 0..survey.first().shards.len();
    let shards_with = |is_affected: fn(&RequestIdStatus) -> bool| {
        let numbers = shards().filter(|shard| tables(*shard).any(is_affected));
        let numbers: Vec<String> = numbers.map(|shard| shard.to_string()).collect();
        let noun = if numbers.len() == 1 { "shard" } else { "shards" };
        (!numbers.is_empty()).then(|| format!("{noun} {}", numbers.join(", ")))
    };
    if let Some(shards) = shards_with(|table| table.is_full) {
        found.push(Kind::RequestIdsFull.finding(
            [],
            format!("the table of request IDs is full in {shards}, so new idempotent writes can be rejected"),
            "complete the upgrade of all nodes, which removes this limit; until then, reuse client names",
        ));
    }
    // A busy shard drops young replies all the time. That is harmless until a client retries.
    let is_harmed = |table: &RequestIdStatus| table.has_missed_retry && table.early_drop_age_ms.is_some();
    let harmed = shards().flat_map(tables).filter(|table| is_harmed(table));
    let age_ms = harmed.filter_map(|table| table.early_drop_age_ms).min();
    if let (Some(shards), Some(age_ms)) = (shards_with(is_harmed), age_ms) {
        found.push(Kind::RepliesDropped.finding(
            [],
            format!("replies of idempotent writes were dropped after only {age_ms} ms in {shards}, and a retry got `ERR expired` instead of its reply"),
            "raise the smallest memory limit, of which replies get 1/32, or make these replies smaller",
        ));
    }
}
