//! Serves change streams (`docs/internals/watches.md`).
//!
//! A request is a `watcher`, with one *reader* for each stream. A reader first waits for a `probe`
//! if it needs the present time, and then reads a `feed`. Both get their data through an `exchange`
//! with the shards' leaders, where `source` serves it from `state_machine::history`.
//!
//! This file attaches readers to probes and feeds. `coordinator::watching` connects it to
//! connections and sessions.
//!
//! Invariant: a reader that is attached to a feed has read all its merged changes.

mod exchange;
mod feed;
mod probe;
pub(crate) mod source;
pub(crate) mod watcher;

use crate::impossible::impossible;
use crate::planted::Planted;
use crate::resources::outbox::Outbox;
use exchange::groups_of;
use feed::Feed;
use metadata::routing::Routing;
use probe::{Probe, Span};
use proto::error::{ErrorKind, Failure};
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, GroupId, Incarnation};
use proto::limits::{MAX_WATCH_BUFFER_BYTES, MAX_WATCH_PULLS, MAX_WATCH_SILENCE_MS};
use proto::outcome::{Certificate, Outcome};
use proto::reply::Reply;
use proto::time::Mono;
use proto::watch::{PullId, Pulled, Scope, TOO_OLD, WatchQuery, position};
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::time::Duration;
use watcher::{Reader, ReaderState, Terms, Watcher};

/// A feed without readers is kept this long for its clients' next requests.
const LINGER: Duration = Duration::from_secs(2);
/// How often pulls are checked for lost replies and new leaders.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// A watcher, and the index of one of its streams.
type ReaderId = (ConnectionId, usize);

/// The state that watches may use.
pub(crate) struct WatchContext<'a> {
    pub(crate) now: Mono,
    pub(crate) incarnation: Incarnation,
    pub(crate) routing: &'a Routing,
    pub(crate) outbox: &'a mut Outbox,
    pub(crate) planted: Planted,
}

/// A request that has ended.
#[derive(Debug)]
pub(crate) struct Finished {
    pub(crate) connection: ConnectionId,
    pub(crate) outcome: Outcome,
    /// The time that its session has now seen.
    pub(crate) seen: Timestamp,
}

/// The watches of one worker's clients.
#[derive(Debug, Default)]
pub(crate) struct Watches {
    watchers: BTreeMap<ConnectionId, Watcher>,
    timeouts: BTreeSet<(Mono, ConnectionId)>,
    /// Watchers that may make progress.
    woken: BTreeSet<ConnectionId>,
    finished: Vec<Finished>,
    feeds: BTreeMap<u64, Feed>,
    feeds_by_scope: BTreeSet<(Scope, u64)>,
    probes: BTreeMap<u64, Probe>,
    /// Probes that readers can still join, by scope and by whether they are linearizable.
    unsent_probes: BTreeMap<(Scope, bool), u64>,
    /// Feeds and probes that may have something to merge or send.
    dirty: BTreeSet<u64>,
    last_number: u64,
    next_check: Mono,
    /// The shards of all feeds and probes, and the size of all feeds. Each check recounts them.
    pulls: usize,
    bytes: usize,
}

impl Watches {
    /// The number of blocking watchers that have a position in each stream, and so miss no change.
    pub(crate) fn blocked(&self) -> usize {
        let has_positions = |watcher: &Watcher| watcher.readers.iter().all(|it| it.position().is_some());
        self.watchers.values().filter(|watcher| watcher.terms.blocks && has_positions(watcher)).count()
    }

    /// Whether `advance` has nothing to do.
    pub(crate) fn is_empty(&self) -> bool {
        self.watchers.is_empty()
            && self.feeds.is_empty()
            && self.probes.is_empty()
            && self.finished.is_empty()
    }

    /// Starts a request. A connection has at most one.
    pub(crate) fn begin(&mut self, connection: ConnectionId, watcher: Watcher) {
        self.timeouts.extend(watcher.terms.until.map(|until| (until, connection)));
        self.watchers.insert(connection, watcher);
        self.woken.insert(connection);
    }

    /// Removes a request without a reply.
    pub(crate) fn cancel(&mut self, connection: ConnectionId) {
        self.remove(connection);
        self.finished.retain(|finished| finished.connection != connection);
    }

    fn remove(&mut self, connection: ConnectionId) -> Option<Watcher> {
        let mut watcher = self.watchers.remove(&connection)?;
        self.release(connection, &mut watcher);
        Some(watcher)
    }

