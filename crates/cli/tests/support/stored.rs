//! The files in `tests/stored`, which earlier releases have written.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher};
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

/// The data directories, backup, archive and export of a cluster of release 4c70e215.
pub(crate) const WEAK_ARCHIVE: &str = "weak-4c70e215.tar.gz";
/// The data directories, backup, archive and export of a cluster of release 8c176bfe.
pub(crate) const PARTS_ARCHIVE: &str = "weak-8c176bfe.tar.gz";
/// The data directories, backup, archive and export of a cluster of release 8c176bfe, with values
/// above 8 MiB.
pub(crate) const LARGE_ARCHIVE: &str = "large-8c176bfe.tar.gz";

pub(crate) fn unpack(archive: &str) -> TempDir {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored").join(archive);
    let unpacked = Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(dir.path()).status();
    assert!(unpacked.expect("tar runs").success());
    dir
}

/// The keys and libraries of an export, sorted, with one line for each type of a key's parts.
/// Releases divide a value differently, and order a set differently. Delivery times are left out,
/// because earlier releases compute them from idle times.
pub(crate) fn comparable(lines: &str) -> Vec<String> {
    let mut joined: BTreeMap<String, Value> = BTreeMap::new();
    for line in lines.lines() {
        let mut line: Value = serde_json::from_str(line).expect("JSON");
        if line["type"] == "begin" || line["type"] == "end" {
            continue;
        }
        if line["type"] == "groups" {
            hide_delivery_times(&mut line);
        } else if line["type"] == "ranges" {
            encode_ranges(&mut line);
        }
        let fields = line.as_object_mut().expect("an object");
        fields.remove("more");
        fields.remove("part");
        let name = if fields.contains_key("value") { "value" } else { "value_base64" };
        let value = fields[name].take();
        // A library has no key, so its source code tells it from the others.
        let identity = format!("{line} {}", if line["type"] == "library" { &value } else { &Value::Null });
        match (&mut joined.entry(identity).or_insert(line)[name], value) {
            (Value::Array(all), Value::Array(more)) => all.extend(more),
            (Value::Object(all), Value::Object(more)) => all.extend(more),
            (first @ Value::Null, value) => *first = value,
            (_, value) => panic!("a key is exported twice: {value}"),
        }
    }
    let text = |mut line: Value| {
        if line["type"] == "ranges" {
            join_ranges(&mut line);
        } else if line["type"] == "set" {
            for members in
                line.as_object_mut().expect("an object").values_mut().filter_map(Value::as_array_mut)
            {
                members.sort_by_key(Value::to_string);
            }
        }
        line.to_string()
    };
    let mut lines: Vec<String> = joined.into_values().map(text).collect();
    lines.sort();
    lines
}

fn hide_delivery_times(line: &mut Value) {
    for list in line["value"].as_object_mut().expect("groups").values_mut() {
        let list = list.as_array_mut().expect("a list");
        // A time follows each ID but the first. No name has a dash.
        for at in 2..list.len() {
            if list[at].as_str().is_some_and(|word| word.contains('-')) {
                list[at + 1] = "time".into();
            }
        }
    }
}

/// Gives a line of ranges the form with base64, if it has text.
fn encode_ranges(line: &mut Value) {
    let Some(mut ranges) = line.as_object_mut().expect("an object").remove("value") else { return };
    for text in ranges.as_object_mut().expect("ranges").values_mut() {
        *text = STANDARD.encode(text.as_str().expect("a string")).into();
    }
    line["value_base64"] = ranges;
}

/// Replaces all ranges of a string with a hash of that string.
fn join_ranges(line: &mut Value) {
    let mut string = Vec::new();
    for (offset, text) in line["value_base64"].as_object().expect("ranges") {
        let offset: usize = offset.parse().expect("an offset");
        let bytes = STANDARD.decode(text.as_str().expect("a string")).expect("base64");
        if string.len() < offset + bytes.len() {
            let mut longer = vec![0; offset + bytes.len()];
            longer[..string.len()].copy_from_slice(&string);
            string = longer;
        }
        // The range that gives the string its length is a zero, which hides no other range.
        if bytes != [0] {
            string[offset..][..bytes.len()].copy_from_slice(&bytes);
        }
    }
    let mut hasher = DefaultHasher::new();
    hasher.write(&string);
    line["value_base64"] = format!("{} bytes, {:x}", string.len(), hasher.finish()).into();
    line.as_object_mut().expect("an object").insert("type".to_owned(), "joined ranges".into());
}
