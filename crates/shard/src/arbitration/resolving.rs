//! Resolves a tentative write that the log has committed.
//!
//! Order is checked first: each origin's writes are resolved once, in order, and after all writes
//! of the shard that the origin held. Then the first attempt with a request ID consumes that ID,
//! whatever its verdict. `resolver` decides the rest. Whatever does not take effect is recorded.

use super::Verdict;
use super::conflicts::Conflict;
use super::copies::{self, Forecast, Supply};
use super::resolver::{Context, Resolution, Scene, rule};
use super::retries::FirstAttempt;
use crate::dedup::IdState;
use crate::{Committed, ShardMachine};
use datatypes::Report;
use datatypes::reply_limits::ReplyLimits;
use instruments::Planted;
use instruments::marks::{Mark, reached};
use proto::hlc::Timestamp;
use proto::log::entry::ClientRequestId;
use proto::log::lifetime::{Lifetime, Supplied};
use proto::log::tentative::{Dot, Operation, SupersedeReason};
use proto::ops::single_key;
use proto::request::conflict_record::{ConflictRecord, Loss};
use proto::request::outcome::{Certificate, Outcome};
use proto::values::reply::Reply;
use storage::state::decode_logged_item;

/// What a write's request ID says about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Attempt {
    /// It is the first attempt, or it has no ID.
    First,
    /// Only under legacy rules: the table cannot store its ID. The origin has already acknowledged
    /// the write, so it is applied anyway.
    Untracked,
    /// Another attempt came first.
    Duplicate,
    /// The shard cannot tell its ID from one that was used. It is superseded, so that a false match
    /// appears in the conflict log.
    ProbablyDuplicate,
    /// A different write came first with its ID. It is superseded.
    Reused,
}

impl Attempt {
    fn is_duplicate(self) -> bool {
        matches!(self, Attempt::Duplicate | Attempt::ProbablyDuplicate | Attempt::Reused)
    }
}

/// Whether another attempt has used the request ID of a write that this state has not resolved.
pub fn is_duplicate<'a>(committed: impl Into<Committed<'a>>, operation: &Operation) -> bool {
    attempt_at(committed.into(), operation).is_duplicate()
}

pub(super) fn attempt_of(shard: &ShardMachine, operation: &Operation) -> Attempt {
    let Some(id) = &operation.client else { return Attempt::First };
    if operation.details.is_repeat {
        return Attempt::Duplicate;
    }
    match shard.dedup.ids.state_of(id) {
        IdState::Replied(_) | IdState::Applied => Attempt::Duplicate,
        IdState::Reused if shard.arbitration.planted.is(Planted::ReusedIdTakenForRetry) => Attempt::Duplicate,
        IdState::Reused => Attempt::Reused,
        IdState::New if shard.arbitration.has_legacy_bookkeeping() => Attempt::First,
        _ if shard.arbitration.has_legacy_bookkeeping() => Attempt::Untracked,
        state => {
            let may_be_used = shard.filters.may_be_used(operation, id).unwrap_or(state != IdState::New);
            if !may_be_used {
                Attempt::First
            } else if shard.filters.is_used(operation, id) {
                Attempt::Duplicate
            } else {
                Attempt::ProbablyDuplicate
            }
        }
    }
}

/// Which attempt of its request a write is, as of the time of `committed`, which may be earlier
/// than that of the shard.
pub(super) fn attempt_at(committed: Committed<'_>, operation: &Operation) -> Attempt {
    let is_repeat = operation.details.is_repeat;
    match (&operation.client, committed.shard.earlier_versions()) {
        (Some(id), Some(versions)) if !is_repeat && versions.consumed_after(id, committed.time) => {
            Attempt::First
        }
        _ => attempt_of(committed.shard, operation),
    }
}

/// When the log has applied the request with this ID, if the shard still knows that.
pub fn attempt_time(shard: &ShardMachine, id: &ClientRequestId) -> Option<Timestamp> {
    match shard.dedup.ids.state_of(id) {
        IdState::Replied(Outcome::Done { certificate, .. }) => Some(certificate.as_of),
        IdState::Replied(Outcome::Failed(_)) | IdState::Reused => None,
        _ => shard.filters.attempt_time(id),
    }
}

/// The attempt that the log has applied instead of this retry, unless the retry's origin had seen
/// it.
pub(super) fn unseen_attempt(shard: &ShardMachine, retry: &Operation) -> Option<FirstAttempt> {
    let at = attempt_time(shard, retry.client.as_ref()?)?;
    (retry.seen < at).then_some(FirstAttempt::Resolved(at))
}

/// Whether resolving this write would consume its request ID.
pub(crate) fn is_first_attempt(shard: &ShardMachine, operation: &Operation) -> bool {
    attempt_of(shard, operation) == Attempt::First
}

/// What the log would do with a write that has this lifetime, if it came next, at this time.
pub fn forecast(shard: &ShardMachine, at: Timestamp, operation: &Operation, lifetime: Lifetime) -> Forecast {
    match attempt_of(shard, operation) {
        Attempt::Duplicate | Attempt::ProbablyDuplicate | Attempt::Reused => Forecast::NoEffect,
        _ => copies::forecast(&shard.state, &shard.arbitration, &shard.filters, at, operation, lifetime),
    }
}

