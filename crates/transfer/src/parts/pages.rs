//! Reads one key part by part from any server that uses the Redis protocol. This module builds the
//! requests and parses the replies. The caller sends them, so it chooses the connection, level and
//! pipelining.
//!
//! A collection or a long string that changes during the read is not a snapshot. An element that
//! stays in a set, hash or sorted set throughout is returned at least once. List elements may be
//! duplicated or missed.

use super::{Content, Kind, ReadError, is_unknown_command, ranges};
use console::terminal::exit::Failure;
use proto::limits::MAX_VALUE_BYTES;
use proto::values::stream_id::StreamId;
use quartet_client::{Bytes, Reply};

/// Elements of the first part.
const FIRST_ELEMENTS: usize = 256;
const MAX_ELEMENTS: usize = 4_096;
/// The target size of a part, from which the number of elements is derived.
const PART_BYTES: usize = 1024 * 1024;

/// A key that is being read.
#[derive(Debug)]
pub(crate) struct Pages {
    key: Bytes,
    kind: Kind,
    position: Position,
    /// The number of elements in the next request.
    elements: usize,
}

#[derive(Debug)]
enum Position {
    /// A string, which is one part unless it turns out to be long.
    Whole,
    /// A document, which is always one part.
    Document,
    /// The length of a long string, before and after its first part.
    Length {
        has_begun: bool,
    },
    /// The next byte of a long string from this offset on that is not zero.
    Search(usize),
    /// A window of a long string.
    Window(usize),
    /// An index of a list.
    Index(usize),
    /// The cursor of a scan.
    Cursor(Bytes),
    /// The next stream ID to read.
    Entry(StreamId),
    End,
}

impl Pages {
    /// `Kind::Ranges` stands for a string that is known to be long.
    pub(crate) fn of(key: Bytes, kind: Kind) -> Pages {
        let position = match kind {
            Kind::String => Position::Whole,
            Kind::Document => Position::Document,
            Kind::List => Position::Index(0),
            Kind::Stream | Kind::Groups => Position::Entry(StreamId::ZERO),
            Kind::Expiries | Kind::Counters => Position::End,
            Kind::Ranges => Position::Length { has_begun: false },
            Kind::Set | Kind::Hash | Kind::SortedSet => Position::Cursor(Bytes::from_static(b"0")),
        };
        Pages { key, kind, position, elements: FIRST_ELEMENTS }
    }

    /// The next request; `None` at the end of the key.
    pub(crate) fn request(&self) -> Option<Vec<Bytes>> {
        let word = |text: &'static str| Bytes::from_static(text.as_bytes());
        let number = |number: usize| Bytes::from(number.to_string());
        let key = self.key.clone();
        Some(match &self.position {
            Position::End => return None,
            Position::Whole => vec![word("GET"), key],
            Position::Document => vec![word("JSON.GET"), key],
            Position::Length { .. } => vec![word("STRLEN"), key],
            Position::Search(from) => vec![word("BITPOS"), key, word("1"), number(*from)],
            Position::Window(from) => {
                vec![word("GETRANGE"), key, number(*from), number(from + ranges::WINDOW_BYTES - 1)]
            }
            Position::Index(from) => {
                vec![word("LRANGE"), key, number(*from), number(from + self.elements - 1)]
            }
            Position::Entry(from) => {
                let from = Bytes::from(from.to_string());
                vec![word("XRANGE"), key, from, word("+"), word("COUNT"), number(self.elements)]
            }
            Position::Cursor(cursor) => {
                let scan = match self.kind {
                    Kind::Hash => "HSCAN",
                    Kind::SortedSet => "ZSCAN",
                    _ => "SSCAN",
                };
                vec![word(scan), key, cursor.clone(), word("COUNT"), number(self.elements)]
            }
        })
    }

