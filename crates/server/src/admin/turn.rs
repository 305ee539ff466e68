//! Connects [`Admin`] to the workers of a running node.

use super::{Admin, Client, Host, Request};
use crate::workers::Seat;
use bytes::Bytes;
use node::io::Input;
use proto::admin::AdminMessage;
use proto::commands::Row;
use proto::ids::NodeId;
use proto::reply::Reply;
use proto::time::Now;

/// All workers, in order.
struct Seats<'a, 'b> {
    seats: &'a mut [&'b mut Seat],
    now: Now,
}

impl Admin {
    /// Handles these requests and those of all Redis frontends, and any pending work.
    pub(crate) fn turn(&mut self, seats: &mut [&mut Seat], mut requests: Vec<(Client, Request)>, now: Now) {
        requests.extend(seats.iter_mut().flat_map(|seat| seat.resp.admin_requests()));
        self.work(requests, &mut Seats { seats, now }, now.mono);
    }
}

impl Host for Seats<'_, '_> {
    fn me(&self) -> NodeId {
        self.seats[0].core.node()
    }

    fn protocol(&self) -> u8 {
        self.seats[0].core.metadata().protocol()
    }

    fn hears(&self, node: NodeId) -> Option<bool> {
        let core = &self.seats[0].core;
        core.metadata().members.contains_key(&node).then(|| core.answers(node))
    }

    fn run(&mut self, row: &'static Row, words: &[Bytes]) -> Reply {
        Seat::run_relayed(self.seats, row, words, self.now)
    }

    fn send(&mut self, to: NodeId, message: AdminMessage) {
        self.seats[0].core.step(self.now, Input::Admin { to, message });
    }

    fn reply(&mut self, client: Client, reply: Reply) {
        match client {
            Client::Resp(connection, request) => {
                let core = self.seats[0].resp.core_of(connection).index();
                self.seats[core].resp.complete_admin(connection, request, reply, self.now.mono);
            }
            // If the receiver is gone, the client has disconnected.
            Client::Http(answer) => drop(answer.send(reply)),
        }
    }
}
