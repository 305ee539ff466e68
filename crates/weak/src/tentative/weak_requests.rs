//! What a causal or eventual request needs at this replica. It stays in the `request_queue` until
//! that is present. The replica then serves a read (`weak_reads`), or accepts a write (`accept`).
//!
//! *Eventual* requests have no dependencies. *Causal* requests wait until the safe time has reached
//! the session's time and the replica has all writes of this shard that the session's dots cover.
//! At both levels, a request can wait for a staleness bound. A write can also wait for its origin's
//! promise (`accept`) or, if it has a time to live, for the cluster time.
//!
//! A result can add dependencies on this shard, and the request waits for those too. It does not
//! wait if the overlay contains only assignments of whole keys, because such a result depends on
//! nothing else. If the wait lasts, the writes that cause it are hidden (`withheld`).
//!
//! With stable reads, the causal requests of this node's clients and its region peers' see the
//! shard through a lens (`at_cut`). Each may wait once, briefly, for the cut to advance.
//!
//! Invariant: no reply comes from a state that lacks a dependency of its session.

use super::withheld::Withheld;
use super::{Tentative, TentativeContext};
use crate::stable::Lens;
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, GroupId, Incarnation, NodeId};
use proto::log::entry::ClientRequestId;
use proto::log::tentative::{Dot, Dots};
use proto::ops::{KeyRead, Read, keys_of_read};
use proto::peer::{Message, RejectReason, RejectedRequest};
use proto::request::outcome::Outcome;
use proto::request::session::Session;
use shard::ShardMachine;
use std::time::Duration;
use worker::levels::WeakAction;
use worker::time::Deadline;

/// A causal or eventual request.
#[derive(Debug)]
pub struct WeakRequest {
    /// The node and worker that coordinate the request.
    pub coordinator: CoordinatorId,
    /// That node's incarnation.
    pub incarnation: Incarnation,
    /// The number of the request there.
    pub id: u64,
    /// No reply is useful after this time.
    pub deadline: Deadline,
    /// The session on which the request depends; `None` for an eventual one.
    pub session: Option<Session>,
    /// A staleness bound, which the safe time must have reached.
    pub bound: Timestamp,
    /// The read or the write.
    pub what: Weak,
}

/// The read or the write of a request.
#[derive(Debug)]
pub enum Weak {
    /// A read.
    Read(Read),
    /// A sequential read of a session that uses the node's cut.
    SequentialRead(Read),
    /// A write to accept.
    Write {
        /// The command or the transaction.
        action: WeakAction,
        /// The client's request ID.
        client: Option<ClientRequestId>,
        /// The number of nodes on which the write must be durable before the reply.
        required_replicas: usize,
    },
}

/// The reason why a request waits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum MissingDependency {
    /// The safe time must reach this.
    Time(Timestamp),
    /// Writes that other replicas hold are not here.
    Operations,
    /// An entry at this time would expire a key. The request waits only briefly.
    Expiry(Timestamp),
    /// The node's cut hides something that the request should see, until it covers this. The
    /// request waits only briefly.
    Cut(Session),
    /// This worker has not yet processed the release of a write of this origin.
    Release,
    /// This node has just started and does not have the cluster time yet.
    Clocks,
    /// The key has very many unresolved writes, and it is too early to replay them again.
    Overlay,
}

/// The circumstances of one attempt to serve a request.
#[derive(Clone, Copy)]
pub(super) struct Turn<'a> {
    /// What the request may see, if it is served from the node's cut.
    pub(super) lens: Option<&'a Lens>,
    /// What it does not see otherwise.
    pub(super) withheld: Option<&'a Withheld>,
    /// Whether it may still wait for something that it can do without.
    pub(super) may_wait: bool,
    /// The time since it arrived.
    pub(super) waited: Duration,
}

impl WeakRequest {
    /// The reply to it, if it is a write.
    pub(super) fn answer(&self, outcome: Outcome, session: Session, dot: Option<Dot>) -> Message {
        Message::TentativeReply { incarnation: self.incarnation, id: self.id, outcome, session, dot }
    }

    /// Whether it is a causal write behind which its coordinator may have sent others.
    fn may_be_pipelined(&self, ctx: &TentativeContext<'_>) -> bool {
        self.session.is_some()
            && matches!(&self.what, Weak::Write { action, .. } if !action.reply_depends_on_state())
            && self.coordinator.node() == ctx.outbox.me()
    }

    /// Whether writes may be pipelined behind it that need not wait for this time, because only
    /// the lock on its keys holds that back.
    pub(super) fn could_be_overtaken(
        &self,
        ctx: &TentativeContext<'_>,
        id: GroupId,
        awaited: Timestamp,
    ) -> bool {
        self.may_be_pipelined(ctx)
            && ctx.groups.shard(id).is_some_and(|machine| machine.safe_time_for_unnamed() >= awaited)
    }

