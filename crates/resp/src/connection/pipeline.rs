//! The commands in flight on one connection, in arrival order. Replies are sent in that order,
//! whenever they complete.
//!
//! Commands are numbered from 1; the number is the request ID. The window of commands in flight
//! grows as replies arrive and shrinks when replies are large. The expected replies therefore total
//! about `MAX_CONNECTION_EXPECTED_BYTES` at most, in addition to those that the client has not
//! read. Replies that are known to be small do not count toward the window, so a new connection's
//! writes need not wait for it to grow.

use super::replies::{ReplyShape, reply_to};
use super::reply_buffer::{BY_REFERENCE_BYTES, ReplyBuffer};
use crate::budgets::ReplyBudget;
use crate::calls::InnerCalls;
use crate::commands::functions::Listing;
use crate::commands::{dump_restore, node_scope};
use crate::limits::{MAX_CONNECTION_EXPECTED_BYTES, MAX_PIPELINE_DEPTH, MAX_REPLY_BYTES};
use crate::state::slow_log::Spent;
use bytes::{Buf, Bytes, BytesMut};
use observe::metrics::OutcomeClass;
use proto::acl::Rights;
use proto::commands::{Meta, Row, table};
use proto::ids::{NodeId, RequestId, Slot};
use proto::limits::{MAX_ARGUMENT_BYTES, MAX_SMALL_BYTES};
use proto::request::error::{ErrorKind, Failure};
use proto::request::level::Level;
use proto::request::outcome::{Achieved, Outcome};
use proto::request::timing::{Execution, WaitCause};
use proto::resp::{Version, encode};
use proto::time::Mono;
use proto::values::database::Database;
use proto::values::reply::Reply;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// Small, because a connection's reply size is unknown until the first reply.
const FIRST_WINDOW: usize = 4;

/// One command in flight.
#[derive(Debug)]
pub(crate) struct Pending {
    /// The connection's protocol version when the command arrived.
    pub version: Version,
    /// The reply format.
    pub shape: ReplyShape,
    /// The reply is suppressed (CLIENT REPLY OFF or SKIP).
    pub is_silent: bool,
    /// The size of the reply does not depend on stored data.
    pub has_small_reply: bool,
    /// The command's length on the wire.
    pub request_bytes: usize,
    /// When it arrived.
    pub started: Mono,
    /// When it was submitted.
    pub begun: Mono,
    /// The row of the command table.
    pub row: usize,
    /// The strongest level that it asked for.
    pub level: Level,
    /// The command's arguments, if the slow log may need them.
    pub words: Vec<Bytes>,
    /// How the core's reply is converted for the client.
    pub transform: ReplyTransform,
    /// The connection's database when the command arrived.
    pub database: Database,
    pub inner: Option<Box<InnerCalls>>,
    answer: Option<Answer>,
    answered: Mono,
    /// The bytes of `Pipeline::encoded` that follow its reply.
    trailing_bytes: usize,
    /// For EXEC, the bytes of the commands in its transaction.
    queued_bytes: u32,
    /// The bytes of its reply that count in `ReplyBudget`.
    large_bytes: u32,
}

/// Converts the core's reply to the one that the client receives. Errors pass through.
#[derive(Debug, Default)]
pub(crate) enum ReplyTransform {
    /// No conversion.
    #[default]
    Unchanged,
    /// A string is a listing that the replica has encoded (`proto::ops::Listing`).
    Encoded,
    /// Returns this reply instead.
    Replace(Reply),
    /// Builds the reply of EXEC. Both lists have positions in that reply.
    Transaction {
        /// The frontend's own replies.
        own: Vec<(usize, Reply)>,
        /// The conversions of the core's replies.
        transforms: Vec<(usize, ReplyTransform)>,
    },
    /// Adds the node that accepted the writes to the reply of WAIT.
    WaitAof,
    /// Encodes the value as a DUMP payload.
    Dumped,
    /// Reduces a transaction's reply to that of RESTORE.
    Restored,
    /// Returns this error, or `BUSYKEY` if the key exists.
    ErrorUnlessExists(Reply),
    /// Builds the reply of FUNCTION LIST, STATS or DUMP from all libraries.
    Listing(Listing, scripts::CpuClock),
    /// SCRIPT EXISTS: 1 for each script that is cached here (`true`) or was found, else 0.
    ScriptExists(Vec<bool>),
    /// Ends a SCAN after this slot.
    ScanUntil(Slot),
    /// Removes the keys that the user may not read.
    HideKeys(Box<HiddenKeys>),
}

