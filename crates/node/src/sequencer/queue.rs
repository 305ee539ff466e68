//! The requests that wait for the next batch, in the order of their write channels.
//!
//! A batch is always a prefix of the queue, so the home shard's dedup table records each channel in
//! order. A request that fails or is not executed still uses its number.
//!
//! After a batch, the queue waits briefly for the clients that were just served. Otherwise they
//! would split into two groups that wait for each other's batches.

use crate::coordinator::plain;
use crate::group::channel_order::{Acceptance, AcceptedWrites};
use proto::error::{ErrorKind, Failure};
use proto::limits::{
    MAX_BATCH_BYTES, MAX_BATCH_REQUESTS, MAX_BUSY_MS, MAX_DEADLINE_MS, MAX_SEQUENCER_QUEUE,
    MAX_SEQUENCER_QUEUE_BYTES,
};
use proto::log_entry::{ChannelPosition, EntryAction};
use proto::outcome::Outcome;
use proto::peer::ForwardedWrite;
use proto::reply::Reply;
use proto::sequencer::CrossShardRequest;
use proto::time::Mono;
use std::collections::VecDeque;
use std::time::Duration;

/// The longest time for which the queue waits for further requests.
const MAX_GATHER_DELAY: Duration = Duration::from_millis(4);

const OVERLOADED: &str = "overloaded: cross-shard requests arrive faster than the cluster can execute them; nothing was applied: retry with backoff, or reduce the request rate";

/// A request at the sequencer.
#[derive(Debug)]
pub(super) struct Queued {
    pub(super) position: ChannelPosition,
    pub(super) request: CrossShardRequest,
    /// Whether its reply lists the keys that it wrote.
    pub(super) lists_keys: bool,
    /// Its outcome, if it will not be executed.
    pub(super) verdict: Option<Outcome>,
    /// Whether a shard has reported that a watched key has changed.
    pub(super) is_watch_broken: bool,
    /// The most requests that its batch may execute, itself included.
    pub(super) batch_limit: usize,
    pub(super) deadline: Mono,
    /// From this time on it is rejected if the sequencer is overloaded. The rest of its time is for
    /// the reply.
    shed_at: Mono,
    /// From this time on it is rejected if it delays the rejection of a later request.
    shed_early_at: Mono,
    /// By how much its deadline may still be extended.
    extension_left: Duration,
    bytes: usize,
}

impl Queued {
    /// Whether it is still to be executed.
    pub(super) fn is_live(&self) -> bool {
        self.verdict.is_none()
    }

    /// Ends it without executing it.
    pub(super) fn fail(&mut self, failure: Failure) {
        self.verdict.get_or_insert(Outcome::Failed(failure));
    }

    /// Gives it this reply without executing it.
    pub(super) fn reply(&mut self, reply: Reply) {
        self.verdict.get_or_insert(plain(reply));
    }

    pub(super) fn extend(&mut self, span: Duration) {
        let by = span.min(self.extension_left);
        self.extension_left -= by;
        (self.deadline, self.shed_at) = (self.deadline + by, self.shed_at + by);
        self.shed_early_at = self.shed_early_at + by;
    }
}

/// The requests that wait.
#[derive(Debug, Default)]
pub(super) struct Queue {
    accepted: AcceptedWrites,
    waiting: VecDeque<Queued>,
    bytes: usize,
    /// Whether the last batch had no room for all requests.
    is_backlogged: bool,
    /// The next batch starts when this many requests wait, or at `gather_until`.
    expected: usize,
    gather_until: Mono,
}

