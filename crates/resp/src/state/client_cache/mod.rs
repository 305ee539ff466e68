//! Client-side caching (`CLIENT TRACKING`): which clients of this worker have cached which keys,
//! and their pending invalidations.
//!
//! A client that has read a key gets one message when the key changes, and no more until it reads
//! the key again. In *broadcast* mode it gets one for every change of a key with one of its
//! prefixes.
//!
//! Changes come from the core's *change source*, which may be behind or ahead of the replies.
//! Timestamps order them: a reply shows the state as of some time, and a change has its commit
//! timestamp. A client's own writes do not wait for the change source (`client`).
//!
//! Invariant: if a key changes after the state that a reply showed, an invalidation follows that
//! reply. It does so in any case while the change source has lost the key's shard (`losses`).
//!
//! The commands and the delivery of messages are in `commands::tracking`.

mod accesses;
mod client;
mod losses;
mod own_writes;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use client::Client;
use losses::Losses;
use node::Core;
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, GroupId, RequestId};
use proto::peer::changed_keys::Change;
use proto::request::command::Command;
use proto::request::outcome::{Achieved, Outcome};
use proto::time::Mono;
use proto::values::database::Database;
use proto::values::slots::slot_of;
use std::collections::{BTreeMap, BTreeSet};

/// A client's tracking options.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Mode {
    /// Another connection gets the messages.
    pub redirect: Option<ConnectionId>,
    /// BCAST, with the prefixes.
    pub prefixes: Option<BTreeSet<Bytes>>,
    /// OPTIN: only reads after CLIENT CACHING YES are tracked.
    pub is_opt_in: bool,
    /// OPTOUT: reads after CLIENT CACHING NO are not tracked.
    pub is_opt_out: bool,
    /// NOLOOP: the client's own writes cause no invalidation.
    pub skips_own: bool,
}

/// An invalidation message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Invalidation {
    /// These keys have changed. The names have no database prefix.
    Keys(Vec<Bytes>),
    /// Any key may have changed.
    Everything,
}

/// A shard and the commit timestamp of a write in it.
pub(crate) type Commit = (GroupId, Timestamp);

/// Whether a reply may be sent.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Readiness {
    /// It may.
    Ready,
    /// It has not arrived, or still waits for the change source.
    Waits,
    /// It begins to wait until the change source has reached these commits.
    Needs(Vec<Commit>),
}

/// The changes that this node has seen.
pub(crate) trait ChangeSource {
    /// The shard of a stored key.
    fn shard_of(&self, key: &[u8]) -> GroupId;
    /// Whether the key is known to have changed after this time.
    fn has_changed_since(&self, key: &[u8], since: Timestamp) -> bool;
    /// Whether the change source has reported all changes of the shard up to this commit.
    fn has_reached(&self, commit: Commit) -> bool;
    /// The shards that may change without a report for now.
    fn lost_shards(&self) -> BTreeSet<GroupId>;
}

impl ChangeSource for Core {
    fn shard_of(&self, key: &[u8]) -> GroupId {
        self.routing().shard_of(slot_of(key)).group()
    }

    fn has_changed_since(&self, key: &[u8], since: Timestamp) -> bool {
        Core::has_changed_since(self, key, since)
    }

    fn has_reached(&self, (group, at): Commit) -> bool {
        self.knows_changes(group, at)
    }

    fn lost_shards(&self) -> BTreeSet<GroupId> {
        Core::lost_shards(self)
    }
}

/// For each stored key, the clients that have cached it or are reading it.
#[derive(Debug, Default)]
struct Readers {
    by_key: BTreeMap<Bytes, BTreeSet<ConnectionId>>,
    /// The sum of their numbers.
    entries: usize,
}

impl Readers {
    fn add(&mut self, key: &Bytes, id: ConnectionId) {
        self.entries += usize::from(self.by_key.entry(key.clone()).or_default().insert(id));
    }

