//! `/admin/conflicts`: this node's conflict file, in pages.
//!
//! The route needs the permission for `QUARTET STATUS`. A record is shown only to a user who may
//! run `CONFLICTS` on its key, and one with a stored value also needs `DUMP`.

use super::access::Caller;
use super::conflicts::SupersededBy;
use super::handoff::Route;
use super::problem::Problem;
use super::{inspection, query};
use crate::conflicts::listing::{self, Cursor};
use crate::conflicts::{Series, commands, file_status};
use crate::disk::DataDirDisk;
use axum::Extension;
use axum::Json;
use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use proto::commands::resolve;
use proto::request::conflict_record::{ConflictRecord, Loss};
use proto::request::superseded;
use proto::values::database::{Database, plain};
use resp::support::Text;
use serde::Serialize;
use std::time::Duration;
use utoipa::ToSchema;

/// How long the first page waits for the records that are not yet in the file.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// One page of a node's conflict file.
#[derive(Serialize, ToSchema)]
#[schema(as = ConflictPage)]
pub(super) struct Page {
    /// The ID of the cluster
    cluster: String,
    /// The node whose file this is
    node: u64,
    records: Vec<Record>,
    /// How many records of this page the user may not read
    hidden: usize,
    /// What the node could not read or write; the listing is incomplete unless this is always empty
    errors: Vec<String>,
    /// Whether the node has dropped records that are not routine
    has_dropped: bool,
    /// Pass this as `cursor` to get the next page. Null on the last page
    cursor: Option<String>,
}

/// An acknowledged write that did not take effect, or a value that was lost to an expiry.
#[derive(Serialize, ToSchema)]
#[schema(as = ConflictRecord)]
struct Record {
    /// The record's ID, which is the same on every node. A file can contain a record more than once
    id: String,
    key: Text,
    /// The key's database
    db: u8,
    /// `superseded`; `expired`: the write's value had expired; `duplicate`: another attempt with
    /// its request ID came first; `late expiry`: the write's expiry removed a value that had
    /// changed later; `not restored`: the write renewed a value that could not be restored
    reason: &'static str,
    /// True if no data is missing: for `expired`, `duplicate`, and a superseded lone `EXPIRE`
    routine: bool,
    /// For `superseded`
    #[schema(value_type = Option<SupersededBy>)]
    superseded_by: Option<superseded::SupersededBy>,
    /// The commands that repeat the write or restore the value, each as a list of arguments
    commands: Vec<Vec<Text>>,
    /// The write's ID, as returned in the `Dot` header
    operation: String,
    /// The timestamp at which the write was accepted
    taken: String,
    /// When the write was accepted, in milliseconds since the Unix epoch
    taken_ms: u64,
    /// The timestamp at which the write was resolved
    decided: String,
    /// When the write was resolved, in milliseconds since the Unix epoch
    decided_ms: u64,
}

impl Record {
    fn new(id: u64, record: &ConflictRecord) -> Option<Record> {
        let whole = |bytes: &[u8]| Text::new(bytes, usize::MAX);
        let (reason, superseded_by) = match record.loss {
            Loss::Superseded(_, why) => ("superseded", Some(why.into())),
            Loss::Expired(_) => ("expired", None),
            Loss::Duplicate(_) => ("duplicate", None),
            Loss::LateExpiry(_) => ("late expiry", None),
            Loss::NotRestored(_) | Loss::ExpiredValue { .. } => ("not restored", None),
        };
        Some(Record {
            id: format!("{id:016x}"),
            key: whole(plain(&record.key)),
            db: Database::of(&record.key).number(),
            reason,
            routine: record.loss.is_routine(),
            superseded_by,
            commands: commands::of(record)?
                .iter()
                .map(|words| words.iter().map(|it| whole(it)).collect())
                .collect(),
            operation: record.dot.to_string(),
            taken: record.time.to_string(),
            taken_ms: record.time.wall_ms(),
            decided: record.at.to_string(),
            decided_ms: record.at.wall_ms(),
        })
    }
}

struct Query {
    cursor: Option<Cursor>,
    key: Option<Bytes>,
    database: Option<Database>,
    has_routine: bool,
}

