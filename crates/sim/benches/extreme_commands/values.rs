//! The stored values that the commands meet: for each type, the shapes that are expensive to use.

use crate::{Argv, Purpose};
use datatypes::limits::MAX_JSON_MATCHES;
use proto::commands::Row;
use proto::limits::MAX_VALUE_BYTES;

/// The elements of a large collection.
pub(crate) const ELEMENTS: usize = 4_096;
/// The size of a large string, element or document.
const BYTES: usize = 128 * 1024;

/// A value, with the commands that build it in the key `sample:NAME`.
pub(crate) struct Sample {
    pub(crate) name: &'static str,
    /// The groups of the commands that use it. Those for keys of any type do too, unless `only`
    /// follows.
    groups: &'static str,
    pub(crate) commands: Vec<Argv>,
}

impl Sample {
    pub(crate) fn fits(&self, row: &Row) -> bool {
        let is_typed = "string bitmap hyperloglog hash list set sorted-set geo stream json";
        let has = |groups: &str| groups.split(' ').any(|group| group == row.group);
        has(self.groups) || !has(is_typed) && !self.groups.ends_with(" only")
    }
}

/// `@` in a line stands for the key.
fn sample(name: &'static str, groups: &'static str, lines: &[String]) -> Sample {
    let word = |word: &str| if word == "@" { format!("sample:{name}") } else { word.to_owned() }.into();
    let commands = lines.iter().map(|line| line.split(' ').map(word).collect()).collect();
    Sample { name, groups, commands }
}

/// The text for each number from 1 on, which replaces `#`.
fn each(count: usize, text: &str) -> impl Iterator<Item = String> {
    (1..=count).map(move |number| text.replace('#', &number.to_string()))
}

fn joined(count: usize, text: &str, separator: &str) -> String {
    each(count, text).collect::<Vec<_>>().join(separator)
}

pub(crate) fn samples(purpose: Purpose) -> Vec<Sample> {
    let long = "a".repeat(BYTES);
    let many = |start: &str, element: &str| format!("{start} {}", joined(ELEMENTS, element, " "));
    let delivered = ["XGROUP CREATE @ g 0".to_owned(), "XREADGROUP GROUP g c STREAMS @ >".to_owned()];
    let entries = |count| each(count, "XADD @ #-0 f v").chain(delivered.clone());
    let readers =
        each(ELEMENTS / 8, "XGROUP CREATE @ g# 0").chain(each(ELEMENTS / 8, "XGROUP CREATECONSUMER @ g c#"));
    let mut samples = vec![
        sample("text", "string bitmap", &[format!("SET @ {long}")]),
        sample("short-text", "string", &[format!("SET @ {}", &long[..1_000])]),
        sample("number", "string", &["SET @ 1".to_owned()]),
        sample("ones", "string bitmap", &[format!("SETRANGE @ 0 {long}"), "BITOP NOT @ @".to_owned()]),
        sample("zeros", "string bitmap", &[format!("SETBIT @ {} 1", 8 * BYTES)]),
        sample("sketch", "hyperloglog", &[many("PFADD @", "#")]),
        sample("fields", "hash", &[many("HSET @", "m# 1")]),
        sample("expiring-fields", "hash", &[many(&format!("HSETEX @ EX 9000000 FIELDS {ELEMENTS}"), "m# 1")]),
        sample("long-field", "hash", &[format!("HSET @ m1 {long} {long} 1")]),
        sample("numbers", "list", &[many("RPUSH @", "#")]),
        sample("equal-elements", "list", &[many("RPUSH @", "m1")]),
        sample("long-element", "list", &[format!("RPUSH @ {long} m1")]),
        sample("members", "set", &[many("SADD @", "m#")]),
        sample("long-member", "set", &[format!("SADD @ {long} m1")]),
        sample("scores", "sorted-set", &[many("ZADD @", "# m#")]),
        sample("equal-scores", "sorted-set", &[many("ZADD @", "1 m#")]),
        sample("long-scored-member", "sorted-set", &[format!("ZADD @ 1 {long} 2 m1")]),
        sample("places", "geo", &[many("GEOADD @", "1 1.000# m#")]),
        sample("pending-entries", "stream", &entries(ELEMENTS).collect::<Vec<_>>()),
        sample("readers", "stream", &entries(8).chain(readers).collect::<Vec<_>>()),
        sample("long-entry", "stream", &[format!("XADD @ 1-0 f {long}"), delivered[0].clone()]),
    ];
    samples.extend(documents(purpose));
    samples
}

/// The memory of a path's matches has a fixed limit, which suits the largest document. So memory is
/// measured on documents that have few values, or the largest size.
fn documents(purpose: Purpose) -> Vec<Sample> {
    let document = |name, groups, text: String| sample(name, groups, &[format!("JSON.SET @ $ {text}")]);
    let nested =
        |open: &str, inside: &str, close: &str| format!("{}{inside}{}", open.repeat(120), close.repeat(120));
    let string = |bytes| format!(r#""{}""#, "a".repeat(bytes));
    if purpose == Purpose::Memory {
        let ones = "1,".repeat(MAX_JSON_MATCHES - 1);
        return vec![
            document("few-values", "json", format!(r#"{{"a":[1,true,"x"],"b":{}}}"#, string(BYTES))),
            document("nested-string", "json", nested("[", &string(BYTES), "]")),
            document(
                "largest",
                "json only",
                format!("[{ones}{}]", string(MAX_VALUE_BYTES - ones.len() - BYTES)),
            ),
        ];
    }
    let numbers = format!("[{}]", joined(BYTES / 16, "#", ","));
    vec![
        document("array", "json", format!("[{}]", joined(BYTES / 8, "1", ","))),
        document("records", "json", format!("[{}]", joined(ELEMENTS, r#"{"a":[#],"b":"x","c":true}"#, ","))),
        document(
            "object",
            "json",
            format!(r#"{{{},"a":{}}}"#, joined(ELEMENTS, r#""m#":"b""#, ","), string(BYTES)),
        ),
        document("nested-arrays", "json", nested("[", &numbers, "]")),
        document("nested-objects", "json", nested(r#"{"a":"#, &numbers, "}")),
    ]
}

/// Keys for the commands that list them, and a script and a function to call.
pub(crate) fn surroundings() -> Vec<Argv> {
    let words = |words: &[&str]| words.iter().map(|word| (*word).to_owned().into()).collect();
    let keys = format!("MSET {}", joined(ELEMENTS, "m# 1", " "));
    let library = "#!lua name=library\n\
        redis.register_function{function_name='f', callback=function() return 1 end, flags={'no-writes'}}";
    vec![
        words(&keys.split(' ').collect::<Vec<_>>()),
        words(&["SCRIPT", "LOAD", "return 1"]),
        words(&["FUNCTION", "LOAD", "REPLACE", library]),
    ]
}
