//! The requests that wait for the next batch, in the order of their write channels.
//!
//! A batch is always a prefix of the queue, so the home shard's dedup table records each channel in
//! order. A request that fails or is returned still uses its number.
//!
//! After a batch, the queue waits briefly for the clients that were just served. Otherwise they
//! would split into two groups that wait for each other's batches.

use crate::home_ids::HomeRequestId;
use crate::limits::{MAX_BATCH_BYTES, MAX_SEQUENCER_QUEUE, MAX_SEQUENCER_QUEUE_BYTES};
use crate::request_ids::{Fit, IdentifiedWrites};
use group::leader::{Acceptance, AcceptedWrites, ClosedSeries, longest_wait};
use instruments::Planted;
use instruments::marks::{Mark, reached};
use proto::limits::MAX_DEADLINE_MS;
use proto::log::entry::{ChannelPosition, EntryAction};
use proto::peer::ForwardedWrite;
use proto::peer::sequencer::CrossShardRequest;
use proto::request::error::Failure;
use proto::request::outcome::Outcome;
use proto::request::returned::{Return, ReturnReason, Series};
use proto::request::timing::Execution;
use proto::time::Mono;
use proto::values::reply::Reply;
use shard::DedupTable;
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;
use worker::limits::MAX_BATCH_REQUESTS;
use worker::outcomes::{failure_for, plain};
use worker::time::{Deadline, Excused, MAX_ALLOWANCE};

/// The longest time for which the queue waits for further requests.
const MAX_GATHER_DELAY: Duration = Duration::from_millis(4);

/// A request at the sequencer.
#[derive(Debug)]
pub(crate) struct Queued {
    pub(crate) position: ChannelPosition,
    series: Series,
    pub(crate) request: CrossShardRequest,
    /// The request ID that the home shard keeps for it.
    pub(crate) request_id: Option<HomeRequestId>,
    /// Whether its reply lists the keys that it wrote.
    pub(crate) lists_keys: bool,
    /// Its outcome, if it will not be executed.
    pub(crate) verdict: Option<Outcome>,
    /// Whether a shard has reported that a watched key has changed.
    pub(crate) is_watch_broken: bool,
    /// The most requests that its batch may execute, itself included.
    pub(crate) batch_limit: usize,
    /// All runs of its program so far.
    pub(crate) execution: Execution,
    pub(crate) arrived: Mono,
    pub(crate) deadline: Deadline,
    /// From this time on it is returned if the sequencer has a backlog.
    busy_at: Deadline,
    bytes: usize,
}

impl Queued {
    /// Whether it is still to be executed.
    pub(crate) fn is_live(&self) -> bool {
        self.verdict.is_none()
    }

    /// Whether its coordinator has stopped waiting for it.
    pub(crate) fn is_overdue(&self, now: Mono, excused: Excused) -> bool {
        now >= self.deadline.due(excused)
    }

    /// Ends it without executing it.
    pub(crate) fn fail(&mut self, failure: Failure) {
        self.verdict.get_or_insert(Outcome::Failed(failure));
    }

    /// Returns it to its coordinator, or fails it if it has no series. No later request of its
    /// batch may be executed, unless `Queue::take_batch` has yet to examine it.
    pub(crate) fn give_back(&mut self, reason: ReturnReason) {
        reached(match reason {
            ReturnReason::Follows => Mark::FollowerReturned,
            ReturnReason::Busy => Mark::BusyRequestReturned,
            _ => Mark::ShardUnavailable,
        });
        self.verdict.get_or_insert_with(|| match self.series {
            Series::NONE => Outcome::Failed(failure_for(reason)),
            series => Outcome::returned(Return { reason, series }),
        });
    }

    /// Whether its coordinator would queue it again after `give_back`.
    pub(crate) fn can_be_returned(&self) -> bool {
        self.series != Series::NONE
    }

    pub(crate) fn is_returned(&self) -> bool {
        self.verdict.as_ref().is_some_and(|verdict| verdict.as_return().is_some())
    }

