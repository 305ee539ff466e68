//! `GET /watch`: the changes of a key or a prefix, as server-sent events.
//!
//! A browser's `EventSource` reconnects after a stream ends, but gives up after any status except
//! 200. So a temporary failure is the event `behind`, even at the start.

use super::access::Caller;
use super::event_stream::event;
use super::handoff::Label;
use super::kvs::unexpected;
use super::problem::Problem;
use super::query;
use axum::Extension;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::Response;
use bytes::Bytes;
use proto::acl::WatchRights;
use proto::commands::{parse_request_in, resolve};
use proto::request::command::Command;
use proto::request::outcome::Outcome;
use proto::values::database::Database;
use proto::values::reply::Reply;
use proto::values::stream_id::StreamId;
use proto::watch::{Follower, WatchEvent, WatchRequest, WatchTarget, is_too_old, position};
use tokio::sync::mpsc;

/// The time between two `progress` events.
const PROGRESS_MS: u64 = 10_000;
/// Lets browsers reconnect after one second.
const RETRY: &str = "retry: 1000\n\n";

/// Streams every change of a key or a prefix, in order.
#[utoipa::path(get, path = "/watch", operation_id = "watch", tag = "kvs",
    params(
        ("prefix" = Option<String>, Query, description = "The beginning of the keys; may be empty. Give this or `key`"),
        ("key" = Option<String>, Query, description = "One key"),
        ("after" = Option<String>, Query, description = "The ID after which to resume; by default, the present"),
        ("initial" = Option<bool>, Query, description = "List the keys first, unless the watch can resume"),
        ("db" = Option<u8>, Query, maximum = 15, description = "The database; 0 by default"),
        ("Last-Event-ID" = Option<String>, Header, description = "Overrides `after`"),
    ),
    responses(
        (status = 200, description = "The events `ready`, `change`, `synced`, `progress`, `reset`, `behind` and `failed`", body = String, content_type = "text/event-stream"),
        (status = 400, description = "The request is invalid; code `bad_parameter` and others", body = Problem, content_type = "application/problem+json"),
        (status = 410, description = "Some changes after the ID are not in the history; code `too_old`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "The node has too many clients; code `too_many_connections`", body = Problem, content_type = "application/problem+json"),
    ))]
pub(super) async fn watch(
    Extension(caller): Extension<Caller>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Response, Problem> {
    let database = query::database(&uri)?;
    // A user without XREAD is denied whatever the parameters are.
    caller.watch_rights(&WatchTarget::Prefix(Bytes::new()), database)?;
    let follower = follower_of(&headers, &uri)?;
    let permit = caller.app.streams.admit()?;
    let mut watch = Watch { caller, database, follower };
    watch.check_commands()?;
    match watch.next_events().await {
        Err(problem) if problem.status != StatusCode::SERVICE_UNAVAILABLE => Err(problem),
        first => Ok(permit.respond(|sender| watch.run(first, sender))),
    }
}

pub(super) fn follower_of(headers: &HeaderMap, uri: &Uri) -> Result<Follower, Problem> {
    query::allow_only(uri, &["prefix", "key", "after", "initial", "db"])?;
    let target = match (query::bytes(uri, "prefix")?, query::bytes(uri, "key")?) {
        (Some(prefix), None) => WatchTarget::Prefix(prefix),
        (None, Some(key)) => WatchTarget::Key(key),
        _ => return Err(Problem::bad_request("bad_parameter", "specify either prefix or key")),
    };
    let header = headers.get("last-event-id").map(|id| Bytes::copy_from_slice(id.as_bytes()));
    let after = header.filter(|id| !id.is_empty()).or(query::bytes(uri, "after")?);
    let parse = |id: Bytes| {
        StreamId::parse(&id, 0).ok_or_else(|| query::invalid("after or Last-Event-ID", "the ID of an event"))
    };
    let lists = query::parsed(uri, "initial", "true or false")?.unwrap_or(false);
    Ok(Follower::new(target, after.map(parse).transpose()?, lists))
}

struct Watch {
    caller: Caller,
    database: Database,
    follower: Follower,
}

impl Watch {
    /// Rejects a user that would fail only after the response has begun.
    fn check_commands(&self) -> Result<(), Problem> {
        self.caller.watch_rights(self.follower.target(), self.database)?;
        let scans = self.follower.lists() && matches!(self.follower.target(), WatchTarget::Prefix(_));
        if scans { self.caller.check_words(&["SCAN".into(), "0".into()], self.database) } else { Ok(()) }
    }

    async fn run(mut self, mut next: Result<Vec<WatchEvent>, Problem>, sender: mpsc::Sender<String>) {
        let mut text = RETRY.to_owned();
        loop {
            match &next {
                Ok(events) => text.extend(events.iter().map(encode)),
                Err(problem) if problem.status == StatusCode::SERVICE_UNAVAILABLE => {
                    text += &event("behind", None, problem)
                }
                Err(problem) => text += &event("failed", None, problem),
            }
            let is_gone = !text.is_empty() && sender.send(std::mem::take(&mut text)).await.is_err();
            if is_gone || next.is_err() {
                return;
            }
            next = self.next_events().await;
        }
    }

    /// Runs the follower's next command. It is repeated if the user's rights change meanwhile.
    async fn next_events(&mut self) -> Result<Vec<WatchEvent>, Problem> {
        let argv = self.follower.command(PROGRESS_MS);
        let (reply, reached) = loop {
            let result = self.execute(&argv).await?;
            if !self.caller.refresh()? {
                break result;
            }
        };
        self.follower.handle(reply, Some(reached)).map_err(|reply| match reply {
            Reply::Error(text) if is_too_old(&text) => Problem::new(StatusCode::GONE, "too_old", text),
            other => unexpected(other),
        })
    }

    /// Every command sees the keys that the user could read with XREAD.
    async fn execute(&self, argv: &[Bytes]) -> Result<(Reply, StreamId), Problem> {
        let rights = self.caller.watch_rights(self.follower.target(), self.database)?;
        let row = resolve(argv).map_err(unexpected)?;
        let mut request = parse_request_in(self.database, argv).map_err(unexpected)?.request;
        request.touches = false;
        if let Some(mut watch) = WatchRequest::of(&request.command) {
            watch.rights = rights.clone();
            watch.stored = None;
            request.command = Command::Changes(watch);
        }
        match self.caller.app.handoff.data(Label { name: row.name, command: None }, request).await.0 {
            Outcome::Done { mut reply, certificate } => {
                if let (Some(rights), "describe", Reply::Array(items)) = (&rights, row.name, &mut reply) {
                    for (item, key) in items.iter_mut().zip(&argv[1..]) {
                        restrict(item, key, rights);
                    }
                }
                Ok((reply, position::after(certificate.as_of)))
            }
            Outcome::Failed(failure) => Err(Problem::from_failure(&failure)),
        }
    }
}

/// Removes what a user may not see from an element of the reply to `DESCRIBE`.
fn restrict(item: &mut Reply, key: &Bytes, rights: &WatchRights) {
    match item {
        _ if !rights.shows_key(key) => *item = Reply::Nil,
        Reply::Map(fields) if !rights.shows_value(key) => {
            fields.retain(|(name, _)| *name != Reply::bulk("value"))
        }
        _ => {}
    }
}

fn encode(watched: &WatchEvent) -> String {
    // An empty ID makes the client forget its position.
    let id =
        watched.id().map(|id| id.to_string()).or_else(|| (*watched == WatchEvent::Reset).then(String::new));
    event(watched.name(), id.as_deref(), watched)
}
