//! Logs HTTP requests in, by a password or by the connection's certificate, and checks
//! each route as the Redis command that it stands for.
//!
//! Invariant: a guarded handler gets its [`Caller`] only from [`authorize`], and a route that
//! `command_of` does not know is denied to every user with restrictions. The login `metrics` is not
//! a user and never gets a `Caller`.

use super::handoff::Label;
use super::handoff::UsersAtLogin;
use super::kvs::{key_after, unexpected};
use super::problem::Problem;
use super::{AppState, commands, dashboard, inspection, listing, logout, open_access, query};
use crate::security::locked;
use axum::Extension;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use base64::Engine;
use bytes::Bytes;
use proto::acl::{DEFAULT_USER, Denial, User, WatchRights};
use proto::commands::{Row, resolve};
use proto::values::database::{Database, plain};
use proto::watch::WatchTarget;
use resp::ForeignCommand;
use resp::security::{
    Account, ClientCertificate, Context, Event, LOCKED, LoginError, Record, Security, UsersPhase,
};
use resp::support::cluster_changes::{Accepted, Rejected};
use serde::Serialize;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use utoipa::ToSchema;

/// How often a request checks whether the starting node has the cluster's users.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The login of `--metrics-password-file`.
const METRICS_LOGIN: &str = "metrics";

/// One connection.
#[derive(Debug)]
pub(super) struct Client {
    pub remote: SocketAddr,
    pub certificate: ClientCertificate,
    /// It has no TLS, although the port requires it.
    pub lacks_tls: bool,
    /// The user of its previous request. Only a change is recorded as a login.
    pub user: Mutex<String>,
}

/// How a request has logged in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum Login {
    Password,
    Certificate,
    /// It runs as `default`, which needs no password.
    None,
}

/// The user of a request, with the state that handlers need.
#[derive(Clone)]
pub(super) struct Caller {
    pub app: AppState,
    pub account: Arc<Account>,
    pub login: Login,
    pub certificate: ClientCertificate,
    pub remote: SocketAddr,
}

/// Rejects plaintext requests on a port that requires TLS, except those of probes.
pub(super) async fn require_tls(
    Extension(client): Extension<Arc<Client>>,
    request: Request,
    next: Next,
) -> Response {
    if client.lacks_tls && !matches!(request.uri().path(), "/healthz" | "/readyz") {
        return Problem::bad_request("tls_required", "this port requires TLS; use https://").into_response();
    }
    next.run(request).await
}

