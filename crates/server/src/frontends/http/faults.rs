//! `/admin/faults`: lists, injects and heals partitions, link delays and pauses.

use super::access::Caller;
use super::problem::Problem;
use crate::faults::{FaultCommand, FaultError, FaultErrorKind, Report};
use axum::Extension;
use axum::body::{Body, to_bytes};
use axum::http::{StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use proto::ids::NodeId;
use serde::Deserialize;
use utoipa::ToSchema;

/// Far more than any valid body needs.
const MAX_BODY_BYTES: usize = 4 * 1024;

/// A fault to inject.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewFault {
    /// `cut` (the link between two nodes), `oneway` (messages from the first node to the second),
    /// `isolate` (one node or a region from all others), `delay` (two nodes, or none for all
    /// links), `pause` (one node), or `heal` (two nodes, or none for all).
    fault: String,
    /// The node IDs.
    #[serde(default)]
    nodes: Vec<u64>,
    /// For `isolate`: a region, in place of a node.
    #[serde(default)]
    region: Option<String>,
    /// For `pause`: the duration, such as `500ms` or `5s`. The default is 10 s, the maximum 60 s.
    #[serde(default, rename = "for")]
    span: Option<String>,
    /// For `delay`: the delay in each direction, from 1 to 1000 milliseconds.
    #[serde(default)]
    ms: Option<u64>,
}

/// The faults to heal.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Healing {
    /// The IDs of the two nodes whose link to heal. Omit it to heal all faults.
    #[serde(default)]
    nodes: Vec<u64>,
}

/// Lists the partitions and delays that are active on each node.
#[utoipa::path(get, path = "/admin/faults", tag = "admin", responses(
    (status = 200, description = "The faults", body = Report, content_type = "application/json"),
    (status = 403, description = "The user may not do this, code `forbidden`; or the node was started without --allow-faults, code `faults_not_allowed`", body = Problem, content_type = "application/problem+json"),
    (status = 503, description = "The node is not ready; code `not_ready`", body = Problem, content_type = "application/problem+json"),
))]
pub(super) async fn list(Extension(caller): Extension<Caller>) -> Result<Response, Problem> {
    run(&caller, FaultCommand::List).await
}

/// Injects a fault. Returns when every affected node has applied it.
#[utoipa::path(post, path = "/admin/faults", tag = "admin", request_body(content = NewFault, content_type = "application/json"), responses(
    (status = 200, description = "The fault is active", body = Report, content_type = "application/json"),
    (status = 400, description = "The request is invalid and nothing was changed; code `bad_fault` or `bad_body`", body = Problem, content_type = "application/problem+json"),
    (status = 403, description = "The user may not do this, code `forbidden`; or a node was started without --allow-faults, code `faults_not_allowed`; or a browser sent a cross-site request, code `cross_site`", body = Problem, content_type = "application/problem+json"),
    (status = 415, description = "The Content-Type is text/plain or multipart/form-data; code `not_json`", body = Problem, content_type = "application/problem+json"),
    (status = 503, description = "The node is not ready; code `not_ready`", body = Problem, content_type = "application/problem+json"),
    (status = 504, description = "A node did not respond and may still apply the change; code `unknown`", body = Problem, content_type = "application/problem+json"),
))]
pub(super) async fn make(Extension(caller): Extension<Caller>, body: Body) -> Result<Response, Problem> {
    let body = read(body).await?;
    let NewFault { fault, nodes, region, span, ms } = parse(&body, EXAMPLE)?;
    let nodes: Vec<_> = nodes.into_iter().map(NodeId).collect();
    let command = match region {
        None => FaultCommand::new(&fault, &nodes, span.as_deref(), ms),
        Some(region) if nodes.is_empty() && span.is_none() && ms.is_none() => {
            FaultCommand::of_region(&fault, &region)
        }
        Some(_) => {
            return Err(Problem::bad_request("bad_fault", "`region` excludes `nodes`, `for` and `ms`"));
        }
    };
    run(&caller, command.map_err(problem)?).await
}

