//! Maps transactions and scripts to shards.
//!
//! If all keys are in one shard, the request is one entry of its log. Each numbered database is in
//! one shard, as are keys with the same hash tag. Any other request goes to the sequencer
//! (`cross_shard`).

use super::cross_shard::{self, ONLY_KEY_COMMANDS};
use crate::invalid;
use crate::plan::{Gather, Operation};
use metadata::routing::Routing;
use proto::ids::{GroupId, Slot};
use proto::legacy;
use proto::log::entry::EntryAction;
use proto::ops::{Read, SelectionRead, SelectionWrite, Step, Transaction, Write};
use proto::request::command::Command;
use proto::request::error::Failure;
use proto::request::script::{Part, Program, Script};
use proto::values::slots::slot_of;

/// The groups to which a transaction or a script goes, and what it does there.
pub(crate) fn plan(
    command: &Command,
    routing: &Routing,
    seed: u64,
) -> Result<(Gather, Vec<(GroupId, Operation)>), Failure> {
    let group_of = |slot: Slot| routing.shard_of(slot).group();
    let is_one_group = |slots: &[Slot]| slots.iter().all(|slot| group_of(*slot) == group_of(slots[0]));
    let watches = if let Command::Transaction { watches, .. } = command { &watches[..] } else { &[] };
    let mut slots: Vec<Slot> = watches.iter().map(|watch| slot_of(&watch.key)).collect();
    let mut needs_copies = false;
    for command in commands(command) {
        match command {
            Command::Read { slot, .. } | Command::Write { slot, .. } => {
                needs_copies |= sorts_by_other_keys(command);
                slots.push(*slot);
            }
            Command::Script(script) => {
                needs_copies = true;
                slots.extend(script.database.slot());
                slots.extend(script.keys.iter().map(|key| slot_of(&script.database.stored(key))));
            }
            _ if let Some(own) = command.slots() => {
                let is_indivisible = match command {
                    Command::Across(across) => !across.is_divisible(),
                    _ => matches!(command, Command::Blocking(_)),
                };
                needs_copies |= is_indivisible && !is_one_group(&own);
                slots.extend(own);
            }
            _ => {
                needs_copies |= matches!(command, Command::Scan { .. } | Command::Across(_));
                slots.extend(routing.map().shards.iter().map(|placement| placement.first_slot));
            }
        }
    }
    let group = group_of(slots.first().copied().unwrap_or(Slot(0)));
    if is_one_group(&slots) {
        return Ok((
            Gather::Single,
            vec![(group, Operation::Atomic(action(program(command, routing, seed)?)))],
        ));
    }
    cross_shard::of_transaction(command, needs_copies, routing, seed)
}

/// Whether a command is a SORT whose keys are known only when it runs.
fn sorts_by_other_keys(command: &Command) -> bool {
    match command {
        Command::Read { read: Read::Selection(SelectionRead::Sorted { query, .. }), .. }
        | Command::Write { write: Write::Selection(SelectionWrite::Sorted { query, .. }), .. } => {
            query.reads_other_keys()
        }
        _ => false,
    }
}

/// The commands of a transaction, or the command itself.
pub(crate) fn commands(command: &Command) -> &[Command] {
    match command {
        Command::Transaction { commands, .. } => commands,
        other => std::slice::from_ref(other),
    }
}

/// A transaction or a script, for a place that has all its keys.
pub(crate) fn program(command: &Command, routing: &Routing, seed: u64) -> Result<Program, Failure> {
    let part = |(command, nth): (&Command, u64)| match (command, seed.wrapping_add(nth)) {
        (Command::Script(script), seed) => Some(Part::Script(Script { seed, ..Script::clone(script) })),
        (other, seed) => {
            let step = other.clone().into_step()?.seeded(seed);
            Some(Part::Step(legacy::flushes::for_sequencer(routing.protocol(), step)))
        }
    };
    let parts: Option<Vec<Part>> = commands(command).iter().zip(0..).map(part).collect();
    let parts = parts.ok_or_else(|| invalid(ONLY_KEY_COMMANDS))?;
    Ok(match command {
        Command::Transaction { watches, .. } => {
            Program { watches: watches.clone(), parts, is_transaction: true }
        }
        _ => Program { watches: Vec::new(), parts, is_transaction: false },
    })
}

/// The leader has to run a program only if there is a script in it.
fn action(program: Program) -> EntryAction {
    if program.has_script() {
        return EntryAction::Run(Box::new(program));
    }
    let steps: Vec<Step> = program
        .parts
        .into_iter()
        .filter_map(|part| if let Part::Step(step) = part { Some(step) } else { None })
        .collect();
    EntryAction::Atomic(Box::new(Transaction { watches: program.watches, steps, script: None }))
}
