//! Rewrites the numbers that Redis reads with C's lenient functions and logs as it received them:
//! stream IDs and score bounds with leading spaces, signs or zeros, and empty score bounds.

use super::replay::is;
use quartet_client::Bytes;

/// The command with its stream IDs and score bounds in the form that a node accepts. XADD and XTRIM
/// are left to `streams`, which finds their IDs among the options.
pub(crate) fn plain(mut command: Vec<Bytes>) -> Vec<Bytes> {
    let has = |at: usize, name: &str| command.get(at).is_some_and(|word| is(word, name));
    let (first, count, rewrite): (usize, usize, fn(&Bytes) -> Bytes) =
        match &command[0].to_ascii_lowercase()[..] {
            b"xdel" | b"xdelex" | b"xsetid" => (2, usize::MAX, id),
            b"xack" | b"xackdel" | b"xnack" => (3, usize::MAX, id),
            b"xgroup" if has(1, "create") || has(1, "setid") => (4, 1, id),
            b"zremrangebyscore" => (2, 2, bound),
            b"zrangestore" if (5..command.len()).any(|at| has(at, "byscore")) => (3, 2, bound),
            _ => return command,
        };
    for word in command.iter_mut().skip(first).take(count) {
        *word = rewrite(word);
    }
    command
}

/// A stream ID with plain digits. Any other word is returned unchanged.
pub(super) fn id(word: &Bytes) -> Bytes {
    let part = |text: &str| match text {
        "*" => Some(text.to_owned()),
        _ => text.trim_ascii_start().parse::<u64>().ok().map(|number| number.to_string()),
    };
    let parts: Option<Vec<String>> =
        str::from_utf8(word).ok().and_then(|text| text.splitn(2, '-').map(part).collect());
    parts.map_or_else(|| word.clone(), |parts| parts.join("-").into())
}

fn bound(word: &Bytes) -> Bytes {
    let (bracket, number) = word.split_at(usize::from(word.starts_with(b"(")));
    [bracket, if number.is_empty() { b"0" } else { number.trim_ascii_start() }].concat().into()
}
