//! The representation of keys that `export` and `import` share.
//!
//! * `line` has the JSON form of a part. `pages` reads a key part by part from any server that uses
//!   the Redis protocol. `groups` has the consumer groups and counters of a stream, and `libraries`
//!   the function libraries. `ranges` divides a long string. `marker` has the first and the last
//!   line of an export.
//!
//! A large collection is transferred in several parts, so it is never in memory as a whole. The
//! first part begins the key's value, and the others add to it.

pub(crate) mod groups;
pub(crate) mod libraries;
pub(crate) mod line;
pub(crate) mod marker;
pub(crate) mod pages;
pub(crate) mod ranges;

use console::terminal::exit::Failure;
use proto::limits::{MAX_LARGE_VALUE_BYTES, MAX_VALUE_BYTES};
use proto::values::score::Score;
use quartet_client::{Bytes, Reply};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::time::SystemTime;

/// The maximum number of bytes of a key that a message shows.
const SHOWN_BYTES: usize = 100;

/// A key, or a part of one.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Part {
    pub(crate) database: u64,
    pub(crate) key: Bytes,
    /// Counts the parts of the key from 1.
    pub(crate) number: u64,
    /// When the whole key is deleted, in milliseconds since the Unix epoch.
    pub(crate) expires_at_ms: Option<u64>,
    pub(crate) content: Content,
    /// The line of the file that it was read from, if it has lines.
    pub(crate) line: Option<u64>,
}

/// Why a key could not be read from a server.
#[derive(Debug)]
pub(crate) enum ReadError {
    /// Nothing more can be read.
    Failed(Failure),
    /// The server returned this error, or a reply of an unknown form.
    Rejected(String),
}

impl From<Failure> for ReadError {
    fn from(failure: Failure) -> ReadError {
        ReadError::Failed(failure)
    }
}

/// The types of keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    String,
    List,
    Set,
    Hash,
    SortedSet,
    Stream,
    Document,
    /// A pseudo-type: the consumer groups of a stream, after its entries.
    Groups,
    /// A pseudo-type: the last ID and the counters of a stream, as its last part.
    Counters,
    /// A pseudo-type: the field expiries of a hash, after the part with those fields.
    Expiries,
    /// A pseudo-type: bytes at offsets of a string, after its first part.
    Ranges,
}

impl Kind {
    const ALL: [Kind; 11] = [
        Kind::String,
        Kind::List,
        Kind::Set,
        Kind::Hash,
        Kind::SortedSet,
        Kind::Stream,
        Kind::Document,
        Kind::Groups,
        Kind::Counters,
        Kind::Expiries,
        Kind::Ranges,
    ];

    /// The name that `TYPE` returns and that export lines use.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Kind::String => "string",
            Kind::List => "list",
            Kind::Set => "set",
            Kind::Hash => "hash",
            Kind::SortedSet => "zset",
            Kind::Stream => "stream",
            Kind::Document => proto::values::json::TYPE_NAME,
            Kind::Groups => "groups",
            Kind::Counters => "counters",
            Kind::Expiries => "expiries",
            Kind::Ranges => "ranges",
        }
    }

    /// The type of this name.
    pub(crate) fn named(name: &str) -> Option<Kind> {
        Kind::ALL.into_iter().find(|kind| kind.name() == name)
    }

    /// The type of the key to which it belongs.
    pub(crate) fn of_key(self) -> Kind {
        match self {
            Kind::Groups | Kind::Counters => Kind::Stream,
            Kind::Expiries => Kind::Hash,
            Kind::Ranges => Kind::String,
            other => other,
        }
    }

    /// Whether its elements are pairs: fields with values, members with scores.
    pub(crate) fn has_pairs(self) -> bool {
        matches!(self, Kind::Hash | Kind::SortedSet)
    }

    /// The limits of the first and the second half of an element, in bytes.
    pub(crate) fn element_limits(self) -> [usize; 2] {
        [MAX_VALUE_BYTES, if self == Kind::Hash { MAX_LARGE_VALUE_BYTES } else { MAX_VALUE_BYTES }]
    }

    /// Describes the elements that exceed those limits.
    pub(crate) fn oversized_elements(self) -> String {
        match (self, self.element_limits()) {
            (Kind::Hash, [name, value]) => {
                format!("fields with a name longer than {name} bytes or a value longer than {value} bytes")
            }
            (_, [bytes, _]) => format!("elements longer than {bytes} bytes"),
        }
    }
}

