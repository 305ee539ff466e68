//! The sequencer executes all requests whose keys are in several shards
//! (`docs/internals/transactions.md`).
//!
//! This crate owns the waiting requests, the current batch and its copies of keys ([`Sequencer`]),
//! and what a shard keeps in order to supply those keys ([`KeySource`]). Locks, votes and outcomes
//! belong to the crates `group` and `shard`.
//!
//! The sequencer runs at the leader of the home shard, and works on one batch at a time:
//!
//! 1. `queue` accepts requests in the order of their write channels, and forms the batch. It
//!    returns those that have waited long, or need a shard without `availability`, or room for
//!    `large_replies`. A retry gets its stored reply (`home_ids`).
//! 2. `programs` runs its scripts, and `loader` gives them `copies` of their keys. For a key that
//!    this worker lacks, `inputs` chooses between `fetch` and `shipping` the calls to its leader.
//!    `cache` keeps copies for later batches.
//! 3. `sub_batches` sends each shard its sub-batch, which locks its keys. `fractions` limits what
//!    it may cost.
//! 4. `votes` checks the copies, the `watches` and the `request_ids`. If one has changed, the batch
//!    runs again and keeps its locks. Otherwise `sub_batches` sends the large values that move
//!    between shards.
//! 5. `commit` builds the entry that commits the batch, and then sends the replies and outcomes.
//!
//! The sequencer stores nothing. Its successor gets the requests again from the coordinators, and
//! the shards ask the home shard for the outcome of an unfinished batch.
//!
//! Invariants: it never aborts a batch whose commit it has queued. It uses no result before the
//! votes have confirmed the copies that led to it.

mod availability;
mod batch;
mod cache;
mod charges;
mod commit;
mod copies;
mod fetch;
mod fractions;
mod home_ids;
mod inputs;
mod key_source;
mod large_replies;
pub mod limits;
mod loader;
mod programs;
mod queue;
mod request_ids;
mod shipping;
mod slow_batches;
mod sub_batches;
mod votes;
mod watches;

pub use key_source::KeySource;

use availability::{Availability, SHARD_TIMEOUT};
use batch::{Batch, Progress, Stage, screen};
use cache::CopyCache;
use group::Group;
use group::leader::Acceptance;
use instruments::Planted;
use instruments::marks::{Mark, reached};
use large_replies::LargeReplies;
use limits::{BATCHES_PER_LIMIT, MAX_BATCH_BYTES};
use maps::{GroupMap, GroupSet};
use metadata::routing::Routing;
use proto::ids::{GroupId, Term};
use proto::limits::VALUE_CHUNK_BYTES;
use proto::log::batch::BatchId;
use proto::peer::sequencer::{BatchMessage, HOME, SEQUENCER_CHANNEL};
use proto::peer::shipped::Answer;
use proto::peer::versions::Versions;
use proto::peer::{Awaited, ForwardedWrite, Message, RejectReason, RejectedRequest};
use proto::request::script::Interpreter;
use proto::time::{Mono, Now};
use proto::values::slots::slot_of;
use queue::Queue;
use shard::{BatchStatus, ShardMachine};
use slow_batches::SlowBatches;
use std::collections::BTreeSet;
use std::time::Duration;
use watches::ContendedKeys;
use worker::config::Config;
use worker::event::Event;
use worker::levels::Watermarks;
use worker::memory::Memory;
use worker::network::Outbox;
use worker::notifications::SubscriberCounts;
use worker::siblings::{Layout, ShardCopy};
use worker::status::BatchStats;
use worker::time::{Clock, Excused};

/// A transfer is excused time while its chunks follow each other within this time, and the time
/// that slow links and disks add.
const MAX_CHUNK_INTERVAL: Duration = Duration::from_millis(500);
/// The pause after a batch has given way to a transaction without a sequencer.
const YIELD_DELAY: Duration = Duration::from_millis(20);

/// The parts of the node that the sequencer may use during one call.
pub struct SequencerContext<'a> {
    /// The clocks at the current input.
    pub now: Now,
    /// The division of the groups among the node's workers.
    pub layout: Layout,
    /// The shard map and the known leaders.
    pub routing: &'a Routing,
    /// This worker's replicas.
    pub groups: &'a mut GroupMap<Group>,
    /// The groups that must be pumped.
    pub dirty: &'a mut GroupSet,
    /// The source of batch IDs and commit timestamps.
    pub clock: &'a mut Clock,
    /// The messages to send.
    pub outbox: &'a mut Outbox,
    /// The interpreter, if the node has one.
    pub scripts: &'a mut Option<Box<dyn Interpreter>>,
    /// For PUBLISH and PUBSUB in scripts.
    pub subscribers: &'a SubscriberCounts,
    /// How far the tentative writes of each origin are resolved.
    pub watermarks: &'a Watermarks,
    /// The memory limits of this node and the others.
    pub memory: &'a Memory,
    /// Whether cluster time is established.
    pub knows_time: bool,
    /// How far it is ahead of Unix time.
    pub lead: proto::time::ClockLead,
    /// The counts for `INFO` and the metrics.
    pub stats: &'a mut BatchStats,
    /// The events to log.
    pub events: &'a mut Vec<Event>,
    /// The node's configuration.
    pub config: &'a Config,
}