    /// Processes the reply to the last request. Returns `None` if it had no content: the key is
    /// gone, a scan page was empty, or the request must be retried with fewer elements.
    ///
    /// The error is the server's, or reports an unexpected reply.
    pub(crate) fn process_reply(&mut self, reply: Reply) -> Result<Option<Content>, String> {
        let unexpected = || format!("unexpected reply for a key of type {:?}", self.kind);
        let flat = match (&mut self.position, reply) {
            (Position::Index(_) | Position::Entry(_), Reply::Error(text))
                if text.contains(TOO_LARGE) && self.elements > 1 =>
            {
                self.elements = self.elements.div_ceil(8);
                return Ok(None);
            }
            (Position::Whole, reply) if is_long(&reply) => {
                self.position = Position::Length { has_begun: false };
                return Ok(None);
            }
            (_, Reply::Error(text)) => return Err(text),
            (Position::Length { .. } | Position::Search(_), Reply::Int(..0))
            | (Position::Length { .. }, Reply::Int(0)) => {
                self.position = Position::End;
                return Ok(None);
            }
            (Position::Length { has_begun: has_begun @ false }, Reply::Int(_)) => {
                *has_begun = true;
                return Ok(Some(Content::String(Bytes::new())));
            }
            (Position::Length { .. }, Reply::Int(len)) => {
                self.position = Position::Search(0);
                return Ok(Some(ranges::length(len as usize)));
            }
            (Position::Search(_), Reply::Int(bit)) => {
                self.position = Position::Window(bit as usize / 8);
                return Ok(None);
            }
            (&mut Position::Window(from), Reply::Bulk(bytes)) => {
                self.position = Position::Search(from + ranges::WINDOW_BYTES);
                return Ok(ranges::within(from, &bytes));
            }
            (Position::Document, reply) => {
                self.position = Position::End;
                return match reply {
                    Reply::Nil => Ok(None),
                    reply => Content::of_document(&bytes_of(reply).ok_or_else(unexpected)?).map(Some),
                };
            }
            (Position::Whole, reply) => {
                self.position = Position::End;
                return match reply {
                    Reply::Nil => Ok(None),
                    reply => Ok(Some(Content::String(bytes_of(reply).ok_or_else(unexpected)?))),
                };
            }
            (Position::Entry(from), Reply::Array(items)) => {
                let is_last = items.len() < self.elements;
                let entries: Vec<_> =
                    items.into_iter().map(entry).collect::<Option<_>>().ok_or_else(unexpected)?;
                let last = entries.last().and_then(|(id, _)| StreamId::parse(id, 0));
                match last.and_then(StreamId::next) {
                    Some(next) if !is_last => *from = next,
                    _ => self.position = Position::End,
                }
                return Ok(Some(Content::Stream(entries)).filter(|content| content.len() > 0));
            }
            (Position::Index(from), Reply::Array(items)) => {
                *from += items.len();
                if items.len() < self.elements {
                    self.position = Position::End;
                }
                items
            }
            (Position::Cursor(cursor), Reply::Array(items)) => {
                let [next, Reply::Array(items)] = <[Reply; 2]>::try_from(items).map_err(|_| unexpected())?
                else {
                    return Err(unexpected());
                };
                *cursor = bytes_of(next).ok_or_else(unexpected)?;
                if &cursor[..] == b"0" {
                    self.position = Position::End;
                }
                items
            }
            _ => return Err(unexpected()),
        };
        let flat: Vec<Bytes> =
            flat.into_iter().map(bytes_of).collect::<Option<_>>().ok_or_else(unexpected)?;
        if flat.is_empty() {
            return Ok(None);
        }
        let content = Content::of_flat(self.kind, flat).ok_or_else(unexpected)?;
        let per_element = content.weight_bytes() / content.len();
        self.elements = (PART_BYTES / per_element.max(1)).clamp(1, MAX_ELEMENTS);
        Ok(Some(content))
    }
}

/// The fields that a command can name. `import` skips the others.
fn short_fields(pairs: &[(Bytes, Bytes)]) -> impl Iterator<Item = Bytes> {
    pairs.iter().map(|(field, _)| field.clone()).filter(|field| field.len() <= MAX_VALUE_BYTES)
}

/// The request that [`expiries`] sends for a part; `None` unless it has such fields.
pub(crate) fn expiries_request(key: &Bytes, part: &Content) -> Option<Vec<Bytes>> {
    let Content::Hash(pairs) = part else { return None };
    let count @ 1.. = short_fields(pairs).count() else { return None };
    let head = ["HPEXPIRETIME".into(), key.clone(), "FIELDS".into(), count.to_string().into()];
    Some(head.into_iter().chain(short_fields(pairs)).collect())
}

/// Reads the field expiries of a part of a hash. Returns `None` if no field expires, or if the
/// server does not support field expiry.
pub(crate) fn expiries(
    key: &Bytes,
    part: &Content,
    send: impl FnOnce(Vec<Bytes>) -> Result<Reply, Failure>,
) -> Result<Option<Content>, ReadError> {
    let (Content::Hash(pairs), Some(request)) = (part, expiries_request(key, part)) else { return Ok(None) };
    let fields = short_fields(pairs);
    let times = match send(request)? {
        Reply::Array(times) => times,
        Reply::Error(text) if !is_unknown_command(&text) => return Err(ReadError::Rejected(text)),
        _ => return Ok(None),
    };
    let expiring = fields.zip(times).filter_map(|(field, time)| match time {
        Reply::Int(at_ms @ 0..) => Some((field, at_ms.unsigned_abs())),
        // The field has been removed since it was read, and must not become permanent.
        Reply::Int(-2) => Some((field, 0)),
        _ => None,
    });
    Ok(Some(Content::Expiries(expiring.collect())).filter(|content| content.len() > 0))
}

