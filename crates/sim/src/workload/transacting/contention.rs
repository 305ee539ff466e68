//! Checks waiting times in a phase without faults, once the cluster has converged.
//!
//! Three clients keep the two keys of `tally` locked with back-to-back transactions or scripts.
//! Three others write and read these keys with plain commands. No request may fail, be overtaken by
//! more than a few batches, or wait much longer than those would take.
//!
//! Long scripts get a batch each. The sequencer then has a backlog, and sends each part right
//! behind the last outcome, which is when waiting requests can starve.

use super::checks::Stop;
use super::client::Transactor;
use super::{CLIENTS, Pending, WORKERS, tally};
use crate::checkers::excuses::Excuse;
use crate::clients::tasks::TaskId;
use crate::runner::verdict::Failure;
use crate::world::cores::MAX_DELAY_US;
use crate::world::random::Random;
use crate::world::schedule::{Instant, MILLISECOND};
use crate::world::{Event, World};
use proto::limits::MAX_CLOCK_OFFSET_MS;
use proto::request::error::ErrorKind;
use proto::request::outcome::Outcome;

/// The clients that send cross-shard writes.
const WRITERS: usize = 3;
/// The phase lasts for this many batches.
const BATCHES: u64 = 30;
/// At most this many batches may commit while a request waits. An MGET needs the most: it reads
/// three times, and then queues behind the writers.
const MAX_BATCHES_WAITED: u64 = 16;
/// More may commit during this many consensus rounds, which such an MGET spends on the network. A
/// batch whose replicas are all on one node takes far less than a round.
const TRAVEL_ROUNDS: u64 = 8;
/// A request waits at most for this many consensus rounds, and `SLACK_NS` for timers. A batch of
/// scripts that runs twice takes about eight rounds.
const MAX_ROUNDS_WAITED: u64 = 8 * MAX_BATCHES_WAITED;
const SLACK_NS: u64 = 400 * MILLISECOND;
/// Leaderships are also rebalanced without faults. A node without a replica learns the new leader
/// from an announcement, within this time. Other nodes' batches overtake its requests until then.
const NEW_LEADER_NS: u64 = 250 * MILLISECOND;

/// The state of the phase.
#[derive(Clone, Copy)]
pub(super) struct Contention {
    has_long_scripts: bool,
    /// The clients stop when this many batches are committed.
    last_batch: u64,
    round_ns: u64,
    /// What the four round trips of such an MGET add if its client is in another region.
    distance_ns: u64,
}

impl Contention {
    /// Sends a client's request, and checks the reply.
    pub(super) async fn act(self, client: &mut Transactor) -> Result<(), Stop> {
        match client.number.checked_sub(WRITERS) {
            None if self.has_long_scripts || client.random().chance(1, 2) => {
                tally::transfer_by_script(client, self.has_long_scripts).await
            }
            None => tally::transfer_by_transaction(client).await,
            Some(0) => tally::increment(client, "linearizable").await,
            Some(1) => tally::read_one(client).await,
            Some(_) => tally::read_both(client).await,
        }
    }

    /// The pause before a client's next request. `None` if the phase is over.
    pub(super) fn pause_ns(&self, client: usize, batches: u64, random: &mut Random) -> Option<u64> {
        (batches < self.last_batch).then(|| if client < WRITERS { 0 } else { random.span(2 * self.round_ns) })
    }

    /// Checks a request that has just got this outcome, or still waits.
    pub(super) fn check(
        &self,
        pending: &Pending,
        outcome: Option<&Outcome>,
        now: Instant,
        batches: u64,
        leaders_known_at: Instant,
    ) -> Result<(), Failure> {
        let request = &pending.call;
        if let Some(Outcome::Failed(failure)) = outcome
            && !Excuse::MemoryFull.applies(failure.kind == ErrorKind::OutOfMemory)
        {
            return Err(Failure::liveness(
                "contention causes no errors",
                format!("{request} got {failure:?}"),
            ));
        }
        let passed = batches - pending.batches;
        let waited_ns = now.0 - pending.sent.0;
        let is_overtaken = passed > MAX_BATCHES_WAITED
            && waited_ns > TRAVEL_ROUNDS * self.round_ns + self.distance_ns
            && !Excuse::LeaderMoved.applies(pending.sent < leaders_known_at);
        if is_overtaken || waited_ns > SLACK_NS + MAX_ROUNDS_WAITED * self.round_ns {
            let explanation = format!(
                "{request} has waited for {passed} batches and {} ms, and a round takes {} µs",
                waited_ns / MILLISECOND,
                self.round_ns / 1_000
            );
            return Err(Failure::liveness("a request waits for a few batches at most", explanation));
        }
        Ok(())
    }
}

