//! `get` of one key that holds a collection or a JSON document. It prints a line for each element.

use crate::data::executor::Executor;
use crate::data::keys::Format;
use console::terminal::exit::Failure;
use console::terminal::output;
use quartet_client::core::Command;
use quartet_client::{Bytes, Reply};

/// Prints the collection at a key. Returns `false` if the key holds none.
pub(super) fn print(executor: &Executor, key: &[u8], format: Format) -> Result<bool, Failure> {
    let command = |name: &str, rest: &[&str]| {
        let words = [name.as_bytes(), key].into_iter().chain(rest.iter().map(|word| word.as_bytes()));
        Command::from_words(words.map(Bytes::copy_from_slice).collect())
    };
    let read = |name: &str, rest: &[&str]| executor.perform(command(name, rest)).map(|answer| answer.reply);
    // `--meta` describes only the read of the elements.
    let kind = executor.client.perform(command("TYPE", &[])?)?.reply;
    let (rows, width) = match cells(kind).first().map(|name| &name[..]) {
        Some(b"hash") => (read("HGETALL", &[])?, Some(2)),
        Some(b"list") => (read("LRANGE", &["0", "-1"])?, Some(1)),
        Some(b"set") => (read("SMEMBERS", &[])?, Some(1)),
        Some(b"zset") => (read("ZRANGE", &["0", "-1", "WITHSCORES"])?, Some(2)),
        Some(b"stream") => (read("XRANGE", &["-", "+"])?, None),
        Some(name) if name == proto::values::json::TYPE_NAME.as_bytes() => (read("JSON.GET", &[])?, Some(1)),
        _ => return Ok(false),
    };
    let mut out = Vec::new();
    match (rows, width) {
        (rows, Some(width)) => {
            for row in cells(rows).chunks(width) {
                format.add_row(row, &mut out);
            }
        }
        (Reply::Array(entries), None) => {
            for entry in entries {
                format.add_row(&cells(entry), &mut out);
            }
        }
        (_, None) => return Ok(false),
    }
    output::print_bytes(&out).map(|()| true)
}

/// The strings and numbers within a reply, in order.
fn cells(reply: Reply) -> Vec<Bytes> {
    match reply {
        Reply::Bulk(bytes) => vec![bytes],
        Reply::Simple(text) => vec![text.into()],
        Reply::Status(text) => vec![text.into()],
        Reply::Double(score) => vec![score.to_string().into()],
        Reply::Array(elements) | Reply::Set(elements) => elements.into_iter().flat_map(cells).collect(),
        Reply::Map(pairs) | Reply::Pairs(pairs) => {
            pairs.into_iter().flat_map(|(name, value)| [name, value]).flat_map(cells).collect()
        }
        _ => Vec::new(),
    }
}
