//! Checks whether the shards have room for the request IDs and replies of idempotent writes.

use super::finding::{Finding, Kind};
use super::status::{GroupId, RequestIds};
use super::survey::Survey;

pub(super) fn check(survey: &Survey, found: &mut Vec<Finding>) {
    let tables = |shard: usize| {
        let replicas = survey.statuses.values().filter_map(move |it| it.replica(GroupId::Shard(shard)));
        replicas.filter_map(|replica| replica.request_ids.as_ref())
    };
    let shards = || 0..survey.first().shards.len();
    let shards_with = |is_affected: fn(&RequestIds) -> bool| {
        let numbers = shards().filter(|shard| tables(*shard).any(is_affected));
        let numbers: Vec<String> = numbers.map(|shard| shard.to_string()).collect();
        let noun = if numbers.len() == 1 { "shard" } else { "shards" };
        (!numbers.is_empty()).then(|| format!("{noun} {}", numbers.join(", ")))
    };
    if let Some(shards) = shards_with(|table| table.is_full) {
        found.push(Kind::RequestIdsFull.finding(
            [],
            format!("the table of request IDs is full in {shards}, so new idempotent writes can be rejected"),
            "complete the upgrade if one is in progress; otherwise reuse client names, or spread the keys over more shards",
        ));
    }
    let age_ms = shards().flat_map(tables).filter_map(|table| table.early_drop_age_ms).min();
    if let (Some(shards), Some(age_ms)) = (shards_with(|table| table.early_drop_age_ms.is_some()), age_ms) {
        found.push(Kind::RepliesDropped.finding(
            [],
            format!("replies of idempotent writes were dropped after only {age_ms} ms in {shards}, so a later retry gets `ERR expired` instead of its reply"),
            "make these replies smaller, or spread the keys over more shards",
        ));
    }
}
