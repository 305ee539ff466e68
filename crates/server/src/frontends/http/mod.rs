//! The HTTP frontend: `/kvs/{key}`, `/redis`, `/conflicts/{key}`, probes, metrics, administration,
//! the dashboard and the OpenAPI document.
//!
//! It runs on `tokio` in its own thread, because it is not performance-critical, and passes
//! requests to the core over a channel (`handoff`).
//!
//! * `listener`: connections and their limits. `overflow`: probes beyond those limits. `opening`:
//!   TLS or plaintext. `pause`: stops serving while the node is paused.
//! * `access`: logins and permissions. `cross_site`: rejects cross-site browser requests.
//!   `open_access`: the addresses and host names that are served without a login.
//! * `options`, `query`: request headers and query parameters. `preconditions`: If-Match and
//!   If-None-Match. `response_headers`: the metadata of a response.
//! * Handlers: `kvs`, `listing`, `conflicts`, `conflict_file`, `members`, `settings`, `faults`,
//!   `playground`, `doctor`, `inspection`, `whoami`, `dashboard`, `logout`, and `admin` for
//!   probes, status and metrics. `watch` responds with an `event_stream`, and `listing` can add
//!   `key_details`.
//! * `commands`: any command, through the Redis frontend.
//! * `uploads`: the memory of request bodies. `slow_readers`: clients that do not read responses.
//! * `problem`: errors as problem documents (RFC 9457) with stable codes.
//! * `openapi`, `parameters`, `links`: `/openapi.json`.

mod access;
mod admin;
mod commands;
mod conflict_file;
mod conflicts;
mod cross_site;
mod dashboard;
mod doctor;
mod event_stream;
mod faults;
mod handoff;
mod inspection;
mod key_details;
mod kvs;
mod links;
mod listener;
mod listing;
mod logout;
mod members;
mod open_access;
mod openapi;
mod opening;
mod options;
mod overflow;
mod parameters;
mod pause;
mod playground;
mod preconditions;
mod problem;
mod query;
mod response_headers;
mod settings;
mod slow_readers;
mod uploads;
mod watch;
mod whoami;

pub(crate) use handoff::{Calls, Completion, Handoff, Label, channel};
pub(crate) use listener::HttpThread;
pub(crate) use open_access::AllowedHosts;

use crate::conflicts::ConflictQueue;
use crate::driver::watchdog::Watchdog;
use crate::security::tls::handshakes::Handshakes;
use axum::Router;
use axum::extract::{DefaultBodyLimit, Request};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::middleware::{Next, from_fn, from_fn_with_state, map_response};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use event_stream::EventStreams;
use problem::Problem;
use proto::acl::User;
use proto::request::level::Ladder;
use resp::Budgets;
use resp::security::Security;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// The settings of this frontend.
#[derive(Clone)]
pub(crate) struct Settings {
    /// The users and the audit log.
    pub security: Arc<Security>,
    /// The password of the login `metrics`.
    pub metrics_password: Option<Vec<u8>>,
    /// The host names that are served without a login.
    pub allowed_hosts: AllowedHosts,
    /// The handshake thread, if the port uses TLS.
    pub handshakes: Option<Arc<Handshakes>>,
    /// The ladder for requests that choose no level.
    pub ladder: Ladder,
    /// Detects stuck workers.
    pub watchdog: Arc<Watchdog>,
    /// The way to the conflict file.
    pub conflicts: Arc<ConflictQueue>,
    /// The memory for requests and replies, which Redis clients share.
    pub budgets: Budgets,
}

/// Shared by all handlers.
#[derive(Clone)]
struct AppState {
    handoff: Handoff,
    security: Arc<Security>,
    metrics_login: Option<Arc<User>>,
    ladder: Ladder,
    watchdog: Arc<Watchdog>,
    allowed_hosts: AllowedHosts,
    budgets: Budgets,
    /// One long reply at a time is translated to JSON, because that copies it.
    translators: Arc<Semaphore>,
    streams: Arc<EventStreams>,
    conflicts: Arc<ConflictQueue>,
    /// One request at a time reads the conflict file, which bounds their memory and threads.
    conflict_readers: Arc<Semaphore>,
}