    /// Ends a watcher's timeout, and detaches its readers.
    fn release(&mut self, connection: ConnectionId, watcher: &mut Watcher) {
        if let Some(until) = watcher.terms.until.take() {
            self.timeouts.remove(&(until, connection));
        }
        for (index, reader) in watcher.readers.iter_mut().enumerate() {
            let readers = match reader.state {
                ReaderState::Probing(number) => self.probes.get_mut(&number).map(|probe| &mut probe.readers),
                ReaderState::Reading(number) => self.feeds.get_mut(&number).map(|feed| &mut feed.readers),
                ReaderState::Detached | ReaderState::Done => continue,
            };
            if let Some(readers) = readers {
                readers.remove(&(connection, index));
            }
            reader.state = ReaderState::Detached;
        }
    }

    fn fail(&mut self, connection: ConnectionId, outcome: Outcome) {
        if self.remove(connection).is_some() {
            self.finished.push(Finished { connection, outcome, seen: Timestamp::ZERO });
        }
    }

    /// Handles a leader's reply.
    pub(crate) fn receive(&mut self, group: GroupId, number: u64, pulled: Pulled) {
        let feed = self.feeds.get_mut(&number);
        let position = feed.as_ref().and_then(|feed| feed.position_in(group));
        match (pulled, feed) {
            (Pulled::Changes { after, up_to, changes }, Some(feed)) if position == Some(after) => {
                feed.receive(group, up_to, changes);
                self.dirty.insert(number);
            }
            (Pulled::TooOld { complete_after }, _) if position.is_some_and(|time| time < complete_after) => {
                self.feed_too_old(number, complete_after);
            }
            (Pulled::Present { complete_after, up_to }, _) => {
                let shard = Span { oldest: complete_after, present: up_to };
                if let Some(span) = self.probes.get_mut(&number).and_then(|probe| probe.receive(group, shard))
                {
                    self.probed(number, span);
                }
            }
            _ => {} // a duplicate
        }
    }

    fn probed(&mut self, number: u64, span: Span) {
        for (connection, index) in self.close(number) {
            let Some(watcher) = self.watchers.get_mut(&connection) else { continue };
            match watcher.readers[index].probed(span, &watcher.terms) {
                Ok(()) => drop(self.woken.insert(connection)),
                Err(error) => self.fail(connection, done(error, Timestamp::ZERO)),
            }
        }
    }

    /// Ends a feed that cannot continue. Readers that were ahead of the gap get another one.
    fn feed_too_old(&mut self, number: u64, complete_after: Timestamp) {
        for (connection, index) in self.close(number) {
            let Some(watcher) = self.watchers.get_mut(&connection) else { continue };
            watcher.readers[index].state = ReaderState::Detached;
            if watcher.readers[index].position() < Some(position::after(complete_after)) {
                self.fail(connection, done(Reply::error(TOO_OLD), Timestamp::ZERO));
            } else {
                self.woken.insert(connection);
            }
        }
    }

    /// Removes a feed or a probe. Returns its readers.
    fn close(&mut self, number: u64) -> BTreeSet<ReaderId> {
        let Some(feed) = self.feeds.remove(&number) else {
            return self.probes.remove(&number).map(|probe| probe.readers).unwrap_or_default();
        };
        self.feeds_by_scope.remove(&(feed.scope, number));
        feed.readers
    }

    /// Makes all possible progress, and sends pulls. Returns the requests that have ended.
    pub(crate) fn advance(&mut self, ctx: &mut WatchContext<'_>) -> Vec<Finished> {
        if ctx.now >= self.next_check {
            self.check(ctx.now);
        }
        self.time_out(ctx.now);
        for number in &self.dirty {
            if let Some(feed) = self.feeds.get_mut(number)
                && feed.merge(ctx.planted)
            {
                self.woken.extend(feed.readers.iter().map(|(connection, _)| connection));
            }
        }
        for connection in take(&mut self.woken) {
            self.advance_watcher(connection, ctx);
        }
        self.unsent_probes.clear();
        for number in take(&mut self.dirty) {
            let id = PullId { incarnation: ctx.incarnation, number };
            if let Some(feed) = self.feeds.get_mut(&number) {
                feed.pull(ctx.now);
                feed.exchange.send((id, &feed.scope), ctx.now, ctx.routing, ctx.outbox);
            } else if let Some(probe) = self.probes.get_mut(&number) {
                probe.exchange.send((id, &probe.scope), ctx.now, ctx.routing, ctx.outbox);
            }
        }
        take(&mut self.finished)
    }

    /// Lets the watchers whose timeout has passed read up to the present.
    fn time_out(&mut self, now: Mono) {
        while let Some(&(_, connection)) = self.timeouts.first().filter(|(until, _)| now >= *until)
            && let Some(mut watcher) = self.remove(connection)
        {
            watcher.terms.blocks = false;
            for reader in &mut watcher.readers {
                // A position that a feed has reached is not in the future.
                let position = reader.position().map(position::time_of).unwrap_or_default();
                if reader.span.take().is_some() || self.has_reached(&reader.stream.scope, position) {
                    watcher.terms.clock = watcher.terms.clock.max(position);
                }
            }
            self.begin(connection, watcher);
        }
    }

