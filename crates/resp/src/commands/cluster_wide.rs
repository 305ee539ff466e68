//! Commands that cover all reachable nodes: `HOTKEYS`, and on the standalone port `CLIENT LIST`,
//! `KILL` and `UNBLOCK`. Behind a load balancer, those ports are one server.
//!
//! The command runs here first, which validates it. The driver then runs it on the other nodes.

use super::admin::{AdminRequest, check_relayed_size};
use super::client_kill::NO_SUCH_CLIENT;
use crate::connection::dispatch::{CommandMeta, Dispatch};
use crate::connection::{Awaited, Connection};
use crate::state::hot_keys::Report;
use crate::{Port, RespFrontend, Sibling};
use bytes::Bytes;
use node::Core;
use proto::acl::Rights;
use proto::commands::{ConnectionCommand, Family, Row, ServerCommand, table};
use proto::reply::Reply;
use proto::time::Now;
use std::sync::Arc;

/// Whether a command is one of them.
pub(crate) fn is_cluster_wide(port: Port, row: &Row) -> bool {
    use ConnectionCommand::{ClientKill, ClientList, ClientUnblock};
    match row.family {
        Family::Connection(ClientKill | ClientList | ClientUnblock) => port.is_standalone(),
        Family::Server(command) => command == ServerCommand::HotKeys,
        _ => false,
    }
}

/// The replies of the nodes so far, this node's first.
#[derive(Debug)]
pub struct Gathered {
    row: &'static Row,
    rights: Option<Arc<Rights>>,
    replies: Vec<Reply>,
}

impl Gathered {
    /// Begins with this node's reply to a user with these rights.
    pub fn new(row: &'static Row, rights: Option<Arc<Rights>>, own: Reply) -> Gathered {
        Gathered { row, rights, replies: vec![own] }
    }

    /// Adds another node's reply.
    pub fn add(&mut self, reply: Reply) {
        self.replies.push(reply);
    }

    /// The client's reply. A node of an earlier version returns an error, which is left out.
    pub fn merge(self) -> Reply {
        if self.row.name == "hotkeys|get" {
            return Report::reply(&self.replies, self.rights.as_deref());
        }
        let join = |all, next| match (all, next) {
            (Reply::Int(sum), Reply::Int(more)) => Reply::Int(sum.saturating_add(more)),
            (Reply::Verbatim(format, lines), Reply::Verbatim(_, more)) => {
                Reply::Verbatim(format, lines + &more)
            }
            (_, next) if next == Reply::OK => next,
            (all, _) => all,
        };
        self.replies.into_iter().reduce(join).unwrap_or(Reply::Nil)
    }
}

impl RespFrontend {
    /// Runs such a command. Later commands of its connection wait for it.
    pub(crate) fn run_everywhere(
        &mut self,
        connection: &mut Connection,
        argv: &[Bytes],
        meta: CommandMeta,
        core: &mut Core,
        others: &mut [Sibling<'_>],
        now: Now,
    ) -> Dispatch {
        let row = &table()[meta.row];
        if let Err(error) = check_relayed_size(argv) {
            return Dispatch::Reply(error);
        }
        let dispatch = self.run_local(connection, row, argv, core, others, now);
        let own = connection.reply_in_exec(dispatch);
        if matches!(&own, Reply::Error(text) if text != NO_SUCH_CLIENT) {
            return Dispatch::Reply(own);
        }
        let (gathered, request) =
            (Gathered::new(row, connection.restrictions().cloned(), own), connection.reserve_reply(meta));
        connection.await_reply(request, Awaited::Cluster);
        let everywhere = AdminRequest::Everywhere { words: argv.to_vec(), gathered };
        self.queue_admin((connection.id(), request, everywhere));
        Dispatch::NoReply
    }
}
