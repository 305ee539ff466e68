//! CLIENT KILL and CLIENT UNBLOCK, which act on other clients of this node.

use crate::frontends::resp::connection::{Awaited, Connection};
use crate::frontends::resp::connection::dispatch::Said;
use crate::frontends::resp::{RespFront, Sibling};
use bytes::Bytes;
use node::core::Core;
use node::io::Input;
use proto::commands::number::parse_u64;
use proto::reply::Reply;
use proto::time::{Mono, Now};

/// The filters of CLIENT KILL. An absent filter matches every client.
#[derive(Debug, Default)]
struct Wanted {
    id: Option<u64>,
    address: Option<Bytes>,
    local: Option<Bytes>,
    is_subscriber: Option<bool>,
    age_s: Option<u64>,
    /// The filter names a client type that does not exist here, such as a replica.
    is_nobody: bool,
    spares_itself: bool,
}

impl Wanted {
    /// The options of `CLIENT KILL option value…`.
    fn parse(options: &[Bytes]) -> Result<Wanted, Reply> {
        let (pairs, []) = options.as_chunks::<2>() else { return Err(Reply::error("ERR syntax error")) };
        let mut wanted = Wanted { spares_itself: true, ..Wanted::default() };
        for [option, value] in pairs {
            let number = || parse_u64(value).filter(|number| *number > 0);
            match option.to_ascii_lowercase().as_slice() {
                b"id" => {
                    let id =
                        number().ok_or_else(|| Reply::error("ERR client-id should be greater than 0"))?;
                    wanted.id = Some(id);
                }
                b"maxage" => {
                    let age = number()
                        .ok_or_else(|| Reply::error("ERR maxage is not an integer or out of range"))?;
                    wanted.age_s = Some(age);
                }
                b"addr" => wanted.address = Some(value.clone()),
                b"laddr" => wanted.local = Some(value.clone()),
                b"user" if value.as_ref() == b"default" => {}
                b"user" => {
                    let user = String::from_utf8_lossy(value);
                    return Err(Reply::error(format!("ERR No such user '{user}'")));
                }
                b"type" => match value.to_ascii_lowercase().as_slice() {
                    b"normal" => wanted.is_subscriber = Some(false),
                    b"pubsub" => wanted.is_subscriber = Some(true),
                    b"master" | b"replica" | b"slave" => wanted.is_nobody = true,
                    _ => {
                        let kind = String::from_utf8_lossy(value);
                        return Err(Reply::error(format!("ERR Unknown client type '{kind}'")));
                    }
                },
                b"skipme" => match value.to_ascii_lowercase().as_slice() {
                    b"yes" => wanted.spares_itself = true,
                    b"no" => wanted.spares_itself = false,
                    _ => return Err(Reply::error("ERR syntax error")),
                },
                _ => return Err(Reply::error("ERR syntax error")),
            }
        }
        Ok(wanted)
    }

    fn is_meant(&self, client: &Connection, now: Mono) -> bool {
        let is = |wanted: &Option<Bytes>, found: &str| {
            wanted.as_ref().is_none_or(|wanted| wanted.as_ref() == found.as_bytes())
        };
        !self.is_nobody
            && self.id.is_none_or(|id| client.id.0 == id)
            && is(&self.address, &client.remote.to_string())
            && is(&self.local, &client.local_address())
            && self.is_subscriber.is_none_or(|wanted| client.session.subscriptions.is_empty() != wanted)
            && self.age_s.is_none_or(|age_s| (now - client.opened).as_secs() >= age_s)
    }
}

impl RespFront {
    /// CLIENT KILL. The caller's own connection is closed after the reply.
    pub(crate) fn client_kill(
        &mut self,
        connection: &Connection,
        argv: &[Bytes],
        core: &mut Core,
        others: &mut [Sibling<'_>],
        now: Now,
    ) -> Said {
        let by_address = match &argv[2..] {
            [address] => Some(Wanted { address: Some(address.clone()), ..Wanted::default() }),
            _ => None,
        };
        let is_old_form = by_address.is_some();
        let wanted = match by_address.map_or_else(|| Wanted::parse(&argv[2..]), Ok) {
            Ok(wanted) => wanted,
            Err(refusal) => return Said::Reply(refusal),
        };
        let is_itself = !wanted.spares_itself && wanted.is_meant(connection, now.mono);
        let elsewhere: usize =
            others.iter_mut().map(|other| other.front.kill(&wanted, other.core, now)).sum();
        let count = self.kill(&wanted, core, now) + elsewhere + usize::from(is_itself);
        let reply = match (is_old_form, count) {
            (true, 0) => Reply::error("ERR No such client"),
            (true, _) => Reply::OK,
            (false, count) => Reply::Int(count as i64),
        };
        if is_itself { Said::Last(reply) } else { Said::Reply(reply) }
    }

    /// Closes this frontend's matching connections and returns their number.
    fn kill(&mut self, wanted: &Wanted, core: &mut Core, now: Now) -> usize {
        let is_meant = |at: &usize| {
            let other = self.connections[*at].as_deref();
            other.is_some_and(|other| other.leaving.is_none() && wanted.is_meant(other, now.mono))
        };
        let meant: Vec<usize> = (0..self.connections.len()).filter(is_meant).collect();
        meant.iter().for_each(|at| self.end(*at, core, now, "another client sent CLIENT KILL"));
        meant.len()
    }

    /// CLIENT UNBLOCK: ends a client's blocking command.
    pub(crate) fn client_unblock(
        &mut self,
        argv: &[Bytes],
        core: &mut Core,
        others: &mut [Sibling<'_>],
        now: Now,
    ) -> Said {
        let with_error = match &argv[3..] {
            [] => false,
            [word] if word.eq_ignore_ascii_case(b"timeout") => false,
            [word] if word.eq_ignore_ascii_case(b"error") => true,
            _ => {
                return Said::Reply(Reply::error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR"));
            }
        };
        let Some(id) = parse_u64(&argv[2]) else {
            return Said::Reply(Reply::error("ERR value is not an integer or out of range"));
        };
        let is_found = self.unblock(id, with_error, core, now)
            || others.iter_mut().any(|other| other.front.unblock(id, with_error, other.core, now));
        Said::Reply(Reply::Int(is_found.into()))
    }

    fn unblock(&self, id: u64, with_error: bool, core: &mut Core, now: Now) -> bool {
        let waits =
            |other: &&Connection| other.id.0 == id && matches!(other.awaited, Some((_, Awaited::Element)));
        let waiting =
            self.connections.iter().flatten().map(|other| &**other).find(waits).map(|other| other.id);
        if let Some(connection) = waiting {
            core.step(now, Input::Unblock { connection, with_error });
        }
        waiting.is_some()
    }
}
