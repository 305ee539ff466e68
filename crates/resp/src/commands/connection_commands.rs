//! Commands about the connection itself: AUTH, HELLO, CLIENT, CONSISTENCY and others.
//!
//! `SESSION TOKEN` and `SESSION RESUME` go to the core, which keeps the sessions. RESET only marks
//! the connection: the new session starts when all earlier commands have completed.

use super::pubsub;
use super::server_commands::modules;
use crate::access::login::authenticate;
use crate::connection::dispatch::{Dispatch, misrouted};
use crate::connection::{Connection, ReplyMode, Session};
use crate::node_wide::figures::Board;
use crate::node_wide::figures::ListedClient;
use crate::security::{DENIED, Security};
use crate::state::context::Context;
use bytes::Bytes;
use proto::acl::DEFAULT_USER;
use proto::commands::consistency::Consistency;
use proto::commands::number::parse_i64;
use proto::commands::{ConnectionCommand, Row, help, unsupported_option};
use proto::resp::Version;
use proto::time::Mono;
use proto::values::database::Database;
use proto::values::reply::Reply;

/// The Redis version that this frontend reports. Some libraries enable `CLIENT TRACKING` only from
/// 7.4.
pub(crate) const REDIS_VERSION: &str = proto::peer::versions::REDIS_VERSION;

/// Runs a command of [`proto::commands::Family::Connection`].
pub(crate) fn run(
    connection: &mut Connection,
    command: ConnectionCommand,
    row: &Row,
    argv: &[Bytes],
    context: &Context<'_>,
    security: &Security,
    board: &Board,
) -> Dispatch {
    Dispatch::Reply(match command {
        ConnectionCommand::Auth => auth(connection, argv, security, context.now.mono),
        ConnectionCommand::Hello => hello(connection, argv, security, context.now.mono),
        ConnectionCommand::Ping => pubsub::ping(connection, argv).unwrap_or_else(|| ping(argv)),
        ConnectionCommand::Echo => Reply::Bulk(copy(&argv[1])),
        ConnectionCommand::Quit => return Dispatch::ReplyAndClose(Reply::OK),
        ConnectionCommand::Reset => {
            let Session { library, library_version, .. } = std::mem::take(connection.session_mut());
            let consistency = connection.peer().port.consistency;
            *connection.session_mut() =
                Session { consistency, library, library_version, ..Default::default() };
            connection.end_session();
            connection.begin_session(
                security.users.table().named_by(connection.peer().certificate.names()),
                security,
            );
            Reply::Simple("RESET")
        }
        ConnectionCommand::Select => select(connection, &argv[1]),
        ConnectionCommand::Asking | ConnectionCommand::ReadOnly | ConnectionCommand::ReadWrite => Reply::OK,
        ConnectionCommand::Consistency => consistency(connection, &argv[1..]),
        ConnectionCommand::Help => help(row.container().unwrap_or(row.name)),
        ConnectionCommand::ClientId => Reply::Int(connection.peer().id as i64),
        ConnectionCommand::ClientGetName => {
            if connection.session().name.is_empty() {
                Reply::Nil
            } else {
                Reply::Bulk(connection.session().name.clone())
            }
        }
        ConnectionCommand::ClientSetName => set_name(connection, &argv[2]),
        ConnectionCommand::ClientSetInfo => set_info(connection, &argv[2], &argv[3]),
        ConnectionCommand::ClientInfo => Reply::Verbatim("txt", connection.describe(context.now.mono) + "\n"),
        ConnectionCommand::ClientList => client_list(Some(connection), argv, context, board),
        // Clients are never evicted to free memory for data.
        ConnectionCommand::ClientNoEvict => switch(&mut false, &argv[2]),
        ConnectionCommand::ClientNoTouch => switch(&mut connection.session_mut().is_no_touch, &argv[2]),
        ConnectionCommand::ClientOrder => super::order::choose(connection, &argv[2]),
        ConnectionCommand::ClientReply => return client_reply(connection, &argv[2]),
        ConnectionCommand::ClientKill
        | ConnectionCommand::ClientPause
        | ConnectionCommand::ClientUnpause
        | ConnectionCommand::ClientUnblock
        | ConnectionCommand::Tracking(_) => misrouted(row),
    })
}

