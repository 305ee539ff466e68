//! The JSON form of a part: one line, as `export` writes it and `import` reads it.
//!
//! ```json
//! {"key":"user:1","type":"hash","expires_at_ms":null,"value":{"name":"ann"}}
//! {"key_base64":"/w==","type":"list","expires_at_ms":1790000000000,"part":2,"value":["a","b"]}
//! ```
//!
//! The value of a stream is an object too: `{"5-0":["name","ann"]}`. So are its consumer groups, in
//! a separate line of type `groups` (`super::groups` describes the lists). A line of type
//! `counters` ends a stream. A line of type `expiries` has the field expiries of the preceding
//! hash. A line of type `ranges` has offsets of the preceding string with their bytes. A line of
//! type `library` has no key: its value is a function library. The value of a document,
//! whose type is `ReJSON-RL`, is a string with its JSON text. `db` is omitted for database 0.
//! `"more":true` marks each line of a key but its last.
//!
//! A key that is not UTF-8 is written as base64 in `key_base64`. Likewise for `value_base64`, in
//! which all keys and strings are base64. So text is never mistaken for encoded bytes.
//!
//! Scores are JSON numbers with enough digits to round-trip. An infinite score is a string, because
//! JSON has no number for it.

use super::{Content, Kind, Part, groups};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use proto::commands::number::parse_u64;
use proto::values::score::Score;
use proto::values::stream_id::StreamId;
use quartet_client::Bytes;
use rdb::Counters;
use serde::de::{Deserializer, MapAccess, SeqAccess, Visitor};
use serde::ser::{SerializeMap, Serializer};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::fmt;

/// The type of a line with a function library.
const LIBRARY: &str = "library";
/// The fields of a stream's counters, named as in `XINFO STREAM`.
const COUNTERS: [&str; 3] = ["last-generated-id", "entries-added", "max-deleted-entry-id"];

/// The content of a line.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Line {
    Part(Part),
    /// The source code of a function library.
    Library(Bytes),
}

/// Appends the source code of a function library as a line.
pub(crate) fn write_library(source: &Bytes, out: &mut Vec<u8>) {
    let name = if is_text(source) { "value" } else { "value_base64" };
    let value = serde_json::Value::from(shown(source, is_text(source)));
    out.extend(format!("{{\"type\":\"{LIBRARY}\",\"{name}\":{value}}}\n").bytes());
}

/// Appends a part as a line.
pub(crate) fn write(part: &Part, out: &mut Vec<u8>) {
    write_marked(part, false, out);
}

/// Appends a part as a line. `more`: another line of the same key follows.
pub(crate) fn write_marked(part: &Part, more: bool, out: &mut Vec<u8>) {
    serde_json::to_writer(&mut *out, &OutputLine { part, more })
        .expect("writing to memory cannot fail, and all keys are strings");
    out.push(b'\n');
}

struct OutputLine<'a> {
    part: &'a Part,
    more: bool,
}

impl Serialize for OutputLine<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Part { database, key, number, expires_at_ms, content, line: _ } = self.part;
        let mut map = serializer.serialize_map(None)?;
        let key_is_text = is_text(key);
        map.serialize_entry(if key_is_text { "key" } else { "key_base64" }, &*shown(key, key_is_text))?;
        if *database > 0 {
            map.serialize_entry("db", database)?;
        }
        map.serialize_entry("type", content.kind().name())?;
        map.serialize_entry("expires_at_ms", expires_at_ms)?;
        if *number > 1 {
            map.serialize_entry("part", number)?;
        }
        if self.more {
            map.serialize_entry("more", &true)?;
        }
        let is_text = match content {
            Content::String(value) => is_text(value),
            Content::Document(_) | Content::Counters(_) => true,
            Content::Ranges(ranges) => ranges.iter().all(|(_, bytes)| is_text(bytes) && !bytes.contains(&0)),
            Content::Expiries(pairs) => pairs.iter().all(|(field, _)| is_text(field)),
            Content::List(elements) | Content::Set(elements) => elements.iter().all(is_text),
            Content::Hash(pairs) => pairs.iter().all(|(field, value)| is_text(field) && is_text(value)),
            Content::SortedSet(pairs) => pairs.iter().all(|(member, _)| is_text(member)),
            Content::Stream(entries) => entries.iter().flat_map(|(_, pieces)| pieces).all(is_text),
            Content::Groups(groups) => {
                groups.iter().all(|(name, flat)| is_text(name) && flat.iter().all(is_text))
            }
        };
        map.serialize_entry(
            if is_text { "value" } else { "value_base64" },
            &OutputValue { content, is_text },
        )?;
        map.end()
    }
}

