//! Applies the work limit (`state_machine::types::work`) to the writes that a leader proposes.
//!
//! An estimate uses the sizes of values, which earlier writes of the same pipeline or transaction
//! can change. If that could carry a write over the limit, it waits for the entries before it, and
//! a transaction is first run on a copy of the state.

use super::scripts::Sandbox;
use crate::state_machine::types::work;
use proto::limits::MAX_COMMAND_WORK;
use proto::log_entry::EntryAction;
use proto::ops::{ScriptResult, Step, Transaction};
use storage::state::ShardState;

/// A write with more work than this waits until all earlier entries are applied. So its estimate
/// uses the state that it will be applied to, and replicas do not apply many such writes in one
/// turn.
const HEAVY: u64 = MAX_COMMAND_WORK / 20;

/// The result of checking a write.
pub(super) enum Verdict {
    Propose,
    /// It is proposed as the first entry of a later batch.
    Wait,
    /// This entry takes its place. It changes nothing and returns an error.
    Replace(Box<Transaction>),
}

/// Checks a write. `is_first`: all entries before it are applied. `copy` makes a copy of `state`.
pub(super) fn check(
    state: &ShardState,
    action: &EntryAction,
    is_first: bool,
    copy: impl FnOnce() -> Sandbox,
) -> Verdict {
    let steps: &[Step] = match action {
        EntryAction::Together(transaction) => &transaction.steps,
        EntryAction::Prepare(part) => &part.transaction.steps,
        EntryAction::Commit(part) => &part.transaction.steps,
        _ => &[],
    };
    let (mut work, potential) = match action {
        EntryAction::Apply(write) => (work::of_write(state, write), work::potential_of_write(write)),
        _ => (
            work::of_steps(state, steps),
            steps.iter().map(work::potential_of_step).fold(0, u64::saturating_add),
        ),
    };
    let could_exceed = potential > MAX_COMMAND_WORK;
    if (work > HEAVY || could_exceed) && !is_first {
        return Verdict::Wait;
    }
    if could_exceed && work <= MAX_COMMAND_WORK && steps.len() > 1 {
        work = work_in_trial(copy(), steps);
    }
    work::rejection(work).map_or(Verdict::Propose, |reply| {
        let script = Some(ScriptResult { reply, looked_at: Vec::new() });
        Verdict::Replace(Box::new(Transaction { script, ..Transaction::default() }))
    })
}

/// The work of a transaction, with each step estimated on the state that the earlier ones leave.
/// It stops before the step that would exceed the limit.
fn work_in_trial(mut copy: Sandbox, steps: &[Step]) -> u64 {
    let mut work = 0_u64;
    for (index, step) in steps.iter().enumerate() {
        work = work.saturating_add(work::of_step(copy.state(), step));
        if work > MAX_COMMAND_WORK || index + 1 == steps.len() {
            break;
        }
        if let Step::Write(write) = step {
            copy.write(write);
        }
    }
    work
}
