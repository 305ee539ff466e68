//! CLIENT TRACKING and related commands. `state::client_cache` tracks the cached keys.

use crate::admission::queues::Queues;
use crate::connection::Connection;
use crate::state::client_cache::{ClientCaches, Mode};
use crate::state::context::Context;
use crate::{INDEX_BITS, client_id};
use bytes::Bytes;
use proto::commands::TrackingCommand;
use proto::commands::number::parse_i64;
use proto::ids::{ConnectionId, NodeId};
use proto::values::reply::Reply;
use std::collections::BTreeSet;
use worker::io::Input;

/// The setting that limits how many keys each worker tracks.
pub(crate) const MAX_KEYS_SETTING: &str = "tracking-table-max-keys";

/// Starts and stops tracking. The core follows changes of keys only while some client tracks them.
pub(crate) struct Tracking<'a> {
    caches: &'a mut ClientCaches,
    core_inputs: &'a mut Vec<Input>,
    queues: &'a mut Queues,
}

impl<'a> Tracking<'a> {
    pub(crate) fn new(
        caches: &'a mut ClientCaches,
        core_inputs: &'a mut Vec<Input>,
        queues: &'a mut Queues,
    ) -> Tracking<'a> {
        Tracking { caches, core_inputs, queues }
    }

    /// Enables tracking for a client, or changes its options.
    fn start(&mut self, id: ConnectionId, mode: Mode) {
        if self.caches.is_empty() {
            self.core_inputs.push(Input::FollowChanges { is_on: true });
        }
        self.caches.track(id, mode);
    }

    /// Returns a client to its earlier options.
    pub(crate) fn restore(&mut self, id: ConnectionId, mode: Mode) {
        self.start(id, mode);
        // Changes may have been missed under the other options.
        self.caches.invalidate_all(id);
    }

    /// Disables tracking for a client.
    pub(crate) fn stop(&mut self, id: ConnectionId) {
        if self.caches.mode(id).is_some() {
            self.caches.forget(id);
            // A reply may have waited for invalidations.
            self.queues.flush_again(id);
            if self.caches.is_empty() {
                self.core_inputs.push(Input::FollowChanges { is_on: false });
            }
        }
    }
}

/// Runs a tracking command.
pub(crate) fn run(
    connection: &Connection,
    command: TrackingCommand,
    argv: &[Bytes],
    context: &Context<'_>,
    tracking: &mut Tracking<'_>,
) -> Reply {
    let id = connection.id();
    let client_caches = &mut *tracking.caches;
    match command {
        TrackingCommand::Tracking => track(connection, argv, context, tracking).unwrap_or_else(Reply::error),
        TrackingCommand::Caching => {
            let is_on = match &argv[2].to_ascii_lowercase()[..] {
                b"yes" => true,
                b"no" => false,
                _ => return Reply::error("ERR syntax error"),
            };
            let rejection = match client_caches.mode(id) {
                Some(mode) if mode.is_opt_in && !is_on => {
                    "ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode."
                }
                Some(mode) if mode.is_opt_out && is_on => {
                    "ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode."
                }
                Some(mode) if mode.is_opt_in || mode.is_opt_out => {
                    client_caches.set_caching(id, is_on);
                    return Reply::OK;
                }
                _ => {
                    "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled"
                }
            };
            Reply::error(rejection)
        }
        TrackingCommand::GetRedir => Reply::Int(redirected(id, context.core.node(), client_caches)),
        TrackingCommand::Info => info(id, context.core.node(), client_caches),
    }
}

/// The ID of a client's REDIRECT target: -1 if tracking is off, 0 if it is not redirected.
fn redirected(id: ConnectionId, node: NodeId, client_caches: &ClientCaches) -> i64 {
    let to = |mode: &Mode| mode.redirect.map_or(0, |to| client_id_of(node, to));
    client_caches.mode(id).map_or(-1, to)
}

fn info(id: ConnectionId, node: NodeId, client_caches: &ClientCaches) -> Reply {
    let mode = client_caches.mode(id).cloned();
    let caching = client_caches.caching(id);
    let is_on = mode.is_some();
    let mode = mode.unwrap_or_default();
    let flags = [
        ("off", !is_on),
        ("on", is_on),
        ("bcast", mode.prefixes.is_some()),
        ("optin", mode.is_opt_in),
        ("caching-yes", mode.is_opt_in && caching == Some(true)),
        ("optout", mode.is_opt_out),
        ("caching-no", mode.is_opt_out && caching == Some(false)),
        ("noloop", mode.skips_own),
        ("broken_redirect", client_caches.is_broken(id)),
    ];
    let flags = flags.into_iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| Reply::bulk(flag));
    let prefixes = mode.prefixes.into_iter().flatten().map(Reply::Bulk);
    Reply::Map(vec![
        (Reply::bulk("flags"), Reply::Set(flags.collect())),
        (Reply::bulk("redirect"), Reply::Int(redirected(id, node, client_caches))),
        (Reply::bulk("prefixes"), Reply::Array(prefixes.collect())),
    ])
}