/// The listings of keys in a reply to a user with restrictions.
#[derive(Debug)]
pub(crate) struct HiddenKeys {
    pub rights: Arc<Rights>,
    /// Each listing's position in the reply of EXEC, if it is part of one, its command and its
    /// database.
    pub listings: Vec<(Option<usize>, &'static Row, Database)>,
    /// The conversion that comes before.
    pub first: ReplyTransform,
}

impl HiddenKeys {
    fn apply(self, reply: Reply) -> Reply {
        let mut reply = self.first.apply(reply);
        for (position, row, database) in self.listings {
            let listing = match (position, &mut reply) {
                (Some(at), Reply::Array(replies)) => replies.get_mut(at),
                (Some(_), _) => None,
                (None, whole) => Some(whole),
            };
            if let Some(listing) = listing {
                self.rights.hide_keys(row, database, listing);
            }
        }
        reply
    }
}

impl ReplyTransform {
    pub(crate) fn apply(self, reply: Reply) -> Reply {
        match (self, reply) {
            (ReplyTransform::Dumped, reply) => shard::dump::dumped(reply),
            (_, reply) if reply.is_error() => reply,
            (ReplyTransform::Replace(reply), _) => reply,
            (ReplyTransform::WaitAof, others) => Reply::Array(vec![Reply::Int(1), others]),
            (ReplyTransform::HideKeys(hidden), reply) => hidden.apply(reply),
            (ReplyTransform::Transaction { own, transforms }, Reply::Array(mut replies)) => {
                for (at, reply) in own {
                    replies.insert(at, reply);
                }
                for (at, transform) in transforms {
                    replies[at] = transform.apply(std::mem::replace(&mut replies[at], Reply::Nil));
                }
                Reply::Array(replies)
            }
            (ReplyTransform::Listing(listing, clock), reply) => listing.of(reply, clock),
            (ReplyTransform::ScanUntil(last), Reply::Array(page)) => node_scope::end_scan(page, last),
            (ReplyTransform::Restored, reply) => dump_restore::restored(reply),
            (ReplyTransform::ErrorUnlessExists(rejection), found) => {
                dump_restore::invalid_payload_reply(rejection, &found)
            }
            (ReplyTransform::ScriptExists(known), Reply::Array(found)) => {
                let is_there = |(known, found): (bool, Reply)| known || found != Reply::Nil;
                Reply::Array(
                    known.into_iter().zip(found).map(|both| Reply::Int(is_there(both).into())).collect(),
                )
            }
            (_, reply) => reply,
        }
    }
}

#[derive(Debug)]
enum Answer {
    Reply(Reply),
    Outcome { outcome: Outcome, achieved: Achieved },
}

impl Pending {
    /// A command that awaits the core's reply.
    pub(crate) fn new(
        version: Version,
        shape: ReplyShape,
        row: usize,
        request_bytes: usize,
        started: Mono,
    ) -> Pending {
        Pending {
            version,
            shape,
            is_silent: false,
            has_small_reply: false,
            request_bytes,
            started,
            begun: started,
            row,
            level: Level::default(),
            words: Vec::new(),
            transform: ReplyTransform::Unchanged,
            database: Database::MAIN,
            inner: None,
            answer: None,
            answered: started,
            trailing_bytes: 0,
            queued_bytes: 0,
            large_bytes: 0,
        }
    }
}

/// A reply that was removed from the pipeline.
#[derive(Debug)]
pub(crate) enum Popped {
    /// A reply from the core was written to the buffer.
    Answered(Answered),
    /// A reply that the frontend produced was written to the buffer.
    Local,
}

/// A command that the core has completed.
#[derive(Debug)]
pub(crate) struct Answered {
    pub row: usize,
    /// More than one for a series of like reads in a burst. `execution` is then their sum, and the
    /// other fields describe the first.
    pub count: u32,
    pub words: Vec<Bytes>,
    pub database: Database,
    /// The length of the command and its reply.
    pub bytes: usize,
    /// When it arrived, was submitted, and completed. The reply may have waited since.
    pub started: Mono,
    pub begun: Mono,
    pub completed: Mono,
    pub execution: Execution,
    pub waited_for: WaitCause,
    pub class: OutcomeClass,
    /// The level achieved, if it was served from the state, and by which node.
    pub level: Option<Level>,
    pub served_by: NodeId,
    /// Otherwise the level that it asked for, and why it failed.
    pub failure: Option<(Level, ErrorKind)>,
    /// The commands within it, and its reply without metadata.
    pub inner: Option<(Box<InnerCalls>, Reply)>,
}

impl Answered {
    /// How it has spent its time. Commands queue before their submission if the worker is
    /// overloaded.
    #[inline]
    pub(crate) fn spent(&self) -> Spent {
        let was_queued = self.begun - self.started > self.completed - self.begun;
        let cause = if was_queued { WaitCause::Worker } else { self.waited_for };
        // The arguments of blocking commands are not kept, and their wait does not count.
        let total = if self.words.is_empty() { Duration::ZERO } else { self.completed - self.started };
        Spent::of(total, self.execution.duration(), cause)
    }
}

/// All commands in flight of one connection.
#[derive(Debug)]
pub(crate) struct Pipeline {
    waiting: VecDeque<Pending>,
    first: u64,
    /// Commands that the core has not completed.
    pub in_flight: usize,
    /// Request bytes of the commands in flight.
    pub request_bytes: usize,
    /// Bytes of completed replies that wait for an earlier one.
    pub held_reply_bytes: usize,
    /// The part of them that counts in `budget`.
    held_large_bytes: usize,
    budget: ReplyBudget,
    /// When its commands last waited in the input buffer for replicas to catch up.
    pub lagged: Range<Mono>,
    /// The arrival time of the command whose reply was written last.
    last_started: Option<Mono>,
    /// The commands in `waiting` whose replies may be large, and their limit.
    in_window: usize,
    window: usize,
    usual_reply_bytes: usize,
    /// The replies to reads in bursts that wait for an earlier reply. They count as held.
    encoded: BytesMut,
}

impl Pipeline {
    pub(crate) fn new(budget: ReplyBudget) -> Pipeline {
        Pipeline {
            waiting: VecDeque::new(),
            first: 1,
            in_flight: 0,
            request_bytes: 0,
            held_reply_bytes: 0,
            held_large_bytes: 0,
            budget,
            lagged: Range::default(),
            last_started: None,
            in_window: 0,
            window: FIRST_WINDOW,
            usual_reply_bytes: 0,
            encoded: BytesMut::new(),
        }
    }