    fn remove(&mut self, key: &Bytes, id: ConnectionId) {
        if let Some(ids) = self.by_key.get_mut(key) {
            self.entries -= usize::from(ids.remove(&id));
            if ids.is_empty() {
                self.by_key.remove(key);
            }
        }
    }
}

/// The tracking table of one worker.
#[derive(Debug, Default)]
pub(crate) struct ClientCaches {
    clients: BTreeMap<ConnectionId, Client>,
    readers: Readers,
    /// Clients whose next reply waits for the change source or for another worker.
    delayed: BTreeSet<ConnectionId>,
    losses: Losses,
}

impl ClientCaches {
    /// Whether no client has tracking enabled.
    pub(crate) fn is_empty(&self) -> bool {
        self.clients.is_empty()
    }

    /// Enables tracking for a client, or changes its options.
    pub(crate) fn track(&mut self, id: ConnectionId, mode: Mode) {
        let client = self.clients.entry(id).or_insert_with(|| Client::new(id));
        client.mode = mode;
        client.caching = None;
        client.is_broken = false;
    }

    /// A client's options, if it has tracking enabled.
    pub(crate) fn mode(&self, id: ConnectionId) -> Option<&Mode> {
        self.clients.get(&id).map(|client| &client.mode)
    }

    /// Disables tracking for a client.
    pub(crate) fn forget(&mut self, id: ConnectionId) {
        if let Some(client) = self.clients.remove(&id) {
            for key in client.keys() {
                self.readers.remove(key, id);
            }
            self.delayed.remove(&id);
        }
    }

    /// Invalidates a client's whole cache.
    pub(crate) fn invalidate_all(&mut self, id: ConnectionId) {
        if let Some(client) = self.clients.get_mut(&id) {
            client.flush(&mut self.readers);
        }
    }

    /// CLIENT CACHING.
    pub(crate) fn set_caching(&mut self, id: ConnectionId, is_on: bool) {
        if let Some(client) = self.clients.get_mut(&id) {
            client.caching = Some(is_on);
        }
    }

    /// The CLIENT CACHING flag for the next command.
    pub(crate) fn caching(&self, id: ConnectionId) -> Option<bool> {
        self.clients.get(&id)?.caching
    }

    /// Records that a client's REDIRECT target has disconnected.
    pub(crate) fn set_broken(&mut self, id: ConnectionId) {
        if let Some(client) = self.clients.get_mut(&id) {
            client.is_broken = true;
        }
    }

    /// Whether a client's REDIRECT target has disconnected.
    pub(crate) fn is_broken(&self, id: ConnectionId) -> bool {
        self.clients.get(&id).is_some_and(|client| client.is_broken)
    }

    /// Whether a client's buffered replies wait until another worker has written its invalidations.
    pub(crate) fn awaits_redirect(&self, id: ConnectionId) -> bool {
        self.clients.get(&id).is_some_and(|client| client.awaits_redirect)
    }

    /// Starts or ends that wait.
    pub(crate) fn set_awaits_redirect(&mut self, id: ConnectionId, awaits: bool) {
        if let Some(client) = self.clients.get_mut(&id) {
            client.awaits_redirect = awaits;
            self.delayed.insert(id);
        }
    }

    /// Records a command that a client submits to the core. Returns whether the keys that its
    /// scripts read are needed.
    pub(crate) fn submitted(&mut self, id: ConnectionId, request: RequestId, command: &Command) -> bool {
        self.clients.get_mut(&id).is_some_and(|client| client.submitted(request, command, &mut self.readers))
    }

    /// Whether this request reads or writes keys for a tracking client. Its reply must then go
    /// through `readiness` and `replied`.
    pub(crate) fn tracks(&self, id: ConnectionId, request: RequestId) -> bool {
        self.clients.get(&id).is_some_and(|client| client.tracks(request))
    }