/// Runs a request if its user may.
pub(super) async fn authorize(
    State(mut app): State<AppState>,
    Extension(client): Extension<Arc<Client>>,
    mut request: Request,
    next: Next,
) -> Response {
    if client.certificate.is_revoked() {
        return ([(header::CONNECTION, "close")], certificate_revoked()).into_response();
    }
    if is_metrics_login(&app, &client, &request) {
        return next.run(request).await;
    }
    while app.security.users.phase() == UsersPhase::Awaited {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let users = &app.security.users;
    app.handoff.login = UsersAtLogin {
        is_provisional: users.phase() == UsersPhase::Starting,
        generation: users.generation(),
    };
    let has_commands = commands::has_path(request.uri().path());
    let command = command_of(request.method(), request.uri());
    let row = command.as_ref().and_then(|(words, _)| resolve(words).ok());
    let mut credentials = credentials(request.headers()).filter(|(user, _)| user != logout::LOGGED_OUT);
    // On other routes, a proxy's own token must not replace the login by certificate.
    let takes_token = has_commands || client.certificate.names().is_empty();
    if credentials.is_none() && takes_token {
        credentials = bearer_token(request.headers());
    }
    let (account, login) = match log_in(&app.security, &client, credentials).await {
        Ok(Some(found)) => found,
        Ok(None) | Err(LoginError::Locked) if app.security.users.is_locked() => {
            let why = LOCKED.trim_start_matches("LOADING ");
            return Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not_ready", why).into_response();
        }
        Ok(None) => {
            app.security.denied_anonymous(client.remote, row.map_or("", |row| row.name));
            return unauthorized();
        }
        Err(LoginError::Rejected | LoginError::Locked) => return unauthorized(),
        Err(LoginError::TooEarly) => {
            let why = "too many failed logins; the password was not checked, retry later";
            return Problem::new(StatusCode::TOO_MANY_REQUESTS, "too_many_logins", why).into_response();
        }
    };
    if is_open_login(&app.security, &client, &account)
        && request.uri().path() != "/metrics"
        && let Err(problem) = open_access::check(&app, client.remote, request.headers())
    {
        app.security.denied_anonymous(client.remote, row.map_or("", |row| row.name));
        return problem.into_response();
    }
    record_login(&app.security, &client, &account, login);
    let caller =
        Caller { app, account, login, certificate: client.certificate.clone(), remote: client.remote };
    let checked = match (row, &command) {
        (Some(row), Some((words, database))) => caller.check(row, words, *database),
        // The Redis frontend checks each command.
        _ if has_commands || caller.account.is_unrestricted => Ok(()),
        _ => Err(forbidden(&Denial::Command(request.uri().path().to_owned()), caller.account.user.name())),
    };
    if let Err(problem) = checked {
        return problem.into_response();
    }
    // `Caller::order` records a change with its arguments.
    let is_order = request.method() == Method::POST && row.is_some_and(|row| row.name != "quartet|fault");
    let audited = match row {
        Some(row) if !is_order => {
            caller.audit(row, &format!("{} {}", request.method(), request.uri().path()))
        }
        _ => None,
    };
    request.extensions_mut().insert(caller);
    let response = next.run(request).await;
    if let Some(audited) = audited {
        audited.end(response.status().is_success());
    }
    response
}

/// Holds the password of the login `metrics`. Its rights are never used.
pub(super) fn metrics_login(password: &[u8]) -> Arc<User> {
    Arc::new(User::unrestricted(METRICS_LOGIN, Some(password)))
}

/// Whether this is a scrape with the login `metrics`. Any other request is an ordinary login, so a
/// wrong password is recorded and delays further attempts.
fn is_metrics_login(app: &AppState, client: &Client, request: &Request) -> bool {
    let Some(login) = &app.metrics_login else { return false };
    if request.uri().path() != "/metrics" {
        return false;
    }
    credentials(request.headers()).is_some_and(|(name, password)| {
        name == METRICS_LOGIN.as_bytes()
            && app.security.login_delay(&name, &password, client.remote, Duration::ZERO).is_zero()
            && login.accepts(&password)
    })
}

async fn log_in(
    security: &Security,
    client: &Client,
    credentials: Option<(Vec<u8>, Vec<u8>)>,
) -> Result<Option<(Arc<Account>, Login)>, LoginError> {
    let users = security.users.table();
    // A cluster without a password and without users ignores credentials, as a proxy may add them.
    let is_ignored = |name: &[u8]| users.is_open() && !users.stores_any() && users.get(name).is_none();
    // As with AUTH, the user that the certificate names needs no password.
    let is_certified = |name: &[u8]| {
        users.named_by(client.certificate.names()).is_some_and(|found| found.user.name().as_bytes() == name)
    };
    let is_needed = |(name, password): &(Vec<u8>, Vec<u8>)| {
        !(is_ignored(name) || password.is_empty() && is_certified(name))
    };
    let Some((name, password)) = credentials.filter(is_needed) else {
        let names = client.certificate.names();
        let certified =
            users.named_by(names).or_else(|| security.log_in_by_certificate(names, client.remote));
        return Ok(certified
            .map(|account| (account, Login::Certificate))
            .or_else(|| Some((users.anonymous(names)?, Login::None))));
    };
    let started = Instant::now();
    while let delay = security.login_delay(&name, &password, client.remote, started.elapsed())
        && !delay.is_zero()
    {
        tokio::time::sleep(delay).await;
    }
    let account = security.log_in(&name, &password, client.remote, || describe(client.remote))?;
    Ok(Some((account, Login::Password)))
}

/// Whether a client is this user although it has neither the user's password nor its certificate.
fn is_open_login(security: &Security, client: &Client, account: &Account) -> bool {
    let certified = || security.users.table().named_by(client.certificate.names());
    account.user.is_open() && certified().is_none_or(|named| named.user.name() != account.user.name())
}

/// Records a login, unless the connection's previous request had the same user.
fn record_login(security: &Security, client: &Client, account: &Account, login: Login) {
    let method = match login {
        Login::Password => "password",
        Login::Certificate => "certificate",
        Login::None => return,
    };
    let mut previous = locked(&client.user);
    if *previous != account.user.name() {
        *previous = account.user.name().to_owned();
        security.logged_in(account, method, client.remote);
    }
}

/// The user and the password of Basic authentication. An empty user is the default one.
pub(super) fn credentials(headers: &HeaderMap) -> Option<(Vec<u8>, Vec<u8>)> {
    let (scheme, encoded) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }
    let decoded = base64::engine::general_purpose::STANDARD.decode(encoded.trim()).ok()?;
    let colon = decoded.iter().position(|byte| *byte == b':')?;
    let user = if colon == 0 { DEFAULT_USER.as_bytes() } else { &decoded[..colon] };
    Some((user.to_vec(), decoded[colon + 1..].to_vec()))
}

