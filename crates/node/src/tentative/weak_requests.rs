//! Causal and eventual requests at this replica. Each waits until its session's dependencies are
//! present. The replica then serves a read (`weak_reads`), or accepts a write (`accept`).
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
//! With stable reads, the causal requests of this node's clients and its mates' see the shard
//! through a lens (`at_cut`). Each may wait once, briefly, for the cut to advance.
//!
//! While requests wait, the replica keeps requesting a later safe time (an empty entry) from the
//! leader, and missing writes from the other replicas. If it cannot reach them, it returns the
//! requests at once.
//!
//! Invariant: no reply comes from a state that lacks a dependency of its session.

use super::weak_action::WeakAction;
use super::withheld::Withheld;
use super::{Tentative, TentativeContext};
use crate::marks::{Mark, reached};
use crate::planted::Planted;
use crate::stable::Lens;
use crate::state_machine::ShardMachine;
use crate::state_machine::query;
use proto::batch::BatchId;
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, GroupId, Incarnation, NodeId};
use proto::limits::MAX_WAITING_TENTATIVE;
use proto::log_entry::ClientRequestId;
use proto::ops::{KeyRead, Read};
use proto::outcome::Outcome;
use proto::peer::{Message, RejectReason, RejectedRequest};
use proto::session::Session;
use proto::tentative::{Dot, Dots};
use proto::time::Mono;
use std::time::Duration;

/// How long a causal read waits for a log entry that expires a key.
const EXPIRY_TIMEOUT: Duration = Duration::from_millis(100);
/// How long a request waits for the cut, and at most half of its time. After that its coordinator
/// would ask another replica.
const CUT_TIMEOUT: Duration = Duration::from_millis(250);
/// How long a write waits for a replica that may be catching up, beyond a round trip to its leader.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(400);
/// How long a causal request waits before it is tried without the writes that are `withheld`.
/// Such attempts are at least as far apart, and further for each unresolved write of the shard.
const WITHHOLD_AFTER: Duration = Duration::from_millis(200);
const WITHHOLD_PAUSE_PER_WRITE: Duration = Duration::from_micros(10);
/// How long an eventual write waits for the outcome of a batch.
const LOCK_TIMEOUT: Duration = Duration::from_millis(50);
/// How long a causal assignment of a locked key delays the writes behind it. It then goes back to
/// its coordinator, which knows whether any of them are of the same pipeline.
const ORDERED_LOCK_TIMEOUT: Duration = Duration::from_millis(400);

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

#[derive(Debug)]
struct WaitingRequest {
    request: WeakRequest,
    arrived: Mono,
    /// When it stops waiting for an expiry or for the cut, once it has begun to.
    wait_ends: Option<Mono>,
    /// What the cut must cover to end that wait.
    awaited: Option<Session>,
    /// For an eventual write: the first batch whose lock it has met, and until when it waits for
    /// it.
    lock: Option<(BatchId, Mono)>,
    /// Whether its last attempt, without a cut, lacked only the dependencies of its result.
    awaits_result: bool,
}

/// The requests that wait at one shard.
#[derive(Debug, Default)]
pub struct Waiting {
    requests: Vec<WaitingRequest>,
    /// The safe time that the requests need.
    wanted: Timestamp,
    /// Whether some of them need writes that are not here.
    lacks: bool,
    /// When they may next be tried with writes withheld.
    withhold_at: Mono,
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
    /// Another worker has not yet released a write of this origin.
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
}

impl WeakRequest {
    /// Whether it is a causal write behind which its coordinator may have sent others.
    fn may_be_pipelined(&self, ctx: &TentativeContext<'_>) -> bool {
        self.session.is_some()
            && matches!(&self.what, Weak::Write { action, .. } if !action.reply_depends_on_state())
            && self.coordinator.node() == ctx.outbox.me()
    }

