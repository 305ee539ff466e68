//! The replies that the client returns, and their metadata.

use crate::error::{Error, ErrorKind};
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::ids::NodeId;
use proto::request::level::Level;
use proto::request::outcome::State;
use proto::values::reply::Reply;
use std::time::Duration;

/// A reply and its metadata.
///
/// `Client::ask` and `Client::perform` return this type. Its methods convert the reply to Rust
/// types.
#[derive(Clone, Debug, PartialEq)]
pub struct Answer {
    /// The reply of the command.
    pub reply: Reply,
    /// The metadata of the reply. `None` for a command without a key, and for a command that the
    /// caller wrapped in `WITH`.
    pub achieved: Option<Achieved>,
}

/// The metadata of a reply: achieved level, version, timestamp and session token.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Achieved {
    /// The achieved level: the first step of the ladder that succeeded.
    pub level: Level,
    /// An upper bound on the staleness of the result, within the accuracy of the nodes' clocks.
    /// [`Duration::MAX`] if no bound is known.
    pub age: Duration,
    /// The commit timestamp of the value that was read or written. It increases with every write to
    /// the key.
    ///
    /// For a missing key, this is the timestamp of the latest deletion in its slot, or 0. For a
    /// tentative value, it is that of the underlying committed value. For a multi-key command, it
    /// is 0.
    pub version: Timestamp,
    /// `Tentative` if the result depends on an unresolved write and may still change.
    pub state: State,
    /// The ID of a tentative write, as listed in the conflict log.
    pub dot: Option<String>,
    /// The timestamp at which the result is valid.
    ///
    /// At `sequential`, this is the position of the operation in the cluster's total order. At
    /// `linearizable`, it is the timestamp of the last log entry that the leader had applied, and
    /// at the weaker levels that of the last entry that the replica had applied.
    pub as_of: Timestamp,
    /// The node that served the request.
    pub served_by: NodeId,
    /// The session token after this operation.
    pub token: Option<String>,
}

/// The remaining time to live of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ttl {
    /// The key does not exist.
    Absent,
    /// The key has no expiry.
    Forever,
    /// The key expires after this duration.
    Left(Duration),
}

impl Answer {
    /// Parses a reply. If the command was sent with `META`, the reply is `[reply, {…}]`.
    pub(crate) fn from_reply(reply: Reply, wrapped: bool) -> Result<Answer, String> {
        if !wrapped {
            return Ok(Answer { reply, achieved: None });
        }
        let pair = match reply {
            Reply::Array(items) => <[Reply; 2]>::try_from(items).map_err(Reply::Array),
            other => Err(other),
        };
        let [reply, meta] = pair.map_err(|reply| format!("expected a reply with metadata, got {reply:?}"))?;
        let achieved = Achieved {
            level: entry(&meta, "level").and_then(|level| Level::of(level.as_bytes())).unwrap_or_default(),
            age: number(&meta, "age_ms").map_or(Duration::MAX, Duration::from_millis),
            version: Timestamp(number(&meta, "version").unwrap_or_default()),
            state: match entry(&meta, "state") {
                Some("tentative") => State::Tentative,
                _ => State::Committed,
            },
            dot: entry(&meta, "dot").map(str::to_owned),
            as_of: Timestamp(number(&meta, "as_of").unwrap_or_default()),
            served_by: NodeId(number(&meta, "node").unwrap_or_default()),
            token: entry(&meta, "token").map(str::to_owned),
        };
        Ok(Answer { reply, achieved: Some(achieved) })
    }

    /// Returns the value, or `None` for a missing key.
    ///
    /// # Errors
    /// `Refused` if the reply has a different type.
    pub fn value(self) -> Result<Option<Bytes>, Error> {
        match self.reply {
            Reply::Nil => Ok(None),
            Reply::Bulk(bytes) => Ok(Some(bytes)),
            reply => Err(unexpected(&reply)),
        }
    }

    /// Whether the write took effect: `true` for OK, `false` for nil.
    ///
    /// # Errors
    /// `Refused` if the reply has a different type.
    pub fn took_effect(self) -> Result<bool, Error> {
        match self.reply {
            Reply::Simple("OK") => Ok(true),
            Reply::Status(text) if text == "OK" => Ok(true),
            Reply::Nil => Ok(false),
            reply => Err(unexpected(&reply)),
        }
    }

    /// Returns an integer reply.
    ///
    /// # Errors
    /// `Refused` if the reply has a different type.
    pub fn integer(self) -> Result<i64, Error> {
        match self.reply {
            Reply::Int(number) => Ok(number),
            reply => Err(unexpected(&reply)),
        }
    }

    /// Returns an integer reply as a boolean: `false` for 0.
    ///
    /// # Errors
    /// `Refused` if the reply has a different type.
    pub fn truth(self) -> Result<bool, Error> {
        self.integer().map(|number| number != 0)
    }