/// The user and the password of a bearer token, which is `USER:PASSWORD` or the password of the
/// default user.
fn bearer_token(headers: &HeaderMap) -> Option<(Vec<u8>, Vec<u8>)> {
    let (scheme, token) =
        std::str::from_utf8(headers.get(header::AUTHORIZATION)?.as_bytes()).ok()?.split_once(' ')?;
    let (user, password) = token.trim().split_once(':').unwrap_or(("", token.trim()));
    let user = if user.is_empty() { DEFAULT_USER } else { user };
    scheme.eq_ignore_ascii_case("bearer").then(|| (user.into(), password.into()))
}

/// The command that a request stands for, and its database.
fn command_of(method: &Method, uri: &Uri) -> Option<(Vec<Bytes>, Database)> {
    let words = |line: &'static str| line.split(' ').map(Bytes::from).collect::<Vec<_>>();
    let on_key = |name: &'static str, route: &str, rest: &[Bytes]| {
        // The handler rejects an invalid key.
        let key = key_after(route, uri).unwrap_or_default();
        Some(([&[Bytes::from(name), key.slice_ref(plain(&key))], rest].concat(), Database::of(&key)))
    };
    let line = match (uri.path(), method) {
        _ if listing::is_listing(method, uri) => {
            return Some((words("SCAN 0"), query::database(uri).unwrap_or_default()));
        }
        (path, _) if path.starts_with(inspection::REPLICAS) => {
            let words = inspection::replica_command(uri).unwrap_or_else(|_| words("QUARTET REPLICA "));
            return Some((words, Database::MAIN));
        }
        // Every user may run it.
        (path, _) if dashboard::has_path(path) || path == "/whoami" => "HELLO",
        // The handler checks its target (`Caller::watch_rights`).
        ("/watch", _) => "HELLO",
        ("/admin/activity", _) => "QUARTET ACTIVITY",
        ("/admin/slowlog", _) => "SLOWLOG GET",
        (path, &Method::PUT) if path.starts_with("/kvs/") => return on_key("SET", "/kvs/", &[Bytes::new()]),
        (path, &Method::DELETE) if path.starts_with("/kvs/") => return on_key("DEL", "/kvs/", &[]),
        (path, _) if path.starts_with("/kvs/") => return on_key("GET", "/kvs/", &[]),
        (path, _) if path.starts_with("/conflicts/") => return on_key("CONFLICTS", "/conflicts/", &[]),
        ("/admin/status" | "/admin/nodes" | "/metrics", _) => "QUARTET STATUS",
        // The handler checks the key of each record.
        ("/admin/conflicts", _) => "QUARTET STATUS",
        ("/admin/doctor", _) => "QUARTET DOCTOR",
        ("/admin/members", &Method::POST) => "QUARTET MEMBER KEEP 0",
        ("/admin/members", _) => "QUARTET PLAN",
        ("/admin/settings", _) => "QUARTET SETTINGS",
        ("/admin/faults" | "/admin/playground", _) => "QUARTET FAULT",
        _ => return None,
    };
    Some((words(line), Database::MAIN))
}

fn describe(remote: SocketAddr) -> String {
    format!("addr={remote}")
}

pub(super) fn unauthorized() -> Response {
    let why = "the user or password is missing or wrong; use HTTP Basic authentication or the bearer token USER:PASSWORD, with the user `default` for the password of --requirepass-file";
    let challenge = HeaderValue::from_static("Basic realm=\"quartet\", charset=\"UTF-8\"");
    ([(header::WWW_AUTHENTICATE, challenge)], Problem::new(StatusCode::UNAUTHORIZED, "unauthorized", why))
        .into_response()
}

/// The client may already have another certificate for its next connection.
fn certificate_revoked() -> Problem {
    let why = "the CA of this connection's certificate has been removed; reconnect with another certificate";
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "busy", why)
}

fn forbidden(denial: &Denial, user: &str) -> Problem {
    Problem::new(StatusCode::FORBIDDEN, "forbidden", denial.message(user))
}

impl Caller {
    /// The label of this caller's request, which is shown as this Redis command.
    pub(super) fn label(&self, name: &'static str, database: Database, words: &[Bytes]) -> Label {
        Label { name, command: Some(ForeignCommand { remote: self.remote, database, words: words.to_vec() }) }
    }

