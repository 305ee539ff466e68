//! Causal and eventual requests at this replica. Each waits until its session's dependencies are
//! present. The replica then serves a read from the committed state plus the overlay, or accepts a
//! write.
//!
//! *Eventual* requests have no dependencies. *Causal* requests wait until the safe time has reached
//! the session's time and the replica has all writes of this shard that the session's dots cover.
//! At both levels, a request can wait for a staleness bound. A write can also wait for its origin's
//! promise (`accept`) or, if it has a time to live, for the cluster time.
//!
//! A result can add dependencies on this shard, and the request waits for those too. It does not
//! wait if the overlay contains only assignments of whole keys, because such a result depends on
//! nothing else.
//!
//! While requests wait, the replica keeps requesting a later safe time (an empty entry) from the
//! leader, and missing writes from the other replicas.
//!
//! Invariant: no reply comes from a state that lacks a dependency of its session.

use super::overlays::Viewer;
use super::weak_action::WeakAction;
use super::{Shard, Tentative, TentativeContext};
use crate::marks::{Mark, reached};
use crate::planted::Planted;
use crate::state_machine::ShardMachine;
use crate::state_machine::arbitration::overlay;
use crate::state_machine::query;
use proto::batch::BatchId;
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, GroupId, Incarnation, NodeId};
use proto::limits::MAX_WAITING_TENTATIVE;
use proto::log_entry::ClientRequestId;
use proto::ops::{KeyRead, Read};
use proto::outcome::{Certificate, Outcome};
use proto::peer::{Message, RejectReason, RejectedRequest};
use proto::session::Session;
use proto::tentative::{Dot, Dots};
use proto::time::Mono;
use std::time::Duration;

/// How long a causal read waits for a log entry that expires a key.
const EXPIRY_TIMEOUT: Duration = Duration::from_millis(100);
/// How long an eventual write waits for the outcome of a batch.
const LOCK_TIMEOUT: Duration = Duration::from_millis(50);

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
    pub deadline: Mono,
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

#[derive(Debug)]
struct WaitingRequest {
    request: WeakRequest,
    /// When it stops waiting for an expiry, once it has encountered one.
    expiry_until: Option<Mono>,
    /// For an eventual write: the first batch whose lock it has met, and until when it waits for
    /// it.
    lock: Option<(BatchId, Mono)>,
}

/// The requests that wait at one shard.
#[derive(Debug, Default)]
pub struct Waiting {
    requests: Vec<WaitingRequest>,
    /// The safe time that the requests need.
    wanted: Timestamp,
    /// Whether some of them need writes that are not here.
    lacks: bool,
}

/// The reason why a request waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MissingDependency {
    /// The safe time must reach this.
    Time(Timestamp),
    /// Writes that other replicas hold are not here.
    Operations,
    /// An entry at this time would expire a key. The request waits only briefly.
    Expiry(Timestamp),
    /// This node has just started and does not have the cluster time yet.
    Clocks,
    /// The key has very many unresolved writes, and it is too early to replay them again.
    Overlay,
}

impl WaitingRequest {
    /// The time that an eventual write briefly waits for, if a batch has just locked its key. That
    /// batch may already be acknowledged, and would supersede a write that has not seen it.
    fn awaited_outcome(&mut self, ctx: &TentativeContext<'_>, id: GroupId) -> Option<Timestamp> {
        let (Weak::Write { action, .. }, None) = (&self.request.what, &self.request.session) else {
            return None;
        };
        let prepared = ctx.groups.shard(id)?.batches.prepared()?;
        let age = Duration::from_millis(ctx.now.wall_ms.saturating_sub(prepared.locked_at.wall_ms()));
        if age >= LOCK_TIMEOUT || !action.writes().any(|write| prepared.locks.block_write(write)) {
            return None;
        }
        let (batch, until) = *self.lock.get_or_insert((prepared.part.id, ctx.now.mono + LOCK_TIMEOUT));
        (batch == prepared.part.id && ctx.now.mono < until).then_some(prepared.locked_at)
    }
}

impl Waiting {
    /// Whether no request waits.
    pub fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    /// Takes the requests whose deadline has passed.
    fn take_overdue(&mut self, now: Mono) -> Vec<WeakRequest> {
        let overdue = self.requests.extract_if(.., |waiting| now >= waiting.request.deadline);
        overdue.map(|waiting| waiting.request).collect()
    }

