//! Executes a direct read at this worker's replica, if the replica may serve it without waiting.
//!
//! Invariant: the clock in the facts was read after the read had arrived.

use crate::local_reads::LocalReads;
use crate::outputs::Outputs;
use bytes::Bytes;
use coordinator::{Coordinator, Shortcut};
use datatypes::effort::effort;
use group::Group;
use group::read_leases::{Holding, Uncovered};
use group::reads::{PendingRead, SMALL_EFFORT};
use instruments::Planted;
use instruments::fast_paths::FastPath;
use instruments::marks::{Mark, reached};
use maps::{GroupMap, GroupSet};
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::ops::{KeyRead, Read, ReadScope, scope_of};
use proto::request::command::{Command, Request};
use proto::request::level::Level;
use proto::request::outcome::Certificate;
use proto::request::session::Session;
use proto::request::timing::Execution;
use shard::{ShardMachine, query};
use weak::{StableReads, Tentative};
use worker::facts::Facts;
use worker::siblings::{DirectRead, DirectReadResult};
use worker::time::Clock;

/// The state from which direct reads are served.
pub(crate) struct ReadContext<'a> {
    pub(crate) facts: &'a Facts,
    pub(crate) groups: &'a mut GroupMap<Group>,
    pub(crate) dirty: &'a mut GroupSet,
    pub(crate) clock: &'a mut Clock,
    pub(crate) outputs: &'a mut Outputs,
    pub(crate) coordinator: &'a mut Coordinator,
    pub(crate) tentative: &'a Tentative,
    pub(crate) stable: &'a StableReads,
    pub(crate) leases: &'a mut LocalReads,
}

impl ReadContext<'_> {
    pub(super) fn read_for_peer(&mut self, group: GroupId, read: &PendingRead) -> Option<DirectReadResult> {
        let shard = self.groups.get(&group)?.shard()?;
        // The leader keeps track of the keys of a WATCH.
        let is_plain = self.facts.config.fast_paths.has(FastPath::DirectReads)
            && read.dots.is_empty()
            && !read.read.is_keyspace_read()
            && !matches!(read.read, Read::Key(KeyRead::Versions { .. }))
            && (read.after_write == 0
                || shard.dedup().mark(read.coordinator, read.incarnation) >= read.after_write);
        is_plain.then(|| self.read_linearizably(group, &read.read, false))?
    }

    /// Serves a linearizable read outside any session, if that requires no waiting.
    pub(crate) fn read_linearizably(
        &mut self,
        group: GroupId,
        read: &Read,
        may_use_lease: bool,
    ) -> Option<DirectReadResult> {
        let level = Level::Linearizable;
        self.read_timed(
            DirectRead { group, level, session: Timestamp::ZERO, uses_cut: false, may_use_lease },
            read,
        )
    }

    /// `read_directly`, with the time of the execution. A read that it declines goes to its leader.
    pub(super) fn read_timed(&mut self, direct: DirectRead, read: &Read) -> Option<DirectReadResult> {
        let timer = self.facts.config.execution_clock.start();
        match self.read_directly(direct, read) {
            Ok(mut found) => {
                found.certificate.execution = timer.stop();
                return Some(found);
            }
            Err(why) if direct.may_use_lease && direct.level == Level::Linearizable => {
                self.leases.note_declined(self.facts, direct.group, why);
            }
            Err(_) => {}
        }
        None
    }

    /// Counts a request that cannot be a direct read, if it is one that a read lease is meant for.
    #[inline]
    pub(super) fn note_indirect(&mut self, body: &Request) {
        if let Command::Read { slot, read } = &body.command
            && Shortcut::DirectRead.level_for(body, &self.facts.routing) == Some(Level::Linearizable)
            && !read.is_keyspace_read()
        {
            let group = self.facts.routing.shard_of(*slot).group();
            let why =
                if self.leases.leased().contains(group) { Uncovered::Other } else { Uncovered::NoLease };
            self.leases.note_declined(self.facts, group, why);
        }
    }

    /// Reads from this worker's replica, if that requires no waiting.
    #[inline]
    pub(super) fn read_directly(
        &mut self,
        DirectRead { group: id, level, session, uses_cut, may_use_lease }: DirectRead,
        read: &Read,
    ) -> Result<DirectReadResult, Uncovered> {
        let group = self.groups.get_mut(&id).ok_or(Uncovered::NoLease)?;
        let is_holder = level == Level::Linearizable && may_use_lease && !group.view().leads;
        if is_holder {
            Holding(group).check(read, self.facts)?;
        }
        let group = &self.groups[&id];
        let shard = group.shard().ok_or(Uncovered::Other)?;
        let is_stale = self.facts.config.planted.is(Planted::LeaseByAnEarlierClock);
        let may_answer = match level {
            Level::Linearizable if is_holder => true,
            Level::Linearizable => {
                group.is_newest_at(if is_stale { self.facts.stepped_at } else { self.facts.now.mono })
            }
            Level::Sequential => true,
            Level::Causal | Level::Eventual => !self.tentative.has_overlay(id, read, shard),
        };
        let is_locked =
            shard.is_locked(read) && !self.facts.config.planted.is(Planted::DirectReadIgnoresLock);
        if !may_answer || !self.facts.time.is_known_for_logs() || is_locked {
            return Err(Uncovered::Other);
        }
        let now_ms = self.clock.peek(self.facts.now.wall_ms).max(shard.last()).wall_ms();
        let safe = if uses_cut {
            self.time_at_cut(id, shard, session, read).ok_or(Uncovered::Other)?
        } else {
            shard.last()
        };
        if query::needs_empty_entry(shard.state(), now_ms, read) {
            return Err(Uncovered::Expiry);
        }
        if matches!(level, Level::Sequential | Level::Causal) && safe < session
            || effort(shard.state(), read) > SMALL_EFFORT
        {
            return Err(Uncovered::Other);
        }
        let answered = query::serve_within_limit(shard, now_ms, read);
        if !answered.dots.is_empty() {
            return Err(Uncovered::Other);
        }
        if is_holder {
            reached(Mark::ReadAnsweredByHolder);
            self.leases.note_served(id, &answered.reply);
        }
        let execution = Execution::default();
        reached(Mark::ReadAnsweredDirectly);
        let is_capped = uses_cut && !self.facts.config.planted.is(Planted::VersionNotCapped);
        let seen = if is_capped { answered.seen.min(safe) } else { answered.seen };
        let session = if level == Level::Eventual { session } else { session.max(seen) };
        let as_of = if level == Level::Sequential { session } else { safe };
        let age_ms = if level == Level::Linearizable {
            0
        } else {
            self.facts.now.wall_ms.saturating_sub(safe.wall_ms())
        };
        let certificate =
            Certificate { version: answered.version, as_of, served_by: self.facts.me, execution };
        let reply = answered.reply;
        let lookups = answered.lookups;
        Ok(DirectReadResult { reply, certificate, level, session, safe, age_ms, lookups })
    }

    /// The time at which a session reads from the node's cut, if the keys have not changed since.
    fn time_at_cut(
        &self,
        id: GroupId,
        shard: &ShardMachine,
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
        (is_unchanged && time <= shard.last()).then_some(time)
    }
}
