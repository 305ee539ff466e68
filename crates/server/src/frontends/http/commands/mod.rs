//! `/redis`: any command as JSON, in the protocol of Upstash's clients.
//!
//! This module only translates: `body` parses the commands, `resp::exchange` runs them as a
//! connection would, and `results` converts the replies. `dry_run` only checks their permissions.
//! `document` describes the routes.

mod body;
pub(super) mod document;
mod dry_run;
mod results;

use super::access::Caller;
use super::options::Options;
use super::problem::Problem;
use super::response_headers::ResponseMeta;
use super::uploads::{self, BodyLimit};
use axum::Extension;
use axum::body::Body;
use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use body::Commands;
use bytes::Bytes;
use proto::commands::consistency::Consistency;
use proto::limits::MAX_LARGE_COMMAND_BYTES;
use proto::request::command::InSession;
use proto::request::session::BadToken;
use proto::values::database::Database;
use resp::{Counted, ExchangeRequest, ReplyBudget};
use results::Encoding;

const PREFIX: &str = "/redis";
/// Longer replies are translated on another thread, so that they hold up no other HTTP request.
const MAX_INLINE_REPLY_BYTES: usize = 1024 * 1024;
/// The session token under the name that Upstash's clients return by themselves.
const SYNC_TOKEN: &str = "upstash-sync-token";

/// What a body contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Shape {
    Single,
    Pipeline,
    Transaction,
    /// Commands that are checked, and not run.
    DryRun,
}

