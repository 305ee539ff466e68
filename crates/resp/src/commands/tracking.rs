//! CLIENT TRACKING and related commands, and the delivery of invalidations to the client or its
//! REDIRECT target. `state::client_cache` tracks the cached keys.
//!
//! The invalidations for a client's own write follow its reply directly, in the same buffer, as in
//! Redis. With REDIRECT they are written to the target first, and the reply waits for that.

use crate::connection::{Connection, Queue};
use crate::limits::MAX_TRACKED_KEYS;
use crate::state::client_cache::{Invalidation, Mode, Readiness};
use crate::{INDEX_BITS, RespFrontend, Sibling, SiblingMessage, client_id, index_of};
use bytes::Bytes;
use node::Core;
use proto::changed_keys::Change;
use proto::commands::TrackingCommand;
use proto::commands::number::parse_i64;
use proto::ids::ConnectionId;
use proto::reply::Reply;
use proto::resp::Version;
use proto::time::Now;
use std::collections::BTreeSet;
use worker::io::Input;

/// The channel on which RESP2 clients receive redirected invalidations.
const CHANNEL: &str = "__redis__:invalidate";
/// The setting that limits how many keys each worker tracks.
pub(crate) const MAX_KEYS_SETTING: &str = "tracking-table-max-keys";

