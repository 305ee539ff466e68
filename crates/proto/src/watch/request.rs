//! Recognises the stream commands that name a change stream, and converts them to watch requests.
//!
//! A stored key with such a name takes precedence, so a request keeps the original command. That
//! also applies to errors: the coordinator returns them only if no such key exists.

use super::{Scope, WatchTarget};
use crate::acl::WatchRights;
use crate::commands::check_key;
use crate::limits::{MAX_WATCH_PREFIX_BYTES, MAX_WATCH_STREAMS};
use crate::ops::{Read, Step, StreamCursor, StreamRead, StreamWrite, Write};
use crate::request::command::Command;
use crate::values::database::{Database, plain};
use crate::values::reply::Reply;
use crate::values::stream_id::StreamId;
use bytes::Bytes;

/// A read of change streams.
#[derive(Clone, Debug, PartialEq)]
pub struct WatchRequest {
    /// The streams, or the error for the client.
    pub streams: Result<Vec<ChangeStream>, Reply>,
    /// What it returns.
    pub query: WatchQuery,
    /// How long it waits for a change: zero if it does not block, `None` without a limit.
    pub timeout_ms: Option<u64>,
    /// If set, it returns only what these rights show.
    pub rights: Option<WatchRights>,
    /// If one of these keys exists, this command runs instead.
    pub stored: Option<(Vec<Bytes>, Command)>,
}

/// One stream of a request.
#[derive(Clone, Debug, PartialEq)]
pub struct ChangeStream {
    /// Its name in the reply.
    pub name: Bytes,
    /// Its keys.
    pub scope: Scope,
    /// Where the read begins.
    pub start: Start,
}

/// Where a read of changes begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// After this position.
    After(StreamId),
    /// At the present.
    Present,
    /// At the beginning of the history.
    Oldest,
}

/// The command of a watch request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WatchQuery {
    /// `XREAD`.
    Read {
        /// The number of changes after which it stops at the end of a commit time.
        count: u64,
    },
    /// `XRANGE`.
    Range {
        /// As above.
        count: u64,
        /// The last ID to return.
        last: StreamId,
    },
    /// `XINFO STREAM`.
    Info,
}

impl WatchRequest {
    /// The watch request that a command stands for, if it names a change stream.
    #[inline]
    pub fn of(command: &Command) -> Option<Box<WatchRequest>> {
        let is_watch = match command {
            Command::Changes(watch) => return Some(watch.clone()),
            Command::Read { read: Read::Stream(read), .. } => read.keys().iter().any(is_change_stream),
            Command::Write { write: Write::Stream(write), .. } => {
                keys_with_group(write).iter().any(is_change_stream)
            }
            Command::Across(across) => streams_of(&across.step).iter().any(is_change_stream),
            Command::Blocking(blocking) => {
                blocking.tries.iter().flat_map(|(_, step)| streams_of(step)).any(is_change_stream)
            }
            _ => false,
        };
        if is_watch { convert(command) } else { None }
    }

    /// Whether it may wait for a change.
    pub fn blocks(&self) -> bool {
        self.timeout_ms != Some(0)
    }
}

fn is_change_stream(key: &Bytes) -> bool {
    plain(key).starts_with(b"__") && WatchTarget::of_stream(plain(key)).is_some()
}

fn streams_of(step: &Step) -> &[Bytes] {
    match step {
        Step::Read(Read::Stream(read)) => read.keys(),
        Step::Write(Write::Stream(write)) => keys_with_group(write),
        _ => &[],
    }
}

fn keys_with_group(write: &StreamWrite) -> &[Bytes] {
    match write {
        StreamWrite::CreateGroup { key, .. } => std::slice::from_ref(key),
        StreamWrite::ReadGroup { keys, .. } => keys,
        _ => &[],
    }
}

fn convert(command: &Command) -> Option<Box<WatchRequest>> {
    let step = command.clone().into_step()?;
    let names = streams_of(&step).iter().filter(|key| is_change_stream(key)).cloned().collect();
    let (query, streams) = match parse(&step) {
        Ok((query, streams)) => (query, Ok(streams)),
        Err(error) => (WatchQuery::Info, Err(error)),
    };
    let timeout_ms = if let Command::Blocking(blocking) = command { blocking.timeout_ms } else { Some(0) };
    Some(Box::new(WatchRequest {
        streams,
        query,
        timeout_ms,
        rights: None,
        stored: Some((names, command.clone())),
    }))
}

