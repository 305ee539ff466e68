//! Lists the keys that a request's scripts have read, for `CLIENT TRACKING`, and their calls.
//!
//! The list is the last element of the program's reply. So it is logged with that reply, and
//! survives a failover.

use crate::plan::Operation;
use proto::ids::GroupId;
use proto::log::entry::EntryAction;
use proto::peer::sequencer::CrossShardRequest;
use proto::request::command::{Command, Request};
use proto::request::outcome::{Outcome, ScriptReads};
use proto::request::script::Part;
use proto::request::script_calls::ScriptCalls;
use proto::values::reply::Reply;

/// Makes the program of a plan list what the request asks for, if it has scripts. Returns whether
/// it lists its reads.
pub(crate) fn ask(body: &Request, operations: &mut [(GroupId, Operation)]) -> bool {
    let program = match operations {
        [(_, Operation::Atomic(EntryAction::Run(program)))] => &mut **program,
        [(_, Operation::Atomic(EntryAction::Sequence { request, .. }))] => match &mut **request {
            CrossShardRequest::Program(program) => program,
            CrossShardRequest::Steps { .. } => return false,
        },
        _ => return false,
    };
    let has_script = program.has_script();
    // A retry with the same ID gets the stored reply, and may not expect the list.
    let lists_reads = has_script && body.lists_reads && body.client.is_none();
    if has_script {
        program.parts.extend(body.lists_calls.map(Part::ListCalls));
    }
    program.parts.extend(lists_reads.then_some(Part::ListReads));
    lists_reads
}

/// Removes the list from the outcome of such a request. One that was rejected has read nothing.
pub(crate) fn take(body: &Request, outcome: &mut Outcome) -> ScriptReads {
    let Outcome::Done { reply, .. } = outcome else { return ScriptReads::default() };
    let reply = ScriptCalls::inner(reply);
    let Reply::Array(replies) = reply else { return ScriptReads::default() };
    let Some(Reply::Array(keys)) = replies.pop() else { return ScriptReads::default() };
    if matches!(body.command, Command::Script(_)) {
        *reply = replies.pop().unwrap_or(Reply::Nil);
    }
    let name = |key| if let Reply::Bulk(name) = key { Some(name) } else { None };
    ScriptReads(keys.into_iter().filter_map(name).collect())
}
