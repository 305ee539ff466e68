//! Builds the requests for the sequencer, and combines the replies of their steps.
//!
//! A command that splits by shard becomes steps, which only need an order. A script, or a command
//! that passes data between shards, makes the whole request a program.

use super::plan::{commands, program};
use crate::invalid;
use crate::plan::{self, Gather, Operation};
use metadata::routing::Routing;
use proto::ids::GroupId;
use proto::log::entry::EntryAction;
use proto::ops::{KeyRead, Read, ReadScope, Step, Watch, scope_of};
use proto::peer::blocking::Blocking;
use proto::peer::sequencer::{CrossShardRequest, HOME, SEQUENCER_CHANNEL};
use proto::peer::subscribers::ToSubscribers;
use proto::request::command::Command;
use proto::request::error::Failure;
use proto::request::outcome::{Lookups, Outcome};
use proto::request::script::{Part, Program};
use proto::values::reply::Reply;
use worker::outcomes::plain;

pub(super) const ONLY_KEY_COMMANDS: &str = "a transaction can contain only commands that operate on keys";

/// How the reply of each command follows from the replies of the steps.
#[derive(Clone, Debug, PartialEq)]
pub struct StepReplies {
    /// For each command, how its steps' replies are combined, and how many steps it has.
    commands: Vec<(Gather, usize)>,
    /// Whether the reply is an array of the commands' replies. Otherwise there is one command.
    is_transaction: bool,
    /// The keys that further steps look up, only for the statistics of hits and misses.
    counted_keys: u64,
}

/// A plan whose only operation is a request for the sequencer.
pub(crate) type Plan = (Gather, Vec<(GroupId, Operation)>);

fn plan_of(gather: Gather, request: CrossShardRequest) -> Plan {
    let action = EntryAction::Sequence { request: Box::new(request), lists_keys: false };
    (gather, vec![(SEQUENCER_CHANNEL, Operation::Atomic(action))])
}

/// The request of a plan, if it is for the sequencer.
pub(crate) fn request_in(operations: &[(GroupId, Operation)]) -> Option<&CrossShardRequest> {
    match operations {
        [(_, Operation::Atomic(EntryAction::Sequence { request, .. }))] => Some(request),
        _ => None,
    }
}

/// The error for a write that was sent, and has no reply at its deadline. A program may have been
/// copying a value that is too large for any deadline, so that a retry would fail too.
pub(crate) fn timed_out(action: &EntryAction) -> Failure {
    const ADVICE: &str = "if it passes a large value between shards, give its keys the same {hash tag}";
    let failure = Failure::unknown();
    match action {
        EntryAction::Sequence { request, .. } if matches!(**request, CrossShardRequest::Program(_)) => {
            Failure::new(failure.kind, format!("{}; {ADVICE}", failure.client_message()))
        }
        _ => failure,
    }
}

/// The plan of a program.
pub(super) fn of_program(program: Program) -> Plan {
    plan_of(Gather::Single, CrossShardRequest::Program(program))
}

/// The plan of a transaction or a script whose keys are in several shards.
pub(super) fn of_transaction(
    command: &Command,
    needs_copies: bool,
    routing: &Routing,
    seed: u64,
) -> Result<Plan, Failure> {
    let (Command::Transaction { watches, .. }, false) = (command, needs_copies) else {
        return program(command, routing, seed).map(of_program);
    };
    let mut replies = Vec::with_capacity(commands(command).len());
    let mut steps = Vec::new();
    for (command, nth) in commands(command).iter().zip(0..) {
        let before = steps.len();
        let how = split(command, routing, seed.wrapping_add(nth), &mut steps)?;
        replies.push((how, steps.len() - before));
    }
    // Among the steps of a batch, such a read could not be told from one outside a transaction.
    if steps.iter().any(|(_, step)| step.drains_streams()) {
        return program(command, routing, seed).map(of_program);
    }
    Ok(of_steps(
        StepReplies { commands: replies, is_transaction: true, counted_keys: 0 },
        watches.clone(),
        steps,
    ))
}

/// Appends the steps of one command of a transaction. Returns how their replies are combined.
fn split(
    command: &Command,
    routing: &Routing,
    seed: u64,
    steps: &mut Vec<(GroupId, Step)>,
) -> Result<Gather, Failure> {
    let group_of = |slot| routing.shard_of(slot).group();
    match command {
        Command::Write { slot, write } => {
            steps.push((group_of(*slot), Step::Write(write.clone().seeded(seed))))
        }
        Command::Read { slot, read } => steps.push((group_of(*slot), Step::Read(read.clone().seeded(seed)))),
        Command::ToSubscribers(ToSubscribers::Publish(message)) => {
            steps.push((HOME, Step::Publish(message.clone())))
        }
        // Nothing blocks inside a transaction.
        Command::Blocking(blocking) => {
            let group = blocking.slots().first().copied().map(group_of);
            steps.extend(group.zip(Blocking::clone(blocking).into_one()));
        }
        other => {
            let (how, operations) = plan::plan(other, routing, seed)?;
            return append(operations, steps).map(|()| how);
        }
    }
    Ok(Gather::Single)
}

