//! `WITH key … DO MULTI count word… count word…`: a whole transaction in one command.
//!
//! Unlike MULTI and EXEC it leaves no state on the connection, so it can have a request ID and a
//! session of its own, and be resent to any node. Each command is preceded by its number of words,
//! and must be a data command with a key. If one is invalid or denied, none runs.

use super::transactions::QueuedLine;
use crate::access;
use crate::connection::Connection;
use crate::security::Security;
use crate::security::users::log::Context;
use bytes::Bytes;
use proto::commands::long_arguments::check_arguments;
use proto::commands::number::parse_u64;
use proto::commands::{Family, ParsedRequest, inner_command, parse_request_in, resolve};
use proto::limits::MAX_TRANSACTION_COMMANDS;
use proto::request::command::Command;
use proto::time::Now;
use proto::values::reply::Reply;

/// The words after `DO MULTI`, if these arguments of WITH have that form.
pub(crate) fn queued_words(argv: &[Bytes]) -> Option<&[Bytes]> {
    let (name, words) = inner_command(argv)?.split_first()?;
    name.eq_ignore_ascii_case(b"MULTI").then_some(words)
}

/// Splits these words into commands.
pub(crate) fn split(mut words: &[Bytes]) -> Result<Vec<&[Bytes]>, Reply> {
    let malformed = || {
        Reply::error(
            "ERR syntax error, each command after DO MULTI must be preceded by its number of words, as in DO MULTI 2 INCR k 3 EXPIRE k 60",
        )
    };
    let mut commands = Vec::new();
    while let Some((count, rest)) = words.split_first() {
        if commands.len() == MAX_TRANSACTION_COMMANDS {
            let why = format!("ERR a transaction can have at most {MAX_TRANSACTION_COMMANDS} commands");
            return Err(Reply::error(why));
        }
        let count = parse_u64(count).and_then(|count| usize::try_from(count).ok()).filter(|count| *count > 0);
        let (command, later) = count.and_then(|count| rest.split_at_checked(count)).ok_or_else(malformed)?;
        commands.push(command);
        words = later;
    }
    if commands.is_empty() { Err(malformed()) } else { Ok(commands) }
}

/// The request and its commands. `words` are the `queued_words` of `argv`.
pub(crate) fn parse(
    security: &Security,
    connection: &Connection,
    argv: &[Bytes],
    words: &[Bytes],
    now: Now,
) -> Result<(ParsedRequest, Vec<QueuedLine>), Reply> {
    let database = connection.session().database;
    let key = &argv[1];
    let permit = |line: &[Bytes]| {
        let row = resolve(line)?;
        access::check(security, connection, row, line, database, Context::Transaction, now).map(|()| row)
    };
    // The options are those of a write of the key.
    let options = &argv[..argv.len() - words.len() - 1];
    let write = [Bytes::from_static(b"DEL"), key.clone()];
    let mut parsed = parse_request_in(database, &[options, &write].concat())?;
    permit(&[Bytes::from_static(b"MULTI")])?;
    permit(&[Bytes::from_static(b"EXEC")])?;
    let mut commands = Vec::new();
    let mut queued = Vec::new();
    let mut has_key = false;
    for line in split(words)? {
        let row = permit(line)?;
        let unsupported =
            || Reply::error(format!("ERR DO MULTI does not support '{}'; use MULTI and EXEC", row.name));
        if !matches!(row.family, Family::Data(_)) || !row.takes_level() {
            return Err(unsupported());
        }
        check_arguments(line).map_err(|limit| Reply::error(format!("ERR {limit}")))?;
        let request = parse_request_in(database, line)?.request;
        if request.level_chosen {
            return Err(Reply::error(
                "ERR a command after DO MULTI cannot have a level suffix; put the level after the key of WITH",
            ));
        }
        let keys = row.key_positions(line);
        if keys.is_empty() || request.command.clone().into_step().is_none() {
            return Err(unsupported());
        }
        has_key |= keys.into_iter().any(|at| line[at] == key);
        queued.push(QueuedLine::new(commands.len(), row, line, database));
        commands.push(request.command);
    }
    if !has_key {
        return Err(Reply::error("ERR the key after WITH must be a key of a command after DO MULTI"));
    }
    parsed.request.command = Command::Transaction { watches: Vec::new(), commands };
    Ok((parsed, queued))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_split_by_their_counts() {
        let lengths = |line: &str| {
            let words: Vec<Bytes> = line.split_whitespace().map(|word| word.to_owned().into()).collect();
            split(&words).ok().map(|commands| commands.iter().map(|words| words.len()).collect::<Vec<_>>())
        };
        assert_eq!(lengths("2 INCR 3 3 EXPIRE 3 60"), Some(vec![2, 3]));
        for bad in ["", "0", "3 INCR k", "-1 INCR k", "INCR k", "2 INCR k 1", "18446744073709551615 GET"] {
            assert_eq!(lengths(bad), None, "{bad}");
        }
        assert!(lengths(&"2 GET k ".repeat(MAX_TRANSACTION_COMMANDS)).is_some());
        assert_eq!(lengths(&"2 GET k ".repeat(MAX_TRANSACTION_COMMANDS + 1)), None);
    }
}