/// CLIENT TRACKING.
fn track(
    connection: &Connection,
    argv: &[Bytes],
    context: &Context<'_>,
    tracking: &mut Tracking<'_>,
) -> Result<Reply, String> {
    let is = |word: &Bytes, name: &str| word.eq_ignore_ascii_case(name.as_bytes());
    let syntax = || "ERR syntax error".to_owned();
    let mut mode = Mode::default();
    let mut prefixes = Vec::new();
    let mut is_broadcast = false;
    let mut words = argv[3..].iter();
    while let Some(word) = words.next() {
        if is(word, "REDIRECT") {
            let id = parse_i64(words.next().ok_or_else(syntax)?).and_then(|id| u64::try_from(id).ok());
            let id = id.ok_or("ERR value is not an integer or out of range")?;
            if mode.redirect.is_some() {
                return Err("ERR A client can only redirect to a single other client".to_owned());
            }
            let mut open =
                context.others().chain([connection]).filter(|it| it.is_listed() && !it.is_closing());
            let target = open.find(|it| it.peer().id == id);
            mode.redirect = Some(target.ok_or("ERR The client ID you want redirect to does not exist")?.id());
        } else if is(word, "PREFIX") {
            prefixes.push(Bytes::copy_from_slice(words.next().ok_or_else(syntax)?));
        } else if is(word, "BCAST") {
            is_broadcast = true;
        } else if is(word, "OPTIN") {
            mode.is_opt_in = true;
        } else if is(word, "OPTOUT") {
            mode.is_opt_out = true;
        } else if is(word, "NOLOOP") {
            mode.skips_own = true;
        } else {
            return Err(syntax());
        }
    }
    if is(&argv[2], "OFF") {
        tracking.stop(connection.id());
        return Ok(Reply::OK);
    }
    if !is(&argv[2], "ON") {
        return Err(syntax());
    }
    let known = tracking.caches.mode(connection.id());
    if !prefixes.is_empty() && !is_broadcast {
        return Err("ERR PREFIX option requires BCAST mode to be enabled".to_owned());
    }
    if known.is_some_and(|known| known.prefixes.is_some() != is_broadcast) {
        return Err("ERR You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it with a different mode.".to_owned());
    }
    if is_broadcast && (mode.is_opt_in || mode.is_opt_out) {
        return Err("ERR OPTIN and OPTOUT are not compatible with BCAST".to_owned());
    }
    if mode.is_opt_in && mode.is_opt_out {
        return Err("ERR You can't specify both OPTIN mode and OPTOUT mode".to_owned());
    }
    let switches = |known: &Mode| known.is_opt_in && mode.is_opt_out || known.is_opt_out && mode.is_opt_in;
    if known.is_some_and(switches) {
        return Err("ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it with a different mode.".to_owned());
    }
    if is_broadcast {
        let known = known.and_then(|known| known.prefixes.clone()).unwrap_or_default();
        mode.prefixes = Some(with_prefixes(known, prefixes)?);
    }
    tracking.start(connection.id(), mode);
    Ok(Reply::OK)
}

pub(crate) fn client_id_of(node: NodeId, id: ConnectionId) -> i64 {
    client_id(node, id.0 >> INDEX_BITS) as i64
}

/// Adds prefixes to a client's set. Fails if one is a prefix of another.
fn with_prefixes(mut known: BTreeSet<Bytes>, new: Vec<Bytes>) -> Result<BTreeSet<Bytes>, String> {
    let text = |prefix: &Bytes| String::from_utf8_lossy(prefix).into_owned();
    let new = if new.is_empty() { vec![Bytes::new()] } else { new };
    for (at, prefix) in new.iter().enumerate() {
        let overlaps =
            |other: &&Bytes| *other != prefix && (other.starts_with(prefix) || prefix.starts_with(other));
        let end = "Prefixes for a single client must not overlap.";
        if let Some(other) = known.iter().find(overlaps) {
            return Err(format!(
                "ERR Prefix '{}' overlaps with an existing prefix '{}'. {end}",
                text(prefix),
                text(other)
            ));
        }
        if let Some(other) = new[at + 1..].iter().find(|other| overlaps(other) || *other == prefix) {
            return Err(format!(
                "ERR Prefix '{}' overlaps with another provided prefix '{}'. {end}",
                text(prefix),
                text(other)
            ));
        }
    }
    known.extend(new);
    Ok(known)
}
