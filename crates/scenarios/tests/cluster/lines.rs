//! Builds commands, transactions and Lua scripts from lines of words.

use bytes::Bytes;
use proto::commands::parse;
use proto::ops::Watch;
use proto::request::command::{Command, Request};
use proto::request::script::Script;
use proto::values::database::Database;

pub(crate) fn words(line: &str) -> Vec<Bytes> {
    // `<9B>` stands for a word of that many bytes.
    let long =
        |word: &str| Some(vec![b'x'; word.strip_prefix('<')?.strip_suffix("B>")?.parse().ok()?].into());
    line.split(' ')
        .map(|word| long(word).unwrap_or_else(|| Bytes::copy_from_slice(word.as_bytes())))
        .collect()
}

/// Lua that runs commands, separated by `;`, and returns the last reply. `?` stands for the
/// previous reply plus one. A part that begins with a lowercase letter is Lua already.
pub(crate) fn lua(lines: &str) -> Bytes {
    let argument = |word: &Bytes| {
        let quoted = format!("{:?}", str::from_utf8(word).expect("text"));
        quoted.replace('?', r#"" .. (tonumber(last) or 0) + 1 .. ""#)
    };
    let statement = |line: &str| {
        if line.starts_with(char::is_lowercase) {
            return format!("{line}\n");
        }
        format!("last = redis.pcall({})\n", words(line).iter().map(argument).collect::<Vec<_>>().join(", "))
    };
    format!("local last\n{}return last", lines.split(';').map(statement).collect::<String>()).into()
}

/// A script in database 0 that declares these keys, and runs these lines as [`lua`] does.
pub(crate) fn script(keys: &str, lines: &str) -> Command {
    let source = lua(lines);
    let keys = words(keys);
    Command::Script(Box::new(Script {
        source,
        keys,
        arguments: Vec::new(),
        database: Database::MAIN,
        may_write: true,
        rights: None,
        seed: 0,
    }))
}

pub(crate) fn transaction(watches: Vec<Watch>, lines: &[&str]) -> Request {
    let commands = lines.iter().map(|line| parse(&words(line)).expect(line)).collect();
    Request::new(Command::Transaction { watches, commands })
}
