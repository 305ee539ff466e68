//! The causal and eventual requests that wait at one shard, and when each is tried or given up.
//!
//! While requests wait, the replica keeps requesting a later safe time (an empty entry) from the
//! leader, and missing writes from the other replicas. If it cannot reach them, it returns the
//! requests at once.
//!
//! Invariant: no write is accepted while an earlier one of its pipeline waits.

use super::weak_requests::{MissingDependency, Turn, Weak, WeakRequest, is_wait_query, not_taken};
use super::{Tentative, TentativeContext};
use crate::limits::MAX_WAITING_TENTATIVE;
use instruments::Planted;
use instruments::marks::{Mark, reached};
use proto::hlc::Timestamp;
use proto::ids::{GroupId, NodeId};
use proto::peer::RejectReason;
use proto::request::outcome::Outcome;
use proto::request::session::Session;
use proto::time::Mono;
use std::time::Duration;
use worker::time::{Deadline, Excused, Stopwatch};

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
/// How long a causal assignment of a locked key delays the writes behind it. It then goes back to
/// its coordinator, which knows whether any of them are of the same pipeline.
const ORDERED_LOCK_TIMEOUT: Duration = Duration::from_millis(400);

#[derive(Debug)]
struct WaitingRequest {
    request: WeakRequest,
    arrived: Mono,
    /// Its wait, without the time in which a slow command may have kept this replica behind.
    waited: Stopwatch,
    /// When it stops waiting for an expiry or for the cut, once it has begun to.
    wait_ends: Option<Mono>,
    /// What the cut must cover to end that wait.
    awaited: Option<Session>,
    /// Whether its last attempt, without a cut, lacked only the dependencies of its result.
    awaits_result: bool,
    /// Whether it was found overdue, so that later writes of its pipeline may have passed it.
    was_skipped: bool,
}

/// The requests that wait at one shard.
#[derive(Debug, Default)]
pub(super) struct Waiting {
    requests: Vec<WaitingRequest>,
    /// The safe time that the requests need.
    wanted: Timestamp,
    /// Whether some of them need writes that are not here.
    lacks: bool,
    /// When they may next be tried with writes withheld.
    withhold_at: Mono,
}

impl WaitingRequest {
    fn is_write(&self) -> bool {
        matches!(self.request.what, Weak::Write { .. })
    }

    /// Whether its deadline has passed. Time that is excused later does not revive a skipped one.
    fn is_overdue(&self, now: Mono, excused: Excused) -> bool {
        self.was_skipped || now >= self.request.deadline.due(excused)
    }

    /// Whether a replica that may be catching up has had time to reach a session if it were
    /// current. After an outage its shards catch up one after another, which can take minutes.
    ///
    /// A session that depends on this origin's backlog would wait elsewhere too.
    fn should_go_elsewhere(&self, ctx: &TentativeContext<'_>, id: GroupId, here: &Tentative) -> bool {
        let Some((_, leader)) = ctx.facts.routing.group_leader(id) else { return false };
        let round_trips = ctx.outbox.round_trips();
        let waited = self.waited.elapsed(ctx.facts.now.mono, ctx.outbox.excused());
        let needed = self.request.session.as_ref().map_or(0, |session| session.dots.of(here.origin));
        let holdings = here.shard(id).map(|shard| &shard.holdings);
        let undelivered = holdings.and_then(|held| held.next(here.origin, held.acknowledged(leader)));
        // Each end of a link that was down considers the other to have returned.
        (round_trips.may_be_catching_up(leader) || !ctx.facts.routing.voters(id).contains(&ctx.outbox.me()))
            && ctx.outbox.may_hand_to(leader)
            && undelivered.is_none_or(|first| first.operation.dot.number > needed)
            && round_trips.distance(leader).is_some_and(|distance| waited >= CATCH_UP_TIMEOUT + distance)
    }
}

impl Waiting {
    /// Whether no request waits.
    pub(super) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    /// Whether a write waits.
    pub(super) fn has_writes(&self) -> bool {
        self.requests.iter().any(WaitingRequest::is_write)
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

    /// The required safe time, and whether writes are missing.
    pub(super) fn wants(&self) -> (Timestamp, bool) {
        if self.is_empty() { (Timestamp::ZERO, false) } else { (self.wanted, self.lacks) }
    }
}

impl Tentative {
    /// Handles a causal or eventual request.
    pub fn weak_request(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId, mut request: WeakRequest) {
        // A replica that awaits its state has tentative writes in `shards`, but no group.
        let is_here = ctx.groups.shard(id).is_some();
        let shard = if is_here { self.shards.get_mut(&id) } else { None };
        let why = match shard {
            // The local coordinator sends a write here without a local replica only if it can reach
            // no replica. If the shard map still lists a replica that was just removed here, it
            // retries elsewhere.
            None if request.coordinator.node() == ctx.outbox.me()
                && !ctx.facts.routing.replicas(id).contains(&ctx.outbox.me())
                && matches!(request.what, Weak::Write { .. })
                && !ctx.groups.awaits_state(id) =>
            {
                return self.keep_hint(ctx, id, &request);
            }
            None => RejectReason::NotLeader { leader: NodeId(0) },
            Some(shard) if shard.waiting.requests.len() >= MAX_WAITING_TENTATIVE => RejectReason::Busy,
            Some(shard) => {
                if matches!(request.what, Weak::Write { .. }) {
                    self.shared.request_numbers(ctx);
                }
                let excused = ctx.outbox.excused();
                let planted = ctx.facts.planted();
                if planted.is(Planted::ReplicaKeepsDeadline)
                    || planted.is(Planted::WriteExpiresWithoutNumbers) && !self.shared.has_numbers()
                {
                    request.deadline = Deadline::fixed(request.deadline.due(excused));
                }
                shard.waiting.requests.push(WaitingRequest {
                    request,
                    arrived: ctx.facts.now.mono,
                    waited: Stopwatch::start(ctx.facts.now.mono, excused),
                    wait_ends: None,
                    awaited: None,
                    awaits_result: false,
                    was_skipped: false,
                });
                ctx.dirty.insert(id);
                return;
            }
        };
        not_taken(ctx, id, &request, why);
    }

