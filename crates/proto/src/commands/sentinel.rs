//! Rows of SENTINEL: the subcommands with which clients find a server. The frontend executes them.
//!
//! They change nothing, so unlike in Redis they are not administrative commands.

use super::{Family, Row, SentinelCommand, ServerCommand};

const fn row(name: &'static str, arity: i32, command: SentinelCommand, summary: &'static str) -> Row {
    Row::new(name, arity, &["noscript", "loading", "stale"], Family::Server(ServerCommand::Sentinel(command)))
        .docs("server", "2.8.4", summary)
        .syntax(if arity == 3 { "master-name" } else { "" })
        .acl(&["@connection"])
}

pub(super) const ROWS: &[Row] = &[
    Row::new("sentinel", -2, &[], Family::Server(ServerCommand::Help)).docs(
        "server",
        "2.8.4",
        "Finds a live node, as Redis Sentinel does.",
    ),
    row(
        "sentinel|ckquorum",
        3,
        SentinelCommand::CheckQuorum,
        "Checks that a majority of nodes is reachable.",
    ),
    row(
        "sentinel|get-master-addr-by-name",
        3,
        SentinelCommand::Address,
        "Returns the host and port of the node that clients should use.",
    ),
    Row::new("sentinel|help", 2, &["loading", "stale"], Family::Server(ServerCommand::Help))
        .docs("server", "6.2.0", "Lists the subcommands.")
        .acl(&["@connection"]),
    row("sentinel|master", 3, SentinelCommand::Master, "Describes the node that clients should use."),
    row("sentinel|masters", 2, SentinelCommand::Masters, "Describes that node once for each name."),
    row("sentinel|myid", 2, SentinelCommand::MyId, "Returns this node's ID."),
    row("sentinel|replicas", 3, SentinelCommand::Replicas, "Lists the other nodes."),
    row("sentinel|sentinels", 3, SentinelCommand::Sentinels, "Lists all nodes except this one."),
    row("sentinel|slaves", 3, SentinelCommand::Replicas, "The same as SENTINEL REPLICAS."),
];
