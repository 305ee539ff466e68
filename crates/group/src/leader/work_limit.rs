//! Applies the work limit (`datatypes::work`) to the writes that a leader proposes.
//!
//! An estimate uses the sizes of values, which earlier writes of the same pipeline or transaction
//! can change. If that could carry a write over the limit, it waits for the entries before it, and
//! a transaction is first run on a copy of the state.

use crate::scripts::{Access, Sandbox};
use datatypes::work;
use proto::limits::MAX_COMMAND_WORK;
use proto::log::batch::LimitFraction;
use proto::log::entry::EntryAction;
use proto::ops::{Step, keys_of_step};
use proto::values::reply::Reply;
use storage::state::ShardState;

/// A write with more work than this waits until all earlier entries are applied. So its estimate
/// uses the state that it will be applied to, and replicas do not apply many such writes in one
/// turn.
pub(crate) const HEAVY: u64 = MAX_COMMAND_WORK / 20;

/// The result of checking a write.
pub(crate) enum Verdict {
    /// It is proposed, and this is its estimated work.
    Propose { work: u64 },
    /// It is proposed as the first entry of a later batch.
    Wait,
    /// It changes nothing, and this is its error.
    Reject(Reply),
}

/// Checks a write. `is_first`: all entries before it are applied. `copy` makes a copy of `state`.
pub(crate) fn check_action(
    state: &ShardState,
    action: &EntryAction,
    is_first: bool,
    copy: impl FnOnce() -> Sandbox,
) -> Verdict {
    let steps = match action {
        EntryAction::Apply(write) => {
            let work = work::of_write(state, write);
            return verdict(work, work::potential_of_write(write), LimitFraction::WHOLE, is_first, || work);
        }
        EntryAction::Atomic(transaction) => &transaction.steps,
        EntryAction::LegacyPrepare(part) => &part.transaction.steps,
        EntryAction::LegacyCommit(part) => &part.transaction.steps,
        _ => return Verdict::Propose { work: 0 },
    };
    check_steps(state, steps, LimitFraction::WHOLE, is_first, copy)
}

/// Like `check_action`, for the steps of one entry, which may use this fraction of the limit.
pub(crate) fn check_steps(
    state: &ShardState,
    steps: &[Step],
    fraction: LimitFraction,
    is_first: bool,
    copy: impl FnOnce() -> Sandbox,
) -> Verdict {
    let work = work::of_steps(state, steps);
    let potential = work::potential_of_steps(steps);
    verdict(work, potential, fraction, is_first, || {
        if steps.len() > 1 { work_in_trial(state, copy(), steps, limit_of(fraction)) } else { work }
    })
}

fn limit_of(fraction: LimitFraction) -> u64 {
    MAX_COMMAND_WORK / fraction.sub_batches() as u64
}

/// `potential` is the work with the largest possible values, and `exact` computes the real work.
fn verdict(
    work: u64,
    potential: u64,
    fraction: LimitFraction,
    is_first: bool,
    exact: impl FnOnce() -> u64,
) -> Verdict {
    let could_exceed = potential > limit_of(fraction);
    if (work > HEAVY || could_exceed) && !is_first {
        return Verdict::Wait;
    }
    let work = if could_exceed && work <= limit_of(fraction) { exact() } else { work };
    // A client gets the error only if all the sub-batches that divide the limit have exceeded it.
    let in_all_sub_batches = work.saturating_mul(fraction.sub_batches() as u64);
    work::rejection(in_all_sub_batches).map_or(Verdict::Propose { work }, Verdict::Reject)
}

/// The work of a transaction, with each step estimated on the state that the earlier ones leave.
/// It stops before the step that would exceed the limit.
fn work_in_trial(state: &ShardState, mut copy: Sandbox, steps: &[Step], limit: u64) -> u64 {
    let mut work = 0_u64;
    for (index, step) in steps.iter().enumerate() {
        copy.load(state, keys_of_step(step).as_deref(), Access::of(step));
        let estimate = work::of_step(copy.state(), step);
        work = work.saturating_add(estimate);
        if work > limit || index + 1 == steps.len() {
            break;
        }
        if let Step::Write(write) = step {
            // An estimate may include the reply already.
            work += work::of_kept_reply(&copy.write(write)).saturating_sub(estimate);
        }
    }
    work
}
