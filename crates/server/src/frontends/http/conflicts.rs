//! `/conflicts/{key}`: the latest superseded writes of a key, and what superseded them.
//!
//! It has its own path, because everything after `/kvs/` is a key, including slashes:
//! `/kvs/a/conflicts` is the key `a/conflicts`. It takes the levels, sessions and headers of a
//! read, and shows only resolved writes.

use super::access::Caller;
use super::kvs::{key_after, submit, unexpected};
use super::options::Options;
use super::parameters::{HeaderOptions, QueryOptions};
use super::problem::Problem;
use axum::Extension;
use axum::Json;
use axum::http::{HeaderMap, Uri};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use proto::ops::{KeyRead, Read};
use proto::request::command::Command;
use proto::request::superseded::Superseded;
use proto::values::database::{Database, plain};
use proto::values::slots::slot_of;
use serde::Serialize;
use utoipa::ToSchema;

/// The conflict log of a key.
#[derive(Serialize, ToSchema)]
pub(super) struct Conflicts {
    /// The requested key. Invalid UTF-8 is replaced by `�`.
    key: String,
    /// The latest superseded writes, oldest first.
    #[schema(value_type = Vec<Conflict>)]
    conflicts: Vec<Superseded>,
}

/// A write that was superseded, in whole or in part.
#[derive(ToSchema)]
#[allow(dead_code)] // schema only: `proto::request::superseded` produces the values
pub(super) struct Conflict {
    /// The superseded write, as a truncated command without its key
    write: String,
    /// The write's ID, as returned in the `Dot` header
    operation: String,
    /// The timestamp at which the write was accepted
    taken: String,
    /// When the write was accepted, in milliseconds since the Unix epoch
    taken_ms: u64,
    /// What superseded the write
    superseded_by: SupersededBy,
    /// The timestamp at which the write was resolved
    decided: String,
    /// When the write was resolved, in milliseconds since the Unix epoch
    decided_ms: u64,
}

/// The reason why a write was superseded.
#[derive(ToSchema)]
#[schema(as = ByWhat)]
#[allow(dead_code)] // schema only
pub(super) struct SupersededBy {
    /// `strong write`: a concurrent strong write. `newer write`: a newer tentative write. `floor`:
    /// the shard no longer has exact records of what the write had not seen, and its key may have
    /// been written or its request ID used. `value`: the command fails on the value that the key
    /// had when the write was resolved. `expiry`: the key has expired by an expiry that the write
    /// had not seen. `request id`: a different write has used its request ID
    what: String,
    /// The ID of the newer write
    operation: Option<String>,
    /// The version of the winning write; for `floor`, the time up to which the records are not
    /// exact
    at: Option<String>,
}

/// Lists the latest superseded writes of a key.
#[utoipa::path(get, path = "/conflicts/{key}", operation_id = "get_conflicts", tag = "kvs",
    params(
        ("key" = String, Path, description = "The key, percent-encoded. For the keys . and .. use /conflicts/?key=.."),
        HeaderOptions,
        QueryOptions,
    ),
    responses(
        (status = 200, description = "The superseded writes; the list may be empty", body = Conflicts, content_type = "application/json"),
        (status = 400, description = "The request is invalid; code `level`, `bad_session`, `contradiction` and others", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "No replica could serve the request in time; code `no_quorum`, `behind` or `busy`", body = Problem, content_type = "application/problem+json"),
    ))]
pub(super) async fn get(
    Extension(caller): Extension<Caller>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Response, Problem> {
    let key = key_after("/conflicts/", &uri)?;
    let options = Options::read(&headers, &uri)?;
    options.for_read()?;
    if !options.preconditions.are_none() {
        return Err(Problem::bad_request(
            "unknown_parameter",
            "If-Match and If-None-Match apply only to /kvs",
        ));
    }
    let read = Read::Key(KeyRead::Conflicts { key: key.clone() });
    let command = Command::Read { slot: slot_of(&key), read };
    let label = caller.label(
        "conflicts",
        Database::of(&key),
        &["CONFLICTS".into(), Bytes::copy_from_slice(plain(&key))],
    );
    let (reply, meta) = submit(&caller, label, command, &options).await?;
    let Some(conflicts) = Superseded::read(&reply) else { return Err(unexpected(reply)) };
    let key = String::from_utf8_lossy(&key).into_owned();
    // The certificate has the version of the key, not of this list, so the response has no ETag.
    Ok(meta.add_to(Json(Conflicts { key, conflicts }).into_response(), false))
}