/// A value, or some elements of one.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Content {
    String(Bytes),
    List(Vec<Bytes>),
    Set(Vec<Bytes>),
    Hash(Vec<(Bytes, Bytes)>),
    SortedSet(Vec<(Bytes, Score)>),
    /// IDs, each with alternating field names and values.
    Stream(Vec<(Bytes, Vec<Bytes>)>),
    /// JSON in normal text, so that equal documents have equal bytes.
    Document(Bytes),
    /// The names of groups, each with its list.
    Groups(Vec<groups::Group>),
    Counters(rdb::Counters),
    /// Fields with milliseconds since the Unix epoch.
    Expiries(Vec<(Bytes, u64)>),
    /// Offsets with the bytes that begin there.
    Ranges(Vec<(usize, Bytes)>),
}

impl Content {
    /// A document with this text, in any spelling. The error says why Quartet cannot store it.
    pub(crate) fn of_document(text: &[u8]) -> Result<Content, String> {
        proto::values::json::normalize(text).map(Content::Document).map_err(|error| error.to_string())
    }

    /// Builds content from a flat list of alternating fields and values, or members and scores. A
    /// stream entry is its ID, the number of its names and values, and those. Returns `None` if a
    /// pair is incomplete or a score is invalid.
    pub(crate) fn of_flat(kind: Kind, flat: Vec<Bytes>) -> Option<Content> {
        if kind.has_pairs() && !flat.len().is_multiple_of(2) {
            return None;
        }
        let mut flat = flat.into_iter();
        let pairs = |flat: &mut std::vec::IntoIter<Bytes>| {
            std::iter::from_fn(|| flat.next().zip(flat.next())).collect::<Vec<_>>()
        };
        Some(match kind {
            Kind::String => Content::String(flat.next()?),
            Kind::List => Content::List(flat.collect()),
            Kind::Set => Content::Set(flat.collect()),
            Kind::Hash => Content::Hash(pairs(&mut flat)),
            Kind::SortedSet => {
                let scored = |(member, score): (Bytes, Bytes)| Some((member, Score::parse(&score)?));
                Content::SortedSet(pairs(&mut flat).into_iter().map(scored).collect::<Option<_>>()?)
            }
            Kind::Document | Kind::Expiries | Kind::Counters | Kind::Ranges => return None,
            Kind::Stream | Kind::Groups => {
                let mut entries = Vec::new();
                while let Some(id) = flat.next() {
                    let count = std::str::from_utf8(&flat.next()?).ok()?.parse().ok()?;
                    let pieces: Vec<Bytes> = flat.by_ref().take(count).collect();
                    entries.push((id, Some(pieces).filter(|pieces| pieces.len() == count)?));
                }
                if kind == Kind::Groups { Content::Groups(entries) } else { Content::Stream(entries) }
            }
        })
    }

    pub(crate) fn kind(&self) -> Kind {
        match self {
            Content::String(_) => Kind::String,
            Content::List(_) => Kind::List,
            Content::Set(_) => Kind::Set,
            Content::Hash(_) => Kind::Hash,
            Content::SortedSet(_) => Kind::SortedSet,
            Content::Stream(_) => Kind::Stream,
            Content::Document(_) => Kind::Document,
            Content::Groups(_) => Kind::Groups,
            Content::Counters(_) => Kind::Counters,
            Content::Expiries(_) => Kind::Expiries,
            Content::Ranges(_) => Kind::Ranges,
        }
    }

    /// How many elements it has; a string or document is one.
    pub(crate) fn len(&self) -> usize {
        match self {
            Content::String(_) | Content::Document(_) | Content::Counters(_) => 1,
            Content::List(elements) | Content::Set(elements) => elements.len(),
            Content::Hash(pairs) => pairs.len(),
            Content::Expiries(pairs) => pairs.len(),
            Content::Ranges(ranges) => ranges.len(),
            Content::SortedSet(pairs) => pairs.len(),
            Content::Stream(entries) | Content::Groups(entries) => entries.len(),
        }
    }

