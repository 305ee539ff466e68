//! Commands about the whole node, which has several workers (`docs/internals/decisions/0078`).
//!
//! Such a command is *parked* until it has what it `needs`, and later commands of its connection
//! wait. Statistics need the workers' `figures`, which `rounds` of messages bring up to date. Only
//! rare commands wait until the driver has *borrowed* all workers. The same holds for the commands
//! that other nodes have `relayed`.
//!
//! Invariant: statistics include every command whose reply was sent before they were requested,
//! except at a worker that is running a slow command.

pub(crate) mod figures;
pub(crate) mod needs;
pub(crate) mod relayed;
pub(crate) mod rounds;

use crate::admission::COMMANDS_PER_TURN;
use crate::connection::{Connection, Queue};
use crate::siblings::SiblingMessage;
use crate::{ConnectionRef, RespFrontend, Sibling, index_of};
use figures::{ListedClient, NodeFigures, WorkerFigures};
use needs::Need;
use node::Core;
use proto::ids::CoreId;
use proto::time::Now;
use relayed::Forwarded;
use rounds::{Detail, Round};
use std::sync::Arc;

/// What waits for other workers.
#[derive(Debug)]
pub(crate) enum Parked {
    /// The next command of a connection.
    Client(ConnectionRef),
    Relayed(Forwarded),
    /// [`RespFrontend::request_figures`].
    Driver,
}

impl RespFrontend {
    /// Parks a connection whose command has been put back.
    pub(crate) fn park_client(&mut self, connection: &mut Connection, need: Need) {
        connection.park();
        self.park(Parked::Client((index_of(connection.id()), connection.id())), need);
    }

    fn park(&mut self, parked: Parked, need: Need) {
        match need {
            Need::Round(detail) => self.rounds.push(parked, detail),
            _ => self.parked.push(parked),
        }
    }

    /// Requests the node's figures for the driver, which has one such request at a time.
    pub fn request_figures(&mut self) {
        self.rounds.push(Parked::Driver, Detail::Figures);
    }

    /// Takes those figures, once they have arrived.
    pub fn take_figures(&mut self) -> Option<Arc<NodeFigures>> {
        self.requested_figures.take()
    }

    /// Asks the other workers for their figures, and runs the commands that have them. It does not
    /// wait for a worker that `is_slow`: one that is known to be running a slow command.
    #[inline]
    pub fn serve_statistics(&mut self, core: &mut Core, now: Now, is_slow: impl Fn(CoreId) -> bool) {
        if !self.rounds.is_empty() {
            self.advance_rounds(core, now, &is_slow);
        }
    }

    fn advance_rounds(&mut self, core: &mut Core, now: Now, is_slow: &dyn Fn(CoreId) -> bool) {
        let me = self.layout.me;
        self.outgoing
            .extend(self.rounds.ask().map(|(to, round)| (to, SiblingMessage::FiguresWanted(me, round))));
        let (due, is_stale) = self.rounds.take_due(COMMANDS_PER_TURN, is_slow);
        if due.is_empty() {
            return;
        }
        self.post_figures(core, now);
        let figures = Arc::new(self.shared.board.combine());
        self.shared.metrics.statistics_rounds.inc();
        self.shared.metrics.stale_statistics_rounds.inc_by(is_stale.into());
        for parked in due {
            self.shared.figures = Some(figures.clone());
            self.resume(parked, core, &mut [], now);
        }
        self.shared.figures = None;
        self.step_core_inputs(core, now);
    }

    /// Replies to another worker's request for figures.
    pub(crate) fn figures_wanted(&mut self, by: CoreId, round: Round, core: &Core, now: Now) {
        self.post_figures(core, now);
        if round.detail == Detail::Clients {
            let clients = ListedClient::all(self.connections.iter().filter_map(Option::as_deref), now.mono);
            self.shared.board.post_clients(self.layout.me, clients.collect());
        }
        self.outgoing.push((by, SiblingMessage::FiguresPosted(self.layout.me, round)));
    }

    pub(crate) fn post_figures(&mut self, core: &Core, now: Now) {
        self.add_to_totals();
        self.shared.board.post(WorkerFigures::take(core, &self.connections, &self.shared, now));
    }

    /// Adds this frontend's tallies to the metrics, and its records to those of the node.
    pub(crate) fn add_to_totals(&mut self) {
        self.shared.metrics.add("resp", &std::mem::take(&mut self.tally));
        self.shared.metrics.add("http", &std::mem::take(&mut self.http_tally));
        drop(self.shared.totals());
    }

    /// Runs the commands that have waited for all workers.
    pub(crate) fn run_parked(&mut self, core: &mut Core, others: &mut [Sibling<'_>], now: Now) {
        self.close_slowest_readers(core, others, now);
        if self.parked.is_empty() {
            return;
        }
        others.iter_mut().for_each(|other| self.shared.collect(&mut other.frontend.shared));
        for parked in std::mem::take(&mut self.parked) {
            self.resume(parked, core, others, now);
        }
        others.iter_mut().for_each(|other| other.frontend.shared.follow(&self.shared));
    }

    fn resume(&mut self, parked: Parked, core: &mut Core, others: &mut [Sibling<'_>], now: Now) {
        match parked {
            Parked::Driver => self.requested_figures = self.shared.figures.take(),
            Parked::Relayed(command) => self.run_forwarded(&command, core, others, now),
            Parked::Client(ticket @ (at, _)) => {
                let Some(mut connection) = self.take(ticket) else { return };
                connection.unpark();
                if let Some(head) = connection.take_head() {
                    self.execute(&mut connection, head, core, others, now);
                }
                connection.close_if_ended();
                if connection.enter(Queue::Flush) {
                    self.dirty.push(at);
                }
                self.settle(at, connection, Ok(()), core, now);
            }
        }
    }
}