    /// Whether its reply can make a session depend on the tentative writes of others.
    fn shows_tentative_writes(&self) -> bool {
        self.session.is_some()
            && match &self.what {
                Weak::Read(_) => true,
                Weak::SequentialRead(_) => false,
                Weak::Write { action, .. } => action.reply_depends_on_state(),
            }
    }
}

impl Tentative {
    /// Serves a request, or returns why it must wait. If the replica was quarantined meanwhile, the
    /// request goes back to its coordinator. Sets `awaits_result` if withholding writes could help.
    pub(super) fn attempt(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        id: GroupId,
        request: &mut WeakRequest,
        may_wait: bool,
        waited: Duration,
        awaits_result: &mut bool,
    ) -> Result<(), MissingDependency> {
        let Some(machine) = ctx.groups.shard(id) else {
            not_taken(ctx, id, request, RejectReason::NotLeader { leader: NodeId(0) });
            return Ok(());
        };
        let safe = match &request.what {
            Weak::Read(read) | Weak::SequentialRead(read) => machine.safe_time_for_read(read),
            Weak::Write { action: WeakAction::Command(write), .. } => machine.safe_time_for_write(write),
            Weak::Write { action, .. } => {
                action.key().map_or(machine.safe_time(), |key| machine.safe_time_for_key(key))
            }
        };
        // Otherwise it could wait for a time that the next write, with a newer dot, does not need.
        let fold_limit = request.may_be_pipelined(ctx).then_some(safe);
        let lens = self.lens_for(ctx, id, machine, request, fold_limit, may_wait);
        if let Some(session) = &request.session {
            let waits = !matches!(request.what, Weak::Write { .. })
                || !ctx.facts.planted().is(Planted::CausalWriteDoesNotWait);
            let time = lens.as_ref().map_or(session.hlc, Lens::time);
            if waits && safe < time {
                return Err(MissingDependency::Time(time));
            }
            if is_wait_query(&request.what) && !lists_origins_of(machine, &session.dots) {
                return Err(MissingDependency::Operations);
            }
            let own = if self.may_follow_undurable(ctx, request) {
                Dot { origin: self.origin, number: self.newest }
            } else {
                self.own()
            };
            if waits && let Err(missing) = self.check_writes(id, machine, lens.as_ref(), own, &session.dots) {
                let resolved = fold_limit.map(|_| self.watermarks.fold(&mut session.dots.clone()));
                return Err(resolved.filter(|at| *at > safe).map_or(missing, MissingDependency::Time));
            }
        }
        if safe < request.bound {
            return Err(MissingDependency::Time(request.bound));
        }
        let may_wait = may_wait && !(lens.is_some() && ctx.stable.is_isolated());
        let served =
            self.serve(ctx, id, request, Turn { lens: lens.as_ref(), withheld: None, may_wait, waited });
        *awaits_result = matches!(served, Err(MissingDependency::Time(_) | MissingDependency::Operations))
            && lens.is_none()
            && request.shows_tentative_writes();
        served
    }

    /// Whether a request is a pipelined causal write, which may depend on one that is not durable
    /// yet. It follows that in the journal. The records of several workers have no such order.
    pub(super) fn may_follow_undurable(&self, ctx: &TentativeContext<'_>, request: &WeakRequest) -> bool {
        self.layout.is_alone() && request.may_be_pipelined(ctx)
    }

    /// Serves a request whose session has its dependencies here.
    pub(super) fn serve(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        id: GroupId,
        request: &WeakRequest,
        turn: Turn<'_>,
    ) -> Result<(), MissingDependency> {
        match &request.what {
            Weak::Read(read) => self.weak_read(ctx, id, request, read, turn),
            Weak::SequentialRead(read) => self.sequential_read(ctx, id, request, read, turn),
            Weak::Write { action, .. } if !ctx.facts.time.is_known() && action.depends_on_clock() => {
                Err(MissingDependency::Clocks)
            }
            Weak::Write { .. } => self.take(ctx, id, request, turn),
        }
    }

    /// Replaces the dots of a request's session by times, as far as that does not put it ahead of
    /// the node's cut or of `fold_limit`. Returns its lens, if it is served from the cut.
    fn lens_for(
        &self,
        ctx: &TentativeContext<'_>,
        id: GroupId,
        machine: &ShardMachine,
        request: &mut WeakRequest,
        fold_limit: Option<Timestamp>,
        may_wait: bool,
    ) -> Option<Lens> {
        let uses_cut = match &request.what {
            // It has waited in vain, so the newest state serves it better.
            Weak::SequentialRead(_) if !may_wait && !ctx.stable.is_isolated() => false,
            Weak::Read(Read::Key(KeyRead::Versions { .. })) => false,
            what => ctx.stable.serves(request.coordinator.node()) && !is_wait_query(what),
        };
        let session = request.session.as_mut()?;
        let cut = if uses_cut { ctx.stable.cut_for(session) } else { None };
        let Some(cut) = cut else {
            self.watermarks.fold_session_until(session, fold_limit);
            return None;
        };
        // Only a watermark can vouch for such dots, and the session is ahead of the cut anyway.
        let limit = (!ctx.stable.has_unstable_dots(session)).then_some(cut.time).or(fold_limit);
        self.watermarks.fold_session_until(session, limit);
        session.see(request.bound);
        ctx.stable.lens(session, id, machine.base().max(self.promised(id)))
    }
}

