//! The standalone port, on which a node presents itself as one Redis server.
//!
//! Some clients detect a cluster and then apply Redis Cluster's restrictions themselves: one slot
//! per command, and only database 0. On this port, every reply that reveals the mode is that of a
//! Redis without cluster support. This file has the cluster commands and CONFIG GET; INFO and HELLO
//! read the connection's [`Port`].

use crate::Port;
use bytes::Bytes;
use proto::commands::{Row, alternative_to};
use proto::values::reply::Reply;

const DISABLED: &str = "ERR This instance has cluster support disabled";

/// The error for CLUSTER, ASKING, READONLY and READWRITE on the standalone port.
pub(crate) fn rejection(port: Port, row: &Row) -> Option<Reply> {
    (port.is_standalone() && row.group == "cluster").then(|| Reply::error(DISABLED))
}

/// The error on the standalone port for the subcommands of CLUSTER that Redis has and the command
/// table lacks.
pub(crate) fn rejection_of_unsupported(port: Port, argv: &[Bytes]) -> Option<Reply> {
    let [command, subcommand, ..] = argv else { return None };
    let name = || format!("cluster|{}", String::from_utf8_lossy(subcommand));
    (port.is_standalone() && command.eq_ignore_ascii_case(b"cluster") && alternative_to(&name()).is_some())
        .then(|| Reply::error(DISABLED))
}

/// Adapts a reply of CONFIG GET to the port.
pub(crate) fn settings(port: Port, mut reply: Reply) -> Reply {
    if let (Some(number), Reply::Map(pairs)) = (port.own_number(), &mut reply) {
        for (name, value) in pairs {
            if *name == Reply::bulk("cluster-enabled") {
                *value = Reply::bulk("no");
            } else if *name == Reply::bulk("port") {
                *value = Reply::bulk(number.to_string());
            }
        }
    }
    reply
}
