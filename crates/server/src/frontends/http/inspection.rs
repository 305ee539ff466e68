//! Routes that collect a reply from several members: `/admin/nodes`, `/admin/activity`,
//! `/admin/slowlog` and `/admin/replicas/{key}`.
//!
//! A member that does not reply gets an entry with an `error`, so one failed node hides no other.

use super::access::Caller;
use super::handoff::{Members, Route};
use super::kvs::key_after;
use super::problem::Problem;
use super::query;
use axum::http::{StatusCode, Uri};
use axum::{Extension, Json};
use bytes::Bytes;
use proto::ids::NodeId;
use proto::limits::MAX_KEY_BYTES;
use proto::values::database::{Database, plain};
use proto::values::reply::Reply;
use resp::support::{Text, json_of};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

pub(super) const REPLICAS: &str = "/admin/replicas/";
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);
/// Of each member's slow log, and of its wait log.
const MAX_LOG_ENTRIES: usize = 20;

pub(super) async fn members(caller: &Caller, route: Route) -> Result<Vec<NodeId>, Problem> {
    let not_ready =
        || Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not_ready", "the node is starting or stopping");
    let Members { ids, allows_faults } = caller.app.handoff.member_ids().await.ok_or_else(not_ready)?;
    if route == Route::AcrossFaults && !allows_faults {
        return Err(Problem::new(
            StatusCode::FORBIDDEN,
            "faults_not_allowed",
            "this needs a node that was started with --allow-faults",
        ));
    }
    Ok(ids)
}

/// Runs a command on these members at once. `read` turns a reply into an object, which gets the
/// field `node`.
pub(super) async fn ask(
    caller: &Caller,
    nodes: &[NodeId],
    words: &[Bytes],
    route: Route,
    read: impl Fn(&Reply) -> Value,
) -> Vec<Value> {
    let pending: Vec<_> =
        nodes.iter().map(|node| caller.app.handoff.run_on(*node, words.to_vec(), route)).collect();
    let deadline = Instant::now() + REPLY_TIMEOUT;
    let mut all = Vec::new();
    for (node, pending) in nodes.iter().zip(pending) {
        let mut entry = match timeout_at(deadline, pending).await {
            Ok(Ok(Reply::Error(text))) => json!({ "error": text.trim_start_matches("UNREACHABLE ") }),
            Ok(Ok(reply)) => read(&reply),
            _ => json!({ "error": format!("node {node} did not reply in time") }),
        };
        if !entry.is_object() {
            entry = json!({ "error": "the reply is invalid" });
        }
        entry["node"] = node.0.into();
        all.push(entry);
    }
    all
}

/// The JSON in a reply.
pub(super) fn parsed(reply: &Reply) -> Value {
    let Reply::Bulk(text) = reply else { return Value::Null };
    serde_json::from_slice(text).unwrap_or_default()
}

/// The fields of a status that describe the node itself.
#[derive(Deserialize, Serialize)]
struct Resources {
    version: String,
    data_bytes: u64,
    memory_limit_bytes: Option<u64>,
    disk: String,
    disk_free_bytes: Option<u64>,
    certificates: Value,
    process: Value,
    memory: Value,
    #[serde(rename(deserialize = "shards"), deserialize_with = "largest_shards")]
    largest_shards: Vec<ShardSize>,
}

/// The memory of a node's replica.
#[derive(Serialize)]
struct ShardSize {
    shard: u32,
    data_bytes: u64,
}

/// Reads the shards of a status, and keeps the node's three largest replicas.
fn largest_shards<'de, D: serde::Deserializer<'de>>(input: D) -> Result<Vec<ShardSize>, D::Error> {
    #[derive(Deserialize)]
    struct Shard {
        shard: u32,
        local: Option<Replica>,
    }
    #[derive(Deserialize)]
    struct Replica {
        data_bytes: u64,
    }
    let size = |Shard { shard, local }| Some(ShardSize { shard, data_bytes: local?.data_bytes });
    let mut sizes: Vec<ShardSize> = Vec::deserialize(input)?.into_iter().filter_map(size).collect();
    sizes.sort_by_key(|size| std::cmp::Reverse(size.data_bytes));
    sizes.truncate(3);
    Ok(sizes)
}

