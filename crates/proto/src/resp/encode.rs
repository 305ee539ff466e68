//! Encodes a reply as RESP2 or RESP3.
//!
//! For a RESP2 client, maps and sets become arrays, doubles and verbatim text become bulk strings,
//! and booleans become integers. Encoding never fails: a line break inside a status or an error
//! becomes a space, because it would end the line.
//!
//! Encoding recurses. All replies come from Quartet's own code or from the bounded decoder, so none
//! is nested deeper than `MAX_NESTING`.

use super::Version;
use crate::limits::MAX_INLINE_BYTES;
use crate::values::reply::Reply;
use crate::values::score::{double_to_text, shortest_text};
use bytes::{Buf, BufMut, Bytes, BytesMut};

/// The receiver of the bytes.
#[derive(Clone, Copy, PartialEq)]
enum Dialect {
    Resp2,
    Resp3,
    /// RESP3 with three differences. The coordinator may have to pass the reply to a RESP2 client,
    /// so variants that look the same in RESP3 must stay distinct.
    Peer,
}

impl Dialect {
    fn of(version: Version) -> Dialect {
        match version {
            Version::Resp2 => Dialect::Resp2,
            Version::Resp3 => Dialect::Resp3,
        }
    }
}

/// The variant of [`Reply`] that a [`ListingEncoder`] stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Container {
    /// [`Reply::Array`].
    Array,
    /// [`Reply::Set`].
    Set,
    /// [`Reply::Map`].
    Map,
    /// [`Reply::Pairs`].
    Pairs,
}

impl Container {
    /// The type byte and the number in the header of one with so many items.
    #[inline]
    fn header(self, items: usize, dialect: Dialect) -> (u8, i64) {
        match (self, dialect) {
            (Container::Array, _) | (Container::Set, Dialect::Resp2) => (b'*', length(items)),
            (Container::Set, _) => (b'~', length(items)),
            (Container::Map | Container::Pairs, Dialect::Resp2) => (b'*', length(2 * items)),
            (Container::Map, _) => (b'%', length(items)),
            (Container::Pairs, Dialect::Resp3) => (b'*', length(items)),
            (Container::Pairs, Dialect::Peer) => (PEER_PAIRS, length(items)),
        }
    }

    #[inline]
    fn open(self, items: usize, dialect: Dialect, out: &mut BytesMut) {
        let (kind, number) = self.header(items, dialect);
        header(kind, number, out);
    }
}

/// The longest header line.
const HEADER_BYTES: usize = 24;

/// Encodes the elements of a collection for a client, without a [`Reply`] for each.
#[derive(Debug)]
pub struct ListingEncoder {
    /// It begins with room for the header, because the number of items is known only at the end.
    out: BytesMut,
    container: Container,
    version: Version,
    items: usize,
}

impl ListingEncoder {
    /// An empty listing.
    pub fn new(container: Container, version: Version) -> ListingEncoder {
        let mut out = BytesMut::with_capacity(512);
        out.put_bytes(0, HEADER_BYTES);
        ListingEncoder { out, container, version, items: 0 }
    }

    /// Begins an item with this string.
    #[inline]
    pub fn item(&mut self, text: &[u8]) {
        self.items += 1;
        if self.container == Container::Pairs && self.version == Version::Resp3 {
            self.out.put_slice(b"*2\r\n");
        }
        bulk(text, &mut self.out);
    }

    /// Completes a pair with a string.
    #[inline]
    pub fn value(&mut self, text: &[u8]) {
        bulk(text, &mut self.out);
    }

    /// Completes a pair with a number.
    pub fn score(&mut self, score: f64) {
        encode(&Reply::Double(score), self.version, &mut self.out);
    }

    /// The whole reply.
    pub fn finish(mut self) -> Bytes {
        let (kind, number) = self.container.header(self.items, Dialect::of(self.version));
        let mut text = [0; HEADER_BYTES];
        let line = header_line(kind, number, &mut text);
        self.out.advance(HEADER_BYTES - line.len());
        self.out[..line.len()].copy_from_slice(line);
        self.out.freeze()
    }
}

/// The type byte of `Reply::Pairs` between nodes. No RESP version uses it.
pub(super) const PEER_PAIRS: u8 = b'&';
/// The type byte of `Reply::ByKey` between nodes.
pub(super) const PEER_BY_KEY: u8 = b'^';

/// The longest status or error that a client's decoder accepts, without its type and line end.
pub(crate) const MAX_LINE_BYTES: usize = MAX_INLINE_BYTES - 3;

