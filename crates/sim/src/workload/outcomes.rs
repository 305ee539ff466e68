//! Records the outcome of each operation in the history, and decides whether to retry it.

use super::operations::{ClientReply, ReplyMeaning};
use super::{Operation, Workload, weakest};
use crate::checkers::excuses::Excuse;
use crate::checkers::read_order;
use crate::world::id_of;
use crate::world::schedule::Instant;
use bytes::Bytes;
use checker::{Record, Status};
use proto::ids::RequestId;
use proto::request::command::Command;
use proto::request::error::ErrorKind;
use proto::request::outcome::{Achieved, Outcome};
use proto::values::stored_errors::REQUEST_ID_UNCERTAIN;

/// How often an idempotent write is sent before its client gives up on it, while faults are on.
const MAX_ATTEMPTS: u32 = 12;

impl Workload {
    /// Records a reply. An error describes a reply that no store could give.
    pub fn answered(
        &mut self,
        client_index: usize,
        request: RequestId,
        outcome: Outcome,
        achieved: Achieved,
        now: Instant,
    ) -> Result<(), String> {
        let Some(operation) = self.clients[client_index].in_flight.remove(&request) else {
            return Err(format!(
                "client {client_index} received a duplicate or unexpected reply to request {request}"
            ));
        };
        if let Some(token) = &achieved.token {
            self.clients[client_index].token = Some((Bytes::from(token.clone()), now.0));
        }
        match outcome {
            Outcome::Done { reply, certificate } => {
                if !operation.ladder.steps().iter().any(|step| step.level == achieved.level) {
                    return Err(format!(
                        "requested at {}, but served at {}",
                        operation.ladder, achieved.level
                    ));
                }
                let is_first =
                    !Excuse::UnknownAttempt.applies(operation.attempts != 1 && operation.asked.is_write());
                let client = &mut self.clients[client_index];
                let may_be_leased = self.has_leases
                    && client.connection.is_some_and(|it| id_of(it.node) == certificate.served_by);
                let Operation { asked, ladder, .. } = &operation;
                if let Some((slot, place)) = read_order::place_of(
                    &asked.command,
                    ladder,
                    is_first,
                    &certificate,
                    may_be_leased,
                    achieved.is_batched,
                ) {
                    client.read_order.record(request, slot, place)?;
                }
                let records: Vec<&mut Record> = {
                    let first = operation.records.first().copied().unwrap_or(0);
                    let count = operation.records.len();
                    self.history[first..first + count].iter_mut().collect()
                };
                let achieved = &achieved;
                let is_repeated = operation.may_have_been_applied;
                let client_reply = ClientReply { reply, certificate, achieved, is_repeated };
                match self.chooser.interpret(&operation.asked, client_reply, now.0, records)? {
                    ReplyMeaning::Succeeded => {
                        self.coverage.answered(&operation.asked.command, achieved.level);
                        self.stats.acknowledged += 1;
                        self.stats.weak += u64::from(achieved.level.is_weak());
                        self.acknowledged.extend(achieved.dot);
                        self.pushes.extend(operation.asked.pushes());
                        if operation.may_have_been_applied && weakest(&operation.ladder).is_weak() {
                            self.mark_unknown(&operation);
                        }
                    }
                    ReplyMeaning::Rejected if operation.may_have_been_applied => self.stats.unknown += 1,
                    ReplyMeaning::Rejected => self.failed(&operation),
                }
            }
            Outcome::Failed(failure) => {
                if matches!(operation.asked.command, Command::SessionResume { .. }) {
                    self.clients[client_index].joins.pop();
                }
                self.stats.invalid += u64::from(failure.kind == ErrorKind::Invalid);
                self.stats.out_of_memory +=
                    u64::from(matches!(failure.kind, ErrorKind::OutOfMemory | ErrorKind::DiskFull));
                match failure.kind {
                    ErrorKind::Unknown | ErrorKind::Closed => self.no_reply(client_index, operation),
                    ErrorKind::Expired => {
                        self.stats.unknown += 1;
                        self.clients[client_index].lives += 1;
                    }
                    // The shard may never be able to check this ID, so the client changes its name.
                    ErrorKind::Retry if failure.message.ends_with(REQUEST_ID_UNCERTAIN) => {
                        self.clients[client_index].lives += 1;
                        self.give_up(operation);
                    }
                    ErrorKind::Invalid | ErrorKind::Level => {
                        return Err(format!("a valid request was rejected as invalid: {}", failure.message));
                    }
                    ErrorKind::Returned(_) => return Err("a client got the return of its request".to_owned()),
                    ErrorKind::Behind
                    | ErrorKind::NoQuorum
                    | ErrorKind::Retry
                    | ErrorKind::OutOfMemory
                    | ErrorKind::DiskFull => {
                        // Memory may stay full. Every other rejection is transient and must end in
                        // the liveness phase.
                        let is_full = failure.kind == ErrorKind::OutOfMemory;
                        let retries = if self.closing {
                            !Excuse::MemoryFull.applies(is_full)
                        } else {
                            operation.attempts < MAX_ATTEMPTS
                        };
                        if retries && (operation.number.is_some() || self.closing) {
                            self.clients[client_index].again.push_back(operation);
                        } else {
                            self.give_up(operation);
                        }
                    }
                }
            }
        }
        Ok(())
    }

    /// Ends an operation whose last attempt was rejected.
    fn give_up(&mut self, mut operation: Operation) {
        if operation.may_have_been_applied {
            self.stats.unknown += 1;
        } else {
            operation.attempts = 0;
            self.failed(&operation);
        }
    }

    /// Marks a retried idempotent weak write as unknown. Several nodes may have accepted it. It
    /// takes effect once, but nothing shows under which dot.
    fn mark_unknown(&mut self, operation: &Operation) {
        for place in &operation.records {
            let record = &self.history[*place];
            let mut unknown = Record::invoked(&*record.client, record.op, &*record.key, record.invoke_ns);
            unknown.value.clone_from(&record.value);
            unknown.session.clone_from(&record.session);
            unknown.level = Some(weakest(&operation.ladder).name().to_owned());
            self.history[*place] = unknown;
        }
    }

    fn failed(&mut self, operation: &Operation) {
        self.stats.failed += 1;
        for record in &operation.records {
            self.history[*record].status = Status::Fail;
        }
    }

    /// Ends an attempt whose outcome the client will never learn.
    pub(super) fn no_reply(&mut self, client_index: usize, mut operation: Operation) {
        let client = &mut self.clients[client_index];
        client.lives += 1;
        operation.may_have_been_applied |= operation.asked.is_write();
        client.request_ids.unanswered.extend(weak_number(&operation));
        if operation.number.is_some() && (operation.attempts < MAX_ATTEMPTS || self.closing) {
            client.again.push_back(operation);
            return;
        }
        self.stats.unknown += 1;
        if self.closing && !operation.asked.is_write() {
            // The client retries the read, because the liveness phase requires a reply to every
            // final request.
            client.final_requests.push_back(operation.asked);
        }
    }
}

/// The number in an operation's request ID, if it may be accepted as a tentative write.
pub(super) fn weak_number(operation: &Operation) -> Option<u64> {
    weakest(&operation.ladder).is_weak().then_some(operation.number.as_ref()?.number)
}