/// Part of a node's error for a reply that exceeds its size limit.
const TOO_LARGE: &str = "the answer would be larger than";

/// Whether the reply to GET shows a string that is copied in ranges.
fn is_long(reply: &Reply) -> bool {
    matches!(reply, Reply::Error(text) if text.contains(TOO_LARGE))
        || matches!(reply, Reply::Bulk(bytes) if bytes.len() > MAX_VALUE_BYTES)
}

/// An entry of a stream: `[id, [name, value, …]]`.
fn entry(reply: Reply) -> Option<(Bytes, Vec<Bytes>)> {
    let Reply::Array(parts) = reply else { return None };
    let [id, Reply::Array(pieces)] = <[Reply; 2]>::try_from(parts).ok()? else { return None };
    Some((bytes_of(id)?, pieces.into_iter().map(bytes_of).collect::<Option<_>>()?))
}

fn bytes_of(reply: Reply) -> Option<Bytes> {
    match reply {
        Reply::Bulk(bytes) => Some(bytes),
        Reply::Int(number) => Some(Bytes::from(number.to_string())),
        // Scores, from servers that reply with RESP3 doubles.
        Reply::Double(number) => Some(Bytes::from(format!("{number:?}"))),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request_text(pages: &Pages) -> String {
        let words = pages.request().unwrap_or_default();
        words.iter().map(|word| std::str::from_utf8(word).unwrap()).collect::<Vec<_>>().join(" ")
    }

    fn texts(words: &[&str]) -> Reply {
        Reply::Array(words.iter().map(|word| Reply::bulk((*word).to_owned())).collect())
    }

    #[test]
    fn scans_until_the_cursor_is_zero_even_over_empty_pages() {
        let mut pages = Pages::of("h".into(), Kind::Hash);
        assert_eq!(request_text(&pages), "HSCAN h 0 COUNT 256");
        let page =
            |cursor: &str, words: &[&str]| Reply::Array(vec![Reply::bulk(cursor.to_owned()), texts(words)]);
        assert_eq!(pages.process_reply(page("7", &[])), Ok(None));
        assert_eq!(request_text(&pages), "HSCAN h 7 COUNT 256");
        let content = Content::Hash(vec![("f".into(), "v".into())]);
        assert_eq!(pages.process_reply(page("0", &["f", "v"])), Ok(Some(content)));
        assert_eq!(pages.request(), None);
    }

    #[test]
    fn list_ranges_adapt_to_the_element_size() {
        let mut pages = Pages::of("l".into(), Kind::List);
        assert_eq!(request_text(&pages), "LRANGE l 0 255");
        let rejection = Reply::error(format!("ERR {TOO_LARGE} 67108864 bytes; ask for a part"));
        assert_eq!(pages.process_reply(rejection), Ok(None));
        assert_eq!(request_text(&pages), "LRANGE l 0 31");
        let long = "x".repeat(PART_BYTES / 2);
        assert!(pages.process_reply(texts(&[&*long; 32])).unwrap().is_some());
        assert_eq!(request_text(&pages), "LRANGE l 32 32");
        assert!(pages.process_reply(texts(&["a"])).unwrap().is_some());
        assert_eq!(request_text(&pages), "LRANGE l 33 4128");
        assert!(pages.process_reply(texts(&["b"])).unwrap().is_some());
        assert_eq!(pages.request(), None, "the last page was short");
    }

    #[test]
    fn a_stream_is_imported_entry_by_entry() {
        let mut pages = Pages::of("s".into(), Kind::Stream);
        assert_eq!(request_text(&pages), "XRANGE s 0-0 + COUNT 256");
        let entry = |id: usize| Reply::Array(vec![Reply::bulk(format!("{id}-0")), texts(&["f", "v"])]);
        assert!(pages.process_reply(Reply::Array((1..=256).map(entry).collect())).unwrap().is_some());
        assert_eq!(request_text(&pages), "XRANGE s 256-1 + COUNT 256");
        let content = Content::Stream(vec![("300-0".into(), vec!["f".into(), "v".into()])]);
        assert_eq!(pages.process_reply(Reply::Array(vec![entry(300)])), Ok(Some(content)));
        assert_eq!(pages.request(), None);
    }

    #[test]
    fn a_deleted_key_has_no_content_and_a_wrong_type_is_an_error() {
        let mut pages = Pages::of("k".into(), Kind::String);
        assert_eq!(
            pages.process_reply(Reply::wrong_type()),
            Err(match Reply::wrong_type() {
                Reply::Error(text) => text,
                _ => unreachable!(),
            })
        );
        assert_eq!(pages.process_reply(Reply::Nil), Ok(None));
        assert_eq!(pages.request(), None);
    }
}