impl SequencerContext<'_> {
    /// This worker's replica of a shard.
    fn replica(&self, group: GroupId) -> Option<&ShardMachine> {
        self.groups.get(&group)?.shard()
    }

    fn smallest_limit_bytes(&self) -> Option<u64> {
        let others = self.routing.members().keys().filter_map(|node| self.memory.nodes().limit_of(*node));
        others.map(|it| it.limit_bytes).chain(self.memory.limit_bytes()).min()
    }

    /// The size of a batch. A shard admits all of its sub-batch or nothing, so that must fit into
    /// the margin of every node's memory limit.
    fn batch_bytes(&self) -> usize {
        let share = |limit_bytes| MAX_BATCH_BYTES.min((limit_bytes / BATCHES_PER_LIMIT) as usize);
        self.smallest_limit_bytes().map_or(MAX_BATCH_BYTES, share)
    }

    /// How much several requests together may grow a shard.
    fn most_growth_bytes(&self) -> Option<u64> {
        let is_supported = self.routing.protocol() >= Versions::DIVIDED_GROWTH;
        if is_supported { self.smallest_limit_bytes().map(worker::memory::margin) } else { None }
    }

    /// Lets all nodes excuse the present time, as for a slow command.
    fn announce_transfer(&mut self) {
        let nodes: BTreeSet<_> = self.outbox.reachable().chain([self.outbox.me()]).collect();
        for node in nodes {
            self.outbox.send(node, Message::Batch { group: HOME, message: BatchMessage::Transferring });
        }
    }

    fn send_to_leader(&mut self, group: GroupId, message: BatchMessage) {
        if let Some((_, leader)) = self.routing.group_leader(group) {
            self.outbox.send(leader, Message::Batch { group, message });
        }
    }
}

fn group_of(routing: &Routing, key: &[u8]) -> GroupId {
    routing.shard_of(slot_of(key)).group()
}

/// The volatile state of the sequencer. It is empty on a worker that does not lead the home shard.
#[derive(Debug, Default)]
pub struct Sequencer {
    /// The term of the leadership that the state belongs to.
    term: Option<Term>,
    queue: Queue,
    batch: Option<Box<Batch>>,
    cache: CopyCache,
    contended: ContendedKeys,
    availability: Availability,
    /// The count of excused time at the last tick.
    excused: Excused,
    slow_batches: SlowBatches,
    large_replies: LargeReplies,
    /// The greatest batch ID that the sequencer has used or seen.
    newest: BatchId,
    /// Since when every batch has given way to transactions without a sequencer.
    yields_since: Option<Mono>,
}

impl Sequencer {
    /// Accepts a request if it is the next of its write channel, which is `applied` this far.
    /// This worker is the serving leader of the home shard.
    pub fn accept(
        &mut self,
        forward: ForwardedWrite,
        applied: u64,
        ctx: &mut SequencerContext<'_>,
    ) -> Acceptance {
        self.follow_leadership(ctx);
        self.queue.accept(forward, applied, ctx.now.mono, ctx.outbox.excused())
    }

    /// Whether there is anything to do or to wait for.
    pub fn is_active(&self) -> bool {
        self.batch.is_some() || !self.queue.is_empty()
    }

    /// These counts with the present sizes of its tables.
    pub fn with_sizes(&self, stats: BatchStats) -> BatchStats {
        BatchStats {
            queued: self.queue.len() as u64,
            unavailable_shards: self.availability.count() as u64,
            charged_keys: self.cache.charges.len() as u64,
            ..stats
        }
    }

    /// When the next batch starts at the latest.
    pub fn next_deadline(&self) -> Option<Mono> {
        self.batch.is_none().then(|| self.queue.next_deadline())?
    }

    /// Does everything that can be done now. Returns whether there was anything.
    pub fn advance(&mut self, ctx: &mut SequencerContext<'_>) -> bool {
        let mut moved = self.finish_if_decided(ctx);
        self.follow_leadership(ctx);
        if self.batch.is_none() && self.queue.is_ready(ctx.now.mono) {
            moved |= self.begin_batch(ctx);
        }
        while let Some(batch) = &mut self.batch {
            match batch.advance(&mut self.queue, &mut self.cache, &self.availability, ctx) {
                Progress::Waits => break,
                Progress::Moved => {}
                Progress::Aborts(newest) => {
                    self.newest = self.newest.max(newest);
                    self.abort(ctx);
                }
                Progress::Excludes(group) => {
                    self.availability.exclude(group, ctx);
                    self.abort(ctx);
                }
                Progress::Yields(group) => self.give_way(group, ctx),
            }
            moved = true;
        }
        moved
    }

