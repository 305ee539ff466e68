//! The text of a story's output: replies, values, log entries, conflicts.
//!
//! Invariant: no times, indexes or absolute terms. They would change with every unrelated change.

use proto::log::entry::{EntryAction, LogEntry};
use proto::log::tentative::{Dot, Origin};
use proto::ops::{HashWrite, KeyWrite, ListWrite, SetWrite, StringWrite, Write};
use proto::request::error::ErrorKind;
use proto::request::level::Level;
use proto::request::outcome::{Achieved, Outcome, State};
use proto::request::superseded::{Superseded, SupersededBy};
use proto::values::reply::Reply;
use proto::values::stored_errors::REQUEST_ID_REUSED;

/// A reply, as `redis-cli` might show it, in one line.
pub(super) fn reply(reply: &Reply) -> String {
    let list = |items: &[Reply]| items.iter().map(self::reply).collect::<Vec<_>>();
    match reply {
        Reply::Nil | Reply::NilArray => "nothing".to_owned(),
        Reply::Simple(text) => (*text).to_owned(),
        Reply::Status(text) | Reply::Error(text) | Reply::Abort(text) => text.clone(),
        Reply::Int(number) => number.to_string(),
        Reply::Bulk(bytes) => format!("\"{}\"", bytes.escape_ascii()),
        Reply::Array(items) => match Superseded::read(reply) {
            Some(all) if !items.is_empty() => all.iter().map(conflict).collect::<Vec<_>>().join("; "),
            _ => format!("[{}]", list(items).join(", ")),
        },
        Reply::Push(items) => format!("[{}]", list(items).join(", ")),
        Reply::Set(items) => {
            let mut members = list(items);
            members.sort_unstable();
            format!("{{{}}}", members.join(", "))
        }
        Reply::Map(pairs) => {
            let pair =
                |(key, value): &(Reply, Reply)| format!("{}: {}", self::reply(key), self::reply(value));
            format!("{{{}}}", pairs.iter().map(pair).collect::<Vec<_>>().join(", "))
        }
        other => format!("{other:?}"),
    }
}

/// An error of the frontend, up to the first semicolon.
pub(super) fn rejection(reply: &Reply) -> String {
    let description = self::reply(reply);
    description.split(';').next().unwrap_or_default().to_owned()
}

/// The outcome of a request, with the details that its tags select.
pub(super) fn answer(
    outcome: &Outcome,
    achieved: &Achieved,
    level: Option<Level>,
    version: Option<String>,
    who: bool,
) -> String {
    let (value, certificate) = match outcome {
        Outcome::Done { reply, certificate } => (self::reply(reply), certificate),
        Outcome::Failed(failure) if failure.message.ends_with(REQUEST_ID_REUSED) => {
            return "REUSED".to_owned();
        }
        Outcome::Failed(failure) => return kind(failure.kind).to_owned(),
    };
    let mut notes = Vec::new();
    notes.extend((achieved.state == State::Tentative).then(|| "tentative".to_owned()));
    notes.extend(level.map(|level| level.to_string()));
    notes.extend(version);
    notes.extend(who.then(|| format!("from {}", certificate.served_by)));
    if notes.is_empty() { value } else { format!("{value} ({})", notes.join(", ")) }
}

/// The name of an error.
pub(super) fn kind(kind: ErrorKind) -> &'static str {
    match kind {
        ErrorKind::Invalid => "INVALID",
        ErrorKind::NoQuorum => "NOQUORUM",
        ErrorKind::Retry => "RETRY",
        ErrorKind::OutOfMemory => "OOM",
        ErrorKind::Expired => "EXPIRED",
        ErrorKind::Unknown => "UNKNOWN",
        ErrorKind::Closed => "CLOSED",
        ErrorKind::Behind => "BEHIND",
        ErrorKind::Level => "LEVEL",
        #[allow(unreachable_patterns)] // there may be more one day
        _ => "another failure",
    }
}

/// The name of a tentative write: its origin and its number there.
fn dot(dot: Dot) -> String {
    format!("{}:{}", origin(dot.origin), dot.number)
}

/// Names an origin by its node, and by its incarnation if that is not the first.
fn origin(origin: Origin) -> String {
    let hint = if origin.is_hints() { " hint" } else { "" };
    let incarnation = if origin.incarnation > 1 { format!(".{}", origin.incarnation) } else { String::new() };
    format!("n{}{incarnation}{hint}", origin.node)
}

