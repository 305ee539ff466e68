//! Serves change streams (`docs/internals/watches.md`).
//!
//! A request is a `watcher`, with one *reader* for each stream. A reader first waits for a `probe`
//! if it needs the present time, and then reads a `puller`. Both get their data through an
//! `exchange` with the shards' leaders, where `group::watch_source` serves it from
//! `shard::change_history`. Idle `pullers` leave that to the `shared_pulls`.
//!
//! This file attaches readers to probes and pullers. `coordinator::tasks` connects it to
//! connections and sessions.
//!
//! Invariant: a reader that is attached to a puller has read all its merged changes.

mod exchange;
mod pacing;
mod probe;
mod puller;
mod pullers;
mod shared_pulls;
pub(crate) mod watcher;

use crate::limits::{MAX_WATCH_BUFFER_BYTES, MAX_WATCH_PULLS};
use exchange::groups_of;
use instruments::{Planted, impossible};
use metadata::routing::Routing;
use pacing::Pacing;
use probe::{Probe, Question, Span};
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, GroupId, Incarnation};
use proto::limits::MAX_WATCH_SILENCE_MS;
use proto::request::error::{ErrorKind, Failure};
use proto::request::outcome::{Certificate, Outcome};
use proto::time::Mono;
use proto::values::reply::Reply;
use proto::watch::{Pulled, Scope, TOO_OLD, WatchQuery, position};
use puller::Puller;
use pullers::Pullers;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::time::Duration;
use watcher::{Reader, ReaderState, Terms, Watcher};
use worker::network::Outbox;

/// How often pulls are checked for lost replies and new leaders.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// A watcher, and the index of one of its streams.
type ReaderId = (ConnectionId, usize);

/// The state that watches may use.
pub(crate) struct WatchContext<'a> {
    pub(crate) now: Mono,
    pub(crate) wall_ms: u64,
    pub(crate) incarnation: Incarnation,
    pub(crate) routing: &'a Routing,
    pub(crate) outbox: &'a mut Outbox,
    pub(crate) planted: Planted,
}

/// How much of their limits the watches of a worker use.
#[derive(Clone, Copy, Debug, Default)]
pub struct WatchUsage {
    /// The pulls of its pullers and probes, one for each shard.
    pub pulls: usize,
    /// The changes that it has buffered.
    pub buffer_bytes: usize,
    /// The requests that wait.
    pub waiting: usize,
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
    pullers: Pullers,
    probes: BTreeMap<u64, Probe>,
    /// Probes that readers can still join.
    unsent_probes: BTreeMap<Question, u64>,
    pacing: Pacing,
    last_number: u64,
    next_check: Mono,
}

impl Watches {
    /// The number of blocking watchers that have a position in each stream, and so miss no change.
    pub(crate) fn blocked(&self) -> usize {
        let has_positions = |watcher: &Watcher| watcher.readers.iter().all(|it| it.position().is_some());
        self.watchers.values().filter(|watcher| watcher.terms.blocks && has_positions(watcher)).count()
    }

    pub(crate) fn usage(&self) -> WatchUsage {
        WatchUsage {
            pulls: self.pullers.pulls(),
            buffer_bytes: self.pullers.bytes(),
            waiting: self.pacing.waiting(),
        }
    }

