//! Reads replies as a client library does, so that RESP2 and RESP3 look the same.

use bytes::Bytes;
use proto::request::error::ErrorKind;
use proto::values::reply::Reply;

const PADDING: u8 = b'~';

/// A value of at least this size, which [`text`] reads as this text.
pub fn padded(text: &str, bytes: usize) -> Bytes {
    let mut value = text.as_bytes().to_vec();
    value.resize(value.len().max(bytes), PADDING);
    value.into()
}

/// A string without its padding, a status or a number. Anything else is `None`.
pub fn text(reply: &Reply) -> Option<String> {
    match reply {
        Reply::Bulk(bytes) => {
            bytes.split(|byte| *byte == PADDING).next().map(|it| String::from_utf8_lossy(it).into_owned())
        }
        Reply::Simple(text) => Some(text.to_string()),
        Reply::Status(text) | Reply::Verbatim(_, text) => Some(text.clone()),
        Reply::Int(number) => Some(number.to_string()),
        _ => None,
    }
}

/// Whether a reply is this status.
pub fn is_status(reply: &Reply, status: &str) -> bool {
    matches!(reply, Reply::Simple(text) if *text == status)
        || matches!(reply, Reply::Status(text) if text == status)
}

/// A counter. One that does not exist is 0.
///
/// # Panics
/// If the reply is no number.
pub fn number(reply: &Reply) -> i64 {
    match reply {
        Reply::Nil => 0,
        _ => {
            text(reply).and_then(|text| text.parse().ok()).unwrap_or_else(|| panic!("{reply:?} is no number"))
        }
    }
}

/// The elements of an array or a set, or the keys and values of a map in turn.
pub fn elements(reply: &Reply) -> Vec<&Reply> {
    match reply {
        Reply::Array(items) | Reply::Set(items) | Reply::Push(items) => items.iter().collect(),
        Reply::Map(pairs) => pairs.iter().flat_map(|(key, value)| [key, value]).collect(),
        _ => Vec::new(),
    }
}

/// The [`text`] of each of the [`elements`].
pub fn texts(reply: &Reply) -> Vec<String> {
    elements(reply).into_iter().filter_map(text).collect()
}

/// What the code of an error reply stands for.
pub fn error_kind(error: &str) -> ErrorKind {
    match error.split(' ').next().unwrap_or_default() {
        "UNKNOWN" => ErrorKind::Unknown,
        "NOQUORUM" | "CLUSTERDOWN" => ErrorKind::NoQuorum,
        "BEHIND" => ErrorKind::Behind,
        "TRYAGAIN" | "LOADING" => ErrorKind::Retry,
        "OOM" => ErrorKind::OutOfMemory,
        "DISKFULL" => ErrorKind::DiskFull,
        "LEVEL" => ErrorKind::Level,
        _ if error.starts_with("ERR expired") => ErrorKind::Expired,
        _ => ErrorKind::Invalid,
    }
}
