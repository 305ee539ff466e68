//! `/admin/members`: lists members and replica moves; drains or removes a node, or sets its zone.
//! QUARTET MEMBER and QUARTET PLAN do the same for Redis clients.

use super::access::Caller;
use super::faults::{parse, read};
use super::problem::Problem;
use axum::Extension;
use axum::body::Body;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use resp::support::cluster_changes::Rejected;
use serde::Deserialize;
use utoipa::ToSchema;

/// A change to a member.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewMember {
    /// The node ID.
    node: u64,
    /// `drain` (move its replicas to other nodes), `keep` (cancel a drain), `remove` (remove it
    /// permanently; it must have no replicas), `give-up` (remove a lost node, losing any data that
    /// only it had), or `zone` (set its zone).
    order: String,
    /// The name of its zone, for `zone`.
    #[serde(default)]
    zone: Option<String>,
    /// For `drain`, `remove` and `give-up`: proceed even if that would lose a quorum or data.
    #[serde(default)]
    allow_unsafe: bool,
    /// For the same operations: only check the change, and return its warnings.
    #[serde(default)]
    dry_run: bool,
}

/// Lists all members as this node sees them, and the current and planned replica moves.
#[utoipa::path(get, path = "/admin/members", tag = "admin", responses(
    (status = 200, description = "`nodes` as in the status, descriptions of the moves in `now`, `next` and `blocked`, and whether moves are `paused`", body = serde_json::Value, content_type = "application/json"),
    (status = 503, description = "The node is starting or stopping; code `not_ready`", body = Problem, content_type = "application/problem+json"),
))]
pub(super) async fn members(Extension(caller): Extension<Caller>) -> Response {
    match caller.app.handoff.members().await {
        Some(json) => ([(header::CONTENT_TYPE, "application/json")], json).into_response(),
        None => not_ready().into_response(),
    }
}

/// Changes a member. `GET` shows when the change has taken effect; the request is idempotent.
#[utoipa::path(post, path = "/admin/members", tag = "admin", request_body(content = NewMember, content_type = "application/json"), responses(
    (status = 200, description = "A dry run: the change would be accepted, with these `warnings`", body = serde_json::Value, content_type = "application/json"),
    (status = 202, description = "The change was submitted to the metadata group; `warnings` describes how it reduces fault tolerance", body = serde_json::Value, content_type = "application/json"),
    (status = 400, description = "The request is invalid and nothing was changed; code `bad_order` or `bad_body`", body = Problem, content_type = "application/problem+json"),
    (status = 403, description = "The user may not do this, code `forbidden`; or a browser sent a cross-site request, code `cross_site`", body = Problem, content_type = "application/problem+json"),
    (status = 409, description = "The change would lose a quorum or data, or cannot finish; code `unsafe`", body = Problem, content_type = "application/problem+json"),
    (status = 415, description = "The Content-Type is text/plain or multipart/form-data; code `not_json`", body = Problem, content_type = "application/problem+json"),
    (status = 503, description = "The node is starting or stopping; code `not_ready`", body = Problem, content_type = "application/problem+json"),
))]
pub(super) async fn order_member(
    Extension(caller): Extension<Caller>,
    body: Body,
) -> Result<Response, Problem> {
    let body = read(body).await?;
    let change: NewMember = parse(&body, "{\"node\":3,\"order\":\"drain\"}")?;
    order(&caller, words(&change)?, change.allow_unsafe, change.dry_run).await
}

/// Requests the same change as `QUARTET` with these arguments.
pub(super) async fn order(
    caller: &Caller,
    mut words: Vec<String>,
    allow_unsafe: bool,
    dry_run: bool,
) -> Result<Response, Problem> {
    words.insert(0, "QUARTET".to_owned());
    words.extend(allow_unsafe.then(|| "UNSAFE".to_owned()));
    words.extend(dry_run.then(|| "DRYRUN".to_owned()));
    let checked = caller.order(words.into_iter().map(Bytes::from).collect()).await?;
    let accepted = checked.ok_or_else(not_ready)?.map_err(|rejected| match rejected {
        Rejected::Invalid(why) => Problem::bad_request("bad_order", why),
        Rejected::Unsafe(why) => {
            let detail = format!("{why}. Nothing was changed; `allow_unsafe` skips this check");
            Problem::new(StatusCode::CONFLICT, "unsafe", detail)
        }
    })?;
    let status = if accepted.is_dry_run { StatusCode::OK } else { StatusCode::ACCEPTED };
    Ok((status, [(header::CONTENT_TYPE, "application/json")], accepted.as_json().to_string()).into_response())
}

pub(super) fn not_ready() -> Problem {
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not_ready", "the node is starting or stopping")
}

/// The equivalent arguments of `QUARTET`.
fn words(NewMember { node, order, zone, allow_unsafe, dry_run }: &NewMember) -> Result<Vec<String>, Problem> {
    if (*allow_unsafe || *dry_run) && matches!(order.as_str(), "keep" | "zone") {
        let why = "`allow_unsafe` and `dry_run` apply only to drain, remove and give-up";
        return Err(Problem::bad_request("bad_order", why));
    }
    let node = node.to_string();
    let words: Vec<&str> = match (order.as_str(), zone) {
        ("drain", None) => vec!["DRAIN", &node],
        ("keep", None) => vec!["KEEP", &node],
        ("remove", None) => vec!["REMOVE", &node],
        ("give-up", None) => vec!["REMOVE", &node, "FORCE"],
        ("zone", Some(zone)) => vec!["ZONE", &node, zone],
        ("zone", None) => {
            return Err(Problem::bad_request("bad_order", "`zone` is required; use \"\" for no zone"));
        }
        (_, Some(_)) => {
            return Err(Problem::bad_request("bad_order", "`zone` applies only if `order` is zone"));
        }
        _ => {
            return Err(Problem::bad_request(
                "bad_order",
                "`order` must be drain, keep, remove, give-up or zone",
            ));
        }
    };
    Ok(["MEMBER"].into_iter().chain(words).map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn command_for(body: &str) -> Result<String, String> {
        let order = parse::<NewMember>(body.as_bytes(), "an example").map_err(|problem| problem.detail)?;
        let words = words(&order).map_err(|problem| problem.detail)?;
        Ok(format!("QUARTET {}", words.join(" ")))
    }

    #[test]
    fn valid_changes_become_commands_and_others_are_rejected() {
        assert_eq!(command_for(r#"{"node":3,"order":"drain"}"#).as_deref(), Ok("QUARTET MEMBER DRAIN 3"));
        assert_eq!(
            command_for(r#"{"node":3,"order":"give-up"}"#).as_deref(),
            Ok("QUARTET MEMBER REMOVE 3 FORCE")
        );
        assert_eq!(
            command_for(r#"{"node":3,"order":"zone","zone":"Rack 7"}"#).as_deref(),
            Ok("QUARTET MEMBER ZONE 3 Rack 7")
        );
        assert!(command_for(r#"{"node":3,"order":"zone"}"#).unwrap_err().contains("`zone` is required"));
        assert!(command_for(r#"{"node":3,"order":"expel"}"#).unwrap_err().contains("give-up"));
        assert!(command_for(r#"{"node":"3","order":"drain"}"#).unwrap_err().contains("an example"));
    }
}
