//! CLIENT TRACKING and related commands. `state::client_cache` tracks the cached keys.

use crate::admission::queues::Queues;
use crate::connection::Connection;
use crate::state::client_cache::Mode;
use crate::state::context::{Context, Shared};
use crate::{INDEX_BITS, client_id};
use bytes::Bytes;
use proto::commands::TrackingCommand;
use proto::commands::number::parse_i64;
use proto::ids::{ConnectionId, NodeId};
use proto::reply::Reply;
use std::collections::BTreeSet;
use worker::io::Input;

/// The setting that limits how many keys each worker tracks.
pub(crate) const MAX_KEYS_SETTING: &str = "tracking-table-max-keys";

/// Runs a tracking command.
pub(crate) fn run(
    connection: &Connection,
    command: TrackingCommand,
    argv: &[Bytes],
    context: &mut Context<'_>,
    queues: &mut Queues,
) -> Reply {
    let id = connection.id();
    let client_caches = &mut context.shared.client_caches;
    match command {
        TrackingCommand::Tracking => track(connection, argv, context, queues).unwrap_or_else(Reply::error),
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
        TrackingCommand::GetRedir => Reply::Int(redirected(id, context)),
        TrackingCommand::Info => info(id, context),
    }
}

/// The ID of a client's REDIRECT target: -1 if tracking is off, 0 if it is not redirected.
fn redirected(id: ConnectionId, context: &Context<'_>) -> i64 {
    let to = |mode: &Mode| mode.redirect.map_or(0, |to| client_id_of(context.core.node(), to));
    context.shared.client_caches.mode(id).map_or(-1, to)
}

fn info(id: ConnectionId, context: &Context<'_>) -> Reply {
    let client_caches = &context.shared.client_caches;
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
        (Reply::bulk("redirect"), Reply::Int(redirected(id, context))),
        (Reply::bulk("prefixes"), Reply::Array(prefixes.collect())),
    ])
}

/// CLIENT TRACKING.
fn track(
    connection: &Connection,
    argv: &[Bytes],
    context: &mut Context<'_>,
    queues: &mut Queues,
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
        stop(connection.id(), context.shared, queues);
        return Ok(Reply::OK);
    }
    if !is(&argv[2], "ON") {
        return Err(syntax());
    }
    let known = context.shared.client_caches.mode(connection.id());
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
    start(connection.id(), mode, context.shared);
    Ok(Reply::OK)
}

/// Enables tracking for a client, or changes its options.
pub(crate) fn start(id: ConnectionId, mode: Mode, shared: &mut Shared) {
    if shared.client_caches.is_empty() {
        shared.core_inputs.push(Input::FollowChanges { is_on: true });
    }
    shared.client_caches.track(id, mode);
}

/// Disables tracking for a client.
pub(crate) fn stop(id: ConnectionId, shared: &mut Shared, queues: &mut Queues) {
    if shared.client_caches.mode(id).is_some() {
        shared.client_caches.forget(id);
        // A reply may have waited for invalidations.
        queues.flush_again(id);
        if shared.client_caches.is_empty() {
            shared.core_inputs.push(Input::FollowChanges { is_on: false });
        }
    }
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
