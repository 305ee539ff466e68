//! Chooses the dedup table of a write's request ID, which all its attempts must reach.
//!
//! If the declared keys are in one slot, it is the table of that slot's shard. Any other strong
//! write uses the home shard's table, and goes to the sequencer unless all its keys are in that
//! shard. So the choice does not depend on how the slots are divided among shards.

use super::cross_shard::{self, Plan};
use crate::invalid;
use crate::plan::{Gather, Operation};
use metadata::routing::Routing;
use proto::log::entry::EntryAction;
use proto::ops::{keys_of_step, keys_of_write};
use proto::peer::sequencer::HOME;
use proto::peer::versions::Versions;
use proto::request::command::Command;
use proto::request::error::Failure;
use proto::values::slots::slot_of;

/// Changes the plan of a request with an ID, if the sequencer must execute it. `is_strong`: it is a
/// write, and all its levels are strong.
pub(crate) fn route(
    command: &Command,
    (gather, operations): Plan,
    is_strong: bool,
    routing: &Routing,
    seed: u64,
) -> Result<Plan, Failure> {
    if let ([(group, operation)], None) = (&operations[..], cross_shard::request_in(&operations)) {
        let may_share_table = is_strong && (*group == HOME || !routing.has_request_ids_by_slot());
        if matches!(command, Command::Write { .. }) || may_share_table || is_in_one_slot(operation) {
            return Ok((gather, operations));
        }
    }
    if !is_strong {
        return Err(invalid(
            "a causal or eventual write with a request ID must have a single key; nothing was applied: write the keys separately, or use a strong level",
        ));
    }
    if routing.protocol() < Versions::HOME_REQUEST_IDS {
        return Err(invalid(
            "a write with a request ID must stay within one shard until the upgrade is complete; nothing was applied: give the keys the same {hash tag}, or write them separately",
        ));
    }
    // The sequencer can combine the replies of these steps. A program has its reply in any case.
    if matches!(gather, Gather::AllOk | Gather::Sum) {
        cross_shard::of_operations(gather, operations)
    } else {
        super::plan::program(command, routing, seed).map(cross_shard::of_program)
    }
}

fn is_in_one_slot(operation: &Operation) -> bool {
    let keys = match operation {
        Operation::Write(write) => keys_of_write(write),
        Operation::Atomic(EntryAction::Run(program)) => return program.only_slot().is_some(),
        Operation::Atomic(EntryAction::Atomic(transaction)) => {
            let watched = transaction.watches.iter().map(|watch| &watch.key);
            let of_steps: Option<Vec<_>> = transaction.steps.iter().map(keys_of_step).collect();
            of_steps.map(|keys| keys.into_iter().flatten().chain(watched).collect())
        }
        Operation::Read(_) | Operation::Atomic(_) => return true,
    };
    keys.is_some_and(|keys| keys.windows(2).all(|pair| slot_of(pair[0]) == slot_of(pair[1])))
}
