//! Rows and parsers of WAIT and WAITAOF. `coordinator::tasks` does the waiting.

use super::arguments::{integer, not_between};
use super::number::parse_i64;
use super::{Family, Row};
use crate::limits::MAX_DEADLINE_MS;
use crate::request::command::Command;
use crate::values::reply::Reply;
use bytes::Bytes;

pub(super) const ROWS: &[Row] = &[
    Row::new("wait", 3, &["blocking"], Family::Data(wait))
        .docs("generic", "3.0.0", "Waits until this connection's writes reach a number of other nodes.")
        .syntax("numreplicas timeout")
        .acl(&["@connection"]),
    Row::new("waitaof", 4, &["blocking"], Family::Data(waitaof))
        .docs("generic", "7.2.0", "Like WAIT, and also counts the node that accepted the writes.")
        .syntax("numlocal numreplicas timeout")
        .acl(&["@connection"]),
];

fn wait(_: &Row, argv: &[Bytes]) -> Result<Command, Reply> {
    // A negative count is satisfied immediately, as in Redis.
    let nodes = usize::try_from(integer(&argv[1])?).unwrap_or(0);
    let timeout = parse_i64(&argv[2])
        .ok_or_else(|| Reply::error("ERR timeout is not an integer or out of range"))
        .and_then(|ms| u64::try_from(ms).map_err(|_| Reply::error("ERR timeout is negative")))?;
    let timeout_ms = if timeout == 0 { MAX_DEADLINE_MS } else { timeout.min(MAX_DEADLINE_MS) };
    Ok(Command::Wait { nodes, timeout_ms })
}

/// A node has a write on disk before it acknowledges it, so `numlocal` is always satisfied.
fn waitaof(row: &Row, argv: &[Bytes]) -> Result<Command, Reply> {
    if !matches!(integer(&argv[1])?, 0 | 1) {
        return Err(not_between(0, 1));
    }
    if parse_i64(&argv[2]).is_none_or(i64::is_negative) {
        return Err(Reply::error("ERR value is out of range, must be positive"));
    }
    wait(row, &argv[1..])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Command, Reply> {
        let argv: Vec<Bytes> = line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        super::super::parse(&argv)
    }

    #[test]
    fn a_zero_timeout_means_the_maximum_deadline() {
        assert_eq!(parse("WAIT 2 500"), Ok(Command::Wait { nodes: 2, timeout_ms: 500 }));
        assert_eq!(parse("wait -1 0"), Ok(Command::Wait { nodes: 0, timeout_ms: MAX_DEADLINE_MS }));
        let long = Command::Wait { nodes: 1, timeout_ms: MAX_DEADLINE_MS };
        assert_eq!(parse("WAIT 1 9223372036854775807"), Ok(long));
    }

    #[test]
    fn errors_match_redis() {
        assert_eq!(parse("WAIT x 1"), Err(Reply::error("ERR value is not an integer or out of range")));
        assert_eq!(parse("WAIT 1 x"), Err(Reply::error("ERR timeout is not an integer or out of range")));
        assert_eq!(parse("WAIT 1 -1"), Err(Reply::error("ERR timeout is negative")));
        assert_eq!(parse("WAIT 1"), Err(Reply::error("ERR wrong number of arguments for 'wait' command")));
        assert!(parse("WAIT@causal 1 1").is_err(), "WAIT accepts no level");
    }
}
