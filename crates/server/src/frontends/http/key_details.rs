//! The type, size and expiry of the keys in a listing, from TYPE, MEMORY USAGE and PTTL.
//!
//! Details never fail a listing. One is omitted if the user may not run its command on the key, if
//! the key is gone, or if the read fails or exceeds [`TIME_LIMIT`]. The reads do not count as uses
//! of a key for eviction.

use super::access::Caller;
use super::options::Options;
use bytes::Bytes;
use proto::commands::{parse_in, resolve};
use proto::request::command::Request;
use proto::request::level::{Ladder, Level};
use proto::request::outcome::Outcome;
use proto::values::database::Database;
use proto::values::reply::Reply;
use serde::Serialize;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};
use utoipa::ToSchema;

/// For all keys of a page.
const TIME_LIMIT: Duration = Duration::from_secs(3);
/// The reads that one listing has in flight.
const CONCURRENCY: usize = 16;

#[derive(Clone, Default, Serialize, ToSchema)]
pub(super) struct KeyDetails {
    /// With `details=true`: the reply to TYPE.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    kind: Option<String>,
    /// With `details=true`: the reply to MEMORY USAGE.
    #[serde(skip_serializing_if = "Option::is_none")]
    memory_bytes: Option<i64>,
    /// With `details=true`: the reply to PTTL, which is -1 if the key does not expire.
    #[serde(skip_serializing_if = "Option::is_none")]
    ttl_ms: Option<i64>,
}

/// Returns the details of each key. `level` is the one that the listing achieved, so that the reads
/// do not each wait for a step of the ladder that has just failed.
pub(super) async fn read(
    caller: &Caller,
    options: &Options,
    database: Database,
    level: Level,
    keys: &[Bytes],
) -> Vec<KeyDetails> {
    let options = Options { ladder: Some(Ladder::of(level)), ..options.clone() };
    let reader = Arc::new(Reader { caller: caller.clone(), options, database });
    let mut all = vec![KeyDetails::default(); keys.len()];
    let mut running = JoinSet::new();
    let mut waiting = keys.iter().cloned().enumerate();
    let deadline = Instant::now() + TIME_LIMIT;
    while Instant::now() < deadline {
        for (index, key) in waiting.by_ref().take(CONCURRENCY - running.len()) {
            let reader = reader.clone();
            running.spawn(async move { (index, reader.details(&key).await) });
        }
        let Ok(Some(Ok((index, details)))) = timeout_at(deadline, running.join_next()).await else { break };
        all[index] = details;
    }
    all
}

struct Reader {
    caller: Caller,
    options: Options,
    database: Database,
}

impl Reader {
    async fn details(&self, key: &Bytes) -> KeyDetails {
        let number = |reply| if let Some(Reply::Int(number)) = reply { Some(number) } else { None };
        let kind = match self.run(&["TYPE".into(), key.clone()]).await {
            Some(Reply::Simple(kind)) => Some(kind.to_owned()),
            Some(Reply::Status(kind)) => Some(kind),
            _ => None,
        };
        KeyDetails {
            kind: kind.filter(|kind| kind != "none"),
            memory_bytes: number(self.run(&["MEMORY".into(), "USAGE".into(), key.clone()]).await),
            ttl_ms: number(self.run(&["PTTL".into(), key.clone()]).await).filter(|ms| *ms >= -1),
        }
    }

    async fn run(&self, words: &[Bytes]) -> Option<Reply> {
        let row = resolve(words).ok()?;
        if !self.caller.may(words, self.database) {
            return None;
        }
        let request = self.options.request(parse_in(self.database, words).ok()?, Ladder::default());
        let label = self.caller.label(row.name, self.database, words);
        match self.caller.app.handoff.data(label, Request { touches: false, ..request }).await {
            (Outcome::Done { reply, .. }, _) => Some(reply),
            (Outcome::Failed(_), _) => None,
        }
    }
}
