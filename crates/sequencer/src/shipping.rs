//! Ships a run's calls to the leaders of large values, and keeps their answers for the next run.
//! `key_source` is the other side, and `loader` matches the answers with the calls.
//!
//! A round trip costs its key and its shard the size of a small value, its own bytes, and a byte
//! for every four work units that it makes the sequencer repeat (`charges`).
//!
//! Invariant: an answer replaces the previous one whole, so all its results are from one version.

use crate::SequencerContext;
use crate::charges::Charges;
use crate::copies::{Copies, CopySource, KeyCopy};
use crate::limits::MAX_BATCH_BYTES;
use bytes::Bytes;
use instruments::marks::{Mark, reached};
use maps::SmallMap;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, NodeId, Term};
use proto::log::batch::BatchId;
use proto::peer::sequencer::{BatchMessage, FetchedItem};
use proto::peer::shipped::{Answer, Answers, Call, CallResult, Calls, CallsWanted};
use std::collections::BTreeMap;
use storage::state::decode_item;
use worker::network::ResendTimer;

const UNITS_PER_BYTE: u64 = 4;

/// A key in a shard, or the whole shard.
pub(crate) type Target = (GroupId, Option<Bytes>);

/// The newest answer for a target.
#[derive(Debug)]
pub(crate) struct Answered {
    pub(crate) version: Timestamp,
    pub(crate) bytes: u64,
    /// The time at which the calls have run.
    pub(crate) time: Timestamp,
    pub(crate) calls: Vec<Call>,
    /// For the first of them.
    pub(crate) results: Vec<CallResult>,
    /// Whether the next one cannot be shipped.
    pub(crate) needs_copy: bool,
}

/// The request to one shard.
#[derive(Debug)]
struct Request {
    wanted: Box<CallsWanted>,
    bytes: usize,
    /// The cost of the round trip, without its bytes.
    base_cost: u64,
    sent_to: Option<(Term, NodeId)>,
    timer: ResendTimer,
}

/// The shipped calls of one batch.
#[derive(Debug, Default)]
pub(crate) struct Shipping {
    answers: BTreeMap<Target, Answered>,
    requests: SmallMap<GroupId, Request>,
    /// The number of requests so far.
    count: u32,
    /// For each shard, the cost of its round trips, and its size.
    shard_costs: SmallMap<GroupId, (u64, u64)>,
    has_results: bool,
    /// Whether two answers for a key have had different versions.
    has_changed: bool,
}

/// What the calls of one run have in common.
#[derive(Clone, Copy)]
pub(crate) struct Trip {
    pub(crate) batch: BatchId,
    pub(crate) time: Timestamp,
    /// The work units of that run, which is void.
    pub(crate) units: u64,
    pub(crate) small_value_bytes: usize,
}

impl Shipping {
    pub(crate) fn answer(&self, target: &Target) -> Option<&Answered> {
        self.answers.get(target)
    }

    pub(crate) fn forget(&mut self, target: &Target) {
        self.answers.remove(target);
    }

    pub(crate) fn forget_all(&mut self) {
        self.answers.clear();
    }

    /// Whether any answer depends on the batch's time.
    pub(crate) fn has_results(&self) -> bool {
        self.has_results
    }

    /// Whether a key has changed between two answers, since the last call.
    pub(crate) fn take_change(&mut self) -> bool {
        std::mem::take(&mut self.has_changed)
    }

    /// The key with the largest value, and its size.
    pub(crate) fn largest(&self) -> Option<(&Bytes, usize)> {
        let sizes = self.answers.iter().filter_map(|((_, key), it)| Some((key.as_ref()?, it.bytes as usize)));
        sizes.max_by_key(|(_, bytes)| *bytes)
    }

    /// Whether the round trips to a shard have cost more than its copy would.
    pub(crate) fn is_shard_cheaper(&self, group: GroupId) -> bool {
        self.shard_costs.get(&group).is_some_and(|(cost, size)| cost > size)
    }

    pub(crate) fn awaited_shards(&self) -> impl Iterator<Item = GroupId> {
        self.requests.keys().copied()
    }

