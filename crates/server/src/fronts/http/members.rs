//! `/admin/members`: who belongs to the cluster and what moves; drains a node, removes it, or names
//! its zone. QUARTET MEMBER and QUARTET PLAN do the same for Redis clients.

use super::Front;
use super::faults::{parse, read};
use super::problem::Problem;
use crate::fronts::orders::Rejected;
use axum::body::Body;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use serde::Deserialize;
use utoipa::ToSchema;

/// What is to become of a node.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewMember {
    /// The node, by number.
    node: u64,
    /// `drain` (its replicas go to other nodes), `keep` (it is no longer drained), `remove` (it
    /// leaves for good, once it has no replicas), `give-up` (it is lost, with all that only it
    /// had), or `zone`.
    order: String,
    /// The name of its zone, for `zone`.
    #[serde(default)]
    zone: Option<String>,
    /// For `drain`, `remove` and `give-up`: proceed even if that would lose a quorum or data.
    #[serde(default)]
    allow_unsafe: bool,
    /// For the same orders: only check the order, and return its warnings.
    #[serde(default)]
    dry_run: bool,
}

/// All members as this node sees them, and the replicas that move now or next.
#[utoipa::path(get, path = "/admin/members", tag = "admin", responses(
    (status = 200, description = "`nodes` as in the status, `now`, `next` and `blocked` in sentences, and whether moves are `paused`", body = serde_json::Value, content_type = "application/json"),
    (status = 401, description = "The password is missing; code `unauthorized`", body = Problem, content_type = "application/problem+json"),
    (status = 503, description = "Not now; code `not_ready`", body = Problem, content_type = "application/problem+json"),
))]
pub(super) async fn members(State(front): State<Front>) -> Response {
    match front.handoff.members().await {
        Some(json) => ([(header::CONTENT_TYPE, "application/json")], json).into_response(),
        None => not_ready().into_response(),
    }
}

/// Gives an order about a node. The list shows when it is carried out; to say it twice does no
/// harm.
#[utoipa::path(post, path = "/admin/members", tag = "admin", request_body(content = NewMember, content_type = "application/json"), responses(
    (status = 200, description = "A dry run: the order would be accepted, with these `warnings`", body = serde_json::Value, content_type = "application/json"),
    (status = 202, description = "The order is on its way to the directory; `warnings` says how it reduces fault tolerance", body = serde_json::Value, content_type = "application/json"),
    (status = 400, description = "It makes no sense, nothing was done; code `bad_order` or `bad_body`", body = Problem, content_type = "application/problem+json"),
    (status = 401, description = "The password is missing; code `unauthorized`", body = Problem, content_type = "application/problem+json"),
    (status = 403, description = "A browser sent it for another site's page; code `cross_site`", body = Problem, content_type = "application/problem+json"),
    (status = 409, description = "It would lose a quorum or data, or cannot finish; code `unsafe`", body = Problem, content_type = "application/problem+json"),
    (status = 415, description = "The body is said to be a form's or plain text; code `not_json`", body = Problem, content_type = "application/problem+json"),
    (status = 503, description = "Not now; code `not_ready`", body = Problem, content_type = "application/problem+json"),
))]
pub(super) async fn order_member(State(front): State<Front>, body: Body) -> Result<Response, Problem> {
    let body = read(body).await?;
    let asked: NewMember = parse(&body, "{\"node\":3,\"order\":\"drain\"}")?;
    order(&front, words(&asked)?, asked.allow_unsafe, asked.dry_run).await
}

/// Gives the order that `QUARTET` with these arguments gives.
pub(super) async fn order(
    front: &Front,
    mut words: Vec<String>,
    allow_unsafe: bool,
    dry_run: bool,
) -> Result<Response, Problem> {
    words.insert(0, "QUARTET".to_owned());
    words.extend(allow_unsafe.then(|| "UNSAFE".to_owned()));
    words.extend(dry_run.then(|| "DRYRUN".to_owned()));
    let checked = front.handoff.order(words.into_iter().map(Bytes::from).collect()).await;
    let accepted = checked.ok_or_else(not_ready)?.map_err(|rejected| match rejected {
        Rejected::Invalid(why) => Problem::bad_request("bad_order", why),
        Rejected::Unsafe(why) => {
            let detail = format!("{why}. Nothing was changed; `allow_unsafe` skips this check");
            Problem::new(StatusCode::CONFLICT, "unsafe", detail)
        }
        Rejected::NeedsUpgrade(why) => Problem::new(StatusCode::SERVICE_UNAVAILABLE, "needs_upgrade", why),
    })?;
    let status = if accepted.is_dry_run { StatusCode::OK } else { StatusCode::ACCEPTED };
    Ok((status, [(header::CONTENT_TYPE, "application/json")], accepted.as_json().to_string()).into_response())
}

pub(super) fn not_ready() -> Problem {
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not_ready", "the node is starting or stopping")
}

/// The same as the arguments of `QUARTET`.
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
            return Err(Problem::bad_request("bad_order", "name the zone in `zone`; \"\" for none"));
        }
        (_, Some(_)) => return Err(Problem::bad_request("bad_order", "only the order `zone` has a `zone`")),
        _ => {
            return Err(Problem::bad_request("bad_order", "`order` is drain, keep, remove, give-up or zone"));
        }
    };
    Ok(["MEMBER"].into_iter().chain(words).map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(body: &str) -> Result<String, String> {
        let order = parse::<NewMember>(body.as_bytes(), "an example").map_err(|problem| problem.detail)?;
        let words = words(&order).map_err(|problem| problem.detail)?;
        Ok(format!("QUARTET {}", words.join(" ")))
    }

    #[test]
    fn orders_become_commands_and_others_are_refused_with_a_reason() {
        assert_eq!(said(r#"{"node":3,"order":"drain"}"#).as_deref(), Ok("QUARTET MEMBER DRAIN 3"));
        assert_eq!(said(r#"{"node":3,"order":"give-up"}"#).as_deref(), Ok("QUARTET MEMBER REMOVE 3 FORCE"));
        assert_eq!(
            said(r#"{"node":3,"order":"zone","zone":"Rack 7"}"#).as_deref(),
            Ok("QUARTET MEMBER ZONE 3 Rack 7")
        );
        assert!(said(r#"{"node":3,"order":"zone"}"#).unwrap_err().contains("name the zone"));
        assert!(said(r#"{"node":3,"order":"expel"}"#).unwrap_err().contains("give-up"));
        assert!(said(r#"{"node":"3","order":"drain"}"#).unwrap_err().contains("an example"));
    }
}
