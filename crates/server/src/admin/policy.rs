//! Decides which commands one node may run for a client of another.
//!
//! Every relayed command passes [`authorize`] twice: on the node that the client is connected to,
//! and on the node that runs it. The client's frontend has already checked its user's permission
//! for the relayed command, and writes the audit record.

use bytes::Bytes;
use proto::commands::{Row, resolve};
use proto::ids::NodeId;
use proto::values::reply::Reply;
use resp::support::check_relayed_size;

/// These commands reply immediately, do not depend on the client's connection, and relay nothing
/// themselves.
const RELAYED: &[&str] = &[
    "quartet|activity",
    "quartet|backup",
    "quartet|member",
    "quartet|plan",
    "quartet|recover",
    "quartet|replica",
    "quartet|settings",
    "quartet|status",
    "quartet|trace",
    "quartet|waits",
    "slowlog|get",
];

/// Only a node may send these, because it filters their replies for its client (`fan_out`).
const FANNED_OUT: &[&str] = &[
    "client|kill",
    "client|list",
    "client|unblock",
    "hotkeys|get",
    "hotkeys|reset",
    "hotkeys|start",
    "hotkeys|stop",
    "quartet|feed",
];

/// The sender of a relayed command.
#[derive(Clone, Copy, Debug)]
pub(super) struct Caller<'a> {
    /// The node that the client is connected to.
    pub node: NodeId,
    /// The client's address. Empty if the node itself is the sender.
    pub client: &'a str,
}

/// The command's row in the table, or the error for the client.
pub(super) fn authorize(caller: Caller<'_>, target: NodeId, words: &[Bytes]) -> Result<&'static Row, Reply> {
    check_relayed_size(words)?;
    let row = if words.is_empty() { None } else { Some(resolve(words)?) };
    let Some(row) = row.filter(|row| {
        RELAYED.contains(&row.name) || caller.client.is_empty() && FANNED_OUT.contains(&row.name)
    }) else {
        let names = RELAYED.join(", ").replace('|', " ").to_ascii_uppercase();
        return Err(Reply::error(format!("ERR this command cannot be relayed; only these can: {names}")));
    };
    tracing::debug!("client {:?} of node {} runs {} on node {target}", caller.client, caller.node, row.name);
    Ok(row)
}