struct OutputValue<'a> {
    content: &'a Content,
    is_text: bool,
}

impl Serialize for OutputValue<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let shown = |bytes| shown(bytes, self.is_text);
        match self.content {
            Content::String(value) | Content::Document(value) => serializer.serialize_str(&shown(value)),
            Content::List(elements) | Content::Set(elements) => {
                serializer.collect_seq(elements.iter().map(shown))
            }
            Content::Hash(pairs) => {
                serializer.collect_map(pairs.iter().map(|(field, value)| (shown(field), shown(value))))
            }
            Content::SortedSet(pairs) => {
                serializer.collect_map(pairs.iter().map(|(member, score)| (shown(member), Number(*score))))
            }
            Content::Expiries(pairs) => {
                serializer.collect_map(pairs.iter().map(|(field, at_ms)| (shown(field), at_ms)))
            }
            Content::Ranges(ranges) => {
                serializer.collect_map(ranges.iter().map(|(offset, bytes)| (offset, shown(bytes))))
            }
            Content::Groups(groups) => serializer.collect_map(
                groups.iter().map(|(name, flat)| (shown(name), flat.iter().map(shown).collect::<Vec<_>>())),
            ),
            Content::Counters(Counters { last, more }) => {
                let more = more.iter().flat_map(|(added, deleted)| [added.to_string(), deleted.to_string()]);
                serializer.collect_map(COUNTERS.into_iter().zip([last.to_string()].into_iter().chain(more)))
            }
            // An ID is always text.
            Content::Stream(entries) => serializer.collect_map(entries.iter().map(|(id, pieces)| {
                (String::from_utf8_lossy(id), pieces.iter().map(shown).collect::<Vec<_>>())
            })),
        }
    }
}

struct Number(Score);

impl Serialize for Number {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0.get() {
            number if number.is_finite() => serializer.serialize_f64(number),
            _ => serializer.collect_str(&self.0),
        }
    }
}

fn is_text(bytes: &Bytes) -> bool {
    std::str::from_utf8(bytes).is_ok()
}

fn shown(bytes: &Bytes, is_text: bool) -> Cow<'_, str> {
    match std::str::from_utf8(bytes) {
        Ok(text) if is_text => Cow::Borrowed(text),
        _ => Cow::Owned(STANDARD.encode(bytes)),
    }
}

/// Parses a line without its ending. The error describes what to correct.
pub(crate) fn read(line: &[u8]) -> Result<Line, String> {
    read_marked(line).map(|(line, _)| line)
}

