//! Lists the keys that a request's scripts have read, for `CLIENT TRACKING`.
//!
//! The list is the last element of the program's reply. So it is logged with that reply, and
//! survives a failover.

use crate::coordinator::plan::Operation;
use proto::command::{Command, Request};
use proto::ids::GroupId;
use proto::log_entry::EntryAction;
use proto::outcome::{Outcome, ScriptReads};
use proto::reply::Reply;
use proto::script::Part;
use proto::sequencer::CrossShardRequest;

/// Makes the program of a plan list its reads, if it has scripts. Returns whether it does.
pub(in crate::coordinator) fn ask(body: &Request, operations: &mut [(GroupId, Operation)]) -> bool {
    let program = match operations {
        // A retry with the same ID gets the stored reply, and may not expect the list.
        _ if !body.lists_reads || body.client.is_some() => return false,
        [(_, Operation::Together(EntryAction::Run(program)))] => &mut **program,
        [(_, Operation::Together(EntryAction::Sequence { request, .. }))] => match &mut **request {
            CrossShardRequest::Program(program) => program,
            CrossShardRequest::Steps { .. } => return false,
        },
        _ => return false,
    };
    let has_script = program.has_script();
    program.parts.extend(has_script.then_some(Part::ListReads));
    has_script
}

/// Removes the list from the outcome of such a request. One that was rejected has read nothing.
pub(in crate::coordinator) fn take(body: &Request, outcome: &mut Outcome) -> ScriptReads {
    let Outcome::Done { reply, .. } = outcome else { return ScriptReads::default() };
    let Reply::Array(replies) = reply else { return ScriptReads::default() };
    let Some(Reply::Array(keys)) = replies.pop() else { return ScriptReads::default() };
    if matches!(body.command, Command::Script(_)) {
        *reply = replies.pop().unwrap_or(Reply::Nil);
    }
    let name = |key| if let Reply::Bulk(name) = key { Some(name) } else { None };
    ScriptReads(keys.into_iter().filter_map(name).collect())
}
