//! Connects fault injection and the playground to the links, the clients and the core.

use super::Driver;
use crate::error::ServerError;
use crate::faults::{FaultClient, FaultCommand, FaultMessage};
use crate::frontends::http::Label;
use proto::commands::{parse_request, resolve};
use proto::time::Mono;
use proto::values::reply::Reply;
use resp::Relayer;
use worker::levels::StableStatus;

impl Driver {
    /// Sends fault commands to the nodes, and their results to the clients.
    pub(super) fn faults(&mut self, now: Mono) {
        let asked =
            self.worker.resp.outbox().fault_commands().into_iter().map(|(connection, request, words)| {
                let command = FaultCommand::from_words(&words).expect("the host has validated it");
                (FaultClient::Resp(connection, request), command)
            });
        let asked: Vec<(FaultClient, FaultCommand)> =
            asked.chain(self.runtime.calls.fault_commands()).collect();
        let links = &mut self.runtime.links;
        for (client, command) in asked {
            let is_truncated = self.worker.core.stable_reads().status == StableStatus::On;
            self.held_faults.push(
                client,
                command,
                is_truncated.then(|| self.worker.core.longest_round_trip()),
                now,
            );
        }
        while let Some((client, command)) = self.held_faults.pop(now) {
            let members = self.worker.core.metadata().members.keys().copied().collect();
            let is_allowed = links.faults().is_allowed();
            self.pending_faults.begin(
                client,
                command,
                &members,
                self.worker.core.routing().geography(),
                is_allowed,
                now,
            );
        }
        self.pending_faults.tick(now);
        while let Some((node, number, request)) = self.pending_faults.next_request() {
            // Only the local node replies immediately.
            if let Some(answer) = links.send_fault(node, number, &request, now) {
                self.pending_faults.on_reply(node, number, answer, now);
            }
        }
        if let Some(view) = links.faults().take_changes() {
            self.runtime.host.show_faults(view);
        }
        for ended in self.pending_faults.ended() {
            for node in &ended.silent {
                self.runtime.links.drop_fault_requests(*node);
            }
            match ended.client {
                FaultClient::Resp(connection, request) => {
                    let reply = match ended.result {
                        Ok(report) => Reply::bulk(
                            serde_json::to_vec(&report).expect("texts and numbers are valid JSON"),
                        ),
                        Err(error) => error.reply(),
                    };
                    self.worker.resp.complete_admin(connection, request, reply, now);
                }
                // If the receiver is gone, the client has hung up.
                FaultClient::Http(answer) => drop(answer.send(ended.result)),
            }
        }
    }

    /// Sends, runs and answers the commands of the playground.
    pub(super) fn playground(&mut self) -> Result<(), ServerError> {
        for (to, words, client) in self.runtime.calls.playground_requests() {
            self.playground.ask(to, words, client);
        }
        if self.playground.is_idle() {
            return Ok(());
        }
        self.send_playground_messages();
        for (origin, words) in self.playground.take_received() {
            let now = self.runtime.clock.now();
            let result = match resolve(&words) {
                _ if !self.runtime.links.faults().is_allowed() => {
                    Err(Reply::error(format!("ERR node {} was started without --allow-faults", self.me)))
                }
                Ok(row) if row.name == "quartet|replica" => {
                    let relayer = Relayer::Playground(origin.0, origin.1);
                    self.worker.resp.begin_relayed(relayer, row, &words, &mut self.worker.core, now);
                    continue;
                }
                _ => parse_request(&words),
            };
            match result {
                Ok(parsed) => {
                    let (client, completion) = tokio::sync::oneshot::channel();
                    self.runtime.calls.submit(
                        Label { name: "playground", command: None },
                        parsed.request,
                        client,
                        &mut self.worker.core,
                        now,
                    );
                    self.playground.started(origin, completion, now.mono);
                }
                Err(reply) => self.playground.reply(origin, reply),
            }
        }
        self.drain()?;
        self.send_playground_messages();
        Ok(())
    }

    fn send_playground_messages(&mut self) {
        let now = self.runtime.clock.mono();
        for (to, message) in self.playground.take_outgoing(now) {
            if to == self.me {
                self.playground.receive(to, message);
            } else {
                self.runtime.links.send_across_cuts(to, &FaultMessage::Playground(message), now);
            }
        }
    }
}
