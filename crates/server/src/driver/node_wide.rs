//! The first worker's part in requests about the whole node, or about other nodes.

use super::Driver;
use crate::error::ServerError;
use crate::workers::Worker;
use proto::time::Now;
use resp::Relayer;

impl Driver {
    /// Runs `action` on all workers while their threads wait. This waits even for a slow command.
    pub(super) fn with_all<R>(&mut self, action: impl FnOnce(&mut [&mut Worker], Now) -> R) -> R {
        let mut lent = self.others.borrow(&self.worker);
        let mut workers: Vec<&mut Worker> = [&mut self.worker].into_iter().chain(&mut lent).collect();
        let result = action(&mut workers, self.runtime.clock.now());
        self.others.give_back(lent);
        result
    }

    /// Advances the relayed commands, the HTTP reports, and the commands that need all workers.
    pub(super) fn run_node_commands(&mut self, now: Now) -> Result<(), ServerError> {
        for (relayer, reply) in self.worker.resp.outbox().relayed_replies() {
            match relayer {
                Relayer::Admin(node, number) => self.admin.completed(node, number, reply),
                Relayer::Playground(node, number) => self.playground.reply((node, number), reply),
            }
        }
        let of_http = self.runtime.calls.admin_requests();
        let of_resp = self.worker.resp.outbox().admin_requests();
        if !of_http.is_empty() || !of_resp.is_empty() || self.admin.wants_a_turn(now.mono) {
            self.admin.turn(&mut self.worker, of_http, of_resp, self.runtime.clock.now());
            self.drain()?;
        }
        self.runtime.calls.report(&self.worker.core, &mut self.worker.resp);
        self.worker.is_wanted |= self.worker.resp.needs_all_workers();
        if self.worker.is_wanted
            && let Some(mut lent) = self.others.try_borrow(&self.worker)
        {
            self.pass_on_mail()?;
            self.worker.run_parked(&mut lent);
            self.pass_on_mail()?;
            self.worker.is_wanted = false;
            self.others.give_back(lent);
        }
        Ok(())
    }

    /// Handles what the borrowed workers have sent to this one.
    fn pass_on_mail(&mut self) -> Result<(), ServerError> {
        self.worker.receive_messages(self.runtime.clock.now());
        self.drain()
    }
}