    pub(super) fn budget(&self) -> &ReplyBudget {
        &self.budget
    }

    /// Whether nothing is in flight.
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Whether the next pending command arrived together with the last one that was replied to.
    pub(crate) fn is_mid_batch(&self) -> bool {
        self.waiting.front().is_some_and(|next| Some(next.started) == self.last_started)
    }

    /// Whether all pending replies are small. That holds for most writes, but for no script,
    /// blocking command or read of a value.
    pub(crate) fn has_only_small_replies(&self) -> bool {
        self.in_window == 0
    }

    /// If so, its commands in flight beyond the first. They delay the next wave of admission.
    pub(crate) fn in_wave(&self) -> usize {
        if self.has_only_small_replies() { self.in_flight.saturating_sub(1) } else { 0 }
    }

    /// The command whose reply is sent next, with the protocol version of that reply.
    pub(crate) fn first(&self) -> Option<(RequestId, Version)> {
        self.waiting.front().map(|pending| (RequestId(self.first), pending.version))
    }

    /// The command whose reply is sent next, if it is long enough to have a large value.
    pub(crate) fn first_if_large(&self) -> Option<RequestId> {
        let first = self.waiting.front()?;
        (first.request_bytes + first.queued_bytes as usize > MAX_ARGUMENT_BYTES)
            .then_some(RequestId(self.first))
    }

