//! Maps transactions and scripts to shards.
//!
//! If all keys are in one shard, the request is one entry of its log. Each numbered database is in
//! one shard, as are keys with the same hash tag. A cross-shard transaction uses two-phase commit
//! (`two_phase`). If it contains a script, or a command that needs keys of several shards, the
//! coordinator first executes it on a read set (`optimistic`).

use crate::coordinator::invalid;
use crate::coordinator::plan::{self, AnswerFrom, Gather, Operation};
use metadata::routing::Routing;
use proto::blocking::Blocking;
use proto::command::Command;
use proto::error::{ErrorKind, Failure};
use proto::ids::{GroupId, Slot};
use proto::log_entry::EntryAction;
use proto::ops::{Step, Transaction, Watch};
use proto::script::{Part, Program, Script};
use proto::slots::slot_of;
use proto::subscribers::ToSubscribers;
use proto::two_phase::{Commit, Prepare, TransactionId};
use proto::versions::{UPGRADE_INCOMPLETE, Versions};
use std::collections::BTreeMap;

const KEY_SPACE: &str = "a command on all keys cannot be in one transaction with a script or a cross-shard command; nothing was applied: send it separately, or use a numbered database (SELECT 1)";
const SCAN: &str =
    "SCAN cannot be part of a transaction that spans shards; nothing was applied: send it outside MULTI";

/// The groups to which a transaction or a script goes, and what it does there.
pub(in crate::coordinator) fn plan(
    command: &Command,
    routing: &Routing,
    seed: u64,
) -> Result<(Gather, Vec<(GroupId, Operation)>), Failure> {
    let program = program(command, seed)?;
    let group_of = |slot: Slot| routing.shard_of(slot).group();
    let is_one_group = |slots: &[Slot]| slots.iter().all(|slot| group_of(*slot) == group_of(slots[0]));
    let mut slots: Vec<Slot> = program.watches.iter().map(|watch| slot_of(&watch.key)).collect();
    let (mut needs_copies, mut is_of_key_space) = (false, false);
    for command in commands(command) {
        match (command, command.slots()) {
            (Command::Script(script), _) => {
                needs_copies = true;
                slots.extend(script.database.slot());
                slots.extend(script.keys.iter().map(|key| slot_of(&script.database.stored(key))));
            }
            (Command::Across(across), Some(own)) if across.reads_streams() => slots.extend(own),
            (_, Some(own)) => {
                needs_copies |=
                    matches!(command, Command::Across(_) | Command::Blocking(_)) && !is_one_group(&own);
                slots.extend(own);
            }
            (_, None) => {
                is_of_key_space = true;
                slots.extend(routing.map().shards.iter().map(|placement| placement.first_slot));
            }
        }
    }
    let group = group_of(slots.first().copied().unwrap_or(Slot(0)));
    match needs_copies {
        _ if is_one_group(&slots) => {
            Ok((Gather::Single, vec![(group, Operation::Together(action(program)))]))
        }
        true if is_of_key_space => Err(invalid(KEY_SPACE)),
        true => Ok((Gather::OnCopies, vec![(group, Operation::Together(EntryAction::Nothing))])),
        false => several(program.watches, commands(command), routing, seed),
    }
}

/// The commands of a transaction, or the command itself.
pub(in crate::coordinator) fn commands(command: &Command) -> &[Command] {
    match command {
        Command::Transaction { commands, .. } => commands,
        other => std::slice::from_ref(other),
    }
}

/// A transaction or a script, for a place that has all its keys.
pub(in crate::coordinator) fn program(command: &Command, seed: u64) -> Result<Program, Failure> {
    let part = |(command, nth): (&Command, u64)| match (command, seed.wrapping_add(nth)) {
        (Command::Script(script), seed) => Some(Part::Script(Script { seed, ..Script::clone(script) })),
        (other, seed) => Some(Part::Step(other.clone().into_step()?.seeded(seed))),
    };
    let parts: Option<Vec<Part>> = commands(command).iter().zip(0..).map(part).collect();
    let parts =
        parts.ok_or_else(|| invalid("a transaction can contain only commands that operate on keys"))?;
    Ok(match command {
        Command::Transaction { watches, .. } => {
            Program { watches: watches.clone(), parts, is_transaction: true }
        }
        _ => Program { watches: Vec::new(), parts, is_transaction: false },
    })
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
    let group_of = |slot: Slot| routing.shard_of(slot).group();
    let mut shards: BTreeMap<GroupId, Transaction> = BTreeMap::new();
    for watch in watches {
        let group = routing.shard_of(slot_of(&watch.key)).group();
        shards.entry(group).or_default().watches.push(watch);
    }
    let (mut answers, mut messages) = (Vec::with_capacity(commands.len()), Vec::new());
    for (command, nth) in commands.iter().zip(0..) {
        let seed = seed.wrapping_add(nth);
        let (how, steps) = match command {
            Command::ToSubscribers(ToSubscribers::Publish(message)) => {
                messages.push((answers.len(), Step::Publish(message.clone())));
                (Gather::Single, Vec::new())
            }
            Command::Blocking(blocking) => {
                let group = blocking.slots().first().copied().map(group_of);
                (Gather::Single, group.zip(Blocking::clone(blocking).into_one()).into_iter().collect())
            }
            other => {
                let (how, operations) = plan::plan(other, None, routing, seed)?;
                if matches!(how, Gather::Scan { .. }) {
                    return Err(invalid(SCAN));
                }

                let mut steps = Vec::with_capacity(operations.len());
                for (group, operation) in operations {
                    match operation {
                        Operation::Read(read) => steps.push((group, Step::Read(read))),
                        Operation::Write(write) => steps.push((group, Step::Write(write))),
                        // FLUSHALL, where scripts are stored.
                        Operation::Together(EntryAction::Together(several)) => {
                            steps.extend(several.steps.into_iter().map(|step| (group, step)));
                        }
                        Operation::Together(_) => {
                            return Err(invalid(
                                "a transaction can contain only commands that operate on keys",
                            ));
                        }
                    }
                }
                (how, steps)
            }
        };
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

/// The leader has to run a program only if there is a script in it.
fn action(program: Program) -> EntryAction {
    if program.parts.iter().any(|part| matches!(part, Part::Script(_))) {
        return EntryAction::Run(Box::new(program));
    }
    let steps: Vec<Step> = program
        .parts
        .into_iter()
        .filter_map(|part| if let Part::Step(step) = part { Some(step) } else { None })
        .collect();
    EntryAction::Together(Box::new(Transaction { watches: program.watches, steps, script: None }))
}