/// Returns each member's version, memory, disk, clients, certificates and latest backup.
#[utoipa::path(get, path = "/admin/nodes", tag = "admin", responses(
    (status = 200, description = "`nodes` has `version`, `data_bytes`, `memory_limit_bytes`, `disk`, `disk_free_bytes`, `certificates`, `process` and `memory` from the status of each member and its three `largest_shards`, or its `error`. `process` has `uptime_s`, `resident_bytes`, `clients`, `backup_age_s` and perhaps `restorable_age_s`", body = serde_json::Value, content_type = "application/json"),
    (status = 503, description = "The node is starting or stopping; code `not_ready`", body = Problem, content_type = "application/problem+json"),
))]
pub(super) async fn nodes(Extension(caller): Extension<Caller>) -> Result<Json<Value>, Problem> {
    let read = |reply: &Reply| match reply {
        Reply::Bulk(status) => json!(serde_json::from_slice::<Resources>(status).ok()),
        _ => Value::Null,
    };
    let nodes = members(&caller, Route::Links).await?;
    let nodes = ask(&caller, &nodes, &["QUARTET", "STATUS"].map(Bytes::from), Route::Links, read).await;
    Ok(Json(json!({ "nodes": nodes })))
}

/// Returns each member's request counts and latency histograms by consistency level, since its
/// start.
#[utoipa::path(get, path = "/admin/activity", tag = "admin",
    params(("history" = Option<bool>, Query, description = "Add each member's counts at every fifth second of the last five minutes")),
    responses(
    (status = 400, description = "The request is invalid; code `bad_parameter`", body = Problem, content_type = "application/problem+json"),
    (status = 200, description = "`nodes` has the reply of each member to QUARTET ACTIVITY, or its `error`; `bounds_s` has the upper bounds of the buckets", body = serde_json::Value, content_type = "application/json"),
    (status = 503, description = "The node is starting or stopping; code `not_ready`", body = Problem, content_type = "application/problem+json"),
))]
pub(super) async fn activity(Extension(caller): Extension<Caller>, uri: Uri) -> Result<Json<Value>, Problem> {
    let words = ["QUARTET", "ACTIVITY", "HISTORY"].map(Bytes::from);
    let has_history = query::parsed(&uri, "history", "true or false")? == Some(true);
    let nodes = members(&caller, Route::Links).await?;
    let nodes = ask(&caller, &nodes, &words[..2 + usize::from(has_history)], Route::Links, parsed).await;
    Ok(Json(json!({ "bounds_s": observe::tally::bounds_s().collect::<Vec<_>>(), "nodes": nodes })))
}

/// The entries of a slow log or wait log that a response shows, and how many the log has.
fn log_excerpt(reply: &Reply, is_by_duration: bool) -> Value {
    let entry = |fields: &Value| {
        let mut entry = json!({ "id": fields[0], "time_s": fields[1], "duration_us": fields[2], "command": fields[3], "client": fields[4] });
        if let Some(cause) = fields.get(6) {
            entry["cause"] = cause.clone();
        }
        entry
    };
    let log = json_of(reply);
    let mut all: Vec<&Value> = log.as_array().into_iter().flatten().collect();
    if is_by_duration {
        all.sort_by_key(|fields| std::cmp::Reverse(fields[2].as_u64()));
    }
    let entries: Vec<Value> = all.iter().copied().take(MAX_LOG_ENTRIES).map(entry).collect();
    json!({ "entries": entries, "entry_count": all.len() })
}

