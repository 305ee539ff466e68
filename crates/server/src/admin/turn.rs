//! Connects [`Admin`] to the workers of a running node.

use super::{Admin, Client, Host, Request};
use crate::workers::Worker;
use bytes::Bytes;
use node::io::Input;
use proto::admin::AdminMessage;
use proto::commands::Row;
use proto::ids::NodeId;
use proto::reply::Reply;
use proto::time::Now;

/// All workers, in order.
struct NodeHost<'a, 'b> {
    workers: &'a mut [&'b mut Worker],
    now: Now,
}

impl Admin {
    /// Handles these requests and those of all Redis frontends, and any pending work.
    pub(crate) fn turn(
        &mut self,
        workers: &mut [&mut Worker],
        mut requests: Vec<(Client, Request)>,
        now: Now,
    ) {
        let asked = workers.iter_mut().flat_map(|worker| worker.resp.admin_requests());
        requests.extend(asked.map(|(connection, id, request)| (Client::Resp(connection, id), request)));
        self.work(requests, &mut NodeHost { workers, now }, now.mono);
    }
}

impl Host for NodeHost<'_, '_> {
    fn me(&self) -> NodeId {
        self.workers[0].core.node()
    }

    fn is_reachable(&self, node: NodeId) -> Option<bool> {
        let core = &self.workers[0].core;
        core.metadata().members.contains_key(&node).then(|| core.answers(node))
    }

    fn reachable_others(&self) -> Vec<NodeId> {
        let core = &self.workers[0].core;
        core.metadata()
            .members
            .keys()
            .copied()
            .filter(|node| *node != core.node() && core.answers(*node))
            .collect()
    }

    fn run(&mut self, row: &'static Row, words: &[Bytes]) -> Reply {
        Worker::run_relayed(self.workers, row, words, self.now)
    }

    fn send(&mut self, to: NodeId, message: AdminMessage) {
        self.workers[0].core.step(self.now, Input::Admin { to, message });
    }

    fn reply(&mut self, client: Client, reply: Reply) {
        match client {
            Client::Resp(connection, request) => {
                let core = self.workers[0].resp.core_of(connection).index();
                self.workers[core].resp.complete_admin(connection, request, reply, self.now.mono);
            }
            // If the receiver is gone, the client has disconnected.
            Client::Http(answer) => drop(answer.send(reply)),
        }
    }
}
