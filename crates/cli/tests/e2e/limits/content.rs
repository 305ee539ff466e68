//! The content of a key as a payload of RESTORE, an RDB file, or the lines of an export.
//!
//! These encoders have no limits. They compress, so a payload can hold more than an argument.

use super::cases::Words;
use rdb::output::{LIBRARY, Output, Payload};

/// The content of a key. Its texts need no escapes in JSON.
pub(super) enum Content {
    String(String),
    /// A function library, which has no key.
    Library(String),
    List(Words),
    Set(Words),
    /// Fields and values alternate.
    Hash(Words),
    /// Members and scores alternate.
    SortedSet(Words),
    /// The entries have the IDs from `1-0` on, and the field `f`. The group has one consumer.
    Stream {
        values: Words,
        group: String,
        consumer: String,
    },
}

struct Compressing(Vec<u8>);

impl Output for Compressing {
    fn raw(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    /// LZF, with references only to the previous byte.
    fn text(&mut self, text: &[u8]) {
        const RUN: usize = 264;
        let mut packed = Vec::new();
        let mut at = 0;
        while at < text.len() {
            if at > 0 && at + RUN <= text.len() && text[at..][..RUN] == text[at - 1..][..RUN] {
                packed.extend_from_slice(&[0xe0, 0xff, 0]);
                at += RUN;
            } else {
                packed.extend_from_slice(&[0, text[at]]);
                at += 1;
            }
        }
        let is_shorter = packed.len() < text.len();
        if is_shorter {
            self.raw(&[0xc3]);
            self.number(packed.len() as u64);
        }
        self.number(text.len() as u64);
        self.raw(if is_shorter { &packed } else { text });
    }
}

fn listpack(texts: &[impl AsRef<[u8]>]) -> Vec<u8> {
    let mut body = Vec::new();
    for text in texts.iter().map(AsRef::as_ref) {
        body.extend_from_slice(&[&[0xf0][..], &(text.len() as u32).to_le_bytes(), text].concat());
        let size = 5 + text.len();
        let first = size.ilog2() / 7;
        body.extend((0..=first).rev().map(|at| (size >> (7 * at) & 0x7f) as u8 | u8::from(at < first) << 7));
    }
    [&(body.len() as u32 + 7).to_le_bytes()[..], &(texts.len() as u16).to_le_bytes(), &body, &[0xff]].concat()
}

/// A JSON array of texts that need no escapes.
pub(super) fn json_array(texts: &[String]) -> String {
    format!("[\"{}\"]", texts.join("\",\""))
}

impl Content {
    /// Its type and its encoding. With `is_packed`, a collection is one listpack.
    fn encode(&self, is_packed: bool) -> (u8, Vec<u8>) {
        let mut out = Compressing(Vec::new());
        let (texts, plain_type, packed_type) = match self {
            Content::String(text) => {
                out.text(text.as_bytes());
                return (0, out.0);
            }
            Content::Library(code) => {
                out.text(code.as_bytes());
                return (LIBRARY, out.0);
            }
            Content::Stream { values, group, consumer } => {
                return (15, encode_stream(values, group, consumer));
            }
            Content::List(texts) => (texts, 1, 18),
            Content::Set(texts) => (texts, 2, 20),
            Content::SortedSet(texts) => (texts, 3, 17),
            Content::Hash(texts) => (texts, 4, 16),
        };
        if is_packed {
            if let Content::List(_) = self {
                out.raw(&[1, 2]); // one node, which is a listpack
            }
            out.text(&listpack(texts));
            return (packed_type, out.0);
        }
        let has_pairs = matches!(self, Content::Hash(_) | Content::SortedSet(_));
        out.number(texts.len() as u64 / if has_pairs { 2 } else { 1 });
        for text in texts {
            out.text(text.as_bytes());
        }
        (plain_type, out.0)
    }

    pub(super) fn payload(&self, is_packed: bool) -> Vec<u8> {
        let (kind, value) = self.encode(is_packed);
        let mut payload = Payload::libraries(std::iter::empty::<&str>());
        payload.raw(&[kind]);
        payload.raw(&value);
        payload.end()
    }

    /// A file without a checksum.
    pub(super) fn rdb_file(&self, database: u8, key: &str, is_packed: bool) -> Vec<u8> {
        let (kind, value) = self.encode(is_packed);
        let mut out = Compressing([&b"REDIS0011\xfe"[..], &[database, kind]].concat());
        if kind != LIBRARY {
            out.text(key.as_bytes());
        }
        [&out.0[..], &value, &[0xff], &[0; 8]].concat()
    }

    pub(super) fn lines(&self, database: u8, key: &str) -> String {
        let line = |part: u8, kind: &str, value: String| {
            format!(
                "{{\"key\":\"{key}\",\"db\":{database},\"part\":{part},\"type\":\"{kind}\",\"value\":{value}}}\n"
            )
        };
        let object = |members: Words| format!("{{{}}}", members.join(","));
        let pairs = |texts: &Words, quote: &str| {
            object(texts.chunks(2).map(|pair| format!("\"{}\":{quote}{}{quote}", pair[0], pair[1])).collect())
        };
        match self {
            Content::String(text) => line(1, "string", format!("\"{text}\"")),
            Content::Library(code) => {
                format!(r#"{{"type":"library","value":"{}"}}"#, code.replace('\n', "\\n"))
            }
            Content::List(texts) => line(1, "list", json_array(texts)),
            Content::Set(texts) => line(1, "set", json_array(texts)),
            Content::Hash(texts) => line(1, "hash", pairs(texts, "\"")),
            Content::SortedSet(texts) => line(1, "zset", pairs(texts, "")),
            Content::Stream { values, group, consumer } => {
                let entries =
                    values.iter().zip(1..).map(|(value, ms)| format!(r#""{ms}-0":["f","{value}"]"#));
                line(1, "stream", object(entries.collect()))
                    + &line(2, "groups", format!(r#"{{"{group}":["0-0","","{consumer}","0"]}}"#))
            }
        }
    }
}

fn encode_stream(values: &[String], group: &str, consumer: &str) -> Vec<u8> {
    let mut out = Compressing(Vec::new());
    let count = values.len() as u64;
    out.number(count);
    for (value, ms) in values.iter().zip(1_u128..) {
        out.text(&(ms << 64).to_be_bytes());
        out.text(&listpack(&["1", "0", "1", "f", "0", "2", "0", "0", value.as_str(), "4"]));
    }
    // The length, the last ID, and the number of groups.
    for number in [count, count, 0, 1] {
        out.number(number);
    }
    out.text(group.as_bytes());
    // Its last ID, and the numbers of its pending entries and consumers.
    out.raw(&[0, 0, 0, 1]);
    out.text(consumer.as_bytes());
    // When it was seen, and the number of its pending entries.
    out.raw(&[0; 9]);
    out.0
}