    /// Serves the requests of this shard that can be served now.
    pub fn serve_weak(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        self.try_waiting(ctx, id);
        if let Some(shard) = self.shards.get_mut(&id)
            && shard.waiting.poll_withholding(ctx.facts.now.mono, shard.holdings.len())
            && let Some(machine) = ctx.groups.shard(id)
        {
            let mut requests = std::mem::take(&mut shard.waiting.requests);
            let withheld = self.withheld(id, machine);
            let turn =
                Turn { lens: None, withheld: Some(&withheld), may_wait: false, waited: Duration::ZERO };
            // The coordinator pipelines no write behind one with a result, so the order is kept.
            requests.retain(|WaitingRequest { request, awaits_result, .. }| {
                let can_do_without = request.session.as_ref().is_some_and(|it| !withheld.overlaps(&it.dots));
                !(*awaits_result && can_do_without && self.serve(ctx, id, request, turn).is_ok())
            });
            let Some(shard) = self.shards.get_mut(&id) else { return };
            shard.count(ctx.memory, ctx.facts.planted());
            shard.waiting.requests = requests;
        }
    }

    /// Tries each waiting request once.
    fn try_waiting(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        let now = ctx.facts.now.mono;
        let excused = ctx.outbox.excused();
        let Some(shard) = self.shards.get_mut(&id).filter(|shard| !shard.waiting.is_empty()) else {
            return;
        };
        let requests = std::mem::take(&mut shard.waiting.requests);
        let mut wanted = Timestamp::ZERO;
        let mut lacks = false;
        let mut still = Vec::new();
        let mut holds_writes = false;
        let mut holds_causal_writes = false;
        for mut waiting in requests {
            waiting.awaits_result = false;
            let is_write = waiting.is_write();
            if is_write && !self.shared.has_numbers() {
                still.push(waiting);
                continue;
            }
            if waiting.is_overdue(now, excused) {
                waiting.was_skipped = true;
                still.push(waiting);
                continue;
            }
            holds_writes |= ctx.memory.delays_weak_writes(id)
                && matches!(&waiting.request.what, Weak::Write { action, .. } if action.growth_bytes().is_some());
            // Pipelined writes must keep their order.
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
            let waited = now - waiting.arrived;
            match self.attempt(ctx, id, &mut waiting.request, may_wait, waited, &mut waiting.awaits_result) {
                Ok(()) => continue,
                Err(missing) if is_out_of_reach(ctx, id, &waiting.request, &missing) => {
                    reached(Mark::RequestCannotCatchUp);
                    not_taken(ctx, id, &waiting.request, RejectReason::Behind);
                    continue;
                }
                Err(MissingDependency::Cut(target)) => {
                    reached(Mark::RequestAwaitsCut);
                    let timeout = CUT_TIMEOUT.min((waiting.request.deadline.due(excused) - now) / 2);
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
                        if waiting.waited.elapsed(now, excused) >= ORDERED_LOCK_TIMEOUT {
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
        shard.count(ctx.memory, ctx.facts.planted());
        let news = wanted > shard.waiting.wanted || (lacks && !shard.waiting.lacks);
        still.append(&mut shard.waiting.requests);
        shard.waiting.requests = still;
        shard.waiting.wanted = wanted;
        shard.waiting.lacks = lacks;
        if news || shard.query.is_due(now) {
            self.request_missing(ctx, id);
        }
    }

    /// Continues with the writes that have waited for numbers.
    pub(super) fn resume_writes(&self, ctx: &mut TentativeContext<'_>) {
        ctx.dirty
            .extend(self.shards.iter().filter(|(_, shard)| shard.waiting.has_writes()).map(|(id, _)| *id));
    }

    /// Drops requests whose deadline has passed. The coordinator of a read has already replied to
    /// the client. The coordinator of a write receives a rejection and may try the next ladder
    /// step.
    pub(super) fn drop_overdue(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        let now = ctx.facts.now.mono;
        let excused = ctx.outbox.excused();
        let Some(shard) = self.shards.get_mut(&id) else { return };
        let overdue = shard.waiting.requests.extract_if(.., |it| it.is_overdue(now, excused));
        for WaitingRequest { request, .. } in overdue {
            if matches!(request.what, Weak::Write { .. }) {
                let outcome = Outcome::Failed(worker::outcomes::behind());
                let session = request.session.clone().unwrap_or_default();
                let answer = request.answer(outcome, session, None);
                ctx.outbox.answer(request.coordinator, answer);
            }
        }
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
        ctx.facts
            .routing
            .replicas(id)
            .iter()
            .all(|node| *node == ctx.outbox.me() || ctx.outbox.is_absent(*node))
    };
    request.session.is_some()
        && ctx.outbox.is_cut_off_from(&ctx.facts.routing, id)
        && ctx.groups.view(id).is_some_and(|view| view.applied >= view.committed)
        && !is_wait_query(&request.what)
        && match missing {
            MissingDependency::Time(_) => true,
            MissingDependency::Operations => matches!(request.what, Weak::SequentialRead(_)) || is_alone(),
            _ => false,
        }
}
