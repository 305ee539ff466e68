//! Splits a cross-shard transaction into the parts of its two-phase commit.

use crate::coordinator::invalid;
use crate::coordinator::plan::{AnswerFrom, Gather, Operation};
use crate::coordinator::transactions::cross_shard::split;
use crate::coordinator::transactions::plan::{commands, program};
use metadata::routing::Routing;
use proto::command::Command;
use proto::error::{ErrorKind, Failure};
use proto::ids::GroupId;
use proto::log_entry::EntryAction;
use proto::ops::{Step, Transaction, Watch};
use proto::slots::slot_of;
use proto::two_phase::{Commit, Prepare, TransactionId};
use proto::versions::{UPGRADE_INCOMPLETE, Versions};
use std::collections::BTreeMap;

const KEY_SPACE: &str = "until the upgrade is complete, a command on all keys cannot be in one transaction with a script or a cross-shard command; nothing was applied: send it separately";
const SCAN: &str = "until the upgrade is complete, SCAN cannot be part of a transaction that spans shards; nothing was applied: send it outside MULTI";

/// The plan of a transaction or a script whose keys are in several shards, among them `group`.
pub(in crate::coordinator) fn plan(
    command: &Command,
    group: GroupId,
    (needs_copies, is_of_key_space): (bool, bool),
    routing: &Routing,
    seed: u64,
) -> Result<(Gather, Vec<(GroupId, Operation)>), Failure> {
    let watches = program(command, seed)?.watches;
    match needs_copies {
        true if is_of_key_space => Err(invalid(KEY_SPACE)),
        true => Ok((Gather::OnCopies, vec![(group, Operation::Together(EntryAction::Nothing))])),
        false => several(watches, commands(command), routing, seed),
    }
}

/// A transaction over several shards. The last of them commits. The coordinator fills in the id.
fn several(
    watches: Vec<Watch>,
    commands: &[Command],
    routing: &Routing,
    seed: u64,
) -> Result<(Gather, Vec<(GroupId, Operation)>), Failure> {
    if routing.protocol() < Versions::TWO_PHASE {
        return Err(Failure::new(ErrorKind::Retry, UPGRADE_INCOMPLETE));
    }
    let mut shards: BTreeMap<GroupId, Transaction> = BTreeMap::new();
    for watch in watches {
        let group = routing.shard_of(slot_of(&watch.key)).group();
        shards.entry(group).or_default().watches.push(watch);
    }
    let (mut answers, mut messages) = (Vec::with_capacity(commands.len()), Vec::new());
    for (command, nth) in commands.iter().zip(0..) {
        let seed = seed.wrapping_add(nth);
        let mut steps = Vec::new();
        let how = split(command, routing, seed, &mut steps)?;
        if matches!(how, Gather::Scan { .. }) {
            return Err(invalid(SCAN));
        }
        if let Some((_, message)) = steps.pop_if(|(_, step)| matches!(step, Step::Publish(_))) {
            messages.push((answers.len(), message));
        }
        let mut places = Vec::with_capacity(steps.len());
        for (group, step) in steps {
            let shard = shards.entry(group).or_default();
            places.push((group, shard.steps.len()));
            shard.steps.push(step.seeded(seed));
        }
        answers.push((how, places));
    }
    // Messages leave with the commit.
    if let Some(mut last) = shards.last_entry() {
        for (command, step) in messages {
            answers[command].1.push((*last.key(), last.get().steps.len()));
            last.get_mut().steps.push(step);
        }
    }
    let groups: Vec<GroupId> = shards.keys().copied().collect();
    let part_of = |group: GroupId| groups.binary_search(&group).expect("it is one of them");
    let answer = |(how, places): (Gather, Vec<(GroupId, usize)>)| AnswerFrom {
        how,
        places: places.into_iter().map(|(group, place)| (part_of(group), place)).collect(),
    };
    let answers = answers.into_iter().map(answer).collect();
    let (id, participants) = (TransactionId::default(), &groups[..groups.len() - 1]);
    let action = |(at, (group, transaction))| {
        let action = match at == participants.len() {
            true => {
                let participants = participants.to_vec();
                EntryAction::Commit(Box::new(Commit { id, participants, transaction }))
            }
            false => EntryAction::Prepare(Box::new(Prepare { id, transaction })),
        };
        (group, Operation::Together(action))
    };
    Ok((Gather::Each(answers), shards.into_iter().enumerate().map(action).collect()))
}
