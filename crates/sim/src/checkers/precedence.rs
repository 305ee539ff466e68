//! Which commits a tentative write follows (`docs/internals/arbitration.md`, *Arbitration*). The
//! models of the log share this restatement, which calls none of the state machine's code.
//!
//! Not here: whether a write was right about what its node had heard (`contract`).

use proto::hlc::Timestamp;
use proto::log::tentative::{Dot, Operation};

/// How long after its own time a live write is prompt.
const PROMPT_MS: u64 = 1_000;

/// Whether a write's origin had the write with this dot, which was resolved before it.
pub(super) fn holds(operation: &Operation, dot: Dot) -> bool {
    dot.origin == operation.dot.origin || dot.number <= operation.held.of(dot.origin)
}

/// For a live write, the end of its millisecond, and the time from which it is no longer prompt.
pub(super) fn promptness(operation: &Operation) -> Option<(Timestamp, Timestamp)> {
    let after = |span_ms| Timestamp::from_wall_ms(operation.time.wall_ms() + span_ms);
    operation.heard.is_live.then(|| (Timestamp(after(1).0 - 1), after(PROMPT_MS)))
}

/// A write that is resolved at this time follows all commits up to the result.
pub(super) fn follows(operation: &Operation, at: Timestamp) -> Timestamp {
    let own = promptness(operation).filter(|(_, until)| at < *until).map(|(own, _)| own);
    own.unwrap_or_default().max(operation.heard.time).max(operation.seen)
}

/// A write that is resolved at this time follows all compacted commits up to the result. Against
/// those, the rest of its millisecond does not count.
pub(super) fn follows_compacted(operation: &Operation, at: Timestamp) -> Timestamp {
    let heard = operation.heard.time.max(operation.seen);
    follows(operation, at).min(heard.max(operation.time))
}