    /// Whether `advance` has nothing to do.
    pub(crate) fn is_empty(&self) -> bool {
        self.watchers.is_empty()
            && self.pullers.is_empty()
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
        self.pacing.cancel((watcher.terms.began, connection));
        for (index, reader) in watcher.readers.iter_mut().enumerate() {
            let readers = match reader.state {
                ReaderState::Probing(number) => self.probes.get_mut(&number).map(|probe| &mut probe.readers),
                ReaderState::Reading(number) => self.pullers.touch(number).map(|puller| &mut puller.readers),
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
        match pulled {
            Pulled::Page(page) => self.pullers.receive_page(group, number, page),
            Pulled::Retired(retired) => match retired {},
            Pulled::Keys { after, up_to, keys, changes } => {
                self.pullers.receive_keys(group, after, up_to, keys.as_deref(), &changes)
            }
            Pulled::TooOld { complete_after } => {
                let position = self.pullers.get(number).and_then(|puller| puller.position_in(group));
                if position.is_some_and(|time| time < complete_after) {
                    self.puller_too_old(number, complete_after);
                }
            }
            Pulled::Present { complete_after, up_to } => {
                let shard = Span { oldest: complete_after, present: up_to };
                if let Some(span) = self.probes.get_mut(&number).and_then(|probe| probe.receive(group, shard))
                {
                    self.probed(number, span);
                }
            }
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

    /// Ends a puller that cannot continue. Readers that were ahead of the gap get another one.
    fn puller_too_old(&mut self, number: u64, complete_after: Timestamp) {
        for (connection, index) in self.close(number) {
            let Some(watcher) = self.watchers.get_mut(&connection) else { continue };
            watcher.readers[index].state = ReaderState::Detached;
            if watcher.readers[index].survives_gap(complete_after) {
                self.woken.insert(connection);
            } else {
                self.fail(connection, done(Reply::error(TOO_OLD), Timestamp::ZERO));
            }
        }
    }

    /// Removes a puller or a probe. Returns its readers.
    fn close(&mut self, number: u64) -> BTreeSet<ReaderId> {
        self.pacing.end(number);
        self.pullers.close(number).or_else(|| Some(self.probes.remove(&number)?.readers)).unwrap_or_default()
    }

    /// Makes all possible progress, and sends pulls. Returns the requests that have ended.
    pub(crate) fn advance(&mut self, ctx: &mut WatchContext<'_>) -> Vec<Finished> {
        if ctx.now >= self.next_check {
            self.check(ctx);
        }
        self.time_out(ctx.now);
        // A reader may want a time that the shared pulls have reached already.
        loop {
            self.pullers.merge(ctx.planted, |number, puller| {
                self.pacing.end(number);
                self.woken.extend(puller.readers.iter().map(|(connection, _)| connection));
            });
            let mut has_advanced = !self.woken.is_empty();
            while let Some(connection) = self.pacing.next() {
                has_advanced = true;
                self.advance_watcher(connection, ctx);
            }
            if !has_advanced {
                break;
            }
            for connection in take(&mut self.woken) {
                self.advance_watcher(connection, ctx);
            }
        }
        for number in take(&mut self.unsent_probes).into_values() {
            self.probes.entry(number).and_modify(|probe| probe.pull(number, ctx));
        }
        self.pullers.pull(ctx);
        take(&mut self.finished)
    }

    /// Lets the watchers whose timeout has passed read up to the present.
    fn time_out(&mut self, now: Mono) {
        while let Some(&(_, connection)) = self.timeouts.first().filter(|(until, _)| now >= *until)
            && let Some(mut watcher) = self.remove(connection)
        {
            watcher.terms.blocks = false;
            for reader in &mut watcher.readers {
                // A position that a puller has reached is not in the future.
                let position = reader.position().map(position::time_of).unwrap_or_default();
                if reader.span.take().is_some() || self.has_reached(&reader.stream.scope, position) {
                    watcher.terms.clock = watcher.terms.clock.max(position);
                }
            }
            self.begin(connection, watcher);
        }
    }

    /// Fails the readers of silent shards, drops unused pullers and probes, and repeats lost pulls.
    fn check(&mut self, ctx: &mut WatchContext<'_>) {
        self.next_check = ctx.now + CHECK_INTERVAL;
        let mut failed = self.pullers.check(ctx, self.pullers.pulls() > MAX_WATCH_PULLS / 2);
        self.probes.retain(|&number, probe| {
            let silent = probe.exchange.silent_group(ctx.now, ctx.outbox.excused());
            failed.extend(
                silent.into_iter().flat_map(|group| probe.readers.iter().map(move |id| (*id, group))),
            );
            let continues = silent.is_none() && !probe.readers.is_empty();
            if continues {
                probe.pull(number, ctx);
            }
            continues
        });
        for ((connection, _), group) in failed {
            self.fail(connection, behind(group));
        }
        for connection in self.pacing.check(ctx.now) {
            self.fail(connection, too_many());
        }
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
        if reader.state == ReaderState::Detached {
            self.pacing.wait((terms.began, id.0));
        }
        let ReaderState::Reading(number) = reader.state else { return Ok(()) };
        let Some(puller) = self.pullers.touch(number) else {
            impossible::<()>();
            return Ok(());
        };
        puller.unused_since = None;
        let is_early = terms.query == WatchQuery::Info && ctx.planted.is(Planted::WatchReadyEarly);
        if is_early || reader.read(puller, terms).map_err(|error| done(error, Timestamp::ZERO))? {
            reader.state = ReaderState::Done;
            puller.readers.remove(&id);
        } else {
            puller.readers.insert(id);
            puller.want(reader.awaited_time(terms));
        }
        Ok(())
    }

    /// Finds or starts the probe or the puller that a reader needs next. It stays detached if it
    /// must wait for its turn.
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
            let question = match reader.position() {
                Some(_) if !is_linearizable => {
                    Question::Time(scope.slot().map(|slot| ctx.routing.shard_of(slot).group()))
                }
                _ => Question::Span { scope: scope.clone(), is_linearizable },
            };
            return Ok(self.join_probe(id, question, scope, ctx));
        };
        let time = position::complete_time(position);
        // Pullers that have caught up with each other lose their readers to the oldest.
        if let Some((number, _)) = self
            .pullers
            .of_scope(scope)
            .filter(|(_, puller)| puller.serves(time))
            .min_by_key(|(_, puller)| puller.up_to() < time)
        {
            return Ok(ReaderState::Reading(number));
        }
        if self.pullers.pulls() >= MAX_WATCH_PULLS || self.pullers.bytes() >= MAX_WATCH_BUFFER_BYTES {
            return Err(too_many());
        }
        let Some((number, groups)) = self.start(scope, true, ctx) else { return Ok(ReaderState::Detached) };
        self.pullers.insert(number, Puller::new(scope.detached(), groups, time));
        Ok(ReaderState::Reading(number))
    }

    fn join_probe(
        &mut self,
        id: ReaderId,
        question: Question,
        scope: &Scope,
        ctx: &WatchContext<'_>,
    ) -> ReaderState {
        let number = match self.unsent_probes.get(&question) {
            Some(number) => *number,
            None => {
                let is_paced = matches!(question, Question::Span { .. });
                let Some((number, groups)) = self.start(scope, is_paced, ctx) else {
                    return ReaderState::Detached;
                };
                self.probes.insert(number, Probe::new(&question, groups, ctx));
                self.unsent_probes.insert(question, number);
                number
            }
        };
        self.probes.entry(number).and_modify(|probe| probe.readers.extend([id]));
        ReaderState::Probing(number)
    }

    fn has_reached(&self, scope: &Scope, time: Timestamp) -> bool {
        self.pullers.of_scope(scope).any(|(_, puller)| puller.up_to() >= time)
    }

    /// The number and the shards of a new puller or probe, unless it must wait.
    fn start(
        &mut self,
        scope: &Scope,
        is_paced: bool,
        ctx: &WatchContext<'_>,
    ) -> Option<(u64, Vec<GroupId>)> {
        let groups = groups_of(scope, ctx.routing);
        if is_paced && !self.pacing.allows(groups.len()) {
            return None;
        }
        self.last_number += 1;
        if is_paced {
            self.pacing.begin(self.last_number, groups.len(), ctx.now);
        }
        Some((self.last_number, groups))
    }
}

fn too_many() -> Outcome {
    let why = "this node serves too many different watches; watch fewer prefixes, give them {hash tags}, or use another node";
    Outcome::Failed(Failure::new(ErrorKind::Retry, why))
}

fn done(reply: Reply, as_of: Timestamp) -> Outcome {
    Outcome::Done { reply, certificate: Certificate { as_of, ..Certificate::default() } }
}

fn behind(group: GroupId) -> Outcome {
    let shard = group.shard().unwrap_or_default();
    let why = format!(
        "this node has had no changes or progress from shard {shard} for {MAX_WATCH_SILENCE_MS} ms; resume from the same ID, preferably at another node"
    );
    Outcome::Failed(Failure::new(ErrorKind::Behind, why))
}

#[cfg(debug_assertions)]
impl Watches {
    /// Returns the number of requests that are running or have just ended.
    pub(crate) fn check_invariants(&self) -> usize {
        let mut timeouts = 0;
        let mut attached = 0;
        for (connection, watcher) in &self.watchers {
            if let Some(until) = watcher.terms.until {
                assert!(self.timeouts.contains(&(until, *connection)), "a watcher has lost its timeout");
                timeouts += 1;
            }
            for (index, reader) in watcher.readers.iter().enumerate() {
                let readers = match reader.state {
                    ReaderState::Probing(number) => self.probes.get(&number).map(|probe| &probe.readers),
                    ReaderState::Reading(number) => self.pullers.get(number).map(|puller| &puller.readers),
                    ReaderState::Detached => {
                        let waits = self.pacing.has((watcher.terms.began, *connection));
                        assert!(waits || self.woken.contains(connection), "nothing will attach a reader");
                        continue;
                    }
                    ReaderState::Done => continue,
                };
                let is_listed = readers.is_some_and(|readers| readers.contains(&(*connection, index)));
                assert!(is_listed, "a reader's puller or probe will not wake it");
                attached += 1;
            }
        }
        assert_eq!(self.timeouts.len(), timeouts, "a timeout has outlived its watcher");
        let readers =
            self.pullers.check_invariants() + self.probes.values().map(|it| it.readers.len()).sum::<usize>();
        assert_eq!(readers, attached, "a puller or a probe has a reader that has left");
        self.watchers.len() + self.finished.len()
    }
}
