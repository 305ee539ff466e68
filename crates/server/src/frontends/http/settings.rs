//! `/admin/settings`: shows and changes the cluster settings, as QUARTET SETTINGS does.

use super::access::Caller;
use super::faults::{parse, read};
use super::members::{not_ready, order};
use super::problem::Problem;
use axum::Extension;
use axum::body::Body;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use metadata::settings::{
    ARCHIVE, LOCAL_READS, REPLACE_AFTER, REPLICAS, STABLE_READS, VOTER_REGIONS, WATCH_HISTORY,
};
use serde::Deserialize;
use utoipa::ToSchema;

/// The settings to change. Those that are left out stay as they are.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewSettings {
    /// The number of voting replicas of each shard, from 1 to 7.
    #[serde(default)]
    replicas: Option<u64>,
    /// The time after which an unreachable node counts as lost, in milliseconds; at least 1000.
    #[serde(default)]
    replace_after_ms: Option<u64>,
    /// Whether nodes serve causal requests from a cut of all their shards: `auto`, `on` or `off`.
    #[serde(default)]
    stable_reads: Option<String>,
    /// The size of each shard's history of changes, in bytes; from 64 KiB to 256 MiB.
    #[serde(default)]
    watch_history_bytes: Option<u64>,
    /// The regions that get votes, in the order in which leaders prefer them. An empty list
    /// restores the default.
    #[serde(default)]
    voter_regions: Option<Vec<String>>,
    /// Whether the cluster expects an archiver: `expected` or `off`.
    #[serde(default)]
    archive: Option<String>,
    /// Whether nearby followers serve linearizable reads under a lease: `auto` or `off`.
    #[serde(default)]
    local_reads: Option<String>,
    /// Make the change even if it would lose a quorum.
    #[serde(default)]
    allow_unsafe: bool,
    /// Only check the change, and return its warnings.
    #[serde(default)]
    dry_run: bool,
}

/// Returns the cluster settings.
#[utoipa::path(get, path = "/admin/settings", tag = "admin", responses(
    (status = 200, description = "`replicas`, `replace_after_ms`, `stable_reads`, `watch_history_bytes`, `voter_regions`, `archive`, `local_reads` and `eviction`", body = serde_json::Value, content_type = "application/json"),
    (status = 503, description = "The node is starting or stopping; code `not_ready`", body = Problem, content_type = "application/problem+json"),
))]
pub(super) async fn settings(Extension(caller): Extension<Caller>) -> Result<Response, Problem> {
    let json = caller.app.handoff.settings().await.ok_or_else(not_ready)?;
    Ok(([(header::CONTENT_TYPE, "application/json")], json).into_response())
}

/// Changes cluster settings. `GET` shows when they have taken effect; the request can be repeated.
#[utoipa::path(post, path = "/admin/settings", tag = "admin", request_body(content = NewSettings, content_type = "application/json"), responses(
    (status = 200, description = "A dry run: the change would be accepted, with these `warnings`", body = serde_json::Value, content_type = "application/json"),
    (status = 202, description = "The change was submitted to the metadata group; `warnings` describes how it reduces fault tolerance", body = serde_json::Value, content_type = "application/json"),
    (status = 400, description = "The request is invalid; code `bad_order` or `bad_body`", body = Problem, content_type = "application/problem+json"),
    (status = 403, description = "The user may not do this, code `forbidden`; or a browser sent a cross-site request, code `cross_site`", body = Problem, content_type = "application/problem+json"),
    (status = 409, description = "The change would lose a quorum; code `unsafe`", body = Problem, content_type = "application/problem+json"),
    (status = 415, description = "The Content-Type is text/plain or multipart/form-data; code `not_json`", body = Problem, content_type = "application/problem+json"),
    (status = 503, description = "The node is starting or stopping; code `not_ready`", body = Problem, content_type = "application/problem+json"),
))]
pub(super) async fn change_settings(
    Extension(caller): Extension<Caller>,
    body: Body,
) -> Result<Response, Problem> {
    let body = read(body).await?;
    let NewSettings {
        replicas,
        replace_after_ms,
        stable_reads,
        watch_history_bytes,
        voter_regions,
        archive,
        local_reads,
        allow_unsafe,
        dry_run,
    } = parse(&body, "{\"replicas\":5}")?;
    let mut words = vec!["SETTINGS".to_owned()];
    words.extend(replicas.into_iter().flat_map(|count| [REPLICAS.to_owned(), count.to_string()]));
    words.extend(replace_after_ms.into_iter().flat_map(|ms| [REPLACE_AFTER.to_owned(), format!("{ms}ms")]));
    words.extend(stable_reads.into_iter().flat_map(|mode| [STABLE_READS.to_owned(), mode]));
    words.extend(
        watch_history_bytes.into_iter().flat_map(|bytes| [WATCH_HISTORY.to_owned(), bytes.to_string()]),
    );
    if let Some(regions) = voter_regions {
        let list = if regions.is_empty() { metadata::regions::AUTO.to_owned() } else { regions.join(",") };
        words.extend([VOTER_REGIONS.to_owned(), list]);
    }
    words.extend(archive.into_iter().flat_map(|mode| [ARCHIVE.to_owned(), mode]));
    words.extend(local_reads.into_iter().flat_map(|mode| [LOCAL_READS.to_owned(), mode]));
    if words.len() == 1 {
        return Err(Problem::bad_request(
            "bad_order",
            "set `replicas`, `replace_after_ms`, `stable_reads`, `watch_history_bytes`, `voter_regions`, `archive` or `local_reads`",
        ));
    }
    order(&caller, words, allow_unsafe, dry_run).await
}