    /// Gives it this reply without executing it.
    pub(crate) fn reply(&mut self, reply: Reply) {
        self.verdict.get_or_insert(plain(reply));
    }
}

/// The requests that wait.
#[derive(Debug, Default)]
pub(crate) struct Queue {
    accepted: AcceptedWrites,
    /// `None` until the first batch.
    closed: Option<ClosedSeries>,
    waiting: VecDeque<Queued>,
    bytes: usize,
    /// Whether the last batch had no room for all requests.
    is_backlogged: bool,
    /// The next batch starts when this many requests wait, or at `gather_until`.
    expected: usize,
    gather_until: Mono,
}

impl Queue {
    /// Queues a request if it is the next of its write channel, which is `applied` this far.
    pub(crate) fn accept(
        &mut self,
        forward: ForwardedWrite,
        applied: u64,
        now: Mono,
        excused: Excused,
    ) -> Acceptance {
        let is_full = self.waiting.len() >= MAX_SEQUENCER_QUEUE || self.bytes >= MAX_SEQUENCER_QUEUE_BYTES;
        if let Err(response) = self.accepted.take(&forward.position, applied, is_full) {
            return response;
        }
        let lists_keys = matches!(forward.action, EntryAction::Sequence { lists_keys: true, .. });
        let (request, verdict) = match forward.action {
            EntryAction::Sequence { request, .. } => (*request, None),
            // The coordinator has withdrawn the request, and sends only its number.
            _ => {
                let nothing = CrossShardRequest::Steps { watches: Vec::new(), steps: Vec::new() };
                (nothing, Some(Outcome::Failed(Failure::unknown())))
            }
        };
        let timeout = Duration::from_millis(u64::from(forward.deadline_ms).min(MAX_DEADLINE_MS));
        let bytes = request.weight_bytes();
        // The keys that an earlier request of its batch had written would have no version yet.
        let shows_versions = matches!(&request, CrossShardRequest::Steps { steps, .. }
            if steps.iter().any(|(_, step)| step.described_keys().is_some()));
        let after = |span| Deadline::excusing(MAX_ALLOWANCE, now + span, excused);
        self.bytes += bytes;
        self.waiting.push_back(Queued {
            position: forward.position,
            series: forward.series,
            request_id: HomeRequestId::of(forward.client, &request),
            request,
            lists_keys,
            verdict,
            is_watch_broken: false,
            batch_limit: if shows_versions { 1 } else { MAX_BATCH_REQUESTS },
            execution: Execution::default(),
            arrived: now,
            deadline: after(timeout),
            busy_at: after(longest_wait(&forward.position, forward.series, timeout)),
            bytes,
        });
        Acceptance::Accepted
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// The positions of the requests that wait.
    pub(crate) fn positions(&self) -> impl Iterator<Item = ChannelPosition> {
        self.waiting.iter().map(|queued| queued.position)
    }

    /// Whether the next batch should start.
    pub(crate) fn is_ready(&mut self, now: Mono) -> bool {
        if now >= self.gather_until || self.waiting.len() >= self.expected || self.bytes >= MAX_BATCH_BYTES {
            self.expected = 0;
        }
        self.expected == 0 && !self.is_empty()
    }

    /// When the queue stops waiting for further requests.
    pub(crate) fn next_deadline(&self) -> Option<Mono> {
        (self.expected > 0 && !self.is_empty()).then_some(self.gather_until)
    }

    /// A batch of these requests has committed, and `took` this long.
    pub(crate) fn batch_ended(&mut self, requests: &[Queued], took: Duration, now: Mono) {
        let mut served = requests.len();
        for returned in requests.iter().filter(|queued| queued.is_returned()) {
            self.closed.get_or_insert_default().close(&returned.position, returned.series);
            served -= 1;
        }
        self.expected =
            if self.is_backlogged { 0 } else { MAX_BATCH_REQUESTS.min(served + self.waiting.len()) };
        self.gather_until = now + MAX_GATHER_DELAY.min(took / 2);
    }

    /// Starts no batch before this time.
    pub(crate) fn pause(&mut self, until: Mono) {
        self.expected = usize::MAX;
        self.gather_until = until;
    }

    /// Learns the series that earlier sequencers have closed, and forgets those that have ended.
    pub(crate) fn follow_returns(&mut self, dedup: &DedupTable, planted: Planted) {
        let forgets = planted.is(Planted::NewLeaderForgetsReturns);
        let inherit = || if forgets { ClosedSeries::default() } else { ClosedSeries::of(dedup) };
        self.closed.get_or_insert_with(inherit).prune(dedup);
    }

    /// Takes the requests of the next batch. `screen` may end each of them.
    pub(crate) fn take_batch(
        &mut self,
        now: Mono,
        excused: Excused,
        most_bytes: usize,
        planted: Planted,
        mut screen: impl FnMut(&mut Queued),
    ) -> Vec<Queued> {
        let mut batch = Vec::new();
        let mut live = 0;
        let mut bytes = 0;
        let mut limit = MAX_BATCH_REQUESTS;
        let mut identified = IdentifiedWrites::default();
        let mut home_ids = BTreeSet::new();
        let closed = self.closed.get_or_insert_default();
        while batch.len() < 16 * MAX_BATCH_REQUESTS
            && let Some(next) = self.waiting.front_mut()
        {
            // A second attempt needs the outcome of the first.
            if next.unused_id().is_some_and(|id| !home_ids.insert(id.clone())) {
                break;
            }
            if closed.contains(&next.position, next.series) {
                next.give_back(ReturnReason::Follows);
            } else if self.is_backlogged && now >= next.busy_at.due(excused) {
                next.give_back(ReturnReason::Busy);
            } else if next.is_live() {
                screen(next);
            }
            if next.is_live() && !planted.is(Planted::BatchedWritesShareVersion) {
                match identified.add(&next.request, &batch, live) {
                    Fit::Fits => {}
                    Fit::NextBatch => break,
                    Fit::OwnShard => next.give_back(ReturnReason::Busy),
                }
            }
            if next.is_returned() {
                closed.close(&next.position, next.series);
            }
            if next.is_live() {
                limit = limit.min(next.batch_limit);
                if live > 0 && (live >= limit || bytes + next.bytes > most_bytes) {
                    break;
                }
                live += 1;
                bytes += next.bytes;
            }
            self.bytes -= next.bytes;
            batch.extend(self.waiting.pop_front());
        }
        self.is_backlogged = !self.is_empty();
        batch
    }

    /// Returns requests of the current batch, in order. `is_surplus`: the batch has no room for
    /// them.
    pub(crate) fn put_back(&mut self, requests: Vec<Queued>, is_surplus: bool) {
        self.is_backlogged = is_surplus && (self.is_backlogged || !requests.is_empty());
        for request in requests.into_iter().rev() {
            self.bytes += request.bytes;
            self.waiting.push_front(request);
        }
    }
}

#[cfg(debug_assertions)]
impl Queue {
    /// The requests of the current `batch` precede those that wait.
    pub(crate) fn check_invariants(&self, batch: &[Queued]) {
        let mut order = AcceptedWrites::default();
        for queued in batch.iter().chain(&self.waiting) {
            self.accepted.check_queued(&queued.position, &mut order);
            assert!(queued.batch_limit > 0, "a request fits in no batch");
        }
        let mut closed = ClosedSeries::default();
        for queued in batch {
            assert!(
                !queued.is_live() || !closed.contains(&queued.position, queued.series),
                "a request passes a return"
            );
            if queued.is_returned() {
                closed.close(&queued.position, queued.series);
            }
        }
        let bytes: usize = self.waiting.iter().map(|queued| queued.bytes).sum();
        assert_eq!(self.bytes, bytes, "the sequencer has miscounted its queued bytes");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::hlc::Timestamp;
    use proto::ids::{CoordinatorId, Incarnation};

    const MS: u64 = 1_000_000;

    fn queue_of(count: u64) -> Queue {
        let mut queue = Queue::default();
        for number in 1..=count {
            add(&mut queue, number);
        }
        queue
    }

    fn add(queue: &mut Queue, number: u64) {
        add_to_series(queue, number, number);
    }

    fn add_to_series(queue: &mut Queue, number: u64, first: u64) {
        let coordinator = CoordinatorId(1).to_sequencer();
        let incarnation = Incarnation(1);
        let position =
            ChannelPosition { coordinator, incarnation, number, previous: number - 1, acknowledged: 0 };
        let request = CrossShardRequest::Steps { watches: Vec::new(), steps: Vec::new() };
        let action = EntryAction::Sequence { request: Box::new(request), lists_keys: false };
        let forward = ForwardedWrite {
            position,
            deadline_ms: 2_000,
            series: Series::beginning_at(first),
            session: Timestamp::ZERO,
            client: None,
            action,
            users_revision: 0,
        };
        assert_eq!(queue.accept(forward, 0, Mono(0), Excused::default()), Acceptance::Accepted);
    }

    fn take_at(queue: &mut Queue, ms: u64) -> Vec<Queued> {
        queue.take_batch(Mono(ms * MS), Excused::default(), MAX_BATCH_BYTES, Planted::Nothing, |_| ())
    }

    fn reasons(batch: &[Queued]) -> Vec<Option<ReturnReason>> {
        batch.iter().map(|queued| Some(queued.verdict.as_ref()?.as_return()?.reason)).collect()
    }

    #[test]
    fn only_a_backlog_is_returned_as_busy_and_before_its_deadline() {
        let mut queue = queue_of(3 * MAX_BATCH_REQUESTS as u64);
        let mut batch_at = |ms: u64| reasons(&take_at(&mut queue, ms));
        assert_eq!(batch_at(1_600), [None; MAX_BATCH_REQUESTS], "no batch was full yet");
        assert_eq!(batch_at(1_400), [None; MAX_BATCH_REQUESTS]);
        assert_eq!(batch_at(1_600), [Some(ReturnReason::Busy); MAX_BATCH_REQUESTS]);
    }

    #[test]
    fn a_request_behind_its_own_series_is_returned_early_with_the_rest() {
        let mut queue = Queue { is_backlogged: true, ..Queue::default() };
        for (number, first) in (1..).zip([1, 1, 3, 1, 5]) {
            add_to_series(&mut queue, number, first);
        }
        let expected = [None, Some(ReturnReason::Busy), None, Some(ReturnReason::Follows), None];
        assert_eq!(reasons(&take_at(&mut queue, 600)), expected);
        add_to_series(&mut queue, 6, 1);
        assert_eq!(reasons(&take_at(&mut queue, 0)), [Some(ReturnReason::Follows)]);
    }

    #[test]
    fn the_next_batch_waits_briefly_for_the_clients_of_the_last() {
        let mut queue = queue_of(1);
        queue.batch_ended(queue_of(2).waiting.make_contiguous(), Duration::from_millis(4), Mono(0));
        add(&mut queue, 2);
        assert!(!queue.is_ready(Mono(MS)));
        assert_eq!(queue.next_deadline(), Some(Mono(2 * MS)));
        add(&mut queue, 3);
        assert!(queue.is_ready(Mono(MS)));
        queue.batch_ended(queue_of(9).waiting.make_contiguous(), Duration::from_millis(4), Mono(0));
        assert!(queue.is_ready(Mono(2 * MS)));
    }

    #[test]
    fn a_request_that_needs_its_own_batch_gets_one_in_its_turn() {
        let mut queue = queue_of(4);
        queue.waiting[2].batch_limit = 1;
        let numbers =
            |batch: Vec<Queued>| batch.iter().map(|queued| queued.position.number).collect::<Vec<_>>();
        assert_eq!([(); 3].map(|()| numbers(take_at(&mut queue, 0))), [vec![1, 2], vec![3], vec![4]]);
    }
}
