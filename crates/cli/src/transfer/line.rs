//! The JSON form of a part: one line, as `export` writes it and `import` reads it.
//!
//! ```json
//! {"key":"user:1","type":"hash","expires_at_ms":null,"value":{"name":"ann"}}
//! {"key_base64":"/w==","type":"list","expires_at_ms":1790000000000,"part":2,"value":["a","b"]}
//! ```
//!
//! The value of a stream is an object too: `{"5-0":["name","ann"]}`. So are its groups of
//! consumers, in a line of their own of the type `groups` (`super::groups` has the lists). A line
//! of the type `counters` ends a stream. A line of the type `expiries` says when fields of the hash
//! before it expire. A line of the type `library` has no key: its value is a function library.
//! `db` is left out for database 0. `"more":true` marks each line of a key but its last.
//!
//! Text is text. If the key is no UTF-8, it stands as base64 in a field of another name, and so
//! does the value: then all its keys and texts are base64. So no text can be taken for bytes.
//!
//! Scores are JSON numbers with all digits that they need, so a reader gets the same double. An
//! infinite one is text, because JSON has no number for it.

use super::{Content, Kind, Part, groups};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use client::Bytes;
use proto::commands::number::parse_u64;
use proto::score::Score;
use proto::stream_id::StreamId;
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

/// What a line has.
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
    serde_json::to_writer(&mut *out, &Written { part, more })
        .expect("memory takes all, and every name is text");
    out.push(b'\n');
}

struct Written<'a> {
    part: &'a Part,
    more: bool,
}

impl Serialize for Written<'_> {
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
            Content::Counters(_) => true,
            Content::Expiries(pairs) => pairs.iter().all(|(field, _)| is_text(field)),
            Content::List(elements) | Content::Set(elements) => elements.iter().all(is_text),
            Content::Hash(pairs) => pairs.iter().all(|(field, value)| is_text(field) && is_text(value)),
            Content::SortedSet(pairs) => pairs.iter().all(|(member, _)| is_text(member)),
            Content::Stream(entries) => entries.iter().flat_map(|(_, pieces)| pieces).all(is_text),
            Content::Groups(groups) => {
                groups.iter().all(|(name, flat)| is_text(name) && flat.iter().all(is_text))
            }
        };
        map.serialize_entry(if is_text { "value" } else { "value_base64" }, &Shown { content, is_text })?;
        map.end()
    }
}

struct Shown<'a> {
    content: &'a Content,
    is_text: bool,
}