    /// Lets the transactions without a sequencer in a shard finish first. If they take too long,
    /// later batches leave that shard out.
    fn give_way(&mut self, group: GroupId, ctx: &mut SequencerContext<'_>) {
        let now = ctx.now.mono;
        if now - *self.yields_since.get_or_insert(now) > SHARD_TIMEOUT {
            self.availability.exclude(group, ctx);
        }
        self.abort(ctx);
        self.queue.pause(now + YIELD_DELAY);
    }

    fn begin_batch(&mut self, ctx: &mut SequencerContext<'_>) -> bool {
        let serves = ctx.groups.get(&HOME).is_some_and(|home| home.view().serves);
        if !serves || !ctx.knows_time {
            return false;
        }
        let Some(home) = ctx.replica(HOME) else { return false };
        self.queue.follow_returns(home.dedup(), ctx.config.planted);
        let after = self.newest.max(home.batches().decided()).time;
        let time = ctx.clock.next(ctx.now.wall_ms);
        self.newest = BatchId { time: time.max(after.next()), node: ctx.outbox.me() };
        self.availability.refresh(ctx);
        let requests = self.queue.take_batch(
            ctx.now.mono,
            ctx.outbox.excused(),
            ctx.batch_bytes(),
            ctx.config.planted,
            |queued| {
                if let Some(home) = ctx.replica(HOME) {
                    queued.look_up_id(home);
                }
                if queued.is_live() {
                    screen(queued, &self.contended, &self.availability, ctx);
                    self.large_replies.screen(queued, ctx.outbox, ctx.now.mono);
                }
            },
        );
        self.batch = Some(Box::new(Batch::new(self.newest, time, requests, &self.cache, ctx)));
        true
    }

    /// Ends the batch once the home shard has applied its commit entry.
    fn finish_if_decided(&mut self, ctx: &mut SequencerContext<'_>) -> bool {
        let Some(batch) = self.batch.as_ref().filter(|batch| batch.stage == Stage::Committing) else {
            return false;
        };
        match ctx.replica(HOME).map(|home| home.batches().status(batch.id, HOME)) {
            Some(BatchStatus::Committed(at)) => {
                let batch = self.batch.take().expect("just seen");
                let took = ctx.now.mono - batch.started;
                self.queue.batch_ended(&batch.requests, took, ctx.now.mono);
                if took < SHARD_TIMEOUT / 2 {
                    self.availability.responded(|group| batch.participants.contains_key(group));
                }
                ctx.stats.batches += 1;
                ctx.stats.batch_time += took;
                ctx.stats.requests += batch.requests.len() as u64;
                ctx.stats.queue_time +=
                    batch.requests.iter().map(|queued| batch.started - queued.arrived).sum();
                self.slow_batches.check(&batch, took, ctx);
                self.yields_since = None;
                self.contended.add(&batch.run.watched, at);
                self.large_replies.note(&batch.replies, ctx.outbox, ctx.now.mono);
                batch.finish(at, &mut self.cache, ctx);
            }
            Some(BatchStatus::Aborted) => self.abort(ctx),
            Some(BatchStatus::Open) | None => return false,
        }
        true
    }

    /// Releases the batch's locks. Its requests join the next batch.
    fn abort(&mut self, ctx: &mut SequencerContext<'_>) {
        let Some(batch) = self.batch.take() else { return };
        reached(Mark::BatchAborted);
        ctx.stats.aborts += 1;
        batch.send_outcome(None, ctx);
        self.queue.put_back(batch.requests, false);
    }

    /// Starts from an empty state when the leadership of the home shard begins or ends.
    fn follow_leadership(&mut self, ctx: &mut SequencerContext<'_>) {
        let view = ctx.groups.get(&HOME).map(Group::view);
        let term = view.filter(|view| view.leads).map(|view| view.term);
        if term == self.term {
            return;
        }
        let may_commit = self.batch.as_ref().is_some_and(|batch| batch.stage == Stage::Committing);
        if !may_commit || ctx.config.planted.is(Planted::AbortsAfterProposing) {
            self.abort(ctx);
        }
        let why = RejectReason::NotLeader { leader: view.map(|view| view.leader.node()).unwrap_or_default() };
        for position in self.queue.positions() {
            let incarnation = position.incarnation;
            let what = RejectedRequest::Write(position.number);
            let message = Message::NotTaken { group: SEQUENCER_CHANNEL, incarnation, what, why };
            ctx.outbox.answer(position.coordinator, message);
        }
        *self = Sequencer { term, newest: self.newest, ..Sequencer::default() };
    }

