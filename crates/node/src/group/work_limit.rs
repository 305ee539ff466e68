//! Applies the work limit (`state_machine::types::work`) to the writes that a leader proposes.

use crate::state_machine::types::work;
use proto::limits::MAX_COMMAND_WORK;
use proto::log_entry::Deed;
use proto::ops::{ScriptResult, Transaction};
use storage::state::ShardState;

/// A write with more work than this waits until all entries before it are applied. So its estimate
/// is made on the state that it will meet, and replicas do not apply many of them in one turn.
const HEAVY: u64 = MAX_COMMAND_WORK / 20;

/// What the leader does with a write.
pub(super) enum Verdict {
    Propose,
    /// It is proposed as the first entry of a later batch.
    Wait,
    /// This entry takes its place. It changes nothing and returns an error.
    Replace(Box<Transaction>),
}

/// Checks a write. `is_first`: all entries before it are applied.
pub(super) fn check(state: &ShardState, deed: &Deed, is_first: bool) -> Verdict {
    let work = match deed {
        Deed::Apply(write) => work::of_write(state, write),
        Deed::Together(transaction) => work::of_steps(state, &transaction.steps),
        Deed::Prepare(part) => work::of_steps(state, &part.transaction.steps),
        Deed::Commit(part) => work::of_steps(state, &part.transaction.steps),
        _ => 0,
    };
    if work > HEAVY && !is_first {
        return Verdict::Wait;
    }
    work::rejection(work).map_or(Verdict::Propose, |reply| {
        let script = Some(ScriptResult { reply, looked_at: Vec::new() });
        Verdict::Replace(Box::new(Transaction { script, ..Transaction::default() }))
    })
}