    /// The part of `held_reply_bytes` that counts in `ReplyBudget`.
    pub(crate) fn held_large_bytes(&self) -> usize {
        self.held_large_bytes
    }

    /// Counts the commands of a transaction until its EXEC, the last command pushed, has its reply.
    pub(crate) fn count_queued(&mut self, bytes: usize) {
        if let Some(pending) = self.waiting.back_mut() {
            pending.queued_bytes = bytes as u32;
            self.request_bytes += bytes;
        }
    }

    /// Whether another command may start.
    pub(crate) fn has_room(&self) -> bool {
        let expected = self.held_reply_bytes + self.waiting.len() * self.usual_reply_bytes;
        self.waiting.is_empty()
            || self.in_window < self.window
                && self.waiting.len() < MAX_PIPELINE_DEPTH
                && expected < MAX_CONNECTION_EXPECTED_BYTES
    }

    /// Appends a command that awaits the core's reply, and returns its request ID.
    pub(crate) fn push(&mut self, pending: Pending) -> RequestId {
        self.request_bytes += pending.request_bytes;
        self.in_flight += 1;
        self.in_window += usize::from(!pending.has_small_reply);
        self.waiting.push_back(pending);
        RequestId(self.first + self.waiting.len() as u64 - 1)
    }

    /// The request ID of the next command.
    pub(crate) fn next_request(&self) -> RequestId {
        RequestId(self.first + self.waiting.len() as u64)
    }

    /// Keeps the arguments of the last command pushed.
    pub(crate) fn keep_arguments(&mut self, words: Vec<Bytes>) {
        if let Some(pending) = self.waiting.back_mut().filter(|pending| pending.words.is_empty()) {
            pending.words = words;
        }
    }

    /// The commands within this request.
    pub(crate) fn inner_calls(&mut self, request: RequestId) -> Option<&mut InnerCalls> {
        Some(self.waiting.get_mut(request.0.checked_sub(self.first)? as usize)?.inner.get_or_insert_default())
    }

    /// Those of the last request before this one that has any.
    pub(crate) fn inner_calls_before(&mut self, request: RequestId) -> Option<&mut InnerCalls> {
        self.waiting
            .range_mut(..(request.0 - self.first) as usize)
            .rev()
            .find_map(|pending| pending.inner.as_deref_mut())
    }

    /// Suppresses the reply to this request.
    pub(crate) fn silence(&mut self, request: RequestId) {
        let at = request.0.checked_sub(self.first);
        if let Some(pending) = at.and_then(|at| self.waiting.get_mut(at as usize)) {
            pending.is_silent = true;
        }
    }

    /// Appends a reply that the frontend produced.
    pub(crate) fn push_reply(&mut self, reply: Reply, version: Version, started: Mono) {
        self.held_reply_bytes += reply.weight_bytes();
        let mut pending = Pending::new(version, ReplyShape::default(), 0, 0, started);
        pending.answer = Some(Answer::Reply(reply));
        pending.has_small_reply = true; // `held_reply_bytes` has its size
        self.waiting.push_back(pending);
    }

    /// Appends the reply to a command that was never in flight: to `out`, unless it must wait for
    /// an earlier one. Returns its length, or about that for a large reply that waits.
    #[inline]
    pub(crate) fn push_finished(
        &mut self,
        mut reply: Reply,
        is_encoded: bool,
        version: Version,
        started: Mono,
        out: &mut ReplyBuffer,
    ) -> usize {
        let (weight, large_bytes) = admit(&mut reply, &self.budget, || true).unwrap_or_default();
        match self.waiting.back_mut() {
            None => {
                let before_bytes = out.len_bytes();
                write(&reply, is_encoded, large_bytes > 0, version, out);
                self.last_started = Some(started);
                out.len_bytes() - before_bytes
            }
            Some(last) if weight < BY_REFERENCE_BYTES => {
                let before_bytes = self.encoded.len();
                out.count_error(&reply);
                match &reply {
                    Reply::Bulk(listing) if is_encoded => self.encoded.extend_from_slice(listing),
                    _ => encode(&reply, version, &mut self.encoded),
                }
                let bytes = self.encoded.len() - before_bytes;
                last.trailing_bytes += bytes;
                self.held_reply_bytes += bytes;
                bytes
            }
            Some(_) => {
                self.push_reply(reply, version, started);
                self.held_large_bytes += large_bytes;
                if let Some(last) = self.waiting.back_mut() {
                    last.large_bytes = large_bytes as u32;
                    if is_encoded {
                        last.transform = ReplyTransform::Encoded;
                    }
                }
                weight
            }
        }
    }