    /// Whether writes may be pipelined behind it that need not wait for this time, because only
    /// the lock on its keys holds that back.
    fn could_be_overtaken(&self, ctx: &TentativeContext<'_>, id: GroupId, awaited: Timestamp) -> bool {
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

impl WaitingRequest {
    /// Whether a replica that may be catching up has had time to reach a session if it were
    /// current. After an outage its shards catch up one after another, which can take minutes.
    ///
    /// A session that depends on this origin's backlog would wait elsewhere too.
    fn should_go_elsewhere(&self, ctx: &TentativeContext<'_>, id: GroupId, here: &Tentative) -> bool {
        let Some((_, leader)) = ctx.routing.group_leader(id) else { return false };
        let (round_trips, waited) = (ctx.outbox.round_trips(), ctx.now.mono - self.arrived);
        let needed = self.request.session.as_ref().map_or(0, |session| session.dots.of(here.origin));
        let holdings = here.shard(id).map(|shard| &shard.holdings);
        let undelivered = holdings.and_then(|held| held.next(here.origin, held.acknowledged(leader)));
        // Each end of a link that was down considers the other to have returned.
        (round_trips.may_be_catching_up(leader) || !ctx.routing.voters(id).contains(&ctx.outbox.me()))
            && ctx.outbox.may_hand_to(leader)
            && undelivered.is_none_or(|first| first.operation.dot.number > needed)
            && round_trips.distance(leader).is_some_and(|distance| waited >= CATCH_UP_TIMEOUT + distance)
    }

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

    /// Whether it is time to try the requests with writes withheld, in a shard with this many
    /// unresolved writes. If so, the next pause begins.
    fn poll_withholding(&mut self, now: Mono, writes: usize) -> bool {
        let is_starving = |it: &WaitingRequest| it.awaits_result && now - it.arrived >= WITHHOLD_AFTER;
        let is_due = now >= self.withhold_at && self.requests.iter().any(is_starving);
        if is_due {
            self.withhold_at = now + WITHHOLD_AFTER + WITHHOLD_PAUSE_PER_WRITE * writes as u32;
        }
        is_due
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
                shard.waiting.requests.push(WaitingRequest {
                    request,
                    arrived: ctx.now.mono,
                    wait_ends: None,
                    awaited: None,
                    lock: None,
                    awaits_result: false,
                });
                ctx.dirty.insert(id);
                return;
            }
        };
        not_taken(ctx, id, &request, why);
    }

    /// Serves the requests of this shard that can be served now.
    pub(crate) fn serve_weak(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        self.try_waiting(ctx, id);
        if let Some(shard) = self.shards.get_mut(&id)
            && shard.waiting.poll_withholding(ctx.now.mono, shard.holdings.len())
            && let Some(machine) = ctx.groups.shard(id)
        {
            let mut requests = std::mem::take(&mut shard.waiting.requests);
            let withheld = self.withheld(id, machine);
            let turn = Turn { lens: None, withheld: Some(&withheld), may_wait: false };
            // The coordinator pipelines no write behind one with a result, so the order is kept.
            requests.retain(|WaitingRequest { request, awaits_result, .. }| {
                let can_do_without = request.session.as_ref().is_some_and(|it| !withheld.overlaps(&it.dots));
                !(*awaits_result && can_do_without && self.serve(ctx, id, request, turn).is_ok())
            });
            let Some(shard) = self.shards.get_mut(&id) else { return };
            shard.count(ctx.memory, ctx.config.planted);
            shard.waiting.requests = requests;
        }
    }