/// As much of a text as fits in a line. An error can be longer, because it may quote arguments.
pub(crate) fn shortened_line(text: &str) -> &str {
    &text[..text.floor_char_boundary(MAX_LINE_BYTES)]
}

/// Appends the reply's bytes.
pub fn encode(reply: &Reply, version: Version, out: &mut BytesMut) {
    put(reply, Dialect::of(version), out);
}

fn put(reply: &Reply, dialect: Dialect, out: &mut BytesMut) {
    let resp2 = dialect == Dialect::Resp2;
    match reply {
        Reply::Bulk(bytes) => bulk(bytes, out),
        Reply::Int(number) => header(b':', *number, out),
        Reply::Simple(text) => line(b'+', text, out),
        Reply::Nil if resp2 => out.put_slice(b"$-1\r\n"),
        Reply::Nil => out.put_slice(b"_\r\n"),
        Reply::NilArray if dialect == Dialect::Resp3 => out.put_slice(b"_\r\n"),
        Reply::NilArray => out.put_slice(b"*-1\r\n"),
        Reply::Status(text) => line(b'+', text, out),
        // State digests cover this form.
        Reply::Error(text) | Reply::Abort(text) if dialect == Dialect::Peer => line(b'-', text, out),
        Reply::Error(text) | Reply::Abort(text) => line(b'-', shortened_line(text), out),
        Reply::Array(items) => sequence(b'*', items, dialect, out),
        Reply::Push(items) => sequence(if resp2 { b'*' } else { b'>' }, items, dialect, out),
        Reply::Set(items) => sequence(Container::Set.header(items.len(), dialect).0, items, dialect, out),
        Reply::Map(items) => {
            Container::Map.open(items.len(), dialect, out);
            pairs(items, false, dialect, out);
        }
        Reply::Pairs(items) => {
            Container::Pairs.open(items.len(), dialect, out);
            pairs(items, dialect == Dialect::Resp3, dialect, out);
        }
        Reply::ByKey(items) => {
            let kind = match dialect {
                Dialect::Resp2 => b'*',
                Dialect::Resp3 => b'%',
                Dialect::Peer => PEER_BY_KEY,
            };
            header(kind, length(items.len()), out);
            pairs(items, resp2, dialect, out);
        }
        Reply::Double(number) if resp2 => bulk(shortest_text(*number).as_bytes(), out),
        Reply::Double(number) if dialect == Dialect::Resp3 => line(b',', &shortest_text(*number), out),
        Reply::Double(number) => line(b',', &double_to_text(*number), out),
        Reply::Bool(truth) if resp2 => header(b':', i64::from(*truth), out),
        Reply::Bool(truth) => out.put_slice(if *truth { b"#t\r\n" } else { b"#f\r\n" }),
        Reply::Verbatim(_, text) | Reply::BigNumber(text) if resp2 => bulk(text.as_bytes(), out),
        Reply::BigNumber(digits) => line(b'(', digits, out),
        Reply::Verbatim(format, text) => {
            header(b'=', length(text.len() + 4), out);
            out.put_slice(format.as_bytes());
            out.put_u8(b':');
            out.put_slice(text.as_bytes());
            out.put_slice(b"\r\n");
        }
    }
}

/// The bytes of one reply.
pub fn encode_to_bytes(reply: &Reply, version: Version) -> Bytes {
    let mut out = BytesMut::with_capacity(reply.weight_bytes() + 32);
    encode(reply, version, &mut out);
    out.freeze()
}

/// Encodes the reply as RESP3, except that `NilArray`, `Pairs` and `ByKey` stay distinct. The
/// coordinator may have to pass them to a RESP2 client.
pub fn encode_for_peer(reply: &Reply) -> Bytes {
    let mut out = BytesMut::with_capacity(reply.weight_bytes() + 32);
    put(reply, Dialect::Peer, &mut out);
    out.freeze()
}

/// Like `put`, but the most common element needs no recursion.
#[inline]
fn element(reply: &Reply, dialect: Dialect, out: &mut BytesMut) {
    if let Reply::Bulk(bytes) = reply { bulk(bytes, out) } else { put(reply, dialect, out) }
}

fn sequence(kind: u8, items: &[Reply], dialect: Dialect, out: &mut BytesMut) {
    header(kind, length(items.len()), out);
    for item in items {
        element(item, dialect, out);
    }
}

fn pairs(items: &[(Reply, Reply)], each_an_array: bool, dialect: Dialect, out: &mut BytesMut) {
    for (first, second) in items {
        if each_an_array {
            header(b'*', 2, out);
        }
        element(first, dialect, out);
        element(second, dialect, out);
    }
}