/// SELECT. If it fails, later commands on keys are rejected until a SELECT succeeds, because the
/// client may have pipelined them.
fn select(connection: &mut Connection, number: &[u8]) -> Reply {
    let database = parse_i64(number).map(Database::selected);
    let rejection = match database {
        None => Some(Reply::error("ERR value is not an integer or out of range")),
        Some(None) => Some(Reply::error("ERR DB index is out of range")),
        Some(Some(_)) => None,
    };
    connection.session_mut().rejections.database(rejection.is_some());
    connection.session_mut().database = database.flatten().unwrap_or(connection.session().database);
    rejection.unwrap_or(Reply::OK)
}

/// Sets the connection's default level and options. Without arguments, returns them in the syntax
/// that sets them.
fn consistency(connection: &mut Connection, arguments: &[Bytes]) -> Reply {
    if arguments.is_empty() {
        return Reply::bulk(connection.session().consistency.to_string());
    }
    match Consistency::parse(arguments) {
        Ok(consistency) => {
            connection.session_mut().consistency = consistency;
            connection.usage_mut().name();
            Reply::OK
        }
        Err(rejection) => rejection,
    }
}

fn is(argument: &[u8], word: &str) -> bool {
    argument.eq_ignore_ascii_case(word.as_bytes())
}

/// A copy for data that outlives its command: a slice would keep the whole read buffer in memory.
fn copy(argument: &Bytes) -> Bytes {
    Bytes::copy_from_slice(argument)
}

fn ping(argv: &[Bytes]) -> Reply {
    match argv {
        [_] => Reply::Simple("PONG"),
        [_, message] => Reply::Bulk(copy(message)),
        _ => Reply::error("ERR wrong number of arguments for 'ping' command"),
    }
}

fn auth(connection: &mut Connection, argv: &[Bytes], security: &Security, now: Mono) -> Reply {
    let (user, password) = match argv {
        [_, password] => {
            if security
                .users
                .table()
                .get(DEFAULT_USER.as_bytes())
                .is_some_and(|default| default.user.accepts_any_password)
            {
                return Reply::error(
                    "ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?",
                );
            }
            (DEFAULT_USER.as_bytes(), password)
        }
        [_, user, password] => (&user[..], password),
        _ => return Reply::error("ERR syntax error"),
    };
    authenticate(connection, user, password, security, now).map_or_else(|rejection| rejection, |()| Reply::OK)
}

fn hello(connection: &mut Connection, argv: &[Bytes], security: &Security, now: Mono) -> Reply {
    let version = match argv.get(1).map(|version| parse_i64(version)) {
        None => None,
        Some(Some(2)) => Some(Version::Resp2),
        Some(Some(3)) => Some(Version::Resp3),
        Some(Some(_)) => return Reply::error("NOPROTO unsupported protocol version"),
        Some(None) => return Reply::error("ERR Protocol version is not an integer or out of range"),
    };
    let mut credentials = None;
    let mut name = None;
    let mut at = 2;
    while at < argv.len() {
        let left = argv.len() - at - 1;
        if is(&argv[at], "AUTH") && left >= 2 {
            credentials = Some((&argv[at + 1], &argv[at + 2]));
            at += 3;
        } else if is(&argv[at], "SETNAME") && left >= 1 {
            name = Some(&argv[at + 1]);
            at += 2;
        } else {
            return Reply::error(format!(
                "ERR Syntax error in HELLO option '{}'",
                String::from_utf8_lossy(&argv[at]).chars().take(64).collect::<String>()
            ));
        }
    }
    if let Some((user, password)) = credentials
        && let Err(rejection) = authenticate(connection, user, password, security, now)
    {
        return rejection;
    }
    if connection.session().account.is_none() {
        if security.denies_anonymous(connection.peer()) {
            return Reply::error(DENIED);
        }
        return Reply::error(
            "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time",
        );
    }
    if let Some(name) = name {
        let answer = set_name(connection, name);
        if answer.is_error() {
            return answer;
        }
    }
    if let Some(version) = version {
        connection.session_mut().version = version;
    }
    let proto = if connection.session().version == Version::Resp3 { 3 } else { 2 };
    let pair = |name: &'static str, value| (Reply::bulk(name), value);
    let mut fields = vec![
        pair("server", Reply::bulk("redis")),
        pair("version", Reply::bulk(REDIS_VERSION)),
        pair("proto", Reply::Int(proto)),
        pair("id", Reply::Int(connection.peer().id as i64)),
        pair("mode", Reply::bulk(connection.peer().port.mode_name())),
    ];
    if connection.peer().port.is_sentinel() {
        fields.push(pair("modules", Reply::Array(Vec::new())));
    } else {
        fields.extend([pair("role", Reply::bulk("master")), pair("modules", modules())]);
    }
    Reply::Map(fields)
}

