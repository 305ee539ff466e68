//! The cache of one tracking client, and its pending invalidations.
//!
//! A request takes effect here when its reply leaves the pipeline, so in the order in which the
//! client sees the replies. A write then invalidates the keys that it names, without waiting for
//! the change source. Only the change source reports the keys that a script wrote, so a script's
//! reply waits for it.
//!
//! A script's reply lists the keys that it has read. Without that list, everything is invalidated.
//!
//! While a write is in flight, other invalidations are held until its reply. If they were queued
//! behind the pipeline, the client would read earlier replies with a stale cache.

use super::accesses::{self, Access};
use super::losses::Losses;
use super::own_writes::OwnWrites;
use super::{ChangeSource, Commit, Invalidation, Mode, Readers, Readiness};
use crate::limits::MAX_KEPT_INVALIDATIONS;
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, RequestId};
use proto::peer::changed_keys::Cause;
use proto::request::command::Command;
use proto::request::error::ErrorKind;
use proto::request::level::Level;
use proto::request::outcome::{Achieved, Outcome};
use proto::time::Mono;
use proto::values::database::plain;
use proto::values::slots::slot_of;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use worker::limits::MAX_TRACKED_OWN_WRITES;

/// How long the reply of a script waits for the change source. After that the whole cache is
/// invalidated.
const SOURCE_TIMEOUT: Duration = Duration::from_secs(1);

/// A request that reads or writes keys, until its reply leaves.
#[derive(Debug)]
struct Request {
    accesses: Vec<Access>,
    completion: Option<Completion>,
    waits_since: Option<Mono>,
}

#[derive(Debug)]
struct Completion {
    /// The time of the state that the reply shows. `None` if the request has failed.
    as_of: Option<Timestamp>,
    level: Level,
    commits: Vec<Commit>,
    /// Whether it may have written beyond `commits`: tentatively, or with an unknown outcome.
    may_have_written: bool,
    script_reads: Option<BTreeSet<Bytes>>,
}

/// The times of the oldest and the newest state of a key that replies have shown. A client may
/// cache several replies for one key.
#[derive(Clone, Copy, Debug)]
struct Cached {
    oldest: Timestamp,
    newest: Timestamp,
}

/// A key that the client has cached or is reading.
#[derive(Debug, Default)]
struct CacheEntry {
    cached: Option<Cached>,
    reads_in_flight: usize,
    /// The changes during those reads, each with its cause if NOLOOP may hide it.
    changes: Vec<(Timestamp, Option<Cause>)>,
}

/// A change that NOLOOP hides if it is the client's own.
#[derive(Debug)]
struct Unattributed {
    key: Bytes,
    at: Timestamp,
    cause: Cause,
    /// The last write that may have caused it.
    last_write: Option<RequestId>,
}

/// One tracking client.
#[derive(Debug, Default)]
pub(super) struct Client {
    id: ConnectionId,
    pub(super) mode: Mode,
    /// CLIENT CACHING for the next command.
    pub(super) caching: Option<bool>,
    /// The REDIRECT target has disconnected.
    pub(super) is_broken: bool,
    pub(super) awaits_redirect: bool,
    requests: BTreeMap<RequestId, Request>,
    /// The last write in flight. Blocking commands do not count, because they may never end.
    last_write: Option<RequestId>,
    entries: BTreeMap<Bytes, CacheEntry>,
    /// The stored names of the keys to invalidate.
    invalid: Vec<Bytes>,
    is_all_invalid: bool,
    /// NOLOOP: its newest writes.
    own: OwnWrites,
    unattributed: VecDeque<Unattributed>,
    /// BCAST: its own changes that were invalidated before the change source reported them.
    announced: BTreeSet<(Timestamp, Bytes)>,
    /// BCAST: it has read nothing, and nothing has changed, since everything was invalidated.
    is_empty: bool,
}

