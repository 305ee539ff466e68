//! Connects [`Admin`] to the first worker of a running node.

use super::{Admin, Client, Host, Request};
use crate::workers::Worker;
use bytes::Bytes;
use proto::commands::Row;
use proto::ids::{ConnectionId, NodeId, RequestId};
use proto::peer::admin::AdminMessage;
use proto::time::Now;
use proto::values::reply::Reply;
use resp::Relayer;
use worker::io::Input;

struct NodeHost<'a> {
    first: &'a mut Worker,
    now: Now,
}

impl Admin {
    /// Handles these requests of HTTP and Redis clients, and any pending work.
    pub(crate) fn turn(
        &mut self,
        first: &mut Worker,
        mut requests: Vec<(Client, Request)>,
        of_resp: Vec<(ConnectionId, RequestId, Request)>,
        now: Now,
    ) {
        requests.extend(of_resp.into_iter().map(|(connection, id, it)| (Client::Resp(connection, id), it)));
        self.work(requests, &mut NodeHost { first, now }, now.mono);
    }
}

impl Host for NodeHost<'_> {
    fn me(&self) -> NodeId {
        self.first.core.node()
    }

    fn is_reachable(&self, node: NodeId) -> Option<bool> {
        let core = &self.first.core;
        core.metadata().members.contains_key(&node).then(|| core.answers(node))
    }

    fn reachable_others(&self) -> Vec<NodeId> {
        let core = &self.first.core;
        core.metadata()
            .members
            .keys()
            .copied()
            .filter(|node| *node != core.node() && core.answers(*node))
            .collect()
    }

    fn begin(&mut self, from: NodeId, number: u64, row: &'static Row, words: &[Bytes]) {
        self.first.resp.begin_relayed(
            Relayer::Admin(from, number),
            row,
            words,
            &mut self.first.core,
            self.now,
        );
    }

    fn send(&mut self, to: NodeId, message: AdminMessage) {
        self.first.core.step(self.now, Input::Admin { to, message });
    }

    fn reply(&mut self, client: Client, reply: Reply) {
        match client {
            Client::Resp(connection, request) => {
                self.first.resp.complete_admin(connection, request, reply, self.now.mono);
            }
            // If the receiver is gone, the client has disconnected.
            Client::Http(answer) => drop(answer.send(reply)),
        }
    }
}
