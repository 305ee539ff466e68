//! Row and parser of `WITH key <ladder> [AFTER token] [ID client:n] [MAXSTALE ms] [DEADLINE ms]
//! [ACKS n] [META [TEXT | LINE]] [CHANGES] DO command…`, which sets the options of one request.
//!
//! The key is first so that cluster clients and proxies route the whole command by it. It must be
//! one of the keys of the command after DO. A ladder with spaces is one quoted argument. `AFTER
//! new` starts a new session.

use super::arguments::{is, syntax};
use super::consistency::{Consistency, ladder, split};
use super::number::parse_u64;
use super::{Family, Meta, ParsedRequest, Row, parse_row, resolve};
use crate::limits::MAX_CLIENT_NAME_BYTES;
use crate::log::entry::ClientRequestId;
use crate::request::command::{Command, InSession, Request};
use crate::values::database::Database;
use crate::values::reply::Reply;
use crate::watch::WatchRequest;
use bytes::Bytes;

pub(super) const ROWS: &[Row] = &[Row::new("with", -5, &["write", "denyoom"], Family::Wrapper)
    .docs("quartet", "quartet", "Runs one command with its own level, session, request ID or deadline.")
    .syntax(
        "key ladder [AFTER token] [ID client-and-number] [MAXSTALE milliseconds] [DEADLINE \
             milliseconds] [ACKS nodes] [META [TEXT | LINE]] [CHANGES] DO command [argument...]",
    )
    .keys(1, 1, 1, &["RW update"])
    .acl(&[])];

/// The options that have no value.
const FLAGS: [&str; 4] = ["META", "TEXT", "LINE", "CHANGES"];

pub(super) fn parse(database: Database, argv: &[Bytes]) -> Result<ParsedRequest, Reply> {
    let mut consistency = Consistency { ladder: Some(ladder(&argv[2])?), ..Consistency::default() };
    if !argv[3..].iter().any(|word| is(word, "DO")) {
        return Err(Reply::error("ERR syntax error, WITH needs DO before the command"));
    }
    let mut client = None;
    let mut session = InSession::Connection;
    let mut meta = Meta::Off;
    let mut at = 3;
    let mut reads_changes = false;
    let inner = loop {
        let word = argv.get(at).ok_or_else(syntax)?;
        if is(word, "DO") {
            break &argv[at + 1..];
        } else if is(word, "META") {
            meta = Meta::Integers;
            at += 1;
        } else if is(word, "TEXT") && meta == Meta::Integers {
            meta = Meta::Text;
            at += 1;
        } else if is(word, "LINE") && meta == Meta::Integers {
            meta = Meta::Line;
            at += 1;
        } else if is(word, "CHANGES") {
            reads_changes = true;
            at += 1;
        } else if is(word, "ID") {
            client = Some(parse_request_id(argv.get(at + 1).ok_or_else(syntax)?)?);
            at += 2;
        } else if is(word, "AFTER") {
            session = InSession::Token(argv.get(at + 1).ok_or_else(syntax)?.clone());
            at += 2;
        } else {
            at += consistency.option(&argv[at..])?.ok_or_else(syntax)?;
        }
    };
    // Permissions are checked for the command at that position, so no other one may run.
    if inner_position(argv) != Some(at + 1) {
        return Err(syntax());
    }
    let row = resolve(inner)?;
    if !row.takes_level() {
        return Err(Reply::error(format!("ERR WITH does not support '{}'; use a data command", row.name)));
    }
    if split(&inner[0]).1.is_some() {
        return Err(Reply::error(
            "ERR the command after DO cannot have a level suffix; put the level after the key of WITH",
        ));
    }
    if !row.key_positions(inner).into_iter().any(|at| inner[at] == argv[1]) {
        return Err(Reply::error("ERR the key after WITH must be a key of the command after DO"));
    }
    let mut command = parse_row(row, inner, database)?;
    if reads_changes && let Some(mut watch) = WatchRequest::of(&command) {
        watch.stored = None;
        command = Command::Changes(watch);
    }
    if client.is_some() && !command.takes_request_id() {
        return Err(Reply::error(
            "ERR ID requires a write or a script; it must not block, and XREADGROUP of several slots needs COUNT",
        ));
    }
    let mut request = Request { session, wants_token: meta != Meta::Off, client, ..Request::new(command) };
    consistency.fill(&mut request);
    Ok(ParsedRequest { request, meta })
}

/// The position of the command after DO. The options are skipped, not checked.
pub(super) fn inner_position(argv: &[Bytes]) -> Option<usize> {
    let mut at = 3;
    while !is(argv.get(at)?, "DO") {
        at += if FLAGS.iter().any(|flag| is(&argv[at], flag)) { 1 } else { 2 };
    }
    (at + 1 < argv.len()).then_some(at + 1)
}

/// The command after DO, with its arguments.
pub fn inner_command(argv: &[Bytes]) -> Option<&[Bytes]> {
    inner_position(argv).map(|at| &argv[at..])
}

/// Parses a request ID, `client:n`. The name can contain colons; the number follows the last one.
pub fn parse_request_id(argument: &Bytes) -> Result<ClientRequestId, Reply> {
    let colon = argument.iter().rposition(|&byte| byte == b':');
    let number = colon.and_then(|colon| parse_u64(&argument[colon + 1..])).filter(|&number| number > 0);
    match (colon, number) {
        (Some(colon @ 1..=MAX_CLIENT_NAME_BYTES), Some(number)) => {
            Ok(ClientRequestId::new(&argument[..colon], number))
        }
        _ => Err(Reply::error(format!(
            "ERR ID must be client:number, with a name of 1 to {MAX_CLIENT_NAME_BYTES} bytes and a positive number"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_inner_command_is_found_behind_any_options() {
        for options in ["", "META ", "META TEXT ", "META LINE ", "CHANGES META LINE ", "AFTER DO ACKS 1 "] {
            let line = format!("WITH k causal {options}DO INCR k");
            let argv: Vec<Bytes> = line.split(' ').map(|word| word.to_owned().into()).collect();
            assert_eq!(inner_command(&argv), Some(&argv[argv.len() - 2..]), "{line}");
            assert!(parse(Database::MAIN, &argv).is_ok(), "{line}");
        }
    }
}