    /// The required safe time, and whether writes are missing.
    pub(super) fn wants(&self) -> (Timestamp, bool) {
        if self.is_empty() { (Timestamp::ZERO, false) } else { (self.wanted, self.lacks) }
    }
}

impl Tentative {
    /// Handles a causal or eventual request.
    pub(crate) fn weak_request(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId, request: WeakRequest) {
        // While a quarantined replica is rebuilt, `shards` has its tentative writes, but its group
        // is gone.
        let is_here = ctx.groups.shard(id).is_some();
        let why = match self.shards.get_mut(&id).filter(|_| is_here) {
            // The local coordinator sends a write here without a local replica only if it can reach
            // no replica. If the shard map still lists a replica that was just removed here, it
            // retries elsewhere.
            None if request.coordinator.node() == ctx.outbox.me()
                && !ctx.routing.replicas(id).contains(&ctx.outbox.me())
                && matches!(request.what, Weak::Write { .. })
                && !ctx.rebuilding.contains(id) =>
            {
                return self.keep_hint(ctx, id, &request);
            }
            None => RejectReason::NotLeader { leader: NodeId(0) },
            Some(shard) if shard.waiting.requests.len() >= MAX_WAITING_TENTATIVE => RejectReason::Busy,
            Some(shard) => {
                shard.waiting.requests.push(WaitingRequest { request, expiry_until: None, lock: None });
                ctx.dirty.insert(id);
                return;
            }
        };
        not_taken(ctx, id, &request, why);
    }

    /// Serves the requests of this shard that can be served now.
    pub(crate) fn serve_weak(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        let now = ctx.now.mono;
        let Some(shard) = self.shards.get_mut(&id).filter(|shard| !shard.waiting.is_empty()) else {
            return;
        };
        let requests = std::mem::take(&mut shard.waiting.requests);
        let (mut wanted, mut lacks, mut still) = (Timestamp::ZERO, false, Vec::new());
        let mut holds_writes = false;
        for mut waiting in requests {
            if now >= waiting.request.deadline {
                still.push(waiting);
                continue;
            }
            if let Some(at) = waiting.awaited_outcome(ctx, id) {
                (holds_writes, wanted) = (true, wanted.max(at));
            }
            holds_writes |= ctx.memory.delays_weak_writes()
                && matches!(&waiting.request.what, Weak::Write { action, .. } if action.growth_bytes().is_some());
            // Pipelined writes must keep their order.
            if holds_writes && matches!(waiting.request.what, Weak::Write { .. }) {
                still.push(waiting);
                continue;
            }
            let expiry_over = waiting.expiry_until.is_some_and(|until| now >= until);
            match self.attempt(ctx, id, &mut waiting.request, expiry_over) {
                Ok(()) => continue,
                Err(MissingDependency::Time(at)) => {
                    reached(Mark::WeakAwaitsTime);
                    wanted = wanted.max(at);
                }
                Err(MissingDependency::Operations) => {
                    reached(Mark::WeakAwaitsOperations);
                    lacks = true;
                }
                Err(MissingDependency::Clocks) => reached(Mark::WeakAwaitsClocks),
                Err(MissingDependency::Overlay) => {
                    holds_writes |= matches!(waiting.request.what, Weak::Write { .. })
                }
                Err(MissingDependency::Expiry(at)) => {
                    reached(Mark::WeakAwaitsExpiry);
                    waiting.expiry_until.get_or_insert(now + EXPIRY_TIMEOUT);
                    wanted = wanted.max(at);
                }
            }
            still.push(waiting);
        }
        let Some(shard) = self.shards.get_mut(&id) else { return };
        shard.count(ctx.memory, ctx.config.planted);
        let news = wanted > shard.waiting.wanted || (lacks && !shard.waiting.lacks);
        still.append(&mut shard.waiting.requests);
        shard.waiting.requests = still;
        (shard.waiting.wanted, shard.waiting.lacks) = (wanted, lacks);
        if news || shard.query.is_due(now) {
            self.request_missing(ctx, id);
        }
    }

