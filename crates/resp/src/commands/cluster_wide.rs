//! Commands that cover all reachable nodes: `HOTKEYS`, and on the standalone port `CLIENT LIST`,
//! `KILL` and `UNBLOCK`. Behind a load balancer, those ports are one server.
//!
//! The command runs here first, which validates it. The driver then runs it on the other nodes.

use crate::Port;
use crate::state::hot_keys::Report;
use proto::acl::Rights;
use proto::commands::{ConnectionCommand, Family, Row, ServerCommand};
use proto::values::reply::Reply;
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