    /// Tries each waiting request once.
    fn try_waiting(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        let now = ctx.now.mono;
        let Some(shard) = self.shards.get_mut(&id).filter(|shard| !shard.waiting.is_empty()) else {
            return;
        };
        let requests = std::mem::take(&mut shard.waiting.requests);
        let (mut wanted, mut lacks, mut still) = (Timestamp::ZERO, false, Vec::new());
        let (mut holds_writes, mut holds_causal_writes) = (false, false);
        for mut waiting in requests {
            waiting.awaits_result = false;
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
            let is_write = matches!(waiting.request.what, Weak::Write { .. });
            if is_write && (holds_writes || holds_causal_writes && waiting.request.session.is_some()) {
                still.push(waiting);
                continue;
            }
            let has_time = waiting.wait_ends.is_none_or(|until| now < until);
            let can_advance = ctx.stable.cut().is_some() && !ctx.stable.is_isolated();
            if waiting.awaited.as_ref().is_some_and(|it| has_time && can_advance && !ctx.stable.covers(it)) {
                holds_causal_writes |= is_write;
                still.push(waiting);
                continue;
            }
            // A sequential read cannot do without what it waits for, which may take a second cut.
            let may_wait_again = matches!(waiting.request.what, Weak::SequentialRead(_));
            let may_wait = has_time && (waiting.awaited.is_none() || may_wait_again);
            match self.attempt(ctx, id, &mut waiting, may_wait) {
                Ok(()) => continue,
                Err(missing) if is_out_of_reach(ctx, id, &waiting.request, &missing) => {
                    reached(Mark::RequestCannotCatchUp);
                    not_taken(ctx, id, &waiting.request, RejectReason::Behind);
                    continue;
                }
                Err(MissingDependency::Cut(target)) => {
                    reached(Mark::RequestAwaitsCut);
                    let timeout = CUT_TIMEOUT.min((waiting.request.deadline - now) / 2);
                    ctx.stable.hurry(&target, *waiting.wait_ends.get_or_insert(now + timeout));
                    waiting.awaited = Some(target);
                    holds_causal_writes |= is_write;
                }
                Err(MissingDependency::Release) => {}
                Err(MissingDependency::Time(_)) if is_write && waiting.should_go_elsewhere(ctx, id, self) => {
                    not_taken(ctx, id, &waiting.request, RejectReason::Busy);
                    continue;
                }
                Err(MissingDependency::Time(at)) => {
                    reached(Mark::WeakAwaitsTime);
                    if waiting.request.could_be_overtaken(ctx, id, at) {
                        if now - waiting.arrived >= ORDERED_LOCK_TIMEOUT {
                            not_taken(ctx, id, &waiting.request, RejectReason::Busy);
                            continue;
                        }
                        holds_causal_writes = true;
                    }
                    wanted = wanted.max(at);
                }
                Err(MissingDependency::Operations) => {
                    reached(Mark::WeakAwaitsOperations);
                    lacks = true;
                }
                Err(MissingDependency::Clocks) => {
                    reached(Mark::WeakAwaitsClocks);
                    holds_writes = true;
                }
                Err(MissingDependency::Overlay) => holds_writes |= is_write,
                Err(MissingDependency::Expiry(at)) => {
                    reached(Mark::WeakAwaitsExpiry);
                    waiting.wait_ends.get_or_insert(now + EXPIRY_TIMEOUT);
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
        WaitingRequest { request, awaits_result, .. }: &mut WaitingRequest,
        may_wait: bool,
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
        let lens = self.lens_for(ctx, (id, machine), request, fold_limit, may_wait);
        if let Some(session) = &request.session {
            let waits = !matches!(request.what, Weak::Write { .. })
                || !ctx.config.planted.is(Planted::CausalWriteDoesNotWait);
            let time = lens.as_ref().map_or(session.hlc, Lens::time);
            if waits && safe < time {
                return Err(MissingDependency::Time(time));
            }
            if is_wait_query(&request.what) && !lists_origins_of(machine, &session.dots) {
                return Err(MissingDependency::Operations);
            }
            if waits
                && let Err(missing) =
                    self.check_writes((id, machine), lens.as_ref(), self.own(), &session.dots)
            {
                let resolved = fold_limit.map(|_| self.watermarks.fold(&mut session.dots.clone()));
                return Err(resolved.filter(|at| *at > safe).map_or(missing, MissingDependency::Time));
            }
        }
        if safe < request.bound {
            return Err(MissingDependency::Time(request.bound));
        }
        let may_wait = may_wait && !(lens.is_some() && ctx.stable.is_isolated());
        let served = self.serve(ctx, id, request, Turn { lens: lens.as_ref(), withheld: None, may_wait });
        *awaits_result = matches!(served, Err(MissingDependency::Time(_) | MissingDependency::Operations))
            && lens.is_none()
            && request.shows_tentative_writes();
        served
    }

    /// Serves a request whose session has its dependencies here.
    fn serve(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        id: GroupId,
        request: &WeakRequest,
        turn: Turn<'_>,
    ) -> Result<(), MissingDependency> {
        match &request.what {
            Weak::Read(read) => self.weak_read(ctx, id, (request, read), turn),
            Weak::SequentialRead(read) => self.sequential_read(ctx, id, (request, read), turn),
            Weak::Write { action, .. } if !ctx.time.is_known() && action.depends_on_clock() => {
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
        (id, machine): (GroupId, &ShardMachine),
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
        let Some(cut) = ctx.stable.cut_for(session).filter(|_| uses_cut) else {
            self.watermarks.fold_session_until(session, fold_limit);
            return None;
        };
        // Only a watermark can vouch for such dots, and the session is ahead of the cut anyway.
        let limit = Some(cut.time).filter(|_| !ctx.stable.has_unstable_dots(session)).or(fold_limit);
        self.watermarks.fold_session_until(session, limit);
        session.see(request.bound);
        ctx.stable.lens(session, id, machine.base().max(self.promised(id)))
    }
}

/// Whether a request lacks something that only nodes have which this one cannot reach.
fn is_out_of_reach(
    ctx: &TentativeContext<'_>,
    id: GroupId,
    request: &WeakRequest,
    missing: &MissingDependency,
) -> bool {
    let is_alone = || {
        ctx.routing.replicas(id).iter().all(|node| *node == ctx.outbox.me() || ctx.outbox.is_absent(*node))
    };
    request.session.is_some()
        && ctx.outbox.is_cut_off_from(ctx.routing, id)
        && ctx.groups.view(id).is_some_and(|view| view.applied >= view.committed)
        && !is_wait_query(&request.what)
        && match missing {
            MissingDependency::Time(_) => true,
            MissingDependency::Operations => matches!(request.what, Weak::SequentialRead(_)) || is_alone(),
            _ => false,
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
    /// Checks that no write of a shard that these dots cover is missing here. `own` is this node's
    /// origin with the newest of its numbers that counts.
    fn check_writes(
        &self,
        (id, machine): (GroupId, &ShardMachine),
        lens: Option<&Lens>,
        own: Dot,
        dots: &Dots,
    ) -> Result<(), MissingDependency> {
        if dots.is_empty() {
            return Ok(());
        }
        let (marks, origins) = (machine.arbitration.marks(), &machine.origins);
        let unstable = lens.map(|lens| lens.unstable(dots));
        let dots = unstable.as_ref().unwrap_or(dots);
        let has_all =
            |own| self.shards.get(&id).is_some_and(|it| it.holdings.has_all(dots, marks, origins, own));
        match has_all(own) {
            true => Ok(()),
            false if has_all(Dot { number: u64::MAX, ..own }) => Err(MissingDependency::Release),
            false => Err(MissingDependency::Operations),
        }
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
        shard: (GroupId, &ShardMachine),
        Turn { lens, withheld, .. }: Turn<'_>,
        own: Dot,
        safe: Option<Timestamp>,
        (seen, dots): (&mut Timestamp, &mut Dots),
    ) -> Result<(), MissingDependency> {
        // A replica whose log lags holds writes that are resolved elsewhere. Their dots need no wait.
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
        self.check_writes(shard, lens, own, dots)
    }
}