    pub(crate) fn cancel(&mut self) {
        self.requests.clear();
    }

    /// Adds calls to the next request to a shard. If it is full, the next run asks for them again.
    pub(crate) fn want(&mut self, group: GroupId, since: Timestamp, calls: Calls, trip: Trip) {
        let request = self.requests.entry(group).or_insert_with(|| {
            self.count += 1;
            let wanted = CallsWanted {
                batch: trip.batch,
                number: self.count,
                since,
                time: trip.time,
                targets: Vec::new(),
            };
            let base_cost = trip.small_value_bytes as u64 + trip.units / UNITS_PER_BYTE;
            Request {
                wanted: Box::new(wanted),
                bytes: 0,
                base_cost,
                sent_to: None,
                timer: ResendTimer::default(),
            }
        });
        if request.bytes < MAX_BATCH_BYTES {
            request.bytes += calls.weight_bytes();
            request.wanted.targets.push(calls);
        }
    }

    /// Sends the requests that are due. Returns whether all have been answered, and whether it has
    /// sent any.
    pub(crate) fn poll(&mut self, ctx: &mut SequencerContext<'_>) -> (bool, bool) {
        let mut has_sent = false;
        for (&group, request) in &mut self.requests {
            let leader = ctx.routing.group_leader(group);
            if request.timer.is_due(ctx.now.mono) || request.sent_to != leader {
                request.timer.start(
                    ctx.now.mono,
                    ctx.outbox.round_trips().request_timeout(leader.unwrap_or_default().1),
                );
                request.sent_to = leader;
                has_sent = true;
                ctx.stats.shipped_bytes += request.bytes as u64;
                ctx.send_to_leader(group, BatchMessage::CallsWanted(request.wanted.clone()));
            }
        }
        (self.requests.is_empty(), has_sent)
    }

    /// Handles a shard's reply. Returns whether it was missing.
    pub(crate) fn receive(&mut self, reply: Answers, copies: &mut Copies, charges: &mut Charges) -> bool {
        let Answers { shard: group, batch, number, as_of, previous, shard_bytes, answers } = reply;
        let is_awaited = |it: &Request| (it.wanted.batch, it.wanted.number) == (batch, number);
        if !self.requests.get(&group).is_some_and(is_awaited) || answers.is_empty() {
            return false;
        }
        let Some(Request { wanted, bytes, base_cost, .. }) = self.requests.remove(&group) else {
            return false;
        };
        charges.resolve(group, previous);
        let (shard_cost, size) = self.shard_costs.entry(group).or_default();
        *size = shard_bytes;
        *shard_cost += base_cost + (bytes + answers.iter().map(Answer::weight_bytes).sum::<usize>()) as u64;
        for (target, answer) in wanted.targets.into_iter().zip(answers) {
            let cost = base_cost + (target.weight_bytes() + answer.weight_bytes()) as u64;
            let Calls { key, calls, .. } = target;
            match (answer, key) {
                (Answer::Copy(fetched), Some(key)) => {
                    let item = match fetched {
                        FetchedItem::Absent => None,
                        FetchedItem::Encoded(bytes) if let Ok(item) = decode_item(&bytes) => Some(item),
                        _ => continue,
                    };
                    reached(Mark::CopiesFetched);
                    charges.remove(&key);
                    copies.put(key, group, KeyCopy::new(item, CopySource::Replica(as_of)));
                }
                (Answer::Copy(_), None) => {}
                (Answer::Results { version, bytes, results, needs_copy }, key) => {
                    if let Some(key) = &key {
                        charges.add(key, version, bytes, if calls.is_empty() { 0 } else { cost });
                    }
                    self.has_results |= !calls.is_empty();
                    let answered = Answered { version, bytes, time: wanted.time, calls, results, needs_copy };
                    let before = self.answers.insert((group, key), answered);
                    self.has_changed |=
                        before.is_some_and(|before| before.version != version && !before.calls.is_empty());
                }
            }
        }
        true
    }
}