impl Serialize for Shown<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let shown = |bytes| shown(bytes, self.is_text);
        match self.content {
            Content::String(value) => serializer.serialize_str(&shown(value)),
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
            Content::Groups(groups) => serializer.collect_map(
                groups.iter().map(|(name, flat)| (shown(name), flat.iter().map(shown).collect::<Vec<_>>())),
            ),
            Content::Counters(Counters { last, more }) => {
                let more = more.iter().flat_map(|(added, deleted)| [added.to_string(), deleted.to_string()]);
                serializer.collect_map(COUNTERS.into_iter().zip([last.to_string()].into_iter().chain(more)))
            }
            // An id is text in any case.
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

/// Reads a line without its end. The error says what to correct.
pub(crate) fn read(line: &[u8]) -> Result<Line, String> {
    read_marked(line).map(|(line, _)| line)
}

/// Like [`read`], and returns whether the line announces another one of the same key.
pub(crate) fn read_marked(line: &[u8]) -> Result<(Line, bool), String> {
    let read: Read = serde_json::from_slice(line).map_err(|error| {
        let told = error.to_string();
        // What is read is one line, so only the column has a meaning.
        let what = told.split(" at line ").next().unwrap_or_default();
        format!("this is no line of an export: {what}, at column {}", error.column())
    })?;
    let (value, is_text) = match (read.value, read.value_base64) {
        (Some(value), None) => (value, true),
        (None, Some(value)) => (value, false),
        _ => return Err("write the value as value or, in base64, as value_base64".to_owned()),
    };
    let key = match (read.key, read.key_base64, &value) {
        (None, None, Value::Text(source)) if read.kind == LIBRARY => {
            return Ok((Line::Library(bytes(source.clone(), is_text)?), false));
        }
        _ if read.kind == LIBRARY => {
            return Err("write a library without a key, and with its source code as the value".to_owned());
        }
        (Some(key), None, _) => bytes(key, true)?,
        (None, Some(key), _) => bytes(key, false)?,
        _ => return Err("write the key as key or, in base64, as key_base64".to_owned()),
    };
    let kind = Kind::named(&read.kind).ok_or_else(|| {
        let types = "string, list, set, hash, zset, stream, groups, counters, expiries or library";
        format!("{:?} is no type; write {types}", read.kind)
    })?;
    let number = read.part.unwrap_or(1);
    if number == 0 || number > 1 && kind == Kind::String {
        return Err("part counts the lines of one list, set, hash or zset, from 1".to_owned());
    }
    if number == 1 && kind == Kind::Expiries {
        return Err("expiries are a further part of a hash; write them behind it, with part".to_owned());
    }
    if read.expires_at_ms.is_some_and(|at| i64::try_from(at).is_err()) {
        return Err("expires_at_ms counts milliseconds since 1970, and this is too late".to_owned());
    }
    let content = content(kind, value, is_text)?;
    if content.len() == 0 {
        return Err(format!("no key holds an empty {}; leave the line out", kind.name()));
    }
    let (database, expires_at_ms) = (read.db.unwrap_or(0), read.expires_at_ms);
    Ok((Line::Part(Part { database, key, number, expires_at_ms, content, line: None }), read.more))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Read {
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
    /// The names and values of a stream's entry, in turns.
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
        f.write_str("text, an array of texts, or an object")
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
        (Kind::List, Value::Elements(elements)) => Content::List(all(elements)?),
        (Kind::Set, Value::Elements(elements)) => Content::Set(all(elements)?),
        (Kind::Hash, Value::Pairs(pairs)) => {
            let pair = |(field, value)| match value {
                Scalar::Text(value) => Ok((bytes(field)?, bytes(value)?)),
                Scalar::Number(_) | Scalar::Elements(_) => {
                    Err(format!("put quotes round the value of the field {field:?}"))
                }
            };
            Content::Hash(pairs.into_iter().map(pair).collect::<Result<_, _>>()?)
        }
        (Kind::SortedSet, Value::Pairs(pairs)) => {
            let pair = |(member, score)| {
                let score = match &score {
                    Scalar::Text(score) => Score::parse(score.as_bytes()),
                    Scalar::Number(score) => Score::new(*score),
                    Scalar::Elements(_) => None,
                };
                let score = score.ok_or_else(|| format!("the score of {member:?} is no number"))?;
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
                _ => {
                    Err(format!("write an entry of a stream as \"5-0\":[\"name\",\"value\"], not as {id:?}"))
                }
            };
            Content::Stream(pairs.into_iter().map(entry).collect::<Result<_, _>>()?)
        }
        (Kind::Groups, Value::Pairs(pairs)) => {
            let group = |(name, flat): (String, Scalar)| match flat {
                Scalar::Elements(flat) => {
                    let group = (bytes(name)?, all(flat)?);
                    match groups::parse(&group) {
                        Some(_) => Ok(group),
                        None => Err("the list of a group has no such form".to_owned()),
                    }
                }
                _ => Err("write a group as an array of texts".to_owned()),
            };
            Content::Groups(pairs.into_iter().map(group).collect::<Result<_, _>>()?)
        }
        (Kind::Counters, Value::Pairs(pairs)) => Content::Counters(counters(&pairs).ok_or_else(|| {
            let [last, added, deleted] = COUNTERS;
            format!("write counters as texts: {last}, and either both {added} and {deleted} or neither")
        })?),
        (Kind::Expiries, Value::Pairs(pairs)) => {
            let pair = |(field, time)| match time {
                Scalar::Number(at_ms @ 0.0..) => Ok((bytes(field)?, at_ms as u64)),
                _ => Err(format!("write the expiry of {field:?} as milliseconds since 1970")),
            };
            Content::Expiries(pairs.into_iter().map(pair).collect::<Result<_, _>>()?)
        }
        (Kind::String, _) => return Err("write the value of a string as text".to_owned()),
        (Kind::List | Kind::Set, _) => {
            return Err(format!("write the value of a {} as an array of texts", kind.name()));
        }
        (Kind::Hash | Kind::SortedSet | Kind::Stream | Kind::Groups | Kind::Counters | Kind::Expiries, _) => {
            return Err(format!("write the value of a {} as an object", kind.name()));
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
    STANDARD.decode(&text).map(Bytes::from).map_err(|error| format!("this is no base64: {error}"))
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
    fn every_type_has_a_form_that_is_imported_again() {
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
    fn databases_counters_and_libraries_have_a_form() {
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
    fn what_is_no_text_is_imported_from_base64_under_another_name() {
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
    fn scores_are_imported_to_the_last_digit() {
        let mut numbers =
            vec![0.1 + 0.2, 1e300, 5e-324, f64::MAX, f64::MIN_POSITIVE, 9_007_199_254_740_992.0, -1.1];
        // Doubles of every size; a quick reader of JSON gets about one in ten of them wrong.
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
    fn a_line_that_a_person_wrote_is_imported_too() {
        let line = r#"{ "type": "zset", "value": {"a": 1, "b": "2.5", "c": "-inf"}, "key": "z" }"#;
        let scored = [("a", 1.0), ("b", 2.5), ("c", f64::NEG_INFINITY)];
        let scored = scored.map(|(member, score)| (Bytes::from(member), Score::new(score).unwrap()));
        assert_eq!(read(line.as_bytes()), Ok(Line::Part(part(b"z", Content::SortedSet(scored.to_vec())))));
    }

    #[test]
    fn what_is_wrong_is_told_and_not_imported() {
        for (line, why) in [
            ("SET k v", "no line of an export"),
            (r#"{"key":"k","type":"string","value":"v""#, "at column 38"),
            (r#"{"key":"k","type":"string","value":"v","ttl":5}"#, "unknown field `ttl`"),
            (r#"{"key":"k","value":"v"}"#, "missing field `type`"),
            (r#"{"type":"string","value":"v"}"#, "write the key as key"),
            (r#"{"key":"k","type":"string"}"#, "write the value as value"),
            (r#"{"key":"k","type":"json","value":"v"}"#, "\"json\" is no type"),
            (r#"{"key":"k","type":"stream","value":{"5":["a"]}}"#, "write an entry"),
            (r#"{"key":"k","type":"string","value":["v"]}"#, "string as text"),
            (r#"{"key":"k","type":"set","value":{"v":"w"}}"#, "as an array"),
            (r#"{"key":"k","type":"hash","value":"v"}"#, "as an object"),
            (r#"{"key":"k","type":"hash","value":{"f":5}}"#, "put quotes"),
            (r#"{"key":"k","type":"zset","value":{"m":"high"}}"#, "the score of \"m\" is no number"),
            (r#"{"key":"k","type":"counters","value":{"entries-added":"1"}}"#, "write counters"),
            (r#"{"key":"k","type":"library","value":"v"}"#, "without a key"),
            (r#"{"key":"k","type":"list","value":[]}"#, "empty list"),
            (r#"{"key":"k","type":"list","part":0,"value":["a"]}"#, "from 1"),
            (r#"{"key":"k","type":"string","value_base64":"?"}"#, "no base64"),
            (r#"{"key":"k","type":"string","value":"v","expires_at_ms":9999999999999999999}"#, "too late"),
            (r#"{"key":"k","type":"string","value":"v","expires_at_ms":-5}"#, "no line of an export"),
        ] {
            let error = read(line.as_bytes()).expect_err(line);
            assert!(error.contains(why), "{line}: {error}");
        }
    }
}
