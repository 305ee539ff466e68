//! A weak write that exceeds a limit in the log loses whole, as a strong transaction is rejected
//! whole. Its origin has checked the limits, but other writes may have enlarged the value since.

use super::trial::Trial;
use crate::arbitration::contest::Contest;
use proto::ops::Write;
use storage::state::{Item, ItemRef, ShardState};

/// Whether a command of the write would exceed a limit, or one of those that remain after its
/// trial. The write begins on the value `start`.
pub(super) fn exceeds_limit(
    contest: &Contest<'_>,
    start: Option<ItemRef<'_>>,
    trial: Option<&Trial<'_>>,
) -> bool {
    // Only edits of documents have such limits. A single command has no effect if it fails.
    let edits_document = contest.operation.writes().any(|write| matches!(write, Write::Json(_)));
    let is_transaction = contest.operation.writes().nth(1).is_some();
    edits_document
        && !contest.state.rules().has_legacy_aborts()
        && (is_transaction && aborts(contest, start, contest.operation.writes())
            || trial.is_some_and(|trial| aborts(contest, start, trial.commands.iter())))
}

fn aborts<'w>(
    contest: &Contest<'_>,
    start: Option<ItemRef<'_>>,
    writes: impl Iterator<Item = &'w Write>,
) -> bool {
    let at = contest.place.at();
    let mut copy = ShardState::sparse(at);
    copy.set_rules(contest.state.rules());
    if let Some(item) = start {
        copy.put(contest.key, Item::new(item.value.to_value(), at, None));
    }
    // The rules decide the expiry afterwards, so none ends the value here.
    writes
        .filter(|write| !write.changes_only_expiry())
        .any(|write| datatypes::apply(&mut copy, at, &write.with_expiry(None)).reply.is_abort())
}