    /// Returns the reply to `PTTL` as a time to live.
    ///
    /// # Errors
    /// `Refused` if the reply has a different type.
    pub fn ttl(self) -> Result<Ttl, Error> {
        match self.integer()? {
            -1 => Ok(Ttl::Forever),
            left => Ok(u64::try_from(left).map_or(Ttl::Absent, |ms| Ttl::Left(Duration::from_millis(ms)))),
        }
    }

    /// Returns the values of an `MGET` reply, in key order.
    ///
    /// # Errors
    /// `Refused` if the reply has a different type.
    pub fn values(self) -> Result<Vec<Option<Bytes>>, Error> {
        let Reply::Array(items) = self.reply else { return Err(unexpected(&self.reply)) };
        items.into_iter().map(|reply| Answer { reply, achieved: None }.value()).collect()
    }

    /// Returns the next cursor and the keys of a `SCAN` reply.
    ///
    /// # Errors
    /// `Refused` if the reply has a different type.
    pub fn page(self) -> Result<(u64, Vec<Bytes>), Error> {
        let Reply::Array(items) = &self.reply else { return Err(unexpected(&self.reply)) };
        let [Reply::Bulk(cursor), Reply::Array(keys)] = &items[..] else {
            return Err(unexpected(&self.reply));
        };
        let cursor = std::str::from_utf8(cursor).ok().and_then(|text| text.parse().ok());
        let keys: Option<Vec<Bytes>> = keys
            .iter()
            .map(|key| match key {
                Reply::Bulk(key) => Some(key.clone()),
                _ => None,
            })
            .collect();
        cursor.zip(keys).ok_or_else(|| unexpected(&self.reply))
    }
}

fn value<'a>(meta: &'a Reply, name: &str) -> Option<&'a Reply> {
    let Reply::Map(pairs) = meta else { return None };
    pairs.iter().find(|(key, _)| text(key) == Some(name)).map(|(_, value)| value)
}

/// Returns the IDs of the tentative writes that a `META` reply depends on.
pub(crate) fn dots(reply: &Reply) -> Vec<String> {
    let Reply::Array(pair) = reply else { return Vec::new() };
    match pair.get(1).and_then(|meta| value(meta, "dots")) {
        Some(Reply::Array(dots)) => dots.iter().filter_map(text).map(str::to_owned).collect(),
        _ => Vec::new(),
    }
}

/// Returns the session token of a `META` reply. A reply that wraps a command error has one too.
pub(crate) fn token(reply: &Reply) -> Option<&str> {
    let Reply::Array(pair) = reply else { return None };
    pair.get(1).and_then(|meta| entry(meta, "token"))
}

fn entry<'a>(meta: &'a Reply, name: &str) -> Option<&'a str> {
    value(meta, name).and_then(text)
}

/// Reads a field that is an integer or a decimal string.
fn number(meta: &Reply, name: &str) -> Option<u64> {
    match value(meta, name)? {
        Reply::Int(number) => u64::try_from(*number).ok(),
        value => text(value)?.parse().ok(),
    }
}

fn text(reply: &Reply) -> Option<&str> {
    match reply {
        Reply::Bulk(bytes) => std::str::from_utf8(bytes).ok(),
        Reply::Simple(text) => Some(text),
        Reply::Status(text) => Some(text),
        _ => None,
    }
}

/// The error for a reply of the wrong type: the caller used the wrong conversion, or the server is
/// not Quartet.
fn unexpected(reply: &Reply) -> Error {
    Error::new(ErrorKind::Refused, format!("unexpected reply type for this command: {reply:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrapped_reply_is_split_into_reply_and_metadata() {
        let meta = Reply::Map(vec![
            (Reply::bulk("level"), Reply::bulk("sequential")),
            (Reply::bulk("token"), Reply::bulk("abc")),
            (Reply::bulk("age_ms"), Reply::Int(40)),
            (Reply::bulk("state"), Reply::bulk("tentative")),
            (Reply::bulk("dot"), Reply::bulk("n2.0.1:5")),
            (Reply::bulk("node"), Reply::Int(2)),
            (Reply::bulk("version"), Reply::bulk("18446744073709551615")),
            (Reply::bulk("as_of"), Reply::Int(9)),
        ]);
        let answer = Answer::from_reply(Reply::Array(vec![Reply::Nil, meta]), true).unwrap();
        let expected = Achieved {
            level: Level::Sequential,
            age: Duration::from_millis(40),
            version: Timestamp(u64::MAX),
            state: State::Tentative,
            dot: Some("n2.0.1:5".to_owned()),
            as_of: Timestamp(9),
            served_by: NodeId(2),
            token: Some("abc".to_owned()),
        };
        assert_eq!(answer.achieved, Some(expected));
        assert_eq!(answer.value().unwrap(), None);
        assert!(Answer::from_reply(Reply::OK, true).is_err());
    }

    #[test]
    fn ttl_reply_maps_to_three_variants() {
        let ttl = |number| Answer { reply: Reply::Int(number), achieved: None }.ttl().unwrap();
        assert_eq!(ttl(-2), Ttl::Absent);
        assert_eq!(ttl(-1), Ttl::Forever);
        assert_eq!(ttl(1500), Ttl::Left(Duration::from_millis(1500)));
    }
}