    /// Fails the readers of silent shards, drops unused feeds, and lets lost pulls be repeated.
    fn check(&mut self, now: Mono) {
        self.next_check = now + CHECK_INTERVAL;
        let is_full = self.bytes > MAX_WATCH_BUFFER_BYTES / 2 || self.pulls > MAX_WATCH_PULLS / 2;
        let linger = if is_full { CHECK_INTERVAL } else { LINGER };
        let mut ended = Vec::new();
        for (&number, feed) in &mut self.feeds {
            if !feed.readers.is_empty() {
                feed.used = now;
            }
            if is_full {
                feed.trim(0);
            }
            let silent = feed.exchange.silent_group(now);
            ended.extend((silent.is_some() || now - feed.used > linger).then_some((number, silent)));
        }
        for (&number, probe) in &self.probes {
            let silent = probe.exchange.silent_group(now);
            ended.extend((silent.is_some() || probe.readers.is_empty()).then_some((number, silent)));
        }
        for (number, silent) in ended {
            for (connection, _) in self.close(number) {
                self.fail(connection, behind(silent));
            }
        }
        self.dirty.extend(self.feeds.keys().chain(self.probes.keys()));
        self.bytes = self.feeds.values().map(Feed::bytes).sum();
        let of_probes = self.probes.values().map(|probe| probe.exchange.len());
        self.pulls = self.feeds.values().map(Feed::shard_count).chain(of_probes).sum();
    }

    fn advance_watcher(&mut self, connection: ConnectionId, ctx: &WatchContext<'_>) {
        let Some(mut watcher) = self.watchers.remove(&connection) else { return };
        let result = self.advance_readers(connection, &mut watcher, ctx);
        if matches!(result, Ok(false)) {
            self.watchers.insert(connection, watcher);
            return;
        }
        self.release(connection, &mut watcher);
        let (as_of, seen) = watcher.times();
        let outcome = result.err().unwrap_or_else(|| done(watcher.into_reply(), as_of));
        self.finished.push(Finished { connection, outcome, seen });
    }

    /// Returns whether the request is complete.
    fn advance_readers(
        &mut self,
        connection: ConnectionId,
        watcher: &mut Watcher,
        ctx: &WatchContext<'_>,
    ) -> Result<bool, Outcome> {
        loop {
            for (index, reader) in watcher.readers.iter_mut().enumerate() {
                self.advance_reader((connection, index), reader, &watcher.terms, ctx)?;
            }
            if !watcher.is_complete() {
                return Ok(false);
            }
            if watcher.align() {
                return Ok(true);
            }
        }
    }

    fn advance_reader(
        &mut self,
        id: ReaderId,
        reader: &mut Reader,
        terms: &Terms,
        ctx: &WatchContext<'_>,
    ) -> Result<(), Outcome> {
        if reader.state == ReaderState::Detached {
            reader.state = self.attach(id, reader, terms, ctx)?;
        }
        let ReaderState::Reading(number) = reader.state else { return Ok(()) };
        let Some(feed) = self.feeds.get_mut(&number) else {
            impossible::<()>();
            return Ok(());
        };
        feed.used = ctx.now;
        let is_early = terms.query == WatchQuery::Info && ctx.planted.is(Planted::WatchReadyEarly);
        if is_early || reader.read(feed, terms).map_err(|error| done(error, Timestamp::ZERO))? {
            reader.state = ReaderState::Done;
            feed.readers.remove(&id);
        } else {
            feed.readers.insert(id);
            feed.want(reader.awaited_time(terms));
            self.dirty.insert(number);
        }
        Ok(())
    }

    /// Finds or starts the probe or the feed that a reader needs next.
    fn attach(
        &mut self,
        id: ReaderId,
        reader: &Reader,
        terms: &Terms,
        ctx: &WatchContext<'_>,
    ) -> Result<ReaderState, Outcome> {
        let scope = &reader.stream.scope;
        let is_doubtful = reader.may_be_in_future(terms);
        let is_known = |position| !is_doubtful || self.has_reached(scope, position::time_of(position));
        let Some(position) =
            reader.position().filter(|at| reader.span.is_some() || terms.blocks && is_known(*at))
        else {
            let is_linearizable = is_doubtful || !matches!(terms.query, WatchQuery::Read { .. });
            return self.join_probe(id, scope, is_linearizable, ctx).map(ReaderState::Probing);
        };
        let time = position::complete_time(position);
        // Feeds that have caught up with each other lose their readers to the oldest.
        if let Some((number, _)) = self
            .feeds_of(scope)
            .filter(|(_, feed)| feed.serves(time))
            .min_by_key(|(_, feed)| feed.up_to() < time)
        {
            return Ok(ReaderState::Reading(number));
        }
        let (number, groups) = self.admit(scope, ctx)?;
        self.feeds.insert(number, Feed::new(scope.clone(), groups, time, ctx.now));
        self.feeds_by_scope.insert((scope.clone(), number));
        Ok(ReaderState::Reading(number))
    }

