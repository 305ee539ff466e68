//! The script language of these tests: commands on keys, separated by `;`. `?` in a command is
//! replaced by the previous command's reply plus one.

use bytes::Bytes;
use proto::command::{Command, Request};
use proto::commands::parse;
use proto::database::Database;
use proto::limits::MAX_SCRIPT_EFFECT_BYTES;
use proto::ops::Watch;
use proto::reply::Reply;
use proto::script::{Data, Interpreter, Script};

pub(crate) struct Lines;

pub(crate) fn words(line: &str) -> Vec<Bytes> {
    // `<9B>` stands for a word of that many bytes.
    let long =
        |word: &str| Some(vec![b'x'; word.strip_prefix('<')?.strip_suffix("B>")?.parse().ok()?].into());
    line.split(' ')
        .map(|word| long(word).unwrap_or_else(|| Bytes::copy_from_slice(word.as_bytes())))
        .collect()
}

impl Interpreter for Lines {
    fn run(&mut self, script: &Script, data: &mut dyn Data) -> Result<Reply, Reply> {
        let source = String::from_utf8(script.source.to_vec()).expect("text");
        let mut last = Reply::Nil;
        for line in source.split(';') {
            if line == "forever" {
                return Err(Reply::error("ERR too long"));
            }
            assert_ne!(line, "panic");
            if line == "much" {
                let set = [Bytes::from("SET"), Bytes::from("much"), Bytes::from(vec![b'x'; 1 << 20])];
                last = (0..=MAX_SCRIPT_EFFECT_BYTES >> 20).map(|_| data.call(&set)).last().expect("answers");
                continue;
            }
            let before = match &last {
                Reply::Bulk(bytes) => std::str::from_utf8(bytes).expect("text").parse().unwrap_or(0),
                Reply::Int(number) => *number,
                _ => 0,
            };
            last = data.call(&words(&line.replace('?', &(before + 1).to_string())));
        }
        Ok(last)
    }
}

/// A script in database 0 that declares these keys.
pub(crate) fn script(keys: &str, source: &str) -> Command {
    let (source, keys) = (Bytes::copy_from_slice(source.as_bytes()), words(keys));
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
