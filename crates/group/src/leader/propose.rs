//! Proposes a leader's queued writes in batches. `admission` decides which of them may go.

use crate::leader::admission::{Admission, Admitter};
use crate::leader::leader_state::EncodedBatch;
use crate::quotas::budget_bytes;
use crate::{Group, GroupContext};
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::peer::quota::first_quota;
use proto::request::key_events::KeyEvents;

use std::collections::BTreeSet;
use xxhash_rust::xxh3::xxh3_64_with_seed;

impl Group {
    /// If the next entry would remove very many expired items at once, queues an `Expire` before
    /// it. Further ones follow until no overdue item is left. An `Expire` is also queued without
    /// other proposals for expiry notifications, watches and blocked clients, and when a hash field
    /// expires.
    fn spread_expiry(&mut self, ctx: &GroupContext<'_>) {
        let Some(shard) = self.machine.as_shard() else { return };
        let state = shard.state();
        let at_ms = ctx.clock.peek(ctx.facts.now.wall_ms).wall_ms();
        let comes = || state.next_expiry_ms().is_some_and(|next| next <= at_ms);
        let most = ctx.facts.config.expired_at_once;
        let is_much = || state.due_by(at_ms, most as usize + 1) > most as usize;
        let is_told = ctx.facts.metadata.key_events().is_enabled()
            && ctx.facts.metadata.key_events().contains(KeyEvents::EXPIRED)
            || shard.change_history().is_some()
            || !self.waiting_pops.is_empty();
        // A queued proposal removes them itself.
        let is_due = || if self.leader_state.proposals_wait() { is_much() } else { is_told };
        let has_due_fields = state.next_field_expiry_ms().is_some_and(|next| next <= at_ms);
        if state.overdue_len() > 0 || has_due_fields || comes() && is_due() {
            self.leader_state.expire(state.last(), most);
        }
    }

    /// Proposes the queued writes in batches.
    pub(crate) fn propose(&mut self, ctx: &mut GroupContext<'_>) {
        self.inherit_locks(ctx);
        self.propose_legacy_outcomes(ctx);
        let ignores_part = ctx.facts.planted().is(Planted::WriteThroughLock)
            || ctx.facts.planted().is(Planted::OldPartLocksNothing);
        if self.awaits_legacy_outcome() && !ignores_part {
            return;
        }
        if self.outcome_due().is_some() {
            self.queue_outcome(ctx.facts.now.mono, self.has_waiters());
        }
        // Another node may learn of the protocol first. Its writes must not precede the rules.
        let protocol = ctx.facts.routing.protocol();
        let awaits_protocol = ctx.facts.routing.awaits_protocol();
        let lacks_rules = self.machine.as_shard().is_some_and(|shard| shard.rules().version() < protocol);
        if lacks_rules && awaits_protocol && self.leader_state.has_client_write() {
            return;
        }
        if !awaits_protocol
            && self.machine.as_shard().is_some_and(|it| it.arbitration().has_legacy_bookkeeping())
        {
            let quota = first_quota(
                budget_bytes(&ctx.facts.config, ctx.memory.limit_bytes()),
                ctx.facts.routing.map().shards.len(),
            );
            let seed = xxh3_64_with_seed(&self.id.0.to_le_bytes(), ctx.facts.config.seed);
            self.leader_state.propose_quota(Timestamp::ZERO, quota, seed);
        }
        if lacks_rules && !awaits_protocol {
            self.leader_state.propose_rules(protocol);
        }
        self.spread_expiry(ctx);
        // The first proposal may wait for the memory that a later eviction frees.
        if self.leader_state.proposals_wait()
            && (ctx.memory.is_short() || ctx.memory.nodes().awaits_eviction(self.id))
        {
            self.leader_state.promote_evictions();
        }
        loop {
            if self.leader_state.has_deferred() {
                self.resume_deferred(ctx.facts.now.mono, ctx.outbox.excused());
            }
            if !(self.leader_state.proposals_wait()
                && self.replica.accepts_proposals()
                && self.propose_batch(ctx))
            {
                break;
            }
        }
    }

    /// Proposes one batch of entries. Returns whether another may follow.
    fn propose_batch(&mut self, ctx: &mut GroupContext<'_>) -> bool {
        let now = ctx.facts.now;
        let is_quiet = self.applied.0 == self.view().last;
        let excused = ctx.outbox.excused();
        let mut admitter = self.machine.as_shard().map(|shard| Admitter {
            group: self.id,
            shard,
            now: now.mono,
            at: ctx.clock.peek(now.wall_ms),
            lead: ctx.facts.clock_lead(),
            is_quiet,
            protocol: ctx.facts.routing.protocol(),
            has_request_ids_by_slot: ctx.facts.routing.has_request_ids_by_slot(),
            growing: &mut self.growing,
            memory: ctx.memory,
            scripts: ctx.scripts,
            subscribers: ctx.subscribers,
            outbox: ctx.outbox,
            events: ctx.events,
            clock: ctx.facts.config.execution_clock,
            executions: Default::default(),
            planted: ctx.facts.planted(),
            locks: self.batch_leader.locks.clone(),
            closed: &mut self.batch_leader.closed,
            turn: &mut self.batch_leader.turn,
            sandbox: None,
            sandbox_ids: BTreeSet::new(),
            work: 0,
            awaits_lock: false,
            discarded: Vec::new(),
            deferred_script: None,
        });
        if let Some(admitter) = &mut admitter {
            admitter.closed.prune(admitter.shard.dedup());
            self.leader_state.keep_step(ctx.facts.time.newest_step(), self.machine.last(), admitter.at);
        }
        let EncodedBatch { entries, ends_in_legacy_prepare } = self.leader_state.next_batch(
            now.mono,
            excused,
            || ctx.clock.next(now.wall_ms),
            |entries, next| {
                admitter.as_mut().map_or(Admission::Propose, |admitter| admitter.admit(entries, next))
            },
        );
        let (locks, discarded, awaits_lock, executions) = admitter
            .map(|done| (done.locks, done.discarded, done.awaits_lock, done.executions))
            .unwrap_or_default();
        if is_quiet {
            self.leader_state.scripts = executions;
        }
        if let Some(since) =
            std::mem::replace(&mut self.batch_leader.stopped_at, awaits_lock.then_some(now.mono))
        {
            ctx.counts.lock_wait += now.mono - since;
        }
        if !discarded.is_empty() {
            self.leader_state.forget_submitted();
        }
        self.batch_leader.locks = locks;
        // Only a poisoned replica rejects them now, and that ends the leadership.
        if entries.is_empty() || !self.replica.propose(entries) {
            return false;
        }
        self.growing.proposed(self.view().last);
        if ends_in_legacy_prepare {
            self.legacy_prepare_proposed();
        }
        !ends_in_legacy_prepare
    }
}