/// Heals all faults, or the link between two nodes.
#[utoipa::path(delete, path = "/admin/faults", tag = "admin", request_body(content = Option<Healing>, content_type = "application/json"), responses(
    (status = 200, description = "The faults are healed", body = Report, content_type = "application/json"),
    (status = 400, description = "The request is invalid and nothing was changed; code `bad_fault`, `bad_body` or `unknown_parameter`", body = Problem, content_type = "application/problem+json"),
    (status = 403, description = "The user may not do this, code `forbidden`; or a node was started without --allow-faults, code `faults_not_allowed`; or a browser sent a cross-site request, code `cross_site`", body = Problem, content_type = "application/problem+json"),
    (status = 415, description = "The Content-Type is text/plain or multipart/form-data; code `not_json`", body = Problem, content_type = "application/problem+json"),
    (status = 503, description = "The node is not ready; code `not_ready`", body = Problem, content_type = "application/problem+json"),
    (status = 504, description = "A node did not respond and may still apply the change; code `unknown`", body = Problem, content_type = "application/problem+json"),
))]
pub(super) async fn heal(
    Extension(caller): Extension<Caller>,
    uri: Uri,
    body: Body,
) -> Result<Response, Problem> {
    if uri.query().is_some_and(|query| !query.is_empty()) {
        // Otherwise a mistaken `?nodes=1,2` would heal everything.
        return Err(Problem::bad_request(
            "unknown_parameter",
            "this route takes no query parameters; specify the link in the body: {\"nodes\":[1,2]}",
        ));
    }
    let body = read(body).await?;
    let healing: Option<Healing> = if body.is_empty() { None } else { parse(&body, EXAMPLE)? };
    let nodes: Vec<_> = healing.into_iter().flat_map(|healing| healing.nodes).map(NodeId).collect();
    run(&caller, FaultCommand::new("heal", &nodes, None, None).map_err(problem)?).await
}

pub(super) async fn read(body: Body) -> Result<axum::body::Bytes, Problem> {
    let read = tokio::time::timeout(super::uploads::BODY_TIMEOUT, to_bytes(body, MAX_BODY_BYTES)).await;
    read.ok().and_then(Result::ok).ok_or_else(|| {
        Problem::bad_request("bad_body", "the request body timed out, was incomplete, or exceeds 4 KiB")
    })
}

/// The example in error messages.
const EXAMPLE: &str = "{\"fault\":\"cut\",\"nodes\":[1,2]}";

/// Parses a JSON object. The error for any other body includes `example`.
pub(super) fn parse<'a, T: Deserialize<'a>>(body: &'a [u8], example: &str) -> Result<T, Problem> {
    let bad = |why: &dyn std::fmt::Display| {
        Problem::bad_request(
            "bad_body",
            format!("invalid request body: {why}; send an object such as {example} (see /openapi.json)"),
        )
    };
    // `serde_json` also accepts an array of fields, so a mistaken `[]` would heal everything.
    if body.trim_ascii_start().first() == Some(&b'[') {
        return Err(bad(&"expected an object, found an array"));
    }
    serde_json::from_slice(body).map_err(|error| bad(&error))
}

async fn run(caller: &Caller, command: FaultCommand) -> Result<Response, Problem> {
    let report = caller.app.handoff.fault(command).await.map_err(problem)?;
    let json = serde_json::to_string(&report).expect("texts and numbers are valid JSON");
    Ok(([(header::CONTENT_TYPE, "application/json")], json).into_response())
}

fn problem(error: FaultError) -> Problem {
    let (status, code) = match error.kind {
        FaultErrorKind::Invalid => (StatusCode::BAD_REQUEST, "bad_fault"),
        FaultErrorKind::NotAllowed | FaultErrorKind::Partly => (StatusCode::FORBIDDEN, "faults_not_allowed"),
        FaultErrorKind::NotReady => (StatusCode::SERVICE_UNAVAILABLE, "not_ready"),
        FaultErrorKind::NoReply => (StatusCode::GATEWAY_TIMEOUT, "unknown"),
    };
    let maybe_applied = matches!(error.kind, FaultErrorKind::Partly | FaultErrorKind::NoReply);
    Problem { maybe_applied, ..Problem::new(status, code, error.message) }
}

/// Parses bodies as the handlers do; for the fuzz targets.
pub(super) fn read_all(body: &[u8]) {
    if let Ok(NewFault { fault, nodes, span, ms, region }) = parse(body, EXAMPLE) {
        let _ = region.map(|region| FaultCommand::of_region(&fault, &region));
        let nodes: Vec<_> = nodes.into_iter().map(NodeId).collect();
        let _ = FaultCommand::new(&fault, &nodes, span.as_deref(), ms);
    }
    let _ = parse::<Healing>(body, EXAMPLE);
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Found by schemathesis.
    #[test]
    fn an_array_body_is_rejected() {
        assert!(parse::<Healing>(b" []", "").is_err() && parse::<Option<Healing>>(b"[[1,2]]", "").is_err());
        assert!(parse::<NewFault>(b"[\"cut\",[1,2]]", "").is_err());
        assert_eq!(
            parse::<Healing>(b" {\"nodes\":[1,2]}", "").ok().map(|healing| healing.nodes),
            Some(vec![1, 2])
        );
    }
}
