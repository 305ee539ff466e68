//! `/kvs/{key}`: reads, writes and deletes one value, with its version as the ETag.
//!
//! The key is the rest of the path, percent-decoded: any bytes, including slashes. Browsers
//! normalize the path segments `.` and `..`, so `/kvs/?key=` takes the key from the query. A body
//! must be the complete, unencoded value.

use super::access::Caller;
use super::handoff::Label;
use super::options::{KEY_IN_QUERY, Options};
use super::parameters::{HeaderOptions, QueryOptions};
use super::preconditions::Met;
use super::problem::{CONTENT_CODING, Problem};
use super::response_headers::ResponseMeta;
use super::uploads::BodyLimit;
use super::{listing, query, uploads};
use axum::Extension;
use axum::body::Body;
use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use percent_encoding::percent_decode_str;
use proto::acl::scope_request_id;
use proto::limits::{MAX_KEY_BYTES, MAX_LARGE_VALUE_BYTES};
use proto::ops::{KeyWrite, Read, StringRead, StringWrite, Write};
use proto::request::command::Command;
use proto::request::outcome::Outcome;
use proto::values::database::Database;
use proto::values::reply::Reply;
use proto::values::slots::slot_of;

/// Reads a value.
#[utoipa::path(get, path = "/kvs/{key}", operation_id = "get_key", tag = "kvs",
    params(
        ("key" = String, Path, description = "The key, percent-encoded. Browsers normalize the path segments . and .., so for those keys use /kvs/?key=.."),
        HeaderOptions,
        QueryOptions,
        ("If-Match" = Option<String>, Header, description = "Return 412 if the value has none of these versions"),
        ("If-None-Match" = Option<String>, Header, description = "Return 304 if the value still has this version"),
    ),
    responses(
        (status = 200, description = "The value", body = Vec<u8>, content_type = "application/octet-stream"),
        (status = 304, description = "The value still has that version"),
        (status = 400, description = "The request is invalid; code `level`, `bad_session`, `contradiction` and others", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "The key does not exist at the requested level; code `not_found`", body = Problem, content_type = "application/problem+json"),
        (status = 409, description = "The key holds a value that is not a string; code `wrong_type`", body = Problem, content_type = "application/problem+json"),
        (status = 412, description = "The value has a different version; code `precondition_failed`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "No replica could serve the request in time; code `no_quorum`, `behind` or `busy`", body = Problem, content_type = "application/problem+json"),
    ))]
pub(super) async fn get(
    Extension(caller): Extension<Caller>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Response, Problem> {
    if listing::has_prefix(&uri) {
        return listing::list(&caller, &headers, &uri).await;
    }
    let key = key_after("/kvs/", &uri)?;
    let options = Options::read(&headers, &uri)?;
    options.for_read()?;
    let read = Read::String(StringRead::Get { key: key.clone() });
    let label = caller.label("get", Database::MAIN, &["GET".into(), key.clone()]);
    let (reply, meta) = submit(&caller, label, Command::Read { slot: slot_of(&key), read }, &options).await?;
    let is_there = matches!(reply, Reply::Bulk(_));
    let response = match reply {
        Reply::Bulk(value) => match options.preconditions.for_read(meta.certificate.version) {
            Met::Yes => ([(header::CONTENT_TYPE, "application/octet-stream")], value).into_response(),
            Met::Failed => precondition_failed().into_response(),
            Met::NotModified => StatusCode::NOT_MODIFIED.into_response(),
        },
        Reply::Nil => not_found().into_response(),
        other => unexpected(other).into_response(),
    };
    Ok(meta.add_to(response, is_there))
}

/// Writes a value.
///
/// It may have 64 MiB, and may have to wait until the node has memory for it. One above 8 MiB
/// cannot be written at a weak level.
#[utoipa::path(put, path = "/kvs/{key}", operation_id = "put_key", tag = "kvs", request_body(content = Vec<u8>, content_type = "application/octet-stream"),
    params(
        ("key" = String, Path, description = "The key, percent-encoded. Browsers normalize the path segments . and .., so for those keys use /kvs/?key=.."),
        ("ttl" = Option<String>, Query, description = "Time to live: a number of seconds, or a duration such as 500ms, 10s, 5m, 2h"),
        HeaderOptions,
        QueryOptions,
        ("If-Match" = Option<String>, Header, description = "Write only if the value has this version, or if the key exists (*)"),
        ("If-None-Match" = Option<String>, Header, description = "Write only if the key does not exist (*), or has a different version"),
    ),
    responses(
        (status = 200, description = "Replaced"),
        (status = 201, description = "Created"),
        (status = 400, description = "The request is invalid; code `level`, `bad_session`, `contradiction`, `partial_value` and others", body = Problem, content_type = "application/problem+json"),
        (status = 408, description = "The body has stalled or arrives too slowly; code `body_too_slow`", body = Problem, content_type = "application/problem+json"),
        (status = 409, description = "The idempotency key is too old to determine whether the write was applied; code `expired`", body = Problem, content_type = "application/problem+json"),
        (status = 412, description = "The precondition failed; code `precondition_failed`", body = Problem, content_type = "application/problem+json"),
        (status = 413, description = "The value is longer than 64 MiB; code `value_too_long`", body = Problem, content_type = "application/problem+json"),
        (status = 415, description = "The body has a Content-Encoding; code `content_coding`", body = Problem, content_type = "application/problem+json"),
        (status = 422, description = "A different write has used the idempotency key; code `reused`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "Nothing was applied; code `no_quorum` or `busy`", body = Problem, content_type = "application/problem+json"),
        (status = 504, description = "The write may or may not have been applied; code `unknown`", body = Problem, content_type = "application/problem+json"),
        (status = 507, description = "The memory limit is reached, code `out_of_memory`; or the disk is nearly full, code `disk_full`", body = Problem, content_type = "application/problem+json"),
    ))]
