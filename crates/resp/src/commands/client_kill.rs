//! CLIENT KILL and CLIENT UNBLOCK, which act on other clients of this node.

use crate::Sibling;
use crate::connection::Connection;
use crate::connection::dispatch::Dispatch;
use crate::connection::table::Connections;
use crate::security::users::UserTable;
use bytes::Bytes;
use node::Core;
use proto::commands::number::{parse_i64, parse_u64};
use proto::commands::{not_supported, unknown_option, unsupported_option};
use proto::time::{Mono, Now};
use proto::values::reply::Reply;
use worker::io::Input;

const NAME: &str = "client|kill";
pub(crate) const NO_SUCH_CLIENT: &str = "ERR No such client";

/// The filters of CLIENT KILL. An absent filter matches every client.
#[derive(Debug, Default)]
struct KillFilter {
    id: Option<u64>,
    address: Option<Bytes>,
    local: Option<Bytes>,
    user: Option<Bytes>,
    is_subscriber: Option<bool>,
    age_s: Option<u64>,
    /// The filter names a client type that does not exist here, such as a replica.
    matches_none: bool,
    skips_self: bool,
}

impl KillFilter {
    /// The options of `CLIENT KILL option value…`.
    fn parse(options: &[Bytes], users: &UserTable) -> Result<KillFilter, Reply> {
        let is_list = |[option, first, second]: &[Bytes; 3]| {
            option.eq_ignore_ascii_case(b"id") && parse_u64(first).is_some() && parse_u64(second).is_some()
        };
        if options.array_windows().step_by(2).any(is_list) {
            return Err(not_supported("CLIENT KILL with several IDs", "use CLIENT KILL ID for each client"));
        }
        let (pairs, []) = options.as_chunks::<2>() else { return Err(Reply::error("ERR syntax error")) };
        let mut filter = KillFilter { skips_self: true, ..KillFilter::default() };
        for [option, value] in pairs {
            let number = || parse_u64(value).filter(|number| (1..=i64::MAX as u64).contains(number));
            match option.to_ascii_lowercase().as_slice() {
                b"id" => {
                    let id =
                        number().ok_or_else(|| Reply::error("ERR client-id should be greater than 0"))?;
                    filter.id = Some(id);
                }
                b"maxage" => {
                    parse_i64(value)
                        .ok_or_else(|| Reply::error("ERR maxage is not an integer or out of range"))?;
                    let age = number().ok_or_else(|| Reply::error("ERR maxage should be greater than 0"))?;
                    filter.age_s = Some(age);
                }
                b"addr" => filter.address = Some(value.clone()),
                b"laddr" => filter.local = Some(value.clone()),
                b"user" if users.get(value).is_some() => filter.user = Some(value.clone()),
                b"user" => {
                    let user = String::from_utf8_lossy(value);
                    return Err(Reply::error(format!("ERR No such user '{user}'")));
                }
                b"type" => match value.to_ascii_lowercase().as_slice() {
                    b"normal" => filter.is_subscriber = Some(false),
                    b"pubsub" => filter.is_subscriber = Some(true),
                    b"master" | b"replica" | b"slave" => filter.matches_none = true,
                    b"primary" if let Some(error) = unsupported_option(NAME, value) => return Err(error),
                    _ => {
                        let kind = String::from_utf8_lossy(value);
                        return Err(Reply::error(format!("ERR Unknown client type '{kind}'")));
                    }
                },
                b"skipme" => match value.to_ascii_lowercase().as_slice() {
                    b"yes" => filter.skips_self = true,
                    b"no" => filter.skips_self = false,
                    _ => return Err(Reply::error("ERR syntax error")),
                },
                _ => return Err(unknown_option(NAME, option)),
            }
        }
        Ok(filter)
    }

    fn is_match(&self, client: &Connection, now: Mono) -> bool {
        let is = |filter: &Option<Bytes>, found: &str| {
            filter.as_ref().is_none_or(|filter| filter.as_ref() == found.as_bytes())
        };
        !self.matches_none
            && client.is_listed()
            && self.id.is_none_or(|id| client.peer().id == id)
            && is(&self.address, &client.peer().remote.to_string())
            && is(&self.user, client.user())
            && is(&self.local, &client.local_address())
            && self.is_subscriber.is_none_or(|filter| client.session().subscriptions.is_empty() != filter)
            && self.age_s.is_none_or(|age_s| (now - client.opened()).as_secs() >= age_s)
    }
}

/// CLIENT KILL. The caller's own connection, if it is at this node, is closed after the reply.
/// `close` closes the other connections that match, and returns their number.
pub(crate) fn kill(
    connection: Option<&Connection>,
    argv: &[Bytes],
    users: &UserTable,
    now: Now,
    close: impl FnOnce(&dyn Fn(&Connection) -> bool) -> usize,
) -> Dispatch {
    let by_address = match &argv[2..] {
        [address] => Some(KillFilter { address: Some(address.clone()), ..KillFilter::default() }),
        _ => None,
    };
    let is_old_form = by_address.is_some();
    let filter = match by_address.map_or_else(|| KillFilter::parse(&argv[2..], users), Ok) {
        Ok(filter) => filter,
        Err(rejection) => return Dispatch::Reply(rejection),
    };
    let is_itself = !filter.skips_self && connection.is_some_and(|it| filter.is_match(it, now.mono));
    let count = close(&|client| filter.is_match(client, now.mono)) + usize::from(is_itself);
    let reply = match (is_old_form, count) {
        (true, 0) => Reply::error(NO_SUCH_CLIENT),
        (true, _) => Reply::OK,
        (false, count) => Reply::Int(count as i64),
    };
    if is_itself { Dispatch::ReplyAndClose(reply) } else { Dispatch::Reply(reply) }
}

/// CLIENT UNBLOCK: ends a client's blocking command.
pub(crate) fn unblock(
    argv: &[Bytes],
    connections: &Connections,
    core: &mut Core,
    others: &mut [Sibling<'_>],
    now: Now,
) -> Dispatch {
    let with_error = match &argv[3..] {
        [] => false,
        [word] if word.eq_ignore_ascii_case(b"timeout") => false,
        [word] if word.eq_ignore_ascii_case(b"error") => true,
        _ => {
            return Dispatch::Reply(Reply::error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR"));
        }
    };
    let Some(id) = parse_u64(&argv[2]) else {
        return Dispatch::Reply(Reply::error("ERR value is not an integer or out of range"));
    };
    let is_found = unblock_at(connections, id, with_error, core, now)
        || others
            .iter_mut()
            .any(|other| unblock_at(other.frontend.connections(), id, with_error, other.core, now));
    Dispatch::Reply(Reply::Int(is_found.into()))
}

fn unblock_at(connections: &Connections, id: u64, with_error: bool, core: &mut Core, now: Now) -> bool {
    let waits = |other: &&Connection| other.peer().id == id && other.is_blocked();
    let waiting = connections.iter().find(waits).map(|other| other.id());
    if let Some(connection) = waiting {
        core.step(now, Input::Unblock { connection, with_error });
    }
    waiting.is_some()
}
