//! `CLIENT ORDER` and `cluster-pipeline-order`: a connection may give up the order of its commands
//! across slots, so that its pipelines run in all shards at once.

use super::node_scope;
use crate::connection::Connection;
use node::Core;
use proto::values::reply::Reply;

/// Parses the argument of the command or the value of the setting. Returns whether it is `slot`.
pub(crate) fn parse(word: &[u8]) -> Option<bool> {
    let is_by_slot = word.eq_ignore_ascii_case(b"slot");
    (is_by_slot || word.eq_ignore_ascii_case(b"all")).then_some(is_by_slot)
}

/// Runs `CLIENT ORDER`.
pub(crate) fn choose(connection: &mut Connection, word: &[u8]) -> Reply {
    let Some(is_by_slot) = parse(word) else { return Reply::error("ERR syntax error") };
    connection.session_mut().is_ordered_by_slot = Some(is_by_slot);
    Reply::OK
}

/// Whether a connection's commands keep their order only within each slot.
#[inline]
pub(crate) fn is_by_slot(connection: &Connection, core: &Core) -> bool {
    let by_default = || core.routing().orders_pipelines_by_slot() && node_scope::concerns(connection);
    connection.session().is_ordered_by_slot.unwrap_or_else(by_default)
}