    /// Removes the push messages queued behind `request`, the only command in flight. Returns
    /// `None` if it is not first or has completed.
    pub(crate) fn take_behind(&mut self, request: RequestId) -> Option<Vec<Reply>> {
        self.waiting.front().filter(|pending| self.first == request.0 && pending.answer.is_none())?;
        let mut messages = Vec::new();
        for pending in self.waiting.drain(1..) {
            self.in_window -= usize::from(!pending.has_small_reply);
            if let Some(Answer::Reply(message)) = pending.answer {
                self.held_reply_bytes -= message.weight_bytes();
                messages.push(message);
            }
        }
        Some(messages)
    }

    /// Changes the protocol version of the reply to `request`, the last command, and of the
    /// messages queued behind it. Keeps only the messages that match the predicate.
    pub(crate) fn revise_from(
        &mut self,
        request: RequestId,
        version: Version,
        mut keeps: impl FnMut(&Reply) -> bool,
    ) {
        for pending in self.waiting.split_off((request.0 - self.first) as usize) {
            match &pending.answer {
                Some(Answer::Reply(message)) if !keeps(message) => {
                    self.held_reply_bytes -= message.weight_bytes();
                }
                _ => self.waiting.push_back(Pending { version, ..pending }),
            }
        }
    }

    /// Stores an outcome. Returns false if no command waits for it.
    pub(crate) fn complete(
        &mut self,
        request: RequestId,
        mut outcome: Outcome,
        achieved: Achieved,
        now: Mono,
    ) -> bool {
        let Some(at) = request.0.checked_sub(self.first) else { return false };
        let Some(pending) = self.waiting.get_mut(at as usize).filter(|pending| pending.answer.is_none())
        else {
            return false;
        };
        if let Outcome::Done { reply, .. } = &mut outcome {
            let only_reads = || table()[pending.row].flags.contains(&"readonly");
            let (weight, large_bytes) = admit(reply, &self.budget, only_reads).unwrap_or_else(|failure| {
                outcome = Outcome::Failed(failure);
                (0, 0)
            });
            pending.large_bytes = large_bytes as u32;
            self.held_large_bytes += large_bytes;
            self.held_reply_bytes += weight;
            // The estimate rises at once with a large reply and decays slowly.
            self.usual_reply_bytes = weight.max(self.usual_reply_bytes - self.usual_reply_bytes / 8);
        }
        self.window = (self.window + 1).min(MAX_PIPELINE_DEPTH);
        pending.answer = Some(Answer::Outcome { outcome, achieved });
        pending.answered = now;
        self.in_flight -= 1;
        true
    }