pub(super) async fn put(
    Extension(caller): Extension<Caller>,
    headers: HeaderMap,
    uri: Uri,
    body: Body,
) -> Result<Response, Problem> {
    let key = key_after("/kvs/", &uri)?;
    let options = Options::read(&headers, &uri)?;
    check_complete_and_unencoded(&headers)?;
    let limit = BodyLimit { bytes: MAX_LARGE_VALUE_BYTES, copies: 1, error: value_too_long };
    let (value, _held) = uploads::read(&caller.app.budgets.requests, &headers, body, limit).await?;
    let label = caller.label("put", Database::MAIN, &["SET".into(), key.clone(), value.clone()]);
    let expiry = options.expiry;
    let condition = options.preconditions.for_put();
    let write = Write::String(StringWrite::Put { key: key.clone(), value, expiry, condition });
    let (reply, meta) =
        submit(&caller, label, Command::Write { slot: slot_of(&key), write }, &options).await?;
    let response = match reply {
        Reply::Int(1) => StatusCode::CREATED.into_response(),
        Reply::Int(_) => StatusCode::OK.into_response(),
        Reply::Nil => precondition_failed().into_response(),
        other => unexpected(other).into_response(),
    };
    let is_there = response.status().is_success();
    Ok(meta.add_to(response, is_there))
}

/// Deletes a key.
#[utoipa::path(delete, path = "/kvs/{key}", operation_id = "delete_key", tag = "kvs",
    params(
        ("key" = String, Path, description = "The key, percent-encoded. Browsers normalize the path segments . and .., so for those keys use /kvs/?key=.."),
        HeaderOptions,
        QueryOptions,
        ("If-Match" = Option<String>, Header, description = "Delete only if the value has this version"),
    ),
    responses(
        (status = 200, description = "Deleted"),
        (status = 400, description = "The request is invalid; code `level`, `bad_session`, `contradiction` and others", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "The key does not exist at the requested level; code `not_found`", body = Problem, content_type = "application/problem+json"),
        (status = 409, description = "The idempotency key is too old to determine whether the write was applied; code `expired`", body = Problem, content_type = "application/problem+json"),
        (status = 412, description = "The precondition failed; code `precondition_failed`", body = Problem, content_type = "application/problem+json"),
        (status = 422, description = "A different write has used the idempotency key; code `reused`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "Nothing was applied; code `no_quorum` or `busy`", body = Problem, content_type = "application/problem+json"),
        (status = 504, description = "The write may or may not have been applied; code `unknown`", body = Problem, content_type = "application/problem+json"),
    ))]