    /// Checks a command that a handler has built.
    pub(super) fn check_words(&self, words: &[Bytes], database: Database) -> Result<(), Problem> {
        self.check(resolve(words).map_err(unexpected)?, words, database)
    }

    /// Whether the user may run a command. Unlike [`Caller::check`], it records no denial.
    pub(super) fn may(&self, words: &[Bytes], database: Database) -> bool {
        resolve(words).is_ok_and(|row| self.account.user.rights.check(row, words, database).is_ok())
    }

    /// Whether the user may GET a path that names no key.
    pub(super) fn may_get(&self, path: &'static str) -> bool {
        command_of(&Method::GET, &Uri::from_static(path))
            .is_some_and(|(words, database)| self.may(&words, database))
    }

    pub(super) fn check(&self, row: &Row, words: &[Bytes], database: Database) -> Result<(), Problem> {
        if self.account.is_unrestricted {
            return Ok(());
        }
        self.account.user.rights.check(row, words, database).map_err(|denial| self.denied(row, &denial))
    }

    fn denied(&self, row: &Row, denial: &Denial) -> Problem {
        let user = self.account.user.name();
        let client = describe(self.remote);
        self.app.security.denied(user, self.remote, row.name, denial, Context::Http, client);
        forbidden(denial, user)
    }

    /// Checks a watch as XREAD. Returns the rights that filter its keys, if there are restrictions.
    pub(super) fn watch_rights(
        &self,
        target: &WatchTarget,
        database: Database,
    ) -> Result<Option<WatchRights>, Problem> {
        if self.account.is_unrestricted {
            return Ok(None);
        }
        let words = ["XREAD".into(), "STREAMS".into(), target.stream(), "$".into()];
        let row = resolve(&words).map_err(unexpected)?;
        let rights = &self.account.user.rights;
        rights.for_watch(row, &words, database).map(Some).ok_or_else(|| {
            let of_key = || Denial::Key(String::from_utf8_lossy(&words[2]).into_owned());
            self.denied(row, &rights.check(row, &words, database).err().unwrap_or_else(of_key))
        })
    }

    /// Takes the user's current rights, for a long response. Returns whether they have changed.
    pub(super) fn refresh(&mut self) -> Result<bool, Problem> {
        if self.certificate.is_revoked() {
            return Err(certificate_revoked());
        }
        let deleted = || Problem::new(StatusCode::FORBIDDEN, "forbidden", "this user was deleted or revoked");
        let account = self.app.security.users.table().successor(&self.account).ok_or_else(deleted)?;
        let old = &self.account.user;
        let new = &account.user;
        if !new.is_enabled
            || new.is_open() != old.is_open()
            || new.password_hashes().ne(old.password_hashes())
        {
            let why = "this user's login has changed; reconnect";
            return Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, "busy", why));
        }
        Ok(std::mem::replace(&mut self.account, account).user.rights != self.account.user.rights)
    }

    fn audit(&self, row: &Row, detail: &str) -> Option<PendingRecord> {
        let event = Event::of(row)?;
        if !self.app.security.audit.is_on() {
            return None;
        }
        let record =
            Record::new(event, self.account.user.name(), Some(self.remote), row.name).with_detail(detail);
        Some(PendingRecord(self.app.security.clone(), Some(record.ended("unknown"))))
    }

    /// Requests a cluster change, given as the arguments of the Redis command. `None` while the
    /// node is starting or stopping.
    pub(super) async fn order(
        &self,
        words: Vec<Bytes>,
    ) -> Result<Option<Result<Accepted, Rejected>>, Problem> {
        let mut audited = None;
        if let Ok(row) = resolve(&words) {
            self.check(row, &words, Database::MAIN)?;
            audited = self.audit(row, "POST");
            if let Some(pending) = &mut audited {
                pending.1 = pending.1.take().map(|record| record.with_arguments(row, &words));
            }
        }
        let result = self.app.handoff.order(words).await;
        if let Some(audited) = audited {
            audited.end(matches!(result, Some(Ok(_))));
        }
        Ok(result)
    }
}

/// An audit record that is written when it is dropped, even if the client has disconnected.
struct PendingRecord(Arc<Security>, Option<Record>);

impl PendingRecord {
    fn end(mut self, is_success: bool) {
        self.1 = self.1.take().map(|record| record.ended(if is_success { "ok" } else { "failed" }));
    }
}

impl Drop for PendingRecord {
    fn drop(&mut self) {
        if let Some(record) = self.1.take() {
            self.0.audit.write(|| record);
        }
    }
}