/// As the reply for a retry, this stands for the key's string. So the write that GETEX logs need
/// not contain the value.
pub const REPLY_IS_VALUE: Reply = Reply::NilArray;

/// The reply that a write's origin has given for a retry, if it has given one.
fn given_reply(shard: &ShardMachine, operation: &Operation) -> Option<Reply> {
    let reply = operation.details.reply.as_ref()?;
    if *reply != REPLY_IS_VALUE {
        return Some(reply.clone());
    }
    let text = shard.state.get(single_key(&operation.write)?).and_then(|item| item.value.text());
    Some(
        text.and_then(|text| text.to_bytes(ReplyLimits::of(&shard.state).old_string))
            .map_or(Reply::Nil, Reply::Bulk),
    )
}

/// Resolves a tentative write that was committed at this timestamp.
pub(crate) fn resolve(
    shard: &mut ShardMachine,
    at: Timestamp,
    operation: &Operation,
    report: &mut Report,
) -> Verdict {
    let origin = operation.dot.origin;
    let arbitration = &shard.arbitration;
    let mark = arbitration.resolved_number(origin);
    if operation.dot.number <= mark {
        return Verdict::Repeated;
    }
    let follows = operation.predecessor == mark || arbitration.planted.is(Planted::PredecessorNotChecked);
    let lacks = |held: Dot| held.origin != origin && held.number > arbitration.resolved_number(held.origin);

    if !follows || operation.held.iter().any(lacks) || arbitration.is_legacy_for(operation) {
        return Verdict::TooEarly;
    }
    let attempt = attempt_of(shard, operation);
    if attempt.is_duplicate() {
        shard.followed.note_duplicate(operation.dot);
    }
    let resolution = match attempt {
        Attempt::Duplicate => {
            reached(Mark::NumberedBefore);
            if let Some((key, first)) = single_key(&operation.write).zip(unseen_attempt(shard, operation)) {
                shard.arbitration.note_retry(&shard.state, key, first, operation.dot);
            }
            Resolution::without_effect(
                Verdict::Applied,
                Loss::Duplicate(operation.writes().cloned().collect()),
            )
        }
        Attempt::ProbablyDuplicate => {
            reached(Mark::IdFilterSupersedes);
            Resolution::superseded(operation.writes(), SupersedeReason::Floor(at))
        }
        Attempt::Reused => Resolution::superseded(operation.writes(), SupersedeReason::ReusedId),
        Attempt::First | Attempt::Untracked => {
            let scene = Scene {
                state: &mut shard.state,
                arbitration: &mut shard.arbitration,
                filters: &shard.filters,
            };
            rule(
                scene,
                Context::Log(at),
                operation,
                operation.lifetime(),
                &mut || attached_copy(operation),
                report,
            )
        }
    };
    let Resolution { verdict, reply, version, losses, .. } = resolution;
    if verdict == Verdict::LacksCopy {
        reached(Mark::EntryLacksCopy);
        return verdict;
    }
    shard.arbitration.resolved.add(operation.dot);
    for loss in losses {
        record(shard, at, operation, loss);
    }
    if let (Attempt::First, Some(id)) = (attempt, &operation.client) {
        let has_reply = matches!(verdict, Verdict::Applied | Verdict::Superseded(SupersedeReason::Rejected));
        let reply = match given_reply(shard, operation) {
            Some(given) if verdict == Verdict::Applied => given,
            _ => reply,
        };
        let certificate = Certificate { version, as_of: at, ..Certificate::default() };
        if has_reply {
            shard.dedup.ids.remember(id, Outcome::Done { reply, certificate }, at);
            shard.independent_replies.record(at, false);
        } else {
            shard.dedup.ids.consume(id, at);
        }
    }
    verdict
}

/// The copy that a write has in the log.
pub fn attached_copy(operation: &Operation) -> Supply {
    match &operation.details.copy {
        None => Supply::Missing,
        Some(Supplied::Nothing) => Supply::Nothing,
        Some(Supplied::Value(copy)) => {
            decode_logged_item(&copy.item).map_or(Supply::Nothing, |item| Supply::Value(copy.with_item(item)))
        }
    }
}

/// Records a loss for the conflict file, and a superseded write also in the conflict log.
fn record(shard: &mut ShardMachine, at: Timestamp, operation: &Operation, loss: Loss) {
    let Some(key) = single_key(&operation.write) else { return };
    if let Loss::Superseded(lost, why) = &loss {
        shard.arbitration.superseded = shard.arbitration.superseded.saturating_add(1);
        let scale = shard.limit_scale();
        shard.arbitration.conflicts.note(Conflict::new(key, lost, operation, *why, at), scale);
    }
    if !shard.arbitration.planted.is(Planted::LossNotRecorded) {
        shard.tally.conflict_records.push(ConflictRecord::new(key, operation, at, loss));
    }
}
