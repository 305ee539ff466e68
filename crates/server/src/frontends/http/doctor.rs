//! `/admin/doctor`: the health checks of the whole cluster. QUARTET DOCTOR is the same for Redis
//! clients.

use super::access::Caller;
use super::problem::Problem;
use crate::doctor::Report;
use axum::Extension;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use proto::values::reply::Reply;

/// Runs the health checks on all members and returns problems with suggested actions. This may take
/// a few seconds.
#[utoipa::path(get, path = "/admin/doctor", tag = "admin", responses(
    (status = 200, description = "The checks ran; the cluster is healthy if `findings` is empty", body = Report, content_type = "application/json"),
    (status = 503, description = "The node is starting or stopping, or too many clients wait for a check; code `not_ready`", body = Problem, content_type = "application/problem+json"),
))]
pub(super) async fn doctor(Extension(caller): Extension<Caller>) -> Response {
    let why = match caller.app.handoff.doctor().await {
        Some(Reply::Bulk(json)) => {
            return ([(header::CONTENT_TYPE, "application/json")], json).into_response();
        }
        Some(Reply::Error(text)) => format!("{}; try again", text.trim_start_matches("TRYAGAIN ")),
        _ => "the node is starting or stopping".to_owned(),
    };
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not_ready", why).into_response()
}
