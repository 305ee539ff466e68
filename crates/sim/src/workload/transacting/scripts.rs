//! The interpreter for the scripts of simulated clients.
//!
//! The text of a script is only a name. Each argument is a command line, and the reply is the array
//! of their replies.
//!
//! | in a line | meaning |
//! |---|---|
//! | `$2` | the reply to line 2, counted from 0. If that is nil, this line is skipped and nil too |
//! | `$2+1`, `$2-1` | that reply as a number, with an offset |
//! | `#` before the command | the length of the reply instead of the reply |
//! | `SCANALL pattern count` | scans to the end, and returns the number of distinct keys |
//! | `WORK` as the whole line | uses so much of the budget that the script ends its batch |
//! | `HEAVY` as the whole line | uses more than is allowed on inputs that no vote has confirmed |

use super::requests::{number, words};
use bytes::Bytes;
use proto::limits::{MAX_BATCH_SCRIPT_UNITS, MAX_UNCONFIRMED_UNITS};
use proto::reply::Reply;
use proto::script::{Data, Interpreter, Script};
use std::collections::BTreeSet;

/// The interpreter.
pub(crate) struct Scripts;

impl Interpreter for Scripts {
    fn run(&mut self, script: &Script, data: &mut dyn Data) -> Result<Reply, Reply> {
        let mut replies = Vec::new();
        for line in &script.arguments {
            replies.push(run_line(&String::from_utf8_lossy(line), &replies, data));
            data.budget().error().map_or(Ok(()), Err)?;
        }
        Ok(Reply::Array(replies))
    }
}

fn run_line(line: &str, earlier: &[Reply], data: &mut dyn Data) -> Reply {
    if line == "WORK" || line == "HEAVY" {
        data.budget().spend(if line == "WORK" { MAX_BATCH_SCRIPT_UNITS } else { 2 * MAX_UNCONFIRMED_UNITS });
        return Reply::OK;
    }
    if let Some(options) = line.strip_prefix("SCANALL ") {
        return scan_all(options, data);
    }
    let command = line.trim_start_matches('#');
    let argv: Option<Vec<Bytes>> = words(command).into_iter().map(|word| expand(word, earlier)).collect();
    match argv.map_or(Reply::Nil, |argv| data.call(&argv)) {
        Reply::Array(elements) if command != line => Reply::Int(elements.len() as i64),
        reply => reply,
    }
}

fn scan_all(options: &str, data: &mut dyn Data) -> Reply {
    let (pattern, count) = options.split_once(' ').expect("a pattern and a count");
    let mut argv = words(&format!("SCAN 0 MATCH {pattern} COUNT {count}"));
    let mut keys = BTreeSet::new();
    loop {
        let reply = data.call(&argv);
        let Reply::Array(parts) = &reply else { return reply };
        let [Reply::Bulk(cursor), Reply::Array(page)] = &parts[..] else { return reply };
        keys.extend(page.iter().map(|key| format!("{key:?}")));
        if cursor == "0" {
            return Reply::Int(keys.len() as i64);
        }
        argv[1] = cursor.clone();
    }
}

fn expand(word: Bytes, earlier: &[Reply]) -> Option<Bytes> {
    let [b'$', line, offset @ ..] = &word[..] else { return Some(word) };
    let offset = String::from_utf8_lossy(offset).parse::<i64>();
    match (&earlier[usize::from(line - b'0')], offset) {
        (reply, Ok(offset)) => Some((number(reply).ok()? + offset).to_string().into()),
        (Reply::Bulk(text), Err(_)) => Some(text.clone()),
        (Reply::Int(number), Err(_)) => Some(number.to_string().into()),
        _ => None,
    }
}