/// Whether a path is one of this module's.
pub(super) fn has_path(path: &str) -> bool {
    path.strip_prefix(PREFIX).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

fn route(path: &str) -> Result<(Database, Shape), Problem> {
    let mut segments = path.split('/').filter(|segment| !segment.is_empty()).skip(1).peekable();
    let database = match segments.next_if_eq(&"db") {
        None => Database::MAIN,
        Some(_) => {
            segments.next().and_then(|number| Database::selected(number.parse().ok()?)).ok_or_else(|| {
                Problem::bad_request(
                    "bad_parameter",
                    "the database after /redis/db/ must be a number from 0 to 15",
                )
            })?
        }
    };
    match (segments.next(), segments.next()) {
        (None, _) => Ok((database, Shape::Single)),
        (Some("pipeline"), None) => Ok((database, Shape::Pipeline)),
        (Some("multi-exec"), None) => Ok((database, Shape::Transaction)),
        (Some("dry-run"), None) => Ok((database, Shape::DryRun)),
        _ => {
            let why =
                "unknown path; send commands in the body, to /redis, /redis/pipeline or /redis/multi-exec";
            Err(Problem::new(StatusCode::NOT_FOUND, "no_such_page", why))
        }
    }
}

/// Runs the commands in the body.
pub(super) async fn run(
    Extension(caller): Extension<Caller>,
    headers: HeaderMap,
    uri: Uri,
    body: Body,
) -> Response {
    let mut token = headers.get("session").or(headers.get(SYNC_TOKEN)).filter(|it| !it.is_empty()).cloned();
    let mut response = respond(&caller, &headers, &uri, body, &mut token).await.into_response();
    // Those clients forget their token if a response has none.
    if let Some(token) = response.headers().get("session").cloned().or(token) {
        response.headers_mut().insert(SYNC_TOKEN, token);
    }
    response
}

async fn respond(
    caller: &Caller,
    headers: &HeaderMap,
    uri: &Uri,
    body: Body,
    token: &mut Option<HeaderValue>,
) -> Result<Response, Problem> {
    let (database, shape) = route(uri.path())?;
    let encoding = encoding(headers)?;
    if encoding == Encoding::Resp2 && matches!(shape, Shape::Transaction | Shape::DryRun) {
        return Err(Problem::bad_request(
            "bad_header",
            "/redis/multi-exec and /redis/dry-run return only JSON; nothing was run",
        ));
    }
    let options = Options::read(headers, uri)?;
    options.for_commands()?;
    let error = || body::too_large("a body", MAX_LARGE_COMMAND_BYTES, "bytes");
    // A value is in memory as JSON, decoded, and in RESP.
    let limit = BodyLimit { bytes: MAX_LARGE_COMMAND_BYTES, copies: 3, error };
    let (body, _held) = uploads::read(&caller.app.budgets.requests, headers, body, limit).await?;
    let commands = Commands::parse(&body, shape)?;
    if shape == Shape::DryRun {
        let body =
            hold(&caller.app.budgets.replies, dry_run::body(&caller.account.user, &commands, database));
        return Ok(([(header::CONTENT_TYPE, encoding.media_type())], body).into_response());
    }
    if options.client.is_some() && !commands.take_request_id(shape, database) {
        let why = "Idempotency-Key requires one write of keys, a script, or a transaction of commands with keys; nothing was run";
        return Err(Problem::bad_request("bad_idempotency_key", why));
    }
    let Options { ladder, max_staleness_ms, deadline_ms, acks, .. } = options;
    let send = |session| {
        caller.app.handoff.commands(ExchangeRequest {
            commands: commands.encode(shape),
            remote: caller.remote,
            certificate: caller.certificate.clone(),
            account: caller.account.clone(),
            database,
            consistency: Consistency { ladder, max_staleness_ms, deadline_ms, acks },
            default_ladder: caller.account.user.level.unwrap_or(caller.app.ladder),
            session,
            gives_up_stranded_writes: options.session == InSession::Connection,
            request_id: options.client.clone(),
        })
    };
    let result = match (&options.session, &token) {
        (InSession::Connection, Some(echoed)) => {
            match send(InSession::Token(echoed.as_bytes().to_vec().into())).await {
                // After a restore, the client would otherwise repeat this token forever.
                Err(failure) if failure.message == BadToken::Foreign.to_string() => {
                    *token = None;
                    send(InSession::Connection).await
                }
                result => result,
            }
        }
        (session, _) => send(session.clone()).await,
    };
    let mut replies = result.map_err(|failure| Problem::from_failure(&failure))?;
    let served = replies.served.take();
    let is_long = replies.encoded.len() > MAX_INLINE_REPLY_BYTES;
    let budget = caller.app.budgets.replies.clone();
    let mut translate = move || {
        let json = results::body(&mut replies, shape, commands.errors(), &commands.writes(shape), encoding)?;
        Ok::<_, Problem>(hold(&budget, json))
    };
    let body = if is_long {
        let turn = caller.app.translators.clone().acquire_owned().await;
        let translated = tokio::task::spawn_blocking(move || (translate(), turn)).await;
        translated.expect("a translation does not panic").0
    } else {
        translate()
    };
    let response = body.map(|body| ([(header::CONTENT_TYPE, encoding.media_type())], body)).into_response();
    Ok(match served {
        Some((certificate, achieved)) => ResponseMeta { certificate, achieved }.add_to(response, false),
        None => response,
    })
}

/// Checks the type of the body, and returns the encoding of the response.
fn encoding(headers: &HeaderMap) -> Result<Encoding, Problem> {
    let kind = headers.get(header::CONTENT_TYPE).and_then(|kind| kind.to_str().ok()?.split(';').next());
    // A web page cannot send this type to another site without permission.
    if !kind.is_some_and(|kind| kind.trim().eq_ignore_ascii_case("application/json")) {
        let why = "send the commands with Content-Type: application/json, as curl --json does";
        return Err(Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "not_json", why));
    }
    let value = |name: &str| headers.get(name).map(|value| value.as_bytes().to_ascii_lowercase());
    let why = match (value("upstash-response-format").as_deref(), value("upstash-encoding").as_deref()) {
        (None | Some(b"json"), None) => return Ok(Encoding::Text),
        (None | Some(b"json"), Some(b"base64")) => return Ok(Encoding::Base64),
        (Some(b"resp2"), None) => return Ok(Encoding::Resp2),
        (None | Some(b"json"), Some(_)) => "Upstash-Encoding must be base64, or absent",
        (Some(b"resp2"), Some(_)) => "Upstash-Encoding applies only to JSON",
        (Some(_), _) => "Upstash-Response-Format must be json or resp2",
    };
    Err(Problem::bad_request("bad_header", why))
}

/// Counts a response in the node's budget for replies until it is written.
fn hold(budget: &ReplyBudget, json: Vec<u8>) -> Bytes {
    struct Held {
        json: Vec<u8>,
        _counted: Counted,
    }

    impl AsRef<[u8]> for Held {
        fn as_ref(&self) -> &[u8] {
            &self.json
        }
    }

    Bytes::from_owner(Held { _counted: budget.count(json.len()), json })
}

/// Parses a request as the handler does; for the fuzz targets.
pub(super) fn read_all(uri: &Uri, body: &[u8]) {
    let (database, shape) = route(uri.path()).unwrap_or((Database::MAIN, Shape::Single));
    if let Ok(commands) = Commands::parse(&Bytes::copy_from_slice(body), shape) {
        let _ = (commands.take_request_id(shape, database), commands.encode(shape));
    }
}