    /// Records the core's outcome. The reply may still wait for earlier ones.
    pub(crate) fn completed(
        &mut self,
        id: ConnectionId,
        request: RequestId,
        outcome: &Outcome,
        achieved: &Achieved,
    ) {
        if let Some(client) = self.clients.get_mut(&id) {
            client.completed(request, outcome, achieved);
        }
    }

    /// The clients that may have such a reply to send, among these and those that were delayed.
    pub(crate) fn with_replies(
        &mut self,
        active: impl Iterator<Item = ConnectionId>,
    ) -> BTreeSet<ConnectionId> {
        let may_reply = |client: &Client| client.has_requests() && !client.awaits_redirect;
        let all = active.chain(std::mem::take(&mut self.delayed));
        all.filter(|id| self.clients.get(id).is_some_and(may_reply)).collect()
    }

    /// Whether the reply to this request may be sent once all earlier ones have been.
    pub(crate) fn readiness(
        &mut self,
        id: ConnectionId,
        request: RequestId,
        source: &impl ChangeSource,
        now: Mono,
    ) -> Readiness {
        let Some(client) = self.clients.get_mut(&id) else { return Readiness::Ready };
        let readiness = client.readiness(request, source, now);
        if readiness != Readiness::Ready && client.is_complete(request) {
            self.delayed.insert(id);
        }
        readiness
    }

    /// The reply has left the pipeline. Returns the invalidations that follow it.
    pub(crate) fn replied(
        &mut self,
        id: ConnectionId,
        request: RequestId,
        source: &impl ChangeSource,
    ) -> Vec<Invalidation> {
        let client = self.clients.get_mut(&id);
        client
            .map_or_else(Vec::new, |client| client.replied(request, source, &self.losses, &mut self.readers))
    }

    /// Applies changes from the change source.
    pub(crate) fn changed(&mut self, changes: &[Change]) {
        for Change { at, key, cause } in changes {
            let Some(key) = key else {
                for client in self.clients.values_mut() {
                    client.all_changed(*at, *cause, &mut self.readers);
                }
                continue;
            };
            if Database::of(key) == Database::SCRIPTS {
                continue;
            }
            for client in self.clients.values_mut() {
                client.broadcast(key, *at, *cause);
            }
            for id in self.readers.by_key.get(key).cloned().unwrap_or_default() {
                let client = self.clients.get_mut(&id).expect("it has read the key");
                client.changed(key, *at, *cause, &mut self.readers);
            }
        }
    }

    /// Invalidates the caches that may have a key of a shard that the change source has lost since
    /// the last call.
    pub(crate) fn follow_losses(&mut self, source: &impl ChangeSource, now: Mono) {
        if self.losses.update(source, now) {
            for client in self.clients.values_mut() {
                client.shards_lost(source, &self.losses, &mut self.readers);
            }
        }
    }

    /// Takes the invalidations that need not wait for the reply to a write.
    pub(crate) fn take_due(&mut self, source: &impl ChangeSource) -> Vec<(ConnectionId, Invalidation)> {
        let mut due = Vec::new();
        for (id, client) in &mut self.clients {
            due.extend(client.take_due(source).into_iter().map(|invalidation| (*id, invalidation)));
        }
        due
    }

    /// Invalidates keys until no more than `most` are left.
    pub(crate) fn shrink(&mut self, most: usize) {
        while self.readers.by_key.len() > most
            && let Some((key, ids)) = self.readers.by_key.pop_first()
        {
            self.readers.entries -= ids.len();
            for id in ids {
                self.clients.get_mut(&id).expect("it has read the key").evict(&key);
            }
        }
    }

    /// The numbers of clients, keys, cache entries and prefixes, for INFO.
    pub(crate) fn counts(&self) -> [usize; 4] {
        let prefixes = self.clients.values().filter_map(|client| client.mode.prefixes.as_ref());
        let prefixes: BTreeSet<&Bytes> = prefixes.flatten().collect();
        [self.clients.len(), self.readers.by_key.len(), self.readers.entries, prefixes.len()]
    }
}
