//! `conflicts --all`: merges the conflict files of all nodes, and prints each record once.
//!
//! Each replica of a shard has its own copy of a record, and may lack those from a time when it was
//! down. So the records are sorted by the time of their resolution. A long list waits in an unnamed
//! temporary file meanwhile, because the nodes' files can be larger than this machine's memory.
//!
//! If a node cannot be read, the others' records are still printed, and the command fails.

use super::conflicts::winner;
use crate::arguments::Conflicts;
use base64::Engine;
use console::connect::{self, http};
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use console::terminal::time::utc;
use percent_encoding::{NON_ALPHANUMERIC, percent_encode};
use proto::hlc::Timestamp;
use proto::request::superseded::SupersededBy;
use proto::status::{NodeStatus, Status};
use proto::values::printable::escape;
use quartet_client::Connector;
use serde::Deserialize;
use serde_json::Value;
use std::collections::HashSet;
use std::fmt::Write as _;
use std::io::{Read, Seek, SeekFrom, Write};
use std::os::unix::ffi::OsStrExt;
use tempfile::SpooledTempFile;

/// A list of up to this size needs no temporary file.
const MAX_LIST_IN_MEMORY_BYTES: usize = 16 * 1024 * 1024;

/// A response of `/admin/conflicts`.
#[derive(Deserialize)]
struct Page {
    cluster: String,
    node: u64,
    records: Vec<Value>,
    hidden: u64,
    errors: Vec<String>,
    has_dropped: bool,
    cursor: Option<String>,
}

pub(crate) fn run(arguments: &Conflicts) -> Result<Exit, Failure> {
    let view = connect::status(&arguments.access)?;
    let connector = connect::connector(&arguments.access)?;
    let file = SpooledTempFile::new(MAX_LIST_IN_MEMORY_BYTES);
    let mut merged = Merged { file, len_bytes: 0, ids: HashSet::new(), places: Vec::new() };
    let mut is_complete = true;
    let is_gone =
        |node: &NodeStatus| node.state != "up" && (node.leaving == "removed" || node.replaced_by.is_some());
    for node in view.nodes.iter().filter(|node| !is_gone(node)) {
        for why in read_node(arguments, &view, node, &connector, &mut merged)? {
            output::eprint(format_args!("cannot read all records of node {}: {why}", node.id));
            is_complete = false;
        }
    }
    if merged.places.is_empty() && is_complete {
        output::eprint(format_args!("no conflict records were found"));
    }
    merged.print()?;
    if is_complete {
        Ok(Exit::Done)
    } else {
        Err(Failure::new(Exit::Unreachable, "the list may be incomplete"))
    }
}

/// Adds a node's records. Returns what could not be read.
fn read_node(
    arguments: &Conflicts,
    view: &Status,
    node: &NodeStatus,
    connector: &Connector,
    merged: &mut Merged,
) -> Result<Vec<String>, Failure> {
    let encoded = |bytes: &[u8]| percent_encode(bytes, NON_ALPHANUMERIC).to_string();
    let mut first = format!("/admin/conflicts?routine={}", !arguments.skip_routine);
    first.extend(arguments.key.as_ref().map(|key| format!("&key={}", encoded(key.as_bytes()))));
    first.extend(arguments.db.map(|db| format!("&db={db}")));
    let mut next = Some(first.clone());
    let mut errors = Vec::new();
    let mut hidden = 0;
    let mut has_dropped = false;
    while let Some(path) = next.take() {
        match http::get::<Page>(&node.http, &path, connector, arguments.access.deadline) {
            Ok(page) if (&page.cluster, page.node) == (&view.cluster, node.id) => {
                page.records.iter().try_for_each(|record| merged.add(record, arguments.json))?;
                errors.extend(page.errors);
                hidden += page.hidden;
                has_dropped = page.has_dropped;
                next = page.cursor.map(|cursor| format!("{first}&cursor={}", encoded(cursor.as_bytes())));
            }
            Ok(_) => errors.push(format!("{} leads to another node", node.http)),
            Err(why) => errors.push(why),
        }
    }
    if hidden > 0 {
        output::eprint(format_args!(
            "warning: this user may not read {hidden} of the records of node {}",
            node.id
        ));
    }
    if has_dropped {
        output::eprint(format_args!("warning: node {} has dropped records for lack of room", node.id));
    }
    Ok(errors)
}

/// The distinct records so far, as they will be printed.
struct Merged {
    file: SpooledTempFile,
    len_bytes: u64,
    ids: HashSet<String>,
    /// When each was resolved, and its offset and length in the file.
    places: Vec<(Timestamp, u64, usize)>,
}

