//! The keys that a planned request declares.

use crate::plan::Operation;
use bytes::Bytes;
use proto::ids::GroupId;
use proto::log::entry::EntryAction;
use proto::ops::{keys_of_read, keys_of_step, keys_of_write};
use proto::peer::sequencer::CrossShardRequest;
use proto::request::script::{Part, Program};

/// Something that a request may access.
#[derive(Clone, Copy)]
pub(super) enum Access<'a> {
    Key(&'a [u8]),
    /// Any key of this shard.
    Shard(GroupId),
    /// Any key of any shard, as a script that declares none.
    Anything,
}

/// Visits what the operation for a group may access, including the keys that it watches.
pub(super) fn visit(group: GroupId, operation: &Operation, visitor: &mut dyn FnMut(Access<'_>)) {
    let shard = Access::Shard(group);
    match operation {
        Operation::Read(read) => visit_keys(keys_of_read(read), shard, visitor),
        Operation::Write(write) => visit_keys(keys_of_write(write), shard, visitor),
        Operation::Atomic(EntryAction::Atomic(transaction)) => {
            for watch in &transaction.watches {
                visitor(Access::Key(&watch.key));
            }
            for step in &transaction.steps {
                visit_keys(keys_of_step(step), shard, visitor);
            }
        }
        Operation::Atomic(EntryAction::Run(program)) => visit_program(program, visitor),
        Operation::Atomic(EntryAction::Sequence { request, .. }) => match &**request {
            CrossShardRequest::Program(program) => visit_program(program, visitor),
            CrossShardRequest::Steps { watches, steps } => {
                for watch in watches {
                    visitor(Access::Key(&watch.key));
                }
                for (of, step) in steps {
                    visit_keys(keys_of_step(step), Access::Shard(*of), visitor);
                }
            }
        },
        Operation::Atomic(_) => visitor(shard),
    }
}

fn visit_program(program: &Program, visitor: &mut dyn FnMut(Access<'_>)) {
    for watch in &program.watches {
        visitor(Access::Key(&watch.key));
    }
    for part in &program.parts {
        match part {
            Part::Step(step) => visit_keys(keys_of_step(step), Access::Anything, visitor),
            Part::Script(script) if script.keys.is_empty() => visitor(Access::Anything),
            Part::Script(script) => {
                for key in &script.keys {
                    visitor(Access::Key(&script.database.stored(key)));
                }
            }
            Part::ListReads | Part::ListCalls(_) => {}
        }
    }
}

fn visit_keys(keys: Option<Vec<&Bytes>>, otherwise: Access<'_>, visitor: &mut dyn FnMut(Access<'_>)) {
    match keys {
        Some(keys) => {
            for key in keys {
                visitor(Access::Key(key));
            }
        }
        None => visitor(otherwise),
    }
}