/// Describes a log entry. `None` for entries that stories do not show.
pub(super) fn entry(entry: &LogEntry) -> Option<String> {
    match entry {
        LogEntry::Empty { .. }
        | LogEntry::Expire { .. }
        | LogEntry::GcFloor { .. }
        | LogEntry::Quota { .. }
        | LogEntry::Rules { .. }
        | LogEntry::HintOrigins { .. }
        | LogEntry::Promises { .. }
        | LogEntry::Metadata { .. } => None,
        LogEntry::Rebuilt { replica, .. } | LogEntry::Admitted { replica, .. } => {
            Some(format!("node {} starts a new replica", replica.node()))
        }
        LogEntry::Stepped { by_ms, .. } => Some(format!("time is set forward by {} s", by_ms / 1_000)),
        LogEntry::Migration { stage, .. } => Some(format!("migration stage {}", stage.0)),
        LogEntry::Left { origin, .. } => Some(format!("{} leaves the list", self::origin(*origin))),
        LogEntry::Closed { origin, .. } => Some(format!("{} is closed", self::origin(*origin))),
        LogEntry::Write { action: EntryAction::Apply(write), .. } => Some(self::write(write)),
        LogEntry::Write { action: EntryAction::Nothing, .. } => {
            Some("a no-op in place of a write".to_owned())
        }
        LogEntry::Write { action: EntryAction::Atomic(transaction), .. } => {
            let writes: Vec<String> = transaction.writes().map(write).collect();
            Some(format!("atomic: {}", writes.join(", ")))
        }
        // Only earlier releases begin these transactions.
        LogEntry::Write { action: EntryAction::LegacyPrepare(_) | EntryAction::LegacyCommit(_), .. }
        | LogEntry::LegacyDecided { .. }
        | LogEntry::LegacyFinished { .. } => None,
        LogEntry::BatchPrepare { sub_batch, .. } => {
            Some(format!("prepares {}", sub_batch.writes().map(write).collect::<Vec<_>>().join(", ")))
        }
        LogEntry::BatchCommit { .. } | LogEntry::IdentifiedCommit { .. } => {
            Some("commits a batch".to_owned())
        }
        LogEntry::RecordChanges { scope, .. } => Some(format!("records the changes of {scope:?}")),
        LogEntry::RecordScopes { scopes, .. } => Some(format!("records the changes of {scopes:?}")),
        LogEntry::Evict { victims, .. } => Some(format!("evicts {} keys", victims.keys.len())),
        LogEntry::BatchOutcome { committed: Some(_), .. } => Some("applies the prepared writes".to_owned()),
        LogEntry::BatchOutcome { committed: None, .. } => Some("aborts a batch".to_owned()),
        LogEntry::Write { action: EntryAction::RejectLocked, .. } => {
            Some("a locked-key rejection".to_owned())
        }
        LogEntry::Write { action: EntryAction::Return(record), .. } => {
            Some(format!("returns a request ({:?})", record.reason))
        }
        LogEntry::Write { action: EntryAction::Sequence { .. }, .. } => {
            Some("an unexecuted request".to_owned())
        }
        LogEntry::Write { action: EntryAction::Upload(_), .. } => None,
        LogEntry::Write { action: EntryAction::Run(_), .. } => Some("an unexecuted script".to_owned()),
        LogEntry::Write { action: EntryAction::Read(_), .. } => None,
        LogEntry::Write { action: EntryAction::RejectOutOfMemory, .. } => {
            Some("an out-of-memory rejection".to_owned())
        }
        LogEntry::Write { action: EntryAction::RejectDiskFull, .. } => {
            Some("a disk-full rejection".to_owned())
        }
        LogEntry::Tentative { operation, .. } => {
            Some(format!("{} {}", dot(operation.dot), write(&operation.write)))
        }
    }
}

fn write(write: &Write) -> String {
    let text = |bytes: &bytes::Bytes| match bytes.len() {
        0..=40 => bytes.escape_ascii().to_string(),
        long => format!("({long} bytes)"),
    };
    let all = |many: &[bytes::Bytes]| many.iter().map(text).collect::<Vec<_>>().join(" ");
    match write {
        Write::String(StringWrite::Set { key, value, .. }) => format!("SET {} {}", text(key), text(value)),
        Write::String(StringWrite::IncrBy { key, delta }) => format!("INCRBY {} {delta}", text(key)),
        Write::String(StringWrite::Append { key, value }) => format!("APPEND {} {}", text(key), text(value)),
        Write::String(StringWrite::MSet { pairs }) => format!("MSET of {} keys", pairs.len()),
        Write::Key(KeyWrite::Del { keys }) => format!("DEL {}", all(keys)),
        Write::Key(KeyWrite::ExpireAt { key, .. } | KeyWrite::ExpireAfter { key, .. }) => {
            format!("EXPIRE {}", text(key))
        }
        Write::Set(SetWrite::Add { key, members }) => format!("SADD {} {}", text(key), all(members)),
        Write::Set(SetWrite::Remove { key, members }) => format!("SREM {} {}", text(key), all(members)),
        Write::List(ListWrite::Push { key, values, .. }) => format!("PUSH {} {}", text(key), all(values)),
        Write::Hash(HashWrite::Set { key, fields, .. }) => {
            let fields = fields.iter().map(|(field, value)| format!(" {} {}", text(field), text(value)));
            format!("HSET {}{}", text(key), fields.collect::<String>())
        }
        other => {
            let debug = format!("{other:?}");
            debug.split([' ', '{']).next().unwrap_or_default().to_owned()
        }
    }
}

/// A line of the conflict log.
fn conflict(lost: &Superseded) -> String {
    let by = match &lost.by {
        SupersededBy::StrongWrite { .. } => "a strong write that it had not seen".to_owned(),
        SupersededBy::NewerWrite { operation, .. } => format!("the newer {}", short(operation)),
        SupersededBy::Floor { .. } => "the gc floor, which is above what it had seen".to_owned(),
        SupersededBy::Expiry => "an expiry that it had not seen".to_owned(),
        SupersededBy::RequestId => "a different write with its request ID".to_owned(),
        SupersededBy::Value => "the key's current value".to_owned(),
    };
    format!("{} {} lost to {by}", short(&lost.operation), lost.write)
}

/// `n1.0.1:3` is `n1:3` in a story, and `n1.0.2:3` is `n1.2:3`.
fn short(operation: &str) -> String {
    let (origin, number) = operation.split_once(':').unwrap_or((operation, ""));
    let parts: Vec<&str> = origin.split('.').collect();
    let hint = if parts.get(1) == Some(&"hints") { " hint" } else { "" };
    let incarnation = parts
        .get(2)
        .filter(|incarnation| **incarnation != "1")
        .map_or(String::new(), |incarnation| format!(".{incarnation}"));
    format!("{}{incarnation}{hint}:{number}", parts[0])
}