    /// Drops requests whose deadline has passed. The coordinator of a read has already replied to
    /// the client. The coordinator of a write receives a rejection and may try the next ladder
    /// step.
    pub(super) fn drop_overdue(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        let now = ctx.now.mono;
        let Some(shard) = self.shards.get_mut(&id) else { return };
        for request in shard.waiting.take_overdue(now) {
            if matches!(request.what, Weak::Write { .. }) {
                let outcome = Outcome::Failed(crate::coordinator::in_flight::behind());
                let session = request.session.unwrap_or_default();
                let answer = super::answer(request.incarnation, request.id, outcome, session, None);
                ctx.outbox.answer(request.coordinator, answer);
            }
        }
    }

    /// Serves a request, or returns why it must wait. If the replica was quarantined meanwhile, the
    /// request goes back to its coordinator.
    fn attempt(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        id: GroupId,
        request: &mut WeakRequest,
        expiry_over: bool,
    ) -> Result<(), MissingDependency> {
        let Some(machine) = ctx.groups.shard(id) else {
            not_taken(ctx, id, request, RejectReason::NotLeader { leader: NodeId(0) });
            return Ok(());
        };
        let safe = match &request.what {
            Weak::Read(read) => machine.safe_time_for_read(read),
            Weak::Write { action: WeakAction::Command(write), .. } => machine.safe_time_for_write(write),
            Weak::Write { action, .. } => {
                action.key().map_or(machine.safe_time(), |key| machine.safe_time_for_key(key))
            }
        };
        if let Some(session) = &mut request.session {
            self.watermarks.fold_session(session);
            let waits = matches!(request.what, Weak::Read(_))
                || !ctx.config.planted.is(Planted::CausalWriteDoesNotWait);
            if waits && safe < session.hlc {
                return Err(MissingDependency::Time(session.hlc));
            }
            let may_have = !is_wait_query(&request.what) || lists_origins_of(machine, &session.dots);
            if waits && !(may_have && self.has_all(id, &session.dots, machine, self.own())) {
                return Err(MissingDependency::Operations);
            }
        }
        if safe < request.bound {
            return Err(MissingDependency::Time(request.bound));
        }
        match &request.what {
            Weak::Read(_) => self.weak_read(ctx, id, request, expiry_over),
            Weak::Write { action, .. } if !ctx.time.is_known() && action.depends_on_clock() => {
                Err(MissingDependency::Clocks)
            }
            Weak::Write { .. } => self.take(ctx, id, request),
        }
    }

    fn weak_read(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        id: GroupId,
        request: &mut WeakRequest,
        expiry_over: bool,
    ) -> Result<(), MissingDependency> {
        let Weak::Read(read) = &request.what else { return Ok(()) };
        let Some(machine) = ctx.groups.shard(id) else { return Ok(()) };
        let safe = machine.safe_time_for_read(read);
        if request.session.is_some() && machine.shows_later_version(read) {
            return Err(MissingDependency::Time(machine.state.last()));
        }
        let Some(shard) = self.shards.get_mut(&id) else { return Ok(()) };
        let (overlays, source) = shard.views(ctx, machine, self.origin);
        let mut keys = query::keys_of(read).filter(|_| !source.holdings.is_empty()).unwrap_or_default();
        keys.retain(|key| source.holdings.has_key_after(key, machine.arbitration.marks()));
        keys.sort_unstable();
        keys.dedup();
        let mut views = Vec::with_capacity(keys.len());
        let taken = keys
            .iter()
            .try_for_each(|key| overlays.take(source, key, Viewer::Reader).map(|view| views.push(view)));
        let borrowed: Vec<_> = keys.iter().copied().zip(views.iter().map(|view| &**view)).collect();
        let shown = taken.map(|()| overlay::read_views(machine, &borrowed, source.now_ms, read));
        let is_ahead = views.iter().any(|view| view.is_ahead_of(machine));
        let (is_plain, lacks_copy) =
            (views.iter().all(|it| it.only_assigns()), views.iter().any(|it| it.lacks_copy()));
        keys.iter().zip(views).for_each(|(key, view)| overlays.put_back(key, Viewer::Reader, view));
        let (mut shown, now_ms) = (shown?, source.now_ms);
        // The session can then join the time of the expiry, so that no other replica shows the key
        // again.
        let reaches_leader = || {
            ctx.groups.view(id).is_some_and(|view| {
                view.serves || view.leader.0 != 0 && !view.leads && ctx.outbox.may_hand_to(view.leader.node())
            })
        };
        if request.session.is_some()
            && !expiry_over
            && safe.wall_ms() < now_ms
            && (is_ahead || query::needs_empty_entry(&machine.state, now_ms, read))
            && reaches_leader()
        {
            return Err(MissingDependency::Expiry(Timestamp::from_wall_ms(now_ms)));
        }
        if request.session.is_some() {
            if lacks_copy {
                return Err(MissingDependency::Operations);
            }
            let own = self.own();
            let needed = Some(safe).filter(|_| !is_plain);
            self.check_dependencies(id, machine, own, needed, &mut shown.seen, &mut shown.dots)?;
        }
        let certificate = Certificate { version: shown.version, as_of: safe, served_by: ctx.outbox.me() };
        let message = Message::ReadReply {
            incarnation: request.incarnation,
            id: request.id,
            outcome: Outcome::Done { reply: shown.reply, certificate },
            seen: shown.seen,
            dots: shown.dots,
            state: shown.state,
            age_ms: ctx.now.wall_ms.saturating_sub(safe.wall_ms()),
            lookups: shown.lookups,
        };
        ctx.outbox.answer(request.coordinator, message);
        Ok(())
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
        Weak::Read(_) => RejectedRequest::Read(request.id),
        Weak::Write { .. } => RejectedRequest::Tentative(request.id),
    };
    let incarnation = request.incarnation;
    ctx.outbox.answer(request.coordinator, Message::NotTaken { group: id, incarnation, what, why });
}