impl Merged {
    fn add(&mut self, record: &Value, as_json: bool) -> Result<(), Failure> {
        let invalid =
            || Failure::bad_input("a node sent an invalid record; use the same version as the cluster");
        if self.ids.insert(record["id"].as_str().ok_or_else(invalid)?.to_owned()) {
            let text =
                if as_json { record.to_string() } else { formatted(record).ok_or_else(invalid)? } + "\n";
            self.file.write_all(text.as_bytes()).map_err(|error| Failure::temporary_file(&error))?;
            self.places.push((time(&record["decided"]).ok_or_else(invalid)?, self.len_bytes, text.len()));
            self.len_bytes += text.len() as u64;
        }
        Ok(())
    }

    fn print(mut self) -> Result<(), Failure> {
        self.places.sort_unstable();
        self.places.iter().try_for_each(|&(_, offset, len_bytes)| {
            let mut lines = vec![0; len_bytes];
            let read = self.file.seek(SeekFrom::Start(offset)).and_then(|_| self.file.read_exact(&mut lines));
            read.map_err(|error| Failure::temporary_file(&error))?;
            // Text has no control characters, so this prints it unchanged.
            output::print_json_lines(&lines)
        })
    }
}

fn time(value: &Value) -> Option<Timestamp> {
    value.as_str()?.parse().ok().map(Timestamp)
}

/// A record's commands, one on each line, and then its indented details.
fn formatted(record: &Value) -> Option<String> {
    let mut text = String::new();
    for command in record["commands"].as_array()? {
        let words = command.as_array()?.iter().map(|word| Some(quoted(&bytes_of(word)?)));
        text += &(words.collect::<Option<Vec<_>>>()?.join(" ") + "\n");
    }
    let (reason, cause) = match record["reason"].as_str()? {
        "superseded" => ("superseded", format!("by {}", winner(&superseded_by(&record["superseded_by"])?))),
        "expired" => ("expired", "together with its value".to_owned()),
        "duplicate" => ("duplicate", "of an earlier attempt with its request ID".to_owned()),
        "late expiry" => {
            ("removed", "by the write's expiry, although this value had changed after that time".to_owned())
        }
        "not restored" => (
            "lost",
            "although the write had renewed this value: the key had expired, or was deleted or replaced"
                .to_owned(),
        ),
        other => (other, String::new()),
    };
    let accepted = utc(time(&record["taken"])?);
    let resolved = utc(time(&record["decided"])?);
    let details = [
        format!("  database    {}", record["db"]),
        format!("  accepted    {accepted} as {}", record["operation"].as_str()?),
        format!("  {reason:11} {resolved} {cause}"),
    ];
    Some(text + &details.map(|line| escape(&line).into_owned()).join("\n"))
}

fn superseded_by(by: &Value) -> Option<SupersededBy> {
    Some(match by["what"].as_str()? {
        "strong write" => SupersededBy::StrongWrite { at: time(&by["at"])? },
        "newer write" => {
            SupersededBy::NewerWrite { operation: by["operation"].as_str()?.to_owned(), at: time(&by["at"])? }
        }
        "floor" => SupersededBy::Floor { at: time(&by["at"])? },
        "value" => SupersededBy::Value,
        "expiry" => SupersededBy::Expiry,
        "request id" => SupersededBy::RequestId,
        _ => return None,
    })
}

fn bytes_of(word: &Value) -> Option<Vec<u8>> {
    match word["base64"].as_str() {
        Some(encoded) => base64::engine::general_purpose::STANDARD.decode(encoded).ok(),
        None => word["text"].as_str().map(Vec::from),
    }
}

/// An argument as `redis-cli` reads it from its input.
fn quoted(word: &[u8]) -> String {
    if !word.is_empty() && word.iter().all(|byte| byte.is_ascii_alphanumeric() || b"-_.:/".contains(byte)) {
        return String::from_utf8_lossy(word).into_owned();
    }
    let mut text = String::from('"');
    for chunk in word.utf8_chunks() {
        text += &escape(&chunk.valid().replace('\\', "\\\\").replace('"', "\\\""));
        for byte in chunk.invalid() {
            write!(text, "\\x{byte:02x}").expect("writing to a string cannot fail");
        }
    }
    text + "\""
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_are_quoted_without_loss() {
        assert_eq!([&b"cart:7"[..], b"", b"a b"].map(quoted), ["cart:7", r#""""#, r#""a b""#]);
        assert_eq!(quoted(b"\xc3\xa9\\n\n\"\x1b\xff"), r#""é\\n\n\"\x1b\xff""#);
    }
}