impl Query {
    fn read(uri: &Uri) -> Result<Query, Problem> {
        query::allow_only(uri, &["cursor", "key", "db", "routine"])?;
        Ok(Query {
            cursor: query::parsed(uri, "cursor", "the cursor of the previous page")?,
            key: query::bytes(uri, "key")?,
            database: query::bytes(uri, "db")?.map(|_| query::database(uri)).transpose()?,
            has_routine: query::parsed(uri, "routine", "true or false")?.unwrap_or(true),
        })
    }

    fn selects(&self, record: &ConflictRecord) -> bool {
        self.key.as_ref().is_none_or(|key| key == plain(&record.key))
            && self.database.is_none_or(|database| database == Database::of(&record.key))
            && (self.has_routine || !record.loss.is_routine())
    }
}

/// Lists the records in this node's conflict file. A page may be empty although `cursor` is not
/// null.
#[utoipa::path(get, path = "/admin/conflicts", operation_id = "list_conflict_records", tag = "admin",
    params(
        ("cursor" = Option<String>, Query, pattern = "^(lost|routine)-[0-9]{1,9}-[0-9]{1,9}$", description = "From the previous page"),
        ("key" = Option<String>, Query, description = "Only the records of this key"),
        ("db" = Option<u8>, Query, maximum = 15, description = "Only the records of this database"),
        ("routine" = Option<bool>, Query, description = "`false` omits expired writes, duplicates and superseded expiries"),
    ),
    responses(
        (status = 200, description = "The records that the user may read", body = Page, content_type = "application/json"),
        (status = 400, description = "The request is invalid; code `bad_parameter` and others", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "The node is starting or stopping; code `not_ready`", body = Problem, content_type = "application/problem+json"),
    ))]
pub(super) async fn list(Extension(caller): Extension<Caller>, uri: Uri) -> Result<Response, Problem> {
    let query = Query::read(&uri)?;
    // This fails if the caller logged in before the node had the cluster's users.
    inspection::members(&caller, Route::Links).await?;
    let turn = caller.app.conflict_readers.clone().acquire_owned().await;
    let response = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        read(&caller, &query).map(|page| Json(page).into_response())
    });
    let not_ready =
        || Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not_ready", "the node is starting or stopping");
    response.await.ok().flatten().ok_or_else(not_ready)
}

/// Blocks. Returns `None` while the node is starting.
fn read(caller: &Caller, query: &Query) -> Option<Page> {
    let queue = &caller.app.conflicts;
    let (cluster, node) = queue.owner.get()?;
    let is_flushed = query.cursor.is_some() || queue.flush(FLUSH_TIMEOUT);
    let listing::Page { records: found, mut errors, lacks_oldest, next } =
        listing::page(&mut DataDirDisk::new(&queue.dir), query.cursor.unwrap_or_default()).unwrap_or_else(
            |error| listing::Page {
                errors: vec![format!("cannot read {error}")],
                ..listing::Page::default()
            },
        );
    errors.extend((!is_flushed).then(|| "its newest records are not written yet; check its disk".to_owned()));
    let mut records = Vec::new();
    let mut hidden = 0;
    for (id, record) in found.iter().filter(|(_, record)| query.selects(record)) {
        if !may_read(caller, record) {
            hidden += 1;
        } else if let Some(record) = Record::new(*id, record) {
            records.push(record);
        } else {
            errors.push(format!("cannot convert the record of {} to commands", record.dot));
        }
    }
    let has_dropped = lacks_oldest || file_status(&queue.metrics).dropped.lost > 0;
    let cursor =
        next.filter(|next| query.has_routine || next.series() == Series::Lost).map(|it| it.to_string());
    Some(Page { cluster: cluster.to_string(), node: node.0, records, hidden, errors, has_dropped, cursor })
}

fn may_read(caller: &Caller, record: &ConflictRecord) -> bool {
    let may_run = |name: &'static str| {
        let words = [name.into(), record.key.slice_ref(plain(&record.key))];
        let rights = &caller.account.user.rights;
        resolve(&words).is_ok_and(|row| rights.check(row, &words, Database::of(&record.key)).is_ok())
    };
    let has_value =
        matches!(record.loss, Loss::LateExpiry(_) | Loss::NotRestored(_) | Loss::ExpiredValue { .. });
    caller.account.is_unrestricted || may_run("CONFLICTS") && (!has_value || may_run("DUMP"))
}