impl RespFrontend {
    /// Runs a tracking command.
    pub(crate) fn tracking_command(
        &mut self,
        connection: &Connection,
        command: TrackingCommand,
        argv: &[Bytes],
        others: &[Sibling<'_>],
    ) -> Reply {
        let id = connection.id();
        let client_caches = &mut self.shared.client_caches;
        match command {
            TrackingCommand::Tracking => self.track(connection, argv, others).unwrap_or_else(Reply::error),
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
            TrackingCommand::GetRedir => Reply::Int(self.redirected(id)),
            TrackingCommand::Info => self.tracking_info(id),
        }
    }

    /// The ID of a client's REDIRECT target: -1 if tracking is off, 0 if it is not redirected.
    fn redirected(&self, id: ConnectionId) -> i64 {
        let to = |mode: &Mode| mode.redirect.map_or(0, |to| self.client_id_of(to));
        self.shared.client_caches.mode(id).map_or(-1, to)
    }

    fn tracking_info(&self, id: ConnectionId) -> Reply {
        let client_caches = &self.shared.client_caches;
        let (mode, caching) = (client_caches.mode(id).cloned(), client_caches.caching(id));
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
            (Reply::bulk("redirect"), Reply::Int(self.redirected(id))),
            (Reply::bulk("prefixes"), Reply::Array(prefixes.collect())),
        ])
    }

    /// CLIENT TRACKING.
    fn track(
        &mut self,
        connection: &Connection,
        argv: &[Bytes],
        others: &[Sibling<'_>],
    ) -> Result<Reply, String> {
        let is = |word: &Bytes, name: &str| word.eq_ignore_ascii_case(name.as_bytes());
        let syntax = || "ERR syntax error".to_owned();
        let (mut mode, mut prefixes, mut is_broadcast) = (Mode::default(), Vec::new(), false);
        let mut words = argv[3..].iter();
        while let Some(word) = words.next() {
            if is(word, "REDIRECT") {
                let id = parse_i64(words.next().ok_or_else(syntax)?).and_then(|id| u64::try_from(id).ok());
                let id = id.ok_or("ERR value is not an integer or out of range")?;
                if mode.redirect.is_some() {
                    return Err("ERR A client can only redirect to a single other client".to_owned());
                }
                let all =
                    others.iter().flat_map(|other| &other.frontend.connections).chain(&self.connections);
                let mut open = all
                    .filter_map(Option::as_deref)
                    .chain([connection])
                    .filter(|it| it.is_listed() && !it.is_closing());
                let target = open.find(|it| it.peer().id == id);
                mode.redirect =
                    Some(target.ok_or("ERR The client ID you want redirect to does not exist")?.id());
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
            self.stop_tracking(connection.id());
            return Ok(Reply::OK);
        }
        if !is(&argv[2], "ON") {
            return Err(syntax());
        }
        let known = self.shared.client_caches.mode(connection.id());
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
        let switches =
            |known: &Mode| known.is_opt_in && mode.is_opt_out || known.is_opt_out && mode.is_opt_in;
        if known.is_some_and(switches) {
            return Err("ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it with a different mode.".to_owned());
        }
        if is_broadcast {
            let known = known.and_then(|known| known.prefixes.clone()).unwrap_or_default();
            mode.prefixes = Some(with_prefixes(known, prefixes)?);
        }
        self.start_tracking(connection.id(), mode);
        Ok(Reply::OK)
    }

    /// Enables tracking for a client, or changes its options.
    pub(super) fn start_tracking(&mut self, id: ConnectionId, mode: Mode) {
        if self.shared.client_caches.is_empty() {
            self.shared.core_inputs.push(Input::FollowChanges { is_on: true });
        }
        self.shared.client_caches.track(id, mode);
    }

    /// Disables tracking for a client.
    pub(crate) fn stop_tracking(&mut self, id: ConnectionId) {
        if self.shared.client_caches.mode(id).is_some() {
            self.shared.client_caches.forget(id);
            // A reply may have waited for invalidations.
            self.dirty.push(index_of(id));
            if self.shared.client_caches.is_empty() {
                self.shared.core_inputs.push(Input::FollowChanges { is_on: false });
            }
        }
    }

    fn client_id_of(&self, id: ConnectionId) -> i64 {
        client_id(self.me, id.0 >> INDEX_BITS) as i64
    }

    fn is_connected(&self, id: ConnectionId) -> bool {
        let known = self.connections.get(index_of(id)).and_then(Option::as_deref);
        known
            .is_some_and(|other| other.id() == id && other.lingering_since().is_none() && !other.is_closing())
    }

    /// Keys have changed. The next flush sends the invalidations.
    pub(crate) fn changed(&mut self, changes: &[Change]) {
        self.shared.client_caches.changed(changes);
    }

    /// Buffers the replies that affect client-side caches, and sends all invalidations that are
    /// due.
    pub(crate) fn flush_invalidations(&mut self, core: &mut Core, now: Now) {
        if self.shared.client_caches.is_empty() {
            return;
        }
        let dirty = self.dirty.iter().filter_map(|at| Some(self.connections[*at].as_ref()?.id()));
        for id in self.shared.client_caches.with_replies(dirty) {
            self.buffer_tracked_replies(id, core, now);
        }
        let wanted =
            usize::try_from(self.shared.settings.number(MAX_KEYS_SETTING)).ok().filter(|most| *most > 0);
        self.shared.client_caches.shrink(wanted.map_or(MAX_TRACKED_KEYS, |most| most.min(MAX_TRACKED_KEYS)));
        for (id, invalidation) in self.shared.client_caches.take_due(core) {
            let redirect = self.shared.client_caches.mode(id).and_then(|mode| mode.redirect);
            self.invalidate(id, redirect.unwrap_or(id), keys_of(invalidation), core, now);
        }
    }

    /// Buffers the replies that are ready, up to the first that affects the client's cache.
    pub(crate) fn buffer_untracked_replies(&mut self, connection: &mut Connection, now: Now) {
        while let Some((request, _)) = connection.pipeline().first()
            && !self.shared.client_caches.tracks(connection.id(), request)
            && self.buffer_reply(connection, now)
        {}
    }

    /// Buffers all replies that are ready, each followed by its invalidations.
    fn buffer_tracked_replies(&mut self, id: ConnectionId, core: &mut Core, now: Now) {
        let at = index_of(id);
        let Some(mut connection) = self.take((at, id)) else { return };
        let redirect =
            self.shared.client_caches.mode(id).and_then(|mode| mode.redirect).filter(|to| *to != id);
        let mut redirected = Vec::new();
        self.buffer_untracked_replies(&mut connection, now);
        while let Some((request, version)) = connection.pipeline().first() {
            match self.shared.client_caches.readiness(id, request, core, now.mono) {
                Readiness::Ready => {}
                Readiness::Waits => break,
                Readiness::Needs(commits) => {
                    for (group, up_to) in commits {
                        core.step(now, Input::AwaitChanges { group, up_to });
                    }
                    break;
                }
            }
            if !self.buffer_reply(&mut connection, now) {
                break;
            }
            for keys in self.shared.client_caches.replied(id, request, core).into_iter().map(keys_of) {
                match (redirect, version) {
                    (Some(_), _) => redirected.push(keys),
                    (None, Version::Resp3) => {
                        connection.deliver_now(&Reply::Push(vec![Reply::bulk("invalidate"), keys]), version);
                    }
                    (None, Version::Resp2) => {}
                }
            }
            if connection.enter(Queue::Flush) {
                self.dirty.push(at);
            }
            self.buffer_untracked_replies(&mut connection, now);
        }
        self.connections[at] = Some(connection);
        let Some(to) = redirect.filter(|_| !redirected.is_empty()) else { return };
        redirected.into_iter().for_each(|keys| self.invalidate(id, to, keys, core, now));
        if self.core_of(to) == self.layout.me {
            self.write_now(to, core, now);
        } else {
            self.shared.client_caches.set_awaits_redirect(id, true);
            self.outgoing.push((self.core_of(to), SiblingMessage::FlushRedirect { reader: id, to }));
        }
    }

    /// Writes a REDIRECT target's invalidations, for which a reply on another worker waits.
    pub(crate) fn flush_redirect(
        &mut self,
        reader: ConnectionId,
        to: ConnectionId,
        core: &mut Core,
        now: Now,
    ) {
        self.write_now(to, core, now);
        self.outgoing.push((self.core_of(reader), SiblingMessage::RedirectFlushed { reader }));
    }

    /// The other worker has written them, so the reply may be sent.
    pub(crate) fn redirect_flushed(&mut self, reader: ConnectionId, core: &mut Core, now: Now) {
        self.shared.client_caches.set_awaits_redirect(reader, false);
        self.write_now(reader, core, now);
    }

    fn write_now(&mut self, id: ConnectionId, core: &mut Core, now: Now) {
        if let Some(mut connection) = self.take((index_of(id), id)) {
            self.write(&mut connection, now);
            self.settle(index_of(id), connection, Ok(()), core, now);
        }
    }

    /// Notifies a tracking client that its REDIRECT target has disconnected.
    pub(crate) fn redirect_broken(
        &mut self,
        reader: ConnectionId,
        to: ConnectionId,
        core: &mut Core,
        now: Now,
    ) {
        if self.core_of(reader) != self.layout.me {
            return self.outgoing.push((self.core_of(reader), SiblingMessage::RedirectBroken { reader, to }));
        }
        self.shared.client_caches.set_broken(reader);
        let to = Reply::Int(self.client_id_of(to));
        if self.version_of(reader) == Some(Version::Resp3) {
            self.push(&[reader], &Reply::Push(vec![Reply::bulk("tracking-redir-broken"), to]), core, now);
        }
    }

    /// Sends one invalidation for `reader` to the connection `to`.
    pub(crate) fn invalidate(
        &mut self,
        reader: ConnectionId,
        to: ConnectionId,
        keys: Reply,
        core: &mut Core,
        now: Now,
    ) {
        if self.core_of(to) != self.layout.me {
            return self.outgoing.push((self.core_of(to), SiblingMessage::Invalidate { reader, to, keys }));
        }
        if !self.is_connected(to) {
            return self.redirect_broken(reader, to, core, now);
        }
        let reader = self.connections[index_of(to)].as_deref();
        let has_subscribed = reader.is_some_and(|reader| !reader.session().subscriptions.is_empty());
        let message = match self.version_of(to) {
            Some(Version::Resp3) => vec![Reply::bulk("invalidate"), keys],
            // A RESP2 client that has not subscribed could not distinguish the message from a
            // reply.
            _ if has_subscribed => vec![Reply::bulk("message"), Reply::bulk(CHANNEL), keys],
            _ => return,
        };
        self.push(&[to], &Reply::Push(message), core, now);
    }

    fn version_of(&self, id: ConnectionId) -> Option<Version> {
        let known = self.connections.get(index_of(id)).and_then(Option::as_deref);
        known.filter(|connection| connection.id() == id).map(|connection| connection.session().version)
    }
}

/// The keys of an invalidation message.
fn keys_of(invalidation: Invalidation) -> Reply {
    match invalidation {
        Invalidation::Keys(keys) => Reply::Array(keys.into_iter().map(Reply::Bulk).collect()),
        Invalidation::Everything => Reply::NilArray,
    }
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