/// Returns the 20 newest or slowest entries of each member's slow log and wait log.
#[utoipa::path(get, path = "/admin/slowlog", tag = "admin",
    params(("slowest" = Option<bool>, Query, description = "Return the slowest entries instead of the newest")),
    responses(
    (status = 200, description = "`nodes` has the `entries` and the `waits` of each member, with the lengths of its logs in `entry_count` and `wait_count`, or its `error`", body = serde_json::Value, content_type = "application/json"),
    (status = 400, description = "The request is invalid; code `bad_parameter`", body = Problem, content_type = "application/problem+json"),
    (status = 503, description = "The node is starting or stopping; code `not_ready`", body = Problem, content_type = "application/problem+json"),
))]
pub(super) async fn slow_log(Extension(caller): Extension<Caller>, uri: Uri) -> Result<Json<Value>, Problem> {
    let is_by_duration = query::parsed(&uri, "slowest", "true or false")? == Some(true);
    let read = |reply: &Reply| log_excerpt(reply, is_by_duration);
    let members = members(&caller, Route::Links).await?;
    let [slow, waits] =
        [["SLOWLOG", "GET", "-1"], ["QUARTET", "WAITS", "-1"]].map(|words| words.map(Bytes::from));
    let (mut nodes, waits) = tokio::join!(
        ask(&caller, &members, &slow, Route::Links, read),
        ask(&caller, &members, &waits, Route::Links, read)
    );
    for (node, waits) in nodes.iter_mut().zip(waits).filter(|(node, _)| node["entries"].is_array()) {
        node["waits"] = waits.get("entries").cloned().unwrap_or(json!([]));
        node["wait_count"] = waits.get("entry_count").cloned().unwrap_or(json!(0));
    }
    Ok(Json(json!({ "nodes": nodes })))
}

/// The command that inspects the key of a request.
pub(super) fn replica_command(uri: &Uri) -> Result<Vec<Bytes>, Problem> {
    let key = query::database(uri)?.stored(&key_after(REPLICAS, uri)?);
    Ok(vec!["QUARTET".into(), "REPLICA".into(), key])
}

/// Returns a key of any type as each replica holds it, with its unresolved writes and conflicts.
#[utoipa::path(get, path = "/admin/replicas/{key}", tag = "admin",
    params(
        ("key" = String, Path, description = "The key, percent-encoded. For the keys . and .. use /admin/replicas/?key=.."),
        ("db" = Option<u8>, Query, maximum = 15, description = "The database; 0 by default"),
        ("across_faults" = Option<bool>, Query, description = "Also reach the replicas behind injected cuts; needs --allow-faults"),
    ),
    responses(
        (status = 200, description = "`replicas` has the `committed` and the `visible` value of each replica, or its `error`", body = serde_json::Value, content_type = "application/json"),
        (status = 400, description = "The request is invalid; code `bad_parameter` and others", body = Problem, content_type = "application/problem+json"),
        (status = 403, description = "The user may not do this, code `forbidden`; or the node does not allow faults, code `faults_not_allowed`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "The node is starting or stopping; code `not_ready`", body = Problem, content_type = "application/problem+json"),
    ))]
pub(super) async fn replicas(Extension(caller): Extension<Caller>, uri: Uri) -> Result<Json<Value>, Problem> {
    let in_query = if uri.path() == REPLICAS { "key" } else { "db" };
    query::allow_only(&uri, &["db", "across_faults", in_query])?;
    let words = replica_command(&uri)?;
    let route = match query::parsed(&uri, "across_faults", "true or false")? {
        Some(true) => {
            caller.check_words(&["QUARTET", "FAULT"].map(Bytes::from), Database::MAIN)?;
            Route::AcrossFaults
        }
        _ => Route::Links,
    };
    let nodes = members(&caller, route).await?;
    let mut answers = ask(&caller, &nodes, &words, route, parsed).await;
    // Nodes on the smaller side of a partition know no leader.
    let Some(location) = answers
        .iter()
        .filter(|answer| answer["error"].is_null())
        .max_by_key(|answer| answer["leader"].is_number())
        .cloned()
    else {
        return Err(Problem::bad_request("refused", answers[0]["error"].as_str().unwrap_or_default()));
    };
    let placed = location["replicas"].as_array().cloned().unwrap_or_default();
    answers.retain(|answer| answer["local"].is_object() || placed.contains(&answer["node"]));
    let replica = |mut answer: Value| match (answer["node"].take(), answer["local"].take()) {
        (node, mut local @ Value::Object(_)) => {
            local["node"] = node;
            local
        }
        (node, _) => {
            json!({ "node": node, "error": answer["error"].as_str().unwrap_or("the replica has no state yet") })
        }
    };
    Ok(Json(json!({
        "key": Text::new(plain(&words[2]), MAX_KEY_BYTES),
        "slot": location["slot"],
        "shard": location["shard"],
        "leader": location["leader"],
        "replicas": answers.into_iter().map(replica).collect::<Vec<_>>(),
    })))
}