impl Queue {
    /// Queues a request if it is the next of its write channel, which is applied up to `mark`.
    pub(super) fn accept(&mut self, forward: ForwardedWrite, mark: u64, now: Mono) -> Acceptance {
        let is_full = self.waiting.len() >= MAX_SEQUENCER_QUEUE || self.bytes >= MAX_SEQUENCER_QUEUE_BYTES;
        if let Err(response) = self.accepted.take(&forward.position, mark, is_full) {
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
        let (timeout, bytes) = (
            Duration::from_millis(u64::from(forward.deadline_ms).min(MAX_DEADLINE_MS)),
            request.weight_bytes(),
        );
        self.bytes += bytes;
        self.waiting.push_back(Queued {
            position: forward.position,
            request,
            lists_keys,
            verdict,
            is_watch_broken: false,
            batch_limit: MAX_BATCH_REQUESTS,
            deadline: now + timeout,
            shed_at: now + timeout * 3 / 4,
            shed_early_at: now + timeout / 4,
            extension_left: Duration::from_millis(MAX_BUSY_MS),
            bytes,
        });
        Acceptance::Accepted
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// The positions of the requests that wait.
    pub(super) fn positions(&self) -> impl Iterator<Item = ChannelPosition> {
        self.waiting.iter().map(|queued| queued.position)
    }

    /// Whether the next batch should start.
    pub(super) fn is_ready(&mut self, now: Mono) -> bool {
        if now >= self.gather_until || self.waiting.len() >= self.expected || self.bytes >= MAX_BATCH_BYTES {
            self.expected = 0;
        }
        self.expected == 0 && !self.is_empty()
    }

    /// When the queue stops waiting for further requests.
    pub(super) fn next_deadline(&self) -> Option<Mono> {
        (self.expected > 0 && !self.is_empty()).then_some(self.gather_until)
    }

    /// A batch of `served` requests has committed, and `took` this long.
    pub(super) fn batch_ended(&mut self, served: usize, took: Duration, now: Mono) {
        self.expected =
            if self.is_backlogged { 0 } else { MAX_BATCH_REQUESTS.min(served + self.waiting.len()) };
        self.gather_until = now + MAX_GATHER_DELAY.min(took / 2);
    }

    /// Starts no batch before this time.
    pub(super) fn pause(&mut self, until: Mono) {
        (self.expected, self.gather_until) = (usize::MAX, until);
    }

    /// Rejects the requests that have waited too long. A rejection is committed in queue order, so
    /// earlier requests with more time left would delay it until the client gets `UNKNOWN`.
    fn shed(&mut self, now: Mono) {
        let mut delays_rejection = false;
        for queued in self.waiting.iter_mut().rev() {
            delays_rejection |= (queued.shed_at..queued.deadline).contains(&now);
            let due = if delays_rejection { queued.shed_early_at } else { queued.shed_at };
            if now >= due && queued.is_live() {
                queued.fail(Failure::new(ErrorKind::Retry, OVERLOADED));
            }
        }
    }

    /// Takes the requests of the next batch.
    pub(super) fn take_batch(&mut self, now: Mono) -> Vec<Queued> {
        if self.is_backlogged {
            self.shed(now);
        }
        let (mut batch, mut live, mut bytes, mut limit) = (Vec::new(), 0, 0, MAX_BATCH_REQUESTS);
        while let Some(next) = self.waiting.front().filter(|_| batch.len() < 16 * MAX_BATCH_REQUESTS) {
            if next.is_live() {
                limit = limit.min(next.batch_limit);
                if live > 0 && (live >= limit || bytes + next.bytes > MAX_BATCH_BYTES) {
                    break;
                }
                (live, bytes) = (live + 1, bytes + next.bytes);
            }
            self.bytes -= next.bytes;
            batch.extend(self.waiting.pop_front());
        }
        self.is_backlogged = !self.is_empty();
        batch
    }

    /// Returns requests of the current batch, in order. `is_surplus`: the batch has no room for
    /// them.
    pub(super) fn put_back(&mut self, requests: Vec<Queued>, is_surplus: bool) {
        self.is_backlogged = is_surplus && (self.is_backlogged || !requests.is_empty());
        for request in requests.into_iter().rev() {
            self.bytes += request.bytes;
            self.waiting.push_front(request);
        }
    }

    pub(super) fn extend_deadlines(&mut self, span: Duration) {
        self.waiting.iter_mut().for_each(|queued| queued.extend(span));
    }
}

#[cfg(debug_assertions)]
impl Queue {
    /// The requests of the current `batch` precede those that wait.
    pub(super) fn check_invariants(&self, batch: &[Queued]) {
        let mut order = AcceptedWrites::default();
        for queued in batch.iter().chain(&self.waiting) {
            self.accepted.check_queued(&queued.position, &mut order);
            assert!(queued.batch_limit > 0, "a request fits in no batch");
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
        (1..=count).for_each(|number| add(&mut queue, number));
        queue
    }

    fn add(queue: &mut Queue, number: u64) {
        add_with_deadline(queue, number, 2_000);
    }

    fn add_with_deadline(queue: &mut Queue, number: u64, deadline_ms: u32) {
        let (coordinator, incarnation) = (CoordinatorId(1).to_sequencer(), Incarnation(1));
        let position =
            ChannelPosition { coordinator, incarnation, number, previous: number - 1, acknowledged: 0 };
        let request = CrossShardRequest::Steps { watches: Vec::new(), steps: Vec::new() };
        let action = EntryAction::Sequence { request: Box::new(request), lists_keys: false };
        let forward = ForwardedWrite {
            position,
            deadline_ms,
            session: Timestamp::ZERO,
            client: None,
            action,
            users_revision: 0,
        };
        assert_eq!(queue.accept(forward, 0, Mono(0)), Acceptance::Accepted);
    }

    #[test]
    fn only_a_backlog_is_rejected_as_overload_and_before_its_deadline() {
        let mut queue = queue_of(3 * MAX_BATCH_REQUESTS as u64);
        assert!(queue.take_batch(Mono(1_600 * MS)).iter().all(Queued::is_live), "no batch was full yet");
        assert!(queue.take_batch(Mono(1_400 * MS)).iter().all(Queued::is_live));
        let late = queue.take_batch(Mono(1_600 * MS));
        assert_eq!(late.len(), MAX_BATCH_REQUESTS);
        let overloaded = Outcome::Failed(Failure::new(ErrorKind::Retry, OVERLOADED));
        assert!(late.iter().all(|queued| queued.verdict.as_ref() == Some(&overloaded)));
    }

    #[test]
    fn a_backlog_is_rejected_early_if_it_delays_a_rejection() {
        let executed = |deadline_ms: u32, now_ms: u64| {
            let mut queue = Queue { is_backlogged: true, ..Queue::default() };
            for (number, deadline_ms) in (1..).zip([60_000, 2_000, deadline_ms, 2_000]) {
                add_with_deadline(&mut queue, number, deadline_ms);
            }
            let live = queue.take_batch(Mono(now_ms * MS)).into_iter().filter(Queued::is_live);
            live.map(|queued| queued.position.number).collect::<Vec<_>>()
        };
        assert_eq!(executed(1_000, 700), [1, 2, 3, 4]);
        assert_eq!(executed(1_000, 800), [1, 4]);
        assert_eq!(executed(1_000, 1_100), [1, 2, 4], "its client no longer waits");
        assert_eq!(executed(100, 80), [1, 2, 4], "a short deadline does not affect other clients");
    }

    #[test]
    fn the_next_batch_waits_briefly_for_the_clients_of_the_last() {
        let mut queue = queue_of(1);
        queue.batch_ended(2, Duration::from_millis(4), Mono(0));
        add(&mut queue, 2);
        assert!(!queue.is_ready(Mono(MS)));
        assert_eq!(queue.next_deadline(), Some(Mono(2 * MS)));
        add(&mut queue, 3);
        assert!(queue.is_ready(Mono(MS)));
        queue.batch_ended(9, Duration::from_millis(4), Mono(0));
        assert!(queue.is_ready(Mono(2 * MS)));
    }

    #[test]
    fn a_request_that_needs_its_own_batch_gets_one_in_its_turn() {
        let mut queue = queue_of(4);
        queue.waiting[2].batch_limit = 1;
        let numbers =
            |batch: Vec<Queued>| batch.iter().map(|queued| queued.position.number).collect::<Vec<_>>();
        assert_eq!([(); 3].map(|()| numbers(queue.take_batch(Mono(0)))), [vec![1, 2], vec![3], vec![4]]);
    }
}
