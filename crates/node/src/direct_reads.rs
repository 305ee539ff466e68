//! The fast path for reads that a local replica can serve immediately
//! (`docs/internals/decisions/0060`).
//!
//! Requests are queued in order from their step until the flush. The flush reads the clock after
//! their arrival, and nothing is applied before they are served. So if a lease holds at that
//! reading, the replies are correct at that moment, however long the process is paused afterwards.
//!
//! Linearizable reads that other workers and nodes have forwarded take the same path.
//!
//! Invariant: a read takes the fast path only if the slow path would not make it wait. Anything
//! doubtful takes the slow path: dots, tentative writes to its keys, an expiry, a locked key, a
//! change after the node's cut, a large reply.
//!
//! `tests/fast_paths.rs` compares the two paths. They differ in two harmless ways. A direct read
//! draws no seed, so later commands make other random choices. And it does not update the
//! coordinator's `KnownTimes`, for which any earlier time is also correct: a later read of several
//! shards may need one more round.

use crate::Core;
use bytes::Bytes;
use datatypes::effort::effort;
use group::leader_reads::PendingRead;
use group::reading::SMALL_EFFORT;
use instruments::Planted;
use instruments::fast_paths::FastPath;
use instruments::marks::{Mark, reached};
use proto::command::{Command, InSession, Request};
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, GroupId, RequestId};
use proto::level::Level;
use proto::ops::{KeyRead, Read, ReadScope, keys_of_read, scope_of};
use proto::outcome::{Achieved, Certificate, Outcome, State};
use proto::peer::Message;
use proto::session::Session;
use proto::tentative::Dots;
use shard::{ShardMachine, query};
use worker::io::Output;
use worker::siblings::direct_read::{DirectRead, DirectReadResult};

impl Core {
    /// Turns direct reads on or off while the core runs, so that a test can read one state on both
    /// paths. It is for cores that have started with all fast paths.
    #[cfg(feature = "marks")]
    pub fn allow_direct_reads(&mut self, is_allowed: bool) {
        let all = instruments::fast_paths::FastPaths::default();
        self.config.fast_paths = if is_allowed { all } else { all.without(FastPath::DirectReads) };
    }

    /// Handles a client's request.
    pub(super) fn request(&mut self, connection: ConnectionId, request: RequestId, body: Request) {
        if self.eviction.is_on() && body.touches {
            self.with_eviction(|eviction, ctx| eviction.record_command(&body.command, ctx));
        }
        if body.ladder.has(Level::Causal) {
            self.stable.note_request(self.now.mono, &mut self.outbox);
            self.coordinator.note_causal(connection, &body.session);
        }
        // A sibling's message that this request must follow can still arrive before the flush.
        if self.layout.is_alone() && self.arrived.is_empty() && !matches!(body.command, Command::Read { .. })
        {
            self.take_slow_path(connection, request, body);
        } else {
            self.arrived.push((connection, request, body));
        }
    }

    /// Passes the queued requests to the coordinator, before another input about a connection is
    /// handled.
    pub(super) fn forward_queued_requests(&mut self) {
        for (connection, request, body) in std::mem::take(&mut self.arrived) {
            self.take_slow_path(connection, request, body);
        }
    }

    /// At the start of a flush, serves the queued requests that qualify for the fast path and
    /// passes the rest to the coordinator.
    pub(super) fn serve_queued_requests(&mut self) {
        self.prefetch_queued();
        self.serve_forwarded_reads();
        let mut arrived = std::mem::take(&mut self.arrived);
        self.out.reserve(arrived.len());
        for (connection, request, body) in arrived.drain(..) {
            match self.as_direct_read(connection, &body) {
                Some((direct, read)) if !self.layout.has(direct.group) => {
                    self.ask_sibling((direct, read.clone()), (connection, request, body));
                }
                direct => match direct.and_then(|(direct, read)| self.read_directly(direct, read)) {
                    Some(found) => self.answer_directly(connection, request, body.wants_token, found),
                    None => self.take_slow_path(connection, request, body),
                },
            }
        }
        self.arrived = arrived;
        self.exchange_reads();
    }

    /// Serves the forwarded reads that qualify, and passes the rest to their groups.
    fn serve_forwarded_reads(&mut self) {
        let mut forwarded = std::mem::take(&mut self.forwarded_reads);
        for (group, read) in forwarded.drain(..) {
            let Some(found) = self.read_for_peer(group, &read) else {
                self.forwarded_read(group, read);
                continue;
            };
            reached(Mark::ForwardedReadAnsweredDirectly);
            let DirectReadResult { reply, certificate, session: seen, age_ms, lookups, .. } = found;
            let (incarnation, id, outcome) =
                (read.incarnation, read.id, Outcome::Done { reply, certificate });
            let (dots, state) = (Dots::NONE, State::Committed);
            let reply = Message::ReadReply { incarnation, id, outcome, seen, dots, state, age_ms, lookups };
            self.outbox.answer(read.coordinator, reply);
        }
        self.forwarded_reads = forwarded;
    }

    fn read_for_peer(&self, group: GroupId, read: &PendingRead) -> Option<DirectReadResult> {
        let shard = self.groups.get(&group)?.machine.as_shard()?;
        // The leader keeps track of the keys of a WATCH.
        let is_plain = self.config.fast_paths.has(FastPath::DirectReads)
            && read.dots.is_empty()
            && !read.read.is_keyspace_read()
            && !matches!(read.read, Read::Key(KeyRead::Versions { .. }))
            && (read.after_write == 0
                || shard.dedup.mark(read.coordinator, read.incarnation) >= read.after_write);
        let direct =
            DirectRead { group, level: Level::Linearizable, session: Timestamp::ZERO, uses_cut: false };
        is_plain.then(|| self.read_directly(direct, &read.read))?
    }