fn bulk(bytes: &[u8], out: &mut BytesMut) {
    out.reserve(bytes.len() + 24);
    // Copies of a constant size need no call.
    match u8::try_from(bytes.len()) {
        Ok(len @ ..10) => out.extend_from_slice(&[b'$', b'0' + len, b'\r', b'\n']),
        Ok(len @ ..100) => out.extend_from_slice(&[b'$', b'0' + len / 10, b'0' + len % 10, b'\r', b'\n']),
        _ => header(b'$', length(bytes.len()), out),
    }
    out.extend_from_slice(bytes);
    out.extend_from_slice(b"\r\n");
}

fn line(kind: u8, text: &str, out: &mut BytesMut) {
    out.reserve(text.len() + 3);
    out.put_u8(kind);
    let start = out.len();
    out.put_slice(text.as_bytes());
    for byte in &mut out[start..] {
        if matches!(*byte, b'\r' | b'\n') {
            *byte = b' ';
        }
    }
    out.put_slice(b"\r\n");
}

/// Writes a type byte, a decimal number and a line end. It avoids `format!`, because every reply
/// takes this path.
fn header(kind: u8, number: i64, out: &mut BytesMut) {
    out.put_slice(header_line(kind, number, &mut [0; 24]));
}

/// The line of a type byte and a number, at the end of `text`.
#[inline]
pub(crate) fn header_line(kind: u8, number: i64, text: &mut [u8; 24]) -> &[u8] {
    let mut at = text.len() - 2;
    text[at..].copy_from_slice(b"\r\n");
    let mut rest = number.unsigned_abs();
    loop {
        at -= 1;
        text[at] = b'0' + (rest % 10) as u8;
        rest /= 10;
        if rest == 0 {
            break;
        }
    }
    if number < 0 {
        at -= 1;
        text[at] = b'-';
    }
    at -= 1;
    text[at] = kind;
    &text[at..]
}

fn length(length: usize) -> i64 {
    i64::try_from(length).expect("no reply is that long")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(reply: &Reply, version: Version) -> String {
        String::from_utf8(encode_to_bytes(reply, version).to_vec()).expect("the test replies are text")
    }

    #[test]
    fn every_kind_of_reply_has_its_two_forms() {
        use Version::{Resp2, Resp3};
        for (reply, resp2, resp3) in [
            (Reply::Nil, "$-1\r\n", "_\r\n"),
            (Reply::NilArray, "*-1\r\n", "_\r\n"),
            (Reply::OK, "+OK\r\n", "+OK\r\n"),
            (Reply::error("ERR a\r\nb"), "-ERR a  b\r\n", "-ERR a  b\r\n"),
            (Reply::Int(i64::MIN), ":-9223372036854775808\r\n", ":-9223372036854775808\r\n"),
            (Reply::Int(i64::MAX), ":9223372036854775807\r\n", ":9223372036854775807\r\n"),
            (Reply::bulk("hé"), "$3\r\nhé\r\n", "$3\r\nhé\r\n"),
            (Reply::bulk(""), "$0\r\n\r\n", "$0\r\n\r\n"),
            (Reply::Double(1.5), "$3\r\n1.5\r\n", ",1.5\r\n"),
            (Reply::Double(f64::NEG_INFINITY), "$4\r\n-inf\r\n", ",-inf\r\n"),
            (Reply::Bool(true), ":1\r\n", "#t\r\n"),
            (Reply::Map(vec![(Reply::Int(1), Reply::Int(2))]), "*2\r\n:1\r\n:2\r\n", "%1\r\n:1\r\n:2\r\n"),
            (
                Reply::Pairs(vec![(Reply::Int(1), Reply::Int(2))]),
                "*2\r\n:1\r\n:2\r\n",
                "*1\r\n*2\r\n:1\r\n:2\r\n",
            ),
            (
                Reply::ByKey(vec![(Reply::Int(1), Reply::Int(2))]),
                "*1\r\n*2\r\n:1\r\n:2\r\n",
                "%1\r\n:1\r\n:2\r\n",
            ),
            (Reply::Set(vec![Reply::Int(1)]), "*1\r\n:1\r\n", "~1\r\n:1\r\n"),
            (Reply::Verbatim("txt", "hi".into()), "$2\r\nhi\r\n", "=6\r\ntxt:hi\r\n"),
            (Reply::Array(vec![Reply::Nil]), "*1\r\n$-1\r\n", "*1\r\n_\r\n"),
        ] {
            assert_eq!(text(&reply, Resp2), resp2);
            assert_eq!(text(&reply, Resp3), resp3);
        }
    }
}