/// Whether this read is WAIT's check for replicated writes (`coordinator::wait_command`).
fn is_wait_query(what: &Weak) -> bool {
    matches!(what, Weak::Read(Read::Key(KeyRead::Exists { keys })) if keys.is_empty())
}

/// Whether the shard lists the origins of those dots that are not resolved here.
///
/// A session has no missing dependency on an unlisted origin. But WAIT checks for writes of this
/// very shard, which can come from an origin whose listing is not applied here yet, or be a hint,
/// whose origin is never listed.
fn lists_origins_of(machine: &ShardMachine, dots: &Dots) -> bool {
    let marks = machine.arbitration.marks();
    dots.iter().all(|dot| dot.number <= marks.of(dot.origin) || machine.origins.get(dot.origin).is_some())
}

impl Tentative {
    /// Whether no write of this shard that these dots cover is missing here. `own` is this node's
    /// origin with the newest of its numbers that counts.
    pub(super) fn has_all(&self, id: GroupId, dots: &Dots, machine: &ShardMachine, own: Dot) -> bool {
        let (marks, origins) = (machine.arbitration.marks(), &machine.origins);
        let has = |shard: &Shard| shard.holdings.has_all(dots, marks, origins, own);
        dots.is_empty() || self.shards.get(&id).is_some_and(has)
    }

    /// Whether a key of this read has an unresolved write. A read of the key space shows committed
    /// keys only.
    pub(crate) fn has_overlay(&self, id: GroupId, read: &Read, machine: &ShardMachine) -> bool {
        self.shards.get(&id).filter(|shard| !shard.holdings.is_empty()).is_some_and(|shard| {
            let has_writes = |key| shard.holdings.has_key_after(key, machine.arbitration.marks());
            query::keys_of(read).unwrap_or_default().into_iter().any(has_writes)
        })
    }

    /// Replaces the dots of a result by times where watermarks cover them, then checks that this
    /// replica has all the result's dependencies in this shard. `safe` is the safe time of its
    /// keys; `None` if the result depends on nothing else.
    pub(super) fn check_dependencies(
        &self,
        id: GroupId,
        machine: &ShardMachine,
        own: Dot,
        safe: Option<Timestamp>,
        seen: &mut Timestamp,
        dots: &mut Dots,
    ) -> Result<(), MissingDependency> {
        *seen = self.watermarks.fold(dots).max(*seen);
        let Some(safe) = safe else { return Ok(()) };
        if *seen > safe {
            return Err(MissingDependency::Time(*seen));
        }
        if self.has_all(id, dots, machine, own) { Ok(()) } else { Err(MissingDependency::Operations) }
    }
}