fn router(handoff: Handoff, settings: Settings, streams: Arc<EventStreams>) -> Router {
    let Settings { security, metrics_password, ladder, watchdog, conflicts, budgets, .. } = settings;
    let conflict_readers = Arc::new(Semaphore::new(1));
    let app = AppState {
        handoff,
        security,
        metrics_login: metrics_password.as_deref().map(access::metrics_login),
        ladder,
        watchdog,
        allowed_hosts: settings.allowed_hosts,
        budgets,
        translators: Arc::new(Semaphore::new(1)),
        streams,
        conflicts,
        conflict_readers,
    };
    let same_site = Router::new()
        .route("/redis", post(commands::run))
        .route("/redis/", post(commands::run))
        .route("/redis/{*rest}", post(commands::run))
        .route("/admin/status", get(admin::status))
        .route("/admin/doctor", get(doctor::doctor))
        .route("/admin/conflicts", get(conflict_file::list))
        .route("/admin/members", get(members::members).post(members::order_member))
        .route("/admin/settings", get(settings::settings).post(settings::change_settings))
        .route("/admin/faults", get(faults::list).post(faults::make).delete(faults::heal))
        .route("/admin/playground", post(playground::run))
        .route("/admin/nodes", get(inspection::nodes))
        .route("/admin/activity", get(inspection::activity))
        .route("/admin/slowlog", get(inspection::slow_log))
        .route("/admin/replicas/{*key}", get(inspection::replicas))
        .route("/admin/replicas/", get(inspection::replicas))
        .route_layer(from_fn(reject_cross_site));
    let guarded = Router::new()
        .route("/kvs/{*key}", get(kvs::get).put(kvs::put).delete(kvs::delete))
        .route("/kvs/", get(kvs::get).put(kvs::put).delete(kvs::delete))
        .route("/conflicts/{*key}", get(conflicts::get))
        .route("/conflicts/", get(conflicts::get))
        .route("/watch", get(watch::watch))
        .route("/whoami", get(whoami::whoami))
        .merge(same_site)
        .route("/", get(dashboard::file))
        .route("/dashboard/{*file}", get(dashboard::file))
        .route("/metrics", get(admin::metrics))
        .route_layer(from_fn_with_state(app.clone(), access::authorize));
    let public = Router::new()
        .route("/openapi.json", get(openapi::document))
        .route("/dashboard/logout", get(logout::log_out))
        .route_layer(from_fn_with_state(app.clone(), open_access::check_public));
    Router::new()
        .route("/healthz", get(admin::healthz))
        .route("/readyz", get(admin::readyz))
        .merge(public)
        .merge(guarded)
        .fallback(unknown_path)
        .method_not_allowed_fallback(wrong_method)
        .layer(DefaultBodyLimit::disable()) // `uploads` reads bodies itself, within its own limit
        .layer(from_fn(dashboard::explain_login))
        .layer(from_fn(access::require_tls))
        .layer(map_response(forbid_caching))
        .with_state(app)
}

async fn unknown_path() -> Problem {
    Problem::new(StatusCode::NOT_FOUND, "no_such_page", "unknown path; see /openapi.json")
}

async fn wrong_method() -> Problem {
    Problem::new(
        StatusCode::METHOD_NOT_ALLOWED,
        "method_not_allowed",
        "this method is not allowed for this path; see /openapi.json",
    )
}

/// Forbids caching. A response depends on the time and on the request's level, session and
/// staleness, and its session token belongs to one client. (`no-cache` with `Vary` would allow
/// storing responses, but each revalidation costs as much as the response itself.)
async fn forbid_caching(mut response: Response) -> Response {
    response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    // A stored value must never run as a page of the dashboard's origin.
    response.headers_mut().insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    // Nor may another origin embed it, such as a page on another port of this host.
    response.headers_mut().insert("cross-origin-resource-policy", HeaderValue::from_static("same-origin"));
    response
}

/// Rejects requests that a browser sent for a page of another site.
async fn reject_cross_site(request: Request, next: Next) -> Response {
    match cross_site::check(request.method(), request.headers()) {
        Ok(()) => next.run(request).await,
        Err(problem) => problem.into_response(),
    }
}

/// Parses a request as the handlers do; for the fuzz targets. The bytes are a line with path and
/// query, header lines, a blank line, and the body.
pub(crate) fn read_all(bytes: &[u8]) {
    let (head, body) = match bytes.windows(2).position(|pair| pair == b"\n\n") {
        Some(end) => (&bytes[..end], &bytes[end + 2..]),
        None => (bytes, &[][..]),
    };
    let mut lines = head.split(|byte| *byte == b'\n');
    let Ok(uri) = axum::http::Uri::try_from(lines.next().unwrap_or_default()) else { return };
    let mut headers = HeaderMap::new();
    for line in lines {
        let colon = line.iter().position(|byte| *byte == b':').unwrap_or(line.len());
        let value = line.get(colon + 1..).unwrap_or_default().trim_ascii();
        if let (Ok(name), Ok(value)) =
            (header::HeaderName::from_bytes(&line[..colon]), HeaderValue::from_bytes(value))
        {
            headers.append(name, value);
        }
    }
    let _ = access::credentials(&headers);
    let _ = watch::follower_of(&headers, &uri);
    let _ = kvs::key_after("/kvs/", &uri);
    let _ = cross_site::check(&axum::http::Method::POST, &headers);
    let _ = open_access::forwarded_for(&headers);
    let _ = AllowedHosts::of(&crate::config::Config::new("data".into())).allow(&headers);
    if let Ok(options) = options::Options::read(&headers, &uri) {
        let _ = options.for_read();
        let _ = options.without_expiry();
        assert_eq!(options::Options::read(&headers, &uri).ok(), Some(options));
    }
    commands::read_all(&uri, body);
    faults::read_all(body);
}

#[cfg(test)]
mod tests;