impl World {
    /// Records that a leadership is being transferred, or has begun.
    pub(crate) fn leader_changes(&mut self) {
        let known_at = self.now().after(NEW_LEADER_NS + self.params.network.wide_round_trip_ns());
        if let Some(all) = &self.transacting {
            all.leaders_known_at.set(known_at);
        }
    }

    /// Waits until no core is delayed. Returns `false` if a graceful stop has ended meanwhile, so
    /// that the cluster must converge again.
    pub(crate) fn prepare_contention(&mut self) -> bool {
        let stopping = self.stopping_nodes();
        for machine in &mut self.machines {
            machine.schedule_cores_promptly();
        }
        self.run_until(self.now().after(MAX_DELAY_US * 1_000));
        self.stopping_nodes() >= stopping
    }

    fn stopping_nodes(&self) -> usize {
        self.machines.iter().flat_map(|machine| &machine.process).filter(|process| process.stopping).count()
    }

    /// Whether no fault has effects any more, so that waiting times can be checked.
    pub(crate) fn is_undisturbed(&self) -> bool {
        let mut serving = (0..self.nodes()).filter(|node| self.serving_process(*node).is_some());
        // A graceful stop that began in the safety phase is still a fault.
        let is_undisturbed = self.stopping_nodes() == 0
            && serving.all(|node| !self.is_ahead_of_clock(node) && !self.is_behind_clock(node));
        !Excuse::LingeringFault.applies(!is_undisturbed)
    }

    /// Runs the phase, if the world has these clients. Returns whether it did.
    pub(crate) fn contend(&mut self) -> bool {
        let round_ns = self.round_ns();
        let last_batch = self.checkers.batches() + BATCHES;
        let Some(all) = self.transacting.clone() else { return false };
        let network = self.params.network;
        let distance_ns = network.regions.map_or(0, |_| 4 * network.wide_round_trip_ns());
        let has_long_scripts = all.random.borrow_mut().chance(1, 2);
        let mut contention = Contention { has_long_scripts, last_batch, round_ns, distance_ns };
        all.contention.set(Some(contention));
        self.trace.add(self.schedule.now(), None, "contention", &[], String::new);
        for task in (0..CLIENTS - WORKERS).map(TaskId::Transactor) {
            // Its connection may still watch a key.
            self.disconnect_task(task);
            self.schedule.after(0, Event::TaskWakes { task });
        }
        // With full memory, batches may reject all requests.
        let end = self.now().after(SLACK_NS + BATCHES * MAX_ROUNDS_WAITED * round_ns);
        while self.failure.is_none() {
            self.run_until(self.next_event_at().after(10 * round_ns));
            let now = self.now();
            let batches = self.checkers.batches();
            if now >= end {
                contention.last_batch = 0;
                all.contention.set(Some(contention));
            }
            if batches >= contention.last_batch && all.are_answered().is_ok() {
                all.contention.set(None);
                break;
            }
            let known_at = all.leaders_known_at.get();
            if let Err(failure) = all.check_pending(|it| contention.check(it, None, now, batches, known_at)) {
                self.fail(failure);
            }
        }
        true
    }

    /// Whether this node has yet to follow a forward jump. Until then it rejects later times.
    fn is_behind_clock(&self, node: usize) -> bool {
        let now = self.machines[node].clocks.now(self.now());
        self.machines[node].core().map(|core| core.first().latest_time()).is_some_and(|latest| {
            latest.wall_ms + (now.mono - latest.mono).as_millis() as u64 + MAX_CLOCK_OFFSET_MS / 2
                < now.wall_ms
        })
    }

    /// Whether a shard on this node has a time that the clocks have not reached. Sessions that see
    /// it may have to wait (`runner::catch_up`).
    fn is_ahead_of_clock(&self, node: usize) -> bool {
        let now = self.machines[node].clocks.now(self.now());
        let shards = self.machines[node].core().into_iter().flat_map(|core| core.status(now).shards);
        shards
            .filter_map(|shard| shard.local)
            .any(|local| local.applied_at_ms > now.wall_ms + MAX_CLOCK_OFFSET_MS / 2)
    }
}
