//! Proposes a leader's queued writes in batches, after checking the memory and work limits and
//! running scripts.

use crate::group::leader_state::Proposal;
use crate::group::scripts::Sandbox;
use crate::group::work_limit::{self, Verdict};
use crate::group::{Group, GroupContext};
use crate::planted::Planted;
use crate::resources::memory::Room;
use crate::state_machine::{ShardMachine, StateMachine};
use proto::key_events::KeyEvents;
use proto::log_entry::EntryAction;

impl Group {
    /// If the next entry would remove very many expired items at once, queues an `Expire` before
    /// it. Further ones follow until no overdue item is left. An `Expire` is also queued without
    /// other proposals if expiry notifications are enabled, and when a hash field expires.
    fn spread_expiry(&mut self, ctx: &GroupContext<'_>) {
        let Some(ShardMachine { state, .. }) = self.machine.as_shard() else { return };
        let at_ms = ctx.clock.peek(ctx.now.wall_ms).wall_ms();
        let comes = || state.next_expiry_ms().is_some_and(|next| next <= at_ms);
        let most = ctx.expired_at_once;
        let is_much = || state.due_by(at_ms, most as usize + 1) > most as usize;
        let is_told = ctx.key_events.is_enabled() && ctx.key_events.contains(KeyEvents::EXPIRED);
        // A queued proposal removes them itself.
        let is_due = || if self.leader_state.proposals_wait() { is_much() } else { is_told };
        let has_due_fields = state.next_field_expiry_ms().is_some_and(|next| next <= at_ms);
        if state.overdue_len() > 0 || has_due_fields || comes() && is_due() {
            self.leader_state.expire(state.last(), most);
        }
    }

    /// Proposes the queued writes in batches.
    pub(super) fn propose(&mut self, ctx: &mut GroupContext<'_>) {
        self.propose_outcomes(ctx);
        if self.awaits_outcome() && !ctx.planted.is(Planted::WriteThroughLock) {
            return;
        }
        self.spread_expiry(ctx);
        while self.leader_state.proposals_wait() {
            if self.machine.as_shard().is_some() {
                self.leader_state.keep_step(ctx.step, self.machine.last());
            }
            let is_quiet = self.applied.0 == self.view().last;
            let Group { machine, growing, leader_state, .. } = self;
            let (now, memory) = (ctx.now, &mut *ctx.memory);
            let at = ctx.clock.peek(now.wall_ms);
            let (clock, scripts) = (&mut *ctx.clock, &mut *ctx.scripts);
            let mut sandbox: Option<Sandbox> = None;
            let (entries, taken) = leader_state.next_batch(
                now.mono,
                || clock.next(now.wall_ms),
                |entries, forward| {
                    let StateMachine::Shard(shard) = machine else { return (Room::Available, None) };
                    let mut room = |action: &EntryAction| match action {
                        EntryAction::Apply(write) => growing.room_for(self.id, &shard.state, [write], memory),
                        EntryAction::Together(transaction) => {
                            growing.room_for(self.id, &shard.state, transaction.writes(), memory)
                        }
                        EntryAction::Prepare(part) => {
                            growing.room_for(self.id, &shard.state, part.transaction.writes(), memory)
                        }
                        EntryAction::Commit(part) => {
                            growing.room_for(self.id, &shard.state, part.transaction.writes(), memory)
                        }
                        _ => Room::Available,
                    };
                    let copy = sandbox.take().filter(|sandbox| sandbox.is_after(entries));
                    let is_first = entries == 0 && is_quiet;
                    let fresh = || Sandbox::new(&shard.state, at, ctx.protocol);
                    let (done, mut copy) = match &forward.action {
                        EntryAction::Run(program) => {
                            let Some(mut copy) = copy.or_else(|| is_first.then(fresh)) else {
                                return (Room::Unknown, None);
                            };
                            let done = copy.run(program, scripts, None);
                            (Some(EntryAction::Together(Box::new(done))), Some(copy))
                        }
                        action => match work_limit::check(&shard.state, action, is_first, fresh) {
                            Verdict::Propose => (None, copy),
                            Verdict::Wait => return (Room::Unknown, None),
                            Verdict::Replace(rejection) => (Some(EntryAction::Together(rejection)), None),
                        },
                    };
                    let room = room(done.as_ref().unwrap_or(&forward.action));
                    if let (None, Some(copy)) = (&done, &mut copy) {
                        copy.follow(&forward.action);
                    }
                    // Whether an idempotent write is a duplicate, which changes nothing, is known
                    // only when it is applied, and so is whether a watched key has changed. No
                    // later script runs until then.
                    let is_certain = forward.client.is_none() && !forward.action.may_do_nothing();
                    sandbox = copy.filter(|_| room == Room::Available && is_certain);
                    (room, done.filter(|_| room == Room::Available))
                },
            );
            if entries.is_empty() {
                break;
            }
            let prepares = taken.last().is_some_and(Proposal::prepares);
            if !self.replica.0.propose(entries) {
                self.leader_state.put_back(taken);
                self.growing.not_proposed(ctx.memory);
                break;
            }
            self.growing.proposed(self.view().last);
            if prepares {
                return self.prepares();
            }
        }
    }
}