/// Names must be printable and free of spaces, because CLIENT LIST separates fields by spaces.
fn is_a_name(name: &[u8]) -> bool {
    name.iter().all(|byte| (b'!'..=b'~').contains(byte))
}

fn set_name(connection: &mut Connection, name: &Bytes) -> Reply {
    if !is_a_name(name) {
        return Reply::error("ERR Client names cannot contain spaces, newlines or special characters.");
    }
    connection.session_mut().name = copy(name);
    Reply::OK
}

fn set_info(connection: &mut Connection, what: &Bytes, value: &Bytes) -> Reply {
    let place = if is(what, "LIB-NAME") {
        &mut connection.session_mut().library
    } else if is(what, "LIB-VER") {
        &mut connection.session_mut().library_version
    } else {
        return Reply::error(format!(
            "ERR Unrecognized option '{}'",
            String::from_utf8_lossy(what).chars().take(64).collect::<String>()
        ));
    };
    if !is_a_name(value) {
        return Reply::error(format!(
            "ERR {} cannot contain spaces, newlines or special characters.",
            String::from_utf8_lossy(what).to_ascii_lowercase()
        ));
    }
    *place = copy(value);
    Reply::OK
}

/// CLIENT LIST of this node. `connection` is the caller's, if that is here.
pub(crate) fn client_list(
    connection: Option<&Connection>,
    argv: &[Bytes],
    context: &Context<'_>,
    board: &Board,
) -> Reply {
    // No supported filter has a value that is the name of another.
    if let Some(error) = argv[2..].iter().find_map(|word| unsupported_option("client|list", word)) {
        return error;
    }
    let now = context.now.mono;
    let mut wanted: Option<Vec<u64>> = None;
    let mut wants_subscribers = None;
    match &argv[2..] {
        [] => {}
        [option, kind] if is(option, "TYPE") => {
            wants_subscribers = Some(is(kind, "pubsub"));
            if !is(kind, "normal") && !is(kind, "pubsub") {
                // Replicas are not clients.
                let known = ["master", "replica", "slave"].iter().any(|known| is(kind, known));
                let unknown = format!("ERR Unknown client type '{}'", String::from_utf8_lossy(kind));
                return if known { Reply::Verbatim("txt", String::new()) } else { Reply::error(unknown) };
            }
        }
        [option, ids @ ..] if is(option, "ID") && !ids.is_empty() => {
            let ids: Option<Vec<u64>> =
                ids.iter().map(|id| parse_i64(id).and_then(|id| u64::try_from(id).ok())).collect();
            let Some(ids) = ids else { return Reply::error("ERR Invalid client ID") };
            wanted = Some(ids);
        }
        _ => return Reply::error("ERR syntax error"),
    }
    let is_wanted = |id: u64| wanted.as_ref().is_none_or(|wanted| wanted.contains(&id));
    let at_hand = context.others().chain(connection).filter(|client| is_wanted(client.peer().id));
    let mut lists = Vec::new();
    if context.siblings.is_empty() {
        for worker in context.core.layout().siblings() {
            lists.push(board.clients_of(worker));
        }
    }
    lists.push(ListedClient::all(at_hand, now).collect());
    let mut text = String::new();
    for list in lists {
        for ListedClient { id, is_subscriber, line } in &*list {
            if is_wanted(*id) && wants_subscribers.is_none_or(|wanted| wanted == *is_subscriber) {
                text.extend([line, "\n"]);
            }
        }
    }
    Reply::Verbatim("txt", text)
}

fn switch(is_on: &mut bool, mode: &Bytes) -> Reply {
    if !is(mode, "ON") && !is(mode, "OFF") {
        return Reply::error("ERR syntax error");
    }
    *is_on = is(mode, "ON");
    Reply::OK
}

fn client_reply(connection: &mut Connection, mode: &Bytes) -> Dispatch {
    if is(mode, "ON") {
        connection.session_mut().replies = ReplyMode::On;
        Dispatch::ForcedReply(Reply::OK)
    } else if is(mode, "OFF") {
        connection.session_mut().replies = ReplyMode::Off;
        Dispatch::NoReply
    } else if is(mode, "SKIP") {
        if connection.session().replies == ReplyMode::On {
            connection.session_mut().replies = ReplyMode::SkipNext;
        }
        Dispatch::NoReply
    } else {
        Dispatch::Reply(Reply::error("ERR syntax error"))
    }
}
