//! `/admin/playground`: runs a command on a chosen member, on either side of an injected partition
//! (`faults::playground`).

use super::access::Caller;
use super::faults::{parse, read};
use super::handoff::Route;
use super::inspection::{ask, members, parsed};
use super::kvs::unexpected;
use super::problem::Problem;
use axum::body::Body;
use axum::{Extension, Json};
use bytes::Bytes;
use proto::commands::parse_request;
use proto::ids::NodeId;
use proto::request::command::Command;
use proto::values::database::Database;
use serde::Deserialize;
use serde_json::Value;
use utoipa::ToSchema;

/// A command for one member.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Experiment {
    /// The ID of the node that coordinates the command.
    node: u64,
    /// A consistency level or ladder.
    level: String,
    /// A Redis command that reads or writes the key in its first argument.
    command: Vec<String>,
    /// The token of the session to continue.
    #[serde(default)]
    session: Option<String>,
}

/// Runs a command on a chosen node with a deadline of one second, even if injected faults cut that
/// node off.
#[utoipa::path(post, path = "/admin/playground", tag = "admin", request_body(content = Experiment, content_type = "application/json"), responses(
    (status = 200, description = "The `reply` or `error` of the command, the `level` achieved, whether it is `tentative`, and the `session` token", body = serde_json::Value, content_type = "application/json"),
    (status = 400, description = "The request is invalid; code `bad_body` or `refused`", body = Problem, content_type = "application/problem+json"),
    (status = 403, description = "The user may not do this, code `forbidden`; the node does not allow faults, code `faults_not_allowed`; or a browser sent a cross-site request, code `cross_site`", body = Problem, content_type = "application/problem+json"),
    (status = 415, description = "The Content-Type is text/plain or multipart/form-data; code `not_json`", body = Problem, content_type = "application/problem+json"),
    (status = 503, description = "The node is starting or stopping; code `not_ready`", body = Problem, content_type = "application/problem+json"),
))]
pub(super) async fn run(Extension(caller): Extension<Caller>, body: Body) -> Result<Json<Value>, Problem> {
    let nodes = members(&caller, Route::AcrossFaults).await?;
    let example = "{\"node\":1,\"level\":\"causal\",\"command\":[\"GET\",\"k\"]}";
    let Experiment { node, level, command, session } = parse(&read(body).await?, example)?;
    if !nodes.contains(&NodeId(node)) {
        return Err(Problem::bad_request("bad_body", format!("the cluster has no node {node}")));
    }
    let unsupported =
        || Problem::bad_request("bad_body", "the playground runs only commands on one key that do not block");
    let mut words = vec!["WITH".to_owned(), command.get(1).ok_or_else(unsupported)?.clone(), level];
    words.extend(session.into_iter().flat_map(|token| ["AFTER".to_owned(), token]));
    words.extend(["DEADLINE", "1000", "META", "DO"].map(str::to_owned).into_iter().chain(command));
    let words: Vec<Bytes> = words.into_iter().map(Bytes::from).collect();
    let request = parse_request(&words).map_err(unexpected)?.request;
    if !matches!(request.command, Command::Read { .. } | Command::Write { .. }) {
        return Err(unsupported());
    }
    caller.check_words(&words, Database::MAIN)?;
    Ok(Json(ask(&caller, &[NodeId(node)], &words, Route::AcrossFaults, parsed).await.remove(0)))
}