fn parse(step: &Step) -> Result<(WatchQuery, Vec<ChangeStream>), Reply> {
    let Step::Read(Read::Stream(read)) = step else {
        return Err(Reply::error(
            "ERR change streams have no consumer groups; use XREAD, and store the last ID",
        ));
    };
    match read {
        StreamRead::Read { keys, .. } if keys.len() > MAX_WATCH_STREAMS => Err(Reply::error(format!(
            "ERR one XREAD takes at most {MAX_WATCH_STREAMS} change streams; watch a common prefix"
        ))),
        StreamRead::Read { keys, after, count } => {
            let streams = keys.iter().zip(after).map(|(key, cursor)| match cursor {
                StreamCursor::After(id) => stream(key, Start::After(*id)),
                StreamCursor::End => stream(key, Start::Present),
                StreamCursor::Last => Err(Reply::error("ERR change streams do not support the ID +; use $")),
            });
            let count = if *count == 0 { u64::MAX } else { *count };
            Ok((WatchQuery::Read { count }, streams.collect::<Result<_, _>>()?))
        }
        StreamRead::Range { key, first, last, count, is_reverse: false } => {
            let query = WatchQuery::Range { count: count.unwrap_or(u64::MAX), last: *last };
            Ok((query, vec![stream(key, first.previous().map_or(Start::Oldest, Start::After))?]))
        }
        StreamRead::Info { key } => Ok((WatchQuery::Info, vec![stream(key, Start::Present)?])),
        _ => {
            Err(Reply::error("ERR change streams support only XREAD, XRANGE, and XINFO STREAM without FULL"))
        }
    }
}

fn stream(stored: &Bytes, start: Start) -> Result<ChangeStream, Reply> {
    let database = Database::of(stored);
    let name = Bytes::copy_from_slice(plain(stored));
    let Some(target) = WatchTarget::of_stream(&name) else {
        return Err(Reply::error(
            "ERR one XREAD cannot mix change streams and stored streams; use two connections",
        ));
    };
    let (WatchTarget::Key(bytes) | WatchTarget::Prefix(bytes)) = &target;
    check_key(bytes, database)?;
    if bytes.len() > MAX_WATCH_PREFIX_BYTES {
        return Err(Reply::error(format!(
            "ERR a watched key or prefix has at most {MAX_WATCH_PREFIX_BYTES} bytes; watch a shorter prefix"
        )));
    }
    let scope = if matches!(target, WatchTarget::Key(_)) { Scope::Key } else { Scope::Prefix };
    Ok(ChangeStream { name, scope: scope(database.stored(bytes)), start })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::parse_in;

    fn request(database: i64, line: &str) -> Option<Box<WatchRequest>> {
        let argv: Vec<Bytes> = line.split(' ').map(|word| Bytes::from(word.to_owned())).collect();
        WatchRequest::of(&parse_in(Database::selected(database).unwrap(), &argv).expect(line))
    }

    #[test]
    fn other_commands_and_names_are_not_watches() {
        for line in [
            "XREAD STREAMS __changes__ 0",
            "GET __changes__:a",
            "XADD __changes__:a * f v",
            "BLPOP __change__:a 0",
        ] {
            assert_eq!(request(0, line), None, "{line}");
        }
    }

    #[test]
    fn a_scope_is_in_the_selected_database() {
        let watch = request(3, "XREAD BLOCK 0 STREAMS __changes__:a/ __change__:b $ 5-1").unwrap();
        let stored = |name: &'static str| Database::selected(3).unwrap().stored(&name.into());
        let scopes: Vec<Scope> = watch.streams.unwrap().into_iter().map(|stream| stream.scope).collect();
        assert_eq!(scopes, [Scope::Prefix(stored("a/")), Scope::Key(stored("b"))]);
        assert_eq!(watch.timeout_ms, None);
    }

    #[test]
    fn unsupported_uses_have_errors() {
        for (line, expected) in [
            ("XREAD STREAMS __changes__:a s 0 0", "cannot mix"),
            ("XREADGROUP GROUP g c STREAMS __changes__:a >", "no consumer groups"),
            ("XGROUP CREATE __changes__:a g $ MKSTREAM", "no consumer groups"),
            ("XLEN __changes__:a", "support only"),
            ("XREAD STREAMS __changes__:{\0\x01\x34} $", "another database"),
            (&format!("XREAD STREAMS __changes__:{} $", "x".repeat(MAX_WATCH_PREFIX_BYTES + 1)), "at most"),
        ] {
            let streams = request(0, line).expect(line).streams;
            assert!(
                matches!(&streams, Err(Reply::Error(text) | Reply::Abort(text)) if text.contains(expected)),
                "{streams:?}"
            );
        }
    }
}