fn append(operations: Vec<(GroupId, Operation)>, steps: &mut Vec<(GroupId, Step)>) -> Result<(), Failure> {
    for (group, operation) in operations {
        match operation {
            Operation::Read(read) => steps.push((group, Step::Read(read))),
            Operation::Write(write) => steps.push((group, Step::Write(write))),
            // FLUSHALL, in the shard of the stored scripts.
            Operation::Atomic(EntryAction::Atomic(several)) => {
                steps.extend(several.steps.into_iter().map(|step| (group, step)));
            }
            Operation::Atomic(_) => return Err(invalid(ONLY_KEY_COMMANDS)),
        }
    }
    Ok(())
}

fn of_steps(replies: StepReplies, watches: Vec<Watch>, steps: Vec<(GroupId, Step)>) -> Plan {
    plan_of(Gather::Steps(Box::new(replies)), CrossShardRequest::Steps { watches, steps })
}

/// Turns the plan of any command into one for the sequencer.
pub(crate) fn of_plan(command: &Command, (gather, mut operations): Plan) -> Result<Plan, Failure> {
    let is_whole = matches!(command, Command::Across(across) if !across.is_divisible());
    let program =
        |step| Program { watches: Vec::new(), parts: vec![Part::Step(step)], is_transaction: false };
    let last = operations
        .pop_if(|_| is_whole || matches!(command, Command::Transaction { .. } | Command::Script(_)));
    Ok(match last {
        Some((_, Operation::Read(read))) => of_program(program(Step::Read(read))),
        Some((_, Operation::Write(write))) => of_program(program(Step::Write(write))),
        Some((_, Operation::Atomic(EntryAction::Run(program)))) => of_program(*program),
        Some((_, Operation::Atomic(EntryAction::Atomic(transaction))))
            if transaction.steps.iter().any(Step::drains_streams) =>
        {
            let parts = transaction.steps.into_iter().map(Part::Step).collect();
            of_program(Program { watches: transaction.watches, parts, is_transaction: true })
        }
        Some((group, Operation::Atomic(EntryAction::Atomic(transaction)))) => {
            let steps = transaction.steps.into_iter().map(|step| (group, step)).collect();
            plan_of(gather, CrossShardRequest::Steps { watches: transaction.watches, steps })
        }
        Some(_) => return Err(invalid(ONLY_KEY_COMMANDS)),
        None => of_operations(gather, operations)?,
    })
}

/// The plan of one command that is already split by shard.
pub(crate) fn of_operations(gather: Gather, operations: Vec<(GroupId, Operation)>) -> Result<Plan, Failure> {
    let mut steps = Vec::with_capacity(operations.len());
    append(operations, &mut steps)?;
    let commands = vec![(gather, steps.len())];
    let counted_keys = append_lookups(&mut steps);
    Ok(of_steps(StepReplies { commands, is_transaction: false, counted_keys }, Vec::new(), steps))
}

/// A batch returns only replies, and those do not always show whether a key exists. So this adds an
/// EXISTS for each read. Returns the number of their keys.
fn append_lookups(steps: &mut Vec<(GroupId, Step)>) -> u64 {
    let mut count = 0;
    for at in 0..steps.len() {
        let (group, Step::Read(read)) = &steps[at] else { continue };
        let keys = match scope_of(read) {
            _ if !read.counts_as_lookup() => continue,
            ReadScope::Keys(keys) => keys.to_vec(),
            ReadScope::Pair(first, second) => vec![first.clone(), second.clone()],
            ReadScope::KeySpace => continue,
        };
        count += keys.len() as u64;
        steps.push((*group, Step::Read(Read::Key(KeyRead::Exists { keys }))));
    }
    count
}

impl StepReplies {
    /// The combination of the only command.
    pub(crate) fn take_only(&mut self) -> Gather {
        self.commands.pop().map_or(Gather::Single, |(how, _)| how)
    }

    /// The hits and misses of a read, from the sequencer's reply.
    pub(crate) fn lookups(&self, reply: &Reply) -> Option<Lookups> {
        let Reply::Array(replies) = reply else { return None };
        let found =
            |reply: &Reply| if let Reply::Int(keys) = reply { u64::try_from(*keys).ok() } else { None };
        let own_steps = self.commands.iter().map(|(_, count)| count).sum();
        let hits = replies.iter().skip(own_steps).map(found).sum::<Option<u64>>()?;
        Some(Lookups { hits, misses: self.counted_keys.checked_sub(hits)? })
    }

    /// The reply to the client. Any reply but an array concerns the whole request.
    pub(crate) fn combine(self, reply: Reply) -> Reply {
        let Reply::Array(replies) = reply else { return reply };
        let mut replies = replies.into_iter();
        let mut of_commands = self.commands.into_iter().map(|(how, count)| match (how, count) {
            (Gather::Single, 1) => replies.next().unwrap_or(Reply::Nil),
            (how, count) => match plan::gather(how, false, replies.by_ref().take(count).map(plain).collect())
            {
                Outcome::Done { reply, .. } => reply,
                Outcome::Failed(failure) => Reply::error(failure.client_message().to_owned()),
            },
        });
        if self.is_transaction {
            Reply::Array(of_commands.collect())
        } else {
            of_commands.next().unwrap_or(Reply::Nil)
        }
    }
}