impl Client {
    pub(super) fn new(id: ConnectionId) -> Client {
        Client { id, ..Client::default() }
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &Bytes> {
        self.entries.keys()
    }

    pub(super) fn has_requests(&self) -> bool {
        !self.requests.is_empty()
    }

    pub(super) fn tracks(&self, request: RequestId) -> bool {
        self.requests.contains_key(&request)
    }

    pub(super) fn is_complete(&self, request: RequestId) -> bool {
        self.requests.get(&request).is_some_and(|request| request.completion.is_some())
    }

    /// Returns whether the keys that the command's scripts read are needed.
    pub(super) fn submitted(&mut self, request: RequestId, command: &Command, readers: &mut Readers) -> bool {
        let caching = self.caching.take();
        let Mode { is_opt_in, is_opt_out, .. } = self.mode;
        let caches = (!is_opt_in || caching == Some(true)) && (!is_opt_out || caching != Some(false));
        let mut accesses = accesses::of(command);
        accesses.retain(|access| caches || !access.is_read());
        let lists_reads = accesses.contains(&Access::ScriptReads);
        for access in &accesses {
            match access {
                Access::Read(key) if !self.may_cache(key) => {}
                Access::Read(key) => {
                    self.entries.entry(key.clone()).or_default().reads_in_flight += 1;
                    readers.add(key, self.id);
                }
                Access::ScriptReads => {}
                _ if matches!(command, Command::Blocking(_)) => {}
                _ => self.last_write = Some(request),
            }
        }
        if !accesses.is_empty() {
            self.requests.insert(request, Request { accesses, completion: None, waits_since: None });
        }
        lists_reads
    }

    pub(super) fn completed(&mut self, request: RequestId, outcome: &Outcome, achieved: &Achieved) {
        let Some(request) = self.requests.get_mut(&request) else { return };
        let (as_of, may_have_written) = match outcome {
            Outcome::Done { certificate, .. } => {
                (Some(certificate.as_of.max(achieved.safe)), achieved.level.is_weak())
            }
            Outcome::Failed(failure) => (None, failure.kind == ErrorKind::Unknown),
        };
        let level = achieved.level;
        let commits = achieved.commits.clone();
        if self.mode.skips_own {
            self.own.add(achieved);
        }
        let script_reads = achieved.script_reads.as_ref().map(|reads| reads.0.iter().cloned().collect());
        request.completion =
            Some(Completion { as_of, level, commits: commits.into(), may_have_written, script_reads });
    }

    /// The commits of a script that may have made the cache stale and that the change source has
    /// not reported.
    fn unreported(&self, request: &Request, source: &impl ChangeSource) -> Vec<Commit> {
        let matters = !self.mode.skips_own
            && request.accesses.contains(&Access::Script)
            && (self.mode.prefixes.is_some() || self.entries.values().any(|entry| entry.cached.is_some()));
        match &request.completion {
            Some(completion) if matters => {
                completion.commits.iter().copied().filter(|commit| !source.has_reached(*commit)).collect()
            }
            _ => Vec::new(),
        }
    }

    pub(super) fn readiness(&mut self, id: RequestId, source: &impl ChangeSource, now: Mono) -> Readiness {
        let Some(request) = self.requests.get(&id) else { return Readiness::Ready };
        let unreported = self.unreported(request, source);
        match request.waits_since {
            _ if request.completion.is_none() => Readiness::Waits,
            _ if unreported.is_empty() => Readiness::Ready,
            Some(since) if now - since >= SOURCE_TIMEOUT => Readiness::Ready,
            Some(_) => Readiness::Waits,
            None => {
                self.requests.entry(id).and_modify(|request| request.waits_since = Some(now));
                Readiness::Needs(unreported)
            }
        }
    }

    pub(super) fn replied(
        &mut self,
        id: RequestId,
        source: &impl ChangeSource,
        losses: &Losses,
        readers: &mut Readers,
    ) -> Vec<Invalidation> {
        let Some(request) = self.requests.remove(&id) else { return Vec::new() };
        let Some(completion) = &request.completion else { return Vec::new() };
        if !self.unreported(&request, source).is_empty() {
            self.flush(readers);
        }
        let mut slots = request.accesses.iter().filter_map(|access| match access {
            Access::Read(key) => Some(slot_of(key)),
            _ => None,
        });
        let is_one_slot = slots.next().is_none_or(|first| slots.all(|slot| slot == first));
        let commit_of = |key: &Bytes| {
            let shard = source.shard_of(key);
            completion.commits.iter().copied().filter(|(group, _)| *group == shard).max()
        };
        for access in &request.accesses {
            match access {
                Access::Read(key) if !self.may_cache(key) => self.is_empty = false,
                Access::Read(key)
                    if completion.script_reads.as_ref().is_some_and(|all| !all.contains(key)) =>
                {
                    self.entries
                        .entry(key.clone())
                        .and_modify(|it| it.reads_in_flight = it.reads_in_flight.saturating_sub(1));
                    self.release(key, readers);
                }
                Access::Read(key) => {
                    let shown = match (completion.as_of, commit_of(key)) {
                        (None, _) => None,
                        (Some(_), Some((_, at))) => Some(Cached { oldest: at, newest: at }),
                        (Some(at), None) if is_one_slot => Some(Cached { oldest: at, newest: at }),
                        // The reply has the time of its newest part. It shows all that was
                        // committed before the request, so only later changes matter.
                        (Some(newest), None) => (completion.level == Level::Linearizable)
                            .then_some(Cached { oldest: Timestamp::ZERO, newest }),
                    };
                    match self.mode.prefixes {
                        Some(_) => self.read_in_broadcast_mode(key, shown),
                        None => self.read(key, shown, completion.level, source),
                    }
                    self.release(key, readers);
                }
                Access::Write(key) => {
                    let commit = commit_of(key);
                    if !self.mode.skips_own && (commit.is_some() || completion.may_have_written) {
                        self.wrote(key, commit, source);
                        self.release(key, readers);
                    }
                }
                Access::Flush if !completion.commits.is_empty() || completion.may_have_written => {
                    self.flush(readers)
                }
                Access::Flush | Access::Script | Access::ScriptReads => {}
            }
        }
        if request.accesses.contains(&Access::ScriptReads) {
            self.read_undeclared(&request.accesses, completion, source, readers);
        }
        let declared = request.accesses.iter().filter_map(|access| match access {
            Access::Read(key) => Some(key),
            _ => None,
        });
        for key in declared.chain(completion.script_reads.iter().flatten()) {
            if losses.include(key, source) && self.may_cache(key) {
                self.withdraw(key, readers);
            }
        }
        self.last_write.take_if(|last| *last == id);
        self.attribute(Some(id), source);
        let writes = request.accesses.iter().any(|access| !access.is_read());
        if writes || self.last_write.is_none() { self.take_invalidations() } else { Vec::new() }
    }

    /// Records the keys that a script has read without declaring them. Their changes since its
    /// start were not kept, so the change source must rule them out.
    fn read_undeclared(
        &mut self,
        accesses: &[Access],
        completion: &Completion,
        source: &impl ChangeSource,
        readers: &mut Readers,
    ) {
        let Some(at) = completion.as_of else { return };
        let Some(mut keys) = completion.script_reads.clone() else { return self.flush(readers) };
        for access in accesses {
            if let Access::Read(key) = access {
                keys.remove(key);
            }
        }
        for key in &keys {
            self.is_empty = false;
            if self.mode.prefixes.is_none() {
                self.entries.entry(key.clone()).or_default().reads_in_flight += 1;
                readers.add(key, self.id);
                self.read(key, Some(Cached { oldest: at, newest: at }), completion.level, source);
                self.release(key, readers);
            } else if self.may_cache(key) && source.has_changed_since(key, at) {
                self.invalidate(key);
            }
        }
    }

    /// Records that a reply showed the key as of these times. `None`: the times are unknown.
    fn read(&mut self, key: &Bytes, shown: Option<Cached>, level: Level, source: &impl ChangeSource) {
        // Without an entry, the key was evicted during the read.
        let Some(entry) = self.entries.get_mut(key) else { return self.invalidate(key) };
        entry.reads_in_flight = entry.reads_in_flight.saturating_sub(1);
        let Some(shown) = shown else {
            entry.cached = None;
            return self.invalidate(key);
        };
        let Cached { oldest, newest } = entry.cached.unwrap_or(shown);
        entry.cached = Some(Cached { oldest: oldest.min(shown.oldest), newest: newest.max(shown.newest) });
        entry.changes.retain(|(at, _)| *at > shown.oldest);
        let mut missed = entry.changes.clone();
        // The read may also be older than a change that the change source has not reported to it: a
        // weak read, or one that began together with the tracking.
        let is_explained = !missed.is_empty() && level == Level::Linearizable;
        if shown.oldest == shown.newest && !is_explained && source.has_changed_since(key, shown.oldest) {
            missed = vec![(Timestamp(u64::MAX), None)];
        }
        for (at, may_be_own) in missed {
            self.outdate(key, at, may_be_own);
        }
    }

    /// Repeats the invalidations that a reply does not reflect. They may have left before it,
    /// behind the reply to an earlier write.
    fn read_in_broadcast_mode(&mut self, key: &Bytes, shown: Option<Cached>) {
        self.is_empty = false;
        let Some(entry) = self.entries.get_mut(key) else { return self.invalidate(key) };
        entry.reads_in_flight = entry.reads_in_flight.saturating_sub(1);
        entry.changes.retain(|(at, _)| shown.is_none_or(|shown| *at > shown.oldest));
        for (at, may_be_own) in entry.changes.clone() {
            self.report(key, at, may_be_own);
        }
    }

    /// The client has written this key.
    fn wrote(&mut self, key: &Bytes, commit: Option<Commit>, source: &impl ChangeSource) {
        if self.entries.get_mut(key).is_some_and(|entry| entry.cached.take().is_some()) {
            self.invalidate(key);
        }
        if self.prefix_of(key).is_some() && !commit.is_some_and(|commit| source.has_reached(commit)) {
            self.is_empty = false;
            self.invalidate(key);
            self.announced.extend(commit.map(|(_, at)| (at, Bytes::copy_from_slice(key))));
            if self.announced.len() > MAX_TRACKED_OWN_WRITES {
                self.announced.pop_first();
            }
        }
    }

    /// Invalidates the whole cache.
    pub(super) fn flush(&mut self, readers: &mut Readers) {
        self.is_all_invalid = true;
        self.is_empty = true;
        for entry in self.entries.values_mut() {
            entry.cached = None;
        }
        self.release_all(readers);
    }

    /// Invalidates the whole cache if it may have a key of a lost shard.
    pub(super) fn shards_lost(&mut self, source: &impl ChangeSource, losses: &Losses, readers: &mut Readers) {
        let is_affected = self.mode.prefixes.is_some()
            || self.entries.iter().any(|(key, entry)| entry.cached.is_some() && losses.include(key, source));
        if is_affected {
            self.flush(readers);
            // In broadcast mode, other connections may fill the cache again.
            self.is_empty = false;
        }
    }

    /// Invalidates a key that a reply has just shown.
    fn withdraw(&mut self, key: &Bytes, readers: &mut Readers) {
        if let Some(entry) = self.entries.get_mut(key) {
            entry.cached = None;
        }
        self.invalidate(key);
        self.release(key, readers);
    }

    /// The change source reports a change of a key that the client has cached or is reading.
    pub(super) fn changed(&mut self, key: &Bytes, at: Timestamp, cause: Cause, readers: &mut Readers) {
        let may_be_own = self.may_be_own(cause);
        if let Some(entry) = self.entries.get_mut(key) {
            entry.note(at, may_be_own);
        }
        self.outdate(key, at, may_be_own);
        self.release(key, readers);
    }

    /// The cause of a change, if NOLOOP may hide it.
    fn may_be_own(&self, cause: Cause) -> Option<Cause> {
        (self.mode.skips_own && cause != Cause::Expiry).then_some(cause)
    }

    /// Invalidates the cached key if it is older than this change.
    fn outdate(&mut self, key: &Bytes, at: Timestamp, may_be_own: Option<Cause>) {
        let Some(entry) = self.entries.get_mut(key) else { return };
        let Some(cached) = entry.cached.take_if(|cached| cached.oldest < at) else { return };
        // If NOLOOP hides the change, the client keeps what it has read since. A read in a batch
        // has the commit time, and shows that batch's writes before any shard applies them.
        let shown_from = if let Some(Cause::Batch(committed)) = may_be_own { committed } else { at };
        if may_be_own.is_some() && cached.newest >= shown_from {
            entry.cached = Some(Cached { oldest: at, newest: cached.newest.max(at) });
        }
        self.report(key, at, may_be_own);
    }

    /// The change source reports a change of any key, which matters in broadcast mode.
    pub(super) fn broadcast(&mut self, key: &Bytes, at: Timestamp, cause: Cause) {
        let is_announced = || cause != Cause::Expiry && self.announced.contains(&(at, key.clone()));
        if self.prefix_of(key).is_some() && !is_announced() {
            self.is_empty = false;
            self.report(key, at, self.may_be_own(cause));
        }
    }

    /// The change source reports that any key may have changed at this time.
    pub(super) fn all_changed(&mut self, at: Timestamp, cause: Cause, readers: &mut Readers) {
        for entry in self.entries.values_mut() {
            entry.note(at, None);
            self.is_all_invalid |= entry.cached.take_if(|cached| cached.oldest < at).is_some();
        }
        if self.mode.prefixes.is_some() {
            // Each shard reports a flush, and one message is enough. Unknown changes are different:
            // shards catch up one by one, while other connections may fill the cache again.
            let is_flush = cause != Cause::Expiry;
            self.is_all_invalid |= !(is_flush && self.is_empty);
            self.is_empty = is_flush;
        }
        self.release_all(readers);
    }

    /// The key was removed from the tracking table.
    pub(super) fn evict(&mut self, key: &Bytes) {
        if self.entries.remove(key).is_some_and(|entry| entry.cached.is_some()) {
            self.invalidate(key);
        }
    }

    fn report(&mut self, key: &Bytes, at: Timestamp, may_be_own: Option<Cause>) {
        if let Some(cause) = may_be_own
            && self.unattributed.len() < MAX_KEPT_INVALIDATIONS
        {
            let key = key.clone();
            let last_write = self.last_write;
            self.unattributed.push_back(Unattributed { key, at, cause, last_write });
        } else {
            self.invalidate(key);
        }
    }

    /// Invalidates the changes of other clients, now that the replies up to `replied` have left.
    fn attribute(&mut self, replied: Option<RequestId>, source: &impl ChangeSource) {
        while let Some(Unattributed { key, at, cause, .. }) =
            self.unattributed.pop_front_if(|change| change.last_write <= replied)
        {
            if !self.own.have_caused(&key, at, cause, source) {
                self.invalidate(&key);
            }
        }
    }

    fn invalidate(&mut self, key: &Bytes) {
        if self.invalid.len() < MAX_KEPT_INVALIDATIONS {
            self.invalid.push(key.clone());
        } else {
            self.is_all_invalid = true;
        }
    }

    /// Stops tracking a key that is neither cached nor being read.
    fn release(&mut self, key: &Bytes, readers: &mut Readers) {
        match self.entries.get_mut(key) {
            Some(CacheEntry { cached: None, reads_in_flight: 0, .. }) => {
                self.entries.remove(key);
                readers.remove(key, self.id);
            }
            Some(CacheEntry { reads_in_flight: 0, changes, .. }) => *changes = Vec::new(),
            _ => {}
        }
    }

    fn release_all(&mut self, readers: &mut Readers) {
        let unused =
            self.entries.extract_if(.., |_, entry| entry.cached.is_none() && entry.reads_in_flight == 0);
        for (key, _) in unused {
            readers.remove(&key, self.id);
        }
    }

    /// Whether the client gets invalidations for this key if it reads it.
    fn may_cache(&self, key: &[u8]) -> bool {
        self.mode.prefixes.is_none() || self.prefix_of(key).is_some()
    }

    fn prefix_of(&self, key: &[u8]) -> Option<&Bytes> {
        self.mode.prefixes.as_ref()?.iter().find(|prefix| plain(key).starts_with(prefix))
    }

    /// Takes the invalidations, unless they wait for the reply to a write.
    pub(super) fn take_due(&mut self, source: &impl ChangeSource) -> Vec<Invalidation> {
        if self.last_write.is_some() {
            return Vec::new();
        }
        self.attribute(None, source);
        self.take_invalidations()
    }

    /// One message for each key, or in broadcast mode for each prefix.
    fn take_invalidations(&mut self) -> Vec<Invalidation> {
        let mut keys = std::mem::take(&mut self.invalid);
        if std::mem::take(&mut self.is_all_invalid) {
            return vec![Invalidation::Everything];
        }
        let mut seen = BTreeSet::new();
        keys.retain(|key| seen.insert(key.clone()));
        let name = |key: &Bytes| key.slice_ref(plain(key));
        if self.mode.prefixes.is_none() || self.mode.skips_own {
            return keys.iter().map(|key| Invalidation::Keys(vec![name(key)])).collect();
        }
        let mut by_prefix: BTreeMap<_, Vec<Bytes>> = BTreeMap::new();
        for key in &keys {
            by_prefix.entry(self.prefix_of(key)).or_default().push(name(key));
        }
        by_prefix.into_values().map(Invalidation::Keys).collect()
    }
}

impl CacheEntry {
    /// Keeps a change for the reads in flight. The newest one is enough, unless NOLOOP may hide it.
    fn note(&mut self, at: Timestamp, may_be_own: Option<Cause>) {
        if self.reads_in_flight == 0 {
            return;
        }
        if may_be_own.is_some() && self.changes.len() < MAX_TRACKED_OWN_WRITES {
            self.changes.push((at, may_be_own));
        } else {
            let newest = self.changes.drain(..).map(|(at, _)| at).fold(at, Timestamp::max);
            self.changes.push((newest, None));
        }
    }
}