    /// About how many bytes it occupies.
    pub(crate) fn weight_bytes(&self) -> usize {
        const PER_ELEMENT: usize = 64;
        let content: usize = match self {
            Content::String(value) | Content::Document(value) => value.len(),
            Content::Ranges(ranges) => ranges.iter().map(|(_, bytes)| bytes.len()).sum(),
            Content::Counters(_) => 0,
            Content::Expiries(pairs) => pairs.iter().map(|(field, _)| field.len()).sum(),
            Content::List(elements) | Content::Set(elements) => elements.iter().map(Bytes::len).sum(),
            Content::Hash(pairs) => pairs.iter().map(|(field, value)| field.len() + value.len()).sum(),
            Content::SortedSet(pairs) => pairs.iter().map(|(member, _)| member.len()).sum(),
            Content::Stream(entries) | Content::Groups(entries) => {
                entries.iter().flat_map(|(_, pieces)| pieces).map(|piece| piece.len() + 16).sum()
            }
        };
        content + PER_ELEMENT * self.len()
    }
}

/// A field of a reply that is a map, or a list of alternating names and values.
pub(crate) fn field(map: &Reply, name: &str) -> Option<Bytes> {
    let is_name = |reply: &Reply| match reply {
        Reply::Bulk(bytes) => &bytes[..] == name.as_bytes(),
        Reply::Simple(text) => *text == name,
        Reply::Status(text) => text == name,
        _ => false,
    };
    let value = match map {
        Reply::Map(pairs) => &pairs.iter().find(|(key, _)| is_name(key))?.1,
        Reply::Array(flat) => &flat.as_chunks::<2>().0.iter().find(|pair| is_name(&pair[0]))?[1],
        _ => return None,
    };
    match value {
        Reply::Bulk(bytes) => Some(bytes.clone()),
        Reply::Int(value) => Some(Bytes::from(value.to_string())),
        _ => None,
    }
}

/// The arguments of a command.
pub(crate) fn words(words: &[&[u8]]) -> Vec<Bytes> {
    words.iter().map(|word| Bytes::copy_from_slice(word)).collect()
}

/// Whether a server's error means that it is too old for the command.
pub(crate) fn is_unknown_command(error: &str) -> bool {
    error.starts_with("ERR unknown command")
}

/// The wall clock, in milliseconds since the Unix epoch.
pub(crate) fn now_ms() -> u64 {
    let since_1970 = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since_1970.as_millis()).unwrap_or(u64::MAX)
}

/// Quotes a key for a message, truncating a long one.
pub fn quoted(key: &[u8]) -> String {
    let shown = key.get(..SHOWN_BYTES).unwrap_or(key);
    let more = if shown.len() < key.len() { "…" } else { "" };
    format!("{:?}{more}", OsStr::from_bytes(shown))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bytes(words: &str) -> Vec<Bytes> {
        words.split_whitespace().map(|word| Bytes::from(word.to_owned())).collect()
    }

    #[test]
    fn a_flat_list_with_an_incomplete_pair_is_rejected() {
        let score = |number| Score::new(number).unwrap();
        assert_eq!(
            Content::of_flat(Kind::SortedSet, bytes("a 1.5 b -inf")),
            Some(Content::SortedSet(vec![("a".into(), score(1.5)), ("b".into(), score(f64::NEG_INFINITY))]))
        );
        assert_eq!(
            Content::of_flat(Kind::Hash, bytes("f v")),
            Some(Content::Hash(vec![("f".into(), "v".into())]))
        );
        assert_eq!(Content::of_flat(Kind::Hash, bytes("f v g")), None);
        assert_eq!(Content::of_flat(Kind::SortedSet, bytes("a nan")), None);
        assert_eq!(Content::of_flat(Kind::String, Vec::new()), None);
    }

    #[test]
    fn long_keys_are_truncated_in_messages() {
        assert_eq!(quoted(b"gr\xc3\xbc\xc3\x9fe:\xff\n"), "\"grüße:\\xFF\\n\"");
        assert_eq!(quoted(&[b'k'; 70_000]).len(), SHOWN_BYTES + 2 + "…".len());
    }
}