    /// Whether the sequencer is working on this batch, and whether it may still abort it.
    pub fn is_running(&self, id: BatchId) -> Option<bool> {
        self.batch.as_ref().filter(|batch| batch.id == id).map(|batch| batch.stage != Stage::Committing)
    }

    /// Handles a shard's vote, or the keys that it has sent.
    pub fn receive(&mut self, message: BatchMessage, stats: &mut BatchStats) {
        match &message {
            BatchMessage::Vote { .. } => {}
            BatchMessage::Answers(reply) => {
                for answer in &reply.answers {
                    match answer {
                        Answer::Copy(_) => stats.copied_bytes += answer.weight_bytes() as u64,
                        Answer::Results { .. } => stats.shipped_bytes += answer.weight_bytes() as u64,
                    }
                }
            }
            _ => stats.copied_bytes += message.weight_bytes() as u64,
        }
        if let BatchMessage::Items { shard, as_of, .. } = &message {
            self.availability.has_reached(*shard, *as_of);
        }
        if let Some(batch) = &mut self.batch {
            batch.receive(message, &mut self.cache);
        }
    }

    /// Whether this is a vote that the batch lacks.
    pub fn awaits(&self, request: Awaited) -> bool {
        let (Awaited::Vote(shard, id, attempt), Some(batch)) = (request, &self.batch) else { return false };
        if batch.id != id {
            return false;
        }
        let participant = batch.participants.get(&shard);
        participant.is_some_and(|it| it.sub_batch.attempt == attempt && !it.has_replied())
    }

    /// Gives the batch more time, if a vote with large replies is among those on their way.
    pub fn wait_for_votes(&mut self, requests: &[Awaited], now: Mono) {
        for request in requests {
            if let (true, Awaited::Vote(shard, ..)) = (self.awaits(*request), request)
                && let Some(batch) = &mut self.batch
                && let Some(participant) = batch.participants.get_mut(shard)
            {
                participant.expect_vote(now);
                batch.waited = Duration::ZERO;
                batch.announces_until = batch.announces_until.max(now + MAX_CHUNK_INTERVAL);
            }
        }
    }

    /// Handles a sibling's copy of its replica; `None` if it has no replica.
    pub fn shard_shared(&mut self, group: GroupId, copy: Option<Box<ShardCopy>>) {
        if let Some(batch) = &mut self.batch {
            batch.fetcher.shard_shared(group, copy, &mut batch.copies);
        }
    }

    /// Resends sub-batches, and aborts a batch that awaits an unavailable shard. Called once per
    /// `tick`.
    pub fn tick(&mut self, tick: Duration, ctx: &mut SequencerContext<'_>) {
        self.follow_leadership(ctx);
        self.cache.age(ctx.now.mono);
        self.availability.tick(ctx);
        let excused = ctx.outbox.excused() - std::mem::replace(&mut self.excused, ctx.outbox.excused());
        if let Some(batch) = self.batch.as_mut().filter(|batch| batch.stage != Stage::Committing) {
            let round_trips = ctx.outbox.round_trips();
            let slowness = 4 * (round_trips.farthest() + round_trips.fsync()) + batch.transfer_time();
            if batch.transferred_bytes >= VALUE_CHUNK_BYTES {
                batch.transferred_bytes = 0;
                batch.announces_until = ctx.now.mono + MAX_CHUNK_INTERVAL + slowness;
            }
            if ctx.now.mono < batch.announces_until {
                ctx.announce_transfer();
            }
            // Ticks are counted, so that a pause of this process is not blamed on the shards.
            batch.waited = batch.waited.saturating_sub(excused) + tick;
            self.availability.refresh(ctx);
            let waited = batch.waited.saturating_sub(slowness);
            let mut is_hopeless = false;
            for group in batch.awaited_shards() {
                is_hopeless |=
                    self.availability.lacks(group) || self.availability.time_out(group, waited, ctx);
            }
            if is_hopeless { self.abort(ctx) } else { batch.resend_sub_batches(ctx) }
        }
    }
}

#[cfg(debug_assertions)]
impl Sequencer {
    /// Panics if its queue, cache or batch is inconsistent.
    pub fn check_invariants(&self) {
        assert!(self.term.is_some() || !self.is_active(), "a follower has cross-shard requests");
        self.queue.check_invariants(self.batch.as_ref().map_or(&[], |batch| &batch.requests));
        self.cache.check_invariants();
        if let Some(batch) = &self.batch {
            assert!(batch.id == self.newest, "a batch does not have the newest ID");
            batch.check_invariants();
        }
    }
}