pub(super) async fn delete(
    Extension(caller): Extension<Caller>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Response, Problem> {
    let key = key_after("/kvs/", &uri)?;
    let options = Options::read(&headers, &uri)?;
    options.without_expiry()?;
    let write =
        Write::Key(KeyWrite::Delete { key: key.clone(), condition: options.preconditions.for_delete() });
    let label = caller.label("delete", Database::MAIN, &["DEL".into(), key.clone()]);
    let (reply, meta) =
        submit(&caller, label, Command::Write { slot: slot_of(&key), write }, &options).await?;
    let response = match reply {
        Reply::Int(1) => StatusCode::OK.into_response(),
        Reply::Int(_) => not_found().into_response(),
        Reply::Nil => precondition_failed().into_response(),
        other => unexpected(other).into_response(),
    };
    Ok(meta.add_to(response, false))
}

/// The key of a request: the path after `beginning`, or the query parameter `key` if that is empty.
pub(super) fn key_after(beginning: &str, uri: &Uri) -> Result<Bytes, Problem> {
    let path = uri.path().strip_prefix(beginning).unwrap_or_default();
    if listing::has_prefix(uri) {
        return Err(query::unknown("prefix"));
    }
    let key: Vec<u8> = if path.is_empty() {
        let pairs = uri.query().unwrap_or_default().split('&').filter_map(|pair| pair.split_once('='));
        let mut keys = pairs.filter(|(name, _)| *name == KEY_IN_QUERY).map(|(_, key)| key);
        match (keys.next(), keys.next()) {
            (Some(key), None) => percent_decode_str(&key.replace('+', " ")).collect(),
            (None, _) => {
                return Err(Problem::bad_request(
                    "no_key",
                    format!("the path has no key; use {beginning}KEY or {beginning}?key=KEY"),
                ));
            }
            (Some(_), Some(_)) => {
                return Err(Problem::bad_request(
                    "contradiction",
                    "the query has more than one key; specify one",
                ));
            }
        }
    } else {
        percent_decode_str(path).collect()
    };
    if key.len() > MAX_KEY_BYTES {
        return Err(Problem::bad_request(
            "key_too_long",
            format!("the key is too long: the limit is {MAX_KEY_BYTES} bytes"),
        ));
    }
    Ok(Bytes::from(key))
}

/// Rejects a partial or encoded body, which would otherwise be stored as if it were the value.
fn check_complete_and_unencoded(headers: &HeaderMap) -> Result<(), Problem> {
    if headers.contains_key(header::CONTENT_RANGE) {
        return Err(Problem::bad_request(
            "partial_value",
            "Content-Range is not supported: PUT replaces the whole value; nothing was changed; send the complete value",
        ));
    }
    let mut codings = headers.get_all(header::CONTENT_ENCODING).iter();
    let is_plain = |coding: &[u8]| {
        let coding = coding.trim_ascii();
        coding.is_empty() || coding.eq_ignore_ascii_case(b"identity")
    };
    if codings.all(|codings| codings.as_bytes().split(|byte| *byte == b',').all(is_plain)) {
        return Ok(());
    }
    Err(Problem::new(
        StatusCode::UNSUPPORTED_MEDIA_TYPE,
        CONTENT_CODING,
        "Content-Encoding is not supported: values are stored and returned without it; send the value unencoded, or omit the header and decode it after reading",
    ))
}

fn value_too_long() -> Problem {
    let why = format!("the value is too long: the limit is {MAX_LARGE_VALUE_BYTES} bytes");
    Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "value_too_long", why)
}

/// Submits a command to the core and waits for the reply.
pub(super) async fn submit(
    caller: &Caller,
    label: Label,
    command: Command,
    options: &Options,
) -> Result<(Reply, ResponseMeta), Problem> {
    let mut request = options.request(command, caller.account.user.level.unwrap_or(caller.app.ladder));
    if let Some(id) = &mut request.client {
        scope_request_id(caller.account.user.name(), id);
    }
    match caller.app.handoff.data(label, request).await {
        (Outcome::Done { reply, certificate }, achieved) => {
            Ok((reply, ResponseMeta { certificate, achieved }))
        }
        (Outcome::Failed(failure), _) => Err(Problem::from_failure(&failure)),
    }
}

fn not_found() -> Problem {
    Problem::new(StatusCode::NOT_FOUND, "not_found", "no such key")
}

fn precondition_failed() -> Problem {
    Problem::new(
        StatusCode::PRECONDITION_FAILED,
        "precondition_failed",
        "the precondition failed; nothing was changed",
    )
}

/// Converts a command's error reply, such as `WRONGTYPE`.
pub(super) fn unexpected(reply: Reply) -> Problem {
    match reply {
        Reply::Error(text) if text.starts_with("WRONGTYPE") => {
            Problem::new(StatusCode::CONFLICT, "wrong_type", text)
        }
        Reply::Error(text) if text.starts_with("READONLY") => {
            Problem::new(StatusCode::CONFLICT, "read_only", text)
        }
        Reply::Error(text) | Reply::Abort(text) => Problem::bad_request("refused", text),
        other => Problem::new(
            StatusCode::INTERNAL_SERVER_ERROR,
            "internal",
            format!("unexpected reply: {other:?}"),
        ),
    }
}
