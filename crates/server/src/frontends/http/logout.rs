//! `/dashboard/logout`: makes a browser forget its password.
//!
//! Basic authentication has no logout, and a node has no session that it could end. But a browser
//! keeps one login for each realm, and replaces it with the latest one that it sent after a
//! challenge. So this route accepts only [`LOGGED_OUT`], which all other routes treat as no login.
//! A logout therefore leaves no failed login in the logs.

use super::access::{credentials, unauthorized};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};

/// No user can have this name, because it contains a space.
pub(super) const LOGGED_OUT: &[u8] = b"logged out";

pub(super) async fn log_out(headers: HeaderMap) -> Response {
    match credentials(&headers) {
        Some((user, _)) if user == LOGGED_OUT => StatusCode::NO_CONTENT.into_response(),
        _ => unauthorized(),
    }
}