/// Like [`read`], and returns whether the line announces another one of the same key.
pub(crate) fn read_marked(line: &[u8]) -> Result<(Line, bool), String> {
    let read: InputLine = serde_json::from_slice(line).map_err(|error| {
        let message = error.to_string();
        // The input is one line, so only the column is meaningful.
        let what = message.split(" at line ").next().unwrap_or_default();
        format!("invalid export line: {what}, at column {}", error.column())
    })?;
    let (value, is_text) = match (read.value, read.value_base64) {
        (Some(value), None) => (value, true),
        (None, Some(value)) => (value, false),
        _ => return Err("expected exactly one of value and value_base64".to_owned()),
    };
    let key = match (read.key, read.key_base64, &value) {
        (None, None, Value::Text(source)) if read.kind == LIBRARY => {
            return Ok((Line::Library(bytes(source.clone(), is_text)?), false));
        }
        _ if read.kind == LIBRARY => {
            return Err("a library must have no key, and its source code as the value".to_owned());
        }
        (Some(key), None, _) => bytes(key, true)?,
        (None, Some(key), _) => bytes(key, false)?,
        _ => return Err("expected exactly one of key and key_base64".to_owned()),
    };
    let kind = Kind::named(&read.kind).ok_or_else(|| {
        let types =
            "string, list, set, hash, zset, stream, ReJSON-RL, groups, counters, expiries, ranges or library";
        format!("unknown type {:?}; expected {types}", read.kind)
    })?;
    let number = read.part.unwrap_or(1);
    if number == 0 || number > 1 && kind == Kind::String {
        return Err("part numbers start from 1, and a string continues with ranges".to_owned());
    }
    if number > 1 && kind == Kind::Document {
        return Err("a document has only one part".to_owned());
    }
    if number == 1 && kind == Kind::Expiries {
        return Err("expiries must follow their hash, with a part number above 1".to_owned());
    }
    if number == 1 && kind == Kind::Ranges {
        return Err("ranges must follow their string, with a part number above 1".to_owned());
    }
    if read.expires_at_ms.is_some_and(|at| i64::try_from(at).is_err()) {
        return Err("expires_at_ms is out of range; expected milliseconds since 1970".to_owned());
    }
    let content = content(kind, value, is_text)?;
    if content.len() == 0 {
        return Err(format!("an empty {} cannot be stored; remove the line", kind.name()));
    }
    let database = read.db.unwrap_or(0);
    let expires_at_ms = read.expires_at_ms;
    Ok((Line::Part(Part { database, key, number, expires_at_ms, content, line: None }), read.more))
}

/// Whether a line that cannot be parsed begins as `export` would begin another line of this key.
pub(crate) fn continues(line: &[u8], database: u64, key: &Bytes) -> bool {
    let name = if is_text(key) { "key" } else { "key_base64" };
    let mut start = format!("{{\"{name}\":{},", serde_json::Value::from(shown(key, is_text(key))));
    if database > 0 {
        start.push_str(&format!("\"db\":{database},"));
    }
    start.push_str("\"type\"");
    line.starts_with(start.as_bytes())
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct InputLine {
    key: Option<String>,
    key_base64: Option<String>,
    db: Option<u64>,
    #[serde(rename = "type")]
    kind: String,
    expires_at_ms: Option<u64>,
    part: Option<u64>,
    #[serde(default)]
    more: bool,
    value: Option<Value>,
    value_base64: Option<Value>,
}

/// A value whose type is not known yet, because its field may come first.
enum Value {
    Text(String),
    Elements(Vec<String>),
    Pairs(Vec<(String, Scalar)>),
}

/// The value of a field, or a score.
#[derive(Deserialize)]
#[serde(untagged)]
enum Scalar {
    Text(String),
    Number(f64),
    /// The alternating field names and values of a stream entry.
    Elements(Vec<String>),
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(AnyValue)
    }
}

struct AnyValue;