    /// Moves the next reply to `out` if it is ready.
    pub(crate) fn pop(&mut self, out: &mut ReplyBuffer) -> Option<Popped> {
        let front = self.waiting.front_mut()?;
        let answer = front.answer.take()?;
        let weight = match &answer {
            Answer::Reply(reply) | Answer::Outcome { outcome: Outcome::Done { reply, .. }, .. } => {
                reply.weight_bytes()
            }
            Answer::Outcome { .. } => 0,
        };
        self.held_reply_bytes -= weight;
        self.held_large_bytes -= front.large_bytes as usize;
        let is_encoded = matches!(front.transform, ReplyTransform::Encoded);
        let left = match answer {
            Answer::Reply(reply) => {
                write(&reply, is_encoded, front.large_bytes > 0, front.version, out);
                Popped::Local
            }
            Answer::Outcome { outcome, achieved } => {
                let (level, served_by, failure) = match &outcome {
                    Outcome::Done { certificate, .. } => (Some(achieved.level), certificate.served_by, None),
                    Outcome::Failed(failure) => (None, NodeId::default(), Some((front.level, failure.kind))),
                };
                let execution = outcome.execution();
                let (reply, class) = reply_to(outcome, &achieved, front.shape);
                let is_unchanged = is_encoded || matches!(front.transform, ReplyTransform::Unchanged);
                let mut reply = std::mem::take(&mut front.transform).apply(reply);
                let before_bytes = out.len_bytes();
                // The transform may have built a new value, as it does for DUMP.
                let is_large =
                    front.large_bytes > 0 && (is_unchanged || self.budget.share_in(&mut reply) > 0);
                if !front.is_silent {
                    write(&reply, is_encoded, is_large, front.version, out);
                }
                let inner = front.inner.take().map(|calls| match reply {
                    Reply::Array(mut both) if front.shape.meta != Meta::Off => (calls, both.swap_remove(0)),
                    reply => (calls, reply),
                });
                Popped::Answered(Answered {
                    row: front.row,
                    count: 1,
                    words: std::mem::take(&mut front.words),
                    database: front.database,
                    bytes: front.request_bytes + out.len_bytes() - before_bytes,
                    started: front.started,
                    begun: front.begun,
                    completed: front.answered,
                    execution,
                    waited_for: achieved.waited_for,
                    class,
                    level,
                    served_by,
                    failure,
                    inner,
                })
            }
        };
        if front.trailing_bytes > 0 {
            out.push_encoded(&self.encoded[..front.trailing_bytes]);
            self.held_reply_bytes -= front.trailing_bytes;
            self.encoded.advance(front.trailing_bytes);
            if self.encoded.is_empty() {
                self.encoded = BytesMut::new(); // an idle connection holds no buffer
            }
        }
        self.request_bytes -= front.request_bytes + front.queued_bytes as usize;
        self.in_window -= usize::from(!front.has_small_reply);
        self.last_started = Some(front.started);
        self.first += 1;
        self.waiting.pop_front();
        Some(left)
    }
}

/// Appends a reply. `is_large`: it has values that count in the budget.
#[inline]
fn write(reply: &Reply, is_encoded: bool, is_large: bool, version: Version, out: &mut ReplyBuffer) {
    match reply {
        Reply::Bulk(listing) if is_encoded => out.push_listing(listing),
        _ if is_large => out.push_large(reply, version),
        _ => out.push(reply, version),
    }
}

/// Counts the large values of a reply. Returns its weight, and the part of that in those values.
/// Above the limit, a read gets an error instead, and the outcome of any other command is unknown.
#[inline]
fn admit(
    reply: &mut Reply,
    budget: &ReplyBudget,
    only_reads: impl FnOnce() -> bool,
) -> Result<(usize, usize), Failure> {
    let weight = reply.weight_bytes();
    if weight <= MAX_SMALL_BYTES {
        Ok((weight, 0))
    } else if weight <= MAX_REPLY_BYTES {
        Ok((weight, budget.share_in(reply)))
    } else if only_reads() {
        *reply = Reply::too_large(MAX_REPLY_BYTES);
        Ok((reply.weight_bytes(), 0))
    } else {
        Err(Failure::undeliverable(MAX_REPLY_BYTES))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::request::outcome::Certificate;

    fn done(reply: Reply) -> Outcome {
        Outcome::Done { reply, certificate: Certificate::default() }
    }

    fn push_request(pipeline: &mut Pipeline) -> RequestId {
        pipeline.push(Pending::new(Version::Resp2, ReplyShape::default(), 0, 10, Mono(0)))
    }

    fn text(out: &mut ReplyBuffer) -> String {
        let mut bytes = Vec::new();
        out.write_to(&mut bytes).expect("written");
        String::from_utf8(bytes).expect("text")
    }

    #[test]
    fn replies_are_sent_in_command_order() {
        let mut pipeline = Pipeline::new(ReplyBudget::default());
        let mut out = ReplyBuffer::default();
        let first = push_request(&mut pipeline);
        let second = push_request(&mut pipeline);
        pipeline.push_reply(Reply::Simple("PONG"), Version::Resp2, Mono(0));
        assert!(pipeline.complete(second, done(Reply::Int(2)), Achieved::default(), Mono(9)));
        assert!(pipeline.pop(&mut out).is_none());
        assert_eq!(pipeline.in_flight, 1, "a completed command is not in flight");
        assert!(pipeline.complete(first, done(Reply::Int(1)), Achieved::default(), Mono(9)));
        assert!(
            !pipeline.complete(first, done(Reply::Int(9)), Achieved::default(), Mono(9)),
            "a second outcome is ignored"
        );
        while pipeline.pop(&mut out).is_some() {}
        assert_eq!(text(&mut out), ":1\r\n:2\r\n+PONG\r\n");
        assert!(pipeline.is_empty() && pipeline.request_bytes == 0 && pipeline.held_reply_bytes == 0);
        assert_eq!(pipeline.in_flight, 0);
    }

    #[test]
    fn a_reply_reports_arrival_and_start_times() {
        let mut pipeline = Pipeline::new(ReplyBudget::default());
        let mut out = ReplyBuffer::default();
        let mut pending = Pending::new(Version::Resp2, ReplyShape::default(), 0, 10, Mono(3));
        assert_eq!(pending.begun, Mono(3));
        pending.begun = Mono(8);
        let request = pipeline.push(pending);
        pipeline.complete(request, done(Reply::Int(1)), Achieved::default(), Mono(9));
        let left = pipeline.pop(&mut out);
        std::assert_matches!(left, Some(Popped::Answered(Answered { started: Mono(3), begun: Mono(8), .. })));
    }

    #[test]
    fn a_reply_above_the_limit_of_the_node_is_never_encoded() {
        let mut pipeline = Pipeline::new(ReplyBudget::default());
        let mut out = ReplyBuffer::default();
        let request = push_request(&mut pipeline);
        let values = vec![Reply::bulk(vec![0; 1 << 20]); MAX_REPLY_BYTES >> 20];
        pipeline.complete(request, done(Reply::Array(values)), Achieved::default(), Mono(9));
        pipeline.pop(&mut out);
        assert!(out.len_bytes() < 1_000 && text(&mut out).contains("is larger than"));
        assert_eq!(pipeline.held_reply_bytes, 0);
    }

    #[test]
    fn only_replies_that_may_be_large_count_toward_the_first_window() {
        let fill = |is_small: fn(usize) -> bool| {
            let mut pipeline = Pipeline::new(ReplyBudget::default());
            while pipeline.has_room() {
                let pending = Pending::new(Version::Resp2, ReplyShape::default(), 0, 10, Mono(0));
                pipeline.push(Pending { has_small_reply: is_small(pipeline.in_flight), ..pending });
            }
            pipeline
        };
        assert_eq!(fill(|_| true).in_flight, MAX_PIPELINE_DEPTH);
        assert_eq!(fill(|_| false).in_flight, FIRST_WINDOW);
        let mut mixed = fill(|position| position % 10 != 9);
        assert_eq!(mixed.in_flight, 10 * FIRST_WINDOW);
        for request in 1..=mixed.in_flight as u64 {
            mixed.complete(RequestId(request), done(Reply::OK), Achieved::default(), Mono(9));
            mixed.pop(&mut ReplyBuffer::default());
        }
        assert_eq!(mixed.in_window, 0);
    }

    #[test]
    fn the_window_shrinks_with_budget_and_grows_with_small_ones() {
        let mut pipeline = Pipeline::new(ReplyBudget::default());
        let mut out = ReplyBuffer::default();
        for _ in 0..2 * MAX_PIPELINE_DEPTH {
            let request = push_request(&mut pipeline);
            pipeline.complete(request, done(Reply::OK), Achieved::default(), Mono(9));
            pipeline.pop(&mut out);
        }
        let mut taken = 0;
        while pipeline.has_room() {
            push_request(&mut pipeline);
            taken += 1;
        }
        assert_eq!(taken, MAX_PIPELINE_DEPTH);
        let long = Bytes::from(vec![0; MAX_CONNECTION_EXPECTED_BYTES / 2]);
        let mut fresh = Pipeline::new(ReplyBudget::default());
        let request = push_request(&mut fresh);
        fresh.complete(request, done(Reply::Bulk(long)), Achieved::default(), Mono(9));
        fresh.pop(&mut out);
        assert!(fresh.has_room());
        push_request(&mut fresh);
        push_request(&mut fresh);
        assert!(!fresh.has_room());
    }
}