    /// Returns the read, unless the request or its connection requires the slow path.
    fn as_direct_read<'a>(
        &self,
        connection: ConnectionId,
        body: &'a Request,
    ) -> Option<(DirectRead, &'a Read)> {
        let Command::Read { slot, read } = &body.command else { return None };
        let (group, level) = (self.routing.shard_of(*slot).group(), body.ladder.steps().first()?.level);
        let is_here = match (level, self.layout.has(group)) {
            (Level::Linearizable, true) => self.groups.get(&group)?.view().serves,
            (Level::Linearizable, false) => self.routing.group_leader(group)?.1 == self.me,
            (_, is_own) => is_own || self.routing.replicas(group).contains(&self.me),
        };
        let is_plain = is_here
            && self.config.fast_paths.has(FastPath::DirectReads)
            && body.session == InSession::Connection
            && (body.ladder.steps().len() == 1 || !self.coordinator.stepped_down.has(group))
            && !(level == Level::Linearizable
                && self.coordinator.precedence.may_delay(group, || keys_of_read(read)))
            && body.max_staleness_ms.is_none()
            && body.deadline_ms != Some(0)
            && !read.is_keyspace_read()
            && !read.needs_seed()
            && body.command.protocol() <= self.routing.protocol();
        if !is_plain || self.sibling_reads.hold_back(connection) {
            return None;
        }
        let (session, uses_cut) =
            (self.coordinator.time_if_free(connection, group)?, self.coordinator.uses_cut(connection, level));
        Some((DirectRead { group, level, session, uses_cut }, read))
    }

    /// Reads from this worker's replica, if that requires no waiting.
    pub(super) fn read_directly(
        &self,
        DirectRead { group: id, level, session, uses_cut }: DirectRead,
        read: &Read,
    ) -> Option<DirectReadResult> {
        let group = self.groups.get(&id)?;
        let shard = group.machine.as_shard()?;
        let is_stale = self.config.planted.is(Planted::LeaseByAnEarlierClock);
        let may_answer = match level {
            Level::Linearizable => group.is_newest_at(if is_stale { self.stepped_at } else { self.now.mono }),
            Level::Sequential => true,
            Level::Causal | Level::Eventual => !self.tentative.has_overlay(id, read, shard),
        };
        if !may_answer || !self.time.is_known_for_logs() || shard.is_locked(read) {
            return None;
        }
        let now_ms = self.clock.peek(self.now.wall_ms).max(shard.state.last()).wall_ms();
        let safe = if uses_cut { self.time_at_cut((id, shard), session, read)? } else { shard.state.last() };
        if matches!(level, Level::Sequential | Level::Causal) && safe < session
            || query::needs_empty_entry(&shard.state, now_ms, read)
            || effort(&shard.state, read) > SMALL_EFFORT
        {
            return None;
        }
        let answered = Some(query::serve_within_limit(shard, now_ms, read))
            .filter(|answered| answered.dots.is_empty())?;
        reached(Mark::ReadAnsweredDirectly);
        let is_capped = uses_cut && !self.config.planted.is(Planted::VersionNotCapped);
        let seen = if is_capped { answered.seen.min(safe) } else { answered.seen };
        let session = if level == Level::Eventual { session } else { session.max(seen) };
        let as_of = if level == Level::Sequential { session } else { safe };
        let age_ms =
            if level == Level::Linearizable { 0 } else { self.now.wall_ms.saturating_sub(safe.wall_ms()) };
        let certificate = Certificate { version: answered.version, as_of, served_by: self.me };
        Some(DirectReadResult {
            reply: answered.reply,
            certificate,
            level,
            session,
            safe,
            age_ms,
            lookups: answered.lookups,
        })
    }

    /// The time at which a session reads from the node's cut, if the keys have not changed since.
    fn time_at_cut(
        &self,
        (id, shard): (GroupId, &ShardMachine),
        session: Timestamp,
        read: &Read,
    ) -> Option<Timestamp> {
        let cut = self.stable.cut_for(&Session::at(session))?;
        let time = cut.time.max(session).max(shard.base()).max(self.tentative.promised(id));
        let has_changed = |key: &Bytes| shard.has_changed_after(key, time);
        let is_unchanged = match scope_of(read) {
            ReadScope::Keys(keys) => !keys.iter().any(has_changed),
            ReadScope::Pair(..) | ReadScope::KeySpace => false,
        };
        (is_unchanged && time <= shard.state.last()).then_some(time)
    }

    pub(super) fn answer_directly(
        &mut self,
        connection: ConnectionId,
        request: RequestId,
        wants_token: bool,
        found: DirectReadResult,
    ) {
        let DirectReadResult { reply, certificate, level, session, age_ms, lookups, .. } = found;
        let token = self.coordinator.record_direct_read(connection, session, lookups, wants_token);
        let achieved = Achieved { level, age_ms, token, ..Achieved::default() };
        self.out.push(Output::Answer {
            connection,
            request,
            outcome: Outcome::Done { reply, certificate },
            achieved,
        });
    }
}