impl<'de> Visitor<'de> for AnyValue {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string, an array of strings, or an object")
    }

    fn visit_str<E>(self, text: &str) -> Result<Value, E> {
        Ok(Value::Text(text.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Value, A::Error> {
        let mut all = Vec::new();
        while let Some(element) = elements.next_element()? {
            all.push(element);
        }
        Ok(Value::Elements(all))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut pairs: A) -> Result<Value, A::Error> {
        let mut all = Vec::new();
        while let Some(pair) = pairs.next_entry()? {
            all.push(pair);
        }
        Ok(Value::Pairs(all))
    }
}

fn content(kind: Kind, value: Value, is_text: bool) -> Result<Content, String> {
    let bytes = |text| bytes(text, is_text);
    let all = |elements: Vec<String>| elements.into_iter().map(bytes).collect::<Result<Vec<_>, _>>();
    Ok(match (kind, value) {
        (Kind::String, Value::Text(value)) => Content::String(bytes(value)?),
        (Kind::Document, Value::Text(text)) => Content::of_document(&bytes(text)?)?,
        (Kind::List, Value::Elements(elements)) => Content::List(all(elements)?),
        (Kind::Set, Value::Elements(elements)) => Content::Set(all(elements)?),
        (Kind::Hash, Value::Pairs(pairs)) => {
            let pair = |(field, value)| match value {
                Scalar::Text(value) => Ok((bytes(field)?, bytes(value)?)),
                Scalar::Number(_) | Scalar::Elements(_) => {
                    Err(format!("the value of field {field:?} must be a string"))
                }
            };
            Content::Hash(pairs.into_iter().map(pair).collect::<Result<_, _>>()?)
        }
        (Kind::Ranges, Value::Pairs(pairs)) => {
            let range = |(offset, value): (String, Scalar)| match (offset.parse(), value) {
                (Ok(offset), Scalar::Text(value)) => Ok((offset, bytes(value)?)),
                _ => Err(format!("the range {offset:?} must be an offset with a string")),
            };
            Content::Ranges(pairs.into_iter().map(range).collect::<Result<_, _>>()?)
        }
        (Kind::SortedSet, Value::Pairs(pairs)) => {
            let pair = |(member, score)| {
                let score = match &score {
                    Scalar::Text(score) => Score::parse(score.as_bytes()),
                    Scalar::Number(score) => Score::new(*score),
                    Scalar::Elements(_) => None,
                };
                let score = score.ok_or_else(|| format!("the score of {member:?} is not a number"))?;
                Ok((bytes(member)?, score))
            };
            Content::SortedSet(pairs.into_iter().map(pair).collect::<Result<_, String>>()?)
        }
        (Kind::Stream, Value::Pairs(pairs)) => {
            let entry = |(id, pieces): (String, Scalar)| match pieces {
                Scalar::Elements(pieces)
                    if StreamId::parse(id.as_bytes(), 0).is_some()
                        && !pieces.is_empty()
                        && pieces.len().is_multiple_of(2) =>
                {
                    Ok((Bytes::from(id), all(pieces)?))
                }
                _ => Err(format!("invalid stream entry {id:?}; expected \"5-0\":[\"name\",\"value\"]")),
            };
            Content::Stream(pairs.into_iter().map(entry).collect::<Result<_, _>>()?)
        }
        (Kind::Groups, Value::Pairs(pairs)) => {
            let group = |(name, flat): (String, Scalar)| match flat {
                Scalar::Elements(flat) => {
                    let group = (bytes(name)?, all(flat)?);
                    match groups::parse(&group) {
                        Some(_) => Ok(group),
                        None => Err("malformed consumer group list".to_owned()),
                    }
                }
                _ => Err("a consumer group must be an array of strings".to_owned()),
            };
            Content::Groups(pairs.into_iter().map(group).collect::<Result<_, _>>()?)
        }
        (Kind::Counters, Value::Pairs(pairs)) => Content::Counters(counters(&pairs).ok_or_else(|| {
            let [last, added, deleted] = COUNTERS;
            format!("counters must be strings: {last}, and either both {added} and {deleted} or neither")
        })?),
        (Kind::Expiries, Value::Pairs(pairs)) => {
            let pair = |(field, time)| match time {
                Scalar::Number(at_ms @ 0.0..) => Ok((bytes(field)?, at_ms as u64)),
                _ => Err(format!("the expiry of {field:?} must be in milliseconds since 1970")),
            };
            Content::Expiries(pairs.into_iter().map(pair).collect::<Result<_, _>>()?)
        }
        (Kind::String, _) => return Err("the value of a string key must be a string".to_owned()),
        (Kind::Document, _) => {
            return Err("the value of a document must be a string with its JSON text".to_owned());
        }
        (Kind::List | Kind::Set, _) => {
            return Err(format!("the value of a {} must be an array of strings", kind.name()));
        }
        (
            Kind::Hash
            | Kind::SortedSet
            | Kind::Stream
            | Kind::Groups
            | Kind::Counters
            | Kind::Expiries
            | Kind::Ranges,
            _,
        ) => {
            return Err(format!("the value of a {} must be an object", kind.name()));
        }
    })
}

fn counters(pairs: &[(String, Scalar)]) -> Option<Counters> {
    let [last, added, deleted] = COUNTERS.map(|wanted| match pairs.iter().find(|(name, _)| name == wanted) {
        Some((_, Scalar::Text(text))) => Some(text.as_bytes()),
        _ => None,
    });
    let more = match pairs.len() {
        1 => None,
        3 => Some((parse_u64(added?)?, StreamId::parse(deleted?, 0)?)),
        _ => return None,
    };
    Some(Counters { last: StreamId::parse(last?, 0)?, more })
}

fn bytes(text: String, is_text: bool) -> Result<Bytes, String> {
    if is_text {
        return Ok(Bytes::from(text));
    }
    STANDARD.decode(&text).map(Bytes::from).map_err(|error| format!("invalid base64: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(key: &'static [u8], content: Content) -> Part {
        Part {
            database: 0,
            key: Bytes::from_static(key),
            number: 1,
            expires_at_ms: None,
            content,
            line: None,
        }
    }

    #[track_caller]
    fn is_written_as(part: &Part, line: &str) {
        let mut out = Vec::new();
        write(part, &mut out);
        assert_eq!(String::from_utf8(out).unwrap(), format!("{line}\n"));
        assert_eq!(read(line.as_bytes()), Ok(Line::Part(part.clone())));
    }

    fn all(words: &[&'static [u8]]) -> Vec<Bytes> {
        words.iter().map(|word| Bytes::from_static(word)).collect()
    }

    #[test]
    fn every_type_round_trips() {
        is_written_as(
            &Part { expires_at_ms: Some(7), ..part("grüße".as_bytes(), Content::String("a\n\"\0".into())) },
            r#"{"key":"grüße","type":"string","expires_at_ms":7,"value":"a\n\"\u0000"}"#,
        );
        is_written_as(
            &Part { number: 3, ..part(b"l", Content::List(all(&[b"b", b"a", b"b"]))) },
            r#"{"key":"l","type":"list","expires_at_ms":null,"part":3,"value":["b","a","b"]}"#,
        );
        is_written_as(
            &part(b"h", Content::Hash(vec![("f".into(), "1".into())])),
            r#"{"key":"h","type":"hash","expires_at_ms":null,"value":{"f":"1"}}"#,
        );
    }

    #[test]
    fn databases_counters_and_libraries_round_trip() {
        let id = |ms| StreamId { ms, number: 1 };
        let counters = |more| Content::Counters(Counters { last: id(9), more });
        is_written_as(
            &Part { database: 3, ..part(b"s", counters(Some((4, id(2))))) },
            r#"{"key":"s","db":3,"type":"counters","expires_at_ms":null,"value":{"last-generated-id":"9-1","entries-added":"4","max-deleted-entry-id":"2-1"}}"#,
        );
        is_written_as(
            &part(b"s", counters(None)),
            r#"{"key":"s","type":"counters","expires_at_ms":null,"value":{"last-generated-id":"9-1"}}"#,
        );
        for source in all(&[b"#!lua name=l\n\"", b"\xff"]) {
            let mut line = Vec::new();
            write_library(&source, &mut line);
            assert_eq!(read(&line), Ok(Line::Library(source)));
        }
    }

    #[test]
    fn binary_data_round_trips_as_base64() {
        is_written_as(
            &part(b"\xff", Content::String("text".into())),
            r#"{"key_base64":"/w==","type":"string","expires_at_ms":null,"value":"text"}"#,
        );
        is_written_as(
            &part(b"s", Content::Set(all(&[b"text", b"\xff"]))),
            r#"{"key":"s","type":"set","expires_at_ms":null,"value_base64":["dGV4dA==","/w=="]}"#,
        );
        is_written_as(
            &part(b"z", Content::SortedSet(vec![(Bytes::from_static(b"\xff"), Score::new(-1.5).unwrap())])),
            r#"{"key":"z","type":"zset","expires_at_ms":null,"value_base64":{"/w==":-1.5}}"#,
        );
    }

    #[test]
    fn scores_round_trip_exactly() {
        let mut numbers =
            vec![0.1 + 0.2, 1e300, 5e-324, f64::MAX, f64::MIN_POSITIVE, 9_007_199_254_740_992.0, -1.1];
        // Doubles of every magnitude; a fast JSON parser gets about one in ten of them wrong.
        numbers.extend(
            (0..2_000u64).map(|round| {
                f64::from_bits(round.wrapping_mul(0x9e37_79b9_7f4a_7c15) & 0x7fdf_ffff_ffff_ffff)
            }),
        );
        numbers.extend([f64::INFINITY, f64::NEG_INFINITY]);
        let scored = numbers.iter().enumerate();
        let scored = scored.map(|(at, &number)| (Bytes::from(at.to_string()), Score::new(number).unwrap()));
        let part = part(b"z", Content::SortedSet(scored.collect()));
        let mut line = Vec::new();
        write(&part, &mut line);
        assert_eq!(read(&line), Ok(Line::Part(part)));
    }

    #[test]
    fn accepts_spaces_and_any_field_order() {
        let line = r#"{ "type": "zset", "value": {"a": 1, "b": "2.5", "c": "-inf"}, "key": "z" }"#;
        let scored = [("a", 1.0), ("b", 2.5), ("c", f64::NEG_INFINITY)];
        let scored = scored.map(|(member, score)| (Bytes::from(member), Score::new(score).unwrap()));
        assert_eq!(read(line.as_bytes()), Ok(Line::Part(part(b"z", Content::SortedSet(scored.to_vec())))));
    }

    #[test]
    fn invalid_lines_are_rejected_with_a_reason() {
        for (line, why) in [
            ("SET k v", "invalid export line"),
            (r#"{"key":"k","type":"string","value":"v""#, "at column 38"),
            (r#"{"key":"k","type":"string","value":"v","ttl":5}"#, "unknown field `ttl`"),
            (r#"{"key":"k","value":"v"}"#, "missing field `type`"),
            (r#"{"type":"string","value":"v"}"#, "one of key and key_base64"),
            (r#"{"key":"k","type":"string"}"#, "one of value and value_base64"),
            (r#"{"key":"k","type":"json","value":"v"}"#, "unknown type \"json\""),
            (r#"{"key":"k","type":"stream","value":{"5":["a"]}}"#, "invalid stream entry"),
            (r#"{"key":"k","type":"string","value":["v"]}"#, "string key must be a string"),
            (r#"{"key":"k","type":"set","value":{"v":"w"}}"#, "must be an array"),
            (r#"{"key":"k","type":"hash","value":"v"}"#, "must be an object"),
            (r#"{"key":"k","type":"hash","value":{"f":5}}"#, "field \"f\" must be a string"),
            (r#"{"key":"k","type":"zset","value":{"m":"high"}}"#, "the score of \"m\" is not a number"),
            (r#"{"key":"k","type":"counters","value":{"entries-added":"1"}}"#, "counters must be strings"),
            (r#"{"key":"k","type":"library","value":"v"}"#, "must have no key"),
            (r#"{"key":"k","type":"list","value":[]}"#, "empty list"),
            (r#"{"key":"k","type":"list","part":0,"value":["a"]}"#, "from 1"),
            (r#"{"key":"k","type":"string","value_base64":"?"}"#, "invalid base64"),
            (
                r#"{"key":"k","type":"string","value":"v","expires_at_ms":9999999999999999999}"#,
                "out of range",
            ),
            (r#"{"key":"k","type":"string","value":"v","expires_at_ms":-5}"#, "invalid export line"),
        ] {
            let error = read(line.as_bytes()).expect_err(line);
            assert!(error.contains(why), "{line}: {error}");
        }
    }
}
