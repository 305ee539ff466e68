//! Reads and writes below sequential at this replica. Each waits until everything is here on which
//! its session depends. Then the replica answers a read from the committed state with the overlay
//! on top, and takes a write.
//!
//! *Eventual* requests depend on nothing. *Causal* ones wait until the safe time has reached the
//! session's time, and until the replica has all writes of this shard that the session's dots
//! cover. At both levels a request may wait for a staleness bound, and a write for the promises of
//! its origin (`accept`) or, with a time to live, for the clocks.
//!
//! An answer may bring more dependencies on this shard. The request waits for these too. It does
//! not if the overlay shows nothing but assignments of whole keys, because such an answer depends
//! on nothing else.
//!
//! While requests wait, the replica asks again and again: the leader for time (an empty entry), and
//! the other replicas for writes.
//!
//! Invariant: no answer comes from a state that lacks something on which its session depends.

use super::{Shard, Tentative, TentativeContext};
use crate::marks::{Mark, reached};
use crate::planted::Planted;
use crate::state_machine::ShardMachine;
use crate::state_machine::arbitration::overlay;
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, GroupId, Incarnation, NodeId};
use proto::limits::MAX_WAITING_TENTATIVE;
use proto::log_entry::ClientNumber;
use proto::ops::{KeyRead, Meaning, Read, Write};
use proto::outcome::{Certificate, Outcome};
use proto::peer::{Message, Untaken, WhyNotTaken};
use proto::session::Session;
use proto::tentative::{Dot, Dots, Operation};
use proto::time::Mono;
use std::time::Duration;

/// After this long a causal read no longer waits for an entry that decides an expiry.
const EXPIRY_PATIENCE: Duration = Duration::from_millis(100);
/// After this long a replica asks again for everything that it lacks.
pub(super) const ASK_AGAIN: Duration = Duration::from_millis(50);

/// A request below sequential.
#[derive(Debug)]
pub struct WeakRequest {
    /// The node and core that ask for their client.
    pub coordinator: CoordinatorId,
    /// The start of that node.
    pub incarnation: Incarnation,
    /// The number of the request there.
    pub id: u64,
    /// The request is not answered after this moment.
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
    /// A write, to be taken.
    Write {
        /// The write.
        write: Write,
        /// The client's own number.
        client: Option<ClientNumber>,
        /// The number of nodes on which the write must be durable before the answer.
        copies: usize,
    },
}

#[derive(Debug)]
struct WaitingRequest {
    request: WeakRequest,
    /// The end of its patience for an expiry, once it has met one.
    expiry_until: Option<Mono>,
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
pub(super) enum Lack {
    /// The safe time must reach this.
    Time(Timestamp),
    /// Writes that other replicas hold are not here.
    Operations,
    /// An entry of this time would decide an expiry. The request does not wait for long.
    Expiry(Timestamp),
    /// This node has just started and does not have the time on which a majority agrees.
    Clocks,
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

