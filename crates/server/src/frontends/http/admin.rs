//! Liveness, readiness, status and metrics.
//!
//! Liveness and readiness need no password: probes have none, and the responses reveal no data.

use super::AppState;
use super::access::Caller;
use super::handoff::Scope;
use super::problem::Problem;
use axum::Extension;
use axum::extract::State;
use axum::http::{StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use proto::limits::MAX_BUSY_MS;

const JSON: [(header::HeaderName, &str); 1] = [(header::CONTENT_TYPE, "application/json")];

/// Liveness probe: the process is running and no worker thread is stuck.
#[utoipa::path(get, path = "/healthz", tag = "health", security(()), responses(
    (status = 200, description = "The node is alive", body = String),
    (status = 503, description = "A worker thread is stuck; code `stuck`", body = Problem, content_type = "application/problem+json"),
))]
pub(super) async fn healthz(State(app): State<AppState>) -> Response {
    if !app.watchdog.is_stuck() {
        return "ok\n".into_response();
    }
    let why =
        format!("a worker thread has been stuck for more than {} s; restart this node", MAX_BUSY_MS / 1_000);
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "stuck", why).into_response()
}

/// Readiness probe: this node has caught up, and every shard has a known leader.
#[utoipa::path(get, path = "/readyz", tag = "health", security(()), params(
    ("scope" = Option<String>, Query, pattern = "^(cluster|node)$", description = "`node`: the node has caught up since it started and is not stopping. `cluster` (default): every shard also has a leader now"),
), responses(
    (status = 400, description = "The scope is invalid; code `bad_parameter`", body = Problem, content_type = "application/problem+json"),
    (status = 200, description = "The node is ready. If its clock is wrong, a second line has a warning", body = String),
    (status = 503, description = "The node is not ready; code `not_ready`", body = Problem, content_type = "application/problem+json"),
))]
pub(super) async fn readyz(State(app): State<AppState>, uri: Uri) -> Response {
    let mut scopes =
        uri.query().unwrap_or_default().split('&').filter_map(|pair| pair.strip_prefix("scope="));
    let scope = match (scopes.next(), scopes.next()) {
        (None | Some("cluster"), None) => Scope::Cluster,
        (Some("node"), None) => Scope::Node,
        _ => {
            return Problem::bad_request(
                "bad_parameter",
                "invalid scope: specify it once, as `cluster` or `node`",
            )
            .into_response();
        }
    };
    match app.handoff.ready(scope).await {
        Ok(remark) => format!("ready\n{remark}").into_response(),
        Err(why) => Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not_ready", why).into_response(),
    }
}

/// Returns this node's view of the cluster: nodes, reachability, shards, leaders, terms and lag.
#[utoipa::path(get, path = "/admin/status", tag = "admin", responses(
    (status = 200, description = "The status", body = serde_json::Value, content_type = "application/json"),
    (status = 503, description = "The cluster is not bootstrapped yet; code `not_ready`", body = Problem, content_type = "application/problem+json"),
))]
pub(super) async fn status(Extension(caller): Extension<Caller>) -> Response {
    match caller.app.handoff.status().await {
        Some(json) => (JSON, json).into_response(),
        None => {
            Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not_ready", "the cluster is not bootstrapped yet")
                .into_response()
        }
    }
}

/// Returns this node's metrics for Prometheus.
#[utoipa::path(get, path = "/metrics", tag = "admin", responses(
    (status = 200, description = "OpenMetrics text", body = String, content_type = "application/openmetrics-text"),
))]
pub(super) async fn metrics(State(app): State<AppState>) -> Response {
    match app.handoff.metrics().await {
        Some(text) => {
            let kind = "application/openmetrics-text; version=1.0.0; charset=utf-8";
            ([(header::CONTENT_TYPE, kind)], text).into_response()
        }
        None => {
            Problem::new(StatusCode::SERVICE_UNAVAILABLE, "stopping", "the node is stopping").into_response()
        }
    }
}