    fn join_probe(
        &mut self,
        id: ReaderId,
        scope: &Scope,
        is_linearizable: bool,
        ctx: &WatchContext<'_>,
    ) -> Result<u64, Outcome> {
        let kind = (scope.clone(), is_linearizable);
        if !self.unsent_probes.contains_key(&kind) {
            let (number, groups) = self.admit(scope, ctx)?;
            self.probes.insert(number, Probe::new(scope.clone(), groups, is_linearizable, ctx.now));
            self.unsent_probes.insert(kind.clone(), number);
            self.dirty.insert(number);
        }
        let number = self.unsent_probes[&kind];
        self.probes.entry(number).and_modify(|probe| probe.readers.extend([id]));
        Ok(number)
    }

    /// The feeds of a scope, oldest first.
    fn feeds_of(&self, scope: &Scope) -> impl Iterator<Item = (u64, &Feed)> {
        let numbers = self.feeds_by_scope.range((scope.clone(), 0)..=(scope.clone(), u64::MAX));
        numbers.map(|(_, number)| (*number, &self.feeds[number]))
    }

    fn has_reached(&self, scope: &Scope, time: Timestamp) -> bool {
        self.feeds_of(scope).any(|(_, feed)| feed.up_to() >= time)
    }

    /// The number and the shards of a new feed or probe, if the limits allow one.
    fn admit(&mut self, scope: &Scope, ctx: &WatchContext<'_>) -> Result<(u64, Vec<GroupId>), Outcome> {
        if self.pulls >= MAX_WATCH_PULLS || self.bytes >= MAX_WATCH_BUFFER_BYTES {
            let why = "this node serves too many different watches; watch fewer prefixes, give them {hash tags}, or use another node";
            return Err(Outcome::Failed(Failure::new(ErrorKind::Retry, why)));
        }
        let groups = groups_of(scope, ctx.routing);
        self.pulls += groups.len();
        self.last_number += 1;
        Ok((self.last_number, groups))
    }
}

fn done(reply: Reply, as_of: Timestamp) -> Outcome {
    Outcome::Done { reply, certificate: Certificate { as_of, ..Certificate::default() } }
}

fn behind(group: Option<GroupId>) -> Outcome {
    let shard = group.and_then(GroupId::shard).unwrap_or_default();
    let why = format!(
        "this node has had no changes or progress from shard {shard} for {MAX_WATCH_SILENCE_MS} ms; resume from the same ID, preferably at another node"
    );
    Outcome::Failed(Failure::new(ErrorKind::Behind, why))
}

#[cfg(debug_assertions)]
impl Watches {
    /// Returns the number of requests that are running or have just ended.
    pub(crate) fn check_invariants(&self) -> usize {
        let (mut timeouts, mut attached) = (0, 0);
        for (connection, watcher) in &self.watchers {
            if let Some(until) = watcher.terms.until {
                assert!(self.timeouts.contains(&(until, *connection)), "a watcher has lost its timeout");
                timeouts += 1;
            }
            for (index, reader) in watcher.readers.iter().enumerate() {
                let readers = match reader.state {
                    ReaderState::Probing(number) => self.probes.get(&number).map(|probe| &probe.readers),
                    ReaderState::Reading(number) => self.feeds.get(&number).map(|feed| &feed.readers),
                    ReaderState::Detached => {
                        assert!(self.woken.contains(connection), "nothing will attach a reader");
                        continue;
                    }
                    ReaderState::Done => continue,
                };
                let is_listed = readers.is_some_and(|readers| readers.contains(&(*connection, index)));
                assert!(is_listed, "a reader's feed or probe will not wake it");
                attached += 1;
            }
        }
        assert_eq!(self.timeouts.len(), timeouts, "a timeout has outlived its watcher");
        assert_eq!(self.feeds_by_scope.len(), self.feeds.len(), "the index has a feed that has ended");
        let (mut readers, mut pulls) = (0, 0);
        for (number, feed) in &self.feeds {
            assert!(self.feeds_by_scope.contains(&(feed.scope.clone(), *number)), "the index lacks a feed");
            feed.check_invariants();
            readers += feed.readers.len();
            pulls += feed.shard_count();
        }
        for probe in self.probes.values() {
            readers += probe.readers.len();
        }
        assert_eq!(readers, attached, "a feed or a probe has a reader that has left");
        assert!(pulls <= self.pulls, "pulls are missing from the count for their limit");
        self.watchers.len() + self.finished.len()
    }
}