/// Returns a request, unprocessed, to its coordinator, which tries another replica.
pub(super) fn not_taken(
    ctx: &mut TentativeContext<'_>,
    id: GroupId,
    request: &WeakRequest,
    why: RejectReason,
) {
    let what = match request.what {
        Weak::Read(_) | Weak::SequentialRead(_) => RejectedRequest::Read(request.id),
        Weak::Write { .. } => RejectedRequest::Tentative(request.id),
    };
    let incarnation = request.incarnation;
    ctx.outbox.answer(request.coordinator, Message::NotTaken { group: id, incarnation, what, why });
}

/// Whether this read is WAIT's check for replicated writes (`coordinator::tasks`).
pub(super) fn is_wait_query(what: &Weak) -> bool {
    matches!(what, Weak::Read(Read::Key(KeyRead::Exists { keys })) if keys.is_empty())
}

/// Whether the shard lists the origins of those dots that are not resolved here.
///
/// A session has no missing dependency on an unlisted origin. But WAIT checks for writes of this
/// very shard, which can come from an origin whose listing is not applied here yet, or be a hint,
/// whose origin is never listed.
fn lists_origins_of(machine: &ShardMachine, dots: &Dots) -> bool {
    let resolved = machine.resolved();
    dots.iter()
        .all(|dot| dot.number <= resolved.of(dot.origin) || machine.origins().get(dot.origin).is_some())
}

impl Tentative {
    /// Checks that no write of a shard that these dots cover is missing here. `own` is this node's
    /// origin with the newest of its numbers that counts.
    fn check_writes(
        &self,
        id: GroupId,
        machine: &ShardMachine,
        lens: Option<&Lens>,
        own: Dot,
        dots: &Dots,
    ) -> Result<(), MissingDependency> {
        if dots.is_empty() {
            return Ok(());
        }
        let resolved = machine.resolved();
        let origins = machine.origins();
        let unstable = lens.map(|lens| lens.unstable(dots));
        let dots = unstable.as_ref().unwrap_or(dots);
        let has_all =
            |own| self.shards.get(&id).is_some_and(|it| it.holdings.has_all(dots, resolved, origins, own));
        if has_all(own) {
            Ok(())
        } else if has_all(Dot { number: u64::MAX, ..own }) {
            Err(MissingDependency::Release)
        } else {
            Err(MissingDependency::Operations)
        }
    }

    /// Whether a key of this read has an unresolved write. A read of the key space shows committed
    /// keys only.
    pub fn has_overlay(&self, id: GroupId, read: &Read, machine: &ShardMachine) -> bool {
        self.shards.get(&id).filter(|shard| !shard.holdings.is_empty()).is_some_and(|shard| {
            let has_writes = |key| shard.holdings.has_key_after(key, machine.resolved());
            keys_of_read(read).unwrap_or_default().into_iter().any(has_writes)
        })
    }

    /// Replaces the dots of a result by times where watermarks cover them, then checks that this
    /// replica has all the result's dependencies in this shard. `safe` is the safe time of its
    /// keys; `None` if the result depends on nothing else.
    pub(super) fn check_dependencies(
        &self,
        shard: (GroupId, &ShardMachine),
        Turn { lens, withheld, .. }: Turn<'_>,
        own: Dot,
        safe: Option<Timestamp>,
        seen: &mut Timestamp,
        dots: &mut Dots,
    ) -> Result<(), MissingDependency> {
        let (id, machine) = shard;
        // A compacted history leaves its dots to all keys of its slot, even if the lens hides it.
        if let Some(lens) = lens.filter(|lens| lens.time() < machine.arbitration().compacted()) {
            *dots = lens.cap_dots(dots);
        }
        // A lagging replica holds writes that are resolved elsewhere. Their dots need no wait.
        let limit = lens.map(Lens::time).or(withheld.and(safe));
        let folded = self.watermarks.fold_until(dots, limit);
        *seen = lens.map_or(*seen, |lens| lens.cap(*seen)).max(folded);
        if withheld.is_some_and(|withheld| withheld.overlaps(dots)) {
            return Err(MissingDependency::Operations);
        }
        let Some(safe) = safe else { return Ok(()) };
        if *seen > safe {
            return Err(MissingDependency::Time(*seen));
        }
        self.check_writes(id, machine, lens, own, dots)
    }
}