    /// The safe time that is needed, and whether writes are.
    pub(super) fn wants(&self) -> (Timestamp, bool) {
        if self.is_empty() { (Timestamp::ZERO, false) } else { (self.wanted, self.lacks) }
    }
}

impl Tentative {
    /// A request below sequential arrives.
    pub(crate) fn weak_request(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId, request: WeakRequest) {
        // While a quarantined replica is rebuilt, `shards` has its tentative writes, but its group
        // is gone.
        let is_here = ctx.groups.shard(id).is_some();
        let why = match self.shards.get_mut(&id).filter(|_| is_here) {
            // This node's own coordinator asks a node without a replica only if it reaches no
            // replica. If the map still has one here that has just gone, it asks elsewhere.
            None if request.coordinator.node() == ctx.outbox.me()
                && !ctx.routing.replicas(id).contains(&ctx.outbox.me())
                && matches!(request.what, Weak::Write { .. })
                && !ctx.rebuilding.contains(id) =>
            {
                return self.keep_hint(ctx, id, &request);
            }
            None => WhyNotTaken::NotLeader { leader: NodeId(0) },
            Some(shard) if shard.waiting.requests.len() >= MAX_WAITING_TENTATIVE => WhyNotTaken::Busy,
            Some(shard) => {
                shard.waiting.requests.push(WaitingRequest { request, expiry_until: None });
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
        for mut waiting in requests {
            if now >= waiting.request.deadline {
                still.push(waiting);
                continue;
            }
            let expiry_over = waiting.expiry_until.is_some_and(|until| now >= until);
            match self.attempt(ctx, id, &mut waiting.request, expiry_over) {
                Ok(()) => continue,
                Err(Lack::Time(at)) => {
                    reached(Mark::WeakAwaitsTime);
                    wanted = wanted.max(at);
                }
                Err(Lack::Operations) => {
                    reached(Mark::WeakAwaitsOperations);
                    lacks = true;
                }
                Err(Lack::Clocks) => reached(Mark::WeakAwaitsClocks),
                Err(Lack::Expiry(at)) => {
                    reached(Mark::WeakAwaitsExpiry);
                    waiting.expiry_until.get_or_insert(now + EXPIRY_PATIENCE);
                    wanted = wanted.max(at);
                }
            }
            still.push(waiting);
        }
        let Some(shard) = self.shards.get_mut(&id) else { return };
        let news = wanted > shard.waiting.wanted || (lacks && !shard.waiting.lacks);
        still.append(&mut shard.waiting.requests);
        shard.waiting.requests = still;
        (shard.waiting.wanted, shard.waiting.lacks) = (wanted, lacks);
        if news || now - shard.asked >= ASK_AGAIN {
            self.ask_for_what_lacks(ctx, id);
        }
    }

    /// Drops requests whose deadline has passed. The coordinator of a read has answered the client
    /// already. That of a write receives a refusal, and may go down the ladder.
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
    ) -> Result<(), Lack> {
        let Some(machine) = ctx.groups.shard(id) else {
            not_taken(ctx, id, request, WhyNotTaken::NotLeader { leader: NodeId(0) });
            return Ok(());
        };
        let safe = machine.safe_time();
        if let Some(session) = &mut request.session {
            self.watermarks.fold_session(session);
            let waits = matches!(request.what, Weak::Read(_))
                || !ctx.config.planted.is(Planted::CausalWriteDoesNotWait);
            if waits && safe < session.hlc {
                return Err(Lack::Time(session.hlc));
            }
            let may_have = !asks_for_copies(&request.what) || lists_origins_of(machine, &session.dots);
            if waits && !(may_have && self.has_all(id, &session.dots, machine, self.own())) {
                return Err(Lack::Operations);
            }
        }
        if safe < request.bound {
            return Err(Lack::Time(request.bound));
        }
        match &request.what {
            Weak::Read(_) => self.weak_read(ctx, id, request, expiry_over),
            Weak::Write { write, .. } if !ctx.time.is_known() && tells_spans(write) => Err(Lack::Clocks),
            Weak::Write { .. } => self.take(ctx, id, request),
        }
    }

    fn weak_read(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        id: GroupId,
        request: &mut WeakRequest,
        expiry_over: bool,
    ) -> Result<(), Lack> {
        let Weak::Read(read) = &request.what else { return Ok(()) };
        let Some(machine) = ctx.groups.shard(id) else { return Ok(()) };
        let safe = machine.safe_time();
        let wall_ms = ctx.clock.peek(ctx.now.wall_ms).wall_ms();
        let operations = self.overlay(id, read, machine);
        if request.session.is_some()
            && !expiry_over
            && safe.wall_ms() < wall_ms
            && (crate::state_machine::query::needs_empty_entry(&machine.state, wall_ms, read)
                || overlay::needs_empty_entry(machine, &operations, wall_ms))
        {
            return Err(Lack::Expiry(Timestamp::from_wall_ms(wall_ms)));
        }
        let mut shown = overlay::read(machine, &operations, wall_ms.max(safe.wall_ms()), read);
        if request.session.is_some() {
            let is_plain =
                operations.iter().all(|operation| operation.write.meaning() == Some(Meaning::Assigns));
            let own = self.own();
            self.close_over(id, machine, own, is_plain, &mut shown.seen, &mut shown.dots)?;
        }
        let certificate = Certificate { version: shown.version, as_of: safe, served_by: ctx.outbox.me() };
        let message = Message::ReadAnswer {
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

/// Sends a request back to its coordinator, which asks another replica. Nothing of it was taken.
pub(super) fn not_taken(
    ctx: &mut TentativeContext<'_>,
    id: GroupId,
    request: &WeakRequest,
    why: WhyNotTaken,
) {
    let what = match request.what {
        Weak::Read(_) => Untaken::Read(request.id),
        Weak::Write { .. } => Untaken::Tentative(request.id),
    };
    let incarnation = request.incarnation;
    ctx.outbox.answer(request.coordinator, Message::NotTaken { group: id, incarnation, what, why });
}

/// Whether WAIT asks with this read on which nodes writes are (`coordinator::wait_command`).
fn asks_for_copies(what: &Weak) -> bool {
    matches!(what, Weak::Read(Read::Key(KeyRead::Exists { keys })) if keys.is_empty())
}

/// Whether the shard lists the origins of these dots, as far as the writes are not resolved here.
///
/// A session lacks nothing of an origin that is not listed. But WAIT asks for writes of this very
/// shard. One may be of an origin whose listing is not applied here yet, or a hint, whose origin is
/// never listed.
fn lists_origins_of(machine: &ShardMachine, dots: &Dots) -> bool {
    let marks = machine.arbitration.marks();
    dots.iter().all(|dot| dot.number <= marks.of(dot.origin) || machine.origins.get(dot.origin).is_some())
}

/// Whether the write would mean something else a moment later. Its origin turns a time to live into
/// a moment.
fn tells_spans(write: &Write) -> bool {
    write.clone().into_tentative(0) != write.clone().into_tentative(1)
}

impl Tentative {
    /// Whether no write of this shard that these dots cover is missing here. `own` is this node's
    /// origin with the newest of its numbers that counts.
    pub(super) fn has_all(&self, id: GroupId, dots: &Dots, machine: &ShardMachine, own: Dot) -> bool {
        let (marks, origins) = (machine.arbitration.marks(), &machine.origins);
        let has = |shard: &Shard| shard.holdings.has_all(dots, marks, origins, own);
        dots.is_empty() || self.shards.get(&id).is_some_and(has)
    }

    /// The tentative writes for the overlay of a read. A read of the key space gets none, because
    /// it shows committed keys only.
    pub(crate) fn overlay<'a>(
        &'a self,
        id: GroupId,
        read: &'a Read,
        machine: &ShardMachine,
    ) -> Vec<&'a Operation> {
        let Some(shard) = self.shards.get(&id).filter(|shard| !shard.holdings.is_empty()) else {
            return Vec::new();
        };
        let keys = crate::state_machine::query::keys_of(read).unwrap_or_default();
        shard.holdings.of_keys(keys, machine.arbitration.marks(), None)
    }

    /// Replaces the dots of an answer by times where watermarks cover them. Then checks that this
    /// replica has everything of the shard on which the answer depends.
    pub(super) fn close_over(
        &self,
        id: GroupId,
        machine: &ShardMachine,
        own: Dot,
        is_plain: bool,
        seen: &mut Timestamp,
        dots: &mut Dots,
    ) -> Result<(), Lack> {
        *seen = self.watermarks.fold(dots).max(*seen);
        if is_plain {
            return Ok(());
        }
        if *seen > machine.safe_time() {
            return Err(Lack::Time(*seen));
        }
        if self.has_all(id, dots, machine, own) { Ok(()) } else { Err(Lack::Operations) }
    }
}
