//! `/whoami`: the user of a request, what it may read, and the cluster that it has reached.
//!
//! Every user may call it. With it, a client avoids the requests that would be denied and logged.
//!
//! A browser asks for a password only after a 401, which it never gets while `default` is open. So
//! `?login=true` requests one. The browser then sends the password to every path beside this one.

use super::access::{Caller, Login, unauthorized};
use super::members::not_ready;
use super::problem::Problem;
use super::query;
use axum::http::Uri;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use bytes::Bytes;
use proto::values::database::Database;
use serde::Serialize;
use utoipa::ToSchema;

/// The routes that report on the whole cluster.
const REPORTS: [&str; 6] =
    ["/admin/activity", "/admin/doctor", "/admin/members", "/admin/nodes", "/admin/slowlog", "/admin/status"];

/// A user, and the node that it is connected to.
#[derive(Serialize, ToSchema)]
pub(super) struct WhoAmI {
    user: String,
    login: Login,
    /// The ID of the cluster.
    cluster: String,
    /// From `CONFIG SET cluster-name`.
    cluster_name: Option<String>,
    /// The ID of this node.
    node: u64,
    /// Which of `/admin/activity`, `doctor`, `members`, `nodes`, `slowlog` and `status` the user
    /// may GET, as paths.
    reports: Vec<&'static str>,
    /// The databases whose keys the user may list.
    databases: Vec<u32>,
    /// Whether any key pattern of the user allows writing.
    has_writable_keys: bool,
}

/// Returns the user of this request, what it may read, and the cluster's name.
#[utoipa::path(get, path = "/whoami", tag = "admin",
    params(("login" = Option<bool>, Query, description = "Respond with 401 unless the request has a password or a certificate, so that a browser asks for one")),
    responses(
    (status = 400, description = "The request is invalid; code `bad_parameter`", body = Problem, content_type = "application/problem+json"),
    (status = 200, description = "The user and the cluster", body = WhoAmI, content_type = "application/json"),
    (status = 503, description = "The node is starting or stopping; code `not_ready`", body = Problem, content_type = "application/problem+json"),
))]
pub(super) async fn whoami(Extension(caller): Extension<Caller>, uri: Uri) -> Result<Response, Problem> {
    if query::parsed(&uri, "login", "true or false")? == Some(true) && caller.login == Login::None {
        return Ok(unauthorized());
    }
    let identity = caller.app.handoff.identity().await.ok_or_else(not_ready)?;
    let may_list = |database: &Database| caller.may(&["SCAN", "0"].map(Bytes::from), *database);
    let databases = (0..).map_while(Database::selected).filter(may_list);
    let (root, others) = caller.account.user.rights.selectors();
    let mut key_rules = std::iter::once(root).chain(others).flat_map(|selector| selector.key_rules());
    let found = WhoAmI {
        user: caller.account.user.name().to_owned(),
        login: caller.login,
        cluster: identity.cluster.to_string(),
        cluster_name: identity.cluster_name,
        node: identity.node.0,
        reports: REPORTS.into_iter().filter(|path| caller.may_get(path)).collect(),
        databases: databases.map(|database| database.number().into()).collect(),
        has_writable_keys: key_rules.any(|rule| !rule.starts_with("%R~")),
    };
    Ok(Json(found).into_response())
}
